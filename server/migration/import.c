/* The target pulls, so it sets the pace. It keeps a few requests outstanding while the source has more, and
 * otherwise asks again after a short pause. Replies are only buffered when they arrive; import_work applies
 * them between the requests of clients. The connection logs in and uses TLS as replication does. */
#include "server/migration/import.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/record/move_rules.h"
#include "common/service/limits.h"
#include "server/keyspace/background/evict.h"
#include "server/migration/delays.h"
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#define WORK_US         1000
#define REQUESTS_MAX    8
#define INPUT_BYTES     ((size_t)1 << 20) /* no request is sent while more than this waits to be applied */
#define PAUSE_US        1000
#define LONG_PAUSE_US   10000 /* after IDLE_ROUNDS replies without data */
#define IDLE_ROUNDS     20
#define CONNECT_US      5000000   /* for all attempts to connect */
#define REPLY_US        30000000  /* the source may be running a long command */
#define SURPLUS_US      600000000 /* after a longer pause, a move belongs to another plan */
#define EVICTION_MARGIN 20        /* a target that evicts may exceed maxmemory by one part in this many */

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

static void pause_for(struct import *im, int64_t us) {
    io_timer_set(im->parts->io, &im->pause, io_now_us(im->parts->io) + us);
}

/* The turn that follows does the work. */
static void on_pause_over(struct io_timer *timer) {}

/* --- memory --- */

/* After MOVED the slots are this server's, so it must take them whatever they need. */
static bool may_refuse(const struct import *im) {
    return im->move.state == MOVE_COPY;
}

/* What compression has yet to save on the keys of the plan's earlier moves. */
static int64_t reclaimable_bytes(const struct import *im) {
    const struct keyspace_compressor *compressor = im->parts->keyspace->compressor;
    return compressor ? compressor->could_save(compressor->owner, im->surplus_bytes) : 0;
}

uint64_t import_free_bytes(const struct migration_parts *parts, int64_t reclaimable, bool *by_option) {
    const struct keyspace *ks = parts->keyspace;
    uint64_t machine = limits_memory_bytes(parts->io), limit = machine - machine / 16;
    *by_option = ks->conf.maxmemory && ks->conf.maxmemory < limit;
    if (*by_option) limit = ks->conf.maxmemory;
    int64_t used = ks->account->used - (int64_t)evict_uncounted_bytes(ks) - reclaimable;
    return used < 0 ? limit : (uint64_t)used < limit ? limit - (uint64_t)used : 0;
}

bool import_exceeds_memory(const struct keyspace *ks) {
    uint64_t margin = ks->conf.maxmemory_policy == EVICT_NONE ? 0 : ks->conf.maxmemory / EVICTION_MARGIN;
    return evict_excess(ks) > margin;
}

static bool fits(struct import *im) {
    bool by_option;
    uint64_t room = import_free_bytes(im->parts, reclaimable_bytes(im), &by_option);
    if (im->bytes_total <= room || !may_refuse(im)) return true;
    char needed[32], available[32];
    num_format_memory_human(needed, im->bytes_total);
    num_format_memory_human(available, room);
    end_as(im, IMPORT_REFUSED,
           "not enough memory on the target: the slots need about %s, and %s is free %s. %s, or move fewer "
           "slots",
           needed, available, by_option ? "below maxmemory" : "on its machine",
           by_option ? "Raise maxmemory" : "Add memory");
    return false;
}

/* The estimate may be too low, and the data may grow meanwhile. */
static void check_memory(struct import *im) {
    if (may_refuse(im) && import_exceeds_memory(im->parts->keyspace))
        end_as(im, IMPORT_REFUSED,
               "not enough memory on the target: it reached maxmemory during the copy. Raise maxmemory, or "
               "move fewer slots");
}

/* --- replies --- */

#define REPLY_VALUES_MAX 4

/* Reads an array of simple values. Returns their number, or 0 if the reply is something else. */
static unsigned read_array(struct slice reply, struct resp_token values[REPLY_VALUES_MAX]) {
    const char *at = reply.ptr, *end = at + reply.len;
    struct resp_token head;
    if (!resp_token_next(&at, end, &head) || head.type != '*' || head.count < 1 ||
        head.count > REPLY_VALUES_MAX)
        return 0;
    for (int64_t i = 0; i < head.count; i++) {
        if (!resp_token_next(&at, end, &values[i]) || values[i].null) return 0;
        bool is_count = values[i].type == ':' && values[i].count >= 0;
        if (!is_count && !(i == 0 && values[i].type == '$')) return 0;
    }
    return (unsigned)head.count;
}

