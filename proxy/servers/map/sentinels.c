/* Polls the sentinels, and subscribes to their events in order to poll again at once. Each sentinel is an
 * upstream like any server, with the same DNS lookup, connection handling and handshake.
 *
 * The record is fetched once for each announced version, however many events and sentinels tell of it. A
 * large one is polled only rarely as long as the subscription works. */
#include "proxy/servers/map/sentinels.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/resp/resp_reply.h"
#include "proxy/servers/backend.h"
#include "proxy/servers/map/deployment.h"
#include "proxy/servers/map/introduction.h"
#include "proxy/servers/map/publisher.h"
#include <stdio.h>

#define SENTINELS_MAX 16
#define ASK_US        1000000
#define REPORT_TTL_US 10000000 /* older reports are ignored */

/* What one sentinel reports about one group. */
struct report {
    char group[TOPOLOGY_NAME_MAX + 1];
    uint64_t epoch;
    int64_t received_us;
    char primary[TOPOLOGY_TEXT_MAX + 1];
    unsigned replica_count;
    char replicas[TOPOLOGY_REPLICAS_MAX][TOPOLOGY_TEXT_MAX + 1];
};

struct sentinel {
    struct sentinels *all;
    struct upstream *upstream;
    struct report *reports; /* owned; its latest report of each group */
    unsigned report_count;
    bool subscribed;
    int64_t asked_us;   /* when it was last asked for the record; 0: it may have announced one unheard */
    uint64_t announced; /* the version in its last +record since then, or 0 */
};

struct group {
    char name[TOPOLOGY_NAME_MAX + 1];
    uint64_t epoch; /* config-epoch of the last accepted report */
};

struct sentinels {
    struct servers *servers;
    struct sentinel *of[SENTINELS_MAX];
    unsigned count;
    struct upstream *leaving[SENTINELS_MAX];
    unsigned leaving_count;
    struct group *groups; /* owned */
    unsigned group_count;
    int64_t asked_us;
    uint64_t settings_epoch; /* of the last round; a changed option is told at once */
    uint64_t asked_version;  /* the last announced version that has been asked for */
    bool has_warned;         /* that a sentinel refuses reports */
    struct deployment *deployment;
    struct introduction introduction; /* empty unless the map comes from the record */
};

/* --- accepting reports into the map --- */

struct report_proposal {
    struct proposal proposal;
    struct report report;
};

static bool apply(struct proposal *p, struct topology **next) {
    const struct report_proposal *report_proposal = LIST_OWNER(p, struct report_proposal, proposal);
    const char *replicas[TOPOLOGY_REPLICAS_MAX];
    for (unsigned i = 0; i < report_proposal->report.replica_count; i++)
        replicas[i] = report_proposal->report.replicas[i];
    return topology_set_group(*next, report_proposal->report.group, report_proposal->report.primary, replicas,
                              report_proposal->report.replica_count);
}

static void known(struct proposal *p) {
    struct report_proposal *report_proposal = LIST_OWNER(p, struct report_proposal, proposal);
    mem_free_sized(report_proposal, sizeof(*report_proposal));
}

/* True if more than half of all sentinels agree on this older report, and none reports the known epoch or
 * a newer one. */
static bool majority_was_reset(const struct sentinels *all, const struct report *report, uint64_t known,
                               int64_t now_us) {
    unsigned agree = 0;
    for (unsigned i = 0; i < all->count; i++)
        for (unsigned k = 0; k < all->of[i]->report_count; k++) {
            const struct report *w = &all->of[i]->reports[k];
            if (now_us - w->received_us > REPORT_TTL_US || strcmp(w->group, report->group) != 0) continue;
            if (w->epoch >= known) return false;
            agree += w->epoch == report->epoch && strcmp(w->primary, report->primary) == 0;
        }
    return agree > all->count / 2;
}

