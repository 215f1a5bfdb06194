/* See planted.h. Each function is the proxy's, and what is planted in it. */
#include "tests/sim/proxy/planted/planted.h"
#include "proxy/clients/private.h"
#include "proxy/ordering/probe.h"
#include "proxy/worker.h"

enum plant planted;

const char *planted_name(enum plant plant) {
    static const char *const names[PLANTS] = {
        [PLANT_NONE] = "nothing",
        [PLANT_SENT_TWICE] = "a write goes out twice",
        [PLANT_OVERTAKING] = "requests change places",
        [PLANT_FORGOTTEN] = "a reply is lost",
        [PLANT_WRONG_CLIENT] = "a reply goes to another client",
        [PLANT_BLIND_MOVE] = "a moved slot makes nobody wait",
        [PLANT_NO_TIMEOUT] = "no request times out",
        [PLANT_MESSAGE_TWICE] = "a message comes twice",
        [PLANT_KEPT_CONNECTION] = "the connection of one that blocked stays",
        [PLANT_LEAK] = "chunks are not given back",
    };
    return names[plant];
}

/* Now and then, the same in each run of a seed. */
static bool now_and_then(unsigned every) {
    static unsigned calls;
    return ++calls % every == 0;
}

void __real_backend_send(struct backend *b, struct request *r, const char *text, size_t len);
void __wrap_backend_send(struct backend *b, struct request *r, const char *text, size_t len);
void __wrap_backend_send(struct backend *b, struct request *r, const char *text, size_t len) {
    __real_backend_send(b, r, text, len);
    if (planted != PLANT_SENT_TWICE || !r->spec || !(r->spec->flags & COMMAND_WRITE) || !now_and_then(20))
        return;
    __real_backend_send(b, request_new(b->upstream->thread, NULL, request_ignore, NULL), text, len);
}

void __real_client_queue(struct client *c, struct request *r, size_t cost);
void __wrap_client_queue(struct client *c, struct request *r, size_t cost);
void __wrap_client_queue(struct client *c, struct request *r, size_t cost) {
    struct request *before = c->last;
    if (planted == PLANT_WRONG_CLIENT && !(r->flags & REQUEST_PARTS) && now_and_then(200)) {
        c = r->client = LIST_OWNER(c->clients->all.next, struct client, all);
    }
    __real_client_queue(c, r, cost);
    if (planted != PLANT_OVERTAKING || !before || before == c->first || !now_and_then(50)) return;
    struct request *at = c->first;
    while (at->next != before)
        at = at->next;
    at->next = r;
    r->next = before;
    before->next = NULL;
    c->last = before;
}

void __real_request_answer(struct thread *t, struct request *r);
void __wrap_request_answer(struct thread *t, struct request *r);
void __wrap_request_answer(struct thread *t, struct request *r) {
    if (planted != PLANT_FORGOTTEN || !r->client || !now_and_then(100)) __real_request_answer(t, r);
}

void __real_client_push(struct client *c, const char *bytes, size_t len);
void __wrap_client_push(struct client *c, const char *bytes, size_t len);
void __wrap_client_push(struct client *c, const char *bytes, size_t len) {
    __real_client_push(c, bytes, len);
    if (planted == PLANT_MESSAGE_TWICE && now_and_then(20)) __real_client_push(c, bytes, len);
}

/* MOVED is believed at once, each goes on by itself, and a map that changed holds nobody back. */
void __real_probe_begin(struct clients *c, uint32_t place, uint64_t serial, const char *at);
void __wrap_probe_begin(struct clients *c, uint32_t place, uint64_t serial, const char *at);
void __wrap_probe_begin(struct clients *c, uint32_t place, uint64_t serial, const char *at) {
    __real_probe_begin(c, place, serial, at);
    if (planted == PLANT_BLIND_MOVE) probe_report_owner(c, place, at);
}

void __real_servers_take(struct servers *s, const struct topology *map);
void __wrap_servers_take(struct servers *s, const struct topology *map);
void __wrap_servers_take(struct servers *s, const struct topology *map) {
    const struct clients *clients = s->thread->members[CREW_CLIENTS];
    __real_servers_take(s, map);
    if (planted != PLANT_BLIND_MOVE) return;
    LIST_FOR(at, next, &clients->all) LIST_OWNER(at, struct client, all)->epoch = s->epoch;
}

bool __real_probe_pending(const struct clients *c, uint32_t place);
bool __wrap_probe_pending(const struct clients *c, uint32_t place);
bool __wrap_probe_pending(const struct clients *c, uint32_t place) {
    return planted != PLANT_BLIND_MOVE && __real_probe_pending(c, place);
}

bool __real_probe_is_older(const struct clients *c, uint32_t place, uint64_t serial);
bool __wrap_probe_is_older(const struct clients *c, uint32_t place, uint64_t serial);
bool __wrap_probe_is_older(const struct clients *c, uint32_t place, uint64_t serial) {
    return planted != PLANT_BLIND_MOVE && __real_probe_is_older(c, place, serial);
}

void __real_backends_expire(struct upstream *u, int64_t now_us);
void __wrap_backends_expire(struct upstream *u, int64_t now_us);
void __wrap_backends_expire(struct upstream *u, int64_t now_us) {
    if (planted != PLANT_NO_TIMEOUT) __real_backends_expire(u, now_us);
}

bool __real_requeue_take_over(struct client *c);
bool __wrap_requeue_take_over(struct client *c);
bool __wrap_requeue_take_over(struct client *c) {
    return planted != PLANT_KEPT_CONNECTION && __real_requeue_take_over(c);
}

void __real_private_drop(struct client *c);
void __wrap_private_drop(struct client *c);
void __wrap_private_drop(struct client *c) {
    if (planted == PLANT_KEPT_CONNECTION && c->own) {
        c->own->holder = NULL;
        c->own = NULL;
        return;
    }
    __real_private_drop(c);
}

void __real_resp_chunks_return(struct resp_pool *pool, struct resp_chunk *chain);
void __wrap_resp_chunks_return(struct resp_pool *pool, struct resp_chunk *chain);
void __wrap_resp_chunks_return(struct resp_pool *pool, struct resp_chunk *chain) {
    if (planted != PLANT_LEAK || !now_and_then(100)) __real_resp_chunks_return(pool, chain);
}
