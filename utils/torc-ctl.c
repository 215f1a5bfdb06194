/* torc-ctl: creates a deployment from running servers, shows its state, and changes it.
 *
 * It sends SENTINEL commands to the first sentinel that answers, which gets each change agreed with the
 * others. Only `create` contacts all sentinels. Each change is described before it is made, and those that
 * discard data or remove a server ask for confirmation. */
#include "common/base/mem.h"
#include "common/base/version.h"
#include "common/slots/slot_map.h"
#include "utils/ctl_managed.h"
#include "utils/ctl_recover.h"
#include "utils/ctl_shared.h"
#include "utils/ctl_slots.h"
#include "utils/ctl_view.h"
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define POLL_MS           100  /* interval for polling whether the sentinels are done */
#define SKIP_AFTER_MS     1000 /* a sentinel that takes longer is skipped, if another one answers */
#define GIVE_UP_MS        5000
#define TRIES_MAX         200
#define RELEASE_TRIES_MAX 30 /* enough for a failover of the former owner */

static const char usage[] =
    "Usage: torc-ctl [-s sentinel[,sentinel…]] [--user name] [-a password] [--tls …] [--json] [--yes] "
    "command\n"
    "\n"
    "  status                               show the servers, their roles, and any problems\n"
    "  check                                like status, but exit with 1 if there is a problem\n"
    "  create group=primary[,replica…] …    create a deployment from running servers; the groups split "
    "the slots\n"
    "  add group host:port                  make a server a replica of the group; its data is discarded\n"
    "  remove group [host:port]             stop managing a replica or the whole group; servers keep "
    "running\n"
    "  failover group                       promote a replica without losing writes\n"
    "  failover group --force               promote even if acknowledged writes may be lost\n"
    "  acks group number                    set how many replicas must have a write before it is "
    "acknowledged\n"
    "  slots group ranges                   set the slots that the group owns, such as 0-5460,9000\n"
    "  slots group ranges --force           the same, even if it hides keys (--yes too)\n" CTL_SHARED_USAGE
    "  recover [host:port …]                rebuild the sentinels' lost register from the servers\n"
    "  recover --new-id host:port …         make a new deployment of these clones of servers\n"
    "  export                               print the record that the sentinels agreed on\n"
    "\n"
    "A sentinel is host:port (default 127.0.0.1:26379). --yes skips confirmations. For TLS, use --tls "
    "with\n"
    "--cacert file, --cert file, --key file as in redis-cli. If the servers have a password, create\n"
    "takes --server-password and --server-user, and passes them to each sentinel; user and config\n"
    "log in to the servers with them.\n";

struct ctl {
    struct ctl_link link;
    const char *sentinels;
    struct resp_credentials server_login;
    bool json, yes;
};

static int fail(const char *what, const char *why) {
    fprintf(stderr, "torc-ctl: %s: %s\n", what, why);
    return 1;
}

/* Copies the next item of a comma-separated list to `out`. Returns false at the end. */
static bool next_of(const char **rest, char *out, size_t size) {
    size_t len = strcspn(*rest, ",");
    if (len == 0) return false;
    snprintf(out, size, "%.*s", (int)len, *rest);
    *rest += len + ((*rest)[len] == ',');
    return true;
}

static bool reply_contains(const struct buf *reply, const char *text) {
    return reply && memmem(reply->ptr, reply->len, text, strlen(text));
}

/* Connects to the first sentinel that has a majority, or else to the first that answers.
 * Sets *slow if a sentinel was skipped for lack of an answer. */
static bool connect_within(struct ctl *c, int64_t timeout_ms, bool *slow) {
    const char *rest = c->sentinels;
    char at[SLOT_MAP_HOST_MAX + 16], fallback[sizeof(at)] = "", rejected[sizeof(c->link.why)] = "";
    while (next_of(&rest, at, sizeof(at))) {
        if (ctl_link_reach(&c->link, at, timeout_ms)) {
            if (!reply_contains(ctl_command(&c->link, "INFO", "sentinel", NULL), "sentinel_majority:lost"))
                return true;
            if (fallback[0] == '\0') memcpy(fallback, at, sizeof(at));
        }
        if (c->link.login_rejected) memcpy(rejected, c->link.why, sizeof(rejected));
        *slow |= c->link.timed_out;
    }
    if (fallback[0]) return ctl_link_reach(&c->link, fallback, timeout_ms);
    if (rejected[0] == '\0') return false;
    snprintf(c->link.why, sizeof(c->link.why), "%.170s (-a, --user)", rejected);
    c->link.login_rejected = true;
    return false;
}

