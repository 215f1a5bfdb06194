/* The items (server/rdb/rdb_module.h) of each version:
 *
 *      0   for each value its kind, and then its contents or its count
 *      2   the text; a number; if that is not zero, two strings that name an index
 *      3   the text. This one is written, because every release of RedisJSON 2 and valkey-json reads it
 *      4   CBOR
 *
 * A long text is first read into memory and then parsed, both in steps. Its pages return to the system as
 * they are parsed, so that the text and the document do not both need room. */
#include "server/types/json/json_rdb.h"
#include "server/rdb/rdb_format.h"
#include "server/rdb/rdb_module.h"
#include "server/types/json/cbor.h"
#include "server/types/json/document_int.h"
#include "server/types/json/parser.h"
#include "server/types/json/piece.h"
#include "server/types/string/rdb_long.h"
#include "server/types/string/string.h"
#include "server/value/module_format.h"
#include "server/value/rdb_read.h"
#include "server/value/rdb_write.h"
#include <math.h>

enum version { VERSION_NODES = 0, VERSION_INDEXED = 2, VERSION_TEXT = 3, VERSION_CBOR = 4 };
enum stored_kind {
    KIND_NULL = 1,
    KIND_STRING = 2,
    KIND_FLOAT = 4,
    KIND_INTEGER = 8,
    KIND_BOOLEAN = 16,
    KIND_OBJECT = 32,
    KIND_ARRAY = 64,
    KIND_MEMBER = 128
};

#define STORED_BYTES_MAX ((size_t)INT32_MAX) /* nodes count bytes and items in 32 bits */

/* --- writing --- */

static void put_head(const struct rdb_writer *w) {
    rdb_put_module_id(w->out, JSON_TYPE_NAME, VERSION_TEXT);
    rdb_put_length(w->out, RDB_ITEM_STRING);
    rdb_put_string_head(w->out, w->head->count, w->head->count <= RDB_COMPRESS_MAX);
}

static void put_piece(const struct rdb_writer *w, const void *piece) {
    json_piece_text(piece, &w->out->bytes);
}

/* --- reading --- */

struct reader {
    struct rdb_long long_text; /* the stored string is here, or in the next */
    struct buf short_text;
    bool has_text;
    struct json_parser parser;
    struct json_cbor cbor;
    struct json_context context;
    struct buf root;
    struct json_builder builder; /* last, because it is large and need not be zeroed */
};

static struct reader *reader_create(const struct value_rules *rules) {
    struct reader *r = memset(mem_alloc(sizeof(*r)), 0, offsetof(struct reader, builder));
    r->context.secret = rules->secret;
    r->parser.builder = r->cbor.builder = &r->builder;
    json_builder_init(&r->builder, &r->context, &r->root);
    return r;
}

static void read_drop(struct rdb_value *v) {
    struct reader *r = v->state;
    json_builder_abort(&r->builder);
    json_garbage_free(&r->context.garbage);
    rdb_long_drop(&r->long_text);
    buf_deinit(&r->short_text);
    buf_deinit(&r->root);
    mem_free(r);
    v->state = NULL;
}

static bool read_scalar(struct rdb_value *v, struct rdb_in *in, uint64_t kind, struct buf *out) {
    uint64_t integer;
    double number;
    switch (kind) {
    case KIND_NULL: json_put_tag(out, TAG_NULL); return true;
    case KIND_BOOLEAN:
        if (!rdb_get_module_string(in, &v->text)) return false;
        json_put_tag(out, slice_eq(v->text.s, SLICE("1")) ? TAG_TRUE : TAG_FALSE);
        return true;
    case KIND_INTEGER:
        if (!rdb_get_module_unsigned(in, &integer)) return false;
        json_put_integer(out, (int64_t)integer);
        return true;
    case KIND_FLOAT:
        if (!rdb_get_module_double(in, &number)) return false;
        if (!isfinite(number)) return rdb_fail(in, "a JSON number that is not finite");
        json_put_double(out, number);
        return true;
    case KIND_STRING:
        if (!rdb_get_module_string(in, &v->text)) return false;
        if (v->text.s.len > STORED_BYTES_MAX || !json_is_utf8(v->text.s))
            return rdb_fail(in, "a JSON string that is too long or not UTF-8");
        json_put_string(out, v->text.s);
        return true;
    default: return rdb_fail(in, "a JSON value of an unknown kind");
    }
}

/* Reads a name, a scalar or the start of a container, or changes nothing. A frame counts its missing values.
 */
static bool read_node(struct rdb_value *v, struct rdb_in *in, struct json_builder *b) {
    struct json_frame *parent = json_builder_top(b);
    uint64_t kind, count;
    if (!rdb_get_module_unsigned(in, &kind)) return false;
    if (json_builder_wants_name(b))
        return kind == KIND_MEMBER ? read_scalar(v, in, KIND_STRING, b->out)
                                   : rdb_fail(in, "a JSON member without a name");
    if (kind == KIND_OBJECT || kind == KIND_ARRAY) {
        if (!rdb_get_module_unsigned(in, &count)) return false;
        if (count > INT32_MAX || !json_builder_open(b, kind == KIND_OBJECT))
            return rdb_fail(in, "a JSON document that is too large or too deep");
        json_builder_top(b)->tally = count;
    } else {
        if (!read_scalar(v, in, kind, b->out)) return false;
        json_builder_add(b);
    }
    parent->tally--;
    while (b->depth && json_builder_top(b)->tally == 0)
        json_builder_close(b);
    return true;
}

