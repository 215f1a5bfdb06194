/* Each shard is asked for the same sections, and each field is combined by its rule in shard_fields.c.
 * Databases and search indexes have a line each, whose items are combined here.
 *
 *      one:  keyspace_hits:3  aof_last_write_status:ok   db0:keys=2,expires=1,avg_ttl=100
 *      two:  keyspace_hits:4  aof_last_write_status:err  db0:keys=5,expires=3,avg_ttl=500
 *      ─────────────────────────────────────────────────────────────────────────────────
 *            keyspace_hits:7  aof_last_write_status:err  db0:keys=7,expires=4,avg_ttl=400
 */
#include "proxy/commands/stats/shard_info.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/memory/facts.h"
#include "common/metrics/info_text.h"
#include "proxy/commands/fanout/gather.h"
#include "proxy/commands/stats/shard_fields.h"
#include <stdio.h>

#define NAME_BUCKETS 1024
#define DECIMALS_MAX 6
#define NUMBER_MAX   1e20 /* no counter is larger */

struct value {
    long double number; /* exact for 64 bits */
    int decimals;
    bool is_known, has_percent_sign;
    char word[32];
};

struct database {
    double keys, expires, subexpiry;
    double ttl_ms; /* of all keys that expire, added up */
};

struct index {
    char *name; /* owned */
    double db, documents, bytes, failures, uses, progress;
};

/* A shard that was asked. */
struct source {
    uint64_t host; /* a hash */
    bool counts;   /* it can have keys, and has not failed to answer */
};

struct shard_info {
    void (*ready)(void *owner, struct shard_info *info);
    void *owner;
    struct source *sources; /* owned; in the order of the gather's parts */
    struct value *values;   /* owned; one for each of shard_fields */
    struct index *indexes;  /* owned */
    unsigned source_count, index_count, missing;
    bool has_answer;
    double fullest;                 /* the highest fill_of */
    uint16_t by_name[NAME_BUCKETS]; /* a hash table of positions in shard_fields, plus 1 */
    int databases;
    struct database db[];
};

void shard_info_destroy(struct shard_info **info) {
    struct shard_info *gone = *info;
    *info = NULL;
    if (gone == NULL) return;
    for (unsigned i = 0; i < gone->index_count; i++)
        mem_free(gone->indexes[i].name);
    mem_free(gone->indexes);
    mem_free(gone->values);
    mem_free(gone->sources);
    mem_free(gone);
}

/* --- reading --- */

/* The bucket that has the name, or else the empty one where it belongs. */
static unsigned bucket_of(const struct shard_info *info, struct slice name) {
    unsigned at = upstream_hash(name) % NAME_BUCKETS;
    while (info->by_name[at] && !slice_eq(name, slice_of(shard_fields[info->by_name[at] - 1].name)))
        at = (at + 1) % NAME_BUCKETS;
    return at;
}

static void index_fields(struct shard_info *info) {
    must(shard_field_count < NAME_BUCKETS / 2);
    for (unsigned i = 0; i < shard_field_count; i++) {
        unsigned at = bucket_of(info, slice_of(shard_fields[i].name));
        must(info->by_name[at] == 0);
        info->by_name[at] = (uint16_t)(i + 1);
    }
}

static void add_word(struct value *v, struct slice word, struct slice if_different) {
    if (v->is_known && !slice_eq(word, slice_of(v->word))) word = if_different;
    snprintf(v->word, sizeof(v->word), "%.*s", slice_shown(word), word.ptr);
    v->is_known = true;
}

/* A word of a later release is not in the list, and counts as the worst. */
static size_t rank_of(const char *words, struct slice word) {
    const char *at = word.len ? memmem(words, strlen(words), word.ptr, word.len) : NULL;
    return at ? (size_t)(at - words) : SIZE_MAX;
}

static void add_worst(struct value *v, const char *words, struct slice word) {
    if (!v->is_known || rank_of(words, word) > rank_of(words, slice_of(v->word))) add_word(v, word, word);
}

