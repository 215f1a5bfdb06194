/* A thread's counts are its own; who asks gets rates and sketches added up. Names and numbers of what is
 * hottest are bounded everywhere, so that a metric cannot grow with the data. */
#include "proxy/commands/stats/heat.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/metrics/prometheus.h"
#include "common/resp/resp_pairs.h"
#include "proxy/clients/deferred.h"

#define NAME_SHOWN    128 /* bytes of a key in INFO and Prometheus */
#define COUNT_DEFAULT 10

#define ERR_SYNTAX "ERR syntax error"

/* At random distances, so that a pattern in the commands cannot hide from it. */
void heat_sample(struct commands *c, int db, const struct command_spec *spec, const struct slice *argv,
                 int argc) {
    c->until_sample = HOT_KEYS_EVERY / 2 + thread_random(c->thread) % HOT_KEYS_EVERY;
    if (command_keys(spec, argv, argc, &c->keys) != KEYS_OK || c->keys.count == 0) return;
    struct slice name = argv[c->keys.refs[thread_random(c->thread) % (unsigned)c->keys.count].pos];
    hot_keys_use(&c->hot_keys, db, name, upstream_hash(name),
                 (uint64_t)HOT_KEYS_EVERY * (uint64_t)c->keys.count, io_now_us(c->thread->io) / 1000);
}

/* --- the hottest --- */

static const char *name_of(const struct servers *s, uint16_t shard) {
    return shard < s->map->shard_count ? s->map->shards[shard].name : "";
}

static const char *shard_of(const struct servers *s, unsigned slot) {
    return name_of(s, s->map->owner[slot]);
}

static const char *shard_of_key(const struct servers *s, int db, struct slice key) {
    uint16_t shards[ROUTER_COPIES_MAX];
    return router_owners(&s->router, router_key_place(&s->router, db, key), shards) ? name_of(s, shards[0])
                                                                                    : "";
}

/* How many of `order` are used at all. */
static size_t hottest(const struct servers *s, const struct metrics_totals *t, uint16_t order[HEAT_TOP]) {
    if (s->map->is_pool) return 0; /* what was counted are places on a ring */
    size_t count = slot_heat_order(t->heat, SLOT_HEAT_REQUESTS, false, order, HEAT_TOP);
    while (count && t->heat[order[count - 1]].requests < 0.005)
        count--;
    return count;
}

static double requests_of_all(const struct metrics_totals *t) {
    double sum = 0;
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        sum += t->heat[slot].requests;
    return sum;
}

static size_t hot_keys(const struct thread *thread, struct metrics_totals *t, struct hot_key_found *found,
                       size_t max) {
    return hot_keys_list(&t->hot_keys, io_now_us(thread->io) / 1000, found, max);
}

static struct slice shown(struct slice name) {
    return (struct slice){name.ptr, name.len < NAME_SHOWN ? name.len : NAME_SHOWN};
}

void heat_write_info(const struct servers *s, struct metrics_totals *t, bool names_keys, struct buf *out) {
    uint16_t order[HEAT_TOP];
    struct hot_key_found found[HEAT_TOP];
    double all = requests_of_all(t);
    size_t count = hottest(s, t, order);
    if (!s->map->is_pool)
        buf_printf(out, "heat_fade_seconds:%d\r\nslot_requests_per_sec:%.2f\r\n", SLOT_HEAT_FADE_SECONDS,
                   all);
    for (size_t i = 0; i < count; i++) {
        const struct slot_heat_rate *r = &t->heat[order[i]];
        buf_printf(out,
                   "hot_slot%zu:slot=%u,shard=%s,requests_per_sec=%.2f,share=%.4f,bytes_in_per_sec=%.0f,"
                   "bytes_out_per_sec=%.0f\r\n",
                   i, order[i], shard_of(s, order[i]), r->requests, r->requests / all, r->bytes_in,
                   r->bytes_out);
    }
    count = names_keys ? hot_keys(s->thread, t, found, HEAT_TOP) : 0;
    for (size_t i = 0; i < count; i++) {
        buf_printf(out, "hot_key%zu:db=%d,shard=%s,hits=%llu,key=", i, found[i].db_index,
                   shard_of_key(s, found[i].db_index, found[i].name), (unsigned long long)found[i].uses);
        buf_append_quoted(out, shown(found[i].name).ptr, shown(found[i].name).len);
        buf_append_str(out, "\r\n");
    }
}

