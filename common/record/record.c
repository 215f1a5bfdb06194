/* Printing a record, looking things up in it, and the quorum sizes and slot map that derive from it.
 * record.h shows the text format, and record_parse.c reads it. Lookups scan the arrays linearly. */
#include "common/record/record.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/record/successor.h"
#include <string.h>

void record_deinit(struct record *r) {
    for (unsigned i = 0; i < r->group_count; i++)
        record_group_deinit(&r->groups[i]);
    mem_free(r->groups);
    mem_free(r->owner);
    mem_free(r->releaser);
    mem_free(r->round_trips);
    mem_free(r->pin_homes);
    move_plan_deinit(&r->plan);
    colocation_deinit(&r->colocation);
    buf_deinit(&r->others);
    *r = (struct record){0};
}

void record_group_deinit(struct record_group *g) {
    for (unsigned i = 0; i < g->member_count; i++)
        mem_free(g->members[i].host);
    for (unsigned i = 0; i < g->setting_count; i++) {
        mem_free(g->settings[i].name);
        mem_free(g->settings[i].value);
    }
    mem_free(g->members);
    mem_free(g->settings);
    *g = (struct record_group){0};
}

uint16_t *record_slot_table(void) {
    uint16_t *table = mem_alloc(SLOTS_COUNT * sizeof(*table));
    memset(table, 0xff, SLOTS_COUNT * sizeof(*table)); /* SLOT_MAP_NONE */
    return table;
}

/* --- printing --- */

static void print_address(struct buf *out, const char *host, uint16_t port) {
    buf_printf(out, strchr(host, ':') ? "[%s]:%u" : "%s:%u", host, port);
}

static void print_home(struct buf *out, const char *word, const char *name, const struct record_home *home) {
    if (home->site[0]) buf_printf(out, "%s %s %s%s\n", word, name, home->site, home->only ? " only" : "");
}

static void print_group(const struct record_group *g, struct buf *out) {
    buf_printf(out, "group %s epoch %llu primary %s", g->name, (unsigned long long)g->epoch, g->primary);
    if (g->run[0]) buf_printf(out, " run %s", g->run);
    buf_printf(out, " acks %u changed %llu", g->acks, (unsigned long long)g->changed);
    if (g->coming) buf_printf(out, " coming %u", g->coming);
    buf_append_char(out, '\n');
    for (unsigned i = 0; i < g->member_count; i++) {
        const struct record_member *m = &g->members[i];
        buf_printf(out, "member %s %s ", g->name, m->id);
        print_address(out, m->host, m->port);
        buf_printf(out, "%s%s\n", m->away ? " away" : "", m->leaving ? " leaving" : "");
        if (m->zone[0]) buf_printf(out, "zone %s %s %s\n", g->name, m->id, m->zone);
        if (m->site[0]) buf_printf(out, "site %s %s %s\n", g->name, m->id, m->site);
        if (m->standby || m->standby_coming)
            buf_printf(out, "standby-member %s %s%s\n", g->name, m->id, m->standby ? "" : " coming");
    }
    print_home(out, "home", g->name, &g->home);
    if (g->other_zone)
        buf_printf(out, "setting %s " RECORD_ACKS_ZONE " %s %llu\n", g->name,
                   g->other_site ? "other-site" : "other", (unsigned long long)g->zones_proven);
    for (unsigned i = 0; i < g->setting_count; i++)
        buf_printf(out, "setting %s %s %s\n", g->name, g->settings[i].name, g->settings[i].value);
}

/* Appends a slot range to a comma-separated list. */
static void append_range(struct buf *out, unsigned first, unsigned last) {
    buf_printf(out, first == last ? "%s%u" : "%s%u-%u", out->len ? "," : "", first, last);
}

/* Returns each group's slots in `table` (or NULL) as text, from one pass. Free it with free_ranges. */
static struct buf *ranges_by_group(const struct record *r, const uint16_t *table) {
    struct buf *ranges = mem_zalloc((r->group_count + 1) * sizeof(*ranges));
    for (unsigned slot = 0, first; table && slot < SLOTS_COUNT; slot++) {
        for (first = slot; slot + 1 < SLOTS_COUNT && table[slot + 1] == table[first];)
            slot++;
        if (table[first] != SLOT_MAP_NONE) append_range(&ranges[table[first]], first, slot);
    }
    return ranges;
}

