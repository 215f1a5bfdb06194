/* Translates a nutcracker.yml, read event by event with libyaml, into the proxy's configuration. One table
 * says what each key means. Settings that the proxy cannot honour are rejected if they affect which data
 * is served or which clients may connect, and ignored otherwise. */
#include "proxy/nutcracker.h"
#include "common/base/num.h"
#include "common/conf/conf_posix.h"
#include <yaml.h>

/* twemproxy omits this port from a server's default name. */
#define PORT_UNNAMED 11211

struct reader {
    yaml_parser_t parser;
    struct buf *out;
    struct buf later; /* extra output lines, appended after the pool's own */
    unsigned line;    /* the current line number of `out` */
    struct conf_error *err;
    unsigned seen; /* bit i: the pool has set keys[i] */
    bool wanted;   /* the current pool is the one being translated */
};

static bool fail_at(struct reader *r, size_t line, const char *what, const char *why) {
    return conf_fail(r->err, "line %zu: '%.100s' %s", line + 1, what, why);
}

/* Pads the output up to the YAML's line number, so that later errors name the right line. */
static struct buf *begin(struct reader *r, size_t line) {
    while (r->line < line + 1) {
        buf_append_char(r->out, '\n');
        r->line++;
    }
    return r->out;
}

static void put(struct reader *r, size_t line, const char *name, struct slice value) {
    struct buf *out = begin(r, line);
    buf_printf(out, "%s ", name);
    buf_append_quoted(out, value.ptr, value.len);
    buf_append_char(out, '\n');
    r->line++;
}

static void put_later(struct reader *r, const char *name, struct slice value) {
    buf_printf(&r->later, "%s ", name);
    buf_append_quoted(&r->later, value.ptr, value.len);
    buf_append_char(&r->later, '\n');
}

/* --- the meaning of keys --- */

enum kind {
    WORD,
    SWITCH,
    SECONDS,
    LISTEN,
    HASH,
    DISTRIBUTION,
    PASSWORD,
    DATABASE,
    PROTOCOL,
    NOTHING,
    SERVERS
};

static const struct key {
    const char *name;
    enum kind kind;
    const char *option;
    const char *otherwise; /* our line for twemproxy's default; NULL: the defaults agree */
} keys[] = {
    {"listen", LISTEN, NULL, NULL},
    {"client_connections", WORD, "maxclients", NULL},
    {"hash", HASH, "pool-hash", "pool-hash fnv1a_64"},
    {"hash_tag", WORD, "pool-hash-tag", "pool-hash-tag \"\""},
    {"distribution", DISTRIBUTION, NULL, NULL},
    {"timeout", WORD, "request-timeout", NULL},
    {"backlog", WORD, "tcp-backlog", NULL},
    {"tcpkeepalive", SECONDS, "tcp-keepalive", NULL},
    {"redis", PROTOCOL, NULL, NULL},
    {"redis_auth", PASSWORD, "requirepass", NULL},
    {"redis_db", DATABASE, NULL, NULL},
    {"auto_eject_hosts", SWITCH, "pool-auto-eject", "pool-auto-eject no"},
    {"server_retry_timeout", WORD, "pool-retry-timeout", NULL},
    {"server_failure_limit", WORD, "pool-failure-limit", NULL},
    {"preconnect", NOTHING, NULL, NULL},
    {"server_connections", NOTHING, NULL, NULL},
    {"reuse_port", NOTHING, NULL, NULL},
    {"servers", SERVERS, NULL, NULL},
};
enum { KEYS = sizeof(keys) / sizeof(keys[0]) };

/* Added to every pool. twemproxy has no protected mode: `listen` alone limits access. */
static const char always[] = "pool-distribution ketama\nprotected-mode no\n";

static bool is_true(struct slice value) {
    return slice_is(value, "true") || slice_is(value, "yes") || slice_is(value, "on") || slice_is(value, "1");
}

static bool take_listen(struct reader *r, size_t line, struct slice value) {
    const char *colon = value.len ? memrchr(value.ptr, ':', value.len) : NULL;
    int64_t port;
    if (value.len && value.ptr[0] == '/')
        return fail_at(r, line, value.ptr, "is a Unix socket, which is not supported for listening");
    if (colon == NULL || !num_parse_int64(colon + 1, (size_t)(value.ptr + value.len - colon - 1), &port))
        return fail_at(r, line, value.ptr, "is not host:port");
    struct slice host = {value.ptr, (size_t)(colon - value.ptr)};
    put(r, line, "port", (struct slice){colon + 1, (size_t)(value.ptr + value.len - colon - 1)});
    put_later(r, "bind", host.len ? host : SLICE("*"));
    return true;
}

