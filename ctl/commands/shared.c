/* `torc-ctl user`, `role` and `config`: users, roles and options of the whole deployment. They talk to the
 * servers themselves, so they need the servers' credentials.
 *
 * A change goes to one member with GUARD SHARE, and the sentinels carry it to the others. It is done
 * when each has it (member_links.h). Options that hold a
 * clear-text login are never shared, so they are set on each member and written to its own file. */
#include "common/acl/roles.h"
#include "common/base/json.h"
#include "ctl/commands/commands.h"
#include "ctl/commands/member_links.h"
#include "ctl/commands/user_savings.h"
#include "ctl/core/size_text.h"
#include <stdio.h>

/* --- changes --- */

static void begin_change(struct texts *words, const char *command, const char *subcommand) {
    const char *const head[] = {"GUARD", "SHARE", command, subcommand};
    for (size_t i = 0; i < 4; i++)
        texts_add(words, slice_of(head[i]), 0);
}

static bool is_shared(const struct member_link *member, const struct buf *reply) {
    if (!ctl_is_error(reply, ERROR_UNKNOWN)) return member_is_result(member, reply);
    ctl_fail(member->address.text,
             "it runs Redis or an older release, which shares nothing; make the change on each server");
    return false;
}

/* `words` begin with GUARD SHARE, which is left out. */
static int set_login_on_each(const struct member_links *m, const struct texts *words) {
    int code = 0;
    for (struct member_link *one = m->all; one < m->all + m->count; one++) {
        if (!member_is_result(one, one->answers ? ctl_command_texts(&one->link, words, 2) : NULL))
            code = 1;
        else if (!member_is_result(one, ctl_command(&one->link, "CONFIG", "REWRITE", NULL)))
            code = ctl_fail(one->address.text,
                            "it uses the new value until it stops; put the value into its configuration");
    }
    return code ? code
                : ctl_done(m->ctl, "Each member has written this to its own file. A future member needs it "
                                   "in its configuration.");
}

/* Deleting a user that does not exist is no error, so that the command can be repeated. */
static void note_missing_users(const struct ctl *c, const struct buf *reply, const struct texts *keys) {
    int64_t named = (int64_t)keys->count;
    struct resp_token deleted = resp_first_token(buf_slice(reply));
    if (deleted.type == ':' && deleted.count < named)
        ctl_say(c, "Notice: %lld of these %ss did not exist; 'torc-ctl user list' has the names.\n",
                (long long)(named - deleted.count), acl_key_kind(text_slice(keys->items)));
}

/* Takes the names in `what`. */
static int change(const struct member_links *m, const char *subcommand, int count, char **args,
                  struct shared_change *what) {
    struct texts words = {0};
    struct member_link *origin = member_links_any(m);
    begin_change(&words, what->is_of_users ? "ACL" : "CONFIG", subcommand);
    for (int i = 0; i < count; i++) {
        struct buf word = {0};
        size_text_translate(!what->is_of_users && i % 2 ? args[i - 1] : "", args[i], &word);
        texts_add(&words, slice_of(buf_cstr(&word)), 0);
        buf_deinit(&word);
    }
    const struct buf *reply = origin ? ctl_command_despite(&origin->link, ERROR_TRYAGAIN, &words) : NULL;
    int code = 1;
    if (ctl_is_error(reply, ERROR_LOGIN)) {
        code = set_login_on_each(m, &words);
    } else if (origin && is_shared(origin, reply)) {
        note_missing_users(m->ctl, reply, &what->names);
        code = member_links_confirm(m, origin, what);
    }
    texts_clear(&words);
    texts_clear(&what->names);
    return code;
}

/* The first `name_count` arguments are names of users or roles. */
static int change_users(const struct member_links *m, const char *subcommand, int name_count, int count,
                        char **args) {
    struct shared_change what = {.is_of_users = true};
    bool is_role = strstr(subcommand, "ROLE");
    struct buf key = {0};
    for (int i = 0; i < name_count; i++) {
        if (strncmp(args[i], "--", 2) != 0) continue;
        ctl_fail(args[i], is_role ? "options must stand before 'role'; nothing was changed"
                                  : "options must stand before 'user'; nothing was changed");
        return CTL_USAGE;
    }
    if (strstr(subcommand, "SET") && !user_savings_confirm(m, is_role, count, args))
        return ctl_declined(m->ctl);
    for (int i = 0; i < name_count; i++)
        texts_add(&what.names, acl_key_of(slice_of(args[i]), is_role, &key), 0);
    buf_deinit(&key);
    return change(m, subcommand, count, args, &what);
}

