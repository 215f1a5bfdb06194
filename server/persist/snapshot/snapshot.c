/* See snapshot.h.
 *
 * The file is one stream of records. While a large value has its turn in it, records of small ones, taken
 * because they are about to change, go into a second stream, which follows when the large one is complete;
 * elements of other large values wait in a buffer beside each until its turn. (Those are early pieces:
 * see server/value/value_walk.h.)
 *
 *      main:      │ key │ key │ large: head, early elements, element, element …  │ key …
 *      deferred:                          │ key │ key │ ─────────────────────────┘
 *
 * What waits is cut into chunks, too: one buffer would be copied each time it grows, at a hundred megabytes
 * in a very long turn.
 *
 * Each stream remembers the database that its last record was in. Full chunks of `main` go to the helper, one
 * job at a time; the file is the job's while one is out. */
#include "server/persist/snapshot/snapshot.h"
#include "common/base/crc.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/io/io_file.h"
#include "common/io/io_job.h"
#include "server/keyspace/access.h"
#include "server/keyspace/databases.h"
#include "server/keyspace/walk.h"
#include "server/memory/budget/budget.h"
#include "server/memory/budget/rules.h"
#include "server/persist/snapshot/part.h"
#include "server/persist/snapshot/received_file.h"
#include "server/persist/snapshot/snapshot_file.h"
#include "server/rdb/rdb_format.h"
#include "server/rdb/rdb_version.h"
#include "server/receipts/core/records.h"
#include "server/value/rdb_write.h"
#include <stdio.h>
#include <sys/param.h>

#define CHUNK_BYTES  (256 << 10)
#define CHUNK_SLACK  (4 << 10) /* of the last record of a chunk, mostly */
#define JOB_CHUNKS   32        /* freeing more at once would be a long turn */
#define PIECE_CHUNKS 2         /* the same for a target, which sends while the next are made */
#define SPARES_MAX   16        /* chunks that are kept to be filled again */
#define QUEUE_BYTES                                                                                          \
    (8 << 20)          /* while so much waits for the helper (or less, by the conf), the walk rests          \
                        */
#define QUEUE_SHARE 16 /* in a small container, the queue is this fraction of the server's memory */
#define NO_DATABASE (-1)

struct chunk {
    struct chunk *next;
    struct rdb_out out;
    bool ends_run; /* of a part */
};

struct track {
    struct rdb_out out;
    int db; /* of the last record */
};

/* What has to wait for its place. */
struct pieces {
    struct chunk *first, **end; /* full ones, owned; end: of the last, if there is one */
    struct rdb_out last;
};

struct snapshot {
    struct io_job job; /* first: jobs come back by it */
    struct snapshot_conf conf;
    struct walk_sink sink;
    struct snapshot_part *part; /* owned; NULL: it is none */
    bool is_in_run;             /* of a part: the last chunk that was queued does not end its run */
    struct track main;
    struct pieces deferred;
    int deferred_db;
    const struct walk_value *turn;
    struct chunk *queue, **queue_end; /* owned; for the next job */
    struct chunk *out_chunks;         /* of the job that is out */
    struct chunk *spares;             /* owned; empty, with their room */
    unsigned spare_count;
    size_t queued_bytes;     /* of both */
    bool job_out, returning; /* a job is out; its end is being looked at */
    bool over, committed, cleaned;
    struct snapshot_file file;
    struct received_file *received; /* borrowed; the source of an adopted file, or NULL */
    struct buf piece;               /* for the target: owned, the job's while one is out */
    char error[256];
    size_t keys, keys_total;
    size_t hint_kind; /* in the registry */
    struct state_cursor hint_cursor;
    struct io_timer rest; /* for tests: until the next key */
    int64_t rest_until_us;
    void (*done)(void *owner, const char *error);
    void *owner;
};

/* --- chunks --- */

static void next_job(struct snapshot *s);

static struct chunk *enqueue(struct snapshot *s, const struct rdb_out *out) {
    struct chunk *chunk = mem_alloc(sizeof(*chunk));
    *chunk = (struct chunk){.out = *out};
    *s->queue_end = chunk;
    s->queue_end = &chunk->next;
    s->queued_bytes += out->bytes.len;
    s->is_in_run = s->part != NULL;
    return chunk;
}

