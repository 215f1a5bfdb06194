/* Keeps slots that are used together on one shard, and relieves shards that fill up
 * (docs/internals/colocation.md). It acts as an operator would: it changes the record through the controller,
 * and its moves are ordinary plans. */
#ifndef TORC_SENTINEL_COLOCATOR_H
#define TORC_SENTINEL_COLOCATOR_H

#include "sentinel/colocation/measurement.h"

#define COLOCATOR_REPORTED_MAX 256

struct clients;

struct colocator {
    struct monitored *monitored;   /* borrowed */
    const struct clients *clients; /* borrowed */
    struct measurement measurement;
    struct colocation_set *reported; /* owned; sets that proxies have reported, and the record lacks */
    unsigned reported_count;
    struct slot_times *times;   /* owned; for each slot; NULL while colocation is off */
    struct shard_facts *shards; /* owned; for each group of `version`; valid while colocation is on */
    int64_t shards_us;          /* when they were read */
    uint16_t relieved; /* the group that was last measured for relief; the others come first next time */
    int64_t relief_us; /* no relief begins before this time */
    int64_t queues_us; /* the job queues are not looked at before this time */
    /* An obstacle that is to be recorded for the set with this slot. */
    struct {
        enum colocation_obstacle what;
        uint16_t slot;
    } obstacle;
    /* What it has seen of the record: */
    uint64_t version, pause_id;
    char ended_plan[PLAN_ID_LEN + 1];
    int64_t paused_until_us, quiet_until_us;
    int64_t due_us;   /* since when there has been work to do on this version, or 0 */
    int64_t retry_us; /* after a change that had no effect, propose none before this time */
    bool changing;    /* a change is queued */
};

void colocator_init(struct colocator *c, struct monitored *monitored, const struct clients *clients);
void colocator_tick(struct colocator *c);
/* Takes the text of SENTINEL CROSSINGS (proxy/servers/map/crossings.c). Returns false if it is invalid. */
bool colocator_report(struct colocator *c, struct slice text);
void colocator_close(struct colocator *c);
bool colocator_drain(struct colocator *c); /* after colocator_close; returns whether it is drained */
void colocator_deinit(struct colocator *c);

#endif
