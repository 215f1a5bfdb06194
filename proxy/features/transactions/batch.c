/* The first `sent` members of a batch are with the coordinator, as one transaction. A batch frees itself when
 * its last member is answered, also if its client has left. */
#include "proxy/features/transactions/batch.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/resp/resp_reply.h"
#include "proxy/clients/deferred.h"
#include "proxy/clients/walk.h"
#include "proxy/core/credentials.h"
#include "proxy/features/transactions/tally.h"
#include "proxy/ordering/outage.h"
#include "proxy/servers/cursors.h"

/* A server executes a transaction in one turn, and its keys are locked meanwhile. */
#define JOINED_COMMANDS_MAX 1024
#define JOINED_BYTES_MAX    (256 * 1024)
#define MEMBER_BYTES_MAX    (64 * 1024)
#define BATCH_BYTES_MAX     (1024 * 1024)
#define FOLLOWERS_MAX 32 /* requests of one shard in a row; further ones are cheaper outside the batch */

struct member {
    struct member *next;
    struct request *whole;
    void (*done)(void *owner, struct buf *reply); /* NULL: `whole` is answered here */
    void *owner;
    struct credentials *as; /* refcounted */
    bool is_multi;
    unsigned commands; /* known once it has been considered for joining */
    size_t len;
    char text[];
};

struct batch {
    struct thread *thread;
    struct member *first, *last;
    size_t bytes;       /* of all members */
    unsigned followers; /* members that were added since the last that crosses shards */
    unsigned sent;
    unsigned singles; /* the first so many were refused together, and go one by one */
    bool may_have_run;
};

static struct slice text_of(const struct member *m) {
    return (struct slice){m->text, m->len};
}

/* --- which members can be joined --- */

/* A command across shards borrows values. Earlier writes to these keys in the same transaction then run at
 * the coordinator too (server/coordination/transaction/work_plan.c), and most need the whole value for that.
 * Joining must not make the servers copy what they would not copy for the members one by one. The exception
 * is a string that a member sets, as before a RENAME: it is small, and so was probably its old value. */
struct survey {
    const struct client *client;
    struct slot_set written; /* by commands that could not run on an excerpt */
    struct slot_set strings; /* the hashes of the keys that are set; a collision only joins one more copy */
    unsigned commands;
    bool copies_values; /* a command does so by itself, or would after those before it */
    /* A bit for each shard with confined keys, and with other keys. The home coordinates, and gives way to
     * each transaction that locks such another key there. So the two kinds are not joined on one shard. */
    uint64_t confined_shards, unconfined_shards;
    /* Of the current command: */
    const struct command_words *command;
    unsigned keys;
    uint16_t shard;
    bool spans, needs_whole, meets_written;
};

static uint32_t slot_of(const struct survey *s, const struct key_use *use) {
    return router_key_place(&s->client->servers->router, use->db, s->command->argv[use->arg]);
}

static void survey_key(void *survey, const struct key_use *use) {
    struct survey *s = survey;
    uint32_t slot = slot_of(s, use);
    uint16_t shard = router_owner(&s->client->servers->router, slot);
    if (topology_may_keep(s->client->servers->map, NULL, use->db, s->command->argv[use->arg]))
        s->unconfined_shards |= UINT64_C(1) << shard % 64;
    else
        s->confined_shards |= UINT64_C(1) << shard % 64;
    if (s->keys++ == 0) s->shard = shard;
    s->spans |= shard != s->shard;
    unsigned id = s->command->spec->id, hash = upstream_hash(s->command->argv[use->arg]) % SLOTS_COUNT;
    if (id == CMD_SET || id == CMD_SETEX || id == CMD_PSETEX) slot_set_add(&s->strings, hash);
    s->needs_whole |= use->need->kind == NEED_DEFAULT && !use->overwrites && !slot_set_has(&s->strings, hash);
    s->meets_written |= slot_set_has(&s->written, slot);
    if (use->writes && s->needs_whole) slot_set_add(&s->written, slot);
}

