/* The states and moves of the model that standby_world.h describes. A state names records by their number in
 * a table, so it is copied and hashed as bytes. A move that is not possible leaves the state unchanged. */
#include "tests/sim/sentinel/standby_world.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/failover/server_rules.h"
#include "sentinel/failover/failover.h"
#include "sentinel/rebuild/rebuild.h"
#include "sentinel/record/changes.h"
#include "sentinel/record/standby_changes.h"
#include <stdio.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

#define SERVERS      4
#define SUBSETS      (1u << SERVERS)
#define MAIN_SITE    3u         /* its servers, as a set */
#define ALL_WAITS_US 1200000000 /* outlasts each bounded wait of a failover */
#define NEWS_US      1000000    /* a restarted sentinel needs this long to reach the other site */
#define REGISTERS    3
#define RECORDS_MAX  30000
#define STATES_MAX   20000000
#define SOME_RUN     "1111111111111111111111111111111111111111"
#define TAKEN_OVER   "taken-over yes\n" /* an unknown line, which all records after a takeover inherit */

struct server {
    uint32_t fence, data_epoch;
    uint16_t record, promised; /* the latter is a record of the promised generation */
    uint8_t writes, leads;     /* `writes` has a bit for each */
    bool restarted, uncertain; /* until it leads or has caught up */
};

struct world {
    struct server servers[SERVERS];
    struct server latest;          /* the primary of the highest generation and epoch */
    uint16_t registers[REGISTERS]; /* their records; 0: not begun */
    uint8_t owed, violation;
    struct standby_bounds left;
    bool is_taken_over;
};

enum event {
    ADOPT,
    READMIT,
    SYNC,
    WRITE,
    FAIL_OVER,
    HAND_OVER,
    SETTLE,
    SWITCH,
    TOGGLE,
    OUTAGE,
    REBUILD,
    TAKE_OVER,
    OVERRULE,
    EVENTS
};
enum violation { NONE, UNASKED_PRIMARY, UNASKED_VOTES, EARLIER_EPOCH, HASTY_ELECTION, OUTRANKED };

/* `actor` is a register, a primary or a site. `object` is a server, or the set of those that answer. */
struct step {
    enum event event;
    unsigned actor, object, detail;
};

static const char *const sites[] = {"main", "far"};
static struct standby_bounds bounds;
static unsigned milestones, step_count, record_count;
static struct step steps[512];
static struct record *records[RECORDS_MAX];
static struct map numbers; /* of records: by their text, and by the inputs of the change that made them */

/* --- records --- */

static const struct record_group *group_of(unsigned record) {
    return records[record]->groups;
}

static unsigned primary_of(unsigned record) {
    return (unsigned)(group_of(record)->primary[0] - 'a');
}

static bool recall(struct slice key, uint16_t *record) {
    uintptr_t found = (uintptr_t)map_get(&numbers, key);
    *record = found ? (uint16_t)(found - 1) : 0;
    return found != 0;
}

static uint16_t remember(struct slice key, unsigned record) {
    map_put(&numbers, key, (void *)(uintptr_t)(record + 1));
    return (uint16_t)record;
}

static void copy_record(struct record *to, const struct record *from, struct buf *text) {
    struct buf error = {0};
    record_print(from, text);
    if (!record_parse(to, buf_slice(text), &error)) panic("%s", buf_cstr(&error));
}

static uint16_t number_of(const struct record *r) {
    struct buf text = {0};
    uint16_t number;
    record_print(r, &text);
    if (!recall(buf_slice(&text), &number)) {
        number = remember(buf_slice(&text), ++record_count);
        must(number < RECORDS_MAX);
        records[number] = mem_zalloc(sizeof(*r));
        buf_clear(&text);
        copy_record(records[number], r, &text);
    }
    buf_deinit(&text);
    return number;
}

/* The record after an event, or 0 if it is refused. SETTLE takes the primary's report, READMIT a server, and
 * FAIL_OVER a promotion. */
