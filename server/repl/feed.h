/* The stream of changes that a primary and all its replicas share, down every chain: its name, how far the
 * data here stands in it, and the latest of its bytes.
 *
 *      primary:  unit of writing ─► records ─► backlog ─► replicas          applied = the end
 *      replica:  bytes of its primary ─► backlog ─► commands ─► applied ─► its own replicas
 *
 * An offset counts bytes. Together with the id it names one state of the data, for ever: whoever has the same
 * id and a lower offset needs nothing but the bytes in between. So a server that goes its own way (a
 * promotion, a restart) takes a new id, and remembers the old one up to where they part. */
#ifndef TORC_REPL_FEED_H
#define TORC_REPL_FEED_H

#include "server/keyspace/keyspace.h"
#include "server/persist/stream_point.h"
#include "server/repl/backlog.h"

struct feed {
    struct keyspace *keyspace; /* borrowed */
    struct journal_sink sink;
    struct backlog backlog;
    char id[STREAM_ID_LEN + 1], past_id[STREAM_ID_LEN + 1]; /* past_id "": there is none */
    uint64_t past_end;                                      /* up to here the past's offsets mean the same */
    uint64_t applied;
    uint64_t epoch; /* that its names tell, while this server leads (common/record/stream_epoch.h); 0: none */
    int db;         /* selected at `applied`; -1: the next record selects one */
    bool active;    /* it is kept: somebody replicates, or did so a while ago */
    bool follows;   /* the bytes come from a primary */
    size_t memory;  /* of all blocks of backlogs */
};

void feed_init(struct feed *s, struct keyspace *ks, size_t size);
void feed_deinit(struct feed *s); /* once no connection holds any of its bytes */

/* Begins to keep it, under a new name: what was written before, nobody counted. */
void feed_begin(struct feed *s);
/* Ends that. */
void feed_end(struct feed *s);
/* Goes on where data that was loaded says that it stands. */
void feed_restore(struct feed *s, const struct stream_point *point);

/* A new name from here on; the old one stays true up to here. */
void feed_part(struct feed *s);
/* The same, with the name that a primary gave. */
void feed_rename(struct feed *s, const char *id);
/* The same, where that begins at an earlier offset. */
void feed_enter(struct feed *s, const char *id, uint64_t begin);

/* What is here now is no state of this stream: a new name, without a past. */
void feed_forget(struct feed *s);

/* From now on the bytes are those of a primary (stream_receive), or of this server. */
void feed_follow(struct feed *s);
void feed_lead(struct feed *s);
/* What a full sync brought is in the place of all data: `fresh` (taken) begins at its offset. */
void feed_replace(struct feed *s, const char *id, struct backlog *fresh, uint64_t offset);

/* As a primary: a command for all replicas that changes no data (PING, REPLCONF GETACK). */
void feed_tell(struct feed *s, const struct slice *argv, int argc);

/* Whether somebody who has this id and all bytes up to `offset` can go on from here. */
bool feed_can_continue(const struct feed *s, struct slice id, uint64_t offset);
void feed_point(const struct feed *s, struct stream_point *out);

#endif
