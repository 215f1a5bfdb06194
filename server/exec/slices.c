/* Each long command of a request gets a job, which runs its handler ahead (server/keyspace/request/sliced.h).
 *
 *      HOOK_SLICES ─► first slice ─┬─ done ───────────────────────────────────────┬─► the handler's place:
 *                                  └─ held ─► slices_step … ─► all hooks again ───┘   run_or_complete
 *
 * Only the change feed makes a result right: it outdates a job before a source changes. The request's place
 * in the queue (order.h) makes that rare. HOOK_SLICED_KEYS holds the writers that the queue does not know. */
#include "server/exec/slices.h"
#include "common/base/fiber.h"
#include "common/commands/across.h"
#include "server/exec/cold_values.h"
#include "server/exec/connection_halt.h"
#include "server/exec/exec_int.h"
#include "server/exec/long_commands.h"
#include "server/exec/order.h"
#include "server/exec/trials.h"
#include "server/keyspace/feed.h"
#include "server/keyspace/request/keys.h"
#include "server/keyspace/request/sliced.h"
#include "server/keyspace/request/working.h"
#include "server/memory/budget/budget.h"
#include "server/value/in_use.h"
#include <sys/param.h>

#define FIRST_SLICE_US  700
#define SLICE_ELEMENTS  4096 /* where time is not measured */
#define JOBS_MAX        16   /* of one request; and with so many under way, further requests wait */
#define YOUNG_BYTES_MAX ((size_t)16 << 20) /* a job with more memory waits until it is the oldest */
#define REST_TURNS      3                  /* without new jobs, so that the probes that were held can go on */
#define REVIEW_US       10000

struct job {
    struct link link;
    struct sliced run;
    struct session *session; /* NULL: its result will be dropped */
    uint64_t ticket;         /* of its request's place in the queue */
    size_t index;            /* of the command in its request */
    struct map sources;      /* name → entry, or the job for an absent key; empty once one has changed */
    bool has_patterns;
    bool is_replica_read; /* it takes effect when it begins */
    bool holds, has_held; /* writers of its keys, by HOOK_SLICED_KEYS */
    bool is_ready;        /* all jobs of its request have computed */
    bool is_spent;        /* its request has been admitted or refused */
    uint64_t slice_count, last_turn;
    size_t booked_bytes;
};

struct slices {
    struct exec *exec;
    struct keyspace *keyspace;
    enum slices_mode mode;
    bool measured, listens;
    bool followed;      /* the server was a replica at the last step */
    bool must_release;  /* a held request may be able to go on */
    bool must_redirect; /* a held request may belong to another server now */
    struct link jobs;   /* the oldest first */
    uint64_t turn, completed_cycles;
    int rest_turns;
    struct fiber *spare; /* owned */
    struct feed_listener listener;
    struct bound {
        struct slices *slices;
        command_handler *run;
        void *module;
    } *bound; /* owned: the handlers that run_or_complete stands in for */
};

#define JOBS_EACH(job, s)       LIST_EACH(struct job, job, &(s)->jobs, link)
#define SOURCES_EACH(arg, call) for (int arg = 0; (arg = long_command_next_source(call, arg)) != 0;)
#define PATTERNS_EACH(arg, call)                                                                             \
    for (int arg = 0; (arg = command_next_pattern((call)->spec, (call)->argv, (call)->argc, arg)) != 0;)

/* --- the commands and keys of a request --- */

static size_t commands_in(const struct call *request) {
    if (request->spec->id != CMD_EXEC) return 1;
    const struct session *s = request->session;
    return s->flags & (SESSION_DIRTY_EXEC | SESSION_DIRTY_CAS) ? 0 : session_multi_count(s);
}

static struct call command_at(const struct call *request, size_t index) {
    struct call call = *request;
    if (request->spec->id != CMD_EXEC) return call;
    call.spec = session_multi_at(request->session, index, &call.argv, &call.argc);
    call.hashes = KEY_HASHES_NONE;
    return call;
}

static struct slice prefix_of(struct slice pattern) {
    return (struct slice){pattern.ptr,
                          (size_t)((const char *)memchr(pattern.ptr, '*', pattern.len) - pattern.ptr)};
}

static void each_key(const struct call *call, void (*visit)(void *, const struct key_use *), void *owner) {
    struct command_words words = {call->spec, call->argv, call->argc, call->db->number};
    command_each_key(&words, call->keyspace->conf.databases, visit, owner);
}

