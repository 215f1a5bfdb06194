/* Servers and sentinels are placed in the same way. The sentinels count as one group (with a standby, as one
 * for each site), and each member of a group is a seat on a machine:
 *
 *      1. keep     the record's members on the file's machines get a seat where they are
 *      2. trim     a group with too many gives up its worst seats
 *      3. fill     a group with too few gets seats on the best machines
 *      4. improve  a seat moves if that spreads its group better, or as well and evens out the machines
 *
 * A member whose seat is gone or has moved leaves, and a seat without a member joins. Each move in step 4
 * lowers the pairs of a group on one machine, or else those in one site, or else its seats outside its home,
 * or else its pairs in one zone, or else the sum of the squared loads, so it ends. */
#include "ctl/deployment/layout.h"
#include "common/base/mem.h"
#include "common/sites/standby.h"
#include <stdio.h>

struct seat {
    unsigned machine;
    int member; /* the record's member, as an index into the placement's `members`; -1: a new one */
};

struct seats {
    struct seat all[RECORD_MEMBERS_MAX];
    unsigned count;
    struct record_home
        home; /* the site that gets the first seat, and a seat that is left over; or all seats */
};

/* A server or sentinel of the record. */
struct member {
    struct layout_process process;
    bool is_unwanted; /* the record says that it is leaving */
};

struct placement {
    const struct deployment *d;
    const struct layout *places; /* or NULL */
    enum process_kind kind;
    struct seats *groups; /* owned */
    unsigned group_count;
    struct member *members; /* owned */
    unsigned member_count;
    unsigned load[DEPLOYMENT_MACHINES_MAX]; /* seats on each machine */
    unsigned zone[DEPLOYMENT_MACHINES_MAX]; /* the first machine of the same zone */
    unsigned site[DEPLOYMENT_MACHINES_MAX]; /* the first machine of the same site */
};

static void placement_init(struct placement *p, const struct deployment *d, enum process_kind kind,
                           unsigned group_count) {
    *p = (struct placement){.d = d,
                            .kind = kind,
                            .groups = mem_zalloc(group_count * sizeof(*p->groups)),
                            .group_count = group_count};
    for (unsigned i = 0; i < d->machine_count; i++)
        while (d->machines[i].zone && strcmp(d->machines[p->zone[i]].zone, d->machines[i].zone) != 0)
            p->zone[i]++;
    for (unsigned i = 0; i < d->machine_count; i++)
        while (d->machines[i].site && !deployment_is_in_site(&d->machines[p->site[i]], d->machines[i].site))
            p->site[i]++;
}

static void placement_deinit(struct placement *p) {
    mem_free(p->groups);
    mem_free(p->members);
}

static void add_seat(struct placement *p, struct seats *group, unsigned machine, int member) {
    group->all[group->count++] = (struct seat){machine, member};
    p->load[machine]++;
}

static bool is_away(const struct placement *p, const struct seats *group, unsigned machine) {
    return group->home.site[0] && !deployment_is_in_site(&p->d->machines[machine], group->home.site);
}

static bool may_seat(const struct placement *p, const struct seats *group, unsigned machine) {
    return p->d->machines[machine].runs[p->kind] && !(group->home.only && is_away(p, group, machine));
}

/* Of a file with a standby. */
static struct record_home main_site(const struct deployment *d) {
    struct record_home home = {0};
    for (unsigned i = 0; i < d->machine_count; i++)
        if (!deployment_is_in_site(&d->machines[i], d->standby))
            snprintf(home.site, sizeof(home.site), "%s", d->machines[i].site);
    return home;
}

static void take_place(const struct placement *p, struct layout_process *process) {
    LAYOUT_FOR(place, p->places) {
        if (strcmp(place->id, process->id) != 0) continue;
        process->machine = place->machine;
        process->port = place->port;
        process->move = place->move;
        if (place->move == LAYOUT_MOVED)
            snprintf(process->host, sizeof(process->host), "%s", p->d->machines[place->machine].host);
    }
}

