/* The failover model (see failover_world.h). Moves are numbered as in `enum event`. Every distinct message
 * gets a number in a global table, so that a state's network is just a bitmap. The invariant is checked in
 * `answer`. */
#include "tests/sim/sentinel/failover_world.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/sites/zones.h"
#include "sentinel/failover/rules.h"
#include "sentinel/record/changes.h"
#include "sentinel/record/rules.h"
#include <stdio.h>
#include <string.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

struct failover_bounds failover_bounds;

struct shared_record {
    unsigned refs;
    struct record record;
};

/* --- the table of all messages sent in any state --- */

enum message_kind {
    FENCE_SENTINEL,
    FENCE_MEMBER,
    DETACH,
    PROPOSE,
    SENTINEL_FENCED,
    MEMBER_FENCE_ACKED,
    DETACHED
};

struct message {
    enum message_kind kind;
    unsigned node;
    uint64_t epoch;
    struct member_position data;
    struct record_promotion promotion;
};
static struct message messages[FAILOVER_MESSAGES];
static unsigned message_count;

static bool is_same(const struct message *a, const struct message *b) {
    return a->kind == b->kind && a->node == b->node && a->epoch == b->epoch &&
           a->data.epoch == b->data.epoch && a->data.offset == b->data.offset &&
           a->data.completeness == b->data.completeness && strcmp(a->data.run, b->data.run) == 0 &&
           a->promotion.loss == b->promotion.loss && a->promotion.changed == b->promotion.changed &&
           strcmp(a->promotion.primary, b->promotion.primary) == 0 &&
           strcmp(a->promotion.run, b->promotion.run) == 0;
}

static void send_message(struct failover_world *w, const struct message *f) {
    unsigned i = 0;
    while (i < message_count && !is_same(&messages[i], f))
        i++;
    if (i == message_count) {
        must(message_count < FAILOVER_MESSAGES);
        messages[message_count++] = *f;
    }
    w->messages[i / 64] |= (uint64_t)1 << i % 64;
}

void failover_forget_messages(void) {
    message_count = 0;
}

static void id_of(unsigned number, char first, char id[RECORD_ID_LEN + 1]) {
    memset(id, first + (int)number, RECORD_ID_LEN);
    id[RECORD_ID_LEN] = '\0';
}

/* --- servers --- */

static const struct record_group *group_of(const struct failover_world *w) {
    return &w->record->record.groups[0];
}

static unsigned primary_of(const struct failover_world *w) {
    return (unsigned)(group_of(w)->primary[0] - 'a');
}

static void report_violation(struct failover_world *w, const char *violation) {
    if (w->violation == NULL) w->violation = violation;
}

static bool has_write(const struct member_model *m, unsigned write) {
    for (unsigned i = 0; i < m->len; i++)
        if ((m->log[i] & 15u) == write) return true;
    return false;
}

/* Lets a primary acknowledge writes, and checks that it has every write acknowledged before. */
static void answer(struct failover_world *w, unsigned self) {
    struct member_model *p = &w->members[self];
    const struct record_group *g = group_of(w);
    unsigned safe = 0;
    if (p->state != MEMBER_LEADING || p->stopped) return;
    for (unsigned i = 0; i < 3; i++)
        if (i != self && (!failover_bounds.zones || p->counted >> i & 1) && p->had[i] > safe)
            safe = p->had[i];
    if (failover_bounds.zones && safe >= p->owed) p->satisfied = p->version;
    unsigned first = 0;
    while (first < p->len && p->log[first] != p->epoch << 4)
        first++;
    if (safe <= first) return; /* no replica has the first entry of the epoch */
    /* A write may be missing only if crashes destroyed every copy, and the record admits a possible loss. */
    unsigned owed = w->acknowledged & ~(record_setting(g, RECORD_POSSIBLE_LOSS) ? w->destroyed : 0u);
    for (unsigned write = 1; write <= w->writes; write++)
        if (owed & 1u << write && !has_write(p, write))
            report_violation(w, "a primary replies although it lacks an acknowledged write");
    for (unsigned i = 0; i < safe; i++)
        if (p->log[i] & 15) w->acknowledged |= (uint8_t)(1u << (p->log[i] & 15));
}

static void lead(struct member_model *m, uint64_t epoch) {
    m->state = MEMBER_LEADING;
    m->epoch = (uint8_t)epoch;
    m->linked = m->uncertain = false;
    memset(m->had, 0, sizeof(m->had));
    m->stopped = m->fence_epoch > epoch; /* fenced before it learned of its promotion */
    if (m->stopped) return;
    must(m->len < sizeof(m->log));
    m->log[m->len++] = (uint8_t)(epoch << 4);
}

