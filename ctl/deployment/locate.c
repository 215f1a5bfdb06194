/* A process of the record is at the first of these places:
 *
 *      1. this machine, if a folder here has its id
 *      2. another machine of the file, if it answers there
 *      3. nowhere, if another process or another machine has taken its address
 *      4. its address in the record
 *
 * An empty server at a member's address becomes that member. So no new process starts while a member may
 * still turn up on a machine that does not answer yet. */
#include "ctl/deployment/locate.h"
#include "common/base/mem.h"
#include "common/io/io_private_file.h"
#include "common/io/io_stream.h"
#include "ctl/core/identity.h"
#include "ctl/deployment/aof_default.h"

#define OTHERS_NAME "other-ids" /* in the machine's folder; one id on each line */

struct search {
    struct machine *m;
    struct process_folders folders;
    struct layout recorded; /* by the record's addresses; its processes get the places that are found */
    bool *is_found;         /* owned; for each of them */
    bool answers[DEPLOYMENT_MACHINES_MAX];
};

/* The first process from `p` on that the record has, or NULL. */
static struct layout_process *next_member(const struct layout *l, struct layout_process *p) {
    for (; p < l->processes + l->process_count; p++)
        if (p->id[0]) return p;
    return NULL;
}

#define MEMBERS_FOR(p, s)                                                                                    \
    for (struct layout_process *p = (s)->recorded.processes; (p = next_member(&(s)->recorded, p)); p++)

static void init_link(const struct machine *m, enum process_kind kind, struct ctl_link *link) {
    if (kind == PROCESS_SERVER)
        ctl_server_link_init(m->ctl, link);
    else
        ctl_link_init_like(link, &m->ctl->link);
}

static void place(struct search *s, struct layout_process *p, int machine, uint16_t port,
                  enum layout_move move) {
    p->machine = machine;
    p->port = port;
    p->move = move;
    s->is_found[p - s->recorded.processes] = true;
}

static bool is_sought(const struct search *s, const struct layout_process *p) {
    return !s->is_found[p - s->recorded.processes] && !p->is_by_hand;
}

/* Whether the layout gives the machine a server or sentinel that is in the record, or one that is not. */
static bool has_process(const struct layout *l, int machine, bool is_recorded) {
    LAYOUT_FOR(p, l) {
        if (p->machine == machine && p->kind != PROCESS_PROXY && (p->id[0] != '\0') == is_recorded)
            return true;
    }
    return false;
}

/* --- this machine --- */

bool locate_is_unique(struct machine *m, const struct process_folder *f, const char *former) {
    struct address own = address_make(m->deployment->machines[m->index].host, f->local.port);
    bool is_sentinel = f->local.kind == PROCESS_SENTINEL;
    struct identity there, here;
    struct ctl_link link;
    init_link(m, f->local.kind, &link);
    bool is_double =
        f->id[0] && identity_ask(&there, &link, former, is_sentinel) && strcmp(there.id, f->id) == 0;
    if (is_double && m->runner->is_running(m, &f->local))
        is_double = identity_ask(&here, &link, own.text, is_sentinel) && strcmp(here.id, f->id) == 0 &&
                    strcmp(here.run, there.run) != 0;
    if (link.timed_out) m->has_silent_former_host = true;
    ctl_link_deinit(&link);
    return !is_double || ctl_error(m->ctl,
                                   "%s has the id of the %s that runs at %s. If this machine replaces that "
                                   "one, run 'torc-ctl down' "
                                   "there first. If it is a further machine, move the copied folder %s away",
                                   f->local.folder, process_kind_name(f->local.kind), former, m->folder);
}

static bool search_folders(struct search *s) {
    struct machine *m = s->m;
    PROCESS_FOLDERS_FOR(f, &s->folders) {
        const struct process_folder *first = process_folders_find(&s->folders, f->id);
        if (first && first != f)
            return ctl_error(m->ctl, "%s and %s have the same id. Move the copy away", first->local.folder,
                             f->local.folder);
    }
    MEMBERS_FOR(p, s) {
        const struct process_folder *f = process_folders_find(&s->folders, p->id);
        if (f == NULL) continue;
        bool stays =
            p->port == f->local.port && strcasecmp(p->host, m->deployment->machines[m->index].host) == 0;
        if (!stays && !m->has_silent_former_host && !locate_is_unique(m, f, ADDRESS_OF(p).text)) return false;
        s->recorded.has_new_host |= p->machine != m->index;
        place(s, p, m->index, f->local.port, stays ? LAYOUT_UNMOVED : LAYOUT_MOVED);
    }
    return true;
}

