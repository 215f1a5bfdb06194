/* A process may restart at any moment, and then reads its torc.conf. So a new configuration is checked
 * against the data before it replaces the old one. */
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/split.h"
#include "common/conf/conf_managed.h"
#include "common/io/io_private_file.h"
#include "common/service/restart_check.h"
#include "ctl/core/data_risk.h"
#include "ctl/core/restart_verdict.h"
#include "ctl/deployment/history.h"
#include "ctl/deployment/includes.h"
#include "ctl/deployment/label.h"
#include "ctl/deployment/machine.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/file.h>
#include <unistd.h>

#define REACH_MS   2000
#define TRIAL_NAME MACHINE_CONF_NAME RESTART_CHECK_TRIAL_SUFFIX

/* --- marks --- */

unsigned machine_noted_port(const struct machine *m, enum process_kind kind) {
    struct buf note = {0}, value = {0};
    io_private_file_read(m->ctl->link.io, m->folder, MACHINE_PORTS_NAME, &note);
    unsigned port = (unsigned)strtoul(render_read_value(&note, process_kind_name(kind), &value), NULL, 10);
    buf_deinit(&note);
    buf_deinit(&value);
    return port;
}

static void add_marks(const struct machine *m, enum process_kind kind, struct deployment_options *options) {
    char digits[NUM_INT64_CHARS_MAX + 1];
    unsigned noted = machine_noted_port(m, kind);
    snprintf(digits, sizeof(digits), "%u", noted ? noted : m->deployment->ports[kind]);
    deployment_options_add(options, LABEL_FIRST_PORT, digits, 0);
    deployment_options_add(options, LABEL_FILE_PATH, m->deployment->path, 0);
}

static void mark_override(const struct machine *m, const struct local_process *local,
                          struct deployment_options *rendered) {
    struct buf why = {0};
    if (includes_find_override(m->deployment, local->kind, local->folder, rendered, &why) &&
        includes_may_override(m->ctl->link.io, local->folder)) {
        deployment_options_add(rendered, INCLUDES_OVERRIDE_MARK, "yes", 0);
        ctl_say(m->ctl, "Notice: %s. %s uses the included value.\n", buf_cstr(&why), local->name);
    }
    buf_deinit(&why);
}

/* --- lower limits --- */

static int64_t limit_bytes(const char *maxmemory) {
    int64_t bytes;
    return num_parse_memory(maxmemory, strlen(maxmemory), &bytes) && bytes ? bytes : INT64_MAX;
}

/* A policy that was set for the whole deployment overrides the file's. */
static bool may_evict(const struct machine *m, const struct local_process *local) {
    struct deployment_options all = {0};
    includes_expand(m->deployment, PROCESS_SERVER, local->folder, &all);
    const char *policy = deployment_options_find(&all, "maxmemory-policy");
    struct buf shared = {0};
    io_private_file_read(m->ctl->link.io, local->folder, "torc.shared", &shared);
    bool may =
        strstr(buf_cstr(&shared), "maxmemory-policy") || (policy && strcasecmp(policy, "noeviction") != 0);
    buf_deinit(&shared);
    deployment_options_deinit(&all);
    return may;
}

static bool is_file_applied(const struct machine *m) {
    struct history history = {0};
    history_recall(&history, m->ctl->link.io, m->folder);
    bool is_applied = !history.is_unfinished && history_age_of(&history, m->deployment) == HISTORY_LATEST;
    history_deinit(&history);
    return is_applied;
}

/* Only `apply` lowers a limit that evicts: it moves keys to new shards first, and asks if the rest does not
 * fit. With an unchanged file, a lower limit comes from a smaller machine, and must hold. */
