/* The reply to GUARD SHARE does not wait for a member that is down or slow, and does not say whether a member
 * could apply the change. So each member is asked (see member_links.h):
 *
 *      the same values as the origin ─► its file of shared settings is written ─► its append-only file is in use */
#include "ctl/commands/member_links.h"
#include "common/acl/roles.h"
#include "common/base/mem.h"
#include "common/metrics/info_text.h"
#include "ctl/core/view.h"
#include "ctl/deployment/proxies.h"
#include <stdio.h>

#define SPREAD_US 10000000 /* for all members together to apply and store a change */
#define LOGIN_ADVICE                                                                                         \
    "the servers' password is missing or wrong; give --server-password, and --server-user if needed"

/* --- the connections --- */

static void connect_members(struct member_links *m, const struct record *r, bool primaries,
                            bool with_standby) {
    for (const struct record_group *g = r->groups; g < r->groups + r->group_count; g++)
        for (const struct record_member *one = g->members; one < g->members + g->member_count; one++) {
            if ((one == record_primary(g)) != primaries || (one->standby && !with_standby)) continue;
            struct member_link *member = &m->all[m->count++];
            member->address = ADDRESS_OF(one);
            memcpy(member->group, g->name, sizeof(member->group));
            member->is_primary = primaries;
            ctl_server_link_init(m->ctl, &member->link);
            member->answers = ctl_link_reach(&member->link, member->address.text, CTL_GIVE_UP_MS);
            if (member->link.login_rejected)
                snprintf(member->link.why, sizeof(member->link.why), LOGIN_ADVICE);
        }
}

static bool open_links(struct member_links *m, struct ctl *c, bool with_standby) {
    struct view v;
    size_t count = 0;
    *m = (struct member_links){.ctl = c};
    bool fetched = view_fetch(&v, &c->link);
    for (unsigned i = 0; fetched && i < v.record.group_count; i++)
        count += v.record.groups[i].member_count;
    if (!fetched) {
        ctl_fail("the record cannot be read", c->link.why);
    } else if (count == 0) {
        ctl_fail("the sentinels know no server", "run 'torc-ctl create' first");
    } else {
        m->record_version = v.record.version;
        m->all = mem_zalloc(count * sizeof(*m->all));
        connect_members(m, &v.record, true, true);
        connect_members(m, &v.record, false, with_standby);
    }
    view_deinit(&v);
    return count > 0;
}

bool member_links_open(struct member_links *m, struct ctl *c) {
    return open_links(m, c, true);
}

bool member_links_open_main_site(struct member_links *m, struct ctl *c) {
    return open_links(m, c, false);
}

void member_links_close(struct member_links *m) {
    for (size_t i = 0; i < m->count; i++)
        ctl_link_deinit(&m->all[i].link);
    mem_free(m->all);
}

struct member_link *member_links_any(const struct member_links *m) {
    const struct member_link *named = m->all;
    for (struct member_link *member = m->all; member < m->all + m->count; member++) {
        if (member->answers) return member;
        if (member->link.login_rejected) named = member;
    }
    ctl_fail(named->link.login_rejected ? "cannot log in" : "no server answers", named->link.why);
    return NULL;
}

bool member_is_result(const struct member_link *member, const struct buf *reply) {
    if (reply && reply->ptr[0] != '-') return true;
    if (reply == NULL)
        ctl_fail(member->address.text, member->link.why);
    else if (ctl_is_error(reply, ERROR_NOAUTH) || ctl_is_error(reply, ERROR_WRONGPASS))
        ctl_fail(member->address.text, LOGIN_ADVICE);
    else
        fprintf(stderr, "torc-ctl: %s: %.*s\n", member->address.text, (int)reply->len - 3, reply->ptr + 1);
    return false;
}

/* --- one member --- */

/* Unless it is IN_FORCE, the link's `why` has the reason. */
enum outcome { IN_FORCE, PENDING, DENIED, FAILED };

