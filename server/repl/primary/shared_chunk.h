/* A reference-counted buffer that is sent to several connections without being copied. */
#ifndef TORC_REPL_SHARED_CHUNK_H
#define TORC_REPL_SHARED_CHUNK_H

#include "common/base/buf.h"
#include "common/base/mem.h"
#include "common/resp/resp_writer.h"

struct shared_chunk;

/* Takes `bytes`, which are charged to `account`, and adds their memory to *unsent until they are freed.
 * The caller holds one reference until shared_chunk_release. */
struct shared_chunk *shared_chunk_create(struct buf *bytes, struct mem_account *account, size_t *unsent);
size_t shared_chunk_len(const struct shared_chunk *chunk);
void shared_chunk_lend(struct shared_chunk *chunk, struct resp_writer *w);
void shared_chunk_release(struct shared_chunk *chunk);

#endif
