/* A restart without a gap: the listening sockets pass to a new process.
 *
 *      SIGUSR2 ─► old: starts the program that lies at its path now, the sockets stay open in it ─► new: takes them
 *                 old: SIGQUIT from the new one ─► accepts no more, ends with its last client
 *
 * The sockets travel in the environment, each with the address that it listens on: the new process may have
 * other addresses and another number of threads, and takes what fits. SIGQUIT may come from anybody: it is
 * how a proxy is told to end when its clients have gone.
 *
 * Process 1 of a container must not end, or everything does. It stays as a shell: what it is told goes on to
 * the process that serves, and it ends with that one. */
#ifndef TORC_PROXY_HANDOVER_H
#define TORC_PROXY_HANDOVER_H

#include "common/base/log.h"
#include "common/io/io_stream.h"
#include <stdbool.h>
#include <sys/types.h>

/* --- the new process --- */

/* Listening sockets of the process before this one. */
struct inheritance {
    struct inherited_socket *sockets; /* owned */
    unsigned count;
};

/* `in` is empty when there was no such process. */
void handover_take(struct inheritance *in);
/* By any thread: a socket that listens there, taken by the caller; -1: there is none (any more). */
int handover_claim(struct inheritance *in, const struct io_addr *at);
/* All threads listen: closes what none of them wanted, and tells the process before us. */
void handover_done(struct inheritance *in, struct logger *log);
void handover_deinit(struct inheritance *in);

/* --- the old one --- */

/* Starts the program with these arguments, by the thread of `io`, which takes signals. Returns the new
 * process; 0: there is none, the log says why. */
pid_t handover_start(struct io *io, struct logger *log, const char *program, char **argv,
                     const struct io_listener *const *listeners, unsigned count);
/* The new process has ended, instead of taking over. The log says how. */
bool handover_failed(struct logger *log, pid_t child);

/* Whether the process that has taken over has crashed since. It is left for its next parent to collect. In
 * process 1, *successor first becomes the process that served last. */
bool handover_has_crashed(pid_t *successor);

/* Process 1, after its last client: returns the exit code of the process that served last. */
int handover_stay(pid_t successor, struct logger *log);

#endif
