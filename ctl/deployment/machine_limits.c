/* A restart never applies what `apply` would refuse. Only `apply` sees all the data, moves keys first, and
 * asks. So until it has accepted an edited file, a server's configuration keeps each value that protects the
 * data. */
#include "common/backup/moments.h"
#include "common/base/num.h"
#include "common/base/split.h"
#include "common/conf/conf_managed.h"
#include "common/io/io_private_file.h"
#include "common/memory/resource.h"
#include "ctl/deployment/applied_files.h"
#include "ctl/deployment/includes.h"
#include "ctl/deployment/machine.h"

#define DEFAULT_SAVE "3600 1 300 100 60 10000" /* of torc-server */

/* Without a limit, which may be NULL, a server has all the memory, and no disk. */
static int64_t limit_bytes(enum resource r, const char *limit) {
    int64_t bytes;
    if (limit && num_parse_memory(limit, strlen(limit), &bytes) && bytes) return bytes;
    return r == RESOURCE_MEMORY ? INT64_MAX : 0;
}

static bool is_file_applied(const struct machine *m) {
    struct applied_files applied = {0};
    applied_files_recall(&applied, m->ctl->link.io, m->folder);
    bool is_applied =
        !applied.is_unfinished && applied_files_age_of_file(&applied, m->deployment) == AGE_LATEST;
    applied_files_deinit(&applied);
    return is_applied;
}

static bool has_leaving_server(const struct machine *m, const struct layout *l) {
    LAYOUT_FOR(p, l) {
        if (p->kind == PROCESS_SERVER && p->state == LAYOUT_LEAVES && machine_has(m, p)) return true;
    }
    return false;
}

/* A share does not rise either, while the servers that are to give up theirs are still there. */
static void keep_limit(const struct machine *m, const struct layout *l, enum resource r,
                       const struct buf *old, struct deployment_options *options) {
    const char *name = resource_names(r).option, *limit = deployment_options_find(options, name);
    struct buf former = {0};
    bool falls = limit_bytes(r, limit) < limit_bytes(r, render_read_value(old, name, &former));
    if (falls || (deployment_divides(m->deployment, name) && has_leaving_server(m, l)))
        deployment_options_add(options, name, former.len ? buf_cstr(&former) : "0",
                               0); /* the last line wins */
    buf_deinit(&former);
}

/* Lending goes on while a server of the machine has borrowed beyond the new limit. */
static void keep_lending(const struct machine *m, const struct local_process *local, enum resource r,
                         struct buf *old, struct deployment_options *options) {
    struct resource_names names = resource_names(r);
    int64_t limit = limit_bytes(r, deployment_options_find(options, names.option));
    if (deployment_options_find(options, names.mark) || !resource_is_marked(r, buf_cstr(old))) return;
    struct buf ledger = {0};
    bool is_needed = false;
    io_private_file_read(m->ctl->link.io, local->folder, CONF_LEDGER_NAME, &ledger);
    for (struct slice rest = buf_slice(&ledger); rest.len;) {
        struct slice line = slice_take_until(&rest, '\n');
        int64_t bytes;
        if (!slice_take_prefix(&line, names.ledger_prefix)) continue;
        while (memchr(line.ptr, ' ', line.len))
            slice_take_until(&line, ' ');
        is_needed |= num_parse_int64(line.ptr, line.len, &bytes) && bytes > limit;
    }
    if (is_needed) deployment_options_add(options, names.mark, "yes", 0);
    buf_deinit(&ledger);
}

static bool has_append_only_file(const struct deployment_options *options) {
    const char *value = deployment_options_find(options, "appendonly");
    return value && strcasecmp(value, "yes") == 0;
}

/* A line number keeps a deleted option in the label, so that it is still compared (label.h). */
static void keep_append_only_file(struct buf *old, struct deployment_options *options) {
    struct buf former = {0};
    if (strcasecmp(render_read_value(old, "appendonly", &former), "yes") == 0 &&
        !has_append_only_file(options))
        deployment_options_add(options, "appendonly", "yes", strstr(buf_cstr(old), " appendonly=") ? 1 : 0);
    buf_deinit(&former);
}

static void keep_history(struct buf *old, struct deployment_options *options) {
    struct buf former = {0};
    if (span_seconds(deployment_options_find(options, "history")) <
        span_seconds(render_read_value(old, "history", &former)))
        deployment_options_add(options, "history", buf_cstr(&former), 1); /* stays in the label too */
    buf_deinit(&former);
}

static void keep_save_points(const struct local_process *local, struct deployment_options *options) {
    const char *save = deployment_options_find(options, "save");
    struct deployment_options former = {0};
    if (save == NULL || save[0] || has_append_only_file(options)) return;
    includes_read_configuration(local->folder, &former);
    if (deployment_options_find(&former, "save") == NULL)
        deployment_options_add(&former, "save", DEFAULT_SAVE, 0);
    unsigned first = 0; /* an empty line ends the earlier ones */
    for (unsigned i = 0; i < former.count; i++)
        if (strcmp(former.all[i].name, "save") == 0 && former.all[i].value[0] == '\0') first = i + 1;
    for (unsigned i = first; i < former.count; i++)
        if (strcmp(former.all[i].name, "save") == 0)
            deployment_options_add(options, "save", former.all[i].value, 0);
    deployment_options_deinit(&former);
}

/* With an unchanged file, a lower limit comes from a smaller machine, and must hold. */
void machine_keep_limits(const struct machine *m, const struct layout *l, const struct layout_process *p,
                         struct buf *old, struct deployment_options *options) {
    struct local_process local;
    if (p->kind != PROCESS_SERVER) return;
    machine_process(m, p->kind, p->port, &local);
    machine_keep_included_limits(m, &local, options);
    if (m->is_file_accepted || is_file_applied(m)) return;
    for (enum resource r = 0; r < RESOURCES; r++) {
        if (p->state != LAYOUT_JOINS) keep_limit(m, l, r, old, options);
        keep_lending(m, &local, r, old, options);
    }
    if (p->state == LAYOUT_JOINS) return;
    keep_save_points(&local, options);
    keep_append_only_file(old, options);
    keep_history(old, options);
}
