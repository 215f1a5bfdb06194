/* SORT and SORT_RO.
 *
 *      options ─► the elements, copied ─► BY: a weight each ─► ordered ─► LIMIT ─► GET ─► reply or STORE
 *
 * Elements and weights are copied first, because a look-up by pattern may delete a key that is due, and with
 * it move or end what was borrowed. Where nothing is to be ordered, only the elements within LIMIT are
 * copied.
 *
 * A set has no order of its own, so what is stored of one is ordered by its bytes even if BY says not to.
 * Elements of equal weight are ordered by their bytes where weights are numbers, and else stay in the order
 * that they had.
 *
 * Who replays the command may find another order in a set, and in a hash fields that were due here: then the
 * journal gets the list that was stored. */
#include "commands/command_ids.h"
#include "common/base/buf.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/version.h"
#include "common/commands/across.h"
#include "common/slots/slots.h"
#include "server/commands/support/journal.h"
#include "server/keyspace/disk/disk.h"
#include "server/keyspace/disk/room.h"
#include "server/keyspace/request/sliced.h"
#include "server/keyspace/request/unit.h"
#include "server/types/hash/hash_deadlines.h"
#include "server/types/list/commands/list_common.h"
#include "server/types/string/string.h"
#include "server/value/value_commands.h"
#include <math.h>

struct request {
    bool may_store;
    bool descending, alphabetic;
    bool unordered; /* BY a pattern without a star */
    int by, store;  /* arguments; 0: none */
    int gets;       /* how many GETs there are; each is in the argument list */
    int64_t offset, count;
};

/* A piece of struct sorting's bytes: addresses change while those grow. */
struct piece {
    size_t at, len;
};

struct item {
    struct piece element, weight;
    union {
        double number; /* the weight, unless it is compared as text */
        uint64_t lead; /* otherwise its first eight bytes after those that all weights share */
    };
    bool without;     /* there is no such key or field to take a weight from */
    uint32_t arrival; /* decides where all else is equal */
};

struct sorting {
    struct call *call;
    const struct request *r;
    struct buf bytes;
    struct item *items; /* owned */
    size_t count, cap;
    size_t copied_bytes; /* of patterns' values from disk */
    bool has_fetched;    /* the latest look-up gave such a value */
    struct buf error;    /* for a pattern's value that cannot be read */
    bool by_chance;      /* a replay could come out otherwise */
};

/* --- arguments --- */

/* Whether the keys that a pattern names through the proxy are certainly on this server. The proxy has checked
 * the patterns of its own requests, but not those of scripts. */
static bool pattern_is_on_shard(const struct call *call, struct slice start) {
    const struct keyspace *ks = call->keyspace;
    int slot = pins_slot_of_start(call->db->pins, call->db->number, start);
    if (ks->borrowed) return true; /* the transaction fetches them */
    if (ks->conf.slotted)
        return slot >= 0 ? keyspace_serves_slot(ks, (unsigned)slot) : keyspace_serves_all_slots(ks);
    if (call->session->key_share == KEY_SHARE_ALL || !(call->flags & CALL_IN_SCRIPT)) return true;
    return slot >= 0 && call->session->key_share == KEY_SHARE_BY_TAG &&
           slice_eq(slots_tag(start), slots_tag(call->argv[1]));
}

/* With slots, a pattern must name keys of the slot that the sorted key is in, whatever the element is: by a
 * pin, or a tag before the star, since an element before the tag could bring one of its own. Otherwise it is
 * refused, and the error replied. */
