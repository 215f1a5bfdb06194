/* A record of the proxy's deployment that is newer than the last is proposed to the publisher as a whole map,
 * and saved to the map file. A record of another deployment is ignored, except at start: the deployment may
 * have been made anew while the map file stayed. */
#include "proxy/servers/map/deployment.h"
#include "common/base/mem.h"
#include "common/record/queue_pins.h"
#include "common/record/record.h"
#include "common/resp/resp_reply.h"
#include "common/sites/channels.h"
#include "common/sites/sites.h"
#include "common/sites/standby.h"
#include "proxy/servers/backend.h"
#include "proxy/servers/map/map_file.h"
#include "proxy/servers/map/publisher.h"
#include "proxy/servers/map/revocations.h"
#include <stdio.h>

#define WARN_AGAIN_US      60000000
#define POLLED_BYTES_PER_S 16384

struct deployment {
    struct servers *servers;
    struct record last; /* the last proposed record */
    struct buf last_text;
    struct map_file file;
    bool only_from_file; /* no configured sentinel has confirmed the deployment of `last` since the start */
    /* While `only_from_file`: the head of a record of another deployment, and a bit for each configured
     * sentinel that has reported that deployment. */
    struct record other;
    uint32_t reporters;
    int64_t warned_us;
    struct revocations revocations;
    struct buf delayed; /* a record that waits for `revocations` */
    unsigned delayed_position;
};

bool deployment_wanted(const struct deployment *d) {
    const struct proxy_options *o = d->servers->thread->conf;
    return o->sentinels && o->map->shard_count == 0;
}

/* --- from a record to a map --- */

struct record_proposal {
    struct proposal proposal;
    struct record record;
    struct logger *log;
    uint64_t revoked[TOPOLOGY_PASSWORDS];
};

static void put_address(const char *host, uint16_t port, char out[TOPOLOGY_TEXT_MAX + 1]) {
    snprintf(out, TOPOLOGY_TEXT_MAX + 1, strchr(host, ':') ? "[%.*s]:%u" : "%.*s:%u", TOPOLOGY_TEXT_MAX - 8,
             host, port);
}

/* A group without slots holds unrelated data, or none yet. Commands such as FLUSHALL must not reach it, and
 * its failure must not concern the proxy's clients. The target of a move is served from the start, so that
 * subscriptions, tracking and new scripts are there before the first key is. */
static bool is_served(const struct record *r, unsigned group) {
    const struct record_group *g = &r->groups[group];
    if (r->owner == NULL) return group == 0;
    return g->slots || g->release_version ||
           (r->move.state == MOVE_COPY && strcmp(r->move.target, g->name) == 0);
}

static void set_identities(struct topology_shard *shard, const struct record_group *g) {
    char at[TOPOLOGY_TEXT_MAX + 1];
    shard->epoch = g->epoch;
    shard->has_acks = g->acks > 0;
    memcpy(shard->run, g->run, sizeof(shard->run));
    memcpy(shard->primary.member, g->primary, sizeof(shard->primary.member));
    memcpy(shard->primary.site, record_primary(g)->site, sizeof(shard->primary.site));
    for (unsigned i = 0; i < g->member_count; i++) {
        put_address(g->members[i].host, g->members[i].port, at);
        for (unsigned k = 0; k < shard->replica_count; k++) {
            if (strcmp(shard->replica[k].at, at) != 0) continue;
            memcpy(shard->replica[k].member, g->members[i].id, sizeof(g->members[i].id));
            memcpy(shard->replica[k].site, g->members[i].site, sizeof(g->members[i].site));
        }
    }
}

static void set_members(struct topology *map, const struct record_group *g) {
    char primary[TOPOLOGY_TEXT_MAX + 1], at[TOPOLOGY_REPLICAS_MAX][TOPOLOGY_TEXT_MAX + 1];
    const char *replicas[TOPOLOGY_REPLICAS_MAX];
    const struct record_member *primary_member = record_primary(g);
    uint16_t number = topology_shard_named(map, slice_of(g->name));
    unsigned count = 0;
    put_address(primary_member->host, primary_member->port, primary);
    for (unsigned i = 0; i < g->member_count && count < TOPOLOGY_REPLICAS_MAX; i++) {
        if (&g->members[i] == primary_member || g->members[i].away) continue;
        put_address(g->members[i].host, g->members[i].port, at[count]);
        replicas[count] = at[count];
        count++;
    }
    topology_set_members(map, number, primary, replicas, count);
    set_identities(&map->shards[number], g);
}

