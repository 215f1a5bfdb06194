/* `torc-ctl drill`: does each step of a takeover that changes no role and no key.
 *
 *      each standby sentinel has the record, plans the takeover, and says whether writes would work after it
 *      each standby server can write its state, receives the stream up to now, and has room for the data
 *      the old servers would keep their diverged data
 *      the copies equal their primaries (verify.c) */
#include "common/base/split.h"
#include "common/health/refusals.h"
#include "common/health/takeover.h"
#include "common/health/write_needs.h"
#include "common/metrics/info_text.h"
#include "common/record/applied.h"
#include "ctl/commands/commands.h"
#include "ctl/commands/standby_data.h"
#include "ctl/core/view.h"
#include <stdarg.h>
#include <stdio.h>

struct drill {
    struct ctl *ctl;
    const struct record *record;
    unsigned problems, silent_primaries;
    bool
        lacks_forecast; /* a sentinel of release 0.3.0 makes none, so the servers are asked for their needs */
};

/* What a copy is compared with. */
struct primary_facts {
    struct standby_copy position;
    struct takeover limits;
    bool is_cluster;
};

__attribute__((format(printf, 2, 3))) static void report_problem(struct drill *d, const char *format, ...) {
    struct buf text = {0};
    va_list args;
    va_start(args, format);
    buf_vprintf(&text, format, args);
    va_end(args);
    ctl_say(d->ctl, "PROBLEM: %s\n", buf_cstr(&text));
    if (d->ctl->json) ctl_print_event("problem", buf_cstr(&text));
    buf_deinit(&text);
    d->problems++;
}

static bool is_at_standby(const struct drill *d, const struct record_member *m) {
    return strcmp(m->site, d->record->standby) == 0;
}

/* --- sentinels --- */

/* This and fetch_forecast set l->why on failure. */
static bool await_record(const struct drill *d, struct ctl_link *l) {
    CTL_WAIT(w, l, CTL_WAIT_BRIEF_MS) {
        struct view view = {0};
        bool fetched = view_fetch(&view, l), is_current = record_compare(&view.record, d->record) >= 0;
        view_deinit(&view);
        if (!fetched || is_current) return fetched;
    }
    snprintf(l->why, sizeof(l->why), "its record is out of date");
    return false;
}

/* Release 0.3.0 tells only in the text of its plan which servers have reported. */
static void read_old_plan(const struct drill *d, struct ctl_link *l, struct findings *out) {
    const struct record *r = d->record;
    struct buf plan = {0};
    ctl_field(buf_slice(&l->reply), "plan", &plan);
    for (const struct record_group *g = r->groups; g < r->groups + r->group_count; g++)
        for (const struct record_member *m = g->members; m < g->members + g->member_count; m++) {
            char line[ADDRESS_MAX + 16];
            snprintf(line, sizeof(line), " %s:%u takes part\n", m->host, m->port);
            if (!is_at_standby(d, m) || strstr(buf_cstr(&plan), line)) continue;
            findings_add(out, FINDING_PROBLEM, g->name, "The sentinel gets no record from %s of %s.",
                         ADDRESS_OF(m).text, g->name);
            findings_fix(out, "Check the connection, and the sentinel's password for the servers.");
        }
    buf_deinit(&plan);
}

static bool is_surveying(const struct buf *reply) {
    struct buf state = {0};
    bool surveys = strcmp(ctl_field(buf_slice(reply), "state", &state), "surveying") == 0;
    buf_deinit(&state);
    return surveys;
}

/* A plan only asks the servers for reports, and the sentinel drops it unless it is started. */
static bool fetch_forecast(struct drill *d, struct ctl_link *l, struct findings *forecast) {
    if (!ctl_is_ok(l, ctl_command(l, "SENTINEL", "RECOVER", "PLAN", "TAKEOVER", "", "", NULL))) return false;
    CTL_WAIT(w, l, CTL_WAIT_MS) {
        const struct buf *reply = ctl_command(l, "SENTINEL", "RECOVER", "FORECAST", NULL);
        if (reply == NULL) return false;
        if (ctl_is_error(reply, ERROR_TRYAGAIN)) continue;
        if (findings_read(forecast, buf_slice(reply))) return true;
        d->lacks_forecast = true;
        if (!ctl_is_ok(l, ctl_command(l, "SENTINEL", "RECOVER", "STATE", NULL))) return false;
        if (is_surveying(&l->reply)) continue;
        read_old_plan(d, l, forecast);
        return true;
    }
    snprintf(l->why, sizeof(l->why), "its survey of the servers does not end");
    return false;
}

/* Reports the findings from `first` on, except those that an earlier sentinel has had too. */
static void report_forecast(struct drill *d, const char *sentinel, const struct findings *all,
                            unsigned first) {
    for (unsigned i = first; i < all->count; i++) {
        bool is_new = true;
        for (unsigned k = 0; k < first; k++)
            is_new &= strcmp(all->all[k].text, all->all[i].text) != 0;
        if (is_new)
            report_problem(d, "A takeover by the sentinel %s: %s %s", sentinel, all->all[i].text,
                           all->all[i].fix);
    }
}

