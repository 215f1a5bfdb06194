/* Replies are only buffered when they arrive, and pin_import_work applies them. The connections log in and
 * use TLS as replication does. Once the change is committed, the keys are taken whatever they need. */
#include "server/migration/pin_import.h"
#include "common/base/num.h"
#include "server/keyspace/background/evict.h"
#include "server/keyspace/database.h"
#include "server/migration/import.h"
#include "server/migration/pin_export.h"
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#define WORK_US      1000
#define PAUSE_US     1000
#define REQUESTS_MAX 4
#define INPUT_BYTES  ((size_t)1 << 20) /* no request is sent while more than this waits to be applied */

struct source {
    struct pin_import *import;
    char group[SLOT_MAP_NAME_MAX + 1];
    uint64_t epoch;
    struct resp_client *link; /* owned */
    unsigned requests;        /* that await their reply */
    bool is_sized;
    enum pin_stream_state stream;
    int64_t resume_us; /* nothing is sent before this */
    struct decoder decoder;
};

struct pin_import {
    const struct migration_parts *parts;
    struct pin_survey *survey;
    struct link *closing;
    struct io_timer pause;
    uint64_t id, expected_bytes;
    unsigned own_slot, sized;
    bool fits;
    struct buf last_key; /* the one that was listed last, in `last_db` */
    int last_db;
    char failure[PIN_REASON_MAX];
    unsigned count;
    struct source sources[];
};

#define SOURCES_FOR(s, im) for (__auto_type s = &(im)->sources[0]; s < (im)->sources + (im)->count; s++)

static __attribute__((format(printf, 2, 3))) void fail(struct pin_import *im, const char *format, ...) {
    if (im->failure[0]) return;
    va_list args;
    va_start(args, format);
    vsnprintf(im->failure, sizeof(im->failure), format, args);
    va_end(args);
}

static bool may_refuse(const struct pin_import *im) {
    return im->parts->guard->record.pin_change.stage == PIN_STAGE_COPY;
}

/* --- requests and replies --- */

/* The turn that follows does the work. */
static void on_pause_over(struct io_timer *timer) {}

static void rest(struct source *s) {
    struct pin_import *im = s->import;
    s->resume_us = io_now_us(im->parts->io) + PAUSE_US;
    io_timer_set(im->parts->io, &im->pause, s->resume_us);
}

static void take_error(struct source *s, struct slice reply) {
    if (import_error_is_temporary(reply))
        rest(s);
    else if (resp_is_error(reply, ERROR_NOAUTH) || resp_is_error(reply, ERROR_NOPERM))
        fail(s->import,
             "is rejected by '%s': check masteruser and masterauth, and give that user +cluster|fetchslots",
             s->group);
    else
        fail(s->import, "cannot fetch the keys of '%s': %.*s", s->group, (int)import_error_text(reply).len,
             import_error_text(reply).ptr);
}

static void on_size(void *owner, struct slice reply) {
    struct source *s = owner;
    const char *at = reply.ptr;
    struct resp_token bytes;
    s->requests--;
    if (reply.ptr == NULL) return;
    if (!resp_token_next(&at, reply.ptr + reply.len, &bytes) || bytes.type != ':' || bytes.count < 0) {
        take_error(s, reply);
        return;
    }
    s->is_sized = true;
    s->stream = bytes.count ? PIN_STREAM_HAS_MORE : PIN_STREAM_ENDS;
    s->import->sized++;
    s->import->expected_bytes += (uint64_t)bytes.count;
}

static void on_data(void *owner, struct slice reply) {
    struct source *s = owner;
    s->requests--;
    if (reply.ptr == NULL || s->stream == PIN_STREAM_ENDS) return;
    const char *at = reply.ptr, *end = at + reply.len;
    struct resp_token head, bytes, state;
    if (!resp_token_next(&at, end, &head) || head.type != '*' || !resp_token_next(&at, end, &bytes) ||
        bytes.type != '$' || bytes.null || !resp_token_next(&at, end, &state) || state.type != ':' ||
        state.count < 0 || state.count > PIN_STREAM_ENDS) {
        take_error(s, reply);
        return;
    }
    decoder_add(&s->decoder, bytes.text);
    s->stream = (enum pin_stream_state)state.count;
    if (s->stream == PIN_STREAM_WAITS) rest(s);
}