static void read_queue_pins(struct topology *map, const struct record *r) {
    for (unsigned queue = 0; queue < QUEUE_PINS; queue++)
        map->queue_pins.are_used |= queue_pin_read(r, queue).state != QUEUE_PIN_UNUSED;
    if (map->queue_pins.are_used) map->queue_pins.in_force = queue_pins_in_force(&r->pins);
    map->queue_pins.may_change =
        pin_change_is_active(&r->pin_change) && r->pin_change.state == PIN_CHANGE_CHECKING;
}

static struct topology *map_of(const struct record *r, struct conf_error *err) {
    struct topology *map = topology_create();
    const struct topology *held = map;
    map->deployment = r->deployment;
    map->pins = r->pins;
    read_queue_pins(map, r);
    confinement_read(&map->confinement, r);
    channels_read_homes(&map->channel_homes, r);
    map->record_version = r->version;
    map->has_standby = r->standby[0] != '\0';
    map->round_trip_us = sites_longest_round_trip_us(r);
    topology_set_colocation(map, &r->colocation);
    uint16_t numbers[RECORD_GROUPS_MAX];
    for (unsigned i = 0; i < r->group_count; i++) {
        if (!is_served(r, i)) continue;
        map->has_replicas |= r->groups[i].member_count > 1;
        numbers[i] = topology_add_group(map, r->groups[i].name);
        if (numbers[i] != TOPOLOGY_NONE) continue;
        conf_fail(err, "more than %d shards", TOPOLOGY_SHARDS_MAX);
        topology_return(&held);
        return NULL;
    }
    for (unsigned slot = 0; r->group_count && slot < SLOTS_COUNT; slot++) {
        uint16_t group = r->owner ? r->owner[slot] : 0;
        if (group != SLOT_MAP_NONE) map->owner[slot] = numbers[group];
    }
    return map;
}

static void set_move(struct topology *map, const struct record *r) {
    map->can_migrate = r->owner && topology_slots_owned(map) == SLOTS_COUNT;
    map->has_migrated = r->move.state != MOVE_NONE;
    map->moves_keys =
        move_plan_is_active(&r->plan) || move_is_active(&r->move) || pin_change_is_active(&r->pin_change);
    map->copy_target = topology_shard_named(map, slice_of(r->move.target));
    if (r->move.state != MOVE_COPY || map->copy_target == TOPOLOGY_NONE) return;
    map->copied = r->move.slots;
    map->copy_id = r->move.id;
}

static bool apply(struct proposal *p, struct topology **next) {
    struct record_proposal *record_proposal = LIST_OWNER(p, struct record_proposal, proposal);
    struct conf_error err;
    struct topology *map = map_of(&record_proposal->record, &err);
    if (map == NULL) {
        log_warning(record_proposal->log, "The sentinels' record of version %llu is not a valid map: %s",
                    (unsigned long long)record_proposal->record.version, err.text);
        return false;
    }
    const struct topology *old = *next;
    topology_follow(map, old);
    topology_index(map);
    for (unsigned i = 0; i < record_proposal->record.group_count; i++)
        if (is_served(&record_proposal->record, i)) set_members(map, &record_proposal->record.groups[i]);
    topology_index(map); /* with the new addresses */
    set_move(map, &record_proposal->record);
    memcpy(map->revoked, record_proposal->revoked, sizeof(map->revoked));
    topology_return(&old);
    *next = map;
    return true;
}

static void known(struct proposal *p) {
    struct record_proposal *record_proposal = LIST_OWNER(p, struct record_proposal, proposal);
    record_deinit(&record_proposal->record);
    mem_free_sized(record_proposal, sizeof(*record_proposal));
}

/* Takes over the contents of `r`, which was parsed from `text`. */
static void propose(struct deployment *d, struct record *r, struct slice text) {
    struct thread *t = d->servers->thread;
    struct record_proposal *record_proposal = mem_zalloc(sizeof(*record_proposal));
    struct buf unused = {0};
    record_proposal->proposal.apply = apply;
    record_proposal->proposal.known = known;
    record_proposal->log = t->log;
    record_proposal->record = *r;
    revocations_find(&d->revocations, t, r, record_proposal->revoked);
    if (d->last.version == 0) log_notice(t->log, "The sentinels report %u groups of servers", r->group_count);
    if (r->owner == NULL && r->group_count > 1 && r->group_count != d->last.group_count)
        log_notice(t->log, "No group owns slots, so the proxy serves only the first one, '%s'",
                   r->groups[0].name);
    *r = (struct record){0};
    bool parsed = record_parse(&d->last, text, &unused);
    must(parsed);
    buf_clear(&d->last_text);
    buf_append_slice(&d->last_text, text);
    publisher_propose(d->servers, &record_proposal->proposal);
}

