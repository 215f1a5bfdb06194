/* The BIO through which OpenSSL reads and writes the records of a connection. It reads straight from a
 * receive buffer and writes into the memory that is sent; while nothing is under way it holds no memory.
 *
 *      kept, then lent ─► OpenSSL ─► out
 *
 * It belongs to the thread that has the SSL object. */
#ifndef TORC_IO_TLS_BIO_H
#define TORC_IO_TLS_BIO_H

#include "common/base/buf.h"
#include <openssl/ssl.h>

struct io_tls_bio {
    struct buf kept; /* input that outlived its receive buffer, unread from `kept_at` on */
    size_t kept_at;
    struct slice lent; /* unread input that follows it; borrowed until io_tls_bio_keep */
    struct buf out;    /* records for the peer; the sender takes the whole buffer */
};

/* Makes `ssl` read and write through `bio`, which is borrowed for as long as `ssl` lives. */
void io_tls_bio_attach(struct io_tls_bio *bio, SSL *ssl);
/* Takes up to `capacity` bytes of the input, and returns their number. */
size_t io_tls_bio_read(struct io_tls_bio *bio, char *to, size_t capacity);
/* Copies what is left of `lent`, so that its memory can be returned. */
void io_tls_bio_keep(struct io_tls_bio *bio);
void io_tls_bio_deinit(struct io_tls_bio *bio);

static inline size_t io_tls_bio_unread(const struct io_tls_bio *bio) {
    return bio->kept.len - bio->kept_at + bio->lent.len;
}

#endif
