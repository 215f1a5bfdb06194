/* Each change is shared, so it reaches all servers at once and overrides outdated configurations. During
 * restarts the servers would disagree, and the proxies would reject both the old and the new password. */
#include "ctl/apply/users.h"
#include "common/acl/users.h"
#include "common/base/mem.h"
#include "common/conf/conf_words.h"
#include "common/io/io_private_file.h"
#include <errno.h>

#define DEFAULT SLICE("default")

static bool has_all_channels(const struct deployment *d) {
    const char *value = deployment_option(d, PROCESS_SERVER, "acl-pubsub-default");
    return value && slice_is(slice_of(value), "allchannels");
}

/* Appends the arguments of ACL SETUSER. The password file decides the passwords of `default`. */
static void list_rules(const struct deployment *d, const struct conf_line *line, struct texts *out) {
    const struct texts *passwords = &d->passwords[PROCESS_SERVER];
    words_add(out, line->word[0].ptr, "reset", has_all_channels(d) ? "allchannels" : "resetchannels", NULL);
    for (int i = 1; i < line->count; i++)
        texts_add(out, line->word[i], 0);
    if (!slice_eq(line->word[0], DEFAULT) || passwords->count == 0) return;
    words_add(out, "resetpass", NULL);
    for (size_t i = 0; i < passwords->count; i++) {
        struct buf rule = {0};
        buf_printf(&rule, ">%s", passwords->items[i].bytes);
        texts_add(out, buf_slice(&rule), 0);
        buf_deinit(&rule);
    }
}

static bool has_user(const struct deployment *d, const struct users *actual, const struct texts *rules) {
    struct slice *words = mem_alloc(rules->count * sizeof(*words));
    struct users wanted = {0};
    struct buf one = {0}, other = {0};
    struct conf_error err;
    for (size_t i = 0; i < rules->count; i++)
        words[i] = text_slice(&rules->items[i]);
    const struct acl_user *found = users_find(actual, words[0]);
    if (found) acl_user_describe(found, &one);
    if (users_declare(&wanted, words, (int)rules->count, has_all_channels(d), &err))
        acl_user_describe(wanted.list[0], &other);
    bool is_same = found && slice_eq(buf_slice(&one), buf_slice(&other));
    buf_deinit(&one);
    buf_deinit(&other);
    users_clear(&wanted);
    mem_free(words);
    return is_same;
}

/* Removes the line's user from `actual`. `planned` collects the users that have a step. */
static void compare_line(struct apply *a, const char *text, struct users *actual, struct texts *planned) {
    struct conf_line line;
    struct texts rules = {0};
    if (!conf_line_split(slice_of(text), &line)) return;
    if (line.count) list_rules(a->d, &line, &rules);
    if (line.count && !texts_find(planned, line.word[0]) && !has_user(a->d, actual, &rules)) {
        bool is_late = slice_eq(line.word[0], DEFAULT) && !a->passwords_match;
        struct step *step =
            plan_add(a, is_late ? STAGE_OLD_PASSWORDS : STAGE_SHARED_OPTIONS, step_run_command,
                     "On all servers, give the user %s the file's passwords and rights.", line.word[0].ptr);
        words_add(&step->words, "user", "set", NULL);
        for (size_t i = 0; i < rules.count; i++)
            texts_add(&step->words, text_slice(&rules.items[i]), 0);
        texts_add(planned, line.word[0], 0);
    }
    struct acl_user *found = line.count ? users_find(actual, line.word[0]) : NULL;
    if (found) users_remove(actual, found);
    texts_clear(&rules);
    conf_line_deinit(&line);
}

/* Whether the server's folder proves that a restart would drop a user without a line. */
static bool is_unshared(struct apply *a, const struct layout_process *p, const char *name) {
    struct local_process local;
    struct buf text = {0}, entry = {0};
    if (p->is_by_hand || p->machine != a->machine.index || a->options.no_local) return false;
    machine_process(&a->machine, p->kind, p->port, &local);
    int error = io_private_file_read(a->link.io, local.folder, "torc.shared", &text);
    buf_append_str(&entry, " user ");
    conf_word_append(&entry, slice_of(name));
    buf_append_char(&entry, ' ');
    bool is_absent = (error == 0 || error == ENOENT) && !strstr(buf_cstr(&text), buf_cstr(&entry));
    buf_deinit(&text);
    buf_deinit(&entry);
    return is_absent;
}