static bool is_login_option(struct slice name) {
    return slice_is(name, "masterauth") || slice_is(name, "masteruser") || slice_is(name, "primaryauth") ||
           slice_is(name, "primaryuser") || slice_is(name, "sentinel-password") ||
           slice_is(name, "sentinel-user") || slice_is(name, "masterauth-file") ||
           slice_is(name, "primaryauth-file") || slice_is(name, "sentinel-password-file");
}

static int set_options(const struct member_links *m, int count, char **pairs) {
    struct shared_change what = {0};
    for (int i = 0; i < count; i += 2) {
        if (slice_is(slice_of(pairs[i]), "requirepass"))
            return ctl_fail(pairs[i],
                            m->ctl->deployment
                                ? "put the password into a file, name that as password-file in the "
                                  "deployment file, and run 'torc-ctl apply'"
                                : "run \"torc-ctl user set default '>PASSWORD'\", which shares only a hash");
        if (is_login_option(slice_of(pairs[i])) != is_login_option(slice_of(pairs[0])))
            return ctl_fail(pairs[i], "set logins and other options in separate commands");
    }
    for (int i = 0; i < count; i += 2) {
        texts_add(&what.names, slice_of(pairs[i]), 0);
        what.starts_aof |=
            slice_is(slice_of(pairs[i]), "appendonly") && slice_is(slice_of(pairs[i + 1]), "yes");
    }
    return change(m, "SET", count, pairs, &what);
}

/* --- queries --- */

static void print_option(const struct ctl *c, const char *at, const char *name, const char *value) {
    struct json j = {0};
    if (!c->json) {
        printf("%s %s %s\n", at, name, value);
        return;
    }
    json_open(&j, NULL, '{');
    json_string(&j, "event", "option");
    json_string(&j, "server", at);
    json_string(&j, "name", name);
    json_string(&j, "value", value);
    json_close(&j, '}');
    json_print(&j);
}

static int get_option(const struct member_links *m, const char *pattern) {
    int code = 0;
    for (struct member_link *one = m->all; one < m->all + m->count; one++) {
        const struct buf *reply =
            one->answers ? ctl_command(&one->link, "CONFIG", "GET", pattern, NULL) : NULL;
        struct texts pairs = {0};
        if (member_is_result(one, reply)) {
            ctl_read_strings(reply, &pairs);
            if (pairs.count == 0) ctl_fail(one->address.text, "it has no such option");
        }
        for (size_t k = 0; k + 1 < pairs.count; k += 2)
            print_option(m->ctl, one->address.text, pairs.items[k].bytes, pairs.items[k + 1].bytes);
        code |= pairs.count == 0;
        texts_clear(&pairs);
    }
    return code;
}

/* Appends the lines of ACL LIST, which are sorted by name. */
static bool fetch_users(struct member_link *member, struct texts *lines) {
    const struct buf *reply = member->answers ? ctl_command(&member->link, "ACL", "LIST", NULL) : NULL;
    if (!member_is_result(member, reply)) return false;
    ctl_read_strings(reply, lines);
    return true;
}

static int list_users(const struct member_links *m) {
    struct texts lines = {0};
    struct member_link *member = member_links_any(m);
    bool ok = member && fetch_users(member, &lines);
    for (size_t i = 0; i < lines.count; i++) {
        if (m->ctl->json)
            ctl_print_event("user", lines.items[i].bytes);
        else
            puts(lines.items[i].bytes);
    }
    texts_clear(&lines);
    return !ok;
}

/* --- user sync --- */

enum { USER_SET, USER_DELETE };

/* Adds to `plan` what makes the users `actual` equal to `wanted`: a line to set, or a name to delete. */
static void plan_changes(const struct texts *wanted, const struct texts *actual, struct texts *plan) {
    for (size_t w = 0, a = 0; w < wanted->count || a < actual->count;) {
        int order = w == wanted->count   ? 1
                    : a == actual->count ? -1
                                         : slice_cmp(acl_key_in_line(wanted->items[w].bytes),
                                                     acl_key_in_line(actual->items[a].bytes));
        struct slice step =
            order > 0 ? acl_key_in_line(actual->items[a].bytes) : text_slice(&wanted->items[w]);
        bool same = order == 0 && slice_eq(step, text_slice(&actual->items[a]));
        if (!same && texts_find(plan, step) == NULL)
            texts_add(plan, step, order > 0 ? USER_DELETE : USER_SET);
        w += order <= 0;
        a += order >= 0;
    }
}

