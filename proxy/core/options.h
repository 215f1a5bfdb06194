/* What proxy.conf says. One struct for the process; threads read it and never write. */
#ifndef TORC_PROXY_OPTIONS_H
#define TORC_PROXY_OPTIONS_H

#include "common/conf/conf.h"
#include "common/conf/conf_types.h"
#include "common/io/io.h"
#include "common/net/tls.h"
#include "common/service/monitoring.h"
#include "common/service/supervisor.h"
#include "proxy/hashing/ring.h"
#include "proxy/topology/topology.h"

#define PROXY_THREADS_MAX 64

/* Who answers reads where a shard has replicas. */
enum read_policy {
    READ_PRIMARY,
    READ_REPLICAS_FIRST,    /* replicas in turn; the primary when there is none */
    READ_ROUND_ROBIN,       /* replicas and primary in turn */
    READ_WEIGHTED,          /* at random, by weight */
    READ_LEAST_OUTSTANDING, /* who has the fewest requests under way */
    READ_CLIENT_ADDRESS,    /* the same one for a client's address, as long as it is fit */
    READ_NEAREST,           /* who answered checks the fastest */
    READ_FRESH,             /* a replica that has all that the client wrote or saw, else the primary */
};

/* Whose earlier writes and reads READ_FRESH respects. */
enum fresh_scope { FRESH_SCOPE_CLIENT, FRESH_SCOPE_PROXY };

/* Whose rules hold for the default user. */
enum default_user { DEFAULT_USER_PROXY, DEFAULT_USER_SERVERS };

struct proxy_options {
    int port, tls_port, threads, tcp_backlog, tcp_keepalive_s, databases, timeout_s;
    int set_timeout_ms;     /* request-timeout; 0: a living server is awaited */
    int request_timeout_ms; /* the same, or the default limit of other waits; proxy_settings_take sets it */
    struct monitoring_options monitoring;
    bool metrics_key_names;
    int read_policy;       /* enum read_policy */
    int fresh_reads_scope; /* enum fresh_scope */
    int read_max_lag_ms;   /* 0: no limit */
    int health_interval_ms, health_timeout_ms, health_failures, health_successes;
    bool hot_key_cache;
    uint64_t hot_key_cache_size; /* of all threads together */
    int hot_key_max_age_ms, hot_key_min_reads;
    char *wait_for_keys; /* patterns, separated by spaces; NULL: none */
    /* Only in settings: for each pattern, a bit for the hash of its first three characters after any
     * stars. */
    uint64_t wait_for_triples[64];
    char *regional_keys; /* patterns, separated by spaces; NULL: none */
    int regional_interval_ms, regional_max_age_ms;
    int regional_offline_after_ms; /* 0: never */
    uint64_t regional_memory;
    struct conf_words bind;
    char *unixsocket; /* NULL: none */
    int unixsocketperm;
    int64_t maxclients;
    uint64_t query_limit;
    uint64_t bulk_len_max;
    uint64_t working_memory; /* of each thread */
    struct conf_output_limits output_limits;
    bool protected_mode;
    bool require_script_checks; /* with several shards, scripts run only on servers that check them */
    bool spread_publish;        /* PUBLISH goes to the slot of its channel, also in a deployment */
    bool atomic_multikey;       /* MGET, MSET, DEL and the like are never split */
    bool strict_order;          /* every command waits for its client's earlier ones for other slots */
    char *requirepass;          /* what clients say; NULL: nothing */
    char *requirepass_next;     /* accepted beside it while the password changes; may be NULL */
    int default_user;           /* enum default_user */
    char *server_user, *server_password; /* what the proxy says to servers */
    struct tls_options tls;              /* of it threads use the context alone, which is held */
    bool server_tls, sentinel_tls;       /* what the proxy says to them is encrypted */
    bool shared_memory;                  /* with servers of this machine */
    char *sentinels;                     /* "host:port,host:port"; NULL: none */
    char *sentinel_user, *sentinel_password;
    char *sentinels_map;     /* file with what they told last; "": none */
    char *sentinels_options; /* commands/local/shared_options.h; NULL: none */
    int io_engine;           /* enum io_engine */
    struct supervisor supervisor;
    int loglevel;
    struct log_style log_style;
    char *redis_version;
    char *site; /* NULL: none */
    char *logfile;
    int pool_distribution, pool_hash; /* enum ring_placement, enum key_hash */
    int pool_points, pool_copies;
    int pool_write_quorum, pool_read_quorum;
    uint64_t pool_hints_size; /* for each server */
    char *pool_hash_tag;      /* two characters, or none */
    bool pool_auto_eject;
    int pool_failure_limit, pool_retry_ms;
    struct topology *map; /* refcounted; as configured */
    bool map_was_set;     /* by CONFIG SET, since it was loaded */
};

/* What the threads see of the options. It is never changed: when an option is, each thread takes the next one
 * in its place, and the last that lets go of it frees it. */
struct proxy_settings {
    unsigned holders; /* atomic */
    struct proxy_options o;
};
/* A copy of `o` as it is now, held once. */
struct proxy_settings *proxy_settings_take(const struct proxy_options *o);
struct proxy_settings *proxy_settings_hold(struct proxy_settings *s); /* returns `s` */
void proxy_settings_return(struct proxy_settings **s);

void proxy_options_apply_log(const struct proxy_options *o, struct logger *log); /* level and format */

/* How the pool's servers lie on their ring. */
struct ring_shape proxy_options_shape(const struct proxy_options *o);
const char *proxy_options_hash_name(const struct proxy_options *o);
/* Takes one address off `rest`, the value of `sentinels`. False: there is none left. */
bool proxy_options_next_sentinel(const char **rest, char at[TOPOLOGY_TEXT_MAX + 1]);
/* As many clients as the process can have descriptors for, at most `wanted`. Raises the limit of descriptors.
 */
int64_t proxy_options_clients(int64_t wanted);
/* There are servers, and their ring can be made. */
bool proxy_options_check(const struct proxy_options *o, struct conf_error *err);
/* Certificates are there, if anything needs them. */
bool proxy_options_encrypt(struct proxy_options *o, struct conf_error *err);

/* The proxy has an option of this name, which CONFIG GET and SET know. */
bool proxy_option_known(struct slice name);
const struct conf_option *proxy_option_at(size_t i); /* one after the other; NULL: there are no more */

void proxy_options_register(struct proxy_options *o, struct conf *conf);
void proxy_options_deinit(struct proxy_options *o); /* map and certificates; strings are the conf's */

/* Whether the key or channel `name` matches wait-for-keys. `o` must belong to settings. */
bool proxy_settings_await(const struct proxy_options *o, struct slice name);

#endif