struct slice import_error_text(struct slice reply) {
    if (reply.ptr[0] != '-') return SLICE("its reply is not understood");
    size_t skipped = reply.len > 6 && resp_is_error(reply, ERROR_ERR) ? 5 : 1;
    return (struct slice){reply.ptr + skipped, reply.len - skipped - 2};
}

bool import_error_is_temporary(struct slice reply) {
    return resp_is_error(reply, ERROR_TRYAGAIN) || resp_is_error(reply, ERROR_BUSY) ||
           resp_is_error(reply, ERROR_LOADING);
}

static void on_begin_error(struct import *im, struct slice reply) {
    struct slice text = import_error_text(reply);
    if (import_error_is_temporary(reply)) {
        im->began_us = io_now_us(im->parts->io);
        pause_for(im, ++im->idle_rounds < IDLE_ROUNDS ? PAUSE_US : LONG_PAUSE_US);
    } else if (im->stated_level && resp_is_error(reply, ERROR_ARITY)) {
        im->source_lacks_levels = true; /* the next request goes without the level */
    } else if (resp_is_error(reply, ERROR_NOAUTH) || resp_is_error(reply, ERROR_NOPERM)) {
        end_as(im, IMPORT_REFUSED,
               "the source rejects the target (%.6s): check masteruser and masterauth, and give that user "
               "+cluster|fetchslots",
               text.ptr);
    } else {
        end_as(im, IMPORT_REFUSED, "the source refuses: %.*s", (int)text.len, text.ptr);
    }
}

static void on_begin_reply(void *owner, struct slice reply) {
    struct import *im = owner;
    struct resp_token values[REPLY_VALUES_MAX];
    im->requests--;
    if (reply.ptr == NULL || im->state != IMPORT_CONNECTING) return;
    if (read_array(reply, values) != 3 || values[0].type != ':') {
        on_begin_error(im, reply);
        return;
    }
    im->keys_total = (uint64_t)values[0].count;
    im->bytes_total = (uint64_t)values[1].count;
    if (values[2].count > im->parts->keyspace->conf.databases) {
        end_as(im, IMPORT_REFUSED,
               "the slots have keys in database %" PRId64 ": raise `databases` on the target",
               values[2].count - 1);
    } else if (fits(im)) {
        im->state = IMPORT_FETCHING;
        im->idle_rounds = 0;
        im->reason[0] = 0;
    }
}

static void on_data_reply(void *owner, struct slice reply) {
    struct import *im = owner;
    struct resp_token values[REPLY_VALUES_MAX];
    im->requests--;
    if (reply.ptr == NULL || im->state != IMPORT_FETCHING || im->has_end) return;
    if (resp_is_error(reply, ERROR_BUSY)) {
        pause_for(im, LONG_PAUSE_US);
        return;
    }
    unsigned count = read_array(reply, values);
    if ((count != 2 && count != 4) || values[0].type != '$') {
        struct slice text = import_error_text(reply);
        end_as(im, IMPORT_FAILED, "%.*s", (int)text.len, text.ptr);
        return;
    }
    copy_digest_add(&im->digest, values[0].text);
    decoder_add(&im->decoder, values[0].text);
    im->source_has_more = values[1].count;
    im->idle_rounds = values[0].text.len || im->source_has_more ? 0 : im->idle_rounds + 1;
    if (im->source_has_more)
        io_timer_cancel(im->parts->io, &im->pause);
    else
        pause_for(im, im->idle_rounds < IDLE_ROUNDS ? PAUSE_US : LONG_PAUSE_US);
    if (count == 2) return;
    im->has_end = true;
    im->final_offset = (uint64_t)values[2].count;
    im->final_digest = values[3].count;
}

/* --- the connection --- */

static void on_up(void *owner) {
    struct import *im = owner;
    resp_client_log_in_with(&im->link, im->parts->credentials, im->parts->owner);
}

static void on_down(void *owner, const char *why, int error) {
    struct import *im = owner;
    if (im->state == IMPORT_CONNECTING) {
        snprintf(im->reason, sizeof(im->reason), "%s", why);
        pause_for(im, 10 * LONG_PAUSE_US);
    } else if (!im->has_end) {
        end_as(im, IMPORT_FAILED, "the connection from the target to the source was lost: %s", why);
    }
}

