/* A run computes the hash tree (common/protocol/hash_tree.h) of the data at one offset of the stream.
 *
 *      torc-ctl ─ VERIFY BEGIN ─► primary ─ PING "torc-verify <id><leaves>" in the stream ─► replicas
 *               ◄─ VERIFY STATUS, LEAVES, KEYS ─ each of them
 *
 * Each server begins a walk where the marker stands in the stream, so all hash the same state while writes go
 * on. The id is 16 hexadecimal digits and seeds the digests. <leaves> are 16-bit numbers: the run keeps the
 * names and digests of the keys in these leaves. Other servers ignore the marker.
 *
 * A run that cannot have the walk, or has to give it up, fails and says why. torc-ctl then begins another. */
#include "server/repl/verify/verify.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/io/io.h"
#include "common/protocol/hash_tree.h"
#include "server/repl/verify/digester.h"
#include <inttypes.h>
#include <stdlib.h>

#define ID_LEN           16
#define LISTED_BYTES_MAX ((size_t)256 << 20)
#define UNUSED_MAX_US    ((int64_t)60 * 1000000) /* a run ends if it is not asked for within this time */
#define VALID_MAX_S      INT32_MAX

struct verify_run {
    char id[ID_LEN + 1];
    uint64_t offset;
    int64_t used_us;
    const char *error; /* a constant; NULL: the run is hashing, or done */
    struct digester digester;
    uint64_t keys, keys_total;
    uint64_t extras[HASH_TREE_EXTRAS];
    uint64_t leaves[HASH_TREE_LEAVES];
    uint8_t listed[HASH_TREE_LEAVES / 8];
    struct buf *lists; /* owned; for each leaf, the reply of VERIFY KEYS; NULL if no leaf is listed */
    size_t listed_bytes;
};

/* --- hashing --- */

static void on_key(void *owner, const struct digested_key *key) {
    struct verify_run *run = owner;
    uint32_t leaf = digester_leaf(key->place, HASH_TREE_LEAVES);
    run->keys++;
    run->leaves[leaf] += key->digest;
    if (!leaf_set_has(run->listed, leaf)) return;
    struct hash_tree_key head = {key->digest, (uint32_t)key->db_index, (uint32_t)key->name.len};
    run->listed_bytes += sizeof(head) + key->name.len;
    if (run->listed_bytes > LISTED_BYTES_MAX) {
        run->error = "the names of the keys need too much memory";
        return;
    }
    buf_append(&run->lists[leaf], &head, sizeof(head));
    buf_append_slice(&run->lists[leaf], key->name);
}

static void on_end(void *owner, const char *aborted) {
    struct verify_run *run = owner;
    if (run->error == NULL) run->error = aborted;
}

static uint64_t hash_text(const struct verify_run *run, struct slice text) {
    return XXH3_64bits_withSeed(text.ptr, text.len, run->digester.seed);
}

static void add_item(void *owner, const struct state_kind *kind, struct slice text) {
    struct verify_run *run = owner;
    int extra = 0;
    while (extra < HASH_TREE_EXTRAS && strcmp(hash_tree_extra_name(extra), kind->digest_name) != 0)
        extra++;
    must(extra < HASH_TREE_EXTRAS);
    run->extras[extra] += hash_text(run, text);
}

static void hash_extras(struct verify_run *run, const struct keyspace *ks) {
    STATE_FOR(entry, ks) {
        if (entry->kind->is_dispensable && entry->kind->is_dispensable(entry->owner)) continue;
        if (entry->kind->digest_name) entry->kind->each(entry->owner, add_item, run);
    }
    /* All releases must agree: these two count as an empty text while they are absent. */
    if (run->extras[HASH_TREE_PINS] == 0) run->extras[HASH_TREE_PINS] = hash_text(run, SLICE(""));
    if (run->extras[HASH_TREE_MOVE_MARK] == 0) run->extras[HASH_TREE_MOVE_MARK] = hash_text(run, SLICE(""));
}

/* --- the life of a run --- */

static uint16_t leaf_at(struct slice leaves, size_t at) {
    uint16_t leaf;
    memcpy(&leaf, leaves.ptr + at, sizeof(leaf));
    return leaf;
}

