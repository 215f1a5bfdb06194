/* Which data a file holds, and how late a state of it. So a start can tell which of two files is the later
 * one, and a save whether it would put something out of the world that it does not hold.
 *
 *      begins empty ─► id, era 1 ─► snapshot and append-only file go together ──(one goes on alone)──► era 2 …
 *
 * Among files of one id a later era holds all that an earlier one did. In the same era the append-only file
 * is at least as late as any snapshot. Files say so themselves: a snapshot, or a base in its format, in an
 * aux field, which Redis passes over; a base of commands in its first line, which is a comment. What Redis
 * wrote tells nothing; of that only times and sizes are known. */
#ifndef TORC_PERSIST_ORIGIN_H
#define TORC_PERSIST_ORIGIN_H

#include "common/base/buf.h"
#include "common/base/rng.h"
#include "common/io/io_file.h"

#define ORIGIN_ID_CHARS 24
#define ORIGIN_AUX      "torc-origin"
#define ORIGIN_LINE     "#ORIGIN:" /* … "\r\n" */

struct origin {
    char id[ORIGIN_ID_CHARS + 1]; /* "": not known */
    uint64_t era;
    bool journaled; /* of a snapshot: an append-only file held the same when it was made */
};

/* Data that begins here. */
void origin_generate(struct origin *o, struct rng *rng);
/* Appends "<id> <era> <journaled>". */
void origin_print(const struct origin *o, struct buf *out);
void origin_put_line(const struct origin *o, struct buf *out); /* the first of a file of commands */
/* False: that is none; *out is unknown then. */
bool origin_parse(struct slice text, struct origin *out);
static inline bool origin_same(const struct origin *a, const struct origin *b) {
    return a->id[0] && memcmp(a->id, b->id, ORIGIN_ID_CHARS) == 0;
}

/* What a file tells of itself in its beginning. */
struct file_head {
    struct io_file_id file;
    struct origin origin;
    bool has_keys;
    uint64_t keys; /* of its first database, as it says; only with has_keys */
};
/* Blocking. 0 or a negative errno; damage and other kinds of files tell nothing, that is no error. */
int file_head_read(struct io *io, const char *path, struct file_head *out);

#endif
