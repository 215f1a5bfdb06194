/* The replication stream.
 *
 *      primary:  unit of writing ─► commands ─► backlog ─► replicas           applied = the backlog's end
 *      replica:  the primary's bytes ─► backlog ─► apply.c ─► applied ─► its own replicas
 *
 * An offset counts bytes. An id and an offset together identify one state of the data for ever, so a
 * replica with the same id and a lower offset needs only the bytes in between. A server whose history may
 * diverge (after a promotion or a restart) therefore takes a new id, and remembers up to which offset the
 * old one is valid. */
#include "server/repl/core/repl_stream.h"
#include "common/base/panic.h"
#include "common/base/split.h"
#include "common/failover/stream_epoch.h"
#include "server/keyspace/request/unit.h"
#include "server/keyspace/state/registry.h"
#include "server/memory/budget/budget.h"
#include "server/persist/files/aof_format.h"
#include <stdio.h>
#include <string.h>

#define AT_ONCE_MAX ((size_t)16 << 10) /* longer commands are appended argument by argument */

/* --- commands --- */

static void put_large(struct backlog *b, const struct slice *argv, int argc) {
    char head[AOF_HEAD_MAX];
    backlog_append(b, head, aof_write_head(head, '*', (uint64_t)argc));
    for (int i = 0; i < argc; i++) {
        backlog_append(b, head, aof_write_head(head, '$', argv[i].len));
        backlog_append(b, argv[i].ptr, argv[i].len);
        backlog_append(b, "\r\n", 2);
    }
}

static void put(struct backlog *b, const struct slice *argv, int argc) {
    size_t bytes_max = aof_command_room(argv, argc);
    if (unlikely(bytes_max > AT_ONCE_MAX)) {
        put_large(b, argv, argc);
        return;
    }
    char *at = backlog_reserve(b, bytes_max);
    backlog_commit(b, (size_t)(aof_write_command(at, argv, argc) - at));
}

/* Any other PING with a text carries state that is not keys. */
static bool is_message(struct slice text) {
    return slice_take_prefix(&text, STATE_RECEIPTS " ") || slice_take_prefix(&text, STATE_MESSAGES " ");
}

inline bool repl_stream_is_write(const struct slice *argv, int argc) {
    if (argc == 1)
        return !slice_is(argv[0], "multi") && !slice_is(argv[0], "exec") && !slice_is(argv[0], "ping");
    if (argc == 2) return !(slice_is(argv[0], "ping") && is_message(argv[1])) && !slice_is(argv[0], "select");
    return argc != 3 || argv[0].len < strlen("publish") ||
           !(slice_is(argv[0], "publish") || slice_is(argv[0], "spublish") || slice_is(argv[0], "replconf"));
}

static void put_select(struct repl_stream *s, int db) {
    char digits[16];
    struct slice words[2] = {SLICE("SELECT"), {digits, (size_t)snprintf(digits, sizeof(digits), "%d", db)}};
    put(&s->backlog, words, 2);
    s->db = db;
}

static uint64_t append(void *owner, int db_index, const struct slice *argv, int argc) {
    struct repl_stream *s = owner;
    must_slow(s->applied == s->backlog.end);
    if (unlikely(db_index >= 0 && db_index != s->db)) put_select(s, db_index);
    put(&s->backlog, argv, argc);
    if (likely(repl_stream_is_write(argv, argc))) s->writes_end = s->backlog.end;
    return s->applied = s->backlog.end;
}

void repl_stream_append_control(struct repl_stream *s, const struct slice *argv, int argc) {
    must(s->active && !s->follows && s->applied == s->backlog.end);
    put(&s->backlog, argv, argc);
    s->applied = s->backlog.end;
}

static void update_sink(struct repl_stream *s) {
    bool primary = s->active && !s->follows;
    unit_attach(s->keyspace, SINK_STREAM, &s->sink, primary);
    s->keyspace->unit.stream_position = s->applied;
}

/* --- replication ids --- */

static_assert(STREAM_ID_LEN == STREAM_EPOCH_ID_LEN, "ids with and without an epoch look alike");

static void new_id(struct repl_stream *s) {
    if (s->epoch) {
        stream_epoch_id(s->id, s->epoch, &s->keyspace->rng);
        return;
    }
    rng_hex(&s->keyspace->rng, s->id, STREAM_ID_LEN);
    s->id[STREAM_ID_LEN] = 0;
}

static void keep_previous_id(struct repl_stream *s) {
    memcpy(s->previous_id, s->id, sizeof(s->previous_id));
    s->previous_end = s->applied;
}

void repl_stream_shift_id(struct repl_stream *s) {
    keep_previous_id(s);
    new_id(s);
    lineage_add(&s->lineage, s->previous_id, s->previous_end, s->id);
}

