/* Sessions in the queues of keys.
 *
 *      blocked_state │ fields │ waits, one per key │ argv │ bytes of argv │      one allocation
 *
 * A key that nobody waits for any more leaves its database's map. A session that is tried and not served
 * keeps its waits, and so its place in every queue. While a key is being served it stays in the map, however
 * empty its queue gets: the loop over it still needs it.
 *
 * Whether a key is worth a try is asked at the moment of serving, not when it changed: the type may be
 * another by then, and several changes of one command count once. */
#include "server/keyspace/request/waiting.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "server/keyspace/disk/fetch.h"

#define SLACK_SHARE  16 /* of a timeout: by so much it may be late */
#define SLACK_MS_MAX 100

struct waited_key {
    struct link waits, ready;
    struct database *db;
    uint32_t when_gone_count; /* of those that wait, how many want to know that it is gone */
    uint32_t when_touched_count;
    uint32_t name_len;
    uint32_t changes; /* since the first client began to wait for it */
    bool doubtful;    /* ready, but when it was marked there was nothing that anybody could wait for */
    char name[];
};

static struct slice name_of(const struct waited_key *key) {
    return (struct slice){key->name, key->name_len};
}

/* --- queues of keys --- */

static struct waited_key *key_waited_for(struct keyspace *ks, struct database *db, struct slice name) {
    struct waited_key *key = map_get(&db->waited, name);
    if (key) return key;
    key = mem_alloc(sizeof(*key) + name.len);
    list_init(&key->waits);
    list_init(&key->ready);
    key->db = db;
    key->when_gone_count = key->when_touched_count = key->changes = 0;
    key->doubtful = false;
    key->name_len = (uint32_t)name.len;
    memcpy(key->name, name.ptr, name.len);
    map_put(&db->waited, name, key);
    ks->waiting.key_count++;
    return key;
}

static void forget_if_unwanted(struct keyspace *ks, struct waited_key *key) {
    if (!list_empty(&key->waits) || key == ks->waiting.serving) return;
    list_remove(&key->ready);
    map_remove(&key->db->waited, name_of(key));
    ks->waiting.key_count--;
    mem_free_sized(key, sizeof(*key) + key->name_len);
}

static void wait_for_key(struct keyspace *ks, struct blocked_state *state, struct slice name) {
    struct waited_key *key = key_waited_for(ks, state->session->db, name);
    if (!list_empty(&key->waits) && LIST_OWNER(key->waits.prev, struct key_wait, of_key)->state == state)
        return; /* named twice */
    struct key_wait *wait = &state->waits[state->wait_count++];
    wait->key = key;
    wait->state = state;
    wait->seen_changes = key->changes;
    list_append(&key->waits, &wait->of_key);
    key->when_touched_count += state->when_touched;
    if (state->when_gone && key->when_gone_count++ == 0) ks->waiting.when_gone_count++;
}

static void wait_no_more(struct keyspace *ks, struct key_wait *wait) {
    struct waited_key *key = wait->key;
    list_remove(&wait->of_key);
    key->when_touched_count -= wait->state->when_touched;
    if (wait->state->when_gone && --key->when_gone_count == 0) ks->waiting.when_gone_count--;
    forget_if_unwanted(ks, key);
}

/* --- beginning and ending --- */

static struct blocked_state *make_state(const struct slice *argv, int argc, int key_count) {
    size_t waits = (size_t)key_count * sizeof(struct key_wait), slices = (size_t)argc * sizeof(struct slice);
    size_t bytes = sizeof(struct blocked_state) + waits + slices;
    for (int i = 0; i < argc; i++)
        bytes += argv[i].len;
    struct blocked_state *state = mem_alloc(bytes);
    struct slice *copies = (struct slice *)((char *)state->waits + waits);
    char *at = (char *)(copies + argc);
    for (int i = 0; i < argc; i++) {
        if (argv[i].len) memcpy(at, argv[i].ptr, argv[i].len);
        copies[i] = (struct slice){at, argv[i].len};
        at += argv[i].len;
    }
    state->argv = copies;
    state->argc = argc;
    state->bytes = bytes;
    return state;
}

struct blocked_values {
    struct fetch_claim claim;
    struct blocked_state *state;
};

static void release_values(struct blocked_state *state) {
    fetch_release(&state->values->claim);
    mem_free(state->values);
    state->values = NULL;
}