/* --- Prometheus --- */

void heat_write_metrics(const struct servers *s, struct metrics_totals *t, struct buf *out) {
    static const struct {
        const char *name, *help;
    } rows[SLOT_HEAT_METRICS] = {
        {"torc_proxy_hot_slot_requests_per_second", "Requests of the slots that are used most."},
        {"torc_proxy_hot_slot_in_bytes_per_second", "Bytes of requests of the slots that are used most."},
        {"torc_proxy_hot_slot_out_bytes_per_second", "Bytes of replies of the slots that are used most."}};
    uint16_t order[HEAT_TOP];
    struct hot_key_found found[HEAT_TOP];
    size_t count = hottest(s, t, order);
    for (unsigned metric = 0; metric < SLOT_HEAT_METRICS && !s->map->is_pool; metric++) {
        prometheus_head(out, rows[metric].name, "gauge", rows[metric].help);
        for (size_t i = 0; i < count; i++) {
            buf_printf(out, "%s{slot=\"%u\",shard=\"", rows[metric].name, order[i]);
            prometheus_label(out, slice_of(shard_of(s, order[i])));
            buf_printf(out, "\"} %.2f\n", slot_heat_value(&t->heat[order[i]], metric));
        }
    }
    count = s->thread->conf->metrics_key_names ? hot_keys(s->thread, t, found, HEAT_TOP) : 0;
    prometheus_hot_keys(out, "torc_proxy_hot_key_hits",
                        "Uses of the keys that are used most, halved every minute.", "key", found, count);
}

/* --- CLUSTER SLOT-STATS --- */

static const char *const metric_names[SLOT_HEAT_METRICS] = {"requests-per-sec", "network-bytes-in-per-sec",
                                                            "network-bytes-out-per-sec"};

struct question {
    struct request *whole;
    bool ordered, ascending;
    enum slot_heat_metric metric;
    int64_t first, last, limit; /* slots, or how many of them; of MEMORY HOTKEYS the limit alone */
};

static bool read_number(struct slice text, int64_t min, int64_t max, int64_t *out) {
    return num_parse_int64(text.ptr, text.len, out) && *out >= min && *out <= max;
}

/* The error; NULL: it was understood. */
static const char *parse_range(const struct local_call *call, struct question *q, struct buf *room) {
    if (call->argc != 5) return ERR_SYNTAX;
    if (!read_number(call->argv[3], 0, SLOTS_COUNT - 1, &q->first) ||
        !read_number(call->argv[4], 0, SLOTS_COUNT - 1, &q->last))
        return "ERR Invalid or out of range slot";
    if (q->first <= q->last) return NULL;
    buf_printf(room, "ERR Start slot number %d is greater than end slot number %d", (int)q->first,
               (int)q->last);
    return buf_cstr(room);
}

static const char *parse_order(const struct local_call *call, struct question *q) {
    bool directed = false, limited = false;
    q->ordered = true;
    q->limit = SLOTS_COUNT;
    for (int i = 4; i < call->argc; i++) {
        bool asc = slice_is(call->argv[i], "asc");
        if (!directed && (asc || slice_is(call->argv[i], "desc"))) {
            directed = true;
            q->ascending = asc;
        } else if (!limited && slice_is(call->argv[i], "limit") && i + 1 < call->argc) {
            limited = true;
            if (!read_number(call->argv[++i], 1, SLOTS_COUNT, &q->limit))
                return "ERR Limit has to lie in between 1 and 16384 (maximum number of slots).";
        } else {
            return ERR_SYNTAX;
        }
    }
    for (unsigned metric = 0; metric < SLOT_HEAT_METRICS; metric++) {
        q->metric = metric;
        if (slice_is(call->argv[3], metric_names[metric])) return NULL;
    }
    return "ERR Unrecognized sort metric for ORDERBY.";
}

