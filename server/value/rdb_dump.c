/* A payload may come from any client. Its checksum only reveals accidents, so the value is read with the same
 * distrust as one from a file (server/rdb/rdb_in.h). */
#include "server/value/rdb_dump.h"
#include "common/base/crc.h"
#include "server/ds/pace.h"
#include "server/rdb/rdb_format.h"
#include "server/rdb/rdb_module.h"
#include "server/rdb/rdb_version.h"
#include "server/value/rdb_read.h"
#include "server/value/rdb_write.h"
#include <sys/param.h>

#define PART_BYTES    ((size_t)16 << 10)
#define STEP_ELEMENTS 32

static void write_payload(const struct entry *e, uint8_t code, int version, bool compress,
                          enum rdb_reader_kind reader, struct buf *to) {
    struct rdb_out out = {.unmarked = !compress, .reader = reader};
    size_t start = to->len;
    rdb_put_byte(&out, code);
    rdb_put_value(&out, e, code);
    rdb_put_u16(&out, (uint16_t)version);
    rdb_pack(&out, to);
    rdb_out_deinit(&out);
    uint64_t crc = crc64(0, to->ptr + start, to->len - start);
    buf_append(to, &crc, sizeof(crc));
}

void dump_write(const struct entry *e, int version, bool compress, struct buf *to) {
    version = rdb_version_for(e, version);
    write_payload(e, rdb_type_of(e, version), version, compress, RDB_FOR_OLDER, to);
}

void dump_export(const struct entry *e, int version, bool compress, enum rdb_reader_kind reader,
                 struct buf *to) {
    version = rdb_version_for(e, value_traits(e) & TRAIT_BIT(TRAIT_VALKEY_81) ? RDB_VERSION_VALKEY : version);
    write_payload(e, rdb_type_of(e, version), version, compress, reader, to);
}

struct parts {
    struct rdb_writer writer;
    struct buf packed;
    uint64_t crc;
    void (*emit)(void *arg, struct slice part);
    void *arg;
};

static void emit_part(struct parts *p) {
    rdb_pack(p->writer.out, &p->packed);
    rdb_out_clear(p->writer.out);
    for (size_t at = 0; at < p->packed.len; at += PART_BYTES) {
        struct slice part = {p->packed.ptr + at, MIN(PART_BYTES, p->packed.len - at)};
        p->crc = crc64(p->crc, part.ptr, part.len);
        p->emit(p->arg, part);
        pace_bytes(PART_BYTES);
    }
    buf_clear(&p->packed);
}

static void put_piece(void *parts, const void *piece) {
    struct parts *p = parts;
    size_t before = p->writer.out->bytes.len;
    p->writer.head->type->rdb->put_piece(&p->writer, piece);
    pace_bytes(p->writer.out->bytes.len - before);
    if (p->writer.out->bytes.len >= PART_BYTES && !rdb_out_awaits_bytes(p->writer.out)) emit_part(p);
}

/* A collection is visited in one call, which is its fastest order. */
void dump_export_parts(const struct entry *e, int version, bool compress, enum rdb_reader_kind reader,
                       void (*emit)(void *arg, struct slice part), void *arg) {
    const struct type_table *type = type_of(e);
    struct value_head head = value_head_of(e);
    struct rdb_out out = {.unmarked = !compress, .reader = reader};
    version = rdb_version_for(e, version);
    struct parts p = {{&out, &head, rdb_type_of(e, version)}, .emit = emit, .arg = arg};
    rdb_put_byte(&out, p.writer.code);
    if (type->rdb->put_small == NULL || !type->rdb->put_small(&out, e, p.writer.code)) {
        uint64_t cursor = 0;
        type->measure(e, &head);
        type->rdb->put_head(&p.writer);
        do
            cursor = type->pieces(e, cursor, type->byte_length ? STEP_ELEMENTS : SIZE_MAX, put_piece, &p);
        while (cursor);
        if (type->rdb->put_tail) type->rdb->put_tail(&p.writer);
    }
    rdb_put_u16(&out, (uint16_t)version);
    emit_part(&p);
    emit(arg, (struct slice){(const char *)&p.crc, sizeof(p.crc)});
    rdb_out_deinit(&out);
    buf_deinit(&p.packed);
}

void dump_write_without_deadlines(const struct entry *e, struct buf *to) {
    struct value_head head = value_head_of(e);
    if (head.traits & TRAIT_BIT(TRAIT_ELEMENT_DEADLINES))
        head.traits &= ~(TRAIT_BIT(TRAIT_ELEMENT_DEADLINES) | TRAIT_BIT(TRAIT_RDB_12));
    int version = rdb_version_of_traits(head.traits, RDB_VERSION_MIN_WRITTEN);
    write_payload(e, head.type->rdb->code(&head, version), version, false, RDB_FOR_OLDER, to);
}

int dump_version(struct slice payload) {
    return rdb_payload_version(payload);
}

static uint64_t checksum(const char *bytes, size_t len) {
    uint64_t crc = 0;
    for (; pace_is_on() && len > PART_BYTES; bytes += PART_BYTES, len -= PART_BYTES) {
        crc = crc64(crc, bytes, PART_BYTES);
        pace_bytes(PART_BYTES);
    }
    return crc64(crc, bytes, len);
}

static bool footer_is_right(struct slice payload, bool unchecked) {
    uint64_t crc;
    if (payload.len < RDB_FOOTER_LEN) return false;
    memcpy(&crc, payload.ptr + payload.len - sizeof(crc), sizeof(crc));
    return unchecked || crc == checksum(payload.ptr, payload.len - sizeof(crc));
}

/* Reads the type, which metadata of modules may precede. */
static bool read_type(struct rdb_in *in, bool valkey, uint8_t *type) {
    char lost[RDB_METADATA_NAME_CHARS + 1];
    if (!rdb_get_byte(in, type)) return false;
    if (*type != RDB_KEY_METADATA || valkey) return true;
    if (!rdb_read_key_metadata(in, lost)) return false;
    return lost[0] ? rdb_refuse_key_metadata(in, lost) : rdb_get_byte(in, type);
}

enum dump_result dump_read(struct slice payload, struct slice key, const struct value_rules *rules,
                           bool unchecked, struct entry **out, char *reason) {
    if (!footer_is_right(payload, unchecked)) return DUMP_REFUSED;
    struct rdb_value value = {.version = dump_version(payload)};
    if (rules->limits->rdb_version_check && !rdb_version_is_known(value.version)) return DUMP_REFUSED;
    payload.len -= RDB_FOOTER_LEN;
    struct rdb_in in;
    uint8_t type;
    rdb_in_init(&in, payload, 0);
    *out = NULL;
    if (read_type(&in, rdb_is_valkey(value.version), &type)) {
        rdb_value_begin(&value, rules, type, key);
        enum rdb_status status;
        do {
            status = rdb_value_step(&value, &in, pace_is_on() ? STEP_ELEMENTS : SIZE_MAX);
            pace(STEP_ELEMENTS);
        } while (status == RDB_AGAIN);
        if (status == RDB_DONE) *out = rdb_value_take(&value);
        if (status == RDB_EMPTY) rdb_fail(&in, "a collection without elements");
    }
    rdb_value_deinit(&value);
    static_assert(sizeof(in.error) == DUMP_REASON_CHARS, "the reason fits");
    if (reason) memcpy(reason, in.error, sizeof(in.error));
    return *out                                                     ? DUMP_OK
           : in.cause == RDB_UNSUPPORTED || in.cause == RDB_TOO_NEW ? DUMP_UNSUPPORTED
                                                                    : DUMP_DAMAGED;
}
