/* See cold.h. Each cold entry counts its record as live, so a record that two entries share counts twice. */
#include "server/value/cold.h"
#include "common/base/panic.h"
#include "common/base/slab.h"
#include <sys/param.h>

#define ALL_EXPIRE  ENTRY_TYPE_FLAG(0) /* each element of the value has a deadline */
#define HAD_POINTER ENTRY_TYPE_FLAG(1) /* the body was not inside the entry */

struct payload {
    uint64_t segment : 48, body : 16;
    uint64_t offset : 26, bytes : 22, length : 16;
};
struct bodies {
    uint32_t sampled, exact;
};
static_assert(sizeof(struct payload) == ENTRY_COLD_BYTES, "every cold key pays for it");
static_assert(TRAITS <= 16, "the entry's size holds them");

static struct payload payload_of(const struct entry *e) {
    struct payload p;
    must(entry_is_cold(e));
    memcpy(&p, entry_payload(e), sizeof(p));
    return p;
}

struct cold_place cold_place_of(const struct entry *e) {
    struct payload p = payload_of(e);
    struct cold_segment *segment = (struct cold_segment *)(uintptr_t)p.segment;
    return (struct cold_place){segment, p.offset, p.bytes ? p.bytes : segment->long_bytes};
}

static size_t memory_with(const struct entry *e, size_t head_bytes, bool is_exact) {
    struct bodies bodies = {payload_of(e).body, payload_of(e).body};
    if (e->flags & ENTRY_COLD_WIDE) memcpy(&bodies, entry_payload(e) + ENTRY_COLD_BYTES, sizeof(bodies));
    size_t body = is_exact ? bodies.exact : bodies.sampled, shell = head_bytes + entry_key_len(e);
    return e->flags & HAD_POINTER ? slab_tight_size(shell + sizeof(void *)) + body
                                  : slab_tight_size(shell + body);
}

size_t cold_memory_usage(const struct entry *e, size_t samples) {
    return memory_with(e, sizeof(*e) + entry_key_offset(e), samples != MEMORY_USAGE_SAMPLES);
}

/* The totals sum this, so it always counts a deadline. A compressed value comes back as large as its record.
 */
size_t cold_memory(const struct entry *e) {
    size_t memory = memory_with(e, sizeof(*e) + sizeof(int64_t), true), bytes = cold_place_of(e).bytes;
    return MAX(memory, bytes);
}

bool cold_is_at(const struct entry *e, struct cold_place place) {
    if (e == NULL || !entry_is_cold(e)) return false;
    struct cold_place its = cold_place_of(e);
    return its.segment == place.segment && its.offset == place.offset;
}

struct cold_totals cold_read_totals(const struct cold_totals *totals) {
    return (struct cold_totals){__atomic_load_n(&totals->values, __ATOMIC_RELAXED),
                                __atomic_load_n(&totals->bytes, __ATOMIC_RELAXED),
                                __atomic_load_n(&totals->memory, __ATOMIC_RELAXED), NULL};
}

void cold_count_in_totals(const struct entry *e, int64_t by) {
    struct cold_place place = cold_place_of(e);
    struct cold_totals *totals = place.segment->totals;
    __atomic_add_fetch(&totals->values, by, __ATOMIC_RELAXED);
    __atomic_add_fetch(&totals->bytes, by * payload_of(e).bytes, __ATOMIC_RELAXED);
    __atomic_add_fetch(&totals->memory, by * (int64_t)cold_memory(e), __ATOMIC_RELAXED);
}

/* The bytes of a long string count once, or a snapshot's copy of its entry could seem to fill the file. */
void cold_count_use(struct cold_place place, int64_t by) {
    struct cold_segment *s = place.segment;
    if (likely(s->long_bytes == 0)) {
        __atomic_add_fetch(&s->live_bytes, (uint32_t)(by * place.bytes), __ATOMIC_RELEASE);
        return;
    }
    uint32_t users = __atomic_add_fetch(&s->live_bytes, (uint32_t)by, __ATOMIC_ACQ_REL);
    if (users == (by > 0)) __atomic_add_fetch(&s->totals->bytes, by * place.bytes, __ATOMIC_RELAXED);
    while (users == 0 && !__atomic_compare_exchange_n(&s->totals->unused, &s->next_unused, s, false,
                                                      __ATOMIC_RELEASE, __ATOMIC_RELAXED))
        continue;
}

struct cold_segment *cold_take_unused(struct cold_totals *totals) {
    struct cold_segment *s = __atomic_load_n(&totals->unused, __ATOMIC_ACQUIRE);
    while (s && !__atomic_compare_exchange_n(&totals->unused, &s, s->next_unused, false, __ATOMIC_ACQUIRE,
                                             __ATOMIC_ACQUIRE))
        continue;
    return s;
}

