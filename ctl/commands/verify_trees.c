/* A comparison takes one run on the servers (server/repl/verify/verify.c), and a second if a replica differs:
 *
 *      first run:   ranges ─► the leaves of ranges that differ
 *      second run:  the keys of leaves that differed, with their digests
 *
 * Within a run all servers hash the same offset. The second run has a later offset than the first, and its
 * result is the one that counts. */
#include "ctl/commands/verify_trees.h"
#include "common/base/num.h"
#include "common/metrics/info_text.h"
#include "common/resp/resp_reply.h"
#include "ctl/core/progress.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define SHOW_AFTER_MS   200
#define STALLED_US      ((int64_t)10 * 1000000)
#define LISTED_KEYS_MAX 1000000
#define DIGEST_CHARS    ((size_t)16)

bool copy_fail(struct copy *copy, const char *format, ...) {
    va_list args;
    va_start(args, format);
    if (copy->error[0] == 0) vsnprintf(copy->error, sizeof(copy->error), format, args);
    va_end(args);
    return false;
}

static void fail_with_reply(struct copy *copy) {
    bool unknown = ctl_failed_with(&copy->link, ERROR_UNKNOWN_COMMAND);
    copy_fail(copy, "%s", unknown ? "it is not Torc, or an older release" : copy->link.why);
}

const struct buf *copy_command(struct copy *copy, const struct slice *words, unsigned count) {
    if (copy->error[0]) return NULL;
    const struct buf *reply = ctl_command_argv(&copy->link, words, count);
    if (ctl_is_ok(&copy->link, reply)) return reply;
    fail_with_reply(copy);
    return NULL;
}

bool copy_extras_differ(const struct copy *copy) {
    bool differ = false;
    for (int i = 0; i < HASH_TREE_EXTRAS; i++)
        differ |= copy->extra_differs[i];
    return differ;
}

static struct slice text_of(const struct buf *reply) {
    struct resp_token token = resp_first_token(ctl_reply_bytes(reply));
    return token.type == '$' ? token.text : SLICE("");
}

static int64_t now_us(const struct comparison *x) {
    return io_now_us(x->ctl->link.io);
}

/* --- one run --- */

static uint64_t digest_at(const char *hex) {
    char digits[DIGEST_CHARS + 1];
    snprintf(digits, sizeof(digits), "%.*s", (int)DIGEST_CHARS, hex);
    return strtoull(digits, NULL, 16);
}

static void read_tree(struct copy *copy, struct slice status) {
    char text[HASH_TREE_FANOUT * DIGEST_CHARS + 1];
    for (int i = 0; i < HASH_TREE_EXTRAS; i++)
        copy->extras[i] = digest_at(ctl_info_field(status, hash_tree_extra_name(i), text, sizeof(text)));
    copy->done = strlen(ctl_info_field(status, "ranges", text, sizeof(text))) == sizeof(text) - 1;
    if (!copy->done) copy_fail(copy, "its hash tree is incomplete");
    for (size_t i = 0; copy->done && i < HASH_TREE_FANOUT; i++)
        copy->ranges[i] = digest_at(text + i * DIGEST_CHARS);
}

/* Sets `again` to the reason if the run has to be repeated. */
static void poll_copy(struct comparison *x, struct copy *copy, struct buf *again) {
    struct buf status = {0};
    char error[160];
    const struct slice words[] = {SLICE("VERIFY"), SLICE("STATUS"), slice_of(x->run)};
    buf_append_slice(&status, text_of(copy_command(copy, words, 3)));
    struct slice text = buf_slice(&status);
    uint64_t offset = (uint64_t)info_text_int(text, "offset");
    if (offset != copy->offset) copy->moved_us = now_us(x);
    copy->offset = offset;
    copy->keys = (uint64_t)info_text_int(text, "hashed");
    copy->keys_total = (uint64_t)info_text_int(text, "total");
    bool unknown = info_text_is(text, "state", "unknown");
    if (info_text_is(text, "state", "done"))
        read_tree(copy, text);
    else if (info_text_is(text, "state", "failed"))
        buf_printf(again, "%s", ctl_info_field(text, "error", error, sizeof(error)));
    else if (unknown && offset >= x->copies[0].offset)
        buf_append_str(again, "it has missed the start of the comparison");
    else if (unknown && now_us(x) - copy->moved_us > STALLED_US)
        copy_fail(copy, "it receives nothing from its primary; see 'INFO replication' on it");
    buf_deinit(&status);
}

