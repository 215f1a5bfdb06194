/* Each stream walks the slots that hold leaving keys, and encodes those for its target. The keyspace has one
 * walk at a time, so the streams take turns between two slots. */
#include "server/coordination/migration/pin_export.h"
#include "server/coordination/migration/encoder.h"
#include "server/keyspace/databases.h"
#include "server/keyspace/state/inherited_watches.h"

#define WORK_US     1000
#define QUEUE_BYTES ((size_t)2 << 20)

struct pin_export {
    struct link link;
    const struct pin_survey *survey;
    const struct session *session; /* borrowed; NULL: it has ended */
    struct slot_set target_slots, walked_slots;
    unsigned slot; /* the one that is walked or comes next; SLOTS_COUNT: all are encoded */
    bool started;  /* the target has accepted the size */
    bool owes_watches;
    struct copy_queue queue;
    struct encoder encoder;
};

#define EXPORTS_FOR(x, exports)                                                                              \
    LIST_FOR(at, next, &(exports)->all)                                                                      \
    for (struct pin_export *x = LIST_OWNER(at, struct pin_export, link); x; x = NULL)

static void destroy(struct pin_export *x) {
    list_remove(&x->link);
    encoder_deinit(&x->encoder);
    copy_queue_deinit(&x->queue);
    mem_free_sized(x, sizeof(*x));
}

void pin_exports_init(struct pin_exports *exports) {
    list_init(&exports->all);
}

void pin_exports_clear(struct pin_exports *exports) {
    EXPORTS_FOR(x, exports) destroy(x);
}

void pin_exports_session_gone(struct pin_exports *exports, const struct session *session) {
    EXPORTS_FOR(x, exports) {
        if (x->session == session) x->session = NULL;
    }
}

size_t pin_exports_bytes(const struct pin_exports *exports) {
    size_t bytes = 0;
    EXPORTS_FOR(x, exports) bytes += copy_queue_bytes(&x->queue);
    return bytes;
}

/* --- encoding --- */

static bool goes_to_target(void *owner, int db_index, struct slice key) {
    const struct pin_export *x = owner;
    return slot_set_has(&x->target_slots, pins_slot(&x->survey->after, db_index, key)) &&
           pin_survey_owns(x->survey, pins_slot(&x->survey->before, db_index, key));
}

static bool wants_step(const struct pin_export *x) {
    return x->started && x->slot < SLOTS_COUNT && !x->encoder.aborted &&
           copy_queue_bytes(&x->queue) < QUEUE_BYTES;
}

static bool can_step(const struct pin_export *x) {
    const struct migration_parts *parts = x->survey->parts;
    return wants_step(x) &&
           (x->encoder.walking || (parts->keyspace->walk == NULL && persist_is_idle(parts->persist)));
}

static bool has_work(const struct pin_export *x) {
    return can_step(x) && !walk_awaits_disk(x->survey->parts->keyspace);
}

bool pin_exports_have_work(const struct pin_exports *exports) {
    EXPORTS_FOR(x, exports) {
        if (x->session == NULL || has_work(x)) return true;
    }
    return false;
}

bool pin_exports_await_snapshot(const struct pin_exports *exports) {
    bool waits = false;
    EXPORTS_FOR(x, exports) {
        if (x->encoder.walking) return false;
        waits |= wants_step(x) && !can_step(x);
    }
    return waits;
}

static void encode(struct pin_exports *exports, struct pin_export *x, struct budget *budget) {
    uint64_t keys = x->encoder.keys;
    while (has_work(x) && budget_allows(budget)) {
        if (!x->encoder.walking) encoder_begin_slot(&x->encoder, x->slot);
        encoder_step(&x->encoder);
        if (!x->encoder.walking) x->slot = slot_set_next(&x->walked_slots, x->slot + 1);
    }
    exports->keys += x->encoder.keys - keys;
}

void pin_exports_work(struct pin_exports *exports) {
    if (list_empty(&exports->all)) return;
    struct budget budget =
        budget_of(LIST_OWNER(exports->all.next, struct pin_export, link)->survey->parts, WORK_US);
    EXPORTS_FOR(x, exports) {
        if (x->session)
            encode(exports, x, &budget);
        else
            destroy(x);
    }
}

/* --- requests --- */

void pin_exports_begin(struct pin_exports *exports, const struct pin_survey *survey, struct call *call,
                       unsigned target_slot, unsigned level) {
    struct keyspace *ks = survey->parts->keyspace;
    const uint16_t *owner = survey->parts->guard->record.owner;
    struct slot_set target_slots = {0}, walked_slots = {0};
    uint64_t bytes = 0;
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++) {
        if (owner[slot] != owner[target_slot]) continue;
        slot_set_add(&target_slots, slot);
        bytes += survey->bytes[slot];
    }
    if (bytes) walked_slots = pins_equal(&ks->pins, &survey->before) ? survey->old_slots : survey->new_slots;
    SLOT_SET_FOR(slot, &walked_slots) {
        if (keyspace_slot_feature_level(ks, slot) <= level) continue;
        resp_error(call->reply, "ERR its data is above the target's feature level. Upgrade all servers");
        return;
    }
    pin_exports_session_gone(exports, call->session);
    struct pin_export *x = mem_alloc(sizeof(*x));
    *x = (struct pin_export){.survey = survey,
                             .session = call->session,
                             .target_slots = target_slots,
                             .walked_slots = walked_slots,
                             .slot = slot_set_next(&walked_slots, 0)};
    copy_queue_init(&x->queue);
    encoder_init(&x->encoder, ks, &x->queue);
    encoder_select(&x->encoder, goes_to_target, x);
    list_append(&exports->all, &x->link);
    resp_int(call->reply, (int64_t)bytes);
}

void pin_exports_enable_watches(struct pin_exports *exports, const struct session *session) {
    EXPORTS_FOR(x, exports) x->owes_watches |= x->session == session;
}

static void put_watch(void *queue, const struct state_kind *kind, struct slice item) {
    copy_queue_put(queue, (struct slice[]){SLICE(COPY_WATCH), item}, 2);
}

/* They come last, because a key may expire or be evicted before it is encoded. */
static void put_watches(struct pin_export *x) {
    const struct migration_parts *parts = x->survey->parts;
    inherited_watches_export(parts->keyspace, &x->survey->after, &x->target_slots, put_watch, &x->queue);
    x->owes_watches = false;
}

void pin_exports_reply(struct pin_exports *exports, struct call *call) {
    EXPORTS_FOR(x, exports) {
        if (x->session != call->session) continue;
        if (x->encoder.aborted) {
            resp_errorf(call->reply, "ERR %s", x->encoder.abort_reason);
            return;
        }
        x->started = true;
        if (x->owes_watches && x->slot == SLOTS_COUNT) put_watches(x);
        struct slice bytes = copy_queue_peek(&x->queue);
        bool has_more = copy_queue_bytes(&x->queue) > bytes.len || can_step(x);
        resp_array(call->reply, 2);
        resp_bulk_slice(call->reply, bytes);
        resp_int(call->reply, has_more                ? PIN_STREAM_HAS_MORE
                              : x->slot < SLOTS_COUNT ? PIN_STREAM_WAITS
                                                      : PIN_STREAM_ENDS);
        copy_queue_consume(&x->queue, bytes.len);
        return;
    }
    resp_error(call->reply, "ERR it no longer sends the keys");
}