/* Step 1. */
static void keep(struct placement *p, struct member member, const char *id, const char *host,
                 bool is_group_wanted) {
    struct layout_process *process = &member.process;
    process->kind = p->kind;
    process->state = LAYOUT_LEAVES;
    process->machine = deployment_machine_at(p->d, host);
    snprintf(process->host, sizeof(process->host), "%s", host);
    memcpy(process->id, id, sizeof(process->id));
    if (p->places) take_place(p, process);
    if (p->kind == PROCESS_SENTINEL)
        process->group =
            process->machine >= 0 && deployment_is_in_site(&p->d->machines[process->machine], p->d->standby);
    if (is_group_wanted && process->machine >= 0 &&
        may_seat(p, &p->groups[process->group], (unsigned)process->machine))
        add_seat(p, &p->groups[process->group], (unsigned)process->machine, (int)p->member_count);
    p->members = mem_realloc(p->members, (p->member_count + 1) * sizeof(*p->members));
    p->members[p->member_count++] = member;
}

/* How badly a seat on this machine would spread the group, apart from the seat `except`. Sharing a machine
 * weighs more than any sharing of sites, that more than being away from home, and that more than any sharing
 * of zones. */
static unsigned crowding(const struct placement *p, const struct seats *group, unsigned machine,
                         const struct seat *except) {
    enum { AWAY = RECORD_MEMBERS_MAX, SITE = 2 * AWAY, MACHINE = SITE * RECORD_MEMBERS_MAX };
    unsigned sum = is_away(p, group, machine) * AWAY;
    for (const struct seat *s = group->all; s < group->all + group->count; s++)
        if (s != except)
            sum += (s->machine == machine) * MACHINE +
                   (p->d->machines[0].site && p->site[s->machine] == p->site[machine]) * SITE +
                   (p->zone[s->machine] == p->zone[machine]);
    return sum;
}

/* What it costs to give up a seat: nothing, a copy of the data, or a failover too. */
static unsigned cost_of(const struct placement *p, const struct seat *s) {
    return s->member < 0 ? 0 : 1 + p->members[s->member].process.is_primary;
}

/* Higher for a seat that should rather go. */
static uint64_t badness(const struct placement *p, const struct seats *group, const struct seat *s) {
    return (uint64_t)p->members[s->member].is_unwanted << 60 |
           (uint64_t)crowding(p, group, s->machine, s) << 40 | (uint64_t)p->load[s->machine] << 8 |
           (2 - cost_of(p, s));
}

/* Step 2. */
static void trim(struct placement *p, struct seats *group, unsigned size) {
    while (group->count > size) {
        struct seat *worst = group->all;
        for (struct seat *s = group->all; s < group->all + group->count; s++)
            if (badness(p, group, s) >= badness(p, group, worst)) worst = s;
        p->load[worst->machine]--;
        memmove(worst, worst + 1, (size_t)(group->all + --group->count - worst) * sizeof(*worst));
    }
}

/* Lower for a better machine for the seat `moving`, or for a further seat if that is NULL. */
static uint64_t score(const struct placement *p, const struct seats *group, unsigned machine,
                      const struct seat *moving) {
    unsigned others = p->load[machine] - (moving && moving->machine == machine);
    return (uint64_t)crowding(p, group, machine, moving) << 32 | others;
}

/* A seat that is `moving` stays on its machine unless another one is better. */
static unsigned best_machine(const struct placement *p, const struct seats *group,
                             const struct seat *moving) {
    unsigned best = moving ? moving->machine : 0;
    uint64_t best_score = moving ? score(p, group, best, moving) : UINT64_MAX;
    for (unsigned machine = 0; machine < p->d->machine_count; machine++) {
        uint64_t its = may_seat(p, group, machine) ? score(p, group, machine, moving) : UINT64_MAX;
        if (its >= best_score) continue;
        best = machine;
        best_score = its;
    }
    return best;
}

/* Step 4: makes one move, and returns false if there is none. Moves for a better spread come first, since
 * they are needed anyway; then the fullest machine gives its cheapest seat. */
