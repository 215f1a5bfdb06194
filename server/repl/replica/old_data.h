/* What becomes of a replica's old data during a full sync, as a state machine without I/O.
 * uplink_old_data.c gathers the facts, and acts on each change of state.
 *
 * The new data is loaded beside the old, which stays SERVED. If both do not fit:
 *
 *      SERVED ─► AWAITS_NEW ─► AWAITS_SAVE ─► SAVING ─┬─► IN_FILES ─(the sync fails)─► RELOADING ─► SERVED
 *                                   └────┬──────┘     ├─► GONE
 *                                    POSTPONED        └─► OVERFLOWING
 *                                        └─► AWAITS_RETRY ─► SERVED
 *
 * A sync that succeeds leads to SERVED, with the new data. */
#ifndef TORC_REPL_OLD_DATA_H
#define TORC_REPL_OLD_DATA_H

enum old_data {
    OLD_DATA_SERVED,
    OLD_DATA_AWAITS_NEW,   /* the rest of the snapshot goes into a spool file */
    OLD_DATA_AWAITS_SAVE,  /* an earlier save or rewrite has to end */
    OLD_DATA_SAVING,       /* it is saved, unless the files have it or the server does not persist */
    OLD_DATA_POSTPONED,    /* that save took too long for the primary, so the link is down */
    OLD_DATA_AWAITS_RETRY, /* that save has ended */
    OLD_DATA_OVERFLOWING,  /* it is kept beyond maxmemory, because no file has it */
    /* From here on it is not in memory. */
    OLD_DATA_IN_FILES,
    OLD_DATA_RELOADING,
    OLD_DATA_GONE, /* the files are older or missing, and only a start can go back in the stream */
};

/* Why the new data cannot be loaded beside the old. */
enum shortage { SHORTAGE_NONE, SHORTAGE_MAXDISK, SHORTAGE_MEMORY, SHORTAGE_BY_OPTION };

struct old_data_facts {
    enum shortage shortage;
    bool is_syncing;
    bool is_repeat;   /* the previous attempt was postponed */
    bool has_arrived; /* the whole snapshot has */
    bool spool_is_full;
    bool is_saving, save_is_slow, files_are_current;
    bool may_overflow; /* it is no cache, and the machine has memory for both copies */
    bool is_freeing;   /* the part of the new data that had arrived still takes room */
    bool is_loading;
};

/* The next state, or the same one. */
enum old_data old_data_step(enum old_data state, const struct old_data_facts *facts);
/* The state after the link has ended. */
enum old_data old_data_interrupt(enum old_data state);

static inline bool old_data_pauses_load(enum old_data state) {
    return state == OLD_DATA_AWAITS_NEW || state == OLD_DATA_AWAITS_SAVE || state == OLD_DATA_SAVING;
}
static inline bool old_data_is_dropped(enum old_data state) {
    return state >= OLD_DATA_IN_FILES;
}
static inline bool old_data_can_return(enum old_data state) {
    return state == OLD_DATA_IN_FILES || state == OLD_DATA_RELOADING;
}

#endif
