/* What is chosen, as far as this sentinel heard. A chosen value is true for ever, so that who is behind may
 * jump to it: also into a later configuration, as if it had been there and had accepted the value from its
 * proposer. */
#include "sentinel/register/register_int.h"
#include "sentinel/register/rules.h"

#define SETTLE_US                                                                                            \
    1000000 /* after so long, and up to twice, it is asked whether what was accepted is chosen */

void part_send(struct register_node *r, const char *to, uint64_t needs, struct message *m) {
    m->deployment = r->acceptor.deployment;
    m->configuration = r->acceptor.configuration;
    outbox_add(&r->outbox, to, needs, m);
}

void part_send_members(struct register_node *r, const struct register_members *to, struct message *m) {
    for (unsigned i = 0; i < to->count; i++)
        part_send(r, to->id[i], 0, m);
}

static void enter(struct register_node *r, uint64_t configuration, const struct ballot *b,
                  struct register_value *value, int64_t now_us) {
    struct acceptor *a = &r->acceptor;
    a->configuration = configuration;
    a->members = value->members;
    a->promised = a->accepted = *b;
    value_set(&a->value, value);
    r->changed++;
    r->in_force_since_us = now_us;
    proposer_moved(r, now_us);
}

static bool is_same(const struct register_value *a, const struct register_value *b) {
    return a && slice_eq((struct slice){a->bytes, a->len}, (struct slice){b->bytes, b->len});
}

void part_learn(struct register_node *r, uint64_t configuration, const struct ballot *b,
                struct register_value *value, int64_t now_us) {
    if (r->known.value && !rule_supersedes(r->acceptor.configuration, &r->known.ballot, configuration, b))
        return;
    if (!is_same(r->known.value, value)) r->news++;
    r->known.ballot = *b;
    value_set(&r->known.value, value);
    r->unsaved = true;
    if (b->counter > r->seen) r->seen = b->counter;
    if (configuration > r->acceptor.configuration) enter(r, configuration, b, value, now_us);
    bool open = ballot_cmp(&r->acceptor.accepted, b) > 0;
    r->settle_us = open ? now_us + SETTLE_US + (int64_t)rng_below(&r->rng, SETTLE_US) : INT64_MAX;
}

void part_tell_known(struct register_node *r, const char *to) {
    if (r->known.value == NULL) return;
    struct message m = {.kind = MESSAGE_CHOSEN, .ballot = r->known.ballot, .value = r->known.value};
    part_send(r, to, 0, &m);
}
