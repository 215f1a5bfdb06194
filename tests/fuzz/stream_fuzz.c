/* A program of changes to a stream, beside arrays of its entries and of what is pending: after each both say
 * the same; a walk hands out what was there when it began; copies and what is dumped and read again are
 * alike.
 *
 *      the first byte chooses the limits of nodes and how the stream begins: empty, or as hostile bytes say;
 *      then four bytes an operation: what | how many or which | two of an id or a number
 *
 * Hostile bytes become nodes in RDB's form: entries of few fields with flags, distances and counts that may
 * be false, and integers that may be wider than they need be. What is refused leaves nothing behind; what is
 * taken is changed like any other stream. */
#include "common/base/buf.h"
#include "common/base/panic.h"
#include "common/base/slab.h"
#include "server/ds/listpack.h"
#include "server/rdb/rdb_format.h"
#include "server/rdb/rdb_out.h"
#include "server/types/stream/rdb_stream.h"
#include "server/types/stream/stream_walk.h"
#include "server/value/rdb_dump.h"
#include "server/value/value_walk.h"
#include "tests/fuzz/low_limits.h"
#include <stdio.h>
#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define ENTRIES_MAX 1500
#define PENDING_MAX 200
#define PAIRS_MAX   4
#define VALUE_MAX   200
#define GROUPS      3
#define CONSUMERS   4

enum operation {
    APPEND,
    APPEND_RUN,
    DELETE_ENTRY,
    DELETE_ID,
    TRIM_LENGTH,
    TRIM_ID,
    RANGE,
    COPY,
    DUMP,
    WALK_BEGIN,
    WALK_STEP,
    GROUP,
    CONSUMER,
    DELIVER,
    ACKNOWLEDGE,
    ADVANCE,
    OPERATIONS
};

struct item {
    struct stream_id id;
    uint64_t mark; /* of its fields and values */
};
struct pending {
    struct stream_id id;
    int64_t delivered_ms;
    unsigned consumer;
};
struct group {
    bool there, consumers[CONSUMERS];
    struct pending pending[PENDING_MAX]; /* ascending */
    size_t count;
};
struct content {
    struct item items[ENTRIES_MAX]; /* ascending */
    size_t count;
    struct group groups[GROUPS];
};

struct world {
    struct entry *e;
    struct stream *s;
    struct stream_rules rules;
    struct content now;
    uint64_t added;
    int64_t clock_ms;
    struct value_walk *walk;
    bool walking, head_told;
    struct content at_epoch; /* its groups are taken off as they are told */
    size_t visited;
    struct stream_head head;
};

/* Low limits for what the stream is not; only read_again needs them. */
static struct hash_secret secret;
static struct value_rules rdb_rules = {.limits = &low_limits, .secret = &secret, .now_ms = 1700000000000};

static struct slice name(char kind, unsigned which, char room[3]) {
    snprintf(room, 3, "%c%u", kind, which % 10);
    return (struct slice){room, 2};
}

/* --- entries --- */

static uint64_t mark_text(uint64_t mark, struct slice text) {
    for (size_t i = 0; i < text.len; i++)
        mark = (mark ^ (unsigned char)text.ptr[i]) * 0x100000001b3;
    return (mark ^ text.len) * 0x100000001b3 + 1;
}

static uint64_t mark_entry(const struct stream_node *n, const struct stream_entry *e) {
    struct stream_pairs pairs;
    struct slice field, value;
    uint64_t mark = 0;
    size_t count = 0;
    stream_pairs_begin(&pairs, n, e);
    for (; stream_pairs_next(&pairs, &field, &value); count++)
        mark = mark_text(mark_text(mark, field), value);
    must(count == e->field_count);
    return mark;
}