static void free_ranges(const struct record *r, struct buf *ranges) {
    for (unsigned i = 0; i < r->group_count; i++)
        buf_deinit(&ranges[i]);
    mem_free(ranges);
}

static void print_slots(const struct record *r, struct buf *out) {
    if (r->owner == NULL && r->releaser == NULL) return;
    struct buf *owned = ranges_by_group(r, r->owner), *released = ranges_by_group(r, r->releaser);
    for (unsigned i = 0; i < r->group_count; i++) {
        const struct record_group *g = &r->groups[i];
        if (owned[i].len) buf_printf(out, "slots %s %s\n", g->name, buf_cstr(&owned[i]));
        if (released[i].len)
            buf_printf(out, "releasing %s %llu %s\n", g->name, (unsigned long long)g->release_version,
                       buf_cstr(&released[i]));
    }
    free_ranges(r, owned);
    free_ranges(r, released);
}

static void print_pins(const struct record *r, struct buf *out) {
    if (r->pins.count) {
        buf_append_str(out, "pins ");
        pins_print(&r->pins, out);
        buf_append_char(out, '\n');
    }
    for (unsigned i = 0; i < r->pin_home_count; i++)
        print_home(out, "pin-home", r->pin_homes[i].pin.name, &r->pin_homes[i].home);
    pin_change_print(&r->pin_change, out);
    if (r->move_stamp_s) buf_printf(out, "move-stamp %lld\n", (long long)r->move_stamp_s);
}

static void print_head(const struct record *r, struct buf *out) {
    buf_printf(out, "version %llu\nconfiguration %llu\n", (unsigned long long)r->version,
               (unsigned long long)r->configuration);
    if (r->deployment) buf_printf(out, "deployment %016llx\n", (unsigned long long)r->deployment);
    if (r->generation.counter)
        buf_printf(out, "generation %llu %llu\n", (unsigned long long)r->generation.counter,
                   (unsigned long long)r->generation.nonce);
    for (unsigned i = 0; i < r->sentinel_count + r->standby_sentinel_count; i++) {
        bool votes = i < r->sentinel_count;
        const struct record_sentinel *s =
            votes ? &r->sentinels[i] : &r->standby_sentinels[i - r->sentinel_count];
        buf_printf(out, "%ssentinel %s ", votes ? "" : "standby-", s->id);
        print_address(out, s->host, s->port);
        buf_append_char(out, '\n');
        if (s->zone[0]) buf_printf(out, "sentinel-zone %s %s\n", s->id, s->zone);
        if (s->site[0]) buf_printf(out, "sentinel-site %s %s\n", s->id, s->site);
    }
    if (r->standby[0]) buf_printf(out, "standby %s\n", r->standby);
    for (unsigned i = 0; i < r->round_trip_count; i++) {
        const struct record_round_trip *trip = &r->round_trips[i];
        buf_printf(out, "round-trip %s %s %u\n", trip->from, trip->to, trip->ms);
    }
}

void record_print(const struct record *r, struct buf *out) {
    print_head(r, out);
    for (unsigned i = 0; i < r->group_count; i++)
        print_group(&r->groups[i], out);
    print_slots(r, out);
    move_print(&r->move, out);
    move_plan_print(&r->plan, out);
    print_pins(r, out);
    colocation_print(&r->colocation, out);
    for (unsigned i = 0; i < r->forgotten_count; i++)
        buf_printf(out, "forgotten %s\n", r->forgotten[i]);
    buf_append_slice(out, buf_slice(&r->others));
}

void record_print_for(const struct record *r, const struct record_group *g, struct buf *out) {
    print_head(r, out);
    if (g == NULL) return;
    for (unsigned i = 0; i < r->group_count; i++)
        if (&r->groups[i] == g || r->groups[i].slots || r->groups[i].release_version ||
            record_is_moving(r, r->groups[i].name))
            print_group(&r->groups[i], out);
    print_slots(r, out);
    move_print(&r->move, out);
    move_plan_print(&r->plan, out);
    print_pins(r, out);
    colocation_print(&r->colocation, out);
    buf_append_slice(out, buf_slice(&r->others));
}

