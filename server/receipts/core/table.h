/* The receipts of all proxies' connections (docs/internals/receipts.md). A connection is a *sender*, and a
 * receipt is the reply to one of its requests.
 *
 * The table is data: replicas and files follow the primary's changes (records.h), and only a primary drops a
 * sender. So a request without a receipt has had no effect on this server's data, unless it is older than the
 * *horizon*, before which receipts may be missing. */
#ifndef TORC_RECEIPTS_TABLE_H
#define TORC_RECEIPTS_TABLE_H

#include "common/base/list.h"
#include "common/base/map.h"
#include "common/protocol/verbs.h"
#include "server/keyspace/keyspace.h"
#include "server/receipts/core/outline.h"

#define RECEIPT_SMALL_BYTES     16
#define RECEIPT_TABLE_BYTES_MAX ((size_t)256 << 20) /* as much as a replica may lag by default */

struct io;
struct session;

enum receipt_kind {
    RECEIPT_REPLY = 'R',
    RECEIPT_DRAFT = 'D',    /* other shards have parts of the reply; the contents are opaque here */
    RECEIPT_NO_REPLY = 'N', /* the request has run, but its reply is not kept */
    RECEIPT_OUTLINE = 'O',  /* only in the journal: the next commands complete the reply (outline.h) */
};

struct receipt_name {
    uint64_t sender, number;
};

struct receipt_entry {
    uint64_t number;
    uint32_t len;
    char kind; /* enum receipt_kind */
    union {
        char small[RECEIPT_SMALL_BYTES];
        char *large; /* owned */
    };
};

struct receipt_sender {
    uint64_t id;
    uint64_t received; /* the proxy has the replies up to this number, so their receipts are gone */
    /* A request up to this number may be a read without a receipt whose key a later write has changed. */
    uint64_t passed;
    uint64_t first_noted;    /* the receipts from this number on may not be journaled yet; 0: all are */
    uint64_t last_in_file;   /* the append-only file has no receipt above this number */
    int64_t horizon_ms;      /* the table's, when this server first heard of the sender */
    bool is_fenced;          /* its connection may write no more */
    bool is_data;            /* the sender has been journaled, so the replicas know of it */
    struct link not_in_file; /* in the table's list, while the sender is journaled but not in the AOF */
    struct session *session; /* its connection to this server, or NULL */
    struct link unused;      /* in the table's list, while it has no session */
    int64_t used_us;
    uint64_t repeated_by; /* the id of the sender on which a repeat of its request is blocked, or 0 */
    struct receipt_entry *entries; /* owned; sorted by number */
    uint32_t count, cap;
};

/* The members of the shard that follow this server. */
enum receipt_followers {
    FOLLOWERS_NONE,
    FOLLOWERS_CURRENT,
    FOLLOWERS_OLDER, /* a member runs release 0.6.0 or older, and needs whole receipts in ordinary records */
};

struct receipt_table {
    struct keyspace *keyspace;
    struct io *io;
    enum receipt_followers (*followers)(const void *owner);
    const void *owner;

    struct map senders;
    struct link unused; /* least recently used first */
    struct link not_in_file;
    int64_t horizon_ms;
    size_t bytes, booked_bytes; /* of all senders and receipts; booked_bytes includes the map */
    struct buf drafts;          /* the struct receipt_name of entries that may be drafts */
    struct buf reply;           /* scratch space of numbered.c */

    /* Of records.c: */
    bool is_in_use;                 /* files and snapshots have the horizon */
    int64_t not_leading_us;         /* when the server was last a replica, or loading */
    int64_t allowed_us;             /* the allowance of long reads is spent up to this time */
    struct receipt_sender *writing; /* whose record is being built, or NULL */
    uint64_t base;                  /* the numbers in that record are relative to this one */
    bool is_for_file;               /* that record also goes to the append-only file */
    struct buf record;
    struct buf reads; /* a second record of that sender, which only the replicas get; may be empty */
    struct receipt_name outlined; /* the receipt that `outline` completes */
    struct outline outline;
};

/* All are borrowed. */
void receipt_table_init(struct receipt_table *t, struct keyspace *ks, struct io *io,
                        enum receipt_followers (*followers)(const void *owner), const void *owner);
void receipt_table_deinit(struct receipt_table *t);

static inline bool receipt_table_is_full(const struct receipt_table *t) {
    return t->booked_bytes > RECEIPT_TABLE_BYTES_MAX;
}
/* Whether this request, first sent `age_ms` ago, would have a receipt if it had changed this data. */
bool receipt_table_is_complete_for(const struct receipt_table *t, uint64_t id, uint64_t number,
                                   int64_t age_ms);
/* NULL: there is none. The entry is valid until the table changes. */
const struct receipt_entry *receipt_find(const struct receipt_sender *s, uint64_t number);
static inline struct slice receipt_contents(const struct receipt_entry *e) {
    return (struct slice){e->len <= sizeof(e->small) ? e->small : e->large, e->len};
}

/* --- changes of this server's table alone --- */

struct receipt_sender *receipt_sender_find(const struct receipt_table *t, uint64_t id);
/* Adds the sender if needed, and counts as a use of it. */
struct receipt_sender *receipt_sender_get(struct receipt_table *t, uint64_t id);
/* If `session` is NULL, the sender may be freed. */
void receipt_sender_set_session(struct receipt_table *t, struct receipt_sender *s, struct session *session);
void receipt_sender_release(struct receipt_table *t, struct receipt_sender *s, uint64_t received);
/* Removes its receipts. A sender with a connection stays, and so does its fence; any other is freed. */
void receipt_sender_forget(struct receipt_table *t, struct receipt_sender *s);
/* The first entry whose number is not lower; it may be the end. */
const struct receipt_entry *receipt_sender_from(const struct receipt_sender *s, uint64_t number);

/* Both replace an earlier receipt with that number. The first copies the contents, and the second takes them.
 */
void receipt_store(struct receipt_table *t, struct receipt_sender *s, uint64_t number, enum receipt_kind kind,
                   struct slice contents);
void receipt_store_reply(struct receipt_table *t, struct receipt_sender *s, uint64_t number,
                         struct buf *reply);

#endif
