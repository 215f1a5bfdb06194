/* See cold_values.h. A session has one claim, from its first hold until its request has run:
 *
 *      QUEUED, if the budget is spent ─► READING ─► READY ─► RUN ─► released by the next step
 *                                           ▲                 │
 *                                           └── its script ───┘
 *
 * A request that was undone for an index claims nothing. It is INDEXING, and then READY.
 *
 * A claim that is not used soon is released, so no other hold and no slow client can keep the budget. */
#include "server/exec/cold_values.h"
#include "server/exec/connection_halt.h"
#include "server/exec/exec_int.h"
#include "server/exec/long_commands.h"
#include "server/exec/order.h"
#include "server/exec/trials.h"
#include "server/keyspace/disk/fetch.h"
#include "server/keyspace/disk/large_claims.h"
#include "server/keyspace/disk/record_read.h"
#include "server/keyspace/disk/room.h"
#include "server/keyspace/disk/spill.h"
#include "server/keyspace/request/keys.h"
#include "server/memory/budget/rules.h"

#define BUDGET_SHARE     16 /* of the memory */
#define READ_AHEAD_BYTES ((size_t)1 << 20)
#define RUN_BYTES_MAX    ((int64_t)1 << 20)
#define UNUSED_MS        1000
#define REPEATS_MAX      32 /* then a script reads its further values at once */

enum stage { QUEUED, INDEXING, READING, READY, RUN, STAGES };

struct awaited_index {
    int db;
    struct buf name;
    int64_t until_ms; /* 0: none is awaited */
};

struct cold_request {
    struct fetch_claim claim;
    struct link link; /* in the list of its stage */
    struct cold_requests *all;
    struct session *session;
    enum stage stage;
    size_t wanted_bytes; /* while it is QUEUED */
    int64_t since_ms;    /* in this stage */
    int64_t created_ms;
    unsigned repeats;
    struct awaited_index index; /* while it is INDEXING */
};

struct cold_requests {
    struct exec *exec;
    struct map by_session;
    struct link by_stage[STAGES];
    struct awaited_index index;          /* of the running trial */
    const struct cold_request *favoured; /* the one script whose further values may exceed the budget */
    uint64_t run_id;                     /* the session of this turn's latest requests, */
    int64_t used_before_run;             /* and the memory before them */
};

size_t cold_values_budget(const struct keyspace *ks) {
    return budget_part(ks->budget, BUDGET_SHARE);
}

/* --- claims of sessions --- */

static struct cold_request *request_of(const struct cold_requests *all, const struct session *s) {
    return all->by_session.count ? map_get(&all->by_session, SESSION_KEY(s)) : NULL;
}

static void set_stage(struct cold_request *r, enum stage stage) {
    list_remove(&r->link);
    list_append(&r->all->by_stage[stage], &r->link);
    r->stage = stage;
    r->since_ms = r->all->exec->keyspace->now_ms;
}

static bool is_waiting(const struct cold_request *r) {
    return r && r->stage < READY;
}

static void make_ready(struct fetch_claim *claim) {
    struct cold_request *r = LIST_OWNER(claim, struct cold_request, claim);
    set_stage(r, READY);
    if (hook_holds(r->all->exec, HOOK_COLD_VALUES, r->session)) exec_resume_held(r->session);
}

static struct cold_request *create_request(struct cold_requests *all, struct session *s) {
    struct cold_request *r = mem_alloc(sizeof(*r));
    *r = (struct cold_request){
        .claim.ready = make_ready, .all = all, .session = s, .created_ms = all->exec->keyspace->now_ms};
    list_init(&r->link);
    map_put(&all->by_session, SESSION_KEY(s), r);
    return r;
}

static void destroy_request(struct cold_request *r) {
    fetch_release(&r->claim);
    list_remove(&r->link);
    buf_deinit(&r->index.name);
    if (r->all->favoured == r) r->all->favoured = NULL;
    map_remove(&r->all->by_session, SESSION_KEY(r->session));
    mem_free_sized(r, sizeof(*r));
}

static void forget_session(void *exec, struct session *s) {
    const struct cold_requests *all = ((struct exec *)exec)->cold;
    struct cold_request *r = all ? request_of(all, s) : NULL;
    if (r) destroy_request(r);
}

static bool has_small_claim(const struct cold_requests *all) {
    for (int stage = READING; stage <= RUN; stage++)
        LIST_EACH(struct cold_request, r, &all->by_stage[stage], link) {
            if (r->claim.large == NULL) return true;
        }
    return false;
}

