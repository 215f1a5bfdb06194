/* SENTINEL RECOVER, the sentinel's side of `torc-ctl recover`.
 *
 *      PLAN <KEEP-ID|NEW-ID> <user> <password> [<host:port> …]   start to work out a plan
 *      PLAN <TAKEOVER|OVERRULE> <user> <password>                the same for `torc-ctl takeover`
 *      STATE                                                     its state, its text and its digest
 *      FORECAST                                                  the findings that its takeover would leave
 *      START <digest>                                            carry it out, if it is still the same
 *      JOIN <generation> <host:port>                             join the sentinel that has rebuilt */
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/resp/resp_pairs.h"
#include "sentinel/commands/commands.h"
#include <stdio.h>

static bool read_address(struct call *call, int arg, struct host_port *out) {
    char host[SLOT_MAP_HOST_MAX + 1];
    if (!slot_map_parse_address(call->argv[arg], host, &out->port)) {
        resp_errorf(call->reply, "ERR '%.*s' is not host:port", slice_shown(call->argv[arg]),
                    call->argv[arg].ptr);
        return false;
    }
    snprintf(out->host, sizeof(out->host), "%s", host);
    return true;
}

static char *copy_unless_empty(struct slice text) {
    return text.len ? mem_strndup(text.ptr, text.len) : NULL;
}

static void plan(struct call *call, struct recovery *r, enum rebuild_kind kind) {
    if (kind == REBUILD_CLONE && controller_has_register(r->monitored->controller)) {
        resp_error(call->reply,
                   "ERR A clone needs sentinels of its own. Start them with an empty 'dir' and no "
                   "'sentinel monitor' line");
        return;
    }
    struct recovery_request request = {
        .kind = kind,
        .overrules = slice_is(call->argv[3], "overrule"),
        .login = {.user = copy_unless_empty(call->argv[4]), .password = copy_unless_empty(call->argv[5])},
        .addresses = mem_zalloc((size_t)call->argc * sizeof(struct host_port))};
    bool valid = true;
    for (int i = 6; valid && i < (int)call->argc; i++)
        valid = read_address(call, i, &request.addresses[request.address_count++]);
    if (valid && recovery_request(r, &request))
        resp_ok(call->reply);
    else if (valid)
        resp_error(call->reply, "TRYAGAIN This sentinel is rebuilding the register right now");
    recovery_request_deinit(&request);
}

static void state(struct call *call, struct recovery *r) {
    static const char *const names[] = {[RECOVERY_SURVEYING] = "surveying", [RECOVERY_WAITING] = "waiting",
                                        [RECOVERY_BLOCKED] = "blocked",     [RECOVERY_READY] = "ready",
                                        [RECOVERY_PROMISING] = "promising", [RECOVERY_DONE] = "done"};
    char digest[24];
    snprintf(digest, sizeof(digest), "%llu", (unsigned long long)recovery_plan_digest(r));
    resp_map(call->reply, 3);
    resp_pair_cstr(call->reply, "state", recovery_poll(r) ? names[r->state] : "none");
    resp_pair_cstr(call->reply, "plan", buf_cstr(&r->plan));
    resp_pair_cstr(call->reply, "digest", digest);
}

void recover_run(struct call *call) {
    struct recovery *r = ((struct command_context *)call->owner)->recovery;
    const struct slice *argv = call->argv;
    struct generation generation;
    struct host_port at;
    uint64_t digest;
    if (slice_is(argv[2], "plan") && call->argc >= 6 &&
        (slice_is(argv[3], "keep-id") || slice_is(argv[3], "new-id"))) {
        plan(call, r, slice_is(argv[3], "new-id") ? REBUILD_CLONE : REBUILD_FORCED);
    } else if (slice_is(argv[2], "plan") && call->argc >= 6 &&
               (slice_is(argv[3], "takeover") || slice_is(argv[3], "overrule"))) {
        plan(call, r, REBUILD_TAKEOVER);
    } else if (slice_is(argv[2], "state") && call->argc == 3) {
        state(call, r);
    } else if (slice_is(argv[2], "forecast") && call->argc == 3) {
        if (recovery_poll(r) && r->plan.len)
            findings_write(&r->forecast, call->reply);
        else
            resp_error(call->reply, "TRYAGAIN There is no plan yet");
    } else if (slice_is(argv[2], "start") && call->argc == 4 &&
               num_parse_uint64(argv[3].ptr, argv[3].len, &digest)) {
        if (recovery_approve(r, digest))
            resp_ok(call->reply);
        else
            resp_error(call->reply,
                       "ERR The servers have changed since the plan was made. Run the command again");
    } else if (slice_is(argv[2], "join") && call->argc == 5 && generation_parse(argv[3], &generation)) {
        if (!read_address(call, 4, &at)) return;
        recovery_join(r, generation, at.host, at.port);
        resp_ok(call->reply);
    } else {
        resp_error(call->reply, "ERR Syntax error. Use 'torc-ctl recover', which sends these commands");
    }
}
