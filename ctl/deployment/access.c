/* The sentinels come from the record that this machine has last seen, since the file alone does not say where
 * they have stayed through changes. */
#include "ctl/deployment/access.h"
#include "common/base/mem.h"
#include "common/io/io_private_file.h"
#include "common/io/io_stream.h"
#include "ctl/core/advice.h"
#include "ctl/core/roll_call.h"
#include "ctl/deployment/stored_passwords.h"
#include <sys/stat.h>
#include <unistd.h>

#define REACH_MS 1000

/* What c->deployment points into. */
struct access {
    struct deployment deployment;
    struct buf sentinels;
    struct layout layout;
    char **logins[PROCESS_KINDS]; /* the passwords in struct ctl that come from the file */
};

static const char *find_file(const char *option) {
    const char *named = option ? option : getenv("TORC_DEPLOYMENT");
    if (named && named[0]) return named;
    if (access(DEPLOYMENT_PATH, F_OK) == 0) return DEPLOYMENT_PATH;
    return access(DEPLOYMENT_LOCAL_PATH, F_OK) == 0 ? DEPLOYMENT_LOCAL_PATH : NULL;
}

const char *access_find_file(const struct ctl *c) {
    return find_file(c->file);
}

static bool is_found_without_option(const char *path) {
    const char *usual = find_file(NULL);
    struct stat one, other;
    return usual && stat(usual, &one) == 0 && stat(path, &other) == 0 && one.st_dev == other.st_dev &&
           one.st_ino == other.st_ino;
}

bool access_trusts(struct ctl *c, const char *path) {
    struct stat folder;
    return c->file || strcmp(path, DEPLOYMENT_LOCAL_PATH) != 0 ||
           lstat(DEPLOYMENT_LOCAL_FOLDER, &folder) != 0 || folder.st_uid == geteuid() ||
           ctl_error(c, "./" DEPLOYMENT_LOCAL_FOLDER " belongs to another user. If you trust its file, name "
                        "it with -f " DEPLOYMENT_LOCAL_PATH);
}

static bool read_record(struct io *io, const char *folder, const char *name, struct record *out) {
    struct buf text = {0}, error = {0};
    bool known =
        io_private_file_read(io, folder, name, &text) == 0 && record_parse(out, buf_slice(&text), &error);
    buf_deinit(&text);
    buf_deinit(&error);
    return known;
}

bool access_recall(struct io *io, const char *folder, struct record *out) {
    return read_record(io, folder, ACCESS_RECORD_NAME, out);
}

bool access_recall_of_proxy(struct io *io, const char *folder, struct record *out) {
    return read_record(io, folder, "proxy/torc-proxy.map", out);
}

void access_recall_newest(struct io *io, const char *folder, struct record *out) {
    struct record of_proxy = {0};
    if (access_recall(io, folder, out) && access_recall_of_proxy(io, folder, &of_proxy) &&
        record_same_deployment(&of_proxy, out) && record_compare(&of_proxy, out) > 0) {
        record_deinit(out);
        *out = of_proxy;
    } else {
        record_deinit(&of_proxy);
    }
}

/* Whether the process accepts one of the passwords, or none if there is none. The link then has it. */
static bool accepts_any(struct ctl_link *link, const struct layout_process *p,
                        const struct texts *passwords) {
    for (size_t i = 0; i == 0 || (i < passwords->count && link->login_rejected); i++) {
        link->login.password = passwords->count ? passwords->items[i].bytes : NULL;
        if (ctl_link_reach(link, ADDRESS_OF(p).text, REACH_MS)) return true;
    }
    return false;
}

static void choose_password(struct ctl *c, const struct layout *l, enum process_kind kind, char **password) {
    const struct texts *passwords = &c->deployment->passwords[kind],
                       *former = &c->deployment->former_passwords[kind];
    struct texts silent_hosts = {0};
    struct ctl_link link;
    *password = deployment_password(c->deployment, kind);
    if (passwords->count < 2 && former->count == 0) return;
    ctl_link_init_like(&link, &c->link);
    LAYOUT_FOR(p, l) {
        if (p->kind != kind || texts_find(&silent_hosts, slice_of(p->host))) continue;
        bool is_current = accepts_any(&link, p, passwords);
        if (is_current || (link.login_rejected && accepts_any(&link, p, former)))
            *password = link.login.password;
        if (is_current) break;
        if (link.timed_out) texts_add(&silent_hosts, slice_of(p->host), 0);
    }
    ctl_link_deinit(&link);
    texts_clear(&silent_hosts);
}

