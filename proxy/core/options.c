/* redis.conf's syntax and, where an option means the same, its name. */
#include "proxy/core/options.h"
#include "common/base/log.h"
#include "common/base/mem.h"
#include "common/base/split.h"
#include "common/conf/common_options.h"
#include "common/kernels/glob.h"
#include "proxy/topology/map_lines.h"
#include <stdio.h>
#include <sys/resource.h>

#define DESCRIPTORS_SPARE 256 /* servers, listeners, logs */
#define DESCRIPTORS_USED  64  /* of these before any server has a second connection */

static bool take_shard(void *owner, const struct slice *words, int count, struct conf_error *err) {
    return map_lines_take(((struct proxy_options *)owner)->map, "shard", words, count, err);
}
static bool take_replica(void *owner, const struct slice *words, int count, struct conf_error *err) {
    return map_lines_take(((struct proxy_options *)owner)->map, "replica", words, count, err);
}
static bool take_node(void *owner, const struct slice *words, int count, struct conf_error *err) {
    return map_lines_take(((struct proxy_options *)owner)->map, "pool", words, count, err);
}

static bool take_pin(void *owner, const struct slice *words, int count, struct conf_error *err) {
    return map_lines_take(((struct proxy_options *)owner)->map, "pin", words, count, err);
}

static bool tag_ok(void *owner, const void *value, struct conf_error *err) {
    const char *tag = *(char *const *)value;
    return tag == NULL || strlen(tag) == 0 || strlen(tag) == 2 ||
           conf_fail(err, "a hash tag is two characters, such as {}, or none");
}

bool proxy_options_next_sentinel(const char **rest, char at[TOPOLOGY_TEXT_MAX + 1]) {
    const char *from = *rest;
    if (from == NULL || *from == '\0') return false;
    size_t len = strcspn(from, ",");
    *rest = from + len + (from[len] == ',');
    snprintf(at, TOPOLOGY_TEXT_MAX + 1, "%.*s", (int)(len < TOPOLOGY_TEXT_MAX ? len : TOPOLOGY_TEXT_MAX),
             from);
    return true;
}

static bool sentinels_ok(void *owner, const void *value, struct conf_error *err) {
    const char *rest = *(char *const *)value;
    char at[TOPOLOGY_TEXT_MAX + 1], host[TOPOLOGY_TEXT_MAX + 1];
    uint16_t port;
    while (proxy_options_next_sentinel(&rest, at))
        if (!topology_split_address(slice_of(at), host, &port))
            return conf_fail(err, "'%s' is not host:port; several are divided by commas", at);
    return true;
}

/* Who blocks has a connection to a server as well, and in a queue of jobs all do, but for a few. */
int64_t proxy_options_clients(int64_t wanted) {
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit)) return wanted;
    rlim_t had = limit.rlim_cur;
    limit.rlim_cur = limit.rlim_max; /* the connections to servers have no bound that is known now */
    if (setrlimit(RLIMIT_NOFILE, &limit)) limit.rlim_cur = had;
    int64_t able = (int64_t)(limit.rlim_cur < INT64_MAX ? limit.rlim_cur : INT64_MAX);
    if (able + able / 64 >= wanted * 2 && able >= wanted + DESCRIPTORS_SPARE) return wanted;
    int64_t blocking = (able - DESCRIPTORS_USED) / 2, most = able - DESCRIPTORS_SPARE;
    if (blocking < most) most = blocking;
    return most > 0 ? most : 1;
}

static bool clients_ok(void *owner, struct conf_error *err) {
    const struct proxy_options *o = owner;
    int64_t able = proxy_options_clients(o->maxclients);
    return able == o->maxclients ||
           conf_fail(
               err,
               "The operating system is not able to handle the specified number of clients, try with %lld",
               (long long)able);
}

/* A ring that got too large is no ring. */
static bool ring_ok(void *owner, struct conf_error *err) {
    return proxy_options_check(owner, err);
}

