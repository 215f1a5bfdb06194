/* The record gives the machines and the sizes, and the processes give the options. Where groups differ, the
 * file gets the largest number, so that applying it removes nothing. Passwords are never printed. */
#include "ctl/apply/describe.h"
#include "common/base/mem.h"
#include "common/base/printable.h"
#include "common/base/unicode.h"
#include "common/conf/conf.h"
#include "common/conf/conf_words.h"
#include "common/sites/standby.h"
#include "common/sites/zones.h"
#include "ctl/apply/program.h"
#include "ctl/core/view.h"
#include <stdio.h>

struct host {
    char name[RECORD_HOST_MAX + 1];
    const char *zone, *site; /* borrowed; "": none */
    bool runs[PROCESS_KINDS];
    struct buf ports;
};

struct description {
    struct ctl *c;
    struct view view;
    struct ctl_link link;
    struct host *hosts; /* owned */
    unsigned host_count;
    struct texts addresses[PROCESS_KINDS];
    uint16_t proxy_port;
    bool needs_password[PROCESS_KINDS];
    struct buf out;
};

static bool is_visible(const char *text) {
    for (struct slice rest = slice_of(text); rest.len; unicode_next(&rest))
        if (printable_length(rest) == 0) return false;
    return true;
}

static bool is_utf8(const char *text) {
    for (struct slice rest = slice_of(text); rest.len;)
        if (unicode_next(&rest) >= UNICODE_INVALID) return false;
    return true;
}

/* Standard output passes only visible characters, and YAML has escapes only in double quotes. */
static void append_escaped(struct buf *out, const char *text) {
    buf_append_char(out, '"');
    for (struct slice rest = slice_of(text); rest.len;) {
        bool is_plain = printable_length(rest) && rest.ptr[0] != '"' && rest.ptr[0] != '\\';
        uint32_t code = unicode_next(&rest);
        if (is_plain)
            unicode_append(out, code);
        else
            buf_printf(out, code > UINT16_MAX ? "\\U%08x" : "\\u%04x", code);
    }
    buf_append_char(out, '"');
}

static void append_quoted(struct buf *out, const char *text) {
    if (!is_visible(text)) {
        append_escaped(out, text);
        return;
    }
    buf_append_char(out, '\'');
    for (; *text; text++)
        buf_append(out, *text == '\'' ? "''" : text, *text == '\'' ? 2 : 1);
    buf_append_char(out, '\'');
}

/* --- machines and sizes --- */

static void add_process(struct description *d, enum process_kind kind, const char *name, uint16_t port,
                        const char *zone, const char *site) {
    unsigned at = 0;
    while (at < d->host_count && strcmp(d->hosts[at].name, name) != 0)
        at++;
    if (at == d->host_count) {
        d->hosts = mem_realloc(d->hosts, ++d->host_count * sizeof(*d->hosts));
        d->hosts[at] = (struct host){.zone = "", .site = ""};
        snprintf(d->hosts[at].name, sizeof(d->hosts[at].name), "%s", name);
    }
    struct host *host = &d->hosts[at];
    host->runs[kind] = true;
    if (zone[0]) host->zone = zone;
    if (site[0]) host->site = site;
    buf_printf(&host->ports, "%s%u", host->ports.len ? ", " : "", port);
    texts_add(&d->addresses[kind], slice_of(address_make(name, port).text), 0);
}

static bool list_processes(struct description *d, const char *proxies) {
    const struct record *r = &d->view.record;
    char address[ADDRESS_MAX];
    struct address parsed;
    for (const struct record_group *g = r->groups; g < r->groups + r->group_count; g++)
        for (const struct record_member *m = g->members; m < g->members + g->member_count; m++)
            add_process(d, PROCESS_SERVER, m->host, m->port, m->zone, m->site);
    const struct record_sentinel *s;
    for (unsigned i = 0; (s = standby_any_sentinel(r, i)); i++)
        add_process(d, PROCESS_SENTINEL, s->host, s->port, s->zone, s->site);
    while (proxies && ctl_next_item(&proxies, address, sizeof(address))) {
        if (!address_parse(&parsed, address)) return ctl_error(d->c, "'%s' is not host:port", address);
        if (d->proxy_port && parsed.port != d->proxy_port)
            return ctl_error(d->c, "the proxies of a deployment file have one port; name only those that do");
        d->proxy_port = parsed.port;
        add_process(d, PROCESS_PROXY, parsed.host, parsed.port, "", "");
    }
    return true;
}

