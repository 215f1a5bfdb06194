/* See ordering.h. */
#include "server/pubsub/ordering.h"
#include "common/base/num.h"
#include "common/protocol/verbs.h"
#include "server/keyspace/request/call.h"
#include "server/pubsub/pubsub_int.h"
#include <inttypes.h>

bool ordering_add_publisher(struct pubsub *ps, struct call *call) {
    map_put(&ps->ordered_publishers, pubsub_session_key(call->session), call->session);
    resp_simple(call->reply, VERB_UNDERSTOOD);
    return true;
}

static void encode_role(struct pubsub *ps, const char *predecessor) {
    buf_clear(&ps->mark);
    buf_printf(&ps->mark, ">5\r\n+role\r\n:%" PRIu64 "\r\n:%d\r\n$%zu\r\n%s\r\n", ps->role_version,
               !ps->keyspace->follows, strlen(predecessor), predecessor);
    buf_printf(&ps->mark, ":%" PRIu64 "\r\n", ps->cluster.io ? bundles_next_stamp(ps) : 0);
}

bool ordering_add_downlink(struct pubsub *ps, struct call *call) {
    struct ordered_downlink *downlink = map_get(&ps->ordered_downlinks, pubsub_session_key(call->session));
    uint64_t move_id;
    if (call->reply->proto != 3 || !num_parse_uint64(call->argv[3].ptr, call->argv[3].len, &move_id))
        return false;
    if (downlink == NULL) {
        downlink = mem_alloc(sizeof(*downlink));
        *downlink = (struct ordered_downlink){.session = call->session};
        map_put(&ps->ordered_downlinks, pubsub_session_key(call->session), downlink);
        encode_role(ps, "");
        resp_raw(call->reply, ps->mark.ptr, ps->mark.len);
    }
    downlink->move_id = move_id;
    resp_simple(call->reply, VERB_UNDERSTOOD);
    return true;
}

static void push_mark(struct pubsub *ps, bool spares_numbered) {
    const struct session *running = exec_running_session(ps->exec);
    struct slice key;
    void *value;
    for (size_t cursor = 0; map_next(&ps->ordered_downlinks, &cursor, &key, &value);) {
        const struct ordered_downlink *downlink = value;
        if (downlink->session != running && !(spares_numbered && downlink->takes_numbers))
            pubsub_push(downlink->session, running, &ps->mark);
    }
}

void ordering_announce(struct pubsub *ps, uint64_t version, const char *predecessor) {
    ps->role_version = version;
    encode_role(ps, predecessor);
    push_mark(ps, false);
}

void ordering_report_loss(struct pubsub *ps, const struct relay_entry *e, bool will_be_resent) {
    if (e->kind == RELAY_END) return;
    buf_clear(&ps->mark);
    buf_printf(&ps->mark, ">3\r\n+lost\r\n:%d\r\n$%zu\r\n", e->kind != RELAY_PLAIN, e->channel.len);
    buf_append_slice(&ps->mark, e->channel);
    buf_append_str(&ps->mark, "\r\n");
    push_mark(ps, will_be_resent);
}

bool ordering_downlinks_follow(const struct pubsub *ps, uint64_t move_id) {
    struct slice key;
    void *value;
    for (size_t cursor = 0; map_next(&ps->ordered_downlinks, &cursor, &key, &value);) {
        const struct ordered_downlink *downlink = value;
        if (downlink->move_id != move_id && downlink->session->flags & SESSION_SUBSCRIBED) return false;
    }
    return true;
}
