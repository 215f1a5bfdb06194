/* What is left of Redis's options when every module has declared its own: each is known here, with its range,
 * its default and the reason why it does nothing. Values are kept by the conf: CONFIG GET, SET and REWRITE
 * treat them like all others. A module that comes to implement one declares it in a table of its own and
 * removes it here; declared twice is a panic at the start.
 *
 * `dir` is the one with an effect: it names the folder that later modules put their files into. */
#include "server/compat_options.h"
#include "common/base/split.h"
#include "common/conf/conf_types.h"
#include "common/search/option_names.h"
#include <ctype.h>
#include <limits.h>

/* --- reasons ---
 *
 * Each says why it harms nobody that the option does nothing: for the log, and for the page that is made of
 * them (utils/reference). What cannot be said of is refused, see below. */

#define TIMED         "loading yields to clients after a fixed time, not after a number of bytes"
#define ALWAYS        "payloads are always validated"
#define NO_FORK       "nothing forks, so huge pages cost no copies"
#define ONE_SEND      "the writes of one event loop iteration are always sent together"
#define GOES_ON       "a replica keeps replicating, and WAITAOF counts only copies that are on disk"
#define ALWAYS_CLOSED "a replica that sends commands is always disconnected"
#define NO_SYNC_FILES "without persistence, a full sync leaves no file"
#define NO_GOSSIP     "servers do not gossip: the slot map comes from outside (cluster-map, CLUSTER SETMAP)"
#define MAP_FILE      "the slot map is kept where cluster-map says"
#define MAP_NAMES     "clients are told the addresses of the slot map"
#define FAILOVER      "a replica is promoted by the sentinels or by a command, never by itself"
#define SCRIPTS       "it matters only to scripts that use getfenv, setfenv or newproxy, which fail"
#define ONE_THREAD    "one thread serves all clients, and this option would affect only speed"
#define CPU_LISTS     "the operating system places the threads; use taskset to restrict them"
#define NO_MEMCHECK   "crash reports need no memory test; use the machine's own tools for that"
#define NO_WARNINGS   "Torc has none of the warnings that this option suppresses"
#define EXACT         "keys always expire on time"
#define SLICED        "large values are always freed in short slices or in the background"
#define PURGING       "memory always goes back to the system in the background"
#define GROWING       "a growing table is always rehashed a little with each insertion"
#define NO_TICKS      "the server wakes up when work is due, not at a fixed rate"
#define NODE_SIZES    "list-max-listpack-size has taken its place, as in Redis"
#define FOR_TESTS     "it serves tests of Redis's own internals"
#define NO_COLLATE    "SORT with ALPHA orders by bytes, the same on every machine"
#define ARRAY_LAYOUT  "arrays choose their own layout"
#define BATCHES "requests are always parsed, prefetched and accepted in batches, which are bounded by time"
#define NO_SAMPLING  "these statistics are not collected; MEMORY BIGKEYS and MEMORY HOTKEYS need no option"
#define SLOT_STATS   "CLUSTER SLOT-STATS needs no option"
#define MOVES        "the sentinels move slots, and have their own limits"
#define ONE_CHANNEL  "a full sync between Torc servers sends the new writes along with the snapshot anyway"
#define AS_REDIS     "Torc always presents itself as Redis"
#define PLAIN_TCP    "connections use plain TCP, to which Multipath TCP falls back"
#define TLS_WATCHED  "changed certificates are always loaded within seconds"
#define NO_TAIL      "a damaged file stops the start; use aof-load-damaged or torc-check to load it"
#define NO_COPIES    "large values are always sent without a copy"
#define BUILT_IN     "the modules of Redis 8 are built in, and any other module stops the start"
#define PROXY_MERGES "the proxy merges the time series of all shards"
#define NEVER_FORKS  "snapshots and full syncs never fork"
#define SITE_LINKS   "replication is compressed between sites, and only there"
#define NO_THROTTLE  "a slow replica does not slow down writes; use acks to make writes wait for replicas"
#define SHARED_NAMES "hashes share their field names without an option"
#define ONE_PRIORITY "all connections are served in turn"
#define NO_BUS       "there is no cluster bus port; a change of the slot map needs the rights of a client"
#define NO_FIGURES   "INFO has no histograms of streams, and SLOWLOG has no CPU times"
#define JSON_DEPTH   "the depth of JSON documents is always limited"
#define RDMA_OFF     "rdma-port is refused"