static void take_quorum(struct member_model *m, const struct record_group *g, bool is_primary) {
    m->counted = 0;
    m->owed = is_primary ? m->len : 0;
    if (!is_primary) m->satisfied = 0;
    for (unsigned i = 0; is_primary && i < 3; i++)
        m->counted |= (uint8_t)(record_ack_counts(g, &g->members[i]) << i);
}

static void adopt(struct failover_world *w, unsigned self) {
    struct member_model *m = &w->members[self];
    const struct record_group *g = group_of(w);
    m->version = (uint8_t)w->record->record.version;
    if (primary_of(w) != self) {
        if (m->fence_epoch > g->epoch) return;
        if (failover_bounds.zones) take_quorum(m, g, false);
        m->fence_epoch = m->epoch = (uint8_t)g->epoch;
        m->linked = true;
        m->state = m->uncertain ? MEMBER_JOINING : MEMBER_FOLLOWING;
    } else if (m->state != MEMBER_LEADING || m->epoch != g->epoch) {
        char run[RECORD_ID_LEN + 1];
        id_of(m->run, '1', run);
        if (record_may_lead(g, run, true)) {
            lead(m, g->epoch);
        } else {
            m->state = MEMBER_FENCED;
            m->epoch = (uint8_t)g->epoch;
            m->linked = false;
        }
    }
    if (failover_bounds.zones && primary_of(w) == self) take_quorum(m, g, true);
}

/* Replicates one more entry, or does a full sync if the histories diverge. */
static void sync_replica(struct failover_world *w, unsigned self, unsigned from) {
    struct member_model *m = &w->members[self], *p = &w->members[from];
    if (m->len > p->len || memcmp(m->log, p->log, m->len) != 0) {
        memset(m->log, 0, sizeof(m->log));
        memcpy(m->log, p->log, p->len);
        m->len = p->len;
        m->uncertain = false;
    } else if (m->len < p->len) {
        m->log[m->len] = p->log[m->len];
        m->len++;
    }
    if (m->uncertain && m->needs == 0) m->needs = p->len;
    if (m->uncertain && m->len >= m->needs) m->uncertain = false;
    if (!m->uncertain) m->state = MEMBER_FOLLOWING;
    p->had[self] = m->len;
    answer(w, from);
}

static void crash(struct failover_world *w, unsigned self) {
    struct member_model *m = &w->members[self];
    if (!failover_bounds.synced && m->len) m->log[--m->len] = 0;
    m->uncertain |= !failover_bounds.synced;
    m->needs = 0;
    m->run++;
    m->linked = m->stopped = false;
    m->state = MEMBER_FENCED;
    w->crashes++;
    for (unsigned write = 1; write <= w->writes; write++)
        if (!has_write(&w->members[0], write) && !has_write(&w->members[1], write) &&
            !has_write(&w->members[2], write))
            w->destroyed |= (uint8_t)(w->acknowledged & 1u << write);
}

/* --- sentinels --- */

static struct observed_state observed_state_of(const struct failover_world *w, unsigned i) {
    const struct member_model *m = &w->members[i];
    struct observed_state observed = {.state = (enum member_state)m->state,
                                      .guarded = true,
                                      .epoch = m->epoch,
                                      .version = m->version,
                                      .offset = m->len,
                                      .priority = 100};
    id_of(m->run, '1', observed.run);
    return observed;
}

static void drain(struct failover_world *w, unsigned c) {
    struct failover_out out;
    while (w->coordinators[c] && failover_next(w->coordinators[c], &out)) {
        struct message f;
        memset(&f, 0, sizeof(f));
        f.epoch = out.epoch;
        f.node = (unsigned)(out.to[0] - 'a');
        switch (out.kind) {
        case FAILOVER_OUT_FENCE_SENTINEL:
            f.kind = FENCE_SENTINEL, f.node = (unsigned)(out.to[0] - '0');
            break;
        case FAILOVER_OUT_FENCE_MEMBER: f.kind = FENCE_MEMBER; break;
        case FAILOVER_OUT_DETACH: f.kind = DETACH; break;
        case FAILOVER_OUT_PROPOSE:
            f.kind = PROPOSE;
            f.node = 0;
            f.promotion = out.promotion;
            break;
        case FAILOVER_OUT_END: failover_destroy(&w->coordinators[c]); return;
        }
        send_message(w, &f);
    }
}