static bool connect_to_any(struct ctl *c) {
    bool slow = false;
    if (connect_within(c, SKIP_AFTER_MS, &slow)) return true;
    return slow && !c->link.login_rejected && connect_within(c, GIVE_UP_MS, &slow);
}

static bool confirm(const struct ctl *c) {
    char answer[8] = "";
    if (c->yes) return true;
    printf("Continue? [y/N] ");
    fflush(stdout);
    return fgets(answer, sizeof(answer), stdin) && (answer[0] == 'y' || answer[0] == 'Y');
}

/* Returns false for a missing reply or an error reply, and leaves the reason in c->link.why. */
static bool is_ok(struct ctl *c, const struct buf *reply) {
    if (reply && reply->ptr[0] != '-') return true;
    if (reply)
        snprintf(c->link.why, sizeof(c->link.why), "%.*s", (int)(reply->len < 190 ? reply->len - 3 : 190),
                 reply->ptr + 1);
    return false;
}

static int show(struct ctl *c, bool fail_on_problems) {
    struct view v;
    struct buf out = {0};
    bool ok = view_fetch(&v, &c->link) && view_check(&v, &c->link);
    if (ok && c->json)
        view_print_json(&v, &out);
    else if (ok)
        view_print(&v, &out);
    fputs(buf_cstr(&out), stdout);
    int code = !ok || (fail_on_problems && v.findings.problem_count);
    if (!ok) fail("the deployment cannot be shown", c->link.why);
    view_deinit(&v);
    buf_deinit(&out);
    return code;
}

static int export(struct ctl *c) {
    struct view v;
    bool ok = view_fetch(&v, &c->link);
    if (ok) fwrite(v.text.ptr, 1, v.text.len, stdout);
    view_deinit(&v);
    return ok ? 0 : fail("the record cannot be read", c->link.why);
}

/* --- create --- */

struct plan {
    char name[RECORD_NAME_MAX + 1];
    const char *members; /* "host:port,host:port": the primary first */
    char slots[32];      /* "" if the deployment has only one group */
};

static bool read_plan(struct plan *p, const char *word) {
    const char *equals = strchr(word, '=');
    if (equals == NULL || equals == word || (size_t)(equals - word) > RECORD_NAME_MAX || equals[1] == '\0')
        return false;
    snprintf(p->name, sizeof(p->name), "%.*s", (int)(equals - word), word);
    p->members = equals + 1;
    return true;
}

static void show_plan(const struct plan *p) {
    const char *rest = p->members;
    char at[SLOT_MAP_HOST_MAX + 16];
    printf("%s%s%s\n", p->name, p->slots[0] ? ": slots " : "", p->slots);
    for (bool first = true; next_of(&rest, at, sizeof(at)); first = false)
        printf("  %s  %s%s\n", first ? "primary" : "replica", at,
               first ? "" : "  its current data will be replaced");
}

/* Sends SENTINEL <word> <group> <host> <port> [<more>]. */
static bool send_with_address(struct ctl *c, const char *word, const char *group, const char *at,
                              const char *more) {
    char host[SLOT_MAP_HOST_MAX + 1], digits[8];
    uint16_t port;
    if (!slot_map_parse_address(slice_of(at), host, &port)) {
        snprintf(c->link.why, sizeof(c->link.why), "'%.100s' is not host:port", at);
        return false;
    }
    snprintf(digits, sizeof(digits), "%u", port);
    return is_ok(c, ctl_command(&c->link, "SENTINEL", word, group, host, digits, more, NULL));
}

static unsigned count_sentinels(const struct ctl *c) {
    const char *rest = c->sentinels;
    char at[SLOT_MAP_HOST_MAX + 16];
    unsigned count = 0;
    while (next_of(&rest, at, sizeof(at)))
        count++;
    return count;
}