static void keep_memory_limit(const struct machine *m, const struct local_process *local,
                              const struct buf *old, struct deployment_options *options) {
    struct buf former = {0};
    render_read_value(old, "maxmemory", &former);
    for (unsigned i = 0; i < options->count; i++) {
        if (strcmp(options->all[i].name, "maxmemory") != 0 ||
            limit_bytes(options->all[i].value) >= limit_bytes(buf_cstr(&former)) || !may_evict(m, local) ||
            is_file_applied(m))
            continue;
        mem_free(options->all[i].value);
        options->all[i].value = mem_strdup(former.len ? buf_cstr(&former) : "0");
    }
    buf_deinit(&former);
}

/* Whatever the policy: a server that starts with too little disk loads the rest into memory. */
static void keep_disk_limit(const struct machine *m, const struct buf *old,
                            struct deployment_options *options) {
    const char *limit = deployment_options_find(options, "maxdisk");
    struct buf former = {0};
    int64_t bytes = 0, former_bytes = 0;
    render_read_value(old, "maxdisk", &former);
    if (limit) num_parse_memory(limit, strlen(limit), &bytes);
    if (num_parse_memory(former.ptr, former.len, &former_bytes) && bytes < former_bytes &&
        !is_file_applied(m))
        deployment_options_add(options, "maxdisk", buf_cstr(&former), 0); /* the last line wins */
    buf_deinit(&former);
}

/* Likewise, only `apply` ends lending while a server of the machine has borrowed beyond the new limit. */
static void keep_lending(const struct machine *m, const struct local_process *local, struct buf *old,
                         struct deployment_options *options) {
    const char *limit = deployment_options_find(options, "maxmemory");
    if (m->may_end_loans || limit == NULL || deployment_options_find(options, CONF_LENDING_MARK) ||
        strstr(buf_cstr(old), "\n" CONF_LENDING_MARK " ") == NULL || is_file_applied(m))
        return;
    struct buf ledger = {0};
    bool is_needed = false;
    io_private_file_read(m->ctl->link.io, local->folder, CONF_LEDGER_NAME, &ledger);
    for (struct slice rest = buf_slice(&ledger); rest.len;) {
        struct slice claim = slice_take_until(&rest, '\n');
        int64_t bytes;
        while (memchr(claim.ptr, ' ', claim.len))
            slice_take_until(&claim, ' ');
        is_needed |= num_parse_int64(claim.ptr, claim.len, &bytes) && bytes > limit_bytes(limit);
    }
    if (is_needed) deployment_options_add(options, CONF_LENDING_MARK, "yes", 0);
    buf_deinit(&ledger);
}

/* --- the trial --- */

struct trial {
    struct machine *m;
    struct local_process local;
    struct ctl_link link;
    struct buf old, text; /* the two configurations */
    struct texts passwords;
    bool is_answered;   /* the last question has got a verdict */
    bool is_impossible; /* the process does not listen at its address, or lacks the command */
};

static bool log_in(struct trial *t, const struct layout_process *p) {
    const struct texts *former = &t->m->deployment->former_passwords[p->kind];
    texts_copy(&t->passwords, &t->m->deployment->passwords[p->kind]);
    for (size_t i = 0; i < former->count; i++)
        texts_add(&t->passwords, text_slice(&former->items[i]), 0);
    for (size_t i = 0; i == 0 || (i < t->passwords.count && t->link.login_rejected); i++) {
        t->link.login =
            (struct resp_credentials){.password = t->passwords.count ? t->passwords.items[i].bytes : NULL};
        if (ctl_link_reach(&t->link, machine_address(t->m, p).text, REACH_MS)) return true;
    }
    t->is_impossible = !t->link.timed_out && !t->link.login_rejected;
    return false;
}

static bool ask(struct trial *t, struct restart_verdict *out) {
    const struct buf *reply = restart_verdict_ask(out, &t->link, t->local.kind == PROCESS_SERVER);
    t->is_impossible = reply && (ctl_is_error(reply, ERROR_ERR) || ctl_is_error(reply, ERROR_NOPERM));
    return t->is_answered = ctl_is_ok(&t->link, reply);
}

