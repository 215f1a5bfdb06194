/* Each writer that a chunk is lent to holds a reference until it has sent the bytes. The last release
 * frees the chunk under the account that it was charged to, whichever account is current then. */
#include "server/repl/primary/shared_chunk.h"
#include "common/base/panic.h"

struct shared_chunk {
    unsigned refs;
    struct buf bytes;
    struct mem_account *account;
    size_t *unsent;
};

static void retain(void *owner) {
    ((struct shared_chunk *)owner)->refs++;
}

static void release(void *owner) {
    struct shared_chunk *chunk = owner;
    must(chunk->refs > 0 && *chunk->unsent >= chunk->bytes.cap);
    if (--chunk->refs) return;
    struct mem_account *outer = mem_account_enter(chunk->account);
    *chunk->unsent -= chunk->bytes.cap;
    buf_deinit(&chunk->bytes);
    mem_free_sized(chunk, sizeof(*chunk));
    mem_account_enter(outer);
}

static const struct resp_lender lender = {retain, release};

struct shared_chunk *shared_chunk_create(struct buf *bytes, struct mem_account *account, size_t *unsent) {
    struct mem_account *outer = mem_account_enter(account);
    struct shared_chunk *chunk = mem_alloc(sizeof(*chunk));
    *chunk = (struct shared_chunk){1, *bytes, account, unsent};
    *bytes = (struct buf){0};
    *unsent += chunk->bytes.cap;
    mem_account_enter(outer);
    return chunk;
}

size_t shared_chunk_len(const struct shared_chunk *chunk) {
    return chunk->bytes.len;
}

void shared_chunk_lend(struct shared_chunk *chunk, struct resp_writer *w) {
    resp_lend(w, chunk->bytes.ptr, chunk->bytes.len, &lender, chunk);
}

void shared_chunk_release(struct shared_chunk *chunk) {
    release(chunk);
}