/* host:port:weight [name] */
static bool take_server(struct reader *r, size_t line, struct slice value) {
    const char *end = value.ptr + value.len, *space = value.len ? memchr(value.ptr, ' ', value.len) : NULL;
    struct slice at = {value.ptr, (size_t)((space ? space : end) - value.ptr)}, name = {end, 0};
    const char *weight = at.len ? memrchr(at.ptr, ':', at.len) : NULL;
    const char *port = weight ? memrchr(at.ptr, ':', (size_t)(weight - at.ptr)) : NULL;
    if (value.len && value.ptr[0] == '/')
        return fail_at(r, line, value.ptr, "is a Unix socket, which is not supported for servers");
    if (port == NULL) return fail_at(r, line, value.ptr, "is not host:port:weight and a name");
    while (space && space < end && *space == ' ')
        space++;
    if (space) name = (struct slice){space, (size_t)(end - space)};
    int64_t number = 0;
    num_parse_int64(port + 1, (size_t)(weight - port - 1), &number);
    if (name.len == 0)
        name = (struct slice){at.ptr, (size_t)((number == PORT_UNNAMED ? port : weight) - at.ptr)};
    if (!r->wanted) return true;
    struct buf *out = begin(r, line);
    buf_append_str(out, "pool ");
    buf_append_quoted(out, name.ptr, name.len);
    buf_printf(out, " %.*s %.*s\n", (int)(weight - at.ptr), at.ptr, (int)(at.ptr + at.len - weight - 1),
               weight + 1);
    r->line++;
    return true;
}

static bool take_value(struct reader *r, const struct key *key, size_t line, struct slice value) {
    switch (key->kind) {
    case LISTEN: return take_listen(r, line, value);
    case HASH:
        if (slice_is(value, "hsieh"))
            return fail_at(r, line, value.ptr,
                           "is a hash that is not built; with another one the cache starts cold");
        put(r, line, key->option, value);
        return true;
    case DISTRIBUTION:
        return slice_is(value, "ketama") ||
               fail_at(r, line, value.ptr,
                       "is not served: each change of the servers would lose most keys; ketama is");
    case PROTOCOL:
        return is_true(value) ||
               fail_at(r, line, "redis: false", "is memcached's protocol, which is not spoken");
    case DATABASE:
        return slice_is(value, "0") ||
               fail_at(r, line, value.ptr, "is for clients to say, with SELECT; leave redis_db out");
    case PASSWORD: /* used both by clients and towards servers */
        put(r, line, key->option, value);
        put_later(r, "server-password", value);
        return true;
    case SWITCH: put(r, line, key->option, is_true(value) ? SLICE("yes") : SLICE("no")); return true;
    case SECONDS: put(r, line, key->option, is_true(value) ? SLICE("300") : SLICE("0")); return true;
    case WORD: put(r, line, key->option, value); return true;
    case SERVERS: return fail_at(r, line, value.ptr, "is not a list of servers");
    case NOTHING: return true;
    }
    return true;
}

/* --- the file's structure --- */

/* Reads the next event. The caller frees it with yaml_event_delete. */
static bool next(struct reader *r, yaml_event_t *event) {
    if (yaml_parser_parse(&r->parser, event)) return true;
    return conf_fail(r->err, "line %zu: %s", r->parser.problem_mark.line + 1,
                     r->parser.problem ? r->parser.problem : "invalid YAML");
}

static struct slice text_of(const yaml_event_t *event) {
    return (struct slice){(const char *)event->data.scalar.value, event->data.scalar.length};
}

/* Reads a list of servers up to its end. */
static bool take_servers(struct reader *r) {
    for (;;) {
        yaml_event_t event;
        if (!next(r, &event)) return false;
        bool over = event.type == YAML_SEQUENCE_END_EVENT, ok = over;
        if (event.type == YAML_SCALAR_EVENT)
            ok = take_server(r, event.start_mark.line, text_of(&event));
        else if (!over)
            fail_at(r, event.start_mark.line, "servers", "has an entry that is not a server");
        yaml_event_delete(&event);
        if (over || !ok) return ok;
    }
}

static bool take_key(struct reader *r, const yaml_event_t *name) {
    yaml_event_t value;
    size_t i = 0, line = name->start_mark.line;
    while (i < KEYS && !slice_is(text_of(name), keys[i].name))
        i++;
    if (i == KEYS) return fail_at(r, line, (const char *)name->data.scalar.value, "is not a key of a pool");
    if (!next(r, &value)) return false;
    bool ok;
    r->seen |= 1u << i;
    if (value.type == YAML_SEQUENCE_START_EVENT && keys[i].kind == SERVERS)
        ok = take_servers(r);
    else if (value.type != YAML_SCALAR_EVENT)
        ok = fail_at(r, line, keys[i].name, "has a value of the wrong type");
    else
        ok = !r->wanted || take_value(r, &keys[i], line, text_of(&value));
    yaml_event_delete(&value);
    return ok;
}

static bool was_seen(const struct reader *r, enum kind kind) {
    for (size_t i = 0; i < KEYS; i++)
        if (keys[i].kind == kind && r->seen >> i & 1) return true;
    return false;
}

