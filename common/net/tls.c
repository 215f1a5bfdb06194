/* Builds the TLS context from the options, and rebuilds it in two ways. CONFIG SET rebuilds at once, so
 * that it can report errors. A change of the files is noticed by polling their metadata, and is loaded on
 * a thread so that the event loop does not wait. Open connections keep a reference to their old context. */
#include "common/net/tls.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/io/io_thread.h"
#include <limits.h>
#include <sys/stat.h>

/* A background reload. Until `done` is set, the thread owns every field except `outdated`. */
struct tls_reload {
    struct io_thread thread;
    struct tls_conf conf; /* a copy that owns its strings */
    struct logger *log;
    struct mem_account account;
    struct io_tls_context *context; /* NULL on failure; see `error` */
    char error[IO_TLS_ERROR_MAX];
    bool done;     /* atomic */
    bool outdated; /* CONFIG SET made a newer context meanwhile */
};

/* --- files --- */

/* Mixes the file's inode, size and ctime into `seen`. Unlike mtime, ctime also changes when permissions
 * are fixed or when a copy preserves its date. */
static uint64_t hash_file(uint64_t seen, const char *path) {
    struct stat file;
    if (path == NULL) return seen;
    if (stat(path, &file) != 0) return seen * 31 + 1;
    uint64_t marks[] = {(uint64_t)file.st_ino, (uint64_t)file.st_size, (uint64_t)file.st_ctim.tv_sec,
                        (uint64_t)file.st_ctim.tv_nsec};
    for (size_t i = 0; i < sizeof(marks) / sizeof(marks[0]); i++)
        seen = (seen ^ marks[i]) * 0x100000001b3u;
    return seen;
}

static uint64_t hash_files(const struct tls_conf *c) {
    const char *const paths[] = {c->cert_file, c->key_file, c->client_cert_file, c->client_key_file,
                                 c->ca_file,   c->ca_dir,   c->dh_file};
    uint64_t seen = 1;
    for (size_t i = 0; i < sizeof(paths) / sizeof(paths[0]); i++)
        seen = hash_file(seen, paths[i]);
    return seen;
}

/* --- the context --- */

static bool has_no_certificate(struct conf_error *err) {
    return conf_fail(err, "No tls-cert-file configured!");
}

static struct io_tls_context *create_context(const struct tls_conf *c, struct logger *log, char *error) {
    struct io_tls_settings settings = {.cert_file = c->cert_file,
                                       .key_file = c->key_file,
                                       .key_password = c->key_password,
                                       .client_cert_file = c->client_cert_file,
                                       .client_key_file = c->client_key_file,
                                       .client_key_password = c->client_key_password,
                                       .ca_file = c->ca_file,
                                       .ca_dir = c->ca_dir,
                                       .dh_file = c->dh_file,
                                       .protocols = c->protocols,
                                       .ciphers = c->ciphers,
                                       .ciphersuites = c->ciphersuites,
                                       .prefer_server_ciphers = c->prefer_server_ciphers,
                                       .session_caching = c->session_caching,
                                       .session_cache_size = c->session_cache_size,
                                       .session_timeout_s = c->session_timeout_s,
                                       .clients = (enum io_tls_clients)c->clients,
                                       .allows_plaintext = c->allows_plaintext,
                                       .log = log};
    return io_tls_context_create(&settings, error);
}

static bool loses_certificate(const struct tls_options *tls, const struct io_tls_context *next) {
    return tls->context && io_tls_context_accepts(tls->context) && !io_tls_context_accepts(next);
}

static bool renew(struct tls_options *tls, struct conf_error *err) {
    char error[IO_TLS_ERROR_MAX];
    uint64_t files = hash_files(&tls->conf);
    struct io_tls_context *context = create_context(&tls->conf, tls->log, error);
    if (context == NULL) return conf_fail(err, "%.400s", error);
    if (loses_certificate(tls, context)) {
        io_tls_context_release(context);
        return has_no_certificate(err);
    }
    io_tls_context_inherit_log(context, tls->context);
    io_tls_context_release(tls->context);
    tls->context = context;
    tls->files = files;
    if (tls->reload) tls->reload->outdated = true;
    return true;
}

struct io_tls_context *tls_to_connect(struct tls_options *tls, struct conf_error *err) {
    return tls->context || renew(tls, err) ? tls->context : NULL;
}

