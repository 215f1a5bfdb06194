/* Passwords go into the text itself, whose file only its owner may read. So a password file can belong to
 * root, and an edit of it has no effect on a process that happens to restart. */
#include "ctl/deployment/render.h"
#include "common/conf/conf_managed.h"
#include "common/conf/conf_words.h"
#include "common/io/io_stream.h"
#include "common/memory/resource.h"
#include "common/record/shared_proxy_options.h"
#include "ctl/deployment/includes.h"
#include "ctl/deployment/label.h"
#include "ctl/deployment/sizes.h"
#include <stdio.h>
#include <stdlib.h>

#define ALL_ADDRESSES "* -::*"

struct rendering {
    const struct deployment *d;
    const struct deployment_machine *machine;
    const struct layout_process *p;
    struct deployment_options *out;
};

__attribute__((format(printf, 3, 4))) static void add(const struct rendering *r, const char *name,
                                                      const char *format, ...) {
    struct buf value = {0};
    va_list args;
    va_start(args, format);
    buf_vprintf(&value, format, args);
    va_end(args);
    if (deployment_option(r->d, r->p->kind, name) == NULL || strcmp(name, "sentinel") == 0 ||
        strcmp(name, "user") == 0)
        deployment_options_add(r->out, name, buf_cstr(&value), 0);
    buf_deinit(&value);
}

static void add_if(const struct rendering *r, const char *name, const char *value) {
    if (value) add(r, name, "%s", value);
}

void render_name(enum process_kind kind, unsigned port, char out[RENDER_NAME_MAX]) {
    if (kind == PROCESS_PROXY)
        snprintf(out, RENDER_NAME_MAX, "%s", process_kind_name(kind));
    else
        snprintf(out, RENDER_NAME_MAX, "%s-%u", process_kind_name(kind), port);
}

/* Debian's /etc/hosts gives a machine's own name the address 127.0.1.1, which the others cannot reach. */
static const char *own_address(const struct deployment_machine *machine) {
    return texts_find(&machine->addresses, SLICE("127.0.1.1")) ? ALL_ADDRESSES : machine->host;
}

static void add_listeners(const struct rendering *r) {
    const struct deployment *d = r->d;
    bool serves_all = r->p->kind == PROCESS_PROXY && !deployment_is_loopback(r->machine->host);
    add(r, "bind", "%s", serves_all ? ALL_ADDRESSES : own_address(r->machine));
    add(r, "port", "%u", d->tls.cert_file ? 0 : r->p->port);
    if (d->tls.cert_file) add(r, "tls-port", "%u", r->p->port);
    add_if(r, "tls-cert-file", d->tls.cert_file);
    add_if(r, "tls-key-file", d->tls.key_file);
    add_if(r, "tls-ca-cert-file", d->tls.ca_file);
    if (d->metrics_offset) {
        add(r, "metrics-port", "%u", r->p->port + d->metrics_offset);
        add(r, "metrics-bind", "%s", own_address(r->machine));
    }
    if (layout_view_port(d, r->p) == 0) return;
    add(r, "view-port", "%u", layout_view_port(d, r->p));
    if (deployment_is_loopback(r->machine->host)) add(r, "view-bind", "%s", r->machine->host);
}

static void add_accepted_passwords(const struct rendering *r) {
    const struct texts *passwords = &r->d->passwords[r->p->kind];
    if (passwords->count < 2 || r->p->kind == PROCESS_PROXY) {
        if (passwords->count) add_if(r, "requirepass", passwords->items[0].bytes);
        if (passwords->count > 1) add_if(r, "requirepass-next", passwords->items[1].bytes);
        return;
    }
    struct buf rules = {0}, rule = {0};
    for (size_t i = 0; i < passwords->count; i++) {
        buf_clear(&rule);
        buf_printf(&rule, ">%s", passwords->items[i].bytes);
        conf_word_append(&rules, buf_slice(&rule));
        buf_append_char(&rules, ' ');
    }
    add(r, "user", "default on %s~* &* +@all", buf_cstr(&rules));
    buf_deinit(&rule);
    buf_deinit(&rules);
}

uint64_t render_share(const struct layout *l, int machine, uint64_t bytes) {
    unsigned servers = 0;
    LAYOUT_FOR(p, l) {
        servers += p->kind == PROCESS_SERVER && p->machine == machine && p->state != LAYOUT_LEAVES;
    }
    return bytes / (servers ? servers : 1);
}

/* Any member of a shard may become its primary, so all get the smallest of their shares. A standby site's
 * machines do not limit the main site's. A deployment from before the default of aof_default.h keeps its
 * limits, because lower ones could evict keys. */
