/* A turn:
 *
 *      io_turn: replies and requests come in, and are passed on into outlets
 *      go on:   clients that were held back parse on, which may complete others
 *      flush:   each server and each client that has something to get gets one send (servers/waves.h) */
#include "proxy/worker.h"
#include "common/io/io_job.h"
#include "proxy/cache/hot_cache.h"
#include "proxy/clients/clients.h"
#include "proxy/clients/monitor.h"
#include "proxy/clients/private.h"
#include "proxy/clients/routing/use_reports.h"
#include "proxy/commands/admission/abandoned.h"
#include "proxy/commands/dispatch.h"
#include "proxy/commands/fanout/copies.h"
#include "proxy/commands/local/client_command.h"
#include "proxy/commands/local/config.h"
#include "proxy/commands/local/shared_options.h"
#include "proxy/drain.h"
#include "proxy/features/blocking/departure.h"
#include "proxy/features/blocking/requeue.h"
#include "proxy/features/blocking/waiters.h"
#include "proxy/features/pubsub/subscriber_counts.h"
#include "proxy/features/pubsub/subscriptions.h"
#include "proxy/features/tracking/tracking.h"
#include "proxy/features/transactions/across.h"
#include "proxy/features/transactions/transaction.h"
#include "proxy/handover.h"
#include "proxy/ordering/detour.h"
#include "proxy/ordering/first_map.h"
#include "proxy/ordering/fresh_reads.h"
#include "proxy/ordering/old_receipts.h"
#include "proxy/ordering/overdue.h"
#include "proxy/ordering/probe.h"
#include "proxy/ordering/recovery.h"
#include "proxy/ordering/redirect.h"
#include "proxy/ordering/signal_queue.h"
#include "proxy/ordering/skipped_requests.h"
#include "proxy/regional/regional.h"
#include "proxy/servers/health.h"
#include "proxy/servers/hints.h"
#include "proxy/servers/map/crossings.h"
#include "proxy/servers/map/function_sync.h"
#include "proxy/servers/map/publisher.h"
#include "proxy/servers/map/sentinels.h"
#include "proxy/servers/pool/pool.h"
#include "proxy/servers/pool/repair.h"
#include "proxy/servers/tracking/tracking_conns.h"
#include "proxy/servers/waves.h"
#include "proxy/users/access.h"
#include "proxy/users/acl_poller.h"
#include <unistd.h>

#define CRON_US      50000
#define LATE_US      100000 /* a tick that comes so late says that the thread had no time */
#define MAP_WAIT_US  5000000
#define CHUNKS_FREED 512

/* --- time --- */

static void on_cron(struct io_timer *timer) {
    struct worker *w = LIST_OWNER(timer, struct worker, cron);
    int64_t now_us = io_now_us(w->thread.io), late_us = now_us - w->ticked_us - CRON_US;
    w->ticked_us = now_us;
    if (late_us < LATE_US) late_us = 0;
    if (late_us == 0) servers_tend(&w->servers, now_us); /* else what came meanwhile is read first */
    sentinels_tend(w->servers.sentinels, now_us);
    crossings_tend(&w->servers, now_us);
    function_sync_tend(w->function_sync);
    health_check(&w->servers, now_us, late_us);
    pool_tend(&w->servers, now_us);
    copies_tend(&w->commands);
    repair_tend(w->repair);
    clients_tend(&w->clients, now_us);
    first_map_tend(&w->clients, now_us);
    abandoned_tend(&w->clients, now_us);
    subscriptions_tend(w->clients.subscriptions);
    wait_queues_tend(w->clients.wait_queues, now_us);
    use_reports_tend(&w->clients, now_us);
    hot_cache_tend(&w->clients, now_us);
    regional_tend(&w->clients);
    tracking_tend(w->clients.tracking);
    tracking_conns_tend(&w->servers, now_us);
    commands_tend(&w->commands, now_us);
    config_tend(&w->commands, now_us);
    acl_poller_tend(&w->clients, now_us);
    resp_pool_trim(&w->thread.pool); /* or each thread would keep the chunks of its largest burst */
    io_timer_set(w->thread.io, timer, now_us + CRON_US);
}

