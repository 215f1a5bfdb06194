/* Each group is a primary with a journal, of which its replica and its file have a prefix. The record reaches
 * each server late. A fault may come before any step: a failover, a restart from the file, a broken link, a
 * timeout, or the loss of a primary together with all sentinels. A write is acknowledged once the replica and
 * the file have it.
 *
 * In every state, at most one primary serves the key, and it has all acknowledged writes. When only faults
 * are left to happen, the change has ended and one primary serves the key. With append-only files, also no
 * hidden key is left then, and no transaction is ever half applied. */
#include "tests/sim/sentinel/pin_world.h"
#include "common/base/hash.h"
#include "common/base/panic.h"
#include "common/moves/pin_move.h"
#include <stdio.h>
#include <string.h>

#define JOURNAL_MAX 14
#define RECORDS_MAX 8
#define CHANGE_ID   2
#define EARLIER_ID  1

enum { SOURCE, TARGET, GROUPS };

/* A value is the set of its writes. */
enum { EXISTS = 1, PARTIAL = 2, LOCKED_WRITE = 4, FIRST_WRITE = 8 };

struct data {
    uint8_t value;
    uint8_t partner; /* a key that stays at the source, and that its transactions write too */
    bool has_new_pins, is_marked, is_complete, is_locked;
};

struct group {
    struct data journal[JOURNAL_MAX]; /* the data after each entry */
    uint8_t end, replicated, filed;   /* indexes of `journal`; the lower of the last two is 0 */
    uint8_t seen, stored;             /* the version of the record on the primary, and on the replica */
    bool is_fetching;
    uint8_t incoming;                             /* the value that is on its way */
    uint8_t report_id, report_epoch, report_says; /* what the sentinels have heard last */
};

struct small_record {
    uint8_t state, stage, stage_version, layout, epoch[GROUPS];
};

struct world {
    struct group groups[GROUPS];
    struct small_record records[RECORDS_MAX]; /* by version */
    uint8_t version, writes, faults, acknowledged, written_at_source;
};

/* Each of these exists once per group. */
enum event {
    LEARN,
    STORE,
    REPLICATE,
    FILE_ENTRY,
    ACT,
    REPORT,
    DECIDE,
    APPLY_LOCKED,
    WRITE,
    FAIL_OVER,
    RESTART,
    REBUILD,
    BREAK_LINK,
    TIME_OUT,
    EVENTS
};
#define FIRST_FAULT FAIL_OVER
static const char *const event_names[] = {"learns the next record",
                                          "has its replica store the record",
                                          "replicates an entry",
                                          "files an entry",
                                          "acts",
                                          "reports",
                                          "(the sentinels decide)",
                                          "applies the locked write",
                                          "takes a write",
                                          "fails over",
                                          "restarts from its file",
                                          "is lost with all sentinels",
                                          "loses its link",
                                          "(the sentinels time out)"};

static struct pin_bounds bounds;

/* --- a primary --- */

static struct data data_of(const struct group *g) {
    return g->journal[g->end];
}

static void append(struct group *g, struct data d) {
    must(g->end + 1 < JOURNAL_MAX);
    g->journal[++g->end] = d;
}

static struct pin_change change_of(const struct small_record *r) {
    return (struct pin_change){.id = r->state == PIN_CHANGE_NONE ? EARLIER_ID : CHANGE_ID,
                               .state = r->state,
                               .stage = r->stage,
                               .version = r->stage_version,
                               .layout = r->layout};
}

/* Whether the entry has the latest mark and pins. */
static bool is_marked_at(const struct group *g, unsigned at) {
    struct data then = g->journal[at], now = data_of(g);
    return then.is_complete == now.is_complete && then.has_new_pins == now.has_new_pins;
}

