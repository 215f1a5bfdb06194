/* A value is overwritten only if no later write to its key has begun, because that one is ahead of the
 * RESTORE on the copy's connection. If the later write compares the value too, it takes over. So a busy rate
 * limit needs no hints, and its copies are equal after its last request. */
#include "proxy/commands/fanout/copy_check.h"
#include "common/base/mem.h"
#include "common/base/num.h"

struct probed_key {
    struct slice key; /* encoded; borrowed */
    uint64_t mark;    /* hints_mark_comparison */
    int64_t ttl_ms[ROUTER_COPIES_MAX];
    struct buf findings[ROUTER_COPIES_MAX]; /* the compared reply; empty: the copy has not given one */
};

struct copy_check {
    struct thread *thread;
    enum copies_rule rule;
    void (*answered)(void *owner);
    void *owner;
    bool has_failed[ROUTER_COPIES_MAX]; /* a probe was lost */
    unsigned count;
    struct probed_key keys[]; /* a script has one entry for all its keys */
};

struct copy_check *copy_check_create(struct thread *t, enum copies_rule rule, struct hint_keys keys,
                                     const struct key_refs *refs) {
    if (rule != COPIES_LENGTH && rule != COPIES_VALUES && rule != COPIES_SCRIPT) return NULL;
    unsigned most = rule == COPIES_VALUES ? keys.count : 1;
    struct copy_check *check = mem_zalloc(sizeof(*check) + most * sizeof(*check->keys));
    check->thread = t;
    check->rule = rule;
    must(keys.count > 0 && keys.count == (unsigned)refs->count);
    for (unsigned i = 0; i < most; i++) {
        if (rule == COPIES_VALUES && refs->refs[i].flags & KEY_RO) continue;
        struct probed_key *k = &check->keys[check->count++];
        k->key = keys.of[i];
        if (rule == COPIES_VALUES) k->mark = hints_mark_comparison(t, k->key);
    }
    return check;
}

void copy_check_destroy(struct copy_check **check) {
    for (unsigned k = 0; *check && k < (*check)->count; k++)
        for (unsigned i = 0; i < ROUTER_COPIES_MAX; i++)
            buf_deinit(&(*check)->keys[k].findings[i]);
    mem_free(*check);
    *check = NULL;
}

static struct slice name_of(const struct probed_key *k) {
    int db;
    return hints_decode_key(k->key, &db);
}

/* --- probes --- */

static void on_ttl(struct request *r) {
    struct copy_check *check = r->owner;
    unsigned copy = r->part % ROUTER_COPIES_MAX;
    if (r->reply.ptr[0] == ':')
        check->keys[r->part / ROUTER_COPIES_MAX].ttl_ms[copy] = resp_first_token(buf_slice(&r->reply)).count;
    check->answered(check->owner);
}

static void on_finding(struct request *r) {
    struct copy_check *check = r->owner;
    unsigned copy = r->part % ROUTER_COPIES_MAX;
    check->has_failed[copy] |= (r->flags & REQUEST_FAILED) != 0;
    buf_append_slice(&check->keys[r->part / ROUTER_COPIES_MAX].findings[copy], buf_slice(&r->reply));
    check->answered(check->owner);
}

unsigned copy_check_send(struct copy_check *check, unsigned copy, struct backend *b,
                         void (*answered)(void *owner), void *owner) {
    check->answered = answered;
    check->owner = owner;
    if (check->rule == COPIES_SCRIPT) {
        if (b->ignores_share) return 0; /* then it has no digests either */
        backend_ask(b, on_finding, check, copy, VERB_ARGV(VERB_WRITES, SLICE("")), VERB_ARGC);
        return 1;
    }
    if (check->rule == COPIES_LENGTH) {
        backend_ask(b, on_finding, check, copy, (struct slice[]){SLICE("XLEN"), name_of(check->keys)}, 2);
        return 1;
    }
    for (unsigned k = 0; k < check->count; k++) {
        unsigned part = k * ROUTER_COPIES_MAX + copy;
        backend_ask(b, on_ttl, check, part, (struct slice[]){SLICE("PTTL"), name_of(&check->keys[k])}, 2);
        backend_ask(b, on_finding, check, part, (struct slice[]){SLICE("DUMP"), name_of(&check->keys[k])}, 2);
    }
    return 2 * check->count;
}

/* --- comparing --- */

static bool key_differs(const struct probed_key *k, unsigned copy, unsigned reference) {
    return !slice_eq(buf_slice(&k->findings[copy]), buf_slice(&k->findings[reference]));
}

/* A reference that has just failed must not become the only current copy. */
bool copy_check_differs(const struct copy_check *check, unsigned copy, unsigned reference) {
    if (check->has_failed[reference] || check->has_failed[copy]) return !check->has_failed[reference];
    if (check->rule == COPIES_SCRIPT) {
        struct slice digest = buf_slice(&check->keys->findings[reference]);
        if (!verb_is_answered(VERB_WRITES, digest) ||
            !verb_is_answered(VERB_WRITES, buf_slice(&check->keys->findings[copy])))
            return false;
        if (slice_eq(digest, SLICE("+" VERB_WRITES_UNKNOWN "\r\n"))) return true;
    }
    for (unsigned k = 0; k < check->count; k++)
        if (key_differs(&check->keys[k], copy, reference)) return true;
    return false;
}

/* --- overwriting --- */

/* A TTL of 0 stands for an error, or for a key in its last millisecond. */
static bool has_value(const struct probed_key *k, unsigned copy) {
    return k->ttl_ms[copy] != 0 && k->ttl_ms[copy] >= -1 && k->findings[copy].ptr[0] == '$' &&
           !resp_first_token(buf_slice(&k->findings[copy])).null;
}

static enum hints_successor successor_of(const struct copy_check *check, const struct probed_key *k) {
    return hints_successor(check->thread, k->key, k->mark);
}

enum copy_remedy copy_check_remedy(const struct copy_check *check, unsigned reference) {
    enum copy_remedy remedy = COPY_REMEDY_NONE;
    if (check->rule != COPIES_VALUES) return COPY_REMEDY_HINT;
    for (const struct probed_key *k = check->keys; k < check->keys + check->count; k++) {
        enum hints_successor successor = successor_of(check, k);
        if (successor == HINTS_SUCCESSOR_COMPARES) continue;
        if (successor == HINTS_SUCCESSOR_OTHER || !has_value(k, reference)) return COPY_REMEDY_HINT;
        remedy = COPY_REMEDY_OVERWRITE;
    }
    return remedy;
}

unsigned copy_check_overwrite(const struct copy_check *check, unsigned copy, unsigned reference,
                              struct backend *b, void (*done)(struct request *r), void *owner) {
    unsigned sent = 0;
    for (const struct probed_key *k = check->keys; k < check->keys + check->count; k++) {
        if (!key_differs(k, copy, reference) || !has_value(k, reference) ||
            successor_of(check, k) == HINTS_SUCCESSOR_COMPARES)
            continue;
        char digits[NUM_INT64_CHARS_MAX];
        struct slice ttl = {digits,
                            num_format_int64(digits, k->ttl_ms[reference] < 0 ? 0 : k->ttl_ms[reference])};
        struct slice payload = resp_first_token(buf_slice(&k->findings[reference])).text;
        hints_note_repair(check->thread, k->key, copy, HINTS_RESTORED);
        backend_ask(b, done, owner, copy,
                    (struct slice[]){SLICE("RESTORE"), name_of(k), ttl, payload, SLICE("REPLACE")}, 5);
        sent++;
    }
    return sent;
}