static bool set_if_given(struct ctl *c, const char *group, const char *option, const char *value) {
    return value == NULL || is_ok(c, ctl_command(&c->link, "SENTINEL", "SET", group, option, value, NULL));
}

/* Sends SENTINEL MONITOR to every sentinel, because they find each other through the primary. */
static bool monitor(struct ctl *c, const struct plan *p) {
    const char *rest = c->sentinels, *members = p->members;
    char at[SLOT_MAP_HOST_MAX + 16], primary[SLOT_MAP_HOST_MAX + 16], quorum[12];
    next_of(&members, primary, sizeof(primary));
    snprintf(quorum, sizeof(quorum), "%u", count_sentinels(c) / 2 + 1);
    while (next_of(&rest, at, sizeof(at))) {
        if (!ctl_link_reach(&c->link, at, GIVE_UP_MS)) return false;
        if (!send_with_address(c, "MONITOR", p->name, primary, quorum) && !strstr(c->link.why, "Duplicate"))
            return false;
        if (!set_if_given(c, p->name, "auth-user", c->server_login.user) ||
            !set_if_given(c, p->name, "auth-pass", c->server_login.password))
            return false;
        /* An older sentinel rejects the option, and does not need it. */
        if (!ctl_command(&c->link, "SENTINEL", "SET", p->name, "first-start", "yes", NULL)) return false;
    }
    return true;
}

/* Whether the record contains the group and at least as many sentinels as were named. */
static bool is_recorded(struct ctl *c, const char *group) {
    struct view v;
    bool there = view_fetch(&v, &c->link) && record_group(&v.record, slice_of(group)) &&
                 v.record.sentinel_count >= count_sentinels(c);
    view_deinit(&v);
    return there;
}

static bool primary_rejects_login(struct ctl *c, const char *group) {
    if (!reply_contains(ctl_command(&c->link, "SENTINEL", "MASTER", group, NULL), "login-error"))
        return false;
    snprintf(c->link.why, sizeof(c->link.why), "its primary %s (--server-password, --server-user)",
             c->server_login.password ? "rejects the login: the user or password is wrong"
                                      : "requires a password");
    return true;
}

/* A server in cluster mode serves only the slots that it owns, so the only group needs all of them. */
static bool needs_all_slots(struct ctl *c, const char *group) {
    struct view v;
    bool alone = view_fetch(&v, &c->link) && v.record.group_count == 1 && v.record.owner == NULL;
    view_deinit(&v);
    for (int tries = 0; alone && tries < RELEASE_TRIES_MAX; tries++) {
        const struct buf *info = ctl_command(&c->link, "SENTINEL", "INFO-CACHE", group, NULL);
        if (info == NULL || reply_contains(info, "run_id:")) return reply_contains(info, "cluster_enabled:1");
        ctl_sleep(&c->link, POLL_MS);
    }
    return false;
}

static bool make_group(struct ctl *c, const struct plan *p) {
    const char *rest = p->members;
    char at[SLOT_MAP_HOST_MAX + 16];
    if (!monitor(c, p)) return false;
    for (int tries = 0; !is_recorded(c, p->name); tries++) {
        if (primary_rejects_login(c, p->name)) return false;
        if (tries == TRIES_MAX) {
            snprintf(c->link.why, sizeof(c->link.why),
                     "the sentinels have not agreed on the group; check their logs, and that they can reach "
                     "its primary");
            return false;
        }
        ctl_sleep(&c->link, POLL_MS);
    }
    next_of(&rest, at, sizeof(at));
    while (next_of(&rest, at, sizeof(at)))
        if (!send_with_address(c, "ADD", p->name, at, NULL)) return false;
    const char *slots = p->slots[0] == '\0' && needs_all_slots(c, p->name) ? "0-16383" : p->slots;
    return slots[0] == '\0' || is_ok(c, ctl_command(&c->link, "SENTINEL", "SLOTS", p->name, slots, NULL));
}