static uint64_t share_of(const struct rendering *r, const struct layout *l, uint64_t bytes) {
    uint64_t least = render_share(l, r->p->machine, bytes);
    if (least == 0 || !l->has_aof_default) return least;
    const char *standby = r->d->standby;
    unsigned group = l->group_count; /* the rendered process need not be one of the layout's */
    LAYOUT_FOR(p, l) {
        if (p->kind == PROCESS_SERVER && p->machine == r->p->machine && p->port == r->p->port)
            group = p->group;
    }
    LAYOUT_FOR(p, l) {
        if (p->kind != PROCESS_SERVER || p->group != group || p->machine < 0 || p->state == LAYOUT_LEAVES ||
            p->is_by_hand ||
            deployment_is_in_site(&r->d->machines[p->machine], standby) !=
                deployment_is_in_site(r->machine, standby))
            continue;
        uint64_t share = render_share(l, p->machine, bytes);
        if (share < least) least = share;
    }
    return least;
}

bool render_takes_aof_default(const struct deployment *d, const struct layout_process *p) {
    struct deployment_options all = {0};
    struct buf folder = {0};
    char name[RENDER_NAME_MAX];
    render_name(PROCESS_SERVER, p->port, name);
    buf_printf(&folder, "%s/%s", d->machines[p->machine].folder, name);
    includes_expand(d, PROCESS_SERVER, buf_cstr(&folder), &all);
    const char *save = deployment_options_find(&all, "save");
    bool applies = deployment_options_find(&all, "appendonly") == NULL && (save == NULL || save[0]);
    deployment_options_deinit(&all);
    buf_deinit(&folder);
    return applies;
}

static unsigned memory_percent(const struct deployment *d, uint64_t machine_bytes) {
    if (!d->adapts_memory) return d->memory_percent;
    const char *threads = deployment_option(d, PROCESS_PROXY, "threads");
    return sizes_memory_percent(machine_bytes, threads ? (unsigned)strtoul(threads, NULL, 10) : 1,
                                d->shards * (d->replicas + 1));
}

static void add_server_options(const struct rendering *r, const struct layout *l, uint64_t machine_bytes) {
    const struct deployment *d = r->d;
    uint64_t memory =
        d->memory_bytes ? d->memory_bytes : machine_bytes / 100 * memory_percent(d, machine_bytes);
    uint64_t maxmemory = share_of(r, l, memory);
    uint64_t maxdisk = share_of(r, l, d->maxdisk_bytes);
    add(r, "cluster-enabled", "yes");
    add(r, "sentinel-managed", "yes");
    if (l->has_aof_default && render_takes_aof_default(d, r->p)) add(r, "appendonly", "yes");
    add(r, "repl-diskless-sync-delay", "0");
    add(r, "replica-announce-ip", "%s", r->p->host);
    add_if(r, "availability-zone", r->machine->zone);
    add_if(r, "masterauth", deployment_password(d, PROCESS_SERVER));
    add_if(r, "sentinel-password", deployment_password(d, PROCESS_SENTINEL));
    if (maxmemory) add(r, "maxmemory", "%llu", (unsigned long long)maxmemory);
    if (maxmemory) add(r, resource_names(RESOURCE_MEMORY).mark, "yes");
    if (maxdisk) add(r, "maxdisk", "%llu", (unsigned long long)maxdisk);
    if (maxdisk) add(r, resource_names(RESOURCE_DISK).mark, "yes");
    add_if(r, "disk-dir", r->machine->disk_dir);
    if (d->tls.cert_file == NULL) return;
    add(r, "tls-replication", "yes");
    add(r, "tls-cluster", "yes");
}

/* The record keeps a name until its machine has moved. */
static bool has_names(const struct deployment *d, const struct layout *l) {
    struct io_addr address;
    LAYOUT_FOR(p, l) {
        if (!io_addr_parse(&address, p->host, 1)) return true;
    }
    for (unsigned i = 0; i < d->machine_count; i++)
        if (!io_addr_parse(&address, d->machines[i].host, 1)) return true;
    return false;
}

static void add_sentinel_options(const struct rendering *r, const struct layout *l) {
    const struct deployment *d = r->d;
    const char *password = deployment_password(d, PROCESS_SENTINEL);
    if (has_names(d, l)) {
        add(r, "sentinel", "resolve-hostnames yes");
        add(r, "sentinel", "announce-hostnames yes");
    }
    add(r, "sentinel", "announce-ip %s", r->p->host);
    add_if(r, "availability-zone", r->machine->zone);
    add_if(r, "server-password", deployment_password(d, PROCESS_SERVER));
    if (d->tls.cert_file) add(r, "tls-replication", "yes");
    if (d->passwords[PROCESS_SENTINEL].count < 2) return;
    struct buf word = {0};
    conf_word_append(&word, slice_of(password));
    add(r, "sentinel", "sentinel-pass %s", buf_cstr(&word));
    buf_deinit(&word);
}