static void print_machines(struct description *d) {
    bool has_zones = true, zones_are_sites = true;
    for (unsigned i = 0; i < d->host_count; i++) {
        has_zones &= d->hosts[i].zone[0] != '\0';
        zones_are_sites &= strcmp(d->hosts[i].zone, d->hosts[i].site) == 0;
    }
    buf_append_str(&d->out, "machines:\n");
    for (struct host *host = d->hosts; host < d->hosts + d->host_count; host++) {
        buf_append_str(&d->out, "  - {host: ");
        append_quoted(&d->out, host->name);
        if (host->site[0]) buf_printf(&d->out, ", site: '%s'", host->site);
        if (has_zones && !zones_are_sites) buf_printf(&d->out, ", zone: '%s'", host->zone);
        const char *separator = ", run: [";
        for (enum process_kind kind = 0; kind < PROCESS_KINDS; kind++) {
            if (!host->runs[kind]) continue;
            buf_printf(&d->out, "%s%s", separator, process_kind_name(kind));
            separator = ", ";
        }
        buf_printf(&d->out, "], by-hand: [%s]}\n", buf_cstr(&host->ports));
    }
}

static void print_homes(const struct record *r, struct buf *out) {
    struct site_list sites = sites_list(r);
    const char *heading = "homes:\n";
    for (unsigned i = 0; i < sites.count; i++) {
        unsigned shards = 0, only = 0;
        for (const struct record_group *g = r->groups; g < r->groups + r->group_count; g++) {
            if (strcmp(g->home.site, sites.names[i]) != 0) continue;
            shards++;
            only += g->home.only;
        }
        if (shards == 0) continue;
        buf_printf(out, "%s  - {site: '%s', shards: %u, only: %s, pins: [", heading, sites.names[i], shards,
                   only ? "yes" : "no");
        heading = "";
        for (unsigned k = 0, count = 0; k < r->pin_home_count; k++) {
            if (strcmp(r->pin_homes[k].home.site, sites.names[i]) != 0) continue;
            if (count++) buf_append_str(out, ", ");
            append_quoted(out, r->pin_homes[k].pin.name);
        }
        buf_append_str(out, "]}\n");
    }
}

static void print_sizes(struct description *d) {
    const struct record *r = &d->view.record;
    unsigned members = 0, acks = 0;
    int64_t down_after_ms = record_setting_number(r->groups, "down-after-milliseconds", 0);
    enum acks_from from = ACKS_ANYWHERE;
    bool is_uniform = true;
    for (const struct record_group *g = r->groups; g < r->groups + r->group_count; g++) {
        if (g->member_count > members) members = g->member_count;
        if (record_acks(g) > acks) acks = record_acks(g);
        if (record_setting_number(g, "down-after-milliseconds", 0) != down_after_ms) down_after_ms = 0;
        if (record_acks_from(g) > from) from = record_acks_from(g);
        is_uniform &= g->member_count == r->groups->member_count && record_acks(g) == record_acks(r->groups);
    }
    if (!is_uniform)
        buf_append_str(&d->out, "# The shards differ in replicas or acks. These are the highest numbers.\n");
    buf_printf(&d->out, "shards: %u\nreplicas: %u\nsentinels: %u\nacks: %u\n", r->group_count, members - 1,
               r->sentinel_count, acks);
    if (from != ACKS_ANYWHERE) buf_printf(&d->out, "acks-zone: %s\n", zones_demand_name(from));
    if (r->standby[0]) buf_printf(&d->out, "standby: '%s'\n", r->standby);
    print_homes(r, &d->out);
    if (down_after_ms) buf_printf(&d->out, "down-after-milliseconds: %lld\n", (long long)down_after_ms);
    buf_printf(&d->out, "ports: {sentinel: %u", r->sentinels->port);
    if (d->proxy_port) buf_printf(&d->out, ", proxy: %u", d->proxy_port);
    buf_append_str(&d->out, "}\n");
}