/* Between two values, this also ends the run of a part. The caller replaces the buffer. */
static void enqueue_main(struct snapshot *s) {
    struct chunk *chunk = enqueue(s, &s->main.out);
    if (s->part == NULL || s->turn) return;
    chunk->ends_run = true;
    s->is_in_run = false;
    s->main.db = NO_DATABASE;
}

static struct rdb_out empty_out(const struct snapshot *s) {
    return (struct rdb_out){.unmarked = !s->conf.compress, .reader = s->conf.reader};
}

/* With room for a whole chunk: growing up to it would copy each twice, and touch fresh pages for each. */
static struct rdb_out roomy_out(struct snapshot *s) {
    struct rdb_out out = empty_out(s);
    struct chunk *spare = s->spares;
    if (spare) {
        out = spare->out;
        s->spares = spare->next;
        s->spare_count--;
        mem_free(spare);
    }
    buf_reserve(&out.bytes, CHUNK_BYTES + CHUNK_SLACK);
    return out;
}

static void note_length(struct snapshot *s, const struct rdb_out *out) {
    int64_t bytes = (int64_t)out->bytes.cap;
    if (bytes > 2 * CHUNK_BYTES && s->conf.longest && bytes > *s->conf.longest) *s->conf.longest = bytes;
}

/* What the main stream holds becomes a chunk. */
static void push(struct snapshot *s) {
    if (s->main.out.bytes.len == 0) return;
    note_length(s, &s->main.out);
    enqueue_main(s);
    s->main.out = roomy_out(s);
    next_job(s);
}

/* A string that is to be compressed stays in one chunk. */
static void push_if_full(struct snapshot *s) {
    if (s->main.out.bytes.len < CHUNK_BYTES) return;
    if (rdb_out_awaits_bytes(&s->main.out))
        note_length(s, &s->main.out);
    else
        push(s);
}

static void pieces_cut(struct snapshot *s, struct pieces *p) {
    if (p->last.bytes.len < CHUNK_BYTES) return;
    note_length(s, &p->last);
    struct chunk *chunk = mem_alloc(sizeof(*chunk));
    *chunk = (struct chunk){.out = p->last};
    *(p->first ? p->end : &p->first) = chunk;
    p->end = &chunk->next;
    p->last = empty_out(s);
}

/* Their turn has come: they go to the main stream, without being copied. A few bytes are
 * copied, because each of many such values would leave a chunk nearly empty. */
static void splice(struct snapshot *s, struct pieces *p) {
    if (p->first == NULL && p->last.bytes.len <= s->main.out.bytes.cap - s->main.out.bytes.len) {
        rdb_out_append(&s->main.out, &p->last);
        rdb_out_deinit(&p->last);
        p->last = empty_out(s);
        return;
    }
    push(s);
    for (const struct chunk *chunk = p->first; chunk; chunk = chunk->next)
        s->queued_bytes += chunk->out.bytes.len;
    if (p->first) {
        *s->queue_end = p->first;
        s->queue_end = p->end;
    }
    if (p->last.bytes.len)
        enqueue(s, &p->last);
    else
        rdb_out_deinit(&p->last);
    *p = (struct pieces){.last = empty_out(s)};
    next_job(s);
}

static void free_chunks(struct chunk *chunk) {
    while (chunk) {
        struct chunk *next = chunk->next;
        rdb_out_deinit(&chunk->out);
        mem_free(chunk);
        chunk = next;
    }
}

static void pieces_free(struct pieces *p) {
    free_chunks(p->first);
    rdb_out_deinit(&p->last);
}

static bool is_spare(const struct snapshot *s, const struct chunk *chunk) {
    size_t cap = chunk->out.bytes.cap;
    bool room = s->spare_count < SPARES_MAX && (s->spare_count + 1) * CHUNK_BYTES <= s->conf.queue_bytes / 2;
    return room && cap >= CHUNK_BYTES && cap < 2 * CHUNK_BYTES && !s->over;
}

/* Of the queue, or of a job that is back. */
static void free_queued(struct snapshot *s, struct chunk *chunk) {
    for (struct chunk *next; chunk; chunk = next) {
        next = chunk->next;
        s->queued_bytes -= chunk->out.bytes.len;
        bool spare = is_spare(s, chunk);
        chunk->next = spare ? s->spares : NULL;
        if (!spare) {
            free_chunks(chunk);
            continue;
        }
        rdb_out_clear(&chunk->out);
        s->spares = chunk;
        s->spare_count++;
    }
}