static const struct conf_choice distributions[] = {{"ring", RING_XXHASH}, {"ketama", RING_KETAMA}, {NULL, 0}};
_Static_assert(KEY_HASH_XXH3 == 0 && KEY_HASH_COUNT == 12, "hashes are in their order");
static const struct conf_choice hashes[] = {{"xxh3", KEY_HASH_XXH3},
                                            {"md5", KEY_HASH_MD5},
                                            {"fnv1a_64", KEY_HASH_FNV1A_64},
                                            {"fnv1_64", KEY_HASH_FNV1_64},
                                            {"fnv1a_32", KEY_HASH_FNV1A_32},
                                            {"fnv1_32", KEY_HASH_FNV1_32},
                                            {"crc16", KEY_HASH_CRC16},
                                            {"crc32", KEY_HASH_CRC32},
                                            {"crc32a", KEY_HASH_CRC32A},
                                            {"murmur", KEY_HASH_MURMUR},
                                            {"jenkins", KEY_HASH_JENKINS},
                                            {"one_at_a_time", KEY_HASH_ONE_AT_A_TIME},
                                            {NULL, 0}};

static const struct conf_choice read_policies[] = {{"primary", READ_PRIMARY},
                                                   {"replicas-first", READ_REPLICAS_FIRST},
                                                   {"round-robin", READ_ROUND_ROBIN},
                                                   {"weighted", READ_WEIGHTED},
                                                   {"least-outstanding", READ_LEAST_OUTSTANDING},
                                                   {"client-address", READ_CLIENT_ADDRESS},
                                                   {"nearest", READ_NEAREST},
                                                   {"fresh", READ_FRESH},
                                                   {NULL, 0}};

static const struct conf_choice fresh_scopes[] = {
    {"client", FRESH_SCOPE_CLIENT}, {"proxy", FRESH_SCOPE_PROXY}, {NULL, 0}};

/* The lag is measured from a timer of 50 ms, so no replica could be proved to be within a lower limit. */
static bool max_lag_ok(void *owner, const void *value, struct conf_error *err) {
    int ms = *(const int *)value;
    return ms == 0 || ms >= 200 || conf_fail(err, "the limit is at least 200 milliseconds, or 0 for none");
}

static const struct conf_choice default_users[] = {
    {"proxy", DEFAULT_USER_PROXY}, {"servers", DEFAULT_USER_SERVERS}, {NULL, 0}};

/* As long as nobody changed it, the map is written as the user did. */
static bool rewrite(const struct proxy_options *o, const char *name, const char *before, struct buf *out) {
    if (o->map_was_set) map_lines_print(o->map, name, before, "\n", out);
    return o->map_was_set;
}
static bool rewrite_shards(void *owner, struct buf *out) {
    return rewrite(owner, "shard", "shard ", out);
}
static bool rewrite_pins(void *owner, struct buf *out) {
    return rewrite(owner, "pin", "pin ", out);
}
static bool rewrite_pool(void *owner, struct buf *out) {
    return rewrite(owner, "pool", "pool ", out);
}
static bool rewrite_replicas(void *owner, struct buf *out) {
    return rewrite(owner, "replica", "replica ", out);
}

bool proxy_options_encrypt(struct proxy_options *o, struct conf_error *err) {
    if (o->tls_port && tls_to_accept(&o->tls, err) == NULL) return false;
    return !(o->server_tls || o->sentinel_tls) || tls_to_connect(&o->tls, err);
}

static bool encrypts(void *owner, struct conf_error *err) {
    return proxy_options_encrypt(owner, err);
}

#define FIELD     struct proxy_options
#define IMMUTABLE .flags = CONF_IMMUTABLE

/* --- wait-for-keys --- */

/* Celery puts a priority behind its queue's name. Its other names may have the prefix of an application. */
#define QUEUE_PATTERNS                                                                                       \
    "celery celery?[0-9] celery??[0-9] *celery-task-meta-* *celery-taskset-meta-* *.celery.pidbox* "         \
    "*.celeryev/* "                                                                                          \
    "celeryev.* *unacked *unacked_index *unacked_mutex *_kombu.binding.* rq:* bull:* arq:* socket.io*"

static char *copy_text(const char *text) {
    return text ? mem_strndup(text, strlen(text)) : NULL;
}

static bool parse_patterns(void *value, const struct slice *words, int count, bool in_file, bool first,
                           struct conf_error *err) {
    char **patterns = value;
    struct buf all = {0};
    if (in_file && !first && *patterns && words[0].len) buf_append_str(&all, *patterns);
    for (struct slice rest = words[0]; rest.len;) {
        struct slice pattern = slice_take_until(&rest, ' ');
        if (all.len && pattern.len) buf_append_char(&all, ' ');
        buf_append_slice(&all, slice_eq(pattern, SLICE("defaults")) ? SLICE(QUEUE_PATTERNS) : pattern);
    }
    mem_free(*patterns);
    *patterns = all.len ? mem_strdup(buf_cstr(&all)) : NULL;
    buf_deinit(&all);
    return true;
}