static struct pin_step step_of(const struct world *w, int i) {
    const struct group *g = &w->groups[i];
    struct pin_change c = change_of(&w->records[g->seen]);
    struct data d = data_of(g);
    bool needs_file = !bounds.snapshots || (c.stage == PIN_STAGE_SWITCH && i == TARGET);
    struct pin_input in = {.mark = {.id = d.is_marked ? CHANGE_ID : 0, .complete = d.is_complete},
                           .has_new_pins = d.has_new_pins,
                           .has_locks = d.is_locked,
                           .is_safe =
                               is_marked_at(g, g->replicated) && (!needs_file || is_marked_at(g, g->filed)),
                           .stored_version = g->stored};
    return pin_primary_step(&c, &in);
}

/* Until its data has the pins that it needs, a primary holds the key's commands and takes no action. */
static bool is_settled(const struct world *w, int i, struct pin_step step) {
    bool needs_new = !step.needs_old_pins && w->records[w->groups[i].seen].state == PIN_CHANGE_DONE;
    return data_of(&w->groups[i]).has_new_pins == needs_new;
}

static bool shows_key(const struct world *w, int i) {
    return data_of(&w->groups[i]).has_new_pins == (i == TARGET);
}

static bool serves(const struct world *w, int i) {
    if (!shows_key(w, i) || data_of(&w->groups[i]).is_locked) return false;
    struct pin_step step = step_of(w, i);
    return !step.hold && is_settled(w, i, step);
}

static bool fetch(struct world *w, struct data *d) {
    struct group *g = &w->groups[TARGET];
    if (g->is_fetching) {
        d->value = g->incoming;
        d->is_complete = true;
        g->is_fetching = false;
        g->incoming = 0;
        return true;
    }
    struct pin_step source = step_of(w, SOURCE);
    if (!source.may_send || !is_settled(w, SOURCE, source)) return false;
    g->incoming = data_of(&w->groups[SOURCE]).value;
    g->is_fetching = true;
    d->value = PARTIAL;
    return true;
}

static bool act(struct world *w, int i) {
    struct group *g = &w->groups[i];
    struct pin_step step = step_of(w, i);
    struct data d = data_of(g);
    if (!is_settled(w, i, step)) {
        if (d.is_locked) return false;
        d.has_new_pins = !d.has_new_pins;
    } else if (step.action == PIN_ACTION_CLEAN) {
        if (!shows_key(w, i)) d.value = 0;
        d.is_marked = d.is_complete = g->is_fetching = false;
        g->incoming = 0;
    } else if (step.action == PIN_ACTION_BEGIN) {
        d.is_marked = true;
    } else if (step.action == PIN_ACTION_FETCH && i == TARGET) {
        if (!fetch(w, &d)) return false;
    } else if (step.action == PIN_ACTION_FETCH) {
        d.is_complete = true;
    } else if (step.action == PIN_ACTION_SWITCH) {
        d.has_new_pins = true;
    } else {
        return false;
    }
    append(g, d);
    return true;
}

static bool report(struct world *w, int i) {
    struct group *g = &w->groups[i];
    const struct small_record *r = &w->records[g->seen];
    struct pin_step step = step_of(w, i);
    if (r->stage == PIN_STAGE_NONE || !is_settled(w, i, step) || step.verdict == PIN_COPYING) return false;
    if (g->report_id == CHANGE_ID && g->report_epoch == r->epoch[i] && g->report_says == step.verdict)
        return false;
    g->report_id = CHANGE_ID;
    g->report_epoch = r->epoch[i];
    g->report_says = step.verdict;
    return true;
}

static bool write_key(struct world *w, int i) {
    if (w->writes == bounds.writes || !serves(w, i)) return false;
    struct data d = data_of(&w->groups[i]);
    uint8_t bit = (uint8_t)(FIRST_WRITE << w->writes++);
    d.value |= bit;
    if (i == SOURCE) {
        d.partner |= bit;
        w->written_at_source |= bit;
    }
    append(&w->groups[i], d);
    return true;
}

/* --- the sentinels --- */

