/* See rdb_version.h. Both headers have the same length, and their version numbers do not overlap, so one
 * number identifies the format. */
#include "server/rdb/rdb_version.h"
#include "server/rdb/rdb_format.h"

#define VALKEY_MAGIC "VALKEY"

bool rdb_has_magic(struct slice bytes) {
    return bytes.len >= RDB_MAGIC_LEN && (memcmp(bytes.ptr, RDB_MAGIC, RDB_MAGIC_LEN) == 0 ||
                                          memcmp(bytes.ptr, VALKEY_MAGIC, RDB_MAGIC_LEN) == 0);
}

/* Returns 0 if one of them is no digit. */
static int parse_digits(const char *digits, int count) {
    int number = 0;
    for (int i = 0; i < count; i++) {
        if (digits[i] < '0' || digits[i] > '9') return 0;
        number = 10 * number + (digits[i] - '0');
    }
    return number;
}

bool rdb_get_header(struct rdb_in *in, int *version) {
    if (!rdb_need(in, RDB_HEADER_LEN)) return false;
    const char *header = (const char *)in->at;
    bool valkey = memcmp(header, VALKEY_MAGIC, strlen(VALKEY_MAGIC)) == 0;
    if (!valkey && memcmp(header, RDB_MAGIC, RDB_MAGIC_LEN) != 0)
        return rdb_fail(in, "Wrong signature trying to load DB from file");
    const char *digits = header + strlen(valkey ? VALKEY_MAGIC : RDB_MAGIC);
    int count = RDB_HEADER_LEN - (int)(digits - header), number = parse_digits(digits, count);
    int oldest = valkey ? RDB_VERSION_VALKEY : 1, newest = valkey ? RDB_VERSION_VALKEY : RDB_VERSION_MAX;
    if (number < oldest) return rdb_fail(in, "Can't handle RDB format version %.*s", count, digits);
    if (number > newest)
        return rdb_refuse(
            in, RDB_TOO_NEW,
            "Can't handle RDB format version %.*s: a newer server made it, and this one reads up to %d",
            count, digits, newest);
    *version = number;
    in->at += RDB_HEADER_LEN;
    return true;
}

void rdb_put_header(struct buf *out, int version) {
    if (version == RDB_VERSION_VALKEY)
        buf_printf(out, VALKEY_MAGIC "%03d", version);
    else
        buf_printf(out, RDB_MAGIC "%04d", version);
}

bool rdb_version_is_known(int version) {
    return version <= RDB_VERSION_MAX || version == RDB_VERSION_VALKEY;
}