static void on_up(void *owner) {
    const struct source *s = owner;
    resp_client_log_in_with(s->link, s->import->parts->credentials, s->import->parts->owner);
}

static void on_down(void *owner, const char *why, int error) {
    const struct source *s = owner;
    if (s->stream != PIN_STREAM_ENDS) fail(s->import, "has no connection to '%s': %s", s->group, why);
}

static const struct resp_client_ops link_ops = {.up = on_up, .down = on_down};

static bool wants_request(const struct source *s) {
    const struct pin_import *im = s->import;
    if (!resp_client_is_up(s->link) || io_now_us(im->parts->io) < s->resume_us) return false;
    if (!s->is_sized) return s->requests == 0;
    return im->fits && s->stream != PIN_STREAM_ENDS &&
           s->requests < (s->stream == PIN_STREAM_HAS_MORE ? REQUESTS_MAX : 1) &&
           (s->decoder.starved || decoder_waiting(&s->decoder) < INPUT_BYTES);
}

static void request(struct source *s) {
    const struct pin_import *im = s->import;
    char id[24], slot[24], level[24];
    snprintf(id, sizeof(id), "%" PRIu64, im->id);
    snprintf(slot, sizeof(slot), "%u", im->own_slot);
    snprintf(level, sizeof(level), "%u",
             may_refuse(im) ? replica_levels_usable(&im->parts->repl->levels) : FEATURE_LEVEL_CURRENT);
    s->requests++;
    if (s->is_sized)
        resp_client_send(s->link, on_data, s, "CLUSTER", "FETCHSLOTS", id, NULL);
    else
        resp_client_send(s->link, on_size, s, "CLUSTER", "FETCHSLOTS", id, slot, level, NULL);
}

/* --- applying --- */

/* The commands of a large value follow each other, so its name is listed about once. */
static bool takes_key(void *owner, const struct database *db, struct slice key) {
    struct pin_import *im = owner;
    struct pin_survey *survey = im->survey;
    if (db->number == im->last_db && slice_eq(key, buf_slice(&im->last_key))) return true;
    if (!database_hides(db, database_slot(db, key)) ||
        !pin_survey_owns(survey, pins_slot(&survey->after, db->number, key)))
        return false;
    key_names_add(&survey->listed, db->number, key);
    im->last_db = db->number;
    buf_clear(&im->last_key);
    buf_append_slice(&im->last_key, key);
    return true;
}

static void check_size(struct pin_import *im) {
    bool by_option;
    uint64_t room = import_free_bytes(im->parts, 0, &by_option);
    char needed[32], available[32];
    im->fits = im->expected_bytes <= room || !may_refuse(im);
    if (im->fits) return;
    num_format_memory_human(needed, im->expected_bytes);
    num_format_memory_human(available, room);
    fail(im, "has not enough memory: the keys need about %s, and %s is free %s", needed, available,
         by_option ? "below maxmemory. Raise maxmemory" : "on its machine. Add memory");
}

static bool may_apply(const struct pin_import *im) {
    bool replicas_lag = may_refuse(im) && safety_backlog(im->parts->guard) >= SAFETY_BACKLOG_MAX;
    return !replicas_lag && !evict_awaits_compression(im->parts->keyspace);
}

static void check_source(struct source *s) {
    const struct record_group *g = record_group(&s->import->parts->guard->record, slice_of(s->group));
    if (s->decoder.error[0]) fail(s->import, "cannot take the keys of '%s': %s", s->group, s->decoder.error);
    if (s->stream == PIN_STREAM_ENDS && s->decoder.starved && decoder_waiting(&s->decoder))
        fail(s->import, "got incomplete data from '%s'", s->group);
    if (s->stream != PIN_STREAM_ENDS && (g == NULL || g->epoch != s->epoch))
        fail(s->import, "cannot fetch the keys of '%s', which has failed over", s->group);
}

