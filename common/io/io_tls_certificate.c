/* Reads facts from X.509 certificates: the serial number and end of our own, and the names of a peer's. */
#include "common/base/crc.h"
#include "common/io/io_tls_int.h"
#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

/* --- our own --- */

/* Keeps what is in *out if that expires earlier. */
static void note(struct io_tls_certificate *out, const X509 *certificate) {
    struct tm end;
    if (certificate == NULL || !ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &end)) return;
    int64_t expires_s = timegm(&end);
    if (out->serial[0] && out->expires_s <= expires_s) return;
    BIGNUM *number = ASN1_INTEGER_to_BN(X509_get0_serialNumber(certificate), NULL);
    char *digits = number ? BN_bn2hex(number) : NULL;
    snprintf(out->serial, sizeof(out->serial), "%s", digits ? digits : "?");
    out->expires_s = expires_s;
    OPENSSL_free(digits);
    BN_free(number);
}

static uint64_t issuer_checksum(X509 *certificate) {
    if (certificate == NULL) return 0;
    const ASN1_OCTET_STRING *key = X509_get0_authority_key_id(certificate);
    uint64_t of_name = X509_issuer_name_hash(certificate);
    return key ? crc64(of_name, ASN1_STRING_get0_data(key), (size_t)ASN1_STRING_length(key)) : of_name;
}

static uint64_t signature_checksum(const X509 *certificate) {
    const ASN1_BIT_STRING *signature = NULL;
    if (certificate) X509_get0_signature(&signature, NULL, certificate);
    return signature ? crc64(0, ASN1_STRING_get0_data(signature), (size_t)ASN1_STRING_length(signature)) : 0;
}

void io_tls_note_certificates(struct io_tls_context *context) {
    struct io_tls_certificate *all = context->certificates;
    if (context->accepts) note(&all[IO_TLS_ROLE_SERVER], SSL_CTX_get0_certificate(context->accepts));
    note(&all[IO_TLS_ROLE_CLIENT], SSL_CTX_get0_certificate(context->connects));
    STACK_OF(X509_OBJECT) *cas = X509_STORE_get0_objects(SSL_CTX_get_cert_store(context->connects));
    context->authorities.issuer = (uint32_t)issuer_checksum(SSL_CTX_get0_certificate(context->connects));
    for (int i = 0; i < sk_X509_OBJECT_num(cas); i++) {
        const X509 *ca = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(cas, i));
        note(&all[IO_TLS_ROLE_CA], ca);
        context->authorities.trusted ^= (uint32_t)signature_checksum(ca);
    }
}

struct io_tls_authorities io_tls_context_authorities(const struct io_tls_context *context) {
    return context->authorities;
}

const struct io_tls_certificate *io_tls_context_certificate(const struct io_tls_context *context,
                                                            enum io_tls_role role) {
    return &context->certificates[role];
}

/* --- a peer's --- */

/* A name that contains a NUL is left out: it would pass for its first part. */
static void append_name(const ASN1_STRING *name, struct buf *names) {
    unsigned char *text = NULL;
    int len = ASN1_STRING_to_UTF8(&text, name);
    if (len > 0 && memchr(text, 0, (size_t)len) == NULL) {
        buf_append(names, text, (size_t)len);
        buf_append_char(names, 0);
    }
    OPENSSL_free(text);
}

static void append_common_name(const X509 *certificate, struct buf *names) {
    const X509_NAME *subject = X509_get_subject_name(certificate);
    int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
    if (at >= 0) append_name(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)), names);
}

static void append_uris(const X509 *certificate, struct buf *names) {
    GENERAL_NAMES *all = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
    for (int i = 0; i < sk_GENERAL_NAME_num(all); i++) {
        const GENERAL_NAME *name = sk_GENERAL_NAME_value(all, i);
        if (name->type == GEN_URI) append_name(name->d.uniformResourceIdentifier, names);
    }
    GENERAL_NAMES_free(all);
}

void io_tls_append_names(const X509 *certificate, enum io_tls_name kind, struct buf *names) {
    if (kind == IO_TLS_NAME_COMMON) append_common_name(certificate, names);
    if (kind == IO_TLS_NAME_URI) append_uris(certificate, names);
    ERR_clear_error(); /* connections rely on an empty error queue */
}