/* --- records --- */

void snapshot_put_key_head(struct rdb_out *to, const struct keyspace *ks, int64_t deadline_ms,
                           const struct entry *use, uint8_t type, struct slice key) {
    if (deadline_ms != ENTRY_NO_DEADLINE) {
        rdb_put_byte(to, RDB_EXPIRE_MS);
        rdb_put_u64(to, (uint64_t)deadline_ms);
    }
    if (ks->conf.maxmemory_policy & EVICT_LRU) {
        rdb_put_byte(to, RDB_IDLE);
        rdb_put_length(to, (uint64_t)(access_idle_ms(ks, use) / 1000));
    } else if (ks->conf.maxmemory_policy & EVICT_LFU) {
        rdb_put_byte(to, RDB_FREQ);
        rdb_put_byte(to, (uint8_t)access_frequency(ks, use));
    }
    if (entry_is_blessed(use)) rdb_put_byte(to, RDB_NO_EVICT);
    rdb_put_byte(to, type);
    rdb_put_string(to, key);
}

/* `last_db` is that of the record before it in the same stream. */
static void put_head(struct snapshot *s, struct rdb_out *to, int *last_db, int db, int64_t deadline_ms,
                     const struct entry *use, uint8_t type, struct slice key) {
    if (*last_db != db) {
        rdb_put_byte(to, RDB_SELECT_DB);
        rdb_put_length(to, (uint64_t)db);
        *last_db = db;
    }
    snapshot_put_key_head(to, s->conf.keyspace, deadline_ms, use, type, key);
}

static int key_delay_us(const struct snapshot *s) {
    return s->conf.key_delay_us ? *s->conf.key_delay_us : 0;
}

static void key_written(struct snapshot *s) {
    s->keys++;
    if (key_delay_us(s) <= 0) return;
    s->rest_until_us = io_now_us(s->conf.io) + key_delay_us(s);
    io_timer_set(s->conf.io, &s->rest, s->rest_until_us);
}

/* A chunk that grows beyond its room would be copied, and hold twice as much. */
static void push_if_it_would_grow(struct snapshot *s, const struct entry *e) {
    size_t len = type_of(e)->byte_length ? type_of(e)->byte_length(e) : entry_size(e);
    const struct buf *bytes = &s->main.out.bytes;
    if (len > CHUNK_SLACK && bytes->len && len + CHUNK_SLACK > bytes->cap - bytes->len) push(s);
}

static void sink_entry(void *owner, int db_index, const struct entry *e) {
    struct snapshot *s = owner;
    struct mem_account *outer = mem_account_enter(s->conf.account);
    if (s->turn == NULL) push_if_it_would_grow(s, e);
    struct rdb_out *to = s->turn ? &s->deferred.last : &s->main.out;
    int *last_db = s->turn ? &s->deferred_db : &s->main.db;
    uint8_t code = rdb_type_of(e, s->conf.version);
    put_head(s, to, last_db, db_index, entry_deadline(e), e, code, entry_key(e));
    rdb_put_value(to, e, code);
    key_written(s);
    if (s->turn)
        pieces_cut(s, &s->deferred);
    else
        push_if_full(s);
    mem_account_enter(outer);
}

static struct rdb_writer writer_of(const struct snapshot *s, const struct walk_value *v, struct rdb_out *to) {
    const struct value_head *head = &v->walk->head;
    return (struct rdb_writer){to, head, head->type->rdb->code(head, s->conf.version)};
}

/* Writes the pieces that were told early, once the value has come to the part where they belong. */
static void put_early(struct snapshot *s, struct walk_value *v) {
    if (v->sink_data == NULL || !v->walk->unordered) return;
    splice(s, v->sink_data);
    mem_free(v->sink_data);
    v->sink_data = NULL;
}

static void sink_begin(void *owner, struct walk_value *v) {
    struct snapshot *s = owner;
    struct mem_account *outer = mem_account_enter(s->conf.account);
    struct rdb_writer w = writer_of(s, v, &s->main.out);
    struct entry use = {0};
    must(s->turn == NULL);
    s->turn = v;
    entry_set_access(&use, v->access);
    entry_set_blessed(&use, v->blessed);
    put_head(s, &s->main.out, &s->main.db, v->db_index, v->deadline_ms, &use, w.code, v->key);
    w.head->type->rdb->put_head(&w);
    put_early(s, v);
    mem_account_enter(outer);
}

