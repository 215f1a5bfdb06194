/* What concerns the clients of other threads goes round the crew as a call: each thread lists or closes its
 * own. A client's id names its thread, so UNBLOCK goes there alone. */
#include "proxy/commands/local/client_command.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/connection/client_args.h"
#include "common/connection/client_filter.h"
#include "proxy/clients/clients.h"
#include "proxy/clients/deferred.h"
#include "proxy/clients/private.h"
#include "proxy/clients/waits.h"
#include "proxy/features/blocking/waiters.h"
#include "proxy/features/pubsub/subscriptions.h"
#include "proxy/features/tracking/tracking.h"
#include "proxy/features/transactions/transaction.h"
#include "proxy/users/access.h"
#include "proxy/users/acl_poller.h"

/* --- a client in words --- */

/* The proxy has neither replicas nor a primary among its clients. */
static enum client_kind kind_of(const struct client *c) {
    return c->listens ? KIND_PUBSUB : KIND_NORMAL;
}

static void add_flags(const struct client *c, struct buf *out) {
    const struct {
        bool is;
        char letter;
    } letters[] = {{c->flags & CLIENT_MONITORS, 'O'},
                   {kind_of(c) == KIND_PUBSUB, 'P'},
                   {transaction_queues(c), 'x'},
                   {client_blocks(c) || client_is_paused(c), 'b'},
                   {c->flags & CLIENT_CLOSE_WHEN_SENT, 'c'},
                   {c->flags & CLIENT_READONLY, 'r'},
                   {c->flags & CLIENT_NO_EVICT, 'e'},
                   {c->flags & CLIENT_NO_TOUCH, 'T'}};
    size_t before = out->len;
    for (size_t i = 0; i < sizeof(letters) / sizeof(letters[0]); i++)
        if (letters[i].is) buf_append_char(out, letters[i].letter);
    tracking_describe(c, out);
    if (out->len == before) buf_append_char(out, 'N');
}

void client_command_describe(const struct client *c, struct buf *out) {
    char addr[IO_ADDR_TEXT_MAX], laddr[IO_ADDR_TEXT_MAX];
    int64_t now_us = io_now_us(c->thread->io);
    struct buf flags = {0};
    add_flags(c, &flags);
    struct client_line line = {
        .id = c->id,
        .addr = client_addr(c, true, addr),
        .laddr = client_addr(c, false, laddr),
        .flags = buf_cstr(&flags),
        .last_command = c->last_command ? c->last_command->name : "NULL",
        .user = c->user_name,
        .names = &c->names,
        .fd = io_stream_fd(&c->stream),
        .db = c->db,
        .proto = c->out.writer.proto,
        .queued = transaction_length(c),
        .age_s = (now_us - c->created_us) / 1000000,
        .idle_s = (now_us - c->active_us) / 1000000,
        .redirect = tracking_redirect(c),
        .channels = subscriptions_count(c, SUBSCRIPTION_CHANNELS),
        .patterns = subscriptions_count(c, SUBSCRIPTION_PATTERNS),
        .shard_channels = subscriptions_count(c, SUBSCRIPTION_SHARDED),
        .watched_keys = transaction_watched_keys(c),
        .query_bytes = c->tail_len - c->tail_pos,
        .query_free_bytes = c->tail_cap - c->tail_len,
        .output_memory = outlet_waiting(&c->out),
        .memory = client_bytes(c),
        .is_sending = io_stream_sending(&c->stream),
        .commands = c->traffic.run_commands,
        .traffic = c->traffic,
    };
    line.traffic.received_bytes -= io_stream_recv_into_left(&c->stream);
    line.traffic.sent_bytes = c->out.given;
    client_line_write(out, &line);
    buf_deinit(&flags);
}

static bool matches(const struct client *c, const struct client_filter *f) {
    char addr[IO_ADDR_TEXT_MAX], laddr[IO_ADDR_TEXT_MAX];
    int64_t now_us = io_now_us(c->thread->io);
    struct buf flags = {0};
    struct client_facts facts = {.id = c->id,
                                 .kind = kind_of(c),
                                 .db = c->db,
                                 .age_s = (now_us - c->created_us) / 1000000,
                                 .idle_s = (now_us - c->active_us) / 1000000,
                                 .user = c->user_name,
                                 .names = &c->names,
                                 .redirects = c->flags & CLIENT_REDIRECTS};
    if (f->needs_text) {
        add_flags(c, &flags);
        facts.flags = buf_cstr(&flags);
        facts.addr = client_addr(c, true, addr);
        facts.laddr = client_addr(c, false, laddr);
    }
    bool passes = client_filter_matches(f, &facts);
    buf_deinit(&flags);
    return passes;
}

void client_command_info(struct local_call *call) {
    struct buf text = {0};
    client_command_describe(call->client, &text);
    client_line_shorten(&text);
    buf_append_char(&text, '\n');
    resp_verbatim(call->reply, text.ptr, text.len, "txt");
    buf_deinit(&text);
}

