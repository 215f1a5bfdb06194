/* See shutdown_drain.h. */
#include "server/observe/shutdown_drain.h"
#include "common/base/mem.h"
#include "common/io/io_stream.h"

#define LAST_WORDS_US 200000

static bool never(void *owner) {
    return false;
}

static void session_gone(void *owner, struct session *s) {
    struct shutdown_drain *f = owner;
    for (int i = 0; i < f->count; i++)
        if (f->sessions[i] == s) f->sessions[i--] = f->sessions[--f->count];
}

void shutdown_drain_init(struct shutdown_drain *f) {
    f->observer = (struct exec_observer){.owner = f, .active = never, .gone = session_gone};
    exec_add_observer(f->exec, &f->observer);
}

void shutdown_drain_deinit(struct shutdown_drain *f) {
    mem_free(f->sessions);
}

static bool lacks_something(const struct shutdown_drain *f, const struct replica *replica) {
    return replica->state != REPLICA_HANDSHAKE && replica->acked != f->replicas->parts.stream->applied;
}

static unsigned count_lagging(const struct shutdown_drain *f) {
    unsigned count = 0;
    LIST_FOR(at, next, &f->replicas->all) {
        count += lacks_something(f, LIST_OWNER(at, struct replica, link));
    }
    return count;
}

/* Clients still hear from here that there is another primary. */
static bool has_left(struct shutdown_drain *f) {
    if (f->left_us == 0 && f->keyspace->follows) f->left_us = io_now_us(f->io);
    return f->left_us && io_now_us(f->io) - f->left_us >= LAST_WORDS_US;
}

bool shutdown_drain_begin(struct shutdown_drain *f, unsigned actions) {
    if (f->keyspace->follows || *f->timeout_s == 0) return false;
    f->leaves = guard_can_hand_over(f->guard) && guard_request_handover(f->guard, NULL, 0) == NULL;
    f->left_us = 0;
    if (!f->leaves && count_lagging(f) == 0) return false;
    f->until_us = io_now_us(f->io) + (int64_t)*f->timeout_s * 1000000;
    f->actions = actions;
    if (f->leaves) return true;
    exec_pause(f->exec, false, INT64_MAX);
    replicas_request_acks(f->replicas);
    log_notice(f->log, "Waiting for replicas before shutting down.");
    return true;
}

void shutdown_drain_join(struct shutdown_drain *f, struct session *s) {
    f->sessions = mem_realloc(f->sessions, (size_t)(f->count + 1) * sizeof(struct session *));
    f->sessions[f->count++] = s;
    s->flags |= SESSION_BLOCKED;
}

bool shutdown_drain_poll(struct shutdown_drain *f) {
    if (io_now_us(f->io) >= f->until_us) return true;
    return f->leaves ? has_left(f) : count_lagging(f) == 0;
}

void shutdown_drain_end(struct shutdown_drain *f, const char *error) {
    f->until_us = 0;
    if (error == NULL) return;
    if (f->leaves)
        (void)guard_cancel_handover(f->guard);
    else
        exec_unpause(f->exec);
    f->leaves = false;
    while (f->count) {
        struct session *s = f->sessions[--f->count];
        struct resp_mark before = resp_mark(&s->reply);
        resp_error(&s->reply, error);
        session_answered(s, before);
    }
}

void shutdown_drain_log(const struct shutdown_drain *f) {
    unsigned lagging = count_lagging(f);
    uint64_t end = f->replicas->parts.stream->applied;
    if (f->keyspace->follows || f->replicas->count == 0) return;
    LIST_FOR(at, next, &f->replicas->all) {
        const struct replica *replica = LIST_OWNER(at, struct replica, link);
        char name[IO_ADDR_TEXT_MAX + 16];
        if (!lacks_something(f, replica)) continue;
        log_notice(f->log, "Lagging replica %s reported offset %llu behind master, lag=%lld, state=%s.",
                   replica_name(f->replicas, replica, name), (unsigned long long)(end - replica->acked),
                   (long long)(io_now_us(f->io) - replica->acked_us) / 1000000,
                   replica_state_name(replica->state));
    }
    log_notice(f->log, "%u of %u replicas are in sync when shutting down.", f->replicas->count - lagging,
               f->replicas->count);
}
