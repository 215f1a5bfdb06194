/* See task.h. */
#include "server/keyspace/request/task.h"
#include "common/base/clock.h"
#include "server/keyspace/request/wait.h"

static void cancel(struct wait *w) {
    struct task *task = w->owner;
    if (task->meter) task->meter->ended(task->meter);
    task->cancel(task, w->keyspace);
}

void task_start(struct keyspace *ks, struct task *task, struct session *s) {
    task->session = s;
    wait_begin(ks, s, (struct wait){WAIT_FOR_TASK, !task->has_effects, task, &ks->tasks, .ended = cancel});
}

void task_take_over(struct call *call, struct task *task) {
    task_start(call->keyspace, task, call->session);
    call->flags |= CALL_HAS_TASK;
}

bool task_make_room(struct keyspace *ks, struct task *task, size_t more) {
    if (working_judge(&ks->working, &task->memory, more, true) != WORKING_REFUSE) return false;
    size_t room = ks->working.room(&ks->working);
    if (task->memory.bytes + more > room) return false;
    WAIT_EACH(w, &ks->tasks) {
        struct task *later = w->owner;
        if (later == task || later->restart == NULL) continue;
        later->restart(later, ks);
        later->memory.wanted_bytes = room / 3; /* more than it can get beside the older one */
    }
    return true;
}

static struct wait *next_ready(struct keyspace *ks) {
    const struct wait *first = wait_first(&ks->tasks);
    if (first == NULL) return NULL;
    do {
        struct wait *w = wait_rotate(&ks->tasks);
        const struct task *task = w->owner;
        if (!task->memory.waits ||
            working_judge(&ks->working, &task->memory, task->memory.wanted_bytes, true) != WORKING_WAIT)
            return w;
    } while (wait_first(&ks->tasks) != first);
    return NULL;
}

bool task_step(struct keyspace *ks) {
    struct wait *w = next_ready(ks);
    if (w == NULL) return false;
    struct task *task = w->owner;
    struct resp_mark before = resp_mark(&w->session->reply);
    struct task_meter *meter = task->meter;
    uint64_t began = clock_cycles();
    bool is_done = task->step(task, ks);
    if (meter) {
        meter->cycles += clock_cycles() - began;
        meter->reply_bytes += resp_writer_bytes(&w->session->reply) - before.sealed_bytes - before.offset;
    }
    if (!is_done) return true;
    if (meter) meter->ended(meter);
    w->ended = NULL; /* it has freed itself */
    wait_answered(w, before);
    return wait_first(&ks->tasks);
}
