/* Network links between simulated machines, one per direction. Data sent over a cut link is held, in order,
 * until the link is restored.
 *
 * TCP needs acknowledgements: a sender that receives none stops after its initial window. A cut in one
 * direction therefore soon stalls the other direction too. */
#include "common/base/panic.h"
#include "common/io/sim_int.h"

#define UNANSWERED_MAX 10 /* segments */

bool sim_link_is_cut(const struct sim_world *w, unsigned from, unsigned to) {
    if (from == to) return false;
    return w->links[from][to].cut || w->unplugged[from] || w->unplugged[to];
}

unsigned sim_place_of(const struct sim_socket *socket) {
    return sim_loop_of(socket->io)->machine;
}

void sim_link_hold(struct sim_world *w, unsigned from, unsigned to, struct sim_event *e) {
    struct sim_link *link = &w->links[from][to];
    if (link->held)
        link->last->next = e;
    else
        link->held = e;
    link->last = e;
}

/* Whether a segment can be delivered to this socket now. */
static bool may_pass(struct sim_world *w, struct sim_socket *socket) {
    unsigned from = socket->far, to = sim_place_of(socket);
    if (sim_link_is_cut(w, from, to)) return false;
    if (!sim_link_is_cut(w, to, from)) socket->unanswered = 0;
    return socket->unanswered < UNANSWERED_MAX;
}

void sim_link_carry(struct sim_world *w, struct sim_event *e) {
    struct sim_socket *socket = w->sockets[e->number];
    unsigned from = socket->far, to = sim_place_of(socket);
    if (!may_pass(w, socket)) {
        sim_link_hold(w, from, to, e);
        return;
    }
    if (sim_link_is_cut(w, to, from)) socket->unanswered++;
    int64_t arrival_us = w->now_us + sim_latency(w) + w->links[from][to].delay_us;
    if (arrival_us <= socket->last_arrival_us) arrival_us = socket->last_arrival_us + 1;
    socket->last_arrival_us = arrival_us;
    sim_event_post(w, e, arrival_us);
}

/* Resends the link's held events. Those that are still blocked are held again. */
static void release_held(struct sim_world *w, unsigned from, unsigned to) {
    struct sim_link *link = &w->links[from][to];
    struct sim_event *e = link->held;
    if (sim_link_is_cut(w, from, to)) return;
    link->held = NULL;
    while (e) {
        struct sim_event *next = e->next;
        e->next = NULL;
        if (w->sockets[e->number]->generation != e->generation)
            sim_event_free(w, e); /* the destination socket has closed */
        else if (e->kind == EV_SYN)
            sim_event_post(w, e, w->now_us + sim_latency(w));
        else
            sim_link_carry(w, e);
        e = next;
    }
}

static void check_link(unsigned from, unsigned to) {
    must(from > 0 && from < SIM_MACHINES && to > 0 && to < SIM_MACHINES && from != to);
}

void sim_link_cut(struct sim_world *w, unsigned from, unsigned to, bool cut) {
    check_link(from, to);
    w->links[from][to].cut = cut;
    release_held(w, from, to);
    release_held(w, to, from);
}

void sim_unplug(struct sim_world *w, unsigned machine, bool unplugged) {
    must(machine > 0 && machine < SIM_MACHINES);
    w->unplugged[machine] = unplugged;
    for (unsigned i = 1; i < SIM_MACHINES; i++) {
        release_held(w, machine, i);
        release_held(w, i, machine);
    }
}

void sim_link_delay(struct sim_world *w, unsigned from, unsigned to, uint32_t delay_us) {
    check_link(from, to);
    w->links[from][to].delay_us = delay_us;
}

void sim_links_free(struct sim_world *w) {
    for (unsigned i = 1; i < SIM_MACHINES; i++) {
        for (unsigned k = 1; k < SIM_MACHINES; k++) {
            while (w->links[i][k].held) {
                struct sim_event *e = w->links[i][k].held;
                w->links[i][k].held = e->next;
                sim_event_free(w, e);
            }
        }
    }
}
