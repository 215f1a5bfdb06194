/* See options.h. Redis 8's other search options are accepted if they only tune its internals. Those that
 * would change answers are accepted only with their defaults. */
#include "server/search/options.h"
#include "commands/command_ids.h"
#include "common/kernels/glob.h"
#include "common/search/option_names.h"

#define NUMBER(name, member, min, max, initial)                                                              \
    CONF_OPT_INT64(name, struct search_options, member, min, max, initial)
#define KEPT(n, value, ...)                                                                                  \
    {.name = n, .kind = CONF_STRING, .flags = CONF_KEPT | CONF_HIDDEN, .initial = (value), __VA_ARGS__}
#define TUNING(name, value)                                                                                  \
    KEPT(name, value,                                                                                        \
         .no_effect = "it tunes internals of RediSearch; Torc's search has no threads and no collector")
#define FIXED(name, value)                                                                                   \
    KEPT(name, value, .refused = "search always behaves as with Redis's default. Leave it out")

static const struct conf_choice timeout_policies[] = {{"fail", SEARCH_TIMEOUT_FAILS},
                                                      {"return", SEARCH_TIMEOUT_RETURNS},
                                                      {"return-strict", SEARCH_TIMEOUT_RETURNS_STRICTLY},
                                                      {NULL, 0}};

static const struct conf_option table[] = {
    NUMBER("search-timeout", timeout_ms, 0, INT32_MAX, "5000"),
    NUMBER("search-default-dialect", default_dialect, 1, 4, "1"),
    NUMBER("search-max-search-results", search_results_max, -1, INT64_MAX, "1000000"),
    NUMBER("search-max-aggregate-results", aggregate_results_max, -1, INT64_MAX, "2147483648"),
    NUMBER("search-min-prefix", prefix_length_min, 1, INT32_MAX, "2"),
    NUMBER("search-max-prefix-expansions", expansions_max, 1, INT64_MAX, "20000"),
    NUMBER("search-cursor-max-idle", cursor_idle_ms_max, 1, INT32_MAX, "300000"),
    NUMBER("search-index-cursor-limit", cursors_max, 0, INT32_MAX, "128"),
    CONF_OPT_MEMORY("search-max-query-memory", struct search_options, query_bytes_max, 1024, INT64_MAX,
                    "256mb"),
    CONF_OPT_ENUM("search-on-timeout", struct search_options, on_timeout, timeout_policies, "fail"),

    KEPT("search-on-oom", "fail",
         .no_effect = "a query that lacks memory always fails, and never gives a partial answer"),
    KEPT("search-max-aggregate-groups", "1000000",
         .refused = "groups are limited by their memory. Use search-max-query-memory"),
    FIXED("search-bm25std-tanh-factor", "4"),
    FIXED("search-default-scorer", "BM25STD"),
    FIXED("search-ext-load", NULL),
    FIXED("search-friso-ini", NULL),
    FIXED("search-min-phonetic-term-len", "3"),
    FIXED("search-min-stem-len", "4"),
    FIXED("search-multi-text-slop", "100"),
    TUNING("search-bg-index-sleep-gap", "100"),
    TUNING("search-conn-per-shard", "0"),
    TUNING("search-cursor-reply-threshold", "1"),
    TUNING("search-enable-unstable-features", "no"),
    TUNING("search-fork-gc-clean-threshold", "100"),
    TUNING("search-fork-gc-retry-interval", "5"),
    TUNING("search-fork-gc-run-interval", "30"),
    TUNING("search-fork-gc-sleep-before-exit", "0"),
    TUNING("search-gc-scan-size", "100"),
    TUNING("search-indexer-yield-every-ops", "1000"),
    TUNING("search-io-threads", "1"),
    TUNING("search-max-doctablesize", "1000000"),
    TUNING("search-min-operation-workers", "4"),
    TUNING("search-no-gc", "no"),
    TUNING("search-no-mem-pools", "no"),
    TUNING("search-partial-indexed-docs", "no"),
    TUNING("search-raw-docid-encoding", "no"),
    TUNING("search-threads", "20"),
    TUNING("search-tiered-hnsw-buffer-limit", "1024"),
    TUNING("search-topology-validation-timeout", "30000"),
    TUNING("search-union-iterator-heap", "20"),
    TUNING("search-vss-max-resize", "0"),
    TUNING("search-workers", "0"),
    TUNING("search-workers-priority-bias-threshold", "1"),
    TUNING("search-_bg-index-mem-pct-thr", "100"),
    TUNING("search-_bg-index-oom-pause-time", "0"),
    TUNING("search-_fallback-to-main-thread-when-block-client-unavailable", "yes"),
    TUNING("search-_free-resource-on-thread", "yes"),
    TUNING("search-_info-on-zero-indexes", "no"),
    TUNING("search-_max-foreground-timeout-limit", "60000"),
    TUNING("search-_max-trim-delay-ms", "5000"),
    TUNING("search-_min-trim-delay-ms", "2000"),
    TUNING("search-_numeric-compress", "no"),
    TUNING("search-_numeric-ranges-parents", "0"),
    TUNING("search-_print-profile-clock", "yes"),
    TUNING("search-_prioritize-intersect-union-children", "no"),
    TUNING("search-_simulate-in-flex", "no"),
    TUNING("search-_trimming-state-check-delay-ms", "100"),
    TUNING("search-bg-index-sleep-duration-us", "1"),
    TUNING("search-connect-timeout", "10000"),
    TUNING("search-disk-buffer-percentage", "20"),
    TUNING("search-disk-drop-read-cache", "no"),
    TUNING("search-disk-max-open-files", "1024"),
    TUNING("search-disk-use-direct-reads", "no"),
    TUNING("search-monitor-expiration", "yes"),
};

