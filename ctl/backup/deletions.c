/* Reads the increments of each shard once, and counts what each second has lost, by its cause. Each cause has
 * its own bursts (bursts.h), so steady expiry hides no deletion. */
#include "ctl/backup/deletions.h"
#include "common/base/json.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/split.h"
#include "common/kernels/glob.h"
#include "ctl/backup/bursts.h"
#include "ctl/backup/moment_text.h"
#include "ctl/backup/past.h"
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

/* The first three are in the order of enum history_cause. */
enum kind { DELETED, EXPIRED, EVICTED, REMOVED, TRIMMED, TTL_SET, FLUSHALL, FLUSHDB, SWAPDB, KINDS };

static const struct {
    const char *name, *unit, *phrase;
    size_t shown; /* the largest bursts */
} kinds[KINDS] = {
    [DELETED] = {"deletions", "keys", "keys deleted", 20},
    [EXPIRED] = {"expiry", "keys", "keys expired", 5},
    [EVICTED] = {"eviction", "keys", "keys evicted", 5},
    [REMOVED] = {"removals", "elements", "fields or members removed", 5},
    [TRIMMED] = {"trims", "commands", "ranges removed", 5},
    [TTL_SET] = {"ttl", "keys", "keys got a TTL of at most ", 5},
    [FLUSHALL] = {.name = "FLUSHALL"},
    [FLUSHDB] = {.name = "FLUSHDB"},
    [SWAPDB] = {.name = "SWAPDB"},
};

/* Each size of TTL has its own bursts, so a wrong TTL stands out although the number of commands is as
 * usual. */
static const int ttl_sizes_s[] = {10, 60, 600, 3600, 6 * 3600, 86400, SPAN_MAX_S};

struct event {
    struct burst burst; /* its count is of keys, elements or commands */
    enum kind kind;
    int detail; /* the database of FLUSHDB, or one of ttl_sizes_s */
};

struct events {
    struct event *all;
    size_t count, cap;
};

struct search {
    struct past_scan scan;
    const char *pattern; /* NULL: all keys */
    int64_t now_s;
    struct moment_range unmarked; /* in which an older release may have written expiry as a deletion */
    struct moments wanted;        /* from the member that is being read */
    /* A shard deletes the keys that have moved away, and no client notices that. */
    bool has_layout;
    struct slot_set slots;
    struct pins pins;
    struct events events;
};

/* --- counting --- */

static bool is_of_series(const struct event *a, const struct event *b) {
    return a->kind == b->kind && a->detail == b->detail;
}

static void add_event(struct events *e, struct event event) {
    for (size_t i = e->count; i-- > 0 && e->all[i].burst.at_s == event.burst.at_s;) {
        if (!is_of_series(&e->all[i], &event)) continue;
        e->all[i].burst.count += event.burst.count;
        return;
    }
    if (e->count == e->cap) e->all = mem_realloc(e->all, (e->cap = 2 * e->cap + 64) * sizeof(*e->all));
    e->all[e->count++] = event;
}

static void note_layout(struct search *s, struct slice message) {
    struct history_layout layout;
    struct buf why = {0};
    if (!slice_take_prefix(&message, HISTORY_LAYOUT_NAME " ")) return;
    s->has_layout = history_layout_parse(&layout, message) && pins_parse(&s->pins, layout.pins, &why);
    s->slots = layout.slots;
    buf_deinit(&why);
}

static bool is_counted(const struct search *s, struct slice key) {
    return (!s->has_layout || slot_set_has(&s->slots, pins_slot(&s->pins, s->scan.db, key))) &&
           (s->pattern == NULL || glob_match(s->pattern, strlen(s->pattern), key.ptr, key.len, false));
}

/* Returns the TTL's entry in ttl_sizes_s, or 0 if the TTL has not run out, and so has expired no key. */
static int size_of_ttl(const struct search *s, struct slice deadline) {
    int64_t deadline_ms;
    if (!num_parse_int64(deadline.ptr, deadline.len, &deadline_ms) || deadline_ms / 1000 > s->now_s) return 0;
    for (size_t i = 0; i < sizeof(ttl_sizes_s) / sizeof(*ttl_sizes_s); i++)
        if (deadline_ms / 1000 - s->scan.stamp.at_s <= ttl_sizes_s[i]) return ttl_sizes_s[i];
    return 0;
}

/* The record does not say how many elements it has removed, nor whether the key is gone. */
static bool removes_range(struct slice command) {
    static const char *const names[] = {"ltrim", "xtrim", "zremrangebyscore", "zremrangebyrank",
                                        "zremrangebylex"};
    for (size_t i = 0; i < sizeof(names) / sizeof(*names); i++)
        if (slice_is(command, names[i])) return true;
    return false;
}

