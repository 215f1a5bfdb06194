/* Keeps the set of voters in step with the sentinels that are running.
 *
 *      a newcomer asks to join ─┬─ all voters answer ─────────► it is added
 *                               ├─ one has been silent for 2 s ─► it takes that one's place
 *                               └─ one is late ────────────────► it asks again
 *      a newcomer at the standby site ──► it is listed, without a vote and without a seal
 *      a surplus voter is silent ──► it is dropped
 *      a replaced or dropped sentinel returns ──► it asks to join, like a newcomer
 *
 * This file only decides which change to propose. Each one is a seal, and the register's rules keep it safe
 * even if a voter that seems silent is alive. */
#include "common/base/mem.h"
#include "common/sites/zones.h"
#include "sentinel/control/controller_int.h"
#include "sentinel/record/changes.h"
#include "sentinel/record/standby_changes.h"
#include <stdio.h>

#define JOIN_RETRY_US 1000000
#define JOIN_PAUSE_US 100000  /* minimum interval, since each rejection can trigger another request */
#define LATE_US       1300000 /* voters poll each other every second */
#define REPLACE_US    2000000 /* a voter that is silent for this long gives way to a newcomer */
#define DROP_US       4000000 /* a surplus voter that is silent for this long is dropped */
#define ROLLOUT_US    600000000
#define VOTERS_MIN    3 /* the smallest set that survives a failure */
#define REJOINS_MAX   8 /* the pause before rejoining doubles this many times */

/* --- silence --- */

static struct voter *voter_of(struct membership *m, const char *id) {
    for (unsigned i = 0; i < m->voter_count; i++)
        if (strcmp(m->voters[i].id, id) == 0) return &m->voters[i];
    return NULL;
}

void membership_heard(struct controller *c, const char *id) {
    struct voter *v = voter_of(&c->membership, id);
    if (v) v->heard_us = c->now_us;
}

void membership_record(struct controller *c) {
    struct membership *m = &c->membership, before = *m;
    m->voter_count = c->record.sentinel_count;
    for (unsigned i = 0; i < m->voter_count; i++) {
        const struct voter *known = voter_of(&before, c->record.sentinels[i].id);
        memcpy(m->voters[i].id, c->record.sentinels[i].id, sizeof(m->voters[i].id));
        m->voters[i].heard_us = known ? known->heard_us : c->now_us;
        if (known == NULL) m->rollout_until_us = c->now_us + ROLLOUT_US;
    }
}

/* Time without a majority does not count, because this sentinel may be the one that was cut off. */
static int64_t silence_us(struct controller *c, const char *id) {
    const struct voter *v = voter_of(&c->membership, id);
    if (v == NULL || strcmp(id, controller_id(c)) == 0) return 0;
    int64_t isolated_us = c->membership.isolated_us;
    return c->now_us - (v->heard_us > isolated_us ? v->heard_us : isolated_us);
}

static void note_isolation(struct controller *c) {
    struct membership *m = &c->membership;
    unsigned heard = 0;
    membership_heard(c, controller_id(c));
    for (unsigned i = 0; i < m->voter_count; i++)
        heard += c->now_us - m->voters[i].heard_us < REPLACE_US;
    if (heard <= m->voter_count / 2) m->isolated_us = c->now_us;
}

/* The voter of `r` that has been silent for the longest time. */
static struct record_sentinel most_silent(struct controller *c, const struct record *r) {
    unsigned worst = 0;
    for (unsigned i = 1; i < r->sentinel_count; i++)
        if (silence_us(c, r->sentinels[i].id) > silence_us(c, r->sentinels[worst].id)) worst = i;
    return r->sentinels[worst];
}

/* --- admitting a newcomer --- */

struct join_request {
    struct controller *controller;
    struct record_sentinel newcomer;
};

static bool is_at(const struct record_sentinel *s, const char *host, uint16_t port) {
    return s->port == port && strcasecmp(s->host, host) == 0;
}

