/* The states and moves of the model that rebuild_world.h describes. A state has no pointers and no padding,
 * so it is copied and hashed as bytes. A move that is not possible leaves the state unchanged. */
#include "tests/sim/sentinel/rebuild_world.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/failover/server_rules.h"
#include "sentinel/failover/rules.h"
#include "sentinel/rebuild/rebuild.h"
#include <stdio.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

#define SERVERS    4
#define REGISTERS  3 /* the old one and two rebuilt ones; the index orders their generations */
#define SENTINELS  3
#define STATES_MAX 20000000
#define SOME_RUN   "1111111111111111111111111111111111111111"

struct copy { /* of the record; `version` counts from the generation's floor, and is 0 if there is no record
               */
    uint8_t generation, version, epoch, primary, members, rebuilt;
};

struct data {
    uint8_t epoch, has_write; /* the epoch of the last entry; 0: it has never synced */
};

struct server {
    struct copy record;
    struct data data;
    uint8_t promised, fence, leads, restarted, unconfirmed;
};

struct answer { /* to PROMISE */
    uint8_t given, empty, fence, last_epoch;
    struct copy record;
};

struct sentinels {
    struct answer answers[SERVERS]; /* until the rebuild finishes */
    struct copy record;
    uint8_t failovers,
        detached; /* those finished, and a bit per member that has reported to the current one */
    struct data positions[SERVERS];
};

struct world {
    struct server servers[SERVERS];
    struct sentinels registers[REGISTERS];
    uint8_t acknowledged, restored;
    uint8_t latest_generation, latest_epoch, latest_primary, latest_has_write;
};

enum event {
    PROMISE,
    ANSWER_EMPTY,
    FINISH,
    ADOPT,
    DETACH,
    PROMOTE,
    ADD,
    CONFIRM,
    SYNC,
    WRITE,
    RESTORE,
    MOVES
};
static const char *const move_names[] = {"promise", "answer empty", "finish", "adopt", "detach", "promote",
                                         "add",     "confirm",      "sync",   "write", "restore"};

static struct rebuild_bounds bounds;
static struct world first;
static struct record_member members[SERVERS];
static struct map
    rebuilt_records; /* a rebuild's answers to its result, because printing and parsing is slow */

static struct generation generation_of(unsigned index) {
    return (struct generation){index ? 1 : 0, index};
}

static bool names(const struct copy *c, unsigned server) {
    return c->members >> server & 1;
}

/* `listed` has room for SERVERS members. */
static struct record_group group_of(const struct copy *c, struct record_member *listed) {
    struct record_group g = {.name = "g", .epoch = c->epoch, .acks = 1, .members = listed};
    memcpy(g.primary, members[c->primary].id, sizeof(g.primary));
    memcpy(g.run, c->rebuilt ? RECORD_NO_RUN : SOME_RUN, sizeof(g.run));
    for (unsigned i = 0; i < SERVERS; i++)
        if (names(c, i)) listed[g.member_count++] = members[i];
    return g;
}

/* --- rebuilds --- */

static void promise(struct world *w, unsigned by, unsigned at, bool empty) {
    struct server *s = &w->servers[at];
    struct answer *a = &w->registers[by].answers[at];
    if (by == 0 || w->registers[by].record.version || a->given) return;
    if (empty) {
        if (bounds.empty) *a = (struct answer){.given = true, .empty = true};
    } else if (s->record.version && rule_may_promise(generation_of(s->promised), generation_of(by))) {
        s->promised = (uint8_t)by;
        *a = (struct answer){
            .given = true, .fence = s->fence, .last_epoch = s->data.epoch, .record = s->record};
    }
}

