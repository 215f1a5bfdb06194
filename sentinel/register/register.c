/* A register node's entry points, its state file, and the Paxos acceptor.
 *
 *      register_receive ─► dispatch ─► acceptor, proposer or learner ─► outbox ─► register_next
 *
 * Messages that a node addresses to itself pass through the outbox too, so its own acceptor's replies wait
 * for the disk like any other's. rules.h holds the conditions for promising and accepting. */
#include "common/base/crc.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "sentinel/register/register_int.h"
#include "sentinel/register/rules.h"

#define POLL_US 1000000 /* interval of polling the other members, in case a CHOSEN message was lost */

/* --- lifecycle --- */

static struct register_node *node_create(uint64_t seed, int64_t now_us) {
    struct register_node *r = mem_zalloc(sizeof(*r));
    rng_seed(&r->rng, seed);
    r->proposer.in_doubt = true; /* a change from before the restart may still be pending */
    r->proposer.due_us = r->recover_us = INT64_MAX;
    r->now_us = r->poll_us = now_us;
    r->configuration_since_us = now_us;
    return r;
}

struct register_node *register_create(uint64_t seed, int64_t now_us) {
    struct register_node *r = node_create(seed, now_us);
    rng_hex(&r->rng, r->acceptor.id, REGISTER_ID_LEN);
    r->state_seq = 1;
    return r;
}

struct register_node *register_create_with_prefix(const char *prefix, uint64_t seed, int64_t now_us) {
    struct register_node *r = register_create(seed, now_us);
    must(strlen(prefix) < REGISTER_ID_LEN / 2);
    memcpy(r->acceptor.id, prefix, strlen(prefix));
    return r;
}

void register_destroy(struct register_node **r) {
    struct register_node *node = *r;
    *r = NULL;
    outbox_deinit(&node->outbox);
    value_unref(&node->acceptor.value);
    value_unref(&node->learned.value);
    value_unref(&node->proposer.found);
    value_unref(&node->proposer.proposed);
    buf_deinit(&node->message);
    mem_free(node);
}

bool register_bootstrap(struct register_node *r, struct slice value, int64_t now_us) {
    struct acceptor *a = &r->acceptor;
    if (a->deployment) return false;
    struct register_members members = {0};
    members_add(&members, a->id);
    struct register_value *first = value_create(value, &members, false);
    a->deployment = rng_next(&r->rng) | 1;
    learner_learn(r, 1, &(struct ballot){0}, first, now_us);
    value_unref(&first);
    return true;
}

/* --- the state file: "TREGSTA1", the acceptor, the learned value, CRC-64 of all preceding bytes --- */

static const char state_magic[] = {'T', 'R', 'E', 'G', 'S', 'T', 'A', '1'};

void register_store_learned(struct register_node *r) {
    r->state_seq += r->unsaved;
    r->unsaved = false;
}

bool register_to_store(struct register_node *r, struct buf *state, int64_t now_us) {
    if (r->storing_seq || r->stored_seq == r->state_seq) return false;
    const struct acceptor *a = &r->acceptor;
    size_t begin = state->len;
    must(r->stored_seq < r->state_seq);
    r->storing_seq = r->state_seq;
    r->storing_since_us = now_us;
    r->unsaved = false;
    buf_append(state, state_magic, sizeof(state_magic));
    buf_append(state, a->id, REGISTER_ID_LEN);
    encode_number(state, a->deployment);
    encode_number(state, a->configuration);
    encode_members(state, &a->members);
    encode_ballot(state, &a->promised);
    encode_ballot(state, &a->accepted);
    encode_value(state, a->value);
    encode_ballot(state, &r->learned.ballot);
    encode_value(state, r->learned.value == a->value ? NULL : r->learned.value); /* usually identical */
    encode_number(state, crc64(0, state->ptr + begin, state->len - begin));
    return true;
}