/* --- passwords and certificates --- */

static bool reach(struct description *d, const char *address, char *password) {
    d->link.login = (struct resp_credentials){.password = password};
    return ctl_link_reach(&d->link, address, CTL_GIVE_UP_MS);
}

static char *password_of(const struct description *d, enum process_kind kind) {
    const struct ctl *c = d->c;
    return kind == PROCESS_SENTINEL || c->server_login.password == NULL ? c->link.login.password
                                                                        : c->server_login.password;
}

/* A kind without a key of its own has the servers' password. */
static void print_passwords(struct description *d) {
    static const char *const keys[] = {"password-file", "sentinel-password-file", "proxy-password-file"};
    static const char *const files[] = {"password", "sentinel-password", "proxy-password"};
    for (enum process_kind kind = 0; kind < PROCESS_KINDS; kind++) {
        if (d->addresses[kind].count == 0) continue;
        const char *address = d->addresses[kind].items[0].bytes;
        d->needs_password[kind] = !reach(d, address, NULL) && d->link.login_rejected;
        bool has_servers_password = kind != PROCESS_SERVER && d->needs_password[PROCESS_SERVER] &&
                                    reach(d, address, password_of(d, PROCESS_SERVER));
        if (d->needs_password[kind] && !has_servers_password)
            buf_printf(&d->out, "%s: %s  # create this file, with the %s password\n", keys[kind], files[kind],
                       kind == PROCESS_PROXY    ? "proxies'"
                       : kind == PROCESS_SERVER ? "servers'"
                                                : "sentinels'");
        if (!d->needs_password[kind] && has_servers_password)
            buf_printf(&d->out,
                       "# The %s %s has no password. 'torc-ctl apply' will give it that of the servers.\n",
                       process_kind_name(kind), address);
    }
}

static void print_tls(struct description *d) {
    const struct tls_conf *tls = &d->c->link.tls.conf;
    const char *const paths[] = {tls->client_cert_file, tls->client_key_file, tls->ca_file};
    static const char *const keys[] = {"cert-file", "key-file", "ca-cert-file"};
    if (!d->c->link.use_tls) return;
    buf_append_str(&d->out, "tls:  # for torc-ctl and for new processes\n");
    for (size_t i = 0; i < CONF_COUNT(keys); i++) {
        buf_printf(&d->out, "  %s: ", keys[i]);
        append_quoted(&d->out, paths[i] ? paths[i] : "");
        buf_append_char(&d->out, '\n');
    }
}

/* --- options --- */

/* The options that a new server needs in order to be like the others. */
static bool is_worth_copying(const struct description *d, const struct conf_line *line) {
    return slice_is(line->word[2], "shared") || slice_is(line->word[0], "databases") ||
           slice_is(line->word[0], "cluster-enabled") ||
           (slice_is(line->word[0], "protected-mode") && !d->needs_password[PROCESS_SERVER]);
}

/* Returns false if the server does not have the option. */
static bool find_value(struct slice config, const char *name, struct buf *out) {
    struct buf key = {0};
    buf_printf(&key, "\r\n%s\r\n$", name);
    bool has = memmem(config.ptr, config.len, key.ptr, key.len) != NULL;
    buf_deinit(&key);
    ctl_field(config, name, out);
    return has;
}

