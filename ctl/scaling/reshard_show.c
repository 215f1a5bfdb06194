/* Prints a plan: one step for each pair of source and target, and what each shard has before and after.
 *
 *      Move 1365 slots with 83110 keys and about 9.3 MB of memory:
 *        one -> four: 1365 slots (4096-5460), 83110 keys, 9.3 MB
 *      Afterwards:
 *        one: 4096 slots, 250113 keys, 28.0 MB (now 5461 slots, 333223 keys, 37.3 MB) */
#include "common/base/json.h"
#include "ctl/core/progress.h"
#include "ctl/scaling/reshard.h"
#include <math.h>
#include <stdio.h>

#define RANGES_SHOWN_MAX 40 /* characters */

struct amounts {
    uint64_t slots, keys, bytes, requests;
};

static struct amounts add_up(const struct reshard *r, const struct slot_set *slots) {
    double keys = 0, bytes = 0, requests = 0;
    SLOT_SET_FOR(slot, slots) {
        keys += r->usage->keys[slot];
        bytes += r->usage->bytes[slot];
        requests += r->usage->requests[slot];
    }
    return (struct amounts){slot_set_count(slots), (uint64_t)keys, (uint64_t)round(bytes),
                            (uint64_t)round(requests)};
}

static struct amounts shard_amounts(const struct reshard *r, const uint16_t *owner, unsigned shard) {
    struct slot_set slots = {0};
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        if (owner[slot] == shard) slot_set_add(&slots, slot);
    return add_up(r, &slots);
}

static struct slot_set moving_slots(const struct reshard *r) {
    struct slot_set slots = {0};
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        if (r->owner[slot] != r->view.record.owner[slot]) slot_set_add(&slots, slot);
    return slots;
}

struct step {
    const char *source, *target;
    struct amounts amounts;
    struct buf ranges;
};

/* Takes the slots of one pair of shards out of `left`. Returns false if there are none. */
static bool next_step(const struct reshard *r, struct slot_set *left, struct step *step) {
    const uint16_t *before = r->view.record.owner;
    unsigned first = slot_set_next(left, 0);
    struct slot_set slots = {0};
    if (first == SLOTS_COUNT) return false;
    SLOT_SET_FOR(slot, left) {
        if (before[slot] != before[first] || r->owner[slot] != r->owner[first]) continue;
        slot_set_add(&slots, slot);
        slot_set_remove(left, slot);
    }
    step->source = reshard_name(r, before[first]);
    step->target = reshard_name(r, r->owner[first]);
    step->amounts = add_up(r, &slots);
    buf_clear(&step->ranges);
    slot_set_print(&slots, ',', &step->ranges);
    return true;
}

/* --- text --- */

static void print_steps(const struct reshard *r) {
    char slots[PROGRESS_TEXT_MAX], keys[PROGRESS_TEXT_MAX], bytes[PROGRESS_TEXT_MAX];
    struct slot_set left = moving_slots(r);
    struct amounts all = add_up(r, &left);
    struct step step = {0};
    printf("Move %s with %s and about %s of memory:\n", progress_amount(PROGRESS_SLOTS, all.slots, slots),
           progress_amount(PROGRESS_KEYS, all.keys, keys), progress_amount(PROGRESS_BYTES, all.bytes, bytes));
    while (next_step(r, &left, &step)) {
        const char *ranges = buf_cstr(&step.ranges);
        size_t shown = step.ranges.len > RANGES_SHOWN_MAX
                           ? RANGES_SHOWN_MAX + strcspn(ranges + RANGES_SHOWN_MAX, ",")
                           : step.ranges.len;
        printf("  %s -> %s: %s (%.*s%s), %s, %s\n", step.source, step.target,
               progress_amount(PROGRESS_SLOTS, step.amounts.slots, slots), (int)shown, ranges,
               ranges[shown] ? ",…" : "", progress_amount(PROGRESS_KEYS, step.amounts.keys, keys),
               progress_amount(PROGRESS_BYTES, step.amounts.bytes, bytes));
    }
    buf_deinit(&step.ranges);
}

static void print_amounts(const struct reshard *r, struct amounts a) {
    char slots[PROGRESS_TEXT_MAX], keys[PROGRESS_TEXT_MAX], bytes[PROGRESS_TEXT_MAX];
    printf("%s, %s, %s", progress_amount(PROGRESS_SLOTS, a.slots, slots),
           progress_amount(PROGRESS_KEYS, a.keys, keys), progress_amount(PROGRESS_BYTES, a.bytes, bytes));
    if (r->measure == RESHARD_BY_LOAD) printf(", %llu requests/s", (unsigned long long)a.requests);
}

static void print_text(const struct reshard *r) {
    char bytes[PROGRESS_TEXT_MAX];
    bool moves = reshard_slot_count(r) > 0;
    if (moves) print_steps(r);
    puts(moves ? "Afterwards:" : "No slot needs to move.");
    for (unsigned i = 0; i < r->count; i++) {
        struct amounts before = shard_amounts(r, r->view.record.owner, i),
                       after = shard_amounts(r, r->owner, i);
        if (!r->measured[i]) continue;
        printf("  %s: ", reshard_name(r, i));
        print_amounts(r, after);
        if (memcmp(&before, &after, sizeof(before)) != 0) {
            fputs(" (now ", stdout);
            print_amounts(r, before);
            putchar(')');
        }
        putchar('\n');
    }
    if (moves && r->bytes_per_second)
        printf("The copy is limited to %s/s.\n",
               progress_amount(PROGRESS_BYTES, (uint64_t)r->bytes_per_second, bytes));
    if (r->remove) printf("%s is then removed; its servers keep running.\n", r->remove);
}

/* --- JSON --- */

static void put_amounts(const struct reshard *r, struct json *j, struct amounts a) {
    json_int(j, "slots", (int64_t)a.slots);
    json_int(j, "keys", (int64_t)a.keys);
    json_int(j, "bytes", (int64_t)a.bytes);
    if (r->measure == RESHARD_BY_LOAD) json_int(j, "requests_per_second", (int64_t)a.requests);
}

static void put_shard(const struct reshard *r, struct json *j, unsigned shard) {
    json_open(j, NULL, '{');
    json_string(j, "name", reshard_name(r, shard));
    json_open(j, "before", '{');
    put_amounts(r, j, shard_amounts(r, r->view.record.owner, shard));
    json_close(j, '}');
    json_open(j, "after", '{');
    put_amounts(r, j, shard_amounts(r, r->owner, shard));
    json_close(j, '}');
    json_close(j, '}');
}

static void print_json(const struct reshard *r) {
    struct slot_set left = moving_slots(r);
    struct step step = {0};
    struct json j = {0};
    json_open(&j, NULL, '{');
    json_string(&j, "event", "plan");
    put_amounts(r, &j, add_up(r, &left));
    json_open(&j, "steps", '[');
    while (next_step(r, &left, &step)) {
        json_open(&j, NULL, '{');
        json_string(&j, "source", step.source);
        json_string(&j, "target", step.target);
        json_string(&j, "ranges", buf_cstr(&step.ranges));
        put_amounts(r, &j, step.amounts);
        json_close(&j, '}');
    }
    json_close(&j, ']');
    json_open(&j, "shards", '[');
    for (unsigned i = 0; i < r->count; i++)
        if (r->measured[i]) put_shard(r, &j, i);
    json_close(&j, ']');
    json_close(&j, '}');
    json_print(&j);
    buf_deinit(&step.ranges);
}

void reshard_show(const struct reshard *r) {
    if (r->ctl->json)
        print_json(r);
    else
        print_text(r);
}
