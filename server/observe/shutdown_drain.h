/* Before a primary ends, its replicas get what they lack: writes pause until they have everything, for
 * shutdown-timeout seconds at most. Clients that asked for the end wait as well. Where sentinels manage it,
 * they are asked for another primary first. */
#ifndef TORC_OBSERVE_SHUTDOWN_DRAIN_H
#define TORC_OBSERVE_SHUTDOWN_DRAIN_H

#include "common/base/log.h"
#include "server/exec/exec.h"
#include "server/guard/guard.h"
#include "server/repl/replicas.h"

struct shutdown_drain {
    struct io *io; /* borrowed, as are the others */
    struct logger *log;
    struct exec *exec;
    struct keyspace *keyspace;
    struct replicas *replicas;
    const int *timeout_s;
    struct guard *guard;

    int64_t left_us;           /* when another server took the role over; 0: not asked for, or not yet */
    bool leaves;               /* that was asked for */
    int64_t until_us;          /* 0: nobody is waited for */
    unsigned actions;          /* enum shutdown_action, of who asked first */
    struct session **sessions; /* borrowed, one by one: who asked */
    int count;
    struct exec_observer observer;
};

/* The borrowed members are set. */
void shutdown_drain_init(struct shutdown_drain *f);
void shutdown_drain_deinit(struct shutdown_drain *f);
/* Begins to wait, if a replica lacks something. False: there is nothing to wait for. */
bool shutdown_drain_begin(struct shutdown_drain *f, unsigned actions);
static inline bool shutdown_drain_active(const struct shutdown_drain *f) {
    return f->until_us != 0;
}
/* This client's SHUTDOWN is answered when it is over. */
void shutdown_drain_join(struct shutdown_drain *f, struct session *s);
/* Whether it is over: then everybody has everything, or the time is up. */
bool shutdown_drain_poll(struct shutdown_drain *f);
/* Writes go on, and who asked hears why; NULL: the server ends, and nobody hears anything. */
void shutdown_drain_end(struct shutdown_drain *f, const char *error);
/* How many replicas have everything, for the log. */
void shutdown_drain_log(const struct shutdown_drain *f);

#endif