/* The pairs of that number: most have the same fields; `room` has 2 * PAIRS_MAX texts. */
static size_t make_pairs(unsigned number, struct slice *pairs, char (*room)[VALUE_MAX]) {
    static const size_t lengths[] = {0, 3, 20, 63, 64, 130, VALUE_MAX};
    size_t count = number % 8 < 5 ? 2 : 1 + number % PAIRS_MAX;
    for (size_t i = 0; i < 2 * count; i++) {
        size_t len = lengths[(number >> 3) % 7];
        if (i % 2 == 0)
            len = (size_t)snprintf(room[i], VALUE_MAX, "f%u", (unsigned)(i + (number % 8 == 4)));
        else if (number & 1)
            len = (size_t)snprintf(room[i], VALUE_MAX, "%d", (int)(number * (i - 2)));
        else
            memset(room[i], 'a' + (int)(number % 23), len);
        pairs[i] = (struct slice){room[i], len};
    }
    return count;
}

static void append(struct world *w, struct stream_id id, unsigned number) {
    static char room[2 * PAIRS_MAX][VALUE_MAX];
    struct slice pairs[2 * PAIRS_MAX];
    size_t count = make_pairs(number, pairs, room);
    bool fits = stream_id_less(w->s->last_id, id);
    if (fits && w->now.count == ENTRIES_MAX) return;
    must(stream_append(w->s, id, pairs, count, &w->rules) == (fits ? STREAM_ADDED : STREAM_ID_TOO_SMALL));
    if (!fits) return;
    uint64_t mark = 0;
    for (size_t i = 0; i < 2 * count; i++)
        mark = mark_text(mark, pairs[i]);
    w->now.items[w->now.count++] = (struct item){id, mark};
    w->added++;
}

static void append_run(struct world *w, unsigned count, unsigned step, unsigned number) {
    for (; count > 0; count--) {
        struct stream_id id = w->s->last_id;
        if (!stream_id_step_up(&id)) return;
        if (step % 4 == 0 && id.ms < UINT64_MAX / 2) id = (struct stream_id){id.ms + step, 0};
        append(w, id, number++);
    }
}

/* An id from two bytes; the highest stand for what is far away. */
static struct stream_id id_of(uint8_t ms, uint8_t seq) {
    static const uint64_t far[] = {1 << 20, UINT32_MAX, INT64_MAX, UINT64_MAX};
    return (struct stream_id){ms < 252 ? ms : far[ms - 252], seq < 252 ? seq : far[seq - 252]};
}

static void cut(struct content *c, size_t at, size_t count) {
    memmove(c->items + at, c->items + at + count, (c->count - at - count) * sizeof(*c->items));
    c->count -= count;
}

static void delete_id(struct world *w, struct stream_id id) {
    size_t at = 0;
    while (at < w->now.count && !stream_id_eq(w->now.items[at].id, id))
        at++;
    bool there = at < w->now.count;
    must(stream_has(w->s, id) == there);
    must(stream_delete(w->s, id) == there);
    if (there) cut(&w->now, at, 1);
}

static void trim(struct world *w, struct stream_trim trim) {
    size_t want = 0;
    if (trim.by == STREAM_TRIM_MAXLEN && trim.max_len < w->now.count) want = w->now.count - trim.max_len;
    if (trim.by == STREAM_TRIM_MINID)
        while (want < w->now.count && stream_id_less(w->now.items[want].id, trim.min_id))
            want++;
    uint64_t trimmed = stream_trim(w->s, &trim);
    must(trim.whole_nodes ? trimmed <= want : trimmed == want);
    must(trim.limit == 0 || trimmed <= trim.limit);
    cut(&w->now, 0, trimmed);
}

/* --- comparing --- */

static void check_range(const struct stream *s, const struct content *c, struct stream_id from,
                        struct stream_id to, bool reverse) {
    size_t low = 0, high = c->count;
    while (low < high && stream_id_less(c->items[low].id, from))
        low++;
    while (high > low && stream_id_less(to, c->items[high - 1].id))
        high--;
    struct stream_range r;
    stream_range_begin(&r, s, from, to, reverse);
    while (stream_range_next(&r)) {
        must(low < high);
        const struct item *item = &c->items[reverse ? --high : low++];
        must(stream_id_eq(r.entry.id, item->id));
        must(mark_entry(&r.node, &r.entry) == item->mark);
    }
    must(low == high);
}

