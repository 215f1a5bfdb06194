/* The register model (see register_world.h). Nodes are copied on write, and every distinct message gets a
 * number in a global table, so that a state is a few pointers and a bitmap. The invariants are checked
 * after every move, in `settle`. */
#include "tests/sim/sentinel/register_world.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include <stdio.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

#define FIRST_CONFIGURATION 2 /* configuration 1 has only the bootstrapping node */

struct world_bounds world_bounds;

struct disk { /* a state file, shared between copies of a node */
    unsigned refs;
    struct buf state;
};

struct node {
    unsigned refs;
    struct register_node *reg;
    struct disk *disk; /* NULL if the model has no crashes */
    uint64_t hash;
    char letter;      /* letter of the change in progress; 0 for none, '-' for a read */
    unsigned floor;   /* longest value reported before this change began; its result must not be shorter */
    uint32_t unknown; /* bitmap of this node's changes that are in doubt */
    char given[8];    /* the value last passed to the change in progress */
    unsigned given_len;
    unsigned starts, learned; /* `learned` is the length of its learned value */
};

/* --- the table of all messages sent in any state --- */

static struct sent {
    unsigned from, to;
    struct buf bytes;
    enum message_kind kind;
    uint64_t configuration;
    struct ballot ballot;
} messages[WORLD_MESSAGES];
static unsigned message_count;
static uint16_t message_index[4 * WORLD_MESSAGES]; /* hash table of message number + 1 */

static unsigned message_number(unsigned from, unsigned to, struct slice bytes) {
    uint64_t at = XXH3_64bits_withSeed(bytes.ptr, bytes.len, 8 * from + to);
    for (;; at++) {
        uint16_t *slot = &message_index[at % (4 * WORLD_MESSAGES)];
        if (*slot == 0) {
            must(message_count < WORLD_MESSAGES);
            struct sent *m = &messages[message_count];
            struct message content;
            must(message_decode(&content, bytes, &m->bytes));
            value_unref(&content.value);
            *m = (struct sent){.from = from,
                               .to = to,
                               .kind = content.kind,
                               .configuration = content.configuration,
                               .ballot = content.ballot};
            buf_append_slice(&m->bytes, bytes);
            *slot = (uint16_t)++message_count;
            return message_count - 1;
        }
        const struct sent *m = &messages[*slot - 1];
        if (m->from == from && m->to == to && slice_eq(buf_slice(&m->bytes), bytes)) return *slot - 1;
    }
}

void world_forget_messages(void) {
    for (unsigned i = 0; i < message_count; i++)
        buf_deinit(&messages[i].bytes);
    message_count = 0;
    memset(message_index, 0, sizeof(message_index));
}

/* --- nodes --- */

static struct register_node *register_copy(const struct register_node *from) {
    struct register_node *to = mem_alloc(sizeof(*to));
    *to = *from;
    value_ref(to->acceptor.value);
    value_ref(to->learned.value);
    value_ref(to->proposer.found);
    value_ref(to->proposer.proposed);
    to->message = (struct buf){0};
    to->outbox = (struct outbox){0};
    for (unsigned i = 0; i < from->outbox.count; i++)
        outbox_add(&to->outbox, from->outbox.entries[i].to, from->outbox.entries[i].required_seq,
                   &from->outbox.entries[i].message);
    return to;
}

static void disk_drop(struct disk **disk) {
    struct disk *gone = *disk;
    *disk = NULL;
    if (gone == NULL || --gone->refs) return;
    buf_deinit(&gone->state);
    mem_free(gone);
}

static void node_drop(struct node *n) {
    if (--n->refs) return;
    disk_drop(&n->disk);
    register_destroy(&n->reg);
    mem_free(n);
}

/* Returns node `i` for modification, copying it first if it is shared. */
static struct node *node_own(struct world *w, unsigned i) {
    struct node *n = w->nodes[i];
    if (n->refs == 1) return n;
    struct node *own = mem_alloc(sizeof(*own));
    *own = *n;
    own->refs = 1;
    own->reg = register_copy(n->reg);
    if (own->disk) own->disk->refs++;
    n->refs--;
    return w->nodes[i] = own;
}

static uint64_t mix(uint64_t h, uint64_t x) {
    h = (h ^ x) * 0x9e3779b97f4a7c15;
    return h ^ h >> 29;
}

