/* Decides what a command may do in a pool with copies; copy_request.c runs it. Commands whose effect each
 * server would choose for itself are refused, and so are writes that need a connection to a single server. */
#include "proxy/commands/fanout/copies.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/commands/copies_rule.h"
#include "proxy/commands/fanout/copy_request.h"
#include "proxy/commands/fanout/gather.h"
#include "proxy/servers/pool/repair.h"

static bool refuse(struct client *c, const struct command_spec *spec, const char *why) {
    resp_errorf(client_reply_begin(c), "ERR '%s' is not possible in a pool with copies: %s", spec->name, why);
    client_reply_end(c);
    return true;
}

bool copies_take(struct client *c, const struct command_spec *spec, const struct slice *argv, int argc,
                 uint32_t place) {
    if (!copy_request_is_needed(c, spec, place)) return false;
    if (command_copies_rule(spec, argv, argc) == COPIES_REFUSED)
        return refuse(c, spec, "each copy would choose for itself");
    gather_copies(c, spec, argv, argc, place);
    c->thread->stats.forwarded++;
    return true;
}

bool copies_refuse(struct client *c, const struct command_spec *spec, const struct slice *argv, int argc) {
    if (spec->id == CMD_MULTI || spec->id == CMD_WATCH)
        return refuse(c, spec, "a transaction is one server's");
    return spec->route_kind != ROUTE_KIND_TRANSACTION && copy_request_writes(spec) &&
           refuse(c, spec, "what blocks waits at one server alone");
}

static void rebuild(struct client *c, const struct slice *argv, int argc) {
    const struct topology *map = c->servers->map;
    uint16_t shard = argc == 3 ? topology_shard_named(map, argv[2]) : TOPOLOGY_NONE;
    if (shard == TOPOLOGY_NONE) {
        client_reply_error(c, "ERR DEBUG POOL-REBUILD takes the name of one server, as in INFO pool");
        return;
    }
    hints_distrust(c->thread, hints_server_id(map->shards[shard].name), 0);
    client_reply_ok(c);
}

bool copies_take_global(struct client *c, const struct command_spec *spec, const struct slice *argv,
                        int argc) {
    if (spec->id == CMD_DEBUG && slice_is(argv[1], "pool-rebuild")) {
        rebuild(c, argv, argc);
        return true;
    }
    if (!copy_request_flushes(spec)) return false;
    gather_copies(c, spec, argv, argc, REQUEST_NO_PLACE);
    c->thread->stats.everywhere++;
    return true;
}

struct upstream *copies_current_server(struct client *c, const struct command_spec *spec,
                                       const struct slice *argv, int argc, uint32_t place) {
    struct servers *s = c->servers;
    struct homes homes;
    if (!router_has_home(&s->router, place)) return servers_owner(s, place);
    hints_homes(&s->router, place, &homes);
    struct hint_keys keys = copy_request_keys(c, spec, argv, argc);
    unsigned current = hints_current(c->thread, &homes, keys);
    mem_free(keys.of);
    struct upstream *u = NULL;
    for (unsigned i = 0; i < homes.count && (u == NULL || upstream_is_down(u)); i++)
        if (current >> i & 1) u = servers_upstream(s, homes.shard[i]);
    return u;
}

/* A command without keys may touch any place. */
static uint64_t place_bits(struct client *c, const struct command_spec *spec, const struct slice *argv,
                           int argc) {
    struct key_refs *keys = &commands_of(c)->keys;
    uint64_t bits = 0;
    if (command_keys(spec, argv, argc, keys) != KEYS_OK || keys->count == 0 ||
        copy_request_has_patterns(spec, argv, argc))
        return EFFECTS_ITEMS;
    for (int i = 0; i < keys->count; i++)
        bits |= order_item(router_place(&c->servers->router, argv[keys->refs[i].pos]));
    return bits;
}

/* A read whose server fails is repeated on the next copy, where it must not see the client's later write. */
void copies_describe(struct footprint *f, struct client *c, const struct command_spec *spec,
                     const struct slice *argv, int argc) {
    if (spec->flags & COMMAND_READONLY) f->effects |= place_bits(c, spec, argv, argc);
    if (c->order.flight.effects & EFFECTS_ITEMS && copy_request_writes(spec))
        f->overlaps |= place_bits(c, spec, argv, argc);
}

static bool hurry_repair(void *member, struct crew_call *call) {
    const struct commands *commands = member;
    if (!commands->thread->closing) repair_hurry(commands->repair);
    return true;
}

/* A client that still has to wait, for any reason, pauses again. */
static void unpause_fenced(struct commands *commands) {
    if (!commands->has_fenced_clients) return;
    commands->has_fenced_clients = false;
    LIST_FOR(at, next, &commands->clients->all)
    client_resume(LIST_OWNER(at, struct client, all), WAIT_REPAIR);
}

static bool wake_thread(void *member, struct crew_call *call) {
    struct commands *commands = member;
    if (!commands->thread->closing) unpause_fenced(commands);
    return true;
}

void copies_wake(struct thread *t) {
    crew_visit_all(t, mem_alloc(sizeof(struct crew_call)), CREW_COMMANDS, wake_thread, NULL);
}

static bool is_fenced(const struct client *c, const struct command_spec *spec, const struct slice *argv,
                      int argc) {
    if (!copy_request_writes(spec) || !hints_have_fences(c->thread)) return false;
    struct hint_keys keys = copy_request_keys(c, spec, argv, argc);
    bool has_fence = hints_are_fenced(c->thread, keys);
    mem_free(keys.of);
    return has_fence;
}

enum client_wait copies_hold(struct client *c, const struct command_spec *spec, const struct slice *argv,
                             int argc) {
    if (copy_request_awaits_repair(c, spec, argv, argc)) {
        if (c->first) return WAIT_ORDER; /* its own writes would void the replay */
        crew_visit(c->thread, 0, mem_alloc(sizeof(struct crew_call)), CREW_COMMANDS, hurry_repair, NULL);
    } else if (!is_fenced(c, spec, argv, argc)) {
        return WAIT_NONE;
    }
    commands_of(c)->has_fenced_clients = true;
    return WAIT_REPAIR;
}

void copies_tend(struct commands *commands) {
    copy_request_tend(commands);
    unpause_fenced(commands);
}

void copies_write_info(struct servers *s, struct buf *out) {
    static const char *const names[HINTS_COUNTERS] = {[HINTS_REPLAYED] = "pool_hints_replayed",
                                                      [HINTS_OVERFLOWS] = "pool_hints_overflows",
                                                      [HINTS_REBUILDS] = "pool_rebuilds",
                                                      [HINTS_READ_REPAIRS] = "pool_read_repairs",
                                                      [HINTS_KEYS_DROPPED] = "pool_keys_dropped",
                                                      [HINTS_REPAIR_ERRORS] = "pool_repair_errors",
                                                      [HINTS_QUORUM_FAILURES] = "pool_quorum_failures"};
    unsigned long long count = 0, bytes = 0, untrusted = 0;
    TOPOLOGY_FOR(i, s->map) {
        struct hints_status status = hints_status(s->thread, hints_server_id(s->map->shards[i].name));
        count += status.count;
        bytes += status.bytes;
        untrusted += status.untrusted;
    }
    buf_printf(out, "pool_servers_untrusted:%llu\r\npool_hints:%llu\r\npool_hints_bytes:%llu\r\n", untrusted,
               count, bytes);
    for (enum hints_counter i = 0; i < HINTS_COUNTERS; i++)
        buf_printf(out, "%s:%llu\r\n", names[i], (unsigned long long)hints_counter(s->thread, i));
}
