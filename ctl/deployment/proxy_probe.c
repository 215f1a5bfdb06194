/* Each proxy gets one connection:
 *
 *      AUTH, until a login works ─► READWRITE, INFO ─► a GET for each shard ─► DBSIZE, if that is needed
 *
 * READWRITE keeps the reads away from replicas and from the proxy's cache. Servers leave a GET of the test
 * key out of their hit rate. DBSIZE reaches all shards too, but does not tell which one fails. So it only
 * stands in where GET is denied, or where a pin takes the test keys to one slot. */
#include "ctl/deployment/proxy_probe.h"
#include "common/base/mem.h"
#include "common/metrics/info_text.h"
#include "common/protocol/own_requests.h"
#include <stdio.h>

#define TIMEOUT_MS 3000

struct shard_key {
    const char *shard;
    char key[sizeof(TEST_KEY_PREFIX "{}") + SLOTS_TAG_CHARS];
};

struct round {
    const struct record *record;
    const struct probe_logins *logins;
    struct shard_key *keys; /* owned */
    unsigned key_count;
    unsigned open_count; /* of connections */
    struct link closing;
};

struct connection {
    struct round *round;
    struct proxy_probe *probe;  /* until the end, it has the outcome that silence would mean */
    struct resp_client *client; /* owned; NULL after the end */
    unsigned logins_tried, keys_read;
    bool needs_dbsize;
};

static void finish(struct connection *c, enum probe_outcome outcome) {
    c->probe->outcome = outcome;
    c->round->open_count--;
    resp_client_destroy(&c->client, &c->round->closing);
}

static void finish_with_error(struct connection *c, enum probe_outcome outcome, struct slice reply) {
    snprintf(c->probe->why, sizeof(c->probe->why), "%.*s", (int)reply.len - 3, reply.ptr + 1);
    finish(c, outcome);
}

static bool is_denial(struct slice reply) {
    return resp_is_error(reply, ERROR_NOPERM) || resp_is_error(reply, ERROR_UNKNOWN_COMMAND);
}

/* --- replies, the last one first. on_down follows an empty one. --- */

static void on_dbsize(void *owner, struct slice reply) {
    if (reply.ptr == NULL) return;
    if (reply.ptr[0] == '-')
        finish_with_error(owner, is_denial(reply) ? PROBE_DENIED : PROBE_SHARD_FAILS, reply);
    else
        finish(owner, PROBE_SERVES);
}

static void await_next_shard(struct connection *c) {
    c->probe->shard = c->keys_read < c->round->key_count ? c->round->keys[c->keys_read].shard : NULL;
    if (c->probe->shard) return;
    if (c->needs_dbsize)
        resp_client_send(c->client, on_dbsize, c, "DBSIZE", NULL);
    else
        finish(c, PROBE_SERVES);
}

static void on_get(void *owner, struct slice reply) {
    struct connection *c = owner;
    if (reply.ptr == NULL) return;
    if (reply.ptr[0] == '-' && !is_denial(reply)) {
        finish_with_error(c, PROBE_SHARD_FAILS, reply);
        return;
    }
    c->needs_dbsize |= is_denial(reply);
    c->keys_read++;
    await_next_shard(c);
}

static void on_info(void *owner, struct slice reply) {
    struct connection *c = owner;
    const struct round *round = c->round;
    if (reply.ptr == NULL) return;
    uint64_t id = record_parse_deployment(info_text_field(reply, "proxy_deployment"));
    if (id && round->record->deployment && id != round->record->deployment) {
        finish(c, PROBE_FOREIGN);
        return;
    }
    c->probe->outcome = PROBE_SHARD_FAILS;
    c->needs_dbsize = round->key_count == 0;
    for (unsigned i = 0; i < round->key_count; i++)
        resp_client_send(c->client, on_get, c, "GET", round->keys[i].key, NULL);
    await_next_shard(c);
}

