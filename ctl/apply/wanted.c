/* Chooses the options to compare, and has a program interpret their rendered lines (see wanted.h). */
#include "ctl/apply/wanted.h"
#include "common/conf/conf_managed.h"
#include "common/conf/conf_words.h"
#include "common/memory/resource.h"
#include "common/metrics/info_text.h"
#include "ctl/apply/certificates.h"
#include "ctl/apply/program.h"
#include "ctl/deployment/includes.h"
#include "ctl/deployment/label.h"
#include "ctl/deployment/render.h"

static void add_name(struct texts *names, const char *name) {
    if (texts_find(names, slice_of(name)) == NULL) texts_add(names, slice_of(name), 0);
}

/* A process that was started by hand keeps its own certificates and ports. */
static void choose_names(const struct apply *a, const struct layout_process *p, struct texts *names) {
    const struct deployment *d = a->d;
    for (unsigned i = 0; i < d->options[p->kind].count; i++)
        add_name(names, d->options[p->kind].all[i].name);
    for (size_t i = 0; i < a->applied.options.count; i++)
        if (a->applied.options.items[i].tag == p->kind) add_name(names, a->applied.options.items[i].bytes);
    if (p->kind == PROCESS_SERVER && deployment_divides(d, "maxmemory")) add_name(names, "maxmemory");
    if (p->kind == PROCESS_SERVER && deployment_divides(d, "maxdisk")) add_name(names, "maxdisk");
    if (p->kind == PROCESS_SERVER && d->machines[p->machine].disk_dir) add_name(names, "disk-dir");
    if (p->kind != PROCESS_PROXY && (d->machines[p->machine].zone || !p->is_by_hand))
        add_name(names, "availability-zone");
    if (d->machines[p->machine].site) add_name(names, "site");
    if (p->is_by_hand) return;
    add_name(names, "metrics-port");
    if (p->kind == PROCESS_SENTINEL) add_name(names, "view-port");
    if (p->kind == PROCESS_PROXY) add_name(names, "databases");
    if (p->kind == PROCESS_PROXY && (deployment_option(d, PROCESS_SERVER, "protected-mode") ||
                                     texts_find(&a->applied.options, SLICE("protected-mode"))))
        add_name(names, "protected-mode");
    if (d->tls.cert_file == NULL) return;
    add_name(names, "tls-cert-file");
    add_name(names, "tls-key-file");
    add_name(names, "tls-ca-cert-file");
}

/* The record lacks a maxdisk that only a restart has put in force, and the file may have dropped it since.
 * A first memory limit needs `apply`, so the record has that one. */
static void add_started_maxdisk(struct slice label, struct texts *names) {
    struct buf mark = {0};
    if (*label_read_mark(label, resource_names(RESOURCE_DISK).mark, &mark)) add_name(names, "maxdisk");
    buf_deinit(&mark);
}

/* A process that has loaded the included files may still have other values, such as shared ones. Returns
 * whether it has loaded the files that this machine has. */
static bool add_included_names(const struct apply *a, const struct layout_process *p, struct wanted *w) {
    struct slice label = buf_slice(&w->verdict.label), next = buf_slice(&w->verdict.next_label);
    struct deployment_options all = {0};
    struct local_process local;
    struct buf wanted = {0};
    label_print(&a->d->options[p->kind], &wanted);
    bool has_loaded =
        labels_agree(label, buf_slice(&wanted), "include") && labels_agree(label, next, CONF_LABEL_INCLUDED);
    buf_deinit(&wanted);
    if (p->machine != a->machine.index || !has_loaded) return false;
    machine_process(&a->machine, p->kind, p->port, &local);
    includes_expand(a->d, p->kind, local.folder, &all);
    for (unsigned i = 0; i < all.count; i++)
        if (!deployment_derived_from(p->kind, all.all[i].name)) add_name(&w->hidden, all.all[i].name);
    deployment_options_deinit(&all);
    return true;
}

static bool has_value(struct apply *a, const struct layout_process *p, const char *name, const char *value) {
    struct buf actual = {0};
    bool has = process_get_option(a, p, name, &actual) && strcmp(buf_cstr(&actual), value) == 0;
    buf_deinit(&actual);
    return has;
}

