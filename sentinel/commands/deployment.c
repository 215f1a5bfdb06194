/* The subcommands of SENTINEL that Redis does not have, mostly used by torc-ctl. They read or change the
 * record.
 *
 *      command ─► block the client ─► controller_change(apply) ─► change_done ─► reply, unblock
 *
 * The controller may call `apply` several times, each time on the latest record, and an attempt that timed
 * out may still have taken effect. An `apply` function therefore treats "already so" as success. */
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/record/applied.h"
#include "common/sites/standby.h"
#include "common/sites/zones.h"
#include "sentinel/clients/proxies.h"
#include "sentinel/commands/commands.h"
#include "sentinel/members/announcement.h"
#include "sentinel/record/changes.h"
#include "sentinel/record/colocation_changes.h"
#include "sentinel/record/site_changes.h"
#include "sentinel/record/standby_changes.h"
#include <stdio.h>

#define MAGIC     0x5e1c4a96u
#define CHANGE_US 10000000 /* timeout for agreeing on a change */

static void cmd_record(struct call *call) {
    call->client->flags |= CLIENT_READS_RECORD;
    resp_bulk_slice(call->reply, controller_record_text(context_of(call)->controller));
}

static void cmd_failovers(struct call *call) {
    failovers_write(&context_of(call)->events->failovers, call->reply);
}

static void cmd_handover_conflict(struct call *call) {
    const struct controller *c = context_of(call)->controller;
    const struct record_group *g = record_group(controller_record(c), call->argv[2]);
    struct buf why = {0};
    if (g == NULL)
        resp_error(call->reply, "ERR No such master with that name");
    else
        resp_bulk_cstr(call->reply,
                       controller_handover_ends_operation(c, g->name, &why) ? buf_cstr(&why) : "");
    buf_deinit(&why);
}

/* --- changes --- */

/* A change of the record that waits for agreement. Once submitted, it lives until change_done, which the
 * controller calls exactly once. It may outlive its client, so it holds the client's id. */
struct pending_change {
    uint32_t magic;
    struct command_context *context;
    uint64_t client; /* id of the blocked client; 0: none */
    char group[GROUP_NAME_MAX + 1], id[SENTINEL_ID_LEN + 1], host[LOOKUP_HOST_MAX + 1];
    uint16_t port;
    uint64_t number;
    enum acks_from from;
    struct record_pin_home home; /* without the pin for a group */
    char *text;                  /* owned */
    bool already_applied;        /* the record needs no change, perhaps thanks to an earlier attempt */
};

static void change_done(void *arg, const char *why_not) {
    struct pending_change *change = arg;
    must(change->magic == MAGIC);
    change->magic = 0;
    struct client *c = clients_find(change->context->clients, change->client);
    if (c) {
        if (why_not && !change->already_applied)
            resp_errorf(&c->out.writer, "ERR %s", why_not);
        else
            resp_ok(&c->out.writer);
        client_unblock(c);
    }
    mem_free(change->text);
    mem_free_sized(change, sizeof(*change));
}

static struct pending_change *pending_change_create(struct call *call) {
    struct pending_change *change = mem_zalloc(sizeof(*change));
    change->magic = MAGIC;
    struct slice name = call->argv[2];
    change->context = context_of(call);
    change->client = call->client->id;
    snprintf(change->group, sizeof(change->group), "%.*s",
             (int)(name.len < GROUP_NAME_MAX ? name.len : GROUP_NAME_MAX), name.ptr);
    return change;
}

static void submit(struct call *call, controller_change_fn *apply, struct pending_change *change) {
    struct command_context *ctx = change->context;
    must(change->magic == MAGIC && change->client == call->client->id);
    client_block(call->client);
    controller_change(ctx->controller, apply, change_done, change, CHANGE_US,
                      watch_now_us(&ctx->monitored->watch));
}

/* Parses the last two arguments as host and port. `host` has LOOKUP_HOST_MAX + 1 bytes. On invalid input,
 * replies with an error and returns false. */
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

/* Like read_address, but frees the change on failure. */
static bool take_address(struct call *call, struct pending_change *change) {
    if (read_address(call, change->host, &change->port)) return true;
    mem_free_sized(change, sizeof(*change));
    return false;
}