static enum outcome explain(struct ctl_link *l, enum outcome outcome, const char *why) {
    snprintf(l->why, sizeof(l->why), "%s", why);
    return outcome;
}

/* An error such as BUSY may pass. */
static enum outcome outcome_of(struct ctl_link *l, const struct buf *reply) {
    if (ctl_is_ok(l, reply)) return IN_FORCE;
    return reply == NULL ? FAILED : ctl_is_error(reply, ERROR_NOPERM) ? DENIED : PENDING;
}

static enum outcome read_users(struct ctl_link *l, const struct texts *names, struct buf *out) {
    const struct buf *reply = ctl_command(l, "ACL", "LIST", NULL);
    struct texts lines = {0};
    if (ctl_is_ok(l, reply)) ctl_read_strings(reply, &lines);
    for (size_t i = 0; i < lines.count; i++)
        if (names->count == 0 || texts_find(names, acl_key_in_line(lines.items[i].bytes)))
            buf_printf(out, "%s\n", lines.items[i].bytes);
    texts_clear(&lines);
    return outcome_of(l, reply);
}

/* Sets `out` to a text that is equal on members that agree in all that the change has set. */
static enum outcome read_values(struct ctl_link *l, const struct shared_change *change, struct buf *out) {
    buf_clear(out);
    if (change->is_of_users) return read_users(l, &change->names, out);
    for (size_t i = 0; i < change->names.count; i++) {
        const struct buf *reply = ctl_command(l, "CONFIG", "GET", change->names.items[i].bytes, NULL);
        if (!ctl_is_ok(l, reply)) return outcome_of(l, reply);
        buf_append_slice(out, buf_slice(reply));
    }
    return IN_FORCE;
}

static enum outcome has_stored(struct ctl_link *l, const struct shared_change *change, struct buf *wanted) {
    struct buf actual = {0};
    enum outcome outcome = read_values(l, change, &actual);
    if (outcome == IN_FORCE && !slice_eq(slice_of(buf_cstr(&actual)), slice_of(buf_cstr(wanted))))
        outcome = explain(l, PENDING, "it has not applied the change; see its log and 'torc-ctl check'");
    buf_deinit(&actual);
    if (outcome != IN_FORCE) return outcome;
    const struct buf *info = ctl_command(l, "INFO", "persistence", NULL);
    if (!ctl_is_ok(l, info)) return outcome_of(l, info);
    if (info_text_is(buf_slice(info), "shared_file_status", "err"))
        return explain(l, FAILED, "it cannot store the change, so a restart would lose it; see its log");
    if (info_text_is(buf_slice(info), "shared_file_status", "writing"))
        return explain(l, PENDING, "it has not stored the change yet");
    return IN_FORCE;
}

/* A rewrite may take as long as it needs. One that fails is repeated every second, and one failure may be a
 * rewrite that was aborted in favour of this one. */
static enum outcome await_append_only_file(const struct ctl *c, struct member_link *member) {
    struct ctl_link *l = &member->link;
    int64_t failures_before = 0;
    CTL_WAIT(w, l, CTL_WAIT_FOREVER) {
        const struct buf *reply = ctl_command(l, "INFO", "persistence", NULL);
        if (!ctl_is_ok(l, reply)) return FAILED;
        struct slice info = buf_slice(reply);
        int64_t failures = info_text_int(info, "aof_rewrites_consecutive_failures");
        bool rewrites =
            info_text_int(info, "aof_rewrite_in_progress") || info_text_int(info, "aof_rewrite_scheduled");
        bool has_error = info_text_is(info, "aof_last_write_status", "err") ||
                         info_text_is(info, "aof_last_bgrewrite_status", "err");
        if (w.looks == 1) failures_before = failures;
        if (rewrites ? failures > failures_before + 1 : has_error)
            return explain(l, FAILED, "it cannot write its append-only file, and keeps trying; see its log");
        if (!info_text_int(info, "aof_enabled"))
            return explain(l, FAILED, "its append-only file was turned off meanwhile");
        if (!rewrites) break;
        if (ctl_wait_tells(&w))
            ctl_say(c, "Waiting until %s has written its append-only file.\n", member->address.text);
    }
    return IN_FORCE;
}

