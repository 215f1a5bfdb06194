/* `torc-ctl transactions`: lists the transactions across shards that are stuck, and resolves them.
 *
 *      each primary's old locks ─► every server is asked what it knows ─► a verdict ─► CLUSTER RESOLVE
 *
 * An outcome is proved if the coordinator's primary states it, if another participant has got it, or if all
 * replicas of a coordinator that is down have the commit record. The writes of a commit are only in that
 * record. Anything else needs --lost. */
#include "common/base/json.h"
#include "common/base/mem.h"
#include "common/metrics/info_text.h"
#include "common/resp/resp_reply.h"
#include "ctl/commands/commands.h"
#include "ctl/commands/member_links.h"
#include <stdio.h>

struct transaction {
    struct buf id;
    struct buf record; /* the commit record, if a server has it */
    enum { REFUSED, ABORT, COMMIT } verdict;
};

struct survey {
    struct ctl *ctl;
    struct member_links members;
    struct buf *lists; /* owned; each member's reply to CLUSTER TRANSACTIONS, or empty */
    bool is_complete;  /* every primary has answered */
    bool is_auditing;
    char *lost; /* the group of --lost, or NULL */
};

#define MEMBERS_FOR(m, s)                                                                                    \
    for (struct member_link *m = (s)->members.all; m < (s)->members.all + (s)->members.count; m++)
#define ENTRIES_FOR(entry, s, m)                                                                             \
    for (struct slice entry = {0}; resp_next_element(buf_slice(&(s)->lists[(m) - (s)->members.all]), &entry);)

static struct slice text_of(struct slice entry, const char *name) {
    return resp_field(entry, name).text;
}

static bool has_state(struct slice entry, const char *state) {
    return slice_is(text_of(entry, "state"), state);
}

static bool is_coordinator(const struct member_link *m, struct slice id) {
    size_t len = strlen(m->group);
    return id.len > len && id.ptr[len] == ' ' && memcmp(id.ptr, m->group, len) == 0;
}

/* --- listing --- */

/* The sentinels may also watch groups that are no shards. */
static bool is_no_shard(const struct buf *reply) {
    return ctl_is_error(reply, ERROR_NO_TRANSACTIONS);
}

static bool is_auditing(struct survey *s, struct member_link *m) {
    struct slice info = ctl_reply_bytes(ctl_command(&m->link, "INFO", "cluster", NULL));
    if (!info_text_is(info, "transaction_audit_pending", "1")) return false;
    ctl_say(s->ctl, "%s is still comparing its transactions with the other shards, so its list may grow.\n",
            m->group);
    return true;
}

/* A replica stands in for a primary that does not answer. The primaries come first. */
static void fetch_lists(struct survey *s) {
    s->lists = mem_zalloc(s->members.count * sizeof(*s->lists));
    s->is_complete = true;
    MEMBERS_FOR(m, s) {
        bool is_listed = false;
        MEMBERS_FOR(other, s)
        is_listed |= s->lists[other - s->members.all].len && strcmp(other->group, m->group) == 0;
        if (is_listed) continue;
        if (m->is_primary && m->answers && is_auditing(s, m)) s->is_auditing = true;
        const struct buf *reply = m->answers ? ctl_command(&m->link, "CLUSTER", "TRANSACTIONS", NULL) : NULL;
        if (is_no_shard(reply)) continue;
        if (ctl_is_ok(&m->link, reply)) {
            buf_append_slice(&s->lists[m - s->members.all], buf_slice(reply));
            continue;
        }
        ctl_say(s->ctl, "%s, %s of %s, cannot be asked: %s\n", m->address.text,
                m->is_primary ? "the primary" : "a replica", m->group, m->link.why);
        s->is_complete &= !m->is_primary;
    }
}

/* Reads a pair of a database and a key, and quotes the key. */
static int64_t read_key(struct slice pair, struct buf *quoted) {
    struct slice db = {0}, key;
    resp_next_element(pair, &db);
    key = db;
    resp_next_element(pair, &key);
    struct slice name = resp_first_token(key).text;
    buf_append_quoted(quoted, name.ptr, name.len);
    return resp_first_token(db).count;
}