bool locate_remember(struct machine *m, const struct layout *l) {
    struct buf ids = {0};
    if (!l->has_new_host) return true;
    LAYOUT_FOR(p, l) {
        if (p->id[0] && p->machine != m->index) buf_printf(&ids, "%s\n", p->id);
    }
    bool ok = machine_prepare(m) && machine_write(m, m->folder, OTHERS_NAME, slice_of(buf_cstr(&ids)));
    buf_deinit(&ids);
    return ok;
}

/* A machine whose `up` has ended before the creation remembers no record, but its servers do. */
static void recall_if_moved(const struct search *s, struct record *out) {
    struct buf ignored = {0};
    PROCESS_FOLDERS_FOR(f, &s->folders) {
        if (f->id[0] == '\0' || f->record.len == 0 || !record_parse(out, buf_slice(&f->record), &ignored))
            continue;
        struct address at = identity_recorded_address(out, f->id);
        if (deployment_machine_at(s->m->deployment, at.host) != s->m->index || at.port != f->local.port)
            break;
        record_deinit(out);
    }
    buf_deinit(&ignored);
}

/* --- other machines --- */

/* The record may have a name for a machine that the file has under another name, or by its IP address. */
static bool resolve_names(struct search *s) {
    const struct deployment *d = s->m->deployment;
    struct texts names = {0}; /* the tag is the machine's index plus one */
    bool ok = true;
    MEMBERS_FOR(p, s) {
        struct io_addr address;
        char text[IO_ADDR_TEXT_MAX];
        if (p->machine >= 0 || io_addr_parse(&address, p->host, 1)) continue;
        if (texts_find(&names, slice_of(p->host)) == NULL)
            texts_add(&names, slice_of(p->host),
                      io_addr_resolve(&address, p->host, 1)
                          ? 0
                          : (unsigned)(deployment_machine_at(d, io_addr_host(&address, text)) + 1));
        int same = (int)texts_find(&names, slice_of(p->host))->tag - 1;
        if (same < 0) continue;
        if (deployment_is_by_hand(&d->machines[same], p->port))
            ok = ctl_error(s->m->ctl, "%s:%u: the deployment knows %s as %s; write that name", d->path,
                           d->machines[same].line, d->machines[same].host, p->host);
        p->machine = same;
        p->move = LAYOUT_RENAMED;
    }
    texts_clear(&names);
    return ok;
}

static bool has_sign_of_move(const struct search *s) {
    MEMBERS_FOR(p, s) {
        if (p->machine < 0 || p->move || (p->machine == s->m->index && is_sought(s, p)) ||
            layout_may_have_first_port(&s->recorded, p))
            return true;
    }
    return false;
}

static void take_answer(struct search *s, int machine, const struct identity *found) {
    s->answers[machine] = true;
    MEMBERS_FOR(p, s) {
        if (!is_sought(s, p) || strcmp(p->id, found->id) != 0) continue;
        place(s, p, machine, found->address.port,
              p->machine == machine && p->port == found->address.port ? p->move : LAYOUT_MOVED);
    }
}

/* Tries the ports that the record has for this kind, and as many from the file's first one on. Returns false
 * after a timeout. */
static bool search_machine(struct search *s, int machine, enum process_kind kind) {
    const struct deployment *d = s->m->deployment;
    bool *is_candidate = mem_zalloc(UINT16_MAX + 1), is_silent = false;
    unsigned first = d->ports[kind], count = 0;
    struct ctl_link link;
    MEMBERS_FOR(p, s) {
        if (p->kind != kind || is_candidate[p->port]) continue;
        is_candidate[p->port] = true;
        count++;
    }
    init_link(s->m, kind, &link);
    for (unsigned port = 1; !is_silent && port <= UINT16_MAX; port++) {
        struct identity found;
        if (!is_candidate[port] && (port < first || port >= first + count)) continue;
        if (!identity_ask(&found, &link, address_make(d->machines[machine].host, port).text,
                          kind == PROCESS_SENTINEL))
            is_silent = link.timed_out;
        else if (deployment_is_by_hand(&d->machines[machine], port))
            s->answers[machine] = true;
        else
            take_answer(s, machine, &found);
    }
    ctl_link_deinit(&link);
    mem_free(is_candidate);
    return !is_silent;
}