static void print_patterns(const void *value, struct buf *out) {
    const char *patterns = *(char *const *)value;
    if (patterns) buf_append_str(out, patterns);
}

static void copy_patterns(void *to, const void *from) {
    *(char **)to = copy_text(*(char *const *)from);
}

static void release_patterns(void *value) {
    mem_free(*(char **)value);
}

static unsigned triple_at(const char *at) {
    return (((uint8_t)at[0] * 37u + (uint8_t)at[1]) * 37 + (uint8_t)at[2]) % 4096;
}

static void note_triples(struct proxy_options *o) {
    for (const char *at = o->wait_for_keys; at && *at; at += strcspn(at, " ")) {
        at += strspn(at, " ");
        at += strspn(at, "*");
        if (strcspn(at, " *?[\\") >= 3)
            o->wait_for_triples[triple_at(at) / 64] |= 1ull << triple_at(at) % 64;
        else
            memset(o->wait_for_triples, 0xff, sizeof(o->wait_for_triples));
    }
}

/* Scripts and the commands of queues call this, and matching the default patterns takes thousands of
 * instructions. So wait_for_triples rules out most names first. */
bool proxy_settings_await(const struct proxy_options *o, struct slice name) {
    bool may_match = name.len < 3;
    for (size_t i = 0; i + 3 <= name.len && !may_match; i++)
        may_match = o->wait_for_triples[triple_at(name.ptr + i) / 64] >> triple_at(name.ptr + i) % 64 & 1;
    for (struct slice rest = slice_of(may_match && o->wait_for_keys ? o->wait_for_keys : ""); rest.len;) {
        struct slice pattern = slice_take_until(&rest, ' ');
        if (glob_match(pattern.ptr, pattern.len, name.ptr, name.len, false)) return true;
    }
    return false;
}

static const struct conf_custom patterns_type = {.size = sizeof(char *),
                                                 .adds_up = true,
                                                 .parse = parse_patterns,
                                                 .print = print_patterns,
                                                 .copy = copy_patterns,
                                                 .release = release_patterns};