static void add_written(void *survey, const struct key_use *use) {
    struct survey *s = survey;
    if (use->writes) slot_set_add(&s->written, slot_of(s, use));
}

static void survey_command(void *survey, const struct command_words *command, size_t len) {
    struct survey *s = survey;
    const struct command_across *across = command->spec->across;
    int databases = (int)s->client->thread->conf->databases;
    s->commands++;
    s->command = command;
    s->keys = 0;
    s->spans = s->needs_whole = s->meets_written = false;
    command_each_key(command, databases, survey_key, s);
    if (s->spans && (across->split == SPLIT_NONE || across->checked_token))
        s->copies_values |= s->needs_whole || s->meets_written;
    else if (s->keys > 1 && s->needs_whole)
        command_each_key(command, databases, add_written, s);
}

/* How many of the first members go together; at least one. */
static unsigned count_joinable(const struct batch *b, const struct client *c) {
    if (b->singles || b->first->next == NULL || !across_is_possible(c)) return 1;
    struct survey s = {.client = c};
    unsigned count = 0;
    size_t bytes = 0;
    for (struct member *m = b->first; m; m = m->next, count++) {
        unsigned before = s.commands;
        walk_commands(c, text_of(m), survey_command, &s);
        m->commands = s.commands - before;
        bytes += m->len;
        if (s.copies_values || s.commands > JOINED_COMMANDS_MAX || bytes > JOINED_BYTES_MAX) break;
        if (s.confined_shards & s.unconfined_shards) break;
    }
    return count ? count : 1;
}

/* --- replies --- */

/* May take the contents of `reply`. */
static void answer_first(struct batch *b, struct buf *reply) {
    struct member *m = b->first;
    b->first = m->next;
    b->bytes -= m->len;
    if (b->singles) b->singles--;
    if (b->first == NULL && m->whole->client) m->whole->client->batch = NULL;
    if (m->done) {
        m->done(m->owner, reply);
    } else {
        struct buf unused = m->whole->reply;
        m->whole->reply = *reply;
        *reply = unused;
        deferred_finish(b->thread, m->whole);
    }
    credentials_return(&m->as);
    mem_free_sized(m, sizeof(*m) + m->len);
}

static void fail_first(struct batch *b, struct slice error) {
    struct buf reply = {0};
    buf_append_slice(&reply, error);
    answer_first(b, &reply);
    buf_deinit(&reply);
}

/* `elements` are those of the reply to the joined EXEC. */
static void share_out(struct batch *b, struct slice elements) {
    const char *at = elements.ptr, *end = at + elements.len;
    struct buf reply = {0};
    for (; b->sent; b->sent--) {
        const char *from = at;
        unsigned left = b->first->commands;
        while (left && resp_value_skip(&at, end))
            left--;
        buf_clear(&reply);
        if (left) {
            buf_append_str(&reply, "-ERR the server's reply to EXEC has too few elements\r\n");
        } else {
            if (b->first->is_multi) buf_printf(&reply, "*%u\r\n", b->first->commands);
            buf_append(&reply, from, (size_t)(at - from));
        }
        answer_first(b, &reply);
    }
    buf_deinit(&reply);
}

static void send_next(struct batch *b);

static void on_joined_done(void *batch, struct buf *reply) {
    struct batch *b = batch;
    const char *at = reply->ptr, *end = at + reply->len;
    struct resp_token head;
    if (resp_token_next(&at, end, &head) && head.type == '*') {
        share_out(b, (struct slice){at, (size_t)(end - at)});
    } else if (b->may_have_run || b->first->whole->name) {
        for (; b->sent; b->sent--) {
            if (b->sent > 1) request_copy_name(b->first->next->whole, b->first->whole);
            fail_first(b, buf_slice(reply));
        }
    } else {
        b->singles = b->sent;
    }
    send_next(b);
}

static void on_single_done(void *batch, struct buf *reply) {
    answer_first(batch, reply);
    send_next(batch);
}

/* --- sending --- */

/* If a member must run as the client's own user, all do. The proxy has checked that user's rights for each.
 */