static bool improve(struct placement *p) {
    struct seat *chosen = NULL;
    unsigned target = 0;
    uint64_t chosen_rank = 0;
    for (struct seats *group = p->groups; group < p->groups + p->group_count; group++)
        for (struct seat *s = group->all; s < group->all + group->count; s++) {
            unsigned now = crowding(p, group, s->machine, s);
            uint64_t rank = (uint64_t)p->load[s->machine] << 8 | (2 - cost_of(p, s));
            if (now == 0 && rank <= chosen_rank) continue;
            unsigned best = best_machine(p, group, s);
            rank |= (uint64_t)(now - crowding(p, group, best, s)) << 40;
            if (best == s->machine || rank <= chosen_rank) continue;
            chosen = s;
            chosen_rank = rank;
            target = best;
        }
    if (chosen == NULL) return false;
    p->load[chosen->machine]--;
    p->load[target]++;
    *chosen = (struct seat){target, -1};
    return true;
}

/* `groups` says which are wanted; NULL: all. */
static void place(struct placement *p, const struct layout_group *groups, unsigned size) {
    for (unsigned i = 0; i < p->group_count; i++)
        trim(p, &p->groups[i], size);
    for (unsigned i = 0; i < p->group_count; i++)
        while (p->groups[i].count < size && (groups == NULL || groups[i].state != LAYOUT_LEAVES))
            add_seat(p, &p->groups[i], best_machine(p, &p->groups[i], NULL), -1);
    while (improve(p)) {
    }
}

/* --- from seats to processes --- */

static struct layout_process *add_process(struct layout *l, const struct layout_process *process) {
    l->processes = mem_realloc(l->processes, (l->process_count + 1) * sizeof(*l->processes));
    l->processes[l->process_count] = *process;
    return &l->processes[l->process_count++];
}

static struct layout_process *add_new(struct layout *l, const struct deployment *d, enum process_kind kind,
                                      unsigned machine) {
    struct layout_process process = {.kind = kind, .state = LAYOUT_JOINS, .machine = (int)machine};
    snprintf(process.host, sizeof(process.host), "%s", d->machines[machine].host);
    return add_process(l, &process);
}

/* A seat that has moved to a machine where a member of its group would leave goes to that member. */
static bool seat_member(struct placement *p, unsigned group, const struct seat *s) {
    for (struct member *m = p->members; m < p->members + p->member_count; m++)
        if (m->process.group == group && m->process.machine == (int)s->machine &&
            m->process.state == LAYOUT_LEAVES) {
            m->process.state = LAYOUT_STAYS;
            return true;
        }
    return false;
}

static void add_processes(struct layout *l, struct placement *p) {
    for (unsigned i = 0; i < p->group_count; i++) {
        const struct seats *group = &p->groups[i];
        bool joins[RECORD_MEMBERS_MAX];
        for (unsigned k = 0; k < group->count; k++)
            if (group->all[k].member >= 0) p->members[group->all[k].member].process.state = LAYOUT_STAYS;
        for (unsigned k = 0; k < group->count; k++)
            joins[k] = group->all[k].member < 0 && !seat_member(p, i, &group->all[k]);
        for (unsigned k = 0; k < p->member_count; k++)
            if (p->members[k].process.group == i) add_process(l, &p->members[k].process);
        for (unsigned k = 0; k < group->count; k++)
            if (joins[k]) add_new(l, p->d, p->kind, group->all[k].machine)->group = i;
    }
}

/* --- groups --- */

static bool has_group(const struct layout *l, const char *name) {
    for (unsigned i = 0; i < l->group_count; i++)
        if (strcmp(l->groups[i].name, name) == 0) return true;
    return false;
}

/* Gives the home to further groups, by name, until it has its number. With `r`, only to groups that have that
 * site as their home there. */
static void assign_home(struct layout *l, const struct deployment_home *wanted, const struct record *r) {
    unsigned count = 0;
    for (unsigned i = 0; i < l->group_count; i++)
        count += sites_same_home(&l->groups[i].home, &wanted->home);
    for (; count < wanted->shards; count++) {
        struct layout_group *first = NULL;
        for (unsigned i = 0; i < l->group_count; i++) {
            struct layout_group *g = &l->groups[i];
            if (g->home.site[0] || g->state == LAYOUT_LEAVES ||
                (r && strcmp(r->groups[i].home.site, wanted->home.site) != 0))
                continue;
            if (first == NULL || strverscmp(g->name, first->name) < 0) first = g;
        }
        if (first == NULL) return;
        first->home = wanted->home;
    }
}

