/* A turn is measured in CPU time of the thread, since a virtual machine may lose milliseconds to its
 * neighbours: one reading of the thread's clock per turn, the end of one being the begin of the next. What
 * io_turn submits counts to the turn that follows. The reading is a system call, which can take more than a
 * microsecond, so short turns go without: it comes when those since the last one can have taken CPU_GRAIN_US.
 * They count to that turn, as far as it can have taken so long itself. Where io may have taken long, the
 * thread's clock is read once more: that is taken off what requests get; and a very long one is a turn by
 * itself. Sleep does not count for either (`io_busy_us_max`), so most lone requests have no reading.
 *
 * Urgent background work (somebody, or memory, waits for it) shares the thread with requests: as long as they
 * took, within bounds that keep the turn below 5 ms, so that ten million keys that die together neither stall
 * others nor wait for ever.
 *
 *      idle:    | io | urgent 50 µs | walk |                       (io is what the kernel does for all)
 *      busy:    | io | requests 0.5 ms |  then  | io | urgent up to 1 ms | walk 0.5 ms |
 *
 * That is far below 5 ms, and slices are of microseconds, because memory is not always fast: there are
 * virtual machines on which, twice a second, the first access to each page costs 100 µs for some
 * milliseconds, so that a single SET takes one and a half. A turn that is late after one of these stages is
 * over: the next one begins with the stage behind it. Urgent work that would make a turn late begins the
 * next one as well.
 *
 * Nobody waits for a snapshot's walk. It gets a share of what requests and their io took, to the microsecond
 * over many turns (`walk_credit_us`), since a turn of fifty clients is often done in 200 µs; and half of the
 * gaps between requests, in pieces that are short against the time since the last one: a client that comes
 * every 100 µs waits for 25 at most. The other half the thread sleeps, since the clients may need the
 * processor, and the helper that writes does. Without clients nobody does, and the walk goes on.
 *
 * Compaction and compression get the share of the time that they ask for, busy or idle (share.h). They only
 * join a turn that has run no command and done little else. Otherwise their piece gets a turn of its own, so
 * that the replies leave before it.
 *
 * Under a CPU quota of less than a core, these shares and the walk's half are parts of the quota. A process
 * that has used its quota up stands still for the rest of the period, and its clients wait. */
#include "server/loop/loop.h"
#include "common/base/clock.h"
#include "common/base/list.h"
#include "common/base/num.h"
#include "common/base/run_samples.h"
#include "common/io/io_busy.h"
#include "common/metrics/latency.h"
#include "server/exec/exec.h"
#include "server/keyspace/background/compactor.h"
#include "server/keyspace/background/evict.h"
#include "server/keyspace/background/expire.h"
#include "server/keyspace/keyspace.h"
#include "server/keyspace/reaper.h"
#include "server/keyspace/request/task.h"
#include "server/keyspace/request/unit.h"
#include "server/keyspace/walk.h"

#define LONG_TURN_US           5000
#define CPU_GRAIN_US           500
#define IO_NOTICED_US          500
#define EXPIRE_BUCKETS         1    /* per slice: some 1 µs */
#define REAP_BUDGET            32   /* some 3 µs */
#define WALK_BUCKETS           1    /* some 1 µs */
#define REQUESTS_US            1000 /* page faults of some milliseconds on top stay below five */
#define REQUESTS_BESIDE_US     500  /* while background work is due */
#define REQUESTS_US_MIN        200  /* however long io took */
#define BACKGROUND_US_MIN      50
#define BACKGROUND_PER_GAP     2 /* of the time between two slices, which includes io */
#define BACKGROUND_GAP_US_MAX  500
#define BACKGROUND_US_MAX      1000
#define BACKGROUND_PER_REQUEST 1.4 /* of their time: makes up for io's share, which is the requests' */
#define WALK_PER_REQUEST       0.25
#define WALK_GAP_SHARE         0.25 /* of the time since the last request */
#define WALK_GAP_PERCENT       50   /* of the gaps between requests */
#define WALK_US_MIN            20
#define WALK_ALONE_US          100000 /* without requests for so long, it takes all */
#define WALK_US_MAX            500
#define LATE_US                1200 /* from here on a turn begins nothing more */
#define SHORT_US               100  /* up to here a turn has done little */
#define SLICES_UNMEASURED      128  /* where no clock moves within a turn */