/* Returns the copy for which the run has to be repeated, or NULL. */
static struct copy *wait_for_run(struct comparison *x, struct buf *again) {
    struct progress progress;
    struct copy *hindered = NULL;
    bool shows_progress = false;
    CTL_WAIT(w, &x->ctl->link, CTL_WAIT_FOREVER) {
        uint64_t keys = 0, total = 0;
        bool waits = false;
        for (struct copy *copy = x->copies; copy < x->copies + x->count && !hindered; copy++) {
            if (!copy->error[0]) poll_copy(x, copy, again); /* also when done, or the server drops the run */
            if (again->len) hindered = copy;
            waits |= !copy->done && !copy->error[0];
            keys += copy->keys;
            total += copy->keys_total;
        }
        if (!shows_progress && w.waited_ms >= SHOW_AFTER_MS) {
            progress_begin(&progress, x->ctl, "Hashing", PROGRESS_KEYS, keys, total, now_us(x));
            shows_progress = true;
        }
        if (shows_progress) progress_update(&progress, keys, total, now_us(x));
        if (!waits || hindered || x->copies[0].error[0]) break;
    }
    if (shows_progress) progress_end(&progress, now_us(x));
    return hindered;
}

static struct copy *try_run(struct comparison *x, struct slice leaves, struct buf *again) {
    struct copy *primary = x->copies;
    const struct slice words[] = {SLICE("VERIFY"), SLICE("BEGIN"), leaves};
    const struct buf *reply = ctl_command_argv(&primary->link, words, leaves.len ? 3 : 2);
    if (!ctl_is_ok(&primary->link, reply)) {
        if (ctl_is_error(reply, ERROR_TRYAGAIN)) {
            buf_append_str(again, primary->link.why);
            return primary;
        }
        fail_with_reply(primary);
        return NULL;
    }
    snprintf(x->run, sizeof(x->run), "%.*s", slice_shown(text_of(reply)), text_of(reply).ptr);
    for (struct copy *copy = x->copies; copy < x->copies + x->count; copy++) {
        copy->done = false;
        copy->moved_us = now_us(x);
    }
    return wait_for_run(x, again);
}

static void judge(const struct copy *primary, struct copy *replica) {
    if (replica->offset != primary->offset)
        copy_fail(replica, "it has hashed another offset than its primary");
    replica->keys_differ = memcmp(replica->ranges, primary->ranges, sizeof(primary->ranges)) != 0;
    for (int i = 0; i < HASH_TREE_EXTRAS; i++)
        replica->extra_differs[i] = replica->extras[i] != primary->extras[i];
}

/* Afterwards each copy is done or has an error. Returns false if the primary has one. */
static bool run(struct comparison *x, struct slice leaves) {
    struct buf again = {0};
    CTL_WAIT(w, &x->ctl->link, CTL_WAIT_FOREVER) {
        struct copy *hindered = x->copies[0].error[0] ? NULL : try_run(x, leaves, &again);
        if (hindered == NULL) break;
        if (w.waited_ms >= x->timeout_s * 1000)
            copy_fail(hindered, "it was busy for %" PRId64 " s: %s", x->timeout_s, buf_cstr(&again));
        else if (w.looks == 1)
            ctl_say(x->ctl, "Waiting for %s: %s.\n", hindered->address.text, buf_cstr(&again));
        buf_clear(&again);
    }
    buf_deinit(&again);
    if (x->copies[0].error[0]) return false;
    for (struct copy *replica = x->copies + 1; replica < x->copies + x->count; replica++)
        if (!replica->error[0]) judge(x->copies, replica);
    return true;
}

/* --- leaves --- */

/* The result is valid until the copy's next command. */
static struct slice fetch(const struct comparison *x, struct copy *copy, const char *what, unsigned number) {
    char digits[NUM_INT64_CHARS_MAX];
    const struct slice words[] = {
        SLICE("VERIFY"), slice_of(what), slice_of(x->run), {digits, num_format_uint64(digits, number)}};
    return text_of(copy_command(copy, words, 4));
}

static void find_leaves(struct comparison *x, struct copy *replica, bool *differs) {
    const size_t size = sizeof(uint64_t);
    for (unsigned range = 0; range < HASH_TREE_FANOUT; range++) {
        if (replica->ranges[range] == x->copies[0].ranges[range]) continue;
        struct slice right = fetch(x, x->copies, "LEAVES", range), found = fetch(x, replica, "LEAVES", range);
        if (right.len != HASH_TREE_FANOUT * size || found.len != right.len) return;
        for (size_t i = 0; i < HASH_TREE_FANOUT; i++)
            differs[(size_t)range * HASH_TREE_FANOUT + i] |=
                memcmp(right.ptr + i * size, found.ptr + i * size, size) != 0;
    }
}

