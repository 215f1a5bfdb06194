/* See task.h. */
#include "server/keyspace/request/task.h"
#include "server/keyspace/request/wait.h"

static void cancel(struct wait *w) {
    struct task *task = w->owner;
    task->cancel(task, w->keyspace);
}

void task_start(struct keyspace *ks, struct task *task, struct session *s) {
    task->session = s;
    wait_begin(ks, s, (struct wait){WAIT_FOR_TASK, !task->has_effects, task, &ks->tasks, .ended = cancel});
}

bool task_step(struct keyspace *ks) {
    struct wait *w = wait_rotate(&ks->tasks);
    if (w == NULL) return false;
    struct task *task = w->owner;
    struct resp_mark before = resp_mark(&w->session->reply);
    if (!task->step(task, ks)) return true;
    w->ended = NULL; /* it has freed itself */
    wait_answered(w, before);
    return wait_first(&ks->tasks);
}
