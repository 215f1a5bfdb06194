/* Reads the deployment file's document. Each mapping is first matched against its list of keys, so an unknown
 * or repeated key is an error like a wrong value. */
#include "ctl/deployment/file.h"
#include "common/backup/moments.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/conf/conf_posix.h"
#include "common/conf/conf_words.h"
#include "common/io/io_stream.h"
#include "common/sites/zones.h"
#include "ctl/core/size_text.h"
#include "ctl/deployment/image.h"
#include "ctl/deployment/yaml_text.h"
#include <ctype.h>
#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#define PLANTED_ERROR                                                                                        \
    "belongs to the user " SERVICE_USER ", so root does not trust it. Check it, and give it to root"

#define ZONE_MAX     63
#define FOLDER_MAX   2048
#define ALPHANUMERIC "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

static const char *const kind_names[PROCESS_KINDS + 1] = {"server", "sentinel", "proxy", NULL};

const char *process_kind_name(enum process_kind kind) {
    return kind_names[kind];
}

struct reader {
    struct deployment *d;
    yaml_document_t document;
    struct buf *error;
};

/* --- nodes. A function that reads a value accepts NULL for a missing key, and then changes nothing. --- */

__attribute__((format(printf, 3, 4))) static bool fail(struct reader *r, unsigned line, const char *format,
                                                       ...) {
    va_list args;
    va_start(args, format);
    buf_printf(r->error, "%s:%u: ", r->d->path, line);
    buf_vprintf(r->error, format, args);
    va_end(args);
    return false;
}

static yaml_node_t *node_at(struct reader *r, int index) {
    return yaml_document_get_node(&r->document, index);
}

static bool is_made_of(const char *text, const char *allowed) {
    return text && text[0] && text[strspn(text, allowed)] == '\0';
}

static int index_in(const char *const *names, const char *name) {
    for (int i = 0; name && names[i]; i++)
        if (strcmp(names[i], name) == 0) return i;
    return -1;
}

/* The items of a list. Any other node counts as a list of itself. */
static unsigned item_count(const yaml_node_t *node) {
    if (node->type != YAML_SEQUENCE_NODE) return 1;
    return (unsigned)(node->data.sequence.items.top - node->data.sequence.items.start);
}

static yaml_node_t *item_at(struct reader *r, yaml_node_t *node, unsigned i) {
    return node->type == YAML_SEQUENCE_NODE ? node_at(r, node->data.sequence.items.start[i]) : node;
}

static bool fail_unknown_key(struct reader *r, const yaml_node_t *key, const char *const *keys) {
    const char *name = text_of(key) ? text_of(key) : "";
    int len = (int)strspn(name, ALPHANUMERIC "-_"); /* what follows may be a value, such as a password */
    if (name[len] || len == 0)
        return fail(
            r, line_of(key),
            "'%.*s' is followed by an unexpected character; write 'key: value' with an ordinary blank "
            "after the colon, and indent with ordinary blanks",
            len, name);
    fail(r, line_of(key), "unknown key '%.60s'; the keys here are", name);
    for (int i = 0; keys[i]; i++)
        buf_printf(r->error, "%s %s", i ? "," : "", keys[i]);
    return false;
}

/* Puts the value of keys[i] into values[i], which must be NULL before. */
static bool read_mapping(struct reader *r, const yaml_node_t *node, const char *what, const char *const *keys,
                         yaml_node_t **values) {
    if (node->type != YAML_MAPPING_NODE)
        return fail(r, line_of(node), "%s must consist of 'key: value' entries, with a blank after the colon",
                    what);
    for (yaml_node_pair_t *pair = node->data.mapping.pairs.start; pair < node->data.mapping.pairs.top;
         pair++) {
        const yaml_node_t *key = node_at(r, pair->key);
        int i = index_in(keys, text_of(key));
        if (i < 0) return fail_unknown_key(r, key, keys);
        if (values[i]) return fail(r, line_of(key), "'%s' is given twice", keys[i]);
        values[i] = node_at(r, pair->value);
        if (is_null(values[i])) return fail(r, line_of(key), "'%s' has no value", keys[i]);
    }
    return true;
}

static bool read_number(struct reader *r, const yaml_node_t *node, const char *key, unsigned min,
                        unsigned max, unsigned *out) {
    uint64_t value;
    if (node == NULL) return true;
    const char *text = text_of(node);
    if (text == NULL || !num_parse_uint64(text, strlen(text), &value) || value < min || value > max)
        return fail(r, line_of(node), "'%s' must be a whole number from %u to %u", key, min, max);
    *out = (unsigned)value;
    return true;
}

/* A relative path begins at the file's folder. */
static bool read_path(struct reader *r, const yaml_node_t *node, const char *key, char **out) {
    if (node == NULL) return true;
    const char *text = text_of(node), *file = r->d->path;
    if (text == NULL || text[0] == '\0' || text[0] == '~' || strchr(text, '\n') ||
        strlen(text) + strlen(file) > FOLDER_MAX)
        return fail(r, line_of(node), "'%s' must be a path, absolute or relative to this file", key);
    struct buf path = {0};
    if (text[0] != '/') buf_append(&path, file, (size_t)(strrchr(file, '/') + 1 - file));
    if (strcmp(text, ".") != 0) buf_append_str(&path, text);
    while (path.len > 1 && path.ptr[path.len - 1] == '/')
        path.len--;
    mem_free(*out);
    *out = mem_strdup(buf_cstr(&path));
    buf_deinit(&path);
    return true;
}

