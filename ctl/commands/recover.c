/* The steps of `torc-ctl recover` and `takeover`. One sentinel does the work (SENTINEL RECOVER).
 *
 *      pick the sentinel with the newest record ─► show its plan ─► ask ─► start ─► the others join it
 *                                                                                 ─► wait for the primaries */
#include "common/base/mem.h"
#include "common/sites/standby.h"
#include "ctl/commands/commands.h"
#include "ctl/commands/standby_data.h"
#include <stdio.h>

#define REACH_MS 1000 /* a takeover does not wait longer for a sentinel, which may be at the lost site */
#define TAKEOVER_WAIT_MS 11000 /* for the main site to fall silent: three surveys that time out there */

struct request {
    const char *site; /* the one that takes over; NULL for `recover` */
    bool new_id, overrules;
    char **addresses; /* of servers that the sentinel may not know */
    int count;
};

/* The sentinels that answer. */
struct sentinels {
    char at[RECORD_SENTINELS_MAX][ADDRESS_MAX];
    unsigned count, chosen;
};

static const char *command_of(const struct request *q) {
    return q->site ? "takeover" : "recover";
}

static int fail(const struct request *q, const char *why) {
    return ctl_fail(command_of(q), why);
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

static bool reach_at_site(struct ctl_link *l, const char *at, const char *site) {
    struct buf value = {0};
    if (!ctl_link_reach(l, at, REACH_MS)) return false;
    const struct buf *reply = ctl_command(l, "SENTINEL", "OPTIONS", "GET", "site", NULL);
    if (!ctl_is_ok(l, reply)) return false;
    bool is_there = strcmp(ctl_field(buf_slice(reply), "site", &value), site) == 0;
    if (!is_there) snprintf(l->why, sizeof(l->why), "it is not at %.64s", site);
    buf_deinit(&value);
    return is_there;
}

static bool find_sentinels(struct ctl *c, const struct request *q, struct sentinels *found) {
    struct record newest = {0};
    for (const char *rest = c->sentinels; *rest && found->count < RECORD_SENTINELS_MAX;) {
        size_t len = strcspn(rest, ",");
        char *at = found->at[found->count];
        struct record r = {0};
        snprintf(at, ADDRESS_MAX, "%.*s", (int)len, rest);
        rest += len + (rest[len] == ',');
        bool answers = q->site ? reach_at_site(&c->link, at, q->site) : ctl_link_open(&c->link, at);
        if (!answers || !fetch_record(&c->link, &r)) {
            ctl_say(c, "The sentinel at %s is left out: %s\n", at, c->link.why);
            continue;
        }
        bool stands_by = q->site == NULL && r.standby[0] && reach_at_site(&c->link, at, r.standby);
        if (!stands_by && record_compare(&r, &newest) > 0) {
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
static bool await_plan(struct ctl *c, const struct request *q, struct plan *p) {
    struct ctl_link *l = &c->link;
    CTL_WAIT(w, l, CTL_WAIT_MS) {
        const struct buf *reply = ctl_command(l, "SENTINEL", "RECOVER", "STATE", NULL);
        if (!ctl_is_ok(l, reply)) return false;
        ctl_field(buf_slice(reply), "state", &p->state);
        ctl_field(buf_slice(reply), "plan", &p->text);
        ctl_field(buf_slice(reply), "digest", &p->digest);
        if (!state_is(p, "surveying") && !state_is(p, "waiting") && !state_is(p, "promising")) break;
        if (state_is(p, "waiting") && ctl_wait_tells(&w))
            ctl_say(c,
                    "Waiting until the servers have heard no majority of their sentinels for %s seconds.\n",
                    q->site ? "three" : "ten");
        if (q->site && state_is(p, "waiting") && w.waited_ms > TAKEOVER_WAIT_MS) break;
    }
    return true;
}

/* Returns whether there is a plan that can be started, and prints the reason if not. */
static bool make_plan(struct ctl *c, const struct request *q, struct plan *p) {
    const struct resp_credentials *login = &c->server_login;
    struct slice *words = mem_alloc((6 + (size_t)q->count) * sizeof(*words));
    const char *const head[] = {"SENTINEL",
                                "RECOVER",
                                "PLAN",
                                q->overrules ? "OVERRULE"
                                : q->site    ? "TAKEOVER"
                                : q->new_id  ? "NEW-ID"
                                             : "KEEP-ID",
                                login->user ? login->user : "",
                                login->password ? login->password : ""};
    for (int i = 0; i < 6 + q->count; i++)
        words[i] = slice_of(i < 6 ? head[i] : q->addresses[i - 6]);
    bool answered =
        ctl_is_ok(&c->link, ctl_command_argv(&c->link, words, 6 + (unsigned)q->count)) && await_plan(c, q, p);
    mem_free(words);
    if (answered && state_is(p, "ready")) return true;
    if (!answered) {
        fail(q, c->link.why);
    } else if (q->site && state_is(p, "waiting")) {
        fail(q,
             "the other site is alive. Nothing was changed; 'torc-ctl switch' changes sites without a loss");
    } else if (state_is(p, "waiting")) {
        fail(q, "a server still hears a majority of its sentinels, so the register is not lost. Nothing was "
                "changed; "
                "'torc-ctl check' tells what is wrong");
    } else {
        ctl_say(c, "%s", buf_cstr(&p->text));
        fail(q, q->site ? "that site cannot take over. Nothing was changed"
                        : "the register cannot be rebuilt from these servers. Nothing was changed");
    }
    return false;
}

static void describe(struct ctl *c, const struct request *q, const char *plan) {
    if (q->site == NULL) {
        ctl_say(c,
                "The sentinels' register will be rebuilt from these servers%s. Each group stops for one "
                "failover.\n%s",
                q->new_id ? ", as a new deployment" : "", plan);
        return;
    }
    ctl_say(c, "%s will become the main site, with the data that it has now.\n%s", q->site, plan);
    standby_announce_refusals(c);
    if (q->overrules) {
        ctl_say(c, "This outranks a takeover by the other site. When the link returns, ALL WRITES that the "
                   "other site has taken since are lost, except in the files that its servers set aside. "
                   "Keep clients away from it.\n");
        return;
    }
    struct record r = {0};
    if (fetch_record(&c->link, &r) && r.version)
        standby_announce_loss(c, &r, q->site);
    else
        ctl_say(c, "This sentinel has no record, so the loss is not known here. Each server's INFO has the "
                   "time up to which it has all writes, as master_complete_until_ms.\n");
    record_deinit(&r);
    ctl_say(c,
            "If the old site is only cut off, it goes on taking writes until the link returns, and then sets "
            "them aside. Stop it, or keep clients away from it.\n");
}

/* The sentinel drops a request while the operator reads, so the plan is made again. The sentinel starts it
 * only if it has the digest of the one that was shown. */
static bool rebuild(struct ctl *c, const struct request *q) {
    struct plan p = {0};
    char digest[24];
    bool ok = make_plan(c, q, &p);
    if (ok) {
        snprintf(digest, sizeof(digest), "%s", buf_cstr(&p.digest));
        describe(c, q, buf_cstr(&p.text));
        ok = ctl_confirm(c) && (c->yes || make_plan(c, q, &p));
    }
    if (ok) {
        bool answered =
            ctl_is_ok(&c->link, ctl_command(&c->link, "SENTINEL", "RECOVER", "START", digest, NULL)) &&
            await_plan(c, q, &p);
        ok = answered && state_is(&p, "done");
        if (!ok)
            fail(q, answered ? "the servers changed meanwhile, or one did not promise. Run the command again"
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
    CTL_WAIT(w, l, CTL_WAIT_MS) {
        struct record r = {0};
        if (!fetch_record(l, &r)) return false;
        passed = record_compare(&r, rebuilt) >= 0 && (test == NULL || test(&r));
        record_deinit(&r);
        if (passed) break;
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
    char generation[GENERATION_TEXT_MAX];
    const struct record_sentinel *first = &rebuilt->sentinels[0];
    struct address address = ADDRESS_OF(first);
    return ctl_link_open(&c->link, at) &&
           ctl_is_ok(&c->link,
                     ctl_command(&c->link, "SENTINEL", "RECOVER", "JOIN",
                                 generation_text(rebuilt->generation, generation), address.text, NULL)) &&
           await_record(&c->link, rebuilt, NULL) && give_login(c, rebuilt);
}

static bool all_failed_over(const struct record *r) {
    for (unsigned i = 0; i < r->group_count; i++)
        if (record_group_is_rebuilt(&r->groups[i])) return false;
    return true;
}

static int gather(struct ctl *c, const struct request *q, const struct sentinels *found,
                  const struct record *rebuilt) {
    int code = give_login(c, rebuilt) ? 0 : fail(q, c->link.why);
    unsigned count = found->count;
    for (unsigned i = 0; i < found->count; i++) {
        if (i == found->chosen || join(c, found->at[i], rebuilt)) continue;
        fprintf(stderr, "torc-ctl: %s: the sentinel at %s: %s\n", command_of(q), found->at[i], c->link.why);
        count--;
        code = 1;
    }
    if (!ctl_link_open(&c->link, found->at[found->chosen]) ||
        !await_record(&c->link, rebuilt, all_failed_over))
        return fail(q,
                    "the register is rebuilt, but a group has no primary yet; 'torc-ctl status' shows what "
                    "is missing");
    ctl_say(c, "%s, with %u sentinel%s.%s\n", q->site ? "Taken over" : "Recovered", count,
            count == 1 ? "" : "s",
            count < 3 ? " Start more until there are three; they join by themselves." : "");
    return code;
}

static int finish(struct ctl *c, const struct request *q, const struct sentinels *found) {
    struct record rebuilt = {0};
    int code = fetch_record(&c->link, &rebuilt) ? gather(c, q, found, &rebuilt) : fail(q, c->link.why);
    record_deinit(&rebuilt);
    if (code == 0 && q->site) {
        code = standby_report_partial(c);
        standby_report_refusals(c);
    }
    if (code == 0 && c->json) ctl_print_event("done", NULL);
    return code;
}

int ctl_recover(struct ctl *c, int count, char **words) {
    struct request q = {.addresses = words, .count = count};
    const struct ctl_option options[] = {{"--new-id", .flag = &q.new_id}, {0}};
    struct sentinels found = {0};
    if (!ctl_take_options(options, &q.count, words)) return CTL_USAGE;
    if (q.new_id && q.count == 0) return fail(&q, "--new-id needs the address of every cloned server");
    if (q.new_id) c->deployment_id = 0;
    if (!find_sentinels(c, &q, &found))
        return fail(&q, "no sentinel answers. Start at least one; an empty one will do");
    return rebuild(c, &q) ? finish(c, &q, &found) : 1;
}

/* Whether an earlier run, which may have been interrupted, has rebuilt the register at this site. */
static bool has_taken_over(struct ctl *c, const char *site) {
    struct record r = {0};
    bool done = fetch_record(&c->link, &r) && generation_takeovers(r.generation) && r.standby[0] &&
                !sites_is_standby(&r, site) && standby_groups_to_switch(&r) == 0;
    record_deinit(&r);
    return done;
}

int ctl_takeover(struct ctl *c, int count, char **words) {
    struct sentinels found = {0};
    bool overrules = false;
    const struct ctl_option options[] = {{"--overrule", .flag = &overrules}, {0}};
    if (!ctl_take_options(options, &count, words) || count == 0) return CTL_USAGE;
    struct request q = {.site = words[0], .overrules = overrules, .addresses = words + 1, .count = count - 1};
    if (!find_sentinels(c, &q, &found))
        return fail(&q, "no sentinel at that site answers. Name one with -s, or start one there");
    if (!overrules && has_taken_over(c, q.site))
        ctl_say(c, "%s is the main site already.\n", q.site);
    else if (!rebuild(c, &q))
        return 1;
    return finish(c, &q, &found);
}
