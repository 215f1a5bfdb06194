/* The safety rules that rules.h explains. They have their own file because the linker can wrap only calls
 * between files, and the simulation wraps each rule to plant a bug. */
#include "sentinel/register/rules.h"
#include "common/base/panic.h"

bool rule_promises(const struct acceptor *a, const struct ballot *b) {
    return ballot_cmp(b, &a->promised) > 0;
}

bool rule_accepts(const struct acceptor *a, const struct ballot *b) {
    return ballot_cmp(b, &a->promised) >= 0;
}

void rule_accepted(struct acceptor *a, const struct ballot *b) {
    a->promised = a->accepted = *b;
}

bool rule_may_send(uint64_t required_seq, uint64_t stored_seq) {
    return required_seq <= stored_seq;
}

struct ballot rule_next_ballot(const char *id, uint64_t highest_counter, uint64_t nonce) {
    struct ballot b = {.counter = highest_counter + 1, .nonce = nonce};
    memcpy(b.id, id, sizeof(b.id));
    return b;
}

bool rule_is_newer(const struct ballot *accepted, const struct ballot *best) {
    return ballot_cmp(accepted, best) > 0;
}

bool rule_writes_back(unsigned best_count, const struct register_members *members, bool in_doubt) {
    return in_doubt || best_count < members_majority(members);
}

bool rule_ends_configuration(const struct register_value *found) {
    return found->seal;
}

bool rule_may_seal(unsigned ready, const struct register_members *next) {
    return (unsigned)__builtin_popcount(ready) >= members_majority(next);
}

bool rule_newcomers_answered(unsigned ready, const struct register_members *current,
                             const struct register_members *next) {
    for (unsigned i = 0; i < next->count; i++)
        if (!(ready >> i & 1) && members_find(current, next->id[i]) < 0) return false;
    return true;
}

bool rule_may_grow(unsigned ready, const struct register_members *current,
                   const struct register_members *next) {
    return next->count <= current->count || (unsigned)__builtin_popcount(ready) == next->count;
}

bool rule_answers_earlier_configuration(const struct acceptor *a) {
    return a->deployment != 0;
}

uint64_t rule_lease_configuration(const struct acceptor *a) {
    return acceptor_is_member(a) && !a->value->seal ? a->configuration : 0;
}

bool rule_supersedes(uint64_t learned_configuration, const struct ballot *learned, uint64_t configuration,
                     const struct ballot *b) {
    if (configuration != learned_configuration) return configuration > learned_configuration;
    return ballot_cmp(b, learned) > 0;
}

void rule_assert_ballots(const struct acceptor *a, const struct ballot *promised_before,
                         const struct ballot *accepted_before) {
    must(ballot_cmp(&a->promised, &a->accepted) >= 0);
    must(ballot_cmp(&a->promised, promised_before) >= 0);
    must(ballot_cmp(&a->accepted, accepted_before) >= 0);
}

void rule_assert_stored(uint64_t required_seq, uint64_t stored_seq) {
    must(required_seq <= stored_seq);
}

void rule_assert_learnable(uint64_t learned_configuration, const struct ballot *learned,
                           uint64_t configuration, const struct ballot *b,
                           const struct register_value *value) {
    must(!value->seal);
    must(configuration >= learned_configuration);
    must(configuration > learned_configuration || ballot_cmp(b, learned) > 0);
}