static bool is_listed_as_standby(const struct record *r, const struct record_sentinel *s) {
    const struct record_sentinel *listed = standby_find_sentinel(r, slice_of(s->id));
    return listed && !record_sentinel(r, slice_of(s->id)) && is_at(listed, s->host, s->port) &&
           strcmp(listed->site, s->site) == 0;
}

/* Sets *replaced to the voter whose place the newcomer takes, or its id to "" if there is none. Returns
 * false if the newcomer has to wait. A sentinel that lost its disk returns at its address with a new id, and
 * always takes the place of its former self. */
static bool find_place(struct controller *c, const struct record *r, const struct record_sentinel *newcomer,
                       struct record_sentinel *replaced, struct buf *why) {
    bool same_address = false;
    *replaced = most_silent(c, r);
    for (unsigned i = 0; i < r->sentinel_count; i++) {
        if (!is_at(&r->sentinels[i], newcomer->host, newcomer->port)) continue;
        *replaced = r->sentinels[i];
        same_address = true;
    }
    int64_t silent_us = silence_us(c, replaced->id);
    if (silent_us >= REPLACE_US) return true;
    if (same_address || silent_us > LATE_US) {
        buf_printf(why,
                   "this sentinel will replace the one at %s:%u once that has been silent for two seconds",
                   replaced->host, replaced->port);
        return false;
    }
    replaced->id[0] = '\0';
    return true;
}

/* Decides anew on the record that the round finds, so that two newcomers do not replace the same voter. */
static bool apply_join(void *arg, struct record *r, struct buf *why) {
    const struct join_request *j = arg;
    const struct record_sentinel *s = &j->newcomer;
    struct record_sentinel replaced = {0};
    if (record_is_forgotten(r, s->id)) {
        buf_append_str(why, "this sentinel was removed with SENTINEL FORGET");
        return false;
    }
    if (record_sentinel(r, slice_of(s->id)) == NULL) {
        if (sites_is_standby(r, s->site)) return record_add_standby_sentinel(r, s, why);
        /* It has moved to the main site, and will ask again. */
        if (standby_find_sentinel(r, slice_of(s->id))) return record_remove_sentinel(r, s->id, why);
    }
    if (record_sentinel(r, slice_of(s->id)) == NULL && !find_place(j->controller, r, s, &replaced, why))
        return false;
    if (replaced.id[0]) return record_replace_sentinel(r, replaced.id, s->id, s->host, s->port, why);
    return record_add_sentinel(r, s->id, s->host, s->port, why);
}

static void join_done(void *arg, const char *why_not) {
    struct join_request *j = arg;
    j->controller->membership.changing = false;
    if (why_not) controller_send_line(j->controller, j->newcomer.id, 0, "unwelcome %s", why_not);
    mem_free(j);
}

static void propose_join(struct controller *c, const struct record_sentinel *newcomer) {
    struct join_request *j = mem_alloc(sizeof(*j));
    *j = (struct join_request){.controller = c, .newcomer = *newcomer};
    c->membership.changing = true;
    change_queue_add(c, apply_join, join_done, j, JOIN_RETRY_US);
}

void membership_handle_join(struct controller *c, const char *from, struct slice address, struct slice site,
                            struct slice zone) {
    struct record_sentinel newcomer = {0}, replaced;
    const struct record_sentinel *known = record_sentinel(&c->record, slice_of(from));
    struct buf why = {0};
    memcpy(newcomer.id, from, strlen(from) + 1);
    if (!slot_map_parse_address(address, newcomer.host, &newcomer.port) || !register_is_member(c->reg) ||
        (known && is_at(known, newcomer.host, newcomer.port)))
        return;
    if (c->record.standby[0] && site.len == 0) {
        controller_send_line(
            c, from, 0,
            "unwelcome the deployment has a standby site, so only sentinels with the option 'site' can join");
        return;
    }
    if (site.len && (c->record.standby[0] == '\0' || !zones_is_name(site) || !zones_is_name(zone))) return;
    if (site.len) {
        memcpy(newcomer.site, site.ptr, site.len);
        memcpy(newcomer.zone, zone.ptr, zone.len);
    }
    if (is_listed_as_standby(&c->record, &newcomer))
        register_inform(c->reg, from);
    else if (known || sites_is_standby(&c->record, newcomer.site) ||
             find_place(c, &c->record, &newcomer, &replaced, &why))
        propose_join(c, &newcomer);
    else
        controller_send_line(c, from, 0, "unwelcome %s", buf_cstr(&why));
    buf_deinit(&why);
}

