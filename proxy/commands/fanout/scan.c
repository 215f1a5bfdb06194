/* The cursor carries the whole state, so any proxy can go on with it. Both of its forms are below 2^53, which
 * JavaScript can hold.
 *
 *      by slot    see common/commands/key_search.h
 *      by shard   │ 0 │ fallback (1) │ cursor of the server (37 bits) │ mark (4) │ shard (10) │
 *
 * Once slots have begun to move, the scan goes by slot, with CLUSTERSCAN. That is routed and redirected like
 * a key, so each slot is read from its owner of the moment. The server starts a slot anew if the fingerprint
 * is not its own. A scan by shard from before the first move begins again. Until then cursors keep the form
 * that older proxies understand. If a server refuses CLUSTERSCAN, the scan begins again by shard, with the
 * fallback bit set so that it stays that way.
 *
 * A server's cursor is below the number of its buckets. When a server is through, the next shard begins with
 * cursor 0; after the last one the answer is 0. A shard that had nothing at all is passed over in the same
 * call. What SCAN guarantees holds shard by shard, so it holds for all.
 *
 * A shard keeps its number whatever becomes of its servers. But a cursor means something to the server alone
 * that gave it: the mark is of its address, and where another one is primary now, the shard begins anew. Some
 * keys come twice then, and none is missed. A server's cursor below 2^28 carries 8 more bits of the mark:
 * │ 1 │ mark (8) │ cursor (28) │. An older proxy passes these on, and servers ignore a cursor's high bits.
 *
 * Queue pins give keys other slots without an operator. Once they are used, the scan goes by slot too, and
 * the top bits of the position say which of them were in force. A scan begins again if those have changed.
 *
 * BLESS SCAN goes the same ways. By slot, it is CLUSTERSCAN with the option BLESS. */
#include "proxy/commands/fanout/scan.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/commands/key_search.h"
#include "common/record/queue_pins.h"
#include "common/resp/resp_reply.h"
#include "proxy/clients/deferred.h"
#include "proxy/commands/fanout/cut_cursors.h"
#include "proxy/commands/fanout/gather.h"
#include "proxy/ordering/outage.h"

#define SHARD_BITS       10
#define MARK_BITS        4
#define CURSOR_BITS      37
#define FALLBACK         ((uint64_t)1 << (SHARD_BITS + MARK_BITS + CURSOR_BITS))
#define SHORT_BITS       28
#define SHORT_FLAG       ((uint64_t)1 << (CURSOR_BITS - SHORT_BITS - 1))
#define EMPTY_RANGES_MAX 32
_Static_assert(TOPOLOGY_SHARDS_MAX <= 1 << SHARD_BITS, "a cursor names any shard");

struct scan {
    struct slice *words; /* owned, with their bytes; the cursor's is replaced */
    int count;
    bool is_fallback;
    uint8_t queue_pins;    /* in force when this call began */
    unsigned empty_ranges; /* passed over in this call */

    /* The latest question to a shard, which is repeated after a failover. */
    struct outage_wait wait;
    uint16_t shard;
    uint64_t position, server; /* upstream.name_hash */
};

static void scan_free(struct scan *scan) {
    mem_free(scan->words);
    mem_free_sized(scan, sizeof(*scan));
}

/* A scan that may have missed moved keys must not end. */
static uint64_t with_queue_pins(const struct topology *map, const struct scan *scan, uint64_t cursor) {
    if (!map->queue_pins.are_used) return cursor;
    if (cursor == 0 && (map->queue_pins.may_change || map->queue_pins.in_force != scan->queue_pins))
        cursor = SLOT_CURSOR_FLAG + SLOTS_COUNT;
    return queue_pins_mark_cursor(cursor, scan->queue_pins);
}

/* Where a scan by slot goes on. */
static uint64_t without_queue_pins(const struct topology *map, uint64_t cursor) {
    if (!slot_cursor_is(cursor)) return 0;
    if (!map->queue_pins.are_used) return cursor;
    return queue_pins_resume_cursor(cursor, map->queue_pins.in_force);
}

/* `keys` is the rest of a server's reply. */
static void write_reply(struct request *whole, const struct scan *scan, uint64_t cursor, struct slice keys) {
    char text[NUM_INT64_CHARS_MAX];
    if (whole->client) cursor = with_queue_pins(whole->client->servers->map, scan, cursor);
    uint64_t position_end =
        slot_cursor_is(cursor) ? SLOT_CURSOR_FLAG : (uint64_t)1 << (SHARD_BITS + MARK_BITS + SHORT_BITS);
    if (whole->client) cursor = cut_cursors_give(whole->client, cursor, position_end - 1);
    size_t len = num_format_uint64(text, cursor);
    buf_printf(&whole->reply, "*2\r\n$%zu\r\n%.*s\r\n", len, (int)len, text);
    buf_append_slice(&whole->reply, keys);
}

/* --- by shard --- */