/* An included line can turn the proxy's protection on, but not off: it may listen on more addresses. */
static void add_options_of_servers(const struct rendering *r) {
    struct deployment_options all = {0};
    struct buf folder = {0};
    char name[RENDER_NAME_MAX];
    render_name(PROCESS_SERVER, r->d->ports[PROCESS_SERVER], name);
    buf_printf(&folder, "%s/%s", r->machine->folder, name);
    includes_expand(r->d, PROCESS_SERVER, buf_cstr(&folder), &all);
    const char *mode = deployment_option(r->d, PROCESS_SERVER, "protected-mode");
    if (mode && strcasecmp(mode, "no") == 0) mode = deployment_options_find(&all, "protected-mode");
    add_if(r, "protected-mode", mode);
    add_if(r, "databases", deployment_options_find(&all, "databases"));
    deployment_options_deinit(&all);
    buf_deinit(&folder);
}

static void add_proxy_options(const struct rendering *r, const struct layout *l) {
    const struct deployment *d = r->d;
    struct buf sentinels = {0};
    layout_print_sentinels(l, &sentinels);
    add(r, "sentinels", "%s", buf_cstr(&sentinels));
    buf_deinit(&sentinels);
    add(r, "sentinels-map", "%s/proxy/torc-proxy.map", r->machine->folder);
    add_options_of_servers(r);
    add_if(r, "server-password", deployment_password(d, PROCESS_SERVER));
    add_if(r, "sentinel-password", deployment_password(d, PROCESS_SENTINEL));
    if (d->tls.cert_file == NULL) return;
    add(r, "server-tls", "yes");
    add(r, "sentinel-tls", "yes");
}

void render_options(const struct deployment *d, const struct layout *l, const struct layout_process *p,
                    uint64_t memory_bytes, struct deployment_options *out) {
    const struct rendering r = {d, &d->machines[p->machine], p, out};
    const struct deployment_options *given = &d->options[p->kind];
    char name[RENDER_NAME_MAX];
    render_name(p->kind, p->port, name);
    if (p->kind != PROCESS_PROXY) add(&r, "dir", "%s/%s", r.machine->folder, name);
    add_listeners(&r);
    add_if(&r, "site", r.machine->site);
    add_accepted_passwords(&r);
    if (l->has_aof_default) add(&r, LABEL_AOF_DEFAULT, "yes");
    if (p->kind == PROCESS_SERVER) add_server_options(&r, l, memory_bytes);
    if (p->kind == PROCESS_SENTINEL) add_sentinel_options(&r, l);
    if (p->kind == PROCESS_PROXY) add_proxy_options(&r, l);
    for (unsigned i = 0; i < given->count; i++)
        deployment_options_add(out, given->all[i].name, given->all[i].value, given->all[i].line);
}

/* These take words, quoted as in a configuration file. Any other option accepts its value as one word. */
static bool is_directive(const char *name) {
    static const char *const directives[] = {"user",     "role", "rename-command",
                                             "sentinel", "pin",  "loadmodule"};
    for (size_t i = 0; i < sizeof(directives) / sizeof(*directives); i++)
        if (strcmp(name, directives[i]) == 0) return true;
    return false;
}

void render_line(const struct deployment_option *option, struct buf *out) {
    buf_printf(out, "%s ", option->name);
    if (is_directive(option->name))
        buf_append_str(out, option->value);
    else
        conf_word_append(out, slice_of(option->value));
    buf_append_char(out, '\n');
}

void render_shared_proxy_options(const struct deployment *d, struct buf *out) {
    struct deployment_options all = {0};
    struct buf folder = {0};
    const struct rendering r = {d, d->machines, &(struct layout_process){.kind = PROCESS_PROXY}, &all};
    add_options_of_servers(&r);
    buf_printf(&folder, "%s/proxy", r.machine->folder);
    includes_expand(d, PROCESS_PROXY, buf_cstr(&folder), &all);
    for (unsigned i = 0; i < all.count; i++)
        if (shared_proxy_options_have(slice_of(all.all[i].name))) render_line(&all.all[i], out);
    deployment_options_deinit(&all);
    buf_deinit(&folder);
}

void render_text(const struct deployment_options *options, struct buf *out) {
    buf_append_str(out, CONF_MANAGED_HEAD);
    for (unsigned i = 0; i < options->count; i++)
        render_line(&options->all[i], out);
    buf_append_str(out, CONF_LABEL_MARK);
    label_print(options, out);
    buf_append_char(out, '\n');
}

const char *render_read_value(const struct buf *text, const char *name, struct buf *out) {
    size_t len = strlen(name);
    buf_clear(out);
    for (size_t at = 0; at < text->len;) {
        const char *line = text->ptr + at, *end = memchr(line, '\n', text->len - at);
        size_t line_len = end ? (size_t)(end - line) : text->len - at;
        struct conf_line words;
        at += line_len + 1;
        if (line_len <= len || memcmp(line, name, len) != 0 || line[len] != ' ' ||
            !conf_line_split((struct slice){line + len, line_len - len}, &words))
            continue;
        buf_clear(out);
        if (words.count) buf_append_slice(out, words.word[0]);
        conf_line_deinit(&words);
    }
    return buf_cstr(out);
}