/* --- listening --- */

static void on_accept(void *owner, const struct listener *l, int socket) {
    client_open(&((struct worker *)owner)->clients, socket, l->is_tls);
}

static int inherit(void *owner, const struct io_addr *addr) {
    return handover_claim(((struct worker *)owner)->inherits, addr);
}

/* The kernel cannot spread the clients of a Unix socket over several listeners, so the first thread has it.
 */
static bool listen_at_path(struct worker *w) {
    const struct proxy_options *conf = w->thread.conf;
    if (conf->unixsocket == NULL || w->thread.index > 0) return true;
    struct io_listen_options options = {.backlog = conf->tcp_backlog,
                                        .unix_permissions = (unsigned)conf->unixsocketperm};
    return listeners_open_path(&w->listeners, conf->unixsocket, options);
}

static bool listen_everywhere(struct worker *w) {
    const struct proxy_options *conf = w->thread.conf;
    struct io_listen_options options = {.backlog = conf->tcp_backlog,
                                        .reuse_port = conf->threads > 1,
                                        .keepalive_s = (unsigned)conf->tcp_keepalive_s};
    if (w->inherits) w->listeners.inherit = inherit;
    if (!listeners_open(&w->listeners, &conf->bind, conf->port, false, &options) ||
        !listeners_open(&w->listeners, &conf->bind, conf->tls_port, true, &options) || !listen_at_path(w))
        return false;
    if (listeners_any(&w->listeners) || conf->unixsocket) return true;
    log_warning(w->thread.log, "There is no address to listen on (option bind)");
    return false;
}

static bool is_successor(const struct worker *w) {
    return w->inherits && w->inherits->count > 0;
}

/* --- what clients need of the modules above them --- */

static void comes(struct client *c) {
    access_reset_client(c);
    abandoned_greet(c);
}

static void leaves(struct client *c) {
    departure_cancel(c);
    waiters_leave(c);
    if (c->flags & CLIENT_WAITS || (c->first && c->order.is_repeated)) private_end_wait(c, true);
    if (!requeue_take_over(c)) private_drop(c);
    transaction_drop(c);
    subscriptions_drop(c);
    tracking_leave(c);
    monitor_leave(c);
    hot_cache_leave(c);
    fresh_reads_leave(c);
    detour_leave(c);
    signal_queue_leave(c);
    abandoned_leave(c);
    overdue_leave(c);
    if (c->regional) regional_leave(c);
}

static void replied(struct client *c, const struct request *r) {
    fresh_reads_replied(c, r);
    if (c->regional) regional_replied(c, r);
}

static void told(struct client *c, const struct request *r) {
    if (r->flags & REQUEST_TELLS)
        subscriptions_told(c);
    else
        tracking_told(c, r);
}

static const struct client_hooks hooks = {.comes = comes,
                                          .run = dispatch,
                                          .idle = private_idle,
                                          .told = told,
                                          .replied = replied,
                                          .holds_reply = tracking_holds_reply,
                                          .leaves = leaves,
                                          .may_depart = departure_begin,
                                          .detours = detour_go_on,
                                          .releases = signal_queue_release,
                                          .rests = transaction_tend,
                                          .abandons = abandoned_reserve,
                                          .run_across = across_run,
                                          .block_across = waiters_block,
                                          .requeue = requeue_reply};

/* --- life --- */

