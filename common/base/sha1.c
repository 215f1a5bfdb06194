/* OpenSSL 3 deprecates these functions in favour of EVP, but they suit us better. They need no provider, so
 * they work on a host in FIPS mode, where SHA-1 may be disabled; here it only names things. They also neither
 * allocate nor fail, while the first use of EVP takes 2 ms and 2 MB. */
#define OPENSSL_SUPPRESS_DEPRECATED
#include "common/base/sha1.h"
#include "common/base/num.h"

void sha1_init(struct sha1 *s) {
    SHA1_Init(&s->context);
}

void sha1_update(struct sha1 *s, const void *bytes, size_t len) {
    SHA1_Update(&s->context, bytes, len);
}

void sha1_final(struct sha1 *s, unsigned char digest[20]) {
    SHA1_Final(digest, &s->context);
}

void sha1_hex(struct slice text, char hex[SHA1_HEX_CHARS + 1]) {
    unsigned char digest[20];
    struct sha1 s;
    sha1_init(&s);
    sha1_update(&s, text.ptr, text.len);
    sha1_final(&s, digest);
    num_format_hex(hex, digest, sizeof(digest));
}
