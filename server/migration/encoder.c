/* Small values are sent as RDB, many keys in one record. A large value becomes ordinary commands that build
 * it piece by piece, so that neither side ever handles it whole:
 *
 *      hash, set, sorted set, list     HMSET, SADD, ZADD or RPUSH, with a few dozen elements each
 *      string                          a SETRANGE that allocates it, then one for each piece
 *      stream                          RESTORE without entries but with its groups, XADD for each entry,
 * XSETID
 *
 * PEXPIREAT comes last. Elements that the walk hands over early, because a client is about to change them,
 * are sent at once: their order does not matter. */
#include "server/migration/encoder.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "server/ds/pack.h"
#include "server/persist/dump.h"
#include "server/persist/snapshot/snapshot.h"
#include "server/rdb/rdb_format.h"
#include "server/types/stream/stream.h"
#include "server/value/rdb_write.h"
#include <inttypes.h>
#include <stdio.h>

#define SMALL_BYTES  (16 << 10) /* of one #keys record, which the target applies in one step */
#define WHOLE_EFFORT 32         /* a value up to this value_effort counts as small */
#define STEP_BUCKETS 16
#define ID_CHARS     48

static struct slice number(char digits[NUM_INT64_CHARS_MAX], uint64_t value) {
    return (struct slice){digits, num_format_uint64(digits, value)};
}

/* --- small values --- */

static void flush_small(struct encoder *e) {
    if (e->small.bytes.len == 0) return;
    char db[NUM_INT64_CHARS_MAX], slot[NUM_INT64_CHARS_MAX], count[NUM_INT64_CHARS_MAX];
    const struct slice words[] = {SLICE(COPY_KEYS), number(db, (uint64_t)e->small_db), number(slot, e->slot),
                                  number(count, e->keyspace->databases[e->small_db]->slots->counts[e->slot]),
                                  buf_slice(&e->small.bytes)};
    copy_queue_put(e->queue, words, 5);
    rdb_out_clear(&e->small);
}

static void on_entry(void *owner, int db_index, const struct entry *entry) {
    struct encoder *e = owner;
    if (db_index != e->small_db) flush_small(e);
    e->small_db = db_index;
    size_t before = e->small.bytes.len;
    int version = rdb_version_for(entry, RDB_VERSION_SETS);
    snapshot_put_key_head(&e->small, e->keyspace, entry_deadline(entry), entry, rdb_type_of(entry, version),
                          entry_key(entry));
    rdb_put_value(&e->small, entry, version);
    e->keys++;
    e->bytes += e->small.bytes.len - before;
    if (e->small.bytes.len >= SMALL_BYTES) flush_small(e);
}

/* --- large values --- */

/* Counts what was appended to the queue since it had `before` bytes. */
static void count_bytes(struct encoder *e, size_t before) {
    e->bytes += copy_queue_bytes(e->queue) - before;
    copy_queue_cut(e->queue);
}

void encoder_end_batch(struct encoder *e) {
    if (e->batch.of == NULL) return;
    size_t before = copy_queue_bytes(e->queue);
    aof_batch_end(&e->batch);
    count_bytes(e, before);
}

static void put_command(struct encoder *e, const struct walk_value *v, const struct slice *argv, int argc) {
    encoder_end_batch(e);
    size_t before = copy_queue_bytes(e->queue);
    copy_queue_select(e->queue, v->db_index);
    aof_put_command(&e->queue->open, argv, argc);
    count_bytes(e, before);
}

static void add_element(struct encoder *e, const struct walk_value *v, const struct value_element *element) {
    if (e->batch.of != v) {
        encoder_end_batch(e);
        copy_queue_select(e->queue, v->db_index);
        aof_batch_begin(&e->batch, &e->queue->open, v, v->type, v->key);
    }
    size_t before = copy_queue_bytes(e->queue);
    aof_batch_add(&e->batch, element);
    count_bytes(e, before);
}

static bool add_list_element(void *arg, struct slice element) {
    const struct walk_value *v = arg;
    add_element(v->sink_data, v, &(struct value_element){.name = element});
    return true;
}

static void put_range(struct encoder *e, const struct walk_value *v, size_t offset, struct slice bytes) {
    char digits[NUM_INT64_CHARS_MAX];
    put_command(e, v, (struct slice[]){SLICE("SETRANGE"), v->key, number(digits, offset), bytes}, 4);
}

/* Groups and idempotent ids come first and as RDB, because no command can restore them exactly. */
static void put_stream_without_entries(struct encoder *e, const struct walk_value *v,
                                       const struct entry *entry) {
    struct stream empty = *stream_of(entry);
    empty.nodes = (struct id_tree){0};
    empty.length = empty.entries_added = 0;
    empty.last_id = empty.first_id = empty.max_deleted_id = STREAM_ID_MIN;
    struct entry *shell = stream_entry_create(v->key, ENTRY_NO_DEADLINE, &empty);
    struct buf payload = {0};
    dump_write(shell, RDB_VERSION_SETS, false, &payload);
    entry_free_shell(shell);
    put_command(e, v, (struct slice[]){SLICE("RESTORE"), v->key, SLICE("0"), buf_slice(&payload)}, 4);
    buf_deinit(&payload);
}

static struct slice id_text(char text[ID_CHARS], struct stream_id id) {
    return (struct slice){text, (size_t)snprintf(text, ID_CHARS, "%" PRIu64 "-%" PRIu64, id.ms, id.seq)};
}