static const struct conf_option table[] = {
    CONF_OPT_INT("port", FIELD, port, 0, 65535, "6379", IMMUTABLE),
    CONF_OPT_INT("tls-port", FIELD, tls_port, 0, 65535, "0", IMMUTABLE),
    CONF_OPT_WORDS("bind", FIELD, bind, "* -::*", .flags = CONF_IMMUTABLE | CONF_MULTI_ARG),
    CONF_OPT_STRING("unixsocket", FIELD, unixsocket, NULL, IMMUTABLE),
    CONF_OPT_OCTAL("unixsocketperm", FIELD, unixsocketperm, 0777, "0", IMMUTABLE),
    CONF_OPT_INT("threads", FIELD, threads, 1, PROXY_THREADS_MAX, "1", IMMUTABLE),
    CONF_OPT_INT("tcp-backlog", FIELD, tcp_backlog, 0, 65535, "511", IMMUTABLE),
    CONF_OPT_INT("tcp-keepalive", FIELD, tcp_keepalive_s, 0, 86400, "300", IMMUTABLE),
    CONF_OPT_INT("timeout", FIELD, timeout_s, 0, 86400 * 365, "0"),
    CONF_OPT_INT("databases", FIELD, databases, 1, 1 << 20, "16", IMMUTABLE),
    CONF_OPT_INT("request-timeout", FIELD, set_timeout_ms, 0, 86400000, "0"),
    CONF_OPT_CUSTOM("wait-for-keys", FIELD, wait_for_keys, &patterns_type, QUEUE_PATTERNS),
    MONITORING_OPTIONS(FIELD, monitoring, IMMUTABLE),
    CONF_OPT_BOOL("metrics-key-names", FIELD, metrics_key_names, "no", IMMUTABLE),
    CONF_OPT_STRING("site", FIELD, site, NULL, .validate = conf_is_site),
    CONF_OPT_ENUM("read-policy", FIELD, read_policy, read_policies, "primary"),
    CONF_OPT_ENUM("fresh-reads-scope", FIELD, fresh_reads_scope, fresh_scopes, "client"),
    CONF_OPT_INT("read-max-lag", FIELD, read_max_lag_ms, 0, 86400000, "0", .validate = max_lag_ok),
    CONF_OPT_BOOL("atomic-multikey", FIELD, atomic_multikey, "no"),
    CONF_OPT_BOOL("strict-order", FIELD, strict_order, "no"),
    CONF_OPT_BOOL("spread-publish", FIELD, spread_publish, "no", IMMUTABLE),
    CONF_OPT_BOOL("require-script-checks", FIELD, require_script_checks, "no", IMMUTABLE),
    CONF_OPT_BOOL("hot-key-cache", FIELD, hot_key_cache, "no"),
    CONF_OPT_MEMORY("hot-key-cache-size", FIELD, hot_key_cache_size, 1 << 20, 1 << 30, "32mb"),
    CONF_OPT_INT("hot-key-max-age", FIELD, hot_key_max_age_ms, 1, 3600000, "1000"),
    CONF_OPT_INT("hot-key-min-reads", FIELD, hot_key_min_reads, 1, 100000000, "100"),
    CONF_OPT_STRING("regional-keys", FIELD, regional_keys, NULL, .apply = ring_ok),
    CONF_OPT_INT("regional-interval", FIELD, regional_interval_ms, 50, 3600000, "100"),
    CONF_OPT_INT("regional-max-age", FIELD, regional_max_age_ms, 100, 86400000, "10000"),
    CONF_OPT_INT("regional-offline-after", FIELD, regional_offline_after_ms, 0, 86400000, "3000"),
    CONF_OPT_MEMORY("regional-memory", FIELD, regional_memory, 1 << 16, 1 << 30, "64mb"),
    CONF_OPT_INT("health-check-interval", FIELD, health_interval_ms, 0, 3600000, "1000"),
    CONF_OPT_INT("health-check-timeout", FIELD, health_timeout_ms, 1, 3600000, "1000"),
    CONF_OPT_INT("health-check-failures", FIELD, health_failures, 1, 1000, "3"),
    CONF_OPT_INT("health-check-successes", FIELD, health_successes, 1, 1000, "2"),
    CONF_OPT_INT64("maxclients", FIELD, maxclients, 1, INT32_MAX, "10000", .apply = clients_ok),
    CONF_OPT_MEMORY("client-query-buffer-limit", FIELD, query_limit, 1 << 20, INT64_MAX, "1gb"),
    CONF_OPT_MEMORY("proto-max-bulk-len", FIELD, bulk_len_max, 1 << 20, INT64_MAX, "512mb"),
    CONF_OPT_MEMORY("proxy-working-memory", FIELD, working_memory, 1 << 20, INT64_MAX, "256mb"),
    CONF_OPT_CUSTOM("client-output-buffer-limit", FIELD, output_limits, &conf_output_limits_type,
                    "normal 0 0 0 slave 256mb 64mb 60 pubsub 32mb 8mb 60", .flags = CONF_MULTI_ARG),
    CONF_OPT_BOOL("protected-mode", FIELD, protected_mode, "yes"),
    CONF_OPT_STRING("requirepass", FIELD, requirepass, NULL, .flags = CONF_SENSITIVE),
    CONF_OPT_STRING("requirepass-next", FIELD, requirepass_next, NULL, .flags = CONF_SENSITIVE),
    CONF_OPT_ENUM("default-user", FIELD, default_user, default_users, "proxy", IMMUTABLE),
    CONF_OPT_STRING("server-user", FIELD, server_user, NULL),
    CONF_OPT_STRING("server-password", FIELD, server_password, NULL, .flags = CONF_SENSITIVE),
    CONF_OPT_BOOL("server-tls", FIELD, server_tls, "no", .apply = encrypts),
    CONF_OPT_BOOL("sentinel-tls", FIELD, sentinel_tls, "no", .apply = encrypts),
    CONF_OPT_STRING("sentinels", FIELD, sentinels, NULL, .validate = sentinels_ok),
    CONF_OPT_STRING("sentinels-map", FIELD, sentinels_map, "torc-proxy.map",
                    .flags = CONF_IMMUTABLE | CONF_KEEP_EMPTY),
    CONF_OPT_STRING("sentinels-options", FIELD, sentinels_options, NULL, IMMUTABLE),
    CONF_OPT_STRING("sentinel-user", FIELD, sentinel_user, NULL),
    CONF_OPT_STRING("sentinel-password", FIELD, sentinel_password, NULL, .flags = CONF_SENSITIVE),
    CONF_OPT_BOOL("shared-memory", FIELD, shared_memory, "yes", IMMUTABLE),
    CONF_OPT_ENUM("io-engine", FIELD, io_engine, conf_io_engines, "auto", IMMUTABLE),
    CONF_OPT_REDIS_VERSION(FIELD, redis_version),
    CONF_OPT_ENUM("loglevel", FIELD, loglevel, conf_log_levels, "notice"),
    CONF_OPT_ENUM("log-format", FIELD, log_style.format, conf_log_formats, "legacy"),
    CONF_OPT_ENUM("log-timestamp-format", FIELD, log_style.timestamp, conf_log_timestamps, "legacy"),
    SUPERVISOR_OPTIONS(FIELD, supervisor, "auto"),
    CONF_OPT_STRING("logfile", FIELD, logfile, "", .flags = CONF_IMMUTABLE | CONF_KEEP_EMPTY),
    CONF_OPT_ENUM("pool-distribution", FIELD, pool_distribution, distributions, "ring", .apply = ring_ok),
    CONF_OPT_ENUM("pool-hash", FIELD, pool_hash, hashes, "xxh3"),
    CONF_OPT_STRING("pool-hash-tag", FIELD, pool_hash_tag, "{}", .flags = CONF_KEEP_EMPTY,
                    .validate = tag_ok),
    CONF_OPT_INT("pool-points", FIELD, pool_points, 1, 10000, "160", .apply = ring_ok),
    CONF_OPT_INT("pool-copies", FIELD, pool_copies, 1, RING_COPIES_MAX, "1", .apply = ring_ok),
    CONF_OPT_INT("pool-write-quorum", FIELD, pool_write_quorum, 1, RING_COPIES_MAX, "1", .apply = ring_ok),
    CONF_OPT_INT("pool-read-quorum", FIELD, pool_read_quorum, 1, RING_COPIES_MAX, "1", .apply = ring_ok),
    CONF_OPT_MEMORY("pool-hints-size", FIELD, pool_hints_size, 1 << 10, 1 << 30, "16mb"),
    CONF_OPT_BOOL("pool-auto-eject", FIELD, pool_auto_eject, "yes"),
    CONF_OPT_INT("pool-failure-limit", FIELD, pool_failure_limit, 1, 1000000, "2"),
    CONF_OPT_INT("pool-retry-timeout", FIELD, pool_retry_ms, 0, 86400000, "30000"),
    CONF_OPT_LINE("shard", 2, 3, take_shard, .line_rewrite = rewrite_shards),
    CONF_OPT_LINE("pool", 2, 3, take_node, .line_rewrite = rewrite_pool),
    CONF_OPT_LINE("replica", 2, 3, take_replica, .line_rewrite = rewrite_replicas),
    CONF_OPT_LINE("pin", 1, 1, take_pin, .line_rewrite = rewrite_pins),
};