void register_stored(struct register_node *r, bool ok, int64_t now_us) {
    must(r->stored_seq < r->storing_seq && r->storing_seq <= r->state_seq);
    r->now_us = now_us;
    if (ok) r->stored_seq = r->storing_seq;
    if (ok) r->pace.write_us = now_us - r->storing_since_us;
    r->storing_seq = 0;
}

static bool decode_state(struct register_node *r, struct slice state) {
    struct acceptor *a = &r->acceptor;
    uint64_t checksum;
    if (state.len < sizeof(state_magic) + REGISTER_ID_LEN + 8 ||
        memcmp(state.ptr, state_magic, sizeof(state_magic)) != 0)
        return false;
    struct slice end = {state.ptr + state.len - 8, 8}, rest = {state.ptr, state.len - 8};
    if (!decode_number(&end, &checksum) || checksum != crc64(0, rest.ptr, rest.len)) return false;
    memcpy(a->id, state.ptr + sizeof(state_magic), REGISTER_ID_LEN);
    rest.ptr += sizeof(state_magic) + REGISTER_ID_LEN;
    rest.len -= sizeof(state_magic) + REGISTER_ID_LEN;
    if (!decode_number(&rest, &a->deployment) || !decode_number(&rest, &a->configuration) ||
        !decode_members(&rest, &a->members) || !decode_ballot(&rest, &a->promised) ||
        !decode_ballot(&rest, &a->accepted) || !decode_value(&rest, &a->value) ||
        !decode_ballot(&rest, &r->learned.ballot) || !decode_value(&rest, &r->learned.value) || rest.len != 0)
        return false;
    if (r->learned.value == NULL) value_set(&r->learned.value, a->value);
    return (a->deployment != 0) == (a->value != NULL) && ballot_cmp(&a->promised, &a->accepted) >= 0;
}

struct register_node *register_restore(struct slice state, uint64_t seed, int64_t now_us, struct buf *error) {
    struct register_node *r = node_create(seed, now_us);
    if (!decode_state(r, state)) {
        buf_append_str(error, "the stored state of the register is damaged");
        register_destroy(&r);
        return NULL;
    }
    r->state_seq = r->stored_seq = 1;
    r->generation = r->learned.value != NULL;
    r->highest_counter = r->acceptor.promised.counter;
    if (ballot_cmp(&r->acceptor.accepted, &r->learned.ballot) > 0)
        r->recover_us = now_us + (int64_t)rng_below(&r->rng, RECOVER_US);
    return r;
}

/* --- the acceptor --- */

static void note_rival(struct register_node *r, const struct ballot *b) {
    if (strcmp(b->id, r->acceptor.id) == 0) return;
    r->rival = *b;
    r->rival_us = r->now_us;
}

static void answer_prepare(struct register_node *r, const char *from, const struct message *m) {
    struct acceptor *a = &r->acceptor;
    if (rule_promises(a, &m->ballot)) {
        struct ballot promised_before = a->promised;
        a->promised = m->ballot;
        note_rival(r, &m->ballot);
        rule_assert_ballots(a, &promised_before, &a->accepted);
        r->state_seq++;
        struct message promise = {
            .kind = MESSAGE_PROMISE, .ballot = m->ballot, .other = a->accepted, .value = a->value};
        node_send(r, from, r->state_seq, &promise);
    } else if (ballot_cmp(&m->ballot, &a->promised) != 0) {
        node_send(r, from, 0,
                  &(struct message){.kind = MESSAGE_REJECTED, .ballot = m->ballot, .other = a->promised});
    }
}

