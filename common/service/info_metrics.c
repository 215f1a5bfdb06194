/* INFO is split into fields once. Each writer then takes the fields that it knows, because the samples of
 * one metric must be adjacent on the page. The last writer exports the fields that are left. */
#include "common/service/info_metrics.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/split.h"
#include "common/health/refusals.h"
#include "common/metrics/info_text.h"
#include "common/metrics/prometheus.h"
#include "common/service/exporter_names.h"
#include <ctype.h>
#include <stdio.h>

#define NAME_BYTES_MAX 128

struct field {
    struct slice name, value;
    bool taken;
};

struct fields {
    struct field *all;
    size_t count;
};

#define FIELDS_FOR(f, fields) for (struct field *f = (fields)->all; f < (fields)->all + (fields)->count; f++)

/* --- reading INFO --- */

static struct fields split(struct slice text) {
    size_t lines = 1;
    for (size_t i = 0; i < text.len; i++)
        lines += text.ptr[i] == '\n';
    struct fields fields = {mem_alloc(lines * sizeof(struct field)), 0};
    for (struct slice name, value; info_text_next(&text, &name, &value);)
        fields.all[fields.count++] = (struct field){name, value, false};
    return fields;
}

static struct field *find(const struct fields *fields, const char *name) {
    struct slice wanted = slice_of(name);
    FIELDS_FOR(f, fields) {
        if (slice_eq(f->name, wanted)) return f;
    }
    return NULL;
}

static struct slice value_of(const struct fields *fields, const char *name) {
    const struct field *f = find(fields, name);
    return f ? f->value : SLICE("");
}

static bool to_number(struct slice text, double *number) {
    if (text.len && (isdigit((unsigned char)text.ptr[0]) || text.ptr[0] == '-'))
        return num_parse_double(text.ptr, text.len, number);
    *number = slice_is(text, "ok") || slice_is(text, "up");
    return *number != 0 || slice_is(text, "err") || slice_is(text, "down") || slice_is(text, "fail") ||
           slice_is(text, "lost");
}

/* --- writing samples --- */

/* `labels` ends with a comma unless it is empty. */
static void add_label(struct buf *labels, const char *name, struct slice value) {
    buf_printf(labels, "%s=\"", name);
    prometheus_label(labels, value);
    buf_append_str(labels, "\",");
}

static void write_sample(struct buf *page, const char *metric, const struct buf *labels, double value) {
    char text[NUM_DOUBLE_CHARS_MAX + 1];
    buf_append_str(page, metric);
    if (labels && labels->len) {
        buf_append_char(page, '{');
        buf_append(page, labels->ptr, labels->len - 1);
        buf_append_char(page, '}');
    }
    buf_append_char(page, ' ');
    buf_append(page, text, num_format_double(text, value));
    buf_append_char(page, '\n');
}

static void write_head(struct buf *page, const char *metric, const char *type, const char *field) {
    char help[NAME_BYTES_MAX + 16];
    snprintf(help, sizeof(help), "INFO's %s.", field);
    prometheus_head(page, metric, type, help);
}

/* --- fields with one value --- */

static void write_named(const struct fields *fields, const struct exporter_name *names,
                        const struct buf *labels, struct buf *page) {
    for (const struct exporter_name *n = names; n->field; n++) {
        struct field *f = find(fields, n->field);
        char metric[NAME_BYTES_MAX];
        double value;
        if (f == NULL || !to_number(f->value, &value)) continue;
        f->taken |= !n->has_twin;
        snprintf(metric, sizeof(metric), "redis_%s", n->metric ? n->metric : n->field);
        write_head(page, metric, n->is_counter ? "counter" : "gauge", n->field);
        write_sample(page, metric, labels, n->divisor ? value / n->divisor : value);
    }
}

static void write_labels_only(struct buf *page, const char *metric, const char *help,
                              const struct buf *labels) {
    prometheus_head(page, metric, "gauge", help);
    write_sample(page, metric, labels, 1);
}