static void begin(struct failover_world *w, unsigned c, enum failover_kind kind) {
    struct observed_state observed[3];
    for (unsigned i = 0; i < 3; i++)
        observed[i] = observed_state_of(w, i);
    if (kind == FAILOVER_UNPLANNED && observed[primary_of(w)].state == MEMBER_LEADING)
        observed[primary_of(w)].state = MEMBER_SILENT; /* the suspicion may be wrong */
    struct last_heartbeat last = {.promised = failover_bounds.promised};
    w->coordinators[c] =
        failover_create(kind, &w->record->record, group_of(w), observed, &last, NULL, -1000000, 0);
    w->failovers++;
}

typedef bool record_change(const struct failover_world *w, struct record *r, const void *arg,
                           struct buf *why);

static bool promote(const struct failover_world *w, struct record *r, const void *promotion,
                    struct buf *why) {
    return record_promote(r, promotion, why);
}

/* Moves one of the three members to the other zone, or else turns the demand on or off. */
static bool change_zone(const struct failover_world *w, struct record *r, const void *arg, struct buf *why) {
    const struct record_group *g = r->groups;
    unsigned i = *(const unsigned *)arg;
    if (i == 3) return record_set_zoned_acks(r, "g", 1, g->other_zone ? ACKS_ANYWHERE : ACKS_OTHER_ZONE, why);
    return record_set_member_zone(r, "g", g->members[i].id, g->members[i].zone[0] == 'x' ? "y" : "x", why);
}

/* The primary's report may be from before its crash. */
static bool prove_zones(const struct failover_world *w, struct record *r, const void *arg, struct buf *why) {
    const struct member_model *p = &w->members[primary_of(w)];
    return record_prove_zones(r, "g", p->epoch, p->satisfied, why);
}

static void change_record(struct failover_world *w, record_change *change, const void *arg) {
    struct shared_record *next = mem_zalloc(sizeof(*next));
    struct buf text = {0}, error = {0};
    next->refs = 1;
    record_print(&w->record->record, &text);
    must(record_parse(&next->record, buf_slice(&text), &error));
    if (change(w, &next->record, arg, &error)) {
        struct shared_record *before = w->record;
        w->record = next;
        next = before;
    }
    if (--next->refs == 0) {
        record_deinit(&next->record);
        mem_free(next);
    }
    buf_deinit(&text);
    buf_deinit(&error);
}

/* Delivers a message. A request is executed and its reply is sent; a reply goes to coordinator `c`. */
static void deliver(struct failover_world *w, const struct message *f, unsigned c) {
    struct message reply = *f;
    struct member_model *m = &w->members[f->node % 3];
    struct failover *coordinator = w->coordinators[c];
    char id[RECORD_ID_LEN + 1];
    switch (f->kind) {
    case FENCE_SENTINEL:
        reply.kind = SENTINEL_FENCED;
        if (f->epoch > w->sentinels[f->node]) w->sentinels[f->node] = (uint8_t)f->epoch;
        break;
    case FENCE_MEMBER:
        reply.kind = MEMBER_FENCE_ACKED;
        if (f->epoch > m->fence_epoch) m->fence_epoch = (uint8_t)f->epoch;
        if (m->state == MEMBER_LEADING && m->epoch < m->fence_epoch) m->stopped = true;
        break;
    case DETACH:
        if (m->fence_epoch < f->epoch || m->epoch >= f->epoch) return;
        reply.kind = DETACHED;
        if (m->state != MEMBER_LEADING) m->linked = false;
        reply.data.epoch = m->len ? m->log[m->len - 1] >> 4 : 0;
        reply.data.offset = m->len;
        id_of(m->run, '1', reply.data.run);
        reply.data.completeness = m->uncertain ? DATA_UNCERTAIN : DATA_COMPLETE;
        break;
    case PROPOSE: change_record(w, promote, &f->promotion); return;
    case SENTINEL_FENCED:
        id_of(f->node, '0', id);
        failover_sentinel_fenced(coordinator, id, f->epoch, 0, 0);
        return;
    case MEMBER_FENCE_ACKED:
        id_of(f->node, 'a', id);
        failover_member_fenced(coordinator, id, f->epoch, 0, 0);
        return;
    case DETACHED:
        id_of(f->node, 'a', id);
        failover_member_detached(coordinator, id, &f->data, 0);
        return;
    }
    send_message(w, &reply);
}

/* --- events --- */

