/* A slot move as the record describes it, and as servers report it to the sentinels. move.h has the protocol.
 *
 *      move <id> <state> <version> <source> <epoch> <target> <epoch> <bytes per second> <slots> */
#ifndef TORC_RECORD_MOVE_LINE_H
#define TORC_RECORD_MOVE_LINE_H

#include "common/slots/slot_map.h"
#include "common/slots/slot_set.h"

#define MOVE_REASON_MAX 200

enum move_state {
    MOVE_NONE,    /* the record has no `move` line */
    MOVE_COPY,    /* the source owns the slots, and the target fills a hidden copy */
    MOVE_MOVED,   /* the target owns the slots. The source keeps their keys, in case the target needs them */
    MOVE_DROP,    /* the target's replicas hold the live slots, so the source drops their keys */
    MOVE_DONE,    /* the source's replicas have dropped them too */
    MOVE_ABORTED, /* the source still owns the slots, and the target discards its copy */
};

struct move {
    uint64_t id; /* random, above 0 and below 2^63 */
    enum move_state state;
    uint64_t version; /* the version of the record in which the move entered this state */
    /* While move_is_active, both groups are in the record and in every excerpt, unless a sentinel of an older
     * release wrote it. */
    char source[SLOT_MAP_NAME_MAX + 1], target[SLOT_MAP_NAME_MAX + 1];
    uint64_t source_epoch, target_epoch; /* the groups' epochs when COPY was recorded */
    uint64_t bytes_per_second;           /* the limit for the copy; 0: none */
    struct slot_set slots;
};

const char *move_state_name(enum move_state state);
static inline bool move_is_active(const struct move *m) {
    return m->state == MOVE_COPY || m->state == MOVE_MOVED || m->state == MOVE_DROP;
}
/* Whether the move is active and has this group as its source or target. */
bool move_involves(const struct move *m, const char *group);
/* Parses the words after "move". */
bool move_parse(struct move *m, struct slice words);
/* Appends the line, or nothing for MOVE_NONE. */
void move_print(const struct move *m, struct buf *out);

/* --- what servers tell the sentinels --- */

/* The twelfth word of BEAT. Releases without slot migration send no such word. */
enum move_support { MOVE_UNSUPPORTED = 0, MOVE_SUPPORTED = 1, MOVE_NO_CLUSTER_MODE = 2 };

enum move_phase {
    PHASE_NONE,     /* nothing to report */
    PHASE_WAITING,  /* for the other side, or for its replicas to store the record */
    PHASE_COPYING,  /* sending or receiving */
    PHASE_FROZEN,   /* source: the slots are frozen */
    PHASE_READY,    /* target: it and its replicas hold the complete copy */
    PHASE_LIVE,     /* target: it serves the slots, and its replicas hold the marker */
    PHASE_DROPPING, /* source */
    PHASE_CLEAN,    /* source: neither it nor its replicas have keys in the slots */
    PHASE_FAILED,   /* another attempt may succeed: a broken link, a wrong digest */
    PHASE_REFUSED,  /* another attempt would fail too: not enough memory, a rejected login */
};

/* While its step returns a phase other than PHASE_NONE, a primary sends `MOVE <text>` on every heartbeat
 * connection: at once when the phase changes, and otherwise about every 100 ms. The text is one string:
 *
 *      <id> <epoch> <phase> <keys done> <keys total> <bytes done> <bytes total> [@<clock>] [<reason…>]
 *
 * The source counts the copy, with estimated totals, and later the keys that it has dropped. The target
 * counts what it has received. A move whose phases and counts all stand still times out. */
struct move_report {
    uint64_t id;
    uint64_t epoch; /* in which the sender is the primary */
    enum move_phase phase;
    uint64_t keys_done, keys_total, bytes_done, bytes_total;
    int64_t clock_s; /* with PHASE_FROZEN and PHASE_READY; see take_clock */
    /* A sentence for the operator, with PHASE_FAILED and PHASE_REFUSED. With PHASE_WAITING it is optional,
     * and keeps the move from timing out. */
    char reason[MOVE_REASON_MAX + 1];
};

const char *move_phase_name(enum move_phase phase);
void move_report_print(const struct move_report *report, struct buf *out);
/* Unprintable bytes in the reason become spaces. */
bool move_report_parse(struct move_report *report, struct slice text);

#endif