static bool ask_with_trial_file(struct trial *t, struct restart_verdict *out) {
    char path[PATH_MAX + sizeof(TRIAL_NAME)];
    snprintf(path, sizeof(path), "%s/" TRIAL_NAME, t->local.folder);
    if (!machine_write(t->m, t->local.folder, TRIAL_NAME, buf_slice(&t->text))) return false;
    int fd = open(path, O_RDWR | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    bool ok = (fd >= 0 && flock(fd, LOCK_EX) == 0) ||
              ctl_error(t->m->ctl, "cannot lock %s: %s", path, strerror(errno));
    if (ok) ask(t, out);
    unlink(path);
    if (fd >= 0) close(fd);
    return ok;
}

/* For an installed program of release 0.3.0, which knows no trial file. */
static bool ask_in_place(struct trial *t, struct restart_verdict *out) {
    if (!machine_write(t->m, t->local.folder, MACHINE_CONF_NAME, buf_slice(&t->text))) return false;
    ask(t, out);
    return machine_write(t->m, t->local.folder, MACHINE_CONF_NAME, buf_slice(&t->old));
}

/* An objection that the old configuration gets too is not the edit's fault, and must not keep `up` from
 * starting other processes. */
static bool passes_trial(struct trial *t) {
    struct restart_verdict with_new = {0}, with_old = {0};
    bool ok = ask_with_trial_file(t, &with_new);
    if (ok && strncmp(with_new.installed, "0.3.", 4) == 0) ok = ask_in_place(t, &with_new);
    if (ok && with_new.objection.len) {
        ask(t, &with_old);
        ok = slice_eq(buf_slice(&with_old.objection), buf_slice(&with_new.objection)) ||
             ctl_error(t->m->ctl, "no configuration was changed, because with this file %s %s", t->local.name,
                       buf_cstr(&with_new.objection));
    }
    if (ok && with_new.risks.len && t->m->refuses_risks)
        ok = ctl_error(t->m->ctl,
                       "%s would start with " DATA_RISK_TEXT
                       " (%s), so nothing was changed. To accept that, add --shrink",
                       t->local.name, buf_cstr(&with_new.risks));
    restart_verdict_deinit(&with_new);
    restart_verdict_deinit(&with_old);
    return ok;
}

/* A process that does not listen may be failing at each start, which only the new configuration mends. */
static void go_without_verdict(const struct trial *t, struct deployment_options *options) {
    bool keeps = t->local.kind == PROCESS_SERVER && !t->is_impossible;
    ctl_say(t->m->ctl, "Notice: %s cannot try its new configuration (%s). %s\n", t->local.name, t->link.why,
            keeps ? "It keeps the former one; repeat this command when it answers."
                  : "It reads that at its next start.");
    if (keeps) deployment_options_deinit(options);
}

bool machine_try_options(struct machine *m, const struct layout_process *p,
                         struct deployment_options *options) {
    struct trial t = {.m = m};
    bool ok = true;
    if (options->count == 0) return true;
    add_marks(m, p->kind, options);
    machine_process(m, p->kind, p->port, &t.local);
    mark_override(m, &t.local, options);
    ctl_link_init_like(&t.link, &m->ctl->link);
    if (io_private_file_read(t.link.io, t.local.folder, MACHINE_CONF_NAME, &t.old) == 0) {
        if (p->kind == PROCESS_SERVER && p->state != LAYOUT_JOINS) {
            keep_memory_limit(m, &t.local, &t.old, options);
            keep_disk_limit(m, &t.old, options);
        }
        keep_lending(m, &t.local, &t.old, options);
        render_text(options, &t.text);
        if (!slice_eq(buf_slice(&t.old), buf_slice(&t.text)) && m->runner->is_running(m, &t.local)) {
            ok = !log_in(&t, p) || passes_trial(&t);
            if (ok && !t.is_answered) go_without_verdict(&t, options);
        }
    }
    ctl_link_deinit(&t.link);
    buf_deinit(&t.old);
    buf_deinit(&t.text);
    texts_clear(&t.passwords);
    return ok;
}
