/* What the commands' modules of a thread share. */
#ifndef TORC_PROXY_COMMANDS_H
#define TORC_PROXY_COMMANDS_H

#include "common/commands/keys.h"
#include "common/metrics/hot_keys.h"
#include "common/metrics/rate.h"
#include "proxy/clients/client.h"

struct config_context;

struct commands {
    struct thread *thread;
    struct servers *servers;
    struct clients *clients;
    struct key_refs keys; /* room for the keys of one command */
    struct hot_keys hot_keys;
    unsigned until_sample; /* commands until the next one is sampled (heat.h) */
    struct {
        struct rate commands, bytes_in, bytes_out;
    } rates;
    int64_t rates_us, memory_us, files_us; /* when they were looked at */
    size_t memory_startup, memory_peak;    /* of the process; of the first thread, else 0 */
    struct config_context
        *config_ctx; /* config.h; of the first thread, and NULL where nothing can be changed (tests) */
};

/* `desk` is borrowed. */
void commands_init(struct commands *c, struct clients *clients, struct config_context *config_ctx);
void commands_deinit(struct commands *c);
/* From the thread's timer: what is known by looking at it from time to time. */
void commands_tend(struct commands *c, int64_t now_us);

static inline struct commands *commands_of(const struct client *c) {
    return c->clients->above;
}

#endif
