/* The usable level is the lowest among the replicas, but never below that of the data: a replica that is
 * lower than the data cannot sync anyway.
 *
 * One write above its level locks a replica out until it is upgraded. So a replica also counts while it is
 * disconnected: a member of the group until it is removed, and any other for repl-timeout. A new primary has
 * not seen the other members yet, and gives them a few seconds to link, unless the level is in use already.
 * They usually link within milliseconds, so at first a request waits for them instead of being refused.
 *
 * Clients that only fetch a snapshot apply nothing, and never count. */
#include "server/repl/primary/replica_levels.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/io/io_stream.h"
#include "server/exec/hold.h"
#include "server/exec/levels.h"
#include "server/keyspace/state/registry.h"
#include <stdio.h>

#define NAME_CHARS     (IO_ADDR_TEXT_MAX + 16)
#define UNSEEN_WAIT_US 5000000
#define WRITE_HOLD_US  1000000
#define SCRIPT_HOLD_US 250000 /* few scripts need the wait, and after a crash all of them wait this long */

/* What is known of one replica's level. */
struct peer {
    struct link link;
    char member[RECORD_ID_LEN + 1]; /* "": it is not managed */
    char name[NAME_CHARS];
    unsigned level; /* of its chain */
    bool unseen;    /* it has not linked since the promotion, so its level is unknown */
    int64_t since_us;
};

static struct keyspace *keyspace_of(const struct replica_levels *l) {
    return l->replicas->parts.stream->keyspace;
}

static int64_t now_us(const struct replica_levels *l) {
    return io_now_us(l->replicas->parts.io);
}

static bool follows_stream(const struct replica *replica) {
    return replica->state != REPLICA_HANDSHAKE && !replica->snapshot_only;
}

/* --- replicas that may be disconnected --- */

static void forget(struct peer *peer) {
    list_remove(&peer->link);
    mem_free_sized(peer, sizeof(*peer));
}

static void forget_same(struct replica_levels *l, const struct peer *peer) {
    LIST_EACH(struct peer, other, &l->remembered, link) {
        bool same_member = peer->member[0] && strcmp(other->member, peer->member) == 0;
        if (same_member || strcmp(other->name, peer->name) == 0) forget(other);
    }
}

static void remember(struct replica_levels *l, const struct peer *peer) {
    forget_same(l, peer);
    if (!feature_level_is_lower(peer->level)) return;
    struct peer *copy = mem_alloc(sizeof(*copy));
    *copy = *peer;
    copy->since_us = now_us(l);
    list_append(&l->remembered, &copy->link);
}

static struct peer peer_of(const struct replica_levels *l, const struct replica *replica) {
    struct peer peer = {.level = replica->chain_level};
    replica_name(l->replicas, replica, peer.name);
    if (replica->member) memcpy(peer.member, replica->member, RECORD_ID_LEN);
    return peer;
}

/* A client without a port is a tool, which will not come back. */
void replica_levels_remember(struct replica_levels *l, const struct replica *replica) {
    if (FEATURE_LEVEL_CURRENT == FEATURE_LEVEL_BASE || !follows_stream(replica) || replica->port == 0) return;
    const struct peer peer = peer_of(l, replica);
    remember(l, &peer);
}

static const struct record_group *group_of(const struct replica_levels *l) {
    return repl_is_managed(l->membership) ? l->membership->group_of(l->membership->owner) : NULL;
}

static bool remembers_member(const struct replica_levels *l, const char *id) {
    LIST_EACH(const struct peer, peer, &l->remembered, link) {
        if (!peer->unseen && strcmp(peer->member, id) == 0) return true;
    }
    return false;
}

/* It may have been the primary of the last epoch too. */
void replica_levels_promoted(struct replica_levels *l) {
    const struct record_group *group = group_of(l);
    for (unsigned i = 0; group && i < group->member_count; i++) {
        const struct record_member *member = &group->members[i];
        if (strcmp(member->id, l->membership->member) == 0 || remembers_member(l, member->id)) continue;
        struct peer peer = {.level = FEATURE_LEVEL_BASE, .unseen = true};
        memcpy(peer.member, member->id, sizeof(peer.member));
        snprintf(peer.name, sizeof(peer.name), "%s:%d", member->host, member->port);
        remember(l, &peer);
    }
}