static struct small_record *next_record(struct world *w) {
    must(w->version + 1 < RECORDS_MAX);
    w->records[w->version + 1] = w->records[w->version];
    return &w->records[++w->version];
}

static bool decide(struct world *w, bool give_up) {
    const struct small_record *r = &w->records[w->version];
    struct pin_change c = change_of(r);
    struct pin_evidence e = {.layout = r->epoch[SOURCE] * 8u + r->epoch[TARGET], .give_up = give_up};
    for (int i = 0; i < GROUPS; i++) {
        const struct group *g = &w->groups[i];
        struct pin_report heard = {.id = g->report_id, .epoch = g->report_epoch, .verdict = g->report_says};
        pin_evidence_add(&e, &c, &heard, r->epoch[i]);
    }
    if (!pin_sentinel_step(&c, &e, w->version + 1u)) return false;
    struct small_record *next = next_record(w);
    next->state = c.state;
    next->stage = c.stage;
    next->stage_version = (uint8_t)c.version;
    return true;
}

/* The group goes on in a new epoch, from this entry. */
static void replace_primary(struct world *w, int i, uint8_t entry) {
    struct group *g = &w->groups[i];
    memset(g->journal + entry + 1, 0, (JOURNAL_MAX - entry - 1u) * sizeof(*g->journal));
    g->end = entry;
    if (g->replicated > entry) g->replicated = entry;
    if (g->filed > entry) g->filed = entry;
    g->is_fetching = false;
    g->incoming = 0;
    next_record(w)->epoch[i]++;
    g->seen = w->version;
}

/* The new register has the newest record of the servers that are left, and all groups get new epochs. */
static bool rebuild(struct world *w, int lost) {
    struct group *other = &w->groups[!lost];
    uint8_t newest = w->groups[lost].stored > other->seen ? w->groups[lost].stored : other->seen;
    if (newest == w->version) return false; /* that is a failover */
    struct small_record found = w->records[newest];
    memcpy(found.epoch, w->records[w->version].epoch, sizeof(found.epoch));
    found.epoch[!lost]++;
    replace_primary(w, lost, w->groups[lost].replicated);
    found.epoch[lost]++;
    w->records[w->version] = found;
    for (struct group *g = w->groups; g < w->groups + GROUPS; g++)
        g->seen = g->stored = w->version;
    return true;
}

/* --- events --- */

static bool advance(uint8_t *position, uint8_t end) {
    return *position < end && ++*position;
}

static bool happen(struct world *w, enum event event, int i) {
    struct group *g = &w->groups[i];
    struct data d = data_of(g);
    if (event >= FIRST_FAULT && w->faults++ == bounds.faults) return false;
    switch (event) {
    case LEARN: return advance(&g->seen, w->version);
    case STORE: return g->stored < g->seen && (g->stored = g->seen);
    case REPLICATE: return advance(&g->replicated, g->end);
    case FILE_ENTRY: return advance(&g->filed, g->end);
    case ACT: return act(w, i);
    case REPORT: return report(w, i);
    case DECIDE: return i == 0 && decide(w, false);
    case APPLY_LOCKED:
        if (!d.is_locked) return false;
        d.is_locked = false;
        d.value |= LOCKED_WRITE;
        append(g, d);
        return true;
    case WRITE: return write_key(w, i);
    case FAIL_OVER: replace_primary(w, i, g->replicated); return true;
    case RESTART: replace_primary(w, i, g->filed); return true;
    case REBUILD: return rebuild(w, i);
    case BREAK_LINK:
        if (!g->is_fetching) return false;
        g->is_fetching = false;
        g->incoming = 0;
        return true;
    case TIME_OUT: return i == 0 && decide(w, true);
    case EVENTS: break;
    }
    return false;
}