static struct pieces *early_pieces(struct snapshot *s, struct walk_value *v) {
    if (v->sink_data == NULL) {
        struct pieces *early = mem_zalloc(sizeof(*early));
        early->last = empty_out(s);
        v->sink_data = early;
    }
    return v->sink_data;
}

static void sink_piece(void *owner, struct walk_value *v, const void *piece) {
    struct snapshot *s = owner;
    struct mem_account *outer = mem_account_enter(s->conf.account);
    bool in_place = v == s->turn && (v->walk->stepping || v->walk->unordered);
    struct rdb_writer w = writer_of(s, v, in_place ? &s->main.out : &early_pieces(s, v)->last);
    w.head->type->rdb->put_piece(&w, piece);
    if (in_place) {
        put_early(s, v);
        push_if_full(s);
    } else {
        pieces_cut(s, v->sink_data);
    }
    mem_account_enter(outer);
}

static void sink_finish(void *owner, struct walk_value *v) {
    struct snapshot *s = owner;
    struct mem_account *outer = mem_account_enter(s->conf.account);
    struct rdb_writer w = writer_of(s, v, &s->main.out);
    must(s->turn == v && v->sink_data == NULL);
    if (w.head->type->rdb->put_tail) w.head->type->rdb->put_tail(&w);
    s->turn = NULL;
    if (s->deferred_db != NO_DATABASE) {
        splice(s, &s->deferred);
        s->main.db = s->deferred_db;
        s->deferred_db = NO_DATABASE;
    }
    if (s->is_in_run) { /* the other parts wait for the end of this value */
        note_length(s, &s->main.out);
        enqueue_main(s);
        s->main.out = empty_out(s);
        next_job(s);
    }
    key_written(s);
    push_if_full(s);
    mem_account_enter(outer);
}

static void sink_forget(void *owner, struct walk_value *v) {
    struct snapshot *s = owner;
    if (v->sink_data == NULL) return;
    struct mem_account *outer = mem_account_enter(s->conf.account);
    pieces_free(v->sink_data);
    mem_free(v->sink_data);
    v->sink_data = NULL;
    mem_account_enter(outer);
}

static bool sink_ready(void *owner) {
    const struct snapshot *s = owner;
    const struct snapshot_target *target = s->conf.target;
    return s->queued_bytes < s->conf.queue_bytes && (target == NULL || target->ready(target->owner)) &&
           (key_delay_us(s) <= 0 || s->rest_until_us <= io_now_us(s->conf.io));
}

static void sink_flushed(void *owner) {
    snapshot_abort(owner, "the data was flushed");
}

static void sink_end(void *owner, const char *aborted) {
    struct snapshot *s = owner;
    struct mem_account *outer = mem_account_enter(s->conf.account);
    s->over = true;
    if (aborted) {
        snprintf(s->error, sizeof(s->error), "%s", aborted);
        free_queued(s, s->queue);
        s->queue = NULL;
        s->queue_end = &s->queue;
        rdb_out_clear(&s->main.out);
    } else {
        if (s->part == NULL) rdb_put_byte(&s->main.out, RDB_EOF);
        push(s);
    }
    mem_account_enter(outer);
    next_job(s);
}

/* --- the helper's part --- */

static void pack_piece(struct snapshot *s, const struct rdb_out *out) {
    size_t before = s->piece.len;
    if (out->mark_count)
        rdb_pack(out, &s->piece);
    else
        buf_append_slice(&s->piece, buf_slice(&out->bytes));
    if (s->file.checksum) s->file.crc = crc64(s->file.crc, s->piece.ptr + before, s->piece.len - before);
}

static void pack_frames(struct snapshot *s, const struct chunk *chunk) {
    struct buf packed = {0};
    if (chunk->out.mark_count) rdb_pack(&chunk->out, &packed);
    part_put_frames(&s->piece, buf_slice(chunk->out.mark_count ? &packed : &chunk->out.bytes),
                    chunk->ends_run ? PART_RUN_ENDS : PART_RUN_CONTINUES);
    buf_deinit(&packed);
}