static void check_sentinels(struct drill *d) {
    const struct record *r = d->record;
    struct findings forecasts = {0};
    if (r->standby_sentinel_count == 0)
        report_problem(d, "%s has no sentinel. Start one there with 'site %s'.", r->standby, r->standby);
    for (unsigned i = 0; i < r->standby_sentinel_count; i++) {
        const struct record_sentinel *s = &r->standby_sentinels[i];
        struct ctl_link link;
        unsigned known = forecasts.count;
        struct address address = ADDRESS_OF(s);
        ctl_link_init_like(&link, &d->ctl->link);
        if (ctl_link_reach(&link, address.text, CTL_GIVE_UP_MS) && await_record(d, &link) &&
            fetch_forecast(d, &link, &forecasts))
            report_forecast(d, address.text, &forecasts, known);
        else
            report_problem(d, "The sentinel %s cannot plan a takeover: %s.", address.text, link.why);
        ctl_link_deinit(&link);
    }
    findings_deinit(&forecasts);
}

/* --- servers --- */

/* `facts` may be NULL. Returns whether the server has answered. */
static bool check_main_server(struct drill *d, const struct record_group *g, const struct record_member *m,
                              struct primary_facts *facts) {
    struct ctl_link link;
    struct standby_copy copy;
    struct buf value = {0};
    ctl_server_link_init(d->ctl, &link);
    bool answers = standby_copy_read(&copy, &link, m);
    if (answers) {
        struct slice reply =
            ctl_reply_bytes(ctl_command(&link, "CONFIG", "GET", "discarded-data-files", NULL));
        if (strcmp(ctl_field(reply, "discarded-data-files", &value), "0") == 0)
            report_problem(d,
                           "%s: on its return, %s would destroy the writes that the standby site lacks. Set "
                           "its discarded-data-files above 0.",
                           g->name, copy.address.text);
    }
    if (answers && facts) {
        struct slice info = ctl_reply_bytes(ctl_command(&link, "INFO", "memory", "cluster", NULL));
        *facts =
            (struct primary_facts){copy, takeover_read(info), info_text_is(info, "cluster_enabled", "1")};
    } else if (facts) {
        d->silent_primaries++;
        report_problem(d, "%s: the primary %s cannot be asked: %s.", g->name, copy.address.text, link.why);
    }
    buf_deinit(&value);
    ctl_link_deinit(&link);
    return answers;
}

/* Returns why the member could not take over, or NULL. */
static const char *copy_obstacle(struct standby_copy *copy, struct ctl_link *l, const struct record_member *m,
                                 const struct primary_facts *primary) {
    CTL_WAIT(w, l, CTL_WAIT_MS) {
        if (!standby_copy_read(copy, l, m)) return l->why;
        if (!copy->is_linked) return "it does not follow its primary";
        if (copy->epoch >= primary->position.epoch && copy->offset >= primary->position.offset &&
            copy->complete_until_ms)
            break;
        if (ctl_wait_is_last(&w)) return "it is more than 20 seconds behind";
    }
    if (!ctl_is_ok(l, ctl_command(l, "GUARD", "PROBE", NULL))) return l->why;
    const struct buf *reply = ctl_command(l, "INFO", NULL);
    if (!ctl_is_ok(l, reply)) return l->why;
    struct slice info = buf_slice(reply);
    struct takeover takeover = takeover_read(info);
    enum takeover_obstacle obstacle = takeover_from(&takeover, &primary->limits);
    if (obstacle == TAKEOVER_INDEXES) return "it is still building its search indexes";
    if (obstacle == TAKEOVER_FILES) return "it has not saved its latest full sync";
    if (obstacle == TAKEOVER_MEMORY)
        return takeover.maxdisk ? "its maxmemory and maxdisk are below the size of the data"
                                : "its maxmemory is below the size of the data";
    if (info_text_is(info, "disk_status", "failing")) return "it cannot write values to its disk";
    if (info_text_int(info, "disk_damaged_keys")) return "it cannot read some values from its disk";
    if (info_text_is(info, "cluster_enabled", "1") != primary->is_cluster)
        return "its cluster-enabled differs from the primary's";
    if (info_text_is(info, "aof_last_write_status", "err") ||
        info_text_is(info, "rdb_last_bgsave_status", "err"))
        return "it cannot write its data files";
    return NULL;
}

static struct slice option_in(const struct buf *reply, const char *name, struct buf *value) {
    return slice_of(ctl_field(buf_slice(reply), name, value));
}

