/* The safety rules of the register, one function each. All are necessary: tests/sim/sentinel disables each
 * in turn and must find a violation.
 *
 * A value is chosen once a majority of acceptors has accepted it under one ballot. Any two majorities
 * share a member, so a proposer that hears from a majority sees every chosen value. */
#ifndef TORC_REGISTER_RULES_H
#define TORC_REGISTER_RULES_H

#include "sentinel/register/acceptor.h"

/* An acceptor promises only ballots higher than its current promise. */
bool rule_promises(const struct acceptor *a, const struct ballot *b);
/* An acceptor keeps its promise: it accepts no ballot lower than the promised one. */
bool rule_accepts(const struct acceptor *a, const struct ballot *b);
/* Accepting a ballot also promises it. Otherwise the acceptor could later promise and accept a lower one. */
void rule_accepted(struct acceptor *a, const struct ballot *b);
/* A reply is sent only after the state that it reports is on disk. Otherwise a crash could undo a promise. */
bool rule_may_send(uint64_t required_seq, uint64_t stored_seq);

/* Every attempt uses a new ballot, higher than any seen so far. `nonce` must be random. */
struct ballot rule_next_ballot(const char *id, uint64_t highest_counter, uint64_t nonce);
/* Whether a promise reports a newer value than the best one so far. Only the value with the highest
 * accepted ballot can be the latest chosen one, so a change must start from it. */
bool rule_is_newer(const struct ballot *accepted, const struct ballot *best);
/* Whether a read must write the value that it found back under its own ballot. It need not if a majority
 * of all members reported the same accepted ballot, since the value is then chosen. It always must if an
 * earlier change of ours is in doubt: that change may sit at a single acceptor and could otherwise take
 * effect after we reported that it had not. */
bool rule_writes_back(unsigned best_count, const struct register_members *members, bool in_doubt);

/* A seal is the last value of its configuration. A proposer that finds one must get it chosen and then
 * continue in the next configuration. */
bool rule_ends_configuration(const struct register_value *found);
/* The next three rules say when a seal may be proposed. `ready` is a bitmap of the next members that have
 * responded. First, they must be a majority: a configuration without one could never be changed again. */
bool rule_may_seal(unsigned ready, const struct register_members *next);
/* Every newcomer must have responded, which also shows that it belongs to no other deployment. */
bool rule_newcomers_answered(unsigned ready, const struct register_members *current,
                             const struct register_members *next);
/* The set grows only if all its members respond. A newcomer beside a dead member would raise the majority,
 * so it has to replace that member instead. */
bool rule_may_grow(unsigned ready, const struct register_members *current,
                   const struct register_members *next);
/* A node answers requests of an earlier configuration with the newest chosen value, even if it has been
 * replaced. It may be the only one that knows that the seal was chosen, and without it the earlier
 * configuration may have no majority left to find that out. */
bool rule_answers_earlier_configuration(const struct acceptor *a);
/* An acceptor that has accepted a seal renews no lease under the old configuration number (returns 0). So
 * once the seal is chosen, no majority of the old configuration renews leases. */
uint64_t rule_lease_configuration(const struct acceptor *a);

/* A learned value is replaced only by one from a later configuration or with a higher ballot. */
bool rule_supersedes(uint64_t learned_configuration, const struct ballot *learned, uint64_t configuration,
                     const struct ballot *b);

/* --- assertions that check the effect of these rules at the point of use ---
 *
 * The simulation skips them while a rule is disabled, so that its own checkers must find the violation. */

/* After a promise or an accept: promised >= accepted, and neither is below its earlier value. */
void rule_assert_ballots(const struct acceptor *a, const struct ballot *promised_before,
                         const struct ballot *accepted_before);
/* Before a message is sent: the state that it depends on is on disk. */
void rule_assert_stored(uint64_t required_seq, uint64_t stored_seq);
/* Before a value is learned: it is not a seal, and it is newer than the one that it replaces. */
void rule_assert_learnable(uint64_t learned_configuration, const struct ballot *learned,
                           uint64_t configuration, const struct ballot *b,
                           const struct register_value *value);

#endif
