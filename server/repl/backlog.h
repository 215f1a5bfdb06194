/* The stream of changes as bytes, of which the latest are kept: what a replica missed is sent again from
 * here.
 *
 *      │ block │ block │ block │ … end: the offset behind the last byte
 *        ▲ first               ▲ last, being filled
 *
 * Blocks are counted: the backlog holds each once, and every connection that is being sent bytes from it once
 * more (backlog_lend). So any number of replicas share one copy, and a block lives until the last of them has
 * its bytes. */
#ifndef TORC_REPL_BACKLOG_H
#define TORC_REPL_BACKLOG_H

#include "common/resp/resp_writer.h"

struct backlog_block;

struct backlog {
    struct backlog_block *first, *last; /* NULL: nothing is kept */
    uint64_t end;
    size_t size;    /* how much is to be kept */
    size_t *memory; /* borrowed: that of all blocks, those that only connections hold among them */
};

/* `memory` outlives all connections that were sent something from here. */
void backlog_init(struct backlog *b, size_t size, size_t *memory);
/* Lets go of all blocks. */
void backlog_clear(struct backlog *b);
/* Nothing before `offset` is kept: what is appended next begins there. */
void backlog_begin(struct backlog *b, uint64_t offset);

void backlog_append(struct backlog *b, const void *bytes, size_t len);
/* At least `len` bytes of room at the end, in one piece, of which backlog_commit tells how many were used. */
char *backlog_reserve(struct backlog *b, size_t len);
void backlog_commit(struct backlog *b, size_t len);
/* Forgets what lies behind `offset`, which nobody was sent. */
void backlog_cut(struct backlog *b, uint64_t offset);

/* Offset of the first byte that is kept. */
uint64_t backlog_start(const struct backlog *b);
/* Whether all from `offset` on can be had. */
static inline bool backlog_has(const struct backlog *b, uint64_t offset) {
    return offset >= backlog_start(b) && offset <= b->end;
}
/* Bytes from `offset` on, up to the end of their block; borrowed until the next call that drops or cuts. */
struct slice backlog_at(const struct backlog *b, uint64_t offset);
/* Writes all from `from` to `to` without copying it. */
void backlog_lend(struct backlog *b, uint64_t from, uint64_t to, struct resp_writer *w);
/* Lets go of whole blocks beyond the size, unless they are needed: those from offset `needed` on. A few at a
 * time. */
void backlog_trim(struct backlog *b, uint64_t needed);

#endif
