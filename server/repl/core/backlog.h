/* The replication backlog: the most recent bytes of the replication stream. Replicas are sent the stream
 * from here, also when they continue after a lost connection. */
#ifndef TORC_REPL_BACKLOG_H
#define TORC_REPL_BACKLOG_H

#include "common/resp/resp_writer.h"

struct backlog_block;

/* The bytes of all blocks, including those that only connections still hold. Backlogs can share one. */
struct backlog_memory {
    size_t bytes;
    void (*changed)(struct backlog_memory *memory); /* optional */
};

struct backlog {
    /* NULL: empty; invariant: the blocks cover [start, end) without gaps. */
    struct backlog_block *first, *last;
    uint64_t end;                  /* the offset after the last byte */
    size_t size;                   /* repl-backlog-size: trimming keeps at least this many bytes */
    struct backlog_memory *memory; /* borrowed */
};

/* `memory` must outlive every connection that was lent bytes from this backlog. */
void backlog_init(struct backlog *b, size_t size, struct backlog_memory *memory);
/* Releases all blocks. */
void backlog_clear(struct backlog *b);
/* Empties the backlog. The next byte that is appended has this offset. */
void backlog_begin(struct backlog *b, uint64_t offset);

void backlog_append(struct backlog *b, const void *bytes, size_t len);
/* Returns at least `len` contiguous free bytes at the end. backlog_commit then says how many were written. */
char *backlog_reserve(struct backlog *b, size_t len);
void backlog_commit(struct backlog *b, size_t len);
/* Discards the bytes from `offset` on. They must not have been lent to a connection. */
void backlog_cut(struct backlog *b, uint64_t offset);

/* Offset of the first byte that is kept. */
uint64_t backlog_start(const struct backlog *b);
/* Whether every byte from `offset` on is still in the backlog. */
static inline bool backlog_has(const struct backlog *b, uint64_t offset) {
    return offset >= backlog_start(b) && offset <= b->end;
}
/* The bytes from `offset` to the end of their block. They are borrowed until the next trim or cut. */
struct slice backlog_at(const struct backlog *b, uint64_t offset);
/* Adds the bytes [from, to) to the writer without copying them. */
void backlog_lend(struct backlog *b, uint64_t from, uint64_t to, struct resp_writer *w);
/* Releases old blocks beyond the configured size, a few per call, but keeps all bytes from offset `needed`
 * on. */
void backlog_trim(struct backlog *b, uint64_t needed);

#endif
