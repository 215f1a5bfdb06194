/* The table of hooks (hook.h), with a place for each rank, and the sets that say which of them a call meets.
 *
 *      hooks of a call = those for all calls that were active at the last look
 *                      ∪ those for its command ∪ those for its session's flags
 *
 * The sets are derived from what the hooks declare, so a request that meets none costs a few instructions,
 * and no request can miss one. */
#include "common/base/panic.h"
#include "common/metrics/hot_keys.h"
#include "server/exec/exec_int.h"

/* --- adding and removing --- */

static void update_session_sets(struct hooks *h, const struct exec_hook *hook, bool present) {
    h->session_flags = 0;
    for (unsigned bit = 0; bit < 64; bit++) {
        hook_set_put(&h->by_flag[bit], hook->rank, present && (hook->sessions >> bit & 1));
        if (!hook_set_is_empty(h->by_flag[bit])) h->session_flags |= (uint64_t)1 << bit;
    }
}

static void update_sets(struct hooks *h, const struct exec_hook *hook, bool present) {
    enum hook_rank rank = hook->rank;
    bool admits = present && hook->admit;
    hook_set_put(&h->always, rank, present && !hook->active);
    hook_set_put(&h->unlimited, rank, admits && !hook->sessions && !hook->commands);
    if (hook->sessions) update_session_sets(h, hook, present);
    for (unsigned id = 0; hook->commands && id < CMD_COUNT; id++)
        hook_set_put(&h->by_command[id], rank, present && hook->commands(command_by_id(id)));
    hook_set_put(&h->gates, rank, admits && rank >= HOOK_GATES_BEGIN && rank < HOOK_GATES_END);
    hook_set_put(&h->holds, rank, admits && rank >= HOOK_HOLDS_BEGIN && rank < HOOK_HOLDS_END);
    hook_set_put(&h->see_woken, rank, admits && (rank < HOOK_CLIENT_PAUSE || rank == HOOK_RECEIPTS));
    hook_set_put(&h->see_replayed, rank, admits && hook->sees_replayed);
    hook_set_put(&h->hold_blocked, rank, admits && hook->holds_blocked);
    for (enum exec_event event = 0; event < EXEC_EVENTS; event++)
        hook_set_put(&h->observers[event], rank, present && hook->on[event]);
    /* The owner may still be setting up, so no `active` is asked yet. All count as active meanwhile. */
    h->for_all = h->unlimited;
}

/* An `admit` for some sessions or commands only is not worth a question per batch. */
static bool is_switched(const struct hooks *h, const struct exec_hook *hook) {
    bool observes =
        hook->on[EXEC_STARTS] || hook->on[EXEC_SLOW] || hook->on[EXEC_FINISHED] || hook->on[EXEC_LARGE];
    return hook->active && (observes || hook_set_has(h->unlimited, hook->rank));
}

static void list_switches(struct hooks *h) {
    h->switch_count = 0;
    for (enum hook_rank rank = 0; rank < HOOK_RANKS; rank++) {
        const struct exec_hook *hook = &h->by_rank[rank].hook;
        if (is_switched(h, hook))
            h->switches[h->switch_count++] = (struct hook_switch){hook->active, hook->owner, rank};
    }
}

void exec_add_hook(struct exec *x, const struct exec_hook *hook) {
    must(hook->rank > HOOK_NONE && hook->rank < HOOK_RANKS);
    must(!(hook->sessions && hook->commands) && (hook->admit || !(hook->sessions || hook->commands)));
    must(!hook->on[EXEC_SLOW] == !hook->slow_us);
    must(!hook->on[EXEC_LARGE] == !(hook->large_request_bytes && hook->large_reply_bytes));
    struct hook_entry *entry = &x->hooks.by_rank[hook->rank];
    if (entry->hook.rank != HOOK_NONE) panic("two hooks have the rank %d", hook->rank);
    *entry = (struct hook_entry){.hook = *hook};
    update_sets(&x->hooks, hook, true);
    list_switches(&x->hooks);
    if (hook->on[EXEC_SAMPLED]) x->sample_in = HOT_KEYS_EVERY;
}