/* Entries that both the replica and the file have are safe for good, and their writes are acknowledged. */
static void forget_safe_entries(struct world *w, struct group *g) {
    uint8_t safe = g->replicated < g->filed ? g->replicated : g->filed;
    bool is_source = g == &w->groups[SOURCE];
    uint8_t own = is_source ? w->written_at_source | LOCKED_WRITE
                            : (uint8_t)~(w->written_at_source | (FIRST_WRITE - 1));
    for (unsigned at = 0; at <= safe; at++)
        w->acknowledged |= g->journal[at].value & own;
    memmove(g->journal, g->journal + safe, (JOURNAL_MAX - safe) * sizeof(*g->journal));
    memset(g->journal + JOURNAL_MAX - safe, 0, safe * sizeof(*g->journal));
    g->end -= safe;
    g->replicated -= safe;
    g->filed -= safe;
}

static unsigned next_move(const void *state, unsigned from) {
    for (unsigned number = from; number < EVENTS * GROUPS; number++) {
        struct world trial = *(const struct world *)state;
        if (happen(&trial, number / GROUPS, number % GROUPS)) return number;
    }
    return EXPLORE_END;
}

static void make_move(void *state, unsigned number) {
    struct world *w = state;
    happen(w, number / GROUPS, number % GROUPS);
    forget_safe_entries(w, &w->groups[number % GROUPS]);
}

static const char *violation(const void *state) {
    const struct world *w = state;
    bool source_serves = serves(w, SOURCE), target_serves = serves(w, TARGET);
    if (source_serves && target_serves) return "two primaries serve the key";
    uint8_t value = data_of(&w->groups[target_serves]).value;
    if (source_serves || target_serves) {
        if (!(value & EXISTS)) return value & PARTIAL ? "a partial copy is served" : "the key is lost";
        if (w->acknowledged & ~value) return "an acknowledged write is lost";
        if (!bounds.snapshots && (value & w->written_at_source) != data_of(&w->groups[SOURCE]).partner)
            return "a transaction is half applied";
    }
    if (next_move(w, 0) < WRITE * GROUPS) return NULL;
    if (w->records[w->version].stage != PIN_STAGE_NONE) return "the change does not end";
    if (!source_serves && !target_serves) return "no primary serves the key in the end";
    if (data_of(&w->groups[SOURCE]).is_marked || data_of(&w->groups[TARGET]).is_marked)
        return "a mark is left";
    return !bounds.snapshots && data_of(&w->groups[!target_serves]).value ? "a hidden key is left" : NULL;
}

static void copy_world(void *to, const void *from) {
    memcpy(to, from, sizeof(struct world));
}

static void drop_world(void *state) {}

static uint64_t hash_world(const void *state) {
    return XXH3_64bits(state, sizeof(struct world));
}

static void print_move(const void *state, unsigned number) {
    printf("the %s %s\n", number % GROUPS == SOURCE ? "source" : "target", event_names[number / GROUPS]);
}

/* The record has just begun the change. The sentinels still have the reports of an earlier one. */
struct explore_result pin_world_explore(const struct pin_bounds *wanted, bool verbose) {
    static const struct explore_model model = {sizeof(struct world),
                                               copy_world,
                                               drop_world,
                                               hash_world,
                                               next_move,
                                               make_move,
                                               violation,
                                               print_move};
    struct world w = {.version = 1};
    bounds = *wanted;
    w.records[0] = (struct small_record){.epoch = {1, 1}};
    w.records[1] = (struct small_record){PIN_CHANGE_CHECKING, PIN_STAGE_COPY, 1, 1 * 8 + 1, {1, 1}};
    w.groups[SOURCE].journal[0] = (struct data){.value = EXISTS, .is_locked = bounds.has_lock};
    for (struct group *g = w.groups; g < w.groups + GROUPS; g++) {
        g->report_id = EARLIER_ID;
        g->report_epoch = 1;
        g->report_says = PIN_COPIED;
    }
    return explore(&model, &w, 100000000, verbose);
}
