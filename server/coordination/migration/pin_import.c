/* Each source has a puller. Once the change is committed, the keys are taken whatever they need. */
#include "server/coordination/migration/pin_import.h"
#include "server/coordination/guard/safety.h"
#include "server/coordination/migration/pin_export.h"
#include "server/coordination/migration/puller.h"
#include "server/keyspace/database.h"
#include "server/keyspace/state/inherited_watches.h"
#include "server/memory/budget/budget.h"
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#define REQUESTS_MAX 4

struct source {
    struct pin_import *import;
    struct puller puller; /* its link is owned */
    bool is_sized;
};

struct pin_import {
    const struct migration_parts *parts;
    struct pin_survey *survey;
    struct link *closing;
    uint64_t expected_bytes;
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

static void take_error(struct source *s, struct slice reply) {
    if (puller_error_is_temporary(reply))
        puller_pause(&s->puller, PULLER_PAUSE_US);
    else if (resp_is_error(reply, ERROR_NOAUTH) || resp_is_error(reply, ERROR_NOPERM))
        fail(s->import, "is rejected by '%s': " PULLER_LOGIN_ADVICE, s->puller.group);
    else
        fail(s->import, "cannot fetch the keys of '%s': %.*s", s->puller.group,
             (int)puller_error_text(reply).len, puller_error_text(reply).ptr);
}

/* An older source answers with an error, and goes on. */
static void request_watches(struct source *s) {
    char id[24];
    snprintf(id, sizeof(id), "%" PRIu64, s->puller.id);
    resp_client_send(s->puller.link, NULL, NULL, "CLUSTER", "FETCHSLOTS", id, "WATCHES", NULL);
}

static void on_size(struct source *s, struct slice reply) {
    struct resp_token bytes = resp_first_token(reply);
    if (bytes.type != ':' || bytes.count < 0) {
        take_error(s, reply);
        return;
    }
    s->is_sized = true;
    s->puller.has_more = bytes.count > 0;
    /* Missing keys can be watched too. After the commit, a former primary may have taken writes. */
    if (may_refuse(s->import))
        request_watches(s);
    else
        s->puller.has_end = bytes.count == 0;
    s->import->sized++;
    s->import->expected_bytes += (uint64_t)bytes.count;
}

static void on_reply(void *owner, struct slice reply) {
    struct source *s = owner;
    struct resp_token values[PULLER_VALUES_MAX];
    if (!s->is_sized) {
        on_size(s, reply);
    } else if (puller_read_array(reply, values) < 2 || values[0].type != '$' ||
               values[1].count > PIN_STREAM_ENDS) {
        take_error(s, reply);
    } else {
        decoder_add(&s->puller.decoder, values[0].text);
        s->puller.has_more = values[1].count == PIN_STREAM_HAS_MORE;
        s->puller.has_end = values[1].count == PIN_STREAM_ENDS;
        if (values[1].count == PIN_STREAM_WAITS) puller_pause(&s->puller, PULLER_PAUSE_US);
    }
}

static void on_down(void *owner, const char *why) {
    const struct source *s = owner;
    fail(s->import, "has no connection to '%s': %s", s->puller.group, why);
}

static bool wants_request(const struct source *s) {
    return (!s->is_sized || s->import->fits) && puller_wants_request(&s->puller, REQUESTS_MAX);
}

static void request(struct source *s) {
    const struct pin_import *im = s->import;
    unsigned level = may_refuse(im) ? replica_levels_usable(&im->parts->repl->levels) : FEATURE_LEVEL_CURRENT;
    puller_request(&s->puller, s->is_sized ? 0 : 2, im->own_slot, level);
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

static void check_target(struct pin_import *im) {
    char why[PULLER_WHY_MAX];
    if (im->expected_bytes && may_refuse(im) && safety_snapshot_fails(im->parts->guard))
        fail(im, PIN_SNAPSHOT_FAILS);
    im->fits = !may_refuse(im) || puller_fits(im->parts, memory_need_split(im->expected_bytes, 0), 0, why);
    if (!im->fits) fail(im, "has not enough memory: the keys %s", why);
}

static bool may_apply(const struct pin_import *im) {
    bool replicas_lag = may_refuse(im) && safety_backlog(im->parts->guard) >= SAFETY_BACKLOG_MAX;
    return !replicas_lag && !budget_delays(im->parts->keyspace->budget, GROWTH_WRITE);
}

static void check_source(struct source *s) {
    if (s->puller.decoder.error[0])
        fail(s->import, "cannot take the keys of '%s': %s", s->puller.group, s->puller.decoder.error);
    if (s->puller.has_end && s->puller.decoder.starved && decoder_waiting(&s->puller.decoder))
        fail(s->import, "got incomplete data from '%s'", s->puller.group);
    if (puller_has_lost_source(&s->puller))
        fail(s->import, "cannot fetch the keys of '%s', which has failed over", s->puller.group);
}

void pin_import_work(struct pin_import *im) {
    struct budget budget = budget_of(im->parts, PULLER_WORK_US);
    if (!im->fits && im->sized == im->count) check_target(im);
    SOURCES_FOR(s, im) {
        if (im->failure[0]) return;
        if (may_apply(im))
            while (budget_allows(&budget) && decoder_step(&s->puller.decoder)) {
            }
        check_source(s);
        while (wants_request(s))
            request(s);
    }
    char why[PULLER_WHY_MAX];
    if (im->expected_bytes && may_refuse(im) && !puller_still_fits(im->parts, true, why))
        fail(im, "has not enough memory: it %s", why);
}

bool pin_import_has_work(const struct pin_import *im) {
    if (im->failure[0]) return false;
    SOURCES_FOR(s, im) {
        const struct decoder *d = &s->puller.decoder;
        if (wants_request(s) || (!d->starved && !decoder_waits(d) && may_apply(im))) return true;
    }
    return !im->fits && im->sized == im->count;
}

/* --- the state --- */

bool pin_import_is_complete(const struct pin_import *im) {
    SOURCES_FOR(s, im) {
        if (!s->puller.has_end || !s->puller.decoder.starved || decoder_waiting(&s->puller.decoder))
            return false;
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
    SOURCES_FOR(s, im) bytes += s->puller.decoder.input.cap + s->puller.link->in.cap;
    return bytes;
}

/* --- start and end --- */

static void add_source(struct pin_import *im, const struct record_group *g) {
    const struct migration_parts *parts = im->parts;
    struct source *s = &im->sources[im->count++];
    struct resp_client *link = resp_client_create(parts->io, parts->pool, &puller_link_ops, &s->puller);
    *s = (struct source){.import = im, .puller = {parts, link, on_reply, on_down, .owner = s}};
    puller_begin(&s->puller, g, parts->guard->record.pin_change.id, NULL, false);
    decoder_select(&s->puller.decoder, takes_key, im);
    puller_connect(&s->puller);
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
    im->last_db = -1;
    inherited_watches_begin_import(im->parts->keyspace);
    while (im->own_slot < SLOTS_COUNT && !pin_survey_owns(survey, im->own_slot))
        im->own_slot++;
    for (const struct record_group *g = r->groups; g < r->groups + r->group_count; g++)
        if (is_source(guard, g)) add_source(im, g);
    return im;
}

void pin_import_destroy(struct pin_import **im) {
    if (*im == NULL) return;
    SOURCES_FOR(s, *im) {
        resp_client_destroy(&s->puller.link, (*im)->closing);
        puller_end(&s->puller);
    }
    buf_deinit(&(*im)->last_key);
    mem_free(*im);
    *im = NULL;
}
