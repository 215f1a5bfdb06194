/* Request templates: commands written as text, rendered to RESP once, with numbers patched in place. */
#ifndef BENCH_LOAD_REQUEST_H
#define BENCH_LOAD_REQUEST_H

#include <stddef.h>
#include <stdint.h>

/* Where the numbers of all requests come from. */
struct request_source {
    uint64_t random_state; /* must not be 0 */
    uint64_t sequence;     /* next value of __seq__ */
    uint64_t first_round;  /* where __nth__ begins */
    uint64_t requests;     /* refreshed so far */
    double zipf_exponent;  /* must not be 1 */
    double zipf_range;     /* derived from the keyspace at the first __zipf__; 0 until then */
    uint64_t keyspace;     /* __rand__ is uniform below this, __seq__ wraps there */
};

enum request_draw {
    REQUEST_RANDOM,
    REQUEST_SEQUENCE,
    REQUEST_AGAIN,
    REQUEST_ZIPF,
    REQUEST_NOISE,
    REQUEST_NTH
};

/* A number inside a request: `digits` decimal digits at `offset`. */
struct request_patch {
    uint32_t offset;
    uint8_t digits;
    uint8_t draw; /* enum request_draw */
    uint64_t low;
    uint64_t span; /* 0: the source's keyspace. Of REQUEST_NOISE: its bytes */
};

/* Several requests behind one another, `slots` of them. `ends[i]` and `patch_ends[i]` are where slot i
 * ends in `bytes` and in `patches`. */
struct request_batch {
    char *bytes;
    uint32_t *ends;
    uint32_t *patch_ends;
    struct request_patch *patches;
    unsigned slots, lines;
    uint64_t last; /* what __again__ repeats */
};

/* Renders `slots` requests, taking turns among the `n` command lines (borrowed), each for `turn` requests.
 * Words are split at spaces, double quotes keep spaces together, \" is a quote and \xHH a byte. Placeholders:
 *   __rand__           12 digits, uniform below the keyspace
 *   __zipf__           12 digits below the keyspace, by Zipf's law
 *   __seq__            12 digits, counting up
 *   __again__          12 digits, the number drawn just before for the same connection
 *   __nth:M__          6 digits below M, the same in one round of the command lines. M rounds in a row have
 *                      each number once, in a scattered order that begins with 0
 *   __between:A:B__    as many digits as B has, uniform from A to B
 *   __data:N__         N printable bytes, always the same ones
 *   __noise:N__        N random bytes, new ones each time; N is a multiple of 8
 * Ends the program with a message when a line is no template. */
void request_batch_init(struct request_batch *b, const char *const *lines, unsigned n, unsigned slots,
                        unsigned turn);
void request_batch_deinit(struct request_batch *b);

/* Draws new numbers for slots [first, first + n). */
void request_refresh(struct request_batch *b, struct request_source *s, unsigned first, unsigned n);

/* Where slot `i` begins in `bytes`. */
static inline uint32_t request_begin(const struct request_batch *b, unsigned i) {
    return i ? b->ends[i - 1] : 0;
}

#endif
