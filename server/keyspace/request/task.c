/* See task.h. */
#include "server/keyspace/request/task.h"
#include "server/keyspace/background/evict.h"
#include "server/keyspace/request/wait.h"

static void cancel(struct wait *w) {
    struct task *task = w->owner;
    task->cancel(task, w->keyspace);
}

void task_start(struct keyspace *ks, struct task *task, struct session *s) {
    task->session = s;
    task->serial = 0;
    WAIT_EACH(w, &ks->tasks) {
        const struct task *other = w->owner;
        if (other->serial >= task->serial) task->serial = other->serial + 1;
    }
    wait_begin(ks, s, (struct wait){WAIT_FOR_TASK, !task->has_effects, task, &ks->tasks, .ended = cancel});
}

static struct wait *oldest_of_kind(struct wait *oldest) {
    WAIT_EACH(w, &oldest->keyspace->tasks) {
        const struct task *task = w->owner, *best = oldest->owner;
        if (task->step == best->step && task->serial < best->serial) oldest = w;
    }
    return oldest;
}

/* Near maxmemory, tasks of one kind run one after another, because their results together would evict keys.
 */
bool task_step(struct keyspace *ks) {
    struct wait *w = wait_rotate(&ks->tasks);
    if (w == NULL) return false;
    if (ks->conf.maxmemory && evict_lasting_bytes(ks) > (int64_t)(evict_limit(ks) / 4 * 3))
        w = oldest_of_kind(w);
    struct task *task = w->owner;
    struct resp_mark before = resp_mark(&w->session->reply);
    if (!task->step(task, ks)) return true;
    w->ended = NULL; /* it has freed itself */
    wait_answered(w, before);
    return wait_first(&ks->tasks);
}