static bool parse(const struct deployment *d, struct record *r, struct slice text) {
    struct buf why = {0};
    bool ok = record_parse(r, text, &why);
    if (!ok) log_warning(d->servers->thread->log, "The sentinels' record cannot be read: %s", buf_cstr(&why));
    buf_deinit(&why);
    return ok;
}

static void open_file(struct deployment *d) {
    struct buf text = {0};
    struct record r = {0};
    map_file_open(&d->file, d->servers->thread, &text);
    d->only_from_file = text.len && parse(d, &r, buf_slice(&text));
    if (d->only_from_file) propose(d, &r, buf_slice(&text));
    buf_deinit(&text);
}

/* --- records of other deployments --- */

/* A record of an older release has no id, and all its sentinels may have been replaced since. */
static bool is_related(const struct record *a, const struct record *b) {
    if (record_same_deployment(a, b)) return true;
    for (unsigned i = 0; !(a->deployment && b->deployment) && i < a->group_count; i++)
        if (record_group_of(b, slice_of(a->groups[i].primary))) return true;
    return false;
}

static bool has_address(const struct record *r, const struct upstream *u) {
    for (unsigned i = 0; i < r->group_count; i++)
        if (record_member_at(&r->groups[i], u->lookup.host, u->lookup.port)) return true;
    return false;
}

struct witnesses {
    unsigned agree, object;
};

/* A server that is down or has no record counts as neither. One that has not answered yet objects. */
static void ask_server(struct upstream *u, const struct record *r, struct witnesses *w) {
    backend_shared_anyway(u, 0, 2); /* the handshake fills u->identity */
    if (!u->identity.answered) {
        w->object += u->failures == 0;
    } else if (!u->identity.has_guard || u->identity.member[0]) {
        bool agrees = u->identity.has_guard ? record_group_of(r, slice_of(u->identity.member)) != NULL
                                            : has_address(r, u);
        w->agree += agrees;
        w->object += !agrees;
    }
}

/* Whether the servers of the stored map are members of `r` now. */
static bool servers_confirm(struct deployment *d, const struct record *r) {
    struct witnesses w = {0};
    TOPOLOGY_FOR(i, d->servers->map) {
        struct upstream *u = servers_upstream(d->servers, i);
        ask_server(u, r, &w);
        for (unsigned k = 0; k < u->replica_count; k++)
            ask_server(u->replicas[k], r, &w);
    }
    return w.object == 0 && (w.agree > 0 || d->last.group_count == 0);
}

/* Notes that a configured sentinel has reported `r`. Returns whether most of them have by now. */
static bool sentinels_confirm(struct deployment *d, const struct record *r, unsigned position) {
    const char *rest = d->servers->thread->conf->sentinels;
    char at[TOPOLOGY_TEXT_MAX + 1];
    unsigned count = 0;
    if (!record_same_deployment(r, &d->other)) d->reporters = 0;
    d->other.deployment = r->deployment;
    d->other.sentinel_count = r->sentinel_count;
    memcpy(d->other.sentinels, r->sentinels, sizeof(r->sentinels));
    d->reporters |= 1u << (position % 32);
    while (proxy_options_next_sentinel(&rest, at))
        count++;
    return (unsigned)__builtin_popcount(d->reporters) > count / 2;
}

/* Decides about a record of another deployment that a configured sentinel has sent. */
static bool may_switch(struct deployment *d, const struct record *r, unsigned position) {
    struct thread *t = d->servers->thread;
    int64_t now_us = io_now_us(t->io);
    if (d->only_from_file && sentinels_confirm(d, r, position) && servers_confirm(d, r)) {
        log_warning(t->log, "The sentinels and the servers belong to a new deployment, so %s is replaced",
                    d->file.path.ptr);
        return true;
    }
    if (d->warned_us == 0 || now_us - d->warned_us > WARN_AGAIN_US) {
        d->warned_us = now_us;
        log_warning(
            t->log,
            "A configured sentinel belongs to the deployment %016llx, but this proxy serves %016llx. To "
            "change to that one, stop the proxy, remove its 'sentinels-map' file and start it again",
            (unsigned long long)r->deployment, (unsigned long long)d->last.deployment);
    }
    return false;
}