static uint64_t mix_ballot(uint64_t h, const struct ballot *b) {
    return mix(mix(mix(h, b->counter), b->nonce), (uint64_t)b->id[0]);
}

static uint64_t mix_value(uint64_t h, const struct register_value *v) {
    if (v == NULL) return mix(h, 1);
    h = mix(h, 2 + v->seal + 4 * v->members.count);
    for (unsigned i = 0; i < v->members.count; i++)
        h = mix(mix(h, (uint64_t)v->members.id[i][0]), v->change_ids[i]);
    return mix(h, XXH3_64bits(v->bytes, v->len));
}

/* Hashes everything that determines a node's behaviour, except times and the random generator. */
static uint64_t node_hash(const struct node *n) {
    const struct register_node *r = n->reg;
    const struct acceptor *a = &r->acceptor;
    const struct proposer *p = &r->proposer;
    uint64_t h = mix(mix(a->configuration, (uint64_t)n->letter), n->floor);
    h = mix(mix(mix(h, n->unknown), r->highest_counter), n->starts);
    if (n->letter) h = mix(h, XXH3_64bits(n->given, n->given_len));
    h = mix_value(mix_ballot(mix_ballot(h, &a->promised), &a->accepted), a->value);
    h = mix_value(mix_ballot(h, &r->learned.ballot), r->learned.value);
    if (n->disk) h = mix(h, XXH3_64bits(n->disk->state.ptr, n->disk->state.len));
    for (unsigned i = 0; i < r->outbox.count; i++) {
        const struct outgoing *o = &r->outbox.entries[i];
        h = mix_ballot(
            mix(h, o->message.kind + 16 * (uint64_t)o->to[0] + 4096 * (r->state_seq - o->required_seq)),
            &o->message.ballot);
    }
    h = mix(mix(h, p->phase), p->in_doubt + 2 * (p->change != NULL));
    if (p->phase <= PROPOSER_BACKOFF) return h;
    h = mix(mix_ballot(mix(h, p->change_id), &p->ballot),
            p->answered | p->rejected << 8 | p->ready << 16 | p->best_count << 24);
    return mix(mix_value(mix_value(mix_ballot(h, &p->best), p->found), p->proposed), p->result);
}

/* --- invariants --- */

static void report_violation(struct world *w, const char *violation) {
    if (w->violation == NULL) w->violation = violation;
}

static void note_value(struct world *w, struct slice value) {
    unsigned shared = value.len < w->longest_len ? (unsigned)value.len : w->longest_len;
    if (shared && memcmp(value.ptr, w->longest, shared) != 0)
        report_violation(w, "two chosen values contradict each other");
    if (value.len <= w->longest_len || w->violation) return;
    must(value.len <= WORLD_LETTERS);
    memcpy(w->longest, value.ptr, value.len);
    w->longest_len = (unsigned)value.len;
    for (unsigned i = 0; i < w->longest_len; i++) {
        if (memchr(w->longest, w->longest[i], i)) report_violation(w, "a change was made twice");
        if (w->dead & 1u << (w->longest[i] - 'a'))
            report_violation(w, "a change took effect after it was found not to have");
    }
}

static void note_result(struct world *w, struct node *n, enum register_result result) {
    struct slice value = register_value(n->reg), given = {n->given, n->given_len};
    if (result == REGISTER_UNCHANGED) value = given;
    char letter = n->letter;
    n->letter = 0;
    if (result == REGISTER_CHANGED || result == REGISTER_UNCHANGED) {
        if (value.len < n->floor) report_violation(w, "an older value was reported after a newer one");
        if (result == REGISTER_CHANGED && (value.len == 0 || !memchr(value.ptr, letter, value.len)))
            report_violation(w, "a change is not in the value");
        for (int i = 0; i < WORLD_LETTERS; i++)
            if (n->unknown & 1u << i && (value.len == 0 || !memchr(value.ptr, 'a' + i, value.len)))
                w->dead |= 1u << i; /* it must never appear later */
        n->unknown = 0;
        if (value.len > w->confirmed) w->confirmed = (unsigned)value.len;
    } else if (result == REGISTER_UNKNOWN && letter >= 'a') {
        n->unknown |= 1u << (letter - 'a');
    }
}

