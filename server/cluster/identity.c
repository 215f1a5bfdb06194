/* Who am I? The map names addresses; a server finds its own among them.
 *
 *      cluster-announce-ip or -hostname given:  the member of that very text
 *      neither:              a member whose IP is an address of this machine, or "localhost"
 *      and in either case    of cluster-announce-port, or else of `port`; with tls-cluster, their TLS kin
 *
 * Clients are told the addresses of the map, so it may also name this server by cluster-announce-client-ipv4,
 * -ipv6, -port and -tls-port.
 *
 * Names of other machines are never looked up: that could block. Where two members fit, the map is refused,
 * since a guess would make two servers one.
 *
 * Ids must be the same on all servers without any word between them, so they are digests of what the map
 * says: a node's of its address, a shard's of its name. A record of sentinels has ids of its own for members,
 * which they keep at another address. */
#include "common/base/num.h"
#include "common/base/sha1.h"
#include "common/io/io_stream.h"
#include "common/net/tls.h"
#include "server/cluster/cluster_int.h"
#include <stdio.h>
#include <string.h>

int cluster_own_port(const struct cluster *c) {
    if (c->conf.announce_tls_port && c->parts.tls->conf.cluster) return c->conf.announce_tls_port;
    return c->conf.announce_port ? c->conf.announce_port : c->parts.port;
}

static bool is_one_of(const char *host, const char *one, const char *other) {
    return (one && strcasecmp(host, one) == 0) || (other && strcasecmp(host, other) == 0);
}

static bool is_of_this_machine(const char *host, const struct ifaddrs *own) {
    struct io_addr addr;
    if (strcasecmp(host, "localhost") == 0) return true;
    return io_addr_parse(&addr, host, 0) && io_addr_is_own(&addr, own);
}

static bool is_self(const struct cluster *c, const struct slot_map_member *m, const struct ifaddrs *own) {
    int client_port =
        c->conf.client_tls_port && c->parts.tls->conf.cluster ? c->conf.client_tls_port : c->conf.client_port;
    if (m->port != cluster_own_port(c) && m->port != client_port) return false;
    if (is_one_of(m->host, c->conf.client_ipv4, c->conf.client_ipv6)) return true;
    if (c->conf.announce_ip || c->conf.announce_hostname)
        return is_one_of(m->host, c->conf.announce_ip, c->conf.announce_hostname);
    return is_of_this_machine(m->host, own);
}

static bool find_self(const struct cluster *c, const struct slot_map *map, const struct ifaddrs *own,
                      int *self, struct buf *error) {
    *self = CLUSTER_NOBODY;
    for (unsigned i = 0; i < map->member_count; i++) {
        if (!is_self(c, &map->members[i], own)) continue;
        if (*self != CLUSTER_NOBODY) {
            buf_printf(error,
                       "%s:%d and %s:%d may both be this server: cluster-announce-ip must say which one is",
                       map->members[*self].host, map->members[*self].port, map->members[i].host,
                       map->members[i].port);
            return false;
        }
        *self = (int)i;
    }
    return true;
}

bool cluster_find_self(const struct cluster *c, const struct slot_map *map, int *self, struct buf *error) {
    struct ifaddrs *own = io_own_addrs();
    bool ok = find_self(c, map, own, self, error);
    io_own_addrs_free(own);
    return ok;
}

void cluster_own_address(const struct cluster *c, char *host, uint16_t *port) {
    const char *said = c->conf.announce_ip         ? c->conf.announce_ip
                       : c->conf.announce_hostname ? c->conf.announce_hostname
                                                   : "";
    snprintf(host, SLOT_MAP_HOST_MAX + 1, "%s", c->self >= 0 ? c->map.members[c->self].host : said);
    *port = c->self >= 0 ? c->map.members[c->self].port : (uint16_t)cluster_own_port(c);
}

/* --- ids --- */

static char *digest_of(const char *kind, const char *text, char *out) {
    struct sha1 sha;
    unsigned char digest[20];
    sha1_init(&sha);
    sha1_update(&sha, kind, strlen(kind));
    sha1_update(&sha, text, strlen(text));
    sha1_final(&sha, digest);
    num_format_hex(out, digest, 20);
    return out;
}

char *cluster_node_id(const char *host, uint16_t port, char *out) {
    char text[SLOT_MAP_HOST_MAX + 8];
    snprintf(text, sizeof(text), "%s:%d", host, port);
    return digest_of("node ", text, out);
}

char *cluster_shard_id(const char *name, char *out) {
    return digest_of("shard ", name, out);
}

char *cluster_member_id(const struct cluster *c, unsigned member, char *out) {
    return memcpy(out, c->ids[member], sizeof(*c->ids));
}

char *cluster_own_id(const struct cluster *c, char *out) {
    char host[SLOT_MAP_HOST_MAX + 1];
    uint16_t port;
    if (c->self != CLUSTER_NOBODY) return cluster_member_id(c, (unsigned)c->self, out);
    cluster_own_address(c, host, &port);
    return cluster_node_id(host, port, out);
}
