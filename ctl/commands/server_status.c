/* The report comes from one PING and one INFO. */
#include "ctl/commands/server_status.h"
#include "common/backup/history_reach.h"
#include "common/backup/report.h"
#include "common/base/json.h"
#include "common/base/num.h"
#include "common/health/safeguards.h"
#include "common/health/single_server.h"
#include "common/memory/facts.h"
#include "common/metrics/info_text.h"
#include "ctl/core/view.h"
#include <stdio.h>

static bool is_replica(struct slice info) {
    return info_text_is(info, "role", "slave");
}

static struct address primary_of(struct slice info) {
    char host[SLOT_MAP_HOST_MAX + 1];
    return address_make(ctl_info_field(info, "master_host", host, sizeof(host)),
                        (unsigned)info_text_int(info, "master_port"));
}

struct replica {
    struct address address;
    int64_t lag_bytes; /* -1: it is in a full sync */
};

/* Takes the next replica off *rest, which begins as `info`. */
static bool next_replica(struct slice info, struct slice *rest, struct replica *out) {
    for (struct slice name, value; info_text_next(rest, &name, &value);) {
        if (info_text_index(name, "slave") < 0 || !address_of_replica(&out->address, value)) continue;
        int64_t own = info_text_int(info, "master_repl_offset"),
                its = info_text_number(info_text_item(value, "offset"));
        out->lag_bytes = its >= 0 && its < own ? own - its : 0;
        if (!slice_is(info_text_item(value, "state"), "online")) out->lag_bytes = -1;
        return true;
    }
    return false;
}

/* Redis does not report its save points in INFO. */
static const char *persistence_of(struct slice info) {
    const char *field = safeguard_specs[SAFEGUARD_SAVE].field;
    bool saves = info_text_field(info, field).len > 0;
    if (info_text_int(info, "aof_enabled"))
        return saves ? "append-only file and snapshots" : "append-only file";
    if (saves) return "snapshots";
    return info_text_has(info, field) ? "none" : "no append-only file";
}

static void print_figures(const char *address, struct slice info, struct buf *out) {
    char used[32], limit[32], policy[32];
    struct replica replica;
    if (is_replica(info))
        buf_printf(out, "%s: replica of %s, link %s\n", address, primary_of(info).text,
                   info_text_is(info, "master_link_status", "up") ? "up" : "down");
    else
        buf_printf(out, "%s: primary%s\n", address,
                   info_text_int(info, "connected_slaves") ? "" : " without replicas");
    for (struct slice rest = info; next_replica(info, &rest, &replica);) {
        if (replica.lag_bytes < 0)
            buf_printf(out, "  replica  %s  full sync in progress\n", replica.address.text);
        else
            buf_printf(out, "  replica  %s  lag %lld bytes\n", replica.address.text,
                       (long long)replica.lag_bytes);
    }
    num_format_memory_human(used, (uint64_t)info_text_int(info, "used_memory"));
    num_format_memory_human(limit, memory_facts_read(info).limit);
    buf_printf(out, "keys: %lld\n", (long long)info_text_key_count(info));
    if (memory_facts_read(info).limit)
        buf_printf(out, "memory: %s of %s, %s\n", used, limit,
                   ctl_info_field(info, "maxmemory_policy", policy, sizeof(policy)));
    else
        buf_printf(out, "memory: %s, no limit\n", used);
    buf_printf(out, "persistence: %s\n", persistence_of(info));
}

static void write_figures(struct json *j, struct slice info) {
    struct replica replica;
    json_string(j, "role", is_replica(info) ? "replica" : "primary");
    if (is_replica(info)) {
        json_string(j, "primary", primary_of(info).text);
        json_bool(j, "link_up", info_text_is(info, "master_link_status", "up"));
    }
    json_open(j, "replicas", '[');
    for (struct slice rest = info; next_replica(info, &rest, &replica);) {
        json_open(j, NULL, '{');
        json_string(j, "host", replica.address.host);
        json_int(j, "port", replica.address.port);
        if (replica.lag_bytes < 0)
            json_null(j, "lag_bytes");
        else
            json_int(j, "lag_bytes", replica.lag_bytes);
        json_close(j, '}');
    }
    json_close(j, ']');
    json_int(j, "keys", info_text_key_count(info));
    json_int(j, "memory_bytes", info_text_int(info, "used_memory"));
    json_int(j, "maxmemory_bytes", (int64_t)memory_facts_read(info).limit);
    json_string(j, "persistence", persistence_of(info));
}