static void add_answer(struct rebuild *b, const struct answer *a, unsigned at) {
    struct rebuild_report report = {.kind = a->empty ? REPORT_EMPTY : REPORT_MEMBER,
                                    .host = "h",
                                    .port = members[at].port,
                                    .promised = b->generation,
                                    .fence_epoch = a->fence,
                                    .last_epoch = a->last_epoch};
    if (!a->empty) {
        struct record_member listed[SERVERS];
        struct record_group g = group_of(&a->record, listed);
        struct record r = {.generation = generation_of(a->record.generation),
                           .deployment = 1,
                           .groups = &g,
                           .group_count = 1};
        struct buf text = {0};
        r.version = generation_version_floor(r.generation) + a->record.version;
        record_print(&r, &text);
        rebuild_add_record(b, buf_slice(&text), false);
        buf_deinit(&text);
        memcpy(report.member, members[at].id, sizeof(report.member));
    }
    rebuild_add_report(b, &report);
}

static struct copy copy_of(struct slice text, unsigned by) {
    struct record r = {0};
    struct buf error = {0};
    bool valid = record_parse(&r, text, &error);
    must(valid && generation_compare(r.generation, generation_of(by)) == 0);
    const struct record_group *g = &r.groups[0];
    struct copy c = {.generation = (uint8_t)by,
                     .version = (uint8_t)(r.version - generation_version_floor(r.generation)),
                     .epoch = (uint8_t)g->epoch,
                     .primary = (uint8_t)(record_primary(g)->port - 1),
                     .rebuilt = record_group_is_rebuilt(g)};
    for (unsigned i = 0; i < g->member_count; i++)
        c.members |= (uint8_t)(1 << (g->members[i].port - 1));
    record_deinit(&r);
    return c;
}

static struct copy run_rebuild(const struct answer *answers, unsigned by) {
    struct record_sentinel self = {.id = SOME_RUN, .host = "s", .port = 1};
    struct rebuild b;
    struct buf text = {0};
    struct copy result = {0};
    rebuild_init(&b, REBUILD_AUTOMATIC, generation_of(by));
    for (unsigned i = 0; i < SERVERS; i++)
        if (answers[i].given) add_answer(&b, &answers[i], i);
    if (rebuild_can_finish(&b) && generation_compare(b.generation, rebuild_newest(&b)->generation) > 0) {
        rebuild_finish(&b, &self, 1, &text);
        result = copy_of(buf_slice(&text), by);
    }
    rebuild_deinit(&b);
    buf_deinit(&text);
    return result;
}

static void finish(struct world *w, unsigned by) {
    struct sentinels *r = &w->registers[by];
    if (by == 0 || r->record.version) return;
    char key[sizeof(r->answers) + 1] = {(char)by};
    memcpy(key + 1, r->answers, sizeof(r->answers));
    struct copy *result = map_get(&rebuilt_records, (struct slice){key, sizeof(key)});
    if (result == NULL) {
        result = mem_alloc(sizeof(*result));
        *result = run_rebuild(r->answers, by);
        map_put(&rebuilt_records, (struct slice){key, sizeof(key)}, result);
    }
    if (result->version) *r = (struct sentinels){.record = *result};
}

/* --- records and failovers --- */

static bool obeys(const struct world *w, unsigned by, unsigned at) {
    return names(&w->registers[by].record, at) &&
           rule_obeys(generation_of(w->servers[at].promised), generation_of(by));
}

static void begin_leading(struct world *w, unsigned at) {
    struct server *s = &w->servers[at];
    s->leads = true;
    s->data.epoch = s->record.epoch;
    if (s->record.generation < w->latest_generation ||
        (s->record.generation == w->latest_generation && s->record.epoch < w->latest_epoch))
        return;
    w->latest_generation = s->record.generation;
    w->latest_epoch = s->record.epoch;
    w->latest_primary = (uint8_t)at;
    w->latest_has_write = s->data.has_write;
}

static void adopt(struct world *w, unsigned by, unsigned at) {
    struct server *s = &w->servers[at];
    const struct copy *c = &w->registers[by].record;
    if (!obeys(w, by, at) || by < s->record.generation ||
        (by == s->record.generation && c->version <= s->record.version))
        return;
    s->record = *c;
    if (by > s->promised) s->promised = (uint8_t)by;
    s->leads = false;
    if (c->primary == at && !c->rebuilt && !s->restarted && c->epoch >= s->fence) begin_leading(w, at);
}