/* Whether the sentinels already have a group that `words` do not name. Its slots must stay where they are. */
static bool has_other_groups(struct ctl *c, int count, char **words) {
    struct view v;
    struct plan p;
    unsigned named = 0;
    if (!connect_to_any(c)) return false;
    bool known = view_fetch(&v, &c->link);
    for (int i = 0; known && i < count; i++)
        named += read_plan(&p, words[i]) && record_group(&v.record, slice_of(p.name));
    bool others = known && v.record.group_count > named;
    view_deinit(&v);
    return others;
}

static int create(struct ctl *c, int count, char **words) {
    struct plan *plans = mem_zalloc(((size_t)count + 1) * sizeof(*plans));
    int code = 1, made = 0;
    bool adds_to_others = count > 1 && has_other_groups(c, count, words);
    if (count == 0) fail("create", "give at least one group, such as one=10.0.0.1:6379,10.0.0.2:6379");
    for (int i = 0; i < count; i++) {
        if (!read_plan(&plans[i], words[i])) {
            fail(words[i], "a group is name=host:port,host:port, its primary first");
            goto end;
        }
        if (count > 1 && !adds_to_others)
            snprintf(plans[i].slots, sizeof(plans[i].slots), "%d-%d", SLOTS_COUNT * i / count,
                     SLOTS_COUNT * (i + 1) / count - 1);
        show_plan(&plans[i]);
    }
    if (count == 0 || !confirm(c)) goto end;
    while (made < count && make_group(c, &plans[made])) {
        printf("Created %s.\n", plans[made].name);
        made++;
    }
    code = made < count ? fail(plans[made].name, c->link.why) : 0;
    for (int i = 0; i < made; i++)
        ctl_mark_managed(&c->link, &c->server_login, plans[i].members);
end:
    mem_free(plans);
    return code;
}

/* --- changes --- */

static int change(struct ctl *c, const char *what, const struct buf *reply) {
    if (!is_ok(c, reply)) return fail(what, c->link.why);
    puts("Done.");
    return 0;
}

static int add(struct ctl *c, const char *group, const char *at) {
    struct view v;
    uint64_t deployment = view_fetch(&v, &c->link) ? v.record.deployment : 0;
    view_deinit(&v);
    if (ctl_is_foreign(&c->link, &c->server_login, at, deployment) || !connect_to_any(c))
        return fail(at, c->link.why);
    printf("%s will become a replica of %s. Its current data will be replaced by the group's data.\n", at,
           group);
    if (!confirm(c)) return 1;
    if (!send_with_address(c, "ADD", group, at, NULL)) return fail(at, c->link.why);
    ctl_mark_managed(&c->link, &c->server_login, at);
    puts("Done.");
    return 0;
}

/* REMOVE is for an older sentinel, where it concerns the whole deployment, and for a group that never reached
 * the record. */
static const struct buf *remove_group(struct ctl *c, const char *group) {
    const struct buf *reply = ctl_command(&c->link, "SENTINEL", "DROP-GROUP", group, NULL);
    if (reply == NULL || is_ok(c, reply)) return reply;
    bool is_unknown = strstr(c->link.why, "unknown subcommand") || strstr(c->link.why, "No such master");
    return is_unknown ? ctl_command(&c->link, "SENTINEL", "REMOVE", group, NULL) : reply;
}

static int remove_one(struct ctl *c, const char *group, const char *at) {
    if (at)
        printf("%s will be removed from %s; it keeps running.\n", at, group);
    else
        printf("%s will no longer be monitored; its servers keep running.\n", group);
    if (!confirm(c)) return 1;
    if (at == NULL) return change(c, group, remove_group(c, group));
    if (!send_with_address(c, "DROP", group, at, NULL)) return fail(at, c->link.why);
    puts("Done.");
    return 0;
}

/* A group's epoch and the address of its primary. */
struct primary_info {
    uint64_t epoch;
    char at[RECORD_HOST_MAX + 8];
};