/* The first move number of each kind of event. The comments say what the moves of that kind range over. */
enum event {
    WRITE = 0,    /* per member */
    ADOPT = 3,    /* per member */
    SYNC = 6,     /* per replica and primary */
    CRASH = 15,   /* per member */
    BEGIN = 18,   /* per coordinator and kind of failover */
    WAITED = 22,  /* per coordinator */
    SEE = 24,     /* per coordinator and member */
    CONFIRM = 30, /* per coordinator */
    HEAR = 32,    /* per coordinator: it learns of a newer record */
    REZONE = 34,  /* per member, and once for the demand */
    PROVE = 38,
    DELIVER = 39 /* per message and coordinator */
};

static bool can_deliver(const struct failover_world *w, unsigned number) {
    unsigned f = number / 2, c = number % 2;
    if (f >= message_count || !(w->messages[f / 64] >> f % 64 & 1)) return false;
    return messages[f].kind >= SENTINEL_FENCED ? w->coordinators[c] != NULL : c == 0;
}

static bool is_possible(const struct failover_world *w, unsigned number) {
    const struct failover_bounds *b = &failover_bounds;
    if (number >= DELIVER) return can_deliver(w, number - DELIVER);
    if (number >= PROVE) return group_of(w)->other_zone && !zones_are_proven(group_of(w));
    if (number >= REZONE) return w->zone_changes < b->zone_changes && b->changing >> (number - REZONE) & 1;
    if (number >= HEAR) {
        const struct failover *f = w->coordinators[number - HEAR];
        return f && (f->promotion.changed != group_of(w)->changed ||
                     f->zone_quorum != rule_zone_quorum(group_of(w)));
    }
    if (number >= CONFIRM) return w->coordinators[number - CONFIRM] != NULL;
    if (number >= SEE) return w->coordinators[(number - SEE) / 3] != NULL;
    if (number >= WAITED) return w->coordinators[number - WAITED] != NULL;
    bool faults_remain = w->crashes < b->crashes || w->zone_changes < b->zone_changes;
    if (number >= BEGIN && b->outage && ((number - BEGIN) % 2 || faults_remain)) return false;
    if (number >= BEGIN)
        return w->coordinators[(number - BEGIN) / 2] == NULL && (number < BEGIN + 2 || w->coordinators[0]) &&
               w->failovers < b->failovers && group_of(w)->epoch < b->epochs;
    if (number >= CRASH) return w->crashes < b->crashes;
    if (number >= SYNC) {
        const struct member_model *m = &w->members[(number - SYNC) / 3],
                                  *p = &w->members[(number - SYNC) % 3];
        return m != p && m->linked && p->state == MEMBER_LEADING && p->epoch == m->epoch;
    }
    if (number >= ADOPT) return w->members[number - ADOPT].version < w->record->record.version;
    return w->members[number].state == MEMBER_LEADING && !w->members[number].stopped && w->writes < b->writes;
}

static unsigned next(const void *state, unsigned from) {
    if (from == EXPLORE_END) return from;
    while (from < DELIVER + 2 * message_count && !is_possible(state, from))
        from++;
    return from < DELIVER + 2 * message_count ? from : EXPLORE_END;
}

/* Whether a message can no longer have an effect, given that epochs only grow. */
static bool is_obsolete(const struct failover_world *w, const struct message *f) {
    const struct record_group *g = group_of(w);
    const struct member_model *m = &w->members[f->node % 3];
    struct message reply = *f;
    switch (f->kind) {
    case FENCE_SENTINEL:
    case FENCE_MEMBER: { /* already executed, and the reply has been sent */
        reply.kind = f->kind == FENCE_SENTINEL ? SENTINEL_FENCED : MEMBER_FENCE_ACKED;
        bool done =
            f->kind == FENCE_SENTINEL ? w->sentinels[f->node] >= f->epoch : m->fence_epoch >= f->epoch;
        for (unsigned i = 0; done && i < message_count; i++)
            if (w->messages[i / 64] >> i % 64 & 1 && is_same(&messages[i], &reply)) return true;
        return f->epoch <= g->epoch;
    }
    case DETACH: return m->epoch >= f->epoch;
    case PROPOSE: return !rule_still_applies(&w->record->record, g, &f->promotion);
    case SENTINEL_FENCED:
    case MEMBER_FENCE_ACKED:
    case DETACHED: return f->epoch <= g->epoch;
    }
    return false;
}