/* Who relies on one of these for protection is not served without it: why, and what to do. */
#define NO_MODULES                                                                                           \
    "Redis modules cannot be loaded. Leave it out if nobody needs the module's commands, or its guard"
#define NO_RDMA         "there is no RDMA. Leave it out, and let clients use TCP"
#define NO_RESERVE      "no connections are reserved. Leave it out, and raise maxclients"
#define NO_SCRIPT_LIMIT "cached scripts have no memory limit of their own. Leave it out"
#define NO_TLS_GROUPS   "the groups for the key exchange are those of OpenSSL. Leave it out if they suffice"
#define NO_ROARING      "bitmaps are plain strings, so a sparse one takes its full size. Leave it out"
#define NO_DEEP_PATHS   "JSON.SET does not create missing parents. Leave it out, and create them first"
#define NO_PEER_NAME                                                                                         \
    "the name in a peer's certificate is not compared with this one. Leave it out, and use a CA that signs " \
    "only this deployment's certificates"
#define ONE_CERTIFICATE                                                                                      \
    "a server presents only one certificate. Leave it out, and name that one in tls-cert-file"

/* --- declaring --- */

#define KEPT(n, k, f, d, why, ...)                                                                           \
    {.name = (n), .kind = (k), .flags = CONF_KEPT | (f), .initial = (d), .no_effect = (why), __VA_ARGS__}
#define BOOL(n, f, d, why, ...)          KEPT(n, CONF_BOOL, f, d, why, __VA_ARGS__)
#define INT(n, f, lo, hi, d, why, ...)   KEPT(n, CONF_INT, f, d, why, .min = (lo), .max = (hi), __VA_ARGS__)
#define INT64(n, f, lo, hi, d, why, ...) KEPT(n, CONF_INT64, f, d, why, .min = (lo), .max = (hi), __VA_ARGS__)
#define MEMORY(n, f, lo, hi, d, why, ...)                                                                    \
    KEPT(n, CONF_MEMORY, f, d, why, .min = (lo), .max = (hi), __VA_ARGS__)
#define ENUM(n, f, list, d, why, ...) KEPT(n, CONF_ENUM, f, d, why, .choices = (list), __VA_ARGS__)
#define STRING(n, f, d, why, ...)     KEPT(n, CONF_STRING, f, d, why, __VA_ARGS__)
#define REFUSED(n, k, d, why, ...)                                                                           \
    {.name = (n), .kind = (k), .flags = CONF_KEPT, .initial = (d), .refused = (why), __VA_ARGS__}
#define LINE(n, lo, hi, why)                                                                                 \
    {.name = (n),                                                                                            \
     .kind = CONF_LINE,                                                                                      \
     .args_min = (lo),                                                                                       \
     .args_max = (hi),                                                                                       \
     .line = accept_line,                                                                                    \
     .no_effect = (why)}

static bool accept_line(void *owner, const struct slice *words, int count, struct conf_error *err) {
    return true;
}

/* The arguments of a module are older names of its options. Returns NULL for an unknown one. */
static const char *option_of_argument(struct slice file, struct slice argument) {
    static const char *const bloom[][2] = {{"error_rate", "bf-error-rate"},
                                           {"initial_size", "bf-initial-size"},
                                           {"cf_max_expansions", "cf-max-expansions"},
                                           {NULL}};
    static const char *const series[][2] = {{"chunk_size_bytes", "ts-chunk-size-bytes"},
                                            {"chunk_type", "ts-encoding"},
                                            {"compaction_policy", "ts-compaction-policy"},
                                            {"duplicate_policy", "ts-duplicate-policy"},
                                            {"encoding", "ts-encoding"},
                                            {"ignore_max_time_diff", "ts-ignore-max-time-diff"},
                                            {"ignore_max_val_diff", "ts-ignore-max-val-diff"},
                                            {"libmr_protocol", "ts-libmr-protocol"},
                                            {"num_threads", "ts-num-threads"},
                                            {"retention_policy", "ts-retention-policy"},
                                            {NULL}};
    if (slice_is(file, "redisearch.so")) return search_option_named(argument);
    const char *const(*names)[2] = slice_is(file, "redisbloom.so")        ? bloom
                                   : slice_is(file, "redistimeseries.so") ? series
                                                                          : NULL;
    for (; names && (*names)[0]; names++)
        if (slice_is(argument, (*names)[0]) || slice_is(argument, (*names)[1])) return (*names)[1];
    return NULL;
}

