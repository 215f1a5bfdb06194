/* The backlog is a linked list of reference-counted blocks.
 *
 *      │ block │ block │ block │ … end: the offset after the last byte
 *        ▲ first         ▲ last, being filled
 *
 * The backlog holds one reference to each block, and a connection holds another while it sends bytes of
 * that block (backlog_lend). All replicas therefore share one copy, and a block lives until the slowest
 * has been sent its bytes. */
#include "server/repl/core/backlog.h"
#include "common/base/mem.h"
#include "common/base/panic.h"

#define BLOCK_MIN  ((size_t)16 << 10)
#define BLOCK_MAX  ((size_t)1 << 20)
#define TRIM_STEPS 64

struct backlog_block {
    struct backlog_block *next;
    struct backlog_memory *memory; /* the backlog's */
    uint64_t start;                /* offset of its first byte */
    size_t len, cap;
    unsigned refs;
    char bytes[];
};

void backlog_init(struct backlog *b, size_t size, struct backlog_memory *memory) {
    *b = (struct backlog){.size = size, .memory = memory};
}

static size_t memory_of(const struct backlog_block *block) {
    return mem_good_size(sizeof(*block) + block->cap);
}

static void set_memory(struct backlog_memory *memory, size_t bytes) {
    memory->bytes = bytes;
    if (memory->changed) memory->changed(memory);
}

static void release(void *owner) {
    struct backlog_block *block = owner;
    must(block->refs > 0);
    if (--block->refs) return;
    set_memory(block->memory, block->memory->bytes - memory_of(block));
    mem_free_sized(block, sizeof(*block) + block->cap);
}

static void retain(void *owner) {
    ((struct backlog_block *)owner)->refs++;
}

static const struct resp_lender lender = {retain, release};

static void drop_first(struct backlog *b) {
    struct backlog_block *block = b->first;
    b->first = block->next;
    if (b->first == NULL) b->last = NULL;
    release(block);
}

void backlog_clear(struct backlog *b) {
    while (b->first)
        drop_first(b);
}

void backlog_begin(struct backlog *b, uint64_t offset) {
    backlog_clear(b);
    b->end = offset;
}

/* A new block holds at least `least` bytes. Normally it is a sixteenth of the backlog's size (or of its
 * memory, if slow replicas have made that larger), which is then the precision of trimming. */
static void add_block(struct backlog *b, size_t least) {
    size_t cap = (b->memory->bytes > b->size ? b->memory->bytes : b->size) / 16;
    if (cap < BLOCK_MIN) cap = BLOCK_MIN;
    if (cap > BLOCK_MAX) cap = BLOCK_MAX;
    if (cap < least) cap = least;
    cap = mem_good_size(sizeof(struct backlog_block) + cap) - sizeof(struct backlog_block);
    struct backlog_block *block = mem_alloc(sizeof(*block) + cap);
    *block = (struct backlog_block){.memory = b->memory, .start = b->end, .cap = cap, .refs = 1};
    set_memory(b->memory, b->memory->bytes + memory_of(block));
    if (b->last)
        b->last->next = block;
    else
        b->first = block;
    b->last = block;
}

char *backlog_reserve(struct backlog *b, size_t len) {
    if (b->last == NULL || b->last->cap - b->last->len < len) add_block(b, len);
    return b->last->bytes + b->last->len;
}

void backlog_commit(struct backlog *b, size_t len) {
    must(b->last->cap - b->last->len >= len);
    b->last->len += len;
    b->end += len;
}

void backlog_append(struct backlog *b, const void *bytes, size_t len) {
    const char *at = bytes;
    while (len) {
        char *space = backlog_reserve(b, 1);
        size_t part = b->last->cap - b->last->len;
        if (part > len) part = len;
        memcpy(space, at, part);
        backlog_commit(b, part);
        at += part;
        len -= part;
    }
}

uint64_t backlog_start(const struct backlog *b) {
    return b->first ? b->first->start : b->end;
}

/* The block that holds `offset`; the last block if `offset` is the end. */
static struct backlog_block *find(const struct backlog *b, uint64_t offset) {
    must(b->first && offset >= b->first->start && offset <= b->end);
    if (offset >= b->last->start) return b->last; /* the common case */
    struct backlog_block *block = b->first;
    while (offset >= block->start + block->len)
        block = block->next;
    return block;
}

void backlog_cut(struct backlog *b, uint64_t offset) {
    must(offset <= b->end);
    if (offset == b->end) return;
    if (offset <= backlog_start(b)) {
        backlog_begin(b, offset);
        return;
    }
    struct backlog_block *block = find(b, offset), *rest = block->next;
    block->len = offset - block->start;
    block->next = NULL;
    b->last = block;
    b->end = offset;
    while (rest) {
        struct backlog_block *next = rest->next;
        release(rest);
        rest = next;
    }
}

struct slice backlog_at(const struct backlog *b, uint64_t offset) {
    if (offset == b->end) return (struct slice){NULL, 0};
    const struct backlog_block *block = find(b, offset);
    size_t at = offset - block->start;
    return (struct slice){block->bytes + at, block->len - at};
}

void backlog_lend(struct backlog *b, uint64_t from, uint64_t to, struct resp_writer *w) {
    must(from <= to && to <= b->end);
    if (from == to) return;
    for (struct backlog_block *block = find(b, from); from < to; block = block->next) {
        size_t at = from - block->start, len = block->len - at;
        if (len > to - from) len = to - from;
        if (len) resp_lend(w, block->bytes + at, len, &lender, block);
        from += len;
    }
}

void backlog_trim(struct backlog *b, uint64_t needed) {
    for (int i = 0; i < TRIM_STEPS && b->first && b->first != b->last; i++) {
        uint64_t next = b->first->next->start;
        if (b->end - next < b->size || next > needed) return;
        drop_first(b);
    }
}