bool worker_init(struct worker *w, unsigned index, struct crew *crew, struct proxy_settings *settings,
                 struct logger *log, struct config_context *config_ctx, struct sim_world *world) {
    struct thread *t = &w->thread;
    if (!thread_init(t, index, crew, settings, log, world)) return false;
    listeners_init(&w->listeners, t->io, log, on_accept, w);
    retry_init(t);
    servers_init(&w->servers, t);
    w->servers.traffic.halted = skipped_requests_sort;
    w->servers.traffic.times_out = overdue_note;
    w->servers.traffic.collects = recovery_collects;
    w->servers.traffic.names_request = old_receipts_name;
    w->servers.traffic.unblocks = departure_on_reply;
    if (index == 0) {
        w->servers.on_record = shared_options_follow;
        publisher_create(&w->servers);
        w->servers.former_pid = is_successor(w) ? getppid() : 0;
        sentinels_create(&w->servers);
        w->function_sync = function_sync_create(&w->servers);
        w->repair = repair_create(&w->servers, copies_wake);
    }
    clients_init(&w->clients, t, &w->servers, &hooks, &redirect_ops);
    probe_init(&w->clients);
    w->clients.subscriptions = subscriptions_create(&w->clients);
    w->clients.subscriber_counts = subscriber_counts_create(&w->clients);
    w->clients.monitor = monitor_create(&w->clients);
    w->clients.tracking = tracking_create(&w->clients);
    w->clients.wait_queues = wait_queues_create(&w->clients, waiters_wake);
    use_reports_create(&w->clients);
    hot_cache_create(&w->clients);
    regional_set(&w->clients);
    access_create(&w->clients, client_command_describe);
    if (index == 0) acl_poller_create(&w->clients);
    commands_init(&w->commands, &w->clients, index == 0 ? config_ctx : NULL);
    w->commands.repair = w->repair;
    w->complete = true;
    w->ticked_us = io_now_us(t->io);
    io_timer_init(&w->cron, on_cron);
    io_timer_set(t->io, &w->cron, w->ticked_us + CRON_US);
    crew_open(t);
    sentinels_tend(w->servers.sentinels, w->ticked_us);
    acl_poller_tend(&w->clients, w->ticked_us);
    if (index == 0 && !exporter_start(&w->exporter, &w->commands)) return false;
    return is_successor(w) || listen_everywhere(w);
}

/* Until the map has come, clients would get errors, and the former process serves them well. */
bool worker_take_over(struct worker *w) {
    if (!is_successor(w)) return true;
    int64_t until_us = io_now_us(w->thread.io) + MAP_WAIT_US;
    while (topology_shards(w->servers.map) == 0 && !w->thread.closing && io_now_us(w->thread.io) < until_us)
        worker_turn(w);
    return !w->thread.closing && !w->retiring && listen_everywhere(w);
}

/* The publisher's proposals end with it, and may belong to any thread. */
void worker_deinit(struct worker *w) {
    struct thread *t = &w->thread;
    if (w->complete) {
        publisher_destroy(&w->servers.publisher);
        sentinels_destroy(&w->servers.sentinels);
        crossings_destroy(&w->servers.crossings);
        function_sync_destroy(&w->function_sync);
        w->commands.repair = NULL;
        repair_destroy(&w->repair);
        copies_tend(&w->commands);
        acl_poller_destroy(&w->clients);
        http_server_destroy(&w->exporter.monitoring.http);
        commands_deinit(&w->commands);
        monitor_destroy(&w->clients.monitor);
        hot_cache_destroy(&w->clients);
        regional_destroy(&w->clients);
        use_reports_destroy(&w->clients);
        wait_queues_destroy(&w->clients.wait_queues);
        tracking_destroy(&w->clients.tracking);
        subscriptions_destroy(&w->clients.subscriptions);
        subscriber_counts_destroy(&w->clients.subscriber_counts);
        access_destroy(&w->clients);
        probe_deinit(&w->clients);
        clients_deinit(&w->clients);
        tracking_conns_deinit_all(&w->servers);
        servers_deinit(&w->servers);
    }
    if (t->index + 1 == t->crew->count) {
        hints_destroy(t->crew);
        abandoned_destroy(t->crew);
    }
    requests_deinit(t);
    thread_deinit(t);
}

/* Elements that were popped for clients that have left exist only here. They get request-timeout in all. */
static bool awaits_requeues(struct worker *w) {
    if (!requeue_is_pending(&w->clients)) return false;
    if (w->requeues_awaited_us == 0) w->requeues_awaited_us = io_now_us(w->thread.io);
    return !retry_is_over(&w->thread, w->requeues_awaited_us);
}