static bool answered(struct gather *g);

static void ask(struct scan *scan, uint16_t shard, uint64_t position) {
    struct request *whole = scan->wait.whole;
    char text[NUM_INT64_CHARS_MAX];
    scan->shard = shard;
    scan->position = position;
    scan->server = servers_upstream(whole->client->servers, shard)->name_hash;
    int at = command_cursor_arg(whole->spec);
    scan->words[0] = SLICE("BLESS");
    scan->words[at - 1] = SLICE("SCAN");
    scan->words[at] = (struct slice){text, num_format_uint64(text, position)};
    gather_one_more(whole, shard, scan->words, scan->count, answered, scan);
}

static uint64_t mark_of(struct servers *s, uint16_t shard) {
    return servers_upstream(s, shard)->name_hash & ((1 << MARK_BITS) - 1);
}

/* What stands above a short cursor. */
static uint64_t high_mark_of(struct servers *s, uint16_t shard) {
    return SHORT_FLAG | (servers_upstream(s, shard)->name_hash >> MARK_BITS) % SHORT_FLAG;
}

/* The shard is through and had nothing: the next one may have. */
static bool is_barren(const struct buf *reply) {
    return reply->len == 15 && memcmp(reply->ptr, "*2\r\n$1\r\n0\r\n*0\r\n", 15) == 0;
}

/* The shard's reply with our cursor in it. False: it is no reply to SCAN. */
static bool translate(struct servers *s, const struct merge_part *part, const struct scan *scan,
                      struct request *whole) {
    const char *at = part->reply.ptr, *end = at + part->reply.len;
    struct resp_token head, cursor;
    uint64_t position, shard = part->first;
    if (!resp_token_next(&at, end, &head) || head.type != '*' || head.count != 2) return false;
    if (!resp_token_next(&at, end, &cursor) || !num_parse_uint64(cursor.text.ptr, cursor.text.len, &position))
        return false;
    if (position >> SHORT_BITS >= SHORT_FLAG) return false;
    uint64_t next = servers_next(s, (unsigned)shard + 1);
    if (next == s->map->shard_count) next = 0;
    if (position && topology_has_shard(s->map, shard)) {
        if (position >> SHORT_BITS == 0) position |= high_mark_of(s, (uint16_t)shard) << SHORT_BITS;
        next = position << (MARK_BITS + SHARD_BITS) | mark_of(s, (uint16_t)shard) << SHARD_BITS | shard;
    }
    write_reply(whole, scan, next && scan->is_fallback ? next | FALLBACK : next,
                (struct slice){at, (size_t)(end - at)});
    return true;
}

static bool has_new_primary(struct servers *s, const struct scan *scan) {
    return servers_upstream(s, scan->shard)->name_hash != scan->server;
}

static void ask_again(struct thread *t, struct outage_wait *wait) {
    struct scan *scan = LIST_OWNER(wait, struct scan, wait);
    const struct client *c = wait->whole->client;
    if (c && !t->closing && topology_has_shard(c->servers->map, scan->shard)) {
        ask(scan, scan->shard, has_new_primary(c->servers, scan) ? 0 : scan->position);
        return;
    }
    buf_append_str(&wait->whole->reply, "-TRYAGAIN the shard was removed during the scan\r\n");
    deferred_finish(t, wait->whole);
    scan_free(scan);
}

/* A former primary's cursor must not get the mark of its successor, however late the request is. */
static bool asks_again(struct servers *s, struct scan *scan, const struct buf *reply) {
    if (scan->wait.whole->client == NULL || !topology_has_shard(s->map, scan->shard)) return false;
    if (has_new_primary(s, scan)) {
        outage_pause(s->thread, &scan->wait);
        return true;
    }
    return merge_is_outage(reply) && s->map->shards[scan->shard].group &&
           outage_repeats(s->thread, &scan->wait, SLICE(""), servers_upstream(s, scan->shard));
}

static bool answered(struct gather *g) {
    struct scan *scan = g->owner;
    struct request *whole = g->whole;
    struct servers *s = g->clients->servers;
    const struct merge_part *part = &g->parts[0];
    uint16_t next = servers_next(s, part->first + 1);
    if (asks_again(s, scan, &part->reply)) return false;
    if (whole->client && is_barren(&part->reply) && next < s->map->shard_count) {
        ask(scan, next, 0);
        return false;
    }
    if (merge_is_error(&part->reply))
        buf_append_slice(&whole->reply, buf_slice(&part->reply));
    else if (!translate(s, part, scan, whole))
        buf_append_str(&whole->reply, "-ERR the shard's reply is none to SCAN\r\n");
    scan_free(scan);
    return true;
}

/* --- by slot --- */

static bool slot_answered(struct gather *g);