void loop_init(struct loop *loop, struct keyspace *ks, struct exec *exec, struct run_samples *samples,
               bool measured) {
    *loop = (struct loop){.keyspace = ks, .exec = exec, .samples = samples, .measured = measured};
    loop->core_percent = 100;
    loop->executed = &exec_stats(exec)->commands;
    loop->stats.turn_max_command = "";
    if (!measured) return;
    loop->cpu_us = clock_thread_cpu_us();
    loop->ended_us = clock_monotonic_us();
}

static int64_t at_most(int64_t value, int64_t max) {
    return value < max ? value : max;
}

int loop_share_percent(const struct loop *loop, int percent) {
    return (int)num_clamp(percent * loop->core_percent / 100, 1, 99);
}

void loop_turn_begin(struct loop *loop, const struct io *io) {
    loop->background = NULL;
    loop->background_us = 0;
    exec_turn_begin(loop->exec);
    loop->commands = *loop->executed;
    if (!loop->measured) return;
    loop->began_us = clock_monotonic_us();
    int64_t io_us = loop->io_us_max =
        at_most(loop->began_us - loop->ended_us, io_busy_us_max(io, loop->began_us));
    loop->io_us = io_us >= IO_NOTICED_US ? at_most(clock_thread_cpu_us() - loop->cpu_us, io_us) : 0;
    loop->over = loop->io_alone = loop->io_us > LATE_US && !loop->io_alone;
}

/* Ends the turn instead if it has lasted more than `latest_us`. */
static bool enters_by(struct loop *loop, enum loop_stage stage, int64_t latest_us) {
    if (stage < loop->first || loop->over) return false;
    if (!loop->measured || stage == loop->first) return true;
    int64_t took_us = clock_monotonic_us() - loop->began_us;
    if (loop->first == LOOP_REQUESTS && stage <= LOOP_URGENT) loop->requests_took_us = took_us;
    if (likely(loop->io_us + took_us <= latest_us)) return true;
    loop->first = stage;
    loop->over = true;
    return false;
}

bool loop_enters(struct loop *loop, enum loop_stage stage) {
    if (stage < LOOP_COMPACT) return enters_by(loop, stage, LATE_US);
    return enters_by(loop, stage, *loop->executed == loop->commands ? SHORT_US : -1);
}

/* What took most of it: a command, a kind of background work, or io. */
static const char *name_of_turn(const struct loop *loop) {
    int64_t longest_us;
    const char *name = exec_turn_longest(loop->exec, &longest_us);
    if (loop->background && loop->background_us > longest_us) {
        name = loop->background;
        longest_us = loop->background_us;
    }
    return loop->io_us > longest_us ? "io" : name;
}

void loop_turn_end(struct loop *loop) {
    if (!loop->over) loop->first = LOOP_REQUESTS;
    if (!loop->measured) return;
    if (unlikely(run_samples_on(loop->samples))) {
        uint64_t ran_us = run_samples_take_us(loop->samples);
        if (ran_us > loop->stats.turn_max_ran_usec) loop->stats.turn_max_ran_usec = ran_us;
    }
    int64_t now_us = clock_monotonic_us(), wall = now_us - loop->began_us;
    uint64_t wall_us = wall > 0 ? (uint64_t)wall : 0;
    struct loop_stats *st = &loop->stats;
    st->turns++;
    st->turn_usec_total += wall_us;
    if (wall_us > st->turn_max_usec) st->turn_max_usec = wall_us;
    uint64_t commands = *loop->executed - loop->commands;
    if (commands > st->turn_commands_max && commands <= INT64_MAX) st->turn_commands_max = commands;
    int64_t with_io_us = loop->io_us_max + wall;
    loop->ended_us = now_us;
    loop->unread_us += with_io_us;
    if (loop->unread_us < CPU_GRAIN_US) return;
    int64_t cpu_us = clock_thread_cpu_us();
    uint64_t cpu = (uint64_t)at_most(cpu_us - loop->cpu_us, with_io_us);
    loop->cpu_us = cpu_us;
    loop->unread_us = 0;
    st->turns_over_5ms += cpu > LONG_TURN_US;
    if (cpu <= st->turn_max_cpu_usec) return;
    st->turn_max_cpu_usec = cpu;
    st->turn_max_command = name_of_turn(loop);
}

static int64_t note_slice(struct loop *loop, const char *kind, int64_t *now_us) {
    int64_t after_us = clock_monotonic_us(), took = after_us - *now_us;
    *now_us = after_us;
    if (took > loop->background_us) {
        loop->background_us = took;
        loop->background = kind;
    }
    return took;
}

void loop_note_slice(struct loop *loop, const char *kind, int64_t begun_us) {
    loop_cron_took(loop, note_slice(loop, kind, &begun_us));
}