static void describe_state(struct slice entry, struct buf *out) {
    struct slice outcome = text_of(entry, "outcome");
    long long age_s = resp_field(entry, "age-ms").count / 1000;
    if (has_state(entry, "locked"))
        buf_printf(out, "has locked keys for %lld s", age_s);
    else if (has_state(entry, "unconfirmed"))
        buf_printf(out, "was executed %lld s ago", age_s);
    else
        buf_printf(out, "was %.*s by an operator %lld s ago", (int)outcome.len, outcome.ptr, age_s);
    if (has_state(entry, "contradicted"))
        buf_append_str(out, ", but its coordinator had decided otherwise: it is HALF APPLIED");
    const char *separator = ", and waits for ";
    for (struct slice group = {0}; resp_next_element(resp_field_value(entry, "waits-for"), &group);
         separator = ", ") {
        buf_append_str(out, separator);
        buf_append_slice(out, resp_first_token(group).text);
    }
}

static void print_entry(const struct member_link *m, struct slice entry) {
    struct buf out = {0};
    struct slice id = text_of(entry, "id"), finding = text_of(entry, "finding");
    long long unnamed = resp_field(entry, "key-count").count;
    if (finding.len) {
        buf_printf(&out, "On %s, %.*s", m->group, (int)finding.len, finding.ptr);
    } else {
        buf_printf(&out, "On %s, transaction '%.*s' ", m->group, (int)id.len, id.ptr);
        describe_state(entry, &out);
    }
    buf_append_str(&out, ".\n");
    for (struct slice pair = {0}; resp_next_element(resp_field_value(entry, "keys"), &pair); unnamed--) {
        buf_append_str(&out, "    ");
        int64_t db = read_key(pair, &out);
        if (db) buf_printf(&out, " in database %lld", (long long)db);
        buf_append_char(&out, '\n');
    }
    if (unnamed) buf_printf(&out, "    %lld more, too many to list or hidden from this user\n", unnamed);
    fputs(buf_cstr(&out), stdout);
    buf_deinit(&out);
}

static void put_text(struct json *j, const char *name, struct slice text) {
    char *copy = mem_strndup(text.ptr, text.len);
    json_string(j, name, copy);
    mem_free(copy);
}

static void print_entry_json(const struct member_link *m, struct slice entry) {
    struct json j = {0};
    json_open(&j, NULL, '{');
    json_string(&j, "event", "transaction");
    json_string(&j, "group", m->group);
    put_text(&j, "id", text_of(entry, "id"));
    put_text(&j, "state", text_of(entry, "state"));
    if (text_of(entry, "finding").len) put_text(&j, "finding", text_of(entry, "finding"));
    put_text(&j, "outcome", text_of(entry, "outcome"));
    json_int(&j, "age_ms", resp_field(entry, "age-ms").count);
    json_open(&j, "waits_for", '[');
    for (struct slice group = {0}; resp_next_element(resp_field_value(entry, "waits-for"), &group);)
        put_text(&j, NULL, resp_first_token(group).text);
    json_close(&j, ']');
    json_int(&j, "key_count", resp_field(entry, "key-count").count);
    json_open(&j, "keys", '[');
    for (struct slice pair = {0}; resp_next_element(resp_field_value(entry, "keys"), &pair);) {
        struct buf quoted = {0};
        json_open(&j, NULL, '{');
        json_int(&j, "db", read_key(pair, &quoted));
        put_text(&j, "name", (struct slice){quoted.ptr + 1, quoted.len - 2});
        json_close(&j, '}');
        buf_deinit(&quoted);
    }
    json_close(&j, ']');
    json_close(&j, '}');
    json_print(&j);
}

