/* What a primary sends after PSYNC, with newlines before each of the first two lines while it is busy:
 *
 *      +FULLRESYNC <id> <offset>    $<length> snapshot                  the stream
 *      +FULLRESYNC <id> <offset>    $EOF:<mark> snapshot <mark>         the stream, after the first ACK
 *
 * Receiving pauses while too much is unhandled, so a slow target slows the source's sending instead of
 * filling memory here.
 *
 * Torc is told that this is a tool, and then ignores it as a replica. Other servers get the offset 0 in each
 * ACK, which satisfies neither WAIT nor FAILOVER, and a port that Redis Sentinel does not accept. They still
 * count a link that follows for min-replicas-to-write; source.c deals with that. */
#include "ctl/transfer/sync_link.h"
#include "common/base/list.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/base/version.h"
#include "common/commands/feature_level.h"
#include "common/metrics/info_text.h"
#include <stdio.h>
#include <stdlib.h>

#define ARRIVED_MAX     ((size_t)1 << 20)
#define SILENCE_US      60000000
#define ACK_INTERVAL_US 100000
#define LINE_MAX_LEN    256
#define RESUME_US       5000000

static struct ctl *ctl_of(const struct sync_link *l) {
    return l->shards->ctl;
}

static const char *address_of(const struct sync_link *l) {
    return l->shard->place->address;
}

/* --- bytes --- */

static void on_bytes(struct ctl_link *link, struct slice bytes) {
    struct sync_link *l = LIST_OWNER(link, struct sync_link, link);
    buf_append_slice(&l->arrived, bytes);
    if (l->arrived.len >= ARRIVED_MAX) io_stream_recv_pause(&link->conn.stream);
}

/* Moves what has arrived behind the unparsed input. Returns false if there was nothing. */
static bool take_arrived(struct sync_link *l) {
    if (l->arrived.len == 0) return false;
    l->input.len -= l->at;
    if (l->at) memmove(l->input.ptr, l->input.ptr + l->at, l->input.len);
    l->at = 0;
    buf_append_slice(&l->input, buf_slice(&l->arrived));
    buf_clear(&l->arrived);
    l->heard_us = io_now_us(l->link.io);
    if (l->link.up) io_stream_recv_resume(&l->link.conn.stream);
    return true;
}

static struct slice unparsed(struct sync_link *l) {
    return (struct slice){buf_cstr(&l->input) + l->at, l->input.len - l->at};
}

/* Takes the next line that is not empty. Returns false if it is incomplete. */
static bool take_line(struct sync_link *l, char line[LINE_MAX_LEN]) {
    l->at += strspn(unparsed(l).ptr, "\n");
    struct slice rest = unparsed(l);
    const char *end = memchr(rest.ptr, '\n', rest.len);
    if (end == NULL && rest.len < LINE_MAX_LEN) return false;
    snprintf(line, LINE_MAX_LEN, "%.*s", (int)strcspn(rest.ptr, "\r\n"), rest.ptr);
    l->at += end ? (size_t)(end - rest.ptr) + 1 : rest.len;
    return true;
}

/* For a link without unhandled bytes. */
static bool has_ended(struct sync_link *l) {
    if (l->link.up && io_now_us(l->link.io) - l->heard_us < SILENCE_US) return false;
    if (l->link.up) snprintf(l->link.why, sizeof(l->link.why), "nothing arrived for a minute");
    return true;
}

/* Whether an error reply would be the same later. */
static bool is_refusal(const char *line) {
    return resp_is_error(slice_of(line), ERROR_ERR) || resp_is_error(slice_of(line), ERROR_NOPERM);
}

/* --- connecting --- */

/* Not every server knows the optional settings, so their replies do not matter. */
static bool shake_hands(struct sync_link *l) {
    struct ctl_link *link = &l->link;
    char level[32];
    snprintf(level, sizeof(level), CAPA_LEVEL "%d", FEATURE_LEVEL_CURRENT);
    if (!ctl_link_reach(link, address_of(l), CTL_GIVE_UP_MS) ||
        !ctl_is_ok(link, ctl_command(link, "REPLCONF", "capa", "eof", "capa", "psync2", "capa", level, NULL)))
        return false;
    /* Torc would answer that version with Valkey's format, which lacks some state of streams. Valkey
     * sends path hashes only to replicas of that version. */
    bool is_torc = info_text_has(buf_slice(&l->shard->info), "torc_version");
    return (is_torc ? ctl_command(link, "REPLCONF", "tool", "1", NULL) != NULL
                    : ctl_command(link, "REPLCONF", "version", VALKEY_VERSION, NULL) &&
                          ctl_command(link, "REPLCONF", "listening-port", "-1", NULL)) &&
           ctl_command(link, "REPLCONF", "no-delay", "1", NULL) &&
           (l->follows || ctl_command(link, "REPLCONF", "rdb-only", "1", NULL));
}