void client_command_switch(struct local_call *call) {
    uint32_t flag = call->spec->id == CMD_CLIENT_NO_EVICT ? CLIENT_NO_EVICT : CLIENT_NO_TOUCH;
    struct client *c = call->client;
    c->flags = (uint32_t)client_run_switch(c->flags, flag, call->argv, call->reply);
    const struct tracking_mode *mode = tracking_mode_of(c);
    if (mode == NULL || (mode->broadcast && !mode->no_loop)) c->conns_id = client_untracked_conns(c);
}

void client_command_reply(struct local_call *call) {
    struct client *c = call->client;
    enum reply_mode mode;
    if (!client_parse_reply(&mode, call->argv, client_reply_begin(c))) {
        client_reply_end(c);
    } else if (mode == REPLY_MODE_ON) {
        c->flags &= ~(uint32_t)(CLIENT_MUTE | CLIENT_SKIPS | CLIENT_SKIPPING);
        client_reply_ok(c);
    } else if (!(c->flags & CLIENT_MUTE)) {
        c->flags |= mode == REPLY_MODE_OFF ? CLIENT_MUTE : CLIENT_SKIPS;
    }
}

/* --- calls --- */

struct ask {
    struct crew_call call;
    struct acl_poller_wait wait; /* for the servers to tell whether the filter's users exist */
    struct request *whole;
    struct slice *argv; /* of LIST and KILL; owned, with its bytes: the filter points into it */
    struct client_filter filter;
    uint64_t id, caller; /* the client to unblock, and the one that asks */
    int64_t pause_us;
    bool all, with_error;
    /* what was found */
    struct buf text;
    int64_t count;
    unsigned left; /* servers that have not answered yet */
};

static void ask_free(struct ask *ask) {
    client_filter_deinit(&ask->filter);
    mem_free(ask->argv);
    buf_deinit(&ask->text);
    mem_free_sized(ask, sizeof(*ask));
}

static struct ask *ask_of(struct crew_call *call) {
    return LIST_OWNER(call, struct ask, call);
}

static void answer_int(struct crew_call *call) {
    struct ask *ask = ask_of(call);
    struct thread *t = call->origin;
    client_filter_reply_killed(&ask->filter, ask->count, deferred_begin(t, ask->whole));
    deferred_end(t, ask->whole);
    deferred_finish(t, ask->whole);
    ask_free(ask);
}

static void answer_ok(struct crew_call *call) {
    struct ask *ask = ask_of(call);
    buf_append_str(&ask->whole->reply, "+OK\r\n");
    deferred_finish(call->origin, ask->whole);
    ask_free(ask);
}

/* --- LIST, KILL --- */

static bool list_visit(void *member, struct crew_call *call) {
    struct clients *clients = member;
    struct ask *ask = ask_of(call);
    LIST_EACH(const struct client, c, &clients->all, all) {
        if (c->flags & CLIENT_CLOSED || !matches(c, &ask->filter)) continue;
        client_command_describe(c, &ask->text);
        waits_describe(c, &ask->text);
        buf_append_char(&ask->text, '\n');
    }
    return true;
}

static void list_done(struct crew_call *call) {
    struct ask *ask = ask_of(call);
    struct thread *t = call->origin;
    resp_verbatim(deferred_begin(t, ask->whole), ask->text.ptr ? ask->text.ptr : "", ask->text.len, "txt");
    deferred_end(t, ask->whole);
    deferred_finish(t, ask->whole);
    ask_free(ask);
}

/* Who kills itself still gets the reply. */
static bool kill_visit(void *member, struct crew_call *call) {
    struct clients *clients = member;
    struct ask *ask = ask_of(call);
    LIST_EACH(struct client, c, &clients->all, all) {
        if (c->flags & (CLIENT_CLOSED | CLIENT_CLOSE_WHEN_SENT) || !matches(c, &ask->filter)) continue;
        client_close(c, c->id == ask->caller);
        ask->count++;
    }
    return true;
}

static bool has_user(void *clients, struct slice name) {
    return access_has_user(clients, name);
}

static void filter_all_threads(struct thread *t, struct ask *ask) {
    bool kills = ask->whole->spec->id == CMD_CLIENT_KILL;
    crew_visit_all(t, &ask->call, CREW_CLIENTS, kills ? kill_visit : list_visit,
                   kills ? answer_int : list_done);
}

/* The filter named a user that was unknown, and the user table has been refreshed since. */
static void users_known(struct acl_poller_wait *wait) {
    struct ask *ask = LIST_OWNER(wait, struct ask, wait);
    struct thread *t = wait->call.origin;
    const struct client *c = ask->whole->client;
    if (c) {
        const struct slice *unknown = client_filter_unknown_user(&ask->filter, has_user, c->clients);
        if (unknown == NULL) {
            filter_all_threads(t, ask);
            return;
        }
        client_filter_reply_no_user(*unknown, deferred_begin(t, ask->whole));
        deferred_end(t, ask->whole);
    }
    deferred_finish(t, ask->whole);
    ask_free(ask);
}

