/* The Paxos learner: tracks the newest value known to be chosen, and passes it on to sentinels that are
 * behind.
 *
 * A chosen value stays chosen, so a node that is behind can jump straight to it. If the value belongs to a
 * later configuration, the node enters that configuration as though it had accepted the value there. */
#include "common/base/panic.h"
#include "sentinel/register/register_int.h"
#include "sentinel/register/rules.h"

void node_send(struct register_node *r, const char *to, uint64_t required_seq, struct message *m) {
    must(required_seq <= r->state_seq);
    /* These two replies commit the acceptor, so they must wait for its current state to be stored. */
    if (m->kind == MESSAGE_PROMISE || m->kind == MESSAGE_ACCEPTED) must(required_seq == r->state_seq);
    m->deployment = r->acceptor.deployment;
    m->configuration = r->acceptor.configuration;
    outbox_add(&r->outbox, to, required_seq, m);
}

void node_broadcast(struct register_node *r, const struct register_members *to, struct message *m) {
    for (unsigned i = 0; i < to->count; i++)
        node_send(r, to->id[i], 0, m);
}

static void enter_configuration(struct register_node *r, uint64_t configuration, const struct ballot *b,
                                struct register_value *value, int64_t now_us) {
    struct acceptor *a = &r->acceptor;
    must(configuration > a->configuration);
    a->configuration = configuration;
    a->members = value->members;
    a->promised = a->accepted = *b;
    value_set(&a->value, value);
    r->state_seq++;
    r->configuration_since_us = now_us;
    proposer_reconfigured(r, now_us);
}

static bool has_same_bytes(const struct register_value *a, const struct register_value *b) {
    return a && slice_eq((struct slice){a->bytes, a->len}, (struct slice){b->bytes, b->len});
}

void learner_learn(struct register_node *r, uint64_t configuration, const struct ballot *b,
                   struct register_value *value, int64_t now_us) {
    if (r->learned.value && !rule_supersedes(r->acceptor.configuration, &r->learned.ballot, configuration, b))
        return;
    if (r->learned.value)
        rule_assert_learnable(r->acceptor.configuration, &r->learned.ballot, configuration, b, value);
    if (!has_same_bytes(r->learned.value, value)) r->generation++;
    r->learned.ballot = *b;
    value_set(&r->learned.value, value);
    r->unsaved = true;
    if (b->counter > r->highest_counter) r->highest_counter = b->counter;
    if (configuration > r->acceptor.configuration || ballot_cmp(b, &r->rival) >= 0)
        proposer_rival_done(r, now_us);
    if (configuration > r->acceptor.configuration) enter_configuration(r, configuration, b, value, now_us);
    bool in_doubt = ballot_cmp(&r->acceptor.accepted, b) > 0;
    r->recover_us = in_doubt ? now_us + RECOVER_US + (int64_t)rng_below(&r->rng, RECOVER_US) : INT64_MAX;
}

void learner_send_chosen(struct register_node *r, const char *to) {
    if (r->learned.value == NULL) return;
    struct message m = {.kind = MESSAGE_CHOSEN, .ballot = r->learned.ballot, .value = r->learned.value};
    node_send(r, to, 0, &m);
}
