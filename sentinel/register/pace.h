/* Measures how long a phase of Paxos takes, so that a proposer's timers can adapt to slow disks.
 *
 * Every promise and every accept waits for a sync. If that takes a second, fixed timeouts end each attempt
 * before its replies arrive, and rivals outbid each other for ever. Only measured delays count here. Silence
 * does not, so a partition leaves the timers short. Safety does not depend on any of this. */
#ifndef TORC_REGISTER_PACE_H
#define TORC_REGISTER_PACE_H

#include <stdint.h>

#define PACE_ATTEMPTS 8

struct pace {
    int64_t write_us; /* duration of this node's latest write */
    int64_t phase_us; /* duration of the latest phase, or the delay of a reply that came too late for it */
    int64_t round_trip_us; /* between the sites of the members; a phase may take this long at any time */
    /* A ring of the latest attempts that timed out. */
    struct {
        uint64_t nonce;
        int64_t sent_us;
    } expired[PACE_ATTEMPTS];
    unsigned expired_count;
};

/* A phase that began at `sent_us` has got its majority. */
void pace_phase_done(struct pace *p, int64_t sent_us, int64_t now_us);
/* A phase of the ballot with this nonce has timed out. */
void pace_phase_expired(struct pace *p, uint64_t nonce, int64_t sent_us);
/* A reply has arrived for a ballot that is no longer in use. */
void pace_late_reply(struct pace *p, uint64_t nonce, int64_t now_us);
/* The time to allow for one phase, or 0 if the disks are fast enough for the fixed timers. */
int64_t pace_allowance_us(const struct pace *p);

#endif
