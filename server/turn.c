/* A turn of the event loop, which drives all modules, and the periodic work between turns.
 *
 *      io_turn ─► clock ─► net_run (requests) ─► net_flush ─► background (tasks, expiry, freeing)
 *
 * This file decides the order of the stages and how long the loop may sleep; loop.c measures a turn and
 * limits its stages. A server that is stopping keeps turning until every module has drained (wind_down). */
#include "common/base/clock.h"
#include "common/io/io_file.h"
#include "common/io/io_job.h"
#include "server/keyspace/background/expire.h"
#include "server/keyspace/state/txn_records.h"
#include "server/server_int.h"

#define SAMPLE_US          100000
#define TLS_SAMPLES        10 /* between two looks at certificates */
#define TRIM_SAMPLES       10 /* between two trims of a busy server's reply pool */
#define TRANSACTION_ROUNDS 4
#define LOAD_SLICE_US      2000
#define LISTEN_US          10000 /* how long the loop sleeps while a script waits for its debugger */
#define LOAD_STEPS         4     /* per turn, where time stands still */
#define CHUNKS_FREED       512   /* of abandoned replies, per turn */
#define CLOCK_SET_MS       500   /* what is less comes from reading two clocks, or adds up */

/* --- periodic work --- */

/* A busy server trims too, or one long reply would stay in used_memory for as long as any command runs. */
static void trim_reply_pool(struct server *s) {
    uint64_t commands = exec_stats(s->exec)->commands;
    if (commands == s->sampled_commands || s->samples % TRIM_SAMPLES == 0) resp_pool_trim(&s->pool);
    s->sampled_commands = commands;
}

static void on_sample(struct io_timer *timer) {
    struct server *s = LIST_OWNER(timer, struct server, sampling);
    int64_t start_us = clock_monotonic_us(), now_us = io_now_us(s->io);
    const char *refusal = io_disk_refusal(s->io);
    if (unlikely(refusal != NULL)) log_notice(&s->log, "%s", refusal);
    if (!s->system.cron_paused) {
        system_sample(&s->system);
        persist_cron(&s->persist);
        s->keyspace.told_bytes = 0;
        trim_reply_pool(s);
        journal_trim(&s->aof.journal);
        compactor_tick(&s->compactor);
        loop_sample(&s->loop, now_us);
        if (++s->samples % TLS_SAMPLES == 0) tls_look_at_files(&s->tls);
    }
    /* On the grid of its period, where net's timer is as well: one turn for both. */
    io_timer_set(s->io, timer, now_us - now_us % SAMPLE_US + SAMPLE_US);
    if (s->loop.measured) loop_cron_took(&s->loop, clock_monotonic_us() - start_us);
}

void server_start_sampling(struct server *s) {
    io_timer_init(&s->sampling, on_sample);
    io_timer_set(s->io, &s->sampling, io_now_us(s->io) + SAMPLE_US);
}

/* --- the loop --- */

static bool transactions_can_advance(const struct server *s) {
    return s->lock_queue && (lock_queue_has_work(s->lock_queue) || safe_waits_have_work(s->safe_waits));
}

/* How long the loop may sleep: not at all while something is left to do, otherwise until the next deadline.
 */
static int64_t patience_us(const struct server *s) {
    bool loads = !compression_delays_loading(&s->compression);
    if (s->load_more && loads) return 0;
    if (s->closing) return -1;
    if (unlikely(exec_has_yielded(s->exec)))
        return exec_is_listening(s->exec) && !net_has_work(s->net) ? LISTEN_US : 0;
    int64_t background_us = loop_patience_us(&s->loop),
            compress_us = compression_patience_us(&s->compression);
    if (compress_us >= 0 && (background_us < 0 || compress_us < background_us)) background_us = compress_us;
    if (s->pool.dying || net_has_work(s->net) || background_us == 0) return 0;
    if ((loads && persist_load_due(&s->persist)) || repl_has_work(&s->repl) || tracking_has_work(s->tracking))
        return 0;
    if (unlikely(s->migration.busy) && !s->system.saving && migration_has_work(&s->migration)) return 0;
    if (!s->system.saving && (transactions_can_advance(s) || transactions_have_work(&s->transactions)))
        return 0;
    int64_t next_ms = expire_next_ms(&s->keyspace), due_ms = exec_next_due_ms(s->exec);
    if (due_ms < next_ms) next_ms = due_ms;
    if (next_ms == INT64_MAX) return background_us;
    int64_t wait_us = next_ms * 1000 - io_wall_us(s->io);
    if (background_us > 0 && background_us < wait_us) wait_us = background_us;
    return wait_us > 0 ? wait_us : 0;
}