static uint16_t changed(unsigned record, enum event event, uint64_t operand,
                        const struct record_promotion *p) {
    const uint64_t inputs[] = {event, record, operand, p ? (uint64_t)p->primary[0] << 8 | p->loss : 0};
    struct slice key = {(const char *)inputs, sizeof(inputs)};
    uint16_t result;
    if (recall(key, &result)) return result;
    struct record r = {0};
    struct buf text = {0};
    bool ok;
    copy_record(&r, records[record], &text);
    if (event == SWITCH)
        ok = r.standby[0] && record_set_standby(&r, standby_other_site(&r, r.standby), &text);
    else if (event == READMIT)
        ok = record_readmit_member(&r, "g", r.groups->members[operand].id, r.groups->epoch, &text);
    else if (event == TOGGLE)
        ok = record_set_standby(&r, r.standby[0] ? "" : sites[1], &text);
    else
        ok = p ? record_promote(&r, p, &text) : record_settle_marks(&r, "g", r.groups->epoch, operand, &text);
    result = remember(key, ok ? number_of(&r) : 0);
    record_deinit(&r);
    buf_deinit(&text);
    return result;
}

/* --- servers --- */

static bool obeys(const struct server *s, unsigned record) {
    return rule_obeys(records[s->promised]->generation, records[record]->generation);
}

static void note_primary(struct world *w, const struct server *s) {
    int order = generation_compare(records[s->record]->generation, records[w->latest.record]->generation);
    if (order > 0 || (order == 0 && s->data_epoch >= w->latest.data_epoch))
        w->latest = (struct server){.record = s->record, .data_epoch = s->data_epoch, .writes = s->writes};
}

static void adopt(struct world *w, unsigned record, unsigned at) {
    struct server *s = &w->servers[at];
    const struct record_group *g = group_of(record);
    if (!obeys(s, record) || record_compare(records[record], records[s->record]) <= 0) return;
    if (!record_continues(group_of(s->record), g)) w->violation = EARLIER_EPOCH;
    s->record = s->promised = (uint16_t)record;
    if (s->fence <= g->epoch) s->fence = 0; /* the record's epoch says as much */
    s->leads = primary_of(record) == at && record_may_lead(g, SOME_RUN, true) && s->fence == 0;
    if (!s->leads) return;
    s->restarted = s->uncertain = false;
    s->data_epoch = (uint32_t)g->epoch;
    note_primary(w, s);
}

/* The replica links to the primary and catches up. With `write`, it acknowledges a new write. */
static void replicate(struct world *w, unsigned primary, unsigned replica, bool write) {
    struct server *p = &w->servers[primary], *r = &w->servers[replica];
    const struct record_group *g = group_of(p->record);
    if (!p->leads || primary_of(r->record) != primary || g->epoch < r->fence ||
        g->epoch < group_of(r->record)->epoch ||
        !rule_same_generation(records[p->record]->generation, records[r->record]->generation))
        return;
    bool follows_takeover = records[p->record]->others.len > 0;
    if (write) {
        if (w->left.writes == 0 || (g->acks && !record_ack_counts(g, &g->members[replica]))) return;
        uint8_t bit = (uint8_t)(1 << --w->left.writes);
        p->writes |= bit;
        if (follows_takeover || !w->is_taken_over) w->owed |= bit;
        note_primary(w, p);
    }
    if (follows_takeover && r->writes & ~p->writes && g->members[replica].standby)
        milestones |= STANDBY_RETURNED;
    if (g->epoch > group_of(r->record)->epoch) r->fence = (uint32_t)g->epoch;
    r->writes = p->writes;
    r->data_epoch = p->data_epoch;
    r->restarted = r->uncertain = false;
}

/* The servers of `losing` come back with their first snapshot. The fence stands for their new run ids. */
static void restart_main_site(struct world *w, unsigned losing) {
    uint32_t next_epoch = (uint32_t)group_of(w->registers[0])->epoch + 1;
    uint8_t kept = 0;
    w->left.outages--;
    for (unsigned i = 0; i < SERVERS; i++) {
        struct server *s = &w->servers[i];
        if (losing >> i & 1) {
            s->writes = 0;
            s->data_epoch = 1;
            s->uncertain = true;
        }
        if (MAIN_SITE >> i & 1) {
            s->restarted = true;
            s->leads = false;
            if (s->fence < next_epoch) s->fence = next_epoch;
        }
        if (!s->restarted || !bounds.without_acks) kept |= s->writes;
    }
    w->owed &= kept;
}