static void cmd_announce(struct call *call) {
    struct host_port at;
    if (!read_address(call, at.host, &at.port)) return;
    switch (announcement_take(context_of(call)->recovery, call->argv[2], call->argv[3], &at)) {
    case ANNOUNCEMENT_OF_MEMBER: resp_ok(call->reply); break;
    case ANNOUNCEMENT_OF_STRANGER:
        resp_error(call->reply, "ERR No such member. If it was removed, add it again with 'torc-ctl add', "
                                "or delete its torc.guard file to run it standalone");
        break;
    case ANNOUNCEMENT_TOO_EARLY:
        resp_error(call->reply, "ERR No such member is known yet: this sentinel has no record. If this "
                                "lasts, run 'torc-ctl check'");
        break;
    }
}

/* Only a hint of where to connect. Votes count by the sender's id, a sentinel records its own address, and a
 * server's is recorded once it has shown its id there. */
static void cmd_locate(struct call *call) {
    struct command_context *ctx = context_of(call);
    const struct record *r = controller_record(ctx->controller);
    const struct record_group *recorded = record_group_of(r, call->argv[2]);
    struct group_settings *g = recorded ? settings_find(ctx->settings, slice_of(recorded->name)) : NULL;
    struct host_port at;
    if (!read_address(call, at.host, &at.port)) return;
    if (g == NULL && standby_find_sentinel(r, call->argv[2]) == NULL) {
        resp_error(call->reply, "ERR The record has no server or sentinel with this id");
        return;
    }
    if (g)
        monitored_located(ctx->monitored, g, &at);
    else
        peers_learn(ctx->peers, call->argv[2], slice_of(at.host), at.port);
    resp_ok(call->reply);
}

static bool add_member(void *arg, struct record *r, struct buf *why) {
    struct pending_change *change = arg;
    const struct record_group *g = record_group(r, slice_of(change->group));
    change->already_applied = g && record_member_at(g, change->host, change->port);
    return !change->already_applied &&
           record_add_replica(r, change->group, change->id, change->host, change->port, why);
}

static void cmd_add(struct call *call) {
    struct pending_change *change = pending_change_create(call);
    if (!take_address(call, change)) return;
    rng_hex(change->context->monitored->rng, change->id, SENTINEL_ID_LEN);
    submit(call, add_member, change);
}

static bool drop_member(void *arg, struct record *r, struct buf *why) {
    struct pending_change *change = arg;
    const struct record_group *g = record_group(r, slice_of(change->group));
    const struct record_member *m = g ? record_member_at(g, change->host, change->port) : NULL;
    change->already_applied = g && m == NULL;
    return !change->already_applied && record_remove_member(r, change->group, m ? m->id : "", why);
}

static void cmd_drop(struct call *call) {
    struct pending_change *change = pending_change_create(call);
    if (take_address(call, change)) submit(call, drop_member, change);
}

/* A removal completes only when enough replicas have the acknowledged writes. With too few of them up, it
 * would stay pending and drop the replica after its return. */
static bool can_remove_now(const struct controller *c, const struct record_group *g) {
    unsigned up = 0;
    for (unsigned i = 0; i < g->member_count; i++) {
        const struct record_member *m = &g->members[i];
        up += strcmp(m->id, g->primary) != 0 && record_ack_counts(g, m) && !controller_is_sdown(c, m->id);
    }
    return up >= record_acks(g);
}

static bool drop_dead(void *arg, struct record *r, struct buf *why) {
    const struct pending_change *change = arg;
    const struct record_group *g = record_group(r, slice_of(change->group));
    if (g == NULL || !can_remove_now(change->context->controller, g)) return false;
    bool any = false;
    for (unsigned i = g->member_count; i-- > 0;)
        if (!g->members[i].standby && controller_is_sdown(change->context->controller, g->members[i].id))
            any |= record_remove_member(r, change->group, g->members[i].id, why);
    return any;
}

void deployment_drop_dead(struct command_context *ctx, const char *group) {
    struct pending_change *change = mem_zalloc(sizeof(*change));
    change->magic = MAGIC;
    change->context = ctx;
    snprintf(change->group, sizeof(change->group), "%s", group);
    controller_change(ctx->controller, drop_dead, change_done, change, CHANGE_US,
                      watch_now_us(&ctx->monitored->watch));
}

static bool remove_group(void *arg, struct record *r, struct buf *why) {
    struct pending_change *change = arg;
    change->already_applied = record_group(r, slice_of(change->group)) == NULL;
    return !change->already_applied && record_remove_group(r, change->group, why);
}

static void cmd_drop_group(struct call *call) {
    if (record_group(controller_record(context_of(call)->controller), call->argv[2]))
        submit(call, remove_group, pending_change_create(call));
    else
        resp_error(call->reply, "ERR No such master with that name");
}

