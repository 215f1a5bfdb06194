/* See downlinks.h. */
#include "proxy/features/pubsub/downlinks.h"
#include "common/base/fields.h"
#include "common/base/num.h"
#include <endian.h>
#include <sys/param.h>

#define WAIT_TICKS     20 /* for a former owner that does not answer */
#define HELD_BYTES_MAX ((size_t)64 << 20)

struct takeover {
    struct link link;
    struct downlink *downlink;
    uint64_t version;
    int64_t stamp;
    struct buf predecessor;
    struct buf pushes; /* each as two fields: whether it is a message, and its bytes */
};

static void send_ping(struct downlinks *ds, struct backend *b, void (*done)(struct request *r)) {
    struct request *r = request_new(ds->servers->thread, NULL, done, ds);
    r->part = ds->round;
    backend_send_words(b, r, &SLICE("PING"), 1);
}

/* --- opening and closing --- */

static void on_downlink_answered(struct request *r) {
    struct backend *b = r->owner;
    struct downlink *d = b->owner;
    if (d == NULL) return;
    b->understands[VERB_FEED] = verb_is_answered(VERB_FEED, buf_slice(&r->reply));
    d->has_declined = !b->understands[VERB_FEED];
    d->must_reopen = request_has_error(r, ERROR_BUSY) || request_has_error(r, ERROR_LOADING);
}

static void join_merge(struct downlink *d) {
    if (d->merged || !d->marks_bundles || (d->has_declined && d->backend->upstream->primary)) return;
    d->merged = merge_add_downlink(&d->downlinks->merge, d->shard);
    if (d->backend->understands[VERB_FEED]) merge_set_role(d->merged, d->is_primary);
}

static void on_bundles_answered(struct request *r) {
    struct downlink *d = ((struct backend *)r->owner)->owner;
    if (d == NULL) return;
    d->marks_bundles = verb_is_answered(VERB_BUNDLES, buf_slice(&r->reply));
    join_merge(d);
}

static void on_tail_answered(struct request *r) {
    ((struct backend *)r->owner)->understands[VERB_TAIL] = verb_is_answered(VERB_TAIL, buf_slice(&r->reply));
}

static void send_verb(struct backend *b, enum verb verb, struct slice argument,
                      void (*done)(struct request *r)) {
    backend_send_words(b, request_new(b->upstream->thread, NULL, done, b), VERB_ARGV(verb, argument),
                       VERB_ARGC);
}

struct downlink *downlinks_add(struct downlinks *ds, struct backend *b, bool is_ordered) {
    struct downlink *d = mem_alloc(sizeof(*d));
    *d = (struct downlink){.downlinks = ds, .backend = b, .shard = mem_strdup(b->upstream->shard)};
    list_append(&ds->open, &d->link);
    d->position = map_get(&ds->positions, slice_of(d->shard));
    if (d->position == NULL)
        map_put(&ds->positions, slice_of(d->shard), d->position = mem_zalloc(sizeof(*d->position)));
    if (is_ordered) send_verb(b, VERB_FEED, SLICE("0"), on_downlink_answered);
    if (is_ordered) send_verb(b, VERB_TAIL, SLICE(""), on_tail_answered);
    if (topology_is_deployment(ds->servers->map)) send_verb(b, VERB_BUNDLES, SLICE(""), on_bundles_answered);
    return d;
}

void downlinks_remove(struct downlink *d) {
    d->backend = NULL;
    list_remove(&d->link);
    if (d->takeover) {
        list_append(&d->downlinks->lost, &d->link);
        return;
    }
    if (d->merged) merge_remove_downlink(&d->downlinks->merge, d->merged);
    mem_free(d->shard);
    mem_free_sized(d, sizeof(*d));
}

/* --- positions --- */

struct shard_position *downlinks_position(const struct downlinks *ds, const char *shard) {
    struct shard_position *p = map_get(&ds->positions, slice_of(shard));
    return p && p->number ? p : NULL;
}

void downlinks_forget_positions(struct downlinks *ds) {
    struct slice shard;
    void *p;
    for (size_t cursor = 0; map_next(&ds->positions, &cursor, &shard, &p);)
        if (((struct shard_position *)p)->is_interrupted)
            *(struct shard_position *)p = (struct shard_position){0};
    seen_ids_deinit(&ds->seen_ids);
}

