/* A machine that is switched off costs a timeout, so each host gets only one in a round. */
#include "ctl/deployment/existence.h"
#include "common/conf/conf_posix.h"
#include "common/metrics/info_text.h"
#include "ctl/deployment/access.h"
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <unistd.h>

#define REACH_MS    1000
#define NOTE_SUFFIX ".created-"

struct round {
    struct existence *e;
    struct ctl_link link;
    struct texts silent_hosts, named_hosts;
};

/* The list names the first process that is missing on each host. */
static bool reach(struct round *r, const struct layout_process *p, bool is_needed) {
    bool is_silent = texts_find(&r->silent_hosts, slice_of(p->host));
    if (!is_silent && ctl_link_reach(&r->link, ADDRESS_OF(p).text, REACH_MS)) return true;
    if (!is_silent && r->link.timed_out) texts_add(&r->silent_hosts, slice_of(p->host), 0);
    bool is_rejected = !is_silent && r->link.login_rejected;
    if (!is_needed || texts_find(&r->named_hosts, slice_of(p->host))) return false;
    texts_add(&r->named_hosts, slice_of(p->host), 0);
    r->e->login_rejected |= is_rejected;
    buf_printf(&r->e->missing, "%s%s (%s on port %u: %s)", r->e->missing.len ? ", " : "", p->host,
               process_kind_name(p->kind), p->port,
               is_rejected                      ? "it rejects the password"
               : is_silent || r->link.timed_out ? "no answer"
                                                : r->link.why);
    return false;
}

static void ask_sentinel(struct round *r, const struct layout_process *p, bool is_needed) {
    struct existence *e = r->e;
    struct view v = {0};
    if (reach(r, p, is_needed) && view_fetch(&v, &r->link) && v.record.group_count) {
        const struct buf *info = ctl_command(&r->link, "INFO", "sentinel", NULL);
        bool has_majority = info && !info_text_is(buf_slice(info), "sentinel_majority", "lost");
        if (has_majority > e->has_majority ||
            (has_majority == e->has_majority && record_compare(&v.record, &e->view.record) > 0)) {
            struct view older = e->view;
            e->view = v;
            v = older;
            e->has_majority = has_majority;
            e->sentinel = ADDRESS_OF(p);
        }
    }
    view_deinit(&v);
}

static void ask_server(struct round *r, const struct layout_process *p) {
    struct buf group = {0};
    if (reach(r, p, true) && r->e->witness.text[0] == '\0' &&
        ctl_field(ctl_reply_bytes(ctl_command(&r->link, "GUARD", "STATUS", NULL)), "group", &group)[0]) {
        r->e->witness = ADDRESS_OF(p);
        snprintf(r->e->group, sizeof(r->e->group), "%s", buf_cstr(&group));
    }
    buf_deinit(&group);
}

static bool has_sentinel(const struct layout *l, int machine) {
    LAYOUT_FOR(p, l) {
        if (p->kind == PROCESS_SENTINEL && p->machine == machine) return true;
    }
    return false;
}

void existence_ask(struct existence *e, struct machine *m, const struct layout *l) {
    const struct deployment *d = m->deployment;
    struct round r = {.e = e};
    existence_deinit(e);
    ctl_link_init_like(&r.link, &m->ctl->link);
    LAYOUT_FOR(p, l) {
        if (p->kind == PROCESS_SENTINEL) ask_sentinel(&r, p, true);
    }
    for (unsigned i = 0; !e->has_majority && i < d->machine_count; i++) {
        struct layout_process p = {.kind = PROCESS_SENTINEL, .port = (uint16_t)d->ports[PROCESS_SENTINEL]};
        snprintf(p.host, sizeof(p.host), "%s", d->machines[i].host);
        if (!has_sentinel(l, (int)i)) ask_sentinel(&r, &p, false);
    }
    ctl_link_deinit(&r.link);
    ctl_server_link_init(m->ctl, &r.link);
    LAYOUT_FOR(p, l) {
        if (p->kind == PROCESS_SERVER) ask_server(&r, p);
    }
    ctl_link_deinit(&r.link);
    texts_clear(&r.silent_hosts);
    texts_clear(&r.named_hosts);
}

void existence_deinit(struct existence *e) {
    view_deinit(&e->view);
    buf_deinit(&e->missing);
    *e = (struct existence){0};
}

static bool is_planned(const struct deployment *d, const struct layout *first, const struct record_group *g,
                       const struct record_member *member) {
    LAYOUT_FOR(p, first) {
        if (p->kind == PROCESS_SERVER && p->port == member->port &&
            p->machine == deployment_machine_at(d, member->host))
            return strcmp(first->groups[p->group].name, g->name) == 0;
    }
    return false;
}

