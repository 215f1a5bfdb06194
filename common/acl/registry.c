/* Loads users from options, `user` lines and the ACL file, and saves them (see registry.h). A new set of
 * users is parsed completely before it replaces the current one, so an error changes nothing. */
#include "common/acl/registry.h"
#include "commands/command_ids.h"
#include "common/acl/rights.h"
#include "common/base/mem.h"
#include "common/conf/conf_changes.h"
#include <stdlib.h>

#define DEFAULT SLICE("default")

/* --- options --- */

static bool take_line(struct acl_registry *r, struct slice keyword, const struct slice *words, int count) {
    texts_add(&r->lines, keyword, r->line_count);
    for (int i = 0; i < count; i++)
        texts_add(&r->lines, words[i], r->line_count);
    r->line_count++;
    return true;
}

static bool take_user(void *owner, const struct slice *words, int count, struct conf_error *err) {
    return take_line(owner, SLICE("user"), words, count);
}

static bool take_role(void *owner, const struct slice *words, int count, struct conf_error *err) {
    return take_line(owner, SLICE("role"), words, count);
}

/* Parses the lines of both kinds. This waits until the whole configuration is read, because it needs
 * acl-pubsub-default. */
static bool settle_lines(void *owner, struct conf_error *err) {
    struct acl_registry *r = owner;
    if (r->lines.count == 0) return true;
    bool ok = r->conf.file == NULL ||
              conf_fail(err, "Users are defined both by 'user' lines and by 'aclfile': only one of them can "
                             "be right. Move the users and roles into the ACL file, or remove 'aclfile'");
    struct slice *words = mem_alloc((r->lines.count + 1) * sizeof(*words));
    users_clear(&r->declared);
    for (size_t i = 0; i < r->lines.count && ok;) {
        int count = 0;
        unsigned line = r->lines.items[i].tag;
        for (; i < r->lines.count && r->lines.items[i].tag == line; i++)
            words[count++] = text_slice(&r->lines.items[i]);
        ok = (slice_is(words[0], "role") ? users_declare_role : users_declare)(
            &r->declared, words + 1, count - 1, r->conf.all_channels, err);
    }
    mem_free(words);
    texts_clear(&r->lines);
    return ok && users_check_roles(&r->declared, err);
}

static struct acl_user *create_default(const struct acl_registry *r);

/* For CONFIG REWRITE. If the only user is the default user as `requirepass` defines it, no line is written:
 * it would override a later change of `requirepass`. */
static bool rewrite_lines(void *owner, struct buf *out) {
    const struct acl_registry *r = owner;
    if (r->conf.file) return true;
    struct acl_user *plain = create_default(r);
    struct buf line = {0};
    acl_user_describe(plain, &line);
    buf_append_char(&line, '\n');
    users_describe_kind(&r->users, false, out);
    if (slice_eq(buf_slice(out), buf_slice(&line))) buf_clear(out);
    buf_deinit(&line);
    acl_user_destroy(plain);
    return true;
}

static bool rewrite_roles(void *owner, struct buf *out) {
    const struct acl_registry *r = owner;
    if (r->conf.file == NULL) users_describe_kind(&r->users, true, out);
    return true;
}

#define FIELD struct acl_registry
static const struct conf_choice channel_defaults[] = {{"allchannels", 1}, {"resetchannels", 0}, {NULL, 0}};
static const struct conf_option options[] = {
    CONF_OPT_STRING("aclfile", FIELD, conf.file, NULL, .flags = CONF_IMMUTABLE),
    CONF_OPT_ENUM("acl-pubsub-default", FIELD, conf.all_channels, channel_defaults, "resetchannels"),
    CONF_OPT_INT64("acllog-max-len", FIELD, conf.log_max, 0, INT64_MAX, "128"),
    CONF_OPT_LINE("role", 1, 0, take_role, .flags = CONF_SENSITIVE, .settled = settle_lines,
                  .line_rewrite = rewrite_roles),
    CONF_OPT_LINE("user", 1, 0, take_user, .flags = CONF_SENSITIVE, .settled = settle_lines,
                  .line_rewrite = rewrite_lines),
};

/* --- setup and loading --- */

void acl_registry_register(struct acl_registry *r, struct conf *conf) {
    r->options = conf;
    acl_log_init(&r->denials);
    conf_register(conf, options, CONF_COUNT(options), r, r);
}