/* The segment comes last: it may be freed as soon as nothing in it is live. */
static void count(const struct entry *e, int64_t by) {
    cold_count_in_totals(e, by);
    cold_count_use(cold_place_of(e), by);
}

static void fill(struct entry *e, struct cold_place place, uint16_t body, uint16_t length) {
    struct payload p = {(uintptr_t)place.segment, body, place.offset, place.bytes - place.segment->long_bytes,
                        length};
    memcpy(entry_payload(e), &p, sizeof(p));
    must(cold_is_at(e, place) && cold_place_of(e).bytes == place.bytes);
    count(e, 1);
}

bool cold_all_elements_expire(const struct entry *e) {
    return e->flags & ALL_EXPIRE;
}

bool cold_has_due_elements(const struct entry *e, int64_t now_ms) {
    return e->size & TRAIT_BIT(TRAIT_ELEMENT_DEADLINES) && value_next_deadline(e) <= now_ms;
}

static uint32_t body_of(const struct entry *e, size_t samples, bool hides_savings) {
    size_t bytes = entry_has_pointer(e) ? type_of(e)->storage->memory(e, samples)
                   : hides_savings      ? type_of(e)->compression.length(e)
                                        : entry_payload_size(e);
    return (uint32_t)MIN(bytes, UINT32_MAX);
}

struct entry *cold_create(const struct entry *e, struct cold_place place, bool hides_savings) {
    struct bodies bodies = {body_of(e, MEMORY_USAGE_SAMPLES, hides_savings), body_of(e, 0, hides_savings)};
    size_t length = type_of(e)->length ? type_of(e)->length(e) : 0;
    size_t wide =
        bodies.sampled != bodies.exact || MAX(length, bodies.exact) > UINT16_MAX ? sizeof(bodies) : 0;
    int64_t next_ms = value_next_deadline(e);
    size_t dated = next_ms == ENTRY_NO_DEADLINE ? 0 : sizeof(next_ms);
    struct entry *cold = entry_create(entry_type(e), ENC_COLD, entry_key(e), entry_deadline(e), NULL,
                                      ENTRY_COLD_BYTES + wide + dated);
    cold->flags |= (wide ? ENTRY_COLD_WIDE : 0) | (dated ? ENTRY_STATE_EXPIRES : 0) |
                   (entry_has_pointer(e) ? HAD_POINTER : 0);
    if (entry_elements_expire(e) && type_of(e)->expiry.all_due(e, INT64_MAX)) cold->flags |= ALL_EXPIRE;
    memcpy(entry_payload(cold) + ENTRY_COLD_BYTES, &bodies, wide);
    memcpy(entry_payload(cold) + ENTRY_COLD_BYTES + wide, &next_ms, dated);
    cold->size = (uint16_t)value_traits(e);
    entry_set_access(cold, entry_access(e));
    entry_set_blessed(cold, entry_is_blessed(e));
    fill(cold, place, (uint16_t)(wide ? length >> 16 : bodies.exact), (uint16_t)length);
    return cold;
}

struct entry *cold_pass_on(const struct entry *cold, struct entry *value) {
    value = entry_set_deadline(value, entry_deadline(cold));
    entry_set_access(value, entry_access(cold));
    entry_set_blessed(value, entry_is_blessed(cold));
    return value;
}

void cold_move(struct entry *e, struct cold_place place) {
    count(e, -1);
    fill(e, place, payload_of(e).body, payload_of(e).length);
}

/* --- the table --- */

static bool release(struct entry *e, size_t *budget) {
    count(e, -1);
    return true;
}

/* The record holds the key, so the name cannot change. */
static struct entry *copy(const struct entry *e, struct slice key, int64_t deadline_ms) {
    must(slice_eq(key, entry_key(e)));
    struct entry *twin = memcpy(slab_tight_alloc(entry_size(e)), e, entry_size(e));
    count(twin, 1);
    return entry_set_deadline(twin, deadline_ms);
}

static size_t length(const struct entry *e) {
    struct payload p = payload_of(e);
    return (e->flags & ENTRY_COLD_WIDE ? (size_t)p.body << 16 : 0) | p.length;
}

static unsigned traits(const struct entry *e) {
    return e->size;
}

static int64_t next_deadline(const struct entry *e) {
    int64_t next_ms;
    memcpy(&next_ms, entry_payload(e) + entry_payload_size(e) - sizeof(next_ms), sizeof(next_ms));
    return next_ms;
}

const struct type_table cold_type = {
    .name = "cold",
    .storage = &(const struct value_ops){.release = release, .copy = copy},
    .traits = traits,
    .length = length,
    .expiry.next_deadline = next_deadline,
};