static void accept_report(struct sentinels *all, const struct report *report) {
    struct group *group = all->groups;
    int64_t now_us = io_now_us(all->servers->thread->io);
    while (group < all->groups + all->group_count && strcmp(group->name, report->group) != 0)
        group++;
    if (group == all->groups + all->group_count) return; /* the group has left the map */
    if (report->epoch < group->epoch && !majority_was_reset(all, report, group->epoch, now_us)) return;
    group->epoch = report->epoch;
    struct report_proposal *report_proposal = mem_zalloc(sizeof(*report_proposal));
    report_proposal->proposal.apply = apply;
    report_proposal->proposal.known = known;
    report_proposal->report = *report;
    publisher_propose(all->servers, &report_proposal->proposal);
}

/* --- polling --- */

/* Three pipelined commands that ask one sentinel about one group. The address needs its own command:
 * during a failover MASTER shows the new epoch with the old primary, while GET-MASTER-ADDR-BY-NAME has the
 * new primary. */
struct query {
    struct sentinel *of;
    struct report report;
    bool has_epoch;
};

/* `ip` is a host name if the sentinel has announce-hostnames. */
static bool put_address(struct slice ip, struct slice port, char out[TOPOLOGY_TEXT_MAX + 1]) {
    if (ip.len == 0 || port.len == 0 || ip.len + port.len + 3 > TOPOLOGY_TEXT_MAX) return false;
    bool v6 = memchr(ip.ptr, ':', ip.len) != NULL;
    snprintf(out, TOPOLOGY_TEXT_MAX + 1, v6 ? "[%.*s]:%.*s" : "%.*s:%.*s", (int)ip.len, ip.ptr, (int)port.len,
             port.ptr);
    return true;
}

/* A sentinel that does not know the group replies with an error, which leaves has_epoch false. */
static void on_epoch(struct request *r) {
    struct query *q = r->owner;
    struct slice epoch = resp_field(buf_slice(&r->reply), "config-epoch").text;
    q->has_epoch = num_parse_uint64(epoch.ptr, epoch.len, &q->report.epoch);
}

static void on_address(struct request *r) {
    struct query *q = r->owner;
    const char *at = r->reply.ptr, *end = at + r->reply.len;
    struct resp_token head, ip, port;
    if (resp_token_next(&at, end, &head) && resp_token_next(&at, end, &ip) &&
        resp_token_next(&at, end, &port))
        put_address(ip.text, port.text, q->report.primary);
}

static void read_replicas(const struct request *r, struct report *report) {
    struct slice one = {0};
    while (report->replica_count < TOPOLOGY_REPLICAS_MAX && resp_next_element(buf_slice(&r->reply), &one)) {
        char *to = report->replicas[report->replica_count];
        if (slice_eq(resp_field(one, "replica-announced").text, SLICE("0"))) continue;
        if (put_address(resp_field(one, "ip").text, resp_field(one, "port").text, to) &&
            strcmp(to, report->primary) != 0)
            report->replica_count++;
    }
}

static void keep(struct sentinel *of, const struct report *report) {
    unsigned i = 0;
    while (i < of->report_count && strcmp(of->reports[i].group, report->group) != 0)
        i++;
    if (i == of->report_count)
        of->reports = mem_realloc(of->reports, ++of->report_count * sizeof(*of->reports));
    of->reports[i] = *report;
}

static void on_replicas(struct request *r) {
    struct query *q = r->owner;
    struct thread *t = q->of->upstream->thread;
    if (q->has_epoch && q->report.primary[0] && !t->closing && !q->of->upstream->closing) {
        read_replicas(r, &q->report);
        q->report.received_us = io_now_us(t->io);
        keep(q->of, &q->report);
        accept_report(q->of->all, &q->report);
    }
    mem_free_sized(q, sizeof(*q));
}

