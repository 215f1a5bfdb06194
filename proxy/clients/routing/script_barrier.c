/* The text of an unknown digest is fetched only when that script first delays a command. */
#include "proxy/clients/routing/script_barrier.h"
#include "commands/command_ids.h"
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

void script_barrier_note(struct client *c, const struct command_spec *spec, const struct slice *argv,
                         int64_t place, bool is_queued) {
    const struct topology *map = c->servers->map;
    bool is_needed = spec->id == CMD_EXEC && c->barrier.is_queued;
    if (scripts_runs(spec) && topology_is_deployment(map) && topology_shards(map) > 1)
        is_needed = !is_proven(c, spec, argv[1]);
    c->barrier.is_queued = is_queued && (is_needed || c->barrier.is_queued);
    if (is_queued || !is_needed) return;
    c->barrier.is_set = true;
    c->barrier.place = place;
}

bool script_barrier_holds(struct client *c, int64_t place) {
    c->barrier.is_set = c->first != NULL;
    if (!c->barrier.is_set || (place >= 0 && place == c->barrier.place)) return false;
    if (c->barrier.unknown_digest[0])
        script_traits_of_digest(c->clients, c->barrier.unknown_digest, c->barrier.place);
    c->barrier.unknown_digest[0] = '\0';
    return true;
}
