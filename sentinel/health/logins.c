/* Finds stored passwords that a new connection could not use. Open connections stay logged in, so such a
 * password would otherwise show only at the next restart or failover.
 *
 * A sentinel repeats its AUTH commands, and tells the other sentinels the result in its answers to probe
 * rounds. A server tests its masteruser and masterauth against its own users, which shared.c proves equal to
 * those of the other members. */
#include "sentinel/control/controller.h"
#include "sentinel/health/health.h"

enum { REJECTED_BY_SERVER = 1, REJECTED_BY_SENTINEL = 2 }; /* sent to other sentinels */

unsigned health_rejected_logins(const struct monitored *monitored, const struct peers *peers) {
    unsigned rejected = 0;
    LIST_EACH(const struct server, s, &monitored->servers, link) {
        if (s->id[0] && (server_rejects_login(s) || (server_is_up(s) && s->login_is_stale)))
            rejected |= REJECTED_BY_SERVER;
    }
    LIST_EACH(const struct peer, p, &peers->all, link) {
        if (p->id[0] && !p->leaving && p->login_is_stale) rejected |= REJECTED_BY_SENTINEL;
    }
    return rejected;
}

void check_sentinel_logins(const struct health *h, struct findings *out) {
    for (unsigned i = 0; i < h->record->sentinel_count; i++) {
        const struct record_sentinel *s = &h->record->sentinels[i];
        unsigned rejected = controller_rejected_logins(h->controller, s->id);
        if (strcmp(s->id, controller_id(h->controller)) == 0) /* its servers are reported one by one */
            rejected = health_rejected_logins(h->monitored, h->peers) & REJECTED_BY_SENTINEL;
        else if (controller_voter_state(h->controller, s->id, h->since_us) == VOTER_SILENT)
            continue;
        if (rejected & REJECTED_BY_SERVER) {
            findings_add(out, FINDING_PROBLEM, NULL, "A server rejects new logins of the sentinel %s:%u.",
                         s->host, s->port);
            findings_fix(out,
                         "Run 'SENTINEL SET GROUP auth-pass PASSWORD' on that sentinel. 'torc-ctl -s %s:%u "
                         "status' names the server.",
                         s->host, s->port);
        }
        if (rejected & REJECTED_BY_SENTINEL) {
            findings_add(out, FINDING_PROBLEM, NULL,
                         "Another sentinel rejects new logins of the sentinel %s:%u.", s->host, s->port);
            findings_fix(out, "Run 'SENTINEL CONFIG SET sentinel-pass PASSWORD' on %s:%u.", s->host, s->port);
        }
    }
}

/* A login that fails already is reported by servers.c. */
void check_member_logins(const struct health *h, const struct record_group *g, struct findings *out) {
    for (unsigned i = 0; i < g->member_count; i++) {
        const struct server *s = monitored_find(h->monitored, g->members[i].id);
        if (s == NULL || !server_is_up(s) || server_rejects_login(s)) continue;
        if (s->login_is_stale) {
            findings_add(
                out, FINDING_PROBLEM, g->name,
                "%s:%u rejects new logins of this sentinel, which will lose it when the connection closes.",
                s->host, s->port);
            findings_fix(
                out,
                "Run 'SENTINEL SET %s auth-pass PASSWORD' on each sentinel, and set auth-user if needed.",
                g->name);
        }
        if (slice_is(server_info_field(&s->info, "guard_replication_login"), "rejected") &&
            !slice_is(server_info_field(&s->info, "master_link_login"), "rejected")) {
            findings_add(out, FINDING_PROBLEM, g->name,
                         "%s:%u could not replicate after a failover: its masterauth or masteruser is wrong "
                         "or missing.",
                         s->host, s->port);
            findings_fix(out, "Run 'torc-ctl config set masterauth PASSWORD', and set masteruser if needed.");
        }
    }
}
