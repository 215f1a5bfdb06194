/* The kernels: inner loops with a plain version and versions for vector instructions.
 *
 * `kernels` holds the best version of each for this processor. All versions give the same results, accept any
 * length and alignment, and touch no byte outside of the given ranges. */
#ifndef TORC_KERNELS_KERNELS_H
#define TORC_KERNELS_KERNELS_H

#include <stddef.h>
#include <stdint.h>

enum kernel_op { KERNEL_AND, KERNEL_OR, KERNEL_XOR, KERNEL_AND_NOT /* a & ~b */, KERNEL_NOT /* ~a */ };

/* Signed integers in ascending order, without repetitions. */
struct sorted_integers {
    const void *bytes; /* borrowed */
    size_t count;
    unsigned width; /* 2, 4 or 8 bytes */
};

enum kernel_number {
    KERNEL_FLOAT32,
    KERNEL_FLOAT64,
    KERNEL_BFLOAT16,
    KERNEL_FLOAT16,
    KERNEL_INT8,
    KERNEL_UINT8
};

#define KERNEL_COMPONENTS_MAX  65536
#define KERNEL_REGISTER_VALUES 64 /* a register of a HyperLogLog has six bits */

struct kernels {
    /* The number of bits that are set. */
    uint64_t (*count_bits)(const void *bytes, size_t len);
    /* out = a op b. `out` may be `a` or `b`, but overlaps them in no other way. */
    void (*combine)(enum kernel_op op, void *out, const void *a, const void *b, size_t len);

    /* The number of bytes at the start that equal `byte`. */
    size_t (*span)(const void *bytes, size_t len, uint8_t byte);
    /* The first occurrence of `needle`, which is not empty, or NULL. At worst len * needle_len steps. */
    const void *(*find)(const void *bytes, size_t len, const void *needle, size_t needle_len);

    /* Keeps those of the ascending `values` that are in `set` (if `present`) or are not, and returns their
     * number. It reads `set` from its start up to the last value. */
    size_t (*sift_integers)(int64_t *values, size_t count, struct sorted_integers set, bool present);

    /* HyperLogLogs (server/ds/hyperloglog.c draws the formats). `registers` has a byte for each, `packed` has
     * six bits, and `count` is a multiple of four. */
    void (*raise_registers)(uint8_t *registers, const void *packed, size_t count);
    void (*pack_registers)(void *packed, const uint8_t *registers, size_t count);
    void (*count_registers)(const uint8_t *registers, size_t count,
                            unsigned count_of[KERNEL_REGISTER_VALUES]);
    /* Passes over sparse runs while they fit into *registers, which it reduces. Returns their bytes. */
    size_t (*skip_runs)(const void *runs, size_t len, unsigned *registers);

    /* Of two vectors with at most KERNEL_COMPONENTS_MAX components: the sum of a[i] * b[i], and that of the
     * squares of a[i] - b[i]. Integers are summed exactly, and 16-bit floats as 32-bit ones. */
    double (*dot)(enum kernel_number type, const void *a, const void *b, size_t count);
    double (*squared_distance)(enum kernel_number type, const void *a, const void *b, size_t count);
    /* A faster `dot` for components from -127 to 127. */
    int32_t (*dot_codes)(const int8_t *a, const int8_t *b, size_t count);
    /* The same for components from 0 to 15, of which each byte has two. */
    int32_t (*dot_nibbles)(const uint8_t *a, const uint8_t *b, size_t bytes);
    /* The number of bits that differ in so many words of 64 bits. */
    uint32_t (*hamming)(const void *a, const void *b, size_t words);

    /* CRC64-Jones of the bytes, continuing from `crc`. */
    uint64_t (*crc64)(uint64_t crc, const void *bytes, size_t len);
};

/* Set before main and before constructors without a priority; read-only from then on. */
extern struct kernels kernels;

enum cpu_feature {
    CPU_POPCOUNT = 1,        /* x86-64: POPCNT */
    CPU_CARRYLESS = 2,       /* x86-64: PCLMULQDQ; arm64: PMULL */
    CPU_VECTORS = 4,         /* x86-64: AVX2 and F16C; arm64: NEON */
    CPU_VECTOR_POPCOUNT = 8, /* x86-64: AVX-512 with VPOPCNTDQ */
};

/* The features of this processor. */
unsigned kernels_cpu_features(void);
/* The best versions that need no more than `features`. With 0, the plain versions. */
struct kernels kernels_for(unsigned features);

#endif
