/* One server needs the least CPU, so it is the first choice. A source with failover gets one shard with
 * replicas. Several shards are for a load that fills a core, or for data that fills a machine. The limits are
 * those of "How many shards" in docs/reference/performance.md and "Size a machine" in
 * docs/operations/memory.md. */
#include "ctl/assess/trial.h"
#include "common/metrics/info_text.h"
#include "ctl/assess/options.h"
#include "ctl/core/advice.h"
#include "ctl/deployment/all_cores.h"
#include "ctl/deployment/file.h"
#include <math.h>
#include <stdio.h>

#define CORE_SHARE_MAX    0.8
#define MACHINE_SHARE_MAX 0.75
#define ESTIMATE_MARGIN   1.1
#define REPLICAS          2
#define REPLICAS_MAX      15
#define DATABASES_DEFAULT 16
#define BACKLOG_DEFAULT   (1 << 20)
#define SHARD_BYTES       3300000 /* what an empty shard needs beyond an empty server, mostly for its slots */
#define AOF_BYTES         (256 << 10) /* the buffer of the append-only file */
#define FOLDER            "trial"
#define DEPLOYMENT_FILE   FOLDER "/deployment.yaml"

static double number_or(const struct assessment *a, const char *option, double fallback) {
    const char *value = options_value(a, option);
    return value ? (double)info_text_number(slice_of(value)) : fallback;
}

static void add_memory(struct assessment *a, uint64_t bytes) {
    if (a->memory_bytes == 0) return;
    a->memory_bytes += bytes;
    a->compressed_bytes += bytes;
    a->uncompressed_bytes += bytes;
}

void trial_choose(struct assessment *a) {
    double for_load = ceil(a->load.cores_behind_proxy / CORE_SHARE_MAX);
    double for_data =
        a->machine_bytes ? ceil((double)a->memory_bytes / MACHINE_SHARE_MAX / (double)a->machine_bytes) : 1;
    double required_replicas =
        fmax(number_or(a, "min-replicas-to-write", 0), number_or(a, "min-replicas-ack", 0));
    a->shards = (unsigned)fmin(DEPLOYMENT_SHARDS_MAX, fmax(1, fmax(for_load, for_data)));
    if (a->shards > 1) {
        buf_printf(&a->advice, "%u shards with replicas, because %s", a->shards,
                   for_load >= for_data ? "the load would fill the core of one shard"
                                        : "the data would fill a machine like the source's");
    } else if (a->has_failover || required_replicas > 0) {
        buf_append_str(&a->advice, "one shard is enough, with replicas for failover");
    } else if (a->load.cores_alone > CORE_SHARE_MAX) {
        buf_append_str(&a->advice,
                       "one shard with replicas is enough. Without its proxy, the load would fill a core");
    } else {
        buf_printf(&a->advice, "one server%s. For failover, run one shard with two replicas",
                   a->load.is_known ? " is enough" : ", unless your load fills its core");
        a->shards = 0;
        if (options_value(a, "appendonly")) add_memory(a, AOF_BYTES);
        return;
    }
    a->replicas = (unsigned)fmin(REPLICAS_MAX, fmax(REPLICAS, required_replicas));
    double backlog_bytes =
        fmin(number_or(a, "repl-backlog-size", BACKLOG_DEFAULT), (double)a->uncompressed_bytes / a->shards);
    add_memory(a, a->slot_table_bytes + a->shards * (SHARD_BYTES + (uint64_t)backlog_bytes));
}

/* --- the commands --- */

/* Options with several words read better in quotes than with backslashes. */
static void append_quoted(struct buf *out, const char *word) {
    const char *quote = word[0] && word[strspn(word, ADVICE_PLAIN_CHARACTERS)] == '\0' ? "" : "'";
    buf_append_str(out, quote);
    for (; *word; word++)
        if (*word == '\'')
            buf_append_str(out, "'\\''");
        else
            buf_append_char(out, *word);
    buf_append_str(out, quote);
}

static void add_number(struct texts *options, const char *name, uint64_t number) {
    char digits[24];
    snprintf(digits, sizeof(digits), "%llu", (unsigned long long)number);
    texts_add(options, slice_of(name), 0);
    texts_add(options, slice_of(digits), 0);
}

static void append_server(struct buf *out, const struct assessment *a, unsigned port) {
    buf_printf(out,
               "torc-server --port %u --dir " FOLDER " --daemonize yes --pidfile torc.pid --logfile torc.log",
               port);
    for (size_t i = 0; i < a->options.count; i += 2) {
        buf_printf(out, " --%s ", a->options.items[i].bytes);
        append_quoted(out, a->options.items[i + 1].bytes);
    }
}

/* The escapes that buf_append_quoted writes are valid in YAML. */
static void append_mapping(struct buf *yaml, const char *key, const struct texts *options) {
    if (options->count == 0) return;
    buf_printf(yaml, ", %s: {", key);
    for (size_t i = 0; i < options->count; i += 2) {
        buf_printf(yaml, "%s%s: ", i ? ", " : "", options->items[i].bytes);
        buf_append_quoted(yaml, options->items[i + 1].bytes, options->items[i + 1].len);
    }
    buf_append_char(yaml, '}');
}

static void append_deployment_file(struct buf *out, const struct assessment *a, unsigned port) {
    struct buf yaml = {0};
    buf_printf(&yaml,
               "{machines: [127.0.0.1], folder: ., shards: %u, replicas: %u, ports: {proxy: %u, server: %u, "
               "sentinel: %u}",
               a->shards, a->replicas, port, all_cores_free_ports(7001, a->shards * (a->replicas + 1), port),
               all_cores_free_ports(26379, 3, port));
    append_mapping(&yaml, "options", &a->options);
    append_mapping(&yaml, "proxy-options", &a->proxy_options);
    buf_append_char(&yaml, '}');
    buf_append_str(out, "printf '%s\\n' ");
    append_quoted(out, buf_cstr(&yaml));
    buf_append_str(out, " > " DEPLOYMENT_FILE);
    buf_deinit(&yaml);
}

static void add_limit(struct assessment *a) {
    uint64_t needed = (uint64_t)((double)a->memory_bytes * ESTIMATE_MARGIN);
    uint64_t limit = (needed > a->maxmemory ? needed : a->maxmemory) / (a->shards ? a->shards : 1);
    if (needed > a->maxmemory)
        assessment_add(a, REMARK_HIGHER_LIMIT, "maxmemory %llu", (unsigned long long)limit);
    add_number(&a->options, "maxmemory", limit);
}

void trial_advise(struct assessment *a, const char *import_arguments) {
    struct buf command = {0};
    unsigned port = all_cores_free_ports(6380, 1, 0); /* the source may have 6379 on this machine */
    if (a->maxmemory) add_limit(a);
    if (a->last_database >= DATABASES_DEFAULT && options_value(a, "databases") == NULL)
        add_number(&a->options, "databases", (uint64_t)a->last_database + 1);
    buf_append_str(&command, "mkdir " FOLDER " && ");
    (a->shards ? append_deployment_file : append_server)(&command, a, port);
    texts_add(&a->next, buf_slice(&command), 0);
    buf_clear(&command);
    if (a->shards) {
        texts_add(&a->next, SLICE("torc-ctl -f " DEPLOYMENT_FILE " up --detach"), 0);
        buf_append_str(&command, "torc-ctl -f " DEPLOYMENT_FILE);
    } else {
        buf_printf(&command, "torc-ctl --server 127.0.0.1:%u", port);
    }
    buf_printf(&command, " import%s", import_arguments);
    texts_add(&a->next, buf_slice(&command), 0);
    buf_deinit(&command);
}