static struct question *question_new(struct local_call *call, struct question q) {
    struct question *asked = mem_alloc(sizeof(*asked));
    *asked = q;
    asked->whole = deferred_create(call->client, call->spec);
    return asked;
}

static void question_end(struct metrics_totals *t, struct question *q) {
    deferred_end(t->call.origin, q->whole);
    deferred_finish(t->call.origin, q->whole);
    mem_free_sized(q, sizeof(*q));
    metrics_totals_free(&t);
}

static void stats_ready(struct metrics_totals *t) {
    struct question *q = t->owner;
    struct resp_writer *reply = deferred_begin(t->call.origin, q->whole);
    uint16_t *slots = mem_alloc(SLOTS_COUNT * sizeof(*slots));
    size_t count = 0;
    if (q->ordered)
        count = slot_heat_order(t->heat, q->metric, q->ascending, slots, (size_t)q->limit);
    else
        for (int64_t slot = q->first; slot <= q->last; slot++)
            slots[count++] = (uint16_t)slot;
    resp_array(reply, count);
    for (size_t i = 0; i < count; i++) {
        resp_array(reply, 2);
        resp_int(reply, slots[i]);
        resp_map(reply, SLOT_HEAT_METRICS);
        for (unsigned metric = 0; metric < SLOT_HEAT_METRICS; metric++) {
            resp_bulk_cstr(reply, metric_names[metric]);
            resp_int(reply, (int64_t)(slot_heat_value(&t->heat[slots[i]], metric) + 0.5));
        }
    }
    mem_free(slots);
    question_end(t, q);
}

void heat_slot_stats(struct local_call *call) {
    struct question q = {0};
    struct buf room = {0};
    const char *error = call->client->servers->map->is_pool     ? "ERR a hashing pool has no slots"
                        : slice_is(call->argv[2], "slotsrange") ? parse_range(call, &q, &room)
                        : slice_is(call->argv[2], "orderby")    ? parse_order(call, &q)
                                                                : ERR_SYNTAX;
    if (error)
        client_reply_error(call->client, error);
    else
        metrics_collect(call->client->thread, true, stats_ready, question_new(call, q));
    buf_deinit(&room);
}

/* --- MEMORY HOTKEYS --- */

/* As a server answers it; what type a key has only its owner knows. */
static void keys_ready(struct metrics_totals *t) {
    struct question *q = t->owner;
    struct hot_key_found found[HOT_KEYS_MAX];
    size_t max = q->limit < HOT_KEYS_MAX ? (size_t)q->limit : HOT_KEYS_MAX;
    size_t count = hot_keys(t->call.origin, t, found, max);
    struct resp_writer *reply = deferred_begin(t->call.origin, q->whole);
    resp_array(reply, count);
    for (size_t i = 0; i < count; i++) {
        resp_map(reply, 4);
        resp_pair_slice(reply, "key", found[i].name);
        resp_pair_int(reply, "db", found[i].db_index);
        resp_pair_cstr(reply, "type", "unknown");
        resp_pair_int(reply, "hits", (int64_t)found[i].uses);
    }
    question_end(t, q);
}

void heat_hotkeys(struct local_call *call) {
    struct question q = {.limit = COUNT_DEFAULT};
    if (call->argc != 2 && (call->argc != 4 || !slice_is(call->argv[2], "count")))
        client_reply_error(call->client, ERR_SYNTAX);
    else if (call->argc == 4 && !read_number(call->argv[3], INT64_MIN, INT64_MAX, &q.limit))
        client_reply_error(call->client, "ERR value is not an integer or out of range");
    else if (q.limit < 1)
        client_reply_error(call->client, "ERR COUNT should be greater than 0");
    else
        metrics_collect(call->client->thread, true, keys_ready, question_new(call, q));
}
