/* See rdb_build.h. That an element came twice shows in the counts: fewer were new than were added. */
#include "server/value/rdb_build.h"
#include "common/base/panic.h"
#include <math.h>

void rdb_build_begin(struct rdb_build *b, const struct value_rules *rules,
                     const struct rdb_collection *collection, struct slice key, uint64_t expected) {
    must(b->entry == NULL);
    b->rules = rules;
    b->collection = collection;
    b->key = key;
    b->expected = expected;
    b->added = 0;
    b->held = 0;
    b->dated = false;
    b->dup_of = NULL;
    b->mended = NULL;
    b->twice = false;
}

bool rdb_build_flush(struct rdb_build *b, struct rdb_in *in) {
    if (b->held == 0) return true;
    unsigned held = b->held;
    size_t fresh = b->collection->add(b);
    bool all = fresh == held;
    b->added += fresh;
    b->held = 0;
    if (!all && b->rules->mends) {
        b->mended = "elements that came twice count once";
        return true;
    }
    return all || rdb_fail(in, "%s with dup elements", b->dup_of ? b->dup_of : "a collection");
}

bool rdb_build_added(struct rdb_build *b, struct rdb_in *in) {
    if (b->collection->has_score && isnan(b->score[b->held])) return rdb_fail(in, "a score is not a number");
    return ++b->held < RDB_GROUP || rdb_build_flush(b, in);
}

struct entry *rdb_build_finish(struct rdb_build *b, struct rdb_in *in) {
    if (!rdb_build_flush(b, in)) return NULL;
    must(b->entry && (b->collection->may_repeat || b->added == b->expected || b->mended));
    struct entry *e = b->entry;
    b->entry = NULL;
    return e;
}

void rdb_build_drop(struct rdb_build *b) {
    if (b->entry) value_free(b->entry);
    b->entry = NULL;
    b->held = 0;
}

void rdb_build_deinit(struct rdb_build *b) {
    rdb_build_drop(b);
    for (size_t i = 0; i < sizeof(b->text) / sizeof(b->text[0]); i++)
        if (b->text[i].room) rdb_text_deinit(&b->text[i]);
}
