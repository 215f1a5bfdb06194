/* CLIENT PAUSE: a hook that holds requests (hold.c) until the pause ends, as if they had come later.
 *
 * Its rank is behind all refusals, so a request that is refused anyway is refused at once. Commands that wait
 * for keys are not tried again meanwhile if they would be held; all keys count as changed when the
 * pause ends. Pauses that overlap become one: the stricter of both, until the later of their ends. */
#include "server/exec/exec_int.h"

/* WAITAOF is tried again for the journal's sake, not for a key: nobody would do it at the end of the pause.
 */
static bool waits_for_no_key(const struct call *call) {
    return (call->flags & CALL_AGAIN) && call->session->wait->kind != WAIT_FOR_KEY;
}

static bool is_paused(void *owner) {
    return exec_is_paused(owner);
}

static struct exec_verdict hold(struct call *call, bool all) {
    if (call_is_never_held(call) || waits_for_no_key(call)) return EXEC_PASS;
    bool held = all || (call->command_flags & (COMMAND_WRITE | COMMAND_MAY_REPLICATE));
    return held ? EXEC_HOLD : EXEC_PASS;
}

static struct exec_verdict admit(void *owner, struct call *call) {
    return hold(call, ((const struct exec *)owner)->pause.all);
}

struct exec_verdict exec_hold_possible_writes(struct call *call) {
    return hold(call, false);
}

void pause_add_hook(struct exec *x) {
    exec_add_hook(x, &(struct exec_hook){HOOK_CLIENT_PAUSE, x, is_paused, admit, .holds_blocked = true});
}

void exec_pause(struct exec *x, bool all, int64_t until_ms) {
    struct pause *p = &x->pause;
    pause_end_if_over(x);
    if (!p->active || !p->all) p->all_since_ms = x->keyspace->now_ms;
    p->all = all || (p->active && p->all);
    if (!p->active || until_ms > p->until_ms) p->until_ms = until_ms;
    p->active = x->keyspace->paused = true;
    exec_look_at_switches(x);
}

void exec_unpause(struct exec *x) {
    struct pause *p = &x->pause;
    if (!p->active) return;
    p->active = false;
    x->keyspace->paused = x->still || x->lacks_lease;
    exec_look_at_switches(x);
    hold_release(x, HOOK_CLIENT_PAUSE);
}

bool exec_is_paused(const struct exec *x) {
    return x->pause.active;
}

int64_t exec_all_paused_ms(const struct exec *x) {
    return x->pause.active && x->pause.all ? x->keyspace->now_ms - x->pause.all_since_ms : 0;
}

void exec_keep_still(struct exec *x, bool still) {
    x->still = x->keyspace->frozen = still;
    x->keyspace->paused = still || x->lacks_lease || x->pause.active;
}

void exec_note_lease(struct exec *x, bool lacks_lease) {
    x->lacks_lease = lacks_lease;
    exec_keep_still(x, x->still);
}

void pause_end_if_over(struct exec *x) {
    if (x->pause.active && x->keyspace->now_ms >= x->pause.until_ms) exec_unpause(x);
}
