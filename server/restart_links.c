/* A task scans the databases that have values above the base feature level. */
#include "server/restart_links.h"
#include "common/base/mem.h"
#include "server/keyspace/database.h"
#include "server/keyspace/request/task.h"
#include "server/server_int.h"
#include "server/value/type.h"

#define SCAN_STEPS 256     /* in one slice */
#define SEARCH_US  3000000 /* less than torc-ctl waits for a reply */

struct link_search {
    struct task task;
    struct server *server;
    struct restart_check *check;
    struct buf *problem;
    int db;
    uint64_t cursor;
    int64_t until_us;
};

static void check_key(void *search, void *entry) {
    struct link_search *s = search;
    const struct entry *e = entry;
    const struct pins *pins = &s->server->keyspace.pins;
    struct slice name = entry_key(e), other;
    if (!value_has_links(e)) return;
    for (size_t i = 0; s->problem->len == 0 && type_of(e)->links.destination(e, i, &other); i++) {
        if (pins_slot(pins, s->db, name) == pins_slot(pins, s->db, other)) continue;
        buf_append_str(s->problem, "the installed program would refuse the samples of ");
        buf_append_quoted(s->problem, name.ptr, (size_t)slice_shown(name));
        buf_append_str(s->problem, ", because its compaction rule leads to ");
        buf_append_quoted(s->problem, other.ptr, (size_t)slice_shown(other));
        buf_append_str(s->problem, " in another slot. Delete the rule, or run: torc-ctl pin ");
        pin_print_for_both(s->db, name, other, s->problem);
    }
}

static void finish(struct link_search *s, struct resp_writer *reply) {
    restart_check_finish(s->check, reply);
    mem_free(s);
}

static void cancel(struct task *task, struct keyspace *ks) {
    finish(LIST_OWNER(task, struct link_search, task), NULL);
}

static bool step(struct task *task, struct keyspace *ks) {
    struct link_search *s = LIST_OWNER(task, struct link_search, task);
    for (int i = 0; i < SCAN_STEPS && s->db < ks->databases_end; i++) {
        const struct database *db = ks->databases[s->db];
        bool may_have_series = db && database_counts(db)->with_trait[TRAIT_LEVEL_1];
        s->cursor = may_have_series ? database_scan(db, s->cursor, check_key, s) : 0;
        s->db += s->cursor == 0;
    }
    if (s->db < ks->databases_end && s->problem->len == 0) {
        if (io_now_us(s->server->io) < s->until_us) return false;
        log_warning(&s->server->log,
                    "The installed program refuses the samples of compaction rules across slots. The restart "
                    "check found no such rule, but had no time for all keys");
    }
    finish(s, &task->session->reply);
    return true;
}

void restart_links_search(struct server *s, struct session *session, struct restart_check *check,
                          struct buf *problem) {
    struct link_search *search = mem_alloc(sizeof(*search));
    *search = (struct link_search){.task = {.has_effects = true, .step = step, .cancel = cancel},
                                   .server = s,
                                   .check = check,
                                   .problem = problem,
                                   .until_us = io_now_us(s->io) + SEARCH_US};
    task_start(&s->keyspace, &search->task, session);
}