/* /etc/torc belongs to the services' user, who must not choose what root reads and writes. Returns the mode
 * of such a file or link, or 0. */
static mode_t mode_if_planted(const char *path) {
    const struct passwd *user = geteuid() == 0 ? getpwnam(SERVICE_USER) : NULL;
    struct stat file;
    return user && lstat(path, &file) == 0 && file.st_uid == user->pw_uid ? file.st_mode : 0;
}

static bool read_unless_planted_link(const char *path, struct buf *content, struct buf *error) {
    struct conf_error err;
    bool absent;
    if (S_ISLNK(mode_if_planted(path)))
        buf_printf(error, "%s " PLANTED_ERROR, path);
    else if (!conf_posix_files.read(NULL, path, content, &absent, &err))
        buf_printf(error, "cannot read %s: %s", path, err.text);
    else
        return true;
    return false;
}

static bool read_named_file(struct reader *r, const yaml_node_t *node, const char *key, char **path,
                            struct buf *content) {
    struct buf why = {0};
    bool ok = read_path(r, node, key, path) && (read_unless_planted_link(*path, content, &why) ||
                                                fail(r, line_of(node), "%s", buf_cstr(&why)));
    buf_deinit(&why);
    return ok;
}

/* --- machines --- */

static bool read_host(struct reader *r, const yaml_node_t *node, struct deployment_machine *machine) {
    struct io_addr address;
    const char *host = text_of(node);
    bool is_address = is_made_of(host, ALPHANUMERIC ".:") && io_addr_parse(&address, host, 1);
    bool is_name = is_made_of(host, ALPHANUMERIC ".-_") && !is_made_of(host, "0123456789.");
    if ((!is_address && !is_name) || strlen(host) > RECORD_HOST_MAX || is_made_of(host, "0.:"))
        return fail(r, line_of(node), "a host must be one machine's IP address or name, without a port");
    if (deployment_machine_at(r->d, host) >= 0) return fail(r, line_of(node), "%s is listed twice", host);
    machine->host = mem_strdup(host);
    return true;
}

/* `what` is "zone" or "site". */
static bool read_location(struct reader *r, const yaml_node_t *node, const char *what, char **out) {
    if (node == NULL) return true;
    if (!is_made_of(text_of(node), ALPHANUMERIC ".-_") || strlen(text_of(node)) > ZONE_MAX)
        return fail(r, line_of(node), "a %s's name has up to %d letters, digits, '.', '-' and '_'", what,
                    ZONE_MAX);
    *out = mem_strdup(text_of(node));
    return true;
}

static bool read_kinds(struct reader *r, yaml_node_t *node, struct deployment_machine *machine) {
    for (int kind = 0; kind < PROCESS_KINDS; kind++)
        machine->runs[kind] = node == NULL;
    for (unsigned i = 0; node && i < item_count(node); i++) {
        int kind = index_in(kind_names, text_of(item_at(r, node, i)));
        if (kind < 0) return fail(r, line_of(node), "'run' must list some of [server, sentinel, proxy]");
        machine->runs[kind] = true;
    }
    return true;
}

static bool read_by_hand(struct reader *r, yaml_node_t *node, struct deployment_machine *machine) {
    if (node == NULL) return true;
    machine->by_hand = mem_alloc(item_count(node) * sizeof(*machine->by_hand));
    for (unsigned i = 0, port = 0; i < item_count(node); i++) {
        if (!read_number(r, item_at(r, node, i), "by-hand", 1, UINT16_MAX, &port)) return false;
        machine->by_hand[machine->by_hand_count++] = (uint16_t)port;
    }
    return true;
}

static bool read_machine(struct reader *r, yaml_node_t *node, struct deployment_machine *machine) {
    enum { HOST, ZONE, FOLDER, RUN, BY_HAND, SITE, DISK_DIR, KEYS };
    static const char *const keys[KEYS + 1] = {"host",    "zone", "folder",  "run",
                                               "by-hand", "site", "disk-dir"};
    yaml_node_t *values[KEYS] = {0};
    machine->line = line_of(node);
    machine->folder = mem_strdup(r->d->folder);
    if (r->d->disk_dir) machine->disk_dir = mem_strdup(r->d->disk_dir);
    if (node->type == YAML_SCALAR_NODE)
        values[HOST] = node;
    else if (!read_mapping(r, node, "a machine", keys, values))
        return false;
    if (values[HOST] == NULL) return fail(r, machine->line, "this machine has no 'host'");
    return read_host(r, values[HOST], machine) &&
           read_location(r, values[ZONE], keys[ZONE], &machine->zone) &&
           read_location(r, values[SITE], keys[SITE], &machine->site) &&
           read_path(r, values[FOLDER], keys[FOLDER], &machine->folder) &&
           read_path(r, values[DISK_DIR], keys[DISK_DIR], &machine->disk_dir) &&
           read_kinds(r, values[RUN], machine) && read_by_hand(r, values[BY_HAND], machine);
}

static unsigned count_running(const struct deployment *d, enum process_kind kind) {
    unsigned count = 0;
    for (unsigned i = 0; i < d->machine_count; i++)
        count += d->machines[i].runs[kind];
    return count;
}

