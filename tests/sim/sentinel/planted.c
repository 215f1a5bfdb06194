/* Planted bugs in the register's rules (see planted.h). Each wrapper calls the real rule unless its bug is
 * selected. */
#include "tests/sim/sentinel/planted.h"
#include "sentinel/register/rules.h"

enum plant planted;

bool __real_rule_promises(const struct acceptor *a, const struct ballot *b);
bool __wrap_rule_promises(const struct acceptor *a, const struct ballot *b);
bool __wrap_rule_promises(const struct acceptor *a, const struct ballot *b) {
    return planted == PLANT_PROMISES_LOWER || __real_rule_promises(a, b);
}

bool __real_rule_accepts(const struct acceptor *a, const struct ballot *b);
bool __wrap_rule_accepts(const struct acceptor *a, const struct ballot *b);
bool __wrap_rule_accepts(const struct acceptor *a, const struct ballot *b) {
    return planted == PLANT_ACCEPTS_LOWER ? ballot_cmp(b, &a->accepted) > 0 : __real_rule_accepts(a, b);
}

void __real_rule_accepted(struct acceptor *a, const struct ballot *b);
void __wrap_rule_accepted(struct acceptor *a, const struct ballot *b);
void __wrap_rule_accepted(struct acceptor *a, const struct ballot *b) {
    struct ballot promised = a->promised;
    __real_rule_accepted(a, b);
    if (planted == PLANT_FORGETS_PROMISE) a->promised = promised;
}

bool __real_rule_may_send(uint64_t required_seq, uint64_t stored_seq);
bool __wrap_rule_may_send(uint64_t required_seq, uint64_t stored_seq);
bool __wrap_rule_may_send(uint64_t required_seq, uint64_t stored_seq) {
    return planted == PLANT_EARLY_ANSWER || __real_rule_may_send(required_seq, stored_seq);
}

struct ballot __real_rule_next_ballot(const char *id, uint64_t highest_counter, uint64_t nonce);
struct ballot __wrap_rule_next_ballot(const char *id, uint64_t highest_counter, uint64_t nonce);
struct ballot __wrap_rule_next_ballot(const char *id, uint64_t highest_counter, uint64_t nonce) {
    return __real_rule_next_ballot(id, highest_counter, planted == PLANT_SAME_BALLOT ? 0 : nonce);
}

bool __real_rule_is_newer(const struct ballot *accepted, const struct ballot *best);
bool __wrap_rule_is_newer(const struct ballot *accepted, const struct ballot *best);
bool __wrap_rule_is_newer(const struct ballot *accepted, const struct ballot *best) {
    return planted != PLANT_ANY_VALUE && __real_rule_is_newer(accepted, best);
}

bool __real_rule_writes_back(unsigned best_count, const struct register_members *members, bool in_doubt);
bool __wrap_rule_writes_back(unsigned best_count, const struct register_members *members, bool in_doubt);
bool __wrap_rule_writes_back(unsigned best_count, const struct register_members *members, bool in_doubt) {
    if (planted == PLANT_OPEN_CHANGE) in_doubt = false;
    if (planted == PLANT_LONE_ANSWER) best_count = members->count;
    return __real_rule_writes_back(best_count, members, in_doubt);
}

bool __real_rule_ends_configuration(const struct register_value *found);
bool __wrap_rule_ends_configuration(const struct register_value *found);
bool __wrap_rule_ends_configuration(const struct register_value *found) {
    return planted != PLANT_SEAL_IS_CHANGED && __real_rule_ends_configuration(found);
}

bool __real_rule_may_seal(unsigned ready, const struct register_members *next);
bool __wrap_rule_may_seal(unsigned ready, const struct register_members *next);
bool __wrap_rule_may_seal(unsigned ready, const struct register_members *next) {
    return planted == PLANT_EARLY_SEAL || __real_rule_may_seal(ready, next);
}

bool __real_rule_newcomers_answered(unsigned ready, const struct register_members *current,
                                    const struct register_members *next);
bool __wrap_rule_newcomers_answered(unsigned ready, const struct register_members *current,
                                    const struct register_members *next);
bool __wrap_rule_newcomers_answered(unsigned ready, const struct register_members *current,
                                    const struct register_members *next) {
    return planted == PLANT_ABSENT_NEWCOMER || __real_rule_newcomers_answered(ready, current, next);
}

bool __real_rule_may_grow(unsigned ready, const struct register_members *current,
                          const struct register_members *next);
bool __wrap_rule_may_grow(unsigned ready, const struct register_members *current,
                          const struct register_members *next);
bool __wrap_rule_may_grow(unsigned ready, const struct register_members *current,
                          const struct register_members *next) {
    return planted == PLANT_ADDS_BESIDE_DEAD || __real_rule_may_grow(ready, current, next);
}

bool __real_rule_answers_earlier_configuration(const struct acceptor *a);
bool __wrap_rule_answers_earlier_configuration(const struct acceptor *a);
bool __wrap_rule_answers_earlier_configuration(const struct acceptor *a) {
    return (planted != PLANT_REPLACED_IS_MUTE || acceptor_is_member(a)) &&
           __real_rule_answers_earlier_configuration(a);
}

bool __real_rule_supersedes(uint64_t learned_configuration, const struct ballot *learned,
                            uint64_t configuration, const struct ballot *b);
bool __wrap_rule_supersedes(uint64_t learned_configuration, const struct ballot *learned,
                            uint64_t configuration, const struct ballot *b);
bool __wrap_rule_supersedes(uint64_t learned_configuration, const struct ballot *learned,
                            uint64_t configuration, const struct ballot *b) {
    return (planted == PLANT_LEARNS_OLDER && configuration == learned_configuration) ||
           __real_rule_supersedes(learned_configuration, learned, configuration, b);
}

uint64_t __real_rule_lease_configuration(const struct acceptor *a);
uint64_t __wrap_rule_lease_configuration(const struct acceptor *a);
uint64_t __wrap_rule_lease_configuration(const struct acceptor *a) {
    return planted == PLANT_RENEWS_SEALED ? a->configuration : __real_rule_lease_configuration(a);
}

SKIP_WHEN_PLANTED(rule_assert_ballots,
                  (const struct acceptor *a, const struct ballot *promised, const struct ballot *accepted),
                  (a, promised, accepted))
SKIP_WHEN_PLANTED(rule_assert_stored, (uint64_t required_seq, uint64_t stored_seq),
                  (required_seq, stored_seq))
SKIP_WHEN_PLANTED(rule_assert_learnable,
                  (uint64_t learned_configuration, const struct ballot *learned, uint64_t configuration,
                   const struct ballot *b, const struct register_value *value),
                  (learned_configuration, learned, configuration, b, value))