static void send_joined(struct batch *b, struct across_request *request) {
    struct buf text = {0};
    const struct member *m = b->first;
    for (unsigned i = 0; i < b->sent; i++, m = m->next) {
        buf_append_slice(&text, text_of(m));
        if (m->as) request->as = m->as;
    }
    request->text = buf_slice(&text);
    request->is_multi = true;
    request->may_have_run = &b->may_have_run;
    request->done = on_joined_done;
    across_start(request);
    buf_deinit(&text);
}

static void send_next(struct batch *b) {
    while (b->first &&
           (b->first->whole->client == NULL || b->thread->closing || outage_drops(b->first->whole)))
        fail_first(b, SLICE("-ERR the proxy is closing the connection. Nothing was executed\r\n"));
    if (b->first == NULL) {
        must(b->bytes == 0);
        mem_free_sized(b, sizeof(*b));
        return;
    }
    const struct member *m = b->first;
    const struct client *c = m->whole->client;
    b->sent = count_joinable(b, c);
    struct across_request request = {.whole = m->whole,
                                     .text = text_of(m),
                                     .is_multi = m->is_multi,
                                     .is_repeat = true,
                                     .is_of_batch = true,
                                     .as = m->as,
                                     .done = on_single_done,
                                     .owner = b};
    if (b->sent > 1)
        send_joined(b, &request);
    else
        across_start(&request);
}

/* --- adding members --- */

/* A member of one shard that is sent by itself also takes a coordinating connection. */
static bool can_coordinate(const struct client *c, int64_t place) {
    const struct upstream *u = servers_owner(c->servers, place < 0 ? 0 : (uint32_t)place);
    return u && u->identity.in_cluster && !upstream_cannot_coordinate(u);
}

bool batch_has_room(const struct client *c, int64_t place, size_t len) {
    const struct batch *b = c->batch;
    if (len > MEMBER_BYTES_MAX || c->tracker || c->conns_id || c->own || !across_is_possible(c)) return false;
    if (b && b->bytes + len > BATCH_BYTES_MAX) return false;
    return place == PLACE_CROSS || (b && b->followers < FOLLOWERS_MAX && can_coordinate(c, place));
}

bool batch_suits(const struct command_spec *spec) {
    const struct command_across *across = spec->across;
    if (spec->route != ROUTE_SPLIT && (spec->route != ROUTE_ONE_SLOT || spec->route_kind != ROUTE_KIND_NONE))
        return false;
    if (spec->key_spec_count == 0 || command_has_slot_without_key(spec) || cursors_apply(spec)) return false;
    if (spec->acl & ACL_SCRIPTING || spec->flags & (COMMAND_NO_MULTI | COMMAND_INTERNAL)) return false;
    return !across->refused && !across->has_patterns && across->database_at == 0;
}

void batch_start(const struct across_request *request, bool crosses) {
    struct client *c = request->whole->client;
    struct member *m = mem_alloc(sizeof(*m) + request->text.len);
    must(c->last == request->whole && request->watches == NULL && (crosses || c->batch));
    *m = (struct member){.whole = c->last,
                         .done = request->done,
                         .owner = request->owner,
                         .as = credentials_hold(client_credentials(c)),
                         .is_multi = request->is_multi,
                         .len = request->text.len};
    memcpy(m->text, request->text.ptr, m->len);
    m->whole->flags |= REQUEST_RUNS_ALONE;
    if (crosses) tally_request(c, request->text);
    struct batch *b = c->batch;
    if (b) {
        b->last->next = m;
        b->last = m;
        b->bytes += m->len;
        b->followers = crosses ? 0 : b->followers + 1;
        return;
    }
    c->batch = b = mem_alloc(sizeof(*b));
    *b = (struct batch){.thread = c->thread, .first = m, .last = m, .bytes = m->len};
    send_next(b);
}

void batch_run(struct request *whole, struct slice text, bool crosses) {
    batch_start(&(struct across_request){.whole = whole, .text = text}, crosses);
}