static unsigned count_sites(const struct deployment *d) {
    unsigned count = 0;
    for (unsigned i = 0; i < d->machine_count && d->machines[i].site; i++) {
        unsigned first = 0;
        while (!deployment_is_in_site(&d->machines[first], d->machines[i].site))
            first++;
        count += first == i;
    }
    return count;
}

/* Compares the machine that was read last with the earlier ones. */
static bool check_site(struct reader *r, const struct deployment_machine *machine) {
    if (!machine->site != !r->d->machines[0].site)
        return fail(r, machine->line, "give every machine a site, or none");
    for (const struct deployment_machine *m = r->d->machines; machine->site && m->zone && m < machine; m++)
        if (strcmp(m->zone, machine->zone) == 0 && !deployment_is_in_site(m, machine->site))
            return fail(r, machine->line, "the zone %s is in the site %s already; give this one another name",
                        m->zone, m->site);
    return count_sites(r->d) <= RECORD_SITES_MAX ||
           fail(r, machine->line, "a deployment has at most %d sites", RECORD_SITES_MAX);
}

static bool read_machines(struct reader *r, yaml_node_t *node) {
    struct deployment *d = r->d;
    if (node == NULL)
        return fail(r, 1, "'machines' is missing; it lists the hosts, such as [10.0.0.1, 10.0.0.2]");
    if (item_count(node) < 1 || item_count(node) > DEPLOYMENT_MACHINES_MAX)
        return fail(r, line_of(node), "'machines' must list 1 to %d machines", DEPLOYMENT_MACHINES_MAX);
    d->machines = mem_zalloc(item_count(node) * sizeof(*d->machines));
    for (unsigned i = 0; i < item_count(node); i++) {
        struct deployment_machine *machine = &d->machines[d->machine_count++];
        if (!read_machine(r, item_at(r, node, i), machine)) return false;
        if (!machine->zone != !d->machines[0].zone)
            return fail(r, machine->line, "give every machine a zone, or none");
        if (!check_site(r, machine)) return false;
        if (deployment_is_loopback(machine->host) != deployment_is_loopback(d->machines[0].host))
            return fail(r, machine->line, "a loopback address cannot be reached from the other machines");
    }
    for (int kind = PROCESS_SERVER; kind <= PROCESS_SENTINEL; kind++)
        if (count_running(d, kind) == 0)
            return fail(r, line_of(node), "no machine may run a %s", kind_names[kind]);
    return true;
}

/* --- passwords, TLS, ports, memory and disk --- */

/* A blank line after the password must not become a second password. */
static void split_lines(struct slice text, struct texts *out) {
    while (text.len) {
        struct slice line = conf_take_line(&text);
        if (out->count ? !conf_is_blank(line) : line.len > 0) texts_add(out, line, 0);
    }
}

bool deployment_read_passwords(const char *path, struct texts *passwords, struct buf *error) {
    struct buf content = {0};
    bool is_read = read_unless_planted_link(path, &content, error);
    split_lines(conf_file_text(&content), passwords);
    const char *fault =
        strlen(buf_cstr(&content)) != content.len ? "has zero bytes; save it as UTF-8, not as UTF-16"
        : passwords->count == 0                   ? "has no password"
        : passwords->count > 2 ? "has more than two lines: the password, and during a change the next one"
                               : NULL;
    if (is_read && fault) buf_printf(error, "%s %s", path, fault);
    buf_deinit(&content);
    return is_read && fault == NULL;
}

size_t deployment_distinct_passwords(const struct texts *passwords) {
    bool repeats =
        passwords->count == 2 && slice_eq(text_slice(&passwords->items[0]), text_slice(&passwords->items[1]));
    return passwords->count - repeats;
}

static bool read_passwords(struct reader *r, const yaml_node_t *node, const char *key,
                           enum process_kind kind) {
    if (node == NULL) return true;
    struct buf why = {0};
    char *path = NULL;
    bool ok =
        read_path(r, node, key, &path) && (deployment_read_passwords(path, &r->d->passwords[kind], &why) ||
                                           fail(r, line_of(node), "%s", buf_cstr(&why)));
    buf_deinit(&why);
    mem_free(path);
    return ok;
}

static bool read_tls(struct reader *r, const yaml_node_t *node) {
    static const char *const keys[] = {"cert-file", "key-file", "ca-cert-file", NULL};
    char **paths[] = {&r->d->tls.cert_file, &r->d->tls.key_file, &r->d->tls.ca_file};
    yaml_node_t *values[3] = {0};
    if (node == NULL) return true;
    bool ok = read_mapping(r, node, "'tls'", keys, values);
    for (int i = 0; ok && keys[i]; i++) {
        struct buf content = {0};
        ok = values[i] ? read_named_file(r, values[i], keys[i], paths[i], &content)
                       : fail(r, line_of(node), "'tls' needs '%s'", keys[i]);
        if (ok && !memmem(buf_cstr(&content), content.len, "-----BEGIN", 10))
            ok = fail(r, line_of(values[i]), "%s is not in PEM format", *paths[i]);
        if (ok)
            r->d->tls.written[i] =
                *paths[i] + (text_of(values[i])[0] == '/' ? 0 : strrchr(r->d->path, '/') + 1 - r->d->path);
        buf_deinit(&content);
    }
    return ok;
}

