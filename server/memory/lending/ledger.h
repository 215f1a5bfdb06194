/* A ledger: what one server knows of how its machine's servers use one resource. Sizes are in bytes. */
#ifndef TORC_LENDING_LEDGER_H
#define TORC_LENDING_LEDGER_H

#include "common/memory/resource.h"
#include "common/record/record.h"

struct ledger_row {
    uint16_t port;
    unsigned group; /* its index in the record; the rows of a group are adjacent */
    bool is_primary;
    bool has_remote_member; /* its group has a member on another machine */
    int64_t share;          /* its maxmemory or maxdisk; 0: it takes no part, or was never seen */
    int64_t allotment;      /* kept while the server is down, because a restart loads the data again */
    int64_t evictable;      /* what its policy could evict without touching a very large key */
    int64_t need;           /* below `allotment`: the rest is spare; above it: the server asks for more */
    int64_t stored_share, stored_allotment; /* as of the latest ledger_print or ledger_parse */
    int64_t seen_us;
    /* When the server was asked for room, and its allotment at that time. It has given up nothing since. */
    int64_t asked_us, asked_allotment;
};

struct ledger {
    enum resource resource;
    int board;               /* common/io/io_board.h */
    struct ledger_row *rows; /* owned */
    unsigned count;
    struct ledger_row *own; /* NULL: this server is in no group */
};

/* The machine as this server sees it. The sizes up to `borrowed` are divided by the number of its group's
 * servers, because each byte that it stores takes a byte on each of them. */
struct ledger_totals {
    int64_t lendable;          /* the shares of the groups that may borrow */
    int64_t room;              /* all shares, less the allotments of the other groups */
    int64_t promised;          /* the part of `room` that other servers may take without asking */
    int64_t spare;             /* what the other groups would give up if they were asked */
    int64_t asked;             /* what the other groups ask for beyond their allotments */
    int64_t borrowed;          /* what the other groups hold beyond their shares */
    int64_t primary_allotment; /* the allotment of this server's primary */
    bool can_borrow;           /* its own group and another one have all their servers in the ledger */
    bool has_unseen;           /* a server of this machine has no share */
    bool has_evictable;        /* a primary could evict for the others */
    unsigned groups;           /* the number of groups that may borrow */
    unsigned donors;           /* the primaries with the most evictable bytes, if another has clearly fewer */
    int64_t surplus;           /* what this server should give up if it is a donor; otherwise 0 */
};

/* Makes a row for each server on the host of `self`, which may be NULL. Known servers keep their figures. */
void ledger_follow_record(struct ledger *l, const struct record *r, const struct record_member *self,
                          int64_t now_us);
/* Shows this server's row to the others, with these figures. Returns false if that has failed. */
bool ledger_publish(struct ledger *l, int64_t allotment, int64_t need);
/* Reads the figures of the others, and adds them up. */
struct ledger_totals ledger_read(struct ledger *l, int64_t now_us);

/* The stored form has a line for each row with a share (CONF_LEDGER_NAME). Other lines are skipped. */
void ledger_print(struct ledger *l, struct buf *out);
void ledger_parse(struct ledger *l, struct slice text);
/* A stored allotment may be off by one part in this many of the share. */
#define LEDGER_STORED_PARTS 32
bool ledger_needs_storing(const struct ledger *l);

#endif
