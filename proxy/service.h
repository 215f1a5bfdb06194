/* What listens on one port: its options, its map, its threads. A process has one, or one for each pool of a
 * nutcracker.yml; they share nothing but the process. */
#ifndef TORC_PROXY_SERVICE_H
#define TORC_PROXY_SERVICE_H

#include "common/io/io_thread.h"
#include "proxy/commands/config.h"
#include "proxy/handover.h"
#include "proxy/worker.h"

struct service;

struct service_thread { /* of one thread */
    struct io_thread thread;
    struct worker worker;
    struct io_waker flags_changed; /* that the service stops, retires, or loads its configuration again */
    struct service *service;
    unsigned index;
    bool started; /* atomic: its loop can be woken */
    bool failed;
};

/* By any thread of the service. */
struct service_owner {
    void (*listens)(struct service *s); /* all its threads do */
    void (*ends)(struct service *s);    /* a thread could not go on, or was closed */
    /* The first thread of the first service runs its loop, which takes the signals. */
    void (*has_loop)(struct service *s, struct io *io);
    const char *program; /* where it lies; borrowed */
};

struct service {
    const struct service_owner *owner; /* borrowed, like the next three */
    struct logger *log;
    struct inheritance *inherited;
    const struct conf_files *files;
    struct conf *conf;
    struct proxy_options options;
    struct config_context config_ctx;
    struct crew crew;
    struct proxy_settings *settings; /* as loaded */
    struct service_thread *service_threads;
    struct thread **threads;
    int listening, running, joinable;   /* atomic, but for the last: threads that accept clients; that run */
    bool retiring, stopping, reloading; /* atomic */
};

/* Reads "[file] [--option value …]". False: `message` says why. service_deinit in any case. */
bool service_load(struct service *s, struct logger *log, const struct conf_files *files, int argc,
                  char **argv, struct buf *message);
void service_deinit(struct service *s);

/* Starts all threads but the first, which is for service_run. False: the log says why. */
bool service_start(struct service *s, const struct service_owner *owner, struct inheritance *inherited);
void service_run(struct service *s);           /* the first thread: until the service has ended */
void service_run_in_thread(struct service *s); /* the same, in a thread of its own */
bool service_is_over(const struct service *s); /* no thread runs any more */
/* Waits for its threads. False: one of them had failed. */
bool service_join(struct service *s);

/* By any thread. */
void service_stop(struct service *s);   /* at once */
void service_retire(struct service *s); /* accepts no more clients, and ends with the last one */
void service_reload(struct service *s); /* its configuration */

unsigned service_listeners(const struct service *s,
                           const struct io_listener **out); /* of PROXY_LISTENERS_MAX */
#define PROXY_LISTENERS_MAX (PROXY_THREADS_MAX * PROXY_BINDS_MAX)

#endif
