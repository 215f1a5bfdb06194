/* A puller fetches the stream. This file clears the slots first, and checks the copy at the end. */
#include "server/coordination/migration/import.h"
#include "common/base/panic.h"
#include "common/moves/move_rules.h"
#include "server/coordination/migration/delays.h"
#include "server/memory/budget/budget.h"
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#define REQUESTS_MAX  8
#define LONG_PAUSE_US 10000 /* after IDLE_ROUNDS replies without data */
#define IDLE_ROUNDS   20
#define CONNECT_US    5000000   /* for all attempts to connect */
#define REPLY_US      30000000  /* the source may be running a long command */
#define SURPLUS_US    600000000 /* after a longer pause, a move belongs to another plan */

static __attribute__((format(printf, 3, 4))) void end_as(struct import *im, enum import_state state,
                                                         const char *format, ...) {
    must(state == IMPORT_FAILED || state == IMPORT_REFUSED);
    if (!import_is_running(im)) return;
    va_list args;
    va_start(args, format);
    vsnprintf(im->reason, sizeof(im->reason), format, args);
    va_end(args);
    im->state = state;
}

/* --- memory --- */

/* After MOVED the slots are this server's, so it must take them whatever they need. */
static bool may_refuse(const struct import *im) {
    return im->move.state == MOVE_COPY;
}

/* What compression has yet to save on the keys of the plan's earlier moves. */
static uint64_t reclaimable_bytes(const struct import *im) {
    const struct keyspace_compressor *compressor = im->parts->keyspace->compressor;
    return compressor ? (uint64_t)compressor->could_save(compressor->owner, im->surplus_bytes) : 0;
}

/* An automatic move must not take the memory that clients are about to use. */
static bool leaves_headroom(struct import *im, struct memory_need need) {
    const struct keyspace *ks = im->parts->keyspace;
    if (!move_plan_is_automatic(im->parts->guard->record.plan.id)) return true;
    struct memory_facts f = budget_facts(ks->budget);
    if (fits(&f, need, FITS_AUTOMATIC_MOVE) ||
        need.unmovable + need.movable + keyspace_count_slots(ks, &im->move.slots) == 0)
        return true;
    const char *detail = f.disk == MEMORY_DISK_OFF ? "" : " with data that cannot go to disk";
    if (f.disk != MEMORY_DISK_FAILS && puller_lacks_disk(f, need, FITS_AUTOMATIC_MOVE))
        detail = " and maxdisk";
    end_as(im, IMPORT_REFUSED,
           "an automatic move may not fill the target beyond %" PRIu64 " %% of maxmemory%s",
           fits_limit(100, FITS_AUTOMATIC_MOVE), detail);
    return false;
}

static bool copy_fits(struct import *im, uint64_t unmovable) {
    unmovable += memory_need_estimate(im->keys_total, bytes_above(im->bytes_total, unmovable)).unmovable;
    struct memory_need need = memory_need_split(im->bytes_total, unmovable);
    char why[PULLER_WHY_MAX];
    if (may_refuse(im) && leaves_headroom(im, need) &&
        !puller_fits(im->parts, need, reclaimable_bytes(im), why))
        end_as(im, IMPORT_REFUSED, "not enough memory on the target: the slots %s, or move fewer slots", why);
    return import_is_running(im);
}

static void check_memory(struct import *im) {
    char why[PULLER_WHY_MAX];
    if (may_refuse(im) && leaves_headroom(im, (struct memory_need){0}) &&
        !puller_still_fits(im->parts, im->keys_total != 0, why))
        end_as(im, IMPORT_REFUSED, "not enough memory on the target: it %s, or move fewer slots", why);
}

/* --- replies --- */

static void on_begin_error(struct import *im, struct slice reply) {
    struct slice text = puller_error_text(reply);
    if (puller_error_is_temporary(reply)) {
        im->began_us = io_now_us(im->parts->io);
        puller_pause(&im->puller, ++im->idle_rounds < IDLE_ROUNDS ? PULLER_PAUSE_US : LONG_PAUSE_US);
    } else if (im->stated_level && resp_is_error(reply, ERROR_ARITY)) {
        im->source_lacks_levels = true; /* the next request goes without the level */
    } else if (resp_is_error(reply, ERROR_NOAUTH) || resp_is_error(reply, ERROR_NOPERM)) {
        end_as(im, IMPORT_REFUSED, "the source rejects the target (%.6s): " PULLER_LOGIN_ADVICE, text.ptr);
    } else {
        end_as(im, IMPORT_REFUSED, "the source refuses: %.*s", (int)text.len, text.ptr);
    }
}