static void drop_obsolete(struct failover_world *w) {
    for (unsigned i = 0; i < message_count; i++)
        if (w->messages[i / 64] >> i % 64 & 1 && is_obsolete(w, &messages[i]))
            w->messages[i / 64] &= ~((uint64_t)1 << i % 64);
}

static void move(void *state, unsigned number) {
    struct failover_world *w = state;
    unsigned c = 2;
    if (number >= DELIVER) {
        c = (number - DELIVER) % 2;
        deliver(w, &messages[(number - DELIVER) / 2], c);
    } else if (number >= PROVE) {
        change_record(w, prove_zones, NULL);
    } else if (number >= REZONE) {
        change_record(w, change_zone, &(unsigned){number - REZONE});
        w->zone_changes++;
    } else if (number >= HEAR) {
        c = number - HEAR;
        failover_record(w->coordinators[c], &w->record->record, 0);
    } else if (number >= CONFIRM) {
        c = number - CONFIRM;
        failover_confirm(w->coordinators[c], 0);
    } else if (number >= SEE) {
        c = (number - SEE) / 3;
        unsigned i = (number - SEE) % 3;
        struct observed_state observed = observed_state_of(w, i);
        char id[RECORD_ID_LEN + 1];
        id_of(i, 'a', id);
        failover_member_observed(w->coordinators[c], id, &observed, 0);
    } else if (number >= WAITED) {
        c = number - WAITED;
        failover_tick(w->coordinators[c], INT64_MAX / 2);
        w->coordinators[c]->phase_us = w->coordinators[c]->retry_us = 0;
    } else if (number >= BEGIN) {
        c = (number - BEGIN) / 2;
        begin(w, c, (number - BEGIN) % 2 ? FAILOVER_PLANNED : FAILOVER_UNPLANNED);
    } else if (number >= CRASH) {
        crash(w, number - CRASH);
    } else if (number >= SYNC) {
        sync_replica(w, (number - SYNC) / 3, (number - SYNC) % 3);
    } else if (number >= ADOPT) {
        adopt(w, number - ADOPT);
    } else {
        struct member_model *m = &w->members[number];
        must(m->len < sizeof(m->log));
        m->log[m->len++] = (uint8_t)(m->epoch << 4 | ++w->writes);
    }
    if (c < 2) drain(w, c);
    if (failover_bounds.lean) drop_obsolete(w);
}

/* --- the model --- */

static size_t size_of(const struct failover *f) {
    return sizeof(*f) + f->member_count * sizeof(f->members[0]);
}

static void copy(void *to, const void *from) {
    struct failover_world *w = to;
    *w = *(const struct failover_world *)from;
    w->record->refs++;
    for (unsigned i = 0; i < 2; i++) {
        const struct failover *f = w->coordinators[i];
        if (f) w->coordinators[i] = memcpy(mem_alloc(size_of(f)), f, size_of(f));
    }
}

static void drop(void *state) {
    failover_world_end(state);
}

static uint64_t mix(uint64_t h, uint64_t x) {
    h = (h ^ x) * 0x9e3779b97f4a7c15;
    return h ^ h >> 29;
}

static uint64_t failover_hash(const struct failover *f) {
    uint64_t h = mix(f->kind | f->phase << 8 | f->promotion.epoch << 16, f->promotion.changed);
    h = mix(h, (uint64_t)f->promotion.primary[0] | f->promotion.loss << 8 | f->zone_quorum << 16);
    for (unsigned i = 0; i < f->sentinel_count; i++)
        h = mix(h, f->sentinels[i].fenced);
    for (unsigned i = 0; i < f->member_count; i++) {
        const struct failover_member *m = &f->members[i];
        h = mix(h, m->fenced | m->reported << 1 | m->counts << 2 | (uint64_t)m->run[0] << 48 | m->state << 8 |
                       m->epoch << 16 | m->offset << 32);
        if (m->reported)
            h = mix(h, m->data.epoch | m->data.offset << 16 | (uint64_t)m->data.completeness << 32 |
                           (uint64_t)m->data.run[0] << 40);
    }
    return h;
}

