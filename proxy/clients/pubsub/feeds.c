/* See feeds.h. */
#include "proxy/clients/pubsub/feeds.h"
#include "common/base/fields.h"
#include "common/base/num.h"

#define WAIT_TICKS     20 /* for a former owner that does not answer */
#define HELD_BYTES_MAX ((size_t)64 << 20)

struct takeover {
    struct link link;
    struct feed *feed;
    uint64_t version;
    int64_t stamp;
    struct buf predecessor;
    struct buf pushes; /* each as two fields: whether it is a message, and its bytes */
};

static void send_ping(struct feeds *fs, struct backend *b, void (*done)(struct request *r)) {
    struct request *r = request_new(fs->servers->thread, NULL, done, fs);
    r->part = fs->round;
    backend_send_words(b, r, &SLICE("PING"), 1);
}

/* --- opening and closing --- */

static void on_feed_answered(struct request *r) {
    struct backend *b = r->owner;
    struct feed *f = b->owner;
    if (f == NULL) return;
    b->understands[VERB_FEED] = verb_is_answered(VERB_FEED, buf_slice(&r->reply));
    f->has_declined = !b->understands[VERB_FEED];
    f->must_reopen = request_has_error(r, ERROR_BUSY) || request_has_error(r, ERROR_LOADING);
}

static void join_merge(struct feed *f) {
    if (f->merged || !f->marks_bundles || (f->has_declined && f->backend->upstream->primary)) return;
    f->merged = merge_add_feed(&f->feeds->merge, f->shard);
    if (f->backend->understands[VERB_FEED]) merge_set_role(f->merged, f->is_primary);
}

static void on_bundles_answered(struct request *r) {
    struct feed *f = ((struct backend *)r->owner)->owner;
    if (f == NULL) return;
    f->marks_bundles = verb_is_answered(VERB_BUNDLES, buf_slice(&r->reply));
    join_merge(f);
}

static void send_verb(struct backend *b, enum verb verb, struct slice argument,
                      void (*done)(struct request *r)) {
    backend_send_words(b, request_new(b->upstream->thread, NULL, done, b), VERB_ARGV(verb, argument),
                       VERB_ARGC);
}

struct feed *feeds_add(struct feeds *fs, struct backend *b, bool is_ordered) {
    struct feed *f = mem_alloc(sizeof(*f));
    *f = (struct feed){.feeds = fs, .backend = b, .shard = mem_strdup(b->upstream->shard)};
    list_append(&fs->open, &f->link);
    if (is_ordered) send_verb(b, VERB_FEED, SLICE("0"), on_feed_answered);
    if (topology_is_deployment(fs->servers->map)) send_verb(b, VERB_BUNDLES, SLICE(""), on_bundles_answered);
    return f;
}

void feeds_remove(struct feed *f) {
    f->backend = NULL;
    list_remove(&f->link);
    if (f->takeover) {
        list_append(&f->feeds->lost, &f->link);
        return;
    }
    if (f->merged) merge_remove_feed(&f->feeds->merge, f->merged);
    mem_free(f->shard);
    mem_free_sized(f, sizeof(*f));
}

/* --- takeovers --- */

static void release(struct feeds *fs, struct takeover *t) {
    struct merge_feed *merged = t->feed->merged;
    if (merged) merge_take_over(&fs->merge, merged, buf_cstr(&t->predecessor), t->stamp);
    for (struct fields in = {.rest = buf_slice(&t->pushes)}; in.rest.len;) {
        bool is_message = fields_number(&in, 1);
        struct slice push = fields_bytes(&in);
        if (is_message && !(merged && merge_take_message(&fs->merge, merged, push)))
            fs->merge.deliver(fs->merge.owner, push);
        else if (!is_message && merged)
            merge_take_other(&fs->merge, merged, push);
    }
}

static void end_takeovers(struct feeds *fs, bool delivers) {
    LIST_EACH(struct takeover, t, &fs->takeovers, link) {
        if (delivers) release(fs, t);
        if (t->feed->takeover == t) t->feed->takeover = NULL;
        list_remove(&t->link);
        buf_deinit(&t->pushes);
        buf_deinit(&t->predecessor);
        mem_free_sized(t, sizeof(*t));
    }
    LIST_EACH(struct feed, each, &fs->lost, link) {
        feeds_remove(each);
    }
    fs->round++;
    fs->held_bytes = fs->pings = fs->ticks = 0;
}

/* A connection may fail while the map changes, so then the next tick delivers. */
static void on_predecessor_answered(struct request *r) {
    struct feeds *fs = r->owner;
    if (r->part == fs->round && --fs->pings == 0 && !(r->flags & REQUEST_FAILED)) end_takeovers(fs, true);
}

