/* Who watches is told to all threads by a call; a thread keeps, for each other one, how many watchers it has.
 * So lines go only where somebody reads them. */
#include "proxy/clients/monitor.h"
#include "common/base/buf.h"
#include "common/base/mem.h"
#include "common/commands/secrets.h"
#include "proxy/clients/client.h"

#define LINES_MAX (8 * 1024 * 1024) /* of one turn; what is more is not shown elsewhere */

struct monitor {
    struct clients *clients;
    unsigned own;        /* watchers of this thread */
    unsigned all;        /* of all threads */
    unsigned *by_thread; /* owned */
    struct buf lines;    /* for the other threads */
    struct buf line;     /* room */
};

/* That a thread has `count` watchers now, or lines for it. */
struct notice {
    struct crew_call call;
    unsigned thread, count;
    struct buf lines;
};

struct monitor *monitor_create(struct clients *clients) {
    struct monitor *m = mem_zalloc(sizeof(*m));
    m->clients = clients;
    m->by_thread = mem_zalloc(clients->thread->crew->count * sizeof(*m->by_thread));
    return m;
}

void monitor_destroy(struct monitor **monitor) {
    struct monitor *m = *monitor;
    *monitor = NULL;
    buf_deinit(&m->lines);
    buf_deinit(&m->line);
    mem_free(m->by_thread);
    mem_free_sized(m, sizeof(*m));
}

bool monitor_watched(const struct monitor *m) {
    return m->all;
}

static void notice_done(struct crew_call *call) {
    struct notice *n = LIST_OWNER(call, struct notice, call);
    buf_deinit(&n->lines);
    mem_free_sized(n, sizeof(*n));
}

static bool note_count(void *member, struct crew_call *call) {
    const struct notice *n = LIST_OWNER(call, struct notice, call);
    struct monitor *m = ((struct clients *)member)->monitor;
    m->all = m->all - m->by_thread[n->thread] + n->count;
    m->by_thread[n->thread] = n->count;
    return true;
}

/* Tells all threads, this one among them. */
static void tell(struct monitor *m) {
    struct thread *t = m->clients->thread;
    struct notice *n = mem_zalloc(sizeof(*n));
    n->thread = t->index;
    n->count = m->own;
    crew_visit_all(t, &n->call, CREW_CLIENTS, note_count, notice_done);
}

void monitor_join(struct client *c) {
    struct monitor *m = c->clients->monitor;
    if (c->flags & CLIENT_MONITORS) return;
    c->flags |= CLIENT_MONITORS;
    m->own++;
    tell(m);
}

void monitor_leave(struct client *c) {
    struct monitor *m = c->clients->monitor;
    if (!(c->flags & CLIENT_MONITORS)) return;
    c->flags &= ~(uint32_t)CLIENT_MONITORS;
    m->own--;
    tell(m);
}

/* --- lines --- */

static void write_line(struct monitor *m, const struct client *c, const struct command_spec *spec,
                       const struct slice *argv, int argc) {
    char addr[IO_ADDR_TEXT_MAX];
    struct secrets secret = command_secrets(spec, argv, argc);
    int64_t now_us = io_wall_us(c->thread->io);
    buf_clear(&m->line);
    buf_printf(&m->line, "+%lld.%06lld [%d %s]", (long long)(now_us / 1000000), (long long)(now_us % 1000000),
               c->db, client_addr(c, true, addr));
    for (int i = 0; i < argc; i++) {
        struct slice shown = i >= secret.first && i < secret.end ? SLICE("(redacted)") : argv[i];
        buf_append_char(&m->line, ' ');
        buf_append_quoted(&m->line, shown.ptr, shown.len);
    }
    buf_append_str(&m->line, "\r\n");
}

static void show_here(struct clients *clients, struct slice lines) {
    LIST_EACH(struct client, c, &clients->all, all) {
        if (c->flags & CLIENT_MONITORS) client_push(c, lines.ptr, lines.len);
    }
}

void monitor_show(const struct client *c, const struct command_spec *spec, const struct slice *argv,
                  int argc) {
    struct monitor *m = c->clients->monitor;
    /* Scripts have that flag because a server shows them itself, before their commands. */
    bool skips = (spec->flags & COMMAND_SKIP_MONITOR) && !(spec->acl & ACL_SCRIPTING);
    if (skips || (spec->flags & COMMAND_ADMIN)) return;
    write_line(m, c, spec, argv, argc);
    if (m->own) show_here(m->clients, buf_slice(&m->line));
    if (m->all > m->own && m->lines.len < LINES_MAX) buf_append_slice(&m->lines, buf_slice(&m->line));
}

static bool show_there(void *member, struct crew_call *call) {
    struct clients *clients = member;
    const struct notice *n = LIST_OWNER(call, struct notice, call);
    if (!clients->thread->closing) show_here(clients, buf_slice(&n->lines));
    return true;
}

void monitor_flush(struct monitor *m) {
    struct thread *t = m->clients->thread;
    if (m->lines.len == 0) return;
    for (unsigned i = 0; i < t->crew->count; i++) {
        if (i == t->index || m->by_thread[i] == 0) continue;
        struct notice *n = mem_zalloc(sizeof(*n));
        buf_append_slice(&n->lines, buf_slice(&m->lines));
        crew_visit(t, i, &n->call, CREW_CLIENTS, show_there, notice_done);
    }
    buf_clear(&m->lines);
}