/* --- lookups --- */

bool record_is_forgotten(const struct record *r, const char *sentinel_id) {
    for (unsigned i = 0; i < r->standby_sentinel_count; i++)
        if (strcmp(r->standby_sentinels[i].id, sentinel_id) == 0) return false;
    for (unsigned i = 0; i < r->forgotten_count; i++)
        if (strcmp(r->forgotten[i], sentinel_id) == 0 ||
            strncmp(successor_prefix_of(r->forgotten[i]).text, sentinel_id, SUCCESSOR_PREFIX_LEN) == 0)
            return record_sentinel(r, slice_of(sentinel_id)) == NULL;
    return false;
}

struct record_group *record_group(const struct record *r, struct slice name) {
    for (unsigned i = 0; i < r->group_count; i++)
        if (slice_eq(name, slice_of(r->groups[i].name))) return &r->groups[i];
    return NULL;
}

struct record_member *record_member(const struct record_group *g, struct slice id) {
    for (unsigned i = 0; i < g->member_count; i++)
        if (slice_eq(id, slice_of(g->members[i].id))) return &g->members[i];
    return NULL;
}

struct record_member *record_member_at(const struct record_group *g, const char *host, uint16_t port) {
    for (unsigned i = 0; i < g->member_count; i++)
        if (g->members[i].port == port && strcasecmp(g->members[i].host, host) == 0) return &g->members[i];
    return NULL;
}

struct record_member *record_primary(const struct record_group *g) {
    return record_member(g, slice_of(g->primary));
}

const struct record_sentinel *record_sentinel(const struct record *r, struct slice id) {
    for (unsigned i = 0; i < r->sentinel_count; i++)
        if (slice_eq(id, slice_of(r->sentinels[i].id))) return &r->sentinels[i];
    return NULL;
}

struct record_group *record_group_of(const struct record *r, struct slice member_id) {
    for (unsigned i = 0; i < r->group_count; i++)
        if (record_member(&r->groups[i], member_id)) return &r->groups[i];
    return NULL;
}

const char *record_setting(const struct record_group *g, const char *name) {
    for (unsigned i = 0; i < g->setting_count; i++)
        if (strcmp(g->settings[i].name, name) == 0) return g->settings[i].value;
    return NULL;
}

int64_t record_setting_number(const struct record_group *g, const char *name, int64_t fallback) {
    const char *value = record_setting(g, name);
    int64_t number;
    return value && num_parse_int64(value, strlen(value), &number) ? number : fallback;
}

/* --- derived facts --- */

int record_compare(const struct record *a, const struct record *b) {
    int order = generation_compare(a->generation, b->generation);
    return order ? order : (a->version > b->version) - (a->version < b->version);
}

bool record_same_deployment(const struct record *a, const struct record *b) {
    if (a->deployment && b->deployment) return a->deployment == b->deployment;
    for (unsigned i = 0; i < a->sentinel_count; i++)
        if (record_sentinel(b, slice_of(a->sentinels[i].id))) return true;
    return false;
}

bool record_continues(const struct record_group *before, const struct record_group *after) {
    return strcmp(before->name, after->name) == 0 && after->epoch >= before->epoch;
}

bool record_may_lead(const struct record_group *g, const char *run, bool managed) {
    return g->run[0] ? strcmp(g->run, run) == 0 : !managed;
}

bool record_primary_may_be_alone(const struct record_group *g, uint64_t version) {
    return version < (uint64_t)record_setting_number(g, RECORD_FIRST_REPLICA, 0);
}

bool record_is_moving(const struct record *r, const char *group) {
    return move_involves(&r->move, group) ||
           (move_plan_is_active(&r->plan) && move_plan_names(&r->plan, group));
}

bool record_group_is_rebuilt(const struct record_group *g) {
    return strcmp(g->run, RECORD_NO_RUN) == 0;
}