/* A request that exceeds the budget by itself begins alone. All wait while fetched values leave too slowly.
 */
static bool budget_allows_more(const struct cold_requests *all, size_t bytes) {
    const struct keyspace *ks = all->exec->keyspace;
    size_t large = large_claims_bytes(ks->disk);
    if (budget_delays(ks->budget, GROWTH_FETCH) &&
        ks->disk->fetched.bytes > large + disk_excess_bytes_max(ks))
        return false;
    return ks->disk->claimed_bytes - large + bytes <= cold_values_budget(ks) || !has_small_claim(all);
}

static bool is_overdue(const struct cold_request *r) {
    return r && r->stage == READY && r->claim.items &&
           (r->claim.large || r->all->exec->keyspace->now_ms - r->since_ms > UNUSED_MS / 2);
}

bool cold_values_are_overdue(const struct exec *x, const struct session *s) {
    return x->cold && is_overdue(request_of(x->cold, s));
}

bool cold_values_step(struct exec *x) {
    struct cold_requests *all = x->cold;
    const struct keyspace *ks = x->keyspace;
    size_t promised = 0;
    all->run_id = 0;
    LIST_EACH(struct cold_request, r, &all->by_stage[RUN], link) destroy_request(r);
    LIST_EACH(struct cold_request, r, &all->by_stage[INDEXING], link) {
        if (ks->now_ms >= r->index.until_ms ||
            !x->indexes->needs_disk(x->indexes->owner, r->index.db, buf_slice(&r->index.name)))
            make_ready(&r->claim);
    }
    LIST_EACH(struct cold_request, r, &all->by_stage[READY], link) {
        if (is_overdue(r) && hook_holds(x, HOOK_EVICTION_BACKPRESSURE, r->session))
            exec_resume_held(r->session);
        else if (llabs(ks->now_ms - r->since_ms) > UNUSED_MS)
            destroy_request(r);
        else
            promised += r->wanted_bytes;
    }
    LIST_EACH(struct cold_request, r, &all->by_stage[QUEUED], link) {
        if (ks->disk && !budget_allows_more(all, promised + r->wanted_bytes)) break;
        promised += r->wanted_bytes;
        make_ready(&r->claim);
    }
    return all->by_session.count;
}

/* --- the hook --- */

void cold_values_pass_over(struct fetch_pass *pass, const struct session *s, struct command_words words) {
    fetch_command(pass, &words);
    if (likely(words.spec->id != CMD_EXEC) || s->flags & (SESSION_DIRTY_EXEC | SESSION_DIRTY_CAS)) return;
    for (size_t i = 0; i < session_multi_count(s); i++) {
        words.spec = session_multi_at(s, i, &words.argv, &words.argc);
        if (words.spec->id == CMD_SELECT || words.spec->id == CMD_SWAPDB) words.db = -1;
        fetch_command(pass, &words);
    }
}

static struct fetch_pass pass_over(const struct call *request, enum fetch_mode mode,
                                   struct fetch_claim *claim) {
    struct fetch_pass pass = {request->keyspace, .mode = mode, .claim = claim};
    cold_values_pass_over(
        &pass, request->session,
        (struct command_words){request->spec, request->argv, request->argc, request->db->number});
    return pass;
}

/* The other clients of a shared connection must not wait for a slow disk. The reads go on. */
static bool halts(struct call *request, const struct cold_request *r) {
    const struct keyspace *ks = request->keyspace;
    bool is_slow = (is_waiting(r) && ks->now_ms - r->since_ms >= HALT_FOR_DISK_MS) ||
                   record_reads_age_us(&ks->disk->file) >= (int64_t)HALT_FOR_DISK_MS * 1000;
    return is_slow && exec_halt_wait(request);
}

static struct exec_verdict hold_for_values(struct cold_requests *all, struct call *request,
                                           struct cold_request *r, size_t bytes) {
    if (halts(request, r)) {
        if (r) destroy_request(r);
        return EXEC_TAKE;
    }
    if (is_waiting(r)) return EXEC_HOLD;
    bool has_turn = r != NULL;
    if (r == NULL) r = create_request(all, request->session);
    r->wanted_bytes = 0;
    if (bytes > LARGE_CLAIM_BYTES) large_claim_begin(request->keyspace->disk, &r->claim);
    if (has_turn || r->claim.large ||
        (list_empty(&all->by_stage[QUEUED]) && budget_allows_more(all, bytes))) {
        pass_over(request, FETCH_CLAIM, &r->claim);
        set_stage(r, READING);
    } else {
        r->wanted_bytes = bytes;
        set_stage(r, QUEUED);
    }
    return EXEC_HOLD;
}