static bool fetch_primary(struct ctl *c, const char *group, struct primary_info *out) {
    const struct buf *reply = ctl_command(&c->link, "SENTINEL", "MASTER", group, NULL);
    struct buf host = {0}, text = {0};
    if (!is_ok(c, reply)) return false;
    out->epoch = strtoull(ctl_field(buf_slice(reply), "config-epoch", &text), NULL, 10);
    snprintf(out->at, sizeof(out->at), "%s:%s", ctl_field(buf_slice(reply), "ip", &host),
             ctl_field(buf_slice(reply), "port", &text));
    buf_deinit(&host);
    buf_deinit(&text);
    return true;
}

/* Returns only when the new primary is in place, so that a script can stop the old one next. */
static int fail_over(struct ctl *c, const char *group, bool forced) {
    struct primary_info old, now;
    if (!fetch_primary(c, group, &old)) return fail(group, c->link.why);
    if (forced)
        printf("The most up-to-date server of %s will become its primary. Writes that only unreachable "
               "servers have are "
               "lost for good, even if they were acknowledged.\n",
               group);
    else
        printf("A replica will replace %s, the primary of %s.\n", old.at, group);
    if (forced && !confirm(c)) return 1;
    if (!is_ok(c, ctl_command(&c->link, "SENTINEL", "FAILOVER", group, forced ? "FORCE" : NULL, NULL)))
        return fail(group, c->link.why);
    now = old;
    for (int tries = 0; now.epoch == old.epoch; tries++) {
        if (tries == TRIES_MAX)
            return fail(group, "it has no new primary yet; 'torc-ctl status' shows what is missing");
        ctl_sleep(&c->link, POLL_MS);
        if (!fetch_primary(c, group, &now)) return fail(group, c->link.why);
    }
    if (!forced && strcmp(now.at, old.at) == 0)
        return fail(group, "no replica caught up in time, so the primary stays");
    printf("%s is the primary now.\n", now.at);
    return 0;
}

static int set_acks(struct ctl *c, const char *group, const char *number) {
    printf("Writes to %s are acknowledged when %s of its replicas have them.\n", group, number);
    return change(c, group, ctl_command(&c->link, "SENTINEL", "ACKS", group, number, NULL));
}

/* Whether no group is releasing slots any more, so that each slot is served by its recorded owner. */
static bool slots_are_released(struct ctl *c) {
    struct view v;
    bool released = view_fetch(&v, &c->link) && v.record.releaser == NULL;
    view_deinit(&v);
    return released;
}

/* Returns false if the change could hide keys and is not forced. */
static bool may_give_slots(struct ctl *c, const char *group, const char *ranges, bool forced) {
    struct view v;
    struct buf risks = {0};
    const struct resp_credentials *login = c->server_login.password ? &c->server_login : &c->link.login;
    bool ok = view_fetch(&v, &c->link);
    if (ok) ctl_slots_find_risks(&c->link, login, buf_slice(&v.text), group, ranges, &risks);
    fputs(buf_cstr(&risks), stdout);
    if (ok && risks.len && !forced) {
        snprintf(c->link.why, sizeof(c->link.why),
                 "clients could no longer reach those keys; move or delete them first, or add --force");
        ok = false;
    }
    view_deinit(&v);
    buf_deinit(&risks);
    return ok;
}

static int give_slots(struct ctl *c, const char *group, const char *ranges, bool forced) {
    if (!may_give_slots(c, group, ranges, forced || c->yes)) return fail(group, c->link.why);
    printf("%s owns the slots '%s', and no others. Keys stay where they are.\n", group, ranges);
    if (!is_ok(c, ctl_command(&c->link, "SENTINEL", "SLOTS", group, ranges, NULL)))
        return fail(group, c->link.why);
    for (int tries = 0; !slots_are_released(c); tries++) {
        if (tries == RELEASE_TRIES_MAX) {
            puts("Recorded. A former owner has not released its slots yet; 'status' tells which.");
            return 0;
        }
        ctl_sleep(&c->link, POLL_MS);
    }
    puts("Done.");
    return 0;
}

static bool confirm_for(const void *ctl) {
    return confirm(ctl);
}

