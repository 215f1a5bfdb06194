/* Asks processes for their ids, and passes new addresses on to sentinels. */
#include "ctl/core/identity.h"
#include "common/io/io_stream.h"
#include "common/resp/resp_reply.h"
#include "common/sites/standby.h"
#include <stdio.h>

#define REACH_MS 1000

static struct slice bulk_text(struct slice reply) {
    struct resp_token token = resp_first_token(reply);
    return token.type == '$' ? token.text : SLICE("");
}

bool identity_ask(struct identity *out, struct ctl_link *l, const char *address, bool is_sentinel) {
    struct buf field = {0};
    *out = (struct identity){0};
    if (!ctl_link_reach(l, address, REACH_MS) || !address_parse(&out->address, address)) return false;
    ctl_info_field(ctl_reply_bytes(ctl_command(l, "INFO", "server", NULL)), "run_id", out->run,
                   sizeof(out->run));
    const struct buf *reply =
        is_sentinel ? ctl_command(l, "SENTINEL", "MYID", NULL) : ctl_command(l, "GUARD", "STATUS", NULL);
    if (reply == NULL) return false;
    struct slice id = is_sentinel ? bulk_text(buf_slice(reply))
                                  : slice_of(ctl_field(buf_slice(reply), "member-id", &field));
    if (record_is_id(id)) memcpy(out->id, id.ptr, id.len);
    buf_deinit(&field);
    return true;
}

/* A sentinel that has known only IP addresses would not connect to a name. */
bool identity_announce(struct ctl_link *l, const char *id, struct address address) {
    struct io_addr numeric;
    char port[8];
    snprintf(port, sizeof(port), "%u", address.port);
    if (!io_addr_parse(&numeric, address.host, address.port) &&
        !ctl_is_ok(l, ctl_command(l, "SENTINEL", "CONFIG", "SET", "resolve-hostnames", "yes",
                                  "announce-hostnames", "yes", NULL)))
        return false;
    return ctl_is_ok(l, ctl_command(l, "SENTINEL", "LOCATE", id, address.host, port, NULL));
}

struct address identity_recorded_address(const struct record *r, const char *id) {
    const struct record_group *g = record_group_of(r, slice_of(id));
    const struct record_member *member = g ? record_member(g, slice_of(id)) : NULL;
    const struct record_sentinel *sentinel = standby_find_sentinel(r, slice_of(id));
    return member ? ADDRESS_OF(member) : sentinel ? ADDRESS_OF(sentinel) : (struct address){0};
}
