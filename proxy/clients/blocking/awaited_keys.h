/* Keys that blocked clients wait for (waiters.h), and what their servers last said about them.
 *
 *      TYPE key ─► tracking connection ─► owner ─► "none"
 *                  invalidation ◄──────────┘ any change ─► TYPE key again ─► "list" ─► `checked`
 *
 * Waiting takes nothing from a server and blocks no connection. All waiters of a thread share one check for
 * each key. */
#ifndef TORC_PROXY_AWAITED_KEYS_H
#define TORC_PROXY_AWAITED_KEYS_H

#include "proxy/clients/client.h"

enum awaited_type { AWAITED_OTHER, AWAITED_LIST, AWAITED_ZSET, AWAITED_STREAM };

struct waiter;

/* Times are values of awaited_keys_now. */
struct awaited_key {
    struct link waiters;        /* oldest first; the key stays while there are any */
    const struct waiter *woken; /* the waiter that is trying to pop because of this key, or NULL */
    enum awaited_type type;
    uint64_t checked_at; /* when `type` arrived; 0: it has not yet */
    uint64_t changed_at; /* the last check before which the key may have changed */
    /* The rest belongs to awaited_keys.c. */
    struct awaited_keys *table;
    struct awaited_key *other_db; /* the next key of the same name */
    struct link all, due;
    struct buf name;
    int db;
    bool is_checking; /* TYPE is in flight */
    bool is_stale;    /* it may have changed since the last TYPE was sent */
    bool was_stale;   /* the same, at the time when the TYPE in flight was sent */
    bool was_used;    /* it has had a waiter since the last periodic check */
};

/* `checked` is called after each check of a key. */
struct awaited_keys *awaited_keys_create(struct clients *clients, void (*checked)(struct awaited_key *key));
void awaited_keys_close(struct awaited_keys *table); /* cancels its timer */
void awaited_keys_destroy(struct awaited_keys **table);
void awaited_keys_tend(struct awaited_keys *table, int64_t now_us); /* called from the thread's timer */

/* A counter that grows with each call. It orders checks and tries. */
uint64_t awaited_keys_now(struct awaited_keys *table);
/* Appends `link` to the waiters of the key. list_remove undoes it. */
struct awaited_key *awaited_keys_join(struct awaited_keys *table, int db, struct slice name,
                                      struct link *link);
/* False: a check of the key is due or in flight, so `checked` will be called. */
bool awaited_key_is_current(const struct awaited_key *key);
/* Checks the key again. */
void awaited_key_recheck(struct awaited_key *key);

#endif