static void print_lists(const struct survey *s) {
    bool any = false;
    MEMBERS_FOR(m, s) {
        ENTRIES_FOR(entry, s, m) {
            (s->ctl->json ? print_entry_json : print_entry)(m, entry);
            any = true;
        }
    }
    if (!any)
        ctl_say(s->ctl, "No transaction is stuck%s.\n",
                s->is_complete && !s->is_auditing ? "" : " on the other shards");
    fflush(stdout);
}

/* --- the verdict --- */

struct evidence {
    const struct member_link *committed, *aborted; /* a server that knows that */
    const struct member_link *holder;              /* one that has the commit record */
    const struct member_link *failed;              /* one that is up, but does not tell */
    bool coordinator_is_up;
    unsigned replicas_without_record; /* of the coordinator, or silent */
};

static struct evidence collect_evidence(const struct survey *s, struct transaction *t) {
    struct evidence e = {0};
    MEMBERS_FOR(m, s) {
        const struct buf *reply =
            m->answers ? ctl_command(&m->link, "CLUSTER", "OUTCOME", buf_cstr(&t->id), NULL) : NULL;
        bool tells = ctl_is_ok(&m->link, reply), coordinates = is_coordinator(m, buf_slice(&t->id));
        bool is_up = reply || m->link.login_rejected;
        struct slice answer = tells ? buf_slice(reply) : SLICE(""), record = text_of(answer, "record");
        if (is_up && !tells && !is_no_shard(reply)) e.failed = m;
        if (slice_is(text_of(answer, "outcome"), "committed")) e.committed = m;
        if (slice_is(text_of(answer, "outcome"), "aborted")) e.aborted = m;
        if (record.len && e.holder == NULL) {
            e.holder = m;
            buf_clear(&t->record);
            buf_append_slice(&t->record, record);
        }
        e.coordinator_is_up |= coordinates && m->is_primary && is_up;
        e.replicas_without_record += coordinates && !m->is_primary && record.len == 0;
    }
    return e;
}

static void judge(const struct survey *s, struct transaction *t) {
    struct ctl *c = s->ctl;
    struct evidence e = {0};
    /* A coordinator may be waiting for its replicas or its disk. */
    CTL_WAIT(w, &c->link, CTL_WAIT_BRIEF_MS) {
        e = collect_evidence(s, t);
        if (!e.coordinator_is_up || e.committed || e.aborted || e.failed) break;
    }
    const char *id = buf_cstr(&t->id);
    int len = (int)strcspn(id, " ");
    bool is_lost = s->lost && slice_eq(slice_of(s->lost), (struct slice){id, (size_t)len});
    ctl_say(c, "Transaction '%s' ", id);
    if (e.committed && e.aborted) {
        ctl_say(c, "stays: %s says that it is committed, and %s that it is aborted.\n",
                e.committed->address.text, e.aborted->address.text);
    } else if (e.aborted) {
        t->verdict = ABORT;
        ctl_say(c, "will be aborted: %s knows that it has no effect on any shard.\n",
                e.aborted->address.text);
    } else if (e.holder && (e.committed || (!e.coordinator_is_up && e.replicas_without_record == 0))) {
        t->verdict = COMMIT;
        ctl_say(c, "will be committed, with the writes that %s has recorded.\n", e.holder->address.text);
    } else if (e.failed) {
        ctl_say(c, "stays, because %s may know its outcome but does not tell: %s\n", e.failed->address.text,
                e.failed->link.why);
    } else if (e.coordinator_is_up) {
        ctl_say(c, "stays: %.*s is up, and has not decided yet. 'torc-ctl check' says what it waits for.\n",
                len, id);
    } else if (!is_lost) {
        ctl_say(c, "stays: %s. Bring %.*s back. If its primary is gone for good, add --lost %.*s.\n",
                e.committed ? "it is committed, but only its coordinator has the writes"
                            : "only its coordinator knows the outcome",
                len, id, len, id);
    } else if (e.holder) {
        t->verdict = COMMIT;
        ctl_say(
            c, "will be committed, with the writes that %s has recorded. Other replicas of %s may lack it.\n",
            e.holder->address.text, s->lost);
    } else {
        t->verdict = ABORT;
        if (e.committed)
            ctl_say(c, "will be HALF APPLIED: %s has applied it, but its other writes are lost with %s.\n",
                    e.committed->group, s->lost);
        else
            ctl_say(c, "will be aborted without proof. If %s had committed it, it is half applied.\n",
                    s->lost);
    }
}