/* Once a configuration has begun, no majority of the previous one may renew leases. */
static void check_renewals(struct world *w) {
    uint64_t newest = 0;
    for (unsigned i = 0; i < WORLD_NODES; i++)
        if (w->nodes[i]->reg->acceptor.configuration > newest)
            newest = w->nodes[i]->reg->acceptor.configuration;
    unsigned old = 0;
    for (unsigned i = 0; i < world_bounds.members; i++)
        old += register_lease_configuration(w->nodes[i]->reg) + 1 == newest;
    if (newest > FIRST_CONFIGURATION && old > world_bounds.members / 2)
        report_violation(w, "a majority of the old members still renews");
}

/* A new configuration must be able to work, and must not have gained a dead weight. */
static void check_members(struct world *w, const struct acceptor *a) {
    unsigned absent = 0;
    if (a->configuration <= FIRST_CONFIGURATION) return;
    for (unsigned i = 0; i < a->members.count; i++) {
        unsigned node = (unsigned)(a->members.id[i][0] - '0');
        if (!(world_bounds.absent >> node & 1)) continue;
        absent++;
        if (node >= world_bounds.members) report_violation(w, "an unreachable node became a member");
    }
    if (a->members.count - absent < members_majority(&a->members))
        report_violation(w, "a configuration began without a reachable majority");
    if (absent && a->members.count > world_bounds.members)
        report_violation(w, "a member was added beside an unreachable one");
}

static bool read_only(void *owner, struct slice found, struct buf *value, struct register_members *members) {
    return false;
}

/* Delivers the messages of node `i` at once. Returns true if its read has succeeded. */
static bool deliver_all(struct register_node **nodes, unsigned i, int64_t now_us) {
    struct register_out out;
    struct buf error = {0};
    bool has_read = false;
    nodes[i]->stored_seq = nodes[i]->state_seq;
    while (register_next(nodes[i], &out)) {
        struct register_node *to = out.kind == REGISTER_OUT_SEND ? nodes[out.to[0] - '0'] : NULL;
        if (to) register_receive(to, nodes[i]->acceptor.id, out.message, now_us, &error);
        has_read |= out.kind == REGISTER_OUT_DONE && out.result == REGISTER_UNCHANGED;
    }
    buf_deinit(&error);
    return has_read;
}

/* Liveness: the third node dies, the messages in flight are lost, and the network becomes reliable. The
 * second node, which is in both configurations, must then be able to read. This runs on copies. */
static void check_recovery(struct world *w) {
    struct register_node *nodes[WORLD_NODES];
    bool has_read = false;
    for (unsigned i = 0; i < WORLD_NODES; i++) {
        nodes[i] = i == 2 ? NULL : register_copy(w->nodes[i]->reg);
        if (nodes[i] == NULL) continue;
        nodes[i]->proposer.change = NULL;
        nodes[i]->proposer.phase = PROPOSER_IDLE;
    }
    register_change(nodes[1], read_only, NULL, INT64_MAX, 0);
    for (int64_t step = 0; step < 400 && !has_read; step++) {
        int64_t now_us = step * 20000;
        register_tick(nodes[1], now_us);
        for (unsigned i = 0; i < WORLD_NODES; i++)
            if (nodes[i]) has_read |= deliver_all(nodes, i, now_us);
    }
    if (!has_read) report_violation(w, "the loss of one node during a replacement stops the register");
    for (unsigned i = 0; i < WORLD_NODES; i++)
        if (nodes[i]) register_destroy(&nodes[i]);
}

/* --- events --- */

static struct slice given; /* the value passed to a change during this move, if any */
static char given_bytes[WORLD_LETTERS];

static void note_given(struct node *n) {
    if (given.ptr == NULL) return;
    must(given.len <= sizeof(n->given));
    memcpy(n->given, given.ptr, given.len);
    n->given_len = (unsigned)given.len;
    given = (struct slice){0};
}

/* Sends the node's released messages and checks its results. */
static void drain(struct world *w, unsigned i) {
    struct node *n = w->nodes[i];
    struct register_out out;
    while (register_next(n->reg, &out)) {
        note_given(n);
        if (out.kind == REGISTER_OUT_DONE) {
            note_result(w, n, out.result);
            continue;
        }
        unsigned to = (unsigned)(out.to[0] - '0');
        if (world_bounds.absent >> to & 1) continue;
        unsigned number = message_number(i, to, out.message);
        w->sent[number / 64] |= (uint64_t)1 << number % 64;
    }
}

