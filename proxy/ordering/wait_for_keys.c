/* Only a client that is held up is searched for bystanders. A shard may turn out to be silent later, so the
 * client notes the shards of its possible bystanders. */
#include "proxy/ordering/wait_for_keys.h"
#include "commands/command_ids.h"
#include "common/base/sha1.h"
#include "common/commands/keys.h"
#include "proxy/clients/walk.h"
#include "proxy/ordering/script_traits.h"

struct survey {
    const struct client *client;
    bool is_awaited, publishes, needs_unavailable;
    uint64_t shards; /* upstream.bit */
    unsigned uses;   /* enum queue_use */
};

static void survey_key(void *survey, const struct command_spec *spec, struct slice key) {
    struct survey *s = survey;
    struct servers *servers = s->client->servers;
    const struct upstream *u =
        servers_owner(servers, router_command_place(&servers->router, s->client->db, spec, key));
    s->is_awaited = s->is_awaited || proxy_settings_await(servers->thread->conf, key);
    s->needs_unavailable |= upstream_is_unavailable(u);
    if (u) s->shards |= u->bit;
}

static void survey_command(void *survey, const struct command_words *command, size_t len) {
    struct survey *s = survey;
    if (command->spec->route_kind == ROUTE_KIND_CHANNEL) {
        s->publishes = true;
        survey_key(s, command->spec, command->argv[1]);
    } else if (command->spec->route_kind == ROUTE_KIND_SUBSCRIPTION) {
        for (int i = 1; i < command->argc; i++)
            s->is_awaited |= proxy_settings_await(s->client->thread->conf, command->argv[i]);
    } else {
        walk_keys(command, survey_key, s);
    }
}

static struct survey survey_text(const struct client *c, struct slice text) {
    struct survey s = {.client = c};
    if (c->thread->conf->set_timeout_ms == 0 && c->thread->conf->sentinels)
        walk_commands(c, text, survey_command, &s);
    return s;
}

bool wait_for_keys_in(const struct client *c, struct slice text) {
    return survey_text(c, text).is_awaited;
}

/* --- producers and workers --- */

/* The place of the command's first key if that matches wait-for-keys, or else -1. The other keys are not
 * matched, because that would also slow down the many commands that belong to no queue. */
static int64_t place_of_queue(const struct client *c, const struct command_words *command) {
    struct key_refs keys;
    key_refs_init(&keys);
    bool has_key = command_keys(command->spec, command->argv, command->argc, &keys) == KEYS_OK && keys.count;
    struct slice key = has_key ? command->argv[keys.refs[0].pos] : SLICE("");
    key_refs_deinit(&keys);
    if (!has_key || !proxy_settings_await(c->thread->conf, key)) return -1;
    return router_command_place(&c->servers->router, c->db, command->spec, key);
}

/* Returns a set of queue_use. */
static unsigned use_of(const struct client *c, const struct command_words *command) {
    const struct command_spec *spec = command->spec;
    bool is_script = spec->flags & COMMAND_SCRIPT_RUNNER;
    if (!(spec->acl & WAIT_FOR_KEYS_CATEGORIES) || !(is_script || spec->flags & COMMAND_WRITE)) return 0;
    int64_t place = place_of_queue(c, command);
    if (place < 0) return 0;
    if (!is_script) return write_takes_elements(spec) ? QUEUE_TAKES : QUEUE_ADDS;
    unsigned traits = 0;
    if (spec->id == CMD_EVAL || spec->id == CMD_EVAL_RO)
        traits = script_traits_of_text(c->clients, command->argv[1]);
    else if ((spec->id == CMD_EVALSHA || spec->id == CMD_EVALSHA_RO) &&
             command->argv[1].len == SHA1_HEX_CHARS)
        traits = script_traits_of_digest(c->clients, command->argv[1].ptr, place);
    return QUEUE_RUNS_SCRIPT | (traits & SCRIPT_IS_ANALYSED ? 0 : QUEUE_MAY_TAKE) |
           (traits & SCRIPT_ADDS_TO_LIST ? QUEUE_ADDS : 0) |
           (traits & SCRIPT_TAKES_FROM_LIST ? QUEUE_TAKES : 0);
}

void wait_for_keys_note_use(struct client *c, const struct command_words *command) {
    if (c->outage.queue_uses & QUEUE_TAKES || c->servers->map->shard_count < 2) return;
    unsigned uses = use_of(c, command);
    c->outage.queue_uses |= uses & (QUEUE_ADDS | QUEUE_TAKES);
    if (uses & QUEUE_RUNS_SCRIPT && c->is_admitted && c->last && c->last->spec == command->spec) {
        c->last->may_take = true;
        c->last->piece = NULL;
    }
}

static void survey_use(void *survey, const struct command_words *command, size_t len) {
    struct survey *s = survey;
    s->uses |= use_of(s->client, command);
}

bool wait_for_keys_insists(const struct client *c, struct slice text, const struct upstream *u) {
    struct survey s = survey_text(c, text);
    if (!s.is_awaited) return false;
    walk_commands(c, text, survey_use, &s);
    bool is_producer = ((s.uses | c->outage.queue_uses) & ~(unsigned)QUEUE_RUNS_SCRIPT) == QUEUE_ADDS;
    return s.publishes || !is_producer || c->created_us >= u->down_since_us;
}

bool wait_for_keys_names(const struct client *c, const struct command_words *command) {
    struct survey s = {c, .is_awaited = proxy_settings_await(c->thread->conf, SLICE(""))};
    survey_command(&s, command, 0);
    return s.is_awaited;
}

/* --- bystanders --- */

void wait_for_keys_note_command(struct client *c, const struct command_words *command) {
    struct survey s = {.client = c};
    if (c->first) survey_command(&s, command, 0);
    if (!s.is_awaited && !s.needs_unavailable) c->outage.bystander_shards |= s.shards;
}

static bool note_waiting_command(struct client *c, const struct command_words *command) {
    wait_for_keys_note_command(c, command);
    return true;
}

static bool knows_bystander(const struct client *c) {
    TOPOLOGY_FOR(shard, c->servers->map) {
        const struct upstream *u = servers_upstream(c->servers, shard);
        if (c->outage.bystander_shards & u->bit && !upstream_is_unavailable(u)) return true;
    }
    return false;
}

bool wait_for_keys_has_bystander(struct client *c) {
    bool has_input = c->wait && topology_shards(c->servers->map) > 1;
    if (has_input && !knows_bystander(c))
        c->outage.surveyed_bytes = walk_input(c, c->outage.surveyed_bytes, note_waiting_command);
    if (c->flags & CLIENT_IS_SHARED && knows_bystander(c)) return true;
    if (has_input) client_read_ahead(c); /* a bystander may be behind large commands */
    return false;
}
