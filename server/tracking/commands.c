/* CLIENT TRACKING, CACHING, GETREDIR and TRACKINGINFO. common/tracking/mode.h parses and validates them; this
 * file creates the session's tracker and applies the result. */
#include "common/base/mem.h"
#include "server/tracking/tracking_int.h"

static bool client_exists(void *owner, uint64_t id) {
    const struct tracking *t = owner;
    return t->parts.session_by_id(t->parts.net, id) != NULL;
}

static struct tracker *create_tracker(struct tracking *t, struct session *s) {
    struct tracker *tracker = mem_zalloc(sizeof(*tracker));
    tracker->session = s;
    map_init(&tracker->mode.prefixes, rng_next(&t->parts.keyspace->rng));
    list_append(&t->trackers, &tracker->all);
    list_init(&tracker->due);
    map_put(&t->by_id, (struct slice){(const char *)&s->id, sizeof(s->id)}, tracker);
    s->flags |= SESSION_TRACKS;
    t->tracker_count++;
    tracking_observe(t);
    return tracker;
}

static void turn_on(struct tracking *t, struct session *s, const struct tracking_request *request) {
    struct tracker *tracker = tracker_of(t, s);
    if (tracker == NULL) tracker = create_tracker(t, s);
    tracking_mode_set(&tracker->mode, request);
    for (int i = 0; i < request->prefix_count; i++)
        prefix_add(t, tracker, *request->prefixes[i]);
    if (request->broadcast && request->prefix_count == 0) prefix_add(t, tracker, SLICE(""));
}

static struct tracking_mode *mode_of(const struct call *call) {
    struct tracker *t = tracker_of(call->module, call->session);
    return t ? &t->mode : NULL;
}

static void cmd_tracking(struct call *call) {
    struct tracking_request request;
    if (tracking_request_parse(&request, call->argv, call->argc, mode_of(call), client_exists, call->module,
                               call->reply)) {
        if (request.on)
            turn_on(call->module, call->session, &request);
        else
            tracking_stop(call->module, call->session);
        resp_ok(call->reply);
    }
    tracking_request_deinit(&request);
}

static void cmd_caching(struct call *call) {
    tracking_mode_caching(mode_of(call), call->argv[2], call->reply);
}

static void cmd_getredir(struct call *call) {
    resp_int(call->reply, tracking_redirect(call->module, call->session));
}

static void cmd_trackinginfo(struct call *call) {
    tracking_mode_info(mode_of(call), call->reply);
}

const struct command_binding tracking_bindings[] = {
    {CMD_CLIENT_TRACKING, cmd_tracking},
    {CMD_CLIENT_CACHING, cmd_caching},
    {CMD_CLIENT_GETREDIR, cmd_getredir},
    {CMD_CLIENT_TRACKINGINFO, cmd_trackinginfo},
    COMMAND_BINDINGS_END,
};