static void ask(struct sentinel *of, const char *group) {
    static const struct {
        const char *subcommand;
        void (*done)(struct request *r);
    } parts[] = {{"MASTER", on_epoch}, {"GET-MASTER-ADDR-BY-NAME", on_address}, {"REPLICAS", on_replicas}};
    struct backend *b = backend_shared(of->upstream, 0, 2);
    if (b == NULL) return;
    struct query *q = mem_zalloc(sizeof(*q));
    q->of = of;
    snprintf(q->report.group, sizeof(q->report.group), "%s", group);
    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++)
        backend_send_words(
            b, request_new(of->upstream->thread, NULL, parts[i].done, q),
            (struct slice[]){SLICE("SENTINEL"), slice_of(parts[i].subcommand), slice_of(group)}, 3);
}

/* Returns the place of an address in a list, from 1, or 0 if it is not there. */
static unsigned position_in(const char *sentinels, const char *at) {
    char one[TOPOLOGY_TEXT_MAX + 1];
    for (unsigned position = 1; proxy_options_next_sentinel(&sentinels, one); position++)
        if (strcmp(one, at) == 0) return position;
    return 0;
}

static void ask_for_record(struct sentinel *of) {
    struct upstream *u = of->upstream;
    struct backend *b = backend_shared(u, 0, 2);
    if (b == NULL) return;
    introduction_send(&of->all->introduction, b);
    of->asked_us = io_now_us(u->thread->io);
    if (of->announced) of->all->asked_version = of->announced;
    of->announced = 0;
    deployment_ask(of->all->deployment, b, position_in(u->thread->conf->sentinels, u->at));
}

static bool record_is_large(const struct sentinels *all) {
    return deployment_wanted(all->deployment) && deployment_poll_us(all->deployment) > ASK_US;
}

static void fetch_announced(struct sentinel *of) {
    if (of->announced <= deployment_version(of->all->deployment)) return;
    struct backend *b = backend_shared(of->upstream, 0, 2);
    if (b && b->first == NULL) ask_for_record(of);
}

/* In place of a poll, a PING proves that the subscription works. */
static void poll_record(struct sentinel *of) {
    struct upstream *u = of->upstream;
    if (!record_is_large(of->all) || !of->subscribed || of->asked_us == 0 ||
        io_now_us(u->thread->io) - of->asked_us >= deployment_poll_us(of->all->deployment))
        ask_for_record(of);
    else if (u->push_conn && u->push_conn->first == NULL)
        backend_send_words(u->push_conn, request_new(u->thread, NULL, request_ignore, NULL), &SLICE("PING"),
                           1);
}

/* If the map comes from the record, per-group reports are not used: a lagging sentinel could roll the map
 * back. */
static void ask_all(struct sentinels *all) {
    all->asked_us = io_now_us(all->servers->thread->io);
    for (unsigned i = 0; i < all->count; i++)
        if (deployment_wanted(all->deployment))
            poll_record(all->of[i]);
        else
            for (unsigned k = 0; k < all->group_count; k++)
                ask(all->of[i], all->groups[k].name);
}

/* --- reports --- */

/* A sentinel of an older release does not know the command, and the others act without it. */
static void on_reported(struct request *r) {
    struct sentinels *all = r->owner;
    if (!request_has_error(r, ERROR_NOPERM) || all->has_warned) return;
    all->has_warned = true;
    log_warning(all->servers->thread->log, "Keys that are used together cannot move to one shard. Grant "
                                           "+sentinel|crossings to the proxy's user at the sentinels");
}

void sentinels_report(struct sentinels *all, struct slice crossings) {
    for (unsigned i = 0; all && !all->servers->thread->closing && i < all->count; i++) {
        struct backend *b = backend_shared(all->of[i]->upstream, 0, 2);
        if (b == NULL) continue;
        backend_send_words(b, request_new(all->servers->thread, NULL, on_reported, all),
                           (struct slice[]){SLICE("SENTINEL"), SLICE("CROSSINGS"), crossings}, 3);
    }
}

/* --- events --- */