/* True when everything has drained. */
static bool wind_down(struct server *s) {
    if (!s->closing) {
        net_stop_listening(s->net); /* before any client hears of the end */
        live_view_close(s->view);
        http_server_close(s->metrics.monitoring.http);
        guard_freeze_role(&s->guard);
        scripts_abandon(&s->scripts);
        ahead_deinit(&s->ahead, &s->account);
        supervisor_stopping(&s->options.supervisor);
        s->closing = true;
        io_timer_cancel(s->io, &s->sampling);
    }
    if (!transactions_stop(&s->transactions)) return false;
    if (!shared_stop(&s->shared) || !migration_stop(&s->migration)) return false;
    if (!repl_stop(&s->repl) || !guard_stop(&s->guard) || !cluster_stop(s->cluster)) return false;
    if (!http_server_drained(s->metrics.monitoring.http) || !live_view_drained(s->view)) return false;
    bool kept = aof_stop(&s->aof), persisted = persist_close(&s->persist);
    bool over = net_close(s->net) && persisted && kept && (s->leave_memory || io_jobs_pending(s->io) == 0);
    if (over) guard_mark_clean_shutdown(&s->guard);
    return over;
}

/* The end of one wait often begins the next: a lock is granted, and is safe at once. */
static void advance_transactions(struct server *s) {
    transactions_receive(&s->transactions);
    for (int round = 0; round < TRANSACTION_ROUNDS && transactions_can_advance(s); round++) {
        lock_queue_update(s->lock_queue);
        if (exec_has_yielded(s->exec)) return;
        safe_waits_update(s->safe_waits);
        if (!lock_queue_has_work(s->lock_queue)) break;
    }
    safe_waits_ask(s->safe_waits);
    transactions_flush(&s->transactions);
}

static void run_requests(struct server *s) {
    if (s->lock_queue) {
        transactions_follow_role(&s->transactions);
        lock_queue_turn_begin(s->lock_queue);
    }
    exec_run_due(s->exec);
    if (unlikely(repl_has_work(&s->repl))) repl_run(&s->repl, loop_request_slice_us(&s->loop));
    net_run(s->net, loop_request_slice_us(&s->loop));
    if (s->lock_queue && !exec_has_yielded(s->exec)) advance_transactions(s);
}

/* Behind the requests, while a script has yielded: others are told so, or may stop it. Nothing else may
 * change data or begin a snapshot; what was written before reaches the disk and the replicas. */
static void end_turn_beside_script(struct server *s) {
    if (!s->aof.journal.in_exec) journal_turn(&s->aof.journal);
    repl_propagate(&s->repl);
    guard_before_replies(&s->guard);
    net_flush(s->net);
    guard_turn_end(&s->guard);
    loop_turn_end(&s->loop);
}

void server_on_loaded(void *owner) {
    struct server *s = owner;
    s->ready = true;
    repl_ready(&s->repl);
    guard_ready(&s->guard);
    log_notice(&s->log, "Ready to accept connections");
    supervisor_ready(&s->options.supervisor);
    system_check_dir(&s->system);
}

static void load_slice(struct server *s) {
    if (!persist_load_due(&s->persist) || compression_delays_loading(&s->compression)) return;
    int64_t end_us = clock_monotonic_us() + LOAD_SLICE_US;
    do {
        persist_load_step(&s->persist);
    } while (persist_load_due(&s->persist) && clock_monotonic_us() < end_us);
    compression_file_progressed(&s->compression);
}

/* The same of the append-only file. */
static void load_journal(struct server *s) {
    if (compression_delays_loading(&s->compression)) return;
    int64_t until_us = clock_monotonic_us() + LOAD_SLICE_US;
    int steps = 0;
    do {
        s->load_more = aof_load_some(&s->aof);
    } while (s->load_more && (s->loop.measured ? clock_monotonic_us() < until_us : ++steps < LOAD_STEPS));
    compression_file_progressed(&s->compression);
    if (aof_is_loading(&s->aof)) return;
    s->load_more = false;
    if (s->aof.state == AOF_FAILED)
        s->failed = true;
    else if (!s->ready)
        server_on_loaded(s);
}