static void check_group(const struct stream_group *g, const struct group *m) {
    char room[3];
    size_t at = 0, of_consumers = 0;
    struct id_cursor c;
    must(m->there && g->pending.count == m->count);
    for (bool more = id_cursor_seek(&c, &g->pending, STREAM_ID_MIN); more; more = id_cursor_next(&c), at++) {
        const struct stream_nack *nack = c.value;
        const struct pending *p = &m->pending[at];
        must(stream_id_eq(c.id, p->id) && nack->delivered_ms == p->delivered_ms);
        must(slice_eq(stream_consumer_name(nack->consumer), name('c', p->consumer, room)));
        must(id_tree_find(&nack->consumer->pending, c.id) != NULL);
    }
    must(at == m->count);
    for (unsigned i = 0; i < CONSUMERS; i++) {
        const struct stream_consumer *consumer = stream_consumer_find(g, name('c', i, room));
        must((consumer != NULL) == m->consumers[i]);
        if (consumer) of_consumers += consumer->pending.count;
    }
    must(of_consumers == m->count);
}

static void check_groups(const struct stream *s, const struct content *c) {
    char room[3];
    for (unsigned i = 0; i < GROUPS; i++) {
        const struct stream_group *g = stream_group_find(s, name('g', i, room));
        must((g != NULL) == c->groups[i].there);
        if (g) check_group(g, &c->groups[i]);
    }
}

/* Nodes are such as a reader takes; what they count agrees with what there is. */
static void check_nodes(const struct stream *s) {
    struct id_cursor at;
    uint64_t live = 0;
    size_t bytes = 0;
    id_tree_verify(&s->nodes);
    for (bool more = id_cursor_seek(&at, &s->nodes, STREAM_ID_MIN); more; more = id_cursor_next(&at)) {
        const void *lp;
        memcpy(&lp, at.value, sizeof(lp));
        must(stream_node_valid(lp, listpack_bytes(lp), at.id));
        live += stream_node_live(lp);
        bool tail = at.value == id_tree_last(&s->nodes, NULL);
        bytes += slab_good_size(tail ? s->tail_room : listpack_bytes(lp));
    }
    must(live == s->length && bytes == s->node_bytes);
}

static void check_ends(const struct world *w) {
    must(w->s->length == w->now.count && w->s->entries_added == w->added);
    must(stream_id_eq(w->s->first_id, w->now.count ? w->now.items[0].id : STREAM_ID_MIN));
}

static void check_all(const struct stream *s, const struct content *c) {
    check_nodes(s);
    check_range(s, c, STREAM_ID_MIN, STREAM_ID_MAX, false);
    check_range(s, c, STREAM_ID_MIN, STREAM_ID_MAX, true);
    check_groups(s, c);
}

static void free_in_steps(struct entry *e) {
    size_t budget;
    do
        budget = 3;
    while (!value_free_step(e, &budget));
}

static void check_copy(const struct world *w) {
    struct entry *copy = value_copy(w->e, SLICE("copy"), ENTRY_NO_DEADLINE);
    check_all(stream_of(copy), &w->now);
    must(value_memory(copy, 0) > 0);
    free_in_steps(copy);
}

static void read_again(const struct world *w, int version) {
    struct buf dumped = {0};
    struct entry *again;
    dump_write(w->e, version, true, &dumped);
    must(dump_read(buf_slice(&dumped), SLICE("key"), &rdb_rules, false, &again, NULL) == DUMP_OK);
    const struct stream *s = stream_of(again);
    check_all(s, &w->now);
    must(stream_id_eq(s->last_id, w->s->last_id) && stream_id_eq(s->max_deleted_id, w->s->max_deleted_id));
    free_in_steps(again);
    buf_deinit(&dumped);
}

