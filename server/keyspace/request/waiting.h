/* The clients that wait for each key, after call_block (block.h).
 *
 *      database.waited ─► waited_key ─► wait ─► wait ─► …      in the order in which they began to wait
 *                             │           │
 *      waiting.ready ◄────────┘           └─► blocked_state, one per session ─► session
 *
 * A change of a key that a client waits for puts it on `ready`. Nothing is served in the middle of a command:
 * dispatch calls waiting_serve after each one, and runs those again whose key is worth a try. */
#ifndef TORC_KEYSPACE_WAITING_H
#define TORC_KEYSPACE_WAITING_H

#include "common/base/list.h"
#include "common/base/panic.h"
#include "common/base/slice.h"
#include "server/keyspace/request/call.h"
#include "server/value/entry.h"

struct blocked_state;
struct waited_key;

/* What a command waits for; see block.h. */
struct block {
    enum value_type type;     /* a key is worth a try when it holds this */
    const struct slice *keys; /* borrowed during the call */
    int key_count;
    int64_t until_ms;     /* when it times out, in ms since 1970; 0: never */
    int64_t retry_ms;     /* a future time at which it is worth a try without any change (CLAIM); 0: none */
    bool null_array;      /* what a timeout replies: a null array, otherwise a null */
    bool when_gone;       /* also worth a try when a key goes or takes another type (XREADGROUP) */
    bool when_touched;    /* also worth a try after waiting_key_touched (CLAIM) */
    bool skips_cold_keys; /* when it runs again; see waiting_begin_attempt */
    /* What is to run again instead of the call's own words (XREAD with `$` resolved); NULL: those. Borrowed.
     */
    const struct slice *argv;
    int argc;
    /* What a timeout replies, where that is no null (WAIT). */
    void (*timed_out)(void *owner, struct session *s);
    /* For a command that waits for no key. Its owner calls exec_try_again. See struct wait. */
    enum wait_kind kind;
    struct wait_queue *queue;
    void (*ended)(void *owner);
    void *owner;
};

struct key_wait {
    struct link of_key;
    struct waited_key *key;
    struct blocked_state *state;
    uint32_t seen_changes; /* of the key, by the latest attempt on a server with a disk */
};

/* A session's blocked command. One allocation: waits, argv and its bytes lie behind it. */
struct blocked_state {
    struct session *session;
    const struct command_spec *spec;
    const struct slice *argv; /* what is run again */
    int argc;
    enum value_type type;
    bool when_gone, when_touched, null_array, skips_cold_keys;
    bool awaits_time; /* its latest attempt gave a `retry_ms` */
    void (*timed_out)(void *owner, struct session *s);
    void (*ended)(void *owner);
    int64_t timeout_ms; /* INT64_MAX: never */
    int slack_ms;       /* by so much the timeout may be late */
    int wait_count;
    uint64_t cycles;               /* dispatch's: what it has cost so far */
    struct blocked_values *values; /* owned, or NULL; keeps them in memory */
    size_t bytes;
    struct key_wait waits[];
};

/* Values on disk. A pop keeps its values in memory while it waits, which are at most its destination. Idle
 * readers may have more streams than fit. So with `skips_cold_keys`, a value stays on disk unless it has
 * changed since the last attempt.
 *
 * True: the attempt must run now. Otherwise `cold` has the values that it lacks, unless they are being read.
 */
struct fetch_pass;
bool waiting_begin_attempt(struct blocked_state *state, struct fetch_pass *cold);
/* Begins their reads, after which the command is tried again. */
void waiting_claim_values(struct blocked_state *state);

void waiting_init(struct waiting *w);
void waiting_deinit(struct waiting *w); /* nobody waits any more */

/* Takes the call's session to wait; it must not wait already. */
void waiting_begin(struct call *call, const struct block *block);
/* The command is to be tried again at that time, unless it times out first; INT64_MAX: no retry. */
void waiting_set_retry(struct wait *w, int64_t retry_ms);
/* Memory held for a session that waits, otherwise 0. */
size_t waiting_bytes(const struct session *s);

/* --- what happens to keys --- */

void waiting_look_up(struct keyspace *ks, struct database *db, struct slice name);
/* A key came, changed or went. */
static inline void waiting_key_changed(struct keyspace *ks, struct database *db, struct slice name) {
    if (unlikely(ks->waiting.key_count)) waiting_look_up(ks, db, name);
}
/* Something in a key has changed that wakes only the commands with `when_touched`. The others notice it in
 * their next attempt. */
void waiting_key_touched(struct keyspace *ks, struct database *db, struct slice name);
/* All keys of a database may have come, changed or gone. */
void waiting_database_changed(struct keyspace *ks, struct database *db);
/* Any key may be worth a try. */
void waiting_all_changed(struct keyspace *ks);
/* The same after attempts were skipped, while no key has changed unnoticed. */
void waiting_retry_skipped(struct keyspace *ks);

/* --- serving, by dispatch --- */

static inline bool waiting_ready(const struct keyspace *ks) {
    return !list_empty(&ks->waiting.ready);
}
/* Calls `attempt` for each session that waits for a key that is ready and worth a try: keys in the order in
 * which they became ready, sessions of a key in the order in which they began to wait. An attempt may make
 * further keys ready, and may end the waiting of its own session only. */
void waiting_serve(struct keyspace *ks, void (*attempt)(void *owner, struct blocked_state *state),
                   void *owner);
/* The clock was set, forwards by so much: deadlines move with it. */
void waiting_clock_was_set(struct keyspace *ks, int64_t by_ms);

#endif