/* --- all members --- */

static enum outcome await_stored(struct ctl_link *l, const struct shared_change *change, struct buf *wanted,
                                 int64_t until_us) {
    enum outcome outcome = PENDING;
    CTL_WAIT(w, l, (until_us - io_now_us(l->io)) / 1000) {
        outcome = has_stored(l, change, wanted);
        if (outcome != PENDING) break;
    }
    return outcome;
}

/* A server disconnects its clients when it has become a replica, so a lost connection is opened once more. */
static enum outcome await_member(struct member_link *member, const struct shared_change *change,
                                 struct buf *wanted, int64_t until_us) {
    struct ctl_link *l = &member->link;
    enum outcome outcome = await_stored(l, change, wanted, until_us);
    if (outcome == FAILED && l->failed && ctl_link_reach(l, member->address.text, CTL_GIVE_UP_MS))
        outcome = await_stored(l, change, wanted, until_us);
    return outcome;
}

/* Returns false if the change is not in force there. A login with only the rights to make the change cannot
 * see it, and has to rely on the sentinels' confirmation. */
static bool confirm_member(const struct ctl *c, struct member_link *member, enum outcome outcome,
                           const struct shared_change *change) {
    if ((outcome == IN_FORCE || outcome == DENIED) && change->starts_aof &&
        await_append_only_file(c, member) != IN_FORCE)
        outcome = FAILED;
    if (outcome == DENIED)
        ctl_say(c, "Notice: the change cannot be verified on %s: %s.\n", member->address.text,
                member->link.why);
    else if (outcome != IN_FORCE && member->answers)
        ctl_fail(member->address.text, member->link.why);
    else if (outcome != IN_FORCE)
        fprintf(stderr, "torc-ctl: %s: %s. If it is down, it gets the change when it returns\n",
                member->address.text, member->link.why);
    return outcome == IN_FORCE || outcome == DENIED;
}

bool member_links_await(const struct member_links *m, struct member_link *origin,
                        const struct shared_change *change, bool *is_verified) {
    struct buf wanted = {0};
    enum outcome *outcomes = mem_alloc(m->count * sizeof(*outcomes));
    enum outcome at_origin = read_values(&origin->link, change, &wanted);
    int64_t until_us = io_now_us(origin->link.io) + SPREAD_US;
    size_t lacking = 0, denied = 0;
    for (size_t i = 0; i < m->count; i++) {
        struct member_link *member = &m->all[i];
        outcomes[i] = member->answers ? at_origin : FAILED;
        if (outcomes[i] == IN_FORCE)
            outcomes[i] = await_member(member, change, &wanted, until_us);
        else if (member->answers && member != origin)
            explain(&member->link, at_origin, origin->link.why);
    }
    for (size_t i = 0; i < m->count; i++) {
        lacking += !confirm_member(m->ctl, &m->all[i], outcomes[i], change);
        denied += outcomes[i] == DENIED;
    }
    buf_deinit(&wanted);
    mem_free(outcomes);
    *is_verified = denied == 0;
    if (lacking == 0) return true;
    fprintf(
        stderr,
        "torc-ctl: the change is made, but it is in force on only %zu of %zu members. Repeat this command "
        "when the others work\n",
        m->count - lacking, m->count);
    return false;
}

int member_links_confirm(const struct member_links *m, struct member_link *origin,
                         const struct shared_change *change) {
    bool is_verified;
    if (!member_links_await(m, origin, change, &is_verified)) return 1;
    if (change->is_of_users) proxies_await_users(m->ctl);
    return ctl_done(m->ctl, is_verified ? "Done." : "The sentinels have passed the change on.");
}
