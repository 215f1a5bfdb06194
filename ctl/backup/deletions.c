/* Reads the increments of each shard once, and counts the flushes and the deleted keys of each second. A
 * burst is a run of seconds with far more deletions than usual, so steady expiry and eviction make none. */
#include "ctl/backup/deletions.h"
#include "common/base/json.h"
#include "common/base/mem.h"
#include "common/base/split.h"
#include "ctl/backup/moment_text.h"
#include "ctl/backup/past.h"
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#define USUAL_S      600 /* the usual count is the median of so many earlier seconds, and at least 1 */
#define BUSY_FACTOR  2   /* each second of a burst has more than this multiple of the usual count */
#define BURST_FACTOR 10  /* and the whole burst has at least this multiple */
#define BURSTS_SHOWN 20

enum kind { DELETION, FLUSHALL, FLUSHDB, SWAPDB, KINDS };
static const char *const kind_names[KINDS] = {"deletions", "FLUSHALL", "FLUSHDB", "SWAPDB"};

struct event {
    int64_t at_s, seconds;
    enum kind kind;
    int db;         /* of FLUSHDB */
    uint64_t count; /* of keys, or of commands */
};

struct events {
    struct event *all;
    size_t count, cap;
};

struct search {
    struct past_scan scan;
    struct moments wanted; /* from the member that is being read */
    /* A shard deletes the keys that have moved away, and no client notices that. */
    bool has_layout;
    struct slot_set slots;
    struct pins pins;
    struct events events;
};

/* --- counting --- */

static bool is_alike(const struct event *a, const struct event *b) {
    return a->at_s == b->at_s && a->kind == b->kind && a->db == b->db;
}

