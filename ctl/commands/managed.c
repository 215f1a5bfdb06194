/* The option makes a server without a record reject clients, so it is set only once the server has one. */
#include "ctl/commands/managed.h"
#include "common/record/record.h"
#include "common/slots/slot_map.h"
#include <stdio.h>

#define POLL_MS   20
#define TRIES_MAX 150
#define REACH_MS  1000 /* a server that is down may be added too */

static bool wait_for_record(struct ctl_link *l) {
    for (int tries = 0; tries < TRIES_MAX; tries++) {
        const struct buf *reply = ctl_command(l, "GUARD", "STATUS", NULL);
        struct buf text = {0};
        if (!ctl_is_ok(l, reply)) return false;
        bool adopted = ctl_field(buf_slice(reply), "group", &text)[0] != '\0';
        buf_deinit(&text);
        if (adopted) return true;
        ctl_sleep(l, POLL_MS);
    }
    snprintf(l->why, sizeof(l->why), "it has no record from the sentinels yet");
    return false;
}

static void mark(struct ctl_link *l, const char *at) {
    if (ctl_link_open(l, at) && wait_for_record(l) &&
        ctl_is_ok(l, ctl_command(l, "CONFIG", "SET", "sentinel-managed", "yes", NULL))) {
        if (ctl_is_ok(l, ctl_command(l, "CONFIG", "REWRITE", NULL))) return;
        /* INFO must not show a protection that the next start would lack. */
        char why[sizeof(l->why)];
        memcpy(why, l->why, sizeof(why));
        ctl_command(l, "CONFIG", "SET", "sentinel-managed", "no", NULL);
        memcpy(l->why, why, sizeof(why));
    }
    if (strstr(l->why, "unknown command 'GUARD'") || strstr(l->why, "Unknown option"))
        return; /* Redis, or an older Torc */
    printf(
        "Note: add 'sentinel-managed yes' to the configuration of %s, so that it serves nobody if it loses "
        "its folder (%s).\n",
        at, l->why);
}

static bool is_marked(struct ctl_link *l, const char *at) {
    const struct buf *reply =
        ctl_link_open(l, at) ? ctl_command(l, "CONFIG", "GET", "sentinel-managed", NULL) : NULL;
    struct buf text = {0};
    bool marked =
        ctl_is_ok(l, reply) && strcmp(ctl_field(buf_slice(reply), "sentinel-managed", &text), "yes") == 0;
    buf_deinit(&text);
    return marked;
}

bool ctl_is_foreign(struct ctl_link *l, const struct resp_credentials *server_login, const char *at,
                    uint64_t deployment) {
    struct resp_credentials sentinel_login = l->login;
    struct buf text = {0};
    l->login = *server_login;
    const struct buf *reply =
        ctl_link_reach(l, at, REACH_MS) ? ctl_command(l, "GUARD", "STATUS", NULL) : NULL;
    bool member = ctl_is_ok(l, reply) && ctl_field(buf_slice(reply), "member-id", &text)[0];
    uint64_t its =
        member ? record_parse_deployment(slice_of(ctl_field(buf_slice(reply), "deployment", &text))) : 0;
    bool foreign = deployment && its && its != deployment;
    if (foreign)
        snprintf(l->why, sizeof(l->why),
                 "it belongs to another deployment, so nothing was changed. Run 'torc-ctl remove' there "
                 "first, or see 'Two deployments' in docs/operations/recovery.md");
    l->login = sentinel_login;
    buf_deinit(&text);
    return foreign;
}

void ctl_mark_managed(struct ctl_link *l, const struct resp_credentials *server_login,
                      const char *addresses) {
    struct resp_credentials sentinel_login = l->login;
    char at[SLOT_MAP_HOST_MAX + 16];
    l->login = *server_login;
    for (size_t len; (len = strcspn(addresses, ",")) > 0; addresses += len + (addresses[len] == ',')) {
        snprintf(at, sizeof(at), "%.*s", (int)len, addresses);
        if (!is_marked(l, at)) mark(l, at);
    }
    l->login = sentinel_login;
}