static int run(struct ctl *c, int count, char **words) {
    const char *command = words[0];
    if (strcmp(command, "create") == 0) return create(c, count - 1, words + 1);
    if (strcmp(command, "recover") == 0)
        return ctl_recover(&(struct ctl_recovery){&c->link, c->sentinels, &c->server_login, c->yes},
                           count - 1, words + 1);
    if (!connect_to_any(c))
        return fail(c->link.login_rejected ? "cannot log in" : "no sentinel answers", c->link.why);
    if (strcmp(command, "status") == 0 && count == 1) return show(c, false);
    if (strcmp(command, "check") == 0 && count == 1) return show(c, true);
    if (strcmp(command, "user") == 0 || strcmp(command, "config") == 0)
        return ctl_shared_run(&c->link, c->server_login, confirm_for, c, count, words);
    if (strcmp(command, "export") == 0 && count == 1) return export(c);
    if (strcmp(command, "add") == 0 && count == 3) return add(c, words[1], words[2]);
    if (strcmp(command, "remove") == 0 && (count == 2 || count == 3))
        return remove_one(c, words[1], count == 3 ? words[2] : NULL);
    if (strcmp(command, "failover") == 0 && (count == 2 || (count == 3 && strcmp(words[2], "--force") == 0)))
        return fail_over(c, words[1], count == 3);
    if (strcmp(command, "acks") == 0 && count == 3) return set_acks(c, words[1], words[2]);
    if (strcmp(command, "slots") == 0 && (count == 3 || (count == 4 && strcmp(words[3], "--force") == 0)))
        return give_slots(c, words[1], words[2], count == 4);
    fputs(usage, stderr);
    return 2;
}

/* Applies an option that takes a value. Returns false if `word` is not such an option. */
static bool take_value(struct ctl *c, const char *word, char *value) {
    struct tls_conf *tls = &c->link.tls.conf;
    if (strcmp(word, "-s") == 0)
        c->sentinels = value;
    else if (strcmp(word, "-a") == 0)
        c->link.login.password = value;
    else if (strcmp(word, "--user") == 0)
        c->link.login.user = value;
    else if (strcmp(word, "--server-user") == 0)
        c->server_login.user = value;
    else if (strcmp(word, "--server-password") == 0)
        c->server_login.password = value;
    else if (strcmp(word, "--cacert") == 0)
        tls->ca_file = value;
    else if (strcmp(word, "--cert") == 0)
        tls->client_cert_file = value;
    else if (strcmp(word, "--key") == 0)
        tls->client_key_file = value;
    else
        return false;
    return true;
}

int main(int argc, char **argv) {
    struct ctl c = {.sentinels = "127.0.0.1:26379"};
    int at = 1;
    c.link.login.password = getenv("REDISCLI_AUTH");
    for (; at < argc && argv[at][0] == '-'; at++) {
        if (strcmp(argv[at], "--json") == 0) {
            c.json = true;
        } else if (strcmp(argv[at], "--yes") == 0) {
            c.yes = true;
        } else if (strcmp(argv[at], "--tls") == 0) {
            c.link.use_tls = true;
        } else if (at + 1 < argc && take_value(&c, argv[at], argv[at + 1])) {
            at++;
        } else if (strcmp(argv[at], "--version") == 0 || strcmp(argv[at], "-v") == 0) {
            printf("torc-ctl %s\n", TORC_VERSION);
            return 0;
        } else {
            bool asked = strcmp(argv[at], "--help") == 0 || strcmp(argv[at], "-h") == 0;
            fputs(usage, asked ? stdout : stderr);
            return asked ? 0 : 2;
        }
    }
    const struct tls_conf *tls = &c.link.tls.conf;
    if (!c.link.use_tls && (tls->ca_file || tls->client_cert_file || tls->client_key_file)) {
        fputs("torc-ctl: --cacert, --cert and --key need --tls\n", stderr);
        return 2;
    }
    if (at == argc) {
        fputs(usage, stderr);
        return 2;
    }
    signal(SIGPIPE, SIG_IGN);
    setvbuf(stdout, NULL, _IOLBF, 0); /* show each announcement before waiting, even in a pipe */
    if (!ctl_link_init(&c.link)) return fail("cannot start the I/O engine", c.link.why);
    int code = run(&c, argc - at, argv + at);
    ctl_link_deinit(&c.link);
    return code;
}
