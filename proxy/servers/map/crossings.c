/* A report is one text of words, which SENTINEL CROSSINGS takes:
 *
 *      (<reason> <slots> | used <slots>)…
 *
 * Reports are not confirmed. A pair is reported each second until the map has it in a set. */
#include "proxy/servers/map/crossings.h"
#include "common/base/mem.h"
#include "proxy/servers/map/sentinels.h"
#include "proxy/topology/pair_sketch.h"

#define SECOND_US          1000000
#define REPEAT_US          250000 /* between reports for the same waiting requests */
#define REPORTED_PAIRS_MAX 128    /* for each reason */
#define AWAITED_MAX        8
#define SKETCHES           COLOCATION_TOO_LARGE

static const struct pair_rule rules[SKETCHES] = {
    [COLOCATION_CROSSING] = {.requests = 20, .seconds = 3, .share = SLOT_LIST_MAX},
    [COLOCATION_WAITING] = {.requests = 4, .seconds = 1, .share = 32},
    [COLOCATION_BORROWING] = {.requests = 4, .seconds = 1, .share = 16}};

struct crossings {
    struct pair_sketch *sketches[SKETCHES]; /* owned; NULL until the first such request */
    struct slot_list awaited[AWAITED_MAX];  /* since the last report */
    unsigned awaited_count;
    bool is_urgent;
    int64_t second_us, reported_us; /* when the current second began, and the last early report */
};

static struct crossings *crossings_of(struct servers *s) {
    if (s->crossings == NULL) s->crossings = mem_zalloc(sizeof(*s->crossings));
    return s->crossings;
}

void crossings_destroy(struct crossings **c) {
    for (unsigned i = 0; *c && i < SKETCHES; i++)
        mem_free((*c)->sketches[i]);
    mem_free(*c);
    *c = NULL;
}

/* --- requests --- */

static void note_use(struct servers *s, const struct slot_list *slots) {
    SLOT_LIST_FOR(slot, slots) {
        for (const uint16_t *other = slots->slots; s->map->set_of[*slot] && other < slot; other++)
            router_note_use(&s->router, *slot, *other);
    }
}

void crossings_note(struct servers *s, const struct slot_list *slots, enum colocation_reason reason) {
    must(reason < SKETCHES);
    if (!crossings_are_counted(s) || slots->count < 2 || slots->overflows) return;
    struct crossings *c = crossings_of(s);
    if (c->sketches[reason] == NULL) c->sketches[reason] = mem_zalloc(sizeof(struct pair_sketch));
    if (pair_sketch_count(c->sketches[reason], slots, &rules[reason]) && rules[reason].seconds == 1)
        c->is_urgent = true;
    note_use(s, slots);
}

static void add_awaited(struct crossings *c, const struct slot_list *slots) {
    for (const struct slot_list *l = c->awaited; l < c->awaited + c->awaited_count; l++)
        if (l->count == slots->count && memcmp(l->slots, slots->slots, l->count * sizeof(*l->slots)) == 0)
            return;
    if (c->awaited_count < AWAITED_MAX) c->awaited[c->awaited_count++] = *slots;
    c->is_urgent = true;
}

enum crossings_outlook crossings_await(struct servers *s, const struct slot_list *slots) {
    const struct colocation *colocation = &s->map->colocation;
    if (!crossings_are_counted(s) || slots->overflows) return CROSSINGS_APART;
    if (colocation_owner(slots, s->map->owner) != SLOT_MAP_NONE) return CROSSINGS_TOGETHER;
    note_use(s, slots);
    if (colocation_has(colocation, slots))
        return colocation_set_of(colocation, slots->slots[0])->obstacle ? CROSSINGS_APART : CROSSINGS_PENDING;
    if (!colocation_can_join(colocation, slots)) return CROSSINGS_APART;
    add_awaited(crossings_of(s), slots);
    return CROSSINGS_PENDING;
}

/* --- reports --- */

static void add_item(struct buf *report, enum colocation_reason reason, const struct slot_list *slots) {
    buf_printf(report, "%s ", colocation_reason_name(reason));
    slot_list_print(slots, report);
    buf_append_char(report, ' ');
}

static void add_pairs(const struct servers *s, enum colocation_reason reason, struct buf *report) {
    const struct slot_pair *pairs[PAIR_SKETCH_ENTRIES];
    const struct pair_sketch *sketch = s->crossings->sketches[reason];
    unsigned count = sketch ? pair_sketch_list(sketch, &rules[reason], pairs) : 0;
    for (unsigned i = 0, tried = 0; i < count && tried < REPORTED_PAIRS_MAX; i++) {
        const struct slot_list slots = {.count = 2, .slots = {pairs[i]->low, pairs[i]->high}};
        if (topology_in_one_set(s->map, pairs[i]->low, pairs[i]->high)) continue;
        tried++;
        if (colocation_can_join(&s->map->colocation, &slots)) add_item(report, reason, &slots);
    }
}

static void add_used(struct servers *s, struct buf *report) {
    if (slot_set_next(&s->used_together, 0) == SLOTS_COUNT) return;
    buf_append_str(report, "used ");
    slot_set_print(&s->used_together, ',', report);
    s->used_together = (struct slot_set){0};
}

struct report_call {
    struct crew_call call;
    struct buf text;
};

static bool send_report(void *member, struct crew_call *call) {
    const struct servers *first = member;
    sentinels_report(first->sentinels, buf_slice(&LIST_OWNER(call, struct report_call, call)->text));
    return true;
}

static void on_report_sent(struct crew_call *call) {
    struct report_call *report = LIST_OWNER(call, struct report_call, call);
    buf_deinit(&report->text);
    mem_free_sized(report, sizeof(*report));
}

void crossings_tend(struct servers *s, int64_t now_us) {
    if (!crossings_are_counted(s)) {
        crossings_destroy(&s->crossings);
        return;
    }
    struct crossings *c = crossings_of(s);
    bool second_ends = now_us - c->second_us >= SECOND_US;
    if (!second_ends && (!c->is_urgent || now_us - c->reported_us < REPEAT_US)) return;

    struct buf text = {0};
    for (unsigned i = 0; i < c->awaited_count; i++)
        add_item(&text, COLOCATION_TOO_LARGE, &c->awaited[i]);
    for (unsigned reason = SKETCHES; reason-- > 0;)
        add_pairs(s, (enum colocation_reason)reason, &text);
    if (c->is_urgent) c->reported_us = now_us;
    c->awaited_count = 0;
    c->is_urgent = false;
    if (second_ends) {
        c->second_us = now_us;
        add_used(s, &text);
        for (unsigned i = 0; i < SKETCHES; i++)
            if (c->sketches[i]) pair_sketch_fade(c->sketches[i]);
    }
    if (text.len == 0) return;

    struct report_call *report = mem_alloc(sizeof(*report));
    *report = (struct report_call){{.to = CREW_SERVERS, .visit = send_report, .done = on_report_sent}, text};
    crew_start(s->thread, &report->call, 0, 1);
}
