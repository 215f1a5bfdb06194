/* Per-thread state that the command modules share. */
#ifndef TORC_PROXY_COMMANDS_H
#define TORC_PROXY_COMMANDS_H

#include "common/commands/keys.h"
#include "common/metrics/hot_keys.h"
#include "common/metrics/rate.h"
#include "proxy/clients/client.h"

struct config_context;
struct late_write;

struct commands {
    struct thread *thread;
    struct servers *servers;
    struct clients *clients;
    struct key_refs keys;           /* scratch space for the keys of one command */
    struct buf rewritten;           /* room for the command that is being dispatched */
    struct late_write *late_writes; /* see copy_request.c */
    struct repair *repair;          /* borrowed; first thread of a pool only */
    bool has_fenced_clients;        /* see copies_hold */
    struct hot_keys hot_keys;
    unsigned until_sample; /* commands until the next hot-key sample (heat.h) */
    struct {
        struct rate commands, bytes_in, bytes_out;
    } rates;
    struct {
        unsigned running;   /* requests that are asking the shards */
        struct link queued; /* requests that wait for one of those to end */
        bool is_starting;
    } info;                                /* see stats/info.c */
    int64_t rates_us, memory_us, files_us; /* when each was last sampled or checked */
    size_t memory_startup, memory_peak;    /* of the process; 0 except on the first thread */
    struct config_context
        *config_ctx; /* see config.h; NULL on other threads, and in tests with fixed options */
};

/* `config_ctx` is borrowed. */
void commands_init(struct commands *c, struct clients *clients, struct config_context *config_ctx);
void commands_deinit(struct commands *c);
/* Called from the thread's timer to sample rates and memory. */
void commands_tend(struct commands *c, int64_t now_us);

static inline struct commands *commands_of(const struct client *c) {
    return c->clients->above;
}

#endif
