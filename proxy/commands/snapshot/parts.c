/* The steps are those of a backup (ctl/backup/take.c), on one private connection to each primary. Each step
 * begins when all primaries have answered the one before.
 *
 *      TRANSFER CLAIM, INFO ─► TRANSFER DRAIN, until all reply 0 ─► TRANSFER HOLD ─► INFO, SYNC ─► pushes
 *
 * The second INFO describes the moment of the snapshot. It proves that each server led its shard then, and
 * that together they had each slot once, even if the proxy's map is out of date.
 *
 * The parts take turns run by run, so that no shard's snapshot waits for the whole of another's. */
#include "proxy/commands/snapshot/parts.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/split.h"
#include "common/health/operations.h"
#include "common/metrics/info_text.h"
#include "common/protocol/snapshot_part.h"
#include "common/slots/slot_digest.h"
#include "proxy/servers/backend.h"
#include <stdarg.h>
#include <stdio.h>

#define ARRIVED_MAX ((size_t)512 << 10) /* of one part; receiving pauses beyond it */

struct part {
    struct parts *parts;
    struct backend *backend; /* NULL once it has closed */
    uint16_t shard;
    struct buf info;
    struct buf arrived; /* whole pushes */
    size_t taken;       /* bytes of `arrived` */
    bool has_arrived;   /* completely */
};

struct parts {
    struct thread *thread;
    const struct topology *map; /* refcounted */
    enum parts_state state;
    char hold_ms[16], error[512];
    unsigned unanswered;
    bool has_commits; /* a primary has unfinished transactions */
    uint8_t version;
    unsigned turn;  /* the part whose bytes come next; at the start, the first part */
    bool is_in_run; /* no other part may come between */
    unsigned count, ended;
    struct part all[];
};

#define PARTS_FOR(part, p) for (struct part *part = (p)->all; part < (p)->all + (p)->count; part++)

static const char *name_of(const struct part *part) {
    return part->parts->map->shards[part->shard].name;
}

__attribute__((format(printf, 3, 4))) static void fail(struct parts *p, enum parts_state state,
                                                       const char *format, ...) {
    if (p->state >= state) return;
    va_list args;
    va_start(args, format);
    vsnprintf(p->error, sizeof(p->error), format, args);
    va_end(args);
    p->state = state;
}

/* --- replies --- */

static enum parts_state severity_of(struct slice error) {
    enum operation other;
    if (error_is(error, ERROR_CONFLICT)) {
        slice_take_until(&error, ' ');
        return operation_parse(slice_take_until(&error, ' '), &other) &&
                       (other == OPERATION_MOVE || other == OPERATION_PIN)
                   ? PARTS_BUSY
                   : PARTS_REFUSED;
    }
    if (error_is(error, ERROR_TRYAGAIN)) return PARTS_BUSY;
    return error_is(error, ERROR_ERR) || error_is(error, ERROR_NOPERM) || error_is(error, ERROR_NOTHOME)
               ? PARTS_REFUSED
               : PARTS_FAILED;
}

static void on_reply(struct request *r) {
    const struct part *part = r->owner;
    struct resp_token reply = resp_first_token(buf_slice(&r->reply));
    part->parts->unanswered--;
    if (reply.type != '-') return;
    fail(part->parts, r->flags & REQUEST_FAILED ? PARTS_FAILED : severity_of(reply.text),
         "%.*s (shard '%s' sends no snapshot)", (int)reply.text.len, reply.text.ptr, name_of(part));
}

static void on_options(struct request *r) {
    const struct part *part = r->owner;
    if (!(r->flags & REQUEST_FAILED) && request_has_error(r, ERROR_ERR))
        fail(part->parts, PARTS_REFUSED,
             "ERR shard '%s' runs Redis or an older release, or has disabled REPLCONF. Upgrade it, or use "
             "'torc-ctl backup'",
             name_of(part));
    on_reply(r);
}

static void on_info(struct request *r) {
    struct part *part = r->owner;
    buf_clear(&part->info);
    buf_append_slice(&part->info, buf_slice(&r->reply));
    on_reply(r);
}

static void on_drained(struct request *r) {
    ((struct part *)r->owner)->parts->has_commits |= resp_first_token(buf_slice(&r->reply)).count != 0;
    on_reply(r);
}

/* A file of a later version may have the records of an earlier one. */
static void on_begun(struct request *r) {
    struct parts *p = ((struct part *)r->owner)->parts;
    p->version = (uint8_t)num_clamp(resp_first_token(buf_slice(&r->reply)).count, p->version, UINT8_MAX);
    on_reply(r);
}