static bool read_ports(struct reader *r, const yaml_node_t *node) {
    enum { VIEW = PROCESS_KINDS, METRICS, KEYS };
    static const char *const keys[KEYS + 1] = {"server", "sentinel", "proxy", "view", "metrics-offset"};
    yaml_node_t *values[KEYS] = {0};
    struct deployment *d = r->d;
    if (node == NULL) return true;
    d->ports_line = line_of(node);
    if (!read_mapping(r, node, "'ports'", keys, values)) return false;
    for (int kind = 0; kind < PROCESS_KINDS; kind++)
        if (!read_number(r, values[kind], keys[kind], 1, UINT16_MAX, &d->ports[kind])) return false;
    return read_number(r, values[VIEW], keys[VIEW], 0, UINT16_MAX, &d->view_port) &&
           read_number(r, values[METRICS], keys[METRICS], 0, UINT16_MAX, &d->metrics_offset);
}

static bool read_memory(struct reader *r, const yaml_node_t *node) {
    int64_t value;
    if (node == NULL) return true;
    const char *text = text_of(node) ? text_of(node) : "";
    size_t len = strlen(text);
    if (len && text[len - 1] == '%' && num_parse_int64(text, len - 1, &value) && value >= 1 && value <= 100)
        r->d->memory_percent = (unsigned)value;
    else if (size_text_parse(slice_of(text), &value) && value >= 1 << 20)
        r->d->memory_bytes = (uint64_t)value;
    else
        return fail(r, line_of(node),
                    "'memory' must be a share such as 75%%, or a size such as 8gb, 1.5gb or 1Gi");
    return true;
}

static bool read_maxdisk(struct reader *r, const yaml_node_t *node) {
    int64_t value;
    if (node == NULL) return true;
    if (text_of(node) == NULL || !size_text_parse(slice_of(text_of(node)), &value))
        return fail(r, line_of(node), "'maxdisk' must be a size such as 100gb");
    r->d->maxdisk_bytes = (uint64_t)value;
    return true;
}

/* --- options --- */

const char *deployment_derived_from(enum process_kind kind, const char *name) {
    static const struct {
        const char *names, *source;
    } rows[] = {
        {" port tls-port metrics-port ", "'ports'"},
        {" dir ", "'folder'"},
        {" disk-dir ", "the key 'disk-dir' of the file or of a machine"},
        {" requirepass requirepass-file requirepass-next requirepass-next-file "
         "masterauth masterauth-file primaryauth sentinel-password "
         "sentinel-password-file server-password server-password-file ",
         "'password-file'"},
        {" tls-cert-file tls-key-file tls-ca-cert-file tls-replication tls-cluster server-tls sentinel-tls ",
         "'tls'"},
        {" availability-zone ", "a machine's 'zone'"},
        {" site ", "a machine's 'site'"},
        {" replicaof slaveof sentinels shard replica pool ", "the layout"},
        {" daemonize pidfile supervised sentinel-managed ", "'torc-ctl up'"},
    };
    char word[80];
    snprintf(word, sizeof(word), " %.70s ", name);
    if (strcmp(name, "down-after-milliseconds") == 0) return "the key of that name at the top of the file";
    if (kind == PROCESS_SENTINEL && strcmp(name, "view-port") == 0) return "'ports'";
    for (size_t i = 0; i < sizeof(rows) / sizeof(*rows); i++)
        if (strstr(rows[i].names, word)) return rows[i].source;
    return NULL;
}

static bool read_option(struct reader *r, enum process_kind kind, const yaml_node_t *key,
                        yaml_node_t *value) {
    char name[64];
    if (!is_made_of(text_of(key), ALPHANUMERIC "-_") || strlen(text_of(key)) >= sizeof(name))
        return fail(r, line_of(key),
                    "this is no option's name; write 'name: value' with a blank after the colon");
    for (size_t i = 0; i <= strlen(text_of(key)); i++)
        name[i] = (char)tolower(text_of(key)[i]);
    if (deployment_derived_from(kind, name))
        return fail(r, line_of(key), "'%s' cannot be an option here, because %s sets it", name,
                    deployment_derived_from(kind, name));
    if (deployment_option(r->d, kind, name))
        return fail(r, line_of(key), "'%s' is given twice; a list gives it several lines", name);
    if (item_count(value) == 0 || is_null(value))
        return fail(r, line_of(key), "'%s' has no value; write \"\" for an empty one", name);
    for (unsigned i = 0; i < item_count(value); i++) {
        const yaml_node_t *item = item_at(r, value, i);
        const char *text = is_plain(item, "true") ? "yes" : is_plain(item, "false") ? "no" : text_of(item);
        if (text == NULL || strpbrk(text, "\r\n"))
            return fail(r, line_of(item), "'%s' must be one line of text, or a list of them", name);
        struct buf translated = {0};
        size_text_translate(name, text, &translated);
        deployment_options_add(&r->d->options[kind], name, buf_cstr(&translated), line_of(item));
        buf_deinit(&translated);
    }
    return true;
}

static bool read_options(struct reader *r, const yaml_node_t *node, const char *key, enum process_kind kind) {
    if (node == NULL) return true;
    if (node->type != YAML_MAPPING_NODE)
        return fail(r, line_of(node),
                    "'%s' must consist of 'name: value' entries, with a blank after the colon", key);
    for (yaml_node_pair_t *pair = node->data.mapping.pairs.start; pair < node->data.mapping.pairs.top; pair++)
        if (!read_option(r, kind, node_at(r, pair->key), node_at(r, pair->value))) return false;
    return true;
}