/* --- a job --- */

static bool computes(const struct job *job) {
    return job->run.state == SLICED_COMPUTES;
}

static bool is_for(const struct job *job, const struct call *request) {
    if (job->is_spent || job->session != request->session || job->index >= commands_in(request)) return false;
    struct call call = command_at(request, job->index);
    return sliced_matches(&job->run, &call);
}

static bool has_kept_place(const struct slices *s, const struct job *job) {
    return job->session && order_ticket(s->exec, job->session) == job->ticket;
}

static bool pattern_covers(const struct job *job, struct slice name) {
    if (!job->has_patterns) return false;
    PATTERNS_EACH(arg, &job->run.call) {
        struct slice prefix = prefix_of(job->run.call.argv[arg]);
        if (name.len >= prefix.len && slice_eq((struct slice){name.ptr, prefix.len}, prefix)) return true;
    }
    return false;
}

/* Like any command's, its memory counts towards maxmemory only once the result is stored. */
static void advance(struct slices *s, struct job *job, size_t elements, uint64_t until) {
    sliced_advance(&job->run, elements, until);
    budget_book(s->keyspace->budget, ACCOUNT_QUERIES, &job->booked_bytes, (size_t)MAX(job->run.bytes, 0));
}

static uint64_t moment_in(const struct slices *s, int64_t us) {
    return clock_cycles() + (uint64_t)us * s->exec->cycles_per_us;
}

static void run_slice(struct slices *s, struct job *job, uint64_t until) {
    job->slice_count++;
    job->last_turn = s->turn;
    if (s->mode >= SLICES_ALL)
        advance(s, job, job->slice_count, 0);
    else
        advance(s, job, s->measured ? 1 : SLICE_ELEMENTS, s->measured ? until : 0);
    unit_end(s->keyspace, NULL); /* for the events of missing keys */
}

static bool is_key_needed(void *slices, struct slice key) {
    return order_has_key(((const struct slices *)slices)->exec, key);
}

static void set_listening(struct slices *s, bool listens) {
    if (listens == s->listens) return;
    (listens ? feed_listen : feed_remove)(s->keyspace, &s->listener);
    s->keyspace->is_key_needed = listens ? is_key_needed : NULL;
    s->keyspace->needed_owner = s;
    s->listens = listens;
}

static void watch_sources(struct slices *s, struct job *job) {
    const struct call *call = &job->run.call;
    set_listening(s, true);
    feed_close_all(s->keyspace);
    job->holds = true;
    job->has_patterns = command_next_pattern(call->spec, call->argv, call->argc, 0);
    SOURCES_EACH(arg, call) {
        const struct entry *e = long_command_peek(call, arg);
        if (map_put(&job->sources, call->argv[arg], e ? (void *)e : job) || e == NULL) continue;
        entry_add_readers(e, 1);
        if (entry_expires(e) && !job->is_replica_read)
            job->run.due_ms = MIN(job->run.due_ms, entry_deadline(e));
    }
}

static void stop_holding(struct slices *s, struct job *job) {
    if (!job->holds) return;
    job->holds = false;
    s->must_release = true;
    if (job->has_held) s->rest_turns = REST_TURNS;
}

/* A handler cannot stop halfway, so one that still computes does the rest now. */
static void release_sources(struct slices *s, struct job *job) {
    struct slice name;
    void *e;
    if (computes(job)) advance(s, job, PTRDIFF_MAX, UINT64_MAX);
    for (size_t cursor = 0; map_next(&job->sources, &cursor, &name, &e);) {
        if (e != job) entry_add_readers(e, -1);
        map_remove(&job->sources, name);
    }
    stop_holding(s, job);
}

static void outdate(struct slices *s, struct job *job) {
    job->run.is_outdated |= !(job->is_replica_read && s->keyspace->follows);
    release_sources(s, job);
}

static void destroy_job(struct slices *s, struct job *job) {
    list_remove(&job->link);
    outdate(s, job);
    sliced_deinit(&job->run);
    budget_book(s->keyspace->budget, ACCOUNT_QUERIES, &job->booked_bytes, 0);
    fiber_destroy(&s->spare);
    s->spare = job->run.fiber;
    map_deinit(&job->sources);
    mem_free(job);
}