void client_command_filter(struct local_call *call) {
    struct client *c = call->client;
    struct client_filter_context context = {.caller_id = c->id, .databases = c->thread->conf->databases};
    struct ask *ask = mem_zalloc(sizeof(*ask));
    ask->argv = slices_copy(call->argv, call->argc);
    if (!client_filter_parse(&ask->filter, &context, ask->argv, call->argc, client_reply_begin(c))) {
        client_reply_end(c);
        ask_free(ask);
        return;
    }
    ask->caller = c->id;
    ask->whole = deferred_create(c, call->spec);
    if (client_filter_unknown_user(&ask->filter, has_user, c->clients)) {
        ask->wait.why = ACL_POLLER_CHANGED;
        ask->wait.known = users_known;
        acl_poller_refresh(c->clients, &ask->wait);
    } else {
        filter_all_threads(c->thread, ask);
    }
}

/* --- PAUSE, UNPAUSE --- */

/* The reply comes when all threads pause; each counts from its own now. */
static bool pause_visit(void *member, struct crew_call *call) {
    struct clients *clients = member;
    const struct ask *ask = ask_of(call);
    int64_t until_us = ask->pause_us ? io_now_us(clients->thread->io) + ask->pause_us : 0;
    if (!clients->thread->closing) clients_pause(clients, until_us, ask->all);
    return true;
}

void client_command_pause(struct local_call *call) {
    int64_t timeout_ms = 0;
    bool writes_only = false;
    if (call->spec->id == CMD_CLIENT_PAUSE) {
        if (!client_parse_pause_mode(&writes_only, call->argv, call->argc,
                                     client_reply_begin(call->client))) {
            client_reply_end(call->client);
            return;
        }
        if (!num_parse_int64(call->argv[2].ptr, call->argv[2].len, &timeout_ms) ||
            timeout_ms > INT64_MAX / 2000) {
            client_reply_error(call->client, "ERR timeout is not an integer or out of range");
            return;
        }
        if (timeout_ms < 0) {
            client_reply_error(call->client, "ERR timeout is negative");
            return;
        }
    }
    struct ask *ask = mem_zalloc(sizeof(*ask));
    ask->pause_us = timeout_ms * 1000;
    ask->all = !writes_only;
    ask->whole = deferred_create(call->client, call->spec);
    crew_visit_all(call->client->thread, &ask->call, CREW_CLIENTS, pause_visit, answer_ok);
}

/* --- UNBLOCK --- */

static void unblocked(struct request *r) {
    struct ask *ask = r->owner;
    struct thread *t = ask->call.origin->crew->threads[ask->call.at];
    if (slice_eq(buf_slice(&r->reply), SLICE(":1\r\n"))) ask->count = 1;
    if (--ask->left == 0) crew_go_on(t, &ask->call);
}

static void unblock_on(struct backend *own, void *arg) {
    struct ask *ask = arg;
    struct backend *b = own->server_id ? backend_shared(own->upstream, 0, 2) : NULL;
    if (b == NULL) return;
    char id[NUM_INT64_CHARS_MAX];
    struct slice words[] = {SLICE("CLIENT"),
                            SLICE("UNBLOCK"),
                            {id, num_format_int64(id, own->server_id)},
                            ask->with_error ? SLICE("ERROR") : SLICE("TIMEOUT")};
    ask->left++;
    backend_send_words(b, request_new(own->upstream->thread, NULL, unblocked, ask), words, 4);
}

/* The server is asked to do it: only it knows whether the client was served in the same moment. */
static bool unblock_visit(void *member, struct crew_call *call) {
    struct clients *clients = member;
    struct ask *ask = ask_of(call);
    LIST_EACH(struct client, c, &clients->all, all) {
        if (c->id != ask->id || !client_blocks(c)) continue;
        if (c->waiter) {
            waiters_unblock(c, ask->with_error);
            ask->count = 1;
            return true;
        }
        ask->left = 1;
        private_each(c, unblock_on, ask);
        return --ask->left == 0;
    }
    return true;
}

void client_command_unblock(struct local_call *call) {
    int64_t id;
    bool with_error;
    if (!client_parse_unblock(&id, &with_error, call->argv, call->argc, client_reply_begin(call->client))) {
        client_reply_end(call->client);
        return;
    }
    struct ask *ask = mem_zalloc(sizeof(*ask));
    ask->id = (uint64_t)id;
    ask->with_error = with_error;
    ask->whole = deferred_create(call->client, call->spec);
    struct thread *t = call->client->thread;
    crew_visit(t, (unsigned)(ask->id % t->crew->count), &ask->call, CREW_CLIENTS, unblock_visit, answer_int);
}