static void on_begin_reply(struct import *im, struct slice reply) {
    struct resp_token values[PULLER_VALUES_MAX];
    if (puller_read_array(reply, values) != 3 || values[0].type != ':') {
        on_begin_error(im, reply);
        return;
    }
    im->keys_total = (uint64_t)values[0].count;
    im->bytes_total = (uint64_t)values[1].count;
    if (values[2].count > im->parts->keyspace->conf.databases) {
        end_as(im, IMPORT_REFUSED,
               "the slots have keys in database %" PRId64 ": raise `databases` on the target",
               values[2].count - 1);
    } else if (delays_would_last(im->parts->guard)) {
        end_as(im, IMPORT_REFUSED, "the target " DELAYS_DAMAGE_REASON);
    } else if (copy_fits(im, 0)) {
        im->state = IMPORT_FETCHING;
        im->idle_rounds = 0;
        im->reason[0] = 0;
    }
}

/* It precedes all data, so no value leaves memory for a copy that cannot fit. */
static void on_unmovable_bytes(void *owner, struct slice reply) {
    struct import *im = owner;
    if (im->state == IMPORT_FETCHING && reply.len && reply.ptr[0] == ':')
        copy_fits(im, (uint64_t)resp_first_token(reply).count);
}

static void on_data_reply(struct import *im, struct slice reply) {
    struct resp_token values[PULLER_VALUES_MAX];
    if (resp_is_error(reply, ERROR_BUSY)) {
        puller_pause(&im->puller, LONG_PAUSE_US);
        return;
    }
    unsigned count = puller_read_array(reply, values);
    if ((count != 2 && count != 4) || values[0].type != '$') {
        struct slice text = puller_error_text(reply);
        end_as(im, IMPORT_FAILED, "%.*s", (int)text.len, text.ptr);
        return;
    }
    copy_digest_add(&im->digest, values[0].text);
    decoder_add(&im->puller.decoder, values[0].text);
    im->puller.has_more = values[1].count;
    im->idle_rounds = values[0].text.len || im->puller.has_more ? 0 : im->idle_rounds + 1;
    if (im->puller.has_more)
        io_timer_cancel(im->parts->io, &im->puller.pause);
    else
        puller_pause(&im->puller, im->idle_rounds < IDLE_ROUNDS ? PULLER_PAUSE_US : LONG_PAUSE_US);
    if (count == 2) return;
    im->puller.has_end = true;
    im->final_offset = (uint64_t)values[2].count;
    im->final_digest = values[3].count;
}

/* --- the connection --- */

static void on_reply(void *owner, struct slice reply) {
    struct import *im = owner;
    if (im->state == IMPORT_CONNECTING)
        on_begin_reply(im, reply);
    else if (im->state == IMPORT_FETCHING)
        on_data_reply(im, reply);
}

static void on_down(void *owner, const char *why) {
    struct import *im = owner;
    if (im->state == IMPORT_CONNECTING) {
        snprintf(im->reason, sizeof(im->reason), "%s", why);
        puller_pause(&im->puller, 10 * LONG_PAUSE_US);
    } else {
        end_as(im, IMPORT_FAILED, "the connection from the target to the source was lost: %s", why);
    }
}

/* The source neither copies nor freezes for a target that is far behind. So clients do not wait for a replica
 * that is gone or has stalled. After MOVED they are waiting already. */
static uint64_t backlog_of(const struct import *im) {
    bool lacks_replica = may_refuse(im) && !safety_ask(im->parts->guard, im->began_at, SAFE_FROM_FAILOVER);
    return lacks_replica ? SAFETY_FAR_BEHIND : safety_backlog(im->parts->guard);
}

