/* Each server is asked for the same sections; a line that the table below names is put together by its rule,
 * all others are a matter of one server alone (INFO SHARD name).
 *
 *      one:  keyspace_hits:3  aof_last_write_status:ok   db0:keys=2,expires=1,avg_ttl=100
 *      two:  keyspace_hits:4  aof_last_write_status:err  db0:keys=5,expires=3,avg_ttl=500
 *      ─────────────────────────────────────────────────────────────────────────────────
 *            keyspace_hits:7  aof_last_write_status:err  db0:keys=7,expires=4,avg_ttl=400
 */
#include "proxy/commands/stats/shard_info.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/metrics/info_text.h"
#include "common/resp/resp_reply.h"

const struct slice shard_info_request = SLICE("*7\r\n$4\r\nINFO\r\n$7\r\nclients\r\n$6\r\nmemory\r\n$"
                                              "11\r\npersistence\r\n$5\r\nstats\r\n$10\r\nerrorstats\r\n"
                                              "$8\r\nkeyspace\r\n");

enum rule { SUM, BYTES, THEIRS, MOST, LEAST, ALL_OK, SAME }; /* SAME: the word that all say, or "mixed" */
/* BYTES: a sum that is also shown for humans. THEIRS: likewise, of what the proxy has a number of its own
 * for. */
enum { WORD_MAX = 31 };

static const struct field {
    const char *section, *name;
    enum rule rule;
} fields[] = {
    {"clients", "total_blocking_keys", SUM},
    {"clients", "total_blocking_keys_on_nokey", SUM},
    {"memory", "used_memory", THEIRS},
    {"memory", "maxmemory", BYTES},
    {"memory", "maxmemory_policy", SAME},
    {"persistence", "loading", MOST},
    {"persistence", "async_loading", MOST},
    {"persistence", "rdb_changes_since_last_save", SUM},
    {"persistence", "rdb_bgsave_in_progress", MOST},
    {"persistence", "rdb_last_save_time", LEAST},
    {"persistence", "rdb_last_bgsave_status", ALL_OK},
    {"persistence", "rdb_last_bgsave_time_sec", MOST},
    {"persistence", "rdb_current_bgsave_time_sec", MOST},
    {"persistence", "rdb_saves", SUM},
    {"persistence", "aof_enabled", MOST},
    {"persistence", "aof_rewrite_in_progress", MOST},
    {"persistence", "aof_rewrite_scheduled", MOST},
    {"persistence", "aof_last_rewrite_time_sec", MOST},
    {"persistence", "aof_current_rewrite_time_sec", MOST},
    {"persistence", "aof_last_bgrewrite_status", ALL_OK},
    {"persistence", "aof_last_write_status", ALL_OK},
    {"persistence", "aof_rewrites", SUM},
    {"persistence", "aof_current_size", SUM},
    {"persistence", "aof_base_size", SUM},
    {"persistence", "aof_buffer_length", SUM},
    {"persistence", "aof_pending_bio_fsync", SUM},
    {"persistence", "aof_delayed_fsync", SUM},
    {"stats", "expired_keys", SUM},
    {"stats", "expired_subkeys", SUM},
    {"stats", "evicted_keys", SUM},
    {"stats", "keyspace_hits", SUM},
    {"stats", "keyspace_misses", SUM},
    {"stats", "latest_fork_usec", MOST},
    {"stats", "total_error_replies", SUM},
    {"stats", "turns_over_5ms", SUM},
};
enum { FIELDS = sizeof(fields) / sizeof(fields[0]) };

struct database {
    uint64_t keys, expires, subexpiry;
    double ttl_ms; /* of all keys that expire, added up */
};

enum { ERRORS_MAX = 128, ERROR_CODE_MAX = 31 };

struct error_count {
    char code[ERROR_CODE_MAX + 1];
    uint64_t count;
};

struct shard_info {
    bool known[FIELDS];
    bool bad[FIELDS]; /* of ALL_OK: a server did not say ok */
    int64_t values[FIELDS];
    char words[FIELDS][WORD_MAX + 1];
    unsigned error_count;
    struct error_count errors[ERRORS_MAX];
    int databases;
    struct database db[];
};

struct shard_info *shard_info_create(int databases) {
    struct shard_info *info = mem_zalloc(sizeof(*info) + (size_t)databases * sizeof(*info->db));
    info->databases = databases;
    return info;
}

void shard_info_destroy(struct shard_info **info) {
    mem_free(*info);
    *info = NULL;
}

/* --- reading --- */

static void add_word(struct shard_info *info, unsigned i, struct slice value) {
    char *word = info->words[i];
    if (info->known[i] && !slice_eq(value, slice_of(word))) value = SLICE("mixed");
    if (value.len > WORD_MAX) return;
    memcpy(word, value.ptr, value.len);
    word[value.len] = '\0';
    info->known[i] = true;
}

