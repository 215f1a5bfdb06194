/* A sorted array of users, and the parser for `user` lines (see users.h). */
#include "common/acl/users.h"
#include "common/base/mem.h"
#include "common/conf/conf_words.h"

/* Binary search: the index at which the name is, or would be inserted. */
static size_t index_of(const struct users *u, struct slice name, bool *found) {
    size_t low = 0, high = u->count;
    *found = false;
    while (low < high) {
        size_t middle = (low + high) / 2;
        int order = slice_cmp(slice_of(u->list[middle]->name), name);
        if (order == 0) *found = true;
        if (order < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

struct acl_user *users_find(const struct users *u, struct slice name) {
    bool found;
    size_t at = index_of(u, name, &found);
    return found ? u->list[at] : NULL;
}

void users_add(struct users *u, struct acl_user *user) {
    bool found;
    size_t at = index_of(u, slice_of(user->name), &found);
    if (u->count == u->cap) {
        u->cap = u->cap ? 2 * u->cap : 4;
        u->list = mem_realloc(u->list, u->cap * sizeof(struct acl_user *));
    }
    memmove(u->list + at + 1, u->list + at, (u->count - at) * sizeof(struct acl_user *));
    u->list[at] = user;
    u->count++;
}

void users_remove(struct users *u, struct acl_user *user) {
    bool found;
    size_t at = index_of(u, slice_of(user->name), &found);
    u->count--;
    memmove(u->list + at, u->list + at + 1, (u->count - at) * sizeof(struct acl_user *));
    acl_user_destroy(user);
}

void users_clear(struct users *u) {
    for (size_t i = 0; i < u->count; i++)
        acl_user_destroy(u->list[i]);
    mem_free(u->list);
    *u = (struct users){0};
}

/* --- roles --- */

struct acl_user *users_find_kind(const struct users *u, struct slice name, bool is_role) {
    struct buf key = {0};
    struct acl_user *found = users_find(u, acl_key_of(name, is_role, &key));
    buf_deinit(&key);
    return found && acl_user_is_role(found) == is_role ? found : NULL;
}

void users_inherit(const struct users *u, struct acl_user *user) {
    acl_user_disinherit(user);
    for (size_t i = 0; i < user->roles.count; i++) {
        const struct acl_user *role = users_find(u, text_slice(&user->roles.items[i]));
        if (role) acl_user_inherit(user, role);
    }
}

void users_inherit_all(struct users *u) {
    for (size_t i = 0; i < u->count; i++)
        if (u->list[i]->roles.count) users_inherit(u, u->list[i]);
}

const struct text *users_missing_role(const struct users *u, const struct acl_user *user) {
    for (size_t i = 0; i < user->roles.count; i++)
        if (users_find(u, text_slice(&user->roles.items[i])) == NULL) return &user->roles.items[i];
    return NULL;
}

bool users_check_roles(const struct users *u, struct conf_error *err) {
    for (size_t i = 0; i < u->count; i++) {
        const struct text *role = users_missing_role(u, u->list[i]);
        if (role)
            return conf_fail(err, "Error in the rule 'role=%s' of user '%s': " ACL_NO_SUCH_ROLE,
                             acl_key_name(text_slice(role)).ptr, u->list[i]->name);
    }
    return true;
}

size_t users_count_kind(const struct users *u, bool roles) {
    size_t count = 0;
    for (size_t i = 0; i < u->count; i++)
        count += acl_user_is_role(u->list[i]) == roles;
    return count;
}

size_t users_count_with_role(const struct users *u, struct slice key) {
    size_t count = 0;
    for (size_t i = 0; i < u->count; i++)
        count += texts_find(&u->list[i]->roles, key) != NULL;
    return count;
}

/* --- lines --- */

static bool is_about_rights(struct slice rule) {
    return rule.len && memchr("+-~%&(", rule.ptr[0], 6);
}

/* Whether an error message may quote the rule. A plain word may be a password that lacks its sign, or the
 * second half of one, and a selector may contain a password by mistake. */
static bool may_be_shown(struct slice rule) {
    return is_about_rights(rule) && !memchr(rule.ptr, '>', rule.len) && !memchr(rule.ptr, '<', rule.len);
}

static bool apply_rules(struct acl_user *user, const struct texts *rules, bool all_channels,
                        struct conf_error *err) {
    for (size_t i = 0; i < rules->count; i++) {
        struct slice rule = text_slice(&rules->items[i]);
        const char *error = acl_user_rule(user, rule, all_channels);
        if (error == NULL) continue;
        if (acl_user_is_role(user))
            return conf_fail(err, "Error in role declaration '%s', rule %zu: %s",
                             acl_key_name(slice_of(user->name)).ptr, i + 1, error);
        if (!may_be_shown(rule))
            return conf_fail(err, "Error in rule %zu of user '%s': %s", i + 1, user->name, error);
        return conf_fail(err, "Error in the rule '%.*s' of user '%s': %s", slice_shown(rule), rule.ptr,
                         user->name, error);
    }
    return true;
}

static bool declare(struct users *u, struct slice key, const struct slice *words, int count,
                    bool all_channels, struct conf_error *err) {
    if (users_find(u, key))
        return conf_fail(err, "Duplicate %s '%.*s' found", acl_key_kind(key), slice_shown(words[0]),
                         words[0].ptr);
    struct texts rules = {0};
    struct acl_user *user = acl_user_create(key, all_channels);
    const struct slice *open = acl_join_selectors(words + 1, count - 1, &rules);
    bool ok = open == NULL ? apply_rules(user, &rules, all_channels, err)
                           : conf_fail(err, "Unmatched parenthesis in selector definition of %s '%.*s'",
                                       acl_key_kind(key), slice_shown(words[0]), words[0].ptr);
    texts_clear(&rules);
    if (ok)
        users_add(u, user);
    else
        acl_user_destroy(user);
    return ok;
}

bool users_declare(struct users *u, const struct slice *words, int count, bool all_channels,
                   struct conf_error *err) {
    const char *error = acl_name_error(words[0], false);
    return error ? conf_fail(err, "%s", error) : declare(u, words[0], words, count, all_channels, err);
}

bool users_declare_role(struct users *u, const struct slice *words, int count, bool all_channels,
                        struct conf_error *err) {
    const char *error = acl_name_error(words[0], true);
    struct buf key = {0};
    bool ok = error ? conf_fail(err, "An invalid role name: %s", error)
                    : declare(u, acl_key_of(words[0], true, &key), words, count, all_channels, err);
    buf_deinit(&key);
    return ok;
}

/* Splits at white space only. There is no quoting, because a rule may contain quotes and backslashes. */
static int split(struct slice line, struct slice **words) {
    int count = 0, cap = 0;
    const char *at = line.ptr, *end = line.ptr + line.len;
    *words = NULL;
    for (;;) {
        while (at < end && memchr(" \t\r", *at, 3))
            at++;
        if (at == end) return count;
        const char *word = at;
        while (at < end && !memchr(" \t\r", *at, 3))
            at++;
        if (count == cap) {
            cap = cap ? 2 * cap : 16;
            *words = mem_realloc(*words, (size_t)cap * sizeof(struct slice));
        }
        (*words)[count++] = (struct slice){word, (size_t)(at - word)};
    }
}

/* Handles a rule that only another version understands. Removing an unknown category could affect any
 * command, so all are removed. */
static void apply_unknown_rule(struct acl_user *user, struct slice rule) {
    bool of_category = rule.len > 1 && rule.ptr[0] == '-' && rule.ptr[1] == '@';
    if (of_category) (void)acl_user_rule(user, SLICE("-@all"), true);
}

void users_import(struct users *u, struct slice line) {
    struct slice *words;
    struct texts rules = {0};
    bool unknown = false;
    int count = split(line, &words);
    struct buf key = {0};
    bool is_role = count && slice_eq(words[0], SLICE("role"));
    if (count > 1 && (is_role || slice_eq(words[0], SLICE("user"))) && !acl_name_error(words[1], is_role) &&
        !users_find(u, acl_key_of(words[1], is_role, &key))) {
        struct acl_user *user = acl_user_create(buf_slice(&key), true);
        unknown = acl_join_selectors(words + 2, count - 2, &rules) != NULL;
        for (size_t i = 0; i < rules.count; i++) {
            struct slice rule = text_slice(&rules.items[i]);
            if (acl_user_rule(user, rule, true) == NULL) continue;
            apply_unknown_rule(user, rule);
            unknown |= !is_about_rights(rule);
        }
        if (unknown) { /* an unknown rule may be a restriction, so deny everything */
            texts_clear(&user->roles);
            (void)acl_user_rule(user, SLICE("clearselectors"), true);
            (void)acl_user_rule(user, SLICE("-@all"), true);
        }
        users_add(u, user);
    }
    buf_deinit(&key);
    texts_clear(&rules);
    mem_free(words);
}

static bool parse_line(struct users *u, struct slice line, bool all_channels, struct conf_error *err) {
    struct slice *words;
    int count = split(line, &words);
    bool ok = true;
    if (count && slice_eq(words[0], SLICE("role")))
        ok = count > 1 ? users_declare_role(u, words + 1, count - 1, all_channels, err)
                       : conf_fail(err, "The keyword role requires a role name");
    else if (count && words[0].ptr[0] != '#')
        ok = count > 1 && slice_eq(words[0], SLICE("user"))
                 ? users_declare(u, words + 1, count - 1, all_channels, err)
                 : conf_fail(err, "A line should start with user keyword followed by the username");
    mem_free(words);
    return ok;
}

bool users_parse(struct users *u, struct slice text, const char *path, bool all_channels,
                 struct buf *errors) {
    if (text.len == 0) return true;
    size_t errors_before = errors->len;
    struct conf_error err;
    for (int number = 1; text.len; number++)
        if (!parse_line(u, conf_take_line(&text), all_channels, &err))
            buf_printf(errors, "%s:%d: %s. ", path, number, err.text);
    if (errors->len == errors_before && !users_check_roles(u, &err))
        buf_printf(errors, "%s: %s. ", path, err.text);
    return errors->len == errors_before;
}

void users_describe_kind(const struct users *u, bool roles, struct buf *out) {
    struct texts missing = {0};
    for (size_t i = 0; i < u->count; i++) {
        const struct acl_user *user = u->list[i];
        for (size_t k = 0; roles && k < user->roles.count; k++) {
            struct slice key = text_slice(&user->roles.items[k]);
            if (users_find(u, key) || texts_find(&missing, key)) continue;
            texts_add(&missing, key, 0);
            buf_printf(out, "role%s resetchannels -@all\n", key.ptr);
        }
        if (acl_user_is_role(user) != roles) continue;
        acl_user_describe(user, out);
        buf_append_char(out, '\n');
    }
    texts_clear(&missing);
}

void users_describe(const struct users *u, struct buf *out) {
    users_describe_kind(u, true, out);
    users_describe_kind(u, false, out);
}
