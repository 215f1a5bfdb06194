/* Only a client that is held up is searched for bystanders. A shard may turn out to be silent later, so the
 * client notes the shards of its possible ones. */
#include "proxy/ordering/wait_for_keys.h"
#include "common/commands/keys.h"
#include "proxy/clients/walk.h"

struct survey {
    const struct client *client;
    bool is_awaited, publishes, needs_unavailable;
    uint64_t shards; /* upstream.bit */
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

/* --- workers --- */

static bool takes(const struct command_spec *spec) {
    return spec->flags & COMMAND_WRITE && spec->key_spec_count &&
           (!(spec->flags & COMMAND_DENYOOM) || spec->key_specs[0].flags & KEY_DELETE);
}

/* Only the first key is matched, because most such commands are no worker's, and each pays for it. */
void wait_for_keys_note_taking(struct client *c, const struct command_words *command) {
    const struct command_spec *spec = command->spec;
    bool is_script = spec->flags & COMMAND_SCRIPT_RUNNER;
    if (c->outage.is_worker || c->servers->map->shard_count < 2 || !(is_script || takes(spec))) return;
    struct key_refs keys;
    key_refs_init(&keys);
    bool is_awaited = command_keys(spec, command->argv, command->argc, &keys) == KEYS_OK && keys.count &&
                      proxy_settings_await(c->thread->conf, command->argv[keys.refs[0].pos]);
    key_refs_deinit(&keys);
    if (!is_awaited) return;
    if (!is_script || !c->is_admitted) {
        c->outage.is_worker = true;
    } else if (c->last && c->last->spec == spec) {
        c->last->may_take = true;
        c->last->piece = NULL;
    }
}

bool wait_for_keys_insists(const struct client *c, struct slice text, const struct upstream *u) {
    struct survey s = survey_text(c, text);
    return s.is_awaited && (s.publishes || c->outage.is_worker || c->created_us >= u->down_since_us);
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
    if (has_input) client_read_ahead(c); /* one may be behind large commands */
    return false;
}