void pin_import_work(struct pin_import *im) {
    struct budget budget = budget_of(im->parts, WORK_US);
    if (!im->fits && im->sized == im->count) check_size(im);
    SOURCES_FOR(s, im) {
        if (im->failure[0]) return;
        if (may_apply(im))
            while (budget_allows(&budget) && decoder_step(&s->decoder)) {
            }
        check_source(s);
        while (wants_request(s))
            request(s);
    }
    if (im->expected_bytes && may_refuse(im) && import_exceeds_memory(im->parts->keyspace))
        fail(im, "has not enough memory: it reached maxmemory during the copy. Raise maxmemory");
}

bool pin_import_has_work(const struct pin_import *im) {
    if (im->failure[0]) return false;
    SOURCES_FOR(s, im) {
        if (wants_request(s) || (!s->decoder.starved && may_apply(im))) return true;
    }
    return !im->fits && im->sized == im->count;
}

/* --- the state --- */

bool pin_import_is_complete(const struct pin_import *im) {
    SOURCES_FOR(s, im) {
        if (s->stream != PIN_STREAM_ENDS || !s->decoder.starved || decoder_waiting(&s->decoder)) return false;
    }
    return im->failure[0] == 0;
}

const char *pin_import_failure(const struct pin_import *im) {
    return im->failure[0] ? im->failure : NULL;
}

uint64_t pin_import_expected_bytes(const struct pin_import *im) {
    return im->expected_bytes;
}

size_t pin_import_buffer_bytes(const struct pin_import *im) {
    size_t bytes = 0;
    SOURCES_FOR(s, im) bytes += s->decoder.input.cap + s->link->in.cap;
    return bytes;
}

/* --- start and end --- */

static void add_source(struct pin_import *im, const struct record_group *g) {
    const struct migration_parts *parts = im->parts;
    const struct record_member *primary = record_primary(g);
    struct source *s = &im->sources[im->count++];
    *s = (struct source){.import = im, .epoch = g->epoch};
    snprintf(s->group, sizeof(s->group), "%s", g->name);
    decoder_init(&s->decoder, parts, NULL, false);
    decoder_select(&s->decoder, takes_key, im);
    s->link = resp_client_create(parts->io, parts->pool, &link_ops, s);
    resp_client_open(s->link, primary->host, primary->port, true, NULL,
                     parts->repl->conf.encrypted ? parts->tls : NULL);
}

/* A new pin gathers keys from all shards. A pin that is removed spreads those of one. */
static bool is_source(const struct guard *guard, const struct record_group *g) {
    const struct record *r = &guard->record;
    const struct record_group *of_pin = r->pin_change.removes ? g : guard->group;
    return g != guard->group && g->slots && r->owner[r->pin_change.pin.slot] == of_pin - r->groups;
}

struct pin_import *pin_import_create(struct pin_survey *survey, struct link *closing) {
    const struct guard *guard = survey->parts->guard;
    const struct record *r = &guard->record;
    struct pin_import *im = mem_zalloc(sizeof(*im) + r->group_count * sizeof(*im->sources));
    im->parts = survey->parts;
    im->survey = survey;
    im->closing = closing;
    im->id = r->pin_change.id;
    im->last_db = -1;
    io_timer_init(&im->pause, on_pause_over);
    while (im->own_slot < SLOTS_COUNT && !pin_survey_owns(survey, im->own_slot))
        im->own_slot++;
    for (const struct record_group *g = r->groups; g < r->groups + r->group_count; g++)
        if (is_source(guard, g)) add_source(im, g);
    return im;
}

void pin_import_destroy(struct pin_import **im) {
    if (*im == NULL) return;
    SOURCES_FOR(s, *im) {
        resp_client_destroy(&s->link, (*im)->closing);
        decoder_deinit(&s->decoder);
    }
    io_timer_cancel((*im)->parts->io, &(*im)->pause);
    buf_deinit(&(*im)->last_key);
    mem_free(*im);
    *im = NULL;
}