struct io_tls_context *tls_to_accept(struct tls_options *tls, struct conf_error *err) {
    struct io_tls_context *context = tls_to_connect(tls, err);
    return context == NULL || io_tls_context_accepts(context) || has_no_certificate(err) ? context : NULL;
}

void tls_check_outgoing(struct tls_options *tls, const char *option) {
    struct conf_error err;
    if (tls_to_connect(tls, &err) == NULL)
        log_warning(tls->log, "%s is on, but TLS cannot be configured: %s", option, err.text);
}

void tls_begin_changes(struct tls_options *tls) {
    tls->batching = true;
}

bool tls_end_changes(struct tls_options *tls, struct conf_error *err) {
    tls->batching = false;
    return tls->context == NULL || renew(tls, err);
}

/* --- reloading changed files --- */

static void each_string(struct tls_conf *c, void (*visit)(char **text)) {
    for (size_t i = 0; tls_option_at(i); i++)
        if (tls_option_at(i)->kind == CONF_STRING) visit((char **)((char *)c + tls_option_at(i)->offset));
}

static void copy_string(char **text) {
    if (*text) *text = mem_strdup(*text);
}

static void free_string(char **text) {
    mem_free(*text);
}

static void reload_run(void *owner) {
    struct tls_reload *r = owner;
    mem_account_enter(&r->account);
    r->context = create_context(&r->conf, r->log, r->error);
    __atomic_store_n(&r->done, true, __ATOMIC_RELEASE);
}

static void reload_destroy(struct tls_reload **reload) {
    struct tls_reload *r = *reload;
    mem_account_merge(mem_account_current(), &r->account);
    io_tls_context_release(r->context);
    each_string(&r->conf, free_string);
    mem_free_sized(r, sizeof(*r));
    *reload = NULL;
}

static void reload_begin(struct tls_options *tls, uint64_t files) {
    must(tls->reload == NULL);
    struct tls_reload *r = tls->reload = mem_zalloc(sizeof(*r));
    r->conf = tls->conf;
    r->log = tls->log;
    each_string(&r->conf, copy_string);
    if (io_thread_start(&r->thread, reload_run, r) == 0)
        tls->files = files;
    else
        reload_destroy(&tls->reload); /* the next poll tries again */
}

static bool reload_end(struct tls_options *tls) {
    struct tls_reload *r = tls->reload;
    io_thread_join(&r->thread);
    /* The proxy retains option values that it could not apply, so `conf` may lack a certificate that is in
     * use. */
    if (r->context && loses_certificate(tls, r->context)) r->outdated = true;
    bool renewed = r->context && !r->outdated;
    if (renewed) {
        io_tls_context_inherit_log(r->context, tls->context);
        io_tls_context_release(tls->context);
        tls->context = io_tls_context_hold(r->context);
        log_notice(tls->log, "The TLS certificates have changed; new connections use the new ones");
    } else if (!r->outdated) {
        log_warning(tls->log,
                    "The TLS files have changed but cannot be used: %s. The previous ones stay in use",
                    r->error);
    }
    reload_destroy(&tls->reload);
    return renewed;
}

bool tls_look_at_files(struct tls_options *tls) {
    if (tls->context == NULL) return false;
    if (tls->reload) return __atomic_load_n(&tls->reload->done, __ATOMIC_ACQUIRE) && reload_end(tls);
    uint64_t files = hash_files(&tls->conf);
    if (files != tls->files) reload_begin(tls, files);
    return false;
}

void tls_deinit(struct tls_options *tls) {
    if (tls->reload) {
        io_thread_join(&tls->reload->thread);
        reload_destroy(&tls->reload);
    }
    io_tls_context_release(tls->context);
    tls->context = NULL;
}

/* --- options --- */

static bool apply(void *owner, struct conf_error *err) {
    struct tls_options *tls = owner;
    struct conf_error why;
    if (tls->context == NULL || tls->batching || renew(tls, &why)) return true;
    log_warning(tls->log, "%s", why.text);
    return conf_fail(err, "Unable to update TLS configuration. Check server logs.");
}

