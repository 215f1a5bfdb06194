/* Proposals are queued on the first thread. A round applies all of them to a copy of the map, gives the
 * copy the next epoch, passes it to every thread, and then completes the proposals. Only one round runs at
 * a time, so every thread sees the maps in epoch order. */
#include "proxy/servers/map/publisher.h"
#include "common/base/mem.h"

struct round {
    struct crew_call call;
    const struct topology *map; /* refcounted */
    struct publisher *publisher;
};

struct publisher {
    struct servers *servers;      /* of the first thread */
    const struct topology *map;   /* refcounted; the latest map */
    struct link queued, in_round; /* proposals for the next round, and those of the running one */
    bool round_running;
    struct io_waker waker;
};

static void publish(struct publisher *p);

/* --- a round --- */

static bool take(void *member, struct crew_call *call) {
    struct servers *s = member;
    if (!s->thread->closing) servers_take(s, LIST_OWNER(call, struct round, call)->map);
    return true;
}

static void answer(struct thread *t, struct link *proposals) {
    LIST_DRAIN(struct proposal, p, proposals, link) {
        crew_go_on(t, &p->call);
    }
}

/* After all threads have stopped, calls cannot continue; publisher_destroy completes the proposals
 * instead. */
static void taken(struct crew_call *call) {
    struct round *round = LIST_OWNER(call, struct round, call);
    struct publisher *p = round->publisher;
    must(p->round_running && round->map == p->map);
    topology_return(&round->map);
    mem_free_sized(round, sizeof(*round));
    p->round_running = false;
    if (p->servers->thread->ended) return;
    answer(p->servers->thread, &p->in_round);
    if (!list_empty(&p->queued)) publish(p);
}

static void publish(struct publisher *p) {
    must(!p->round_running && list_empty(&p->in_round));
    struct topology *next = topology_copy(p->map);
    bool changed = false;
    LIST_DRAIN(struct proposal, proposal, &p->queued, link) {
        list_append(&p->in_round, &proposal->link);
        changed |= proposal->apply(proposal, &next);
    }
    const struct topology *made = next;
    if (!changed) {
        topology_return(&made);
        answer(p->servers->thread, &p->in_round);
        return;
    }
    next->epoch = p->map->epoch + 1;
    topology_return(&p->map);
    p->map = made;
    p->round_running = true;
    struct round *round = mem_zalloc(sizeof(*round));
    round->map = topology_hold(made);
    round->publisher = p;
    crew_visit_all(p->servers->thread, &round->call, CREW_SERVERS, take, taken);
}

static void on_wake(struct io_waker *waker) {
    struct publisher *p = LIST_OWNER(waker, struct publisher, waker);
    if (!p->round_running && !list_empty(&p->queued)) publish(p);
}

/* --- proposals --- */

static bool visit(void *member, struct crew_call *call) {
    struct publisher *p = ((struct servers *)member)->publisher;
    list_append(&p->queued, &LIST_OWNER(call, struct proposal, call)->link);
    io_waker_fire(&p->waker);
    return false;
}

static void done(struct crew_call *call) {
    struct proposal *proposal = LIST_OWNER(call, struct proposal, call);
    proposal->known(proposal);
}

void publisher_propose(struct servers *s, struct proposal *p) {
    list_init(&p->link);
    crew_visit(s->thread, 0, &p->call, CREW_SERVERS, visit, done);
}

/* --- lifecycle --- */

struct publisher *publisher_create(struct servers *s) {
    struct publisher *p = mem_zalloc(sizeof(*p));
    must(s->thread->index == 0);
    p->servers = s;
    p->map = topology_hold(s->map);
    list_init(&p->queued);
    list_init(&p->in_round);
    io_waker_init(s->thread->io, &p->waker, on_wake);
    s->publisher = p;
    return p;
}

static void end(struct link *proposals) {
    LIST_DRAIN(struct proposal, p, proposals, link) {
        p->known(p);
    }
}

void publisher_destroy(struct publisher **publisher) {
    struct publisher *p = *publisher;
    *publisher = NULL;
    if (p == NULL) return;
    end(&p->in_round);
    end(&p->queued);
    topology_return(&p->map);
    mem_free_sized(p, sizeof(*p));
}