static void write_instance(const struct fields *fields, struct buf *page) {
    static const char *const names[] = {
        "role", "redis_version",    "torc_version", "redis_build_id", "redis_mode",
        "os",   "maxmemory_policy", "tcp_port",     "run_id",         "process_id"};
    struct buf labels = {0};
    for (size_t i = 0; i < INFO_COUNT(names); i++)
        add_label(&labels, names[i], value_of(fields, names[i]));
    write_labels_only(page, "redis_instance_info", "What this process is.", &labels);
    if (find(fields, "guard_group")) {
        buf_clear(&labels);
        add_label(&labels, "group", value_of(fields, "guard_group"));
        add_label(&labels, "state", value_of(fields, "guard_state"));
        write_labels_only(page, "torc_member_info", "This server's group, and its state in it.", &labels);
    }
    if (find(fields, "guard_deployment")) {
        buf_clear(&labels);
        add_label(&labels, "id", value_of(fields, "guard_deployment"));
        write_labels_only(page, "torc_deployment_info", "The id of this server's deployment.", &labels);
    }
    if (find(fields, "data_folder")) {
        buf_clear(&labels);
        add_label(&labels, "folder", value_of(fields, "data_folder"));
        write_labels_only(page, "torc_data_folder_info", "The folder of this server's files.", &labels);
    }
    struct field *disk = find(fields, "disk_status");
    if (disk) {
        disk->taken = true;
        buf_clear(&labels);
        add_label(&labels, "status", disk->value);
        write_labels_only(page, "torc_disk_info", "The state of the disk for values.", &labels);
    }
    buf_deinit(&labels);
}

/* Only for a primary without sentinels. Whether any other server has to serve is for the sentinels to say. */
static void write_standalone(struct slice info, struct buf *page) {
    struct findings found = {0};
    if (!info_text_is(info, "role", "master") || info_text_has(info, "sentinel_managed") ||
        info_text_int(info, "cluster_enabled"))
        return;
    refusals_find(info, "It", NULL, &found);
    prometheus_single(page, "torc_standalone_serving", "gauge",
                      "This primary without sentinels is ready, and takes writes and connections.",
                      found.count == 0 && info_text_is(info, "not_ready_reason", "none"));
    findings_deinit(&found);
}

static void write_replica(const struct fields *fields, struct buf *page) {
    struct buf labels = {0};
    if (find(fields, "master_host") == NULL) return;
    add_label(&labels, "master_host", value_of(fields, "master_host"));
    add_label(&labels, "master_port", value_of(fields, "master_port"));
    write_named(fields, exporter_replica_names, &labels, page);
    add_label(&labels, "read_only", value_of(fields, "slave_read_only"));
    write_labels_only(page, "redis_slave_info", "This replica's primary.", &labels);
    buf_deinit(&labels);
}

/* Identifiers and names, which may happen to consist of digits. */
static bool is_identifier(struct slice name) {
    static const char *const endings[] = {"_id",         "replid",  "replid2",  "_sha1", "_group",
                                          "_deployment", "_serial", "_peer",    "_zone", "_host",
                                          "_port",       "_file",   "_command", "site"};
    for (size_t i = 0; i < INFO_COUNT(endings); i++) {
        size_t len = strlen(endings[i]);
        if (name.len >= len && memcmp(name.ptr + name.len - len, endings[i], len) == 0) return true;
    }
    for (size_t i = 0; i < name.len; i++)
        if (!isalnum((unsigned char)name.ptr[i]) && name.ptr[i] != '_') return true;
    return false;
}

/* INFO gives a missing certificate the lifetime of an expired one, and "none" as its serial just before. */
static bool is_of_missing_certificate(const struct field *f) {
    return info_text_after(f->name, "tls_").len && slice_is(f[-1].value, "none");
}

/* Two sections may have the same field. */
static bool is_repeated(const struct fields *fields, const struct field *f) {
    for (const struct field *earlier = fields->all; earlier < f; earlier++)
        if (slice_eq(earlier->name, f->name)) return true;
    return false;
}