/* Redis replicas cannot be fenced, so their acknowledgements do not count. */
static unsigned count_redis_members(const struct command_context *ctx, const struct record_group *g) {
    unsigned count = 0;
    for (unsigned i = 0; i < g->member_count; i++) {
        const struct server *s = monitored_find(ctx->monitored, g->members[i].id);
        count += s && s->kind == SERVER_REDIS;
    }
    return count;
}

static bool set_acks(void *arg, struct record *r, struct buf *why) {
    struct pending_change *change = arg;
    const struct record_group *g = record_group(r, slice_of(change->group));
    unsigned redis_members = g && change->number ? count_redis_members(change->context, g) : 0;
    if (redis_members && change->number + redis_members >= g->member_count) {
        buf_printf(why,
                   "%u servers of group '%s' run Redis, whose word is no promise: their acknowledgements do "
                   "not count, so writes would wait forever",
                   redis_members, change->group);
        return false;
    }
    change->already_applied =
        g && g->acks == change->number && g->coming == 0 && record_acks_from(g) == change->from;
    if (change->already_applied) return false;
    if (g && change->from != ACKS_ANYWHERE &&
        !controller_can_demand_zones(change->context->controller, r, g, why))
        return false;
    return record_set_zoned_acks(r, change->group, (unsigned)change->number, change->from, why);
}

static void cmd_acks(struct call *call) {
    uint64_t number;
    if (!num_parse_uint64(call->argv[3].ptr, call->argv[3].len, &number) || number > RECORD_MEMBERS_MAX) {
        resp_error(call->reply, "ERR The number of replicas that acknowledge a write must be 0 or more, and "
                                "fit the size of a group");
        return;
    }
    enum acks_from from = ACKS_ANYWHERE;
    if (call->argc == 5 && slice_is(call->argv[4], "other-zone")) from = ACKS_OTHER_ZONE;
    if (call->argc == 5 && slice_is(call->argv[4], "other-site")) from = ACKS_OTHER_SITE;
    if (call->argc > 4 && from == ACKS_ANYWHERE) {
        resp_error(call->reply, "ERR syntax error. Try SENTINEL HELP.");
        return;
    }
    struct pending_change *change = pending_change_create(call);
    change->number = number;
    change->from = from;
    submit(call, set_acks, change);
}

static bool give_slots(void *arg, struct record *r, struct buf *why) {
    const struct pending_change *change = arg;
    return record_assign_slots(r, change->group, change->text, why);
}

static void cmd_slots(struct call *call) {
    struct pending_change *change = pending_change_create(call);
    change->text = mem_strndup(call->argv[3].ptr, call->argv[3].len);
    submit(call, give_slots, change);
}

static bool forget_sentinel(void *arg, struct record *r, struct buf *why) {
    struct pending_change *change = arg;
    change->already_applied = standby_find_sentinel(r, slice_of(change->group)) == NULL;
    return !change->already_applied && record_forget_sentinel(r, change->group, why);
}

static void cmd_forget(struct call *call) {
    submit(call, forget_sentinel, pending_change_create(call));
}

/* The change's text is the expected one, a line break, and the new one. */
static bool note_applied(void *arg, struct record *r, struct buf *why) {
    struct pending_change *change = arg;
    struct slice expected = {change->text, strcspn(change->text, "\n")},
                 text = slice_of(change->text + expected.len + 1);
    change->already_applied = slice_eq(applied_text(r), text);
    return !change->already_applied && record_note_applied(r, expected, text, why);
}

static void cmd_applied(struct call *call) {
    struct slice expected = call->argv[2], text = call->argv[3];
    if ((expected.len && !applied_is_valid(expected)) || !applied_is_valid(text)) {
        resp_errorf(call->reply, "ERR The text must be one line of at most %d printable characters",
                    APPLIED_TEXT_MAX);
        return;
    }
    struct pending_change *change = pending_change_create(call);
    struct buf both = {0};
    buf_printf(&both, "%.*s\n%.*s", slice_shown(expected), expected.ptr, slice_shown(text), text.ptr);
    change->text = mem_strdup(buf_cstr(&both));
    buf_deinit(&both);
    submit(call, note_applied, change);
}

/* --- the standby site: the change's text is a site, or "" --- */