void exec_remove_hook(struct exec *x, enum hook_rank rank) {
    struct hook_entry *entry = &x->hooks.by_rank[rank];
    must(rank != HOOK_NONE && entry->hook.rank == rank);
    update_sets(&x->hooks, &entry->hook, false);
    entry->hook = (struct exec_hook){0};
    list_switches(&x->hooks);
    hold_release(x, rank);
}

bool exec_hook_is_active(const struct exec *x, enum hook_rank rank) {
    const struct exec_hook *hook = hook_at(x, rank);
    return hook->rank == rank && hook_is_active(hook);
}

/* --- which are active --- */

/* As an unsigned number, a negative limit is beyond any other. */
static void lower_limit(uint64_t *least, int64_t limit) {
    if ((uint64_t)limit < *least) *least = (uint64_t)limit;
}

static void look_at_observers(struct exec *x, struct hook_set active) {
    const struct hook_set *observers = x->hooks.observers;
    struct hook_set slow = hook_set_intersection(active, observers[EXEC_SLOW]),
                    large = hook_set_intersection(active, observers[EXEC_LARGE]);
    uint64_t us = hook_set_is_empty(hook_set_intersection(active, observers[EXEC_FINISHED])) ? UINT64_MAX : 0;
    x->observed_before = !hook_set_is_empty(hook_set_intersection(active, observers[EXEC_STARTS]));
    while (!hook_set_is_empty(slow))
        lower_limit(&us, *hook_at(x, hook_set_take(&slow))->slow_us);
    if (__builtin_mul_overflow(us, x->cycles_per_us, &x->observed_cycles)) x->observed_cycles = UINT64_MAX;
    x->request_limit = x->reply_limit = UINT64_MAX;
    while (!hook_set_is_empty(large)) {
        const struct exec_hook *hook = hook_at(x, hook_set_take(&large));
        lower_limit(&x->request_limit, *hook->large_request_bytes);
        lower_limit(&x->reply_limit, *hook->large_reply_bytes);
    }
}

void exec_look_at_switches(struct exec *x) {
    struct hooks *h = &x->hooks;
    struct hook_set active = h->always;
    for (const struct hook_switch *s = h->switches; s < h->switches + h->switch_count; s++)
        if (unlikely(s->active(s->owner))) hook_set_put(&active, s->rank, true);
    h->for_all = hook_set_intersection(active, h->unlimited);
    look_at_observers(x, active);
}

/* --- questions outside dispatch --- */

/* A gate that holds (hold.c) also gives its error, for callers that cannot wait. */
static const char *error_of(struct exec_verdict verdict) {
    must(verdict.action != EXEC_ACTION_TAKE);
    return verdict.error;
}

const char *exec_ask_gates(const struct exec *x, struct call *call, enum hook_rank except,
                           enum hook_rank *refuser) {
    struct hook_set gates = hook_set_intersection(hooks_of(x, call->session, call->spec), x->hooks.gates);
    hook_set_put(&gates, except, false);
    return error_of(hooks_ask(x, call, gates, refuser));
}

const char *exec_ask_hook(const struct exec *x, struct call *call, enum hook_rank rank) {
    const struct exec_hook *hook = hook_at(x, rank);
    if (!hook_set_has(hooks_of(x, call->session, call->spec), rank) || !hook_is_active(hook)) return NULL;
    return error_of(hook->admit(hook->owner, call));
}

const char *exec_refused_right(const struct exec *x, struct call *call) {
    if (likely(!(call->session->flags & SESSION_RESTRICTED)) || (call->flags & CALL_REPLAYED)) return NULL;
    return exec_ask_hook(x, call, HOOK_RIGHTS);
}

bool exec_has_right(const struct exec *x, const struct call *call) {
    struct call probe = *call;
    probe.flags |= CALL_PROBE;
    return exec_ask_hook(x, &probe, HOOK_RIGHTS) == NULL;
}

/* --- observers --- */

void hooks_notify(const struct exec *x, enum exec_event event, const struct call *call) {
    for (struct hook_set left = x->hooks.observers[event]; !hook_set_is_empty(left);) {
        const struct exec_hook *hook = hook_at(x, hook_set_take(&left));
        if (event == EXEC_SLOW && call->took_ns / 1000 < (uint64_t)*hook->slow_us) continue;
        if (hook_is_active(hook)) hook->on[event](hook->owner, call);
    }
}
