/* A small value is one RESTORE. A large one is built by many short commands, so that no server stalls, and
 * gets its TTL last:
 *
 *      string                 APPEND …
 *      list, set, hash, zset  RPUSH, SADD, HMSET, ZADD …, as in an append-only file
 *      stream                 RESTORE of its groups without any entry, XADD …, XSETID, XCLAIM …
 *
 * No command can set all the state of a stream's groups, which is why they travel in a RESTORE. Only a long
 * list of pending entries is left out of it and claimed afterwards, which resets its consumers' idle times.
 */
#include "ctl/transfer/values.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "server/persist/aof/aof_base.h"
#include "server/persist/dump.h"
#include "server/rdb/rdb_format.h"
#include "server/types/stream/stream_group.h"
#include "server/types/string/string.h"
#include <stdio.h>

#define SMALL_BYTES_MAX        ((size_t)128 << 10) /* of a value in memory */
#define PIECE_BYTES            ((size_t)256 << 10)
#define PENDING_IN_RESTORE_MAX 2048 /* for each group */
#define ID_CHARS               48

static struct slice digits_of(int64_t number, char out[24]) {
    return (struct slice){out, (size_t)snprintf(out, 24, "%lld", (long long)number)};
}

static struct slice id_text(struct stream_id id, char out[ID_CHARS]) {
    return (struct slice){out, (size_t)snprintf(out, ID_CHARS, "%llu-%llu", (unsigned long long)id.ms,
                                                (unsigned long long)id.seq)};
}

/* `deadline_ms` 0: none. */
static bool send_restore(struct writer *w, const struct rdb_key *key, int64_t deadline_ms) {
    struct buf payload = {0};
    struct slice name = entry_key(key->entry);
    char deadline[24], use[24];
    bool has_idle = key->idle_s >= 0, has_use = has_idle || key->frequency >= 0;
    dump_write(key->entry, RDB_VERSION_SETS, false, &payload);
    const struct slice argv[] = {SLICE("RESTORE"),
                                 name,
                                 digits_of(deadline_ms, deadline),
                                 buf_slice(&payload),
                                 SLICE("REPLACE"),
                                 SLICE("ABSTTL"),
                                 slice_of(has_idle ? "IDLETIME" : "FREQ"),
                                 digits_of(has_idle ? key->idle_s : key->frequency, use)};
    bool ok = writer_send(w, key->db_index, name, argv, has_use ? 8 : 6);
    buf_deinit(&payload);
    return ok;
}

/* 0 would mean no deadline to RESTORE. */
static int64_t deadline_of(const struct entry *e) {
    return !entry_expires(e) ? 0 : entry_deadline(e) > 0 ? entry_deadline(e) : 1;
}

static bool send_deadline(struct writer *w, int db, const struct entry *e) {
    char digits[24];
    return !entry_expires(e) ||
           writer_send(w, db, entry_key(e),
                       WORDS(SLICE("PEXPIREAT"), entry_key(e), digits_of(deadline_of(e), digits)));
}

static bool send_string(struct writer *w, int db, const struct entry *e) {
    char scratch[STRING_VIEW_CHARS];
    struct slice all = string_view(e, scratch);
    size_t at = 0;
    do {
        struct slice piece = {all.ptr + at, all.len - at < PIECE_BYTES ? all.len - at : PIECE_BYTES};
        if (!writer_send(w, db, entry_key(e), WORDS(SLICE("APPEND"), entry_key(e), piece))) return false;
        at += piece.len;
    } while (at < all.len);
    return send_deadline(w, db, e);
}

static bool send_collection(struct writer *w, int db, const struct entry *e) {
    struct buf commands = {0};
    struct resp_parser parser;
    struct resp_arena arena;
    bool ok = true;
    aof_put_entry(&commands, e);
    resp_parser_init(&parser);
    parser.bulk_len_max = INT64_MAX;
    resp_arena_init(&arena);
    for (size_t at = 0, used; ok && at < commands.len; at += used) {
        struct resp_command command;
        enum resp_result result =
            resp_parse(&parser, &arena, commands.ptr + at, commands.len - at, &used, &command);
        must(result == RESP_OK);
        ok = writer_send(w, db, entry_key(e), command.argv, command.argc);
        resp_arena_reset(&arena);
    }
    resp_arena_deinit(&arena);
    resp_parser_deinit(&parser);
    buf_deinit(&commands);
    return ok;
}

struct claim {
    struct stream_group *group;
    struct stream_id id;
    struct stream_nack pending;
};

/* Moves the pending entries of large groups into `claims`, an array of struct claim. XCLAIM cannot make those
 * that are deleted from the stream or have no consumer, so they stay. */
