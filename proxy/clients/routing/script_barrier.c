/* The text of an unknown digest is fetched only when that script first delays a command. */
#include "proxy/clients/routing/script_barrier.h"
#include "commands/command_ids.h"
#include "common/commands/across.h"
#include "common/commands/keys.h"
#include "proxy/clients/routing/script_traits.h"
#include "proxy/clients/routing/scripts.h"

static bool is_proven(struct client *c, const struct command_spec *spec, struct slice script) {
    if (spec->id == CMD_EVAL || spec->id == CMD_EVAL_RO)
        return script_traits_of_text(c->clients, script) & SCRIPT_KEEPS_TO_KEYS;
    if (!scripts_applies(spec) || script.len != SHA1_HEX_CHARS) return false;
    unsigned traits = script_traits_cached(c->clients, script.ptr);
    if (traits == 0) memcpy(c->barrier.unknown_digest, script.ptr, SHA1_HEX_CHARS);
    return traits & SCRIPT_KEEPS_TO_KEYS;
}

/* --- time series --- */

enum series_kind { SERIES_ADDS = 1, SERIES_READS = 2, SERIES_CHANGES = 4 };

/* What the command may do to a series that it does not name, or 0. */
static unsigned series_kind_of(const struct command_spec *spec, const struct slice *argv, int argc) {
    if (spec->across->unnamed != UNNAMED_LINKED) return 0;
    if (spec->flags & COMMAND_WRITE) return spec->flags & COMMAND_DENYOOM ? SERIES_ADDS : SERIES_CHANGES;
    for (int i = 2; i < argc; i++)
        if (slice_is(argv[i], "latest")) return SERIES_READS;
    return spec->id == CMD_TS_INFO ? SERIES_READS : 0;
}

static bool passes_series(const struct client *c, const struct command_spec *spec, const struct slice *argv,
                          int argc) {
    if (!(spec->acl & (ACL_TIMESERIES | ACL_KEYSPACE | ACL_SCRIPTING | ACL_TRANSACTION | ACL_PUBSUB)))
        return true;
    if (c->barrier.series_kinds == SERIES_READS) return spec->flags & COMMAND_READONLY;
    if (c->barrier.series_kinds != SERIES_ADDS) return false;
    return series_kind_of(spec, argv, argc) == SERIES_ADDS || spec->id == CMD_TS_CREATE ||
           (command_key_single(spec) == 1 && upstream_hash(argv[1]) == c->barrier.series_key);
}

static void note_series(struct client *c, unsigned kind, struct slice key) {
    if (c->barrier.is_set && c->barrier.series_kinds == 0) return; /* a script's barrier covers it */
    c->barrier.series_kinds = (uint8_t)(kind | (c->barrier.is_set ? c->barrier.series_kinds : 0));
    c->barrier.series_key = upstream_hash(key);
    c->barrier.is_set = true;
}

/* --- the barrier --- */

void script_barrier_note(struct client *c, const struct command_spec *spec, const struct slice *argv,
                         int argc, int64_t place, bool is_queued) {
    const struct topology *map = c->servers->map;
    bool is_needed = spec->id == CMD_EXEC && c->barrier.is_queued;
    if (topology_is_deployment(map) && topology_shards(map) > 1) {
        unsigned kind = series_kind_of(spec, argv, argc);
        if (scripts_runs(spec)) is_needed = !is_proven(c, spec, argv[1]);
        if (kind && !is_queued) note_series(c, kind, argv[1]);
        is_needed |= kind && is_queued;
    }
    c->barrier.is_queued = is_queued && (is_needed || c->barrier.is_queued);
    if (is_queued || !is_needed) return;
    c->barrier.is_set = true;
    c->barrier.place = place;
    c->barrier.series_kinds = 0;
}

bool script_barrier_holds(struct client *c, const struct command_spec *spec, const struct slice *argv,
                          int argc, int64_t place) {
    c->barrier.is_set = c->first != NULL;
    if (c->barrier.is_set && c->barrier.series_kinds) return !passes_series(c, spec, argv, argc);
    if (!c->barrier.is_set || (place >= 0 && place == c->barrier.place)) return false;
    if (c->barrier.unknown_digest[0])
        script_traits_of_digest(c->clients, c->barrier.unknown_digest, c->barrier.place);
    c->barrier.unknown_digest[0] = '\0';
    return true;
}