static void on_ended(struct wait *w) {
    struct blocked_state *state = w->blocked;
    for (int i = 0; i < state->wait_count; i++)
        wait_no_more(w->keyspace, &state->waits[i]);
    if (state->ended) state->ended(w->owner);
    if (unlikely(state->values != NULL)) release_values(state);
    mem_free_sized(state, state->bytes);
}

/* A reader runs in this turn, before any value leaves again. */
static void on_fetched(struct fetch_claim *claim) {
    struct blocked_state *state = LIST_OWNER(claim, struct blocked_values, claim)->state;
    struct keyspace *ks = claim->disk->keyspace;
    if (state->skips_cold_keys) {
        fetch_release(claim);
        waiting_set_retry(state->session->wait, ks->now_ms);
    } else {
        if (!claim->is_refused) waiting_claim_values(state); /* no attempt does that if its keys are gone */
        waiting_retry_skipped(ks);
    }
}

static void name_values(const struct blocked_state *state, struct fetch_pass *pass) {
    if (!state->skips_cold_keys) {
        fetch_command(
            pass, &(struct command_words){state->spec, state->argv, state->argc, state->session->db->number});
        return;
    }
    for (const struct key_wait *w = state->waits; w < state->waits + state->wait_count; w++)
        if (state->awaits_time || w->seen_changes != w->key->changes)
            fetch_key(pass, w->key->db, name_of(w->key));
}

bool waiting_begin_attempt(struct blocked_state *state, struct fetch_pass *cold) {
    *cold = (struct fetch_pass){state->session->db->keyspace, .mode = FETCH_LOOK,
                                .claim = state->values ? &state->values->claim : NULL};
    if (cold->claim && cold->claim->reads) return false;
    name_values(state, cold);
    if (cold->count) return false;
    if (cold->claim) cold->claim->is_refused = false;
    for (struct key_wait *w = state->waits; w < state->waits + state->wait_count; w++)
        w->seen_changes = w->key->changes;
    if (!state->skips_cold_keys) waiting_claim_values(state); /* anew, so it takes no budget */
    return true;
}

void waiting_claim_values(struct blocked_state *state) {
    if (state->values) release_values(state);
    state->values = mem_alloc(sizeof(*state->values));
    *state->values = (struct blocked_values){.claim.ready = on_fetched, .state = state};
    name_values(state, &(struct fetch_pass){state->session->db->keyspace, .mode = FETCH_CLAIM,
                                            .claim = &state->values->claim});
}

void waiting_begin(struct call *call, const struct block *block) {
    struct keyspace *ks = call->keyspace;
    const struct slice *argv = block->argv ? block->argv : call->argv;
    struct blocked_state *state = make_state(argv, block->argv ? block->argc : call->argc, block->key_count);
    state->session = call->session;
    state->spec = call->spec;
    state->type = block->type;
    state->when_gone = block->when_gone;
    state->when_touched = block->when_touched;
    state->skips_cold_keys = block->skips_cold_keys;
    state->null_array = block->null_array;
    state->timed_out = block->timed_out;
    state->ended = block->ended;
    state->timeout_ms = block->until_ms ? block->until_ms : INT64_MAX;
    state->slack_ms = (int)num_clamp((state->timeout_ms - ks->now_ms) / SLACK_SHARE, 0, SLACK_MS_MAX);
    state->wait_count = 0;
    state->cycles = 0;
    state->values = NULL;
    if (unlikely(ks->disk != NULL) && block->key_count && !state->skips_cold_keys)
        waiting_claim_values(state);
    for (int i = 0; i < block->key_count; i++)
        wait_for_key(ks, state, block->keys[i]);
    struct wait how = {block->kind, .owner = block->owner, .ended = on_ended, .blocked = state};
    how.queue = block->kind == WAIT_FOR_KEY ? &ks->waiting.for_keys : block->queue;
    waiting_set_retry(wait_begin(ks, call->session, how), INT64_MAX);
}

void waiting_set_retry(struct wait *w, int64_t retry_ms) {
    const struct blocked_state *state = w->blocked;
    bool retries = retry_ms < state->timeout_ms; /* a retry is never late */
    wait_set_deadline(w, retries ? retry_ms : state->timeout_ms, retries ? 0 : state->slack_ms);
}

size_t waiting_bytes(const struct session *s) {
    return s->wait && s->wait->blocked ? s->wait->blocked->bytes : 0;
}

void waiting_init(struct waiting *w) {
    *w = (struct waiting){0};
    list_init(&w->ready);
}