static void store(struct node *n) {
    struct register_node *r = n->reg;
    if (world_bounds.crashes == 0) { /* no node will read it back */
        r->stored_seq = r->state_seq;
        return;
    }
    disk_drop(&n->disk);
    n->disk = mem_zalloc(sizeof(*n->disk));
    n->disk->refs = 1;
    r->state_seq += r->state_seq == r->stored_seq;
    must(register_to_store(r, &n->disk->state, 0));
    register_stored(r, true, 0);
}

/* Whether a message can no longer have an effect, given that ballots and configurations only grow. */
static bool is_obsolete(const struct register_node *r, const struct sent *m) {
    const struct acceptor *a = &r->acceptor;
    const struct proposer *p = &r->proposer;
    if (m->configuration > a->configuration) return false;
    switch (m->kind) {
    case MESSAGE_PREPARE:
        return m->configuration == a->configuration && ballot_cmp(&m->ballot, &a->promised) <= 0;
    case MESSAGE_ACCEPT:
        return m->configuration == a->configuration &&
               ballot_cmp(&m->ballot, &a->promised) < (ballot_cmp(&m->ballot, &a->accepted) == 0);
    case MESSAGE_PROMISE: return ballot_cmp(&m->ballot, &p->ballot) != 0 || p->phase != PROPOSER_PREPARING;
    case MESSAGE_ACCEPTED: return ballot_cmp(&m->ballot, &p->ballot) != 0 || p->phase != PROPOSER_ACCEPTING;
    case MESSAGE_CHOSEN:
        return m->configuration < a->configuration || ballot_cmp(&m->ballot, &r->learned.ballot) <= 0;
    default: return m->kind == MESSAGE_REJECTED;
    }
}

static void drop_obsolete(struct world *w, unsigned i) {
    for (unsigned block = 0; block * 64 < message_count; block++) {
        for (uint64_t left = w->sent[block]; left; left &= left - 1) {
            unsigned m = block * 64 + (unsigned)__builtin_ctzll(left);
            if (messages[m].to == i && is_obsolete(w->nodes[i]->reg, &messages[m]))
                w->sent[block] &= ~((uint64_t)1 << m % 64);
        }
    }
}

/* Ends a move: alternates between storing and sending until the node is quiet, then checks the invariants. */
static void settle(struct world *w, unsigned i) {
    struct node *n = w->nodes[i];
    drain(w, i);
    while (!(world_bounds.slow && i < world_bounds.writers) && n->reg->stored_seq != n->reg->state_seq) {
        store(n);
        drain(w, i);
    }
    note_value(w, register_value(n->reg));
    if (register_value(n->reg).len < n->learned)
        report_violation(w, "a sentinel goes back to an older value");
    n->learned = (unsigned)register_value(n->reg).len;
    if (world_bounds.seal >= 0) check_renewals(w);
    check_members(w, &n->reg->acceptor);
    if (world_bounds.recovers) check_recovery(w);
    n->hash = node_hash(n);
    if (world_bounds.lean)
        for (unsigned node = 0; node < WORLD_NODES; node++)
            drop_obsolete(w, node);
}

/* Gives equal attempts equal random numbers regardless of the path to them, so that their states merge. */
static void reseed(struct node *n, unsigned i) {
    rng_seed(&n->reg->rng,
             1000000ull * n->starts + 10000ull * i + n->reg->highest_counter * 100 + (uint64_t)n->letter);
}

static void crash(struct world *w, unsigned i) {
    struct buf error = {0};
    struct node *n = node_own(w, i);
    register_destroy(&n->reg);
    n->reg = register_restore(buf_slice(&n->disk->state), 0, 0, &error);
    must(n->reg != NULL);
    n->starts++;
    n->learned = 0; /* the last learned value may not have been stored */
    if (n->letter >= 'a') n->unknown |= 1u << (n->letter - 'a');
    n->letter = 0;
    w->crashes++;
}

static bool append_letter(void *owner, struct slice found, struct buf *value,
                          struct register_members *members) {
    char letter = *(char *)owner;
    given = (struct slice){given_bytes, found.len};
    memcpy(given_bytes, found.ptr, found.len);
    if (letter == '-') return false;
    buf_append_slice(value, found);
    buf_append_char(value, letter);
    if (world_bounds.seal != letter - 'a') return true;
    char last[REGISTER_ID_LEN + 1] = {0};
    memset(last, '0' + WORLD_NODES - 1, REGISTER_ID_LEN);
    switch (world_bounds.seal_kind) {
    case SEAL_REPLACES: memcpy(members->id[0], last, sizeof(last)); break;
    case SEAL_ADDS: members_add(members, last); break;
    case SEAL_REMOVES: memcpy(members->id[1], members->id[--members->count], sizeof(last)); break;
    }
    return true;
}