/* Any server of the preceding shard may have been its primary since this thread last read from it. */
static void begin_takeover(struct feed *f, uint64_t version, struct slice predecessor, int64_t stamp) {
    struct feeds *fs = f->feeds;
    LIST_EACH(struct feed, other, &fs->open, link) {
        if (other == f || !other->backend->received || !slice_eq(predecessor, slice_of(other->shard)))
            continue;
        other->is_replaced |=
            other->has_declined && other->is_complete && strcmp(other->shard, f->shard) == 0;
        fs->pings++;
        send_ping(fs, other->backend, on_predecessor_answered);
    }
    if (f->takeover && version < f->takeover->version) version = f->takeover->version; /* a rebuilt record */
    struct link *before = fs->takeovers.prev;
    while (before != &fs->takeovers && LIST_OWNER(before, struct takeover, link)->version > version)
        before = before->prev;
    f->takeover = mem_alloc(sizeof(*f->takeover));
    *f->takeover = (struct takeover){.feed = f, .version = version, .stamp = stamp};
    buf_append_slice(&f->takeover->predecessor, predecessor);
    list_insert_after(before, &f->takeover->link);
    if (fs->pings == 0) end_takeovers(fs, true);
}

static bool take_role(struct feed *f, struct slice push) {
    const char *at = push.ptr, *end = push.ptr + push.len;
    struct resp_token head, what, version, is_primary, predecessor, stamp;
    if (!resp_token_next(&at, end, &head) || !resp_token_next(&at, end, &what) ||
        !slice_eq(what.text, SLICE("role")) || !resp_token_next(&at, end, &version) ||
        !resp_token_next(&at, end, &is_primary) || !resp_token_next(&at, end, &predecessor) ||
        !resp_token_next(&at, end, &stamp))
        return false;
    f->is_primary = is_primary.count != 0;
    if (f->merged) merge_set_role(f->merged, f->is_primary);
    if ((uint64_t)version.count > f->feeds->version) f->feeds->version = (uint64_t)version.count;
    if (predecessor.text.len) begin_takeover(f, (uint64_t)version.count, predecessor.text, stamp.count);
    return true;
}

static bool hold(struct feed *f, struct slice push, bool is_message) {
    if (likely(f->takeover == NULL)) return false;
    fields_put_number(&f->takeover->pushes, is_message);
    fields_put_bytes(&f->takeover->pushes, push);
    f->feeds->held_bytes += push.len;
    if (f->feeds->held_bytes > HELD_BYTES_MAX) end_takeovers(f->feeds, true);
    return true;
}

bool feeds_take_message(struct feed *f, struct slice message) {
    return f->is_replaced || hold(f, message, true) ||
           (f->merged && merge_take_message(&f->feeds->merge, f->merged, message));
}

void feeds_take_other(struct feed *f, struct slice push) {
    if (!take_role(f, push) && !hold(f, push, false) && f->merged)
        merge_take_other(&f->feeds->merge, f->merged, push);
}

const char *feeds_tick(struct feeds *fs) {
    LIST_EACH(struct feed, f, &fs->open, link) {
        if (fs->servers->map->record_version >= fs->version) f->is_replaced = false; /* it is primary again */
        join_merge(f);
        if (f->must_reopen) backend_close(f->backend, "its server was busy");
    }
    if (!list_empty(&fs->takeovers) && (fs->pings == 0 || ++fs->ticks >= WAIT_TICKS)) end_takeovers(fs, true);
    return list_empty(&fs->takeovers) ? merge_tick(&fs->merge) : NULL;
}

/* --- moves --- */

static void tell_sources(struct feeds *fs) {
    char text[NUM_INT64_CHARS_MAX];
    struct slice id = {text, num_format_uint64(text, fs->followed_move)};
    LIST_EACH(struct feed, f, &fs->open, link) {
        if (!f->backend->understands[VERB_FEED] || !f->is_primary || f->confirmed_move == fs->followed_move)
            continue;
        f->confirmed_move = fs->followed_move;
        send_verb(f->backend, VERB_FEED, id, request_ignore);
    }
}

static void on_target_answered(struct request *r) {
    struct feeds *fs = r->owner;
    fs->awaits_target = false;
    if (r->flags & REQUEST_FAILED || request_has_error(r, ERROR_BUSY)) return;
    fs->followed_move = fs->pinged_move;
    tell_sources(fs);
}

void feeds_confirm_move(struct feeds *fs, bool are_all_open) {
    const struct topology *map = fs->servers->map;
    if (map->copy_id == 0 || fs->awaits_target || list_empty(&fs->open)) return;
    struct backend *target = servers_upstream(fs->servers, map->copy_target)->push_conn;
    if (target == NULL && are_all_open) fs->followed_move = map->copy_id; /* no channel belongs there */
    if (fs->followed_move == map->copy_id) {
        tell_sources(fs);
    } else if (target) {
        fs->awaits_target = true;
        fs->pinged_move = map->copy_id;
        send_ping(fs, target, on_target_answered);
    }
}

/* --- life --- */

void feeds_init(struct feeds *fs, struct servers *servers, uint64_t seed,
                void (*deliver)(void *owner, struct slice message), void *owner) {
    *fs = (struct feeds){.servers = servers};
    list_init(&fs->open);
    list_init(&fs->lost);
    list_init(&fs->takeovers);
    merge_init(&fs->merge, seed, deliver, owner);
}

void feeds_deinit(struct feeds *fs) {
    must(list_empty(&fs->open));
    end_takeovers(fs, false);
    merge_deinit(&fs->merge);
}