static bool set_standby(void *arg, struct record *r, struct buf *why) {
    struct pending_change *change = arg;
    change->already_applied = strcmp(r->standby, change->text) == 0;
    if (change->already_applied) return false;
    if (r->standby[0] == '\0' || change->text[0] == '\0') return record_set_standby(r, change->text, why);
    buf_printf(why, "%s is the standby site; 'torc-ctl switch %s' changes the roles", r->standby, r->standby);
    return false;
}

static bool switch_sites(void *arg, struct record *r, struct buf *why) {
    struct pending_change *change = arg;
    change->already_applied = r->standby[0] && strcmp(standby_other_site(r, r->standby), change->text) == 0;
    if (sites_is_standby(r, change->text))
        return controller_switch_sites(change->context->controller, r, why);
    buf_printf(why, "%s is not the standby site", change->text);
    return false;
}

static void cmd_standby(struct call *call) {
    struct slice step = call->argv[2], site = call->argc == 4 ? call->argv[3] : SLICE("");
    bool switches = slice_is(step, "switch");
    if (switches || slice_is(step, "set") ? !zones_is_name(site)
                                          : !slice_is(step, "off") || call->argc != 3) {
        resp_error(call->reply, "ERR syntax error. Try SENTINEL HELP.");
        return;
    }
    struct pending_change *change = pending_change_create(call);
    change->text = mem_strndup(site.ptr, site.len);
    submit(call, switches ? switch_sites : set_standby, change);
}

/* --- sites --- */

static void cmd_sites(struct call *call) {
    struct site_statuses sites;
    controller_site_statuses(context_of(call)->controller, &sites);
    site_statuses_write(&sites, call->reply);
}

/* A sentinel without a site may run an older release, which would move slots regardless of homes. */
static bool set_home(void *arg, struct record *r, struct buf *why) {
    const struct pending_change *change = arg;
    for (const struct record_sentinel *s = r->sentinels; s < r->sentinels + r->sentinel_count; s++) {
        if (s->site[0] || change->home.home.site[0] == '\0') continue;
        buf_printf(why, "the site of the sentinel %s:%u is not known yet; it needs the option 'site'",
                   s->host, s->port);
        return false;
    }
    return change->home.pin.name[0] ? record_set_pin_home(r, &change->home, why)
                                    : record_set_home(r, change->group, &change->home.home, why);
}

/* HOME and PIN-HOME. */
static void cmd_home(struct call *call) {
    struct record_pin_home home = {.home.only = call->argc == 5};
    struct slice site = call->argv[3];
    struct buf why = {0};
    if (call->argc > 5 || (home.home.only && (site.len == 0 || !slice_is(call->argv[4], "only")))) {
        resp_error(call->reply, "ERR syntax error. Try SENTINEL HELP.");
    } else if (site.len && !zones_is_name(site)) {
        resp_error(call->reply, "ERR This is not the name of a site");
    } else if (slice_is(call->argv[1], "pin-home") && !pin_parse(&home.pin, call->argv[2], &why)) {
        resp_errorf(call->reply, "ERR %s", buf_cstr(&why));
    } else {
        struct pending_change *change = pending_change_create(call);
        memcpy(home.home.site, site.ptr, site.len);
        change->home = home;
        submit(call, set_home, change);
    }
    buf_deinit(&why);
}

/* --- colocation: a change that has no effect finds the record as it should be --- */

static uint64_t wall_ms_of(const struct pending_change *change) {
    return (uint64_t)io_wall_us(change->context->io) / 1000;
}

static bool switch_colocation(void *arg, struct record *r, struct buf *why) {
    struct pending_change *change = arg;
    change->already_applied = !record_set_colocation(r, change->number, wall_ms_of(change));
    return !change->already_applied;
}

static bool pause_colocation(void *arg, struct record *r, struct buf *why) {
    struct pending_change *change = arg;
    change->already_applied = !record_pause_colocation(r, change->number, wall_ms_of(change));
    return !change->already_applied;
}

static bool resume_colocation(void *arg, struct record *r, struct buf *why) {
    struct pending_change *change = arg;
    change->already_applied = !record_resume_colocation(r, change->number);
    return !change->already_applied;
}

static void cmd_colocate(struct call *call) {
    struct slice step = call->argv[2];
    uint64_t number = 0;
    bool has_number =
        call->argc == 4 && num_parse_uint64(call->argv[3].ptr, call->argv[3].len, &number) && number;
    controller_change_fn *apply = switch_colocation;
    if (slice_is(step, "on") && (call->argc == 3 || (has_number && number <= COLOCATION_LAPSE_MAX_S))) {
        if (!has_number) number = COLOCATION_LAPSE_S;
    } else if (has_number && (slice_is(step, "pause") || slice_is(step, "resume"))) {
        apply = slice_is(step, "pause") ? pause_colocation : resume_colocation;
    } else if (!slice_is(step, "off") || call->argc != 3) {
        resp_error(call->reply, "ERR syntax error. Try SENTINEL HELP.");
        return;
    }
    struct pending_change *change = pending_change_create(call);
    change->number = number;
    submit(call, apply, change);
}