/* A primary reports its record's version once a replica that counts there has all its writes. */
static uint64_t reported_version(const struct world *w, const struct server *s) {
    const struct record_group *g = group_of(s->record);
    bool satisfied = !s->leads;
    for (unsigned i = 0; !satisfied && i < SERVERS; i++)
        satisfied = w->servers[i].writes == s->writes && w->servers[i].data_epoch == s->data_epoch &&
                    record_ack_counts(g, &g->members[i]);
    return satisfied ? records[s->record]->version : 1;
}

/* --- failovers --- */

static uint64_t offset_of(const struct server *s) {
    return 1 + (uint64_t)__builtin_popcount(s->writes);
}

static void answer(struct server *s, struct failover *f, const struct failover_out *out, int64_t now_us) {
    if (out->kind == FAILOVER_OUT_FENCE_MEMBER) {
        if (out->epoch > s->fence) s->fence = (uint32_t)out->epoch;
        s->leads = false;
        failover_member_fenced(f, out->to, out->epoch, 0, now_us);
    } else {
        struct member_position position = {.run = SOME_RUN,
                                           .epoch = s->data_epoch,
                                           .offset = offset_of(s),
                                           .completeness = s->uncertain ? DATA_UNCERTAIN : DATA_COMPLETE};
        failover_member_detached(f, out->to, &position, now_us);
    }
}

/* Runs a failover in which the servers of `answering` take part. Returns its record, or 0 if it is stuck. */
static uint16_t run_failover(struct world *w, unsigned record, unsigned answering, const char *target,
                             int64_t limit_us) {
    struct observed_state observed[SERVERS];
    for (unsigned i = 0; i < SERVERS; i++) {
        const struct server *s = &w->servers[i];
        enum member_state state = i != primary_of(record) && !s->restarted ? MEMBER_FOLLOWING
                                  : s->leads                               ? MEMBER_LEADING
                                                                           : MEMBER_FENCED;
        if (answering >> i & 1 && !obeys(s, record)) return 0;
        observed[i] = (struct observed_state){.state = answering >> i & 1 ? state : MEMBER_SILENT,
                                              .run = SOME_RUN,
                                              .guarded = true,
                                              .epoch = s->data_epoch,
                                              .version = reported_version(w, s),
                                              .offset = offset_of(s),
                                              .priority = 100};
    }
    struct failover *f =
        failover_create(target ? FAILOVER_PLANNED : FAILOVER_UNPLANNED, records[record], group_of(record),
                        observed, &(struct last_heartbeat){0}, target, 0, 0);
    struct failover_out out;
    uint16_t result = 0;
    for (int64_t now_us = 0; result == 0 && now_us <= limit_us; now_us += limit_us ? limit_us / 2 : 1) {
        failover_tick(f, now_us);
        while (failover_next(f, &out)) {
            if (out.kind == FAILOVER_OUT_FENCE_SENTINEL)
                failover_sentinel_fenced(f, out.to, out.epoch, 0, now_us);
            else if (out.kind == FAILOVER_OUT_PROPOSE)
                result = changed(record, FAIL_OVER, 0, &out.promotion);
            else if (answering >> (out.to[0] - 'a') & 1)
                answer(&w->servers[out.to[0] - 'a'], f, &out, now_us);
        }
    }
    failover_destroy(&f);
    return result;
}

static bool primary_serves(const struct world *w, unsigned record) {
    const struct server *p = &w->servers[primary_of(record)];
    return p->leads && p->data_epoch == group_of(record)->epoch;
}

/* Whether the main site has been down, and one of the answering standby servers knows of a takeover. */
static bool news_is_coming(const struct world *w, unsigned record, unsigned answering) {
    for (unsigned i = 0; w->servers[0].restarted && w->servers[1].restarted && i < SERVERS; i++)
        if ((answering & ~MAIN_SITE) >> i & 1 && !obeys(&w->servers[i], record)) return true;
    return false;
}

