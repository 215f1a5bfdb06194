/* An exchange first carries only the entries that are newer than the other side's newest one. That misses an
 * entry that arrived out of order, so whole copies are exchanged if the digests still differ. */
#include "sentinel/members/relay.h"
#include "common/base/num.h"
#include "common/commands/feature_level.h"
#include <stdio.h>

#define POLL_US        1000000
#define RETRY_US       100000  /* while a member's copy is unknown */
#define DENIED_US      5000000 /* each denial may add an entry to the member's ACL LOG */
#define SETTLE_US      1000000 /* a change waits this long for a member that neither answers nor is down */
#define MISSES_WHOLE   2       /* from this many misses on, whole copies are exchanged */
#define MISSES_AT_ONCE 5       /* from this many on, the next exchange waits for the poll */

enum {
    REPLY_DIGEST,
    REPLY_NEWEST,
    REPLY_ENTRIES,
    REPLY_DISK,
    REPLY_CLIENTS,
    REPLY_USERS,
    REPLY_OPTION,
    REPLY_LEVEL, /* missing up to release 0.3.0 */
    REPLY_FIELDS
};

/* --- replies --- */

static bool read_reply(struct slice reply, struct slice *fields) {
    struct resp_token token;
    const char *at = reply.ptr, *end = reply.ptr + reply.len;
    if (!resp_token_next(&at, end, &token) || token.type != '*') return false;
    for (int i = 0; i < REPLY_FIELDS; i++) {
        if (!resp_token_next(&at, end, &token) || token.type != '$') return i == REPLY_LEVEL;
        fields[i] = token.text;
    }
    return true;
}

static bool take_reply(struct server *s, struct slice reply) {
    struct shared_copy *copy = &s->shared;
    struct relay *relay = copy->relay;
    struct slice f[REPLY_FIELDS] = {[REPLY_LEVEL] = SLICE("1")};
    uint64_t before = relay->value.digest, level;
    if (!read_reply(reply, f) || !num_parse_uint64(f[REPLY_DIGEST].ptr, f[REPLY_DIGEST].len, &copy->digest) ||
        !num_parse_uint64(f[REPLY_NEWEST].ptr, f[REPLY_NEWEST].len, &copy->newest) ||
        !num_parse_uint64(f[REPLY_USERS].ptr, f[REPLY_USERS].len, &copy->users_digest) ||
        !num_parse_uint64(f[REPLY_LEVEL].ptr, f[REPLY_LEVEL].len, &level) ||
        shared_value_merge(&relay->value, f[REPLY_ENTRIES]) != 0)
        return false;
    copy->level = feature_level_known(level);
    copy->writing = slice_is(f[REPLY_DISK], "writing");
    copy->write_failed = slice_is(f[REPLY_DISK], "failed");
    copy->waiting = slice_is(f[REPLY_CLIENTS], "waiting");
    snprintf(copy->option, sizeof(copy->option), "%.*s", slice_shown(f[REPLY_OPTION]), f[REPLY_OPTION].ptr);
    copy->misses = copy->digest == relay->value.digest ? 0 : copy->misses + 1;
    if (relay->value.digest != before) {
        relay->changed_us = watch_now_us(s->watch);
        copy->changed = true; /* it takes changes only once it has seen that the digests agree */
    }
    /* While a change spreads, the next step does not wait for the regular tick. */
    if (copy->changed || (relay->changed_us && watch_now_us(s->watch) - relay->changed_us < SETTLE_US))
        s->watch->wants_early_tick = true;
    return true;
}

static void on_reply(void *owner, struct slice reply) {
    struct server *s = owner;
    struct shared_copy *copy = &s->shared;
    copy->asking = false;
    if (reply.ptr == NULL || s->leaving || copy->asked_deployment != copy->relay->deployment) return;
    if (resp_is_error(reply, ERROR_UNKNOWN))
        copy->state = SHARED_COPY_UNSUPPORTED;
    else if (resp_is_error(reply, ERROR_NOPERM))
        copy->state = SHARED_COPY_DENIED;
    else
        copy->state = take_reply(s, reply) ? SHARED_COPY_KNOWN : SHARED_COPY_UNKNOWN;
}

/* --- requests --- */

static bool is_behind(const struct relay *relay, const struct shared_copy *copy) {
    return copy->state == SHARED_COPY_KNOWN && copy->digest != relay->value.digest;
}

