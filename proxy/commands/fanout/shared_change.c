/* Wraps the request in GUARD SHARE, and keeps the plain one in case the server cannot share it. */
#include "proxy/commands/fanout/shared_change.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/resp/resp_reply.h"
#include "proxy/clients/deferred.h"

struct shared_change {
    struct buf text; /* the plain request */
    bool logins_to_primaries;
    gather_finisher *finished;
    void *owner;
};

/* Whether this command is sent with GUARD SHARE. */
static bool shared_change_applies(const struct client *c, const struct command_spec *spec) {
    if (spec->id != CMD_ACL_SETUSER && spec->id != CMD_ACL_DELUSER && spec->id != CMD_ACL_SETROLE &&
        spec->id != CMD_ACL_DELROLE && spec->id != CMD_CONFIG_SET)
        return false;
    const struct proxy_options *o = c->thread->conf;
    return o->sentinels && o->map->shard_count == 0 && topology_shards(c->servers->map) > 0;
}

static bool needs_plain_command(const struct gather *g, const struct shared_change *change) {
    struct slice reply = buf_slice(&g->parts[0].reply);
    if (resp_is_error(reply, ERROR_NOPERM)) {
        log_warning(
            g->clients->thread->log,
            "A change of users or options is sent to the primaries only, and does not survive a failover: "
            "the proxy's user needs +guard|share on the servers");
        return true;
    }
    return resp_is_error(reply, ERROR_NOTSHARED) || resp_is_error(reply, ERROR_UNKNOWN) ||
           (change->logins_to_primaries && resp_is_error(reply, ERROR_LOGIN));
}

static bool on_reply(struct gather *g) {
    struct shared_change *change = g->owner;
    bool over = true;
    g->owner = change->owner;
    if (g->whole->client) gather_end_wait(g->whole->client);
    if (g->whole->client && !g->clients->thread->closing && needs_plain_command(g, change)) {
        gather_all_more(g->whole, buf_slice(&change->text), change->finished, change->owner);
        over = false;
    } else if (change->finished) {
        over = change->finished(g);
    } else {
        gather_merge(g, &g->whole->reply);
    }
    buf_deinit(&change->text);
    mem_free_sized(change, sizeof(*change));
    return over;
}

void shared_change_send(struct client *c, const struct command_spec *spec, struct slice text,
                        bool logins_to_primaries, gather_finisher *finished, void *owner) {
    if (shared_change_applies(c, spec))
        shared_change_continue(deferred_create(c, spec), text, logins_to_primaries, finished, owner);
    else
        gather_all_shards(c, spec, text, finished, owner);
}

void shared_change_continue(struct request *whole, struct slice text, bool logins_to_primaries,
                            gather_finisher *finished, void *owner) {
    if (!shared_change_applies(whole->client, whole->spec)) {
        gather_all_more(whole, text, finished, owner);
        return;
    }
    struct shared_change *change = mem_zalloc(sizeof(*change));
    *change = (struct shared_change){
        .logins_to_primaries = logins_to_primaries, .finished = finished, .owner = owner};
    buf_append_slice(&change->text, text);

    struct resp_token header;
    struct buf wrapped = {0};
    const char *at = text.ptr, *end = text.ptr + text.len;
    bool parsed = resp_token_next(&at, end, &header);
    must(parsed && header.type == '*');
    buf_printf(&wrapped, "*%lld\r\n$5\r\nGUARD\r\n$5\r\nSHARE\r\n", (long long)header.count + 2);
    buf_append(&wrapped, at, (size_t)(end - at));
    gather_first_shard(whole, buf_slice(&wrapped), on_reply, change);
    buf_deinit(&wrapped);
}