static bool are_leaves(struct slice leaves) {
    if (leaves.len % 2 || leaves.len / 2 > HASH_TREE_LEAVES) return false;
    for (size_t at = 0; at < leaves.len; at += 2)
        if (leaf_at(leaves, at) >= HASH_TREE_LEAVES) return false;
    return true;
}

bool verify_make_marker(const struct verify *v, struct slice leaves, struct buf *out) {
    char id[ID_LEN + 1] = {0};
    if (!are_leaves(leaves)) return false;
    rng_hex(&v->persist->keyspace->rng, id, ID_LEN);
    buf_printf(out, VERIFY_MARKER "%s", id);
    buf_append_slice(out, leaves);
    return true;
}

bool verify_can_begin(const struct verify *v) {
    return persist_is_idle(v->persist) && !v->persist->loading;
}

void verify_begin(struct verify *v, struct slice marker) {
    const size_t id_at = strlen(VERIFY_MARKER), leaves_at = id_at + ID_LEN;
    if (marker.len < leaves_at) return;
    struct slice leaves = {marker.ptr + leaves_at, marker.len - leaves_at};
    if (!are_leaves(leaves)) return;
    verify_deinit(v);
    struct verify_run *run = v->run = mem_zalloc(sizeof(*run));
    memcpy(run->id, marker.ptr + id_at, ID_LEN);
    run->offset = v->stream->applied;
    run->used_us = io_now_us(v->persist->io);
    if (!verify_can_begin(v)) {
        run->error = "a snapshot, a rewrite, a slot move or another verification is under way";
        return;
    }
    for (size_t at = 0; at < leaves.len; at += 2)
        leaf_set_add(run->listed, leaf_at(leaves, at));
    if (leaves.len) run->lists = mem_zalloc(HASH_TREE_LEAVES * sizeof(*run->lists));
    run->keys_total = keyspace_count(v->persist->keyspace);
    run->digester =
        (struct digester){.seed = strtoull(run->id, NULL, 16), .owner = run, .key = on_key, .end = on_end};
    hash_extras(run, v->persist->keyspace);
    digester_begin(&run->digester, v->persist->keyspace);
}

void verify_abort(struct verify *v, const char *reason) {
    if (v->run) digester_abort(&v->run->digester, v->persist->keyspace, reason);
}

void verify_turn(struct verify *v, bool sync_waits) {
    const struct persist *p = v->persist;
    if (io_now_us(p->io) - v->run->used_us > UNUSED_MAX_US)
        verify_deinit(v);
    else if (!v->run->digester.walking)
        return;
    else if (v->run->error)
        verify_abort(v, v->run->error);
    else if (sync_waits || p->loading_shadow || (p->wanted != PERSIST_NOTHING && p->wanted != PERSIST_BGSAVE))
        verify_abort(v, "it gave way to a full sync or a save");
    else if ((int64_t)walk_copied_bytes(p->keyspace->walk) > persist_buffer_max(p))
        verify_abort(v, "the values that changed meanwhile exceed snapshot-buffer-max");
}

void verify_deinit(struct verify *v) {
    if (v->run == NULL) return;
    verify_abort(v, "it has ended");
    for (size_t i = 0; v->run->lists && i < HASH_TREE_LEAVES; i++)
        buf_deinit(&v->run->lists[i]);
    mem_free(v->run->lists);
    mem_free(v->run);
    v->run = NULL;
}

/* --- replies --- */

static struct verify_run *named_run(struct verify *v, const struct call *call) {
    if (v->run == NULL || !slice_is(call->argv[2], v->run->id)) return NULL;
    v->run->used_us = io_now_us(v->persist->io);
    return v->run;
}

static void write_tree(const struct verify_run *run, struct buf *out) {
    uint64_t root = 0;
    for (int i = 0; i < HASH_TREE_EXTRAS; i++)
        buf_printf(out, "%s:%016" PRIx64 "\r\n", hash_tree_extra_name(i), run->extras[i]);
    buf_append_str(out, "ranges:");
    for (size_t first = 0; first < HASH_TREE_LEAVES; first += HASH_TREE_FANOUT) {
        uint64_t range = 0;
        for (size_t i = 0; i < HASH_TREE_FANOUT; i++)
            range += run->leaves[first + i];
        buf_printf(out, "%016" PRIx64, range);
        root += range;
    }
    buf_printf(out, "\r\nroot:%016" PRIx64 "\r\n", root);
}