/* A creation gives out the slots group by group, each after its members. */
bool existence_is_unfinished(const struct existence *e, const struct deployment *d,
                             const struct layout *first) {
    const struct record *r = &e->view.record;
    const struct record_group *last = record_group(r, slice_of(first->groups[first->group_count - 1].name));
    unsigned slots = 0;
    for (const struct record_group *g = r->groups; g < r->groups + r->group_count; g++) {
        slots += g->slots;
        for (unsigned i = 0; i < g->member_count; i++)
            if (!is_planned(d, first, g, &g->members[i])) return false;
    }
    return r->group_count && deployment_has_slots(d) && slots < SLOTS_COUNT &&
           (last == NULL || last->slots == 0);
}

/* --- notes --- */

static const char *note_beside_file(const struct machine *m, char out[PATH_MAX]) {
    snprintf(out, PATH_MAX, "%s" NOTE_SUFFIX "%s", m->deployment->path,
             m->index < 0 ? "" : m->deployment->machines[m->index].host);
    return out;
}

static const char *note_in_folder(const struct machine *m, char out[PATH_MAX]) {
    snprintf(out, PATH_MAX, "%s/" ACCESS_RECORD_NAME, m->folder);
    return out;
}

/* The note has its own path, because a copy of it must not lead to the original's processes. */
static void print_note_head(const struct machine *m, struct buf *out) {
    char note[PATH_MAX], path[PATH_MAX];
    buf_printf(
        out, "This deployment has been created, so 'torc-ctl up' will not create it again.\nnote %s\nfolder ",
        realpath(note_beside_file(m, note), path) ? path : "");
}

bool existence_recall_folder(const struct machine *m, char out[PATH_MAX]) {
    struct buf text = {0}, head = {0};
    struct conf_error err;
    bool absent;
    print_note_head(m, &head);
    bool is_noted = conf_file_read(&conf_posix_files, note_beside_file(m, out), &text, &absent, &err) &&
                    text.len > head.len && memcmp(text.ptr, head.ptr, head.len) == 0 &&
                    text.ptr[text.len - 1] == '\n';
    if (is_noted) snprintf(out, PATH_MAX, "%.*s", (int)(text.len - head.len - 1), text.ptr + head.len);
    buf_deinit(&text);
    buf_deinit(&head);
    return is_noted;
}

bool existence_remember(struct machine *m, struct slice record_text) {
    char path[PATH_MAX];
    bool is_due = m->index >= 0 && (!existence_recall_folder(m, path) ||
                                    (strcmp(path, m->folder) != 0 && machine_has_folders(m)));
    int fd =
        is_due ? open(note_beside_file(m, path), O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0644)
               : -1;
    if (fd >= 0) {
        struct buf head = {0};
        print_note_head(m, &head);
        dprintf(fd, "%s%s\n", buf_cstr(&head), m->folder);
        buf_deinit(&head);
        close(fd);
    }
    return machine_remember(m, record_text);
}

/* The file may have come with the note of a machine that this one replaces. */
static bool find_note_of_former_host(const struct machine *m, char out[PATH_MAX]) {
    glob_t notes;
    bool is_found = false;
    size_t host_at = strlen(m->deployment->path) + strlen(NOTE_SUFFIX);
    snprintf(out, PATH_MAX, "%s" NOTE_SUFFIX "?*", m->deployment->path);
    if (m->index < 0 || glob(out, GLOB_NOESCAPE, NULL, &notes) != 0) return false;
    for (size_t i = 0; !is_found && i < notes.gl_pathc; i++) {
        is_found = strncmp(notes.gl_pathv[i], out, host_at) == 0 &&
                   deployment_machine_at(m->deployment, notes.gl_pathv[i] + host_at) < 0;
        if (is_found) snprintf(out, PATH_MAX, "%s", notes.gl_pathv[i]);
    }
    globfree(&notes);
    return is_found;
}

static bool find_note(const struct machine *m, char out[PATH_MAX]) {
    return access(note_in_folder(m, out), F_OK) == 0 || access(note_beside_file(m, out), F_OK) == 0 ||
           find_note_of_former_host(m, out);
}

bool existence_is_remembered(const struct machine *m, struct buf *path) {
    char note[PATH_MAX];
    if (!find_note(m, note)) return false;
    buf_append_str(path, note);
    return true;
}

bool existence_forget(struct machine *m) {
    char path[PATH_MAX];
    while (find_note(m, path))
        if (unlink(path) != 0 && errno != ENOENT)
            return ctl_error(m->ctl, "cannot remove %s: %s", path, strerror(errno));
    return true;
}