static void answer_accept(struct register_node *r, const char *from, const struct message *m,
                          int64_t now_us) {
    struct acceptor *a = &r->acceptor;
    if (!rule_accepts(a, &m->ballot)) {
        node_send(r, from, 0,
                  &(struct message){.kind = MESSAGE_REJECTED, .ballot = m->ballot, .other = a->promised});
        return;
    }
    if (ballot_cmp(&m->ballot, &a->accepted) != 0) { /* a duplicate needs no write: it has the same value */
        struct ballot promised_before = a->promised, accepted_before = a->accepted;
        rule_accepted(a, &m->ballot);
        rule_assert_ballots(a, &promised_before, &accepted_before);
        value_set(&a->value, m->value);
        note_rival(r, &m->ballot);
        r->state_seq++;
    }
    if (r->recover_us == INT64_MAX)
        r->recover_us = now_us + RECOVER_US + (int64_t)rng_below(&r->rng, RECOVER_US);
    node_send(r, from, r->state_seq, &(struct message){.kind = MESSAGE_ACCEPTED, .ballot = m->ballot});
}

/* A node can become a member unless it belongs to another deployment. It joins only later, when it learns
 * a chosen value that names it. */
static void answer_probe(struct register_node *r, const char *from, const struct message *m) {
    bool available = r->acceptor.deployment == 0 || r->acceptor.deployment == m->deployment;
    node_send(r, from, 0,
              &(struct message){.kind = available ? MESSAGE_READY : MESSAGE_FOREIGN, .ballot = m->ballot});
}

static void on_chosen(struct register_node *r, const struct message *m, int64_t now_us) {
    if (m->value->seal) return; /* a correct peer announces the value after a seal, never the seal */
    if (r->acceptor.deployment == 0) {
        if (members_find(&m->value->members, r->acceptor.id) < 0 &&
            !memmem(m->value->bytes, m->value->len, r->acceptor.id, REGISTER_ID_LEN))
            return;
        r->acceptor.deployment = m->deployment;
    }
    learner_learn(r, m->configuration, &m->ballot, m->value, now_us);
}

static void dispatch(struct register_node *r, const char *from, const struct message *m, int64_t now_us) {
    const struct acceptor *a = &r->acceptor;
    if (m->ballot.counter > r->highest_counter) r->highest_counter = m->ballot.counter;
    switch (m->kind) {
    case MESSAGE_CHOSEN: on_chosen(r, m, now_us); return;
    case MESSAGE_PROBE: answer_probe(r, from, m); return;
    case MESSAGE_READY:
    case MESSAGE_FOREIGN:
    case MESSAGE_PROMISE:
    case MESSAGE_REJECTED:
    case MESSAGE_ACCEPTED: proposer_receive(r, from, m, now_us); return;
    case MESSAGE_PREPARE:
    case MESSAGE_ACCEPT:
    case MESSAGE_POLL:
    case MESSAGE_KINDS: break;
    }
    if (m->configuration < a->configuration) {
        if (rule_answers_earlier_configuration(a)) learner_send_chosen(r, from);
    } else if (m->configuration > a->configuration) {
        node_send(r, from, 0, &(struct message){.kind = MESSAGE_POLL, .ballot = r->learned.ballot});
    } else if (m->kind == MESSAGE_POLL) {
        if (rule_supersedes(a->configuration, &m->ballot, a->configuration, &r->learned.ballot))
            learner_send_chosen(r, from);
    } else if (acceptor_is_member(a)) {
        if (m->kind == MESSAGE_PREPARE)
            answer_prepare(r, from, m);
        else
            answer_accept(r, from, m, now_us);
    }
}

/* --- input and output --- */

bool register_receive(struct register_node *r, const char *from, struct slice message, int64_t now_us,
                      struct buf *error) {
    struct message m;
    r->now_us = now_us;
    if (!message_decode(&m, message, error)) return false;
    uint64_t own = r->acceptor.deployment;
    bool ours = own == m.deployment || own == 0 || m.deployment == 0 || m.kind == MESSAGE_PROBE ||
                m.kind == MESSAGE_FOREIGN;
    if (ours)
        dispatch(r, from, &m, now_us);
    else
        buf_append_str(error, "the sender belongs to another deployment");
    value_unref(&m.value);
    return ours;
}