/* --- the standby, homes and regional keys --- */

static bool site_runs(const struct deployment *d, const char *site, enum process_kind kind) {
    for (unsigned i = 0; i < d->machine_count; i++)
        if (d->machines[i].runs[kind] && deployment_is_in_site(&d->machines[i], site)) return true;
    return false;
}

static bool read_standby(struct reader *r, const yaml_node_t *node) {
    struct deployment *d = r->d;
    if (node == NULL) return true;
    if (!read_location(r, node, "site", &d->standby)) return false;
    if (count_sites(d) != 2 || !site_runs(d, d->standby, PROCESS_SERVER))
        return fail(r, line_of(node), "'standby' must name one of exactly two sites with servers");
    for (const struct deployment_machine *m = d->machines; m < d->machines + d->machine_count; m++)
        if (!site_runs(d, m->site, PROCESS_SERVER) || !site_runs(d, m->site, PROCESS_SENTINEL))
            return fail(r, line_of(node), "with a standby, the site %s needs both servers and sentinels",
                        m->site);
    return true;
}

/* `all` collects the pins of every home. */
static bool read_pins(struct reader *r, yaml_node_t *node, struct deployment_home *home, struct pins *all) {
    struct buf why = {0};
    bool ok = node == NULL || deployment_has_slots(r->d) ||
              fail(r, line_of(node), "pins need 'cluster-enabled: yes'");
    for (unsigned i = 0; ok && node && i < item_count(node); i++) {
        const yaml_node_t *item = item_at(r, node, i);
        struct pin pin;
        ok = (pin_parse(&pin, slice_of(text_of(item) ? text_of(item) : ""), &why) &&
              pins_add(all, &pin, &why) && pins_add(&home->pins, &pin, &why)) ||
             fail(r, line_of(item), "%s", buf_cstr(&why));
    }
    buf_deinit(&why);
    return ok;
}

static bool read_home(struct reader *r, const yaml_node_t *node, struct deployment_home *home,
                      struct pins *all) {
    enum { SITE, COUNT, PINS, ONLY, KEYS };
    static const char *const keys[KEYS + 1] = {"site", "shards", "pins", "only"};
    static const char *const truths[] = {"no", "yes", "false", "true", NULL};
    yaml_node_t *values[KEYS] = {0};
    if (!read_mapping(r, node, "a home", keys, values)) return false;
    const char *site = values[SITE] ? text_of(values[SITE]) : NULL;
    if (!site_runs(r->d, site, PROCESS_SERVER))
        return fail(r, line_of(node), "a home needs a 'site' in which a machine runs servers");
    for (const struct deployment_home *other = r->d->homes; other < home; other++)
        if (strcmp(other->home.site, site) == 0)
            return fail(r, line_of(node), "the home %s is listed twice", site);
    int only = values[ONLY] ? index_in(truths, text_of(values[ONLY])) : 0;
    if (only < 0) return fail(r, line_of(values[ONLY]), "'only' must be 'yes' or 'no'");
    snprintf(home->home.site, sizeof(home->home.site), "%s", site);
    home->home.only = only % 2;
    home->shards = 1;
    return read_number(r, values[COUNT], keys[COUNT], 1, DEPLOYMENT_SHARDS_MAX, &home->shards) &&
           read_pins(r, values[PINS], home, all);
}

/* Two pins of different homes must not cover the same slot or the same keys. */
static bool check_pins(struct reader *r, unsigned line, const struct deployment_home *home,
                       const struct pins *all) {
    for (const struct pin *own = home->pins.all; own < home->pins.all + home->pins.count; own++)
        for (const struct pin *other = all->all; other < all->all + all->count; other++) {
            bool takes_keys = home->home.only && own->db == PIN_NO_DB && other->db != PIN_NO_DB;
            if (!pins_has(&home->pins, other) && (takes_keys || own->slot == other->slot))
                return fail(r, line, "%s and %s cannot have different homes, because %s", own->name,
                            other->name,
                            takes_keys ? "a database's pin comes before prefixes" : "they share a slot");
        }
    return true;
}

static bool read_homes(struct reader *r, yaml_node_t *node) {
    struct deployment *d = r->d;
    struct pins all = {0};
    unsigned shards = 0;
    if (node == NULL) return true;
    if (d->standby)
        return fail(r, line_of(node),
                    "with a standby, all primaries are in the other site, so there are no homes");
    if (item_count(node) > RECORD_SITES_MAX)
        return fail(r, line_of(node), "'homes' lists at most %d sites", RECORD_SITES_MAX);
    d->homes = mem_zalloc((item_count(node) + 1) * sizeof(*d->homes));
    for (; d->home_count < item_count(node); d->home_count++) {
        if (!read_home(r, item_at(r, node, d->home_count), &d->homes[d->home_count], &all)) return false;
        shards += d->homes[d->home_count].shards;
    }
    for (unsigned i = 0; i < d->home_count; i++)
        if (!check_pins(r, line_of(item_at(r, node, i)), &d->homes[i], &all)) return false;
    return shards <= d->shards ||
           fail(r, line_of(node), "the homes have %u shards, but 'shards' is %u", shards, d->shards);
}

