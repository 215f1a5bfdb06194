/* SHA-1 (RFC 3174), incremental: DEBUG DIGEST and script names prescribe it. */
#ifndef TORC_BASE_SHA1_H
#define TORC_BASE_SHA1_H

#include "common/base/slice.h"
#include <openssl/sha.h>

struct sha1 {
    SHA_CTX context;
};

void sha1_init(struct sha1 *s);
void sha1_update(struct sha1 *s, const void *bytes, size_t len);
void sha1_final(struct sha1 *s, unsigned char digest[20]);

/* The digest of `text` in lower-case hexadecimal digits, terminated. */
#define SHA1_HEX_CHARS 40
void sha1_hex(struct slice text, char hex[SHA1_HEX_CHARS + 1]);

#endif
