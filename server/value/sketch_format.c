/* See sketch_format.h. The reader allocates an array by the length of its string, which the input limits,
 * and compares it with the head at the end. So no parameter is believed before all its bytes have come. */
#include "server/value/sketch_format.h"
#include "common/base/mem.h"
#include "server/ds/budget.h"
#include "server/rdb/rdb_format.h"
#include "server/value/value_commands.h"
#include "server/value/value_digest.h"

struct entry *sketch_from_head(const struct sketch_format *format, struct slice key, struct slice head,
                               struct sketch_budget budget) {
    uint64_t total = head.len;
    unsigned count = 0;
    for (uint64_t len; (len = format->array_bytes(head.ptr, count)) != 0; count++)
        total += len;
    if (!sketch_may_allocate(budget, total)) return NULL;
    struct entry *e = sketch_create(format->type, key, head);
    for (unsigned i = 0; i < count; i++) {
        if (sketch_add_array(e, format->array_bytes(head.ptr, i))) continue;
        value_free(e);
        return NULL;
    }
    if (format->complete) format->complete(e);
    return e;
}

/* --- reading RDB --- */

bool sketch_get_numbers(struct rdb_in *in, uint64_t *numbers, unsigned count) {
    for (unsigned i = 0; i < count; i++)
        if (!rdb_get_module_unsigned(in, &numbers[i])) return false;
    return true;
}

enum sketch_next sketch_reject(struct rdb_in *in) {
    rdb_fail(in, "a filter or sketch with impossible parameters");
    return SKETCH_FAILED;
}

static bool begin_array(struct sketch_reader *r, struct rdb_value *v, struct rdb_in *in) {
    struct rdb_text_head head;
    if (!rdb_expect_module_item(in, RDB_ITEM_STRING)) return false;
    const uint8_t *start = in->at;
    if (!rdb_get_text_head(in, &head)) return false;
    bool is_short = head.len <= SKETCH_BLOCK_BYTES; /* it may be encoded as an integer */
    if (is_short) {
        in->at = start;
        if (!rdb_get_text(in, &v->text)) return false;
        head.len = v->text.s.len;
    }
    if (head.len == 0) return rdb_fail(in, "a filter or sketch without data");
    char *bytes = sketch_add_array(v->entry, head.len);
    if (bytes == NULL)
        return rdb_refuse(in, RDB_UNREADABLE, "no memory for a filter or sketch of %llu bytes",
                          (unsigned long long)head.len);
    if (is_short)
        memcpy(bytes, v->text.s.ptr, head.len);
    else
        r->fill = rdb_fill_of(&head, bytes);
    r->array_is_next = false;
    return true;
}

static enum rdb_status finish(const struct sketch_format *format, struct rdb_value *v, struct rdb_in *in) {
    struct slice head = buf_slice(&((struct sketch_reader *)v->state)->head);
    const struct sketch *s = sketch_of(v->entry);
    bool valid = format->is_valid(head) && format->array_bytes(head.ptr, s->array_count) == 0;
    for (unsigned i = 0; valid && i < s->array_count; i++)
        valid = format->array_bytes(head.ptr, i) == sketch_arrays(s)[i].len;
    if (!valid) {
        sketch_reject(in);
        return RDB_BAD;
    }
    memcpy(sketch_resize_head(v->entry, head.len), head.ptr, head.len);
    if (format->complete) format->complete(v->entry);
    sketch_read_drop(v);
    return RDB_DONE;
}

enum rdb_status sketch_read_step(const struct sketch_format *format, struct rdb_value *v, struct rdb_in *in,
                                 size_t budget) {
    if (v->module_version > format->rdb_version) {
        rdb_refuse(in, RDB_TOO_NEW, "it is a filter or sketch of the newer version %u", v->module_version);
        return RDB_BAD;
    }
    if (v->state == NULL) {
        v->state = mem_zalloc(sizeof(struct sketch_reader));
        v->entry = sketch_create(format->type, v->key, SLICE(""));
    }
    for (struct sketch_reader *r = v->state; budget; budget_spend(&budget, 1)) {
        const uint8_t *start = in->at;
        if (r->fill.bytes) {
            enum rdb_status status = rdb_fill_step(&r->fill, in);
            if (status != RDB_DONE) return status;
            budget_spend(&budget, r->fill.len / BUDGET_COPY_BYTES);
            r->fill.bytes = NULL;
        } else if (r->array_is_next) {
            if (!begin_array(r, v, in)) return rdb_in_rewind(in, start);
        } else {
            size_t head_len = r->head.len;
            enum sketch_next next = format->read_items(r, v, in);
            if (next == SKETCH_END && rdb_expect_module_item(in, RDB_ITEM_END)) return finish(format, v, in);
            if (next == SKETCH_END || next == SKETCH_FAILED) {
                r->head.len = head_len;
                return rdb_in_rewind(in, start);
            }
            r->array_is_next = next == SKETCH_ARRAY;
            r->step++;
        }
    }
    return RDB_AGAIN;
}

void sketch_read_drop(struct rdb_value *v) {
    buf_deinit(&((struct sketch_reader *)v->state)->head);
    mem_free(v->state);
    v->state = NULL;
}

/* --- writing RDB --- */

/* The first piece writes the module's id, which may depend on the sketch's head. */
void sketch_put_head(const struct rdb_writer *w) {}

void sketch_put_numbers(struct rdb_out *out, const uint64_t *numbers, size_t count) {
    for (size_t i = 0; i < count; i++)
        rdb_put_module_unsigned(out, numbers[i]);
}

void sketch_put_block(struct rdb_out *out, const struct sketch_piece *piece) {
    if (piece->offset == 0) {
        size_t len = sketch_arrays(piece->sketch)[piece->array].len;
        rdb_put_length(out, RDB_ITEM_STRING);
        rdb_put_string_head(out, len, len <= RDB_COMPRESS_MAX);
    }
    buf_append_slice(&out->bytes, piece->bytes);
}

/* --- commands and digests --- */

void sketch_put_chunk(const struct sketch_format *format, struct command_writer *w,
                      const struct sketch_piece *piece) {
    struct slice bytes = piece->bytes;
    char digits[NUM_INT64_CHARS_MAX];
    uint64_t iterator = 1;
    if (!piece->is_head) {
        bool all_zeros = bytes.ptr[0] == 0 && memcmp(bytes.ptr, bytes.ptr + 1, bytes.len - 1) == 0;
        if (all_zeros) return;
        iterator += sketch_array_bytes(piece->sketch, piece->array) + piece->offset + bytes.len;
    }
    COMMAND_PUT(w, slice_of(format->load_command), w->key, command_number(digits, (int64_t)iterator), bytes);
}

static_assert(SKETCH_BLOCK_BYTES == 8192, "digests, which never change, depend on where blocks end");

void sketch_digest_piece(struct value_digest *d, const void *piece) {
    digest_in_order(d, ((const struct sketch_piece *)piece)->bytes);
}