void proxy_options_register(struct proxy_options *o, struct conf *conf) {
    o->map = topology_create();
    conf_register(conf, table, CONF_COUNT(table), o, o);
    tls_register_options(&o->tls, conf, NULL);
}

void proxy_options_deinit(struct proxy_options *o) {
    const struct topology *map = o->map;
    topology_return(&map);
    o->map = NULL;
    tls_deinit(&o->tls);
}

void proxy_options_apply_log(const struct proxy_options *o, struct logger *log) {
    log->level = (enum log_level)o->loglevel;
    log->style = o->log_style;
}

struct ring_shape proxy_options_shape(const struct proxy_options *o) {
    bool tagged = o->pool_hash_tag && strlen(o->pool_hash_tag) == 2;
    return (struct ring_shape){.placement = o->pool_distribution,
                               .hash = o->pool_hash,
                               .points = (unsigned)o->pool_points,
                               .copies = (unsigned)o->pool_copies,
                               .opens = tagged ? o->pool_hash_tag[0] : '\0',
                               .closes = tagged ? o->pool_hash_tag[1] : '\0'};
}

const char *proxy_options_hash_name(const struct proxy_options *o) {
    return hashes[o->pool_hash].name;
}

bool proxy_options_check(const struct proxy_options *o, struct conf_error *err) {
    struct ring_shape shape = proxy_options_shape(o);
    struct ring_node nodes[RING_NODES_MAX];
    const struct topology *map = o->map;
    if (o->port == 0 && o->tls_port == 0 && o->unixsocket == NULL)
        return conf_fail(err, "there is no port for clients: set port or tls-port, or a unixsocket");
    int quorum = o->pool_write_quorum > o->pool_read_quorum ? o->pool_write_quorum : o->pool_read_quorum;
    if (quorum > 1 && (!map->is_pool || quorum > o->pool_copies || (unsigned)quorum > topology_shards(map)))
        return conf_fail(err, "a quorum of %d needs a pool with at least that many servers and pool-copies",
                         quorum);
    if (o->regional_keys && map->is_pool) return conf_fail(err, "a hashing pool has no regional-keys");
    if (map->pins.count && map->is_pool)
        return conf_fail(err, "a hashing pool has no pins; use its hash tag");
    if (map->pins.count && map->shard_count == 0 && o->sentinels)
        return conf_fail(err,
                         "the pins come from the sentinels: remove the option pin, and run 'torc-ctl pin'");
    if (map->shard_count == 0 && o->sentinels) return true; /* they tell all */
    if (map->shard_count == 0)
        return conf_fail(err, "there is no shard; name one: shard one 127.0.0.1:7001 0-16383; or "
                              "the sentinels that know them: sentinels 127.0.0.1:26379");
    if (topology_has_groups(map) && o->sentinels == NULL)
        return conf_fail(
            err,
            "a shard at @name is where Sentinel says: name some: sentinels 127.0.0.1:26379,127.0.0.1:26380");
    if (!map->is_pool) return true;
    for (unsigned i = 0; i < map->shard_count; i++)
        nodes[i] = (struct ring_node){map->shards[i].name, map->shards[i].primary.weight};
    uint64_t points = ring_points(&shape, nodes, map->shard_count);
    if (points == 0) return conf_fail(err, "no server of the pool has a weight");
    return points <= RING_POINTS_MAX ||
           conf_fail(err, "the pool's ring would have %llu points: lower pool-points or the weights",
                     (unsigned long long)points);
}