static bool load_module(void *owner, const struct slice *words, int count, struct conf_error *err) {
    static const char *const files[] = {
        "redisearch.so",  "rejson.so", "librejson.so", "redisbloom.so", "redistimeseries.so",
        "rediscompat.so", NULL};
    const char *const *known = files;
    struct slice file = words[0];
    for (struct slice path = file; path.len;)
        file = slice_take_until(&path, '/');
    while (*known && !slice_is(file, *known))
        known++;
    if (*known == NULL) return conf_fail(err, NO_MODULES);
    for (int i = 1; i < count; i += 2) {
        const char *name = i + 1 < count ? option_of_argument(file, words[i]) : NULL;
        struct conf *conf = ((struct compat_options *)owner)->conf;
        if (name == NULL || conf_refused(conf, name))
            return conf_fail(err, "This module is built in, but its argument '%.*s' is not supported",
                             slice_shown(words[i]), words[i].ptr);
        if (conf_was_set(conf, name)) continue; /* as in Redis, the option wins, wherever it stands */
        struct buf value = {0};
        buf_append_slice(&value, words[i + 1]);
        bool ok = conf_assign(conf, name, buf_cstr(&value), err);
        buf_deinit(&value);
        if (!ok) return false;
    }
    return true;
}

/* --- words --- */

static const struct conf_choice sanitize_modes[] = {{"no", 0}, {"yes", 1}, {"clients", 2}, {NULL, 0}};
static const struct conf_choice endpoint_types[] = {
    {"ip", 0}, {"hostname", 1}, {"unknown-endpoint", 2}, {NULL, 0}};
static const struct conf_choice no_failover[] = {{"no", 0}, {"yes", 1}, {"if-empty", 2}, {NULL, 0}};
static const struct conf_choice libmr_protocols[] = {{"INTERNAL", 0}, {"GEARS", 1}, {NULL, 0}};
static const struct conf_choice save_behaviors[] = {{"sync", 0}, {"best-effort", 1}, {NULL, 0}};
static const struct conf_choice slot_statistics[] = {{"no", 0},  {"yes", 7}, {"cpu", 1},
                                                     {"net", 2}, {"mem", 4}, {NULL, 0}};

/* --- checks --- */

static bool is_nodename(void *owner, const void *value, struct conf_error *err) {
    const char *name = *(char *const *)value;
    if (name && strlen(name) >= 256) return conf_fail(err, "Node names must be less than 256 characters");
    for (; name && *name; name++)
        if (!isalnum((unsigned char)*name) && !strchr("-._", *name))
            return conf_fail(err, "Announced human node name contained invalid character");
    return true;
}

static void clamp_hz(void *owner, void *value) {
    int *hz = value;
    if (*hz < 1) *hz = 1;
    if (*hz > 500) *hz = 500;
}

/* --- dir --- */

static bool dir_exists(void *owner, const void *value, struct conf_error *err) {
    const struct compat_options *options = owner;
    const char *path = *(char *const *)value;
    struct buf absolute = {0};
    bool ok = options->files->folder(options->files->owner, path ? path : "", &absolute, err);
    buf_deinit(&absolute);
    return ok;
}

static void dir_make_absolute(void *owner, void *value) {
    const struct compat_options *options = owner;
    char **path = value;
    struct buf absolute = {0};
    struct conf_error err;
    if (options->files->folder(options->files->owner, *path, &absolute, &err))
        conf_string_set(path, buf_cstr(&absolute));
    buf_deinit(&absolute);
}

static bool apply_dir(void *owner, struct conf_error *err) {
    const struct compat_options *options = owner;
    return options->dir_changed == NULL || options->dir_changed(options->dir_owner, err);
}

static const struct conf_option with_field[] = {
    CONF_OPT_STRING("dir", struct compat_options, dir, ".", .flags = CONF_PROTECTED | CONF_DENY_LOADING,
                    .validate = dir_exists, .adjust = dir_make_absolute, .apply = apply_dir),
};

/* --- the table, in the order of the manual's groups --- */

#define IMM       CONF_IMMUTABLE
#define ALIAS(a)  .alias = (a)
#define ANYWAY(a) .so_anyway = (a)

