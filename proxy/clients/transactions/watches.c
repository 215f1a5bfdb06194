/* A WATCH does not follow a redirect. It replies OK, EXEC will reply null as if the key had changed, and the
 * proxy looks for the new owner meanwhile, so that the client's next attempt succeeds. */
#include "proxy/clients/transactions/watches.h"
#include "common/base/mem.h"
#include "common/resp/resp_reply.h"
#include "proxy/clients/deferred.h"
#include "proxy/clients/private.h"
#include "proxy/clients/routing/redirect.h"

struct watches {
    struct backend **conns; /* owned, with the connections */
    unsigned count;
    bool lost;
};

/* --- connections --- */

static void on_broken(struct backend *b) {
    struct watches *w = b->owner;
    if (w == NULL) return; /* it is being released */
    w->lost = true;
    for (unsigned i = 0; i < w->count; i++)
        if (w->conns[i] == b) w->conns[i] = w->conns[--w->count];
}

static void keep(struct watches **watches, struct backend *b) {
    if (*watches == NULL) *watches = mem_zalloc(sizeof(**watches));
    struct watches *w = *watches;
    w->conns = mem_realloc(w->conns, (w->count + 1) * sizeof(*w->conns));
    w->conns[w->count++] = b;
    b->holder = NULL;
    b->broken = on_broken;
    b->owner = w;
}

/* NULL: the server is down. */
static struct backend *connection_to(struct watches **w, struct client *c, struct upstream *u) {
    if (c->own == NULL || c->own->upstream == u) return private_take(c, u);
    for (unsigned i = 0; *w && i < (*w)->count; i++) {
        struct backend *b = (*w)->conns[i];
        if (b->upstream != u) continue;
        backend_turn_to(b, c->db, c->out.writer.proto);
        return b;
    }
    struct backend *b = backend_private(u, c->db, c->out.writer.proto, client_credentials(c), c, on_broken);
    if (b) keep(w, b);
    return b;
}

void watches_take_own(struct watches **w, struct client *c) {
    keep(w, c->own);
    c->own = NULL;
}

/* In a deployment, a connection without a token is not reused, so that the next one asks its server again. */
static void on_unwatched(struct request *r) {
    struct backend *b = r->owner;
    if (r->reply.ptr[0] == '+' && (b->watch_token.len || !topology_is_deployment(*b->upstream->traffic->map)))
        backend_give_back(b);
    else
        backend_close(b, "it is not needed any more");
}

void watches_destroy(struct watches **watches) {
    struct watches *w = *watches;
    *watches = NULL;
    if (w == NULL) return;
    for (unsigned i = 0; i < w->count; i++) {
        struct backend *b = w->conns[i];
        b->owner = NULL;
        backend_send_words(b, request_new(b->upstream->thread, NULL, on_unwatched, b), &SLICE("UNWATCH"), 1);
    }
    mem_free(w->conns);
    mem_free_sized(w, sizeof(*w));
}

/* --- WATCH --- */

struct command {
    struct clients *clients;
    struct request *whole; /* its reply is the first error, if there is one */
    struct slice *keys;    /* owned, with their bytes */
    uint64_t *asked;       /* owned; for each key, the name_hash of its server */
    unsigned left;         /* keys that are unanswered */
};

static void end_part(struct command *command) {
    if (--command->left) return;
    if (command->whole->reply.len == 0) buf_append_str(&command->whole->reply, "+OK\r\n");
    deferred_finish(command->clients->thread, command->whole);
    mem_free(command->keys);
    mem_free(command->asked);
    mem_free_sized(command, sizeof(*command));
}

static struct upstream *owner_of(const struct client *c, struct slice key) {
    return servers_owner(c->servers, router_key_place(&c->servers->router, c->db, key));
}

/* A handover is no error: EXEC returns null. */
static bool met_handover(const struct command *command, const struct request *r) {
    const struct upstream *u = owner_of(command->whole->client, command->keys[r->part]);
    if (request_has_error(r, ERROR_READONLY)) return true;
    return r->flags & REQUEST_FAILED && u &&
           (upstream_awaits_role(u) || u->name_hash != command->asked[r->part]);
}

static void on_watched(struct request *r) {
    struct command *command = r->owner;
    struct client *c = command->whole->client;
    if (c && r->reply.ptr[0] == '-') {
        c->flags |= CLIENT_LOST;
        if (request_has_error(r, ERROR_MOVED))
            redirect_find_key_owner(c->clients, c->db, command->keys[r->part]);
        else if (command->whole->reply.len == 0 && !met_handover(command, r))
            buf_append_slice(&command->whole->reply, buf_slice(&r->reply));
    }
    end_part(command);
}

/* Each key goes in a command of its own, whose slots cannot part. */
void watches_add(struct watches **w, struct client *c, const struct command_spec *spec,
                 const struct slice *argv, int argc) {
    struct command *command = mem_alloc(sizeof(*command));
    *command = (struct command){c->clients, deferred_create(c, spec), slices_copy(argv + 1, argc - 1),
                                mem_zalloc((size_t)argc * sizeof(uint64_t)), 1};
    command->whole->flags |= REQUEST_RUNS_ALONE;
    for (int i = 1; i < argc; i++) {
        struct upstream *u = owner_of(c, argv[i]);
        struct backend *b = u ? connection_to(w, c, u) : NULL;
        if (b == NULL) {
            c->flags |= CLIENT_LOST;
            if (!upstream_awaits_role(u))
                buf_append_str(&command->whole->reply,
                               "-CLUSTERDOWN the shard of the watched keys is down\r\n");
            break;
        }
        struct request *r = request_new(c->thread, NULL, on_watched, command);
        r->part = (uint32_t)(i - 1);
        command->asked[r->part] = u->name_hash;
        command->left++;
        backend_send_words(b, r, (struct slice[]){argv[0], argv[i]}, 2);
    }
    end_part(command);
}

/* --- EXEC --- */

bool watches_are_lost(const struct watches *w) {
    return w->lost;
}

const struct upstream *watches_unnamed(const struct watches *w) {
    for (unsigned i = 0; i < w->count; i++)
        if (w->conns[i]->watch_token.len == 0) return w->conns[i]->upstream;
    return NULL;
}

unsigned watches_count(const struct watches *w) {
    return w->count;
}

uint16_t watches_shard(const struct watches *w, unsigned i, const struct topology *map) {
    return topology_shard_named(map, slice_of(w->conns[i]->upstream->shard));
}

void watches_announce(const struct watches *w, struct backend *b) {
    struct buf tokens = {0};
    for (unsigned i = 0; i < w->count; i++) {
        if (i) buf_append_char(&tokens, ' ');
        buf_append_slice(&tokens, buf_slice(&w->conns[i]->watch_token));
    }
    backend_name_watches(b, buf_slice(&tokens));
    buf_deinit(&tokens);
}
