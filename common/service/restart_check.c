/* The two programs may be of different releases. Words are quoted as in a configuration file:
 *
 *      input     option <name> <value as CONFIG GET prints it>
 *                user <name> <its line of ACL LIST, or "" if it was deleted>
 *                fixed <name> <value>, for an option that only a restart changes
 *                fact <name> <value>, about the data
 *                need <feature> "", on which the data may depend
 *      output    anything, then these lines if all could be loaded (0.3.0 prints the first two):
 *                checked:<the options and users that differ>
 *                changes:<the fixed options that differ>
 *                verified:<those of them that concern the data, and keep it>
 *                risks:<the options that would end persistence, or leave less memory than is used>
 *                meets:<the features among the needs that it has>
 *                label:<the label of the configuration>
 */
#include "common/service/restart_check.h"
#include "common/base/crc.h"
#include "common/base/mem.h"
#include "common/base/version.h"
#include "common/conf/conf_changes.h"
#include "common/conf/conf_posix.h"
#include "common/conf/conf_words.h"
#include "common/io/io_job.h"
#include "common/service/restart.h"
#include "common/service/shutdown_halt.h"
#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#define RESULT_MARK   "\nchecked:"
#define CHANGES_MARK  "\nchanges:"
#define VERIFIED_MARK "\nverified:"
#define RISKS_MARK    "\nrisks:"
#define MEETS_MARK    "\nmeets:"
#define LABEL_MARK    "\nlabel:"
#define SILENCE_MS    4000 /* less than torc-ctl waits for a reply */
#define OUTPUT_MAX    (1 << 20)
#define PROBLEM_MAX   400

static const char *const kind_names[] = {[SETTING_OPTION] = "option",
                                         [SETTING_USER] = "user",
                                         [SETTING_FIXED] = "fixed",
                                         [SETTING_FACT] = "fact",
                                         [SETTING_NEED] = "need"};

const char *const restart_check_data_options[] = {
    "dir", "dbfilename", "appenddirname", "appendfilename", "databases", "cluster-databases", NULL};

struct restart_check {
    struct io_job job;
    void (*done)(struct restart_check *check, void *owner, uint64_t client);
    void *owner;
    uint64_t client;
    struct buf input, problem, unsaved, changes, verified, risks, label, next_label, renames;
    struct buf met_needs;
    struct texts protected_options;
    char program[PATH_MAX], installed[VERSION_RELEASE_MAX];
    bool is_replaced;
};

static void append_name(struct buf *list, enum setting_kind kind, struct slice name) {
    const char *prefix = kind != SETTING_USER ? "" : acl_key_is_role(name) ? "role" : "user ";
    buf_printf(list, "%s%s%.*s", list->len ? ", " : "", prefix, slice_shown(name), name.ptr);
}

bool restart_check_lists(const char *list, const char *name) {
    for (const char *at = list; *at; at += strspn(at, ", ")) {
        size_t len = strcspn(at, ",");
        if (slice_is((struct slice){at, len}, name)) return true;
        at += len;
    }
    return false;
}

/* Too short to reveal a command's secret name. */
void restart_check_print_renames(struct slice lines, struct buf *out) {
    if (lines.len) buf_printf(out, "%06x", (unsigned)(crc64(0, lines.ptr, lines.len) >> 40));
}

/* `name` is terminated. */
static void print_setting(struct conf *conf, const struct acl_registry *users, enum setting_kind kind,
                          struct slice name, struct buf *out) {
    const struct acl_user *user = kind == SETTING_USER && users ? users_find(&users->users, name) : NULL;
    if (user) acl_user_describe(user, out);
    if (kind != SETTING_USER) conf_print(conf, name.ptr, out);
}

/* --- the running process --- */

struct restart_check *restart_check_create(void) {
    return mem_zalloc(sizeof(struct restart_check));
}

static void add_line(struct restart_check *check, enum setting_kind kind, struct slice name,
                     struct slice value) {
    buf_printf(&check->input, "%s ", kind_names[kind]);
    conf_word_append(&check->input, name);
    buf_append_char(&check->input, ' ');
    conf_word_append(&check->input, value);
    buf_append_char(&check->input, '\n');
}

static void add_setting(struct restart_check *check, struct conf *conf, const struct acl_registry *users,
                        enum setting_kind kind, struct slice name) {
    struct buf value = {0};
    print_setting(conf, users, kind, name, &value);
    add_line(check, kind, name, buf_slice(&value));
    buf_deinit(&value);
}