static const struct resp_client_ops link_ops = {.up = on_up, .down = on_down};

static const struct record_group *source_group(const struct import *im) {
    return record_group(&im->parts->guard->record, slice_of(im->move.source));
}

/* The source neither copies nor freezes for a target that is far behind. So clients do not wait for a replica
 * that is gone or has stalled. After MOVED they are waiting already. */
static uint64_t backlog_of(const struct import *im) {
    bool lacks_replica = may_refuse(im) && !safety_ask(im->parts->guard, im->began_at, SAFE_FROM_FAILOVER);
    return lacks_replica ? SAFETY_FAR_BEHIND : safety_backlog(im->parts->guard);
}

static void request(struct import *im) {
    char id[24], level[24], applied[24], backlog[24];
    snprintf(id, sizeof(id), "%" PRIu64, im->move.id);
    must(im->requests < REQUESTS_MAX && (im->state == IMPORT_CONNECTING || im->state == IMPORT_FETCHING));
    if (im->requests++ == 0) im->asked_us = io_now_us(im->parts->io);
    if (im->state == IMPORT_CONNECTING) {
        /* After MOVED, the slots must be taken even if a replica cannot follow. */
        unsigned usable =
            may_refuse(im) ? replica_levels_usable(&im->parts->repl->levels) : FEATURE_LEVEL_CURRENT;
        snprintf(level, sizeof(level), "%u", usable);
        im->stated_level = usable > FEATURE_LEVEL_BASE && !im->source_lacks_levels;
        resp_client_send(&im->link, on_begin_reply, im, "CLUSTER", "FETCHSLOTS", id,
                         im->stated_level ? level : NULL, NULL);
        /* A source before 0.4.0 answers with an error, and goes on. */
        resp_client_send(&im->link, NULL, NULL, "CLUSTER", "FETCHSLOTS", id, "TTLS", NULL);
        return;
    }
    snprintf(applied, sizeof(applied), "%" PRIu64, im->decoder.applied);
    snprintf(backlog, sizeof(backlog), "%" PRIu64, backlog_of(im));
    resp_client_send(&im->link, on_data_reply, im, "CLUSTER", "FETCHSLOTS", id, applied, backlog, NULL);
}

static void connect_to_source(struct import *im) {
    const struct record_member *primary = record_primary(source_group(im));
    const struct migration_parts *parts = im->parts;
    if (resp_client_is_up(&im->link)) {
        if (im->requests == 0 && !io_timer_is_set(&im->pause)) request(im);
    } else if (io_now_us(parts->io) - im->began_us > CONNECT_US) {
        char why[sizeof(im->reason)];
        memcpy(why, im->reason, sizeof(why));
        end_as(im, IMPORT_FAILED, "the target cannot connect to the source at %s:%d: %s", primary->host,
               primary->port, why[0] ? why : "no answer");
    } else if (resp_client_is_drained(&im->link) && !io_timer_is_set(&im->pause)) {
        resp_client_open(&im->link, primary->host, primary->port, true, NULL,
                         parts->repl->conf.encrypted ? parts->tls : NULL);
    }
}

/* --- work --- */

static bool may_clear(const struct import *im) {
    return im->state == IMPORT_CLEARING && safety_backlog(im->parts->guard) < SAFETY_BACKLOG_MAX;
}

static void clear(struct import *im) {
    struct budget budget = budget_of(im->parts, WORK_US);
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
    must(im->state == IMPORT_FETCHING && im->has_end && !im->decoder.error[0]);
    bool same_digest =
        copy_digest_result(&im->digest, im->parts->keyspace, &im->move.slots) == im->final_digest;
    if (!rule_copy_is_complete(im->decoder.applied, im->final_offset, same_digest)) {
        end_as(im, IMPORT_FAILED, "the target's copy differs from the source's data");
        return;
    }
    im->state = IMPORT_COMPLETE;
    im->surplus_bytes += (int64_t)im->decoder.plain_bytes - (int64_t)im->bytes_total;
    im->completed_us = io_now_us(im->parts->io);
}