static bool stays_before(const struct layout_group *a, const struct layout_group *b) {
    if (!a->home.site[0] != !b->home.site[0]) return a->home.site[0];
    return strverscmp(a->name, b->name) < 0;
}

/* Of the groups that keep no home, those whose names sort last leave. That does not depend on their slots,
 * which change while they do. */
static void choose_groups(struct layout *l, const struct deployment *d, const struct record *r) {
    l->groups = mem_zalloc((r->group_count + d->shards) * sizeof(*l->groups));
    for (; l->group_count < r->group_count; l->group_count++)
        memcpy(l->groups[l->group_count].name, r->groups[l->group_count].name, sizeof(l->groups->name));
    for (unsigned i = 0; i < d->home_count; i++)
        assign_home(l, &d->homes[i], r);
    for (struct layout_group *g = l->groups; g < l->groups + l->group_count; g++) {
        unsigned earlier = 0;
        for (unsigned k = 0; k < l->group_count; k++)
            earlier += stays_before(&l->groups[k], g);
        g->state = earlier < d->shards ? LAYOUT_STAYS : LAYOUT_LEAVES;
    }
    for (unsigned number = 1; l->group_count < d->shards; number++) {
        struct layout_group g = {.state = LAYOUT_JOINS};
        snprintf(g.name, sizeof(g.name), "shard-%u", number);
        if (!has_group(l, g.name)) l->groups[l->group_count++] = g;
    }
    for (unsigned i = 0; i < d->home_count; i++)
        assign_home(l, &d->homes[i], NULL);
}

/* Each new group starts on its machine with the fewest primaries, at home and outside the standby. */
static void choose_primaries(struct layout *l, const struct deployment *d, const char *standby) {
    unsigned primaries[DEPLOYMENT_MACHINES_MAX] = {0};
    struct layout_process *end = l->processes + l->process_count;
    LAYOUT_FOR(p, l) {
        if (p->is_primary && p->state == LAYOUT_STAYS) primaries[p->machine]++;
    }
    for (struct layout_process *p = l->processes; p < end;) {
        struct layout_process *best = p;
        bool joins = l->groups[p->group].state == LAYOUT_JOINS;
        const char *home = l->groups[p->group].home.site;
        for (unsigned fewest = UINT32_MAX; p < end && p->group == best->group; p++) {
            if (!joins || primaries[p->machine] >= fewest ||
                deployment_is_in_site(&d->machines[p->machine], standby) ||
                (home[0] && !deployment_is_in_site(&d->machines[p->machine], home)))
                continue;
            best = p;
            fewest = primaries[p->machine];
        }
        if (!joins) continue;
        best->is_primary = true;
        primaries[best->machine]++;
    }
}

static void place_servers(struct layout *l, const struct deployment *d, const struct record *r,
                          const struct layout *places) {
    struct placement p;
    choose_groups(l, d, r);
    placement_init(&p, d, PROCESS_SERVER, l->group_count);
    p.places = places;
    for (unsigned i = 0; i < l->group_count; i++)
        p.groups[i].home = d->standby ? main_site(d) : l->groups[i].home;
    for (unsigned i = 0; i < r->group_count; i++) {
        const struct record_group *g = &r->groups[i];
        for (const struct record_member *m = g->members; m < g->members + g->member_count; m++) {
            struct layout_process process = {
                .port = m->port, .group = i, .is_primary = m == record_primary(g)};
            keep(&p, (struct member){process, m->leaving}, m->id, m->host,
                 l->groups[i].state == LAYOUT_STAYS);
        }
    }
    place(&p, l->groups, d->replicas + 1);
    add_processes(l, &p);
    placement_deinit(&p);
    choose_primaries(l, d, r->standby[0] ? r->standby : d->standby);
}

