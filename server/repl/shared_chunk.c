/* See piece.h. */
#include "server/repl/shared_chunk.h"

struct shared_chunk {
    unsigned holds;
    struct buf bytes;
    struct mem_account *account;
    size_t *unsent;
};

static void hold(void *owner) {
    ((struct shared_chunk *)owner)->holds++;
}

static void let_go(void *owner) {
    struct shared_chunk *piece = owner;
    if (--piece->holds) return;
    struct mem_account *outer = mem_account_enter(piece->account);
    *piece->unsent -= piece->bytes.len;
    buf_deinit(&piece->bytes);
    mem_free_sized(piece, sizeof(*piece));
    mem_account_enter(outer);
}

static const struct resp_lender lender = {hold, let_go};

struct shared_chunk *shared_chunk_create(struct buf *bytes, struct mem_account *account, size_t *unsent) {
    struct mem_account *outer = mem_account_enter(account);
    struct shared_chunk *piece = mem_alloc(sizeof(*piece));
    *piece = (struct shared_chunk){1, *bytes, account, unsent};
    *bytes = (struct buf){0};
    *unsent += piece->bytes.len;
    mem_account_enter(outer);
    return piece;
}

size_t shared_chunk_len(const struct shared_chunk *piece) {
    return piece->bytes.len;
}

void shared_chunk_lend(struct shared_chunk *piece, struct resp_writer *w) {
    resp_lend(w, piece->bytes.ptr, piece->bytes.len, &lender, piece);
}

void shared_chunk_release(struct shared_chunk *piece) {
    let_go(piece);
}
