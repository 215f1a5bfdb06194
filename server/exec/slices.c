/* Each long command of a request gets a job, which runs its handler ahead (server/keyspace/request/sliced.h).
 *
 *      HOOK_SLICES ─► first slice ─┬─ done ───────────────────────────────────────┬─► the handler's place:
 *                                  └─ held ─► slices_step … ─► all hooks again ───┘   run_or_complete
 *
 * Only the change feed makes a result right: it outdates a job before a source changes. The hold of writers
 * (HOOK_SLICED_KEYS) makes that rare, and the claims keep a series of jobs from starving those writers. */
#include "server/exec/slices.h"
#include "common/base/fiber.h"
#include "common/commands/across.h"
#include "server/exec/cold_values.h"
#include "server/exec/exec_int.h"
#include "server/exec/halt.h"
#include "server/exec/long_commands.h"
#include "server/exec/trials.h"
#include "server/keyspace/background/evict.h"
#include "server/keyspace/feed.h"
#include "server/keyspace/request/keys.h"
#include "server/keyspace/request/sliced.h"
#include "server/keyspace/request/working.h"
#include "server/value/in_use.h"
#include <sys/param.h>

#define FIRST_SLICE_US  700
#define SLICE_ELEMENTS  4096 /* where time is not measured */
#define JOBS_MAX        16   /* of one request; and with so many under way, further requests wait */
#define YOUNG_BYTES_MAX ((size_t)16 << 20) /* a job with more memory waits until it is the oldest */
#define RESENT_BYTES    ((size_t)1 << 20)  /* comparing a longer request with a job would take too long */
#define GRACE_MS        100 /* for a request to come for its result, before the writers go on */
#define CLAIM_TURNS     3   /* for resumed writers to run, before the next job takes their keys */
#define CLAIM_BITS      4096

/* Keys that requests are waiting to write, as bits by their hashes. A collision only delays. */
struct claims {
    uint64_t bits[CLAIM_BITS / 64];
};

struct job {
    struct link link;
    struct sliced run;
    struct session *session; /* NULL: it was halted or closed, and an equal request may adopt the job */
    uint64_t request;        /* the same for the jobs of one EXEC */
    size_t index;            /* of the command in its request */
    struct map sources;      /* name → entry, or the job for an absent key; empty once one has changed */
    bool has_patterns;
    bool is_replica_read; /* it takes effect when it begins, so its reply is only for its own request */
    bool holds, has_held; /* writers of its keys */
    bool is_ready;        /* all jobs of its request have computed, since ready_ms */
    bool is_spent;        /* its request has been admitted or refused */
    int64_t ready_ms;
    uint64_t slice_count, last_turn;
    struct claims claims; /* of its own request, and of those that it holds */
    struct evict_exemption memory;
};