static void work_append(struct io_job *job) {
    struct snapshot *s = (struct snapshot *)job;
    for (const struct chunk *chunk = s->out_chunks; chunk; chunk = chunk->next)
        if (s->part)
            pack_frames(s, chunk);
        else if (s->conf.target)
            pack_piece(s, &chunk->out);
        else
            snapshot_file_append(&s->file, &chunk->out);
}

static void work_commit(struct io_job *job) {
    struct snapshot *s = (struct snapshot *)job;
    if (s->part)
        part_put_frames(&s->piece, SLICE(""), PART_ENDS);
    else if (s->conf.target)
        buf_append(&s->piece, &s->file.crc, sizeof(s->file.crc));
    else
        snapshot_file_commit(&s->file);
}

static void work_discard(struct io_job *job) {
    struct snapshot *s = (struct snapshot *)job;
    if (s->conf.target == NULL) snapshot_file_discard(&s->file);
}

static void destroy(struct snapshot *s) {
    struct mem_account *outer = mem_account_enter(s->conf.account);
    io_timer_cancel(s->conf.io, &s->rest);
    rdb_out_deinit(&s->main.out);
    free_chunks(s->spares);
    pieces_free(&s->deferred);
    buf_deinit(&s->piece);
    snapshot_file_deinit(&s->file);
    mem_free(s->part);
    mem_free(s);
    mem_account_enter(outer);
}

static void job_done(struct io_job *job) {
    struct snapshot *s = (struct snapshot *)job;
    struct mem_account *outer = mem_account_enter(s->conf.account);
    free_queued(s, s->out_chunks);
    s->out_chunks = NULL;
    mem_account_enter(outer); /* what the target allocates, such as reply buffers, is not the snapshot's */
    if (s->piece.len && s->error[0] == 0) s->conf.target->take(s->conf.target->owner, &s->piece);
    mem_account_enter(s->conf.account);
    buf_deinit(&s->piece);
    mem_account_enter(outer);
    s->job_out = false;
    if (s->file.error[0] && s->error[0] == 0) {
        snprintf(s->error, sizeof(s->error), "%s", s->file.error);
        s->returning = true;
        if (!s->over) walk_abort(s->conf.keyspace, s->error);
        s->returning = false;
    }
    next_job(s);
}

static void submit(struct snapshot *s, enum io_lane lane, void (*work)(struct io_job *job)) {
    s->job_out = true;
    io_job_submit_charged(s->conf.io, &s->job, s->conf.account, lane, work, job_done);
}

/* Whatever is to be done next, unless a job is out. */
static void next_job(struct snapshot *s) {
    if (s->job_out || s->returning) return;
    if (s->queue) {
        struct chunk *last = s->out_chunks = s->queue;
        for (int i = 1; i < (s->conf.target ? PIECE_CHUNKS : JOB_CHUNKS) && last->next; i++)
            last = last->next;
        s->queue = last->next;
        last->next = NULL;
        if (s->queue == NULL) s->queue_end = &s->queue;
        submit(s, IO_LANE_CPU, work_append);
    } else if (s->over && s->error[0] && !s->cleaned) {
        s->cleaned = true;
        submit(s, IO_LANE_DISK, work_discard);
    } else if (s->over && !s->error[0] && !s->committed) {
        s->committed = true;
        submit(s, IO_LANE_DISK, work_commit);
    } else if (s->over) {
        void (*done)(void *, const char *) = s->done;
        void *done_owner = s->owner;
        char error[sizeof(s->error)];
        memcpy(error, s->error, sizeof(error));
        if (s->conf.known) *s->conf.known = s->file.known;
        if (s->received) received_file_release(s->received);
        destroy(s);
        done(done_owner, error[0] ? error : NULL);
    }
}

/* --- beginning and end --- */

static void put_aux(struct snapshot *s, const char *name, struct slice value) {
    rdb_put_byte(&s->main.out, RDB_AUX);
    rdb_put_string(&s->main.out, slice_of(name));
    rdb_put_string(&s->main.out, value);
}

static void put_aux_int(struct snapshot *s, const char *name, int64_t value) {
    char digits[NUM_INT64_CHARS_MAX];
    put_aux(s, name, (struct slice){digits, num_format_int64(digits, value)});
}