static void cmd_proxies(struct call *call) {
    struct buf text = {0};
    call->client->flags |= CLIENT_LISTS_PROXIES;
    clients_list_proxies(call->client->clients, &text);
    resp_bulk_slice(call->reply, buf_slice(&text));
    buf_deinit(&text);
}

static void cmd_crossings(struct call *call) {
    if (colocator_report(context_of(call)->colocator, call->argv[2]))
        resp_ok(call->reply);
    else
        resp_error(call->reply, "ERR The report is invalid");
}

const struct sentinel_command deployment_commands[] = {
    {"record", 2, cmd_record, "", "Return the record that the sentinels agreed on, as text."},
    {"health", 2, health_command, "", "List the problems and notices that this sentinel finds."},
    {"failovers", 2, cmd_failovers, "", "List the latest failovers since this sentinel's start."},
    {"handover-conflict", 3, cmd_handover_conflict, "<group>",
     "Name the operation that a handover would end, or return an empty string."},
    {"add", 5, cmd_add, "<group> <ip> <port>", "Make a server a replica of the group."},
    {"announce", 6, cmd_announce, "<group> <member-id> <ip> <port>",
     "Report a member's new address; sent by the member itself."},
    {"locate", 5, cmd_locate, "<id> <ip> <port>", "Look for a server or sentinel at a new address."},
    {"drop", 5, cmd_drop, "<group> <ip> <port>", "Remove a replica from the group."},
    {"drop-group", 3, cmd_drop_group, "<group>", "Remove the group from the deployment, on all sentinels."},
    {"acks", -4, cmd_acks, "<group> <number> [OTHER-ZONE|OTHER-SITE]",
     "Set how many replicas must have a write before it is acknowledged."},
    {"slots", 4, cmd_slots, "<group> <ranges>", "Set the slots that the group owns: 0-5460,9000, or \"\"."},
    {"migrate", -3, migrate_run,
     "START [BANDWIDTH <bytes>] [MOVE <group> <ranges> ...] [REMOVE <group>] | STATUS | CANCEL [FORCE]",
     "Start, show or cancel a plan that moves slots with their keys."},
    {"pin", -3, pin_run, "ADD|REMOVE <prefix*|db2> [<max-wait-ms>] | MANUAL|EARLY <prefix*> | STATUS",
     "Begin to pin keys to one slot or to unpin them, stop or offer an automatic pin, or show the "
     "progress."},
    {"spread", -2, spread_run, "[<member-id>]",
     "Plan the handovers that even out the primaries, or begin one."},
    {"sites", 2, cmd_sites, "", "List the sites with their servers, round trips and lag."},
    {"proxies", 2, cmd_proxies, "", "List the processes of the connected proxies."},
    {"home", -4, cmd_home, "<group> <site> [ONLY]",
     "Set the site of the group's primary, or of all its members; \"\" for none."},
    {"pin-home", -4, cmd_home, "<prefix*|db2> <site> [ONLY]",
     "Keep a pin's slot on groups with this home; \"\" for any group."},
    {"colocate", -3, cmd_colocate, "ON [<lapse-seconds>] | OFF | PAUSE <id> | RESUME <id>",
     "Turn on, turn off or pause the automatic moves of slots that are used together."},
    {"crossings", 3, cmd_crossings, "<report>", "Report slots that are used together; sent by proxies."},
    {"applied", 4, cmd_applied, "<expected> <text>",
     "Replace the record's note of the applied deployment files; sent by torc-ctl apply."},
    {"options", -4, own_options_run, "GET <option> | SET <option> <value> …",
     "Get or set this sentinel's ordinary options, such as those of TLS."},
    {"forget", 3, cmd_forget, "<sentinel-id>", "Remove a permanently lost sentinel from the voters."},
    {"standby", -3, cmd_standby, "SET <site> | OFF | SWITCH <site>",
     "Name the standby site, end that, or make the standby the main site."},
    {"recover", -3, recover_run, "<step> [<argument> ...]",
     "Rebuild a lost register from the servers; sent by torc-ctl recover."},
    {.name = NULL}};
