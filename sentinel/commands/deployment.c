/* SENTINEL commands beyond Redis's: they change what all sentinels agreed on, and are answered when that is
 * done. torc-ctl speaks them. */
#include "common/base/mem.h"
#include "common/base/num.h"
#include "sentinel/commands/commands.h"
#include "sentinel/record/changes.h"
#include <stdio.h>

#define CHANGE_US 10000000

static struct desk *desk_of(const struct call *call) {
    return call->owner;
}

static void cmd_record(struct call *call) {
    resp_bulk_slice(call->reply, controller_record_text(desk_of(call)->controller));
}

/* --- changes --- */

struct wish {
    struct desk *desk;
    uint64_t client; /* who waits for it; 0: nobody */
    char group[GROUP_NAME_MAX + 1], id[SENTINEL_ID_LEN + 1], host[LOOKUP_HOST_MAX + 1];
    uint16_t port;
    uint64_t number;
    char *text; /* owned */
    bool is_so; /* there is nothing to change: an earlier attempt made it, perhaps */
};

static void granted(void *arg, const char *why_not) {
    struct wish *w = arg;
    struct client *c = clients_find(w->desk->clients, w->client);
    if (c) {
        if (why_not && !w->is_so)
            resp_errorf(&c->out.writer, "ERR %s", why_not);
        else
            resp_ok(&c->out.writer);
        client_go_on(c);
    }
    mem_free(w->text);
    mem_free_sized(w, sizeof(*w));
}

static struct wish *wish_of(struct call *call) {
    struct wish *w = mem_zalloc(sizeof(*w));
    struct slice name = call->argv[2];
    w->desk = desk_of(call);
    w->client = call->client->id;
    snprintf(w->group, sizeof(w->group), "%.*s", (int)(name.len < GROUP_NAME_MAX ? name.len : GROUP_NAME_MAX),
             name.ptr);
    return w;
}

static void make(struct call *call, controller_change_fn *change, struct wish *w) {
    struct desk *d = w->desk;
    client_wait(call->client);
    controller_change(d->controller, change, granted, w, CHANGE_US, watch_now_us(&d->roster->watch));
}

/* "host port", the last two arguments. `host` has room for any. False: the error was replied. */
static bool read_address(struct call *call, char *host, uint16_t *port) {
    struct slice name = call->argv[call->argc - 2], digits = call->argv[call->argc - 1];
    int64_t number;
    if (name.len == 0 || name.len > LOOKUP_HOST_MAX || !num_parse_int64(digits.ptr, digits.len, &number) ||
        number < 1 || number > 65535) {
        resp_error(call->reply, "ERR Invalid address");
        return false;
    }
    snprintf(host, LOOKUP_HOST_MAX + 1, "%.*s", (int)name.len, name.ptr);
    *port = (uint16_t)number;
    return true;
}

static bool take_address(struct call *call, struct wish *w) {
    if (read_address(call, w->host, &w->port)) return true;
    mem_free_sized(w, sizeof(*w));
    return false;
}

static void cmd_announce(struct call *call) {
    struct desk *d = desk_of(call);
    struct group_settings *g = settings_find(d->settings, call->argv[2]);
    const struct record_group *recorded = record_group(controller_record(d->controller), call->argv[2]);
    struct named at;
    if (!read_address(call, at.host, &at.port)) return;
    if (g == NULL || recorded == NULL || record_member(recorded, call->argv[3]) == NULL) {
        resp_error(call->reply, "ERR No such member. If it was removed: 'torc-ctl add' takes it in again, "
                                "and without its torc.guard it runs by itself");
        return;
    }
    roster_announced(d->roster, g, &at);
    resp_ok(call->reply);
}

static bool add_member(void *arg, struct record *r, struct buf *why) {
    struct wish *w = arg;
    const struct record_group *g = record_group(r, slice_of(w->group));
    w->is_so = g && record_member_at(g, w->host, w->port);
    return !w->is_so && record_add_member(r, w->group, w->id, w->host, w->port, why);
}

static void cmd_add(struct call *call) {
    struct wish *w = wish_of(call);
    if (!take_address(call, w)) return;
    rng_hex(w->desk->roster->rng, w->id, SENTINEL_ID_LEN);
    make(call, add_member, w);
}