/* REFUSE and DETACH in one step. A server that has never synced has no position. */
static void detach(struct world *w, unsigned by, unsigned at) {
    struct sentinels *r = &w->registers[by];
    struct server *s = &w->servers[at];
    if (!obeys(w, by, at) || r->detached >> at & 1 || r->failovers >= (by ? 1 : bounds.failovers)) return;
    if (by == 0 && w->restored) return; /* an ordinary failover can lose writes to an image */
    if (s->record.epoch > r->record.epoch) return;
    if (s->fence <= r->record.epoch) s->fence = r->record.epoch + 1;
    s->leads = s->restarted = false; /* a promotion names the run that reports now */
    r->detached |= (uint8_t)(1 << at);
    r->positions[at] = s->data;
}

static int compare(const struct data *a, const struct data *b) {
    return rule_compare(&(struct member_position){.epoch = a->epoch, .offset = a->has_write},
                        &(struct member_position){.epoch = b->epoch, .offset = b->has_write});
}

static void promote(struct world *w, unsigned by, unsigned at) {
    struct sentinels *r = &w->registers[by];
    struct copy c = r->record;
    if (!(r->detached >> at & 1) || r->positions[at].epoch == 0 || r->positions[at].epoch > c.epoch) return;
    struct record_member listed[SERVERS];
    struct record_group g = group_of(&c, listed);
    unsigned complete = 0;
    for (unsigned i = 0; i < SERVERS; i++) {
        const struct data *other = &r->positions[i];
        if (other->epoch <= c.epoch && compare(other, &r->positions[at]) > 0) return;
        complete += other->epoch && i != c.primary;
    }
    bool quorum = r->positions[c.primary].epoch || rule_enough_reported(complete, record_fence_quorum(&g));
    if (rule_awaits_all(&g) ? r->detached != c.members : !quorum) return;
    c.version++;
    c.epoch++;
    c.primary = (uint8_t)at;
    c.rebuilt = false;
    *r = (struct sentinels){.record = c, .failovers = r->failovers + 1};
}

static void add_newcomers(struct world *w) {
    struct sentinels *r = &w->registers[0];
    uint8_t all = (uint8_t)((1 << (bounds.members + bounds.newcomers)) - 1);
    if (r->record.members == all) return;
    *r = (struct sentinels){.record = r->record, .failovers = r->failovers}; /* it aborts a failover */
    r->record.members = all;
    r->record.version++;
}

/* --- replication --- */

static void confirm(struct world *w, unsigned by, unsigned at) {
    if (obeys(w, by, at) &&
        memcmp(&w->servers[at].record, &w->registers[by].record, sizeof(struct copy)) == 0)
        w->servers[at].unconfirmed = false;
}

/* The replica links to the primary and catches up. With `write`, the primary also takes the write. */
static void replicate(struct world *w, unsigned primary, unsigned replica, bool write) {
    struct server *p = &w->servers[primary], *r = &w->servers[replica];
    if (!p->leads || r->leads || r->record.version == 0 || p->record.epoch < r->fence ||
        p->record.epoch < r->record.epoch)
        return;
    if (write && (w->acknowledged || !names(&p->record, replica))) return;
    struct record_member listed[SERVERS];
    struct record_group g = group_of(&p->record, listed);
    if (!rule_same_generation(generation_of(p->record.generation), generation_of(r->record.generation)) ||
        !rule_names_replica(&g, members[replica].id) ||
        !rule_record_confirmed(r->unconfirmed ? 0 : SENTINELS, SENTINELS))
        return;
    if (p->record.epoch > r->record.epoch) r->fence = p->record.epoch;
    if (write) p->data.has_write = w->acknowledged = true;
    if (write && primary == w->latest_primary && p->record.epoch == w->latest_epoch)
        w->latest_has_write = true;
    r->data = p->data;
}

