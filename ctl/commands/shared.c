/* `torc-ctl user` and `torc-ctl config`: users and options of the whole deployment. They talk to the servers
 * themselves, so they need the servers' credentials.
 *
 * A change goes to one member with GUARD SHARE, and the sentinels carry it to the others. Options that hold a
 * clear-text login are never shared, so they are set on each member and written to its own file. */
#include "common/acl/texts.h"
#include "common/base/mem.h"
#include "common/record/record.h"
#include "ctl/commands/commands.h"
#include <stdio.h>

#define RETRIES  20 /* after TRYAGAIN, which a member answers until a sentinel has compared its copy */
#define RETRY_MS 100

struct members {
    struct ctl_link *link;
    struct texts addresses; /* "host:port"; the primaries come first */
};

static int done(void) {
    puts("Done.");
    return 0;
}

/* Returns whether the reply is a result. If not, prints why. */
static bool is_result(const struct ctl_link *link, const char *at, const struct buf *reply) {
    if (reply && reply->ptr[0] != '-') return true;
    if (reply == NULL)
        ctl_fail(at, link->why);
    else if (resp_is_error(buf_slice(reply), "NOAUTH") || resp_is_error(buf_slice(reply), "WRONGPASS"))
        ctl_fail(
            at,
            "the servers' password is missing or wrong; give --server-password, and --server-user if needed");
    else
        fprintf(stderr, "torc-ctl: %s: %.*s\n", at, (int)reply->len - 3, reply->ptr + 1);
    return false;
}

/* --- the members --- */

static void add_addresses(struct members *m, const struct record *r, bool primaries) {
    struct buf at = {0};
    for (unsigned i = 0; i < r->group_count; i++)
        for (unsigned k = 0; k < r->groups[i].member_count; k++) {
            const struct record_member *member = &r->groups[i].members[k];
            if ((member == record_primary(&r->groups[i])) != primaries) continue;
            buf_clear(&at);
            buf_printf(&at, strchr(member->host, ':') ? "[%s]:%u" : "%s:%u", member->host, member->port);
            texts_add(&m->addresses, buf_slice(&at), 0);
        }
    buf_deinit(&at);
}

static bool fetch_members(struct members *m) {
    const struct buf *reply = ctl_command(m->link, "SENTINEL", "RECORD", NULL);
    struct record r = {0};
    struct resp_token text;
    struct buf error = {0};
    if (!is_result(m->link, "the record cannot be read", reply)) return false;
    const char *at = reply->ptr;
    if (resp_token_next(&at, reply->ptr + reply->len, &text) && record_parse(&r, text.text, &error)) {
        add_addresses(m, &r, true);
        add_addresses(m, &r, false);
    }
    if (m->addresses.count == 0) ctl_fail("the sentinels know no server", "run 'torc-ctl create' first");
    record_deinit(&r);
    buf_deinit(&error);
    return m->addresses.count > 0;
}

static const char *address_of(const struct members *m, size_t i) {
    return m->addresses.items[i].bytes;
}

/* Connects to the first member that answers, and returns its address. Prints an error if none does. */
static const char *connect_to_any(const struct members *m) {
    for (size_t i = 0; i < m->addresses.count; i++)
        if (ctl_link_open(m->link, address_of(m, i)) && ctl_command(m->link, "ECHO", "", NULL))
            return address_of(m, i);
    ctl_fail("no server answers", m->link->why);
    return NULL;
}

/* --- changes --- */

static void begin_change(struct texts *words, const char *command, const char *subcommand) {
    const char *const head[] = {"GUARD", "SHARE", command, subcommand};
    for (size_t i = 0; i < 4; i++)
        texts_add(words, slice_of(head[i]), 0);
}

static const struct buf *share(struct ctl_link *link, const struct texts *words) {
    const struct buf *reply = ctl_command_texts(link, words, 0);
    for (int i = 0; i < RETRIES && reply && resp_is_error(buf_slice(reply), "TRYAGAIN"); i++) {
        ctl_sleep(link, RETRY_MS);
        reply = ctl_command_texts(link, words, 0);
    }
    return reply;
}

static bool is_shared(const struct ctl_link *link, const char *at, const struct buf *reply) {
    if (reply == NULL || !resp_is_error(buf_slice(reply), "ERR unknown")) return is_result(link, at, reply);
    ctl_fail(at, "it runs Redis or an older release, which shares nothing; make the change on each server");
    return false;
}

