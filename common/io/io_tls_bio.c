/* A custom OpenSSL BIO that reads from and writes to memory. Unlike BIO_s_mem, it need not copy its input
 * first. See io_tls_bio.h. */
#include "common/io/io_tls_bio.h"
#include "common/base/panic.h"
#include <pthread.h>
#include <string.h>

static BIO_METHOD *method; /* one for the process */

static size_t read_kept(struct io_tls_bio *bio, char *to, size_t capacity) {
    size_t len = bio->kept.len - bio->kept_at;
    if (len > capacity) len = capacity;
    memcpy(to, bio->kept.ptr + bio->kept_at, len);
    bio->kept_at += len;
    if (bio->kept_at == bio->kept.len) {
        buf_deinit(&bio->kept);
        bio->kept_at = 0;
    }
    return len;
}

static size_t read_lent(struct io_tls_bio *bio, char *to, size_t capacity) {
    size_t len = bio->lent.len < capacity ? bio->lent.len : capacity;
    memcpy(to, bio->lent.ptr, len);
    bio->lent.ptr += len;
    bio->lent.len -= len;
    return len;
}

size_t io_tls_bio_read(struct io_tls_bio *bio, char *to, size_t capacity) {
    if (unlikely(bio->kept.len)) return read_kept(bio, to, capacity);
    return bio->lent.len ? read_lent(bio, to, capacity) : 0;
}

static int on_read(BIO *handle, char *to, size_t capacity, size_t *len) {
    struct io_tls_bio *bio = BIO_get_data(handle);
    if (io_tls_bio_unread(bio) == 0) {
        BIO_set_retry_read(handle);
        *len = 0;
        return 0;
    }
    BIO_clear_retry_flags(handle);
    *len = io_tls_bio_read(bio, to, capacity);
    return 1;
}

static int on_write(BIO *handle, const char *bytes, size_t len, size_t *written) {
    struct io_tls_bio *bio = BIO_get_data(handle);
    buf_append(&bio->out, bytes, len);
    *written = len;
    return 1;
}

static long on_control(BIO *handle, int command, long number, void *pointer) {
    return command == BIO_CTRL_FLUSH;
}

static void create_method(void) {
    method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "torc");
    must(method != NULL);
    BIO_meth_set_read_ex(method, on_read);
    BIO_meth_set_write_ex(method, on_write);
    BIO_meth_set_ctrl(method, on_control);
}

void io_tls_bio_attach(struct io_tls_bio *bio, SSL *ssl) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, create_method);
    BIO *handle = BIO_new(method);
    must(handle != NULL);
    BIO_set_data(handle, bio);
    BIO_set_init(handle, 1);
    SSL_set_bio(ssl, handle, handle);
}

void io_tls_bio_keep(struct io_tls_bio *bio) {
    if (likely(bio->lent.len == 0)) return;
    if (bio->kept_at) {
        bio->kept.len -= bio->kept_at;
        memmove(bio->kept.ptr, bio->kept.ptr + bio->kept_at, bio->kept.len);
        bio->kept_at = 0;
    }
    buf_append_slice(&bio->kept, bio->lent);
    bio->lent = (struct slice){0};
}

void io_tls_bio_deinit(struct io_tls_bio *bio) {
    buf_deinit(&bio->kept);
    buf_deinit(&bio->out);
}
