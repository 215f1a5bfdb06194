/* watches_send works in rounds. Each closes the connections to former owners, and sends the keys that have
 * no connection. A key that meets a redirect or a failure is left for the next round.
 *
 * A server names a watch by its connection. So a connection whose watches are to be renewed is closed: its
 * next client could otherwise vouch for a key that has changed. */
#include "proxy/features/transactions/watches.h"
#include "common/base/mem.h"
#include "proxy/clients/private.h"
#include "proxy/ordering/outage.h"
#include "proxy/ordering/redirect.h"

#define FEW_KEYS 16 /* duplicates among the first ones are not looked for */

struct watched {
    struct buf name;
    int db;
    struct backend *conn;        /* client.own or one of `conns`; NULL: it has to be sent */
    bool has_begun;              /* a server has accepted it, */
    char run[RECORD_ID_LEN + 1]; /* in this process */
    int64_t server_id;           /* and on this connection */
};

struct watches {
    struct backend **conns; /* owned, with the connections */
    unsigned count;
    struct buf keys;         /* of struct watched */
    struct map names;        /* of the later keys ─► their database + 1 */
    size_t sent;             /* the keys before this one have a connection, unless it has a gap */
    uint64_t epoch;          /* servers.epoch of the last round */
    struct sending *sending; /* NULL: none is under way */
    bool has_gap, has_failed, has_moved;
};

struct sending {
    struct outage_wait wait;
    struct thread *thread;
    struct watches *watches; /* NULL: they were destroyed */
    watches_done *done;
    void *owner;
    struct buf error; /* the result if there is no further round */
    unsigned left;    /* unanswered requests */
};

static struct watched *keys_of(const struct watches *w) {
    return (struct watched *)(void *)w->keys.ptr;
}

static size_t key_count(const struct watches *w) {
    return w->keys.len / sizeof(struct watched);
}

#define KEYS_FOR(key, w) for (struct watched *key = keys_of(w); key && key < keys_of(w) + key_count(w); key++)

static uint32_t place_of(const struct client *c, const struct watched *key) {
    return router_key_place(&c->servers->router, key->db, buf_slice(&key->name));
}

/* --- connections --- */

static void on_broken(struct backend *b) {
    struct watches *w = b->owner;
    if (w == NULL) return; /* it is being released */
    w->has_gap = true;
    KEYS_FOR(key, w) {
        if (key->conn == b) key->conn = NULL;
    }
    for (unsigned i = 0; i < w->count; i++)
        if (w->conns[i] == b) w->conns[i] = w->conns[--w->count];
}

/* Call before a key's connection is used. client.own may be a new one by now, of a blocking command. */
static void notice_lost_own(struct watches *w, struct client *c) {
    if (!(c->flags & CLIENT_LOST)) return;
    c->flags &= ~(uint32_t)CLIENT_LOST;
    w->has_gap = true;
    KEYS_FOR(key, w) {
        unsigned i = 0;
        while (i < w->count && w->conns[i] != key->conn)
            i++;
        if (i == w->count) key->conn = NULL;
    }
}

static void close_conn(struct watches *w, struct client *c, struct backend *b) {
    backend_close(b, "its watched keys have moved");
    notice_lost_own(w, c);
}

/* A coordinator takes a connection without watches for a change. */
static void close_if_unused(struct watches *w, struct client *c, struct backend *b) {
    KEYS_FOR(key, w) {
        if (key->conn == b) return;
    }
    close_conn(w, c, b);
}

static void close_outdated(struct watches *w, struct client *c) {
    notice_lost_own(w, c);
    KEYS_FOR(key, w) {
        if (key->conn && key->conn->upstream != servers_owner(c->servers, place_of(c, key)))
            close_conn(w, c, key->conn);
    }
    for (unsigned i = w->count; i > 0; i--)
        close_if_unused(w, c, w->conns[i - 1]);
    if (c->own) close_if_unused(w, c, c->own);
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
    for (unsigned i = 0; i < (*w)->count; i++)
        if ((*w)->conns[i]->upstream == u) return (*w)->conns[i];
    if (c->own == NULL || c->own->upstream == u) return private_take(c, u);
    struct backend *b = backend_private(u, c->db, c->out.writer.proto, client_credentials(c), c, on_broken);
    if (b) keep(w, b);
    return b;
}

void watches_take_own(struct watches **w, struct client *c) {
    if (c->own) keep(w, c->own);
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
    if (w->sending) w->sending->watches = NULL;
    KEYS_FOR(key, w) {
        buf_deinit(&key->name);
    }
    buf_deinit(&w->keys);
    map_deinit(&w->names);
    mem_free(w->conns);
    mem_free_sized(w, sizeof(*w));
}