/* `words` begin with GUARD SHARE, which is left out. */
static int set_login_on_each(const struct members *m, const struct texts *words) {
    int code = 0;
    for (size_t i = 0; i < m->addresses.count; i++) {
        const char *at = address_of(m, i);
        if (!is_result(m->link, at, ctl_link_open(m->link, at) ? ctl_command_texts(m->link, words, 2) : NULL))
            code = 1;
        else if (!is_result(m->link, at, ctl_command(m->link, "CONFIG", "REWRITE", NULL)))
            code = ctl_fail(at, "it uses the new value until it stops; put the value into its configuration");
    }
    if (code == 0)
        puts("Each member has written this to its own file. A future member needs it in its configuration.");
    return code;
}

static int change(const struct members *m, const char *command, const char *subcommand, int count,
                  char **args) {
    struct texts words = {0};
    const char *at = connect_to_any(m);
    if (at == NULL) return 1;
    begin_change(&words, command, subcommand);
    for (int i = 0; i < count; i++)
        texts_add(&words, slice_of(args[i]), 0);
    const struct buf *reply = share(m->link, &words);
    int code = 1;
    if (reply && resp_is_error(buf_slice(reply), "LOGIN"))
        code = set_login_on_each(m, &words);
    else if (is_shared(m->link, at, reply))
        code = done();
    texts_clear(&words);
    return code;
}

static bool is_login_option(struct slice name) {
    return slice_is(name, "masterauth") || slice_is(name, "masteruser") || slice_is(name, "primaryauth") ||
           slice_is(name, "primaryuser") || slice_is(name, "sentinel-password") ||
           slice_is(name, "sentinel-user");
}

static int set_options(const struct members *m, int count, char **pairs) {
    for (int i = 0; i < count; i += 2) {
        if (slice_is(slice_of(pairs[i]), "requirepass"))
            return ctl_fail(pairs[i],
                            "run \"torc-ctl user set default '>PASSWORD'\", which shares only a hash");
        if (is_login_option(slice_of(pairs[i])) != is_login_option(slice_of(pairs[0])))
            return ctl_fail(pairs[i], "set logins and other options in separate commands");
    }
    return change(m, "CONFIG", "SET", count, pairs);
}

/* --- queries --- */

static int get_option(const struct members *m, const char *pattern) {
    int code = 0;
    for (size_t i = 0; i < m->addresses.count; i++) {
        const char *at = address_of(m, i);
        const struct buf *reply =
            ctl_link_open(m->link, at) ? ctl_command(m->link, "CONFIG", "GET", pattern, NULL) : NULL;
        struct texts pairs = {0};
        if (is_result(m->link, at, reply)) {
            ctl_read_strings(reply, &pairs);
            if (pairs.count == 0) ctl_fail(at, "it has no such option");
        }
        for (size_t k = 0; k + 1 < pairs.count; k += 2)
            printf("%s %s %s\n", at, pairs.items[k].bytes, pairs.items[k + 1].bytes);
        code |= pairs.count == 0;
        texts_clear(&pairs);
    }
    return code;
}

/* Appends the lines of ACL LIST, which are sorted by name. */
static bool fetch_users(struct ctl_link *link, const char *at, struct texts *lines) {
    const struct buf *reply = ctl_link_open(link, at) ? ctl_command(link, "ACL", "LIST", NULL) : NULL;
    if (!is_result(link, at, reply)) return false;
    ctl_read_strings(reply, lines);
    return true;
}

static int list_users(const struct members *m) {
    struct texts lines = {0};
    const char *at = connect_to_any(m);
    bool ok = at && fetch_users(m->link, at, &lines);
    for (size_t i = 0; i < lines.count; i++)
        puts(lines.items[i].bytes);
    texts_clear(&lines);
    return !ok;
}

/* --- user sync --- */

/* The second word of "user <name> <rules>". */
static struct slice name_in(const struct text *line) {
    const char *name = line->bytes + strcspn(line->bytes, " ");
    name += *name == ' ';
    return (struct slice){name, strcspn(name, " ")};
}

enum { USER_SET, USER_DELETE };

