/* Programs that an event starts: notification-script <event> <text>, client-reconfig-script <group> <role>
 * <state> <from-ip> <from-port> <to-ip> <to-port>.
 *
 *      queue (at most 256) ─► at most 16 run at once ─► exit 0: done; 1, or a signal: again, later each time
 *                                                    └► more than a minute: killed */
#ifndef TORC_SENTINEL_SCRIPTS_H
#define TORC_SENTINEL_SCRIPTS_H

#include "common/base/list.h"
#include "common/base/log.h"
#include "common/io/io.h"
#include "sentinel/clients/client.h"

struct scripts {
    struct io *io;
    struct logger *log;
    struct clients *clients; /* who subscribed hears of scripts that fail */
    struct link all;
    unsigned count, running;
    int64_t run_max_ms, retry_ms; /* SENTINEL DEBUG changes them */
};

void scripts_init(struct scripts *s, struct io *io, struct logger *log, struct clients *clients);
/* `words` begin with the program, and are copied. */
void scripts_add(struct scripts *s, const char *const *words, unsigned count);
void scripts_tick(struct scripts *s); /* now and then, and after SIGCHLD */
void scripts_describe(const struct scripts *s, struct resp_writer *reply); /* SENTINEL PENDING-SCRIPTS */
void scripts_deinit(struct scripts *s);                                    /* those that run go on */

#endif