static void put_bulk(struct buf *out, struct slice bytes) {
    char head[AOF_HEAD_MAX];
    buf_append(out, head, aof_write_head(head, '$', bytes.len));
    buf_append_slice(out, bytes);
    buf_append(out, "\r\n", 2);
}

/* Written word by word, because a field or value is valid only until the next one is read. */
static void put_stream_entry(struct buf *out, struct slice key, const struct stream_node *node,
                             const struct stream_entry *entry) {
    char head[AOF_HEAD_MAX], id[ID_CHARS];
    struct stream_pairs pairs;
    struct slice field, value;
    buf_append(out, head, aof_write_head(head, '*', 3 + 2 * (uint64_t)entry->field_count));
    put_bulk(out, SLICE("XADD"));
    put_bulk(out, key);
    put_bulk(out, id_text(id, entry->id));
    for (stream_pairs_begin(&pairs, node, entry); stream_pairs_next(&pairs, &field, &value);) {
        put_bulk(out, field);
        put_bulk(out, value);
    }
}

static void put_stream_node(struct encoder *e, const struct walk_value *v,
                            const struct value_element *element) {
    struct stream_node node;
    struct stream_entry entry;
    encoder_end_batch(e);
    size_t before = copy_queue_bytes(e->queue);
    copy_queue_select(e->queue, v->db_index);
    stream_node_open(&node, element->name.ptr, element->id);
    for (bool more = stream_node_first(&node, &entry); more; more = stream_node_next(&node, &entry))
        if (!(entry.flags & STREAM_ENTRY_DELETED)) put_stream_entry(&e->queue->open, v->key, &node, &entry);
    count_bytes(e, before);
}

static void put_stream_head(struct encoder *e, const struct walk_value *v, const struct stream_head *head) {
    char last[ID_CHARS], added[NUM_INT64_CHARS_MAX], deleted[ID_CHARS];
    const struct slice words[] = {SLICE("XSETID"),
                                  v->key,
                                  id_text(last, head->last_id),
                                  SLICE("ENTRIESADDED"),
                                  number(added, head->entries_added),
                                  SLICE("MAXDELETEDID"),
                                  id_text(deleted, head->max_deleted_id)};
    put_command(e, v, words, 7);
}

static void on_found(void *owner, struct walk_value *v, const struct entry *entry) {
    v->sink_data = owner;
    if (v->type == VALUE_STREAM) put_stream_without_entries(owner, v, entry);
}

static void on_begin(void *owner, struct walk_value *v) {
    struct encoder *e = owner;
    e->string_offset = 0;
    if (v->type == VALUE_STRING) put_range(e, v, v->count - 1, (struct slice){"", 1});
}

static void on_element(void *owner, struct walk_value *v, const struct value_element *element) {
    struct encoder *e = owner;
    switch (v->type) {
    case VALUE_STRING:
        put_range(e, v, e->string_offset, element->name);
        e->string_offset += element->name.len;
        break;
    case VALUE_LIST: pack_range(element->pack, 0, element->pack->count, false, add_list_element, v); break;
    case VALUE_STREAM:
        if (element->head)
            put_stream_head(e, v, element->head);
        else if (element->name.ptr) /* all other parts were in the RESTORE */
            put_stream_node(e, v, element);
        break;
    default: add_element(e, v, element);
    }
}

static void on_finish(void *owner, struct walk_value *v) {
    struct encoder *e = owner;
    encoder_end_batch(e);
    e->keys++;
    if (v->deadline_ms == ENTRY_NO_DEADLINE) return;
    copy_queue_select(e->queue, v->db_index);
    aof_put_deadline(&e->queue->open, v->key, v->deadline_ms);
}

static void on_forget(void *owner, struct walk_value *v) {
    encoder_end_batch(owner);
}

/* --- the walk --- */

static bool is_ready(void *owner) {
    return ((const struct encoder *)owner)->stepping;
}

static void on_end(void *owner, const char *aborted) {
    struct encoder *e = owner;
    encoder_end_batch(e);
    flush_small(e);
    e->walking = false;
    e->aborted = aborted != NULL;
}

void encoder_init(struct encoder *e, struct keyspace *ks, struct copy_queue *queue) {
    *e = (struct encoder){.keyspace = ks, .queue = queue, .small.unmarked = true};
    e->sink = (struct walk_sink){.owner = e,
                                 .pieces = WALK_ALL,
                                 .whole_effort = WHOLE_EFFORT,
                                 .entry = on_entry,
                                 .found = on_found,
                                 .begin = on_begin,
                                 .element = on_element,
                                 .finish = on_finish,
                                 .forget = on_forget,
                                 .ready = is_ready,
                                 .end = on_end};
}

void encoder_deinit(struct encoder *e) {
    if (e->walking) walk_abort(e->keyspace, "the move has ended");
    rdb_out_deinit(&e->small);
    aof_batch_deinit(&e->batch);
}

void encoder_begin_slot(struct encoder *e, unsigned slot) {
    e->slot = slot;
    e->keys_before_slot = e->keys;
    e->walking = walk_begin_slot(e->keyspace, &e->sink, slot);
    must(e->walking);
}

void encoder_take_back_slot(struct encoder *e) {
    char slot[NUM_INT64_CHARS_MAX];
    walk_abort(e->keyspace, "the slot is copied again later");
    e->aborted = false;
    e->keys = e->keys_before_slot;
    copy_queue_put(e->queue, (struct slice[]){SLICE(COPY_DROP), number(slot, e->slot)}, 2);
}

void encoder_step(struct encoder *e) {
    e->stepping = true;
    walk_step(e->keyspace, STEP_BUCKETS);
    e->stepping = false;
}
