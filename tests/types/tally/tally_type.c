/* The table of the tally type. A piece is one block of counters. In RDB a tally is the value of a module:
 * its count, and then each counter, all as integer items. */
#include "common/base/mem.h"
#include "server/ds/budget.h"
#include "server/rdb/rdb_format.h"
#include "server/rdb/rdb_module.h"
#include "server/value/rdb_read.h"
#include "server/value/value_commands.h"
#include "server/value/value_digest.h"
#include "tests/types/tally/tally.h"

#define MODULE_NAME "TorcTally"
#define WHOLE_MAX   1024 /* a tally with more counters is walked */

struct piece {
    const int64_t *counters;
    size_t first, count;
};

/* --- pieces --- */

static struct piece piece_of(const int64_t *counters, size_t block, size_t total) {
    size_t first = block * TALLY_BLOCK;
    return (struct piece){counters, first, total - first < TALLY_BLOCK ? total - first : TALLY_BLOCK};
}

static void measure(const struct entry *e, struct value_head *head) {
    head->count = tally_of(e)->count;
}

static uint64_t pieces(const struct entry *e, uint64_t cursor, size_t elements, piece_visit *visit,
                       void *arg) {
    const struct tally *t = tally_of(e);
    for (; cursor < t->block_count && elements; cursor++, budget_spend(&elements, TALLY_BLOCK)) {
        struct piece piece = piece_of(t->blocks[cursor], cursor, t->count);
        visit(arg, &piece);
    }
    return cursor < t->block_count ? cursor : 0;
}

static bool walk_can(const struct entry *e) {
    return tally_of(e)->count > WHOLE_MAX;
}

static struct value_walk *walk_of(const struct entry *e) {
    return (struct value_walk *)tally_of(e)->walk;
}

static void walk_begin(struct value_walk *w, const struct entry *e) {
    struct tally_walk *own = (struct tally_walk *)w;
    own->tally = tally_of(e);
    own->tally->walk = own;
    own->block_count = own->tally->block_count;
    own->copies = mem_zalloc(own->block_count * sizeof(int64_t *));
    measure(e, &w->head);
}

static bool walk_step(struct value_walk *w, size_t *budget) {
    struct tally_walk *own = (struct tally_walk *)w;
    for (; own->next_block < own->block_count && *budget; own->next_block++) {
        int64_t *copy = own->copies[own->next_block];
        struct piece piece =
            piece_of(copy ? copy : own->tally->blocks[own->next_block], own->next_block, w->head.count);
        value_walk_tell(w, &piece);
        mem_free(copy);
        budget_spend(budget, WALK_NODE_COST);
    }
    return own->next_block < own->block_count;
}

static size_t walk_copied(const struct value_walk *w) {
    return ((const struct tally_walk *)w)->copied_bytes;
}

static struct entry *walk_end(struct value_walk *w) {
    struct tally_walk *own = (struct tally_walk *)w;
    own->tally->walk = NULL;
    mem_free(own->copies);
    return NULL;
}

/* --- RDB --- */

static uint8_t rdb_code(const struct value_head *head, int version) {
    return RDB_MODULE_2;
}

static void put_head(const struct rdb_writer *w) {
    rdb_put_module_id(w->out, MODULE_NAME, 0);
    rdb_put_length(w->out, RDB_ITEM_UNSIGNED);
    rdb_put_length(w->out, w->head->count);
}

static void put_piece(const struct rdb_writer *w, const void *piece) {
    const struct piece *p = piece;
    for (size_t i = 0; i < p->count; i++) {
        rdb_put_length(w->out, RDB_ITEM_SIGNED);
        rdb_put_length(w->out, (uint64_t)p->counters[i]);
    }
}

static void put_tail(const struct rdb_writer *w) {
    rdb_put_length(w->out, RDB_ITEM_END);
}

static bool read_count(struct rdb_value *v, struct rdb_in *in) {
    if (v->module_version != 0) return rdb_refuse(in, RDB_TOO_NEW, "it is a tally of a newer version");
    if (!rdb_expect_module_item(in, RDB_ITEM_UNSIGNED) || !rdb_get_count(in, 2, &v->left)) return false;
    if (v->left == 0 || v->left > TALLY_COUNT_MAX) return rdb_fail(in, "a tally of impossible length");
    v->entry = tally_create(v->key, ENTRY_NO_DEADLINE);
    return true;
}

static enum rdb_status read_step(struct rdb_value *v, struct rdb_in *in, size_t budget) {
    const uint8_t *start = in->at;
    if (v->entry == NULL && !read_count(v, in)) return rdb_in_rewind(in, start);
    for (; v->left && budget; v->left--, budget--) {
        uint64_t counter;
        start = in->at;
        if (!rdb_expect_module_item(in, RDB_ITEM_SIGNED) || !rdb_get_length(in, &counter))
            return rdb_in_rewind(in, start);
        tally_set(tally_of(v->entry), tally_of(v->entry)->count, (int64_t)counter);
    }
    if (v->left) return RDB_AGAIN;
    start = in->at;
    return rdb_expect_module_item(in, RDB_ITEM_END) ? RDB_DONE : rdb_in_rewind(in, start);
}

static const struct rdb_ops tally_rdb = {
    .module = MODULE_NAME,
    .code = rdb_code,
    .put_head = put_head,
    .put_piece = put_piece,
    .put_tail = put_tail,
    .read_step = read_step,
};

/* --- commands and digests --- */

/* The last counter of a piece is sent even if it is zero, because it gives the tally its length. */
static void commands_piece(struct command_writer *w, const void *piece) {
    const struct piece *p = piece;
    char index[NUM_INT64_CHARS_MAX], delta[NUM_INT64_CHARS_MAX];
    for (size_t i = 0; i < p->count; i++)
        if (p->counters[i] || i + 1 == p->count)
            COMMAND_PUT(w, SLICE("TALLY.ADD"), w->key, command_number(index, (int64_t)(p->first + i)),
                        command_number(delta, p->counters[i]));
}

static void digest_piece(struct value_digest *d, const void *piece) {
    const struct piece *p = piece;
    for (size_t i = 0; i < p->count; i++)
        d->chain = DIGEST_NUMBERS(d, d->chain, (uint64_t)p->counters[i]);
}

const struct type_table tally_type = {
    .name = "tally",
    .feature_level = FEATURE_LEVEL_TEST,
    .storage = &tally_ops,
    .measure = measure,
    .pieces = pieces,
    .walk = {sizeof(struct tally_walk), walk_can, walk_of, walk_begin, walk_step, walk_copied, walk_end},
    .rdb = &tally_rdb,
    .commands = {.piece = commands_piece, .examples = COMMAND_EXAMPLES("TALLY.ADD KEY 1 1")},
    .digest = {.piece = digest_piece},
};