/* Users that have moved into an ACL file may still be shared, which overrides that file. */
static void compare_moved_users(struct apply *a, const char *text, struct users *actual,
                                struct texts *planned) {
    for (const char *at = text + strspn(text, " \t\r\n"); *at; at += strspn(at, " \t\r\n")) {
        size_t len = strcspn(at, "\r\n");
        char *line = mem_strndup(at, len), *name = line + strcspn(line, " ");
        name += strspn(name, " ");
        if (line[0] != '#' && history_has_user(&a->history, (struct slice){name, strcspn(name, " ")}))
            compare_line(a, name, actual, planned);
        mem_free(line);
        at += len;
    }
}

struct comparison {
    struct buf acl_file;
    struct texts set, deleted, doubtful; /* names of users */
};

static void compare_server(struct apply *a, const struct layout_process *p, struct comparison *found) {
    const struct deployment_options *options = &a->d->options[PROCESS_SERVER];
    const struct buf *reply = ctl_command(&a->link, "ACL", "LIST", NULL);
    struct texts lines = {0};
    struct users actual = {0};
    if (!ctl_is_ok(&a->link, reply)) {
        plan_note(&a->obstacles, "A server does not list its users: %s.", a->link.why);
        return;
    }
    ctl_read_strings(reply, &lines);
    for (size_t i = 0; i < lines.count; i++)
        users_import(&actual, text_slice(&lines.items[i]));
    for (unsigned i = 0; i < options->count; i++)
        if (strcmp(options->all[i].name, "user") == 0)
            compare_line(a, options->all[i].value, &actual, &found->set);
    compare_moved_users(a, buf_cstr(&found->acl_file), &actual, &found->set);
    if (users_find(&actual, DEFAULT) && history_has_user(&a->history, DEFAULT))
        compare_line(a, "default on nopass ~* &* +@all", &actual, &found->set);
    for (size_t i = 0; i < actual.count; i++) {
        const char *name = actual.list[i]->name;
        if (slice_eq(slice_of(name), DEFAULT)) continue;
        if (history_has_user(&a->history, slice_of(name)))
            plan_note(&found->deleted, "%s", name);
        else if (a->has_new_file && history_lacks_users(&a->history))
            plan_note(found->acl_file.len == 0 && is_unshared(a, p, name) ? &found->deleted
                                                                          : &found->doubtful,
                      "%s", name);
    }
    users_clear(&actual);
    texts_clear(&lines);
}

static bool is_managed(const struct apply *a) {
    return a->history.users.count || deployment_option(a->d, PROCESS_SERVER, "user");
}

static bool read_acl_file(struct apply *a, struct buf *text) {
    const char *path = deployment_option(a->d, PROCESS_SERVER, "aclfile");
    if (path == NULL || (path[0] == '/' && io_private_file_read(a->link.io, "/", path + 1, text) == 0))
        return true;
    plan_note(&a->obstacles,
              "The users of former 'user' lines cannot be compared with %s. Give 'aclfile' an absolute path "
              "that this machine can read.",
              path);
    return false;
}

void file_users_compare(struct apply *a) {
    struct comparison found = {0};
    if (!is_managed(a) || !read_acl_file(a, &found.acl_file)) return;
    LAYOUT_FOR(p, &a->layout) {
        if (p->kind != PROCESS_SERVER || p->state == LAYOUT_LEAVES || !observed_of(a, p)->answers) continue;
        if (apply_reach(a, p)) compare_server(a, p, &found);
        process_require_link(a, p);
    }
    for (size_t i = 0; i < found.deleted.count; i++) {
        const char *name = found.deleted.items[i].bytes;
        struct step *step =
            plan_add(a, STAGE_SHARED_OPTIONS, step_run_command,
                     "On all servers, delete the user %s, which the file no longer has.", name);
        words_add(&step->words, "user", "delete", name, NULL);
    }
    for (size_t i = 0; i < found.doubtful.count; i++) {
        const char *name = found.doubtful.items[i].bytes;
        if (!texts_find(&found.deleted, slice_of(name)))
            plan_note(&a->notices,
                      "The user %s stays, because it is unknown whether an earlier file had it. Only if you "
                      "have deleted its line, run 'torc-ctl user delete %s'.",
                      name, name);
    }
    buf_deinit(&found.acl_file);
    texts_clear(&found.set);
    texts_clear(&found.deleted);
    texts_clear(&found.doubtful);
}

/* The record is read again, because this run or another machine's may have changed it. */
void file_users_note(struct apply *a, bool is_in_force) {
    if (!is_managed(a) || a->history.salt[0] == '\0' || !apply_reach_sentinels(a)) return;
    CTL_WAIT(w, &a->c->link, CTL_WAIT_BRIEF_MS) {
        if (history_store_users(a->c, &a->history, a->d, is_in_force) != HISTORY_CHANGED) break;
        struct view now = {0};
        if (view_fetch(&now, &a->c->link)) history_read(&a->history, &now.record);
        view_deinit(&now);
    }
}
