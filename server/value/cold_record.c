/* See cold_record.h. An unchanged value gives the same record again, so nothing in it may depend on the key's
 * use or deadline. */
#include "server/value/cold_record.h"
#include "server/rdb/rdb_format.h"
#include "server/value/cold.h"
#include "server/value/rdb_read.h"
#include "server/value/rdb_write.h"

/* The other two flags of a type are notes of server/memory/compression. */
#define LASTING_FLAGS  (ENTRY_TYPE_FLAG(0) | ENTRY_ELEMENTS_EXPIRE)
#define EFFORT_MAX     4096 /* of value_effort; building a larger value again would be a long turn */
#define MEMORY_SAMPLES 8

struct __attribute__((packed)) header {
    uint64_t checksum;
    uint32_t bytes; /* of the whole record */
    uint16_t key_len;
    uint8_t is_rdb;
    union {
        struct __attribute__((packed)) {
            uint8_t encoding, flags;
            uint16_t size;
        } entry;
        struct {
            uint8_t code, version, form;
        } rdb;
    };
};

static struct header header_of(struct slice record) {
    struct header h;
    memcpy(&h, record.ptr, sizeof(h));
    return h;
}

size_t cold_record_memory(const struct entry *e, size_t bytes_max) {
    if (entry_key_len(e) > COLD_KEY_BYTES_MAX) return 0;
    if (cold_needs_parts(e, bytes_max))
        bytes_max = COLD_STRING_BYTES_MAX;
    else if (value_effort(e) > EFFORT_MAX)
        return 0;
    size_t memory = value_memory(e, MEMORY_SAMPLES);
    return (type_of(e)->byte_length ? type_of(e)->byte_length(e) : memory) <= bytes_max ? memory : 0;
}

size_t value_memory_when_loaded(const struct entry *e, size_t samples) {
    return entry_is_cold(e) ? cold_memory(e) : value_memory(e, samples);
}

void cold_record_encode(const struct entry *e, struct rdb_out *out) {
    struct header h = {.key_len = (uint16_t)entry_key_len(e),
                       .is_rdb = entry_has_pointer(e) || entry_encoding(e) == ENC_COMPRESSED};
    must(!entry_is_cold(e) && entry_key_len(e) <= COLD_KEY_BYTES_MAX);
    rdb_out_clear(out);
    out->unmarked = true;
    out->reader = RDB_FOR_SELF;
    buf_append(&out->bytes, &h, sizeof(h));
    buf_append_slice(&out->bytes, entry_key(e));
    if (h.is_rdb) {
        h.rdb.version = (uint8_t)rdb_version_for(e, RDB_VERSION_SETS);
        h.rdb.code = rdb_type_of(e, h.rdb.version);
        h.rdb.form = (uint8_t)value_form_of(e);
        rdb_put_value(out, e, h.rdb.code);
    } else {
        h.entry.encoding = (uint8_t)entry_encoding(e);
        h.entry.flags = e->flags & LASTING_FLAGS;
        h.entry.size = e->size;
        buf_append(&out->bytes, entry_payload(e), entry_payload_size(e));
    }
    h.bytes = (uint32_t)out->bytes.len;
    memcpy(out->bytes.ptr, &h, sizeof(h));
}

void cold_record_encode_part(uint64_t tag, struct slice bytes, struct rdb_out *out) {
    struct header h = {.bytes = (uint32_t)(COLD_PART_HEAD_BYTES + bytes.len), .key_len = sizeof(tag)};
    static_assert(sizeof(h) + sizeof(tag) == COLD_PART_HEAD_BYTES, "readers skip them");
    rdb_out_clear(out);
    buf_append(&out->bytes, &h, sizeof(h));
    buf_append(&out->bytes, &tag, sizeof(tag));
    buf_append_slice(&out->bytes, bytes);
}

static struct entry *decode_rdb(struct header h, struct slice body, struct slice key,
                                struct value_rules rules) {
    struct rdb_value value = {.version = h.rdb.version};
    struct rdb_in in;
    enum rdb_status status;
    rules.large = h.rdb.form == FORM_GROWN;
    rdb_in_init(&in, body, 0);
    rdb_value_begin(&value, &rules, h.rdb.code, key);
    do
        status = rdb_value_step(&value, &in, SIZE_MAX);
    while (status == RDB_AGAIN);
    struct entry *e = status == RDB_DONE ? rdb_value_take(&value) : NULL;
    rdb_value_deinit(&value);
    return e && type_of(e)->set_form ? type_of(e)->set_form(e, h.rdb.form) : e;
}

struct entry *cold_record_decode(struct slice record, const struct entry *cold,
                                 const struct value_rules *rules) {
    struct header h = header_of(record);
    struct slice body = {record.ptr + sizeof(h) + h.key_len, record.len - sizeof(h) - h.key_len};
    struct entry *e;
    if (h.is_rdb) {
        e = decode_rdb(h, body, entry_key(cold), *rules);
    } else {
        e = entry_create(entry_type(cold), h.entry.encoding, entry_key(cold), entry_deadline(cold), body.ptr,
                         body.len);
        e->flags |= h.entry.flags;
        e->size = h.entry.size;
    }
    return e ? cold_pass_on(cold, e) : NULL;
}

uint64_t cold_record_hash(struct slice record, const struct hash_secret *secret) {
    return hash_bytes(secret, record.ptr + sizeof(uint64_t), record.len - sizeof(uint64_t));
}

uint64_t cold_record_checksum(struct slice record) {
    return header_of(record).checksum;
}

void cold_record_set_checksum(char *record, uint64_t checksum) {
    memcpy(record, &checksum, sizeof(checksum));
}

struct slice cold_record_first(struct slice bytes) {
    if (bytes.len < sizeof(struct header)) return (struct slice){0};
    struct header h = header_of(bytes);
    return (struct slice){bytes.ptr, h.bytes <= bytes.len && h.bytes >= sizeof(h) + h.key_len ? h.bytes : 0};
}

struct slice cold_record_key(struct slice record) {
    return (struct slice){record.ptr + sizeof(struct header), header_of(record).key_len};
}
