/* A proxy's process has two connections to each sentinel. One subscribes, and the other asks for the record.
 * It uses one of them every second. So a process that is silent is left out, although the connections of a
 * lost machine stay open for minutes.
 *
 * Both have the process's introduction as their name. Up to release 0.6.0 they have no name. Such a process
 * is known by its channels, and only the address links its two connections. */
#include "sentinel/clients/proxies.h"
#include "common/base/mem.h"
#include "common/base/version.h"
#include "common/protocol/introduction.h"
#include <stdlib.h>

#define SILENCE_US 5000000

/* Later releases have added channels. */
#define FIRST_PROXY_CHANNELS "+switch-master\0+slave\0+record\0"

static const struct client *find_subscriber(const struct clients *cs, struct slice channels) {
    LIST_EACH(const struct client, c, &cs->all, all) {
        if (!(c->flags & CLIENT_CLOSED) && slice_eq(buf_slice(&c->channels), channels)) return c;
    }
    return NULL;
}

const struct client *clients_proxy_without_pins(const struct clients *cs) {
    return find_subscriber(cs, SLICE(FIRST_PROXY_CHANNELS));
}

const struct client *clients_proxy_without_queue_pins(const struct clients *cs) {
    const struct client *c = clients_proxy_without_pins(cs);
    return c ? c : find_subscriber(cs, SLICE(FIRST_PROXY_CHANNELS "+pins\0"));
}

/* --- the list --- */

enum sign { NO_SIGN, INTRODUCED, UNNAMED_POLLER, UNNAMED_SUBSCRIBER };

struct connection {
    const struct client *client;
    enum sign sign;
    char ip[IO_ADDR_TEXT_MAX];
};

static bool is_active(const struct client *c) {
    return io_now_us(c->clients->io) - c->active_us < SILENCE_US;
}

static enum sign sign_of(const struct client *c) {
    const char *name = c->names.name;
    struct slice channels = SLICE(FIRST_PROXY_CHANNELS);
    if (c->flags & (CLIENT_CLOSED | CLIENT_IS_PEER | CLIENT_LISTS_PROXIES)) return NO_SIGN;
    if (name) {
        bool is_introduction = strncmp(name, INTRODUCTION_PREFIX, strlen(INTRODUCTION_PREFIX)) == 0 &&
                               strlen(name) <= INTRODUCTION_MAX;
        return is_introduction && is_active(c) ? INTRODUCED : NO_SIGN;
    }
    if (c->channels.len >= channels.len && memcmp(c->channels.ptr, channels.ptr, channels.len) == 0)
        return UNNAMED_SUBSCRIBER;
    return c->flags & CLIENT_READS_RECORD && is_active(c) ? UNNAMED_POLLER : NO_SIGN;
}

static int compare_ids(const struct connection *a, const struct connection *b) {
    return strncmp(a->client->names.name, b->client->names.name,
                   strlen(INTRODUCTION_PREFIX) + INTRODUCTION_ID_LEN);
}

/* Sorts by address, and then by `sign`. The newest subscriber comes first, because an older one may be from
 * before a reboot. */
static int compare(const void *one, const void *other) {
    const struct connection *a = one, *b = other;
    int order = strcmp(a->ip, b->ip);
    if (order == 0) order = (int)a->sign - (int)b->sign;
    if (order == 0 && a->sign == INTRODUCED) order = compare_ids(a, b);
    return order ? order : (a->client->id < b->client->id) - (a->client->id > b->client->id);
}

static unsigned collect(const struct clients *cs, struct connection *all) {
    unsigned count = 0;
    LIST_EACH(const struct client, c, &cs->all, all) {
        struct io_addr peer;
        all[count] = (struct connection){.client = c, .sign = sign_of(c)};
        if (all[count].sign != NO_SIGN && io_stream_peer(&c->stream, &peer))
            io_addr_host(&peer, all[count++].ip);
    }
    qsort(all, count, sizeof(*all), compare);
    return count;
}

static void describe_sentinel(const struct clients *cs, struct buf *out) {
    const struct texts *hashes = &cs->users->first->passwords;
    buf_printf(out, "sentinel:release=%s,accepts=", version_release());
    for (size_t i = 0; i < hashes->count; i++)
        buf_append(out, hashes->items[i].bytes, PASSWORD_MARK_LEN);
    tls_describe_trust(cs->tls->context, out);
    buf_append_str(out, "\r\n");
}

void clients_list_proxies(const struct clients *cs, struct buf *out) {
    struct connection *all = mem_alloc((cs->count + 1) * sizeof(*all));
    unsigned count = collect(cs, all), pollers = 0;
    describe_sentinel(cs, out);
    for (const struct connection *c = all; c < all + count; c++) {
        bool follows = c > all && strcmp(c[-1].ip, c->ip) == 0;
        pollers = (follows ? pollers : 0) + (c->sign == UNNAMED_POLLER);
        if (c->sign == INTRODUCED && !(follows && compare_ids(c - 1, c) == 0))
            buf_printf(out, "process:ip=%s%s\r\n", c->ip, strchr(c->client->names.name, ','));
        if (c->sign != UNNAMED_SUBSCRIBER || (pollers == 0 && !is_active(c->client))) continue;
        pollers -= !is_active(c->client);
        buf_printf(out, "process:ip=%s", c->ip);
        if (c->client->password_mark[0]) buf_printf(out, ",login=%s", c->client->password_mark);
        buf_append_str(out, "\r\n");
    }
    mem_free(all);
}