/* `info` is empty if the server has sent none. */
static void print_report(const struct ctl *c, const char *address, struct slice info,
                         const struct findings *found) {
    if (c->json) {
        struct json j = {0};
        json_open(&j, NULL, '{');
        json_string(&j, "server", address);
        if (info.len) write_figures(&j, info);
        view_write_findings(&j, found);
        json_close(&j, '}');
        json_print(&j);
        return;
    }
    struct buf out = {0};
    if (info.len) print_figures(address, info, &out);
    view_print_findings(found, &out);
    fputs(buf_cstr(&out), stdout);
    buf_deinit(&out);
}

/* Returns an empty text on failure. link->why has the last error, also one of PING alone. */
static struct slice fetch_info(struct ctl_link *link, const char *address, bool *passes_ping) {
    *passes_ping = false;
    if (!ctl_link_reach(link, address, CTL_GIVE_UP_MS)) return SLICE("");
    *passes_ping = ctl_is_ok(link, &link->reply) || ctl_failed_with(link, ERROR_NOPERM) ||
                   ctl_failed_with(link, ERROR_UNKNOWN_COMMAND);
    const struct buf *reply = ctl_command(link, "INFO", NULL);
    return ctl_is_ok(link, reply) ? buf_slice(reply) : SLICE("");
}

/* Returns NULL for a server. */
static const char *wrong_kind(struct slice info) {
    if (info_text_is(info, "torc_role", "proxy"))
        return "this is a proxy; name the deployment file with -f, or its sentinels with -s";
    return info_text_is(info, "redis_mode", "sentinel") ? "this is a sentinel; name it with -s" : NULL;
}

bool server_status_finds_single(const struct ctl *c, const char *address) {
    struct ctl_link link;
    bool passes_ping;
    ctl_server_link_init(c, &link);
    struct slice info = fetch_info(&link, address, &passes_ping);
    bool is_single = link.login_rejected || link.up || link.timed_out;
    if (info.len)
        is_single = info_text_has(info, "torc_version") && wrong_kind(info) == NULL &&
                    !info_text_has(info, "guard_group") && !info_text_int(info, "sentinel_managed");
    ctl_link_deinit(&link);
    return is_single;
}

static int show(const struct ctl *c, struct ctl_link *link, const char *address, bool fails_on_problem) {
    struct findings found = {0};
    struct backup_report backups;
    bool passes_ping;
    struct slice info = fetch_info(link, address, &passes_ping);
    if (link->login_rejected) return ctl_fail("cannot log in (-a, --user)", link->why);
    if (info.len == 0 && passes_ping) return ctl_fail("the server's INFO cannot be read", link->why);
    if (wrong_kind(info)) return ctl_fail(address, wrong_kind(info));

    single_server_check(info, &found);
    if (!passes_ping && found.problem_count == 0) {
        findings_add(&found, FINDING_NOT_SERVING, NULL, "The server %s does not serve clients (%s).", address,
                     link->why);
        findings_fix(&found, "Start it if it is not running. Otherwise read its log.");
    }
    backup_report_parse(&backups, info, 0);
    backup_report_findings(&backups, 0, "this server", NULL, &found);
    history_reach_of_server(info, &found);

    print_report(c, address, info, &found);
    int code = info.len == 0 || (fails_on_problem && found.problem_count);
    findings_deinit(&found);
    return code;
}

int server_status_show(const struct ctl *c, const char *address, bool fails_on_problem) {
    struct ctl_link link;
    if (!address_parse(&(struct address){0}, address)) return ctl_fail("--server", "it takes host:port");
    ctl_server_link_init(c, &link);
    int code = show(c, &link, address, fails_on_problem);
    ctl_link_deinit(&link);
    return code;
}