static bool has_state(const struct snapshot *s, const struct state_kind *kind) {
    if (s->conf.omits_receipts && kind == &receipt_table_state) return false;
    return s->part == NULL || part_has_state(s->part, kind);
}

static void put_state_aux(void *snapshot, const struct state_kind *kind, struct slice text) {
    if (!kind->is_rdb_function && has_state(snapshot, kind)) put_aux(snapshot, kind->name, text);
}

static void put_function(void *snapshot, const struct state_kind *kind, struct slice text) {
    struct snapshot *s = snapshot;
    rdb_put_byte(&s->main.out, RDB_FUNCTION);
    rdb_put_string(&s->main.out, text);
}

static void put_state(struct snapshot *s) {
    const struct keyspace *ks = s->conf.keyspace;
    state_each(ks, put_state_aux, s);
    STATE_FOR(entry, ks) {
        if (entry->kind->put_module_records && has_state(s, entry->kind))
            entry->kind->put_module_records(entry->owner, &s->main.out);
    }
    const struct state_entry *functions = state_of_rdb_function(ks);
    if (functions && has_state(s, functions->kind)) functions->kind->each(functions->owner, put_function, s);
}

static void put_version_and_time(struct snapshot *s) {
    put_aux(s, "redis-ver", slice_of(s->conf.redis_version));
    put_aux_int(s, "redis-bits", (int64_t)sizeof(void *) * 8);
    put_aux_int(s, "ctime", s->conf.keyspace->now_ms / 1000);
}

static void begin_part(struct snapshot *s, const struct snapshot_part *part) {
    must(s->conf.target != NULL);
    s->part = mem_alloc(sizeof(*part));
    *s->part = *part;
    if (part->is_first) put_version_and_time(s);
    put_state(s);
}

static void put_header(struct snapshot *s) {
    const struct keyspace *ks = s->conf.keyspace;
    rdb_put_header(&s->main.out.bytes, s->conf.version);
    put_version_and_time(s);
    put_aux_int(s, "used-mem", ks->account->used + (int64_t)budget_facts(ks->budget).cold);
    if (s->conf.point.id[0]) {
        put_aux_int(s, "repl-stream-db", s->conf.point.db < 0 ? 0 : s->conf.point.db);
        put_aux(s, "repl-id", slice_of(s->conf.point.id));
        put_aux_int(s, "repl-offset", (int64_t)s->conf.point.offset);
        if (s->conf.point.may_differ) put_aux_int(s, AUX_MAY_DIFFER, 1);
    }
    put_aux_int(s, "aof-base", s->conf.aof_base);
    struct buf origin = {0};
    origin_print(&s->conf.origin, &origin);
    put_aux(s, ORIGIN_AUX, buf_slice(&origin));
    buf_deinit(&origin);
    if (s->conf.checkpoint.len) put_aux(s, CHECKPOINT_AUX, s->conf.checkpoint);
    put_state(s);
    for (int i = 0; i < ks->conf.databases; i++) {
        const struct database *db = ks->databases[i];
        if (db == NULL || database_count(db) == 0) continue;
        rdb_put_byte(&s->main.out, RDB_SELECT_DB);
        rdb_put_length(&s->main.out, (uint64_t)i);
        rdb_put_byte(&s->main.out, RDB_RESIZE_DB);
        rdb_put_length(&s->main.out, database_count(db));
        rdb_put_length(&s->main.out, database_expiring(db));
        s->main.db = i;
    }
}

static bool put_next_hint(void *owner) {
    struct snapshot *s = owner;
    const struct keyspace *ks = s->conf.keyspace;
    for (; s->hint_kind < ks->state_count; s->hint_kind++, s->hint_cursor = (struct state_cursor){0}) {
        const struct state_entry *entry = &ks->states[s->hint_kind];
        struct buf text = {0};
        if (!entry->kind->next_hint || !entry->kind->next_hint(entry->owner, &s->hint_cursor, &text))
            continue;
        struct mem_account *outer = mem_account_enter(s->conf.account);
        if (s->main.out.bytes.len + text.len > CHUNK_BYTES) push(s);
        if (text.len) put_aux(s, entry->kind->name, buf_slice(&text));
        mem_account_enter(outer);
        buf_deinit(&text);
        return true;
    }
    return false;
}