static void ask_slot(struct scan *scan, uint64_t cursor) {
    struct request *whole = scan->wait.whole;
    char text[SLOT_CURSOR_CHARS_MAX];
    scan->words[0] = SLICE("CLUSTERSCAN");
    scan->words[1] = slot_cursor_print(cursor, text);
    if (whole->spec->id == CMD_BLESS_SCAN) scan->words[2] = SLICE("BLESS");
    gather_place_more(whole, cursor % SLOTS_COUNT, scan->words, scan->count, slot_answered, scan);
}

static bool lacks_clusterscan(struct slice reply) {
    return resp_is_error(reply, ERROR_UNKNOWN) || resp_is_error(reply, ERROR_NOPERM) ||
           resp_is_error(reply, ERROR_NO_CLUSTER);
}

static bool slot_answered(struct gather *g) {
    struct scan *scan = g->owner;
    struct request *whole = g->whole;
    struct servers *s = g->clients->servers;
    const struct buf *reply = &g->parts[0].reply;
    const char *at = reply->ptr, *end = at + reply->len;
    struct resp_token head, text;
    uint64_t cursor;
    bool may_ask = whole->client && !g->clients->thread->closing && servers_next(s, 0) < s->map->shard_count;
    if (may_ask && lacks_clusterscan(buf_slice(reply))) {
        scan->is_fallback = true;
        ask(scan, servers_next(s, 0), 0);
        return false;
    }
    if (merge_is_error(reply)) {
        buf_append_slice(&whole->reply, buf_slice(reply));
    } else if (!resp_token_next(&at, end, &head) || head.type != '*' || head.count != 2 ||
               !resp_token_next(&at, end, &text) || !slot_cursor_parse(text.text, &cursor)) {
        buf_append_str(&whole->reply, "-ERR the shard's reply to CLUSTERSCAN is not valid\r\n");
    } else {
        struct slice keys = {at, (size_t)(end - at)};
        bool starts_slot = cursor && cursor % SLOT_CURSOR_FLAG < SLOTS_COUNT;
        /* A range of slots had no keys, and the next one is at another shard. */
        if (may_ask && starts_slot && slice_eq(keys, SLICE("*0\r\n")) &&
            servers_owner(s, cursor % SLOTS_COUNT) != servers_owner(s, (cursor - 1) % SLOTS_COUNT) &&
            ++scan->empty_ranges < EMPTY_RANGES_MAX) {
            ask_slot(scan, cursor);
            return false;
        }
        /* Any fingerprint serves at a slot's start. With 1, the cut cursor differs from a shard's start. */
        write_reply(whole, scan, starts_slot ? cursor + SLOTS_COUNT : cursor, keys);
    }
    scan_free(scan);
    return true;
}

static bool goes_by_slot(const struct topology *map, uint64_t cursor) {
    if (slot_cursor_is(cursor)) return !map->is_pool;
    return map->can_migrate && (map->has_migrated || map->queue_pins.are_used) && cursor < FALLBACK;
}

/* --- the command --- */

static struct scan *scan_create(struct client *c, const struct command_spec *spec, const struct slice *argv,
                                int argc) {
    struct scan *scan = mem_zalloc(sizeof(*scan));
    scan->wait = outage_wait_of(deferred_create(c, spec), ask_again);
    scan->count = argc;
    scan->queue_pins = c->servers->map->queue_pins.in_force;
    scan->words = slices_copy(argv, argc);
    return scan;
}

void scan_run(struct client *c, const struct command_spec *spec, const struct slice *argv, int argc) {
    struct servers *s = c->servers;
    uint64_t cursor;
    if (!cut_cursors_parse(c, argv[command_cursor_arg(spec)], &cursor)) {
        client_reply_error(c, "ERR invalid cursor");
        return;
    }
    if (goes_by_slot(s->map, cursor) && command_scans_by_slot(spec, argv, argc)) {
        ask_slot(scan_create(c, spec, argv, argc), without_queue_pins(s->map, cursor));
        return;
    }
    unsigned shard = cursor & ((1 << SHARD_BITS) - 1);
    uint64_t mark = cursor >> SHARD_BITS & ((1 << MARK_BITS) - 1),
             position = (cursor & ~FALLBACK) >> (MARK_BITS + SHARD_BITS);
    uint16_t asked = servers_next(s, shard);
    if (asked >= s->map->shard_count) { /* of a map that is gone: it ends here */
        struct resp_writer *reply = client_reply_begin(c);
        resp_array(reply, 2);
        resp_bulk_cstr(reply, "0");
        resp_array(reply, 0);
        client_reply_end(c);
        return;
    }
    if (asked != shard || mark != mark_of(s, asked)) position = 0;
    if (position >> SHORT_BITS >= SHORT_FLAG)
        position =
            position >> SHORT_BITS == high_mark_of(s, asked) ? position % ((uint64_t)1 << SHORT_BITS) : 0;
    struct scan *scan = scan_create(c, spec, argv, argc);
    scan->is_fallback = cursor & FALLBACK;
    ask(scan, asked, position);
}