static void spill_named_key(void *call, const struct key_use *use) {
    const struct call *c = call;
    struct database *db = c->keyspace->databases[use->db];
    if (db) spill_key(c->keyspace->disk, db, c->argv[use->arg]);
}

/* For tests. The commands of an EXEC are taken to use its first database. */
static void spill_named_keys(const struct call *request) {
    struct call c = *request;
    size_t queued = request->spec->id == CMD_EXEC ? session_multi_count(c.session) : 0;
    for (size_t i = 0; i <= queued; i++) {
        if (i) c.spec = session_multi_at(c.session, i - 1, &c.argv, &c.argc);
        struct command_words words = {c.spec, c.argv, c.argc, c.db->number};
        command_each_key(&words, c.keyspace->conf.databases, spill_named_key, &c);
    }
}

/* The hold for writers begins with the next batch, but short commands such as COPY can build large values.
 * Each client may add a little, or one long pipeline would starve the others. */
static bool overruns_batch(struct cold_requests *all, struct call *request) {
    const struct keyspace *ks = request->keyspace;
    const struct exec_hook *hold = hook_at(all->exec, HOOK_EVICTION_BACKPRESSURE);
    if (all->run_id != request->session->id) all->used_before_run = ks->account->used;
    all->run_id = request->session->id;
    return ks->account->used - all->used_before_run > RUN_BYTES_MAX &&
           budget_delays(ks->budget, GROWTH_FETCH) &&
           hold->admit(hold->owner, request).action == EXEC_ACTION_HOLD;
}

static bool is_blocking_pop(const struct call *request) {
    const struct command_spec *spec = request->spec;
    return spec->flags & COMMAND_BLOCKING && spec->flags & COMMAND_WRITE &&
           (spec->route_kind != ROUTE_KIND_BLOCK_OPTION ||
            command_block_option_at(spec, request->argv, request->argc));
}

static struct exec_verdict admit(void *cold_requests, struct call *request) {
    struct cold_requests *all = cold_requests;
    if (request->flags & CALL_PROBE) return EXEC_PASS;
    /* A blocked pop ends with its connection. One that was delayed must not take a later job either. */
    if (request->session->flags & SESSION_LEFT_IN_HOLD && is_blocking_pop(request)) {
        session_close(request->session, true);
        return exec_refusal(
            "ERR The client closed its connection while it waited, so this blocking command has not run");
    }
    if (overruns_batch(all, request)) {
        hold_session(all->exec, HOOK_EVICTION_BACKPRESSURE, request);
        return EXEC_TAKE;
    }
    struct cold_request *r = request_of(all, request->session);
    if (r && r->stage == RUN) {
        destroy_request(r);
        r = NULL;
    }
    if (unlikely(request->keyspace->disk->spills_named) && r == NULL && !all->exec->yield.suspended)
        spill_named_keys(request);
    struct fetch_pass pass = pass_over(request, FETCH_LOOK, r ? &r->claim : NULL);
    /* A script with too many declared keys fetches them as it does undeclared ones. It may need few. */
    if (request->spec->acl & ACL_SCRIPTING && disk_request_is_too_large(&pass)) pass.count = pass.bytes = 0;
    const char *error = disk_request_refusal(&pass);
    if (pass.count && error == NULL && segments_failure(&request->keyspace->disk->file) &&
        disk_excess_error(request->keyspace))
        error = "OOM Values cannot be written to disk, so memory has no room for those on it; see the log";
    bool awaits_more = is_waiting(r) && (r->repeats || r->claim.large);
    if (error == NULL && (pass.count || awaits_more)) return hold_for_values(all, request, r, pass.bytes);
    if (r) {
        r->claim.ready = NULL; /* what was read ahead may still come */
        set_stage(r, RUN);
    }
    return exec_refusal(error);
}

static void read_ahead(struct exec *x, const struct exec_request *request, const struct command_spec *spec) {
    struct cold_request *r = request_of(x->cold, request->session);
    if (r == NULL || r->stage != READING || spec == NULL || r->claim.large ||
        r->claim.bytes >= READ_AHEAD_BYTES)
        return;
    if (x->keyspace->disk->spills_named && r->claim.reads > 1) return; /* they would leave again unused */
    struct command_words words = {spec, request->argv, request->argc, request->session->db->number};
    struct fetch_pass look = {x->keyspace, .mode = FETCH_LOOK};
    fetch_command(&look, &words);
    if (look.count && look.bytes <= READ_AHEAD_BYTES && budget_allows_more(x->cold, look.bytes))
        fetch_command(&(struct fetch_pass){x->keyspace, .mode = FETCH_CLAIM, .claim = &r->claim}, &words);
}