void verify_reply_status(struct verify *v, struct call *call) {
    const struct verify_run *run = named_run(v, call);
    struct buf out = {0};
    const char *state = !run ? "unknown" : run->error ? "failed" : run->digester.walking ? "hashing" : "done";
    buf_printf(&out, "# Verify\r\nstate:%s\r\noffset:%" PRIu64 "\r\n", state,
               run ? run->offset : v->stream->applied);
    if (run) buf_printf(&out, "hashed:%" PRIu64 "\r\ntotal:%" PRIu64 "\r\n", run->keys, run->keys_total);
    if (run && run->error) buf_printf(&out, "error:%s\r\n", run->error);
    if (run && !run->error && !run->digester.walking) write_tree(run, &out);
    resp_bulk_slice(call->reply, buf_slice(&out));
    buf_deinit(&out);
}

/* Also reads the number in argv[3]. Returns NULL if it has replied with an error. */
static const struct verify_run *finished_run(struct verify *v, struct call *call, int64_t count,
                                             int64_t *number) {
    const struct verify_run *run = named_run(v, call);
    if (!call_int64_range(call, 3, 0, count - 1, number, NULL)) return NULL;
    if (run && !run->error && !run->digester.walking) return run;
    resp_error(call->reply, "TRYAGAIN This server has no finished run with that id");
    return NULL;
}

void verify_reply_leaves(struct verify *v, struct call *call) {
    int64_t range;
    const struct verify_run *run = finished_run(v, call, HASH_TREE_LEAVES / HASH_TREE_FANOUT, &range);
    if (run == NULL) return;
    resp_bulk(call->reply, (const char *)&run->leaves[range * HASH_TREE_FANOUT],
              HASH_TREE_FANOUT * sizeof(uint64_t));
}

void verify_reply_keys(struct verify *v, struct call *call) {
    int64_t leaf;
    const struct verify_run *run = finished_run(v, call, HASH_TREE_LEAVES, &leaf);
    if (run == NULL) return;
    if (leaf_set_has(run->listed, (uint32_t)leaf))
        resp_bulk_slice(call->reply, run->lists[leaf].len ? buf_slice(&run->lists[leaf]) : SLICE(""));
    else
        resp_error(call->reply, "ERR VERIFY BEGIN did not name that leaf");
}

/* --- the recorded result --- */

static const char *const result_names[VERIFY_RESULTS] = {"none", "equal", "differs", "failed"};

void verify_record(struct verify *v, struct call *call) {
    int64_t keys, valid_s;
    enum verify_result result = VERIFY_NONE;
    while (result < VERIFY_RESULTS && !slice_is(call->argv[2], result_names[result]))
        result++;
    if (result == VERIFY_RESULTS) {
        resp_error(call->reply, "ERR The result must be none, equal, differs or failed");
        return;
    }
    if (!call_int64_range(call, 3, 0, INT64_MAX, &keys, NULL) ||
        !call_int64_range(call, 4, 0, VALID_MAX_S, &valid_s, NULL))
        return;
    resp_ok(call->reply);
    if (result == VERIFY_FAILED && v->result == VERIFY_DIFFERS) return; /* the difference is still there */
    v->result = result;
    v->result_us = io_now_us(v->persist->io);
    v->differing_keys = keys;
    v->valid_s = valid_s;
}

void verify_write_info(const struct verify *v, struct buf *out) {
    if (v->result == VERIFY_NONE) return;
    buf_printf(out, "verify_status:%s\r\nverify_age_seconds:%" PRId64 "\r\n", result_names[v->result],
               (io_now_us(v->persist->io) - v->result_us) / 1000000);
    buf_printf(out, "verify_valid_seconds:%" PRId64 "\r\nverify_differing_keys:%" PRId64 "\r\n", v->valid_s,
               v->differing_keys);
}