static void fail_over(struct world *w, const struct step *step) {
    unsigned record = w->registers[step->actor];
    const struct record_group *g = group_of(record);
    const struct record_member *target = step->event == HAND_OVER ? &g->members[step->detail] : NULL;
    bool is_free = target ? target->standby : record_group_is_rebuilt(g);
    if (!is_free && w->left.failovers == 0) return;
    if (target && (!(step->object >> primary_of(record) & 1) || !primary_serves(w, record))) return;
    if (bounds.without_acks && w->left.outages) return;
    struct world after = *w;
    if (news_is_coming(w, record, step->object)) {
        if (run_failover(&after, record, step->object & MAIN_SITE, NULL, NEWS_US))
            w->violation = HASTY_ELECTION;
        return;
    }
    /* A handover that has to wait only confirms its primary. */
    uint16_t result =
        run_failover(&after, record, step->object, target ? target->id : NULL, target ? 0 : ALL_WAITS_US);
    if (result == 0) return;
    *w = after;
    w->left.failovers -= !is_free;
    w->registers[step->actor] = result;
    const struct record_member *chosen = &g->members[primary_of(result)];
    if (w->servers[primary_of(result)].restarted && step->object == MAIN_SITE)
        milestones |= STANDBY_RESTARTED_ALONE;
    if (w->servers[primary_of(result)].uncertain) milestones |= STANDBY_RESTARTED_WITH_LOSS;
    if (chosen->standby) milestones |= STANDBY_SWITCHED;
    if (chosen->standby && sites_is_standby(records[record], chosen->site)) w->violation = UNASKED_PRIMARY;
}

static void readmit(struct world *w, uint16_t *record, unsigned at) {
    const struct record_group *g = group_of(*record);
    if (g->members[at].away && w->servers[at].data_epoch == g->epoch)
        *record = changed(*record, READMIT, at, NULL);
}

static void change(struct world *w, uint16_t *record, enum event event) {
    uint8_t *left = event == SWITCH ? &w->left.switches : &w->left.toggles;
    if (event == SETTLE ? !primary_serves(w, *record) : *left == 0) return;
    uint64_t version = event == SETTLE ? reported_version(w, &w->servers[primary_of(*record)]) : 0;
    uint16_t result = changed(*record, event, version, NULL);
    if (result == 0) return;
    *record = result;
    if (event == SETTLE)
        milestones |= STANDBY_MARKS_CHANGED;
    else
        --*left;
}

/* --- rebuilds and takeovers --- */

static void collect(struct rebuild *b, const struct world *w, const struct step *step, unsigned answering,
                    struct generation generation) {
    rebuild_init(b, step->event == REBUILD ? REBUILD_AUTOMATIC : REBUILD_TAKEOVER, generation);
    b->overrules = step->event == OVERRULE;
    snprintf(b->site, sizeof(b->site), "%s", sites[step->actor]);
    for (unsigned i = 0; i < SERVERS; i++) {
        const struct server *s = &w->servers[i];
        if (!(answering >> i & 1)) continue;
        struct rebuild_report report = {.kind = REPORT_MEMBER,
                                        .host = "h",
                                        .port = (uint16_t)(i + 1),
                                        .promised = generation.counter ? generation
                                                                       : records[s->promised]->generation,
                                        .fence_epoch = s->fence,
                                        .last_epoch = s->data_epoch};
        struct buf text = {0};
        memset(report.member, 'a' + (int)i, RECORD_ID_LEN);
        record_print(records[s->record], &text);
        rebuild_add_record(b, buf_slice(&text), false);
        rebuild_add_report(b, &report);
        buf_deinit(&text);
    }
}

/* The servers of `step->detail` answer the survey, and those of `step->object` also promise. Of two rivals
 * with the same counter, the later one wins. */
static uint16_t run_rebuild(const struct world *w, const struct step *step, unsigned slot) {
    struct rebuild b;
    struct buf text = {0};
    struct record_sentinel self = {.host = "s", .port = (uint16_t)(slot + 10)};
    uint16_t result = 0;
    collect(&b, w, step, step->detail, (struct generation){0});
    struct generation next = rebuild_next_generation(&b, slot);
    rebuild_deinit(&b);
    collect(&b, w, step, step->object, next);
    memset(self.id, '5' + (int)slot, RECORD_ID_LEN);
    memcpy(self.site, b.site, sizeof(self.site));
    if (rebuild_can_finish(&b)) {
        rebuild_finish(&b, &self, 1, &text);
        if (step->event == TAKE_OVER) buf_append_str(&b.newest.others, TAKEN_OVER);
        result = number_of(&b.newest);
    }
    rebuild_deinit(&b);
    buf_deinit(&text);
    return result;
}