static char letters[] = "abcdefghijklmnopqrstuvwxyz-";

static void begin_change(struct world *w, unsigned i) {
    struct node *n = node_own(w, i);
    bool reads = w->changes >= world_bounds.changes - world_bounds.reads;
    n->letter = reads ? '-' : (char)('a' + w->changes);
    n->floor = w->confirmed;
    w->changes++;
    w->ballots++;
    reseed(n, i);
    must(register_change(n->reg, append_letter, reads ? &letters[26] : &letters[n->letter - 'a'], INT64_MAX,
                         0));
    settle(w, i);
}

enum event { BEGIN, AGAIN, GIVE_UP, CRASH, STORE, EVENTS };

static bool is_possible(const struct world *w, unsigned number) {
    const struct world_bounds *b = &world_bounds;
    const struct node *n = w->nodes[number / EVENTS];
    if (number / EVENTS >= b->writers && number % EVENTS < CRASH) return false;
    switch ((enum event)(number % EVENTS)) {
    case BEGIN:
        if (b->plan && b->plan[w->changes] != (char)('0' + number / EVENTS)) return false;
        return n->letter == 0 && w->changes < b->changes && w->ballots < b->ballots;
    case AGAIN: return n->reg->proposer.phase != PROPOSER_IDLE && w->ballots < b->ballots;
    case GIVE_UP: return n->letter && w->give_ups < b->give_ups;
    case CRASH: return w->crashes < b->crashes;
    case STORE: return n->reg->stored_seq != n->reg->state_seq;
    case EVENTS: break;
    }
    return false;
}

/* Moves are numbered with the nodes' own events first. Two moves per message follow: it is delivered, or
 * it is delivered and the receiver crashes before storing. */
static unsigned next(const void *state, unsigned from) {
    const struct world *w = state;
    for (; from < EVENTS * WORLD_NODES; from++)
        if (is_possible(w, from)) return from;
    if (from == EXPLORE_END) return from;
    from -= EVENTS * WORLD_NODES;
    if (from % 2 && w->crashes == world_bounds.crashes) from++;
    for (unsigned m = from / 2; m < message_count; m = (m / 64 + 1) * 64) {
        uint64_t left = w->sent[m / 64] >> m % 64 << m % 64;
        if (left == 0) continue;
        unsigned found = m / 64 * 64 + (unsigned)__builtin_ctzll(left);
        return EVENTS * WORLD_NODES + (found == from / 2 ? from : 2 * found);
    }
    return EXPLORE_END;
}

static void receive(struct world *w, unsigned number) {
    const struct sent *m = &messages[number / 2];
    struct buf error = {0};
    struct node *n = node_own(w, m->to);
    char from[REGISTER_ID_LEN + 1] = {0};
    memset(from, '0' + (int)m->from, REGISTER_ID_LEN);
    reseed(n, m->to);
    register_receive(n->reg, from, buf_slice(&m->bytes), 0, &error);
    if (number % 2) {
        drain(w, m->to); /* only messages that need no write */
        crash(w, m->to);
    }
    settle(w, m->to);
    buf_deinit(&error);
}

static void move(void *state, unsigned number) {
    struct world *w = state;
    if (number >= EVENTS * WORLD_NODES) {
        receive(w, number - EVENTS * WORLD_NODES);
        return;
    }
    unsigned i = number / EVENTS;
    struct node *n = node_own(w, i);
    switch ((enum event)(number % EVENTS)) {
    case BEGIN: begin_change(w, i); return;
    case AGAIN:
        w->ballots++;
        reseed(n, i);
        if (n->reg->proposer.phase != PROPOSER_BACKOFF) proposer_tick(n->reg, n->reg->proposer.due_us);
        proposer_tick(n->reg, n->reg->proposer.due_us);
        break;
    case GIVE_UP:
        w->give_ups++;
        proposer_tick(n->reg, INT64_MAX);
        break;
    case CRASH: crash(w, i); break;
    case STORE: store(n); break;
    case EVENTS: break;
    }
    settle(w, i);
}

/* --- the model --- */