void repl_stream_set_id_at(struct repl_stream *s, const char *id, uint64_t begin) {
    if (strcmp(s->id, id) == 0) return;
    keep_previous_id(s);
    s->previous_end = begin;
    lineage_add(&s->lineage, s->id, begin, id);
    memcpy(s->id, id, sizeof(s->id));
}

void repl_stream_set_id(struct repl_stream *s, const char *id) {
    repl_stream_set_id_at(s, id, s->applied);
}

void repl_stream_reset_id(struct repl_stream *s) {
    new_id(s);
    s->previous_id[0] = 0;
}

/* --- start, stop and roles --- */

static void exempt_unsent(struct backlog_memory *memory) {
    struct repl_stream *s = LIST_OWNER(memory, struct repl_stream, memory);
    size_t size = s->serves_only_backups ? 0 : s->backlog.size;
    budget_book(s->keyspace->budget, ACCOUNT_BUFFERS, &s->booked_bytes,
                memory->bytes > size ? memory->bytes - size : 0);
}

void repl_stream_set_backlog_size(struct repl_stream *s, size_t size) {
    s->backlog.size = size;
    if (s->keyspace) exempt_unsent(&s->memory); /* NULL while the configuration file is read */
}

void repl_stream_init(struct repl_stream *s, struct keyspace *ks, size_t size) {
    *s = (struct repl_stream){.keyspace = ks, .db = -1, .memory.changed = exempt_unsent};
    s->sink = (struct journal_sink){s, append};
    backlog_init(&s->backlog, size, &s->memory);
    new_id(s);
}

void repl_stream_deinit(struct repl_stream *s) {
    backlog_clear(&s->backlog);
}

static void activate(struct repl_stream *s, uint64_t offset) {
    s->active = true;
    s->applied = s->writes_end = offset;
    s->db = -1;
    backlog_begin(&s->backlog, offset);
    update_sink(s);
}

void repl_stream_start(struct repl_stream *s) {
    s->serves_only_backups = false;
    if (s->active) return;
    new_id(s);
    s->previous_id[0] = 0;
    activate(s, s->applied);
}

void repl_stream_stop(struct repl_stream *s) {
    s->active = s->serves_only_backups = false;
    new_id(s);
    s->previous_id[0] = 0;
    backlog_begin(&s->backlog, s->applied);
    update_sink(s);
}

void repl_stream_restore(struct repl_stream *s, const struct stream_point *point) {
    memcpy(s->id, point->id, sizeof(s->id));
    activate(s, point->offset);
    s->may_differ = point->may_differ;
    if (s->follows)
        s->db = point->db;
    else
        repl_stream_shift_id(s);
}

void repl_stream_become_replica(struct repl_stream *s) {
    if (!s->active) activate(s, s->applied); /* keeps its id, which no other server knows */
    s->follows = true;
    s->serves_only_backups = false;
    s->epoch = 0;
    update_sink(s);
}

void repl_stream_become_primary(struct repl_stream *s) {
    s->follows = false;
    backlog_cut(&s->backlog, s->applied);
    s->writes_end = repl_stream_writes_end(s);
    s->db = -1;
    repl_stream_shift_id(s);
    update_sink(s);
}

void repl_stream_replace(struct repl_stream *s, const char *id, struct backlog *fresh, uint64_t offset) {
    backlog_clear(&s->backlog);
    s->backlog = *fresh;
    *fresh = (struct backlog){.memory = s->backlog.memory, .size = s->backlog.size};
    exempt_unsent(&s->memory);
    memcpy(s->id, id, sizeof(s->id));
    s->previous_id[0] = 0;
    s->applied = s->writes_end = offset;
    s->active = true;
    s->db = -1;
}

/* --- queries --- */

bool repl_stream_can_continue(const struct repl_stream *s, struct slice id, uint64_t offset) {
    if (!s->active || offset > s->applied || !backlog_has(&s->backlog, offset)) return false;
    if (slice_is(id, s->id)) return true;
    return s->previous_id[0] && slice_is(id, s->previous_id) && offset <= s->previous_end;
}

uint64_t repl_stream_shared_end(const struct repl_stream *s, struct slice id) {
    if (!s->active) return 0;
    if (slice_is(id, s->id)) return s->applied;
    uint64_t end = lineage_shared_end(&s->lineage, id, s->id);
    return end < s->applied ? end : s->applied;
}

uint64_t repl_stream_writes_end(const struct repl_stream *s) {
    return s->writes_end < s->applied ? s->writes_end : s->applied;
}

void repl_stream_point(const struct repl_stream *s, struct stream_point *out) {
    *out = (struct stream_point){.db = s->db};
    if (!s->active) return;
    memcpy(out->id, s->id, sizeof(out->id));
    out->offset = s->applied;
    out->may_differ = s->may_differ;
}