static void request(struct import *im) {
    must(im->puller.requests < REQUESTS_MAX &&
         (im->state == IMPORT_CONNECTING || im->state == IMPORT_FETCHING));
    if (im->puller.requests == 0) im->asked_us = io_now_us(im->parts->io);
    if (im->state == IMPORT_CONNECTING) {
        /* After MOVED, the slots must be taken even if a replica cannot follow. */
        unsigned usable =
            may_refuse(im) ? replica_levels_usable(&im->parts->repl->levels) : FEATURE_LEVEL_CURRENT;
        im->stated_level = usable > FEATURE_LEVEL_BASE && !im->source_lacks_levels;
        puller_request(&im->puller, im->stated_level ? 1 : 0, usable, 0);
        char id[24];
        snprintf(id, sizeof(id), "%" PRIu64, im->move.id);
        /* A source that lacks one of these answers with an error, and goes on. */
        resp_client_send(&im->link, on_unmovable_bytes, im, "CLUSTER", "FETCHSLOTS", id, "TTLS", NULL);
        resp_client_send(&im->link, NULL, NULL, "CLUSTER", "FETCHSLOTS", id, "WATCHES", NULL);
        return;
    }
    puller_request(&im->puller, 2, im->puller.decoder.applied, backlog_of(im));
}

static void connect_to_source(struct import *im) {
    const struct record_member *primary = record_primary(puller_source(&im->puller));
    if (resp_client_is_up(&im->link)) {
        if (puller_wants_request(&im->puller, 1)) request(im);
    } else if (io_now_us(im->parts->io) - im->began_us > CONNECT_US) {
        char why[sizeof(im->reason)];
        memcpy(why, im->reason, sizeof(why));
        end_as(im, IMPORT_FAILED, "the target cannot connect to the source at %s:%d: %s", primary->host,
               primary->port, why[0] ? why : "no answer");
    } else if (resp_client_is_drained(&im->link) && !io_timer_is_set(&im->puller.pause)) {
        puller_connect(&im->puller);
    }
}

/* --- work --- */

static bool may_clear(const struct import *im) {
    return im->state == IMPORT_CLEARING && safety_backlog(im->parts->guard) < SAFETY_BACKLOG_MAX;
}

static void clear(struct import *im) {
    struct budget budget = budget_of(im->parts, PULLER_WORK_US);
    bool empty = keyspace_count_slots(im->parts->keyspace, &im->move.slots) == 0;
    while (!empty && may_clear(im) && budget_allows(&budget))
        empty = !slot_drop_step(&im->drop, im->parts->keyspace, &im->move.slots);
    if (!empty) return;
    if (im->drop.dropped)
        log_notice(im->parts->log, "Slot move: deleted %" PRIu64 " keys that were left in the slots",
                   im->drop.dropped);
    im->state = IMPORT_CONNECTING;
    im->began_us = io_now_us(im->parts->io);
}

static void check_end(struct import *im) {
    must(im->state == IMPORT_FETCHING && im->puller.has_end && !im->puller.decoder.error[0]);
    bool same_digest =
        copy_digest_result(&im->digest, im->parts->keyspace, &im->move.slots) == im->final_digest;
    if (!rule_copy_is_complete(im->puller.decoder.applied, im->final_offset, same_digest)) {
        end_as(im, IMPORT_FAILED, "the target's copy differs from the source's data");
        return;
    }
    im->state = IMPORT_COMPLETE;
    im->surplus_bytes += (int64_t)im->puller.decoder.plain_bytes - (int64_t)im->bytes_total;
    im->completed_us = io_now_us(im->parts->io);
}

static bool wants_request(const struct import *im) {
    return im->state == IMPORT_FETCHING && puller_wants_request(&im->puller, REQUESTS_MAX);
}

static bool may_apply(const struct import *im) {
    return !safety_delays_writes(im->parts->guard, im->journaled) &&
           !budget_delays(im->parts->keyspace->budget, GROWTH_WRITE) && !decoder_waits(&im->puller.decoder);
}

static void fetch(struct import *im) {
    struct budget budget = budget_of(im->parts, PULLER_WORK_US);
    if (may_apply(im)) {
        while (decoder_step(&im->puller.decoder) && budget_allows(&budget)) {
        }
        im->journaled = im->parts->repl->stream.applied;
    }
    if (im->puller.decoder.error[0]) end_as(im, IMPORT_REFUSED, "%s", im->puller.decoder.error);
    check_memory(im);
    if (im->state == IMPORT_FETCHING && im->puller.has_end && im->puller.decoder.starved) check_end(im);
    while (wants_request(im))
        request(im);
}

