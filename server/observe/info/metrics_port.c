/* Both handlers run between two turns' requests, and change no data. They also answer while data is being
 * loaded and while a script is busy. */
#include "server/observe/info/metrics_port.h"
#include "common/health/takeover.h"
#include "common/metrics/prometheus.h"
#include "common/service/info_metrics.h"
#include "server/cluster/cluster.h"
#include "server/coordination/guard/guard.h"
#include "server/keyspace/keyspace.h"
#include "server/memory/budget/rules.h"
#include "server/observe/info/system.h"
#include "server/observe/process/process_options.h"
#include "server/observe/trace/slowlog.h"

#define EMPTY_DATABASES_MAX 16 /* that are listed with zero keys */
#define SHORT_PAUSE_MS 5000    /* a switchover's pause is shorter, and clients do best to wait for its end */

static void write_slowlog(const struct command_log *slow, struct buf *page) {
    prometheus_single(page, "redis_slowlog_length", "gauge", "Entries in the slow log.", (double)slow->count);
    prometheus_single(page, "redis_slowlog_last_id", "gauge", "The id of its newest entry.",
                      slow->count ? (double)(slow->next_id - 1) : 0);
}

static void scrape(struct monitoring *m, struct http_request *request) {
    const struct metrics_port *port = LIST_OWNER(m, struct metrics_port, monitoring);
    const struct system *sys = port->system;
    int databases = sys->keyspace->conf.databases;
    struct buf page = {0};
    info_metrics_write(sys->info, databases < EMPTY_DATABASES_MAX ? databases : EMPTY_DATABASES_MAX, &page);
    write_slowlog(&port->slowlog->logs[LOG_SLOW], &page);
    monitoring_send_metrics(m, request, &page);
}

static const char *why_role_is_unproved(const struct guard *g) {
    switch (g->state) {
    case GUARD_UNMANAGED:
        return g->option_managed ? "It waits for its sentinels to add it to a group." : NULL;
    case GUARD_PRIMARY:
    case GUARD_FOLLOWING: return NULL;
    case GUARD_JOINING: return "It has not caught up with its primary.";
    default: return "It waits for its sentinels or replicas to confirm its role.";
    }
}

/* The one definition of "ready to take over" (common/health/takeover.h). */
static enum takeover_obstacle find_takeover_obstacle(const struct metrics_port *port) {
    const struct system *sys = port->system;
    const struct keyspace *ks = sys->keyspace;
    enum uplink_state link = uplink_shown_state(&sys->repl->uplink);
    bool has_role = why_role_is_unproved(port->guard) == NULL;
    if (folder_watch_hangs(&port->guard->disk)) return TAKEOVER_DISK;
    if (!*port->loaded || sys->persist->loading) return TAKEOVER_LOADING;
    if (*port->builds_indexes) return TAKEOVER_INDEXES;
    if (link == UPLINK_PSYNC || link == UPLINK_LOADING || (link == UPLINK_UP && !has_role))
        return TAKEOVER_SYNC;
    bool is_primary = link == UPLINK_NONE && has_role;
    if (!is_primary && link != UPLINK_UP) return TAKEOVER_LINK;
    if (!repl_sync_is_stored(sys->repl)) return TAKEOVER_FILES;
    if (is_primary) return TAKEOVER_READY;
    if (budget_is_undecided(ks->budget)) return TAKEOVER_LOADING;
    return budget_fits(ks->budget, FITS_COPY) ? TAKEOVER_READY : TAKEOVER_MEMORY;
}

/* A rolling restart stops the primary once the replicas are ready. Later obstacles do not count, because
 * FT.CREATE would make all replicas unready at once. Nor does memory: the restart may be what raises the
 * limit. */
static const char *why_takeover_is_awaited(struct metrics_port *port) {
    if (port->was_ready_in_group || port->guard->state == GUARD_UNMANAGED) return NULL;
    enum takeover_obstacle o = find_takeover_obstacle(port);
    port->was_ready_in_group =
        port->guard->state == GUARD_PRIMARY || o == TAKEOVER_READY || o == TAKEOVER_MEMORY;
    if (port->was_ready_in_group) return NULL;
    if (o == TAKEOVER_DISK) return "Its disk hangs.";
    if (o == TAKEOVER_LOADING) return "It is compressing its loaded data.";
    return o == TAKEOVER_INDEXES ? "It is building its search indexes."
                                 : "It has not saved its latest full sync.";
}

/* maxclients does not count: the server still serves its clients, and no other can take its place. */
static const char *why_not_ready(struct monitoring *m) {
    struct metrics_port *port = LIST_OWNER(m, struct metrics_port, monitoring);
    const struct system *sys = port->system;
    if (sys->saving || shutdown_drain_active(&sys->drain)) return "It is shutting down.";
    if (!*port->loaded || sys->persist->loading) return "It is loading its data.";
    if (exec_has_yielded(sys->exec)) return "A script is busy.";
    if (exec_all_paused_ms(sys->exec) > SHORT_PAUSE_MS) return "CLIENT PAUSE holds all commands.";
    if (exec_hook_is_active(sys->exec, HOOK_SNAPSHOT_FAILING) ||
        exec_hook_is_active(sys->exec, HOOK_AOF_FAILING) ||
        budget_state(sys->persist->keyspace->budget) == BUDGET_DISK_FAILING)
        return "It refuses writes, because it cannot write to its disk.";
    if (cluster_enabled(sys->cluster) && !cluster_is_up(sys->cluster))
        return "It has no map of the slots, or some slots have no owner.";
    const char *reason = why_role_is_unproved(port->guard);
    enum uplink_state link = uplink_shown_state(&sys->repl->uplink);
    if (reason == NULL && link != UPLINK_NONE && link != UPLINK_UP)
        return link == UPLINK_LOADING ? "Its full sync has not ended." : "The link to its primary is down.";
    return reason ? reason : why_takeover_is_awaited(port);
}

static void write_readiness(struct buf *out, void *module) {
    const char *reason = why_not_ready(module);
    buf_printf(out, "not_ready_reason:%s\r\n", reason ? reason : "none");
}

static void write_takeover(struct buf *out, void *module) {
    enum takeover_obstacle o = find_takeover_obstacle(module);
    buf_printf(out, "takeover_ready:%d\r\ntakeover_obstacle:%s\r\n", o == TAKEOVER_READY, takeover_word(o));
}

bool metrics_port_start(struct metrics_port *port, struct tls_options *tls) {
    const struct system *sys = port->system;
    port->monitoring = (struct monitoring){.scrape = scrape, .why_not_ready = why_not_ready};
    return monitoring_start(&port->monitoring, &sys->options->monitoring, sys->io, sys->log, tls);
}

/* --- the module --- */

static void register_info(void *self, struct info_registry *registry) {
    static const struct info_section section = {"clients", "Clients", INFO_DEFAULT, INFO_RANK_CLIENTS + 11,
                                                write_readiness};
    static const struct info_section takeover = {"replication", "Replication", INFO_DEFAULT,
                                                 INFO_RANK_REPLICATION + 5, write_takeover};
    info_register(registry, &takeover, self);
    info_register(registry, &section, &((struct metrics_port *)self)->monitoring);
}

static void close_port(void *self) {
    http_server_close(((struct metrics_port *)self)->monitoring.http);
}

static bool is_drained(void *self) {
    return http_server_drained(((struct metrics_port *)self)->monitoring.http);
}

const struct module metrics_module = {
    .info = register_info,
    .stop_begins = close_port,
    .stop = is_drained,
    .stop_phase = STOP_CONNECTIONS,
};