/* --- resolving --- */

static bool read_lock(struct member_link *m, struct slice id, bool *is_locked) {
    const struct buf *reply = ctl_command(&m->link, "CLUSTER", "TRANSACTIONS", NULL);
    *is_locked = false;
    if (!ctl_is_ok(&m->link, reply)) return false;
    for (struct slice entry = {0}; resp_next_element(buf_slice(reply), &entry);)
        *is_locked |= has_state(entry, "locked") && slice_eq(text_of(entry, "id"), id);
    return true;
}

static bool send_verdict(struct ctl *c, struct member_link *m, const struct transaction *t) {
    const struct slice words[] = {SLICE("CLUSTER"), SLICE("RESOLVE"), buf_slice(&t->id),
                                  t->verdict == COMMIT ? SLICE("COMMIT") : SLICE("ABORT"),
                                  buf_slice(&t->record)};
    const struct buf *reply = ctl_command_argv(&m->link, words, t->verdict == COMMIT ? 5 : 4);
    if (!ctl_is_ok(&m->link, reply)) return false;
    if (resp_first_token(buf_slice(reply)).count == 0)
        ctl_say(c, "On %s, transaction '%.*s' has ended by itself meanwhile.\n", m->group, (int)t->id.len,
                t->id.ptr);
    bool is_locked;
    CTL_WAIT(w, &m->link, CTL_WAIT_MS) {
        if (!read_lock(m, buf_slice(&t->id), &is_locked)) return false;
        if (!is_locked) return true;
    }
    snprintf(m->link.why, sizeof(m->link.why), "the keys are still locked; its log may say why");
    return false;
}

/* A server that is missing may hold the same lock, and must come to the same outcome. */
static void warn_of_silent_shards(const struct survey *s, const struct transaction *t) {
    MEMBERS_FOR(m, s) {
        if (t->verdict == COMMIT && m->is_primary && !m->answers && !is_coordinator(m, buf_slice(&t->id)))
            ctl_say(s->ctl,
                    "    %s may have a part too. Repeat this when it is back, before you remove a shard.\n",
                    m->group);
    }
}

static struct transaction *find(struct transaction *all, size_t count, struct slice id) {
    for (size_t i = 0; i < count; i++)
        if (slice_eq(buf_slice(&all[i].id), id)) return &all[i];
    return NULL;
}

static int carry_out(const struct survey *s, struct transaction *all, size_t count) {
    size_t refused = 0;
    int code = 0;
    for (size_t i = 0; i < count; i++)
        refused += all[i].verdict == REFUSED;
    if (count == 0) {
        ctl_say(s->ctl, "No primary that answers has a lock to resolve.\n");
        return !s->is_complete;
    }
    if (refused < count && !ctl_confirm(s->ctl)) return ctl_declined(s->ctl);
    MEMBERS_FOR(m, s) {
        ENTRIES_FOR(entry, s, m) {
            const struct transaction *t = find(all, count, text_of(entry, "id"));
            if (m->is_primary && has_state(entry, "locked") && t->verdict != REFUSED &&
                !send_verdict(s->ctl, m, t))
                code = ctl_fail(m->address.text, m->link.why);
        }
    }
    if (refused) return ctl_fail("resolve", "not every transaction could be resolved");
    return code ? code : ctl_done(s->ctl, "Done.");
}

