/* CLIENT INFO, CLIENT LIST and CLIENT KILL.
 *
 * A line takes some microseconds, and there may be thousands of clients, or of ids asked for: so a list notes
 * whom it will show, and beyond a few goes on as a task, some lines at a time. Who has gone by then is left
 * out. */
#include "common/base/mem.h"
#include "common/base/num.h"
#include "server/keyspace/request/task.h"
#include "server/net/commands.h"
#include "server/net/net_int.h"

#define LIST_AT_ONCE_MAX 100
#define LIST_SLICE       50 /* lines of one step */

static void note_argv(struct call *call, bool on) {
    size_t bytes = 0;
    for (int i = 0; i < call->argc && on; i++)
        bytes += call->argv[i].len;
    if (net_session_is_client(call->session))
        client_of(call->session)->argv_bytes = bytes < UINT16_MAX ? bytes : UINT16_MAX;
}

void cmd_client_info(struct call *call) {
    struct buf text = {0};
    note_argv(call, true);
    client_describe(client_of(call->session), &text);
    note_argv(call, false);
    client_line_shorten(&text);
    buf_append_char(&text, '\n');
    resp_verbatim(call->reply, text.ptr, text.len, "txt");
    buf_deinit(&text);
}

static bool has_user(void *acl, struct slice name) {
    return acl_find(acl, name) != NULL;
}

static bool parse_filter(struct call *call, struct client_filter *f) {
    const struct net *net = call->module;
    struct client_filter_context context = {call->session->id, call->keyspace->conf.databases, has_user,
                                            net->parts.acl};
    return client_filter_parse(f, &context, call->argv, call->argc, call->reply);
}

/* --- the list --- */

struct list_task {
    struct task task;
    struct net *net;
    int64_t *ids; /* owned */
    size_t count, cap, next;
    struct resp_writer text;
};

static void add_id(struct list_task *l, int64_t id) {
    if (l->count == l->cap) {
        l->cap = l->cap ? 2 * l->cap : 64;
        l->ids = mem_realloc(l->ids, l->cap * sizeof(*l->ids));
    }
    l->ids[l->count++] = id;
}

static void list_free(struct list_task *l) {
    resp_writer_deinit(&l->text);
    mem_free(l->ids);
    mem_free_sized(l, sizeof(*l));
}

static void list_cancel(struct task *task, struct keyspace *ks) {
    list_free(LIST_OWNER(task, struct list_task, task));
}

static bool list_step(struct task *task, struct keyspace *ks) {
    struct list_task *l = LIST_OWNER(task, struct list_task, task);
    struct session *s = task->session;
    struct buf line = {0};
    wait_set_running(s->wait, true); /* its own line does not say that it waits for its list */
    for (size_t end = l->next + LIST_SLICE; l->next < l->count && l->next < end; l->next++) {
        const struct client *c = client_by_id(l->net, l->ids[l->next]);
        if (c == NULL) continue;
        client_describe(c, &line);
        buf_append_char(&line, '\n');
        resp_raw(&l->text, line.ptr, line.len);
        buf_clear(&line);
    }
    wait_set_running(s->wait, false);
    buf_deinit(&line);
    if (l->next < l->count) return false;
    resp_verbatim_splice(&s->reply, &l->text, "txt");
    if (net_session_is_client(s)) client_of(s)->argv_bytes = 0; /* a script has none */
    list_free(l);
    return true;
}

/* The primary's line. What belongs to clients alone is none of it. */
static void describe_uplink(const struct net *net, struct resp_writer *w) {
    const struct net_uplink *uplink = &net->parts.uplink;
    char peer[IO_ADDR_TEXT_MAX], local[IO_ADDR_TEXT_MAX];
    struct buf line = {0};
    if (uplink->addresses == NULL || !uplink->addresses(uplink->owner, peer, local)) return;
    client_line_write(&line, &(struct client_line){.addr = peer,
                                                   .laddr = local,
                                                   .flags = "M",
                                                   .last_command = "NULL",
                                                   .user = "(superuser)",
                                                   .names = &(struct client_names){0},
                                                   .fd = -1,
                                                   .proto = 2,
                                                   .queued = -1,
                                                   .redirect = -1});
    buf_append_char(&line, '\n');
    resp_raw(w, line.ptr, line.len);
    buf_deinit(&line);
}

/* Notes the clients that the command asks for. A plain list of ids is shown in the order given. */
static bool choose(struct call *call, struct list_task *l) {
    struct client_filter f;
    if (!parse_filter(call, &f)) return false;
    if (f.only_ids) {
        int64_t id;
        for (int i = 3; i < call->argc && num_parse_int64(call->argv[i].ptr, call->argv[i].len, &id); i++)
            add_id(l, id);
    } else {
        if (uplink_matches(l->net, &f)) describe_uplink(l->net, &l->text);
        LIST_FOR(it, tmp, &l->net->clients) {
            const struct client *c = LIST_OWNER(it, struct client, all);
            if (client_matches(c, &f)) add_id(l, (int64_t)c->session.id);
        }
    }
    client_filter_deinit(&f);
    return true;
}

void cmd_client_list(struct call *call) {
    struct list_task *l = mem_zalloc(sizeof(*l));
    l->task = (struct task){.session = call->session, .step = list_step, .cancel = list_cancel};
    l->net = call->module;
    resp_writer_init(&l->text, call->reply->pool);
    if (!choose(call, l)) {
        list_free(l);
        return;
    }
    note_argv(call, true);
    if (l->count > LIST_AT_ONCE_MAX && !(call->flags & CALL_IN_EXEC)) {
        task_take_over(call, &l->task);
        return;
    }
    while (!list_step(&l->task, call->keyspace)) {
    }
}

/* --- KILL --- */

/* The link to the primary is closed only if the filter selects by type, address or flags. */
static bool kill_uplink(const struct net *net, const struct client_filter *f) {
    bool selected = f->is[FILTER_TYPE].given || f->is[FILTER_ADDR].given || f->is[FILTER_LADDR].given ||
                    f->is[FILTER_IP].given || f->is[FILTER_FLAGS].given;
    if (!selected || !uplink_matches(net, f)) return false;
    net->parts.uplink.drop(net->parts.uplink.owner);
    return true;
}

/* A client that kills itself still gets the reply. */
void cmd_client_kill(struct call *call) {
    const struct net *net = call->module;
    struct client_filter f;
    int64_t killed = 0;
    if (!parse_filter(call, &f)) return;
    LIST_FOR(it, tmp, &net->clients) {
        struct client *c = LIST_OWNER(it, struct client, all);
        if (c->session.flags & SESSION_CLOSE_NOW || !client_matches(c, &f)) continue;
        if (&c->session == call->session)
            c->session.flags |= SESSION_CLOSE_AFTER_REPLY;
        else
            client_close_soon(c, NULL);
        killed++;
    }
    client_filter_reply_killed(&f, killed + kill_uplink(net, &f), call->reply);
    client_filter_deinit(&f);
}
