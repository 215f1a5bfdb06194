/* The digest of a key covers its database, name, type, deadline and value (server/value/value_digest.h). A
 * small value arrives whole and a large one in pieces, and both ways give the same result. Access times are
 * left out. */
#include "server/repl/verify/digester.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "server/value/value_digest.h"

static void report(const struct digester *d, int db_index, struct slice name, enum value_type type,
                   int64_t deadline_ms, bool blessed, struct value_digest *v) {
    struct digested_key key = {db_index, name, digester_place(db_index, name),
                               value_digest_end(v, db_index, name, type, deadline_ms) + blessed};
    d->key(d->owner, &key);
}

static void on_entry(void *owner, int db_index, const struct entry *e) {
    const struct digester *d = owner;
    struct value_digest v = {.seed = d->seed};
    if (entry_is_cold(e))
        v.seed = ~v.seed;
    else
        value_digest_add(&v, e);
    report(d, db_index, entry_key(e), entry_type(e), entry_deadline(e), entry_is_blessed(e), &v);
}

static void on_found(void *owner, struct walk_value *value, const struct entry *e) {
    struct value_digest *v = value->sink_data = mem_zalloc(sizeof(*v));
    v->seed = ((const struct digester *)owner)->seed;
}

static void on_piece(void *owner, struct walk_value *value, const void *piece) {
    value->walk->head.type->digest.piece(value->sink_data, piece);
}

static void on_forget(void *owner, struct walk_value *value) {
    value_digest_drop(value->sink_data);
    mem_free(value->sink_data);
    value->sink_data = NULL;
}

static void on_finish(void *owner, struct walk_value *value) {
    report(owner, value->db_index, value->key, value->type, value->deadline_ms, value->blessed,
           value->sink_data);
    on_forget(owner, value);
}

static void on_end(void *owner, const char *aborted) {
    struct digester *d = owner;
    d->walking = false;
    if (d->end) d->end(d->owner, aborted);
}

void digester_prepare(struct digester *d) {
    d->sink = (struct walk_sink){.owner = d,
                                 .wants_pieces = value_walk_can,
                                 .entry = on_entry,
                                 .takes_unreadable = d->takes_unreadable,
                                 .found = on_found,
                                 .piece = on_piece,
                                 .finish = on_finish,
                                 .forget = on_forget,
                                 .end = on_end};
}

void digester_begin(struct digester *d, struct keyspace *ks) {
    digester_prepare(d);
    d->walking = walk_begin(ks, &d->sink);
    must(d->walking);
}

void digester_abort(struct digester *d, struct keyspace *ks, const char *reason) {
    if (d->walking) walk_abort(ks, reason);
}