/* --- WATCH --- */

void watches_add(struct watches **watches, const struct client *c, const struct slice *keys, int count) {
    if (*watches == NULL) {
        *watches = mem_zalloc(sizeof(**watches));
        map_init(&(*watches)->names, thread_random(c->thread));
    }
    struct watches *w = *watches;
    void *db = (void *)((uintptr_t)c->db + 1);
    for (int i = 0; i < count && !w->has_failed; i++) {
        if (key_count(w) >= FEW_KEYS && map_put(&w->names, keys[i], db) == db) continue;
        struct watched key = {.db = c->db};
        buf_append_slice(&key.name, keys[i]);
        buf_cstr(&key.name); /* so that an empty name has an address */
        buf_append(&w->keys, &key, sizeof(key));
    }
}

/* NULL if there is no reason to go on. */
static struct client *client_of(const struct sending *s) {
    struct client *c = s->wait.whole->client;
    return c && !(c->flags & CLIENT_CLOSED) && s->watches && !s->watches->has_failed ? c : NULL;
}

static void finish(struct sending *s) {
    if (s->watches) s->watches->sending = NULL;
    s->done(s->thread, s->owner, buf_slice(&s->error));
    buf_deinit(&s->error);
    mem_free_sized(s, sizeof(*s));
}

static void note_error(struct sending *s, struct slice reply, bool is_final) {
    buf_clear(&s->error);
    buf_append_slice(&s->error, reply);
    s->watches->has_gap = true;
    s->watches->has_failed = is_final;
}

static void begin_round(struct sending *s, struct client *c);

static void on_pause_over(struct thread *t, struct outage_wait *wait) {
    struct sending *s = LIST_OWNER(wait, struct sending, wait);
    if (client_of(s) && !t->closing) {
        begin_round(s, client_of(s));
        return;
    }
    if (s->watches) s->watches->has_failed = true;
    finish(s);
}

/* Gives outage_repeats one WATCH for each key, and an unavailable primary: a lost one if there is any. */
static bool repeats(struct sending *s, struct client *c) {
    const struct upstream *worst = NULL;
    struct buf text = {0};
    KEYS_FOR(key, s->watches) {
        const struct upstream *u = servers_owner(c->servers, place_of(c, key));
        s->wait.since_us = upstream_wait_start_us(u, s->wait.since_us);
        if (upstream_is_unavailable(u) && !upstream_is_lost(worst)) worst = u;
        backend_append_words(&text, (struct slice[]){SLICE("WATCH"), buf_slice(&key->name)}, 2);
    }
    bool goes_on = outage_repeats(s->thread, &s->wait, buf_slice(&text), worst);
    buf_deinit(&text);
    return goes_on;
}

/* A failure may come from a connection that is closing, so the owner learns of it later. */
static void end_part(struct sending *s) {
    struct client *c = client_of(s);
    if (--s->left) return;
    if (c && watches_are_current(s->watches, c)) {
        finish(s);
    } else if (c == NULL || !repeats(s, c)) {
        if (s->watches) s->watches->has_failed = true;
        (s->thread->closing ? on_pause_over : outage_pause)(s->thread, &s->wait);
    }
}

static void note_refusal(struct sending *s, struct watched *key, const struct request *r) {
    struct client *c = client_of(s);
    key->conn = NULL;
    if (request_has_error(r, ERROR_MOVED)) {
        if (s->error.len == 0) redirect_find_key_owner(c->clients, key->db, buf_slice(&key->name));
        note_error(s, SLICE("-TRYAGAIN the servers disagree about the owner of a watched key\r\n"), false);
    } else if (request_has_error(r, ERROR_ASK)) { /* Redis is moving the key, which counts as a change */
        note_error(s, SLICE(""), true);
    } else {
        bool may_pass = error_kind_of(buf_slice(&r->reply)) & (ERROR_KIND_NO_PRIMARY | ERROR_KIND_IN_DOUBT);
        note_error(s, buf_slice(&r->reply), !may_pass || !redirect_may_wait(c->servers, r->place));
    }
}

static void note_watcher(struct watched *key) {
    key->has_begun = true;
    key->server_id = key->conn->server_id;
    memcpy(key->run, key->conn->upstream->identity.run, sizeof(key->run));
}

static void on_watched(struct request *r) {
    struct sending *s = r->owner;
    struct watched *key = client_of(s) ? &keys_of(s->watches)[r->part] : NULL;
    if (key && r->reply.ptr[0] == '-') {
        note_refusal(s, key, r);
    } else if (key && key->conn && !key->has_begun) {
        note_watcher(key);
    }
    end_part(s);
}