static void abandon(struct job *job) {
    job->session = NULL;
    job->is_spent = job->run.is_outdated = true;
}

/* --- changes that did not wait --- */

static void before_change(void *slices, const struct database *db, struct slice key, const struct entry *e) {
    struct slices *s = slices;
    must(!pace_is_on());
    JOBS_EACH(job, s) {
        if (job->run.call.db != db) continue;
        if (map_get(&job->sources, key)) outdate(s, job);
        job->run.is_outdated |= pattern_covers(job, key);
    }
}

static void before_replace(void *slices, const struct database *db, const struct slot_set *slots) {
    struct slices *s = slices;
    JOBS_EACH(job, s) {
        const struct call *call = &job->run.call;
        if (call->db != db) continue;
        job->run.is_outdated |= job->has_patterns;
        SOURCES_EACH(arg, call) {
            if (job->sources.count && (!slots || pins_may_be_in(db->pins, call->argv[arg], slots)))
                outdate(s, job);
        }
    }
}

static void slots_changed(void *slices, const struct slot_set *slots) {
    struct slices *s = slices;
    JOBS_EACH(job, s) job->run.is_outdated |= job->has_patterns;
    s->must_redirect = true;
}

static void after_change(void *slices, const struct database *db, struct slice key, const struct entry *e) {}
static void after_replace(void *slices, const struct database *db, const struct slot_set *slots) {}

/* --- holding writers --- */

struct conflict {
    const struct job *job;
    struct call call;
    bool reads_conflict, found;
};

static void find_conflict(void *conflict, const struct key_use *use) {
    struct conflict *c = conflict;
    const struct job *job = c->job;
    struct slice name = c->call.argv[use->arg];
    if (use->writes || c->reads_conflict)
        c->found |= map_get(&job->sources, name) || (!job->run.is_outdated && pattern_covers(job, name));
}

/* A read deletes a key that is due. */
static bool conflicts_with(const struct job *job, const struct call *request, bool reads_conflict) {
    struct conflict c = {.job = job,
                         .reads_conflict = reads_conflict || job->run.due_ms <= request->keyspace->now_ms};
    for (size_t i = 0; i < commands_in(request) && !c.found; i++) {
        c.call = command_at(request, i);
        c.found = c.call.spec->across->writes_all_keys;
        each_key(&c.call, find_conflict, &c);
    }
    return c.found;
}

static const struct job *job_for(const struct slices *s, const struct call *request) {
    JOBS_EACH(job, s) {
        if (is_for(job, request)) return job;
    }
    return NULL;
}

/* A probe stands for a blocked command or a transaction across shards. Jobs never wait for each other. */
static struct exec_verdict hold_writer(void *slices, struct call *request) {
    JOBS_EACH(job, (struct slices *)slices) {
        if (!job->holds || !conflicts_with(job, request, false)) continue;
        if (job_for(slices, request)) break;
        job->has_held = true;
        return EXEC_HOLD;
    }
    return EXEC_PASS;
}

static bool is_active(void *slices) {
    return ((const struct slices *)slices)->listens;
}

/* --- beginning --- */

static bool is_long(const struct slices *s, const struct call *call) {
    return long_command_work(call) >= (s->mode == SLICES_LONG ? LONG_WORK : 1);
}

static __attribute__((noinline)) bool has_long_queued(const struct slices *s, const struct call *request) {
    for (size_t i = 0, count = commands_in(request); i < count; i++) {
        const struct slice *argv;
        int argc;
        if (likely(!long_command_is_known(session_multi_at(request->session, i, &argv, &argc)))) continue;
        struct call call = command_at(request, i);
        if (is_long(s, &call)) return !multi_runs_scripts(request->session);
    }
    return false;
}

static inline bool has_long_command(const struct slices *s, const struct call *request) {
    return request->spec->id == CMD_EXEC ? has_long_queued(s, request) : is_long(s, request);
}

/* Deletes the sources that are due. False: one stays due, or could change by being read. */
static bool settle_sources(struct call *call) {
    SOURCES_EACH(arg, call) {
        const struct entry *e = long_command_peek(call, arg);
        if (e && e->flags & (ENTRY_ELEMENTS_EXPIRE | ENTRY_STATE_EXPIRES)) return false;
        if (e == NULL || !entry_due(e, call->now_ms)) continue;
        key_read(call, arg, KEY_NO_TOUCH | KEY_NO_STATS);
        unit_end(call->keyspace, NULL);
        if (long_command_peek(call, arg)) return false;
    }
    return true;
}