/* Returns NULL if it has been removed. */
static struct sentinel *sentinel_of(const struct sentinels *all, const struct upstream *u) {
    for (unsigned i = 0; i < all->count; i++)
        if (all->of[i]->upstream == u) return all->of[i];
    return NULL;
}

static void pushed(struct backend *b, struct slice message) {
    struct sentinels *all = ((struct servers *)b->upstream->thread->members[CREW_SERVERS])->sentinels;
    const char *at = message.ptr, *end = at + message.len;
    struct sentinel *of = sentinel_of(all, b->upstream);
    struct resp_token head, what, channel, text;
    if (of == NULL || b->upstream->thread->closing) return;
    if (!resp_token_next(&at, end, &head) || !resp_token_next(&at, end, &what)) return;
    if (slice_eq(what.text, SLICE("subscribe"))) {
        of->subscribed = true;
        of->asked_us = 0;
    }
    if (!slice_eq(what.text, SLICE("message"))) return;
    if (!deployment_wanted(all->deployment)) {
        ask_all(all);
        return;
    }
    if (!resp_token_next(&at, end, &channel) || !slice_eq(channel.text, SLICE("+record")) ||
        !resp_token_next(&at, end, &text) ||
        !num_parse_uint64(text.text.ptr, text.text.len, &of->announced) ||
        of->announced == all->asked_version)
        return;
    if (record_is_large(all))
        fetch_announced(of);
    else if (of->announced != deployment_version(all->deployment)) /* a rebuilt record may have a lower one */
        ask_for_record(of);
}

static void push_conn_lost(struct backend *b) {
    if (b->upstream->push_conn == b) b->upstream->push_conn = NULL;
}

/* The list of channels also tells the sentinel what this release supports. */
static void listen_to(struct sentinel *of) {
    struct upstream *u = of->upstream;
    introduction_send(&of->all->introduction, u->push_conn);
    if (u->push_conn) return;
    of->subscribed = false;
    u->push_conn = backend_for_pushes(u, pushed, push_conn_lost);
    if (u->push_conn == NULL) return;
    introduction_send(&of->all->introduction, u->push_conn);
    backend_write_words(u->push_conn,
                        (struct slice[]){SLICE("SUBSCRIBE"), SLICE("+switch-master"), SLICE("+slave"),
                                         SLICE("+record"), SLICE("+pins"), SLICE("+queue-pins")},
                        6);
    backend_send_words(u->push_conn, request_new(u->thread, NULL, request_ignore, NULL), &SLICE("PING"), 1);
}

/* --- the list of sentinels --- */

static bool is_known(const struct sentinels *all, const char *at) {
    for (unsigned i = 0; i < all->count; i++)
        if (strcmp(all->of[i]->upstream->at, at) == 0) return true;
    return false;
}

/* Closes a sentinel's connections. Its upstream stays in `leaving` until they have drained. */
static void remove_sentinel(struct sentinels *all, unsigned i) {
    struct sentinel *of = all->of[i];
    must(all->leaving_count < SENTINELS_MAX);
    backends_close(of->upstream);
    all->leaving[all->leaving_count++] = of->upstream;
    mem_free(of->reports);
    mem_free_sized(of, sizeof(*of));
    all->of[i] = all->of[--all->count];
}

static void take_sentinels(struct sentinels *all, const char *rest) {
    struct thread *t = all->servers->thread;
    char at[TOPOLOGY_TEXT_MAX + 1];
    for (unsigned i = 0; i < all->count && all->leaving_count < SENTINELS_MAX;)
        if (position_in(rest, all->of[i]->upstream->at))
            i++;
        else
            remove_sentinel(all, i);
    while (all->count < SENTINELS_MAX && proxy_options_next_sentinel(&rest, at)) {
        if (at[0] == '\0' || is_known(all, at)) continue;
        struct sentinel *of = all->of[all->count++] = mem_zalloc(sizeof(*of));
        of->all = all;
        of->upstream = upstream_create(t, &all->servers->traffic, at, "");
        of->upstream->is_sentinel = true;
    }
    for (unsigned i = 0; i < all->leaving_count;)
        if (backends_drained(all->leaving[i])) {
            upstream_destroy(&all->leaving[i]);
            all->leaving[i] = all->leaving[--all->leaving_count];
        } else {
            i++;
        }
}