/* `history` becomes an option of the servers. It comes after `appendonly`, which it needs. */
static bool read_history(struct reader *r, const yaml_node_t *node) {
    struct deployment_options *options = &r->d->options[PROCESS_SERVER];
    const char *text = node ? text_of(node) : NULL, *appends = deployment_options_find(options, "appendonly");
    int64_t seconds = 0;
    if (node == NULL) return true;
    if (text == NULL || (strcmp(text, "0") != 0 && !span_parse(slice_of(text), &seconds)))
        return fail(r, line_of(node), "'history' must be a time such as 30m, 6h or 1d, of at most a year");
    if (deployment_options_find(options, "history"))
        return fail(r, line_of(node), "give 'history' either here, or under 'options'");
    if (seconds && appends && strcasecmp(appends, "yes") != 0)
        return fail(r, line_of(node),
                    "'history' needs the append-only file, so remove 'appendonly' from 'options'");
    if (seconds && appends == NULL) deployment_options_add(options, "appendonly", "yes", line_of(node));
    deployment_options_add(options, "history", text, line_of(node));
    return true;
}

/* It becomes an option of the proxies. */
static bool read_regional(struct reader *r, yaml_node_t *node) {
    struct buf patterns = {0};
    if (node == NULL) return true;
    bool ok = deployment_option(r->d, PROCESS_PROXY, "regional-keys") == NULL ||
              fail(r, line_of(node), "give either 'regional', or the proxies' option 'regional-keys'");
    for (unsigned i = 0; ok && i < item_count(node); i++) {
        const char *text = text_of(item_at(r, node, i));
        ok = (text && text[0] && !strpbrk(text, " \t\r\n")) ||
             fail(r, line_of(node), "'regional' must list patterns without blanks, such as ['views:*']");
        if (ok) buf_printf(&patterns, "%s%s", i ? " " : "", text);
    }
    if (ok)
        deployment_options_add(&r->d->options[PROCESS_PROXY], "regional-keys", buf_cstr(&patterns),
                               line_of(node));
    buf_deinit(&patterns);
    return ok;
}

/* --- the whole file --- */

enum {
    MACHINES,
    SHARDS,
    REPLICAS,
    SENTINELS,
    ACKS,
    ACKS_ZONE,
    DOWN_AFTER,
    PASSWORD,
    SENTINEL_PASSWORD,
    PROXY_PASSWORD,
    TLS,
    PORTS,
    FOLDER,
    MEMORY,
    MAXDISK,
    DISK_DIR,
    OPTIONS,
    SENTINEL_OPTIONS,
    PROXY_OPTIONS,
    STANDBY,
    HOMES,
    REGIONAL,
    HISTORY,
    TOP_KEYS
};
static const char *const top_keys[TOP_KEYS + 1] = {
    [MACHINES] = "machines",
    [SHARDS] = "shards",
    [REPLICAS] = "replicas",
    [SENTINELS] = "sentinels",
    [ACKS] = "acks",
    [ACKS_ZONE] = "acks-zone",
    [DOWN_AFTER] = "down-after-milliseconds",
    [PASSWORD] = "password-file",
    [SENTINEL_PASSWORD] = "sentinel-password-file",
    [PROXY_PASSWORD] = "proxy-password-file",
    [TLS] = "tls",
    [PORTS] = "ports",
    [FOLDER] = "folder",
    [MEMORY] = "memory",
    [MAXDISK] = "maxdisk",
    [DISK_DIR] = "disk-dir",
    [OPTIONS] = "options",
    [SENTINEL_OPTIONS] = "sentinel-options",
    [PROXY_OPTIONS] = "proxy-options",
    [STANDBY] = "standby",
    [HOMES] = "homes",
    [REGIONAL] = "regional",
    [HISTORY] = "history",
};

/* Whether two servers can be apart as `from` demands, within `site` unless that is NULL. */
static bool has_servers_apart(const struct deployment *d, enum acks_from from, const char *site) {
    const char *first = NULL;
    for (const struct deployment_machine *m = d->machines; m < d->machines + d->machine_count; m++) {
        const char *name = from == ACKS_OTHER_ZONE && m->zone ? m->zone : m->site;
        if (!m->runs[PROCESS_SERVER] || name == NULL || (site && !deployment_is_in_site(m, site))) continue;
        if (first && strcmp(first, name) != 0) return true;
        first = name;
    }
    return false;
}

static bool read_acks(struct reader *r, yaml_node_t **values) {
    static const char *const zones[] = {
        [ACKS_ANYWHERE] = "any", [ACKS_OTHER_ZONE] = "other", [ACKS_OTHER_SITE] = "other-site", NULL};
    struct deployment *d = r->d;
    if (!read_number(r, values[ACKS], top_keys[ACKS], 0, RECORD_MEMBERS_MAX - 1, &d->acks)) return false;
    if (d->acks > d->replicas)
        return fail(r, line_of(values[ACKS]), "'acks' is %u, but a shard has only %u replica(s)", d->acks,
                    d->replicas);
    if (values[ACKS_ZONE] == NULL) return true;
    int choice = index_in(zones, text_of(values[ACKS_ZONE]));
    if (choice < 0)
        return fail(r, line_of(values[ACKS_ZONE]), "'acks-zone' must be 'any', 'other' or 'other-site'");
    d->acks_from = (enum acks_from)choice;
    if (d->acks_from == ACKS_ANYWHERE) return true;
    if (d->acks == 0 || !has_servers_apart(d, d->acks_from, NULL))
        return fail(r, line_of(values[ACKS_ZONE]),
                    "'acks-zone: %s' needs 'acks' of 1 or more, and servers in at least two %ss",
                    zones[choice], zones_noun(d->acks_from));
    for (unsigned i = 0; d->standby && i < d->machine_count; i++)
        if (!has_servers_apart(d, d->acks_from, d->machines[i].site))
            return fail(r, line_of(values[ACKS_ZONE]),
                        "a standby acknowledges no writes, and %s alone cannot meet 'acks-zone: %s'",
                        d->machines[i].site, zones[choice]);
    return true;
}