/* Without `progress`, the member is told the level in its place. */
static void send_sync(struct relay *relay, struct server *s, const char *progress, unsigned level) {
    struct shared_copy *copy = &s->shared;
    bool whole = copy->misses >= MISSES_WHOLE;
    char deployment[24], digest[24], since[24], level_word[24];
    struct buf entries = {0};
    snprintf(deployment, sizeof(deployment), "%016llx", (unsigned long long)relay->deployment);
    snprintf(digest, sizeof(digest), "%llu", (unsigned long long)relay->value.digest);
    snprintf(since, sizeof(since), "%llu", whole ? 0 : (unsigned long long)relay->value.newest);
    snprintf(level_word, sizeof(level_word), CAPA_LEVEL "%u", level);
    if (is_behind(relay, copy)) shared_value_print(&relay->value, whole ? 0 : copy->newest, &entries);
    copy->relay = relay;
    copy->asked_level = level;
    copy->asking = true;
    copy->changed = false;
    copy->asked_us = watch_now_us(s->watch);
    copy->asked_deployment = relay->deployment;
    resp_client_send(&s->commands, on_reply, s, "GUARD", "SYNC", deployment, digest, since,
                     progress ? progress : level_word, buf_cstr(&entries), NULL);
    buf_deinit(&entries);
}

/* The poll joins a PING if it can, so that the server wakes up once for both. */
static bool is_due(const struct relay *relay, const struct server *s, bool settled, unsigned level,
                   int64_t now_us) {
    const struct shared_copy *copy = &s->shared;
    int64_t idle_us = copy->asked_us ? now_us - copy->asked_us : INT64_MAX;
    if (copy->asking) return false;
    switch (copy->state) {
    case SHARED_COPY_UNKNOWN: return idle_us >= RETRY_US;
    case SHARED_COPY_UNSUPPORTED: return false;
    case SHARED_COPY_DENIED: return idle_us >= DENIED_US;
    case SHARED_COPY_KNOWN: break;
    }
    if (copy->asked_level != level) return true;
    if (copy->changed || idle_us >= (s->last_ping_us == now_us ? POLL_US / 2 : POLL_US)) return true;
    return is_behind(relay, copy) ? copy->misses < MISSES_AT_ONCE : copy->waiting && settled;
}

static bool cannot_share(const struct server *s) {
    return s->kind == SERVER_REDIS || s->shared.state == SHARED_COPY_UNSUPPORTED ||
           s->shared.state == SHARED_COPY_DENIED;
}

static bool is_current(const struct relay *relay, const struct server *s) {
    return s->shared.state == SHARED_COPY_KNOWN && !is_behind(relay, &s->shared);
}

static bool has_stored(const struct relay *relay, const struct server *s) {
    return is_current(relay, s) && !s->shared.writing;
}

void relay_tick(struct relay *relay, const struct controller *controller, struct link *servers,
                int64_t now_us) {
    uint64_t deployment = controller_record(controller)->deployment;
    if (deployment == 0) return;
    if (deployment != relay->deployment) shared_value_deinit(&relay->value);
    relay->deployment = deployment;

    unsigned level = FEATURE_LEVEL_CURRENT;
    bool mixed = false, settled = true, by_all = true, waits = now_us - relay->changed_us < SETTLE_US;
    LIST_EACH(const struct server, s, servers, link) {
        if (!server_is_member(s)) continue;
        mixed |= cannot_share(s);
        if (s->shared.level && s->shared.level < level) level = s->shared.level;
        by_all &= has_stored(relay, s) && !controller_is_sdown(controller, s->id);
        if (waits && !has_stored(relay, s) && !controller_is_sdown(controller, s->id)) settled = false;
    }
    settled &= !mixed;
    LIST_EACH(struct server, s, servers, link) {
        const char *end = by_all || s->shared.level < FEATURE_LEVEL_EXTENDED ? "settled" : "partly";
        if (server_is_member(s) && server_is_up(s) && s->kind == SERVER_TORC &&
            is_due(relay, s, settled, level, now_us))
            send_sync(relay, s, mixed ? "mixed" : settled && s->shared.waiting ? end : NULL, level);
    }
}

enum users_comparison relay_compare_users(const struct relay *relay, const struct server *one,
                                          const struct server *other) {
    if (one == NULL || other == NULL) return USERS_PENDING;
    if (cannot_share(one) || cannot_share(other)) return relay->value.count ? USERS_DIFFER : USERS_SAME;
    if (!is_current(relay, one) || !is_current(relay, other)) return USERS_PENDING;
    return one->shared.users_digest == other->shared.users_digest ? USERS_SAME : USERS_DIFFER;
}

void relay_deinit(struct relay *relay) {
    shared_value_deinit(&relay->value);
}