/* --- walks --- */

static void walk_node(struct world *w, struct stream_id master, const void *lp) {
    struct stream_node n;
    struct stream_entry e;
    stream_node_open(&n, lp, master);
    for (bool more = stream_node_first(&n, &e); more; more = stream_node_next(&n, &e)) {
        if (e.flags & STREAM_ENTRY_DELETED) continue;
        must(w->visited < w->at_epoch.count);
        const struct item *item = &w->at_epoch.items[w->visited++];
        must(stream_id_eq(e.id, item->id) && mark_entry(&n, &e) == item->mark);
    }
}

static void walk_group(struct world *w, const struct stream_group *g) {
    struct slice called = stream_group_name(g);
    must(called.len == 2 && called.ptr[1] >= '0' && called.ptr[1] < '0' + GROUPS);
    struct group *m = &w->at_epoch.groups[called.ptr[1] - '0'];
    check_group(g, m);
    m->there = false; /* told once */
}

static void on_element(void *world, const void *piece) {
    struct world *w = world;
    const struct stream_piece *element = piece;
    if (element->group) {
        walk_group(w, element->group);
    } else if (element->head) {
        must(w->visited == w->at_epoch.count && !w->head_told);
        must(memcmp(element->head, &w->head, sizeof(w->head)) == 0);
        w->head_told = true;
    } else {
        walk_node(w, element->id, element->node.ptr);
    }
}

static void walk_begin(struct world *w) {
    const struct stream *s = w->s;
    if (w->walking || !value_walk_can(w->e)) return;
    w->walking = true;
    w->at_epoch = w->now;
    w->visited = 0;
    w->head_told = false;
    w->head = (struct stream_head){s->length,   s->entries_added,  s->last_id,
                                   s->first_id, s->max_deleted_id, s->groups.count};
    w->walk = value_walk_begin(w->e, on_element, w);
}

static void walk_step(struct world *w) {
    size_t budget = 1;
    if (!w->walking || value_walk_step(w->walk, &budget)) return;
    must(w->visited == w->at_epoch.count && w->head_told);
    for (unsigned i = 0; i < GROUPS; i++)
        must(!w->at_epoch.groups[i].there);
    must(value_walk_end(&w->walk) == NULL);
    w->walking = false;
}

/* --- groups --- */

static void group_made_or_gone(struct world *w, unsigned which, struct stream_id last) {
    char room[3];
    struct slice called = name('g', which, room);
    struct group *m = &w->now.groups[which];
    struct stream *alone = stream_group_detach(w->s, called);
    must((alone != NULL) == m->there);
    if (alone == NULL) {
        must(stream_group_create(w->s, called, last, stream_count_up_to(w->s, last)) != NULL);
        must(stream_group_create(w->s, called, last, 0) == NULL);
    } else {
        free_in_steps(stream_entry_create(SLICE("alone"), ENTRY_NO_DEADLINE, alone));
    }
    *m = (struct group){.there = alone == NULL};
}

static void consumer_gone(struct stream_group *g, struct group *m, unsigned which, struct slice called) {
    size_t kept = 0, before = m->count;
    for (size_t i = 0; i < m->count; i++)
        if (m->pending[i].consumer != which) m->pending[kept++] = m->pending[i];
    m->count = kept;
    m->consumers[which] = false;
    must(stream_consumer_remove(g, stream_consumer_find(g, called)) == before - kept);
}

/* The group of that number for change, and its model; NULL: there is none. */
static struct stream_group *open_group(struct world *w, unsigned which, struct group **m) {
    char room[3];
    *m = &w->now.groups[which % GROUPS];
    struct stream_group *g = stream_group_open(w->s, name('g', which % GROUPS, room));
    must((g != NULL) == (*m)->there);
    return g;
}