static const struct conf_option kept[] = {
    /* network */
    INT("max-new-connections-per-cycle", 0, 1, 1000, "10", BATCHES),
    INT("max-new-tls-connections-per-cycle", 0, 1, 1000, "1", BATCHES),
    INT("lookahead", 0, 1, INT_MAX, "16", BATCHES),
    INT("prefetch-batch-max-size", 0, 0, 128, "16", BATCHES),
    BOOL("mptcp", 0, "no", PLAIN_TCP),
    BOOL("repl-mptcp", 0, "no", PLAIN_TCP),
    REFUSED("rdma-port", CONF_INT, "0", NO_RDMA, .max = 65535),
    KEPT("rdma-bind", CONF_WORDS, CONF_MULTI_ARG, NULL, RDMA_OFF),
    INT("rdma-completion-vector", 0, -1, 1024, "-1", RDMA_OFF),
    MEMORY("rdma-rx-size", 0, 64 << 10, 16 << 20, "1mb", RDMA_OFF),
    INT("tls-auto-reload-interval", 0, 0, INT_MAX, "0", TLS_WATCHED),
    REFUSED("tls-expected-peer-name", CONF_STRING, NULL, NO_PEER_NAME),
    REFUSED("tls-groups", CONF_STRING, NULL, NO_TLS_GROUPS),
    REFUSED("tls-alt-cert-file", CONF_STRING, NULL, ONE_CERTIFICATE),
    REFUSED("tls-alt-key-file", CONF_STRING, NULL, ONE_CERTIFICATE),
    STRING("tls-alt-key-file-pass", CONF_SENSITIVE, NULL, "tls-alt-key-file is refused"),
    REFUSED("maxclients-reserved", CONF_INT, "0", NO_RESERVE, .max = INT_MAX),
    KEPT("priority-subnets", CONF_WORDS, CONF_MULTI_ARG, NULL, ONE_PRIORITY),
    INT("priority-preemptive-poll-interval-us", 0, 0, INT_MAX, "2000", ONE_PRIORITY),

    /* general */
    INT("hotkeys-top-k", 0, 0, 1000, "0", NO_SAMPLING),
    INT("hotkeys-sampling-percentage", 0, 1, 100, "1", NO_SAMPLING),
    INT("hotkeys-window-seconds", 0, 1, 300, "1", NO_SAMPLING),
    BOOL("extended-redis-compatibility", 0, "no", AS_REDIS, ANYWAY("yes")),
    STRING("debug-context", CONF_HIDDEN, NULL, FOR_TESTS),
    BOOL("key-memory-histograms", 0, "no", NO_SAMPLING),
    BOOL("stream-stats", 0, "no", NO_FIGURES),
    BOOL("off-cpu-tracking", 0, "yes", NO_FIGURES, ANYWAY("no")),
    BOOL("crash-memcheck-enabled", 0, "yes", NO_MEMCHECK, ANYWAY("no")),
    BOOL("use-exit-on-panic", CONF_HIDDEN, "no", FOR_TESTS),
    STRING("locale-collate", 0, NULL, NO_COLLATE),
    STRING("ignore-warnings", 0, NULL, NO_WARNINGS),
    BOOL("enable-debug-assert", IMM | CONF_HIDDEN, "no", FOR_TESTS),

    /* snapshots */
    BOOL("forkless-infrastructure-enabled", 0, "no", NEVER_FORKS, ANYWAY("yes")),
    STRING("forkless-policy", 0, "require-fork", NEVER_FORKS, ANYWAY("prefer-forkless")),
    MEMORY("aof-load-corrupt-tail-max-size", 0, 0, INT64_MAX, "0", NO_TAIL),
    ENUM("sanitize-dump-payload", 0, sanitize_modes, "no", ALWAYS, ANYWAY("yes")),
    BOOL("rdb-del-sync-files", 0, "no", NO_SYNC_FILES),
    INT("loading-process-events-interval-bytes", CONF_HIDDEN, 1024, INT_MAX, "2097152", TIMED),

    /* replication */
    STRING("repl-compression", 0, "no", SITE_LINKS, ANYWAY("0")), /* a codec in Valkey, a level in Redis */
    INT("repl-compression-max-latency", 0, 0, INT_MAX, "100", SITE_LINKS),
    BOOL("repl-throttling-enabled", 0, "no", NO_THROTTLE),
    BOOL("repl-rdb-channel", CONF_HIDDEN, "yes", ONE_CHANNEL),
    BOOL("dual-channel-replication-enabled", 0, "no", ONE_CHANNEL),
    BOOL("repl-disable-tcp-nodelay", 0, "no", ONE_SEND),
    BOOL("replica-ignore-disk-write-errors", 0, "no", GOES_ON),
    BOOL("replica-lazy-flush", 0, "no", SLICED, ALIAS("slave-lazy-flush"), ANYWAY("yes")),
    BOOL("close-on-replica-write", CONF_HIDDEN, "yes", ALWAYS_CLOSED),

    /* access */
    {.name = "loadmodule", .kind = CONF_LINE, .args_min = 1, .line = load_module, .no_effect = BUILT_IN},

    /* clients and memory */
    BOOL("lazyexpire-nested-arbitrary-keys", CONF_HIDDEN, "yes", EXACT),
    INT("active-expire-effort", 0, 1, 10, "1", EXACT),

    /* freeing, threads, the machine */
    BOOL("lazyfree-lazy-user-del", 0, "no", SLICED, ANYWAY("yes")),
    BOOL("lazyfree-lazy-user-flush", 0, "no", SLICED, ANYWAY("yes")),
    INT("io-threads", IMM, 1, 128, "1", ONE_THREAD),
    BOOL("io-threads-do-reads", 0, "no", ONE_THREAD),
    BOOL("io-threads-always-active", CONF_HIDDEN, "no", ONE_THREAD),
    INT("min-io-threads-avoid-copy-reply", CONF_HIDDEN, 0, INT_MAX, "7", ONE_THREAD),
    INT("min-string-size-avoid-copy-reply-threaded", CONF_HIDDEN, 0, INT_MAX, "65536", ONE_THREAD),
    INT("min-string-size-avoid-copy-reply", CONF_HIDDEN, 0, INT_MAX, "16384", NO_COPIES),
    BOOL("disable-thp", IMM, "yes", NO_FORK, ANYWAY("no")),
    BOOL("jemalloc-bg-thread", 0, "yes", PURGING),
    STRING("server_cpulist", IMM, NULL, CPU_LISTS),
    STRING("bio_cpulist", IMM, NULL, CPU_LISTS),
    STRING("aof_rewrite_cpulist", IMM, NULL, CPU_LISTS),
    STRING("bgsave_cpulist", IMM, NULL, CPU_LISTS),
    STRING("server-cpulist", 0, NULL, CPU_LISTS),
    STRING("bio-cpulist", 0, NULL, CPU_LISTS),
    STRING("aof-rewrite-cpulist", 0, NULL, CPU_LISTS),
    STRING("bgsave-cpulist", 0, NULL, CPU_LISTS),

    /* scripts */
    REFUSED("maxmemory-scripts", CONF_STRING, "0", NO_SCRIPT_LIMIT),
    BOOL("lua-enable-deprecated-api", IMM | CONF_HIDDEN, "no", SCRIPTS),
    BOOL("lua-enable-insecure-api", CONF_HIDDEN, "no", SCRIPTS),

    /* cluster */
    STRING("cluster-config-file", IMM, "nodes.conf", MAP_FILE),
    INT64("cluster-node-timeout", 0, 0, INT64_MAX, "15000", NO_GOSSIP),
    INT("cluster-ping-interval", CONF_HIDDEN, 0, INT_MAX, "1000", NO_GOSSIP),
    INT("cluster-port", IMM, 0, 65535, "0", NO_GOSSIP),
    BOOL("cluster-bus-port-protected-mode", 0, "no", NO_BUS, ANYWAY("yes")),
    INT("cluster-replica-validity-factor", 0, 0, INT_MAX, "10", FAILOVER,
        ALIAS("cluster-slave-validity-factor")),
    INT("cluster-migration-barrier", 0, 0, INT_MAX, "1", FAILOVER),
    BOOL("cluster-allow-replica-migration", 0, "yes", FAILOVER),
    ENUM("cluster-replica-no-failover", 0, no_failover, "no", FAILOVER, ALIAS("cluster-slave-no-failover")),
    INT64("cluster-replica-priority", 0, 0, INT64_MAX, "0", FAILOVER),
    MEMORY("cluster-link-sendbuf-limit", 0, 0, INT64_MAX, "0", NO_GOSSIP),
    STRING("cluster-announce-human-nodename", 0, NULL, NO_GOSSIP, .validate = is_nodename),
    INT("cluster-message-gossip-perc", CONF_HIDDEN, 0, 100, "10", NO_GOSSIP),
    INT64("cluster-blacklist-ttl", 0, 0, INT64_MAX, "60", NO_GOSSIP),
    ENUM("cluster-config-save-behavior", 0, save_behaviors, "sync", MAP_FILE),
    INT64("cluster-manual-failover-timeout", 0, 1, INT64_MAX, "5000", FAILOVER),
    INT("cluster-compatibility-sample-ratio", 0, 0, 100, "0", NO_SAMPLING),
    KEPT("cluster-slot-stats-enabled", CONF_FLAGS, CONF_MULTI_ARG, "no", SLOT_STATS,
         .choices = slot_statistics),
    MEMORY("cluster-slot-migration-handoff-max-lag-bytes", 0, 0, INT64_MAX, "1mb", MOVES),
    INT64("cluster-slot-migration-write-pause-timeout", 0, 0, INT64_MAX, "10000", MOVES),
    INT64("cluster-slot-migration-log-max-len", 0, 0, INT64_MAX, "1000", MOVES),
    INT64("cluster-slot-migration-sync-buffer-drain-timeout", CONF_HIDDEN, 0, INT64_MAX, "60000", MOVES),
    INT("cluster-slot-migration-max-archived-tasks", CONF_HIDDEN, 0, INT_MAX, "32", MOVES),
    STRING("slot-migration-max-failover-repl-bytes", 0, "0", MOVES),
    ENUM("cluster-preferred-endpoint-type", 0, endpoint_types, "ip", MAP_NAMES),
    INT("cluster-announce-bus-port", 0, 0, 65535, "0", NO_GOSSIP),

    /* encodings */
    INT64("hash-min-template-entries", 0, 0, INT64_MAX, "0", SHARED_NAMES),
    INT64("hash-max-template-entries", 0, 0, INT64_MAX, "0", SHARED_NAMES),
    INT64("hash-rdb-load-min-template-entries", 0, 0, INT64_MAX, "0", SHARED_NAMES),
    INT64("hash-rdb-load-max-template-entries", 0, 0, INT64_MAX, "0", SHARED_NAMES),
    INT64("hash-rdb-load-template-disassembly-threshold", 0, 0, INT64_MAX, "0", SHARED_NAMES),
    REFUSED("bitmap-default-roaring", CONF_BOOL, "no", NO_ROARING),
    REFUSED("json-auto-create-deep-paths", CONF_BOOL, "no", NO_DEEP_PATHS),
    BOOL("json-legacy-rdb-depth-limit", 0, "no", JSON_DEPTH, ANYWAY("yes")),
    INT("array-slice-size", 0, 0, INT_MAX, "4096", ARRAY_LAYOUT),
    INT("array-sparse-kmax", 0, 0, INT_MAX, "10", ARRAY_LAYOUT),
    INT("array-sparse-kmin", 0, 0, INT_MAX, "5", ARRAY_LAYOUT),
    BOOL("vset-force-single-threaded-execution", 0, "no", "vector sets always run on the data thread"),
    INT("ts-num-threads", 0, 1, 16, "3", PROXY_MERGES),
    ENUM("ts-libmr-protocol", 0, libmr_protocols, "INTERNAL", PROXY_MERGES),
    LINE("list-max-ziplist-entries", 1, 1, NODE_SIZES),
    LINE("list-max-ziplist-value", 1, 1, NODE_SIZES),

    /* the clock of the house */
    BOOL("activerehashing", 0, "yes", GROWING),
    INT("hz", 0, 0, INT_MAX, "10", NO_TICKS, .adjust = clamp_hz),
    BOOL("dynamic-hz", 0, "yes", NO_TICKS),
};

void compat_options_register(void *self, struct conf *conf) {
    struct compat_options *options = self;
    options->conf = conf;
    conf_register(conf, with_field, CONF_COUNT(with_field), options, options);
    conf_register(conf, kept, CONF_COUNT(kept), NULL, options);
}

const struct module compat_module = {.options = compat_options_register};