static void check_source(struct import *im) {
    int64_t since_us = im->link.heard_us > im->asked_us ? im->link.heard_us : im->asked_us;
    if (puller_source(&im->puller) == NULL || puller_has_lost_source(&im->puller))
        end_as(im, IMPORT_FAILED, "the source has failed over");
    else if (im->puller.requests && io_now_us(im->parts->io) - since_us > REPLY_US)
        end_as(im, IMPORT_FAILED, "the source has not answered the target for %d seconds",
               REPLY_US / 1000000);
}

void import_work(struct import *im) {
    if (!import_is_running(im)) return;
    check_source(im);
    im->writing = true;
    if (im->state == IMPORT_CLEARING) clear(im);
    if (im->state == IMPORT_CONNECTING) connect_to_source(im);
    if (im->state == IMPORT_FETCHING) fetch(im);
    im->writing = false;
}

bool import_has_work(const struct import *im) {
    bool applies =
        im->state == IMPORT_FETCHING && (im->puller.decoder.starved ? im->puller.has_end : may_apply(im));
    return may_clear(im) || applies || wants_request(im);
}

void import_take_record(struct import *im, int slot) {
    if (im->writing || im->state != IMPORT_FETCHING) return;
    if (slot == CLUSTER_ALL_SLOTS || slot_set_has(&im->move.slots, (unsigned)slot))
        end_as(im, IMPORT_FAILED, "a database of the target was flushed or swapped during the copy");
}

void import_report(const struct import *im, struct move_report *report) {
    report->keys_done = im->puller.decoder.keys;
    report->bytes_done = im->puller.decoder.applied;
    report->keys_total = im->keys_total > report->keys_done ? im->keys_total : report->keys_done;
    report->bytes_total = im->bytes_total > report->bytes_done ? im->bytes_total : report->bytes_done;
    if (may_refuse(im) || safety_backlog(im->parts->guard) == SAFETY_FAR_BEHIND)
        delays_report_replicas(im->parts->guard, report);
}

size_t import_buffer_bytes(const struct import *im) {
    return im->state == IMPORT_IDLE ? 0 : im->puller.decoder.input.cap + im->link.in.cap;
}

/* --- start and end --- */

void import_begin(struct import *im) {
    const struct guard *guard = im->parts->guard;
    must(im->state == IMPORT_IDLE && im->puller.requests == 0);
    im->state = IMPORT_CLEARING;
    if (io_now_us(im->parts->io) - im->completed_us > SURPLUS_US) im->surplus_bytes = 0;
    im->move = guard->record.move;
    im->began_at = safety_present_point(guard);
    im->drop = (struct slot_drop){0};
    im->source_lacks_levels = false;
    im->idle_rounds = 0;
    im->keys_total = im->bytes_total = im->journaled = 0;
    im->reason[0] = 0;
    unsigned arrived = im->move.state == MOVE_COPY ? 0 : slot_set_count(&im->move.slots);
    puller_begin(&im->puller, record_group(&guard->record, slice_of(im->move.source)), im->move.id,
                 &im->move.slots, guard->group->slots <= arrived);
    copy_digest_init(&im->digest);
}

void import_end(struct import *im) {
    if (im->state == IMPORT_IDLE) return;
    im->state = IMPORT_IDLE;
    resp_client_close(&im->link);
    puller_end(&im->puller);
}

void import_init(struct import *im, const struct migration_parts *parts) {
    *im = (struct import){.parts = parts};
    resp_client_init(&im->link, parts->io, parts->pool, &puller_link_ops, &im->puller);
    im->puller = (struct puller){parts, &im->link, on_reply, on_down, .owner = im};
}

bool import_stop(struct import *im) {
    import_end(im);
    return resp_client_is_drained(&im->link);
}

void import_deinit(struct import *im) {
    import_end(im);
    if (resp_client_is_drained(&im->link)) resp_client_deinit(&im->link);
}