/* A successor that has kept the transaction pushes its messages again. */
static void on_dropped(struct merge *m, const char *shard, struct message_number dropped) {
    struct downlinks *ds = LIST_OWNER(m, struct downlinks, merge);
    struct shard_position *p = map_get(&ds->positions, slice_of(shard));
    if (p->first_dropped == 0 || dropped.number < p->first_dropped) p->first_dropped = dropped.number;
    seen_ids_remove(&ds->seen_ids, dropped.id);
}

static uint64_t first_missing(const struct downlink *d) {
    const struct shard_position *p = d->position;
    uint64_t uncertain = merge_first_uncertain(&d->downlinks->merge, d->shard);
    uint64_t first = p->first_dropped ? MIN(p->first_dropped, p->number) : p->number;
    return MIN(first, uncertain);
}

void downlinks_tell_position(struct downlink *d) {
    char text[NUM_INT64_CHARS_MAX];
    d->told_position = first_missing(d);
    send_verb(d->backend, VERB_TAIL, (struct slice){text, num_format_uint64(text, d->told_position)},
              request_ignore);
}

static bool take_next(struct downlink *d, struct slice push) {
    uint64_t words[2];
    size_t head = SLICE(PUSH_NEXT).len;
    if (push.len != head + sizeof(words) + 2 || memcmp(push.ptr, PUSH_NEXT, head) != 0) return false;
    memcpy(words, push.ptr + head, sizeof(words));
    d->next.number = le64toh(words[0]);
    d->next.id = le64toh(words[1]);
    return true;
}

/* A position within the server's own term means that this thread was cut off from a living primary.
 * Two `resume` pushes are ignored. A former primary that returns from a stall resumes its old term. And a
 * takeover may hold a lost downlink's `resume` until the next downlink has resumed the same term. */
static void resume(struct downlink *d, uint64_t complete_from, uint64_t term_start, uint64_t since) {
    struct shard_position *p = d->position;
    const struct upstream *successor = d->backend ? d->backend->upstream->primary : NULL;
    if (term_start < p->term_start && successor && successor->push_conn) return;
    if (d->backend == NULL && term_start == p->term_start && first_missing(d) >= complete_from) return;
    merge_drop_uncertain(&d->downlinks->merge, d->shard);
    uint64_t from = first_missing(d);
    bool has_gap = from && (from < complete_from || p->number >= term_start);
    *p = (struct shard_position){.number = has_gap || from == 0 ? since : from, .term_start = term_start};
    if (has_gap) d->downlinks->report_gap(d->downlinks->merge.owner, d->shard);
}

/* For a push that is no message for a client. */
static void pass_other(struct downlink *d, struct slice push) {
    const char *at = push.ptr, *end = push.ptr + push.len;
    struct resp_token head, what, first, second, third;
    if (take_next(d, push)) return;
    if (d->merged) merge_take_other(&d->downlinks->merge, d->merged, push);
    if (!resp_token_next(&at, end, &head) || !resp_token_next(&at, end, &what) ||
        !resp_token_next(&at, end, &first))
        return;
    if (what.type != '+') d->next.number = 0;
    if (slice_eq(what.text, SLICE("until")) && d->position->number &&
        (uint64_t)first.count > d->position->number)
        d->position->number = (uint64_t)first.count;
    if (slice_eq(what.text, SLICE("resume")) && resp_token_next(&at, end, &second) &&
        resp_token_next(&at, end, &third))
        resume(d, (uint64_t)first.count, (uint64_t)second.count, (uint64_t)third.count);
}

/* Returns false if the caller is to deliver it. A message has one push for each subscription, so its number
 * may come again. */
static bool pass_message(struct downlink *d, struct slice message) {
    struct shard_position *p = d->position;
    if (d->next.number &&
        (d->next.number < p->number || !seen_ids_add(&d->downlinks->seen_ids, d->next.id))) {
        pass_other(d, message);
        return true;
    }
    if (d->next.number && p->number) p->number = d->next.number;
    struct message_number number = d->next;
    d->next.number = 0;
    return d->merged && merge_take_message(&d->downlinks->merge, d->merged, message, number);
}

