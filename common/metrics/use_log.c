/* The index is never more than half full, and is not resized. */
#include "common/metrics/use_log.h"
#include "common/base/mem.h"
#include <endian.h>
#include <string.h>

#define INDEX_SLOTS ((size_t)2 * USE_LOG_KEYS_MAX)

struct record_head {
    uint32_t db, reads, key_len;
};

bool use_log_next(struct slice *records, struct use *use) {
    struct record_head head;
    if (records->len < sizeof(head)) return false;
    memcpy(&head, records->ptr, sizeof(head));
    size_t key_len = le32toh(head.key_len);
    if (key_len > records->len - sizeof(head)) return false;
    *use = (struct use){{records->ptr + sizeof(head), key_len}, le32toh(head.db), le32toh(head.reads)};
    *records = (struct slice){use->key.ptr + key_len, records->len - sizeof(head) - key_len};
    return true;
}

static struct record_head head_of(struct use use) {
    return (struct record_head){htole32(use.db), htole32(use.reads), htole32((uint32_t)use.key.len)};
}

/* False: the record at this offset is another key's. */
static bool add_to_record(struct use_log *log, size_t offset, struct use use) {
    struct slice rest = {log->records.ptr + offset, log->records.len - offset};
    struct use known;
    if (!use_log_next(&rest, &known) || known.db != use.db || !slice_eq(known.key, use.key)) return false;
    if (__builtin_add_overflow(known.reads, use.reads, &known.reads)) known.reads = UINT32_MAX;
    struct record_head head = head_of(known);
    memcpy(log->records.ptr + offset, &head, sizeof(head));
    return true;
}

bool use_log_add(struct use_log *log, struct use use, uint64_t hash) {
    size_t slot = (hash + use.db) % INDEX_SLOTS;
    for (; log->index && log->index[slot]; slot = (slot + 1) % INDEX_SLOTS)
        if (add_to_record(log, log->index[slot] - 1, use)) return false;

    struct record_head head = head_of(use);
    if (log->count == USE_LOG_KEYS_MAX || log->records.len + sizeof(head) + use.key.len > USE_LOG_BYTES_MAX) {
        log->dropped += use.reads;
        return false;
    }
    if (log->index == NULL) log->index = mem_zalloc(INDEX_SLOTS * sizeof(*log->index));
    log->index[slot] = (uint32_t)log->records.len + 1;
    log->count++;
    buf_append(&log->records, &head, sizeof(head));
    buf_append_slice(&log->records, use.key);
    return true;
}

void use_log_clear(struct use_log *log) {
    buf_deinit(&log->records);
    mem_free(log->index);
    *log = (struct use_log){.dropped = log->dropped};
}