/* A failover that counted on the server's report has finished by the time that it is restored. */
static void restore(struct world *w) {
    for (unsigned i = 0; i < REGISTERS; i++)
        if (w->registers[i].detached) return;
    if (!bounds.image || w->restored) return;
    w->restored = true;
    w->servers[1] = first.servers[1];
    w->servers[1].restarted = w->servers[1].unconfirmed = true;
}

/* --- the model --- */

/* A move's number holds its kind and two operands: a register or a primary, and a server. */
static void move(void *state, unsigned number) {
    struct world *w = state;
    unsigned a = number / SERVERS % SERVERS, b = number % SERVERS;
    switch ((enum event)(number / (SERVERS * SERVERS))) {
    case PROMISE: promise(w, a, b, false); break;
    case ANSWER_EMPTY: promise(w, a, b, true); break;
    case FINISH: finish(w, a); break;
    case ADOPT: adopt(w, a, b); break;
    case DETACH: detach(w, a, b); break;
    case PROMOTE: promote(w, a, b); break;
    case ADD: add_newcomers(w); break;
    case CONFIRM: confirm(w, a, b); break;
    case SYNC: replicate(w, a, b, false); break;
    case WRITE: replicate(w, a, b, true); break;
    case RESTORE: restore(w); break;
    case MOVES: break;
    }
}

static bool has_valid_operands(unsigned number) {
    enum event kind = (enum event)(number / (SERVERS * SERVERS));
    unsigned a = number / SERVERS % SERVERS, b = number % SERVERS,
             servers = bounds.members + bounds.newcomers;
    if (kind == ADD || kind == RESTORE) return a == 0 && b == 0;
    if (kind == SYNC || kind == WRITE) return a < servers && b < servers;
    if (kind == CONFIRM && !(bounds.image && b == 1)) return false;
    if (kind == ANSWER_EMPTY && !bounds.empty) return false;
    return a <= bounds.rebuilds && (kind == FINISH ? b == 0 : b < servers);
}

static unsigned next(const void *state, unsigned from) {
    for (unsigned number = from; number < MOVES * SERVERS * SERVERS; number++) {
        if (!has_valid_operands(number)) continue;
        struct world after = *(const struct world *)state;
        move(&after, number);
        if (memcmp(&after, state, sizeof(after)) != 0) return number;
    }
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
    const struct world *w = state;
    return w->acknowledged && !w->latest_has_write ? "the latest primary lacks an acknowledged write" : NULL;
}

static void print(const void *state, unsigned number) {
    printf("%s %u %u\n", move_names[number / (SERVERS * SERVERS)], number / SERVERS % SERVERS,
           number % SERVERS);
}

struct explore_result rebuild_world_explore(const struct rebuild_bounds *limits, bool verbose) {
    static const struct explore_model model = {
        sizeof(struct world), copy, drop, hash, next, move, violation, print};
    static char host[] = "h";
    struct copy record = {.version = 1, .epoch = 1, .members = (uint8_t)((1 << limits->members) - 1)};
    must(limits->members + limits->newcomers <= SERVERS && limits->rebuilds < REGISTERS);
    bounds = *limits;
    first = (struct world){.registers[0].record = record, .latest_epoch = 1};
    for (unsigned i = 0; i < SERVERS; i++) {
        members[i] = (struct record_member){.host = host, .port = (uint16_t)(i + 1)};
        memset(members[i].id, 'a' + (int)i, RECORD_ID_LEN);
        if (i < bounds.members)
            first.servers[i] = (struct server){.record = record, .data.epoch = 1, .leads = i == 0};
    }
    map_init(&rebuilt_records, 1);
    struct explore_result result = explore(&model, &first, STATES_MAX, verbose);
    size_t cursor = 0;
    struct slice key;
    void *value;
    while (map_next(&rebuilt_records, &cursor, &key, &value))
        mem_free(value);
    map_deinit(&rebuilt_records);
    return result;
}