int64_t loop_clock_us(const struct loop *loop) {
    return loop->measured ? clock_monotonic_us() : 0;
}

enum urgent { KEYS, EXPIRE, EVICT, FREE, URGENT_KINDS };

/* Asked first, since a slice costs a look at the clock. */
static bool may_be_due(const struct keyspace *ks, enum urgent kind) {
    switch (kind) {
    case KEYS: return wait_first(&ks->tasks);
    case EVICT: return ks->evicting || ks->stats.exceeded_since_ms;
    case FREE: return reaper_due(ks->reaper);
    default: return true;
    }
}

static bool step(struct keyspace *ks, enum urgent kind) {
    switch (kind) {
    case KEYS: return task_step(ks);
    case EXPIRE: return expire_step(ks, EXPIRE_BUCKETS);
    case EVICT: return evict_step(ks);
    default: return !reaper_step(ks->reaper, REAP_BUDGET);
    }
}

/* One slice of each urgent kind; true if any has more to do. */
static bool urgent_slice(struct loop *loop, int64_t *now_us) {
    static const char *const names[URGENT_KINDS] = {"keys", "expire", "evict", "free"};
    struct keyspace *ks = loop->keyspace;
    bool more = false;
    for (enum urgent kind = KEYS; kind < URGENT_KINDS; kind++) {
        if (!may_be_due(ks, kind)) continue;
        bool left = step(ks, kind);
        more |= left;
        int64_t took = note_slice(loop, names[kind], now_us);
        if (kind == EXPIRE) {
            ks->stats.expire_cycle_us += (uint64_t)took;
            loop->turn_expire_us += took;
            loop->expire_left = left;
        } else if (kind == EVICT) {
            loop->turn_evict_us += took;
        }
    }
    unit_end(ks, NULL);
    return more;
}

/* Work that somebody waits for, or memory does. */
static bool is_urgent(const struct keyspace *ks) {
    return wait_first(&ks->tasks) || (ks->evicting && !ks->paused) || expire_next_ms(ks) <= ks->now_ms ||
           reaper_due(ks->reaper);
}

static bool walk_sleeps(const struct loop *loop, int64_t now_us) {
    return loop->measured && now_us < loop->walk_next_us;
}

static struct share_rate compaction_rate(const struct loop *loop) {
    int percent = compactor_share(loop->compactor);
    return (struct share_rate){loop->compactor->over_limit ? percent : loop_share_percent(loop, percent),
                               compactor_slice_us(loop->compactor, loop->requests_took_us)};
}

/* Until compaction's next piece; -1: it has no work. */
static int64_t compaction_wait_us(const struct loop *loop) {
    if (likely(!compactor_has_work(loop->compactor))) return -1;
    return loop->measured ? share_wait_us(&loop->compaction, compaction_rate(loop), clock_monotonic_us()) : 0;
}

static int64_t walk_wait_us(const struct loop *loop) {
    if (!walk_due(loop->keyspace)) return -1;
    int64_t now_us = clock_monotonic_us();
    return walk_sleeps(loop, now_us) ? loop->walk_next_us - now_us : 0;
}

static int64_t sooner(int64_t a_us, int64_t b_us) {
    return a_us < 0 || (b_us >= 0 && b_us < a_us) ? b_us : a_us;
}

int64_t loop_patience_us(const struct loop *loop) {
    if (loop->over || is_urgent(loop->keyspace)) return 0;
    return sooner(walk_wait_us(loop), compaction_wait_us(loop));
}

bool loop_background_due(const struct loop *loop) {
    return is_urgent(loop->keyspace) || walk_due(loop->keyspace) || compaction_wait_us(loop) == 0;
}

int64_t loop_request_slice_us(const struct loop *loop) {
    if (!loop->measured) return loop->simulated_slice_us;
    int64_t slice_us = (loop_background_due(loop) ? REQUESTS_BESIDE_US : REQUESTS_US) - loop->io_us;
    return slice_us > REQUESTS_US_MIN ? slice_us : REQUESTS_US_MIN;
}

/* Short while requests are few, because each of them waits for it. */
static int64_t urgent_budget_us(const struct loop *loop, int64_t now_us) {
    int64_t gap_us = loop->urgent_left_us ? now_us - loop->urgent_left_us : 0;
    int64_t least_us = num_clamp(BACKGROUND_PER_GAP * gap_us, BACKGROUND_US_MIN, BACKGROUND_GAP_US_MAX);
    return num_clamp((int64_t)((double)loop->requests_took_us * BACKGROUND_PER_REQUEST), least_us,
                     BACKGROUND_US_MAX);
}