static void add_number(struct value *v, enum field_rule rule, struct slice text) {
    long double number;
    v->has_percent_sign = text.len && text.ptr[text.len - 1] == '%';
    text.len -= v->has_percent_sign;
    if (!num_parse_long_double(text.ptr, text.len, &number) || number > NUMBER_MAX || number < -NUMBER_MAX)
        return;
    const char *point = memchr(text.ptr, '.', text.len);
    if (point) v->decimals = (int)num_clamp(text.ptr + text.len - point - 1, v->decimals, DECIMALS_MAX);
    if (!v->is_known)
        v->number = number;
    else if (rule == FIELD_MAX || rule == FIELD_MIN)
        v->number = (number > v->number) == (rule == FIELD_MAX) ? number : v->number;
    else
        v->number = rule == FIELD_LIMIT && (number == 0 || v->number == 0) ? 0 : v->number + number;
    v->is_known = true;
}

static void add_fields(struct shard_info *info, struct slice text, bool is_new_host) {
    for (struct slice name, value; info_text_next(&text, &name, &value);) {
        int at = info->by_name[bucket_of(info, name)] - 1;
        if (at < 0) continue;
        enum field_rule rule = shard_fields[at].rule;
        if (rule == FIELD_STATUS || rule == FIELD_WORD)
            add_word(&info->values[at], value, rule == FIELD_WORD ? SLICE("mixed") : SLICE("err"));
        else if (rule == FIELD_WORST)
            add_worst(&info->values[at], shard_fields[at].words, value);
        else if (rule != FIELD_PER_MACHINE || is_new_host)
            add_number(&info->values[at], rule, value);
    }
}

void shard_info_add_own(struct shard_info *info, struct slice lines) {
    add_fields(info, lines, false);
}

static double item(struct slice value, const char *name) {
    struct slice text = info_text_item(value, name);
    double number;
    return text.len && num_parse_double(text.ptr, text.len, &number) && number > 0 && number < NUMBER_MAX
               ? number
               : 0;
}

/* The text from the first line with this prefix on; empty if there is none. A search is cheaper than
 * splitting all lines. */
static struct slice from_line(struct slice text, const char *newline_and_prefix) {
    if (info_text_after(text, newline_and_prefix + 1).len) return text;
    const char *at =
        text.len ? memmem(text.ptr, text.len, newline_and_prefix, strlen(newline_and_prefix)) : NULL;
    return at ? (struct slice){at, text.len - (size_t)(at - text.ptr)} : SLICE("");
}

/* While slots move, a server also counts copies of another's keys. It tells only their total, so each of its
 * databases loses the same share. */
static void add_databases(struct shard_info *info, struct slice text) {
    double total = 0, copies = (double)info_text_int(text, "cluster_kept_keys");
    int number;
    text = from_line(text, "\ndb");
    for (struct slice rest = text, value; info_text_next_database(&rest, &number, &value);)
        total += item(value, "keys");
    if (copies < 0 || copies >= total) return;
    double share = (total - copies) / total;
    for (struct slice value; info_text_next_database(&text, &number, &value);) {
        if (number >= info->databases) continue;
        struct database *sum = &info->db[number];
        sum->keys += share * item(value, "keys");
        sum->expires += share * item(value, "expires");
        sum->subexpiry += share * item(value, "subexpiry");
        sum->ttl_ms += share * item(value, "expires") * item(value, "avg_ttl");
    }
}

/* Shards usually have an index at the same position. */
static struct index *index_of(struct shard_info *info, unsigned position, struct slice name, double db) {
    for (unsigned i = 0; i < info->index_count; i++) {
        struct index *index = &info->indexes[(position + i) % info->index_count];
        if (index->db == db && slice_eq(name, slice_of(index->name))) return index;
    }
    info->indexes = mem_realloc(info->indexes, (info->index_count + 1) * sizeof(*info->indexes));
    info->indexes[info->index_count] =
        (struct index){.name = mem_strndup(name.len ? name.ptr : "", name.len), .db = db, .progress = 1};
    return &info->indexes[info->index_count++];
}

static void add_indexes(struct shard_info *info, struct slice text) {
    for (struct slice name, value; info_text_next(&text, &name, &value);) {
        int position = info_text_index(name, "search_index");
        if (position < 0) continue;
        struct index *sum =
            index_of(info, (unsigned)position, info_text_item(value, "name"), item(value, "db"));
        sum->documents += item(value, "documents");
        sum->bytes += item(value, "bytes");
        sum->failures += item(value, "failures");
        if (item(value, "uses") > sum->uses) sum->uses = item(value, "uses"); /* a query uses all shards */
        if (item(value, "progress") < sum->progress) sum->progress = item(value, "progress");
    }
}

