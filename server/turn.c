/* A turn of the event loop, and the periodic work between turns.
 *
 *      io_turn ─► clock ─► net_run (requests) ─► net_flush ─► background (tasks, expiry, freeing)
 *
 * This file drives the core (clock, loading, clients, the keyspace's background work), and between those the
 * stages in which the modules have their steps (server/module/module.h). server/loop measures a turn and
 * limits its stages. A server that is stopping keeps turning until every module has drained (wind_down). */
#include "common/base/clock.h"
#include "common/base/num.h"
#include "common/io/io_file.h"
#include "common/io/io_job.h"
#include "server/keyspace/background/expire.h"
#include "server/keyspace/state/txn_records.h"
#include "server/memory/budget/budget.h"
#include "server/server_int.h"
#include "server/types/hash/hash_template.h"
#include <sys/param.h>

#define TICK_US          100000
#define SECOND_US        1000000
#define RESTING_COMMANDS 10 /* since the latest tick: about what sentinels, replicas and proxies send */
#define LOAD_SLICE_US    2000
#define LISTEN_US        10000     /* how long the loop sleeps while a script waits for its debugger */
#define LOAD_STEPS       4         /* per turn, where time stands still */
#define SMALL_LOAD_BYTES (2 << 20) /* Redis loads as much before it reads a request */
#define SMALL_LOAD_US    1000000   /* a load that takes longer is reported after all */
#define CLOCK_SET_MS     500       /* what is less comes from reading two clocks, or adds up */

static inline __attribute__((always_inline)) void run_stage(struct server *s, enum module_stage stage) {
    for (const struct module_step *step = s->modules.steps[stage]; step->run; step++)
        step->run(step->self, &s->loop);
}

/* --- periodic work --- */

/* Timers of one period share a turn if they are on its grid. */
static int64_t next_on_grid(int64_t now_us, int64_t period_us) {
    return now_us - now_us % period_us + period_us;
}

static void run_periodic_steps(struct server *s, bool is_second) {
    if (is_second) run_stage(s, STAGE_SECOND);
    if (is_second) hash_templates_sweep(s->keyspace.hash_templates);
    run_stage(s, STAGE_TICK);
    /* A busy server trims too, or one long reply would stay in used_memory as long as any command runs. */
    if (is_second || exec_stats(s->exec)->commands == s->tick.commands) resp_pool_trim(&s->pool);
    loop_sample(&s->loop, io_now_us(s->io));
}

static void on_tick(struct io_timer *timer) {
    struct server *s = LIST_OWNER(timer, struct server, tick.timer);
    int64_t start_us = clock_monotonic_us(), now_us = io_now_us(s->io);
    const char *refusal = io_disk_refusal(s->io);
    if (unlikely(refusal != NULL)) log_notice(&s->log, "%s", refusal);
    if (!s->system.cron_paused) run_periodic_steps(s, now_us >= s->tick.second_due_us);
    s->tick.commands = exec_stats(s->exec)->commands;
    s->tick.dirty = s->keyspace.dirty;
    s->tick.due_us = next_on_grid(now_us, TICK_US);
    s->tick.second_due_us = next_on_grid(now_us, SECOND_US);
    s->tick.resting = true;
    io_timer_set(s->io, timer, s->tick.second_due_us);
    if (s->loop.measured) loop_cron_took(&s->loop, clock_monotonic_us() - start_us);
}

void server_start_ticks(struct server *s) {
    io_timer_init(&s->tick.timer, on_tick);
    s->tick.second_due_us = next_on_grid(io_now_us(s->io), SECOND_US);
    io_timer_set(s->io, &s->tick.timer, io_now_us(s->io) + TICK_US);
}

static bool needs_next_tick(const struct server *s) {
    return exec_stats(s->exec)->commands - s->tick.commands > RESTING_COMMANDS ||
           s->keyspace.dirty != s->tick.dirty || modules_need_ticks(&s->modules);
}

/* A wake-up costs more than all that an idle tick does. So a server at rest sleeps through its ticks, and has
 * one when something else wakes it. */
static void turn_io_at_rest(struct server *s, int64_t timeout_us) {
    if (needs_next_tick(s)) {
        s->tick.resting = false;
        io_timer_set(s->io, &s->tick.timer, s->tick.due_us);
    }
    io_turn(s->io, timeout_us);
    if (s->tick.resting && io_now_us(s->io) >= s->tick.due_us) on_tick(&s->tick.timer);
}

/* --- the loop --- */

