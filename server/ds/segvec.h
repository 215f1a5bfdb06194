/* A vector of small elements that grows without ever copying much.
 *
 *      │ block: up to 64 KiB │ segment: 64 KiB │ 128 KiB │ 256 KiB │ …
 *
 * A short vector is one block, hardly longer than its elements, which may move with each push or pop. Beyond
 * it come segments, each as long as all before it. They are reserved as address space and paid for in steps,
 * so a vector of any length is nearly full; those of 2 MiB and more are in huge pages. Elements are zero when
 * they join. */
#ifndef TORC_DS_SEGVEC_H
#define TORC_DS_SEGVEC_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define SEGVEC_SEGMENTS    31
#define SEGVEC_BLOCK_BYTES ((size_t)64 << 10)

/* Segment k holds the elements [2^(k+1), 2^(k+2)). The first ones lie in the block. */
struct segvec_segments {
    /* Addresses are biased by the segment's first index, so an access is one shift, one load, one add. */
    uintptr_t biased[SEGVEC_SEGMENTS];
    size_t charged;    /* bytes paid for in the newest segment */
    size_t seen_count; /* the vector's count at the last segvec_trim */
    bool trimmed;
};

struct segvec {
    size_t count;                     /* elements in use */
    char *block;                      /* owned; NULL while it is empty */
    struct segvec_segments *segments; /* owned; NULL while all elements are in the block */
    uint32_t block_bytes;
    uint8_t shift; /* log2 of the element size */
};

void segvec_init(struct segvec *v, unsigned element_shift);
void segvec_deinit(struct segvec *v);
/* Gives about `bytes` of memory back, from the end, and calls the elements there gone; true when nothing is
 * left. For vectors so large that unmapping them at once would be felt; nothing but this may follow. */
bool segvec_deinit_step(struct segvec *v, size_t bytes);

/* Adds one zeroed element at the end. */
void segvec_push(struct segvec *v);
/* Whether the next push costs a huge page. */
bool segvec_push_is_costly(const struct segvec *v);
/* Drops the last element, and gives memory back when that is worth it. */
void segvec_pop(struct segvec *v);

/* For callers that know the vector's `shift` as a constant. */
static inline void *segvec_at_shift(const struct segvec *v, size_t index, unsigned shift) {
    if (v->segments == NULL) return v->block + (index << shift);
    unsigned high = 63 - (unsigned)__builtin_clzl(index | 3);
    return (void *)(v->segments->biased[high - 1] + (index << shift));
}
static inline void *segvec_at(const struct segvec *v, size_t index) {
    return segvec_at_shift(v, index, v->shift);
}

/* Bytes of memory that the vector pays for. */
size_t segvec_bytes(const struct segvec *v);

/* Moves the block out of a slab that is being evacuated. */
void segvec_compact(struct segvec *v);
/* To be called now and then. If the vector has not grown since the last call, this releases the unused part
 * of its huge pages, where that is a noticeable share of it. */
void segvec_trim(struct segvec *v);

#endif