void waiting_deinit(struct waiting *w) {
    must(w->key_count == 0 && w->timeout_count == 0);
    mem_free(w->timeouts);
}

/* --- keys that are ready --- */

static const struct entry *present(const struct keyspace *ks, const struct waited_key *key) {
    struct slice name = name_of(key);
    const struct entry *e = database_find(key->db, name, hash_slice(&ks->secret, name)).entry;
    return e && !entry_due(e, ks->now_ms) ? e : NULL;
}

static bool may_serve(const struct keyspace *ks, const struct waited_key *key) {
    const struct entry *e = present(ks, key);
    if (e == NULL) return key->when_gone_count > 0;
    return type_tables[entry_type(e)]->serves_blocked_clients || key->when_gone_count > 0;
}

/* A key's turn counts from its first change that may serve somebody: not from that of a transaction which
 * deleted it, added another, then added it again. */
static void make_ready(struct keyspace *ks, struct waited_key *key) {
    if (list_linked(&key->ready)) {
        if (!key->doubtful) return;
        list_remove(&key->ready);
    }
    list_append(&ks->waiting.ready, &key->ready);
    key->doubtful = !may_serve(ks, key);
}

void waiting_look_up(struct keyspace *ks, struct database *db, struct slice name) {
    struct waited_key *key = map_get(&db->waited, name);
    if (key == NULL) return;
    key->changes++;
    make_ready(ks, key);
}

void waiting_key_touched(struct keyspace *ks, struct database *db, struct slice name) {
    struct waited_key *key = ks->waiting.key_count ? map_get(&db->waited, name) : NULL;
    if (key == NULL) return;
    key->changes++;
    if (key->when_touched_count) make_ready(ks, key);
}

static void make_all_ready(struct keyspace *ks, struct database *db, bool has_changed) {
    size_t cursor = 0;
    struct slice name;
    void *key;
    while (map_next(&db->waited, &cursor, &name, &key)) {
        ((struct waited_key *)key)->changes += has_changed;
        make_ready(ks, key);
    }
}

void waiting_database_changed(struct keyspace *ks, struct database *db) {
    make_all_ready(ks, db, true);
}

void waiting_all_changed(struct keyspace *ks) {
    for (int i = 0; i < ks->conf.databases; i++)
        if (ks->databases[i]) waiting_database_changed(ks, ks->databases[i]);
}

void waiting_retry_skipped(struct keyspace *ks) {
    for (int i = 0; i < ks->conf.databases; i++)
        if (ks->databases[i]) make_all_ready(ks, ks->databases[i], false);
}

static void serve_key(struct keyspace *ks, struct waited_key *key,
                      void (*attempt)(void *owner, struct blocked_state *state), void *owner) {
    const struct entry *e = present(ks, key);
    LIST_FOR(at, next, &key->waits) {
        struct blocked_state *state = LIST_OWNER(at, struct key_wait, of_key)->state;
        if (e == NULL && key->when_gone_count == 0) return;
        bool has_type = e && entry_type(e) == state->type;
        if (!has_type && !state->when_gone) continue;
        attempt(owner, state);
        e = present(ks, key);
    }
}

void waiting_serve(struct keyspace *ks, void (*attempt)(void *owner, struct blocked_state *state),
                   void *owner) {
    must(ks->waiting.serving == NULL);
    while (waiting_ready(ks)) {
        struct waited_key *key = LIST_OWNER(ks->waiting.ready.next, struct waited_key, ready);
        list_remove(&key->ready);
        ks->waiting.serving = key;
        serve_key(ks, key, attempt, owner);
        ks->waiting.serving = NULL;
        forget_if_unwanted(ks, key);
    }
}

/* --- deadlines --- */

/* The order of the heap stays. */
void waiting_clock_was_set(struct keyspace *ks, int64_t by_ms) {
    for (uint32_t i = 0; i < ks->waiting.timeout_count; i++) {
        struct wait *w = ks->waiting.timeouts[i];
        struct blocked_state *state = w->blocked;
        if (__builtin_add_overflow(w->due_ms, by_ms, &w->due_ms)) w->due_ms = INT64_MAX;
        if (state == NULL || state->timeout_ms == INT64_MAX) continue;
        if (__builtin_add_overflow(state->timeout_ms, by_ms, &state->timeout_ms))
            state->timeout_ms = INT64_MAX;
    }
}
