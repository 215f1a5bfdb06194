/* The text is built anew each second, and sent only if it has changed. */
#include "proxy/servers/map/introduction.h"
#include "common/acl/user.h"
#include "common/base/crc.h"
#include "common/base/version.h"
#include "common/protocol/introduction.h"
#include "proxy/servers/map/revocations.h"
#include <limits.h>
#include <unistd.h>

static void add_host_name(struct buf *out) {
    char name[HOST_NAME_MAX + 1] = "";
    gethostname(name, sizeof(name) - 1);
    buf_append_str(out, ",name=");
    for (const char *at = name; *at; at++)
        buf_append_char(out, *at > ' ' && *at <= '~' && *at != ',' ? *at : '?');
}

/* A checksum that is the same for a process and its successor, and differs between two proxies of a
 * machine. */
static uint32_t place_of(const struct thread *t) {
    const char *file = t->crew->config_file;
    uint64_t sum = file ? crc64(0, file, strlen(file)) : 0;
    if (t->conf->unixsocket) sum = crc64(sum, t->conf->unixsocket, strlen(t->conf->unixsocket));
    for (int i = 0; i < t->conf->bind.count; i++)
        sum = crc64(sum, t->conf->bind.item[i], strlen(t->conf->bind.item[i]));
    return (uint32_t)sum;
}

static void add_fixed(const struct servers *s, struct buf *out) {
    const struct thread *t = s->thread;
    buf_printf(out, INTRODUCTION_PREFIX "%.*s,release=%s", INTRODUCTION_ID_LEN, t->crew->run_id,
               version_release());
    add_host_name(out);
    buf_printf(out, ",port=%d,place=%08x,started=%lld", t->conf->port ? t->conf->port : t->conf->tls_port,
               place_of(t), (long long)io_wall_us(t->io) / 1000);
}

static void add_mark(const char *item, const char *password, struct buf *out) {
    char hash[ACL_HASH_LEN + 1] = PASSWORD_MARK_NONE;
    if (password && password[0]) acl_hash(slice_of(password), hash);
    buf_printf(out, ",%s=%.*s", item, PASSWORD_MARK_LEN, hash);
}

static bool is_default(const char *user) {
    return user == NULL || user[0] == '\0' || strcmp(user, "default") == 0;
}

static bool is_usable(const struct topology *map, const char *password) {
    return password && password[0] && !revocations_have(map, slice_of(password));
}

/* The passwords of other users are the operator's own. */
static void add_passwords(const struct proxy_options *o, const struct topology *map, struct buf *out) {
    if (is_default(o->server_user)) add_mark("server", o->server_password, out);
    if (is_default(o->sentinel_user)) add_mark("sentinel", o->sentinel_password, out);
    if (o->default_user != DEFAULT_USER_PROXY || o->requirepass == NULL || o->requirepass[0] == '\0') return;
    add_mark("clients", o->requirepass, out);
    add_mark("clients-next", o->requirepass_next, out);
    if (!is_usable(map, o->requirepass) && !is_usable(map, o->requirepass_next))
        buf_append_str(out, ",revoked=1");
}

void introduction_update(struct introduction *in, const struct servers *s) {
    const struct proxy_options *o = s->thread->conf;
    struct buf text = {0};
    if (in->fixed.len == 0) add_fixed(s, &in->fixed);
    buf_append_slice(&text, buf_slice(&in->fixed));
    if (s->former_pid && getppid() == s->former_pid) buf_append_str(&text, ",successor=1");
    add_passwords(o, s->map, &text);
    if (o->sentinel_tls) tls_describe_trust(o->tls.context, &text);
    in->version += !slice_eq(buf_slice(&text), buf_slice(&in->text));
    buf_deinit(&in->text);
    in->text = text;
}

void introduction_send(const struct introduction *in, struct backend *b) {
    if (b == NULL || b->introduction == in->version) return;
    b->introduction = in->version;
    backend_send_words(b, request_new(b->upstream->thread, NULL, request_ignore, NULL),
                       (struct slice[]){SLICE("HELLO"), b->proto == 3 ? SLICE("3") : SLICE("2"),
                                        SLICE("SETNAME"), buf_slice(&in->text)},
                       4);
}

void introduction_deinit(struct introduction *in) {
    buf_deinit(&in->fixed);
    buf_deinit(&in->text);
}
