/* What comes in and goes out. An acceptor's answers are a few lines each; what they may be stands in rules.h.
 */
#include "common/base/crc.h"
#include "common/base/mem.h"
#include "sentinel/register/register_int.h"
#include "sentinel/register/rules.h"

#define ASK_US    1000000 /* so often the others are asked for news, in case that a message was lost */
#define SETTLE_US 1000000

/* --- life --- */

static struct register_node *part_create(uint64_t seed, int64_t now_us) {
    struct register_node *r = mem_zalloc(sizeof(*r));
    rng_seed(&r->rng, seed);
    r->proposer.open = true; /* what was begun before the start, nobody remembers */
    r->proposer.due_us = r->settle_us = INT64_MAX;
    r->now_us = r->ask_us = now_us;
    r->in_force_since_us = now_us;
    return r;
}

struct register_node *register_create(uint64_t seed, int64_t now_us) {
    struct register_node *r = part_create(seed, now_us);
    rng_hex(&r->rng, r->acceptor.id, REGISTER_ID_LEN);
    r->changed = 1;
    return r;
}

void register_destroy(struct register_node **r) {
    struct register_node *gone = *r;
    *r = NULL;
    outbox_deinit(&gone->outbox);
    value_drop(&gone->acceptor.value);
    value_drop(&gone->known.value);
    value_drop(&gone->proposer.found);
    value_drop(&gone->proposer.proposed);
    buf_deinit(&gone->message);
    mem_free(gone);
}

bool register_bootstrap(struct register_node *r, struct slice value, int64_t now_us) {
    struct acceptor *a = &r->acceptor;
    if (a->deployment) return false;
    struct register_members members = {0};
    members_add(&members, a->id);
    struct register_value *first = value_create(value, &members, false);
    a->deployment = rng_next(&r->rng) | 1;
    part_learn(r, 1, &(struct ballot){0}, first, now_us);
    value_drop(&first);
    return true;
}

/* --- the stored state: "TREGSTA1", the acceptor, what is known to be chosen, CRC-64 of all before --- */

static const char state_magic[8] = "TREGSTA1";

bool register_to_store(struct register_node *r, struct buf *state) {
    if (r->storing || r->stored == r->changed) return false;
    const struct acceptor *a = &r->acceptor;
    size_t begin = state->len;
    r->storing = r->changed;
    r->unsaved = false;
    buf_append(state, state_magic, sizeof(state_magic));
    buf_append(state, a->id, REGISTER_ID_LEN);
    encode_number(state, a->deployment);
    encode_number(state, a->configuration);
    encode_members(state, &a->members);
    encode_ballot(state, &a->promised);
    encode_ballot(state, &a->accepted);
    encode_value(state, a->value);
    encode_ballot(state, &r->known.ballot);
    encode_value(state, r->known.value == a->value ? NULL : r->known.value); /* mostly it is the same */
    encode_number(state, crc64(0, state->ptr + begin, state->len - begin));
    return true;
}

void register_stored(struct register_node *r, bool ok, int64_t now_us) {
    must(r->storing);
    r->now_us = now_us;
    if (ok) r->stored = r->storing;
    r->storing = 0;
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
        !decode_ballot(&rest, &r->known.ballot) || !decode_value(&rest, &r->known.value) || rest.len != 0)
        return false;
    if (r->known.value == NULL) value_set(&r->known.value, a->value);
    return (a->deployment != 0) == (a->value != NULL);
}

struct register_node *register_restore(struct slice state, uint64_t seed, int64_t now_us, struct buf *error) {
    struct register_node *r = part_create(seed, now_us);
    if (!decode_state(r, state)) {
        buf_append_str(error, "the stored state of the register is damaged");
        register_destroy(&r);
        return NULL;
    }
    r->changed = r->stored = 1;
    r->news = r->known.value != NULL;
    r->seen = r->acceptor.promised.counter;
    if (ballot_cmp(&r->acceptor.accepted, &r->known.ballot) > 0)
        r->settle_us = now_us + (int64_t)rng_below(&r->rng, SETTLE_US);
    return r;
}

/* --- an acceptor's answers --- */

static void answer_prepare(struct register_node *r, const char *from, const struct message *m) {
    struct acceptor *a = &r->acceptor;
    if (rule_promises(a, &m->ballot)) {
        a->promised = m->ballot;
        r->changed++;
        struct message promise = {
            .kind = MESSAGE_PROMISE, .ballot = m->ballot, .other = a->accepted, .value = a->value};
        part_send(r, from, r->changed, &promise);
    } else if (ballot_cmp(&m->ballot, &a->promised) != 0) {
        part_send(r, from, 0,
                  &(struct message){.kind = MESSAGE_REFUSED, .ballot = m->ballot, .other = a->promised});
    }
}

static void answer_accept(struct register_node *r, const char *from, const struct message *m,
                          int64_t now_us) {
    struct acceptor *a = &r->acceptor;
    if (!rule_accepts(a, &m->ballot)) {
        part_send(r, from, 0,
                  &(struct message){.kind = MESSAGE_REFUSED, .ballot = m->ballot, .other = a->promised});
        return;
    }
    if (ballot_cmp(&m->ballot, &a->accepted) != 0) { /* else it came twice, and has one value for ever */
        rule_accepted(a, &m->ballot);
        value_set(&a->value, m->value);
        r->changed++;
    }
    if (r->settle_us == INT64_MAX) r->settle_us = now_us + SETTLE_US + (int64_t)rng_below(&r->rng, SETTLE_US);
    part_send(r, from, r->changed, &(struct message){.kind = MESSAGE_ACCEPTED, .ballot = m->ballot});
}

