/* Turns OpenSSL's errors into texts that name the operator's mistake, and logs failed connections for all
 * programs. */
#include "common/io/io_tls_int.h"
#include <openssl/err.h>
#include <stdio.h>
#include <string.h>

#define QUIET_S 60 /* peers retry, often many times a second */

/* The oldest error of the queue is the cause. The later ones only name the layers that it passed. */
void io_tls_explain_setup(char *out, size_t capacity) {
    unsigned long code = ERR_peek_error();
    if (code == 0)
        *out = '\0';
    else if (ERR_SYSTEM_ERROR(code))
        snprintf(out, capacity, "%s", strerror(ERR_GET_REASON(code)));
    else
        ERR_error_string_n(code, out, capacity);
}

static const char *advice_for(const SSL *ssl, int reason) {
    switch (reason) {
    case SSL_R_CERTIFICATE_VERIFY_FAILED: return X509_verify_cert_error_string(SSL_get_verify_result(ssl));
    case SSL_R_WRONG_VERSION_NUMBER:
    case SSL_R_PACKET_LENGTH_TOO_LONG:
    case SSL_R_HTTP_REQUEST: return "the peer does not seem to use TLS on this port";
    case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE: return "tls-auth-clients requires one";
    case SSL_R_TLSV13_ALERT_CERTIFICATE_REQUIRED: return "the peer requires a client certificate";
    case SSL_R_TLSV1_ALERT_UNKNOWN_CA: return "the peer does not trust the CA of our certificate";
    case SSL_R_SSLV3_ALERT_BAD_CERTIFICATE:
    case SSL_R_SSLV3_ALERT_UNSUPPORTED_CERTIFICATE:
    case SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED:
    case SSL_R_SSLV3_ALERT_CERTIFICATE_UNKNOWN: return "the peer refused our certificate";
    default: return NULL;
    }
}

void io_tls_explain_connection(const SSL *ssl, char *out, size_t capacity) {
    unsigned long code = ERR_peek_last_error();
    const char *advice = ERR_GET_LIB(code) == ERR_LIB_SSL ? advice_for(ssl, ERR_GET_REASON(code)) : NULL;
    ERR_error_string_n(code, out, capacity);
    size_t len = strlen(out);
    if (advice) snprintf(out + len, capacity - len, " (%s)", advice);
}

static uint64_t hash_text(uint64_t hash, const char *text) {
    for (; *text; text++)
        hash = (hash ^ (unsigned char)*text) * 0x100000001b3u;
    return hash;
}

/* Returns true, and remembers the failure, if it was not logged within the last minute and a slot is free. */
static bool is_new_failure(struct io_tls_context *context, uint32_t hash, uint32_t now_s) {
    for (unsigned i = 0; i < IO_TLS_LOGGED_SLOTS; i++) {
        uint64_t entry = __atomic_load_n(&context->logged[i], __ATOMIC_RELAXED);
        if (entry >> 32 == hash && now_s < (uint32_t)entry) return false;
    }
    uint64_t fresh = (uint64_t)hash << 32 | (now_s + QUIET_S);
    for (unsigned i = 0; i < IO_TLS_LOGGED_SLOTS; i++) {
        uint64_t entry = __atomic_load_n(&context->logged[i], __ATOMIC_RELAXED);
        if (now_s >= (uint32_t)entry && __atomic_compare_exchange_n(&context->logged[i], &entry, fresh, false,
                                                                    __ATOMIC_RELAXED, __ATOMIC_RELAXED))
            return true;
        if (entry >> 32 == hash) return false; /* another thread has just logged it */
    }
    return false;
}

void io_tls_context_inherit_log(struct io_tls_context *context, const struct io_tls_context *previous) {
    for (unsigned i = 0; previous && i < IO_TLS_LOGGED_SLOTS; i++)
        context->logged[i] = __atomic_load_n(&previous->logged[i], __ATOMIC_RELAXED);
}

/* Incoming failures are told apart by their reason alone, so that many clients cannot flood the log. */
void io_tls_log_failure(struct io_tls_context *context, bool connects, const char *peer, const char *why,
                        int64_t now_us) {
    if (context->log == NULL) return;
    uint64_t hash = hash_text(hash_text(1, why), connects ? peer : "");
    bool repeated = !is_new_failure(context, (uint32_t)(hash ^ hash >> 32), (uint32_t)(now_us / 1000000));
    log_at(context->log, repeated ? LOG_LEVEL_VERBOSE : LOG_LEVEL_WARNING,
           "The TLS connection %s %s failed: %s", connects ? "to" : "from", peer, why);
}
