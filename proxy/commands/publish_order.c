/* See publish_order.h. */
#include "proxy/commands/publish_order.h"
#include "commands/command_ids.h"
#include "proxy/clients/pubsub/subscriptions.h"
#include "proxy/clients/routing/script_traits.h"
#include "proxy/clients/routing/scripts.h"
#include "proxy/clients/transactions/transaction.h"

#define SEARCHED_MAX 32 /* requests of a queue; a longer one is taken to have all kinds */

enum request_kind { KIND_MESSAGE = 1, KIND_PROGRAM = 2, KIND_WRITE = 4 };

static bool script_may_publish(struct client *c, const struct command_spec *spec, const struct slice *argv,
                               int argc, int64_t place) {
    for (int i = 3; i < argc; i++)
        if (slice_is(argv[i], "publish") || slice_is(argv[i], "spublish")) return true;
    unsigned traits = 0;
    if (spec->id == CMD_EVAL)
        traits = script_traits_of_text(c->clients, argv[1]);
    else if (spec->id == CMD_FCALL)
        traits = script_traits_of_functions(c->clients, place);
    else if (argv[1].len == SHA1_HEX_CHARS)
        traits = script_traits_of_digest(c->clients, argv[1].ptr, place);
    return !(traits & SCRIPT_NAMES_NO_PUBLISH);
}

static unsigned kind_of(const struct command_spec *spec) {
    if (spec->id == CMD_PUBLISH || spec->id == CMD_SPUBLISH) return KIND_MESSAGE;
    if (spec->id == CMD_EXEC || scripts_runs(spec)) return KIND_PROGRAM;
    return spec->flags & COMMAND_WRITE ? KIND_WRITE : 0;
}

/* Whether a request of one of these kinds may be under way, and be overtaken by one for `place`. */
static bool may_overtake(const struct client *c, unsigned kinds, int64_t place) {
    const uint16_t *owner = c->servers->map->owner;
    unsigned searched = 0;
    for (const struct request *r = c->first; r; r = r->next) {
        if (++searched > SEARCHED_MAX) return true;
        if (r->flags & REQUEST_ANSWERED || r->spec == NULL || !(kind_of(r->spec) & kinds)) continue;
        if (place < 0 || r->place >= SLOTS_COUNT) return true;
        if (kinds == KIND_WRITE ? owner[r->place] != owner[place] : r->place != place) return true;
    }
    return false;
}

bool publish_order_waits(struct client *c, const struct command_spec *spec, const struct slice *argv,
                         int argc, int64_t place) {
    const struct topology *map = c->servers->map;
    if (!subscriptions_are_ordered(c->servers) ||
        (map->shard_count == 1 && map->shards[0].replica_count == 0))
        return false;
    if (transaction_queues(c)) {
        if (spec->id == CMD_PUBLISH) return false; /* its EXEC waits */
        place = PLACE_NONE;
    }
    /* After the same command, all that it would wait for has been waited for. */
    bool repeats = c->last->spec == spec;
    switch (spec->id) {
    case CMD_PUBLISH:
        return !repeats && (may_overtake(c, KIND_PROGRAM, PLACE_NONE) ||
                            (map->shard_count > 1 && may_overtake(c, KIND_WRITE, place)));
    case CMD_SPUBLISH: return !repeats && may_overtake(c, KIND_PROGRAM, PLACE_NONE);
    case CMD_FCALL:
    case CMD_EVAL:
    case CMD_EVALSHA:
        return may_overtake(c, KIND_MESSAGE | KIND_PROGRAM, place) &&
               script_may_publish(c, spec, argv, argc, place);
    default: return false;
    }
}
