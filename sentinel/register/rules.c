/* See rules.h. In a file of its own, so that tests can put others in their place. */
#include "sentinel/register/rules.h"

bool rule_promises(const struct acceptor *a, const struct ballot *b) {
    return ballot_cmp(b, &a->promised) > 0;
}

bool rule_accepts(const struct acceptor *a, const struct ballot *b) {
    return ballot_cmp(b, &a->promised) >= 0;
}

void rule_accepted(struct acceptor *a, const struct ballot *b) {
    a->promised = a->accepted = *b;
}

bool rule_may_send(uint64_t needs, uint64_t stored) {
    return needs <= stored;
}

struct ballot rule_next_ballot(const char *id, uint64_t seen, uint64_t fresh) {
    struct ballot b = {.counter = seen + 1, .fresh = fresh};
    memcpy(b.id, id, sizeof(b.id));
    return b;
}

bool rule_is_newer(const struct ballot *accepted, const struct ballot *best) {
    return ballot_cmp(accepted, best) > 0;
}

bool rule_writes_back(unsigned same, const struct register_members *members, bool open) {
    return open || same < members_majority(members);
}

bool rule_ends_configuration(const struct register_value *found) {
    return found->seal;
}

bool rule_may_seal(unsigned ready, const struct register_members *next) {
    return ready == next->count;
}

uint64_t rule_lease_configuration(const struct acceptor *a) {
    return acceptor_is_member(a) && !a->value->seal ? a->configuration : 0;
}

bool rule_supersedes(uint64_t known_configuration, const struct ballot *known, uint64_t configuration,
                     const struct ballot *b) {
    if (configuration != known_configuration) return configuration > known_configuration;
    return ballot_cmp(b, known) > 0;
}