static void add_event(struct events *e, struct event event) {
    if (e->count && is_alike(&e->all[e->count - 1], &event)) {
        e->all[e->count - 1].count += event.count;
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

static void count_record(struct past_scan *scan, const struct slice *argv, int argc) {
    struct search *s = LIST_OWNER(scan, struct search, scan);
    struct event event = {.at_s = scan->stamp.at_s, .seconds = 1};
    if (argc == 2 && slice_is(argv[0], "ping")) note_layout(s, argv[1]);
    if (slice_is(argv[0], "del") || slice_is(argv[0], "unlink"))
        for (int i = 1; i < argc; i++)
            event.count += !s->has_layout || slot_set_has(&s->slots, pins_slot(&s->pins, scan->db, argv[i]));
    for (enum kind kind = FLUSHALL; kind < KINDS; kind++)
        if (slice_is(argv[0], kind_names[kind]))
            event = (struct event){event.at_s, 1, kind, kind == FLUSHDB ? scan->db : 0, 1};
    if (event.count && moments_have(&s->wanted, event.at_s)) add_event(&s->events, event);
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

/* The primary comes first. */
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
    if (a->at_s != b->at_s) return a->at_s < b->at_s ? -1 : 1;
    return a->kind != b->kind ? (int)a->kind - (int)b->kind : a->db - b->db;
}

static int by_falling_count(const void *one, const void *other) {
    const struct event *a = one, *b = other;
    return (a->count < b->count) - (a->count > b->count);
}

static void sort(struct events *e, int (*order)(const void *, const void *)) {
    if (e->count) qsort(e->all, e->count, sizeof(*e->all), order);
}

static int by_size(const void *one, const void *other) {
    uint64_t a = *(const uint64_t *)one, b = *(const uint64_t *)other;
    return (a > b) - (a < b);
}

/* For the second of event `i`. At the start of the history, later seconds stand in for the earlier ones. */
static uint64_t usual_count(const struct events *e, size_t i, const struct moments *all) {
    int64_t first_s = MAX(all->ranges[0].first, e->all[i].at_s - USUAL_S + 1);
    uint64_t counts[USUAL_S];
    size_t seconds = 0;
    while (i && e->all[i - 1].at_s >= first_s)
        i--;
    for (int64_t at_s = first_s; at_s < first_s + USUAL_S; at_s++)
        if (moments_have(all, at_s))
            counts[seconds++] = i < e->count && e->all[i].at_s == at_s ? e->all[i++].count : 0;
    qsort(counts, seconds, sizeof(*counts), by_size);
    return MAX(counts[(seconds - 1) / 2], 1);
}

/* `e` has the deletions of single seconds, in their order. A burst starts in the middle of a second, where
 * its first deletions may be too few to stand out. So it includes the second before, if that has any. */
static void find_bursts(const struct events *e, const struct moments *all, struct events *bursts) {
    for (size_t i = 0, end; i < e->count; i = MAX(end, i + 1)) {
        uint64_t usual = usual_count(e, i, all);
        struct event burst = {.at_s = e->all[i].at_s};
        for (end = i; end < e->count && e->all[end].at_s == burst.at_s + burst.seconds &&
                      e->all[end].count > BUSY_FACTOR * usual_count(e, end, all);
             end++) {
            burst.seconds++;
            burst.count += e->all[end].count;
        }
        if (burst.count < BURST_FACTOR * usual) continue;
        if (i && e->all[i - 1].at_s == burst.at_s - 1) {
            burst.at_s--;
            burst.seconds++;
            burst.count += e->all[i - 1].count;
        }
        add_event(bursts, burst);
    }
}

/* --- the output --- */

static void print_event(const struct ctl *c, const struct event *e) {
    struct moment_text at = moment_text(e->at_s);
    struct json j = {0};
    if (e->kind == DELETION)
        ctl_say(c, "  %s  %" PRIu64 " keys deleted within %s\n", at.text, e->count,
                span_text(e->seconds).text);
    else if (e->kind == FLUSHDB)
        ctl_say(c, "  %s  FLUSHDB of database %d\n", at.text, e->db);
    else
        ctl_say(c, "  %s  %s\n", at.text, kind_names[e->kind]);
    if (!c->json) return;
    json_open(&j, NULL, '{');
    json_string(&j, "event", kind_names[e->kind]);
    json_string(&j, "time", at.text);
    if (e->kind == FLUSHDB) json_int(&j, "database", e->db);
    if (e->kind == DELETION) json_uint(&j, "keys", e->count);
    if (e->kind == DELETION) json_int(&j, "seconds", e->seconds);
    json_close(&j, '}');
    json_print(&j);
}

static void print_moments(const struct ctl *c, const struct moments *all) {
    if (all->count == 0) ctl_say(c, "The history has no moment yet.\n");
    for (size_t i = 0; i < all->count; i++) {
        struct moment_text first = moment_text(all->ranges[i].first), last = moment_text(all->ranges[i].last);
        struct json j = {0};
        ctl_say(c, "The history has every second from %s to %s.\n", first.text, last.text);
        if (!c->json) continue;
        json_open(&j, NULL, '{');
        json_string(&j, "event", "moments");
        json_string(&j, "first", first.text);
        json_string(&j, "last", last.text);
        json_close(&j, '}');
        json_print(&j);
    }
}

static void print_events(const struct ctl *c, struct events *found, const struct moments *all) {
    struct events deletions = {0}, bursts = {0}, shown = {0};
    sort(found, by_time);
    for (size_t i = 0; i < found->count; i++)
        add_event(found->all[i].kind == DELETION ? &deletions : &shown, found->all[i]);
    find_bursts(&deletions, all, &bursts);
    sort(&bursts, by_falling_count);
    for (size_t i = 0; i < MIN(bursts.count, BURSTS_SHOWN); i++)
        add_event(&shown, bursts.all[i]);
    sort(&shown, by_time);
    ctl_say(c, shown.count ? "With one of these times, --as-of gives the data from just before the event:\n"
                           : "It has no flush, and no burst of deletions.\n");
    for (size_t i = 0; i < shown.count; i++)
        print_event(c, &shown.all[i]);
    if (bursts.count > BURSTS_SHOWN)
        ctl_say(c, "%zu smaller bursts are left out.\n", bursts.count - BURSTS_SHOWN);
    mem_free(bursts.all);
    mem_free(deletions.all);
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

static void list(struct past *p) {
    struct ctl *c = p->shards->ctl;
    struct search *s = mem_zalloc(sizeof(*s));
    struct moments all;
    past_moments(p, &all);
    progress_begin(&p->progress, c, "Reading", PROGRESS_BYTES, 0, bytes_of_increments(p),
                   io_now_us(c->link.io));
    for (unsigned i = 0; i < p->count; i++)
        scan_shard(p, &p->all[i], &all, s);
    progress_end(&p->progress, io_now_us(c->link.io));
    print_moments(c, &all);
    if (all.count) print_events(c, &s->events, &all);
    moments_deinit(&all);
    mem_free(s->events.all);
    mem_free(s);
}

bool backup_list_deletions(struct ctl *c) {
    struct shards shards;
    struct past past;
    bool ok = shards_open(&shards, c, NULL);
    if (ok) {
        ok = past_open(&past, &shards, io_wall_us(c->link.io) / 1000000);
        if (ok) list(&past);
        past_close(&past);
    }
    shards_close(&shards);
    return ok;
}