static void run_urgent(struct loop *loop, int64_t *now_us) {
    if (!is_urgent(loop->keyspace) || !loop_enters(loop, LOOP_URGENT)) return;
    int64_t start_us = *now_us, budget_us = urgent_budget_us(loop, start_us);
    if (!enters_by(loop, LOOP_URGENT, LATE_US - budget_us)) return;
    bool more;
    int slices = 0;
    do {
        more = urgent_slice(loop, now_us);
    } while (more && (loop->measured ? *now_us - start_us < budget_us : ++slices < SLICES_UNMEASURED));
    loop->urgent_left_us = more ? *now_us : 0;
    if (more && loop->expire_left) loop->keyspace->stats.expire_capped++;
}

/* What the walk may take now. */
static int64_t walk_credit(struct loop *loop, bool gap, int64_t start_us, int64_t now_us) {
    if (!gap) {
        int64_t took_us = at_most(start_us - loop->walked_us, BACKGROUND_US_MAX);
        loop->walk_credit_us += (int64_t)((double)took_us * WALK_PER_REQUEST);
        loop->requests_us = now_us;
    } else {
        loop->walk_credit_us = (int64_t)((double)(now_us - loop->requests_us) * WALK_GAP_SHARE);
        if (loop->walk_credit_us < WALK_US_MIN) loop->walk_credit_us = WALK_US_MIN;
    }
    return loop->walk_credit_us = at_most(loop->walk_credit_us, WALK_US_MAX);
}

/* `start_us`: when the background work of this turn began. */
static void run_walk(struct loop *loop, int64_t start_us, int64_t *now_us) {
    bool gap = *loop->executed == loop->walked_commands;
    if (!walk_due(loop->keyspace) || (gap && walk_sleeps(loop, *now_us)) || !loop_enters(loop, LOOP_WALK))
        return;
    int64_t begun_us = *now_us;
    int64_t credit_us = walk_credit(loop, gap, start_us, begun_us);
    bool more = true;
    for (int slices = 0;
         more && (loop->measured ? *now_us - begun_us < credit_us : slices < SLICES_UNMEASURED); slices++) {
        more = walk_step(loop->keyspace, WALK_BUCKETS) && walk_due(loop->keyspace);
        note_slice(loop, "snapshot", now_us);
    }
    loop->walk_credit_us -= *now_us - begun_us;
    if (loop->walk_credit_us < -WALK_US_MAX) loop->walk_credit_us = -WALK_US_MAX;
    bool alone = *now_us - loop->requests_us > WALK_ALONE_US;
    int64_t cycle_us = (*now_us - begun_us) * 100 / loop_share_percent(loop, WALK_GAP_PERCENT);
    loop->walk_next_us = gap && !alone ? begun_us + cycle_us : *now_us;
}

/* Over maxmemory it is urgent, and takes whole slices. */
static void run_compaction(struct loop *loop, int64_t *now_us) {
    if (compaction_wait_us(loop) != 0 || !loop_enters(loop, LOOP_COMPACT)) return;
    struct share_rate rate = compaction_rate(loop);
    int64_t begun_us = *now_us;
    int64_t piece_us = loop->compactor->over_limit
                           ? rate.slice_us
                           : share_piece_us(&loop->compaction, rate, begun_us, loop->requests_took_us);
    for (int steps = 1; compactor_step(loop->compactor); steps++)
        if (loop->measured ? clock_monotonic_us() - begun_us >= piece_us : steps == SLICES_UNMEASURED) break;
    share_spend(&loop->compaction, rate, begun_us, note_slice(loop, "compact", now_us));
    latency_note(loop->keyspace->latency, "active-defrag-cycle", *now_us - begun_us);
}

void loop_background(struct loop *loop) {
    int64_t start_us = clock_monotonic_us(), now_us = start_us;
    loop->turn_expire_us = loop->turn_evict_us = 0;
    run_urgent(loop, &now_us);
    run_walk(loop, start_us, &now_us);
    run_compaction(loop, &now_us);
    if (!loop->over) {
        loop->walked_us = now_us;
        loop->walked_commands = *loop->executed;
    }
    latency_note(loop->keyspace->latency, "expire-cycle", loop->turn_expire_us);
    latency_note(loop->keyspace->latency, "eviction-cycle", loop->turn_evict_us);
    loop_cron_took(loop, now_us - start_us);
}

/* --- INFO --- */