/* --- querying sentinels --- */

/* An address that only the record names may belong to another deployment by now, so its answer counts only if
 * it is related to the last record. */
static void consider(struct deployment *d, struct slice text, unsigned position) {
    struct record r = {0};
    bool is_known = !d->only_from_file && slice_eq(text, buf_slice(&d->last_text));
    if (is_known || text.len == 0 || !parse(d, &r, text)) return;
    bool related = is_related(&d->last, &r);
    bool takes = related ? record_compare(&r, &d->last) > 0
                         : position && (d->last.version == 0 || may_switch(d, &r, position));
    bool confirms = position && (related || takes);
    /* An equal record is saved once, so that the file names the sentinels that are configured now. */
    if (takes || (confirms && d->only_from_file && record_compare(&r, &d->last) == 0)) {
        if (revocations_prepare(&d->revocations, d->servers->thread, &r)) {
            if (d->servers->on_record) d->servers->on_record(d->servers, &r);
            propose(d, &r, text);
            map_file_save(&d->file, text);
        } else {
            buf_clear(&d->delayed);
            buf_append_slice(&d->delayed, text);
            d->delayed_position = position;
            confirms = false;
        }
    }
    if (confirms) d->only_from_file = false;
    record_deinit(&r);
}

static void on_revocations_ready(struct revocations *v) {
    struct deployment *d = LIST_OWNER(v, struct deployment, revocations);
    struct buf text = d->delayed;
    d->delayed = (struct buf){0};
    if (!d->servers->thread->closing && deployment_wanted(d))
        consider(d, buf_slice(&text), d->delayed_position);
    buf_deinit(&text);
}

static void on_record(struct request *r) {
    struct deployment *d = r->owner;
    struct resp_token text = resp_first_token(buf_slice(&r->reply));
    if (d->servers->thread->closing || r->reply.len == 0 || !deployment_wanted(d)) return;
    if (text.type == '$') consider(d, text.text, r->part);
    if (text.type == '-' && d->last.version == 0)
        log_verbose(d->servers->thread->log,
                    "A sentinel returned no record: %.*s. Redis Sentinel has none; with it, configure the "
                    "shards",
                    slice_shown(text.text), text.text.ptr);
}

void deployment_ask(struct deployment *d, struct backend *b, unsigned position) {
    struct request *r = request_new(d->servers->thread, NULL, on_record, d);
    if (d->file.thread == NULL) open_file(d); /* the option `sentinels` was set after the start */
    r->part = position;
    backend_send_words(b, r, (struct slice[]){SLICE("SENTINEL"), SLICE("RECORD")}, 2);
}

uint64_t deployment_version(const struct deployment *d) {
    return d->last.version;
}

int64_t deployment_poll_us(const struct deployment *d) {
    return d->only_from_file ? 0 : (int64_t)d->last_text.len * 1000000 / POLLED_BYTES_PER_S;
}

void deployment_add_sentinels(const struct deployment *d, struct buf *list) {
    char at[TOPOLOGY_TEXT_MAX + 1];
    const struct record_sentinel *s;
    for (unsigned i = 0; (s = standby_any_sentinel(&d->last, i)); i++) {
        put_address(s->host, s->port, at);
        buf_printf(list, ",%s", at);
    }
}

/* --- lifecycle --- */

struct deployment *deployment_create(struct servers *s) {
    struct deployment *d = mem_zalloc(sizeof(*d));
    d->servers = s;
    d->revocations.ready = on_revocations_ready;
    if (deployment_wanted(d)) open_file(d);
    return d;
}

void deployment_lend_file(struct deployment *d, bool is_lent) {
    map_file_lend(&d->file, is_lent);
}

bool deployment_drained(const struct deployment *d) {
    return !d->file.writes && !d->revocations.is_busy;
}

void deployment_destroy(struct deployment **deployment) {
    struct deployment *d = *deployment;
    *deployment = NULL;
    if (d == NULL) return;
    map_file_deinit(&d->file);
    revocations_deinit(&d->revocations);
    record_deinit(&d->last);
    buf_deinit(&d->last_text);
    mem_free_sized(d, sizeof(*d));
}