static bool pattern_stays(struct call *call, struct slice pattern, const char *option) {
    const char *star = memchr(pattern.ptr, '*', pattern.len);
    if (star == NULL || (call->flags & CALL_REPLAYED)) return true;
    struct slice start = {pattern.ptr, (size_t)(star - pattern.ptr)};
    if (call->session->key_share != KEY_SHARE_UNKNOWN) {
        if (pattern_is_on_shard(call, start)) return true;
        resp_errorf(call->reply,
                    "ERR %s option of SORT may name keys of another shard. Begin the pattern with the {tag} "
                    "of the sorted key",
                    option);
        return false;
    }
    const bool *is_only_shard = call->module;
    if (!call->keyspace->conf.slotted ||
        (is_only_shard && *is_only_shard && pattern_is_on_shard(call, start)))
        return true;
    if (pins_slot_of_start(call->db->pins, call->db->number, start) == database_slot(call->db, call->argv[1]))
        return true;
    resp_errorf(call->reply,
                "ERR %s option of SORT denied in Cluster mode when keys formed by the pattern may be in "
                "different slots.",
                option);
    return false;
}

/* One option at `arg`; returns the arguments it took, 0 with the error replied. */
static int parse_option(struct call *call, int arg, struct request *r) {
    struct slice word = call->argv[arg];
    int left = call->argc - arg - 1;
    if (slice_is(word, "asc") || slice_is(word, "desc")) {
        r->descending = slice_is(word, "desc");
        return 1;
    }
    if (slice_is(word, "alpha")) {
        r->alphabetic = true;
        return 1;
    }
    if (slice_is(word, "limit") && left >= 2)
        return call_int64(call, arg + 1, &r->offset) && call_int64(call, arg + 2, &r->count) ? 3 : 0;
    if (slice_is(word, "store") && r->may_store && left >= 1) {
        r->store = arg + 1;
        return 2;
    }
    if (slice_is(word, "by") && left >= 1) {
        r->by = arg + 1;
        struct slice pattern = call->argv[r->by];
        if (memchr(pattern.ptr, '*', pattern.len) == NULL) r->unordered = true;
        return pattern_stays(call, pattern, "BY") ? 2 : 0;
    }
    if (slice_is(word, "get") && left >= 1) {
        r->gets++;
        return pattern_stays(call, call->argv[arg + 1], "GET") ? 2 : 0;
    }
    resp_error(call->reply, ERR_SYNTAX);
    return 0;
}

static bool parse(struct call *call, struct request *r) {
    for (int arg = 2; arg < call->argc;) {
        int took = parse_option(call, arg, r);
        if (took == 0) return false;
        arg += took;
    }
    return true;
}

/* The pattern of the next GET at or behind *arg, which moves on behind it. */
static struct slice next_get(const struct call *call, int *arg) {
    for (;;) {
        int at = *arg;
        struct slice word = call->argv[at];
        *arg += slice_is(word, "limit") ? 3 : slice_is(word, "by") || slice_is(word, "store") ? 2 : 1;
        if (!slice_is(word, "get")) continue;
        *arg = at + 2;
        return call->argv[at + 1];
    }
}

/* --- looking up by pattern --- */

struct lookup {
    struct buf name;
    char scratch[STRING_VIEW_CHARS > LISTPACK_INT_CHARS ? STRING_VIEW_CHARS : LISTPACK_INT_CHARS];
};

static const char *find_bytes(struct slice in, const char *two) {
    return in.len ? memmem(in.ptr, in.len, two, 2) : NULL;
}

static uint64_t fetched_values(const struct keyspace *ks) {
    return ks->disk ? ks->disk->stats.fetched : 0;
}

/* What the pattern gives for an element: `#` the element itself, `key_*` the string at the key with the
 * element for the star, `key_*->field` that field of the hash there. False: there is no such thing. Borrowed
 * until the next look-up. */
