/* Runs the user's scripts:
 *
 *      notification-script <event> <text>
 *      client-reconfig-script <group> <role> <state> <from-ip> <from-port> <to-ip> <to-port>
 *
 * At most 256 are queued and 16 run at once. A script that exits with 1 or dies of a signal is retried
 * with a doubling delay, up to ten runs in all. One that runs longer than a minute is killed. */
#ifndef TORC_SENTINEL_SCRIPTS_H
#define TORC_SENTINEL_SCRIPTS_H

#include "common/base/list.h"
#include "common/base/log.h"
#include "common/io/io.h"
#include "sentinel/clients/client.h"

struct scripts {
    struct io *io;
    struct logger *log;
    struct clients *clients; /* for publishing -script-error and -script-timeout */
    struct link all;
    unsigned count, running;      /* length of `all`, and those with a process: running <= count */
    int64_t run_max_ms, retry_ms; /* adjustable with SENTINEL DEBUG */
};

void scripts_init(struct scripts *s, struct io *io, struct logger *log, struct clients *clients);
/* Queues a script. `words` is its argument vector, starting with the program, and is copied. */
void scripts_add(struct scripts *s, const char *const *words, unsigned count);
void scripts_tick(struct scripts *s); /* reaps and starts scripts; call periodically and on SIGCHLD */
void scripts_describe(const struct scripts *s, struct resp_writer *reply); /* SENTINEL PENDING-SCRIPTS */
void scripts_deinit(struct scripts *s); /* running scripts are not killed */

#endif
