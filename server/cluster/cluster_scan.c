/* CLUSTERSCAN: SCAN over all slots of a cluster. The cursor has a hash tag, so clients route it like a key:
 *
 *      fingerprint-{tag}-position
 *
 * The tag names the slot, and the position is the cursor within that slot's table. A position is valid only
 * with the hash function that produced it. The fingerprint identifies that function; after a failover,
 * restart or slot migration it differs, and the slot is scanned from its start again.
 *
 * The cursor "0" is answered by any server, with the first slot's cursor and no keys. One call covers
 * consecutive slots of this server and stops before a slot of another. */
#include "common/base/mem.h"
#include "common/base/num.h"
#include "server/cluster/cluster_int.h"
#include "server/commands/scan.h"
#include "server/keyspace/database.h"

#define ANY_SLOT              (-1)
#define FINGERPRINT           "%06x"
#define FINGERPRINT_CHARS_MIN 3 /* a proxy has room for only so many in its numeric cursor */

static unsigned fingerprint(const struct keyspace *ks) {
    return (unsigned)(hash_slice(&ks->secret, SLICE("clusterscan")) >> 40);
}

/* Writes the head of the reply. `slot` SLOTS_COUNT: the scan is complete. */
static void answer_cursor(struct call *call, unsigned slot, uint64_t position) {
    char tag[SLOTS_TAG_CHARS + 1];
    resp_array(call->reply, 2);
    if (slot == SLOTS_COUNT)
        resp_bulk_cstr(call->reply, "0");
    else if (position == 0)
        resp_bulkf(call->reply, "0-{%s}-0", slots_tag_for(slot, tag));
    else
        resp_bulkf(call->reply, FINGERPRINT "-{%s}-%llu", fingerprint(call->keyspace),
                   slots_tag_for(slot, tag), (unsigned long long)position);
}

static void answer_no_keys(struct call *call, unsigned next_slot) {
    answer_cursor(call, next_slot, 0);
    resp_array(call->reply, 0);
}

static bool parse_cursor(struct call *call, unsigned *slot, uint64_t *position) {
    struct slice text = call->argv[1], tag = slots_tag(text);
    size_t tag_at = (size_t)(tag.ptr - text.ptr), position_at = tag_at + tag.len + 2;
    if (tag_at < 3 || tag.ptr[-2] != '-' || position_at >= text.len || text.ptr[position_at - 1] != '-' ||
        !num_parse_uint64(text.ptr + position_at, text.len - position_at, position))
        return call_fail(call, "ERR Invalid cursor");
    struct buf own = {0};
    buf_printf(&own, FINGERPRINT, fingerprint(call->keyspace));
    struct slice given = {text.ptr, tag_at - 2};
    if (given.len < FINGERPRINT_CHARS_MIN || given.len > own.len ||
        memcmp(given.ptr, own.ptr, given.len) != 0)
        *position = 0;
    buf_deinit(&own);
    *slot = slots_of_key(text);
    return true;
}

/* Takes SLOT out of the options, and leaves the others to SCAN's parser. */
static bool parse_options(struct call *call, struct scan_options *options, int64_t *slot) {
    struct slice *others = mem_alloc((size_t)call->argc * sizeof(*others));
    struct call rest = *call;
    bool ok = true;
    rest.argv = others;
    rest.argc = 0;
    for (int i = 2; ok && i < call->argc; i += 2) {
        if (i + 1 == call->argc || !slice_is(call->argv[i], "slot")) {
            others[rest.argc++] = call->argv[i];
            if (i + 1 < call->argc) others[rest.argc++] = call->argv[i + 1];
        } else if (*slot != ANY_SLOT) {
            resp_error(call->reply, "ERR SLOT option can only be specified once");
            ok = false;
        } else {
            ok = cluster_slot_argument(call, i + 1, slot);
        }
    }
    ok = ok && scan_parse_options(&rest, 0, options);
    mem_free(others);
    return ok;
}

/* The one slot of all keys that match: a pin or a hash tag decides it before the first special character. */
static int slot_of_pattern(const struct database *db, struct slice pattern) {
    struct slice plain = {pattern.ptr, 0};
    if (pattern.ptr == NULL || db->keyspace->pins_changing) return ANY_SLOT;
    while (plain.len < pattern.len && memchr("*?[\\", pattern.ptr[plain.len], 4) == NULL)
        plain.len++;
    return plain.len == pattern.len ? database_slot(db, plain)
                                    : pins_slot_of_start(db->pins, db->number, plain);
}

static void scan_from(struct call *call, const struct scan_options *options, unsigned slot, uint64_t position,
                      bool one_slot) {
    struct scan_found found;
    unsigned end = slot + 1;
    while (!one_slot && end < SLOTS_COUNT && !database_hides(call->db, end))
        end++;
    uint64_t next = scan_find_keys(call, options, position * SLOTS_COUNT + slot, end, &found);
    if (next && next % SLOTS_COUNT < end)
        answer_cursor(call, next % SLOTS_COUNT, next / SLOTS_COUNT);
    else
        answer_cursor(call, one_slot ? SLOTS_COUNT : end, 0);
    scan_answer_keys(call, options, &found);
}

void cmd_clusterscan(struct call *call) {
    struct scan_options options;
    int64_t asked = ANY_SLOT;
    unsigned slot = 0;
    uint64_t position = 0;
    if (!cluster_is_on(call) || !parse_options(call, &options, &asked)) return;
    bool starts = cluster_scan_starts(call->argv);
    if (!starts && !parse_cursor(call, &slot, &position)) return;
    int matched = slot_of_pattern(call->db, options.pattern), only = asked != ANY_SLOT ? (int)asked : matched;
    if (!starts && asked != ANY_SLOT && slot != asked)
        resp_error(call->reply, "ERR Cursor slot mismatch with SLOT argument");
    else if (matched != ANY_SLOT && matched != only)
        answer_no_keys(call, SLOTS_COUNT);
    else if (only != ANY_SLOT && (starts || slot != (unsigned)only))
        answer_no_keys(call, starts || slot < (unsigned)only ? (unsigned)only : SLOTS_COUNT);
    else if (starts)
        answer_no_keys(call, 0);
    else
        scan_from(call, &options, slot, position, only != ANY_SLOT);
}