/* --- takeovers --- */

static void release(struct downlinks *ds, struct takeover *t) {
    struct merge_downlink *merged = t->downlink->merged;
    if (merged) merge_take_over(&ds->merge, merged, buf_cstr(&t->predecessor), t->stamp);
    for (struct fields in = {.rest = buf_slice(&t->pushes)}; in.rest.len;) {
        bool is_message = fields_number(&in, 1);
        struct slice push = fields_bytes(&in);
        if (!is_message)
            pass_other(t->downlink, push);
        else if (!pass_message(t->downlink, push))
            ds->merge.deliver(ds->merge.owner, push);
    }
}

static void end_takeovers(struct downlinks *ds, bool delivers) {
    LIST_EACH(struct takeover, t, &ds->takeovers, link) {
        if (delivers) release(ds, t);
        if (t->downlink->takeover == t) t->downlink->takeover = NULL;
        list_remove(&t->link);
        buf_deinit(&t->pushes);
        buf_deinit(&t->predecessor);
        mem_free_sized(t, sizeof(*t));
    }
    LIST_EACH(struct downlink, each, &ds->lost, link) {
        downlinks_remove(each);
    }
    ds->round++;
    ds->held_bytes = ds->pings = ds->ticks = 0;
}

/* A connection may fail while the map changes, so then the next tick delivers. */
static void on_predecessor_answered(struct request *r) {
    struct downlinks *ds = r->owner;
    if (r->part == ds->round && --ds->pings == 0 && !(r->flags & REQUEST_FAILED)) end_takeovers(ds, true);
}

/* Any server of the preceding shard may have been its primary since this thread last read from it. */
static void begin_takeover(struct downlink *d, uint64_t version, struct slice predecessor, int64_t stamp) {
    struct downlinks *ds = d->downlinks;
    LIST_EACH(struct downlink, other, &ds->open, link) {
        if (other == d || !other->backend->received || !slice_eq(predecessor, slice_of(other->shard)))
            continue;
        other->is_replaced |=
            other->has_declined && other->is_complete && strcmp(other->shard, d->shard) == 0;
        ds->pings++;
        send_ping(ds, other->backend, on_predecessor_answered);
    }
    if (d->takeover && version < d->takeover->version) version = d->takeover->version; /* a rebuilt record */
    struct link *before = ds->takeovers.prev;
    while (before != &ds->takeovers && LIST_OWNER(before, struct takeover, link)->version > version)
        before = before->prev;
    d->takeover = mem_alloc(sizeof(*d->takeover));
    *d->takeover = (struct takeover){.downlink = d, .version = version, .stamp = stamp};
    buf_append_slice(&d->takeover->predecessor, predecessor);
    list_insert_after(before, &d->takeover->link);
    if (ds->pings == 0) end_takeovers(ds, true);
}

static bool take_role(struct downlink *d, struct slice push) {
    const char *at = push.ptr, *end = push.ptr + push.len;
    struct resp_token head, what, version, is_primary, predecessor, stamp;
    if (!resp_token_next(&at, end, &head) || !resp_token_next(&at, end, &what) ||
        !slice_eq(what.text, SLICE("role")) || !resp_token_next(&at, end, &version) ||
        !resp_token_next(&at, end, &is_primary) || !resp_token_next(&at, end, &predecessor) ||
        !resp_token_next(&at, end, &stamp))
        return false;
    d->is_primary = is_primary.count != 0;
    if (d->merged) merge_set_role(d->merged, d->is_primary);
    if ((uint64_t)version.count > d->downlinks->version) d->downlinks->version = (uint64_t)version.count;
    if (predecessor.text.len) begin_takeover(d, (uint64_t)version.count, predecessor.text, stamp.count);
    return true;
}

static bool hold(struct downlink *d, struct slice push, bool is_message) {
    if (likely(d->takeover == NULL)) return false;
    fields_put_number(&d->takeover->pushes, is_message);
    fields_put_bytes(&d->takeover->pushes, push);
    d->downlinks->held_bytes += push.len;
    if (d->downlinks->held_bytes > HELD_BYTES_MAX) end_takeovers(d->downlinks, true);
    return true;
}