static void write_rest(const struct fields *fields, struct buf *page) {
    FIELDS_FOR(f, fields) {
        char metric[NAME_BYTES_MAX];
        double value;
        if (f->taken || !to_number(f->value, &value) || is_identifier(f->name) ||
            is_of_missing_certificate(f) || is_repeated(fields, f))
            continue;
        snprintf(metric, sizeof(metric), "torc_%.*s", (int)f->name.len, f->name.ptr);
        write_head(page, metric, "untyped", metric + strlen("torc_"));
        write_sample(page, metric, NULL, value);
    }
}

/* --- fields that are lists: one for each command, error, database, replica or group --- */

static bool label_command(const struct field *f, struct buf *labels) {
    struct slice name = info_text_after(f->name, "cmdstat_");
    if (name.len) add_label(labels, "cmd", name);
    return name.len;
}

static bool label_error(const struct field *f, struct buf *labels) {
    struct slice name = info_text_after(f->name, "errorstat_");
    if (name.len) add_label(labels, "err", name);
    return name.len;
}

static bool label_database(const struct field *f, struct buf *labels) {
    if (info_text_index(f->name, "db") < 0) return false;
    add_label(labels, "db", f->name);
    return true;
}

static bool label_index(const struct field *f, struct buf *labels) {
    if (info_text_index(f->name, "search_index") < 0) return false;
    add_label(labels, "index", info_text_item(f->value, "name"));
    add_label(labels, "db", info_text_item(f->value, "db"));
    return true;
}

static bool label_file_system(const struct field *f, struct buf *labels) {
    if (info_text_index(f->name, "file_system") < 0) return false;
    add_label(labels, "file_system", info_text_item(f->value, "id"));
    return true;
}

static bool label_replica(const struct field *f, struct buf *labels) {
    if (info_text_index(f->name, "slave") < 0) return false;
    add_label(labels, "slave_ip", info_text_item(f->value, "ip"));
    add_label(labels, "slave_port", info_text_item(f->value, "port"));
    add_label(labels, "slave_state", info_text_item(f->value, "state"));
    return true;
}

static bool label_group(const struct field *f, struct buf *labels) {
    if (info_text_index(f->name, "master") < 0) return false;
    add_label(labels, "master_name", info_text_item(f->value, "name"));
    add_label(labels, "master_address", info_text_item(f->value, "address"));
    return true;
}

static bool label_group_status(const struct field *f, struct buf *labels) {
    if (!label_group(f, labels)) return false;
    add_label(labels, "master_status", info_text_item(f->value, "status"));
    return true;
}

static const struct list_metric {
    const char *metric, *type, *help;
    bool (*label)(const struct field *f, struct buf *labels); /* false: the field is of another kind */
    const char *part;
    double divisor;
} list_metrics[] = {
    {"redis_commands_total", "counter", "Calls of a command.", label_command, "calls", 1},
    {"redis_commands_duration_seconds_total", "counter", "Time spent in a command.", label_command, "usec",
     1e6},
    {"redis_commands_rejected_calls_total", "counter", "Calls that were refused.", label_command,
     "rejected_calls", 1},
    {"redis_commands_failed_calls_total", "counter", "Calls that ended in an error.", label_command,
     "failed_calls", 1},
    {"redis_errors_total", "counter", "Error replies.", label_error, "count", 1},
    {"redis_db_keys", "gauge", "Keys.", label_database, "keys", 1},
    {"redis_db_keys_expiring", "gauge", "Keys with a time to live.", label_database, "expires", 1},
    {"redis_db_avg_ttl_seconds", "gauge", "Their average time to live.", label_database, "avg_ttl", 1e3},
    {"redis_connected_slave_offset_bytes", "gauge", "A replica's offset.", label_replica, "offset", 1},
    {"redis_connected_slave_lag_seconds", "gauge", "Time since it acknowledged.", label_replica, "lag", 1},
    {"redis_sentinel_master_status", "gauge", "Whether a group's status is ok.", label_group_status, "status",
     1},
    {"redis_sentinel_master_slaves", "gauge", "Replicas of a group.", label_group, "slaves", 1},
    {"redis_sentinel_master_sentinels", "gauge", "Sentinels of a group.", label_group, "sentinels", 1},
    {"torc_file_system_free_bytes", "gauge", "Free space in a file system.", label_file_system, "free", 1},
    {"torc_file_system_files_bytes", "gauge", "What this server's data files take there.", label_file_system,
     "files", 1},
    {"torc_file_system_peak_bytes", "gauge", "What they will take at their peak.", label_file_system, "peak",
     1},
    {"torc_search_index_documents", "gauge", "Documents in a search index.", label_index, "documents", 1},
    {"torc_search_index_bytes", "gauge", "Its memory.", label_index, "bytes", 1},
    {"torc_search_index_progress", "gauge", "The part of it that is built.", label_index, "progress", 1},
    {"torc_search_index_failures_total", "counter", "Keys that it could not take.", label_index, "failures",
     1},
    {"torc_search_index_uses_total", "counter", "Queries and FT.INFO calls.", label_index, "uses", 1},
};