static bool fetch_needs(struct ctl_link *l, struct write_needs *needs) {
    struct buf value = {0};
    unsigned *replicas = needs->replicas;
    const struct buf *reply = ctl_command(l, "CONFIG", "GET", "min-replicas-*", "promise", NULL);
    if (!ctl_is_ok(l, reply)) return false;
    replicas[NEED_REPLICAS_ACK] = (unsigned)info_text_number(option_in(reply, "min-replicas-ack", &value));
    if (info_text_number(option_in(reply, "min-replicas-max-lag", &value)))
        replicas[NEED_REPLICAS_TO_WRITE] =
            (unsigned)info_text_number(option_in(reply, "min-replicas-to-write", &value));
    for (struct slice rest = option_in(reply, "promise", &value), before = SLICE(""); rest.len;) {
        struct slice word = slice_take_until(&rest, ' ');
        if (slice_is(before, "replicas") && info_text_number(word) > replicas[NEED_PROMISE])
            replicas[NEED_PROMISE] = (unsigned)info_text_number(word);
        before = word;
    }
    buf_deinit(&value);
    return true;
}

/* What a sentinel's forecast would say of this member as the primary. */
static void check_writes(struct drill *d, struct ctl_link *l, const struct record_group *g,
                         const struct record_member *m) {
    struct findings found = {.has_file = applied_text(d->record).len > 0};
    struct write_prospect p = {.group = g, .primary = m};
    for (unsigned i = 0; i < g->member_count; i++)
        p.working |= (uint64_t)is_at_standby(d, &g->members[i]) << i;
    refusals_find_as_primary(ctl_reply_bytes(ctl_command(l, "INFO", NULL)), ADDRESS_OF(m).text, g->name,
                             &found);
    if (!fetch_needs(l, &p.needs))
        ctl_say(d->ctl, "Note: the options of %s may demand more replicas, but cannot be read: %s\n",
                ADDRESS_OF(m).text, l->why);
    write_needs_find_all(&p, &found);
    for (unsigned i = 0; i < found.count; i++)
        report_problem(d, "After a takeover: %s %s", found.all[i].text, found.all[i].fix);
    findings_deinit(&found);
}

static void check_group(struct drill *d, const struct record_group *g) {
    struct primary_facts primary;
    unsigned promotable = 0;
    if (is_at_standby(d, record_primary(g))) {
        report_problem(d, "%s: its primary is at the standby site, because a switch has not finished.",
                       g->name);
        return;
    }
    if (!check_main_server(d, g, record_primary(g), &primary)) return;
    for (const struct record_member *m = g->members; m < g->members + g->member_count; m++) {
        struct ctl_link link;
        struct standby_copy copy;
        if (!is_at_standby(d, m)) {
            if (m != record_primary(g)) check_main_server(d, g, m, NULL);
            continue;
        }
        ctl_server_link_init(d->ctl, &link);
        const char *obstacle = copy_obstacle(&copy, &link, m, &primary);
        if (obstacle) report_problem(d, "%s: %s is not ready: %s.", g->name, copy.address.text, obstacle);
        if (obstacle == NULL && d->lacks_forecast) check_writes(d, &link, g, m);
        promotable += obstacle == NULL && copy.is_promotable;
        ctl_link_deinit(&link);
    }
    if (promotable == 0)
        report_problem(d, "%s has no server at %s that is ready, and whose replica-priority is above 0.",
                       g->name, d->record->standby);
}

/* --- the command --- */

static int run(struct drill *d, bool is_quick) {
    const struct record *r = d->record;
    if (r->standby[0] == 0)
        return ctl_fail("drill", "there is no standby site; 'torc-ctl standby' names one");
    check_sentinels(d);
    for (unsigned i = 0; i < r->group_count; i++)
        check_group(d, &r->groups[i]);
    if (d->problems == 0 && !is_quick && ctl_verify(d->ctl, 0, NULL) != 0)
        report_problem(d, "Not every copy could be proved equal to its primary.");
    bool has_copies = standby_announce_loss(d->ctl, r, r->standby);
    if (has_copies && d->silent_primaries && d->silent_primaries == r->group_count)
        return ctl_fail("drill", "no primary can be asked, so the standby's servers were not tested. If the "
                                 "main site is lost, run 'torc-ctl takeover', which needs no drill");
    if (!has_copies || d->problems)
        return ctl_fail("drill", "the standby site is not ready. Nothing was changed");
    return ctl_done(d->ctl, is_quick ? "The standby site could take over. Its data was not compared."
                                     : "The standby site could take over.");
}

int ctl_drill(struct ctl *c, int count, char **words) {
    bool is_quick = false;
    struct view view = {0};
    if (!ctl_take_options((struct ctl_option[]){{"--quick", .flag = &is_quick}, {0}}, &count, words) || count)
        return CTL_USAGE;
    int code = view_fetch(&view, &c->link) ? run(&(struct drill){.ctl = c, .record = &view.record}, is_quick)
                                           : ctl_fail("the record cannot be read", c->link.why);
    view_deinit(&view);
    return code;
}