void restart_check_add_fact(struct restart_check *check, const char *name, const char *value) {
    add_line(check, SETTING_FACT, slice_of(name), slice_of(value));
}

void restart_check_add_changes(struct restart_check *check, struct conf *conf,
                               const struct acl_registry *users, restart_check_filter *is_stored_elsewhere,
                               void *owner) {
    size_t at = 0;
    buf_append_str(&check->label, conf_label(conf));
    restart_check_print_renames(conf_renames(conf), &check->renames);
    for (const struct conf_option *option; (option = conf_next_unsaved(conf, &at));) {
        struct slice name = slice_of(option->name);
        if (!is_stored_elsewhere || !is_stored_elsewhere(owner, SETTING_OPTION, name))
            add_setting(check, conf, users, SETTING_OPTION, name);
    }
    at = 0;
    for (const struct conf_option *option; (option = conf_next_fixed(conf, &at));)
        add_setting(check, conf, users, SETTING_FIXED, slice_of(option->name));
    for (size_t i = 0; users && i < users->unsaved.count; i++) {
        struct slice name = slice_of(users->unsaved.list[i]->name);
        if (acl_registry_has_unsaved(users) &&
            (!is_stored_elsewhere || !is_stored_elsewhere(owner, SETTING_USER, name)))
            add_setting(check, conf, users, SETTING_USER, name);
    }
}

void restart_check_protect(struct restart_check *check, const char *name) {
    texts_add(&check->protected_options, slice_of(name), 0);
}

void restart_check_add_need(struct restart_check *check, const char *feature) {
    add_line(check, SETTING_NEED, slice_of(feature), SLICE(""));
}

struct buf *restart_check_unmet(struct restart_check *check, const char *feature) {
    return check->problem.len || restart_check_lists(buf_cstr(&check->met_needs), feature) ? NULL
                                                                                           : &check->problem;
}

bool restart_check_warns_of(struct restart_check *check, const char *option) {
    return check->problem.len == 0 && restart_check_lists(buf_cstr(&check->risks), option);
}

void restart_check_add_fixed(struct restart_check *check, struct conf *conf, const char *name) {
    add_setting(check, conf, NULL, SETTING_FIXED, slice_of(name));
}

void restart_check_add_loss(struct restart_check *check, enum setting_kind kind, struct slice name) {
    append_name(&check->unsaved, kind, name);
}

static void read_installed_release(struct restart_check *check) {
    char head[VERSION_HEAD_BYTES];
    int fd = open(check->program, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    ssize_t len = fd < 0 ? 0 : read(fd, head, sizeof(head));
    if (fd >= 0) close(fd);
    version_release_of(head, len > 0 ? (size_t)len : 0, check->installed);
}

/* Returns false if the output has not ended in time. */
static bool read_output(int fd, struct buf *out) {
    char piece[4096];
    while (out->len < OUTPUT_MAX) {
        int ready = poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, SILENCE_MS);
        if (ready < 0 && errno == EINTR) continue;
        if (ready <= 0) return false;
        ssize_t len = read(fd, piece, sizeof(piece));
        if (len <= 0) return true;
        buf_append(out, piece, (size_t)len);
    }
    return false;
}