bool proxy_option_known(struct slice name) {
    if (map_lines_known(name)) return true;
    for (size_t i = 0; proxy_option_at(i); i++) {
        const struct conf_option *option = proxy_option_at(i);
        if (option->kind != CONF_LINE && (slice_is(name, option->name) || conf_is_twin(option, name)))
            return true;
    }
    return false;
}

const struct conf_option *proxy_option_at(size_t i) {
    return i < CONF_COUNT(table) ? &table[i] : tls_option_at(i - CONF_COUNT(table));
}

/* --- settings --- */

#define WAIT_DEFAULT_MS 5000

/* Strings of options that cannot be set stay where they are; those that can are copied. */
struct proxy_settings *proxy_settings_take(const struct proxy_options *o) {
    struct proxy_settings *s = mem_zalloc(sizeof(*s));
    s->holders = 1;
    s->o = *o;
    s->o.request_timeout_ms = o->set_timeout_ms ? o->set_timeout_ms : WAIT_DEFAULT_MS;
    s->o.requirepass = copy_text(o->requirepass);
    s->o.requirepass_next = copy_text(o->requirepass_next);
    s->o.server_user = copy_text(o->server_user);
    s->o.server_password = copy_text(o->server_password);
    s->o.pool_hash_tag = copy_text(o->pool_hash_tag);
    s->o.wait_for_keys = copy_text(o->wait_for_keys);
    note_triples(&s->o);
    s->o.regional_keys = copy_text(o->regional_keys);
    s->o.site = copy_text(o->site);
    s->o.sentinels = copy_text(o->sentinels);
    s->o.sentinel_user = copy_text(o->sentinel_user);
    s->o.sentinel_password = copy_text(o->sentinel_password);
    s->o.map = (struct topology *)(uintptr_t)topology_hold(o->map);
    io_tls_context_hold(o->tls.context);
    return s;
}

struct proxy_settings *proxy_settings_hold(struct proxy_settings *s) {
    __atomic_add_fetch(&s->holders, 1, __ATOMIC_RELAXED);
    return s;
}

void proxy_settings_return(struct proxy_settings **settings) {
    struct proxy_settings *s = *settings;
    *settings = NULL;
    if (s == NULL || __atomic_sub_fetch(&s->holders, 1, __ATOMIC_ACQ_REL)) return;
    mem_free(s->o.requirepass);
    mem_free(s->o.requirepass_next);
    mem_free(s->o.server_user);
    mem_free(s->o.server_password);
    mem_free(s->o.pool_hash_tag);
    mem_free(s->o.wait_for_keys);
    mem_free(s->o.regional_keys);
    mem_free(s->o.site);
    mem_free(s->o.sentinels);
    mem_free(s->o.sentinel_user);
    mem_free(s->o.sentinel_password);
    const struct topology *map = s->o.map;
    topology_return(&map);
    io_tls_context_release(s->o.tls.context);
    mem_free_sized(s, sizeof(*s));
}
