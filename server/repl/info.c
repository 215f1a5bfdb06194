/* The replication fields of INFO, and the ROLE command. Names and formats are those of Redis, where
 * offsets of the backlog count from 1. */
#include "server/repl/repl.h"

#define LINE(...) buf_printf(out, __VA_ARGS__)

static long long seconds_since(const struct repl *r, int64_t us) {
    return (io_now_us(r->parts.io) - us) / 1000000;
}

static void write_sync_progress(const struct repl *r, struct buf *out) {
    const struct uplink *u = &r->uplink;
    long long total =
        u->transfer.form == TRANSFER_COUNTED ? (long long)u->transfer.bytes + u->transfer.left : 0;
    long long read = (long long)u->transfer.bytes, left = total ? u->transfer.left : -read;
    LINE("master_sync_total_bytes:%lld\r\nmaster_sync_read_bytes:%lld\r\nmaster_sync_left_bytes:%lld\r\n",
         total, read, left);
    LINE("master_sync_perc:%.2f\r\nmaster_sync_last_io_seconds_ago:%lld\r\n",
         total ? (double)read * 100 / (double)total : 0.0, seconds_since(r, u->heard_us));
}

static unsigned long long sync_work_done(const struct uplink *u) {
    if (uplink_is_storing(u) && u->parts.aof->rewrite) return aof_rewrite_work_done(u->parts.aof->rewrite);
    return (u->transfer.receiver ? rdb_receiver_keys(u->transfer.receiver) : 0) +
           (u->merge ? merge_work_done(u->merge) : 0);
}

static void write_uplink(const struct repl *r, struct buf *out) {
    const struct uplink *u = &r->uplink;
    bool up = uplink_shown_state(u) == UPLINK_UP, syncs = uplink_shown_state(u) == UPLINK_LOADING;
    LINE("master_host:%s\r\nmaster_port:%d\r\nmaster_link_status:%s\r\n", u->host, u->port,
         up ? "up" : "down");
    if (!up && u->login_rejected) LINE("master_link_login:rejected\r\n");
    if (!up && u->rejected[0]) {
        long long left_s = -seconds_since(r, u->paused_until_us);
        LINE("master_link_error:%s\r\nmaster_link_retry_in_seconds:%lld\r\n", u->rejected,
             left_s > 0 ? left_s : 0);
    }
    LINE("master_last_io_seconds_ago:%lld\r\nmaster_sync_in_progress:%d\r\n",
         up ? seconds_since(r, u->heard_us) : -1, syncs);
    LINE("slave_read_repl_offset:%llu\r\nslave_repl_offset:%llu\r\n",
         (unsigned long long)(u->state == UPLINK_UP ? uplink_received_offset(u) : r->stream.backlog.end),
         (unsigned long long)r->stream.applied);
    if (syncs) write_sync_progress(r, out);
    if (syncs || u->merge) LINE("master_sync_work_done:%llu\r\n", sync_work_done(u));
    if (!up) LINE("master_link_down_since_seconds:%lld\r\n", seconds_since(r, u->down_since_us));
    if (up)
        LINE("master_link_up_since_seconds:%lld\r\nmaster_client_io_thread:0\r\n",
             seconds_since(r, u->began_us));
    LINE("total_disconnect_time_sec:%lld\r\n",
         u->stats.down_us / 1000000 +
             (u->state != UPLINK_UP && u->stats.was_up ? seconds_since(r, u->down_since_us) : 0));
    LINE("master_current_sync_attempts:%llu\r\nmaster_total_sync_attempts:%llu\r\n",
         (unsigned long long)u->stats.attempts,
         (unsigned long long)(u->stats.attempts_total - u->stats.attempts_elsewhere));
    unsigned long long buffered = uplink_sync_waiting_bytes(u), peak = u->stats.sync_buffer_peak;
    LINE("replica_full_sync_buffer_size:%llu\r\nreplica_full_sync_buffer_peak:%llu\r\n", buffered, peak);
    LINE("replicas_repl_buffer_size:%llu\r\nreplicas_repl_buffer_peak:%llu\r\n", buffered, peak);
    LINE("slave_priority:%d\r\nslave_read_only:%d\r\nreplica_announced:%d\r\n", r->conf.priority,
         r->conf.read_only, r->conf.announced);
    LINE("master_refused_empty:%d\r\n", u->state == UPLINK_REFUSED);
    uplink_write_site_info(u, out);
}

static void write_replica(const struct repl *r, const struct replica *replica, unsigned number,
                          struct buf *out) {
    char host[IO_ADDR_TEXT_MAX];
    bool online = replica->state == REPLICA_ONLINE;
    LINE("slave%u:ip=%s,port=%d,state=%s,offset=%llu,lag=%lld\r\n", number,
         replica_host(&r->replicas, replica, host), replica->port, replica_state_name(replica->state),
         (unsigned long long)replica->acked, online ? seconds_since(r, replica->acked_us) : 0);
}

