/* One replicated register: a value that sentinels agree on, changed by compare-and-swap. No log, no leader.
 *
 *      change ─► prepare ─► promises of a majority, with the newest value ─► computed anew from that value
 *                                                                               │
 *      chosen ◄─ accepted by a majority ◄─ accept ◄─────────────────────────────┘
 *
 * This is one sentinel's part of it: it answers others, and makes changes of its own. It does no io, reads no
 * clock and knows no addresses. Time, randomness and messages are handed in; what is to be stored and sent
 * comes out. After each call here, and when a store is done:
 *
 *      if (register_to_store(r, &state)) … write it into the place of the old one, durably;
 * register_stored(r) while (register_next(r, &out)) … send it, or look at the result of a change … call
 * register_tick() at register_wakes_at()
 *
 * What promises something waits in here until the state behind it is stored; the rest leaves at once.
 *
 * Messages may be lost, doubled, late and out of order. They carry the number of the deployment, so that
 * those of another one are refused; the transport says truly who sent them.
 *
 * Members change by a seal: the last value of a configuration holds the members of the next. A deployment
 * begins with one sentinel that is told to (register_bootstrap); others create an empty part, ask a member to
 * add them, and become members when the seal reaches them. An id is born with the state and lost with it: who
 * comes back without its disk is a new one, which replaces the old.
 *
 * Which rules keep it safe, and why, stands in rules.h. */
#ifndef TORC_REGISTER_H
#define TORC_REGISTER_H

#include "common/base/buf.h"
#include "common/base/slice.h"
#include "sentinel/register/members.h"
#include <stdbool.h>
#include <stdint.h>

struct register_node;

/* --- life --- */

/* An empty part with a new id. `seed` is truly random, and never the same again: ballots are made of it. */
struct register_node *register_create(uint64_t seed, int64_t now_us);
/* One that was stored. NULL: it is damaged, for the reason appended to *error; its id must not be used again.
 */
struct register_node *register_restore(struct slice state, uint64_t seed, int64_t now_us, struct buf *error);
void register_destroy(struct register_node **r);

/* Begins a deployment, whose only member this one is. False: it belongs to one already. */
bool register_bootstrap(struct register_node *r, struct slice value, int64_t now_us);

/* --- changes --- */

#define REGISTER_RUNS_MAX 64

/* Makes of the value that was found the next one. Runs again for each attempt, on what is found then; which
 * of them counts is told at the end. `members` are those of now; others make a seal, for which all of them
 * must answer. False: nothing is to be changed (a read, or a comparison that failed). */
typedef bool register_change_fn(void *owner, struct slice found, struct buf *value,
                                struct register_members *members);

/* Begins a change, which ends in a REGISTER_OUT_DONE. False: one is under way. */
bool register_change(struct register_node *r, register_change_fn *change, void *owner, int64_t deadline_us,
                     int64_t now_us);

enum register_result {
    REGISTER_CHANGED,   /* as asked */
    REGISTER_UNCHANGED, /* `change` wanted nothing; what it was given is the value */
    REGISTER_UNKNOWN,   /* no majority answered in time. It may have been made, or may yet be: the next change
                         * settles that, and its `change` sees what came of it */
    REGISTER_NOT_READY, /* a new member did not answer, or belongs to another deployment; nothing changed */
    REGISTER_NO_MEMBER, /* this sentinel is none (any more) */
};

/* --- in and out --- */

/* A message of the sentinel `from`. False: it is none, or of another deployment; the reason is in *error. */
bool register_receive(struct register_node *r, const char *from, struct slice message, int64_t now_us,
                      struct buf *error);
void register_tick(struct register_node *r, int64_t now_us);
int64_t register_wakes_at(const struct register_node *r); /* INT64_MAX: never */

/* True: *state (appended) is to be stored. Not again before register_stored, so that one write serves all
 * that happened meanwhile. */
bool register_to_store(struct register_node *r, struct buf *state);
/* `ok` false: it could not be written; it is to be tried again, and nothing that needs it leaves. */
void register_stored(struct register_node *r, bool ok, int64_t now_us);

struct register_out {
    enum { REGISTER_OUT_SEND, REGISTER_OUT_DONE } kind;
    char to[REGISTER_ID_LEN + 1]; /* SEND: a sentinel, which may not be in the value yet */
    struct slice message;         /* SEND: borrowed until the next call */
    enum register_result result;  /* DONE */
    unsigned run;                 /* DONE, CHANGED: which run of `change` made it, counted from 0 */
};
bool register_next(struct register_node *r, struct register_out *out);

/* --- what it knows --- */

const char *register_id(const struct register_node *r);
/* The newest chosen value that it heard of; borrowed until the next call. Empty: none yet. */
struct slice register_value(const struct register_node *r);
/* The sentinel under whose ballot that was chosen; "": a configuration began with it. */
const char *register_proposer(const struct register_node *r);
/* Goes up whenever that is another one. */
uint64_t register_generation(const struct register_node *r);
/* Number of the configuration that it knows, 0: none; its members; whether this sentinel is one. */
uint64_t register_configuration(const struct register_node *r);
const struct register_members *register_members(const struct register_node *r);
bool register_is_member(const struct register_node *r);

/* The number that renewals of primaries may bear now. 0: none may be given, since a seal was accepted here.
 */
uint64_t register_lease_configuration(const struct register_node *r);
/* Since when the configuration is known here to be in force: leases that an earlier one gave may last for
 * their full time from then on. After a start, the time of the start. */
int64_t register_configuration_since(const struct register_node *r);

#endif
