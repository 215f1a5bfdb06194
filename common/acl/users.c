/* A sorted array of users, and the parser for `user` lines (see users.h). */
#include "common/acl/users.h"
#include "common/base/mem.h"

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
        if (!may_be_shown(rule))
            return conf_fail(err, "Error in rule %zu of user '%s': %s", i + 1, user->name, error);
        return conf_fail(err, "Error in the rule '%.*s' of user '%s': %s", slice_shown(rule), rule.ptr,
                         user->name, error);
    }
    return true;
}

bool users_declare(struct users *u, const struct slice *words, int count, bool all_channels,
                   struct conf_error *err) {
    if (!acl_name_ok(words[0])) return conf_fail(err, "Usernames can't contain spaces or null characters");
    if (users_find(u, words[0]))
        return conf_fail(err, "Duplicate user '%.*s' found", slice_shown(words[0]), words[0].ptr);
    struct texts rules = {0};
    struct acl_user *user = acl_user_create(words[0], all_channels);
    const struct slice *open = acl_join_selectors(words + 1, count - 1, &rules);
    bool ok = open == NULL
                  ? apply_rules(user, &rules, all_channels, err)
                  : conf_fail(err, "Unmatched parenthesis in selector definition of user '%s'", user->name);
    texts_clear(&rules);
    if (ok)
        users_add(u, user);
    else
        acl_user_destroy(user);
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
    if (count > 1 && slice_eq(words[0], SLICE("user")) && acl_name_ok(words[1]) && !users_find(u, words[1])) {
        struct acl_user *user = acl_user_create(words[1], true);
        unknown = acl_join_selectors(words + 2, count - 2, &rules) != NULL;
        for (size_t i = 0; i < rules.count; i++) {
            struct slice rule = text_slice(&rules.items[i]);
            if (acl_user_rule(user, rule, true) == NULL) continue;
            apply_unknown_rule(user, rule);
            unknown |= !is_about_rights(rule);
        }
        if (unknown) { /* an unknown rule may be a restriction, so deny everything */
            (void)acl_user_rule(user, SLICE("clearselectors"), true);
            (void)acl_user_rule(user, SLICE("-@all"), true);
        }
        users_add(u, user);
    }
    texts_clear(&rules);
    mem_free(words);
}

static bool parse_line(struct users *u, struct slice line, bool all_channels, struct conf_error *err) {
    struct slice *words;
    int count = split(line, &words);
    bool ok = true;
    if (count && words[0].ptr[0] != '#')
        ok = count > 1 && slice_eq(words[0], SLICE("user"))
                 ? users_declare(u, words + 1, count - 1, all_channels, err)
                 : conf_fail(err, "A line should start with user keyword followed by the username");
    mem_free(words);
    return ok;
}

bool users_parse(struct users *u, struct slice text, const char *path, bool all_channels,
                 struct buf *errors) {
    if (text.len == 0) return true;
    const char *at = text.ptr, *end = text.ptr + text.len;
    size_t errors_before = errors->len;
    for (int number = 1; at < end; number++) {
        const char *stop = memchr(at, '\n', (size_t)(end - at));
        if (stop == NULL) stop = end;
        struct conf_error err;
        if (!parse_line(u, (struct slice){at, (size_t)(stop - at)}, all_channels, &err))
            buf_printf(errors, "%s:%d: %s. ", path, number, err.text);
        at = stop + (stop < end);
    }
    return errors->len == errors_before;
}

void users_describe(const struct users *u, struct buf *out) {
    for (size_t i = 0; i < u->count; i++) {
        acl_user_describe(u->list[i], out);
        buf_append_char(out, '\n');
    }
}
