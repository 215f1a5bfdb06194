/* OpenSSL 3 deprecates these functions in favour of EVP, but they suit us better. They need no provider, so
 * they work on a host in FIPS mode, where SHA-1 may be disabled; here it only names things. They also neither
 * allocate nor fail, while the first use of EVP takes 2 ms and 2 MB. */
#define OPENSSL_SUPPRESS_DEPRECATED
#include "common/base/sha1.h"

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
    static const char digits[] = "0123456789abcdef";
    unsigned char digest[20];
    struct sha1 s;
    sha1_init(&s);
    sha1_update(&s, text.ptr, text.len);
    sha1_final(&s, digest);
    for (int i = 0; i < 20; i++) {
        hex[2 * i] = digits[digest[i] >> 4];
        hex[2 * i + 1] = digits[digest[i] & 15];
    }
    hex[SHA1_HEX_CHARS] = 0;
}
