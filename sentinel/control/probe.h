/* Proof that the voters work. A probe round asks every sentinel in the record whether it is a member of the
 * current configuration and can write its state, which is all that a Paxos round or a fence needs of it.
 * Unlike a read of the register, it cannot pre-empt a failover's ballot, and it shows which voter fails.
 *
 *      probe <round> <fresh>                      if fresh is 1, write the state now and answer again then
 *      probed <round> <configuration> <disk>      configuration 0: not a member; disk: ok, writing or failed
 *
 * Sentinels of release 1592ee1 ignore probes. */
#ifndef TORC_SENTINEL_PROBE_H
#define TORC_SENTINEL_PROBE_H

#include "sentinel/control/controller.h"

enum voter_state {
    VOTER_SILENT,     /* it has not answered */
    VOTER_OUTSIDE,    /* it is not a member of this sentinel's configuration */
    VOTER_DISK_FAILS, /* its last write failed, or hangs */
    VOTER_UNPROVED,   /* it sends other messages but no probes, as older releases do */
    VOTER_READY,
};

/* Starts a round. With `fresh`, every voter also tests its disk now. */
void controller_probe(struct controller *c, bool fresh, int64_t now_us);
/* Call on every tick. It starts a round each second, and tests this sentinel's disk every ten. */
void controller_probe_tick(struct controller *c, int64_t now_us);
/* What the answers to rounds that began at or after `since_us` say about a sentinel, which may be this one.
 */
enum voter_state controller_voter_state(const struct controller *c, const char *id, int64_t since_us);
/* Whether the final answer of this sentinel to a round since then may still arrive. */
bool controller_awaits_voter(const struct controller *c, const char *id, int64_t since_us);

/* --- internal to the controller --- */

struct probe_peer {
    char id[RECORD_ID_LEN + 1]; /* "": the entry is free */
    int64_t round_us;           /* start of the latest round that it answered; 0: none */
    int64_t asked_us;           /* when its last probe arrived */
    uint64_t configuration;
    bool disk_fails, writing;
    int64_t owed_round; /* its fresh round, which is answered again when the write ends; 0: none */
};

struct probes {
    struct probe_peer peers[RECORD_SENTINELS_MAX];
    int64_t round_us;   /* start of the last round, which is also the round's number */
    int64_t written_us; /* when the last write of the state ended */
    int64_t writing_us; /* when a tick first saw the current write; 0: there is none */
    bool write_failed;
};

void probe_on_request(struct controller *c, const char *from, int64_t round, bool fresh);
void probe_on_answer(struct controller *c, const char *from, int64_t round, uint64_t configuration,
                     struct slice disk);
void probe_on_stored(struct controller *c, bool ok);

#endif