static void place_sentinels(struct layout *l, const struct deployment *d, const struct record *r,
                            const struct layout *places) {
    struct placement p;
    placement_init(&p, d, PROCESS_SENTINEL, d->standby ? 2 : 1);
    p.places = places;
    if (d->standby) {
        p.groups[0].home = main_site(d);
        snprintf(p.groups[1].home.site, sizeof(p.groups[1].home.site), "%s", d->standby);
        p.groups[0].home.only = p.groups[1].home.only = true;
    }
    const struct record_sentinel *s;
    for (unsigned i = 0; (s = standby_any_sentinel(r, i)); i++)
        keep(&p, (struct member){.process = {.port = s->port}}, s->id, s->host, true);
    place(&p, NULL, d->sentinels);
    add_processes(l, &p);
    placement_deinit(&p);
}

/* --- ports --- */

struct ports {
    uint8_t used[(UINT16_MAX + 1) / 8];
    const struct deployment *d;
    const struct deployment_machine *machine;
    struct buf *error;
};

static bool is_used(const struct ports *ports, unsigned port) {
    return port <= UINT16_MAX && ports->used[port / 8] >> port % 8 & 1;
}

static bool use(struct ports *ports, unsigned port) {
    if (port <= UINT16_MAX && !is_used(ports, port)) {
        ports->used[port / 8] |= (uint8_t)(1 << port % 8);
        return true;
    }
    buf_printf(ports->error, "%s:%u: the port %u of %s %s; change 'ports'", ports->d->path,
               ports->d->ports_line, port, ports->machine->host,
               port > UINT16_MAX ? "is too high" : "is needed twice");
    return false;
}

/* The record may have an address of this machine for a member that is not here. */
static bool use_next(struct ports *ports, const struct layout *l, struct layout_process *p) {
    unsigned port = ports->d->ports[p->kind];
    while (is_used(ports, port) || deployment_is_by_hand(ports->machine, port) ||
           layout_has_address(l, p->host, port))
        port++;
    p->port = (uint16_t)port;
    return use(ports, port);
}

/* New processes get the lowest free ports, and the primaries come first. */
static bool assign_ports(struct layout *l, const struct deployment *d, int machine, struct buf *error) {
    struct ports ports = {.d = d, .machine = &d->machines[machine], .error = error};
    struct layout_process *end = l->processes + l->process_count;
    for (struct layout_process *p = l->processes; p < end; p++) {
        if (p->machine != machine || p->port == 0) continue;
        p->is_by_hand = deployment_is_by_hand(ports.machine, p->port);
        if (!use(&ports, p->port)) return false;
    }
    for (int primaries = 1; primaries >= 0; primaries--)
        for (struct layout_process *p = l->processes; p < end; p++)
            if (p->machine == machine && p->port == 0 && p->is_primary == primaries &&
                !use_next(&ports, l, p))
                return false;
    for (struct layout_process *p = l->processes; p < end; p++) {
        if (p->machine != machine || p->is_by_hand) continue;
        if (d->metrics_offset && !use(&ports, p->port + d->metrics_offset)) return false;
        if (layout_view_port(d, p) && !use(&ports, layout_view_port(d, p))) return false;
    }
    return true;
}

/* Until a machine has seen the record of a deployment that was taken over, this is how it finds the
 * sentinels. */
static void expect_sentinels_by_hand(struct layout *l, const struct deployment *d) {
    bool is_taken[DEPLOYMENT_MACHINES_MAX] = {0};
    for (struct layout_process *p = l->processes; p < l->processes + l->process_count; p++) {
        if (p->kind != PROCESS_SENTINEL || is_taken[p->machine] ||
            !deployment_is_by_hand(&d->machines[p->machine], d->ports[PROCESS_SENTINEL]))
            continue;
        p->port = (uint16_t)d->ports[PROCESS_SENTINEL];
        is_taken[p->machine] = true;
    }
}

