/* The steps of `torc-ctl recover`. One sentinel does the work (SENTINEL RECOVER).
 *
 *      pick the sentinel with the newest record ─► show its plan ─► ask ─► start ─► the others join it
 *                                                                                 ─► wait for the primaries */
#include "common/base/mem.h"
#include "common/record/record.h"
#include "ctl/commands/commands.h"
#include <stdio.h>

#define POLL_MS     100
#define TIMEOUT_US  20000000 /* for each step; servers wait ten seconds for their sentinels */
#define ADDRESS_MAX (RECORD_HOST_MAX + 16)

/* The sentinels that answer. */
struct sentinels {
    char at[RECORD_SENTINELS_MAX][ADDRESS_MAX];
    unsigned count, chosen;
};

static int fail(const char *why) {
    return ctl_fail("recover", why);
}

/* Leaves `r` empty if the sentinel has no record. */
static bool fetch_record(struct ctl_link *l, struct record *r) {
    const struct buf *reply = ctl_command(l, "SENTINEL", "RECORD", NULL);
    struct resp_token text;
    struct buf error = {0};
    if (!ctl_is_ok(l, reply)) return false;
    const char *at = reply->ptr;
    if (resp_token_next(&at, reply->ptr + reply->len, &text)) record_parse(r, text.text, &error);
    buf_deinit(&error);
    return true;
}

static bool find_sentinels(struct ctl *c, struct sentinels *found) {
    struct record newest = {0};
    for (const char *rest = c->sentinels; *rest && found->count < RECORD_SENTINELS_MAX;) {
        size_t len = strcspn(rest, ",");
        char *at = found->at[found->count];
        struct record r = {0};
        snprintf(at, ADDRESS_MAX, "%.*s", (int)len, rest);
        rest += len + (rest[len] == ',');
        if (!ctl_link_open(&c->link, at) || !fetch_record(&c->link, &r)) {
            ctl_say(c, "The sentinel at %s is left out: %s\n", at, c->link.why);
            continue;
        }
        if (record_compare(&r, &newest) > 0) {
            newest = (struct record){.version = r.version, .generation = r.generation};
            found->chosen = found->count;
        }
        record_deinit(&r);
        found->count++;
    }
    return found->count && ctl_link_open(&c->link, found->at[found->chosen]);
}

/* --- the plan --- */

struct plan {
    struct buf state, text, digest;
};

static bool state_is(struct plan *p, const char *state) {
    return strcmp(buf_cstr(&p->state), state) == 0;
}

/* Polls until the sentinel is idle or the time is up. */
static bool await_plan(struct ctl *c, struct plan *p) {
    struct ctl_link *l = &c->link;
    bool announced = false;
    for (int64_t until_us = io_now_us(l->io) + TIMEOUT_US; io_now_us(l->io) < until_us;
         ctl_sleep(l, POLL_MS)) {
        const struct buf *reply = ctl_command(l, "SENTINEL", "RECOVER", "STATE", NULL);
        if (!ctl_is_ok(l, reply)) return false;
        ctl_field(buf_slice(reply), "state", &p->state);
        ctl_field(buf_slice(reply), "plan", &p->text);
        ctl_field(buf_slice(reply), "digest", &p->digest);
        if (!state_is(p, "surveying") && !state_is(p, "waiting") && !state_is(p, "promising")) break;
        if (!announced && state_is(p, "waiting"))
            ctl_say(c,
                    "Waiting until the servers have heard no majority of their sentinels for ten seconds.\n");
        announced |= state_is(p, "waiting");
    }
    return true;
}

/* Returns whether there is a plan that can be started, and prints the reason if not. */
static bool make_plan(struct ctl *c, bool new_id, int count, char **addresses, struct plan *p) {
    const struct resp_credentials *login = &c->server_login;
    struct slice *words = mem_alloc((6 + (size_t)count) * sizeof(*words));
    const char *const head[] = {"SENTINEL",
                                "RECOVER",
                                "PLAN",
                                new_id ? "NEW-ID" : "KEEP-ID",
                                login->user ? login->user : "",
                                login->password ? login->password : ""};
    for (int i = 0; i < 6 + count; i++)
        words[i] = slice_of(i < 6 ? head[i] : addresses[i - 6]);
    bool answered =
        ctl_is_ok(&c->link, ctl_command_argv(&c->link, words, 6 + (unsigned)count)) && await_plan(c, p);
    mem_free(words);
    if (answered && state_is(p, "ready")) return true;
    if (!answered) {
        fail(c->link.why);
    } else if (state_is(p, "waiting")) {
        fail("a server still hears a majority of its sentinels, so the register is not lost. Nothing was "
             "changed; "
             "'torc-ctl check' tells what is wrong");
    } else {
        ctl_say(c, "%s", buf_cstr(&p->text));
        fail("the register cannot be rebuilt from these servers. Nothing was changed");
    }
    return false;
}

/* The sentinel drops a request while the operator reads, so the plan is made again. The sentinel starts it
 * only if it has the digest of the one that was shown. */