static void choose_sentinels(struct sentinels *all) {
    const char *configured = all->servers->thread->conf->sentinels;
    bool by_record = deployment_wanted(all->deployment);
    struct buf list = {0};
    if (configured && (by_record || all->group_count)) buf_append_str(&list, configured);
    if (by_record) deployment_add_sentinels(all->deployment, &list);
    take_sentinels(all, buf_cstr(&list));
    buf_deinit(&list);
}

static void take_groups(struct sentinels *all) {
    const struct topology *map = all->servers->map;
    struct group *fresh = mem_zalloc((map->shard_count + 1) * sizeof(*fresh));
    unsigned count = 0;
    TOPOLOGY_FOR(i, map) {
        if (map->shards[i].group == NULL) continue;
        snprintf(fresh[count].name, sizeof(fresh[count].name), "%s", map->shards[i].group);
        for (unsigned k = 0; k < all->group_count; k++)
            if (strcmp(all->groups[k].name, fresh[count].name) == 0)
                fresh[count].epoch = all->groups[k].epoch;
        count++;
    }
    mem_free(all->groups);
    all->groups = fresh;
    all->group_count = count;
}

void sentinels_tend(struct sentinels *all, int64_t now_us) {
    if (all == NULL) return;
    for (unsigned i = 0; i < all->count; i++)
        backends_expire(all->of[i]->upstream, now_us);
    for (unsigned i = 0; i < all->count; i++)
        fetch_announced(all->of[i]); /* if it was busy, or the sentinel that was asked has not answered */
    if (all->asked_us && now_us - all->asked_us < ASK_US &&
        all->settings_epoch == all->servers->settings_epoch)
        return;
    all->settings_epoch = all->servers->settings_epoch;
    take_groups(all);
    choose_sentinels(all);
    if (deployment_wanted(all->deployment)) introduction_update(&all->introduction, all->servers);
    for (unsigned i = 0; i < all->count; i++)
        listen_to(all->of[i]);
    ask_all(all);
}

/* --- lifecycle --- */

struct sentinels *sentinels_create(struct servers *s) {
    struct sentinels *all = mem_zalloc(sizeof(*all));
    all->servers = s;
    all->deployment = deployment_create(s);
    return s->sentinels = all;
}

void sentinels_lend_file(struct sentinels *all, bool is_lent) {
    if (all) deployment_lend_file(all->deployment, is_lent);
}

void sentinels_close(struct sentinels *all) {
    for (unsigned i = 0; all && i < all->count; i++)
        backends_close(all->of[i]->upstream);
}

bool sentinels_drained(const struct sentinels *all) {
    for (unsigned i = 0; all && i < all->count; i++)
        if (!backends_drained(all->of[i]->upstream)) return false;
    for (unsigned i = 0; all && i < all->leaving_count; i++)
        if (!backends_drained(all->leaving[i])) return false;
    return all == NULL || deployment_drained(all->deployment);
}

void sentinels_destroy(struct sentinels **sentinels) {
    struct sentinels *all = *sentinels;
    *sentinels = NULL;
    if (all == NULL) return;
    for (unsigned i = 0; i < all->count; i++) {
        upstream_destroy(&all->of[i]->upstream);
        mem_free(all->of[i]->reports);
        mem_free_sized(all->of[i], sizeof(*all->of[i]));
    }
    for (unsigned i = 0; i < all->leaving_count; i++)
        upstream_destroy(&all->leaving[i]);
    mem_free(all->groups);
    introduction_deinit(&all->introduction);
    deployment_destroy(&all->deployment);
    mem_free_sized(all, sizeof(*all));
}