static bool read_frame(const char **at, const char *end, enum part_frame *kind, struct slice *bytes) {
    struct resp_token push, number, text;
    if (!resp_token_next(at, end, &push) || push.count != 2 || !resp_token_next(at, end, &number) ||
        number.type != ':' || number.count < 0 || number.count > PART_ENDS ||
        !resp_token_next(at, end, &text) || text.type != '$' || text.null)
        return false;
    *kind = (enum part_frame)number.count;
    *bytes = text.text;
    return true;
}

static void on_push(struct backend *b, struct slice message) {
    struct part *part = b->owner;
    const char *at = message.ptr;
    enum part_frame kind;
    struct slice bytes;
    if (part->parts->state < PARTS_BEGINNING || part->has_arrived ||
        !read_frame(&at, at + message.len, &kind, &bytes)) {
        fail(part->parts, PARTS_REFUSED, "ERR shard '%s' has sent an invalid snapshot", name_of(part));
        return;
    }
    part->has_arrived = kind == PART_ENDS;
    buf_append_slice(&part->arrived, message);
    if (part->arrived.len >= ARRIVED_MAX) io_stream_recv_pause(&b->stream);
}

static void on_broken(struct backend *b) {
    struct part *part = b->owner;
    part->backend = NULL;
    if (part->has_arrived) return;
    if (part->parts->state == PARTS_DRAINING)
        fail(part->parts, PARTS_FAILED,
             "TRYAGAIN shard '%s' did not finish its transactions in time; run 'torc-ctl check'",
             name_of(part));
    else
        fail(part->parts, PARTS_FAILED, "TRYAGAIN the connection to shard '%s' was lost; see its log",
             name_of(part));
}

/* --- requests --- */

/* `words` are separated by spaces. `last` is one more argument, or NULL. */
static void ask(struct part *part, void (*done)(struct request *r), const char *words, const char *last) {
    struct slice argv[8];
    int argc = 0;
    for (struct slice rest = slice_of(words); rest.len;)
        argv[argc++] = slice_take_until(&rest, ' ');
    if (last) argv[argc++] = slice_of(last);
    part->parts->unanswered++;
    backend_send_words(part->backend, request_new(part->parts->thread, NULL, done, part), argv, argc);
}

static void ask_for_part(struct part *part, const char *position) {
    const struct parts *p = part->parts;
    struct slot_set slots = {0};
    struct buf text = {0};
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        if (p->map->owner[slot] == part->shard) slot_set_add(&slots, slot);
    buf_printf(&text, "%s %s ", position, p->thread->conf->site ? p->thread->conf->site : "");
    slot_set_print(&slots, ',', &text);
    buf_append_char(&text, ' ');
    pins_print(&p->map->pins, &text);
    ask(part, on_options, "REPLCONF " PART_OPTION, buf_cstr(&text));
    buf_deinit(&text);
}

static void ask_for_info(struct part *part) {
    ask(part, on_info, "INFO persistence replication search cluster_info", NULL);
}

/* --- the point in time --- */

static int64_t search_version(const struct part *part) {
    return info_text_int(buf_slice(&part->info), "search_definitions_version");
}

static uint64_t slots_digest(const struct part *part) {
    struct slice shown = info_text_field(buf_slice(&part->info), "cluster_shown_slots_digest");
    uint64_t digest = 0;
    if (num_parse_uint64(shown.ptr, shown.len, &digest)) return digest;
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++) /* without cluster mode, the map decides */
        if (part->parts->map->owner[slot] == part->shard) digest += slot_digest_of(slot);
    return digest;
}

static void check_shards(struct parts *p) {
    const struct part *first = &p->all[p->turn];
    uint64_t digest = 0;
    PARTS_FOR(part, p) {
        struct slice info = buf_slice(&part->info);
        digest += slots_digest(part);
        if (!info_text_is(info, "role", "master") || info_text_is(info, "guard_serving", "0") ||
            info_text_has(info, "guard_lease"))
            fail(p, PARTS_FAILED, "CLUSTERDOWN shard '%s' has no primary; run 'torc-ctl check'",
                 name_of(part));
        if (!slice_eq(info_text_field(info, "libraries_digest"),
                      info_text_field(buf_slice(&first->info), "libraries_digest")))
            fail(p, PARTS_FAILED,
                 "ERR the shards '%s' and '%s' have different function libraries. Load the same on all "
                 "shards, or "
                 "use 'torc-ctl backup'",
                 name_of(first), name_of(part));
        if (search_version(part) > search_version(first))
            fail(p, PARTS_FAILED, "TRYAGAIN the search indexes are being changed");
    }
    if (digest != slot_digest_below(SLOTS_COUNT))
        fail(p, PARTS_FAILED, "CLUSTERDOWN not every slot has exactly one owner; run 'torc-ctl check'");
}

