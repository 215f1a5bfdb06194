/* Compares another sentinel's record with the servers that this one monitors (see invitation.h). */
#include "sentinel/members/invitation.h"
#include "common/base/mem.h"
#include "common/resp/resp_reply.h"

struct invitation {
    struct monitored *monitored; /* borrowed; connections to peers are closed before it ends */
    char host[LOOKUP_HOST_MAX + 1];
    uint16_t port;
};

/* A server that reports a member id is judged by that. For Redis servers and those that are down, the
 * configured address is all that is known. */
static bool has_our_servers(struct monitored *mon, const struct record *r) {
    bool has_one = false;
    LIST_EACH(const struct server, s, &mon->servers, link) {
        const struct record_group *g = record_group(r, slice_of(s->group->name));
        char host[IO_ADDR_TEXT_MAX];
        if (g == NULL) continue;
        if (s->reported_id[0])
            has_one |= record_member(g, slice_of(s->reported_id)) != NULL;
        else
            has_one |= record_member_at(g, s->host, s->port) ||
                       record_member_at(g, server_announced_host(s, host), s->port);
    }
    return has_one;
}

static void on_record(void *owner, struct slice reply) {
    struct invitation *i = owner;
    struct monitored *mon = i->monitored;
    struct record r = {0};
    struct buf ignored = {0};
    struct resp_token text = resp_first_token(reply);
    if (text.type == '$' && record_parse(&r, text.text, &ignored) &&
        controller_record(mon->controller)->version == 0) {
        if (has_our_servers(mon, &r))
            controller_join(mon->controller, i->host, i->port, watch_now_us(&mon->watch));
        else
            log_verbose(mon->watch.log,
                        "The sentinel at %s:%u monitors other servers, so this one does not join it", i->host,
                        i->port);
    }
    record_deinit(&r);
    buf_deinit(&ignored);
    mem_free_sized(i, sizeof(*i));
}

void invitation_consider(struct monitored *mon, struct peers *peers, struct slice host, uint16_t port) {
    if (list_empty(&mon->servers) || host.len == 0 || host.len > LOOKUP_HOST_MAX) return;
    struct invitation *i = mem_zalloc(sizeof(*i));
    *i = (struct invitation){.monitored = mon, .port = port};
    memcpy(i->host, host.ptr, host.len);
    if (!peers_ask_record(peers, i->host, port, on_record, i)) mem_free_sized(i, sizeof(*i));
}
