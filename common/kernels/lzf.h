/* LZF, the compression of RDB strings and of the idle parts of lists. */
#ifndef TORC_KERNELS_LZF_H
#define TORC_KERNELS_LZF_H

#include <stddef.h>
#include <stdint.h>

/* Returns the compressed length, or 0 if that would exceed `capacity`. Equal inputs give equal results. */
size_t lzf_encode(const void *bytes, size_t len, void *out, size_t capacity);

/* Whether the input is well-formed and gives exactly `out_len` bytes. */
bool lzf_decode(const void *bytes, size_t len, void *out, size_t out_len);

/* For input that arrives in parts. Decodes the whole tokens from *in to `in_end`, behind the *filled bytes
 * that `out` has already, and advances both. It may change all later bytes of `out`. False: the input is
 * damaged. */
bool lzf_decode_part(const uint8_t **in, const uint8_t *in_end, void *out, size_t out_len, size_t *filled);

#endif