/* The members of a group follow only its primary. */
static bool is_awaited(const struct replica_levels *l, const struct peer *peer) {
    int64_t age_us = now_us(l) - peer->since_us;
    if (peer->member[0] == 0) return age_us < (int64_t)*l->timeout_s * 1000000;
    const struct record_group *group = group_of(l);
    if (group == NULL || l->replicas->parts.stream->follows) return false;
    return record_member(group, slice_of(peer->member)) && (!peer->unseen || age_us < UNSEEN_WAIT_US);
}

void replica_levels_cron(struct replica_levels *l) {
    LIST_FOR(at, next, &l->replicas->all) {
        replica_levels_remember(l, LIST_OWNER(at, struct replica, link));
    }
    LIST_EACH(struct peer, peer, &l->remembered, link) {
        if (!is_awaited(l, peer)) forget(peer);
    }
}

/* --- writes --- */

unsigned replica_levels_of_data(const struct replica_levels *l) {
    unsigned keys = keyspace_feature_level(keyspace_of(l)), state = state_feature_level(keyspace_of(l));
    unsigned stored = keys > state ? keys : state;
    return stored > l->reserved ? stored : l->reserved;
}

/* Returns the usable level. If that is below this server's own, `lowest` (may be NULL) gets the reason. */
static unsigned find_usable(const struct replica_levels *l, struct peer *lowest) {
    unsigned usable = FEATURE_LEVEL_CURRENT;
    LIST_EACH(const struct replica, replica, &l->replicas->all, link) {
        if (!follows_stream(replica) || replica->chain_level >= usable) continue;
        usable = replica->chain_level;
        if (lowest) *lowest = peer_of(l, replica);
    }
    LIST_EACH(const struct peer, peer, &l->remembered, link) {
        unsigned level = peer->unseen ? l->written : peer->level;
        if (level >= usable || !is_awaited(l, peer)) continue;
        usable = level;
        if (lowest) *lowest = *peer;
    }
    if (usable == FEATURE_LEVEL_CURRENT) return usable;
    unsigned data = replica_levels_of_data(l);
    return data > usable ? data : usable;
}

unsigned replica_levels_usable(const struct replica_levels *l) {
    return find_usable(l, NULL);
}

const char *replica_levels_refusal(struct replica_levels *l, unsigned level) {
    if (level == FEATURE_LEVEL_BASE || level <= replica_levels_usable(l)) return NULL;
    struct peer lowest = {0};
    find_usable(l, &lowest);
    buf_clear(&l->error);
    if (lowest.unseen)
        buf_printf(&l->error,
                   "TRYAGAIN This write needs feature level %u, and the replica %s has not told its new "
                   "primary its level yet",
                   level, lowest.name);
    else
        buf_printf(&l->error,
                   "UPGRADE This write needs feature level %u, but the replica %s or one behind it has level "
                   "%u. Upgrade or remove that replica",
                   level, lowest.name, lowest.level);
    return buf_cstr(&l->error);
}

static bool has_replicas(void *owner) {
    const struct replica_levels *l = owner;
    return l->replicas->count || !list_empty(&l->remembered);
}

static bool is_script(const struct command_spec *spec) {
    return spec->id == CMD_EVAL || spec->id == CMD_EVALSHA || spec->id == CMD_FCALL;
}

static bool may_need_level(const struct command_spec *spec) {
    return command_may_write_above_base(spec) || is_script(spec);
}

static bool starts_script(const struct call *call) {
    if (!(call->session->flags & SESSION_MULTI)) return is_script(call->spec);
    return call->spec->id == CMD_EXEC && multi_runs_scripts(call->session);
}

/* Unlike a hold, a gate also meets woken commands and sessions without a connection. */
static bool can_wait(const struct call *call) {
    return !call_is_never_held(call) && !(call->flags & CALL_AGAIN) &&
           !(call->session->flags & SESSION_INTERNAL);
}