struct slices {
    struct exec *exec;
    struct keyspace *keyspace;
    enum slices_mode mode;
    bool measured, listens;
    bool followed;     /* the server was a replica at the last step */
    bool must_release; /* a held request may be able to go on */
    bool is_crowded;   /* a request waits because of JOBS_MAX */
    struct link jobs;  /* the oldest first */
    uint64_t requests, turn;
    struct claims recent; /* of jobs that have just ended */
    int recent_turns;
    struct fiber *spare; /* owned */
    struct feed_listener listener;
    struct bound {
        struct slices *slices;
        command_handler *run;
        void *module;
    } * bound; /* owned: the handlers that run_or_complete stands in for */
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

/* --- claims --- */

static unsigned claim_bit(const struct call *call, struct slice name) {
    return (unsigned)(hash_slice(&call->keyspace->secret, name) % CLAIM_BITS);
}

static void claim(struct claims *c, unsigned bit) {
    c->bits[bit / 64] |= (uint64_t)1 << bit % 64;
}

static bool is_claimed(const struct claims *c, unsigned bit) {
    return c->bits[bit / 64] >> bit % 64 & 1;
}

struct claiming {
    struct claims *claims;
    const struct call *call;
};

static void claim_if_written(void *claiming, const struct key_use *use) {
    const struct claiming *c = claiming;
    if (use->writes) claim(c->claims, claim_bit(c->call, c->call->argv[use->arg]));
}

static void claim_writes(struct claims *c, const struct call *call) {
    if (call->spec->across->writes_all_keys) memset(c, 0xff, sizeof(*c));
    each_key(call, claim_if_written, &(struct claiming){c, call});
}

static bool reads_claimed(const struct claims *c, const struct call *call) {
    SOURCES_EACH(arg, call) {
        if (is_claimed(c, claim_bit(call, call->argv[arg]))) return true;
    }
    PATTERNS_EACH(arg, call) {
        if (is_claimed(c, claim_bit(call, prefix_of(call->argv[arg])))) return true;
    }
    return false;
}

/* --- a job --- */

static bool computes(const struct job *job) {
    return job->run.state == SLICED_COMPUTES;
}

static bool is_for(const struct job *job, const struct call *request) {
    if (job->is_spent || (job->session && job->session != request->session) ||
        job->index >= commands_in(request))
        return false;
    struct call call = command_at(request, job->index);
    return sliced_matches(&job->run, &call);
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
    evict_exempt(s->keyspace, &job->memory, (size_t)MAX(job->run.bytes, 0));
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

static void watch_sources(struct slices *s, struct job *job) {
    const struct call *call = &job->run.call;
    if (!s->listens) feed_listen(s->keyspace, &s->listener);
    feed_close_all(s->keyspace);
    s->listens = job->holds = true;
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
    if (!job->has_held && !s->is_crowded) return;
    for (size_t i = 0; i < CLAIM_BITS / 64; i++)
        s->recent.bits[i] |= s->is_crowded ? UINT64_MAX : job->claims.bits[i];
    if (s->recent_turns == 0) s->recent_turns = CLAIM_TURNS;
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
    evict_exempt(s->keyspace, &job->memory, 0);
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

/* Held requests may belong to another server now. So may those of a server whose role has changed. */
static void slots_changed(void *slices, const struct slot_set *slots) {
    struct slices *s = slices;
    JOBS_EACH(job, s) job->run.is_outdated |= job->has_patterns;
    s->must_release = true;
}

static void after_change(void *slices, const struct database *db, struct slice key, const struct entry *e) {}
static void after_replace(void *slices, const struct database *db, const struct slot_set *slots) {}

/* --- holding writers --- */

struct conflict {
    const struct job *job;
    struct call call;
    bool any_database, found;
};

/* A read deletes a key that is due. */
static void find_conflict(void *conflict, const struct key_use *use) {
    struct conflict *c = conflict;
    const struct job *job = c->job;
    struct slice name = c->call.argv[use->arg];
    if (!use->writes && job->run.due_ms > c->call.keyspace->now_ms) return;
    if (c->any_database || use->db == job->run.call.db->number)
        c->found |= map_get(&job->sources, name) || (!job->run.is_outdated && pattern_covers(job, name));
}

static bool would_outdate(const struct job *job, const struct call *request) {
    struct conflict c = {.job = job};
    for (size_t i = 0; i < commands_in(request) && !c.found; i++) {
        c.call = command_at(request, i);
        c.any_database |= c.call.spec->id == CMD_SELECT;
        c.found = c.call.spec->across->writes_all_keys;
        each_key(&c.call, find_conflict, &c);
    }
    return c.found;
}

/* A probe claims too: it stands for a blocked command or a transaction across shards that waits. */
static struct exec_verdict hold_writer(void *slices, struct call *request) {
    JOBS_EACH(job, (struct slices *)slices) {
        if (!job->holds || !would_outdate(job, request) || is_for(job, request)) continue;
        job->has_held = true;
        for (size_t i = 0; i < commands_in(request); i++) {
            struct call call = command_at(request, i);
            claim_writes(&job->claims, &call);
        }
        PATTERNS_EACH(arg, &job->run.call) {
            claim(&job->claims, claim_bit(request, prefix_of(job->run.call.argv[arg])));
        }
        return EXEC_HOLD;
    }
    return EXEC_PASS;
}

static bool is_active(void *slices) {
    return ((const struct slices *)slices)->listens;
}

static bool slices_hold_session(const struct exec *x, const struct session *s) {
    return s->wait && s->wait->queue == &x->hooks.by_rank[HOOK_SLICED_KEYS].held;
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

/* A replica has one job at a time, because a write of its stream may have to finish them all. */
static bool must_queue(struct slices *s, const struct call *call) {
    size_t count = 0;
    JOBS_EACH(job, s) {
        if (job->holds && reads_claimed(&job->claims, call)) return job->has_held = true;
        count += job->holds;
    }
    if (count >= (s->keyspace->follows ? 1 : JOBS_MAX)) return s->is_crowded = true;
    return s->recent_turns && reads_claimed(&s->recent, call);
}

static struct job *create_job(struct slices *s, const struct call *request, size_t index) {
    struct call call = command_at(request, index);
    const struct bound *bound = s->exec->handlers[call.spec->id].module;
    struct job *job = mem_zalloc(sizeof(*job));
    call.module = bound->module;
    sliced_init(&job->run, &call, bound->run, s->spare ? s->spare : fiber_create());
    s->spare = NULL;
    job->session = request->session;
    job->request = s->requests;
    job->index = index;
    job->is_replica_read = s->keyspace->follows;
    map_init(&job->sources, s->keyspace->watched.seed);
    list_append(&s->jobs, &job->link);
    return job;
}

/* Returns whether the request has to wait, for its new jobs or for its turn. A command of a transaction gets
 * no job if an earlier one writes its sources. */
static bool begin_jobs(struct slices *s, struct call *request) {
    struct claims written = {0};
    size_t chosen[JOBS_MAX], count = 0;
    bool is_exec = request->spec->id == CMD_EXEC, waits = false;
    for (size_t i = 0; i < commands_in(request); i++) {
        struct call call = command_at(request, i);
        if (call.spec->id == CMD_SELECT) break;
        if (count < JOBS_MAX && is_long(s, &call) && !(i && reads_claimed(&written, &call))) {
            if (must_queue(s, &call)) return true;
            if (settle_sources(&call)) chosen[count++] = i;
        }
        claim_writes(&written, &call);
    }
    uint64_t until = moment_in(s, FIRST_SLICE_US);
    s->requests++;
    for (size_t i = 0; i < count; i++) {
        struct job *job = create_job(s, request, chosen[i]);
        job->claims = written;
        run_slice(s, job, until);
        waits |= computes(job) || s->mode >= SLICES_ALL;
        if (waits || is_exec) watch_sources(s, job); /* otherwise nothing runs before its handler */
    }
    if (s->listens) exec_look_at_switches(s->exec);
    s->exec->cycles = clock_cycles();
    return waits;
}

/* Gives the session the jobs that were begun for this request, and no others. Returns one of them. If a
 * source has expired, the request begins again. That could be endless for the many keys of a pattern. */
static struct job *adopt_jobs(struct slices *s, const struct call *request) {
    struct job *found = NULL;
    bool has_expired = false;
    JOBS_EACH(job, s) {
        if (is_for(job, request) && (found == NULL || job->session)) found = job;
    }
    JOBS_EACH(job, s) {
        if (found && job->request == found->request && is_for(job, request)) {
            job->session = request->session;
            has_expired |= job->is_ready && !job->has_patterns && job->run.due_ms <= request->now_ms;
        } else if (job->session == request->session) {
            abandon(job);
        }
    }
    JOBS_EACH(job, s) {
        if (has_expired && job->session == request->session) destroy_job(s, job);
    }
    return has_expired ? NULL : found;
}

static void leave_jobs(void *exec, struct session *session) {
    struct slices *s = ((struct exec *)exec)->slices;
    if (s == NULL) return;
    JOBS_EACH(job, s) {
        if (job->session != session) continue;
        job->session = NULL;
        if (job->is_replica_read) abandon(job);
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
    const struct job *own = may_begin(s, request) ? adopt_jobs(s, request) : NULL;
    bool waits = own && !own->is_ready;
    if (own == NULL && may_begin(s, request) && has_long_command(s, request) &&
        !cold_values_are_kept_for(s->exec, request->session)) {
        if (call_request_bytes(request) > RESENT_BYTES && exec_halt_wait(request)) return EXEC_TAKE;
        waits = begin_jobs(s, request);
    }
    if (waits) {
        hold_session(s->exec, HOOK_SLICED_KEYS, request);
        if (request->session->flags & SESSION_HALTED) leave_jobs(s->exec, request->session);
        return EXEC_TAKE;
    }
    JOBS_EACH(job, s) {
        if (job->session != request->session) continue;
        if (computes(job) || !may_begin(s, request)) abandon(job);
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
    JOBS_EACH(job, (struct slices *)slices) {
        if (job->session == call->session) abandon(job);
    }
}

/* --- completing --- */

static __attribute__((noinline)) bool complete(struct slices *s, struct call *call) {
    if (call->flags & CALL_IN_SCRIPT || s->keyspace->borrowed) return false;
    JOBS_EACH(job, s) {
        if (job->session != call->session || !job->is_spent || !sliced_matches(&job->run, call)) continue;
        list_remove(&job->link); /* it may write its own source */
        release_sources(s, job);
        s->exec->cycles -= job->run.cycles; /* for the statistics and the slow log */
        bool is_done = sliced_complete(&job->run, call);
        destroy_job(s, job);
        return is_done;
    }
    return false;
}

static void run_or_complete(struct call *call) {
    const struct bound *bound = call->module;
    call->module = bound->module;
    if (unlikely(!list_empty(&bound->slices->jobs)) && complete(bound->slices, call)) return;
    if (long_command_may_await_values(call) && !call->keyspace->unit.in_exec &&
        cold_values_may_repeat(bound->slices->exec, call))
        exec_trial_run_for_values(bound->slices->exec, call, bound->run);
    else
        bound->run(call);
}

/* --- turns --- */

static struct job *next_to_run(const struct slices *s) {
    size_t young_max = MIN(keyspace_working_room(&s->keyspace->working) / JOBS_MAX, YOUNG_BYTES_MAX);
    struct job *next = NULL;
    JOBS_EACH(job, s) {
        if (computes(job) && (!next || (job->last_turn < next->last_turn && job->memory.bytes < young_max)))
            next = job;
    }
    return s->mode == SLICES_PAUSE ? NULL : next;
}

static bool request_computes(const struct slices *s, uint64_t request) {
    JOBS_EACH(job, s) {
        if (job->request == request && computes(job)) return true;
    }
    return s->mode == SLICES_PAUSE;
}

/* A request that waits for something else keeps its result, but holds no writer. So there is no deadlock. */
static void review(struct slices *s, struct job *job) {
    int64_t now_ms = s->keyspace->now_ms;
    if (job->is_spent) {
        if (!computes(job)) destroy_job(s, job);
    } else if (!job->is_ready) {
        job->is_ready = !request_computes(s, job->request);
        job->ready_ms = now_ms;
        if (job->is_ready && job->session && slices_hold_session(s->exec, job->session))
            exec_resume_held(job->session);
    } else if (now_ms > job->ready_ms + GRACE_MS || now_ms < job->ready_ms) {
        stop_holding(s, job);
        if (job->session == NULL || !(job->session->flags & SESSION_HELD)) destroy_job(s, job);
    }
}

void slices_step(struct exec *x, int64_t slice_us) {
    struct slices *s = x->slices;
    struct job *next = next_to_run(s);
    s->turn++;
    if (next) run_slice(s, next, moment_in(s, slice_us));
    JOBS_EACH(job, s) review(s, job);
    if (s->recent_turns && --s->recent_turns == 0) {
        s->recent = (struct claims){0};
        s->must_release = true;
    }
    s->must_release |= s->followed != s->keyspace->follows;
    s->followed = s->keyspace->follows;
    bool releases = s->must_release; /* then one more turn is needed, for blocked commands */
    if (releases) {
        s->must_release = s->is_crowded = false;
        hold_release(x, HOOK_SLICED_KEYS);
    }
    if (s->listens && list_empty(&s->jobs) && s->recent_turns == 0 && !releases) {
        feed_remove(s->keyspace, &s->listener);
        s->listens = false;
    }
}

int64_t slices_next_due_us(const struct exec *x) {
    const struct slices *s = x->slices;
    if (s == NULL || likely(!s->listens && list_empty(&s->jobs))) return MODULE_IDLE;
    bool has_work = s->must_release || s->recent_turns || list_empty(&s->jobs);
    return has_work || next_to_run(s) ? 0 : GRACE_MS * 1000 / 10;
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
        count += long_command_is_known(command_by_id(id));
    struct bound *bound = s->bound = mem_alloc(count * sizeof(*bound));
    for (unsigned id = 0; id < CMD_COUNT; id++) {
        if (!long_command_is_known(command_by_id(id))) continue;
        *bound = (struct bound){s, x->handlers[id].run, x->handlers[id].module};
        x->handlers[id].run = run_or_complete;
        x->handlers[id].module = bound++;
    }
    exec_add_hook(x, &(struct exec_hook){HOOK_SLICED_KEYS, s, is_active, hold_writer, .holds_blocked = true});
    exec_add_hook(x, &(struct exec_hook){HOOK_SLICES, s, .admit = admit, .commands = may_be_long,
                                         .on[EXEC_REFUSED] = on_refused});
    exec_on_session_gone(x, leave_jobs, x);
}

void slices_stop(struct exec *x) {
    struct slices *s = x->slices;
    if (s == NULL) return;
    JOBS_EACH(job, s) destroy_job(s, job);
    if (s->listens) feed_remove(s->keyspace, &s->listener);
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