static struct stream_consumer *need_consumer(struct world *w, struct stream_group *g, struct group *m,
                                             unsigned which) {
    char room[3];
    struct slice called = name('c', which, room);
    struct stream_consumer *c = stream_consumer_create(g, called, w->clock_ms);
    must((c == NULL) == m->consumers[which]);
    m->consumers[which] = true;
    return c ? c : stream_consumer_find(g, called);
}

static void consumer_made_or_gone(struct world *w, unsigned group, unsigned which) {
    char room[3];
    struct group *m;
    struct stream_group *g = open_group(w, group, &m);
    if (g == NULL) return;
    if (m->consumers[which])
        consumer_gone(g, m, which, name('c', which, room));
    else
        need_consumer(w, g, m, which);
}

static size_t pending_place(const struct group *m, struct stream_id id, bool *there) {
    size_t at = 0;
    while (at < m->count && stream_id_less(m->pending[at].id, id))
        at++;
    *there = at < m->count && stream_id_eq(m->pending[at].id, id);
    return at;
}

static void deliver(struct world *w, unsigned group, unsigned which, struct stream_id id) {
    struct group *m;
    bool there;
    struct stream_group *g = open_group(w, group, &m);
    if (g == NULL) return;
    size_t at = pending_place(m, id, &there);
    if (!there && m->count == PENDING_MAX) return;
    struct stream_nack *nack = stream_nack_deliver(g, id, need_consumer(w, g, m, which), w->clock_ms);
    must(nack == stream_nack_find(g, id) && nack->deliveries == 1);
    if (!there) {
        memmove(m->pending + at + 1, m->pending + at, (m->count - at) * sizeof(*m->pending));
        m->count++;
    }
    m->pending[at] = (struct pending){id, w->clock_ms++, which};
}

static void acknowledge(struct world *w, unsigned group, struct stream_id id) {
    struct group *m;
    bool there;
    struct stream_group *g = open_group(w, group, &m);
    if (g == NULL) return;
    size_t at = pending_place(m, id, &there);
    must(stream_nack_remove(g, id) == there);
    if (!there) return;
    memmove(m->pending + at, m->pending + at + 1, (m->count - at - 1) * sizeof(*m->pending));
    m->count--;
}

static void advance(struct world *w, unsigned group, struct stream_id id) {
    struct group *m;
    int64_t lag;
    struct stream_group *g = open_group(w, group, &m);
    if (g == NULL) return;
    stream_group_advance(w->s, g, id);
    if (stream_group_lag(w->s, g, &lag) && w->added == 0) must(lag == 0);
}

/* --- the program --- */

static void run(struct world *w, const uint8_t *op) {
    struct stream_id id = id_of(op[2], op[3]);
    size_t index = op[1] * w->now.count / 256;
    if (index < w->now.count && !(op[0] & 0x80)) id = w->now.items[index].id;
    unsigned number = op[2] | (unsigned)op[3] << 8, group = op[1] % GROUPS, consumer = op[3] % CONSUMERS;
    struct stream_trim how = {.by = STREAM_TRIM_MAXLEN, .whole_nodes = op[2] & 1, .max_len = index};
    if (how.whole_nodes) how.limit = op[2] / 2;
    struct stream_id lowest = id_of(op[1], op[2]), to = id_of(op[3], 255);
    switch ((enum operation)((op[0] & 0x7f) % OPERATIONS)) {
    case APPEND: append(w, id_of(op[2], op[3]), op[1]); break;
    case APPEND_RUN: append_run(w, op[1] / 4, op[3], number); break;
    case DELETE_ENTRY: delete_id(w, id); break;
    case DELETE_ID: delete_id(w, id_of(op[2], op[3])); break;
    case TRIM_LENGTH: trim(w, how); break;
    case TRIM_ID:
        how.by = STREAM_TRIM_MINID;
        how.min_id = id;
        how.whole_nodes = op[0] & 1;
        how.limit = 0;
        trim(w, how);
        break;
    case RANGE: check_range(w->s, &w->now, lowest, to, op[0] & 0x80); break;
    case COPY: check_copy(w); break;
    case DUMP: read_again(w, RDB_VERSION_MIN_WRITTEN + op[1] % 2); break;
    case WALK_BEGIN: walk_begin(w); break;
    case WALK_STEP: walk_step(w); break;
    case GROUP: group_made_or_gone(w, group, id); break;
    case CONSUMER: consumer_made_or_gone(w, group, consumer); break;
    case DELIVER: deliver(w, group, consumer, id); break;
    case ACKNOWLEDGE: acknowledge(w, group, id); break;
    case ADVANCE: advance(w, group, id); break;
    case OPERATIONS: break;
    }
}