/* The default user when no line defines it: it has all permissions and the password of `requirepass`. */
static struct acl_user *create_default(const struct acl_registry *r) {
    struct acl_user *user = acl_user_create(DEFAULT, true);
    static const char *const rules[] = {"on", "allkeys", "allcommands"};
    for (size_t i = 0; i < sizeof(rules) / sizeof(rules[0]); i++)
        (void)acl_user_rule(user, slice_of(rules[i]), true);
    struct buf password = {0};
    conf_print(r->options, "requirepass", &password);
    acl_user_set_password(user, buf_slice(&password));
    buf_deinit(&password);
    return user;
}

static struct acl_user *add_copy(struct acl_registry *r, const struct acl_user *user) {
    struct acl_user *copy = acl_user_create(slice_of(user->name), false);
    acl_user_copy(copy, user);
    users_add(&r->users, copy);
    return copy;
}

/* Whether each login that `old` has accepted would also succeed now. */
static bool keeps_logins(const struct acl_user *old, const struct acl_user *now) {
    if (now == NULL || (old->on && !now->on)) return false;
    if (now->any_password) return true;
    for (size_t i = 0; i < old->passwords.count; i++)
        if (texts_find(&now->passwords, text_slice(&old->passwords.items[i])) == NULL) return false;
    return !old->any_password;
}

/* A monitor and a replica get data without sending another command, so no later check would stop them. */
static bool keeps_streams(const struct acl_user *old, const struct acl_user *now) {
    static const enum command_id streams[] = {CMD_MONITOR, CMD_SYNC, CMD_PSYNC};
    for (size_t i = 0; i < sizeof(streams) / sizeof(*streams); i++) {
        const struct command_spec *spec = command_by_id(streams[i]);
        struct slice argv[] = {slice_of(spec->name), SLICE("?"), SLICE("-1")};
        int argc = abs(spec->arity);
        if (!rights_check(old, spec, argv, argc, 0).denied && rights_check(now, spec, argv, argc, 0).denied)
            return false;
    }
    return true;
}

/* Replaces the current users by `users`, which is emptied. Sessions get their user's new rights, or are
 * disconnected if their login or their stream may have been revoked. */
static void replace(struct acl_registry *r, struct users *users, void *by) {
    if (users_find(users, DEFAULT) == NULL) users_add(users, create_default(r));
    users_inherit_all(users);
    for (size_t i = r->users.count; i-- > 0;) {
        struct acl_user *old = r->users.list[i], *now = users_find(users, slice_of(old->name));
        struct buf before = {0}, after = {0};
        acl_user_describe(old, &before);
        if (now) acl_user_describe(now, &after);
        bool same = slice_eq(buf_slice(&before), buf_slice(&after));
        if (!keeps_logins(old, now) || !keeps_streams(old, now)) r->parts.ops->ended(r->parts.owner, old, by);
        if (now == NULL) {
            users_remove(&r->users, old);
        } else if (!same || old->roles.count) {
            acl_user_copy(old, now);
            r->parts.ops->changed(r->parts.owner, old, by);
        }
        buf_deinit(&before);
        buf_deinit(&after);
    }
    for (size_t i = users->count; i-- > 0;)
        if (users_find(&r->users, slice_of(users->list[i]->name)) == NULL) add_copy(r, users->list[i]);
    users_clear(users);
    users_clear(&r->unsaved);
    r->first = users_find(&r->users, DEFAULT);
}

static void path_of(const struct acl_registry *r, struct buf *out) {
    const char *dir = r->parts.dir ? *r->parts.dir : NULL;
    if (r->conf.file[0] != '/' && dir) buf_printf(out, "%s/", dir);
    buf_append_str(out, r->conf.file);
}

bool acl_registry_load(struct acl_registry *r, void *by, struct buf *error) {
    struct buf path = {0}, text = {0};
    struct users users = {0};
    struct conf_error err;
    bool absent;
    path_of(r, &path);
    bool ok = conf_file_read(r->parts.files, buf_cstr(&path), &text, &absent, &err);
    if (!ok)
        buf_printf(error, "Error loading ACLs, opening file '%s': %s", buf_cstr(&path), err.text);
    else
        ok = users_parse(&users, conf_file_text(&text), buf_cstr(&path), r->conf.all_channels, error);
    if (ok)
        replace(r, &users, by);
    else
        users_clear(&users);
    buf_deinit(&path);
    buf_deinit(&text);
    return ok;
}

