/* What the safety of the register rests on, one function for each rule. None can be left out: tests take each
 * away and look for what breaks (tests/sim/register).
 *
 * An acceptor is a member that remembers. A majority of acceptors that accepted one ballot has chosen its
 * value; since any two majorities share a member, whoever asks a majority hears of it. */
#ifndef TORC_REGISTER_RULES_H
#define TORC_REGISTER_RULES_H

#include "sentinel/register/acceptor.h"

/* A promise is of higher ballots only. */
bool rule_promises(const struct acceptor *a, const struct ballot *b);
/* What was promised to a higher ballot is kept: nothing lower is accepted. */
bool rule_accepts(const struct acceptor *a, const struct ballot *b);
/* Who accepts a ballot has promised it as well, else it would promise, and accept, lower ones again. */
void rule_accepted(struct acceptor *a, const struct ballot *b);
/* An answer leaves when the state behind it is stored: otherwise a crash takes a promise back. */
bool rule_may_send(uint64_t needs, uint64_t stored);

/* Each attempt has a ballot of its own, above all that were seen. `fresh` is random. */
struct ballot rule_next_ballot(const char *id, uint64_t seen, uint64_t fresh);
/* Whether one answer of an acceptor is newer than another: the value of the highest accepted ballot is the
 * one that may have been chosen, so it is what a change begins from. */
bool rule_is_newer(const struct ballot *accepted, const struct ballot *best);
/* Whether a value that was found, and is not to be changed, has to be written under the new ballot. Not if a
 * majority of all members has accepted the same ballot: then it is chosen. Always if an own change is open:
 * it may lie at one acceptor, and would come to life after it was given up. */
bool rule_writes_back(unsigned same, const struct register_members *members, bool open);

/* A seal is the last value of its configuration. Who finds one finishes it, and goes on in the next. */
bool rule_ends_configuration(const struct register_value *found);
/* All members that are to be answered: a configuration without a majority could never be left again. */
bool rule_may_seal(unsigned ready, const struct register_members *next);
/* Who accepted a seal renews no primary under the old number. So once it is chosen no majority does. */
uint64_t rule_lease_configuration(const struct acceptor *a);

/* A chosen value takes the place of an older one only. */
bool rule_supersedes(uint64_t known_configuration, const struct ballot *known, uint64_t configuration,
                     const struct ballot *b);

#endif
