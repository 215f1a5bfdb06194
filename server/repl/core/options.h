/* The replication options. options.c maps them to their names in redis.conf. */
#ifndef TORC_REPL_OPTIONS_H
#define TORC_REPL_OPTIONS_H

#include "common/conf/conf_types.h"

enum repl_load_mode { REPL_LOAD_DISABLED, REPL_LOAD_ON_EMPTY, REPL_LOAD_SWAPDB, REPL_LOAD_FLUSH };
enum repl_error_behavior { REPL_ERRORS_IGNORE, REPL_ERRORS_PANIC, REPL_ERRORS_PANIC_ON_REPLICAS };

struct repl_conf {
    /* Set at boot; called when CONFIG SET changes an option that has side effects. */
    void (*changed)(void *owner);
    void *owner;
    struct conf_primary primary; /* replicaof */
    char *auth_user, *source_address;
    struct conf_secret auth_password;
    char *site; /* NULL: none */
    char *announce_host;
    int announce_port;
    bool announced;
    int priority;
    bool read_only, serves_stale, ignores_maxmemory, empties_with_primary;
    bool encrypted;          /* tls-replication */
    struct tls_options *tls; /* borrowed; NULL until replication has started */
    bool diskless;
    int sync_delay_s, sync_replicas_max, load_mode;
    bool redis_replicas_have_modules;
    int ping_period_s, timeout_s;
    uint64_t backlog_size, site_backlog_size;
    uint64_t sync_buffer_max; /* bytes of the stream that a replica buffers during a full sync; 0: no limit */
    int64_t backlog_ttl_s;
    int64_t catch_up_keys_min; /* 0: no catch-ups */
    int min_to_write, max_lag_s;
    int error_behavior;
    int discarded_files_max;
    int shutdown_timeout_s; /* how long a shutdown waits for lagging replicas */
};

/* Whether a server with so many keys takes part in a catch-up. */
static inline bool repl_allows_catch_up(const struct repl_conf *options, size_t keys) {
    return options->catch_up_keys_min && keys >= (uint64_t)options->catch_up_keys_min;
}

static inline bool repl_has_site(const struct repl_conf *options) {
    return options->site && options->site[0];
}

/* How much of the stream is kept. Between sites, even a reconnect takes many round trips' worth of writes. */
static inline uint64_t repl_backlog_kept(const struct repl_conf *options) {
    bool keeps_more = repl_has_site(options) && options->site_backlog_size > options->backlog_size;
    return keeps_more ? options->site_backlog_size : options->backlog_size;
}

struct conf;
/* Call before the configuration is loaded. `options` is zero-initialised and outlives the conf. */
void repl_options_register(struct repl_conf *options, struct conf *conf);

#endif
