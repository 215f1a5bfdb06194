/* clients.probes maps each slot whose owner is in doubt to its probe and the requests that wait for it. A
 * successful probe proposes the new owner to the publisher, and the waiting requests resume once all
 * threads have the new map. */
#include "proxy/ordering/probe.h"
#include "common/base/map.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "proxy/servers/map/publisher.h"

/* The search for the owner of one slot. */
struct probe {
    struct link waiting;            /* of struct retry, sorted by serial so that they resume in order */
    uint64_t serial_of_probe;       /* 0: the owner was found and the new map is being published */
    char at[TOPOLOGY_TEXT_MAX + 1]; /* where the probe was last sent */
};

/* With one shard, all slots have the same probe, so that a pipeline keeps its exact order. A probe that is
 * under way keeps its scope when the map changes. */
static struct slice key_of(const struct clients *c, const uint32_t *place) {
    const struct topology *map = c->servers->map;
    bool is_for_all = c->probes->count ? map_get(c->probes, SLICE("all")) != NULL
                                       : topology_is_deployment(map) && topology_shards(map) == 1;
    return is_for_all ? SLICE("all") : (struct slice){(const char *)place, sizeof(*place)};
}

void probe_init(struct clients *c) {
    c->probes = mem_zalloc(sizeof(*c->probes));
    map_init(c->probes, c->thread->index);
}

void probe_deinit(struct clients *c) {
    if (c->probes == NULL) return;
    must(c->probes->count == 0);
    map_deinit(c->probes);
    mem_free_sized(c->probes, sizeof(*c->probes));
}

static struct probe *probe_of(const struct clients *c, uint32_t place) {
    return c->probes->count ? map_get(c->probes, key_of(c, &place)) : NULL;
}

bool probe_pending(const struct clients *c, uint32_t place) {
    return probe_of(c, place) != NULL;
}

bool probe_is(const struct clients *c, uint32_t place, uint64_t serial) {
    const struct probe *probe = probe_of(c, place);
    return probe && probe->serial_of_probe == serial;
}

bool probe_is_older(const struct clients *c, uint32_t place, uint64_t serial) {
    const struct probe *probe = probe_of(c, place);
    return probe && probe->serial_of_probe < serial;
}

void probe_begin(struct clients *c, uint32_t place, uint64_t serial, const char *at) {
    struct probe *probe = probe_of(c, place);
    if (probe == NULL) {
        probe = mem_zalloc(sizeof(*probe));
        list_init(&probe->waiting);
        map_put(c->probes, key_of(c, &place), probe);
    }
    must(serial != 0 && strlen(at) < sizeof(probe->at));
    uint64_t former = probe->serial_of_probe;
    struct retry *pausing = former && former != serial ? retry_take(c->thread, former) : NULL;
    if (pausing) probe_wait(c, place, pausing, pausing->run);
    probe->serial_of_probe = serial;
    memcpy(probe->at, at, strlen(at) + 1);
}

void probe_wait(struct clients *c, uint32_t place, struct retry *wait,
                void (*run)(struct thread *t, struct retry *wait)) {
    struct probe *probe = probe_of(c, place);
    must(probe != NULL); /* or nothing would resume the request */
    struct link *before = probe->waiting.prev;
    while (before != &probe->waiting && LIST_OWNER(before, struct retry, link)->serial > wait->serial)
        before = before->prev;
    wait->run = run;
    list_insert_after(before, &wait->link);
}

static void resume_waiting(struct clients *c, uint32_t place) {
    struct probe *probe = map_remove(c->probes, key_of(c, &place));
    if (probe == NULL) return;
    LIST_DRAIN(struct retry, next, &probe->waiting, link) {
        next->run(c->thread, next);
    }
    mem_free(probe);
}

/* --- publishing the new owner --- */

struct redirect {
    struct proposal proposal;
    struct clients *clients;
    uint16_t slot;
    bool is_awaited; /* requests wait for the new map */
    char at[TOPOLOGY_TEXT_MAX + 1];
};

static bool apply(struct proposal *p, struct topology **next) {
    const struct redirect *move = LIST_OWNER(p, struct redirect, proposal);
    return !(*next)->is_pool && topology_move(*next, move->slot, move->at);
}

static void known(struct proposal *p) {
    struct redirect *move = LIST_OWNER(p, struct redirect, proposal);
    if (move->is_awaited) resume_waiting(move->clients, move->slot);
    mem_free_sized(move, sizeof(*move));
}

static void propose(struct clients *c, uint32_t place, const char *at, bool is_awaited) {
    struct redirect *move = mem_zalloc(sizeof(*move));
    move->proposal.apply = apply;
    move->proposal.known = known;
    move->clients = c;
    move->slot = (uint16_t)place;
    move->is_awaited = is_awaited;
    memcpy(move->at, at, strlen(at));
    publisher_propose(c->servers, &move->proposal);
}

void probe_report_owner(struct clients *c, uint32_t place, const char *at) {
    propose(c, place, at, false);
}

void probe_end(struct clients *c, uint32_t place, uint64_t serial, bool found) {
    struct probe *probe = probe_of(c, place);
    if (probe == NULL || probe->serial_of_probe != serial) return;
    probe->serial_of_probe = 0;
    if (found && probe->at[0] && !c->thread->closing)
        propose(c, place, probe->at, true);
    else
        resume_waiting(c, place);
}