/* With a standby, each site must be able to serve alone. */
static bool can_switch(const struct layout *l, const struct deployment *d, struct buf *error) {
    for (unsigned i = 0; d->standby && i < l->group_count; i++) {
        unsigned members[2] = {0};
        LAYOUT_FOR(p, l) {
            if (p->kind == PROCESS_SERVER && p->group == i && p->state != LAYOUT_LEAVES)
                members[deployment_is_in_site(&d->machines[p->machine], d->standby)]++;
        }
        if (l->groups[i].state == LAYOUT_LEAVES || (members[0] > d->acks && members[1] > d->acks)) continue;
        buf_printf(
            error,
            "%s: with a standby and 'acks: %u', a shard needs %u server(s) in each site, but gets %u and %u; "
            "raise 'replicas', or add machines",
            d->path, d->acks, d->acks + 1, members[0], members[1]);
        return false;
    }
    return true;
}

bool layout_compute(struct layout *l, const struct deployment *d, const struct record *r, struct buf *error) {
    return layout_compute_at(l, d, r, NULL, error);
}

bool layout_compute_at(struct layout *l, const struct deployment *d, const struct record *r,
                       const struct layout *places, struct buf *error) {
    static const struct record none;
    *l = (struct layout){.first_sentinel_port = d->ports[PROCESS_SENTINEL]};
    place_servers(l, d, r ? r : &none, places);
    place_sentinels(l, d, r ? r : &none, places);
    if (r == NULL || r->sentinel_count == 0) expect_sentinels_by_hand(l, d);
    for (unsigned i = 0; i < d->machine_count; i++) {
        if (!d->machines[i].runs[PROCESS_PROXY]) continue;
        struct layout_process *proxy = add_new(l, d, PROCESS_PROXY, i);
        proxy->state = LAYOUT_STAYS;
        proxy->port = (uint16_t)d->ports[PROCESS_PROXY];
    }
    for (unsigned i = 0; i < d->machine_count; i++)
        if (!assign_ports(l, d, (int)i, error)) return false;
    return can_switch(l, d, error);
}

void layout_deinit(struct layout *l) {
    mem_free(l->groups);
    mem_free(l->processes);
    *l = (struct layout){0};
}

/* --- lookups --- */

bool layout_has_changes(const struct layout *l) {
    LAYOUT_FOR(p, l) {
        if (p->state != LAYOUT_STAYS) return true;
    }
    return false;
}

bool layout_has_address(const struct layout *l, const char *host, unsigned port) {
    LAYOUT_FOR(p, l) {
        if (p->port == port && strcasecmp(p->host, host) == 0) return true;
    }
    return false;
}

bool layout_may_have_first_port(const struct layout *l, const struct layout_process *p) {
    if (p->kind != PROCESS_SENTINEL || p->state != LAYOUT_STAYS || p->is_by_hand) return false;
    LAYOUT_FOR(other, l) {
        if (other->kind == p->kind && other->machine == p->machine && other->port < p->port) return false;
    }
    return !layout_has_address(l, p->host, l->first_sentinel_port);
}

unsigned layout_view_port(const struct deployment *d, const struct layout_process *p) {
    unsigned first = d->ports[PROCESS_SENTINEL];
    bool has_view = d->view_port && p->kind == PROCESS_SENTINEL && p->port >= first;
    return has_view ? d->view_port + p->port - first : 0;
}

static void print_item(const struct layout_process *p, size_t start, struct buf *out) {
    buf_printf(out, "%s%s", out->len > start ? "," : "", ADDRESS_OF(p).text);
}

void layout_print_members(const struct layout *l, unsigned group, struct buf *out) {
    size_t start = out->len;
    for (int primaries = 1; primaries >= 0; primaries--) {
        LAYOUT_FOR(p, l) {
            if (p->kind == PROCESS_SERVER && p->group == group && p->state != LAYOUT_LEAVES &&
                p->is_primary == primaries)
                print_item(p, start, out);
        }
    }
}

void layout_print_sentinels(const struct layout *l, struct buf *out) {
    size_t start = out->len;
    for (enum layout_state state = LAYOUT_STAYS; state <= LAYOUT_LEAVES; state++) {
        LAYOUT_FOR(p, l) {
            if (p->kind == PROCESS_SENTINEL && p->state == state) print_item(p, start, out);
        }
    }
    LAYOUT_FOR(p, l) {
        if (layout_may_have_first_port(l, p))
            buf_printf(out, ",%s", address_make(p->host, l->first_sentinel_port).text);
    }
}