static struct event event_of(const struct search *s, const struct slice *argv, int argc) {
    struct event e = {.burst = {s->scan.stamp.at_s, 1, 0}, .kind = (enum kind)history_cause_of(argv[0])};
    if (slice_is(argv[0], "del") || slice_is(argv[0], "unlink")) {
        for (int i = 1; i < argc; i++)
            e.burst.count += is_counted(s, argv[i]);
    } else if (argc > 2 &&
               (slice_is(argv[0], "hdel") || slice_is(argv[0], "srem") || slice_is(argv[0], "zrem"))) {
        e.burst.count = e.kind == DELETED && is_counted(s, argv[1]) ? (uint64_t)argc - 2 : 0;
        e.kind = REMOVED;
    } else if (argc > 2 && removes_range(argv[0])) {
        e.kind = TRIMMED;
        e.burst.count = is_counted(s, argv[1]);
    } else if (argc > 2 && slice_is(argv[0], "pexpireat")) {
        e.kind = TTL_SET;
        e.detail = size_of_ttl(s, argv[2]);
        e.burst.count = e.detail && is_counted(s, argv[1]);
    }
    for (enum kind kind = FLUSHALL; kind < KINDS; kind++)
        if (slice_is(argv[0], kinds[kind].name))
            e = (struct event){{e.burst.at_s, 1, 1}, kind, kind == FLUSHDB ? s->scan.db : 0};
    return e;
}

static void count_record(struct past_scan *scan, const struct slice *argv, int argc) {
    struct search *s = LIST_OWNER(scan, struct search, scan);
    struct event event = event_of(s, argv, argc);
    int64_t at_s = event.burst.at_s;
    if (argc == 2 && slice_is(argv[0], "ping")) note_layout(s, argv[1]);
    if (event.burst.count == 0 || !moments_have(&s->wanted, at_s)) return;
    add_event(&s->events, event);
    if (event.kind == DELETED && !scan->stamp.tells_causes)
        s->unmarked = (struct moment_range){s->unmarked.first ? MIN(s->unmarked.first, at_s) : at_s,
                                            MAX(s->unmarked.last, at_s)};
}

static void scan_member(struct past *p, const struct past_member *m, struct search *s) {
    bool is_read = past_connect(p, m);
    for (unsigned base = 0; is_read && base < m->file_count; base = past_next_base(m, base)) {
        unsigned next = past_next_base(m, base);
        int64_t first_s = moments_after(&s->wanted, m->files[base].since_s);
        if (first_s < 0 || (next < m->file_count && first_s > m->files[next].since_s)) continue;
        s->scan.until_s = m->files[base].until_s ? m->files[base].until_s : MOMENT_LAST;
        for (unsigned i = base + 1; i < next && s->scan.stamp.floor_s < s->scan.until_s; i++)
            if (!past_scan_file(p, &m->files[i], &s->scan))
                ctl_say(p->shards->ctl, "Note: the list lacks a part of %s: %s.\n", m->address, p->link.why);
    }
    if (!is_read)
        ctl_say(p->shards->ctl, "Note: the list lacks the part of %s: %s.\n", m->address, p->link.why);
}

/* Scans the primary first, and the other members only for the moments that are still missing. */
static void scan_shard(struct past *p, const struct past_shard *shard, const struct moments *all,
                       struct search *s) {
    struct moments left = {0};
    moments_add_all(&left, all);
    for (unsigned i = shard->member_count; i-- > 0;) {
        const struct past_member *m = &shard->members[i];
        moments_add_all(&s->wanted, &left);
        moments_intersect(&s->wanted, &m->moments);
        s->scan = (struct past_scan){.record = count_record};
        s->has_layout = false;
        if (s->wanted.count) scan_member(p, m, s);
        for (size_t k = 0; k < s->wanted.count; k++)
            moments_remove(&left, s->wanted.ranges[k].first, s->wanted.ranges[k].last);
        moments_deinit(&s->wanted);
    }
    moments_deinit(&left);
}

/* --- bursts --- */

static int by_time(const void *one, const void *other) {
    const struct event *a = one, *b = other;
    if (a->burst.at_s != b->burst.at_s) return a->burst.at_s < b->burst.at_s ? -1 : 1;
    return a->kind != b->kind ? (int)a->kind - (int)b->kind : a->detail - b->detail;
}

static int by_series(const void *one, const void *other) {
    const struct event *a = one, *b = other;
    if (is_of_series(a, b)) return by_time(a, b);
    return a->kind != b->kind ? (int)a->kind - (int)b->kind : a->detail - b->detail;
}

static int by_falling_count(const void *one, const void *other) {
    const struct event *a = one, *b = other;
    return (a->burst.count < b->burst.count) - (a->burst.count > b->burst.count);
}

static void sort(struct events *e, int (*order)(const void *, const void *)) {
    if (e->count) qsort(e->all, e->count, sizeof(*e->all), order);
}

/* Adds up the shards, and replaces the seconds of each series by its bursts. Every flush stays. With a
 * pattern, a single deletion can be the mistake. */
static void find_bursts(struct search *s, const struct moments *all, struct events *out) {
    struct events seconds = {0};
    sort(&s->events, by_series);
    for (size_t i = 0; i < s->events.count; i++)
        add_event(&seconds, s->events.all[i]);
    struct burst *series = mem_alloc((seconds.count + 1) * sizeof(*series));
    for (size_t first = 0, len = 0; first < seconds.count; first += len) {
        struct event event = seconds.all[first];
        for (len = 0; first + len < seconds.count && is_of_series(&event, &seconds.all[first + len]); len++)
            series[len] = seconds.all[first + len].burst;
        size_t count = event.kind >= FLUSHALL ? len : bursts_find(series, len, all, s->pattern ? 0 : 1);
        for (size_t i = 0; i < count; i++)
            add_event(out, (struct event){series[i], event.kind, event.detail});
    }
    mem_free(series);
    mem_free(seconds.all);
}