static uint64_t hash(const void *state) {
    const struct failover_world *w = state;
    const struct record_group *g = group_of(w);
    uint64_t h = XXH3_64bits(w->members, sizeof(w->members));
    h = mix(h, XXH3_64bits(w->messages, (message_count + 63) / 64 * 8));
    h = mix(h, g->epoch | g->changed << 8 | (uint64_t)g->primary[0] << 16 | (uint64_t)g->setting_count << 24);
    for (unsigned i = 0; i < 3; i++)
        h = mix(h,
                w->sentinels[i] | (uint64_t)g->members[i].away << 8 | (uint64_t)g->members[i].zone[0] << 16);
    h = mix(h,
            g->other_zone | g->zones_proven << 8 | w->zone_changes << 16 | w->record->record.version << 24);
    for (unsigned i = 0; i < 2; i++)
        h = mix(h, w->coordinators[i] ? failover_hash(w->coordinators[i]) : i);
    return mix(h, w->writes | w->crashes << 8 | w->failovers << 16 | (uint64_t)w->acknowledged << 24 |
                      (uint64_t)w->destroyed << 32);
}

static const char *violation(const void *state) {
    return ((const struct failover_world *)state)->violation;
}

static void print(const void *state, unsigned number) {
    static const char *const kinds[] = {
        "sentinel is asked to fence", "member is asked to fence", "member is detached for",
        "the record is changed to",   "sentinel fenced",          "member fenced",
        "member reported for"};
    static const struct {
        unsigned from;
        const char *text;
    } events[] = {{PROVE, "the primary's report proves the zones"},
                  {REZONE, "member changes its zone (3: the demand changes)"},
                  {HEAR, "coordinator hears of the record"},
                  {CONFIRM, "coordinator confirms"},
                  {SEE, "coordinator * 3 + member: sees it"},
                  {WAITED, "coordinator has waited"},
                  {BEGIN, "coordinator * 2 + planned: begins"},
                  {CRASH, "member crashes"},
                  {SYNC, "member * 3 + primary: syncs"},
                  {ADOPT, "member adopts the record"},
                  {WRITE, "member is written to"}};
    if (number >= DELIVER) {
        const struct message *f = &messages[(number - DELIVER) / 2];
        fprintf(stderr, "  %u %s %llu (%llu %llu %d %c) by %u\n", f->node, kinds[f->kind],
                (unsigned long long)f->epoch, (unsigned long long)f->data.epoch,
                (unsigned long long)f->data.offset, f->data.completeness,
                f->promotion.primary[0] ? f->promotion.primary[0] : ' ', (number - DELIVER) % 2);
        return;
    }
    unsigned i = 0;
    while (number < events[i].from)
        i++;
    fprintf(stderr, "  %u %s\n", number - events[i].from, events[i].text);
}

const struct explore_model failover_model = {.size = sizeof(struct failover_world),
                                             .copy = copy,
                                             .drop = drop,
                                             .hash = hash,
                                             .next = next,
                                             .move = move,
                                             .violation = violation,
                                             .print = print};

void failover_world_begin(struct failover_world *w) {
    char id[RECORD_ID_LEN + 1];
    struct buf why = {0};
    memset(w, 0, sizeof(*w));
    w->record = mem_zalloc(sizeof(*w->record));
    w->record->refs = 1;
    struct record *r = &w->record->record;
    id_of(0, '0', id);
    record_bootstrap(r, id, "h", 1);
    for (unsigned i = 1; i < 3 && !failover_bounds.one_sentinel; i++) {
        id_of(i, '0', id);
        must(record_add_sentinel(r, id, "h", (uint16_t)(1 + i), &why));
    }
    for (unsigned i = 0; i < 3; i++) {
        id_of(i, 'a', id);
        must(i == 0 ? record_add_group(r, "g", id, "h", 10, &why)
                    : record_add_member(r, "g", id, "h", (uint16_t)(10 + i), &why));
    }
    if (!failover_bounds.promised)
        must(record_set_acks(r, "g", 1, &why) && record_commit_pending(r, "g", 1, r->version, &why));
    for (unsigned i = 0; failover_bounds.zones && i < 3; i++)
        r->groups[0].members[i].zone[0] = failover_bounds.zones[i];
    r->groups[0].other_zone = failover_bounds.other_zone;
    r->groups[0].zones_proven = failover_bounds.other_zone;
    r->groups[0].changed = r->version = 1; /* versions must fit in a byte */
    lead(&w->members[0], 1);
    for (unsigned i = 0; i < 3; i++) {
        adopt(w, i);
        w->members[i].log[0] = 1 << 4;
        w->members[i].len = 1;
    }
    w->members[0].had[1] = w->members[0].had[2] = 1;
}

void failover_world_end(struct failover_world *w) {
    for (unsigned i = 0; i < 2; i++)
        if (w->coordinators[i]) failover_destroy(&w->coordinators[i]);
    if (--w->record->refs) return;
    record_deinit(&w->record->record);
    mem_free(w->record);
}