static bool read_sizes(struct reader *r, yaml_node_t **values) {
    struct deployment *d = r->d;
    unsigned machines = count_running(d, PROCESS_SERVER);
    d->shards = 1;
    d->replicas = machines < 3 ? machines - 1 : 2;
    if (d->standby && machines > 3) d->replicas = 3;
    if (!read_number(r, values[SHARDS], top_keys[SHARDS], 1, DEPLOYMENT_SHARDS_MAX, &d->shards) ||
        !read_number(r, values[REPLICAS], top_keys[REPLICAS], 0, 15, &d->replicas))
        return false;
    d->sentinels = d->machine_count == 1 && d->replicas == 0 ? 1 : 3;
    return read_number(r, values[SENTINELS], top_keys[SENTINELS], 1,
                       RECORD_SENTINELS_MAX / (d->standby ? 2 : 1), &d->sentinels) &&
           read_number(r, values[DOWN_AFTER], top_keys[DOWN_AFTER], 1, INT32_MAX, &d->down_after_ms) &&
           read_acks(r, values);
}

/* What no single key shows. */
static bool check_combinations(struct reader *r, yaml_node_t **values) {
    const struct deployment *d = r->d;
    const char *protected_mode = deployment_option(d, PROCESS_SERVER, "protected-mode");
    if (values[MEMORY] && deployment_option(d, PROCESS_SERVER, "maxmemory"))
        return fail(r, line_of(values[MEMORY]),
                    "give either 'memory' for a machine, or the option 'maxmemory' for each server");
    if (values[MAXDISK] && deployment_option(d, PROCESS_SERVER, "maxdisk"))
        return fail(r, line_of(values[MAXDISK]),
                    "give 'maxdisk' either here for a machine, or as an option for each server");
    if (!deployment_has_slots(d) && d->shards > 1)
        return fail(r, line_of(values[SHARDS]), "several shards need 'cluster-enabled: yes'");
    if (values[PASSWORD] == NULL && !deployment_is_loopback(d->machines[0].host) &&
        !(protected_mode && strcasecmp(protected_mode, "no") == 0))
        return fail(
            r, line_of(values[MACHINES]),
            "servers on a network need 'password-file'. To let in everything that reaches them, give the "
            "option 'protected-mode: no' instead");
    return true;
}

static bool read_root(struct reader *r, const yaml_node_t *root) {
    struct deployment *d = r->d;
    yaml_node_t *values[TOP_KEYS] = {0};
    if (root == NULL) return read_machines(r, NULL);
    if (!read_mapping(r, root, "the file", top_keys, values) ||
        !read_path(r, values[FOLDER], top_keys[FOLDER], &d->folder) ||
        !read_path(r, values[DISK_DIR], top_keys[DISK_DIR], &d->disk_dir) ||
        !read_machines(r, values[MACHINES]) || !read_standby(r, values[STANDBY]) || !read_sizes(r, values) ||
        !read_tls(r, values[TLS]) || !read_ports(r, values[PORTS]) || !read_memory(r, values[MEMORY]) ||
        !read_maxdisk(r, values[MAXDISK]))
        return false;
    for (int kind = 0; kind < PROCESS_KINDS; kind++)
        if (!read_passwords(r, values[PASSWORD + kind], top_keys[PASSWORD + kind], kind) ||
            !read_options(r, values[OPTIONS + kind], top_keys[OPTIONS + kind], kind))
            return false;
    for (int kind = PROCESS_SENTINEL; kind < PROCESS_KINDS; kind++)
        if (values[PASSWORD + kind] == NULL) texts_copy(&d->passwords[kind], &d->passwords[PROCESS_SERVER]);
    return read_homes(r, values[HOMES]) && read_regional(r, values[REGIONAL]) &&
           read_history(r, values[HISTORY]) && check_combinations(r, values);
}

static bool has_chosen_memory(const struct deployment *d, struct slice text) {
    struct buf line = {0};
    buf_printf(&line, DEPLOYMENT_CHOSEN_MEMORY, d->memory_percent, d->memory_percent);
    bool has_line = d->machine_count == 1 && memmem(text.ptr, text.len, line.ptr, line.len);
    buf_deinit(&line);
    return has_line;
}

bool deployment_parse(struct deployment *d, const char *path, struct slice text, struct buf *error) {
    struct reader r = {.d = d, .error = error};
    *d = (struct deployment){
        .path = mem_strdup(path),
        .folder = mem_strdup(image_lasting_folder(DEPLOYMENT_FOLDER)),
        .ports = {[PROCESS_SERVER] = 7001, [PROCESS_SENTINEL] = 26379, [PROCESS_PROXY] = 6379},
        .ports_line = 1};
    if (!yaml_text_load(&r.document, path, text, error)) return false;
    bool ok = read_root(&r, yaml_document_get_root_node(&r.document));
    yaml_document_delete(&r.document);
    d->adapts_memory = ok && has_chosen_memory(d, text);
    return ok;
}