/* A series of jobs must not starve the writers that they hold. A replica has one job at a time, because a
 * write of its stream may have to finish them all. */
static bool must_wait_to_begin(const struct slices *s, const struct call *request) {
    size_t count = 0;
    JOBS_EACH(job, s) {
        if (job->holds && job->has_held && (job->has_patterns || conflicts_with(job, request, true)))
            return true;
        count += job->holds;
    }
    return s->rest_turns || count >= (s->keyspace->follows ? 1 : JOBS_MAX);
}

/* The keys that the earlier commands of a transaction write. */
struct written {
    struct map names;
    struct call call;
};

static void note_written(void *written, const struct key_use *use) {
    struct written *w = written;
    if (use->writes) map_put(&w->names, w->call.argv[use->arg], w);
}

static bool reads_written(const struct written *w) {
    SOURCES_EACH(arg, &w->call) {
        if (map_get(&w->names, w->call.argv[arg])) return true;
    }
    return false;
}

/* Fills in the indexes of the commands that get jobs, and returns their number. */
static size_t choose_commands(const struct slices *s, const struct call *request, size_t chosen[JOBS_MAX]) {
    struct written w;
    size_t count = 0;
    map_init(&w.names, s->keyspace->watched.seed);
    for (size_t i = 0; i < commands_in(request) && count < JOBS_MAX; i++) {
        if (i) each_key(&w.call, note_written, &w);
        w.call = command_at(request, i);
        if (w.call.spec->id == CMD_SELECT || w.call.spec->across->writes_all_keys) break;
        if (is_long(s, &w.call) && !reads_written(&w) && settle_sources(&w.call)) chosen[count++] = i;
    }
    map_deinit(&w.names);
    return count;
}

static struct job *create_job(struct slices *s, const struct call *request, size_t index) {
    struct call call = command_at(request, index);
    const struct bound *bound = s->exec->handlers[call.spec->id].module;
    struct job *job = mem_zalloc(sizeof(*job));
    call.module = bound->module;
    sliced_init(&job->run, &call, bound->run, s->spare ? s->spare : fiber_create());
    s->spare = NULL;
    job->session = request->session;
    job->ticket = order_ticket(s->exec, request->session);
    job->index = index;
    job->is_replica_read = s->keyspace->follows;
    map_init(&job->sources, s->keyspace->watched.seed);
    list_append(&s->jobs, &job->link);
    return job;
}

/* Returns whether the request has to wait for its new jobs. */
static bool begin_jobs(struct slices *s, struct call *request) {
    size_t chosen[JOBS_MAX], count = choose_commands(s, request, chosen);
    bool is_exec = request->spec->id == CMD_EXEC, waits = false;
    uint64_t until = moment_in(s, FIRST_SLICE_US);
    for (size_t i = 0; i < count; i++) {
        struct job *job = create_job(s, request, chosen[i]);
        run_slice(s, job, until);
        waits |= computes(job) || s->mode >= SLICES_ALL;
        if (waits || is_exec) watch_sources(s, job); /* otherwise nothing runs before its handler */
    }
    if (s->listens) exec_look_at_switches(s->exec);
    s->exec->cycles = clock_cycles();
    return waits;
}

static void abandon_jobs(void *exec, struct session *session) {
    struct slices *s = ((struct exec *)exec)->slices;
    if (s == NULL) return;
    JOBS_EACH(job, s) {
        if (job->session == session) abandon(job);
    }
}

/* A replica's stream is never held, because a failover drops what is not applied. So a replica slices only
 * reads whose reply stays valid when a source changes. A tracking client would miss that invalidation. */
static bool suits_replica(const struct call *request) {
    return request->spec->flags & COMMAND_READONLY && !(request->session->flags & SESSION_TRACKS) &&
           !exec_may_halt(request->session) &&
           !command_next_pattern(request->spec, request->argv, request->argc, 0);
}

static bool may_begin(const struct slices *s, const struct call *request) {
    return s->mode != SLICES_NONE && (!s->keyspace->follows || suits_replica(request)) &&
           s->exec->running == request->session && !call_is_never_held(request) &&
           !(request->session->flags & SESSION_INTERNAL) && !keyspace_imports(s->keyspace);
}