/* The answer counts only behind a WATCH that has succeeded, which then stands for the earlier ones. */
static void on_inquired(struct request *r) {
    struct sending *s = r->owner;
    struct watched *key = client_of(s) ? &keys_of(s->watches)[r->part] : NULL;
    if (key && key->conn && slice_eq(buf_slice(&r->reply), SLICE("+" VERB_UNDERSTOOD "\r\n")))
        note_watcher(key);
    else if (key && key->conn)
        note_error(s, SLICE(""), true);
    end_part(s);
}

static struct request *part_new(struct sending *s, const struct watched *key,
                                void (*done)(struct request *r)) {
    struct request *r = request_new(s->thread, NULL, done, s);
    r->part = (uint32_t)(key - keys_of(s->watches));
    s->left++;
    return r;
}

static void inquire(struct sending *s, const struct watched *key) {
    struct buf item = {0};
    buf_printf(&item, "%s:%lld %d ", key->run, (long long)key->server_id, key->db);
    buf_append_slice(&item, buf_slice(&key->name));
    backend_send_words(key->conn, part_new(s, key, on_inquired), VERB_ARGV(VERB_WATCHER, buf_slice(&item)),
                       VERB_ARGC);
    buf_deinit(&item);
    s->watches->has_moved = true;
}

/* Each key goes in a command of its own, whose slots cannot part. */
static void send_key(struct sending *s, struct client *c, struct watched *key) {
    if (key->has_begun && key->run[0] == '\0') {
        note_error(s, SLICE(""), true);
        return;
    }
    uint32_t place = place_of(c, key);
    struct upstream *u = servers_owner(c->servers, place);
    key->conn = u ? connection_to(&s->watches, c, u) : NULL;
    if (key->conn == NULL) {
        char text[UPSTREAM_REFUSAL_MAX];
        note_error(s, SLICE(""), u == NULL || u->busy_conn || !redirect_may_wait(c->servers, place));
        buf_printf(&s->error, "-%s\r\n", upstream_refusal(u, text));
        return;
    }
    backend_turn_to(key->conn, key->db, c->out.writer.proto);
    struct request *r = part_new(s, key, on_watched);
    r->place = place;
    backend_send_words(key->conn, r, (struct slice[]){SLICE("WATCH"), buf_slice(&key->name)}, 2);
    if (key->has_begun) inquire(s, key);
}

static void begin_round(struct sending *s, struct client *c) {
    struct watches *w = s->watches;
    if (!watches_are_current(w, c)) {
        close_outdated(w, c);
        w->sent = 0;
    }
    w->has_gap = false;
    w->epoch = c->servers->epoch;
    buf_clear(&s->error);
    s->left = 1;
    for (; w->sent < key_count(w) && !w->has_failed; w->sent++)
        if (keys_of(w)[w->sent].conn == NULL) send_key(s, c, &keys_of(w)[w->sent]);
    end_part(s);
}

void watches_send(struct watches *w, struct request *whole, watches_done *done, void *owner) {
    struct thread *t = whole->client->thread;
    must(w->sending == NULL && whole->flags & REQUEST_RUNS_ALONE);
    w->sending = mem_alloc(sizeof(*w->sending));
    *w->sending = (struct sending){outage_wait_of(whole, on_pause_over), t, w, .done = done, .owner = owner};
    begin_round(w->sending, whole->client);
}

/* --- EXEC --- */

bool watches_predate_map(const struct watches *w, const struct client *c) {
    return w->epoch != c->servers->epoch;
}

bool watches_are_current(const struct watches *w, const struct client *c) {
    return !w->has_gap && !(c->flags & CLIENT_LOST) && !watches_predate_map(w, c);
}

/* A server may learn of the end of a move before the proxy. */
bool watches_suspect_move(struct watches *w, struct client *c) {
    const struct topology *map = c->servers->map;
    notice_lost_own(w, c);
    KEYS_FOR(key, w) {
        bool is_copied = map->copy_id && slot_set_has(&map->copied, place_of(c, key));
        if (key->conn && (is_copied || map->queue_pins.may_change)) close_conn(w, c, key->conn);
    }
    return !watches_are_current(w, c);
}

bool watches_have_moved(const struct watches *w) {
    return w->has_moved;
}

bool watches_have_failed(const struct watches *w) {
    return w->has_failed;
}

bool watches_are_lost(const struct watches *w) {
    return w->has_failed || w->has_gap;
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