static void copy(void *to, const void *from) {
    struct world *w = to;
    *w = *(const struct world *)from;
    for (unsigned i = 0; i < WORLD_NODES; i++)
        w->nodes[i]->refs++;
}

static void drop(void *state) {
    world_end(state);
}

static uint64_t hash(const void *state) {
    const struct world *w = state;
    uint64_t h = XXH3_64bits(w->sent, (message_count + 63) / 64 * 8);
    for (unsigned i = 0; i < WORLD_NODES; i++)
        h = mix(h, w->nodes[i]->hash);
    h = mix(h, w->ballots | w->changes << 8 | w->give_ups << 16 | w->crashes << 24);
    return mix(mix(h, w->confirmed | w->longest_len << 8), w->dead);
}

static const char *violation(const void *state) {
    return ((const struct world *)state)->violation;
}

static void print(const void *state, unsigned number) {
    static const char *const events[] = {"begins", "begins again", "gives up", "crashes", "stores"};
    static const char *const kinds[] = {"PREPARE", "PROMISE", "REFUSED", "ACCEPT", "ACCEPTED",
                                        "CHOSEN",  "ASK",     "PROBE",   "READY",  "TAKEN"};
    if (number < EVENTS * WORLD_NODES) {
        fprintf(stderr, "  %u %s\n", number / EVENTS, events[number % EVENTS]);
        return;
    }
    number -= EVENTS * WORLD_NODES;
    const struct sent *m = &messages[number / 2];
    struct message content;
    struct buf error = {0};
    if (!message_decode(&content, buf_slice(&m->bytes), &error)) return;
    fprintf(stderr, "  %u gets %s of %u: configuration %llu, ballot %llu.%c, other %llu.%c, value '%.*s'%s\n",
            m->to, kinds[m->kind], m->from, (unsigned long long)content.configuration,
            (unsigned long long)content.ballot.counter, content.ballot.id[0],
            (unsigned long long)content.other.counter, content.other.id[0],
            content.value ? (int)content.value->len : 0, content.value ? content.value->bytes : "",
            number % 2 ? ", and crashes before it stores" : "");
    value_unref(&content.value);
}

const struct explore_model world_model = {.size = sizeof(struct world),
                                          .copy = copy,
                                          .drop = drop,
                                          .hash = hash,
                                          .next = next,
                                          .move = move,
                                          .violation = violation,
                                          .print = print};

/* --- the initial state --- */

static bool add_members(void *owner, struct slice found, struct buf *value,
                        struct register_members *members) {
    for (unsigned i = 1; i < world_bounds.members; i++) {
        char id[REGISTER_ID_LEN + 1] = {0};
        memset(id, '0' + (int)i, REGISTER_ID_LEN);
        members_add(members, id);
    }
    return members->count > 1;
}

/* Grows the register from one member to all of them, delivering each message once and in order. */
void world_begin(struct world *w) {
    *w = (struct world){0};
    for (unsigned i = 0; i < WORLD_NODES; i++) {
        struct node *n = w->nodes[i] = mem_zalloc(sizeof(*n));
        n->refs = 1;
        n->reg = register_create(i, 0);
        memset(n->reg->acceptor.id, '0' + (int)i, REGISTER_ID_LEN);
    }
    struct world_bounds bounds = world_bounds;
    world_bounds.slow = world_bounds.recovers = false;
    world_bounds.absent = 0;
    must(register_bootstrap(w->nodes[0]->reg, (struct slice){0}, 0));
    must(register_change(w->nodes[0]->reg, add_members, NULL, INT64_MAX, 0));
    settle(w, 0);
    for (unsigned m = 0; m < message_count; m++)
        receive(w, 2 * m);
    for (unsigned i = 0; i < WORLD_NODES; i++) {
        w->nodes[i]->reg->proposer.in_doubt = false;
        w->nodes[i]->reg->highest_counter = 0; /* as after a restart */
        store(w->nodes[i]);
        w->nodes[i]->hash = node_hash(w->nodes[i]);
        must(register_is_member(w->nodes[i]->reg) == (i < world_bounds.members));
    }
    world_bounds = bounds;
    memset(w->sent, 0, sizeof(w->sent));
    w->confirmed = 0;
    w->violation = NULL; /* the setup change has no letter, which the checks flag */
}

void world_end(struct world *w) {
    for (unsigned i = 0; i < WORLD_NODES; i++)
        node_drop(w->nodes[i]);
}