static enum rdb_status read_nodes(struct rdb_value *v, struct rdb_in *in, size_t budget) {
    struct json_builder *b = &((struct reader *)v->state)->builder;
    for (; budget && !b->complete; budget--) {
        const uint8_t *start = in->at;
        if (!read_node(v, in, b)) return rdb_in_rewind(in, start);
    }
    return b->complete ? RDB_DONE : RDB_AGAIN;
}

static enum rdb_status read_string(struct rdb_value *v, struct rdb_in *in, struct slice *out) {
    struct reader *r = v->state;
    const uint8_t *start = in->at;
    if (r->long_text.heap == NULL) {
        if (!rdb_expect_module_item(in, RDB_ITEM_STRING)) return rdb_in_rewind(in, start);
        if (!rdb_long_begin(&r->long_text, in)) {
            if (in->status == RDB_BAD || !rdb_get_text(in, &v->text)) return rdb_in_rewind(in, start);
            buf_append_slice(&r->short_text, v->text.s);
            *out = buf_slice(&r->short_text);
            return RDB_DONE;
        }
    }
    enum rdb_status status = rdb_long_step(&r->long_text, in);
    if (status == RDB_DONE) *out = (struct slice){r->long_text.heap->bytes, r->long_text.heap->len};
    return status;
}

/* Returns to the system the whole huge pages of a long text that the parser has passed since `offset`. */
static void forget_parsed(const struct reader *r, size_t offset) {
    uintptr_t text = (uintptr_t)r->parser.text.ptr, from = (text + offset) & -MEM_HUGE_PAGE,
              to = (text + r->parser.offset) & -MEM_HUGE_PAGE;
    if (from < text) from += MEM_HUGE_PAGE;
    if (from < to) mem_forget(r->long_text.heap->bytes + (from - text), to - from);
}

static bool parse_some(struct reader *r, struct rdb_in *in, bool cbor, size_t bytes) {
    if (r->parser.text.len > STORED_BYTES_MAX)
        return rdb_refuse(in, RDB_UNSUPPORTED, "a JSON document of more than 2 GiB");
    if (cbor) return json_cbor_step(&r->cbor, bytes) || rdb_fail(in, "a JSON document with invalid CBOR");
    return json_parser_step(&r->parser, bytes) ||
           rdb_fail(in, "an invalid JSON document: %s", r->parser.error);
}

static enum rdb_status read_serialized(struct rdb_value *v, struct rdb_in *in, size_t budget) {
    struct reader *r = v->state;
    if (!r->has_text) {
        enum rdb_status status = read_string(v, in, &r->parser.text);
        if (status != RDB_DONE) return status;
        r->cbor.rest = r->parser.text;
        r->has_text = true;
    }
    size_t bytes = budget < STORED_BYTES_MAX ? budget * JSON_ELEMENT_BYTES : SIZE_MAX;
    size_t offset = r->parser.offset;
    if (!parse_some(r, in, v->module_version == VERSION_CBOR, bytes)) return RDB_BAD;
    if (r->long_text.heap) forget_parsed(r, offset);
    return r->builder.complete ? RDB_DONE : RDB_AGAIN;
}

static bool read_tail(struct rdb_value *v, struct rdb_in *in) {
    uint64_t indexed = 0;
    if (v->module_version == VERSION_INDEXED && !rdb_get_module_unsigned(in, &indexed)) return false;
    for (int i = 0; indexed && i < 2; i++)
        if (!rdb_get_module_string(in, &v->text)) return false;
    return rdb_expect_module_item(in, RDB_ITEM_END);
}

static enum rdb_status read_step(struct rdb_value *v, struct rdb_in *in, size_t budget) {
    if (v->module_version == 1 || v->module_version > VERSION_CBOR) {
        rdb_refuse(in, RDB_TOO_NEW, "it is a JSON document of version %u", v->module_version);
        return RDB_BAD;
    }
    if (v->state == NULL) v->state = reader_create(v->rules);
    enum rdb_status status =
        v->module_version == VERSION_NODES ? read_nodes(v, in, budget) : read_serialized(v, in, budget);
    if (status != RDB_DONE) return status;
    const uint8_t *start = in->at;
    if (!read_tail(v, in)) return rdb_in_rewind(in, start);
    struct json_value root = json_value_in(&((struct reader *)v->state)->root);
    json_hold(root.at);
    v->entry = json_document_create(v->key, ENTRY_NO_DEADLINE, root);
    read_drop(v);
    return RDB_DONE;
}

const struct rdb_ops json_rdb = {
    .module = JSON_TYPE_NAME,
    .code = module_rdb_code,
    .put_head = put_head,
    .put_piece = put_piece,
    .put_tail = module_put_tail,
    .read_step = read_step,
    .read_drop = read_drop,
};