static void fill_in(struct ctl *c, struct access *a, const struct layout *l) {
    const struct deployment *d = &a->deployment;
    struct tls_conf *tls = &c->link.tls.conf;
    LAYOUT_FOR(p, l) {
        roll_call_add(c->link.roll_call, ADDRESS_OF(p));
    }
    stored_passwords_recall(&a->deployment, c->link.io);
    layout_print_sentinels(l, &a->sentinels);
    buf_cstr(&a->sentinels);
    if (c->sentinels == NULL) c->sentinels = a->sentinels.ptr;
    if (d->tls.cert_file && !c->link.use_tls) {
        c->link.use_tls = true;
        tls->ca_file = d->tls.ca_file;
        tls->client_cert_file = d->tls.cert_file;
        tls->client_key_file = d->tls.key_file;
    }
    /* This variable is often set for redis-cli, to the password of applications. */
    if (c->link.login.user == NULL && c->link.login.password == getenv("REDISCLI_AUTH") &&
        deployment_password(d, PROCESS_SENTINEL))
        c->link.login.password = NULL;
    /* A user that was named for the sentinels is the servers' too. */
    if (c->server_login.password == NULL && c->link.login.user == NULL)
        a->logins[PROCESS_SERVER] = &c->server_login.password;
    if (c->link.login.password == NULL) a->logins[PROCESS_SENTINEL] = &c->link.login.password;
    for (enum process_kind kind = 0; kind < PROCESS_KINDS; kind++)
        if (a->logins[kind]) choose_password(c, l, kind, a->logins[kind]);
}

bool access_open(struct ctl *c, const char *path) {
    struct access *a = mem_zalloc(sizeof(*a));
    struct deployment *d = c->deployment = &a->deployment;
    struct buf error = {0};
    struct record seen = {0};
    advice_set_file(is_found_without_option(path) ? NULL : path);
    bool ok = deployment_load(d, path, &error);
    for (unsigned i = 0; ok && i < d->machine_count && seen.version == 0; i++)
        access_recall(c->link.io, d->machines[i].folder, &seen);
    if (c->sentinels == NULL) c->deployment_id = seen.deployment;
    ok = ok && layout_compute(&a->layout, d, &seen, &error);
    if (ok)
        fill_in(c, a, &a->layout);
    else
        ctl_error(c, "%s", buf_cstr(&error));
    record_deinit(&seen);
    buf_deinit(&error);
    return ok;
}

void access_reload_passwords(struct ctl *c) {
    if (c->deployment == NULL) return;
    struct access *a = LIST_OWNER(c->deployment, struct access, deployment);
    struct deployment *d = c->deployment, now = {0};
    struct buf error = {0};
    bool is_loaded = deployment_load(&now, d->path, &error);
    for (enum process_kind kind = 0; is_loaded && kind < PROCESS_KINDS; kind++) {
        char **used = a->logins[kind];
        struct texts former = {0};
        if (used == NULL) continue;
        if (*used && !texts_find(&now.passwords[kind], slice_of(*used)))
            texts_add(&former, slice_of(*used), 0);
        texts_clear(&d->former_passwords[kind]);
        d->former_passwords[kind] = former;
        texts_clear(&d->passwords[kind]);
        texts_copy(&d->passwords[kind], &now.passwords[kind]);
        choose_password(c, &a->layout, kind, used);
    }
    deployment_deinit(&now);
    buf_deinit(&error);
}

void access_close(struct ctl *c) {
    if (c->deployment == NULL) return;
    struct access *a = LIST_OWNER(c->deployment, struct access, deployment);
    layout_deinit(&a->layout);
    deployment_deinit(&a->deployment);
    buf_deinit(&a->sentinels);
    mem_free(a);
    c->deployment = NULL;
}

void access_resolve_hosts(struct deployment *d) {
    for (struct deployment_machine *m = d->machines; m < d->machines + d->machine_count; m++) {
        struct io_addr address;
        char text[IO_ADDR_TEXT_MAX];
        if (m->addresses.count == 0 &&
            (io_addr_parse(&address, m->host, 1) || io_addr_resolve(&address, m->host, 1) == 0))
            texts_add(&m->addresses, slice_of(io_addr_host(&address, text)), 0);
    }
}