static void rebuild(struct world *w, const struct step *step) {
    uint8_t *left = step->event == TAKE_OVER  ? &w->left.takeovers
                    : step->event == OVERRULE ? &w->left.overrules
                                              : &w->left.rebuilds;
    if (*left == 0) return;
    struct {
        struct step step;
        unsigned slot;
        struct server servers[SERVERS];
    } inputs = {.step = *step, .slot = w->registers[1] ? 2 : 1};
    for (unsigned i = 0; i < SERVERS; i++) {
        if (step->detail >> i & 1) inputs.servers[i] = w->servers[i];
        inputs.servers[i].writes = inputs.servers[i].leads = 0;
    }
    struct slice key = {(const char *)&inputs, sizeof(inputs)};
    uint16_t result, kept = 0;
    if (!recall(key, &result)) result = remember(key, run_rebuild(w, step, inputs.slot));
    if (result == 0) return;
    --*left;
    w->registers[inputs.slot] = result;
    for (unsigned i = 0; i < SERVERS; i++) {
        if (!(step->object >> i & 1)) continue;
        w->servers[i].promised = result;
        if (i / 2 == step->actor) kept |= w->servers[i].writes;
    }
    if (sites_is_standby(records[result], sites[step->actor])) w->violation = UNASKED_VOTES;
    if (step->event == REBUILD && step->object == 3) milestones |= STANDBY_REBUILT_ALONE;
    if (step->event == REBUILD) return;
    if (step->event == OVERRULE) {
        milestones |= STANDBY_OVERRULED;
        if (record_compare(records[result], records[w->registers[1]]) < 0) w->violation = OUTRANKED;
    }
    w->owed &= (uint8_t)kept;
    w->is_taken_over = true;
}

/* --- the model --- */

static void move(void *state, unsigned number) {
    struct world *w = state;
    const struct step *s = &steps[number];
    switch (s->event) {
    case ADOPT: adopt(w, w->registers[s->actor], s->object); break;
    case READMIT: readmit(w, &w->registers[s->actor], s->object); break;
    case SYNC:
    case WRITE: replicate(w, s->actor, s->object, s->event == WRITE); break;
    case FAIL_OVER:
    case HAND_OVER: fail_over(w, s); break;
    case SETTLE:
    case SWITCH:
    case TOGGLE: change(w, &w->registers[s->actor], s->event); break;
    case OUTAGE: restart_main_site(w, s->object); break;
    case REBUILD:
    case OVERRULE:
    case TAKE_OVER: rebuild(w, s); break;
    case EVENTS: break;
    }
}

static bool is_step(const struct step *s) {
    bool is_register = s->actor <= (unsigned)bounds.rebuilds + bounds.takeovers + bounds.overrules;
    switch (s->event) {
    case READMIT:
    case ADOPT: return is_register && s->object < SERVERS && s->detail == 0;
    case SYNC:
    case WRITE: return s->object < SERVERS && s->object != s->actor && s->detail == 0;
    case FAIL_OVER: return is_register && s->object && s->detail == 0;
    case HAND_OVER: /* all answer, or only the primary and the target */
        return is_register && s->object >> s->detail & 1 && __builtin_popcount(s->object) % 2 == 0;
    case SETTLE:
    case SWITCH:
    case TOGGLE: return is_register && s->object == 0 && s->detail == 0;
    case REBUILD: return s->actor < 2 && s->object && (s->detail == s->object || s->detail == SUBSETS - 1);
    case OUTAGE: return s->actor == 0 && s->object <= (bounds.writes ? MAIN_SITE : 0) && s->detail == 0;
    case OVERRULE: return s->actor == 0 && s->object == MAIN_SITE && s->detail == s->object;
    case TAKE_OVER: return s->actor < 2 && s->object && s->detail == s->object;
    case EVENTS: break;
    }
    return false;
}

/* A quick test that spares most moves without an effect. */
static bool may_happen(const struct world *w, const struct step *s) {
    if (s->event == SYNC || s->event == WRITE) return w->servers[s->actor].leads;
    if (s->event == OUTAGE) return w->left.outages;
    if (s->event == OVERRULE) return w->left.overrules && w->is_taken_over;
    if (s->event >= REBUILD) return s->event == REBUILD ? w->left.rebuilds : w->left.takeovers;
    unsigned record = w->registers[s->actor];
    if (record == 0 || w->left.failovers) return record != 0;
    if (s->event == HAND_OVER) return w->left.switches < bounds.switches;
    return s->event != FAIL_OVER || records[record]->groups->run[0] == RECORD_NO_RUN[0];
}