bool register_is_addressed(const struct register_node *r, struct slice message) {
    struct message m;
    struct buf ignored = {0};
    bool valid = message_decode(&m, message, &ignored);
    buf_deinit(&ignored);
    if (!valid) return false;
    value_unref(&m.value);
    return m.kind == MESSAGE_PROBE || m.deployment == r->acceptor.deployment;
}

bool register_next(struct register_node *r, struct register_out *out) {
    struct outgoing next;
    *out = (struct register_out){0};
    while (outbox_take(&r->outbox, r->stored_seq, &next)) {
        rule_assert_stored(next.required_seq, r->stored_seq);
        bool own = strcmp(next.to, r->acceptor.id) == 0;
        buf_clear(&r->message);
        if (own)
            dispatch(r, next.to, &next.message, r->now_us);
        else
            message_encode(&next.message, &r->message);
        value_unref(&next.message.value);
        if (own) continue;
        out->kind = REGISTER_OUT_SEND;
        memcpy(out->to, next.to, sizeof(out->to));
        out->message = buf_slice(&r->message);
        return true;
    }
    if (!r->done) return false;
    r->done = false;
    out->kind = REGISTER_OUT_DONE;
    out->result = r->result;
    out->run = r->run;
    return true;
}

void register_inform(struct register_node *r, const char *id) {
    learner_send_chosen(r, id);
}

void register_poll(struct register_node *r, const char *id) {
    node_send(r, id, 0, &(struct message){.kind = MESSAGE_POLL, .ballot = r->learned.ballot});
}

void register_tick(struct register_node *r, int64_t now_us) {
    r->now_us = now_us;
    proposer_tick(r, now_us);
    if (now_us >= r->recover_us && now_us < proposer_yields_until(r)) {
        r->recover_us = proposer_yields_until(r) + (int64_t)rng_below(&r->rng, RECOVER_US);
    } else if (now_us >= r->recover_us) {
        r->recover_us = INT64_MAX;
        proposer_recover(r, now_us);
    }
    if (now_us < r->poll_us) return;
    r->poll_us = now_us + POLL_US;
    register_store_learned(r);
    for (unsigned i = 0; i < r->acceptor.members.count; i++)
        if (strcmp(r->acceptor.members.id[i], r->acceptor.id) != 0)
            register_poll(r, r->acceptor.members.id[i]);
}

static int64_t earlier(int64_t a, int64_t b) {
    return a < b ? a : b;
}

int64_t register_wakes_at(const struct register_node *r) {
    return earlier(proposer_wakes_at(r), earlier(r->recover_us, r->poll_us));
}

/* --- queries --- */

const char *register_id(const struct register_node *r) {
    return r->acceptor.id;
}

uint64_t register_deployment(const struct register_node *r) {
    return r->acceptor.deployment;
}

struct slice register_value(const struct register_node *r) {
    const struct register_value *v = r->learned.value;
    return v ? (struct slice){v->bytes, v->len} : (struct slice){0};
}

const char *register_proposer(const struct register_node *r) {
    return r->learned.ballot.id;
}

uint64_t register_generation(const struct register_node *r) {
    return r->generation;
}

uint64_t register_configuration(const struct register_node *r) {
    return r->acceptor.configuration;
}

const struct register_members *register_members(const struct register_node *r) {
    return &r->acceptor.members;
}

bool register_is_member(const struct register_node *r) {
    return acceptor_is_member(&r->acceptor);
}

uint64_t register_lease_configuration(const struct register_node *r) {
    return r->acceptor.deployment ? rule_lease_configuration(&r->acceptor) : 0;
}

int64_t register_configuration_since(const struct register_node *r) {
    return r->configuration_since_us;
}

void register_set_round_trip(struct register_node *r, int64_t round_trip_us) {
    r->pace.round_trip_us = round_trip_us;
}