static void send_psync(struct sync_link *l, const char *id, const char *offset) {
    l->heard_us = io_now_us(l->link.io);
    if (!l->link.up) return;
    resp_client_expect_bytes(&l->link.conn);
    resp_client_send(&l->link.conn, NULL, NULL, ctl_link_name_of(&l->link, SLICE("PSYNC")).ptr, id, offset,
                     NULL);
}

static void reset_parser(struct sync_link *l) {
    resp_parser_init(&l->parser);
    l->parser.bulk_len_max = INT64_MAX;
}

bool sync_links_open(struct sync_link **links, struct shards *s, bool follows, const struct key_sink *sink) {
    *links = mem_zalloc(s->count * sizeof(**links));
    for (unsigned i = 0; i < s->count; i++) {
        struct sync_link *l = &(*links)[i];
        *l = (struct sync_link){.shards = s, .shard = &s->all[i], .follows = follows};
        shards_link_init(s, &l->link);
        l->link.on_bytes = on_bytes;
        rdb_input_init(
            &l->rdb, s->ctl,
            &(struct rdb_input_conf){.name = address_of(l), .sink = *sink, .slots = &l->shard->place->slots});
        reset_parser(l);
        resp_arena_init(&l->arena);
    }
    for (struct sync_link *l = *links; l < *links + s->count; l++) {
        if (shake_hands(l)) continue;
        s->transient = !l->link.up;
        return ctl_error(s->ctl, "%s does not let torc-ctl replicate it: %s", address_of(l), l->link.why);
    }
    return true;
}

void sync_links_close(struct sync_link **links, unsigned count) {
    for (unsigned i = 0; *links && i < count; i++) {
        struct sync_link *l = &(*links)[i];
        ctl_link_deinit(&l->link);
        rdb_input_deinit(&l->rdb);
        resp_parser_deinit(&l->parser);
        resp_arena_deinit(&l->arena);
        buf_deinit(&l->arrived);
        buf_deinit(&l->input);
    }
    mem_free(*links);
    *links = NULL;
}

void sync_links_request(struct sync_link *links, unsigned count) {
    for (unsigned i = 0; i < count; i++)
        send_psync(&links[i], "?", "-1");
}

/* --- the snapshot --- */

/* While a stream is empty, FAILOVER takes even the offset 0 for a complete copy. A WAIT that cannot be
 * satisfied puts a request for ACKs into the stream. Its reply does not matter. */
static void advance_stream(struct sync_link *l) {
    struct ctl_link *control = &l->shard->link;
    if (l->follows && control->up) resp_client_send(&control->conn, NULL, NULL, "WAIT", "1000000", "1", NULL);
}

static bool read_reply(struct sync_link *l) {
    char line[LINE_MAX_LEN];
    const size_t id_at = strlen("+FULLRESYNC ");
    if (!take_line(l, line)) return true;
    if (strncmp(line, "+FULLRESYNC ", id_at) != 0 || strlen(line) < id_at + SHARD_ID_LEN + 2) {
        l->shards->transient = !is_refusal(line);
        return ctl_error(ctl_of(l), "%s refuses PSYNC: %s", address_of(l), line + (line[0] == '-'));
    }
    memcpy(l->id, line + id_at, SHARD_ID_LEN);
    l->offset = strtoull(line + id_at + SHARD_ID_LEN + 1, NULL, 10);
    l->state = SYNC_BEGUN;
    if (l->offset == 0) advance_stream(l);
    return true;
}

/* The snapshot tells its own end, so its length is not needed. */
static bool read_length(struct sync_link *l) {
    char line[LINE_MAX_LEN];
    if (!take_line(l, line)) return true;
    if (line[0] != '$') return ctl_error(ctl_of(l), "%s sends no snapshot: %s", address_of(l), line);
    if (strncmp(line, "$EOF:", 5) == 0) snprintf(l->mark, sizeof(l->mark), "%.*s", SYNC_MARK_LEN, line + 5);
    l->state = SYNC_SNAPSHOT;
    return true;
}

static bool read_snapshot(struct sync_link *l) {
    if (!rdb_input_add(&l->rdb, unparsed(l), RDB_ENDLESS)) return false;
    buf_clear(&l->input);
    l->at = 0;
    if (!l->rdb.ended) return true;
    buf_append_slice(&l->input, buf_slice(&l->rdb.window));
    l->state = SYNC_MARK;
    return true;
}

static bool read_mark(struct sync_link *l) {
    size_t len = strlen(l->mark);
    if (unparsed(l).len < len) return true;
    if (memcmp(unparsed(l).ptr, l->mark, len) != 0)
        return ctl_error(ctl_of(l), "the snapshot of %s has a wrong end", address_of(l));
    l->at += len;
    l->state = SYNC_COMPLETE;
    return true;
}

static bool step(struct sync_link *l, enum sync_state until) {
    static bool (*const readers[])(struct sync_link *) = {read_reply, read_length, read_snapshot, read_mark};
    if (l->state >= until) return true;
    bool has_more = take_arrived(l), had_ended = !has_more && has_ended(l);
    for (enum sync_state state = l->state; state < until && state == l->state; state++)
        if (!readers[state](l)) return false;
    if (l->state >= until || !had_ended) return true;
    l->shards->transient = true;
    return ctl_error(ctl_of(l), "the snapshot of %s was cut off: %s. Its log has the reason", address_of(l),
                     l->link.why);
}