static __attribute__((noinline)) struct exec_verdict admit_long(struct slices *s, struct call *request) {
    const struct job *own = may_begin(s, request) ? job_for(s, request) : NULL;
    if (own == NULL) abandon_jobs(s->exec, request->session);
    bool waits = own && !own->is_ready;
    if (own == NULL && may_begin(s, request) && has_long_command(s, request) &&
        !cold_values_are_kept_for(s->exec, request->session)) {
        if (exec_halt_wait(request)) return EXEC_TAKE;
        waits = must_wait_to_begin(s, request) || begin_jobs(s, request);
    }
    if (waits) {
        hold_session(s->exec, HOOK_SLICED_KEYS, request);
        return EXEC_TAKE;
    }
    JOBS_EACH(job, s) {
        if (job->session != request->session) continue;
        must(!computes(job));
        job->is_spent = true;
        stop_holding(s, job);
    }
    return EXEC_PASS;
}

static struct exec_verdict admit(void *slices, struct call *request) {
    struct slices *s = slices;
    return likely(list_empty(&s->jobs) && !has_long_command(s, request)) ? EXEC_PASS : admit_long(s, request);
}

static void on_refused(void *slices, const struct call *call) {
    abandon_jobs(((struct slices *)slices)->exec, call->session);
}

/* --- completing --- */

static bool complete(struct slices *s, struct call *call) {
    JOBS_EACH(job, s) {
        if (job->session != call->session || !job->is_spent || !sliced_matches(&job->run, call)) continue;
        list_remove(&job->link); /* it may write its own source */
        release_sources(s, job);
        s->exec->cycles -= job->run.cycles; /* for the statistics and the slow log */
        s->completed_cycles += job->run.cycles;
        bool is_done = sliced_complete(&job->run, call);
        destroy_job(s, job);
        return is_done;
    }
    return false;
}

static void run_at_once(const struct bound *bound, struct call *call) {
    if (long_command_may_await_values(call) && !call->keyspace->unit.in_exec &&
        cold_values_may_repeat(bound->slices->exec, call))
        exec_trial_run_for_values(bound->slices->exec, call, bound->run);
    else
        bound->run(call);
}

/* No other request has written its keys while it kept its place, so it runs at the time at which it began. */
static int64_t time_of(const struct slices *s, const struct call *request) {
    JOBS_EACH(job, s) {
        if (job->session == request->session && !job->run.is_outdated && has_kept_place(s, job))
            return job->run.call.now_ms;
    }
    return request->now_ms;
}

static __attribute__((noinline)) void run_beside_jobs(const struct bound *bound, struct call *call) {
    struct slices *s = bound->slices;
    int64_t now_ms = s->keyspace->now_ms;
    uint64_t cycles_before = s->completed_cycles;
    if (!(call->flags & CALL_IN_EXEC)) s->keyspace->now_ms = call->now_ms = time_of(s, call);
    if (!complete(s, call)) run_at_once(bound, call);
    s->keyspace->now_ms = call->now_ms = now_ms;
    if (call->spec->id != CMD_EXEC) return;
    s->exec->cycles -= s->completed_cycles - cycles_before;
    s->exec->nested_cycles += s->completed_cycles - cycles_before;
}

static void run_or_complete(struct call *call) {
    const struct bound *bound = call->module;
    call->module = bound->module;
    if (likely(list_empty(&bound->slices->jobs)) || call->flags & CALL_IN_SCRIPT || call->keyspace->borrowed)
        run_at_once(bound, call);
    else
        run_beside_jobs(bound, call);
}

/* --- turns --- */

static struct job *next_to_run(const struct slices *s) {
    size_t young_max = MIN(keyspace_working_room(&s->keyspace->working) / JOBS_MAX, YOUNG_BYTES_MAX);
    struct job *next = NULL;
    JOBS_EACH(job, s) {
        if (computes(job) && (!next || (job->last_turn < next->last_turn && job->booked_bytes < young_max)))
            next = job;
    }
    return s->mode == SLICES_PAUSE ? NULL : next;
}

static bool request_computes(const struct slices *s, const struct session *session) {
    JOBS_EACH(job, s) {
        if (job->session == session && computes(job)) return true;
    }
    return s->mode == SLICES_PAUSE;
}