void loop_sample(struct loop *loop, int64_t now_us) {
    rate_sample(&loop->turns_rate, now_us, loop->stats.turns);
    rate_sample(&loop->usec_rate, now_us, loop->stats.turn_usec_total);
}

static const struct loop *loop_of(const void *stats) {
    return LIST_OWNER(stats, struct loop, stats);
}

static void write_string(struct buf *out, const void *base) {
    buf_append_str(out, ((const struct loop_stats *)base)->turn_max_command);
}

static void write_command_usec(struct buf *out, const void *base) {
    buf_printf(out, "%llu", (unsigned long long)exec_commands_us(loop_of(base)->exec));
}

static void write_turns_rate(struct buf *out, const void *base) {
    buf_printf(out, "%llu", (unsigned long long)rate_per_s(&loop_of(base)->turns_rate));
}

static void write_mean_turn(struct buf *out, const void *base) {
    const struct loop *loop = loop_of(base);
    uint64_t turns = rate_per_s(&loop->turns_rate), usec = rate_per_s(&loop->usec_rate);
    buf_printf(out, "%llu", (unsigned long long)(turns ? usec / turns : 0));
}

static const struct info_field fields[] = {
    INFO_FIELD("eventloop_cycles", INFO_U64, struct loop_stats, turns, .resets = true),
    INFO_FIELD("eventloop_duration_sum", INFO_U64, struct loop_stats, turn_usec_total, .resets = true),
    {.name = "eventloop_duration_cmd_sum", .kind = INFO_CALL, .call = write_command_usec},
    {.name = "instantaneous_eventloop_cycles_per_sec", .kind = INFO_CALL, .call = write_turns_rate},
    {.name = "instantaneous_eventloop_duration_usec", .kind = INFO_CALL, .call = write_mean_turn},
    INFO_FIELD("turn_max_usec", INFO_U64, struct loop_stats, turn_max_usec, .resets = true),
    INFO_FIELD("turn_max_cpu_usec", INFO_U64, struct loop_stats, turn_max_cpu_usec, .resets = true),
    {.name = "turn_max_command", .kind = INFO_CALL, .call = write_string},
    INFO_FIELD("turns_over_5ms", INFO_U64, struct loop_stats, turns_over_5ms, .resets = true),
};

static const struct info_field debug_fields[] = {
    INFO_FIELD("eventloop_duration_aof_sum", INFO_U64, struct loop_stats, aof_usec_total, .resets = true),
    INFO_FIELD("eventloop_duration_cron_sum", INFO_U64, struct loop_stats, cron_usec_total, .resets = true),
    INFO_FIELD("eventloop_duration_max", INFO_U64, struct loop_stats, turn_max_usec),
    INFO_FIELD("turn_max_ran_usec", INFO_U64, struct loop_stats, turn_max_ran_usec, .resets = true),
    INFO_FIELD("eventloop_cmd_per_cycle_max", INFO_U64, struct loop_stats, turn_commands_max, .resets = true),
};

static void write_debug_fields(struct buf *out, void *module) {
    info_write_fields(out, debug_fields, INFO_COUNT(debug_fields), module);
}

static void write_fields(struct buf *out, void *module) {
    info_write_fields(out, fields, INFO_COUNT(fields), module);
}

static void write_active_time(struct buf *out, void *module) {
    buf_printf(out, "used_active_time_main_thread:%.6f\r\n",
               (double)((struct loop_stats *)module)->turn_usec_total / 1e6);
}

static void loop_register_info(void *self, struct info_registry *registry) {
    struct loop *loop = self;
    static const struct info_section section = {"stats", "Stats", INFO_DEFAULT, INFO_RANK_STATS + 50,
                                                write_fields};
    static const struct info_section debug = {"debug", "Debug", INFO_BY_NAME, INFO_RANK_DEBUG,
                                              write_debug_fields};
    static const struct info_section cpu = {"cpu", "CPU", INFO_DEFAULT, INFO_RANK_CPU + 10,
                                            write_active_time};
    info_register(registry, &section, &loop->stats);
    info_register(registry, &cpu, &loop->stats);
    info_register(registry, &debug, &loop->stats);
}

static void loop_reset_stats(void *self) {
    struct loop *loop = self;
    info_reset_fields(fields, INFO_COUNT(fields), &loop->stats);
    info_reset_fields(debug_fields, INFO_COUNT(debug_fields), &loop->stats);
    rate_reset(&loop->turns_rate);
    rate_reset(&loop->usec_rate);
    loop->stats.turn_max_command = "";
}

const struct module loop_module = {.info = loop_register_info, .reset_stats = loop_reset_stats};