bool deployment_read_trusted(const char *path, struct buf *text, struct buf *error) {
    struct conf_error err;
    bool absent;
    if (mode_if_planted(path))
        buf_printf(error, "%s " PLANTED_ERROR, path);
    else if (!conf_posix_files.read(NULL, path, text, &absent, &err))
        buf_printf(error, "%s: %s", path, err.text);
    else
        return true;
    return false;
}

bool deployment_load(struct deployment *d, const char *path, struct buf *error) {
    struct buf text = {0}, absolute = {0};
    struct conf_error err;
    *d = (struct deployment){0};
    bool ok = conf_posix_files.absolute(NULL, path, &absolute, &err);
    if (!ok) buf_printf(error, "%s: %s", path, err.text);
    ok = ok && deployment_read_trusted(path, &text, error) &&
         deployment_parse(d, buf_cstr(&absolute), buf_slice(&text), error);
    buf_deinit(&text);
    buf_deinit(&absolute);
    return ok;
}

void deployment_deinit(struct deployment *d) {
    for (unsigned i = 0; i < d->machine_count; i++) {
        mem_free(d->machines[i].host);
        mem_free(d->machines[i].zone);
        mem_free(d->machines[i].site);
        mem_free(d->machines[i].folder);
        mem_free(d->machines[i].disk_dir);
        mem_free(d->machines[i].by_hand);
        texts_clear(&d->machines[i].addresses);
    }
    for (int kind = 0; kind < PROCESS_KINDS; kind++) {
        texts_clear(&d->passwords[kind]);
        texts_clear(&d->former_passwords[kind]);
        deployment_options_deinit(&d->options[kind]);
    }
    mem_free(d->machines);
    mem_free(d->standby);
    mem_free(d->homes);
    mem_free(d->tls.cert_file);
    mem_free(d->tls.key_file);
    mem_free(d->tls.ca_file);
    mem_free(d->folder);
    mem_free(d->disk_dir);
    mem_free(d->path);
    *d = (struct deployment){0};
}

/* --- lookups --- */

void deployment_options_add(struct deployment_options *options, const char *name, const char *value,
                            unsigned line) {
    options->all = mem_realloc(options->all, (options->count + 1) * sizeof(*options->all));
    options->all[options->count++] = (struct deployment_option){mem_strdup(name), mem_strdup(value), line};
}

void deployment_options_deinit(struct deployment_options *options) {
    for (unsigned i = 0; i < options->count; i++) {
        mem_free(options->all[i].name);
        mem_free(options->all[i].value);
    }
    mem_free(options->all);
    *options = (struct deployment_options){0};
}

int deployment_machine_at(const struct deployment *d, const char *host) {
    for (unsigned i = 0; i < d->machine_count; i++)
        if (d->machines[i].host && strcasecmp(d->machines[i].host, host) == 0) return (int)i;
    for (unsigned i = 0; i < d->machine_count; i++)
        if (texts_find(&d->machines[i].addresses, slice_of(host))) return (int)i;
    return -1;
}

bool deployment_is_in_site(const struct deployment_machine *machine, const char *site) {
    return machine->site && site && strcmp(machine->site, site) == 0;
}

enum acks_from deployment_acks_from(const struct deployment *d, const struct record_home *home) {
    if (!home->only || d->acks_from == ACKS_ANYWHERE) return d->acks_from;
    return has_servers_apart(d, ACKS_OTHER_ZONE, home->site) ? ACKS_OTHER_ZONE : ACKS_ANYWHERE;
}

const char *deployment_options_find(const struct deployment_options *options, const char *name) {
    for (unsigned i = options->count; i-- > 0;)
        if (strcmp(options->all[i].name, name) == 0) return options->all[i].value;
    return NULL;
}

const char *deployment_option(const struct deployment *d, enum process_kind kind, const char *name) {
    return deployment_options_find(&d->options[kind], name);
}

bool deployment_divides(const struct deployment *d, const char *name) {
    if (strcmp(name, "maxdisk") == 0) return d->maxdisk_bytes;
    return strcmp(name, "maxmemory") == 0 && (d->memory_bytes || d->memory_percent);
}

bool deployment_has_slots(const struct deployment *d) {
    const char *value = deployment_option(d, PROCESS_SERVER, "cluster-enabled");
    return value == NULL || strcasecmp(value, "no") != 0;
}

char *deployment_password(const struct deployment *d, enum process_kind kind) {
    const struct texts *lines = &d->passwords[kind];
    return lines->count ? lines->items[d->sends_last_password ? lines->count - 1 : 0].bytes : NULL;
}

bool deployment_is_by_hand(const struct deployment_machine *machine, unsigned port) {
    for (unsigned i = 0; i < machine->by_hand_count; i++)
        if (machine->by_hand[i] == port) return true;
    return false;
}

bool deployment_is_loopback(const char *host) {
    struct io_addr address;
    return io_addr_parse(&address, host, 1) ? io_addr_is_loopback(&address)
                                            : strcasecmp(host, "localhost") == 0;
}
