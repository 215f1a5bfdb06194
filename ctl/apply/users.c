/* Each change is shared, so it reaches all servers at once and overrides outdated configurations. During
 * restarts the servers would disagree, and the proxies would reject both the old and the new password. */
#include "ctl/apply/users.h"
#include "common/base/split.h"
#include "common/conf/conf_words.h"
#include "common/io/io_private_file.h"
#include "ctl/deployment/acl_file.h"
#include <errno.h>

#define DEFAULT SLICE("default")

struct comparison {
    struct file_users wanted;
    struct texts set, deleted, doubtful; /* names of users */
};

static bool is_local(const struct apply *a, const struct layout_process *p) {
    return !p->is_by_hand && p->state != LAYOUT_LEAVES && p->machine == a->machine.index &&
           !a->options.no_local;
}

static void read_files(struct apply *a, enum process_kind kind, uint16_t port, struct file_users *out) {
    struct local_process local;
    machine_process(&a->machine, kind, port, &local);
    file_users_read(out, &a->machine, &local);
}

static bool fetch_users(struct apply *a, const struct layout_process *p, struct users *out) {
    struct texts lines = {0};
    if (p->state == LAYOUT_LEAVES || !observed_of(a, p)->answers) return false;
    const struct buf *reply = apply_reach(a, p) ? ctl_command(&a->link, "ACL", "LIST", NULL) : NULL;
    process_require_link(a, p);
    if (!ctl_is_ok(&a->link, reply)) {
        if (reply)
            plan_note(&a->obstacles, "A %s does not list its users: %s.", process_kind_name(p->kind),
                      a->link.why);
        return false;
    }
    ctl_read_strings(reply, &lines);
    for (size_t i = 0; i < lines.count; i++)
        users_import(out, text_slice(&lines.items[i]));
    texts_clear(&lines);
    return true;
}

static bool has_user(const struct users *users, const struct acl_user *wanted) {
    struct buf one = {0}, other = {0};
    const struct acl_user *found = users_find(users, slice_of(wanted->name));
    if (found) acl_user_describe(found, &one);
    acl_user_describe(wanted, &other);
    bool is_same = found && slice_eq(buf_slice(&one), buf_slice(&other));
    buf_deinit(&one);
    buf_deinit(&other);
    return is_same;
}

static bool are_same(const struct users *one, const struct users *other) {
    for (size_t i = 0; i < one->count; i++)
        if (!has_user(other, one->list[i])) return false;
    return one->count == other->count;
}

static void plan_user(struct apply *a, const struct acl_user *user) {
    struct buf line = {0};
    struct slice key = slice_of(user->name);
    bool is_late = slice_eq(key, DEFAULT) && !a->passwords_match;
    struct step *step = plan_add(a, is_late ? STAGE_OLD_PASSWORDS : STAGE_SHARED_OPTIONS, step_run_command,
                                 "On all servers, give the %s %s the file's %srights.", acl_key_kind(key),
                                 acl_key_name(key).ptr, acl_key_is_role(key) ? "" : "passwords and ");
    words_add(&step->words, acl_key_kind(key), "set", acl_key_name(key).ptr, "reset", NULL);
    acl_user_describe(user, &line);
    for (struct slice rules = slice_of(acl_key_in_line(buf_cstr(&line)).ptr + key.len + 1); rules.len;)
        texts_add(&step->words, slice_take_until(&rules, ' '), 0);
    buf_deinit(&line);
}

/* A role can go only after its users have lost it, and `default` may change late. */
static void plan_deletions(struct apply *a, const struct texts *keys, bool roles) {
    for (size_t i = 0; i < keys->count; i++) {
        struct slice key = text_slice(&keys->items[i]);
        if (acl_key_is_role(key) != roles) continue;
        struct step *step =
            plan_add(a, roles && !a->passwords_match ? STAGE_OLD_PASSWORDS : STAGE_SHARED_OPTIONS,
                     step_run_command, "On all servers, delete the %s %s, which the file no longer has.",
                     acl_key_kind(key), acl_key_name(key).ptr);
        words_add(&step->words, acl_key_kind(key), "delete", acl_key_name(key).ptr, NULL);
    }
}

