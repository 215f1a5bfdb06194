/* `torc-ctl reclaim`: has this machine's servers, or one server, make room on a full disk.
 *
 * It needs no sentinel and writes no file, because those may be on the same disk. All servers begin at once:
 * otherwise the writes of one would take the space that another frees. Those that fail try again as long as
 * others succeed, and only then with FORCE. */
#include "common/base/mem.h"
#include "common/metrics/info_text.h"
#include "ctl/commands/commands.h"
#include "ctl/core/wait.h"
#include "ctl/deployment/machine_setup.h"
#include "ctl/deployment/running.h"

#define LOCAL_SERVER "127.0.0.1:6379"

struct server {
    struct server *next;
    struct address at;
    struct ctl_link link;
    char status[32]; /* the server's INFO field reclaim_status */
};

#define SERVERS_FOR(s, first) for (struct server *s = (first); s; s = s->next)

static struct server *add_server(struct ctl *c, struct server **first, struct address at) {
    struct server *s = mem_zalloc(sizeof(*s));
    s->next = *first;
    s->at = at;
    ctl_server_link_init(c, &s->link);
    return *first = s;
}

static bool has_status(const struct server *s, const char *status) {
    return strcmp(s->status, status) == 0;
}

static unsigned count_unfinished(struct server *first) {
    unsigned count = 0;
    SERVERS_FOR(s, first) {
        count += !has_status(s, "ok");
    }
    return count;
}

static bool fail(struct ctl *c, const struct server *s) {
    return ctl_error(c, "%s: %s", s->at.text, s->link.why);
}

static bool await_end(struct ctl *c, struct server *s) {
    CTL_WAIT(w, &s->link, CTL_WAIT_FOREVER) {
        const struct buf *reply = ctl_command(&s->link, "INFO", "persistence", NULL);
        /* A replaced primary takes its new role as soon as it has room, and disconnects its clients then. */
        if (reply == NULL && ctl_link_reach(&s->link, s->at.text, CTL_GIVE_UP_MS))
            reply = ctl_command(&s->link, "INFO", "persistence", NULL);
        if (!ctl_is_ok(&s->link, reply)) return fail(c, s);
        ctl_info_field(buf_slice(reply), "reclaim_status", s->status, sizeof(s->status));
        if (!has_status(s, "running")) break;
        if (ctl_wait_tells(&w)) ctl_say(c, "Waiting for %s to write its files.\n", s->at.text);
    }
    if (has_status(s, "ok")) ctl_say(c, "%s has reclaimed its space.\n", s->at.text);
    return true;
}

/* A server whose rewrite has succeeded gains nothing by FORCE. */
static bool run_round(struct ctl *c, struct server *first, bool is_forced) {
    SERVERS_FOR(s, first) {
        if (has_status(s, "ok")) continue;
        const char *force = is_forced && has_status(s, "failed") ? "FORCE" : NULL;
        if (!ctl_is_ok(&s->link, ctl_command(&s->link, "BGSAVE", "RECLAIM", force, NULL)))
            return ctl_error(c, "%s does not begin: %s. (Releases before 0.6.0 lack this command)",
                             s->at.text, s->link.why);
    }
    SERVERS_FOR(s, first) {
        if (!has_status(s, "ok") && !await_end(c, s)) return false;
    }
    return true;
}

static bool run_rounds(struct ctl *c, struct server *first, bool is_forced) {
    for (unsigned before = UINT_MAX, left; (left = count_unfinished(first)) && left < before; before = left)
        if (!run_round(c, first, is_forced)) return false;
    return true;
}

static bool explain(struct ctl *c, const struct server *s, bool was_forced) {
    if (has_status(s, "snapshot-failed"))
        return ctl_error(c,
                         "%s has written its append-only file, but a snapshot fails, so it still refuses "
                         "writes. Run 'CONFIG SET save \"\"' on it, and see 'Make the files fit' in "
                         "docs/operations/space.md",
                         s->at.text);
    if (!has_status(s, "failed")) return ctl_error(c, "%s was interrupted; repeat this command", s->at.text);
    if (was_forced)
        return ctl_error(
            c,
            "%s cannot write its data; its log says why. DO NOT STOP IT, because the data may be "
            "only in its memory. See 'Recover from a full disk' in docs/operations/space.md",
            s->at.text);
    return ctl_error(c,
                     "%s cannot write a second copy of its data; its log says why. If there is no room for "
                     "one, make a backup on another disk, and repeat this command with --force",
                     s->at.text);
}

static bool confirm_force(struct ctl *c, struct server *first) {
    bool is_needed = false;
    SERVERS_FOR(s, first) {
        if (!has_status(s, "failed")) continue;
        ctl_say(c, "%s will delete its files. Until it has written new ones, a crash loses its data.\n",
                s->at.text);
        is_needed = true;
    }
    return is_needed && ctl_confirm(c);
}

static bool reclaim(struct ctl *c, struct server *first, bool may_force) {
    if (first == NULL)
        return ctl_error(
            c, "no server runs on this machine. See 'If the server is down' in docs/operations/space.md");
    SERVERS_FOR(s, first) {
        if (!ctl_link_reach(&s->link, s->at.text, CTL_GIVE_UP_MS)) return fail(c, s);
    }
    if (!run_rounds(c, first, false)) return false;
    bool is_forced = may_force && confirm_force(c, first);
    if (is_forced && !run_rounds(c, first, true)) return false;
    SERVERS_FOR(s, first) {
        if (!has_status(s, "ok")) return explain(c, s, is_forced);
    }
    return true;
}

static void add_running_servers(struct running *r, struct server **first) {
    RUNNING_FOR(p, r) {
        if (p->kind != PROCESS_SERVER || p->state == RUNNING_ABSENT) continue;
        struct ctl_link *link = &add_server(r->machine->ctl, first, p->at)->link;
        link->login = p->login;
        link->use_tls = p->tls != NULL;
        if (p->tls) link->tls.conf = p->tls->conf;
    }
}

int ctl_reclaim(struct ctl *c, int count, char **words) {
    struct machine machine;
    struct running running;
    struct server *first = NULL;
    struct address at;
    bool may_force = false, has_file = c->deployment && c->server == NULL;
    const struct ctl_option options[] = {{"--force", .flag = &may_force}, {0}};
    if (!ctl_take_options(options, &count, words) || count || c->group) return CTL_USAGE;
    if (has_file) {
        if (!machine_init(&machine, c) || !machine_is_known(&machine)) return ctl_fail("reclaim", c->error);
        running_init(&running, &machine);
        add_running_servers(&running, &first);
    } else if ((c->server || c->has_no_address) && address_parse(&at, c->server ? c->server : LOCAL_SERVER)) {
        add_server(c, &first, at);
    } else {
        return ctl_fail("reclaim", "name a deployment file with -f, or a server with --server host:port");
    }
    bool ok = reclaim(c, first, may_force);
    for (struct server *next; first; first = next) {
        next = first->next;
        ctl_link_deinit(&first->link);
        mem_free(first);
    }
    if (has_file) running_deinit(&running);
    return ok ? ctl_done(c, "Done. 'torc-ctl check' tells whether the disk would fill up again.")
              : ctl_fail("reclaim", c->error);
}
