/* The stream of changes that a primary and all its replicas share, down every chain: its name, how far the
 * data here stands in it, and the latest of its bytes.
 *
 *      primary:  unit of writing ─► records ─► backlog ─► replicas          applied = the end
 *      replica:  bytes of its primary ─► backlog ─► commands ─► applied ─► its own replicas
 *
 * An offset counts bytes. Together with the id it names one state of the data, for ever: whoever has the same
 * id and a lower offset needs nothing but the bytes in between. So a server that goes its own way (a
 * promotion, a restart) takes a new id, and remembers the old one up to where they part. */
#ifndef TORC_REPL_STREAM_H
#define TORC_REPL_STREAM_H

#include "server/keyspace/keyspace.h"
#include "server/persist/stream_point.h"
#include "server/repl/backlog.h"

struct repl_stream {
    struct keyspace *keyspace; /* borrowed */
    struct journal_sink sink;
    struct backlog backlog;
    char id[STREAM_ID_LEN + 1], previous_id[STREAM_ID_LEN + 1]; /* past_id "": there is none */
    uint64_t previous_end; /* up to here the past's offsets mean the same */
    uint64_t applied;
    uint64_t epoch; /* that its names tell, while this server leads (common/record/stream_epoch.h); 0: none */
    int db;         /* selected at `applied`; -1: the next record selects one */
    bool active;    /* it is kept: somebody replicates, or did so a while ago */
    bool follows;   /* the bytes come from a primary */
    size_t memory;  /* of all blocks of backlogs */
};

void repl_stream_init(struct repl_stream *s, struct keyspace *ks, size_t size);
void repl_stream_deinit(struct repl_stream *s); /* once no connection holds any of its bytes */

/* Begins to keep it, under a new name: what was written before, nobody counted. */
void repl_stream_start(struct repl_stream *s);
/* Ends that. */
void repl_stream_stop(struct repl_stream *s);
/* Goes on where data that was loaded says that it stands. */
void repl_stream_restore(struct repl_stream *s, const struct stream_point *point);

/* A new name from here on; the old one stays true up to here. */
void repl_stream_shift_id(struct repl_stream *s);
/* The same, with the name that a primary gave. */
void repl_stream_set_id(struct repl_stream *s, const char *id);
/* The same, where that begins at an earlier offset. */
void repl_stream_set_id_at(struct repl_stream *s, const char *id, uint64_t begin);

/* What is here now is no state of this stream: a new name, without a past. */
void repl_stream_reset_id(struct repl_stream *s);

/* From now on the bytes are those of a primary (stream_receive), or of this server. */
void repl_stream_become_replica(struct repl_stream *s);
void repl_stream_become_primary(struct repl_stream *s);
/* What a full sync brought is in the place of all data: `fresh` (taken) begins at its offset. */
void repl_stream_replace(struct repl_stream *s, const char *id, struct backlog *fresh, uint64_t offset);

/* As a primary: a command for all replicas that changes no data (PING, REPLCONF GETACK). */
void repl_stream_append_control(struct repl_stream *s, const struct slice *argv, int argc);

/* Whether somebody who has this id and all bytes up to `offset` can go on from here. */
bool repl_stream_can_continue(const struct repl_stream *s, struct slice id, uint64_t offset);
void repl_stream_point(const struct repl_stream *s, struct stream_point *out);

#endif