static void on_readwrite(void *owner, struct slice reply) {
    struct connection *c = owner;
    if (reply.ptr == NULL) return;
    if (resp_is_error(reply, ERROR_NOAUTH))
        finish(c, PROBE_REJECTED);
    else if (reply.ptr[0] == '-' && !is_denial(reply))
        finish_with_error(c, PROBE_SILENT, reply);
    else
        resp_client_send(c->client, on_info, c, "INFO", "shards", NULL);
}

static void log_in(void *owner);

static void on_auth(void *owner, struct slice reply) {
    struct connection *c = owner;
    if (reply.ptr == NULL) return;
    if (reply.ptr[0] != '-') c->logins_tried = c->round->logins->count;
    log_in(c);
}

/* The proxy may need no login, so the requests follow even if all have failed. */
static void log_in(void *owner) {
    struct connection *c = owner;
    if (c->logins_tried == c->round->logins->count) {
        resp_client_send(c->client, on_readwrite, c, "READWRITE", NULL);
        return;
    }
    const struct resp_credentials *login = &c->round->logins->all[c->logins_tried++];
    struct slice words[3], user = login->user ? slice_of(login->user) : (struct slice){0};
    unsigned count = resp_auth_words(words, user, slice_of(login->password));
    resp_client_send_argv(c->client, words, count, on_auth, c);
}

static void on_down(void *owner, const char *why, int error) {
    struct connection *c = owner;
    snprintf(c->probe->why, sizeof(c->probe->why), "%s", why);
    finish(c, PROBE_SILENT);
}

/* --- all proxies --- */

/* Chooses none if a pin covers them, or if the deployment has no slots. */
static void choose_keys(struct round *round) {
    const struct record *r = round->record;
    round->keys = mem_alloc((r->group_count + 1) * sizeof(*round->keys));
    if (r->owner == NULL || pins_find(&r->pins, 0, SLICE(TEST_KEY_PREFIX "{"))) return;
    for (unsigned group = 0; group < r->group_count; group++) {
        char tag[SLOTS_TAG_CHARS + 1];
        unsigned slot = 0;
        while (slot < SLOTS_COUNT && r->owner[slot] != group)
            slot++;
        if (slot == SLOTS_COUNT) continue;
        struct shard_key *k = &round->keys[round->key_count++];
        k->shard = r->groups[group].name;
        snprintf(k->key, sizeof(k->key), TEST_KEY_PREFIX "{%s}", slots_tag_for(slot, tag));
    }
}

void proxy_probe_run(const struct ctl_link *model, const struct record *r, const struct probe_logins *logins,
                     struct proxy_probe *probes, unsigned count) {
    static const struct resp_client_ops ops = {.up = log_in, .down = on_down};
    struct round round = {.record = r, .logins = logins, .open_count = count};
    struct connection *all = mem_alloc((count + 1) * sizeof(*all));
    struct ctl_link link; /* for its pool and its TLS context */
    ctl_link_init_like(&link, model);
    list_init(&round.closing);
    choose_keys(&round);
    io_turn(link.io, 0);
    int64_t limit_ms = roll_call_limit_ms(link.roll_call, TIMEOUT_MS);

    for (unsigned i = 0; i < count; i++) {
        struct proxy_probe *p = &probes[i];
        p->outcome = PROBE_SILENT;
        p->shard = NULL;
        snprintf(p->why, sizeof(p->why), "no reply within %lld ms", (long long)limit_ms);
        all[i] = (struct connection){
            .round = &round, .probe = p, .client = resp_client_create(link.io, &link.pool, &ops, &all[i])};
        resp_client_open(all[i].client, p->address.host, p->address.port, true, NULL,
                         link.use_tls ? &link.tls : NULL);
    }
    int64_t until_us = io_now_refresh(link.io) + limit_ms * 1000;
    while (round.open_count && io_now_us(link.io) < until_us)
        roll_call_turn(link.roll_call);

    for (unsigned i = 0; i < count; i++)
        if (all[i].client) finish(&all[i], probes[i].outcome);
    while (!list_empty(&round.closing))
        roll_call_turn(link.roll_call);
    ctl_link_deinit(&link);
    mem_free(round.keys);
    mem_free(all);
}