static void write_list(const struct fields *fields, const struct list_metric *m, struct buf *page) {
    struct buf labels = {0};
    bool first = true;
    FIELDS_FOR(f, fields) {
        double value;
        if (!m->label(f, &labels)) continue;
        if (first) prometheus_head(page, m->metric, m->type, m->help);
        first = false;
        write_sample(page, m->metric, &labels,
                     to_number(info_text_item(f->value, m->part), &value) ? value / m->divisor : 0);
        buf_clear(&labels);
    }
    buf_deinit(&labels);
}

/* As in redis_exporter, the label `quantile` is a percentage. */
static void write_percentiles(const struct fields *fields, struct buf *page) {
    static const char metric[] = "redis_latency_percentiles_usec";
    struct buf labels = {0};
    bool first = true;
    FIELDS_FOR(f, fields) {
        struct slice command = info_text_after(f->name, "latency_percentiles_usec_");
        for (struct slice list = f->value; command.len && list.len;) {
            struct slice part = slice_take_until(&list, ','), key = slice_take_until(&part, '=');
            double value;
            if (key.len < 2 || !to_number(part, &value)) continue;
            if (first) prometheus_head(page, metric, "summary", "Percentiles of a command's duration.");
            first = false;
            buf_clear(&labels);
            add_label(&labels, "cmd", command);
            add_label(&labels, "quantile", (struct slice){key.ptr + 1, key.len - 1});
            write_sample(page, metric, &labels, value);
        }
    }
    buf_deinit(&labels);
}

/* INFO leaves out an empty database, but a graph of its keys should show zero. */
static void add_empty_databases(struct buf *info, int databases) {
    for (int i = 0; i < databases; i++) {
        char name[16];
        snprintf(name, sizeof(name), "db%d", i);
        if (!info_text_has(buf_slice(info), name)) buf_printf(info, "db%d:keys=0,expires=0,avg_ttl=0\r\n", i);
    }
}

void info_metrics_write(const struct info_registry *registry, int databases, struct buf *page) {
    struct buf info = {0};
    info_write(registry, (struct slice[]){SLICE("all"), SLICE("cluster_info")}, 2, &info);
    add_empty_databases(&info, databases);
    struct fields fields = split(buf_slice(&info));
    write_instance(&fields, page);
    write_named(&fields, exporter_names, NULL, page);
    write_standalone(buf_slice(&info), page);
    write_replica(&fields, page);
    for (size_t i = 0; i < INFO_COUNT(list_metrics); i++)
        write_list(&fields, &list_metrics[i], page);
    write_percentiles(&fields, page);
    write_rest(&fields, page);
    mem_free(fields.all);
    buf_deinit(&info);
}