/* Updates this sentinel's address in the record if it has changed. The id stays the same. */
static void update_own_address(struct controller *c) {
    int own = controller_own_index(c);
    if (own < 0 || c->now_us < c->join_us || is_at(&c->record.sentinels[own], c->host, c->port)) return;
    struct record_sentinel moved = c->record.sentinels[own];
    memcpy(moved.host, c->host, sizeof(moved.host));
    moved.port = c->port;
    c->join_us = c->now_us + JOIN_RETRY_US;
    propose_join(c, &moved);
}

/* --- dropping silent voters --- */

static int64_t highest_quorum(const struct record *r) {
    int64_t highest = 0;
    for (unsigned i = 0; i < r->group_count; i++) {
        int64_t quorum = record_setting_number(&r->groups[i], "quorum", 0);
        if (quorum > highest) highest = quorum;
    }
    return highest;
}

/* Whether the set has more voters than it was meant to have. The last voter of an even set raises the
 * majority and tolerates no further failure. An odd set counts as too large only soon after a sentinel has
 * joined, and only if the quorum is that of a smaller set. */
static bool has_surplus(const struct controller *c, const struct record *r) {
    int64_t count = r->sentinel_count, quorum = highest_quorum(r);
    if (count <= VOTERS_MIN || count <= quorum) return false;
    return count % 2 == 0 || (c->now_us < c->membership.rollout_until_us && count / 2 >= quorum);
}

static bool drop_surplus(void *arg, struct record *r, struct buf *why) {
    struct record_sentinel silent = most_silent(arg, r);
    return silence_us(arg, silent.id) >= DROP_US && has_surplus(arg, r) &&
           record_remove_sentinel(r, silent.id, why);
}

static bool drop_all_silent(void *arg, struct record *r, struct buf *why) {
    unsigned before = r->sentinel_count;
    while (r->sentinel_count > VOTERS_MIN && r->sentinel_count > highest_quorum(r)) {
        struct record_sentinel silent = most_silent(arg, r);
        if (silence_us(arg, silent.id) < REPLACE_US || !record_remove_sentinel(r, silent.id, why)) break;
    }
    return r->sentinel_count < before;
}

static void drop_done(void *arg, const char *why_not) {
    struct controller *c = arg;
    c->membership.changing = false;
}

static void propose_drop(struct controller *c, controller_change_fn *drop) {
    c->membership.changing = true;
    c->membership.drop_us = c->now_us + JOIN_RETRY_US;
    change_queue_add(c, drop, drop_done, c, JOIN_RETRY_US);
}

static bool may_drop(struct controller *c, int64_t silent_us) {
    if (c->record.sentinel_count <= VOTERS_MIN) return false;
    struct record_sentinel silent = most_silent(c, &c->record);
    return silence_us(c, silent.id) >= silent_us;
}

void controller_drop_silent_sentinels(struct controller *c, int64_t now_us) {
    controller_enter(c, now_us);
    if (may_drop(c, REPLACE_US)) propose_drop(c, drop_all_silent);
    controller_leave(c);
}

/* --- asking to join --- */

static bool has_joined(const struct controller *c) {
    if (register_is_member(c->reg)) return true;
    struct record_sentinel self = {.port = c->port};
    memcpy(self.id, controller_id(c), sizeof(self.id));
    memcpy(self.host, c->host, sizeof(self.host));
    memcpy(self.site, c->zones.own.site, sizeof(self.site));
    return is_listed_as_standby(&c->record, &self);
}