static bool rebuild(struct ctl *c, bool new_id, int count, char **addresses) {
    struct plan p = {0};
    char digest[24];
    bool ok = make_plan(c, new_id, count, addresses, &p);
    if (ok) {
        snprintf(digest, sizeof(digest), "%s", buf_cstr(&p.digest));
        ctl_say(c,
                "The sentinels' register will be rebuilt from these servers%s. Each group stops for one "
                "failover.\n%s",
                new_id ? ", as a new deployment" : "", buf_cstr(&p.text));
        ok = ctl_confirm(c) && (c->yes || make_plan(c, new_id, count, addresses, &p));
    }
    if (ok) {
        bool answered =
            ctl_is_ok(&c->link, ctl_command(&c->link, "SENTINEL", "RECOVER", "START", digest, NULL)) &&
            await_plan(c, &p);
        ok = answered && state_is(&p, "done");
        if (!ok)
            fail(answered ? "the servers changed meanwhile, or one did not promise. Run the command again"
                          : c->link.why);
    }
    buf_deinit(&p.state);
    buf_deinit(&p.text);
    buf_deinit(&p.digest);
    return ok;
}

/* --- afterwards --- */

/* Polls the connected sentinel until it has a record of the generation of `rebuilt` that passes `test`. */
static bool await_record(struct ctl_link *l, const struct record *rebuilt,
                         bool (*test)(const struct record *)) {
    bool passed = false;
    snprintf(l->why, sizeof(l->why), "it has not joined yet");
    for (int64_t until_us = io_now_us(l->io) + TIMEOUT_US; !passed && io_now_us(l->io) < until_us;) {
        struct record r = {0};
        if (!fetch_record(l, &r)) return false;
        passed = record_compare(&r, rebuilt) >= 0 && (test == NULL || test(&r));
        record_deinit(&r);
        if (!passed) ctl_sleep(l, POLL_MS);
    }
    return passed;
}

static bool give_login(struct ctl *c, const struct record *r) {
    const struct resp_credentials *login = &c->server_login;
    for (unsigned i = 0; login->password && i < r->group_count; i++)
        if (!ctl_is_ok(&c->link,
                       ctl_command(&c->link, "SENTINEL", "SET", r->groups[i].name, "auth-pass",
                                   login->password, login->user ? "auth-user" : NULL, login->user, NULL)))
            return false;
    return true;
}

static bool join(struct ctl *c, const char *at, const struct record *rebuilt) {
    char generation[GENERATION_TEXT_MAX], address[ADDRESS_MAX];
    const struct record_sentinel *first = &rebuilt->sentinels[0];
    snprintf(address, sizeof(address), strchr(first->host, ':') ? "[%s]:%u" : "%s:%u", first->host,
             first->port);
    return ctl_link_open(&c->link, at) &&
           ctl_is_ok(&c->link,
                     ctl_command(&c->link, "SENTINEL", "RECOVER", "JOIN",
                                 generation_text(rebuilt->generation, generation), address, NULL)) &&
           await_record(&c->link, rebuilt, NULL) && give_login(c, rebuilt);
}

static bool all_failed_over(const struct record *r) {
    for (unsigned i = 0; i < r->group_count; i++)
        if (record_group_is_rebuilt(&r->groups[i])) return false;
    return true;
}

static int finish(struct ctl *c, const struct sentinels *found, const struct record *rebuilt) {
    int code = give_login(c, rebuilt) ? 0 : fail(c->link.why);
    unsigned count = found->count;
    for (unsigned i = 0; i < found->count; i++) {
        if (i == found->chosen || join(c, found->at[i], rebuilt)) continue;
        fprintf(stderr, "torc-ctl: recover: the sentinel at %s: %s\n", found->at[i], c->link.why);
        count--;
        code = 1;
    }
    if (!ctl_link_open(&c->link, found->at[found->chosen]) ||
        !await_record(&c->link, rebuilt, all_failed_over))
        return fail("the register is rebuilt, but a group has no primary yet; 'torc-ctl status' shows what "
                    "is missing");
    ctl_say(c, "Recovered, with %u sentinel%s.%s\n", count, count == 1 ? "" : "s",
            count < 3 ? " Start more until there are three; they join by themselves." : "");
    if (code == 0 && c->json) ctl_print_event("done", NULL);
    return code;
}

int ctl_recover(struct ctl *c, int count, char **words) {
    bool new_id = false;
    const struct ctl_option options[] = {{"--new-id", .flag = &new_id}, {0}};
    struct sentinels found = {0};
    struct record rebuilt = {0};
    if (!ctl_take_options(options, &count, words)) return CTL_USAGE;
    if (new_id && count == 0) return fail("--new-id needs the address of every cloned server");
    if (!find_sentinels(c, &found))
        return fail("no sentinel answers. Start at least one; an empty one will do");
    if (!rebuild(c, new_id, count, words)) return 1;
    int code = fetch_record(&c->link, &rebuilt) ? finish(c, &found, &rebuilt) : fail(c->link.why);
    record_deinit(&rebuilt);
    return code;
}