/* --- scripts --- */

static bool want_trial(const struct exec *x, const struct call *request) {
    if (!keyspace_has_cold_values(x->keyspace) || !exec_trial_may_hold(x, request)) return false;
    const struct cold_request *r = request_of(x->cold, request->session);
    return r == NULL || r->repeats < REPEATS_MAX || !r->claim.is_refused;
}

bool cold_values_may_repeat(const struct exec *x, const struct call *request) {
    if (!want_trial(x, request)) return false;
    const struct cold_request *r = request_of(x->cold, request->session);
    return r == NULL || r->repeats < REPEATS_MAX;
}

bool cold_values_are_kept_for(const struct exec *x, const struct session *s) {
    const struct cold_request *r = x->cold ? request_of(x->cold, s) : NULL;
    return r && r->repeats;
}

static struct fetch_pass pass_over_awaited(struct exec *x, enum fetch_mode mode, struct fetch_claim *claim) {
    struct fetch_pass pass = {x->keyspace, .mode = mode, .claim = claim};
    struct database *db;
    struct slice key;
    for (size_t at = 0; trial_next_awaited(&x->trials.current, &at, &db, &key);)
        fetch_key(&pass, db, key);
    return pass;
}

/* Its earlier values stay claimed, so each run gets further. If the budget is spent, one script still goes
 * on, and the others give theirs back and queue. */
static void await_values(struct exec *x, struct cold_request *r) {
    struct cold_requests *all = x->cold;
    size_t bytes = pass_over_awaited(x, FETCH_LOOK, NULL).bytes;
    bool is_too_large = r->claim.is_refused || r->claim.bytes + bytes > disk_request_bytes_max(x->keyspace);
    if (!is_too_large && r->claim.bytes + bytes > LARGE_CLAIM_BYTES)
        large_claim_begin(x->keyspace->disk, &r->claim);
    bool fits = is_too_large || r->claim.large || budget_allows_more(all, bytes);
    if (!fits && all->favoured == NULL) all->favoured = r;
    if (!fits && all->favoured != r) {
        r->wanted_bytes = r->claim.bytes + bytes;
        r->repeats = 1;
        fetch_release(&r->claim);
        set_stage(r, QUEUED);
        return;
    }
    r->wanted_bytes = 0;
    size_t reads = x->keyspace->disk->fetches.count;
    r->claim.is_refused = is_too_large;
    if (is_too_large)
        fetch_release(&r->claim);
    else
        pass_over_awaited(x, FETCH_CLAIM, &r->claim);
    /* Workers of one queue all wait for its first job, and only the one that began the read gets it. */
    bool only_joins =
        r->repeats && r->claim.reads && !r->claim.large && reads == x->keyspace->disk->fetches.count;
    r->repeats = is_too_large ? REPEATS_MAX : r->repeats + !only_joins;
    set_stage(r, r->claim.reads ? READING : QUEUED); /* it cannot resume before this run has ended */
}

static void await_index(struct cold_request *r) {
    fetch_release(&r->claim);
    buf_deinit(&r->index.name);
    r->index = r->all->index;
    r->all->index = (struct awaited_index){0};
    if (r->all->favoured == r) r->all->favoured = NULL;
    r->wanted_bytes = 0;
    r->repeats++;
    set_stage(r, INDEXING);
}

static void repeat(struct exec *x, struct call *request) {
    struct cold_request *r = request_of(x->cold, request->session);
    if (r == NULL) r = create_request(x->cold, request->session);
    hold_session(x, HOOK_COLD_VALUES, request);
    struct database *db;
    struct slice key;
    for (size_t at = 0; trial_next_awaited(&x->trials.current, &at, &db, &key);)
        order_add_key(x, key);
    r->claim.ready = make_ready;
    if (x->cold->index.until_ms)
        await_index(r);
    else
        await_values(x, r);
}

/* Stops the trial if the command needs documents that are on disk. Returns its error once it has waited for
 * them as long as it may. */