unsigned record_acks(const struct record_group *g) {
    return g->coming > g->acks ? g->coming : g->acks;
}

const char *record_acks_domain(const struct record_group *g, const struct record_member *m) {
    return g->other_site ? m->site : m->zone;
}

bool record_are_apart(const struct record_group *g, const struct record_member *a,
                      const struct record_member *b) {
    const char *one = record_acks_domain(g, a), *other = record_acks_domain(g, b);
    return one[0] && other[0] && strcmp(one, other) != 0;
}

/* A promotion that cancels the first `acks` may leave the flag behind. */
bool record_demands_other_zone(const struct record_group *g) {
    return g->other_zone && record_acks(g);
}

enum acks_from record_acks_from(const struct record_group *g) {
    if (!record_demands_other_zone(g)) return ACKS_ANYWHERE;
    return g->other_site ? ACKS_OTHER_SITE : ACKS_OTHER_ZONE;
}

unsigned record_active_replicas(const struct record_group *g) {
    unsigned count = g->member_count - 1;
    for (unsigned i = 0; i < g->member_count; i++)
        count -= g->members[i].standby;
    return count;
}

bool record_ack_counts(const struct record_group *g, const struct record_member *m) {
    if (m->away || m->leaving || m->standby || m->standby_coming || strcmp(m->id, g->primary) == 0)
        return false;
    return !record_demands_other_zone(g) || record_are_apart(g, m, record_primary(g));
}

/* With R replicas, any N that acknowledged a write and any F that fence overlap if N + F > R. Replicas
 * that are away still count in R, although they can do neither. */
unsigned record_election_acks(const struct record_group *g) {
    if (g->acks) return g->acks;
    int64_t promised = record_setting_number(g, RECORD_PROMISED, 0);
    return promised > 0 && promised < RECORD_MEMBERS_MAX ? (unsigned)promised : 0;
}

unsigned record_fence_quorum_for(const struct record_group *g, unsigned acks) {
    unsigned replicas = record_active_replicas(g);
    if (acks == 0) return 0;
    unsigned quorum = replicas > acks ? replicas - acks + 1 : 1;
    must(acks + quorum > replicas);
    return quorum;
}

unsigned record_fence_quorum(const struct record_group *g) {
    return record_fence_quorum_for(g, record_election_acks(g));
}

/* Each group's slots as the members of `self` must route them. */
static struct buf *routed_ranges(const struct record *r, const struct record_group *self) {
    if (self == NULL || r->owner == NULL || r->releaser == NULL) return ranges_by_group(r, r->owner);
    uint16_t *table = record_slot_table();
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++) {
        bool awaited = r->owner[slot] == self - r->groups && r->releaser[slot] != SLOT_MAP_NONE;
        table[slot] = awaited ? r->releaser[slot] : r->owner[slot];
    }
    struct buf *ranges = ranges_by_group(r, table);
    mem_free(table);
    return ranges;
}

bool record_slot_map(const struct record *r, const struct record_group *self, struct slot_map *map,
                     struct buf *error) {
    struct buf text = {0}, *ranges = routed_ranges(r, self);
    buf_printf(&text, "epoch %llu\n", (unsigned long long)r->version);
    for (unsigned i = 0; i < r->group_count; i++) {
        const struct record_group *g = &r->groups[i];
        if (ranges[i].len == 0 && g != self) continue;
        const struct record_member *primary = record_primary(g);
        buf_printf(&text, "shard %s ", g->name);
        print_address(&text, primary->host, primary->port);
        if (ranges[i].len) buf_printf(&text, " %s", buf_cstr(&ranges[i]));
        buf_append_char(&text, '\n');
        for (unsigned m = 0; m < g->member_count; m++) {
            if (&g->members[m] == primary) continue;
            buf_printf(&text, "replica %s ", g->name);
            print_address(&text, g->members[m].host, g->members[m].port);
            buf_append_char(&text, '\n');
        }
    }
    bool ok = slot_map_parse(map, buf_slice(&text), error);
    buf_deinit(&text);
    free_ranges(r, ranges);
    return ok;
}