static int resolve(const struct survey *s) {
    struct transaction *all = NULL;
    size_t count = 0;
    MEMBERS_FOR(m, s) {
        ENTRIES_FOR(entry, s, m) {
            if (!m->is_primary || !has_state(entry, "locked") || find(all, count, text_of(entry, "id")))
                continue;
            all = mem_realloc(all, (count + 1) * sizeof(*all));
            struct transaction *t = &all[count++];
            *t = (struct transaction){.verdict = REFUSED};
            buf_append_slice(&t->id, text_of(entry, "id"));
            judge(s, t);
            warn_of_silent_shards(s, t);
        }
    }
    int code = carry_out(s, all, count);
    for (size_t i = 0; i < count; i++) {
        buf_deinit(&all[i].id);
        buf_deinit(&all[i].record);
    }
    mem_free(all);
    return code;
}

/* --- forgetting --- */

/* An open resolution stays while its coordinator can still contradict it. */
static bool may_forget(const struct survey *s, struct slice entry) {
    bool may_return = false;
    MEMBERS_FOR(m, s) may_return |= is_coordinator(m, text_of(entry, "id"));
    return has_state(entry, "contradicted") || (has_state(entry, "resolved") && !may_return);
}

static int forget(const struct survey *s) {
    size_t count = 0;
    int code = 0;
    MEMBERS_FOR(m, s) {
        ENTRIES_FOR(entry, s, m) count += m->is_primary && may_forget(s, entry);
    }
    if (count == 0) {
        ctl_say(s->ctl, "No resolution is contradicted, or belongs to a shard that was removed.\n");
        return !s->is_complete;
    }
    ctl_say(s->ctl,
            "Reports of half-applied changes, and resolutions whose coordinator was removed, will be "
            "forgotten: %zu. "
            "Their keys stay as they are, so repair these first.\n",
            count);
    if (!ctl_confirm(s->ctl)) return ctl_declined(s->ctl);
    MEMBERS_FOR(m, s) {
        ENTRIES_FOR(entry, s, m) {
            const struct slice words[] = {SLICE("CLUSTER"), SLICE("RESOLVE"), text_of(entry, "id"),
                                          SLICE("FORGET")};
            if (m->is_primary && may_forget(s, entry) &&
                !ctl_is_ok(&m->link, ctl_command_argv(&m->link, words, 4)))
                code = ctl_fail(m->address.text, m->link.why);
        }
    }
    return code ? code : ctl_done(s->ctl, "Done.");
}

/* --- the command --- */

/* Returns why --lost cannot be believed, or NULL. */
static const char *check_lost(const struct survey *s) {
    MEMBERS_FOR(m, s) {
        if (m->is_primary && strcmp(m->group, s->lost) == 0)
            return m->answers || m->link.login_rejected ? "its primary is up, so it is not lost" : NULL;
    }
    return "there is no such group";
}

static int run(struct survey *s, int (*change)(const struct survey *s)) {
    if (s->lost && check_lost(s)) return ctl_fail(s->lost, check_lost(s));
    fetch_lists(s);
    print_lists(s);
    int code = change ? change(s) : !s->is_complete || s->is_auditing;
    for (size_t i = 0; i < s->members.count; i++)
        buf_deinit(&s->lists[i]);
    mem_free(s->lists);
    return code;
}

int ctl_transactions(struct ctl *c, int count, char **words) {
    struct survey s = {.ctl = c};
    if (!ctl_take_options((struct ctl_option[]){{"--lost", NULL, &s.lost}, {0}}, &count, words))
        return CTL_USAGE;
    bool resolves = count == 1 && strcmp(words[0], "resolve") == 0,
         forgets = count == 1 && strcmp(words[0], "forget") == 0;
    if (!resolves && (s.lost || (count && !forgets))) return CTL_USAGE;
    /* A standby replica never takes over by itself, but may have the commit record of a lost group. */
    bool is_open = (s.lost ? member_links_open : member_links_open_main_site)(&s.members, c);
    int code = is_open ? run(&s, resolves ? resolve : forgets ? forget : NULL) : 1;
    member_links_close(&s.members);
    return code;
}