static const char *check_index(struct exec *x, const struct call *call) {
    const struct keyspace *ks = x->keyspace;
    int arg = 1 + (call->spec->parent == CMD_FT_CURSOR);
    if (x->indexes == NULL || arg >= call->argc ||
        !x->indexes->needs_disk(x->indexes->owner, call->db->number, call->argv[arg]))
        return NULL;
    int64_t patience_ms = x->indexes->patience_ms(x->indexes->owner, call);
    if (patience_ms == 0) return NULL;
    const struct cold_request *r = request_of(x->cold, x->running);
    int64_t until_ms = (r ? r->created_ms : ks->now_ms) + patience_ms;
    if (ks->now_ms >= until_ms) return "Timeout limit was reached: the index is still being built";
    must(x->cold->index.until_ms == 0);
    x->cold->index = (struct awaited_index){call->db->number, .until_ms = until_ms};
    buf_append_slice(&x->cold->index.name, call->argv[arg]);
    ks->trial->failed = ks->trial->stopped = ks->trial->must_repeat = true;
    return NULL;
}

/* Deleting the key lets the command run, and the undo log brings it back. */
static void hide_if_cold(void *call, const struct key_use *use) {
    struct call *c = call;
    struct keyspace *ks = c->keyspace;
    struct slice name = c->argv[use->arg];
    struct key_ref ref;
    uint64_t hash = hash_slice(&ks->secret, name);
    const struct entry *e = database_find(c->db, name, hash).entry;
    if (e == NULL || !entry_is_cold(e) || !trial_await_value(ks->trial, c->db, name)) return;
    key_open_at(ks, c->db, name, hash, &ref);
    if (key_entry(&ref)) key_delete(c, &ref);
}

const char *cold_values_load(struct exec *x, const struct call *call) {
    struct keyspace *ks = x->keyspace;
    struct command_words words = {call->spec, call->argv, call->argc, call->db->number};
    struct fetch_pass pass = {ks, .mode = FETCH_LOOK};
    bool may_await = ks->trial && ks->trial->may_repeat && !ks->trial->stopped;
    const char *error = may_await && call->spec->acl & ACL_SEARCH ? check_index(x, call) : NULL;
    exec_trial_before_command(x, call);
    if (error || (ks->trial && ks->trial->stopped)) return error;
    fetch_command(&pass, &words);
    /* No value can leave during a trial, so work that reads too many at once goes on without one. */
    if (ks->trial && !ks->trial->may_repeat &&
        (long_command_may_await_values(call) ||
         (pass.count && !budget_fits_unspilled(ks->budget, 0, FITS_HALF_REQUEST))))
        exec_trial_forgo_undo(x);
    if (likely(pass.count == 0) || pass.error) return trial_note_damage(ks->trial, pass.error);
    if (ks->trial && (ks->trial->may_repeat || ks->trial->failed)) {
        command_each_key(&words, ks->conf.databases, hide_if_cold, (void *)call);
        return NULL;
    }
    /* A coordinator has its own values. This is a moving copy of a key that another shard has supplied. */
    if (ks->borrowed && command_needs_values(call->spec, call->argv, call->argc)) return NULL;
    spill_make_room(ks->disk);
    if (!(call->flags & CALL_REPLAYED) && disk_excess_error(ks)) return disk_excess_error(ks);
    pass = (struct fetch_pass){ks, .mode = FETCH_BLOCKING};
    fetch_command(&pass, &words);
    return trial_note_damage(ks->trial, pass.error);
}

/* --- setup --- */

static bool has_disk(void *cold_requests) {
    return ((const struct cold_requests *)cold_requests)->exec->keyspace->disk != NULL;
}

void cold_values_set_indexes(struct exec *x, const struct cold_indexes *indexes) {
    x->indexes = indexes;
}

void cold_values_start(struct exec *x) {
    static const struct value_loader loader = {read_ahead, cold_values_load, want_trial,
                                               cold_values_may_repeat, repeat};
    if (x->cold) return;
    x->loader = &loader;
    struct cold_requests *all = x->cold = mem_zalloc(sizeof(*all));
    all->exec = x;
    for (int stage = 0; stage < STAGES; stage++)
        list_init(&all->by_stage[stage]);
    exec_add_hook(x, &(struct exec_hook){HOOK_COLD_VALUES, all, has_disk, .admit = admit});
    exec_on_session_gone(x, forget_session, x);
}

void cold_values_stop(struct exec *x) {
    if (x->cold == NULL) return;
    struct slice key;
    void *r;
    for (size_t cursor = 0; map_next(&x->cold->by_session, &cursor, &key, &r);)
        destroy_request(r);
    map_deinit(&x->cold->by_session);
    mem_free(x->cold);
    x->cold = NULL;
}
