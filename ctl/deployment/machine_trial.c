/* A process may restart at any moment, and then reads its torc.conf. So a new configuration is checked
 * against the data before it replaces the old one. */
#include "common/base/num.h"
#include "common/io/io_private_file.h"
#include "common/io/io_stream.h"
#include "common/service/restart_check.h"
#include "ctl/core/data_risk.h"
#include "ctl/core/restart_verdict.h"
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

/* The process's own trial opens no port. */
static bool can_listen(struct trial *t, const struct deployment_options *options, const char *port_name,
                       const char *bind_name) {
    const char *port = deployment_options_find(options, port_name),
               *host = deployment_options_find(options, bind_name);
    struct io_addr address;
    struct buf present = {0};
    if (port == NULL ||
        io_addr_resolve(&address, host ? host : "127.0.0.1", (uint16_t)strtoul(port, NULL, 10)) != 0 ||
        io_listen_check(&address) != EADDRINUSE)
        return true;
    const struct buf *reply = t->local.kind == PROCESS_SENTINEL
                                  ? ctl_command(&t->link, "SENTINEL", "OPTIONS", "GET", port_name, NULL)
                                  : ctl_command(&t->link, "CONFIG", "GET", port_name, NULL);
    bool is_new =
        ctl_field(ctl_reply_bytes(reply), port_name, &present)[0] && strcmp(buf_cstr(&present), port) != 0;
    buf_deinit(&present);
    return !is_new ||
           ctl_error(t->m->ctl,
                     "no configuration was changed, because %s needs the %s %s, which another process "
                     "has. Stop that process, or change 'ports' in %s",
                     t->local.name, port_name, port, t->m->deployment->path);
}

/* A process that does not listen may be failing at each start, which only the new configuration mends. */
static void go_without_verdict(const struct trial *t, struct deployment_options *options) {
    bool keeps = t->local.kind == PROCESS_SERVER && !t->is_impossible;
    ctl_say(t->m->ctl, "Notice: %s cannot try its new configuration (%s). %s\n", t->local.name, t->link.why,
            keeps ? "It keeps the former one; repeat this command when it answers."
                  : "It reads that at its next start.");
    if (keeps) deployment_options_deinit(options);
}

bool machine_try_options(struct machine *m, const struct layout *l, const struct layout_process *p,
                         struct deployment_options *options) {
    struct trial t = {.m = m};
    bool ok = true;
    if (options->count == 0) return true;
    add_marks(m, p->kind, options);
    machine_process(m, p->kind, p->port, &t.local);
    mark_override(m, &t.local, options);
    ctl_link_init_like(&t.link, &m->ctl->link);
    if (io_private_file_read(t.link.io, t.local.folder, MACHINE_CONF_NAME, &t.old) == 0) {
        machine_keep_limits(m, l, p, &t.old, options);
        render_text(options, &t.text);
        if (!slice_eq(buf_slice(&t.old), buf_slice(&t.text)) && m->runner->is_running(m, &t.local)) {
            ok = !log_in(&t, p) || (can_listen(&t, options, "metrics-port", "metrics-bind") &&
                                    can_listen(&t, options, "view-port", "view-bind") && passes_trial(&t));
            if (ok && !t.is_answered) go_without_verdict(&t, options);
        }
    }
    ctl_link_deinit(&t.link);
    buf_deinit(&t.old);
    buf_deinit(&t.text);
    texts_clear(&t.passwords);
    return ok;
}
