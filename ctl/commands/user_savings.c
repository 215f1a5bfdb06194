/* The change is tried on a copy of one member's users. A login that may not read them, the option or INFO
 * gets the notice that follows from the rules alone. Invalid rules are left to the server. */
#include "ctl/commands/user_savings.h"
#include "common/acl/rights.h"
#include "common/acl/users.h"
#include "common/base/mem.h"
#include "ctl/core/progress.h"
#include <stdlib.h>
#include <unistd.h>

static void read_list(const struct buf *reply, struct texts *out) {
    if (reply && resp_first_token(buf_slice(reply)).type == '*') ctl_read_strings(reply, out);
}

static bool users_matter(struct ctl_link *link) {
    struct texts pair = {0};
    read_list(ctl_command(link, "CONFIG", "GET", "string-compression", NULL), &pair);
    bool is_auto = pair.count < 2 || slice_is(text_slice(&pair.items[1]), "auto");
    texts_clear(&pair);
    return is_auto;
}

static void read_users(struct ctl_link *link, struct users *users) {
    struct texts lines = {0};
    read_list(ctl_command(link, "ACL", "LIST", NULL), &lines);
    for (size_t i = 0; i < lines.count; i++)
        users_import(users, text_slice(&lines.items[i]));
    texts_clear(&lines);
}

/* Adds the key patterns of each restricted user, unless the list has them. */
static void add_restrictions(struct users *users, struct texts *list) {
    struct buf text = {0};
    users_inherit_all(users);
    for (size_t i = 0; i < users->count; i++) {
        const struct acl_user *user = users->list[i];
        if (acl_user_is_role(user) || !rights_restrict_keys(user)) continue;
        buf_clear(&text);
        rights_describe_keys(user, &text);
        if (!texts_find(list, buf_slice(&text))) texts_add(list, buf_slice(&text), 0);
    }
    buf_deinit(&text);
}

static bool apply_rules(struct acl_user *user, int count, char **args) {
    struct slice *words = mem_alloc(((size_t)count + 1) * sizeof(*words));
    struct texts rules = {0};
    for (int i = 0; i < count; i++)
        words[i] = slice_of(args[i]);
    bool ok = acl_join_selectors(words, count, &rules) == NULL;
    for (size_t i = 0; ok && i < rules.count; i++)
        ok = acl_user_rule(user, text_slice(&rules.items[i]), false) == NULL;
    texts_clear(&rules);
    mem_free(words);
    return ok;
}

static bool adds_restriction(struct ctl_link *link, bool is_role, int count, char **args) {
    struct users users = {0};
    struct texts restrictions = {0};
    struct buf room = {0};
    read_users(link, &users);
    add_restrictions(&users, &restrictions);
    size_t before = restrictions.count;

    struct slice key = acl_key_of(slice_of(args[0]), is_role, &room);
    if (users_find(&users, key) == NULL) users_add(&users, acl_user_create(key, false));
    if (apply_rules(users_find(&users, key), count - 1, args + 1)) add_restrictions(&users, &restrictions);
    bool adds = restrictions.count > before;
    buf_deinit(&room);
    texts_clear(&restrictions);
    users_clear(&users);
    return adds;
}

static uint64_t saved_bytes(const struct member_links *m) {
    uint64_t bytes = 0;
    for (struct member_link *one = m->all; one < m->all + m->count; one++) {
        char digits[32];
        if (!one->answers || !one->is_primary) continue;
        const struct buf *info = ctl_command(&one->link, "INFO", "memory", NULL);
        if (info)
            bytes += strtoull(ctl_info_field(buf_slice(info), "compression_saved", digits, sizeof(digits)),
                              NULL, 10);
    }
    return bytes;
}

bool user_savings_confirm(const struct member_links *m, bool is_role, int count, char **args) {
    struct member_link *one = m->all;
    while (one < m->all + m->count && !one->answers)
        one++;
    if (one == m->all + m->count || !adds_restriction(&one->link, is_role, count, args) ||
        !users_matter(&one->link))
        return true;
    ctl_say(m->ctl,
            "Notice: a string is compressed only if all users with key patterns may read it. If the users "
            "trust each other, run 'torc-ctl config set string-compression yes'.\n");
    char amount[PROGRESS_TEXT_MAX];
    uint64_t bytes = saved_bytes(m);
    if (bytes == 0) return true;
    ctl_say(m->ctl, "Strings outside the patterns will be decompressed, so the data can grow by up to %s.\n",
            progress_amount(PROGRESS_BYTES, bytes, amount));
    return !isatty(STDIN_FILENO) || !isatty(STDOUT_FILENO) || ctl_confirm(m->ctl);
}
