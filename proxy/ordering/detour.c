/* client.detoured holds the waits in the order of the client's queue. A wait depends only on older requests,
 * as does one for a probe, so there is no deadlock. */
#include "proxy/ordering/detour.h"
#include "common/commands/across.h"
#include "common/commands/keys.h"
#include "proxy/servers/backend.h"

bool detour_is_possible(const struct client *c, int64_t place, const struct credentials *as) {
    struct upstream *u = place < 0 ? NULL : servers_owner(c->servers, (uint32_t)place);
    if (u == NULL || c->own || upstream_is_down(u) || !topology_is_deployment(c->servers->map)) return false;
    const struct backend *b = backend_find(u, c->db, c->out.writer.proto, c->conns_id, as);
    return b && b->understands[VERB_HALT];
}

void detour_begin(const struct request *whole) {
    struct client *c = whole->client;
    if (c == NULL) return;
    if (!(c->flags & CLIENT_DETOURS)) {
        c->flags |= CLIENT_DETOURS;
        c->detour_serial = c->turn_serial = UINT64_MAX;
        c->thread->stats.detours++;
        list_init(&c->detoured);
    }
    if (whole->serial < c->detour_serial) c->detour_serial = whole->serial;
}

void detour_begin_anew(const struct request *whole) {
    struct client *c = whole->client;
    detour_begin(whole);
    if (c && whole->serial <= c->turn_serial) c->turn_serial = whole->serial - 1;
}

void detour_begin_if_spanning(const struct request *whole) {
    if (whole->spans && !(whole->flags & REQUEST_RUNS_ALONE)) detour_begin(whole);
}

bool detour_applies(const struct request *whole, uint64_t conns_id) {
    const struct client *c = whole->client;
    if (c == NULL || !(c->flags & CLIENT_DETOURS)) return false;
    return conns_are_side(conns_id) ? whole->serial > c->turn_serial : whole->serial >= c->detour_serial;
}

static struct retry *wait_at(struct link *at) {
    return LIST_OWNER(at, struct retry, link);
}

void detour_wait(struct request *r, struct retry *wait, void (*run)(struct thread *t, struct retry *wait)) {
    const struct request *whole = request_whole(r);
    struct client *c = whole->client;
    must(c->flags & CLIENT_DETOURS && whole->flags & REQUEST_QUEUED);
    struct link *before = c->detoured.prev;
    while (before != &c->detoured && wait_at(before)->serial > whole->serial)
        before = before->prev;
    request_set_state(r, REQUEST_AWAITS_TURN);
    wait->serial = whole->serial;
    wait->run = run;
    list_insert_after(before, &wait->link);
    client_wake(c);
}

uint64_t detour_client_side(struct client *c, uint64_t conns_id, uint32_t choice) {
    if (c == NULL) return conns_side(conns_id, choice);
    const struct thread *t = c->thread;
    int64_t now_us = io_now_us(t->io);
    if (c->side.timeouts == t->stats.timeouts || now_us >= c->side.busy_until_us) {
        c->side.choice = choice;
        c->side.timeouts = t->stats.timeouts;
    }
    c->side.busy_until_us = now_us + (int64_t)t->conf->request_timeout_ms * 1000 * (BACKEND_SILENT_TIMES + 1);
    return conns_side(conns_id, c->side.choice);
}

uint64_t detour_side(const struct request *whole, uint64_t conns_id, uint32_t place) {
    struct client *c = whole->client;
    return detour_client_side(c, conns_id, c == NULL || c->first == whole ? place : c->first->place);
}

static bool is_next(struct client *c, const struct request *whole) {
    return !list_empty(&c->detoured) && wait_at(c->detoured.next)->serial == whole->serial;
}

/* A script or a compaction rule may turn out to need other slots, and another part of a split command may be
 * under way. Keys of one slot may have been parted by a pin that this proxy does not know yet. */
static bool needs_to_be_alone(const struct request *whole) {
    const struct command_spec *spec = whole->spec;
    if (spec && command_follows_links(spec)) return true;
    return whole->spans || whole->flags & (REQUEST_RUNS_SCRIPT | REQUEST_PARTS) ||
           (spec && (spec->key_spec_count || spec->extractor) && command_key_single(spec) <= 0);
}

void detour_go_on(struct client *c) {
    struct link due;
    list_init(&due);
    for (struct request *whole = c->first; whole; whole = whole->next) {
        if (whole->flags & REQUEST_ANSWERED) continue;
        if (!is_next(c, whole) || (needs_to_be_alone(whole) && whole != c->first)) break;
        while (is_next(c, whole)) {
            struct link *next = c->detoured.next;
            list_remove(next);
            list_append(&due, next);
        }
        request_set_state(whole, REQUEST_AWAITS_REPLY);
        if (whole->serial > c->turn_serial) c->turn_serial = whole->serial;
        if (!needs_to_be_alone(whole)) continue;
        whole->flags |= REQUEST_RUNS_ALONE;
        break;
    }
    /* This is apart from the walk above, because a failure changes the queue. */
    LIST_DRAIN(struct retry, wait, &due, link) {
        wait->run(c->thread, wait);
    }
}

void detour_leave(struct client *c) {
    if (!(c->flags & CLIENT_DETOURS)) return;
    LIST_DRAIN(struct retry, wait, &c->detoured, link) {
        retry_after(c->thread, wait, 0, wait->run);
    }
}