bool acl_registry_save(const struct acl_registry *r, struct conf_error *err) {
    struct buf path = {0}, text = {0};
    path_of(r, &path);
    users_describe(&r->users, &text);
    bool ok = conf_file_replace(r->parts.files, buf_cstr(&path), buf_slice(&text), err);
    buf_deinit(&path);
    buf_deinit(&text);
    return ok;
}

static void warn_of_requirepass(const struct acl_registry *r) {
    struct buf password = {0};
    conf_print(r->options, "requirepass", &password);
    if (password.len && (r->first->any_password || !acl_user_accepts(r->first, buf_slice(&password))))
        log_warning(r->parts.log, "requirepass is ignored: the 'user default' line sets different passwords");
    buf_deinit(&password);
}

bool acl_registry_start(struct acl_registry *r, const struct acl_registry_parts *parts) {
    r->parts = *parts;
    if (r->conf.file) {
        struct buf error = {0};
        bool ok = acl_registry_load(r, NULL, &error);
        if (!ok) log_warning(parts->log, "Aborting Torc startup because of ACL errors: %s", buf_cstr(&error));
        buf_deinit(&error);
        return ok;
    }
    bool declared = users_find(&r->declared, DEFAULT) != NULL;
    replace(r, &r->declared, NULL);
    if (declared) warn_of_requirepass(r);
    return true;
}

void acl_registry_deinit(struct acl_registry *r) {
    users_clear(&r->users);
    users_clear(&r->declared);
    users_clear(&r->unsaved);
    texts_clear(&r->lines);
    acl_log_clear(&r->denials);
}

/* --- logins and changes --- */

const struct acl_user *acl_registry_login(const struct acl_registry *r, struct slice name,
                                          struct slice password) {
    const struct acl_user *user = users_find(&r->users, name);
    return user && acl_user_accepts(user, password) && user->on ? user : NULL;
}

static void refresh(struct acl_registry *r, struct acl_user *user, void *by) {
    users_inherit(&r->users, user);
    r->parts.ops->changed(r->parts.owner, user, by);
}

static void refresh_users_of(struct acl_registry *r, const struct acl_user *role, void *by) {
    for (size_t i = 0; i < r->users.count; i++)
        if (texts_find(&r->users.list[i]->roles, slice_of(role->name))) refresh(r, r->users.list[i], by);
}

void acl_registry_put(struct acl_registry *r, const struct acl_user *now, void *by) {
    struct acl_user *known = users_find(&r->users, slice_of(now->name));
    if (known) {
        acl_user_copy(known, now);
        refresh(r, known, by);
    } else {
        users_inherit(&r->users, add_copy(r, now));
    }
    if (acl_user_is_role(now)) refresh_users_of(r, now, by);
}

void acl_registry_remove(struct acl_registry *r, struct acl_user *user, void *by) {
    if (acl_user_is_role(user)) {
        (void)acl_user_rule(user, SLICE("reset"), false);
        refresh_users_of(r, user, by);
    }
    r->parts.ops->ended(r->parts.owner, user, by);
    users_remove(&r->users, user);
}

bool acl_registry_has_unsaved(const struct acl_registry *r) {
    return r->conf.file || r->times_saved == conf_times_saved(r->options, "user");
}

/* A user that was created and deleted again leaves no mark, or temporary users would fill the memory. */
void acl_registry_mark_unsaved(struct acl_registry *r, struct slice name, bool existed) {
    if (slice_eq(name, DEFAULT)) conf_save_passwords(r->options, r->parts.files);
    if (!acl_registry_has_unsaved(r)) users_clear(&r->unsaved);
    r->times_saved = conf_times_saved(r->options, "user");
    struct acl_user *mark = users_find(&r->unsaved, name);
    if (mark == NULL) {
        mark = acl_user_create(name, false);
        mark->on = existed;
        users_add(&r->unsaved, mark);
    } else if (!mark->on && users_find(&r->users, name) == NULL) {
        users_remove(&r->unsaved, mark);
    }
}

void acl_registry_require(struct acl_registry *r, struct slice password) {
    if (r->first == NULL) return;
    acl_user_set_password(r->first, password);
    acl_registry_mark_unsaved(r, DEFAULT, true);
    r->parts.ops->changed(r->parts.owner, r->first, NULL);
}

void acl_registry_note(struct acl_registry *r, const struct acl_denial *denial, int64_t now_ms) {
    r->denied[denial->reason]++;
    acl_log_add(&r->denials, denial, now_ms, r->conf.log_max);
}