static bool look_up(struct sorting *s, struct lookup *l, struct slice pattern, struct slice element,
                    struct slice *out) {
    pace(1);
    s->has_fetched = false;
    if (pattern.len == 1 && pattern.ptr[0] == '#') {
        *out = element;
        return true;
    }
    const char *star = memchr(pattern.ptr, '*', pattern.len), *end = pattern.ptr + pattern.len;
    if (star == NULL) return false;
    struct slice behind = {star + 1, (size_t)(end - star - 1)}, field = {NULL, 0};
    const char *arrow = find_bytes(behind, "->");
    if (arrow && arrow + 2 < end) {
        field = (struct slice){arrow + 2, (size_t)(end - arrow - 2)};
        behind.len = (size_t)(arrow - behind.ptr);
    }
    buf_clear(&l->name);
    buf_append(&l->name, pattern.ptr, (size_t)(star - pattern.ptr));
    buf_append_slice(&l->name, element);
    buf_append_slice(&l->name, behind);

    const char *error = NULL;
    uint64_t fetched = fetched_values(s->call->keyspace);
    const struct entry *e =
        s->error.len ? NULL : sliced_read_by_pattern(s->call, buf_slice(&l->name), &error);
    if (error) buf_append_str(&s->error, error);
    s->has_fetched = fetched != fetched_values(s->call->keyspace);
    if (e == NULL || entry_type(e) != (field.ptr ? VALUE_HASH : VALUE_STRING)) return false;
    int64_t next = field.ptr ? hash_next_deadline(e) : ENTRY_NO_DEADLINE;
    if (next != ENTRY_NO_DEADLINE && next < s->call->now_ms) s->by_chance = true; /* due fields wait in it */
    if (field.ptr) return hash_get(e, field, l->scratch, out);
    *out = string_view(e, l->scratch);
    return true;
}

/* The values that patterns name may be many times the memory, if they are on disk. */
static void count_copy(struct sorting *s, size_t bytes) {
    if (likely(!s->has_fetched)) return;
    s->copied_bytes += bytes;
    if (s->copied_bytes > disk_request_bytes_max(s->call->keyspace) && s->error.len == 0 &&
        !(s->call->flags & CALL_REPLAYED))
        buf_append_str(&s->error, DISK_REQUEST_ERROR);
}

/* --- loading --- */

static struct slice text_of(const struct sorting *s, struct piece piece) {
    return (struct slice){s->bytes.ptr + piece.at, piece.len};
}

static struct piece keep(struct sorting *s, struct slice text) {
    struct piece piece = {s->bytes.len, text.len};
    buf_append_slice(&s->bytes, text);
    return piece;
}

/* A yield point. It grows the bytes ahead of `keep`, which cannot yield while it has a pattern's value. */
static void pace_and_reserve(struct sorting *s) {
    struct buf *b = &s->bytes;
    if (!pace_is_on()) return;
    pace(1);
    if (b->len <= b->cap - b->cap / 16) return;
    b->cap *= 2;
    b->ptr = pace_grow(b->ptr, b->len, b->cap + 1);
}

static void load_one(void *arg, struct slice element) {
    struct sorting *s = arg;
    pace_and_reserve(s);
    if (s->count == s->cap) {
        s->cap = s->cap ? s->cap * 2 : 64;
        s->items = pace_grow(s->items, s->count * sizeof(*s->items), s->cap * sizeof(*s->items));
    }
    s->items[s->count] = (struct item){.element = keep(s, element), .arrival = (uint32_t)s->count};
    s->count++;
}

/* Where LIMIT begins and ends among `n` elements. */
static void limit(const struct request *r, size_t n, size_t *start, size_t *count) {
    *start = r->offset < 0 ? 0 : (uint64_t)r->offset < n ? (size_t)r->offset : n;
    *count = r->count < 0 || (uint64_t)r->count > n - *start ? n - *start : (size_t)r->count;
}

/* With `limited`, loads only what LIMIT leaves of the value in its own order. */
static void load(struct sorting *s, const struct entry *e, bool limited) {
    const struct sort_ops *ops = &type_of(e)->sort;
    size_t start = 0, count = ops->count(e);
    if (limited) limit(s->r, count, &start, &count);
    if (count)
        ops->range(e, start, count, limited && s->r->descending, &(struct element_visitor){load_one, s});
}

/* --- ordering --- */

static bool read_number(struct slice text, double *out) {
    bool in_range;
    if (!num_parse_strtod(text.ptr, text.len, out, &in_range)) return false;
    /* For strtod, the tiniest numbers are out of range although a double holds them. */
    return in_range || (*out != 0 && isfinite(*out) && version_announces_at_least(8, 8));
}