/* A request that has left the queue keeps its result, but holds no writer. So there is no deadlock. */
static void review(struct slices *s, struct job *job) {
    if (job->is_spent) {
        if (!computes(job)) destroy_job(s, job);
    } else if (!job->is_ready) {
        job->is_ready = !request_computes(s, job->session);
        if (job->is_ready && hook_holds(s->exec, HOOK_SLICED_KEYS, job->session))
            exec_resume_held(job->session);
    } else if (!has_kept_place(s, job)) {
        stop_holding(s, job);
        if (!(job->session->flags & SESSION_HELD)) destroy_job(s, job);
    }
}

void slices_step(struct exec *x, int64_t slice_us) {
    struct slices *s = x->slices;
    struct job *next = next_to_run(s);
    s->turn++;
    if (next) run_slice(s, next, moment_in(s, slice_us));
    JOBS_EACH(job, s) review(s, job);
    s->must_redirect |= s->followed != s->keyspace->follows;
    s->followed = s->keyspace->follows;
    bool releases = (s->rest_turns && --s->rest_turns == 0) || s->must_release || s->must_redirect;
    if (releases) hold_release(x, HOOK_SLICED_KEYS); /* then one more turn is needed, for blocked commands */
    if (s->must_redirect) hold_release(x, HOOK_ORDER);
    s->must_release = s->must_redirect = false;
    if (list_empty(&s->jobs) && s->rest_turns == 0 && !releases) set_listening(s, false);
}

int64_t slices_next_due_us(const struct exec *x) {
    const struct slices *s = x->slices;
    if (s == NULL || likely(!s->listens && list_empty(&s->jobs))) return MODULE_IDLE;
    bool has_work = s->must_release || s->must_redirect || s->rest_turns || list_empty(&s->jobs);
    return has_work || next_to_run(s) ? 0 : REVIEW_US;
}

/* --- setup --- */

static bool may_be_long(const struct command_spec *spec) {
    return spec->id == CMD_EXEC || long_command_is_known(spec);
}

void slices_start(struct exec *x, bool measured) {
    struct slices *s = x->slices = mem_alloc(sizeof(*s));
    *s = (struct slices){x, x->keyspace, .measured = measured};
    s->listener = (struct feed_listener){.owner = s,
                                         .before = before_change,
                                         .after = after_change,
                                         .before_replace = before_replace,
                                         .replaced = after_replace,
                                         .slots_changed = slots_changed};
    list_init(&s->jobs);
    size_t count = 0;
    for (unsigned id = 0; id < CMD_COUNT; id++)
        count += may_be_long(command_by_id(id));
    struct bound *bound = s->bound = mem_alloc(count * sizeof(*bound));
    for (unsigned id = 0; id < CMD_COUNT; id++) {
        if (!may_be_long(command_by_id(id))) continue;
        *bound = (struct bound){s, x->handlers[id].run, x->handlers[id].module};
        x->handlers[id].run = run_or_complete;
        x->handlers[id].module = bound++;
    }
    exec_add_hook(x, &(struct exec_hook){HOOK_SLICED_KEYS, s, is_active, hold_writer, .holds_blocked = true});
    exec_add_hook(x, &(struct exec_hook){HOOK_SLICES, s, .admit = admit, .commands = may_be_long,
                                         .on[EXEC_REFUSED] = on_refused});
    exec_on_session_gone(x, abandon_jobs, x);
}

void slices_stop(struct exec *x) {
    struct slices *s = x->slices;
    if (s == NULL) return;
    JOBS_EACH(job, s) destroy_job(s, job);
    set_listening(s, false);
    for (unsigned id = 0; id < CMD_COUNT; id++) {
        if (x->handlers[id].run != run_or_complete) continue;
        const struct bound *bound = x->handlers[id].module;
        x->handlers[id].run = bound->run;
        x->handlers[id].module = bound->module;
    }
    WAIT_EACH(w, &x->hooks.by_rank[HOOK_SLICED_KEYS].held) wait_cancel(w);
    exec_remove_hook(x, HOOK_SLICED_KEYS);
    exec_remove_hook(x, HOOK_SLICES);
    fiber_destroy(&s->spare);
    mem_free(s->bound);
    mem_free(s);
    x->slices = NULL;
}

void slices_set_mode(struct exec *x, enum slices_mode mode) {
    x->slices->mode = mode;
}
