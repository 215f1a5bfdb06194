/* Measuring the turns of the loop, and slicing what runs beside the requests. */
#ifndef TORC_LOOP_H
#define TORC_LOOP_H

#include "common/metrics/info.h"
#include "common/metrics/rate.h"
#include "server/loop/share.h"
#include "server/module/module.h"
#include <stdint.h>

struct compactor;
struct exec;
struct io;
struct keyspace;
struct run_samples;

struct loop_stats {
    uint64_t turn_max_usec, turn_max_cpu_usec;
    uint64_t turn_max_ran_usec;   /* by samples, while they are taken */
    uint64_t turns_over_5ms;      /* of CPU time */
    const char *turn_max_command; /* what used most of the turn with the largest CPU time */
    uint64_t turns, turn_usec_total;
    uint64_t cron_usec_total;   /* background work and what the timers of the server itself do */
    uint64_t aof_usec_total;    /* handing the turn's writes to the append-only file */
    uint64_t turn_commands_max; /* commands of one turn */
};

/* What a turn does after io, in this order. */
enum loop_stage { LOOP_REQUESTS, LOOP_REPLIES, LOOP_URGENT, LOOP_WALK, LOOP_COMPACT, LOOP_COMPRESS };

struct loop {
    struct loop_stats stats;
    struct keyspace *keyspace; /* borrowed, as is exec */
    struct exec *exec;
    struct compactor *compactor; /* borrowed; set by boot */
    const bool *saving;          /* the same: the final snapshot is being saved, so no data may change */
    struct share compaction;
    int core_percent;            /* of one core that the CPU quota allows; the memory watch updates it */
    struct run_samples *samples; /* borrowed: of this thread, when somebody asked for them */
    int64_t cpu_us,
        unread_us; /* the thread's CPU time when it was last read; the most that it has used since */
    int64_t ended_us, began_us; /* the turn before this one, and this one */
    int64_t io_us;              /* CPU time that io_turn took before it, where that is much */
    int64_t io_us_max;          /* the most CPU time that io_turn can have taken */
    bool io_alone;              /* that was so long that the turn ends with it */
    bool over;                  /* the turn is late: its next stage is the next turn's first */
    enum loop_stage first;      /* with which the turn begins, or the next one if this is over */
    uint64_t commands;          /* executed, at the begin of the turn */
    const uint64_t *executed;   /* borrowed: so far */
    struct rate turns_rate, usec_rate;
    const char *background; /* the kind of background work that the turn spent longest on, or NULL */
    int64_t background_us;
    int64_t turn_expire_us, turn_evict_us; /* of this turn's background work */
    bool expire_left;                      /* the last slice left due keys */
    int64_t urgent_left_us;                /* when urgent work last stopped with more to do; 0: it had none */
    int64_t walk_credit_us;                /* that the snapshot's walk may take; below 0: it took more */
    int64_t walked_us, requests_us;        /* when it was last stepped; when requests last ran meanwhile */
    uint64_t walked_commands;              /* executed by then */
    int64_t walk_next_us;       /* until then it leaves the thread to others, if there are no requests */
    int64_t requests_took_us;   /* when they last had their stage */
    bool measured;              /* false under simulation, whose clock does not move within a turn */
    int64_t simulated_slice_us; /* then requests may take so much of the machine's time; 0: all they need */
};

void loop_init(struct loop *loop, struct keyspace *ks, struct exec *exec, struct run_samples *samples,
               bool measured);
/* The percentage of real time for background work that asks for `percent` of the thread's CPU quota. */
int loop_share_percent(const struct loop *loop, int percent);
/* After io_turn returned, and right before it is called again. */
void loop_turn_begin(struct loop *loop, const struct io *io);
void loop_turn_end(struct loop *loop);
/* Whether the turn does this now. A late one is over before its next stage, with which the next turn begins:
 * then nothing but io comes before it, so each stage gets on however slow the others are. */
bool loop_enters(struct loop *loop, enum loop_stage stage);
static inline bool loop_turn_is_over(const struct loop *loop) {
    return loop->over;
}

/* How long the loop may sleep for all that background work cares; -1: for ever. */
int64_t loop_patience_us(const struct loop *loop);
/* Whether there is any background work. */
bool loop_background_due(const struct loop *loop);
/* What requests may take of a turn, in µs: less while there is background work. 0: all they need. */
int64_t loop_request_slice_us(const struct loop *loop);
/* Runs slices of background work. What is urgent (tasks of commands, expiry, freeing without helpers) goes on
 * for about as long as this turn's requests took, so that it gets half of a busy thread. A snapshot's walk
 * gets a fifth of a busy thread and half of what is idle. */
void loop_background(struct loop *loop);

/* Background work outside loop_background has run since `begun_us`. `kind` may become the turn's name. */
void loop_note_slice(struct loop *loop, const char *kind, int64_t begun_us);

/* For timing such work: the machine's clock, or 0 under simulation. */
int64_t loop_clock_us(const struct loop *loop);

/* Each 100 ms: the rates of INFO. */
void loop_sample(struct loop *loop, int64_t now_us);
/* A timer of the server's own took so long. */
static inline void loop_cron_took(struct loop *loop, int64_t took_us) {
    if (took_us > 0) loop->stats.cron_usec_total += (uint64_t)took_us;
}

extern const struct module loop_module; /* self: the loop */

#endif