static bool run_step(struct member_link *member, const struct text *step) {
    struct texts words = {0};
    struct slice name = step->tag == USER_SET ? acl_key_in_line(step->bytes) : text_slice(step);
    static const char *const subcommands[][2] = {[USER_SET] = {"SETUSER", "SETROLE"},
                                                 [USER_DELETE] = {"DELUSER", "DELROLE"}};
    begin_change(&words, "ACL", subcommands[step->tag][acl_key_is_role(name)]);
    texts_add(&words, acl_key_name(name), 0);
    if (step->tag == USER_SET) texts_add(&words, SLICE("reset"), 0);
    for (const char *rule = name.ptr + name.len; *rule == ' ';) {
        size_t len = strcspn(++rule, " ");
        texts_add(&words, (struct slice){rule, len}, 0);
        rule += len;
    }
    bool ok = is_shared(member, ctl_command_despite(&member->link, ERROR_TRYAGAIN, &words));
    texts_clear(&words);
    return ok;
}

static int sync_users(const struct member_links *m, const char *address) {
    struct texts wanted = {0}, plan = {0};
    struct member_link *source = m->all;
    while (source < m->all + m->count && strcmp(source->address.text, address) != 0)
        source++;
    if (source == m->all + m->count)
        return ctl_fail(address, "it is no member; 'torc-ctl status' lists the members");
    bool ok = fetch_users(source, &wanted);
    for (size_t i = 0; ok && i < m->count; i++) {
        struct texts actual = {0};
        ok = fetch_users(&m->all[i], &actual);
        if (ok) plan_changes(&wanted, &actual, &plan);
        texts_clear(&actual);
    }
    for (size_t i = 0; ok && i < plan.count; i++) {
        const struct text *step = &plan.items[i];
        struct slice name = step->tag == USER_SET ? acl_key_in_line(step->bytes) : text_slice(step);
        ctl_say(m->ctl, "The %s '%.*s' will be %s all members.\n", acl_key_kind(name),
                slice_shown(acl_key_name(name)), acl_key_name(name).ptr,
                step->tag == USER_SET ? "copied to" : "deleted on");
    }
    ok = ok && (plan.count == 0 || ctl_confirm(m->ctl));
    for (size_t i = 0; ok && i < plan.count; i++)
        ok = run_step(source, &plan.items[i]);
    texts_clear(&wanted);
    texts_clear(&plan);
    return ok ? member_links_confirm(m, source, &(struct shared_change){.is_of_users = true}) : 1;
}

/* --- dispatch --- */

static int run_user(const struct member_links *m, int count, char **words) {
    if (strcmp(words[0], "set") == 0 && count > 1) return change_users(m, "SETUSER", 1, count - 1, words + 1);
    if (strcmp(words[0], "delete") == 0 && count > 1)
        return change_users(m, "DELUSER", count - 1, count - 1, words + 1);
    if (strcmp(words[0], "list") == 0 && count == 1) return list_users(m);
    if (strcmp(words[0], "sync") == 0 && count == 2) return sync_users(m, words[1]);
    return CTL_USAGE;
}

static int run_role(const struct member_links *m, int count, char **words) {
    if (strcmp(words[0], "set") == 0) return change_users(m, "SETROLE", 1, count - 1, words + 1);
    if (strcmp(words[0], "delete") == 0) return change_users(m, "DELROLE", count - 1, count - 1, words + 1);
    return CTL_USAGE;
}

static int run_config(const struct member_links *m, int count, char **words) {
    if (strcmp(words[0], "set") == 0 && count > 1 && count % 2 == 1)
        return set_options(m, count - 1, words + 1);
    if (strcmp(words[0], "get") == 0 && count == 2) return get_option(m, words[1]);
    return CTL_USAGE;
}

static int run_on_members(struct ctl *c, int (*run)(const struct member_links *, int, char **), int count,
                          char **words) {
    struct member_links m;
    int code = member_links_open(&m, c) ? run(&m, count, words) : 1;
    member_links_close(&m);
    return code;
}

int ctl_user(struct ctl *c, int count, char **words) {
    return run_on_members(c, run_user, count, words);
}

int ctl_role(struct ctl *c, int count, char **words) {
    return run_on_members(c, run_role, count, words);
}

int ctl_config(struct ctl *c, int count, char **words) {
    return run_on_members(c, run_config, count, words);
}