static void take_claims(const struct stream *s, struct buf *claims) {
    struct name_cursor groups;
    struct id_cursor at;
    name_cursor_begin(&groups, &s->groups);
    for (struct stream_group *g; (g = name_cursor_next(&groups)) != NULL;) {
        if (g->pending.count <= PENDING_IN_RESTORE_MAX) continue;
        for (bool more = id_cursor_seek(&at, &g->pending, STREAM_ID_MIN); more; more = id_cursor_next(&at)) {
            struct claim claim = {g, at.id, *(const struct stream_nack *)at.value};
            if (claim.pending.consumer && stream_has(s, at.id)) buf_append(claims, &claim, sizeof(claim));
        }
    }
    const struct claim *all = (const void *)claims->ptr;
    for (size_t i = 0; i < claims->len / sizeof(*all); i++)
        stream_nack_remove(all[i].group, all[i].id);
}

static bool send_claims(struct writer *w, const struct rdb_key *key, const struct buf *claims) {
    const struct claim *all = (const void *)claims->ptr;
    struct slice name = entry_key(key->entry);
    char id[ID_CHARS], when[24], count[24];
    bool ok = true;
    for (size_t i = 0; ok && i < claims->len / sizeof(*all); i++) {
        const struct stream_nack *pending = &all[i].pending;
        ok = writer_send(w, key->db_index, name,
                         WORDS(SLICE("XCLAIM"), name, stream_group_name(all[i].group),
                               stream_consumer_name(pending->consumer), SLICE("0"), id_text(all[i].id, id),
                               SLICE("TIME"), digits_of(pending->delivered_ms, when), SLICE("RETRYCOUNT"),
                               digits_of((int64_t)pending->deliveries, count), SLICE("FORCE"),
                               SLICE("JUSTID")));
    }
    return ok;
}

/* The stream is made to look empty while it is dumped. */
static bool send_groups(struct writer *w, const struct rdb_key *key) {
    struct stream *s = stream_of(key->entry), whole = *s;
    s->nodes = (struct id_tree){.value_bytes = whole.nodes.value_bytes};
    s->length = s->entries_added = 0;
    s->last_id = s->first_id = s->max_deleted_id = STREAM_ID_MIN;
    bool ok = send_restore(w, key, 0);
    *s = whole;
    return ok;
}

static bool send_stream_entry(struct writer *w, int db, struct slice name, const struct stream_range *range,
                              struct texts *words) {
    struct stream_pairs pairs;
    struct slice field, value;
    char id[ID_CHARS];
    stream_pairs_begin(&pairs, &range->node, &range->entry);
    while (stream_pairs_next(&pairs, &field, &value)) {
        texts_add(words, field, 0);
        texts_add(words, value, 0);
    }
    struct slice *argv = mem_alloc((3 + words->count) * sizeof(*argv));
    argv[0] = SLICE("XADD");
    argv[1] = name;
    argv[2] = id_text(range->entry.id, id);
    for (size_t i = 0; i < words->count; i++)
        argv[3 + i] = text_slice(&words->items[i]);
    bool ok = writer_send(w, db, name, argv, 3 + (unsigned)words->count);
    mem_free(argv);
    texts_clear(words);
    return ok;
}

static bool send_stream(struct writer *w, const struct rdb_key *key) {
    const struct stream *s = stream_of(key->entry);
    struct slice name = entry_key(key->entry);
    struct stream_range range;
    struct texts words = {0};
    char last[ID_CHARS], deleted[ID_CHARS], added[24];
    struct buf claims = {0};
    take_claims(s, &claims);
    bool ok = send_groups(w, key);
    stream_range_begin(&range, s, STREAM_ID_MIN, STREAM_ID_MAX, false);
    while (ok && stream_range_next(&range))
        ok = send_stream_entry(w, key->db_index, name, &range, &words);
    ok = ok &&
         writer_send(w, key->db_index, name,
                     WORDS(SLICE("XSETID"), name, id_text(s->last_id, last), SLICE("ENTRIESADDED"),
                           digits_of((int64_t)s->entries_added, added), SLICE("MAXDELETEDID"),
                           id_text(s->max_deleted_id, deleted))) &&
         send_claims(w, key, &claims) && send_deadline(w, key->db_index, key->entry);
    buf_deinit(&claims);
    return ok;
}

static bool send_key(void *owner, const struct rdb_key *key) {
    struct writer *w = owner;
    const struct entry *e = key->entry;
    if (value_memory(e, 0) <= SMALL_BYTES_MAX) return send_restore(w, key, deadline_of(e));
    if (!writer_send(w, key->db_index, entry_key(e), WORDS(SLICE("UNLINK"), entry_key(e)))) return false;
    switch (entry_type(e)) {
    case VALUE_STRING: return send_string(w, key->db_index, e);
    case VALUE_STREAM: return send_stream(w, key);
    default: return send_collection(w, key->db_index, e);
    }
}

static bool send_function(void *owner, struct slice library) {
    return writer_send_to_all(owner, WRITER_ANY_DB,
                              WORDS(SLICE("FUNCTION"), SLICE("LOAD"), SLICE("REPLACE"), library));
}

static bool send_script(void *owner, struct slice text) {
    return writer_send_to_all(owner, WRITER_ANY_DB, WORDS(SLICE("SCRIPT"), SLICE("LOAD"), text));
}

struct key_sink values_sink(struct writer *w) {
    return (struct key_sink){.owner = w, .key = send_key, .function = send_function, .script = send_script};
}