static void write_replication(struct buf *out, void *module) {
    const struct repl *r = module;
    const struct repl_stream *s = &r->stream;
    unsigned number = 0;
    LINE("role:%s\r\n", repl_is_replica(r) ? "slave" : "master");
    if (repl_is_replica(r)) write_uplink(r, out);
    discarded_write_info(&r->uplink.discarded, out);
    verify_write_info(&r->verify, out);
    LINE("connected_slaves:%u\r\n", replicas_count_servers(&r->replicas));
    LINE("replicas_waiting_psync:0\r\n"); /* a full sync has no second connection */
    if (r->conf.min_to_write && r->conf.max_lag_s)
        LINE("min_slaves_good_slaves:%u\r\n", replicas_good(&r->replicas, r->conf.max_lag_s));
    LIST_EACH(const struct replica, replica, &r->replicas.all, link) {
        if (replica_is_server(replica)) write_replica(r, replica, number++, out);
    }
    far_replicas_write_info(&r->far, out);
    LINE("feature_level:%d\r\nfeature_level_usable:%u\r\nfeature_level_data:%u\r\n", FEATURE_LEVEL_CURRENT,
         replica_levels_usable(&r->levels), replica_levels_of_data(&r->levels));
    LINE("master_failover_state:%s\r\nmaster_replid:%s\r\n", failover_state_name(r->failover.state), s->id);
    LINE("master_replid2:%s\r\nmaster_repl_offset:%llu\r\n",
         s->previous_id[0] ? s->previous_id : "0000000000000000000000000000000000000000",
         (unsigned long long)s->applied);
    LINE("second_repl_offset:%lld\r\n", s->previous_id[0] ? (long long)s->previous_end + 1 : -1);
    uint64_t start = backlog_start(&s->backlog);
    LINE("repl_backlog_active:%d\r\nrepl_backlog_size:%zu\r\n", s->active, s->backlog.size);
    LINE("repl_backlog_first_byte_offset:%llu\r\nrepl_backlog_histlen:%llu\r\n",
         s->active ? (unsigned long long)start + 1 : 0, (unsigned long long)(s->backlog.end - start));
}

static void write_stats(struct buf *out, void *module) {
    const struct repl *r = module;
    LINE("sync_full:%llu\r\nsync_partial_ok:%llu\r\nsync_partial_err:%llu\r\n",
         (unsigned long long)r->stats.full + r->catch_up.given_up, (unsigned long long)r->stats.partial_ok,
         (unsigned long long)r->stats.partial_refused);
    LINE("sync_catch_up:%llu\r\n", (unsigned long long)r->catch_up.sent);
    LINE("replica_uses_sent:%llu\r\nreplica_uses_dropped:%llu\r\nreplica_uses_received:%llu\r\n",
         (unsigned long long)r->use_reports.sent, (unsigned long long)r->use_reports.log.dropped,
         (unsigned long long)r->use_reports.received);
    LINE("total_net_repl_input_bytes:%llu\r\ntotal_net_repl_output_bytes:%llu\r\n",
         (unsigned long long)r->uplink.bytes_in, (unsigned long long)r->replicas.bytes_out);
}

static void write_memory(struct buf *out, void *module) {
    const struct repl *r = module;
    uint64_t kept = r->stream.backlog.end - backlog_start(&r->stream.backlog);
    if (kept > r->stream.backlog.size) kept = r->stream.backlog.size;
    LINE("mem_replication_backlog:%llu\r\nmem_total_replication_buffers:%zu\r\n", (unsigned long long)kept,
         r->stream.memory.bytes);
}

void repl_register_info(void *r, struct info_registry *registry) {
    static const struct info_section replication = {"replication", "Replication", INFO_DEFAULT,
                                                    INFO_RANK_REPLICATION, write_replication};
    static const struct info_section stats = {"stats", "Stats", INFO_DEFAULT, INFO_RANK_STATS + 30,
                                              write_stats};
    static const struct info_section memory = {"memory", "Memory", INFO_DEFAULT, INFO_RANK_MEMORY + 40,
                                               write_memory};
    info_register(registry, &replication, r);
    info_register(registry, &stats, r);
    info_register(registry, &memory, r);
}

void repl_reset_stats(void *owner) {
    struct repl *r = owner;
    r->stats = (struct repl_stats){0};
    r->use_reports.sent = r->use_reports.received = r->use_reports.log.dropped = 0;
    r->far.raw_bytes = r->far.sent_bytes = 0;
    r->catch_up.sent = r->catch_up.given_up = 0;
    r->uplink.bytes_in = r->uplink.bytes_out = r->replicas.bytes_out = 0;
}

/* --- ROLE --- */

static void write_replicas(const struct repl *r, struct resp_writer *w) {
    char host[IO_ADDR_TEXT_MAX];
    struct resp_deferred list = resp_deferred(w);
    size_t count = 0;
    LIST_EACH(const struct replica, replica, &r->replicas.all, link) {
        if (!replica_is_online_server(replica)) continue;
        resp_array(w, 3);
        resp_bulk_cstr(w, replica_host(&r->replicas, replica, host));
        resp_bulk_int(w, replica->port);
        resp_bulk_int(w, (int64_t)replica->acked);
        count++;
    }
    resp_deferred_fill(w, list, RESP_ARRAY, count);
}

void repl_cmd_role(struct call *call) {
    const struct repl *r = call->module;
    struct resp_writer *w = call->reply;
    if (!repl_is_replica(r)) {
        resp_array(w, 3);
        resp_bulk_cstr(w, "master");
        resp_int(w, (int64_t)r->stream.applied);
        write_replicas(r, w);
        return;
    }
    resp_array(w, 5);
    resp_bulk_cstr(w, "slave");
    resp_bulk_cstr(w, r->uplink.host);
    resp_int(w, r->uplink.port);
    resp_bulk_cstr(w, uplink_state_name(uplink_shown_state(&r->uplink)));
    resp_int(w, uplink_shown_state(&r->uplink) == UPLINK_UP ? (int64_t)r->stream.applied : -1);
}