/* Adds to `plan` what makes the users `actual` equal to `wanted`: a line to set, or a name to delete. */
static void plan_changes(const struct texts *wanted, const struct texts *actual, struct texts *plan) {
    for (size_t w = 0, a = 0; w < wanted->count || a < actual->count;) {
        int order = w == wanted->count   ? 1
                    : a == actual->count ? -1
                                         : slice_cmp(name_in(&wanted->items[w]), name_in(&actual->items[a]));
        struct slice step = order > 0 ? name_in(&actual->items[a]) : text_slice(&wanted->items[w]);
        bool same = order == 0 && slice_eq(step, text_slice(&actual->items[a]));
        if (!same && texts_find(plan, step) == NULL)
            texts_add(plan, step, order > 0 ? USER_DELETE : USER_SET);
        w += order <= 0;
        a += order >= 0;
    }
}

static bool run_step(struct ctl_link *link, const char *at, const struct text *step) {
    struct texts words = {0};
    struct slice name = step->tag == USER_SET ? name_in(step) : text_slice(step);
    begin_change(&words, "ACL", step->tag == USER_SET ? "SETUSER" : "DELUSER");
    texts_add(&words, name, 0);
    if (step->tag == USER_SET) texts_add(&words, SLICE("reset"), 0);
    for (const char *rule = name.ptr + name.len; *rule == ' ';) {
        size_t len = strcspn(++rule, " ");
        texts_add(&words, (struct slice){rule, len}, 0);
        rule += len;
    }
    bool ok = is_shared(link, at, share(link, &words));
    texts_clear(&words);
    return ok;
}

static int sync_users(const struct members *m, const char *source, const struct ctl *c) {
    struct texts wanted = {0}, plan = {0};
    if (texts_find(&m->addresses, slice_of(source)) == NULL)
        return ctl_fail(source, "it is no member; 'torc-ctl status' lists the members");
    bool ok = fetch_users(m->link, source, &wanted);
    for (size_t i = 0; ok && i < m->addresses.count; i++) {
        struct texts actual = {0};
        ok = fetch_users(m->link, address_of(m, i), &actual);
        if (ok) plan_changes(&wanted, &actual, &plan);
        texts_clear(&actual);
    }
    for (size_t i = 0; ok && i < plan.count; i++) {
        const struct text *step = &plan.items[i];
        struct slice name = step->tag == USER_SET ? name_in(step) : text_slice(step);
        printf("The user '%.*s' will be %s all members.\n", slice_shown(name), name.ptr,
               step->tag == USER_SET ? "copied to" : "deleted on");
    }
    ok = ok && (plan.count == 0 || ctl_confirm(c));
    if (ok && !ctl_link_open(m->link, source)) ok = is_result(m->link, source, NULL);
    for (size_t i = 0; ok && i < plan.count; i++)
        ok = run_step(m->link, source, &plan.items[i]);
    texts_clear(&wanted);
    texts_clear(&plan);
    return ok ? done() : 1;
}

/* --- dispatch --- */

static int run_user(const struct ctl *c, const struct members *m, int count, char **words) {
    if (strcmp(words[0], "set") == 0 && count > 1) return change(m, "ACL", "SETUSER", count - 1, words + 1);
    if (strcmp(words[0], "delete") == 0 && count > 1)
        return change(m, "ACL", "DELUSER", count - 1, words + 1);
    if (strcmp(words[0], "list") == 0 && count == 1) return list_users(m);
    if (strcmp(words[0], "sync") == 0 && count == 2) return sync_users(m, words[1], c);
    return CTL_USAGE;
}

static int run_config(const struct ctl *c, const struct members *m, int count, char **words) {
    if (strcmp(words[0], "set") == 0 && count > 1 && count % 2 == 1)
        return set_options(m, count - 1, words + 1);
    if (strcmp(words[0], "get") == 0 && count == 2) return get_option(m, words[1]);
    return CTL_USAGE;
}

static int run_on_members(struct ctl *c, int (*run)(const struct ctl *, const struct members *, int, char **),
                          int count, char **words) {
    struct members m = {.link = &c->link};
    int code = 1;
    if (fetch_members(&m)) {
        c->link.login = c->server_login;
        code = run(c, &m, count, words);
    }
    texts_clear(&m.addresses);
    return code;
}

int ctl_user(struct ctl *c, int count, char **words) {
    return run_on_members(c, run_user, count, words);
}

int ctl_config(struct ctl *c, int count, char **words) {
    return run_on_members(c, run_config, count, words);
}