/* --- what was not found --- */

static void displace(struct search *s) {
    struct buf others = {0};
    io_private_file_read(s->m->ctl->link.io, s->m->folder, OTHERS_NAME, &others);
    MEMBERS_FOR(p, s) {
        if (!is_sought(s, p) || p->machine < 0) continue;
        bool is_taken =
            p->machine == s->m->index && (s->recorded.has_new_host || strstr(buf_cstr(&others), p->id));
        MEMBERS_FOR(q, s) {
            is_taken |= q->move == LAYOUT_MOVED && q->machine == p->machine && q->port == p->port;
        }
        if (is_taken) place(s, p, -1, p->port, LAYOUT_UNMOVED);
    }
    buf_deinit(&others);
}

/* A machine without members starts its new processes in any case. They show the others that it brings none.
 */
static void hold_back(const struct search *s, struct layout *l) {
    const struct machine *m = s->m;
    const char *silent = NULL, *silent_newcomer = NULL;
    for (int i = 0; i < (int)m->deployment->machine_count; i++) {
        bool has_members = has_process(l, i, true);
        if (i == m->index || s->answers[i] || !(has_members || has_process(l, i, false))) continue;
        *(has_members ? &silent : &silent_newcomer) = m->deployment->machines[i].host;
    }
    LAYOUT_FOR(p, l) {
        if (p->machine < 0) l->awaited_host = silent_newcomer ? silent_newcomer : silent;
        l->is_provisional |= p->move != LAYOUT_UNMOVED || l->awaited_host;
    }
    if (m->index < 0 || !has_process(l, m->index, true)) return;
    for (struct layout_process *p = l->processes; p < l->processes + l->process_count; p++) {
        if (p->machine != m->index || p->id[0] == '\0' || p->is_by_hand || silent_newcomer == NULL ||
            process_folders_find(&s->folders, p->id))
            continue;
        p->is_held = l->is_provisional = true;
        l->awaited_host = silent_newcomer;
    }
    for (struct layout_process *p = l->processes; p < l->processes + l->process_count; p++)
        p->is_held |= l->is_provisional && p->machine == m->index && p->state == LAYOUT_JOINS;
}

static bool compute(struct machine *m, struct layout *l, const struct record *r,
                    const struct layout *places) {
    struct buf error = {0};
    bool ok =
        layout_compute_at(l, m->deployment, r, places, &error) || ctl_error(m->ctl, "%s", buf_cstr(&error));
    l->has_aof_default = aof_default_is_on(m, r);
    buf_deinit(&error);
    return ok;
}

static bool locate(struct search *s, struct layout *l, const struct record *r) {
    struct machine *m = s->m;
    struct buf ignored = {0}; /* ports may collide only at the former addresses */
    layout_compute(&s->recorded, m->deployment, r, &ignored);
    buf_deinit(&ignored);
    s->is_found = mem_zalloc(s->recorded.process_count);
    if (!resolve_names(s) || !search_folders(s)) return false;
    if (!has_sign_of_move(s)) return compute(m, l, r, NULL);
    for (int i = 0; i < (int)m->deployment->machine_count; i++)
        if (i != m->index && search_machine(s, i, PROCESS_SENTINEL)) search_machine(s, i, PROCESS_SERVER);
    displace(s);
    if (!compute(m, l, r, &s->recorded)) return false;
    l->has_new_host = s->recorded.has_new_host;
    hold_back(s, l);
    return true;
}

bool locate_layout(struct machine *m, struct layout *l, const struct record *r) {
    if (r == NULL) return compute(m, l, NULL, NULL);
    struct search s = {.m = m, .folders = process_folders_read(m)};
    struct record recalled = {0};
    *l = (struct layout){0};
    if (r->version == 0) recall_if_moved(&s, &recalled);
    bool ok = locate(&s, l, r->version ? r : &recalled);
    record_deinit(&recalled);
    process_folders_deinit(&s.folders);
    layout_deinit(&s.recorded);
    mem_free(s.is_found);
    return ok;
}