static void add_field(struct shard_info *info, unsigned i, struct slice value) {
    int64_t number = 0, *sum = &info->values[i];
    if (fields[i].rule == SAME) {
        add_word(info, i, value);
        return;
    }
    if (fields[i].rule == ALL_OK)
        info->bad[i] |= !slice_eq(value, SLICE("ok"));
    else if (!num_parse_int64(value.ptr, value.len, &number))
        return;
    bool first = !info->known[i];
    info->known[i] = true;
    switch (fields[i].rule) {
    case SUM:
    case BYTES:
    case THEIRS: *sum = (int64_t)((uint64_t)*sum + (uint64_t)number); break;
    case MOST: *sum = first || number > *sum ? number : *sum; break;
    case LEAST: *sum = first || number < *sum ? number : *sum; break;
    case ALL_OK:
    case SAME: break;
    }
}

static uint64_t count_in(struct slice value, const char *item) {
    int64_t count = info_text_number(info_text_item(value, item));
    return count > 0 ? (uint64_t)count : 0;
}

/* keys=2,expires=1,avg_ttl=100,subexpiry=0 */
static void add_database(struct shard_info *info, int number, struct slice value) {
    if (number >= info->databases) return;
    struct database *sum = &info->db[number];
    uint64_t expires = count_in(value, "expires");
    sum->keys += count_in(value, "keys");
    sum->expires += expires;
    sum->subexpiry += count_in(value, "subexpiry");
    sum->ttl_ms += (double)count_in(value, "avg_ttl") * (double)expires;
}

/* errorstat_WRONGTYPE:count=3 */
static void add_error(struct shard_info *info, struct slice code, struct slice value) {
    uint64_t count = count_in(value, "count");
    if (code.len > ERROR_CODE_MAX || count == 0) return;
    struct error_count *e = info->errors, *end = e + info->error_count;
    while (e < end && !slice_eq(code, slice_of(e->code)))
        e++;
    if (e == end) {
        if (info->error_count == ERRORS_MAX) return;
        info->error_count++;
        memcpy(e->code, code.ptr, code.len);
    }
    e->count += count;
}

void shard_info_add(struct shard_info *info, struct slice reply) {
    struct resp_token text = resp_first_token(reply);
    if (text.type != '$' && text.type != '=') return;
    for (struct slice name, value; info_text_next(&text.text, &name, &value);) {
        int database = info_text_index(name, "db");
        struct slice error_code = info_text_after(name, "errorstat_");
        if (database >= 0) add_database(info, database, value);
        if (error_code.len) add_error(info, error_code, value);
        for (unsigned i = 0; i < FIELDS; i++)
            if (slice_eq(name, slice_of(fields[i].name))) add_field(info, i, value);
    }
}

uint64_t shard_info_keys(const struct shard_info *info) {
    uint64_t keys = 0;
    for (int i = 0; i < info->databases; i++)
        keys += info->db[i].keys;
    return keys;
}

/* --- writing --- */

static void write_databases(const struct shard_info *info, struct buf *out) {
    for (int i = 0; i < info->databases; i++) {
        const struct database *d = &info->db[i];
        if (d->keys == 0) continue;
        buf_printf(out, "db%d:keys=%llu,expires=%llu,avg_ttl=%.0f,subexpiry=%llu\r\n", i,
                   (unsigned long long)d->keys, (unsigned long long)d->expires,
                   d->expires ? d->ttl_ms / (double)d->expires : 0, (unsigned long long)d->subexpiry);
    }
}

static void write_number(const struct field *f, int64_t value, struct buf *out) {
    const char *whose = f->rule == THEIRS ? "servers_" : "";
    char text[32];
    buf_printf(out, "%s%s:%lld\r\n", whose, f->name, (long long)value);
    if (f->rule != BYTES && f->rule != THEIRS) return;
    num_format_memory_human(text, (uint64_t)value);
    buf_printf(out, "%s%s_human:%s\r\n", whose, f->name, text);
}

void shard_info_write(const struct shard_info *info, const char *section, struct buf *out) {
    for (unsigned i = 0; i < FIELDS; i++) {
        if (!info->known[i] || strcmp(fields[i].section, section) != 0) continue;
        if (fields[i].rule == ALL_OK)
            buf_printf(out, "%s:%s\r\n", fields[i].name, info->bad[i] ? "err" : "ok");
        else if (fields[i].rule == SAME)
            buf_printf(out, "%s:%s\r\n", fields[i].name, info->words[i]);
        else
            write_number(&fields[i], info->values[i], out);
    }
    for (unsigned i = 0; i < info->error_count && strcmp(section, "errorstats") == 0; i++)
        buf_printf(out, "errorstat_%s:count=%llu\r\n", info->errors[i].code,
                   (unsigned long long)info->errors[i].count);
    if (strcmp(section, "keyspace") == 0) write_databases(info, out);
}
