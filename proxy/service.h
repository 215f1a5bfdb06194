/* A service is what listens on one port: its options, map and threads. A process has one service, or one
 * for each pool of a nutcracker.yml. Services share no state. */
#ifndef TORC_PROXY_SERVICE_H
#define TORC_PROXY_SERVICE_H

#include "common/io/io_thread.h"
#include "proxy/commands/local/config.h"
#include "proxy/handover.h"
#include "proxy/worker.h"

struct service;

struct service_thread {
    struct io_thread thread;
    struct worker worker;
    struct io_waker flags_changed; /* fired when the service should stop, retire or reload */
    struct service *service;
    unsigned index;
    bool started; /* atomic: its loop can be woken */
    bool failed;
};

/* Callbacks to the process. Any thread of the service may call them. */
struct service_owner {
    void (*listens)(struct service *s); /* all its threads are listening */
    void (*ends)(struct service *s);    /* a thread has failed or was aborted */
    /* The first thread has created its event loop. That of the first service handles signals. */
    void (*has_loop)(struct service *s, struct io *io);
    const char *program; /* borrowed; the path of the executable */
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
    struct proxy_settings *settings; /* as loaded at startup */
    struct service_thread *service_threads;
    struct thread **threads;
    int listening, running, joinable;             /* thread counts; `listening` and `running` are atomic */
    bool retiring, stopping, aborting, reloading; /* atomic */
};

/* Parses "[file] [--option value …]". On failure `message` has the reason. Call service_deinit either way. */
bool service_load(struct service *s, struct logger *log, const struct conf_files *files, int argc,
                  char **argv, struct buf *message);
void service_deinit(struct service *s);

/* Starts all threads but the first, which service_run runs. On failure it logs the reason. */
bool service_start(struct service *s, const struct service_owner *owner, struct inheritance *inherited);
void service_run(struct service *s);           /* runs the first thread until the service ends */
void service_run_in_thread(struct service *s); /* the same, in a new thread */
bool service_is_over(const struct service *s); /* all threads have stopped */
/* Waits for the threads. Returns false if one of them failed. */
bool service_join(struct service *s);

/* These may be called from any thread. */
void service_abort(struct service *s);  /* closes all clients at once */
void service_stop(struct service *s);   /* closes each client after its replies */
void service_retire(struct service *s); /* stops accepting, and ends with the last client */
void service_reload(struct service *s); /* reloads the configuration */

/* Appends its listening sockets to the array, which the caller frees. */
void service_listeners(const struct service *s, const struct io_listener ***all, unsigned *count);

#endif