/* An empty part belongs to nobody, so it may be a member; it becomes one when a chosen value says so. */
static void answer_probe(struct register_node *r, const char *from, const struct message *m) {
    bool free = r->acceptor.deployment == 0 || r->acceptor.deployment == m->deployment;
    part_send(r, from, 0,
              &(struct message){.kind = free ? MESSAGE_READY : MESSAGE_TAKEN, .ballot = m->ballot});
}

static void take_chosen(struct register_node *r, const struct message *m, int64_t now_us) {
    if (m->value->seal) return; /* nobody says so: what follows a seal is told, once that is chosen */
    if (r->acceptor.deployment == 0) {
        if (members_find(&m->value->members, r->acceptor.id) < 0) return;
        r->acceptor.deployment = m->deployment;
    }
    part_learn(r, m->configuration, &m->ballot, m->value, now_us);
}

static void take(struct register_node *r, const char *from, const struct message *m, int64_t now_us) {
    const struct acceptor *a = &r->acceptor;
    if (m->ballot.counter > r->seen) r->seen = m->ballot.counter;
    switch (m->kind) {
    case MESSAGE_CHOSEN: take_chosen(r, m, now_us); return;
    case MESSAGE_PROBE: answer_probe(r, from, m); return;
    case MESSAGE_READY:
    case MESSAGE_TAKEN:
    case MESSAGE_PROMISE:
    case MESSAGE_REFUSED:
    case MESSAGE_ACCEPTED: proposer_take(r, from, m, now_us); return;
    case MESSAGE_PREPARE:
    case MESSAGE_ACCEPT:
    case MESSAGE_ASK:
    case MESSAGE_KINDS: break;
    }
    if (m->configuration < a->configuration) {
        part_tell_known(r, from);
    } else if (m->configuration > a->configuration) {
        part_send(r, from, 0, &(struct message){.kind = MESSAGE_ASK, .ballot = r->known.ballot});
    } else if (m->kind == MESSAGE_ASK) {
        if (rule_supersedes(a->configuration, &m->ballot, a->configuration, &r->known.ballot))
            part_tell_known(r, from);
    } else if (acceptor_is_member(a)) {
        if (m->kind == MESSAGE_PREPARE)
            answer_prepare(r, from, m);
        else
            answer_accept(r, from, m, now_us);
    }
}

/* --- in and out --- */

bool register_receive(struct register_node *r, const char *from, struct slice message, int64_t now_us,
                      struct buf *error) {
    struct message m;
    r->now_us = now_us;
    if (!message_decode(&m, message, error)) return false;
    uint64_t own = r->acceptor.deployment;
    bool ours = own == m.deployment || own == 0 || m.deployment == 0 || m.kind == MESSAGE_PROBE ||
                m.kind == MESSAGE_TAKEN;
    if (ours)
        take(r, from, &m, now_us);
    else
        buf_append_str(error, "it is of another deployment");
    value_drop(&m.value);
    return ours;
}

bool register_next(struct register_node *r, struct register_out *out) {
    struct outgoing next;
    *out = (struct register_out){0};
    while (outbox_take(&r->outbox, r->stored, &next)) {
        bool own = strcmp(next.to, r->acceptor.id) == 0;
        buf_clear(&r->message);
        if (own)
            take(r, next.to, &next.message, r->now_us);
        else
            message_encode(&next.message, &r->message);
        value_drop(&next.message.value);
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

void register_tick(struct register_node *r, int64_t now_us) {
    r->now_us = now_us;
    proposer_tick(r, now_us);
    if (now_us >= r->settle_us) {
        r->settle_us = INT64_MAX;
        proposer_settle(r, now_us);
    }
    if (now_us < r->ask_us) return;
    r->ask_us = now_us + ASK_US;
    r->changed += r->unsaved;
    r->unsaved = false;
    struct message ask = {.kind = MESSAGE_ASK, .ballot = r->known.ballot};
    for (unsigned i = 0; i < r->acceptor.members.count; i++)
        if (strcmp(r->acceptor.members.id[i], r->acceptor.id) != 0)
            part_send(r, r->acceptor.members.id[i], 0, &ask);
}

static int64_t earlier(int64_t a, int64_t b) {
    return a < b ? a : b;
}

int64_t register_wakes_at(const struct register_node *r) {
    const struct proposer *p = &r->proposer;
    int64_t proposer_us = p->phase == PROPOSER_IDLE ? INT64_MAX : earlier(p->due_us, p->deadline_us);
    return earlier(proposer_us, earlier(r->settle_us, r->ask_us));
}

/* --- what it knows --- */

const char *register_id(const struct register_node *r) {
    return r->acceptor.id;
}

struct slice register_value(const struct register_node *r) {
    const struct register_value *v = r->known.value;
    return v ? (struct slice){v->bytes, v->len} : (struct slice){0};
}

const char *register_proposer(const struct register_node *r) {
    return r->known.ballot.id;
}

uint64_t register_generation(const struct register_node *r) {
    return r->news;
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
    return r->in_force_since_us;
}