static bool loading_waits(const struct server *s) {
    return compression_delays_loading(&s->compression) || budget_delays(s->keyspace.budget, GROWTH_LOAD);
}

void server_begin_loading(struct server *s) {
    s->load_more = aof_is_loading(&s->aof);
    uint64_t bytes = s->load_more ? s->loading.total_bytes : (uint64_t)s->persist.found.file.size;
    if (bytes <= SMALL_LOAD_BYTES) s->requests_wait_until_us = io_now_refresh(s->io) + SMALL_LOAD_US;
    if (!s->load_more) persist_load(&s->persist);
}

/* Requests wait while a start loads small files, because programs send them as soon as the port is open. */
static bool requests_wait(const struct server *s) {
    return unlikely(!s->ready) && io_now_us(s->io) < s->requests_wait_until_us;
}

/* How long the loop may sleep: not at all while something is left to do, otherwise until the next deadline.
 */
static int64_t patience_us(const struct server *s) {
    bool loads = !loading_waits(s);
    if (s->load_more && loads) return 0;
    if (s->closing) return -1;
    if (unlikely(exec_has_yielded(s->exec)))
        return exec_is_listening(s->exec) && !net_has_work(s->net) ? LISTEN_US : 0;
    if (s->pool.dying || (loads && persist_load_due(&s->persist))) return 0;
    if (net_has_work(s->net) && !requests_wait(s)) return 0;
    int64_t wait_us = loop_patience_us(&s->loop);
    if (wait_us < 0) wait_us = MODULE_IDLE;
    if (requests_wait(s)) wait_us = MIN(wait_us, s->requests_wait_until_us - io_now_us(s->io));
    for (const struct module_deadline *d = s->modules.deadlines; d->next_due_us; d++) {
        int64_t due_us = d->next_due_us(d->self, &s->loop);
        if (due_us < wait_us) wait_us = due_us;
    }
    if (wait_us == 0) return 0;
    int64_t next_ms = expire_next_ms(&s->keyspace), due_ms = exec_next_due_ms(s->exec);
    if (due_ms < next_ms) next_ms = due_ms;
    if (next_ms == INT64_MAX) return wait_us == MODULE_IDLE ? -1 : wait_us;
    return num_clamp(next_ms * 1000 - io_wall_us(s->io), 0, wait_us);
}

/* True when everything has drained. */
static bool wind_down(struct server *s) {
    if (!s->closing) {
        net_stop_listening(s->net); /* before any client hears of the end */
        modules_begin_stop(&s->modules);
        s->closing = true;
        s->tick.resting = false;
        io_timer_cancel(s->io, &s->tick.timer);
    }
    for (enum module_stop_phase phase = 0; phase < STOP_FILES; phase++)
        if (!modules_stop(&s->modules, phase)) return false;
    bool files_closed = modules_stop(&s->modules, STOP_FILES);
    bool over = net_close(s->net) && files_closed && (s->leave_memory || io_jobs_pending(s->io) == 0);
    if (over) guard_mark_clean_shutdown(&s->guard);
    return over;
}

/* Nothing may change while the last snapshot is made, nor in the turn in which it has been finished. */
static bool data_is_final(const struct server *s) {
    return s->system.saving || s->system.stopping;
}

static void run_requests(struct server *s) {
    run_stage(s, STAGE_BEFORE_REQUESTS);
    exec_run_due(s->exec);
    run_stage(s, STAGE_REQUESTS);
    if (!requests_wait(s)) net_run(s->net, loop_request_slice_us(&s->loop));
    if (s->modules.steps[STAGE_AFTER_REQUESTS]->run && !exec_has_yielded(s->exec))
        run_stage(s, STAGE_AFTER_REQUESTS);
}

/* Behind the requests, while a script has yielded: others are told so, or may stop it. Nothing else may
 * change data or begin a snapshot; what was written before reaches the disk and the replicas. */
static void end_turn_beside_script(struct server *s) {
    run_stage(s, STAGE_BESIDE_SCRIPT);
    run_stage(s, STAGE_BEFORE_REPLIES);
    net_flush(s->net);
    run_stage(s, STAGE_END);
    loop_turn_end(&s->loop);
}

void server_on_loaded(void *owner) {
    struct server *s = owner;
    if (!move_replay_check_logs(&s->migration.replay) || !server_accept_data(s)) {
        s->failed = true;
        s->persist.loading = s->keyspace.paused = true; /* the rest of this turn must change no key */
        return;
    }
    s->ready = true;
    guard_check_files(&s->guard);
    repl_ready(&s->repl);
    if (!s->guard.store.now.keeps_receipts) receipt_table_distrust(&s->inquiries.table);
    s->guard.store.next.keeps_receipts = true;
    guard_ready(&s->guard);
    net_log_ready(s->net);
    supervisor_ready(&s->options.supervisor);
    system_check_dir(&s->system);
}

