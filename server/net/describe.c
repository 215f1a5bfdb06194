/* A client in words: the line of CLIENT LIST, CLIENT INFO and the log, and the facts that filters test. */
#include "server/net/net_int.h"
#include "server/types/string/string.h"
#include <stdio.h>

char *client_addr(const struct client *c, bool peer, char *out) {
    if (!(c->session.flags & SESSION_UNIX)) return io_addr_short_text(peer ? &c->peer : &c->local, out);
    snprintf(out, IO_ADDR_TEXT_MAX, "%.*s:0", IO_ADDR_TEXT_MAX - 3, c->net->conf.unixsocket);
    return out;
}

/* One letter for each thing that is special about it. */
static void add_flags(const struct client *c, struct buf *out) {
    static const struct {
        uint64_t flag;
        char letter;
    } letters[] = {
        {SESSION_PRIMARY, 'M'},   {SESSION_SUBSCRIBED, 'P'}, {SESSION_MULTI, 'x'},
        {SESSION_BLOCKED, 'b'},   {SESSION_DIRTY_CAS, 'd'},  {SESSION_CLOSE_AFTER_REPLY, 'c'},
        {SESSION_CLOSE_NOW, 'A'}, {SESSION_UNIX, 'U'},       {SESSION_READONLY, 'r'},
        {SESSION_NO_EVICT, 'e'},  {SESSION_NO_TOUCH, 'T'},   {SESSION_IMPORTS, 'I'},
        {SESSION_SILENT, 's'},
    };
    /* A proxy drops the input behind a blocked command when its client leaves. */
    uint64_t unshown = hold_is_brief(c->net->exec, &c->session) ? SESSION_BLOCKED : 0;
    uint64_t flags = c->session.flags & ~unshown;
    size_t before = out->len;
    if (flags & SESSION_REPLICA) buf_append_char(out, flags & SESSION_MONITOR ? 'O' : 'S');
    if ((flags & (SESSION_MONITOR | SESSION_REPLICA)) == SESSION_MONITOR) buf_append_char(out, 'O');
    for (size_t i = 0; i < sizeof(letters) / sizeof(letters[0]); i++)
        if (flags & letters[i].flag) buf_append_char(out, letters[i].letter);
    tracking_describe(c->net->parts.tracking, &c->session, out);
    if (out->len == before) buf_append_char(out, 'N');
}

/* Whether it is a string that only replies still hold. */
static bool is_of_orphan(const struct resp_loan *loan) {
    const struct heap_string *heap = loan->owner;
    return loan->lender->hold == string_heap_lend && __atomic_load_n(&heap->loans, __ATOMIC_RELAXED) >> 31;
}

static void add_output(const struct client *c, struct client_line *line) {
    line->buffer_capacity = c->session.reply.chunk_bytes;
    line->buffer_bytes = resp_writer_bytes(&c->session.reply);
    line->output_bytes = client_output_bytes(c);
    line->output_memory = client_output_memory(c);
    for (const struct resp_chunk *chunk = c->out_first; chunk; chunk = chunk->next) {
        line->output_chunks++;
        if (chunk->cap) continue;
        line->lent_bytes += chunk->len;
        if (is_of_orphan(resp_chunk_loan(chunk))) line->orphan_bytes += chunk->len;
    }
}

static size_t count_watched_keys(const struct session *s) {
    size_t count = 0;
    for (const struct link *at = s->watches.next; at != &s->watches; at = at->next)
        count++;
    return count;
}

void client_describe(const struct client *c, struct buf *out) {
    const struct session *s = &c->session;
    char addr[IO_ADDR_TEXT_MAX], laddr[IO_ADDR_TEXT_MAX];
    int64_t now_ms = net_now_ms(c->net);
    /* Of an argument on its way to its own place, what has not come yet is room. */
    size_t to_come = c->run_bytes ? 0 : io_stream_recv_into_left(&c->stream);
    bool awaits_reply = s->wait && !session_is_held(s) && c->traffic.run_commands;
    struct buf flags = {0};
    add_flags(c, &flags);
    struct client_line line = {
        .id = s->id,
        .addr = client_addr(c, true, addr),
        .laddr = client_addr(c, false, laddr),
        .flags = buf_cstr(&flags),
        .last_command = s->last_command ? s->last_command->name : "NULL",
        .user = acl_name_of(s),
        .names = client_names_shown(c),
        .fd = io_stream_fd(&c->stream),
        .db = s->db_index,
        .proto = s->reply.proto,
        .queued = s->flags & SESSION_MULTI ? (int)session_multi_count(s) : -1,
        .age_s = (now_ms - c->created_ms) / 1000,
        .idle_s = (now_ms - c->active_ms) / 1000,
        .redirect = tracking_redirect(c->net->parts.tracking, s),
        .channels = pubsub_session_count(s, PUBSUB_CHANNEL),
        .patterns = pubsub_session_count(s, PUBSUB_PATTERN),
        .shard_channels = pubsub_session_count(s, PUBSUB_SHARD),
        .watched_keys = count_watched_keys(s),
        .query_bytes = c->run_bytes ? c->run_bytes : client_query_unparsed(c),
        .query_free_bytes = (c->query ? c->query->cap - c->query->len : 0) + to_come,
        .argv_bytes = c->argv_bytes,
        .queued_bytes = session_multi_bytes(s),
        .memory = client_bytes(c),
        .is_sending = io_stream_sending(&c->stream),
        .commands = c->traffic.run_commands - awaits_reply,
        .traffic = c->traffic,
    };
    line.traffic.received_bytes -= to_come;
    add_output(c, &line);
    client_line_write(out, &line);
    buf_deinit(&flags);
}

/* --- filters --- */

bool client_matches(const struct client *c, const struct client_filter *f) {
    const struct session *s = &c->session;
    char addr[IO_ADDR_TEXT_MAX], laddr[IO_ADDR_TEXT_MAX];
    int64_t now_ms = net_now_ms(c->net);
    struct buf flags = {0};
    struct client_facts facts = {.id = s->id,
                                 .kind = client_kind(c),
                                 .db = s->db_index,
                                 .age_s = (now_ms - c->created_ms) / 1000,
                                 .idle_s = (now_ms - c->active_ms) / 1000,
                                 .user = acl_name_of(s),
                                 .names = client_names_shown(c),
                                 .redirects = s->flags & SESSION_REDIRECTS};
    if (f->needs_text) {
        add_flags(c, &flags);
        facts.flags = buf_cstr(&flags);
        facts.addr = client_addr(c, true, addr);
        facts.laddr = client_addr(c, false, laddr);
    }
    bool matches = client_filter_matches(f, &facts);
    buf_deinit(&flags);
    return matches;
}

bool uplink_matches(const struct net *net, const struct client_filter *f) {
    const struct net_uplink *uplink = &net->parts.uplink;
    const struct client_names none = {0};
    char peer[IO_ADDR_TEXT_MAX], local[IO_ADDR_TEXT_MAX];
    struct client_facts facts = {
        .kind = KIND_PRIMARY, .names = &none, .addr = peer, .laddr = local, .flags = "M"};
    return uplink->addresses && uplink->addresses(uplink->owner, peer, local) &&
           client_filter_matches(f, &facts);
}