/* A script cannot wait halfway, so it waits before its level is known. */
static struct exec_verdict check_write(void *owner, struct call *call) {
    struct replica_levels *l = owner;
    const char *error =
        is_script(call->spec) ? NULL : replica_levels_refusal(l, call_write_level(call, NULL, NULL));
    struct exec_verdict verdict = exec_refusal(error);
    if (likely(list_empty(&l->remembered)) || !can_wait(call) || !(error || starts_script(call)))
        return verdict;
    struct peer lowest = {0};
    if (feature_level_is_lower(find_usable(l, &lowest)) && lowest.unseen &&
        now_us(l) - lowest.since_us < (error ? WRITE_HOLD_US : SCRIPT_HOLD_US))
        verdict.action = EXEC_ACTION_HOLD;
    return verdict;
}

/* --- what a replica is sent --- */

bool replica_levels_allow_stream(const struct replica_levels *l, const struct replica *replica,
                                 uint64_t offset) {
    for (unsigned level = replica->level + 1; level <= l->written; level++)
        if (offset < l->stream_ends[level]) return false;
    return !replica->is_redis_with_modules || offset >= l->beyond_redis_end;
}

const char *replica_levels_sync_refusal(struct replica_levels *l, const struct replica *replica) {
    if (replica->snapshot_only || !feature_level_is_lower(replica->level)) return NULL;
    unsigned data = replica_levels_of_data(l);
    if (data <= replica->level) return NULL;
    buf_clear(&l->error);
    buf_printf(&l->error,
               "UPGRADE The data needs feature level %u, but this replica has level %u. Upgrade the replica",
               data, replica->level);
    return buf_cstr(&l->error);
}

static void disconnect_if_overtaken(struct replica_levels *l, const struct replica *replica) {
    char name[NAME_CHARS];
    if (!follows_stream(replica) || (replica->session->flags & SESSION_CLOSE_NOW)) return;
    bool can_load = replica->state != REPLICA_WAITING || !replica_levels_sync_refusal(l, replica);
    if (can_load && replica_levels_allow_stream(l, replica, replica->sent)) return;
    replica_name(l->replicas, replica, name);
    if (can_load && replica->is_redis_with_modules && replica->sent < l->beyond_redis_end)
        log_warning(l->replicas->parts.log,
                    "Disconnecting the replica %s: Redis cannot apply how a value was just moved, restored "
                    "or copied. It gets the value by a full sync",
                    name);
    else
        log_warning(
            l->replicas->parts.log,
            "Disconnecting the replica %s: its feature level %u is too low for the latest writes. Upgrade it",
            name, replica->level);
    session_close(replica->session, false);
}

/* The backlog's end, because a replica notes the level of a command before it has applied it. That end goes
 * back when a link breaks or a full sync replaces the stream. */
void replica_levels_turn(struct replica_levels *l) {
    struct keyspace *ks = keyspace_of(l);
    if (likely(ks->levels_written == 0 && l->written == FEATURE_LEVEL_BASE)) return;
    uint64_t end = l->replicas->parts.stream->backlog.end;
    for (unsigned level = FEATURE_LEVEL_BASE + 1; level < FEATURE_LEVEL_COUNT; level++) {
        bool is_new = ks->levels_written >> level & 1;
        if (is_new && level > l->written) l->written = level;
        if (is_new || l->stream_ends[level] > end) l->stream_ends[level] = end;
    }
    if (ks->wrote_beyond_redis || l->beyond_redis_end > end) l->beyond_redis_end = end;
    ks->levels_written = 0;
    ks->wrote_beyond_redis = false;
    LIST_FOR(at, next, &l->replicas->all) {
        disconnect_if_overtaken(l, LIST_OWNER(at, struct replica, link));
    }
}

void replica_levels_init(struct replica_levels *l) {
    list_init(&l->remembered);
    exec_add_hook(l->replicas->parts.exec, &(struct exec_hook){HOOK_REPLICA_LEVELS, l, has_replicas,
                                                               check_write, .commands = may_need_level});
}

void replica_levels_deinit(struct replica_levels *l) {
    LIST_FOR(at, next, &l->remembered) {
        forget(LIST_OWNER(at, struct peer, link));
    }
    buf_deinit(&l->error);
}