/* --- the output --- */

static void print_event(const struct ctl *c, const struct event *e) {
    struct moment_text at = moment_text(e->burst.at_s);
    struct json j = {0};
    if (e->kind < FLUSHALL)
        ctl_say(c, "  %s  %" PRIu64 " %s%s within %s\n", at.text, e->burst.count, kinds[e->kind].phrase,
                e->kind == TTL_SET ? span_text(e->detail).text : "", span_text(e->burst.seconds).text);
    else if (e->kind == FLUSHDB)
        ctl_say(c, "  %s  FLUSHDB of database %d\n", at.text, e->detail);
    else
        ctl_say(c, "  %s  %s\n", at.text, kinds[e->kind].name);
    if (!c->json) return;
    json_open(&j, NULL, '{');
    json_string(&j, "event", kinds[e->kind].name);
    json_string(&j, "time", at.text);
    if (e->kind == FLUSHDB) json_int(&j, "database", e->detail);
    if (e->kind == TTL_SET) json_int(&j, "ttl_seconds", e->detail);
    if (e->kind < FLUSHALL) json_uint(&j, kinds[e->kind].unit, e->burst.count);
    if (e->kind < FLUSHALL) json_int(&j, "seconds", e->burst.seconds);
    json_close(&j, '}');
    json_print(&j);
}

static void print_range(const struct ctl *c, const char *event, const char *phrase,
                        struct moment_range range) {
    struct moment_text first = moment_text(range.first), last = moment_text(range.last);
    struct json j = {0};
    ctl_say(c, "%s from %s to %s.\n", phrase, first.text, last.text);
    if (!c->json) return;
    json_open(&j, NULL, '{');
    json_string(&j, "event", event);
    json_string(&j, "first", first.text);
    json_string(&j, "last", last.text);
    json_close(&j, '}');
    json_print(&j);
}

static void print_events(const struct ctl *c, struct search *s, const struct moments *all) {
    struct events found = {0}, shown = {0};
    size_t counts[KINDS] = {0};
    find_bursts(s, all, &found);
    sort(&found, by_falling_count);
    for (const struct event *e = found.all; e && e < found.all + found.count; e++)
        if (e->kind >= FLUSHALL || counts[e->kind]++ < kinds[e->kind].shown) add_event(&shown, *e);
    sort(&shown, by_time);
    ctl_say(c, shown.count ? "With one of these times, --as-of gives the data from just before the event:\n"
                           : "It has no flush, and no burst of deletions.\n");
    for (size_t i = 0; i < shown.count; i++)
        print_event(c, &shown.all[i]);
    if (found.count > shown.count)
        ctl_say(c, "%zu smaller bursts are left out. --match looks at fewer keys.\n",
                found.count - shown.count);
    if (s->unmarked.first)
        print_range(c, "older_release",
                    "Note: an older release did not mark expiry and eviction, so they count as deletions",
                    s->unmarked);
    mem_free(found.all);
    mem_free(shown.all);
}

static uint64_t bytes_of_increments(const struct past *p) {
    uint64_t bytes = 0;
    for (const struct past_shard *s = p->all; s < p->all + p->count; s++) {
        const struct past_member *primary = &s->members[s->member_count - 1];
        for (unsigned i = 0; i < primary->file_count; i++)
            bytes += primary->files[i].since_s ? 0 : (uint64_t)primary->files[i].bytes;
    }
    return bytes;
}

static void list(struct past *p, const char *pattern) {
    struct ctl *c = p->shards->ctl;
    struct search *s = mem_zalloc(sizeof(*s));
    struct moments all;
    s->pattern = pattern;
    s->now_s = p->moment;
    past_moments(p, &all);
    progress_begin(&p->progress, c, "Reading", PROGRESS_BYTES, 0, bytes_of_increments(p),
                   io_now_us(c->link.io));
    for (unsigned i = 0; i < p->count; i++)
        scan_shard(p, &p->all[i], &all, s);
    progress_end(&p->progress, io_now_us(c->link.io));
    if (all.count == 0) ctl_say(c, "The history has no moment yet.\n");
    for (size_t i = 0; i < all.count; i++)
        print_range(c, "moments", "The history has every second", all.ranges[i]);
    if (all.count) print_events(c, s, &all);
    moments_deinit(&all);
    mem_free(s->events.all);
    mem_free(s);
}

bool backup_list_deletions(struct ctl *c, const char *pattern) {
    struct shards shards;
    struct past past;
    bool ok = shards_open(&shards, c, NULL);
    if (ok) {
        ok = past_open(&past, &shards, io_wall_us(c->link.io) / 1000000);
        if (ok) list(&past, pattern);
        past_close(&past);
    }
    shards_close(&shards);
    return ok;
}