static bool drop_member(void *arg, struct record *r, struct buf *why) {
    struct wish *w = arg;
    const struct record_group *g = record_group(r, slice_of(w->group));
    const struct record_member *m = g ? record_member_at(g, w->host, w->port) : NULL;
    w->is_so = g && m == NULL;
    return !w->is_so && record_remove_member(r, w->group, m ? m->id : "", why);
}

static void cmd_drop(struct call *call) {
    struct wish *w = wish_of(call);
    if (take_address(call, w)) make(call, drop_member, w);
}

static bool drop_dead(void *arg, struct record *r, struct buf *why) {
    const struct wish *w = arg;
    const struct record_group *g = record_group(r, slice_of(w->group));
    bool any = false;
    for (unsigned i = g ? g->member_count : 0; i-- > 0;)
        if (controller_is_sdown(w->desk->controller, g->members[i].id))
            any |= record_remove_member(r, w->group, g->members[i].id, why);
    return any;
}

void deployment_drop_dead(struct desk *d, const char *group) {
    struct wish *w = mem_zalloc(sizeof(*w));
    w->desk = d;
    snprintf(w->group, sizeof(w->group), "%s", group);
    controller_change(d->controller, drop_dead, granted, w, CHANGE_US, watch_now_us(&d->roster->watch));
}

static bool remove_group(void *arg, struct record *r, struct buf *why) {
    struct wish *w = arg;
    w->is_so = record_group(r, slice_of(w->group)) == NULL;
    return !w->is_so && record_remove_group(r, w->group, why);
}

void deployment_remove_group(struct call *call) {
    make(call, remove_group, wish_of(call));
}

/* Those of Redis say nothing that could be promised. */
static unsigned silent_members(const struct desk *d, const struct record_group *g) {
    unsigned count = 0;
    for (unsigned i = 0; i < g->member_count; i++) {
        const struct server *s = roster_find(d->roster, g->members[i].id);
        count += s && s->kind == SERVER_REDIS;
    }
    return count;
}

static bool set_acks(void *arg, struct record *r, struct buf *why) {
    struct wish *w = arg;
    const struct record_group *g = record_group(r, slice_of(w->group));
    unsigned silent = g && w->number ? silent_members(w->desk, g) : 0;
    if (silent && w->number + silent >= g->member_count) {
        buf_printf(
            why,
            "%u servers of group '%s' are of Redis, whose word is no promise: writes would wait for ever",
            silent, w->group);
        return false;
    }
    w->is_so = g && g->acks == w->number && g->coming == 0;
    return !w->is_so && record_set_acks(r, w->group, (unsigned)w->number, why);
}

static void cmd_acks(struct call *call) {
    uint64_t number;
    if (!num_parse_uint64(call->argv[3].ptr, call->argv[3].len, &number) || number > RECORD_MEMBERS_MAX) {
        resp_error(call->reply, "ERR The number of replicas that acknowledge a write is 0 or more");
        return;
    }
    struct wish *w = wish_of(call);
    w->number = number;
    make(call, set_acks, w);
}

static bool give_slots(void *arg, struct record *r, struct buf *why) {
    const struct wish *w = arg;
    return record_assign_slots(r, w->group, w->text, why);
}

static void cmd_slots(struct call *call) {
    struct wish *w = wish_of(call);
    w->text = mem_strndup(call->argv[3].ptr, call->argv[3].len);
    make(call, give_slots, w);
}

static bool forget_sentinel(void *arg, struct record *r, struct buf *why) {
    struct wish *w = arg;
    w->is_so = record_sentinel(r, slice_of(w->group)) == NULL;
    return !w->is_so && record_remove_sentinel(r, w->group, why);
}

static void cmd_forget(struct call *call) {
    make(call, forget_sentinel, wish_of(call));
}

const struct sentinel_command deployment_commands[] = {
    {"record", 2, cmd_record, "", "All that the sentinels agreed on, as text."},
    {"add", 5, cmd_add, "<group> <ip> <port>", "A server becomes a replica of the group."},
    {"announce", 6, cmd_announce, "<group> <member-id> <ip> <port>", "A member says where it is now."},
    {"drop", 5, cmd_drop, "<group> <ip> <port>", "A replica is no member any more."},
    {"acks", 4, cmd_acks, "<group> <number>", "So many replicas have a write before it is acknowledged."},
    {"slots", 4, cmd_slots, "<group> <ranges>", "The slots that the group owns: 0-5460,9000, or \"\"."},
    {"forget", 3, cmd_forget, "<sentinel-id>", "A sentinel that is gone for good counts no more."},
    {.name = NULL}};