/* Whether the server's folder proves that a restart would drop a user without a line. */
static bool is_unshared(struct apply *a, const struct layout_process *p, const char *name) {
    struct local_process local;
    struct buf text = {0}, entry = {0};
    if (!is_local(a, p)) return false;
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

static void compare_server(struct apply *a, const struct layout_process *p, struct comparison *found) {
    const struct users *wanted = &found->wanted.users;
    struct users actual = {0};
    if (!fetch_users(a, p, &actual)) return;
    for (size_t i = 0; i < wanted->count; i++) {
        struct slice name = slice_of(wanted->list[i]->name);
        bool is_named = texts_find(&a->users, name) || applied_files_has_user(&a->applied, name);
        if (!is_named || texts_find(&found->set, name) || has_user(&actual, wanted->list[i])) continue;
        plan_user(a, wanted->list[i]);
        texts_add(&found->set, name, 0);
    }
    for (size_t i = 0; i < actual.count; i++) {
        const char *name = actual.list[i]->name;
        if (users_find(wanted, slice_of(name))) continue;
        if (applied_files_has_user(&a->applied, slice_of(name)))
            plan_note(&found->deleted, "%s", name);
        else if (acl_user_is_role(actual.list[i]))
            continue;
        else if (applied_files_lacks_users(&a->applied) && is_unshared(a, p, name))
            plan_note(a->has_new_file ? &found->deleted : &found->doubtful, "%s", name);
        else if (applied_files_lacks_users(&a->applied) && a->has_new_file)
            plan_note(&found->doubtful, "%s", name);
    }
    users_clear(&actual);
}

/* Sentinels share no users, so only the machine that has an ACL file compares it. */
static void compare_sentinel(struct apply *a, const struct layout_process *p) {
    struct file_users wanted;
    struct users actual = {0};
    read_files(a, p->kind, p->port, &wanted);
    if (wanted.error.len)
        plan_note(&a->obstacles, "%sMend that ACL file.", buf_cstr(&wanted.error));
    else if (wanted.path.len && fetch_users(a, p, &actual) && !are_same(&wanted.users, &actual))
        plan_await_up(
            a,
            "The sentinel %s has other users than %s. To load that file, run 'torc-ctl down', and then "
            "'torc-ctl up'.",
            ADDRESS_OF(p).text, buf_cstr(&wanted.path));
    users_clear(&actual);
    file_users_deinit(&wanted);
}

/* With a relative path, each server has its own copy. Returns false if the users are unknown. */
static bool read_wanted(struct apply *a, struct file_users *out) {
    const struct layout_process *first = NULL;
    size_t obstacles = a->obstacles.count;
    LAYOUT_FOR(p, &a->layout) {
        struct file_users other = {0}, *its = first ? &other : out;
        if (p->kind != PROCESS_SERVER || !is_local(a, p)) continue;
        read_files(a, p->kind, p->port, its);
        if (its->error.len)
            plan_note(&a->obstacles, "%sMend that ACL file.", buf_cstr(&its->error));
        else if (first && out->error.len == 0 && !are_same(&out->users, &its->users))
            plan_note(&a->obstacles,
                      "The files in the folders of %s and %s have different users. Make them equal.",
                      ADDRESS_OF(first).text, ADDRESS_OF(p).text);
        if (first == NULL) first = p;
        file_users_deinit(&other);
    }
    if (first) return a->obstacles.count == obstacles;
    read_files(a, PROCESS_SERVER, 0, out);
    if (out->error.len == 0 && !out->lacks_include) return true;
    plan_note(
        texts_find(&a->fixed_names, SLICE("aclfile")) ? &a->obstacles : &a->notices,
        "The servers' users are not compared, because this machine cannot read their 'aclfile' or 'include'. "
        "Run 'torc-ctl apply' on a machine that can.");
    return false;
}

static bool is_managed(const struct apply *a) {
    return a->knows_users && (a->applied.users.count || a->users.count);
}

void file_users_compare(struct apply *a) {
    struct comparison found = {0};
    a->knows_users = read_wanted(a, &found.wanted);
    for (size_t i = 0; i < found.wanted.users.count; i++) {
        struct slice name = slice_of(found.wanted.users.list[i]->name);
        if (found.wanted.names_default || !slice_eq(name, DEFAULT)) texts_add(&a->users, name, 0);
    }
    LAYOUT_FOR(p, &a->layout) {
        if (p->kind == PROCESS_SERVER && is_managed(a)) compare_server(a, p, &found);
        /* Otherwise, other steps come first. */
        if (p->kind == PROCESS_SENTINEL && is_local(a, p) && a->passwords_match && a->fixed_names.count == 0)
            compare_sentinel(a, p);
    }
    plan_deletions(a, &found.deleted, false);
    plan_deletions(a, &found.deleted, true);
    if ((found.set.count || found.deleted.count) && a->d->machine_count > 1 &&
        (found.wanted.path.len || deployment_option(a->d, PROCESS_SERVER, "include")))
        plan_note(&a->notices, "The users come from this machine's 'aclfile' or 'include'. An outdated copy "
                               "would bring back revoked passwords, so make sure that it is the latest.");
    for (size_t i = 0; i < found.doubtful.count; i++) {
        const char *name = found.doubtful.items[i].bytes;
        if (!texts_find(&found.deleted, slice_of(name)))
            plan_note(&a->notices,
                      "The user %s stays, because it is unknown whether an earlier file had it. Only if you "
                      "have deleted its line, run 'torc-ctl user delete %s'.",
                      name, name);
    }
    file_users_deinit(&found.wanted);
    texts_clear(&found.set);
    texts_clear(&found.deleted);
    texts_clear(&found.doubtful);
}

/* The record is read again, because this run or another machine's may have changed it. */
void file_users_note(struct apply *a, bool is_in_force) {
    if (!is_managed(a) || a->applied.salt[0] == '\0' || !apply_reach_sentinels(a)) return;
    CTL_WAIT(w, &a->c->link, CTL_WAIT_BRIEF_MS) {
        if (applied_files_store_users(a->c, &a->applied, &a->users, is_in_force) != STORE_CHANGED) break;
        struct view now = {0};
        if (view_fetch(&now, &a->c->link)) applied_files_read(&a->applied, &now.record);
        view_deinit(&now);
    }
}