/* Appends what the program has printed, or else what became of it. */
static void run_program(const struct restart_check *check, struct buf *out) {
    int input = memfd_create("settings", MFD_CLOEXEC), output[2] = {-1, -1}, status = 0;
    pid_t pid = 0;
    bool is_prepared = input >= 0 && pipe2(output, O_CLOEXEC) == 0 &&
                       (check->input.len == 0 ||
                        pwrite(input, check->input.ptr, check->input.len, 0) == (ssize_t)check->input.len);
    int error =
        is_prepared ? restart_spawn(check->program, RESTART_CHECK_FLAG, input, output[1], &pid) : errno;
    if (input >= 0) close(input);
    if (output[1] >= 0) close(output[1]);
    if (pid > 0 && !read_output(output[0], out)) {
        kill(pid, SIGKILL);
        buf_clear(out);
        buf_append_str(out, "The program does not finish reading its configuration");
    }
    if (output[0] >= 0) close(output[0]);
    while (pid > 0 && waitpid(pid, &status, 0) < 0 && errno == EINTR) {
    }
    if (pid <= 0)
        buf_printf(out, "The program cannot be run: %s", strerror(error));
    else if (out->len == 0)
        buf_printf(out, "The program ends with %s %d", WIFSIGNALED(status) ? "signal" : "code",
                   WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
}

static void append_as_one_line(struct buf *out, const char *text) {
    for (; *text && out->len < PROBLEM_MAX; text++) {
        if (!isspace((unsigned char)*text))
            buf_append_char(out, *text);
        else if (out->len && text[1] && !isspace((unsigned char)text[1]))
            buf_append_char(out, ' ');
    }
}

static void append_result(struct buf *list, const char *result, const char *mark) {
    result = strstr(result, mark);
    if (result == NULL) return;
    result += strlen(mark);
    int len = (int)strcspn(result, "\n");
    buf_printf(list, "%s%.*s", list->len && len ? ", " : "", len, result);
}

/* In a rollback to 0.3.0, neither the installed program nor torc-ctl looks at the data. */
static void require_verified(struct restart_check *check) {
    for (size_t i = 0; i < check->protected_options.count && check->problem.len == 0; i++) {
        const char *name = check->protected_options.items[i].bytes;
        if (restart_check_lists(buf_cstr(&check->changes), name) &&
            !restart_check_lists(buf_cstr(&check->verified), name))
            buf_printf(&check->problem,
                       "its configuration has another '%s', and the installed program cannot prove that it "
                       "would load the data. Take that change back. With a deployment file, edit that, and "
                       "run 'torc-ctl up' on each machine",
                       name);
    }
}

/* A program without a release may not know the flag, and could start to serve. */
static void work(struct io_job *job) {
    struct restart_check *check = LIST_OWNER(job, struct restart_check, job);
    struct buf output = {0};
    read_installed_release(check);
    check->is_replaced = !restart_is_running_file(check->program);
    if (check->installed[0] == '\0') {
        buf_append_str(&check->problem, "The program is not Torc 0.3.0 or later, so it cannot be asked");
        return;
    }
    run_program(check, &output);
    const char *result = strstr(buf_cstr(&output), RESULT_MARK);
    const char *changes = result ? strstr(result, CHANGES_MARK) : NULL;
    if (changes == NULL) {
        append_as_one_line(&check->problem, buf_cstr(&output));
    } else {
        append_result(&check->unsaved, result, RESULT_MARK);
        append_result(&check->changes, changes, CHANGES_MARK);
        append_result(&check->verified, changes, VERIFIED_MARK);
        append_result(&check->risks, changes, RISKS_MARK);
        append_result(&check->next_label, changes, LABEL_MARK);
        append_result(&check->met_needs, changes, MEETS_MARK);
        require_verified(check);
    }
    buf_deinit(&output);
}

static void on_done(struct io_job *job) {
    struct restart_check *check = LIST_OWNER(job, struct restart_check, job);
    check->done(check, check->owner, check->client);
}

void restart_check_start(struct restart_check *check, struct io *io,
                         void (*done)(struct restart_check *check, void *owner, uint64_t client), void *owner,
                         uint64_t client) {
    check->done = done;
    check->owner = owner;
    check->client = client;
    restart_program(check->program);
    io_job_submit(io, &check->job, IO_LANE_NAMES, work, on_done); /* the lane of long waits */
}

void restart_check_finish(struct restart_check *check, struct resp_writer *reply) {
    const char *fields[][2] = {{"program", check->program},
                               {"running", version_release()},
                               {"installed", check->installed},
                               {"replaced", check->is_replaced ? "yes" : "no"},
                               {"problem", buf_cstr(&check->problem)},
                               {"unsaved", buf_cstr(&check->unsaved)},
                               {"changes", buf_cstr(&check->changes)},
                               {"verified", buf_cstr(&check->verified)},
                               {"risks", buf_cstr(&check->risks)},
                               {"label", buf_cstr(&check->label)},
                               {"next-label", buf_cstr(&check->next_label)},
                               {"renames", buf_cstr(&check->renames)}};
    if (reply) resp_map(reply, CONF_COUNT(fields));
    for (size_t i = 0; reply && i < CONF_COUNT(fields); i++) {
        resp_bulk_cstr(reply, fields[i][0]);
        resp_bulk_cstr(reply, fields[i][1]);
    }
    buf_deinit(&check->input);
    buf_deinit(&check->problem);
    buf_deinit(&check->unsaved);
    buf_deinit(&check->changes);
    buf_deinit(&check->verified);
    buf_deinit(&check->risks);
    buf_deinit(&check->label);
    buf_deinit(&check->next_label);
    buf_deinit(&check->renames);
    buf_deinit(&check->met_needs);
    texts_clear(&check->protected_options);
    mem_free(check);
}

/* --- the installed program --- */

bool restart_check_take_arguments(int argc, char **argv) {
    static char trial[PATH_MAX];
    if (argc < 2 || strcmp(argv[argc - 1], RESTART_CHECK_FLAG) != 0) return false;
    snprintf(trial, sizeof(trial), "%s" RESTART_CHECK_TRIAL_SUFFIX, argv[1]);
    int fd = open(trial, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0) return true;
    if (flock(fd, LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK) argv[1] = trial;
    close(fd);
    return true;
}

static void ignore_user(void *owner, const struct acl_user *user, void *by) {}

static bool load_users(struct acl_registry *users) {
    static const struct acl_registry_ops ops = {ignore_user, ignore_user};
    static struct logger log; /* to the output, not to the running process's file */
    log = log_default;
    return acl_registry_start(
        users, &(struct acl_registry_parts){.log = &log, .files = &conf_posix_files, .ops = &ops});
}

static bool load_certificates(struct conf *conf, struct tls_options *tls) {
    struct buf port = {0};
    struct conf_error err;
    conf_print(conf, "tls-port", &port);
    bool ok = strcmp(buf_cstr(&port), "0") == 0 || tls_to_accept(tls, &err);
    if (!ok) printf("TLS cannot be set up: %s\n", err.text);
    buf_deinit(&port);
    return ok;
}

struct answer {
    struct conf *conf;
    const struct acl_registry *users;
    restart_check_judge *judge; /* may be NULL */
    void *owner;
    struct buf unsaved, changes, verified, risks, met_needs, problem;
};

static void compare(struct answer *a, enum setting_kind kind, struct slice name, struct slice running) {
    if (kind == SETTING_NEED) {
        if (a->judge && a->judge(a->owner, kind, name.ptr, running.ptr, &a->problem))
            append_name(&a->met_needs, kind, name);
        return;
    }
    if (kind != SETTING_FACT) {
        struct buf value = {0};
        print_setting(a->conf, a->users, kind, name, &value);
        bool is_same = slice_eq(buf_slice(&value), running);
        buf_deinit(&value);
        if (is_same) return;
        append_name(kind == SETTING_FIXED ? &a->changes : &a->unsaved, kind, name);
    }
    if (a->judge && (kind == SETTING_FIXED || kind == SETTING_FACT) &&
        a->judge(a->owner, kind, name.ptr, running.ptr, &a->problem))
        append_name(kind == SETTING_FACT ? &a->risks : &a->verified, kind, name);
}

static void take_line(struct answer *a, struct slice text) {
    struct conf_line line;
    if (!conf_line_split(text, &line)) return;
    for (enum setting_kind kind = 0; line.count == 3 && kind < CONF_COUNT(kind_names); kind++)
        if (slice_is(line.word[0], kind_names[kind])) compare(a, kind, line.word[1], line.word[2]);
    conf_line_deinit(&line);
}

int restart_check_answer_with(struct conf *conf, struct acl_registry *users, struct tls_options *tls,
                              restart_check_judge *judge, void *owner) {
    struct answer a = {.conf = conf, .users = users, .judge = judge, .owner = owner};
    struct buf input = {0};
    struct conf_error err;
    bool absent;
    shutdown_halt_forget(conf_file(conf)); /* only a running process asks for a check */
    bool ok = (users == NULL || load_users(users)) && load_certificates(conf, tls) &&
              conf_posix_files.read(NULL, "-", &input, &absent, &err);
    for (const char *at = buf_cstr(&input); ok && *at;) {
        size_t len = strcspn(at, "\n");
        take_line(&a, (struct slice){at, len});
        at += len + (at[len] == '\n');
        ok = a.problem.len == 0;
    }
    fputs(buf_cstr(&a.problem), stdout);
    if (ok)
        printf(RESULT_MARK "%s" CHANGES_MARK "%s" VERIFIED_MARK "%s" RISKS_MARK "%s" MEETS_MARK
                           "%s" LABEL_MARK "%s\n",
               buf_cstr(&a.unsaved), buf_cstr(&a.changes), buf_cstr(&a.verified), buf_cstr(&a.risks),
               buf_cstr(&a.met_needs), conf_label(conf));
    fflush(stdout);
    buf_deinit(&input);
    buf_deinit(&a.unsaved);
    buf_deinit(&a.changes);
    buf_deinit(&a.verified);
    buf_deinit(&a.risks);
    buf_deinit(&a.met_needs);
    buf_deinit(&a.problem);
    return !ok;
}

int restart_check_answer(struct conf *conf, struct acl_registry *users, struct tls_options *tls) {
    return restart_check_answer_with(conf, users, tls, NULL, NULL);
}