static void rested(struct io_timer *timer) {
    /* Nothing but a turn of the loop was wanted. */
}

static struct snapshot *create(const struct snapshot_conf *conf, void (*done)(void *owner, const char *error),
                               void *owner) {
    struct snapshot *s = mem_zalloc(sizeof(*s));
    s->conf = *conf;
    size_t most = MIN(QUEUE_BYTES, budget_machine_part(conf->keyspace->budget, QUEUE_SHARE));
    if (conf->queue_bytes == 0 || conf->queue_bytes > most) s->conf.queue_bytes = most;
    if (s->conf.queue_bytes < CHUNK_BYTES) s->conf.queue_bytes = CHUNK_BYTES;
    s->conf.version = rdb_version_of_traits(keyspace_traits(conf->keyspace), conf->version);
    s->done = done;
    s->owner = owner;
    s->queue_end = &s->queue;
    s->main = (struct track){.out = empty_out(s), .db = NO_DATABASE};
    s->deferred.last = empty_out(s);
    s->deferred_db = NO_DATABASE;
    s->keys_total = keyspace_count(conf->keyspace);
    io_timer_init(&s->rest, rested);
    snapshot_file_init(&s->file, conf->io, conf->target ? "" : conf->folder, conf->target ? "" : conf->name);
    s->file.checksum = conf->checksum;
    s->file.sync_early = conf->sync_early;
    s->file.makes_folder = conf->aof_base;
    s->file.lock_holder = conf->lock_holder;
    s->file.log = conf->log;
    if (conf->increment_path) s->file.increment_path = mem_strdup(conf->increment_path);
    if (conf->former_path) s->file.former_path = mem_strdup(conf->former_path);
    s->file.origin = conf->origin;
    s->file.keeps_others = conf->known;
    if (conf->known) s->file.known = *conf->known;
    return s;
}

struct snapshot *snapshot_adopt(const struct snapshot_conf *conf, struct received_file *received,
                                void (*done)(void *owner, const char *error), void *owner) {
    struct mem_account *outer = mem_account_enter(conf->account);
    struct snapshot *s = create(conf, done, owner);
    received_file_hand_over(received, &s->file);
    s->received = received;
    s->keys = s->keys_total;
    s->over = true;
    next_job(s);
    mem_account_enter(outer);
    return s;
}

struct snapshot *snapshot_begin(const struct snapshot_conf *conf,
                                void (*done)(void *owner, const char *error), void *owner) {
    struct mem_account *outer = mem_account_enter(conf->account);
    struct snapshot *s = create(conf, done, owner);
    if (conf->part)
        begin_part(s, conf->part);
    else
        put_header(s);
    mem_account_enter(outer);
    s->sink = (struct walk_sink){.owner = s,
                                 .wants_pieces = value_walk_can,
                                 .entry = sink_entry,
                                 .begin = sink_begin,
                                 .piece = sink_piece,
                                 .finish = sink_finish,
                                 .forget = sink_forget,
                                 .ready = sink_ready,
                                 .flushed = conf->aof_base ? NULL : sink_flushed,
                                 .after_keys = s->part ? NULL : put_next_hint,
                                 .end = sink_end};
    bool begun = walk_begin(conf->keyspace, &s->sink);
    must(begun);
    if (s->part) part_limit_walk(s->part, conf->keyspace);
    mem_account_enter(conf->account);
    enqueue_main(s); /* a file that cannot be made ends it now, not behind the first full chunk */
    s->main.out = empty_out(s);
    next_job(s);
    mem_account_enter(outer);
    return s;
}

bool snapshot_abort(struct snapshot *s, const char *reason) {
    if (s->over) return false;
    walk_abort(s->conf.keyspace, reason);
    return true;
}

void snapshot_hurry(struct snapshot *s) {
    s->conf.key_delay_us = 0;
    s->rest_until_us = 0;
}

void snapshot_unlink(const struct snapshot *s) {
    if (s->conf.target == NULL) io_disk_unlink(s->conf.io, s->file.temp);
}

int snapshot_version(const struct snapshot *s) {
    return s->conf.version;
}

size_t snapshot_keys(const struct snapshot *s, size_t *total) {
    *total = s->keys_total;
    return s->keys;
}