bool sync_links_step(struct sync_link *links, unsigned count, enum sync_state until) {
    for (unsigned i = 0; i < count; i++)
        if (!step(&links[i], until)) return false;
    return true;
}

bool sync_links_reached(const struct sync_link *links, unsigned count, enum sync_state state) {
    for (unsigned i = 0; i < count; i++)
        if (links[i].state < state) return false;
    return true;
}

bool sync_links_have_input(const struct sync_link *links, unsigned count) {
    for (unsigned i = 0; i < count; i++)
        if (links[i].arrived.len) return true;
    return false;
}

struct key_counts sync_links_counts(const struct sync_link *links, unsigned count) {
    struct key_counts sum = {0};
    for (unsigned i = 0; i < count; i++)
        key_counts_add(&sum, &links[i].rdb.counts);
    return sum;
}

/* --- the stream --- */

void sync_link_drop(struct sync_link *l, const char *why) {
    resp_client_close(&l->link.conn);
    snprintf(l->link.why, sizeof(l->link.why), "%s", why);
    l->link.up = false;
    l->is_lost = true;
}

/* Asks for the stream from `offset` on. Returns false if no reply arrives. */
static bool ask_to_continue(struct sync_link *l, char line[LINE_MAX_LEN]) {
    char offset[24];
    buf_clear(&l->arrived);
    buf_clear(&l->input);
    l->at = 0;
    resp_parser_deinit(&l->parser);
    reset_parser(l);
    snprintf(offset, sizeof(offset), "%llu", (unsigned long long)l->offset + 1);
    send_psync(l, l->id, offset);
    for (int64_t until_us = l->heard_us + RESUME_US; take_arrived(l) || l->link.up;) {
        if (take_line(l, line)) return true;
        if (io_now_us(l->link.io) > until_us) sync_link_drop(l, "PSYNC gets no reply");
        io_turn(l->link.io, ACK_INTERVAL_US);
    }
    return false;
}

/* A server that cannot continue may hold back its reply until it can begin a snapshot. */
static bool lacks_common_stream(struct sync_link *l) {
    struct slice info = buf_slice(&l->shard->info);
    bool knows_id = info_text_is(info, "master_replid", l->id) ||
                    (info_text_is(info, "master_replid2", l->id) &&
                     info_text_int(info, "second_repl_offset") > (int64_t)l->offset);
    return !knows_id || shard_number(l->shard, "repl_backlog_first_byte_offset") > l->offset + 1;
}

enum sync_resumption sync_link_resume(struct sync_link *l) {
    char line[LINE_MAX_LEN];
    must(l->is_lost);
    if (lacks_common_stream(l)) return SYNC_NO_COMMON_STREAM;
    if (!shake_hands(l)) {
        snprintf(line, sizeof(line), "-%s", l->link.why);
    } else if (!ask_to_continue(l, line)) {
        return SYNC_NOT_NOW;
    }
    if (strncmp(line, "+CONTINUE", 9) == 0) {
        if (line[9] == ' ') snprintf(l->id, sizeof(l->id), "%.*s", SHARD_ID_LEN, line + 10);
        l->is_lost = false;
        return SYNC_RESUMED;
    }
    sync_link_drop(l, line + 1);
    return line[0] == '+' ? SYNC_NO_COMMON_STREAM : is_refusal(line) ? SYNC_REFUSED : SYNC_NOT_NOW;
}

bool sync_link_follow(struct sync_link *l, uint64_t limit,
                      bool (*on_command)(void *owner, const struct slice *argv, unsigned argc), void *owner) {
    must(l->follows && l->state == SYNC_COMPLETE); /* no write overtakes the snapshot */
    if (l->is_lost || l->offset >= limit) return true;
    bool had_ended = !take_arrived(l) && has_ended(l);
    while (l->offset < limit) {
        struct resp_command command;
        struct slice rest = unparsed(l);
        size_t used = 0;
        enum resp_result result = resp_parse(&l->parser, &l->arena, rest.ptr, rest.len, &used, &command);
        if (result == RESP_ERR)
            return ctl_error(ctl_of(l), "the replication stream of %s is invalid: %s", address_of(l),
                             l->parser.error);
        l->at += used;
        l->offset += used;
        if (result == RESP_MORE) {
            l->is_lost = had_ended;
            return true;
        }
        if (!on_command(owner, command.argv, command.argc)) return false;
        resp_arena_reset(&l->arena);
    }
    return true;
}

void sync_link_keep_alive(struct sync_link *l) {
    int64_t now_us = io_now_us(l->link.io);
    if (!l->link.up || l->is_lost || l->state != SYNC_COMPLETE || now_us - l->acked_us < ACK_INTERVAL_US)
        return;
    l->acked_us = now_us;
    resp_client_send(&l->link.conn, NULL, NULL, ctl_link_name_of(&l->link, SLICE("REPLCONF")).ptr, "ACK", "0",
                     NULL);
}