/* --- hostile nodes --- */

struct bytes {
    const uint8_t *at, *end;
};

static uint8_t take(struct bytes *in) {
    return in->at < in->end ? *in->at++ : 0;
}

/* An integer as an element; a form above 0 is wider than need be, or digits. */
static void put_int(struct buf *lp, int64_t value, unsigned form) {
    static const uint8_t heads[] = {0xf1, 0xf2, 0xf3, 0xf4}, widths[] = {2, 3, 4, 8};
    unsigned char room[LISTPACK_EMPTY_BYTES + 2 * LISTPACK_ELEMENT_ROOM];
    if (form == 0 || form > 5) {
        listpack_init(room);
        listpack_append_int(room, value);
        buf_append(lp, (char *)room + LISTPACK_EMPTY_BYTES - 1, listpack_bytes(room) - LISTPACK_EMPTY_BYTES);
    } else if (form == 5) {
        char digits[LISTPACK_INT_CHARS];
        int len = snprintf(digits, sizeof(digits), "%lld", (long long)value);
        buf_append_char(lp, (char)(0x80 | len));
        buf_append(lp, digits, (size_t)len);
        buf_append_char(lp, (char)(len + 1));
    } else {
        buf_append_char(lp, (char)heads[form - 1]);
        buf_append(lp, (char *)&value, widths[form - 1]);
        buf_append_char(lp, (char)(widths[form - 1] + 1));
    }
}

static void put_text(struct buf *lp, uint8_t letter) {
    char element[] = {(char)0x81, (char)letter, 2};
    buf_append(lp, element, sizeof(element));
}

static void put_entry(struct buf *lp, struct bytes *in, unsigned master_fields, unsigned *live,
                      unsigned *deleted) {
    uint8_t head = take(in), forms = take(in), fields = master_fields;
    unsigned flags = head & 3, elements;
    put_int(lp, flags, forms & 7);
    struct stream_id distance = id_of(take(in), take(in));
    put_int(lp, (int64_t)distance.ms, forms >> 3 & 7);
    put_int(lp, (int64_t)distance.seq, forms >> 6);
    if (flags & STREAM_ENTRY_SAME_FIELDS) {
        elements = fields;
    } else {
        fields = head >> 2 & 3;
        put_int(lp, fields, head >> 4 & 7);
        elements = 2 * fields;
    }
    for (unsigned i = 0; i < elements; i++)
        put_text(lp, (uint8_t)(head + i));
    unsigned back = elements + (flags & STREAM_ENTRY_SAME_FIELDS ? 3 : 4);
    put_int(lp, back - (head == 0xff), head >> 5);
    ++*(flags & STREAM_ENTRY_DELETED ? deleted : live);
}