/* A server whose values can go to its disk is meant to use all its memory. */
static double fill_of(struct slice text) {
    struct memory_facts f = memory_facts_read(text);
    if (!info_text_int(text, "disk_makes_room")) f.disk_used = f.disk_capacity = 0;
    return f.limit + f.disk_capacity ? (double)(f.used + f.disk_used) / (double)(f.limit + f.disk_capacity)
                                     : 0;
}

static void add_reply(struct shard_info *info, struct source *source, struct slice reply) {
    struct resp_token token = resp_first_token(reply);
    source->counts = token.type == '$' || token.type == '=';
    if (!source->counts) return;
    bool is_new_host = true;
    for (const struct source *other = info->sources; other < source; other++)
        is_new_host &= !other->counts || other->host != source->host;
    info->missing--;
    info->has_answer = true;
    add_fields(info, token.text, is_new_host);
    add_databases(info, token.text);
    add_indexes(info, from_line(token.text, "\nsearch_index"));
    double fill = fill_of(token.text);
    if (fill > info->fullest) info->fullest = fill;
}

/* --- asking --- */

static bool on_answered(struct gather *g) {
    struct shard_info *info = g->owner;
    must(g->part_count == info->source_count);
    for (unsigned i = 0; i < g->part_count; i++)
        if (info->sources[i].counts) add_reply(info, &info->sources[i], buf_slice(&g->parts[i].reply));
    info->ready(info->owner, info);
    return false;
}

static uint64_t host_of(const char *address) {
    const char *colon = strrchr(address, ':');
    return upstream_hash((struct slice){address, colon ? (size_t)(colon - address) : 0});
}

/* Outside a deployment a server may be a Redis before 7.0, which takes at most one section. */
static void put_request(struct buf *text, const struct topology *map, const struct slice *sections,
                        int count) {
    if (!topology_is_deployment(map)) {
        bool needs_all = false;
        for (int i = 0; i < count; i++)
            needs_all |= slice_is(sections[i], "search");
        buf_append_str(text, needs_all ? "*2\r\n$4\r\nINFO\r\n$3\r\nall\r\n" : "*1\r\n$4\r\nINFO\r\n");
        return;
    }
    buf_printf(text, "*%d\r\n$4\r\nINFO\r\n$7\r\ncluster\r\n", count + 2);
    for (int i = 0; i < count; i++)
        buf_printf(text, "$%zu\r\n%.*s\r\n", sections[i].len, (int)sections[i].len, sections[i].ptr);
}

void shard_info_collect(struct request *whole, const struct slice *sections, int count,
                        void (*ready)(void *owner, struct shard_info *info), void *owner) {
    struct servers *s = whole->client->servers;
    int databases = (int)s->thread->conf->databases;
    struct shard_info *info = mem_zalloc(sizeof(*info) + (size_t)databases * sizeof(*info->db));
    *info = (struct shard_info){.ready = ready,
                                .owner = owner,
                                .sources = mem_alloc((s->map->shard_count + 1) * sizeof(*info->sources)),
                                .values = mem_zalloc(shard_field_count * sizeof(*info->values)),
                                .databases = databases};
    index_fields(info);
    TOPOLOGY_FOR(shard, s->map) {
        bool counts = !s->map->can_migrate || servers_has_slots(s, shard);
        info->missing += counts;
        if (servers_left_out(s, shard)) continue;
        info->sources[info->source_count++] =
            (struct source){host_of(s->map->shards[shard].primary.at), counts};
    }
    if (count == 0 || info->source_count == 0) {
        ready(owner, info);
        return;
    }
    struct buf text = {0};
    put_request(&text, s->map, sections, count);
    gather_all_more(whole, buf_slice(&text), on_answered, info);
    buf_deinit(&text);
}

/* --- results --- */

double shard_info_keys(const struct shard_info *info) {
    double keys = 0;
    for (int i = 0; i < info->databases; i++)
        keys += info->db[i].keys;
    return keys;
}