void worker_close(struct worker *w) {
    struct thread *t = &w->thread;
    w->settling = !regional_may_close(&w->clients);
    w->settling |= awaits_requeues(w);
    if (w->settling) return;
    t->closing = true;
    io_timer_cancel(t->io, &w->cron);
    http_server_close(w->exporter.monitoring.http);
    listeners_close(&w->listeners, LISTENERS_CLOSE);
    clients_close(&w->clients);
    hot_cache_close(&w->clients);
    regional_close(&w->clients);
    wait_queues_close(w->clients.wait_queues);
    servers_close(&w->servers);
    sentinels_close(w->servers.sentinels);
    retry_end(t);
}

void worker_retire(struct worker *w) {
    if (w->retiring || w->thread.closing) return;
    w->retiring = true;
    if (w->clients.access) w->clients.access->is_retiring = true;
    http_server_close(w->exporter.monitoring.http);
    listeners_close(&w->listeners, LISTENERS_HAND_OVER);
}

static void drain(struct thread *t, struct retry *retry) {
    struct worker *w = LIST_OWNER(retry, struct worker, drain);
    if (t->closing) return;
    w->settling |= !drain_step(&w->clients, io_now_us(t->io) - w->stopped_us);
    retry_after(t, retry, w->drain_steps++, drain);
}

void worker_stop(struct worker *w) {
    if (w->drain_steps || w->thread.closing) return;
    w->stopped_us = w->requeues_awaited_us = io_now_us(w->thread.io);
    listeners_close(&w->listeners, LISTENERS_CLOSE);
    worker_retire(w);
    drain(&w->thread, &w->drain);
}

/* No client is left, and none can come. Threads end together: until then each answers what others ask. */
static bool is_deserted(struct worker *w) {
    const struct crew *crew = w->thread.crew;
    unsigned *occupied = &w->thread.crew->occupied;
    if (!listeners_drained(&w->listeners) || !list_empty(&w->clients.all) || awaits_requeues(w)) return false;
    if (w->vacated) return __atomic_load_n(occupied, __ATOMIC_SEQ_CST) == 0;
    w->vacated = true;
    if (__atomic_sub_fetch(occupied, 1, __ATOMIC_SEQ_CST)) return false;
    for (unsigned i = 0; i < crew->count; i++)
        io_waker_fire(&crew->threads[i]->inbox.waker);
    return true;
}

static bool drained(const struct worker *w) {
    return http_server_drained(w->exporter.monitoring.http) && listeners_drained(&w->listeners) &&
           list_empty(&w->clients.all) && servers_drained(&w->servers) &&
           sentinels_drained(w->servers.sentinels) && io_jobs_pending(w->thread.io) == 0;
}

bool worker_turn(struct worker *w) {
    struct thread *t = &w->thread;
    if (unlikely(w->settling) || (unlikely(w->retiring) && !t->closing && is_deserted(w))) worker_close(w);
    if (t->closing && drained(w)) return false;
    bool frees = t->pool.dying || (!t->closing && tracking_has_work(w->clients.tracking));
    struct traffic *traffic = &w->servers.traffic;
    int64_t timeout_us =
        t->closing ? -1 : waves_timeout_us(traffic, io_now_us(t->io), !list_empty(&w->clients.dirty));
    io_turn(t->io, frees ? 0 : timeout_us);
    if (!t->closing) {
        clients_go_on(&w->clients);
        monitor_flush(w->clients.monitor);
        bool holds = waves_hold(traffic, io_now_us(t->io));
        waves_send(traffic, io_now_us(t->io), !list_empty(&w->clients.dirty));
        (holds ? clients_flush_answered : clients_flush)(&w->clients);
        tracking_turn_end(w->clients.tracking);
    }
    resp_arena_reset(&t->arena);
    resp_pool_step(&t->pool, CHUNKS_FREED);
    return true;
}