static void request_join(struct controller *c) {
    if (c->join_port == 0 || c->now_us < c->join_us) return;
    if (has_joined(c) || record_is_forgotten(&c->record, controller_id(c))) {
        c->join_port = 0;
        buf_clear(&c->join_error);
        return;
    }
    struct buf text = {0};
    c->join_us = c->now_us + JOIN_RETRY_US;
    buf_printf(&text, strchr(c->host, ':') ? "join [%s]:%u" : "join %s:%u", c->host, c->port);
    c->ops->send(c->owner, "", c->join_host, c->join_port, buf_slice(&text));
    if (c->zones.own.site[0]) { /* older releases know only the first form */
        buf_clear(&text);
        buf_printf(&text, strchr(c->host, ':') ? "join-site [%s]:%u %s %s" : "join-site %s:%u %s %s", c->host,
                   c->port, c->zones.own.site, c->zones.own.zone);
        c->ops->send(c->owner, "", c->join_host, c->join_port, buf_slice(&text));
    }
    buf_deinit(&text);
}

/* A sentinel that was replaced keeps its state, so it can still tell the members of its old configuration
 * about the new one. It asks the voters in turn to take it back, which only a working configuration can do.
 * The pause grows if that happens repeatedly, as it does when just one voter cannot reach this sentinel. */
static void rejoin(struct controller *c) {
    struct membership *m = &c->membership;
    if (register_configuration(c->reg) == 0 || c->record.sentinel_count == 0 ||
        record_is_forgotten(&c->record, controller_id(c)))
        return;
    if (!m->is_out) {
        if (c->now_us > m->rejoin_us + ROLLOUT_US) m->rejoins = 0;
        m->rejoin_us = c->now_us + ((int64_t)JOIN_RETRY_US << m->rejoins);
        m->rejoins += m->rejoins < REJOINS_MAX;
        m->is_out = true;
    }
    if (c->now_us < m->rejoin_us || c->now_us < c->join_us) return;
    const struct record_sentinel *s = &c->record.sentinels[m->asked++ % c->record.sentinel_count];
    memcpy(c->join_host, s->host, sizeof(c->join_host));
    c->join_port = s->port;
}

void controller_join(struct controller *c, const char *host, uint16_t port, int64_t now_us) {
    if (register_is_member(c->reg)) return;
    controller_enter(c, now_us);
    snprintf(c->join_host, sizeof(c->join_host), "%s", host);
    c->join_port = port;
    if (c->join_us - now_us <= JOIN_RETRY_US - JOIN_PAUSE_US) c->join_us = now_us;
    request_join(c);
    controller_leave(c);
}

void membership_tick(struct controller *c) {
    struct membership *m = &c->membership;
    note_isolation(c);
    if (!has_joined(c)) rejoin(c);
    request_join(c);
    if (!register_is_member(c->reg)) return;
    m->is_out = false;
    if (m->changing) return;
    update_own_address(c);
    if (c->now_us >= m->drop_us && may_drop(c, DROP_US + watch_stagger_us(c)) && has_surplus(c, &c->record))
        propose_drop(c, drop_surplus);
}

const char *controller_membership_problem(const struct controller *c) {
    if (register_is_member(c->reg)) return "";
    if (controller_is_standby(c))
        return "this sentinel is at the standby site; ask one at the main site, or see 'torc-ctl takeover' "
               "if that site is lost";
    if (record_is_forgotten(&c->record, controller_id(c)))
        return "this sentinel was removed from its deployment; to let it join again, delete its state files";
    if (c->join_error.len) return buf_cstr((struct buf *)&c->join_error);
    if (register_configuration(c->reg))
        return "this sentinel was removed from its deployment while it was silent, and is asking to join "
               "again";
    return "this sentinel belongs to no deployment yet";
}