static void move_slots(struct server *s) {
    if (s->system.saving) {
        migration_interrupt(&s->migration);
    } else if (!loop_turn_is_over(&s->loop)) {
        migration_work(&s->migration);
        repl_propagate(&s->repl);
    }
}

static void compress_strings(struct server *s) {
    if (!loop_enters(&s->loop, LOOP_COMPRESS)) return;
    int64_t begun_us = clock_monotonic_us();
    compression_run_slice(&s->compression);
    loop_note_slice(&s->loop, "compress", begun_us);
}

int64_t server_wall_ahead_ms(const struct server *s) {
    return (io_wall_us(s->io) - io_now_us(s->io)) / 1000;
}

/* Deadlines of keys mean the wall's time, those of commands that wait mean a length of time. */
static void tell_time(struct server *s) {
    int64_t ahead_ms = server_wall_ahead_ms(s), by_ms = ahead_ms - s->wall_ahead_ms;
    if (unlikely(by_ms <= -CLOCK_SET_MS || by_ms >= CLOCK_SET_MS)) {
        s->wall_ahead_ms = ahead_ms;
        exec_clock_was_set(s->exec, by_ms);
        txn_records_clock_was_set(&s->keyspace, by_ms);
    }
    keyspace_set_now(&s->keyspace, io_wall_us(s->io) / 1000);
}

/* The clock is read only while there is an append-only file. */
static void turn_aof(struct server *s) {
    bool timed = s->aof.state != AOF_OFF && s->loop.measured;
    int64_t start_us = timed ? clock_monotonic_us() : 0;
    aof_turn(&s->aof);
    if (timed) s->loop.stats.aof_usec_total += (uint64_t)(clock_monotonic_us() - start_us);
}

bool server_turn(struct server *s) {
    mem_account_enter(&s->account);
    if (s->persist.failed || s->failed) return false;
    if (s->system.stopping && wind_down(s)) return false;
    io_turn(s->io, patience_us(s));
    loop_turn_begin(&s->loop);
    if (loop_turn_is_over(&s->loop) && !s->closing) {
        loop_turn_end(&s->loop);
        return true;
    }
    ahead_turn(&s->ahead);
    compactor_turn(&s->compactor);
    if (unlikely(exec_listener_is_orphaned(s->exec)) && !s->closing) exec_resume_yielded(s->exec);
    if (unlikely(exec_has_yielded(s->exec)) && !s->closing) {
        guard_turn_begin(&s->guard);
        net_run(s->net, loop_request_slice_us(&s->loop));
        if (exec_has_yielded(s->exec) && !exec_is_listening(s->exec)) exec_resume_yielded(s->exec);
        end_turn_beside_script(s);
        return true;
    }
    tell_time(s);
    s->keyspace.journal_bytes = journal_memory(&s->aof.journal);
    guard_turn_begin(&s->guard);
    if (unlikely(aof_is_loading(&s->aof)) && !s->closing) load_journal(s);
    if (!s->closing) {
        if (!s->system.saving) migration_turn_begin(&s->migration);
        persist_turn(&s->persist);
        /* Nothing may change while the last snapshot is made. */
        if (!s->system.saving && loop_enters(&s->loop, LOOP_REQUESTS)) run_requests(s);
        if (unlikely(exec_has_yielded(s->exec))) {
            end_turn_beside_script(s);
            return true;
        }
        if (unlikely(s->keyspace.follows != s->oom.follows)) oom_take_role(&s->oom, s->keyspace.follows);
        repl_propagate(&s->repl);
        tracking_turn_end(s->tracking);
        guard_before_replies(&s->guard);
        if (loop_enters(&s->loop, LOOP_REPLIES)) net_flush(s->net);
        load_slice(s);
        if (loop_background_due(&s->loop)) {
            if (unlikely(s->keyspace.evicting)) resp_pool_trim(&s->pool);
            loop_background(&s->loop);
            if (!s->system.saving) exec_run_due(s->exec);
        }
        if (unlikely(s->migration.busy)) move_slots(s);
        if (unlikely(compression_is_due(&s->compression, io_now_us(s->io)))) compress_strings(s);
        turn_aof(s);
        tracking_turn_end(s->tracking); /* keys that expired */
        guard_before_replies(&s->guard);
        if (!loop_turn_is_over(&s->loop)) net_flush(s->net);
        resp_pool_step(&s->pool, CHUNKS_FREED);
    }
    guard_turn_end(&s->guard);
    loop_turn_end(&s->loop);
    return true;
}