/* The default counts as a line of the file, which goes away in the step that turns saving off. */
static void add_aof_default(struct apply *a, const struct layout_process *p, struct texts *names) {
    if (p->kind != PROCESS_SERVER || p->is_by_hand || texts_find(names, SLICE("appendonly"))) return;
    bool applies = render_takes_aof_default(a->d, p);
    if (a->layout.has_aof_default) {
        if (applies || !has_value(a, p, "save", "")) add_name(names, "appendonly");
    } else if (applies && has_value(a, p, "appendonly", "no")) {
        plan_note(&a->notices,
                  "This deployment has no append-only file, unlike a new one. A crash can lose the writes "
                  "since the last snapshot%s. To turn it on, put 'appendonly: yes' under 'options' in %s, "
                  "and apply that edit. 'appendonly: no' ends this notice.",
                  a->layout.group_count > 1 ? ", and saved data that has moved between shards" : "",
                  a->d->path);
    }
}

static uint64_t memory_of_machine(struct apply *a, const struct layout_process *p) {
    if (p->kind != PROCESS_SERVER || a->d->memory_percent == 0) return 0;
    struct slice info = ctl_reply_bytes(ctl_command(&a->link, "INFO", "memory", NULL));
    int64_t total = info_text_int(info, "total_system_memory"),
            limit = info_text_int(info, "container_memory_limit");
    return (uint64_t)(limit > 0 && limit < total ? limit : total);
}

/* Other lines may name what only the process's own machine has. A proxy must be told about some servers. */
static void write_question(struct apply *a, const struct layout_process *p, const struct wanted *w,
                           struct buf *out) {
    struct deployment_options all = {0};
    render_options(a->d, &a->layout, p, memory_of_machine(a, p), &all);
    certificates_locate(a, p, buf_slice(&w->verdict.next_label), &all);
    buf_printf(out, "# %s\n", process_kind_name(p->kind));
    for (const struct deployment_option *option = all.all; option < all.all + all.count; option++) {
        bool is_needed =
            texts_find(&w->hidden, slice_of(option->name)) || strcmp(option->name, "sentinels") == 0;
        if (is_needed && strcmp(option->name, "sentinel") != 0) render_line(option, out);
    }
    deployment_options_deinit(&all);
}

/* Moves a name that this line of the answer describes from `hidden` to `names`. */
static void take_line(struct wanted *w, struct slice text) {
    struct conf_line line;
    if (!conf_line_split(text, &line)) return;
    for (int i = 0; line.count >= 4 && i < 2; i++) {
        const struct text *asked = texts_find(&w->hidden, line.word[i]);
        if (asked == NULL) continue;
        texts_remove(&w->hidden, (size_t)(asked - w->hidden.items));
        if (texts_find(&w->names, line.word[0])) continue;
        texts_add(&w->names, line.word[0],
                  slice_is(line.word[2], "fixed")    ? SCOPE_FIXED
                  : slice_is(line.word[2], "shared") ? SCOPE_SHARED
                                                     : SCOPE_OWN);
        texts_add(&w->values, line.word[3], 0);
    }
    conf_line_deinit(&line);
}

bool wanted_compute(struct wanted *w, struct apply *a, const struct layout_process *p) {
    struct buf question = {0};
    texts_clear(&w->names);
    texts_clear(&w->values);
    texts_clear(&w->hidden);
    choose_names(a, p, &w->hidden);
    restart_verdict_deinit(&w->verdict);
    if (!p->is_by_hand) restart_verdict_ask(&w->verdict, &a->link, p->kind == PROCESS_SERVER);
    if (w->verdict.next_label.len == 0 && w->verdict.objection.len) /* the marks of its start stand in */
        buf_append_slice(&w->verdict.next_label, buf_slice(&w->verdict.label));
    label_list_names(buf_slice(&w->verdict.label), &w->hidden);
    add_started_maxdisk(buf_slice(&w->verdict.label), &w->hidden);
    if (add_included_names(a, p, w) || deployment_option(a->d, p->kind, "include") == NULL)
        add_aof_default(a, p, &w->hidden);
    write_question(a, p, w, &question);
    bool is_new = !slice_eq(buf_slice(&question), buf_slice(&w->question));
    buf_deinit(&w->question);
    w->question = question;
    if (is_new) buf_clear(&w->answer);
    if (is_new && !program_describe(p->kind, buf_slice(&question), &w->answer))
        return ctl_error(a->c, "torc-%s cannot interpret the file's options: %s", process_kind_name(p->kind),
                         buf_cstr(&w->answer));
    for (const char *at = buf_cstr(&w->answer), *end; (end = strchr(at, '\n')); at = end + 1)
        take_line(w, (struct slice){at, (size_t)(end - at)});
    return true;
}

void wanted_deinit(struct wanted *w) {
    buf_deinit(&w->question);
    buf_deinit(&w->answer);
    restart_verdict_deinit(&w->verdict);
    texts_clear(&w->names);
    texts_clear(&w->values);
    texts_clear(&w->hidden);
}
