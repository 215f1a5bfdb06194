/* Keys that blocked clients wait for (wait_queues.h), and what their servers last said about them.
 *
 *      LLEN key ─► tracking connection ─► owner ─► 0
 *                  invalidation ◄──────────┘ any change ─► LLEN key again ─► 3 ─► `checked`
 *
 * A check only reads: it takes no lock and blocks no connection. All waiters share it. A key that is awaited
 * in several ways, as by two consumer groups, has an entry for each. */
#ifndef TORC_PROXY_AWAITED_KEYS_H
#define TORC_PROXY_AWAITED_KEYS_H

#include "proxy/clients/client.h"
#include "proxy/features/blocking/blocking_command.h"

struct awaited_subject {
    enum blocking_kind kind;
    int db;
    struct slice name;
    struct slice group, claim_idle; /* of XREADGROUP; may be empty */
};

/* Times that end in `_at` are values of awaited_keys_now. */
struct awaited_key {
    /* The last check that was answered: */
    uint64_t asked_at, checked_at; /* 0: there was none */
    uint64_t reported;             /* elements to take; for XREAD, 1 if there is an entry */
    uint64_t count;                /* the same, less those spent since */
    struct entry_id last_entry;    /* of a stream */
    bool is_refused;               /* the key has another type, or lacks the group */
    bool has_failed;               /* a later check has failed */

    /* wait_queues.c: */
    struct link queue;       /* oldest first; the key stays while there are any */
    struct link woken;       /* those of them that were woken for its elements, in that order */
    struct link unconfirmed; /* those of them that have not seen it empty yet */
    unsigned sleepers;       /* those of them that are not woken; without any it is not checked */
    uint64_t reserved;       /* elements for `woken` */
    uint64_t taken;          /* elements that woken waiters have taken, ever */

    /* awaited_keys.c: */
    struct awaited_keys *table;
    struct awaited_key *same_name;
    struct link all;
    struct awaited_subject subject; /* points into `words` */
    struct slice *words;            /* owned */
    struct io_timer timer;          /* of the next check */
    int64_t checked_us;
    struct buf replies[3]; /* of the check in flight, like the next three */
    unsigned unanswered;
    uint64_t sent_at, spent;
    uint64_t estimate; /* of a group's unknown lag */
    bool is_stale;     /* it may have changed since the last check was sent */
    bool is_denied;    /* the server-user may not count its elements, so checks only ask whether it exists */
    bool was_used;     /* it has had a waiter since the last periodic check */
};

/* `checked` is called after each check that has succeeded. */
struct awaited_keys *awaited_keys_create(struct clients *clients,
                                         void (*checked)(void *owner, struct awaited_key *key), void *owner);
void awaited_keys_close(struct awaited_keys *table); /* cancels its timers */
void awaited_keys_destroy(struct awaited_keys **table);
void awaited_keys_tend(struct awaited_keys *table);          /* call it once a second */
size_t awaited_keys_count(const struct awaited_keys *table); /* those that have a waiter */

/* A counter that grows with each call. It orders checks, arrivals and wake-ups. */
uint64_t awaited_keys_now(struct awaited_keys *table);
/* Finds or adds the key. `subject` is copied. */
struct awaited_key *awaited_keys_get(struct awaited_keys *table, const struct awaited_subject *subject);
/* Checks the key within `delay_us`, or at once if it is stale. Does nothing while a check is in flight. */
void awaited_key_check(struct awaited_key *key, int64_t delay_us);
/* Checks the key if it may have changed. Call it when the key gains a sleeper. */
void awaited_key_refresh(struct awaited_key *key);
/* So many elements may have been taken. They are not counted until a new check says otherwise. */
void awaited_key_spend(struct awaited_key *key, uint64_t elements);
/* A try that began at `tried_at` has found the key empty. */
void awaited_key_found_empty(struct awaited_key *key, uint64_t tried_at);

#endif