/* A simulation counts steps instead of time, so that a seed replays. */
static bool load_slice_lasts(const struct server *s, int64_t until_us, int steps) {
    if (budget_delays(s->keyspace.budget, GROWTH_LOAD)) return false;
    return s->loop.measured ? clock_monotonic_us() < until_us : steps < LOAD_STEPS;
}

static void load_slice(struct server *s) {
    if (!persist_load_due(&s->persist) || loading_waits(s)) return;
    int64_t until_us = clock_monotonic_us() + LOAD_SLICE_US;
    int steps = 0;
    do {
        persist_load_step(&s->persist);
    } while (persist_load_due(&s->persist) && load_slice_lasts(s, until_us, ++steps));
    compression_file_progressed(&s->compression);
}

/* The same of the append-only file. */
static void load_journal(struct server *s) {
    if (loading_waits(s)) return;
    int64_t until_us = clock_monotonic_us() + LOAD_SLICE_US;
    int steps = 0;
    do {
        s->load_more = aof_load_some(&s->aof);
    } while (s->load_more && load_slice_lasts(s, until_us, ++steps));
    compression_file_progressed(&s->compression);
    if (aof_is_loading(&s->aof)) return;
    s->load_more = false;
    if (s->aof.state == AOF_FAILED)
        s->failed = true;
    else if (!s->ready)
        server_on_loaded(s);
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
        audit_clock_was_set(&s->transactions.audit, by_ms);
    }
    keyspace_set_now(&s->keyspace, io_wall_us(s->io) / 1000);
    s->keyspace.now_extra_us = (unsigned)(io_wall_us(s->io) % 1000);
}

bool server_turn(struct server *s) {
    mem_account_enter(&s->account);
    if (s->persist.failed || s->failed) return false;
    if (s->system.stopping && !shutdown_drain_is_confirming(&s->system.drain) && wind_down(s)) return false;
    if (unlikely(s->modules.more_are_in_use)) modules_collect(&s->modules);
    if (unlikely(s->tick.resting))
        turn_io_at_rest(s, patience_us(s));
    else
        io_turn(s->io, patience_us(s));
    loop_turn_begin(&s->loop, s->io);
    if (loop_turn_is_over(&s->loop) && !s->closing) {
        loop_turn_end(&s->loop);
        return true;
    }
    run_stage(s, STAGE_BEGIN);
    if (unlikely(exec_listener_is_orphaned(s->exec)) && !s->closing) exec_resume_yielded(s->exec);
    if (unlikely(exec_has_yielded(s->exec)) && !s->closing) {
        run_stage(s, STAGE_ROLE);
        net_run(s->net, loop_request_slice_us(&s->loop));
        if (exec_has_yielded(s->exec) && !exec_is_listening(s->exec)) exec_resume_yielded(s->exec);
        end_turn_beside_script(s);
        return true;
    }
    tell_time(s);
    run_stage(s, STAGE_ROLE);
    if (unlikely(aof_is_loading(&s->aof)) && !s->closing) load_journal(s);
    if (!s->closing) {
        run_stage(s, STAGE_PREPARE);
        if (!data_is_final(s) && loop_enters(&s->loop, LOOP_REQUESTS)) run_requests(s);
        if (unlikely(exec_has_yielded(s->exec))) {
            end_turn_beside_script(s);
            return true;
        }
        run_stage(s, STAGE_PROPAGATE);
        run_stage(s, STAGE_BEFORE_REPLIES);
        if (loop_enters(&s->loop, LOOP_REPLIES)) net_flush(s->net);
        load_slice(s);
        if (loop_background_due(&s->loop)) {
            if (unlikely(s->keyspace.evicting)) resp_pool_trim(&s->pool);
            loop_background(&s->loop);
            if (!data_is_final(s)) exec_run_due(s->exec);
        }
        run_stage(s, STAGE_BACKGROUND);
        run_stage(s, STAGE_BEFORE_REPLIES);
        if (!loop_turn_is_over(&s->loop)) net_flush(s->net);
        net_free_abandoned_output(s->net);
    }
    run_stage(s, STAGE_END);
    loop_turn_end(&s->loop);
    return true;
}