/* Appends the leaves whose keys the second run lists. */
static void choose_leaves(struct comparison *x, struct buf *leaves) {
    bool differs[HASH_TREE_LEAVES] = {0};
    uint64_t keys = x->copies[0].keys;
    for (struct copy *replica = x->copies + 1; replica < x->copies + x->count; replica++) {
        if (replica->error[0] || !replica->keys_differ) continue;
        find_leaves(x, replica, differs);
        if (replica->keys > keys) keys = replica->keys;
    }
    uint64_t count_max = 1 + LISTED_KEYS_MAX / (1 + keys / HASH_TREE_LEAVES);
    for (uint16_t leaf = 0; leaf < HASH_TREE_LEAVES && leaves->len / sizeof(leaf) < count_max; leaf++)
        if (differs[leaf]) buf_append(leaves, &leaf, sizeof(leaf));
}

/* --- keys --- */

struct listed_key {
    struct hash_tree_key head;
    struct slice name;
};

static int compare_keys(const void *a, const void *b) {
    const struct listed_key *x = a, *y = b;
    return x->head.db != y->head.db ? (x->head.db < y->head.db ? -1 : 1) : slice_cmp(x->name, y->name);
}

/* Fills `out` with the sorted keys of a reply, and returns their number. */
static size_t read_keys(struct slice list, struct buf *out) {
    struct listed_key key;
    for (size_t at = 0; list.len - at >= sizeof(key.head); at += key.name.len) {
        memcpy(&key.head, list.ptr + at, sizeof(key.head));
        at += sizeof(key.head);
        if (key.head.name_len > list.len - at) break;
        key.name = (struct slice){list.ptr + at, key.head.name_len};
        buf_append(out, &key, sizeof(key));
    }
    if (out->len) qsort(out->ptr, out->len / sizeof(key), sizeof(key), compare_keys);
    return out->len / sizeof(key);
}

static void add_difference(struct copy *replica, enum difference_kind kind, const struct listed_key *key) {
    struct difference d = {kind, key->head.db, replica->names.len, key->name.len};
    buf_append(&replica->differences, &d, sizeof(d));
    buf_append_slice(&replica->names, key->name);
}

/* Returns by how much the primary's leaf exceeds the replica's. */
static uint64_t compare_leaf(struct comparison *x, struct copy *replica, unsigned leaf) {
    struct buf lists[2] = {{0}, {0}};
    size_t right_count = read_keys(fetch(x, x->copies, "KEYS", leaf), &lists[0]);
    size_t found_count = read_keys(fetch(x, replica, "KEYS", leaf), &lists[1]);
    const struct listed_key *right = (void *)lists[0].ptr, *found = (void *)lists[1].ptr;
    uint64_t excess = 0;
    for (size_t i = 0, k = 0; i < right_count || k < found_count;) {
        int order = i == right_count ? 1 : k == found_count ? -1 : compare_keys(&right[i], &found[k]);
        if (order < 0)
            add_difference(replica, DIFFERENCE_MISSING, &right[i]);
        else if (order > 0)
            add_difference(replica, DIFFERENCE_EXTRA, &found[k]);
        else if (right[i].head.digest != found[k].head.digest)
            add_difference(replica, DIFFERENCE_VALUE, &right[i]);
        if (order <= 0) excess += right[i++].head.digest;
        if (order >= 0) excess -= found[k++].head.digest;
    }
    buf_deinit(&lists[0]);
    buf_deinit(&lists[1]);
    return excess;
}

/* All keys are named if they explain the difference between the roots. */
static void name_keys(struct comparison *x, struct copy *replica, struct slice leaves) {
    uint64_t unexplained = 0;
    for (unsigned range = 0; range < HASH_TREE_FANOUT; range++)
        unexplained += x->copies[0].ranges[range] - replica->ranges[range];
    for (size_t at = 0; at < leaves.len; at += sizeof(uint16_t)) {
        uint16_t leaf;
        memcpy(&leaf, leaves.ptr + at, sizeof(leaf));
        unsigned range = leaf / HASH_TREE_FANOUT;
        if (replica->ranges[range] != x->copies[0].ranges[range])
            unexplained -= compare_leaf(x, replica, leaf);
    }
    replica->all_named = unexplained == 0;
}

bool comparison_run(struct comparison *x) {
    struct buf leaves = {0};
    for (struct copy *copy = x->copies; copy < x->copies + x->count; copy++) {
        buf_clear(&copy->differences);
        buf_clear(&copy->names);
        copy->all_named = true;
    }
    if (run(x, SLICE(""))) choose_leaves(x, &leaves);
    if (leaves.len && run(x, buf_slice(&leaves)))
        for (struct copy *replica = x->copies + 1; replica < x->copies + x->count; replica++)
            if (!replica->error[0] && replica->keys_differ) name_keys(x, replica, buf_slice(&leaves));
    buf_deinit(&leaves);
    return x->copies[0].error[0] == 0;
}