/* A server takes one snapshot at a time, and clients must not be held while another one ends. The first part
 * comes from a shard with the newest search definitions. */
static void end_survey(struct parts *p) {
    PARTS_FOR(part, p) {
        struct slice info = buf_slice(&part->info);
        if (info_text_int(info, "rdb_bgsave_in_progress") || info_text_int(info, "aof_rewrite_in_progress"))
            fail(p, PARTS_BUSY, "TRYAGAIN shard '%s' is busy with a snapshot or a rewrite", name_of(part));
        if (search_version(part) > search_version(&p->all[p->turn])) p->turn = (unsigned)(part - p->all);
    }
    check_shards(p);
    if (p->state != PARTS_SURVEYING) return;
    ask_for_part(&p->all[p->turn], PART_FIRST);
    PARTS_FOR(part, p) ask(part, on_drained, "TRANSFER DRAIN", p->hold_ms);
    p->state = PARTS_DRAINING;
}

enum parts_state parts_step(struct parts *p) {
    if (p->unanswered) return p->state;
    if (p->state == PARTS_SURVEYING) {
        end_survey(p);
    } else if (p->state == PARTS_DRAINING && p->has_commits) {
        p->has_commits = false;
        PARTS_FOR(part, p) ask(part, on_drained, "TRANSFER DRAIN", p->hold_ms);
    } else if (p->state == PARTS_DRAINING) {
        PARTS_FOR(part, p) ask(part, on_reply, "TRANSFER HOLD", p->hold_ms);
        p->state = PARTS_HOLDING;
    } else if (p->state == PARTS_HOLDING) {
        PARTS_FOR(part, p) {
            ask_for_info(part);
            ask(part, on_begun, "SYNC", NULL);
        }
        p->state = PARTS_BEGINNING;
    } else if (p->state == PARTS_BEGINNING) {
        p->state = PARTS_ARRIVING;
        check_shards(p);
    }
    return p->state;
}

/* --- the records --- */

uint8_t parts_rdb_version(const struct parts *p) {
    return p->version;
}

bool parts_take(struct parts *p, struct slice *bytes) {
    if (p->state != PARTS_ARRIVING) return false;
    for (unsigned tried = 1; !p->is_in_run; tried++) {
        p->turn = (p->turn + 1) % p->count;
        if (p->all[p->turn].arrived.len || tried == p->count) break;
    }
    struct part *part = &p->all[p->turn];
    if (part->arrived.len == 0) return false;
    const char *at = part->arrived.ptr + part->taken;
    enum part_frame kind;
    bool is_valid = read_frame(&at, part->arrived.ptr + part->arrived.len, &kind, bytes);
    must(is_valid);
    part->taken = (size_t)(at - part->arrived.ptr);
    if (part->taken == part->arrived.len) {
        part->taken = part->arrived.len = 0;
        if (part->backend) io_stream_recv_resume(&part->backend->stream);
    }
    p->is_in_run = kind == PART_RUN_CONTINUES;
    if (kind == PART_ENDS && ++p->ended == p->count) p->state = PARTS_COMPLETE;
    return true;
}

/* --- lifecycle --- */

struct parts *parts_create(struct servers *s, int hold_ms) {
    struct parts *p = mem_zalloc(sizeof(*p) + s->map->shard_count * sizeof(*p->all));
    p->thread = s->thread;
    p->map = topology_hold(s->map);
    p->is_in_run = true;
    snprintf(p->hold_ms, sizeof(p->hold_ms), "%d", hold_ms);
    TOPOLOGY_FOR(shard, p->map) {
        if (!servers_has_slots(s, shard)) continue;
        struct upstream *u = servers_upstream(s, shard);
        struct part *part = &p->all[p->count++];
        *part =
            (struct part){.parts = p, .shard = shard, .backend = backend_for_pushes(u, on_push, on_broken)};
        if (part->backend == NULL) {
            fail(p, PARTS_FAILED, "CLUSTERDOWN shard '%s' at %s is down: %s", u->shard, u->at, u->down_why);
            break;
        }
        part->backend->owner = part;
        ask_for_part(part, PART_NEXT);
        ask(part, on_reply, "TRANSFER CLAIM", operation_kinds[OPERATION_BACKUP].name);
        ask_for_info(part);
    }
    return p;
}

const char *parts_error(const struct parts *p) {
    return p->error;
}

void parts_destroy(struct parts **parts) {
    struct parts *p = *parts;
    *parts = NULL;
    if (p == NULL) return;
    PARTS_FOR(part, p) {
        if (part->backend) backend_close(part->backend, "the snapshot has ended");
        buf_deinit(&part->info);
        buf_deinit(&part->arrived);
    }
    must(p->unanswered == 0);
    topology_return(&p->map);
    mem_free(p);
}