void search_options_register(struct search_options *options, struct conf *conf) {
    conf_register(conf, table, CONF_COUNT(table), options, NULL);
}

static void reply_option(struct call *call, const struct search_option_name *option) {
    struct resp_writer *w = call->reply;
    bool is_help = call->spec->id == CMD_FT_CONFIG_HELP;
    struct buf value = {0};
    if (w->proto != 3) resp_array(w, is_help ? 5 : 2);
    resp_bulk_cstr(w, option->old);
    if (is_help) {
        if (w->proto == 3) resp_map(w, 2);
        resp_simple(w, "Description");
        resp_bulkf(w, "The option %s", option->name);
        resp_simple(w, "Value");
    }
    conf_print(call->module, option->name, &value);
    resp_bulk_cstr(w, buf_cstr(&value));
    buf_deinit(&value);
}

static void cmd_config_get(struct call *call) {
    struct slice pattern = call->argc > 2 ? call->argv[2] : SLICE("*");
    struct resp_deferred head = resp_deferred(call->reply);
    size_t count = 0;
    for (const struct search_option_name *option = search_option_names; option->old; option++) {
        if (!glob_match(pattern.ptr, pattern.len, option->old, strlen(option->old), true)) continue;
        reply_option(call, option);
        count++;
    }
    resp_deferred_fill(call->reply, head, call->reply->proto == 3 ? RESP_MAP : RESP_ARRAY, count);
}

static void cmd_config_set(struct call *call) {
    const char *name = search_option_named(call->argv[2]);
    if (name)
        conf_set(call->module, (struct slice[]){slice_of(name), call->argv[3]}, 2, (struct conf_caller){0},
                 call->reply);
    else
        resp_error(call->reply, "Invalid option");
}

const struct command_binding search_config_bindings[] = {
    {CMD_FT_CONFIG_GET, cmd_config_get},
    {CMD_FT_CONFIG_HELP, cmd_config_get},
    {CMD_FT_CONFIG_SET, cmd_config_set},
    COMMAND_BINDINGS_END,
};