/* False: a weight is no number. The keys behind it are looked at all the same: those that are missed are
 * events. */
static bool weigh(struct sorting *s, struct slice by) {
    struct lookup l = {0};
    bool right = true;
    for (size_t i = 0; i < s->count; i++) {
        pace_and_reserve(s);
        struct item *item = &s->items[i];
        struct slice weight = text_of(s, item->element);
        if (by.ptr && !look_up(s, &l, by, weight, &weight)) {
            item->without = true;
            continue;
        }
        if (!s->r->alphabetic)
            right = read_number(weight, &item->number) && right;
        else if (by.ptr)
            item->weight = keep(s, weight);
        else
            item->weight = item->element;
        count_copy(s, item->weight.len);
    }
    buf_deinit(&l.name);
    return right;
}

/* Lets most comparisons of texts do without reading them. */
static void note_leads(struct sorting *s) {
    struct slice first = text_of(s, s->items[0].weight);
    size_t shared = first.len;
    for (size_t i = 1; i < s->count && shared > 0; i++) {
        struct slice weight = text_of(s, s->items[i].weight);
        size_t same = 0;
        while (same < shared && same < weight.len && weight.ptr[same] == first.ptr[same])
            same++;
        shared = same;
        pace(1);
    }
    for (size_t i = 0; i < s->count; i++) {
        struct slice weight = text_of(s, s->items[i].weight);
        uint64_t lead = 0;
        for (size_t at = shared; at < shared + sizeof(lead); at++)
            lead = lead << 8 | (at < weight.len ? (unsigned char)weight.ptr[at] : 0);
        s->items[i].lead = lead;
        pace(1);
    }
}

static int compare_weights(const struct sorting *s, const struct item *a, const struct item *b) {
    if (!s->r->alphabetic) return a->number < b->number ? -1 : a->number > b->number;
    if (a->without || b->without) return b->without - a->without;
    if (a->lead != b->lead) return a->lead < b->lead ? -1 : 1;
    return slice_cmp(text_of(s, a->weight), text_of(s, b->weight));
}

static int compare(const void *left, const void *right, void *arg) {
    const struct sorting *s = arg;
    const struct item *a = left, *b = right;
    int order = compare_weights(s, a, b);
    if (order == 0 && !s->r->alphabetic) order = slice_cmp(text_of(s, a->element), text_of(s, b->element));
    if (order == 0) return a->arrival < b->arrival ? -1 : a->arrival > b->arrival;
    return s->r->descending ? -order : order;
}

/* --- answering --- */

static void answer(struct sorting *s, const struct item *items, size_t count) {
    struct call *call = s->call;
    struct lookup l = {0};
    resp_array(call->reply, s->r->gets ? count * (size_t)s->r->gets : count);
    for (size_t i = 0; i < count; i++) {
        struct slice element = text_of(s, items[i].element), value;
        pace_bytes(element.len);
        if (s->r->gets == 0) resp_bulk_slice(call->reply, element);
        for (int g = 0, arg = 2; g < s->r->gets; g++) {
            if (look_up(s, &l, next_get(call, &arg), element, &value)) {
                count_copy(s, value.len);
                resp_bulk_slice(call->reply, value);
            } else {
                resp_null(call->reply);
            }
        }
    }
    buf_deinit(&l.name);
}

static bool journal_one(void *arg, struct slice element) {
    journal_element(arg, element);
    return true;
}

/* What was stored, instead of how it came about. */
static void journal_list(struct call *call, struct slice name, const struct entry *list) {
    unit_journal(call, (struct slice[]){SLICE("DEL"), name}, 2);
    struct journal_elements elements = {.call = call, .name = SLICE("RPUSH"), .key = name};
    if (list) list_range(list, 0, SIZE_MAX, false, journal_one, &elements);
    journal_elements_end(&elements);
    const struct entry *old = key_read_name(call, call->db, name, KEY_NO_TOUCH | KEY_NO_STATS);
    if (list && old && entry_is_blessed(old)) unit_journal(call, BLESS_COMMAND("SET", name));
}