bool downlinks_take_number(struct downlink *d, struct slice push) {
    return d->takeover == NULL && take_next(d, push);
}

bool downlinks_take_message(struct downlink *d, struct slice message) {
    return d->is_replaced || hold(d, message, true) || pass_message(d, message);
}

void downlinks_take_other(struct downlink *d, struct slice push) {
    if (!take_role(d, push) && !hold(d, push, false)) pass_other(d, push);
}

/* A primary that stalls still delivers everything afterwards, unless its downlink has timed out. */
static void set_timeout(struct downlink *d) {
    const struct upstream *u = d->backend->upstream;
    bool is_awaited = d->is_established && d->is_primary && u->primary == NULL && u->left_us == 0;
    int64_t timeout_us = (int64_t)u->thread->conf->request_timeout_ms * 1000;
    d->backend->extra_us = is_awaited ? (BACKEND_SILENT_TIMES - 1) * timeout_us : 0;
}

const char *downlinks_tick(struct downlinks *ds) {
    LIST_EACH(struct downlink, d, &ds->open, link) {
        if (ds->servers->map->record_version >= ds->version) d->is_replaced = false; /* it is primary again */
        join_merge(d);
        set_timeout(d);
        if (d->backend->understands[VERB_TAIL] && d->is_complete && !d->is_primary &&
            d->told_position != first_missing(d))
            downlinks_tell_position(d);
        if (d->must_reopen) backend_close(d->backend, "its server was busy");
    }
    if (!list_empty(&ds->takeovers) && (ds->pings == 0 || ++ds->ticks >= WAIT_TICKS)) end_takeovers(ds, true);
    return list_empty(&ds->takeovers) ? merge_tick(&ds->merge) : NULL;
}

/* --- moves --- */

static void tell_sources(struct downlinks *ds) {
    char text[NUM_INT64_CHARS_MAX];
    struct slice id = {text, num_format_uint64(text, ds->followed_move)};
    LIST_EACH(struct downlink, d, &ds->open, link) {
        if (!d->backend->understands[VERB_FEED] || !d->is_primary || d->confirmed_move == ds->followed_move)
            continue;
        d->confirmed_move = ds->followed_move;
        send_verb(d->backend, VERB_FEED, id, request_ignore);
    }
}

static void on_target_answered(struct request *r) {
    struct downlinks *ds = r->owner;
    ds->awaits_target = false;
    if (r->flags & REQUEST_FAILED || request_has_error(r, ERROR_BUSY)) return;
    ds->followed_move = ds->pinged_move;
    tell_sources(ds);
}

void downlinks_confirm_move(struct downlinks *ds, bool are_all_open) {
    const struct topology *map = ds->servers->map;
    if (map->copy_id == 0 || ds->awaits_target || list_empty(&ds->open)) return;
    struct backend *target = servers_upstream(ds->servers, map->copy_target)->push_conn;
    if (target == NULL && are_all_open) ds->followed_move = map->copy_id; /* no channel belongs there */
    if (ds->followed_move == map->copy_id) {
        tell_sources(ds);
    } else if (target) {
        ds->awaits_target = true;
        ds->pinged_move = map->copy_id;
        send_ping(ds, target, on_target_answered);
    }
}

/* --- life --- */

void downlinks_init(struct downlinks *ds, struct servers *servers, uint64_t seed,
                    void (*deliver)(void *owner, struct slice message), void *owner) {
    *ds = (struct downlinks){.servers = servers};
    list_init(&ds->open);
    list_init(&ds->lost);
    list_init(&ds->takeovers);
    map_init(&ds->positions, seed);
    merge_init(&ds->merge, seed, deliver, owner);
    ds->merge.drop = on_dropped;
}

void downlinks_deinit(struct downlinks *ds) {
    struct slice shard;
    void *position;
    must(list_empty(&ds->open));
    end_takeovers(ds, false);
    for (size_t cursor = 0; map_next(&ds->positions, &cursor, &shard, &position);)
        mem_free(position);
    map_deinit(&ds->positions);
    seen_ids_deinit(&ds->seen_ids);
    merge_deinit(&ds->merge);
}