static unsigned next(const void *state, unsigned from) {
    for (; from < step_count; from++)
        if (may_happen(state, &steps[from])) return from;
    return EXPLORE_END;
}

static void copy(void *to, const void *from) {
    memcpy(to, from, sizeof(struct world));
}

static void drop(void *state) {}

static uint64_t hash(const void *state) {
    return XXH3_64bits(state, sizeof(struct world));
}

static const char *violation(const void *state) {
    static const char *const texts[] = {[UNASKED_PRIMARY] = "a member at the standby site is promoted",
                                        [UNASKED_VOTES] = "a sentinel at the standby site votes",
                                        [HASTY_ELECTION] =
                                            "the old site elects before it can hear of the takeover",
                                        [OUTRANKED] = "a takeover outranks the site that overrules it",
                                        [EARLIER_EPOCH] = "a server finds its group in an earlier epoch"};
    const struct world *w = state;
    return w->owed & ~w->latest.writes ? "the latest primary lacks an acknowledged write"
                                       : texts[w->violation];
}

static void print(const void *state, unsigned number) {
    static const char *const names[EVENTS] = {"adopt",     "readmit",   "sync",    "write",  "fail over",
                                              "hand over", "settle",    "switch",  "toggle", "outage",
                                              "rebuild",   "take over", "overrule"};
    const struct step *s = &steps[number];
    printf("%s %u %x %x\n", names[s->event], s->actor, s->object, s->detail);
}

static uint16_t first_record(void) {
    static char host[] = "h";
    struct record_member members[SERVERS];
    struct record_group g = {.name = "g",
                             .epoch = 1,
                             .changed = 2,
                             .run = SOME_RUN,
                             .acks = !bounds.without_acks,
                             .members = members,
                             .member_count = SERVERS};
    struct record r = {.version = 2, .deployment = 1, .groups = &g, .group_count = 1, .sentinel_count = 2};
    memset(g.primary, 'a', RECORD_ID_LEN);
    for (unsigned i = 0; i < SERVERS; i++) {
        members[i] = (struct record_member){
            .host = host, .port = (uint16_t)(i + 1), .standby = i > 1 && !bounds.unnamed};
        memset(members[i].id, 'a' + (int)i, RECORD_ID_LEN);
        snprintf(members[i].site, sizeof(members[i].site), "%s", sites[i / 2]);
    }
    for (unsigned i = 0; i < 2; i++) {
        r.sentinels[i] = (struct record_sentinel){.host = "s", .port = (uint16_t)(i + 1)};
        memset(r.sentinels[i].id, '2' + (int)i, RECORD_ID_LEN);
        snprintf(r.sentinels[i].site, sizeof(r.sentinels[i].site), "%s", sites[i]);
    }
    return bounds.unnamed ? number_of(&r) : changed(number_of(&r), TOGGLE, 0, NULL);
}

struct explore_result standby_world_explore(const struct standby_bounds *limits, unsigned *reached,
                                            bool verbose) {
    static const struct explore_model model = {
        sizeof(struct world), copy, drop, hash, next, move, violation, print};
    must(limits->rebuilds + limits->takeovers + limits->overrules < REGISTERS && limits->takeovers <= 1);
    bounds = *limits;
    milestones = step_count = 0;
    for (unsigned n = 0; n < EVENTS * SERVERS * SUBSETS * SUBSETS; n++) {
        struct step s = {(enum event)(n / SUBSETS / SUBSETS / SERVERS), n / SUBSETS / SUBSETS % SERVERS,
                         n / SUBSETS % SUBSETS, n % SUBSETS};
        must(step_count < sizeof(steps) / sizeof(*steps));
        if (is_step(&s)) steps[step_count++] = s;
    }
    map_init(&numbers, 1);
    uint16_t record = first_record();
    struct world first = {
        .registers = {record}, .latest = {.record = record, .data_epoch = 1}, .left = bounds};
    for (unsigned i = 0; i < SERVERS; i++)
        first.servers[i] =
            (struct server){.record = record, .promised = record, .data_epoch = 1, .leads = i == 0};
    struct explore_result result = explore(&model, &first, STATES_MAX, verbose);
    for (; record_count; record_count--) {
        record_deinit(records[record_count]);
        mem_free(records[record_count]);
    }
    map_deinit(&numbers);
    *reached = milestones;
    return result;
}