/* What is not there becomes an empty element. */
static void store(struct sorting *s, const struct item *items, size_t count) {
    struct call *call = s->call;
    struct lookup l = {0};
    struct list_rules rules = list_rules_of(call);
    struct entry *list = list_create(call->argv[s->r->store]);
    size_t stored = s->r->gets ? count * (size_t)s->r->gets : count;
    for (size_t i = 0; i < count; i++) {
        struct slice element = text_of(s, items[i].element), value;
        pace_bytes(element.len);
        if (s->r->gets == 0) list = list_push(list, &element, 1, false, &rules);
        for (int g = 0, arg = 2; g < s->r->gets; g++) {
            if (!look_up(s, &l, next_get(call, &arg), element, &value)) value = SLICE("");
            count_copy(s, value.len);
            list = list_push(list, &value, 1, false, &rules);
        }
    }
    buf_deinit(&l.name);

    if (s->error.len) value_free(list);
    if (s->error.len || !sliced_commit(list)) return;
    if (stored == 0) value_free(list);
    if (stored == 0) list = NULL;
    /* A replica lacks the keys of other shards, and cannot wait for values on its disk. */
    bool may_lack_values = (call->keyspace->borrowed || call->keyspace->disk) &&
                           command_next_pattern(call->spec, call->argv, call->argc, 0);
    if (s->by_chance || may_lack_values) journal_list(call, call->argv[s->r->store], list);
    key_store_result(call, s->r->store, list, NOTIFY_LIST, "sortstore", stored);
    resp_int(call->reply, (int64_t)stored);
}

static void run(struct sorting *s, const struct entry *e) {
    const struct request *r = s->r;
    struct call *call = s->call;
    bool set = e && !type_of(e)->sort.ordered;
    size_t start = 0, count;
    s->by_chance = set && r->alphabetic && r->by; /* otherwise the bytes decide in the end */
    if (e) load(s, e, r->unordered && !set);
    count = s->count;
    if (set || !r->unordered) limit(r, s->count, &start, &count);
    if (!r->unordered && s->count) {
        if (!weigh(s, r->by ? call->argv[r->by] : (struct slice){NULL, 0})) {
            resp_error(call->reply, "ERR One or more scores can't be converted into double");
            return;
        }
        if (r->alphabetic) note_leads(s);
        pace_sort(s->items, s->count, sizeof(*s->items), compare, s);
    }
    const struct item *items = count ? s->items + start : NULL;
    if (r->store)
        store(s, items, count);
    else
        answer(s, items, count);
}

static void sort(struct call *call, bool may_store) {
    struct request r = {.may_store = may_store, .count = -1};
    if (!parse(call, &r)) return;
    const struct entry *e = key_read(call, 1, KEY_TOUCH);
    if (e && type_of(e)->sort.range == NULL) {
        resp_error(call->reply, ERR_WRONG_TYPE);
        return;
    }
    if (e && !type_of(e)->sort.ordered && r.unordered && (r.store || (call->flags & CALL_IN_SCRIPT))) {
        r.unordered = false;
        r.alphabetic = true;
        r.by = 0;
    }
    struct sorting s = {.call = call, .r = &r};
    struct resp_mark mark = resp_mark(call->reply);
    run(&s, e);
    if (s.error.len) {
        resp_truncate(call->reply, mark);
        resp_error_slice(call->reply, buf_slice(&s.error));
    }
    buf_deinit(&s.error);
    buf_deinit(&s.bytes);
    mem_free(s.items);
}

static void cmd_sort(struct call *call) {
    sort(call, true);
}

static void cmd_sort_ro(struct call *call) {
    sort(call, false);
}

const struct command_binding sort_bindings[] = {
    {CMD_SORT, cmd_sort}, {CMD_SORT_RO, cmd_sort_ro}, COMMAND_BINDINGS_END};
