/* A replicated register: one value that the sentinels agree on by single-value Paxos and update by
 * compare-and-swap. There is no log and no leader.
 *
 *      change ─► PREPARE ─► a majority promises and reports its newest value ─► compute the next value
 *                                                                                       │
 *      chosen ◄─ a majority accepts ◄─ ACCEPT ◄─────────────────────────────────────────┘
 *
 * A register_node is one sentinel's acceptor, proposer and learner. It does no I/O, reads no clock and
 * knows no addresses. The caller passes in time, randomness and messages. After every call, and whenever a
 * write completes, the caller does this:
 *
 *      if (register_to_store(r, &state, now)) replace the state file durably, then call register_stored;
 *      while (register_next(r, &out))    send the message, or handle the result of a change;
 *      arrange to call register_tick at register_wakes_at(r);
 *
 * PROMISE and ACCEPTED replies are held until the state that they report is stored. All other messages are
 * released at once.
 *
 * Messages may be lost, duplicated, delayed and reordered. They carry a deployment id, so that messages
 * from another deployment are rejected. The transport must identify the sender correctly.
 *
 * Membership changes through a seal: the last value of a configuration, which names the members of the
 * next one. One sentinel starts a deployment with register_bootstrap. Every other sentinel creates an
 * empty node, asks a member to add it, and becomes a member when it learns a chosen value that names it. A
 * node's id exists only in its stored state, so a sentinel that loses its disk returns under a new id and
 * replaces the old one.
 *
 * rules.h lists the safety rules and the reason for each. */
#ifndef TORC_REGISTER_H
#define TORC_REGISTER_H

#include "common/base/buf.h"
#include "common/base/slice.h"
#include "sentinel/register/members.h"
#include <stdint.h>

struct register_node;

/* --- lifecycle --- */

/* Creates an empty node with a new id. `seed` must be truly random and never reused, because ballot nonces
 * derive from it. */
struct register_node *register_create(uint64_t seed, int64_t now_us);
/* The same, with an id that begins with these hex digits. */
struct register_node *register_create_with_prefix(const char *prefix, uint64_t seed, int64_t now_us);
/* Restores a node from its stored state. If the state is corrupt, appends the reason to *error and returns
 * NULL; the node's id must then never be used again. */
struct register_node *register_restore(struct slice state, uint64_t seed, int64_t now_us, struct buf *error);
void register_destroy(struct register_node **r);

/* Starts a new deployment with this node as its only member. Returns false if the node already belongs to
 * one. */
bool register_bootstrap(struct register_node *r, struct slice value, int64_t now_us);

/* --- changes --- */

#define REGISTER_RUNS_MAX 64

/* Computes the next value from the current one, `found`. Every attempt calls it again on the value that
 * the attempt found, and the result (register_out.run) says which call took effect.
 *
 * `members` holds the current members. Modifying it turns the change into a seal, which proceeds only if
 * enough of the new members respond (rules.h). Return false to leave the value unchanged, as for a read or a
 * failed comparison. */
typedef bool register_change_fn(void *owner, struct slice found, struct buf *value,
                                struct register_members *members);

/* Starts a change, whose result arrives as REGISTER_OUT_DONE. Returns false if another is in progress.
 * The deadline is extended while the disks are slow. */
bool register_change(struct register_node *r, register_change_fn *change, void *owner, int64_t deadline_us,
                     int64_t now_us);

enum register_result {
    REGISTER_CHANGED,   /* the new value was chosen */
    REGISTER_UNCHANGED, /* `change` returned false; the value that it saw is the chosen one */
    /* No majority replied in time. The change may have taken effect or may still do so. This node's next
     * change resolves the doubt, and its callback sees the outcome. */
    REGISTER_UNKNOWN,
    REGISTER_NOT_READY, /* a next member is silent or in another deployment; nothing changed */
    REGISTER_NO_MEMBER, /* this sentinel is not a member */
};

/* --- input and output --- */

/* Handles a message from sentinel `from`. If it is malformed or from another deployment, appends the
 * reason to *error and returns false. */
bool register_receive(struct register_node *r, const char *from, struct slice message, int64_t now_us,
                      struct buf *error);
/* Whether a message comes from this node's deployment, or asks whether this node could join one. */
bool register_is_addressed(const struct register_node *r, struct slice message);
/* A node that is no member follows the register once a chosen value contains its id. These send such a node
 * the newest value, and make it ask for that if its configuration is an earlier one. */
void register_inform(struct register_node *r, const char *id);
void register_poll(struct register_node *r, const char *id);
void register_tick(struct register_node *r, int64_t now_us);
int64_t register_wakes_at(const struct register_node *r); /* time of the next tick; INT64_MAX for none */

/* If there is state to store, appends it to *state and returns true. It then returns false until
 * register_stored is called, so that the next write covers everything that changed in between. */
bool register_to_store(struct register_node *r, struct buf *state, int64_t now_us);
/* Makes register_to_store offer a newly learned value now. Otherwise that may take a second. */
void register_store_learned(struct register_node *r);
/* Reports that the write has finished. After a failure (`ok` false) the state is offered again, and
 * messages that depend on it stay held. */
void register_stored(struct register_node *r, bool ok, int64_t now_us);

struct register_out {
    enum { REGISTER_OUT_SEND, REGISTER_OUT_DONE } kind;
    char to[REGISTER_ID_LEN + 1]; /* SEND: the recipient, which may not be a member yet */
    struct slice message;         /* SEND: borrowed until the next call */
    enum register_result result;  /* DONE */
    /* DONE with CHANGED: which call of `change` took effect. Calls that returned true are numbered from 0. */
    unsigned run;
};
bool register_next(struct register_node *r, struct register_out *out);

/* --- queries --- */

const char *register_id(const struct register_node *r);
/* The random id that register_bootstrap gave to the register, or 0 if this node belongs to none. */
uint64_t register_deployment(const struct register_node *r);
/* The newest chosen value that this node has learned, or empty if none. Borrowed until the next call. */
struct slice register_value(const struct register_node *r);
/* The id of the sentinel whose ballot chose that value, or "" for a configuration's initial value. */
const char *register_proposer(const struct register_node *r);
/* A counter that increases whenever the bytes of register_value change. */
uint64_t register_generation(const struct register_node *r);
/* The number of the newest configuration that this node knows, or 0 if none. */
uint64_t register_configuration(const struct register_node *r);
const struct register_members *register_members(const struct register_node *r);
bool register_is_member(const struct register_node *r);

/* The configuration number to put on lease renewals for primaries. Returns 0 if this node must not renew
 * leases, because it has accepted a seal or is not a member. */
uint64_t register_lease_configuration(const struct register_node *r);
/* The time at which this node learned of the current configuration, or its start time if that is later. A
 * lease granted by an earlier configuration may last for one full lease period from then. */
int64_t register_configuration_since(const struct register_node *r);

/* Lets the timers allow for members that are this far apart. */
void register_set_round_trip(struct register_node *r, int64_t round_trip_us);

#endif