static bool wants_request(const struct import *im) {
    bool has_room = im->decoder.starved || decoder_waiting(&im->decoder) < INPUT_BYTES;
    return im->state == IMPORT_FETCHING && !im->has_end && has_room && !io_timer_is_set(&im->pause) &&
           resp_client_is_up(&im->link) && im->requests < (im->source_has_more ? REQUESTS_MAX : 1);
}

static bool may_apply(const struct import *im) {
    return !safety_delays_writes(im->parts->guard, im->journaled) &&
           !evict_awaits_compression(im->parts->keyspace);
}

static void fetch(struct import *im) {
    struct budget budget = budget_of(im->parts, WORK_US);
    if (may_apply(im)) {
        while (decoder_step(&im->decoder) && budget_allows(&budget)) {
        }
        im->journaled = im->parts->repl->stream.applied;
    }
    if (im->decoder.error[0]) end_as(im, IMPORT_REFUSED, "%s", im->decoder.error);
    check_memory(im);
    if (im->state == IMPORT_FETCHING && im->has_end && im->decoder.starved) check_end(im);
    while (wants_request(im))
        request(im);
}

static void check_source(struct import *im) {
    const struct record_group *source = source_group(im);
    int64_t since_us = im->link.heard_us > im->asked_us ? im->link.heard_us : im->asked_us;
    if (source == NULL || (source->epoch != im->source_epoch && !im->has_end))
        end_as(im, IMPORT_FAILED, "the source has failed over");
    else if (im->requests && io_now_us(im->parts->io) - since_us > REPLY_US)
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
    bool applies = im->state == IMPORT_FETCHING && (im->decoder.starved ? im->has_end : may_apply(im));
    return may_clear(im) || applies || wants_request(im);
}

void import_take_record(struct import *im, int slot) {
    if (im->writing || im->state != IMPORT_FETCHING) return;
    if (slot == CLUSTER_ALL_SLOTS || slot_set_has(&im->move.slots, (unsigned)slot))
        end_as(im, IMPORT_FAILED, "a database of the target was flushed or swapped during the copy");
}

void import_report(const struct import *im, struct move_report *report) {
    report->keys_done = im->decoder.keys;
    report->bytes_done = im->decoder.applied;
    report->keys_total = im->keys_total > report->keys_done ? im->keys_total : report->keys_done;
    report->bytes_total = im->bytes_total > report->bytes_done ? im->bytes_total : report->bytes_done;
    if (may_refuse(im) || safety_backlog(im->parts->guard) == SAFETY_FAR_BEHIND)
        delays_report_replicas(im->parts->guard, report);
}

size_t import_buffer_bytes(const struct import *im) {
    return im->state == IMPORT_IDLE ? 0 : im->decoder.input.cap + im->link.in.cap;
}

/* --- start and end --- */

void import_begin(struct import *im) {
    const struct guard *guard = im->parts->guard;
    must(im->state == IMPORT_IDLE && im->requests == 0);
    im->state = IMPORT_CLEARING;
    if (io_now_us(im->parts->io) - im->completed_us > SURPLUS_US) im->surplus_bytes = 0;
    im->move = guard->record.move;
    im->source_epoch = source_group(im)->epoch;
    im->began_at = safety_present_point(guard);
    im->drop = (struct slot_drop){0};
    im->source_has_more = im->has_end = im->source_lacks_levels = false;
    im->idle_rounds = 0;
    im->keys_total = im->bytes_total = im->journaled = 0;
    im->reason[0] = 0;
    unsigned arrived = im->move.state == MOVE_COPY ? 0 : slot_set_count(&im->move.slots);
    decoder_init(&im->decoder, im->parts, &im->move.slots, guard->group->slots <= arrived);
    copy_digest_init(&im->digest);
}

void import_end(struct import *im) {
    if (im->state == IMPORT_IDLE) return;
    im->state = IMPORT_IDLE;
    resp_client_close(&im->link);
    io_timer_cancel(im->parts->io, &im->pause);
    decoder_deinit(&im->decoder);
}

void import_init(struct import *im, const struct migration_parts *parts) {
    *im = (struct import){.parts = parts};
    resp_client_init(&im->link, parts->io, parts->pool, &link_ops, im);
    io_timer_init(&im->pause, on_pause_over);
}

bool import_stop(struct import *im) {
    import_end(im);
    return resp_client_is_drained(&im->link);
}

void import_deinit(struct import *im) {
    import_end(im);
    if (resp_client_is_drained(&im->link)) resp_client_deinit(&im->link);
}