#define FIELD struct tls_conf
/* Setting an option to its current path reloads the file at once. */
#define READS_FILE .flags = CONF_ALWAYS_APPLY, .apply = apply
static const struct conf_choice clients[] = {{"no", IO_TLS_CLIENT_CERT_NONE},
                                             {"yes", IO_TLS_CLIENT_CERT_REQUIRED},
                                             {"optional", IO_TLS_CLIENT_CERT_OPTIONAL},
                                             {NULL, 0}};
static const struct conf_option options[] = {
    CONF_OPT_STRING("tls-cert-file", FIELD, cert_file, NULL, READS_FILE),
    CONF_OPT_STRING("tls-key-file", FIELD, key_file, NULL, READS_FILE),
    CONF_OPT_STRING("tls-key-file-pass", FIELD, key_password, NULL, .flags = CONF_SENSITIVE, .apply = apply),
    CONF_OPT_STRING("tls-client-cert-file", FIELD, client_cert_file, NULL, READS_FILE),
    CONF_OPT_STRING("tls-client-key-file", FIELD, client_key_file, NULL, READS_FILE),
    CONF_OPT_STRING("tls-client-key-file-pass", FIELD, client_key_password, NULL, .flags = CONF_SENSITIVE,
                    .apply = apply),
    CONF_OPT_STRING("tls-dh-params-file", FIELD, dh_file, NULL, READS_FILE),
    CONF_OPT_STRING("tls-ca-cert-file", FIELD, ca_file, NULL, READS_FILE),
    CONF_OPT_STRING("tls-ca-cert-dir", FIELD, ca_dir, NULL, READS_FILE),
    CONF_OPT_ENUM("tls-auth-clients", FIELD, clients, clients, "yes", .apply = apply),
    CONF_OPT_BOOL("tls-allow-plaintext", FIELD, allows_plaintext, "no", .apply = apply),
    CONF_OPT_STRING("tls-protocols", FIELD, protocols, NULL, .apply = apply),
    CONF_OPT_STRING("tls-ciphers", FIELD, ciphers, NULL, .apply = apply),
    CONF_OPT_STRING("tls-ciphersuites", FIELD, ciphersuites, NULL, .apply = apply),
    CONF_OPT_BOOL("tls-prefer-server-ciphers", FIELD, prefer_server_ciphers, "no", .apply = apply),
    CONF_OPT_BOOL("tls-session-caching", FIELD, session_caching, "yes", .apply = apply),
    CONF_OPT_INT("tls-session-cache-size", FIELD, session_cache_size, 0, INT_MAX, "20480", .apply = apply),
    CONF_OPT_INT("tls-session-cache-timeout", FIELD, session_timeout_s, 0, INT_MAX, "300", .apply = apply),
};

static bool apply_cluster(void *owner, struct conf_error *err) {
    struct tls_options *tls = owner;
    if (tls->conf.cluster && tls_to_connect(tls, err) == NULL) return false;
    if (tls->cluster_changed) tls->cluster_changed(tls->cluster_owner);
    return true;
}

void tls_register_cluster_option(struct tls_options *tls, struct conf *conf) {
    static const struct conf_option option =
        CONF_OPT_BOOL("tls-cluster", FIELD, cluster, "no", .apply = apply_cluster);
    conf_register(conf, &option, 1, &tls->conf, tls);
}

struct tls_options *tls_to_cluster(struct tls_options *tls) {
    struct conf_error err;
    if (!tls->conf.cluster) return NULL;
    if (tls_to_connect(tls, &err) == NULL)
        log_warning(tls->log, "TLS towards another server cannot be configured: %s", err.text);
    return tls;
}

const struct conf_option *tls_option_at(size_t i) {
    return i < CONF_COUNT(options) ? &options[i] : NULL;
}

void tls_register_options(struct tls_options *tls, struct conf *conf, struct logger *log) {
    tls->log = log;
    conf_register(conf, options, CONF_COUNT(options), &tls->conf, tls);
}

void tls_describe_trust(const struct io_tls_context *context, struct buf *out) {
    if (context == NULL) return;
    const struct io_tls_certificate *own = io_tls_context_certificate(context, IO_TLS_ROLE_CLIENT);
    struct io_tls_authorities authorities = io_tls_context_authorities(context);
    buf_printf(out, ",ca=%08x", authorities.trusted);
    if (own->serial[0])
        buf_printf(out, ",issuer=%08x,expires=%lld", authorities.issuer, (long long)own->expires_s);
}