static unsigned field_named(const struct shard_info *info, const char *name) {
    unsigned found = info->by_name[bucket_of(info, slice_of(name))];
    must(found);
    return found - 1;
}

static long double number_at(const struct shard_info *info, unsigned at) {
    const struct shard_field *f = &shard_fields[at];
    const struct value *values = info->values;
    if (f->rule != FIELD_RATIO && f->rule != FIELD_PERCENT) return values[at].number;
    long double base =
        values[field_named(info, f->to)].number - (f->less ? values[field_named(info, f->less)].number : 0);
    return base > 0 ? values[field_named(info, f->of)].number / base * (f->rule == FIELD_PERCENT ? 100 : 1)
                    : 0;
}

double shard_info_number(const struct shard_info *info, const char *name) {
    return (double)number_at(info, field_named(info, name));
}

/* Most fields are integers, which are much cheaper to format. */
static void write_number(const char *name, const struct value *v, long double number, struct buf *out) {
    const char *unit = v->has_percent_sign ? "%" : "";
    if (v->decimals == 0 && number >= 0 && number < INT64_MAX && number == (long long)number)
        buf_printf(out, "%s:%lld%s\r\n", name, (long long)number, unit);
    else
        buf_printf(out, "%s:%.*Lf%s\r\n", name, v->decimals, number, unit);
}

static void write_field(const struct shard_info *info, unsigned at, const char *name, struct buf *out) {
    const struct value *v = &info->values[at];
    char human[32];
    enum field_rule rule = shard_fields[at].rule;
    if (rule == FIELD_STATUS || rule == FIELD_WORD || rule == FIELD_WORST)
        buf_printf(out, "%s:%s\r\n", name, v->word);
    else
        write_number(name, v, number_at(info, at), out);
    if (!shard_fields[at].has_human) return;
    num_format_memory_human(human, v->number < 0            ? 0
                                   : v->number < UINT64_MAX ? (uint64_t)v->number
                                                            : UINT64_MAX);
    buf_printf(out, "%s_human:%s\r\n", name, human);
}

static void write_databases(const struct shard_info *info, struct buf *out) {
    for (int i = 0; i < info->databases; i++) {
        const struct database *d = &info->db[i];
        if (d->keys <= 0.5) continue;
        buf_printf(out, "db%d:keys=%.0f,expires=%.0f,avg_ttl=%.0f,subexpiry=%.0f\r\n", i, d->keys, d->expires,
                   d->expires > 0 ? d->ttl_ms / d->expires : 0, d->subexpiry);
    }
}

static void write_indexes(const struct shard_info *info, struct buf *out) {
    for (unsigned i = 0; i < info->index_count; i++) {
        const struct index *x = &info->indexes[i];
        buf_printf(out,
                   "search_index%u:name=%s,db=%.0f,documents=%.0f,bytes=%.0f,failures=%.0f,uses=%.0f,"
                   "progress=%.3f\r\n",
                   i, x->name, x->db, x->documents, x->bytes, x->failures, x->uses, x->progress);
    }
}

/* Programs expect the figures of memory even if no shard has answered. A maxmemory of 0 would mean no limit.
 */
static bool is_shown(const struct shard_info *info, unsigned at) {
    const struct shard_field *f = &shard_fields[at];
    return info->values[at].is_known || (!info->has_answer && strcmp(f->section, "memory") == 0 &&
                                         f->rule != FIELD_WORD && f->rule != FIELD_LIMIT && !f->is_optional);
}

void shard_info_write(const struct shard_info *info, const char *section, struct buf *out) {
    for (unsigned i = 0; i < shard_field_count; i++)
        if (strcmp(shard_fields[i].section, section) == 0 && is_shown(info, i))
            write_field(info, i, shard_fields[i].name, out);
    if (strcmp(section, "keyspace") == 0) write_databases(info, out);
    if (strcmp(section, "search") == 0) write_indexes(info, out);
    if (strcmp(section, "memory") != 0) return;
    write_field(info, field_named(info, "used_memory"), "servers_used_memory", out);
    buf_printf(out, "proxy_fullest_shard_perc:%.2f\r\nproxy_shards_missing:%u\r\n", 100 * info->fullest,
               info->missing);
}