static void print_option(struct description *d, const struct texts *configs, const struct conf_line *line,
                         struct buf *out) {
    const char *name = line->word[0].ptr;
    struct buf first = {0}, other = {0};
    bool is_known = find_value(text_slice(configs->items), name, &first), is_uniform = true;
    for (size_t i = 1; is_known && i < configs->count; i++)
        is_uniform &= !find_value(text_slice(&configs->items[i]), name, &other) ||
                      strcmp(buf_cstr(&first), buf_cstr(&other)) == 0;
    if (!is_uniform) {
        buf_printf(&d->out, "# The servers differ in '%s', so it is left out.\n", name);
    } else if (!is_utf8(buf_cstr(&first))) {
        buf_printf(&d->out, "# The value of '%s' is not UTF-8, so it is left out.\n", name);
    } else if (is_known && strcmp(buf_cstr(&first), line->word[3].ptr) != 0) {
        buf_printf(out, "  %s: ", name);
        append_quoted(out, buf_cstr(&first));
        buf_append_char(out, '\n');
    }
    buf_deinit(&first);
    buf_deinit(&other);
}

static bool read_configs(struct description *d, struct texts *configs) {
    const struct texts *servers = &d->addresses[PROCESS_SERVER];
    for (size_t i = 0; i < servers->count; i++) {
        const char *address = servers->items[i].bytes;
        const struct buf *reply = reach(d, address, password_of(d, PROCESS_SERVER))
                                      ? ctl_command(&d->link, "CONFIG", "GET", "*", NULL)
                                      : NULL;
        if (!ctl_is_ok(&d->link, reply))
            return ctl_error(d->c, "the server %s cannot be asked: %s%s", address, d->link.why,
                             d->link.login_rejected ? " (--server-password)" : "");
        texts_add(configs, buf_slice(reply), 0);
    }
    return true;
}

/* Prints the options whose values are not those of a server that `up` starts. */
static bool print_options(struct description *d) {
    struct texts configs = {0};
    struct buf defaults = {0}, options = {0};
    bool ok = read_configs(d, &configs) &&
              (program_describe(PROCESS_SERVER, SLICE("cluster-enabled yes\n"), &defaults) ||
               ctl_error(d->c, "%s", buf_cstr(&defaults)));
    for (const char *at = buf_cstr(&defaults), *end; ok && (end = strchr(at, '\n')); at = end + 1) {
        struct conf_line line;
        if (!conf_line_split((struct slice){at, (size_t)(end - at)}, &line)) continue;
        if (line.count >= 4 && is_worth_copying(d, &line)) print_option(d, &configs, &line, &options);
        conf_line_deinit(&line);
    }
    if (options.len) buf_printf(&d->out, "options:\n%s", buf_cstr(&options));
    texts_clear(&configs);
    buf_deinit(&defaults);
    buf_deinit(&options);
    return ok;
}

static bool describe(struct description *d, const char *proxies) {
    struct ctl *c = d->c;
    const struct record *r = &d->view.record;
    if (c->link.login.user || c->server_login.user)
        return ctl_error(c, "a deployment file logs in as the user 'default'; give that user's passwords");
    if (!view_fetch(&d->view, &c->link)) return ctl_error(c, "the record cannot be read: %s", c->link.why);
    if (r->group_count == 0) return ctl_error(c, "the sentinels know no server");
    if (r->group_count > 1 && r->owner == NULL)
        return ctl_error(c, "the sentinels manage several groups that are no shards. One file describes one "
                            "group or one cluster");
    if (!list_processes(d, proxies)) return false;
    print_machines(d);
    print_sizes(d);
    print_passwords(d);
    print_tls(d);
    return print_options(d);
}

int describe_run(struct ctl *c, const char *proxies) {
    struct description d = {.c = c};
    ctl_server_link_init(c, &d.link);
    bool ok = describe(&d, proxies);
    if (ok && c->json) ctl_print_event("file", buf_cstr(&d.out));
    if (ok && !c->json) fputs(buf_cstr(&d.out), stdout);
    for (unsigned i = 0; i < d.host_count; i++)
        buf_deinit(&d.hosts[i].ports);
    for (enum process_kind kind = 0; kind < PROCESS_KINDS; kind++)
        texts_clear(&d.addresses[kind]);
    mem_free(d.hosts);
    buf_deinit(&d.out);
    view_deinit(&d.view);
    ctl_link_deinit(&d.link);
    return ok ? 0 : ctl_fail("describe", c->error);
}