/* Reads a pool's keys up to the end of its mapping. */
static bool take_pool(struct reader *r, const char *name, size_t line) {
    yaml_event_t event;
    r->seen = 0;
    for (;;) {
        if (!next(r, &event)) return false;
        bool over = event.type == YAML_MAPPING_END_EVENT;
        bool ok = over || (event.type == YAML_SCALAR_EVENT
                               ? take_key(r, &event)
                               : fail_at(r, event.start_mark.line, name, "is not a pool"));
        yaml_event_delete(&event);
        if (!ok) return false;
        if (over) break;
    }
    if (!was_seen(r, LISTEN)) return fail_at(r, line, name, "has no 'listen' key");
    if (!was_seen(r, SERVERS)) return fail_at(r, line, name, "has no servers");
    if (!was_seen(r, PROTOCOL))
        return fail_at(r, line, name, "is memcached's (no redis: true), which is not spoken");
    for (size_t i = 0; i < KEYS && r->wanted; i++)
        if (keys[i].otherwise && !(r->seen >> i & 1)) buf_printf(r->out, "%s\n", keys[i].otherwise);
    if (r->wanted) buf_append_str(r->out, always);
    if (r->wanted) buf_append_slice(r->out, buf_slice(&r->later));
    return true;
}

/* Reads the whole file. Unless `names` is NULL, it receives the NUL-terminated name of each pool. */
static bool take_file(struct reader *r, const char *wanted, struct buf *names) {
    int depth = 0;
    bool found = false;
    for (bool over = false; !over;) {
        yaml_event_t event, inside;
        if (!next(r, &event)) return false;
        bool ok = true;
        over = event.type == YAML_STREAM_END_EVENT;
        depth += (event.type == YAML_MAPPING_START_EVENT) - (event.type == YAML_MAPPING_END_EVENT);
        if (event.type == YAML_SCALAR_EVENT) {
            const char *name = (const char *)event.data.scalar.value;
            ok = depth == 1 && next(r, &inside);
            if (ok) {
                r->wanted = !wanted || strcmp(name, wanted) == 0;
                found |= r->wanted;
                if (names) buf_append(names, name, strlen(name) + 1);
                ok = inside.type == YAML_MAPPING_START_EVENT
                         ? take_pool(r, name, event.start_mark.line)
                         : fail_at(r, event.start_mark.line, name, "is not a pool");
                yaml_event_delete(&inside);
            } else if (depth != 1) {
                fail_at(r, event.start_mark.line, name, "is not a pool");
            }
        }
        yaml_event_delete(&event);
        if (!ok) return false;
    }
    return found ||
           conf_fail(r->err, wanted ? "there is no pool '%s' in it" : "there is no pool in it", wanted);
}

static bool read_yaml(struct slice yaml, const char *wanted, struct buf *out, struct buf *names,
                      struct conf_error *err) {
    struct reader r = {.out = out, .line = 1, .err = err};
    if (!yaml_parser_initialize(&r.parser)) return conf_fail(err, "libyaml could not be initialised");
    yaml_parser_set_input_string(&r.parser, (const unsigned char *)yaml.ptr, yaml.len);
    bool ok = take_file(&r, wanted, names);
    yaml_parser_delete(&r.parser);
    buf_deinit(&r.later);
    return ok;
}

bool nutcracker_pools(struct slice yaml, struct buf *names, struct conf_error *err) {
    struct buf unused = {0}; /* all pools are translated, so that any error stops the start */
    bool ok = read_yaml(yaml, NULL, &unused, names, err);
    buf_deinit(&unused);
    return ok;
}

/* --- as a configuration file --- */

bool nutcracker_is(const char *path) {
    const char *end = strrchr(path, '.');
    return end && (strcmp(end, ".yml") == 0 || strcmp(end, ".yaml") == 0);
}

static bool read_pool(void *owner, const char *path, struct buf *out, bool *absent, struct conf_error *err) {
    const struct nutcracker *n = owner;
    struct buf yaml = {0};
    bool ok =
        conf_posix_files.read(conf_posix_files.owner, path, nutcracker_is(path) ? &yaml : out, absent, err);
    if (ok && nutcracker_is(path)) ok = read_yaml(buf_slice(&yaml), n->pool, out, NULL, err);
    buf_deinit(&yaml);
    return ok;
}

static bool refuse_replace(void *owner, const char *path, struct slice content, struct conf_error *err) {
    return conf_fail(err, "%s is twemproxy's: it is read, and never written", path);
}

void nutcracker_init(struct nutcracker *n, const char *pool) {
    *n = (struct nutcracker){.files = conf_posix_files, .pool = pool};
    n->files.owner = n;
    n->files.read = read_pool;
    n->files.replace = refuse_replace;
    n->files.patch = NULL;
}