/* A node of up to fifteen entries; returns how many it has. */
static unsigned put_node(struct rdb_out *out, struct bytes *in) {
    struct buf entries = {0}, lp = {0};
    unsigned live = 0, deleted = 0;
    uint8_t head = take(in), forms = take(in), ms = take(in), seq = take(in);
    for (unsigned i = head & 15; i > 0; i--)
        put_entry(&entries, in, head >> 4 & 3, &live, &deleted);
    buf_append(&lp, "\0\0\0\0\xff\xff", 6);
    put_int(&lp, live - (forms == 0xff), forms & 7);
    put_int(&lp, deleted, forms >> 3 & 7);
    put_int(&lp, head >> 4 & 3, forms >> 6);
    for (unsigned i = 0; i < (head >> 4 & 3); i++)
        put_text(&lp, (uint8_t)('f' + i));
    put_int(&lp, 0, 0);
    buf_append_slice(&lp, buf_slice(&entries));
    buf_append_char(&lp, (char)0xff);
    uint32_t bytes = (uint32_t)lp.len;
    memcpy(lp.ptr, &bytes, sizeof(bytes));
    rdb_put_stream_node(out, id_of(ms, seq), buf_slice(&lp));
    buf_deinit(&entries);
    buf_deinit(&lp);
    return live;
}

/* The stream that the input's first bytes tell; NULL: it was refused. */
static struct entry *forge(struct bytes *in) {
    struct rdb_out out = {.unmarked = true};
    uint8_t nodes = take(in) % 4;
    struct stream_head head = {.last_id = id_of(take(in), take(in)), .groups = 0};
    rdb_put_byte(&out, RDB_STREAM_2);
    rdb_put_length(&out, nodes);
    for (unsigned i = 0; i < nodes; i++)
        head.length += put_node(&out, in);
    head.entries_added = head.length + take(in);
    if (head.entries_added % 16 == 15) head.entries_added = UINT64_MAX - head.entries_added / 16;
    rdb_put_stream_head(&out, &head);
    rdb_put_u16(&out, RDB_VERSION_SETS);
    rdb_put_u64(&out, 0); /* no checksum */
    struct entry *e;
    bool taken = dump_read(buf_slice(&out.bytes), SLICE("key"), &rdb_rules, true, &e, NULL) == DUMP_OK;
    rdb_out_deinit(&out);
    return taken ? e : NULL;
}

/* What a stream from outside has is the model's beginning. */
static void learn(struct world *w) {
    struct stream_range r;
    stream_range_begin(&r, w->s, STREAM_ID_MIN, STREAM_ID_MAX, false);
    while (stream_range_next(&r))
        w->now.items[w->now.count++] = (struct item){r.entry.id, mark_entry(&r.node, &r.entry)};
    for (size_t i = 1; i < w->now.count; i++)
        must(stream_id_less(w->now.items[i - 1].id, w->now.items[i].id));
    w->added = w->s->entries_added;
}

static void fuzz(struct world *w, struct bytes *in) {
    static const uint64_t bytes[] = {64, 300, 4096, 0}, counts[] = {3, 10, 100, 0};
    uint8_t head = take(in);
    w->rules = (struct stream_rules){bytes[head & 3], counts[head >> 2 & 3]};
    w->e = head & 0x80 ? forge(in) : stream_create(SLICE("key"));
    if (w->e == NULL) return;
    w->s = stream_of(w->e);
    learn(w);
    for (unsigned n = 0; in->end - in->at >= 4; in->at += 4, n++) {
        run(w, in->at);
        check_ends(w);
        if (n % 16 == 0) check_all(w->s, &w->now);
    }
    while (w->walking)
        walk_step(w);
    check_all(w->s, &w->now);
    read_again(w, RDB_VERSION_MAX);
    free_in_steps(w->e);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    static struct world w;
    struct mem_account account = {0}, *outer = mem_account_enter(&account);
    w.now.count = 0;
    memset(w.now.groups, 0, sizeof(w.now.groups));
    w.added = 0;
    w.clock_ms = 1;
    w.walking = false;
    struct bytes in = {data, data + size};
    fuzz(&w, &in);
    must(account.used == 0);
    mem_account_enter(outer);
    return 0;
}
