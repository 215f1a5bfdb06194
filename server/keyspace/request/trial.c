/* A deferred action lies in the buffer as a struct deferred, the lengths of its words, and their bytes. */
#include "server/keyspace/request/trial.h"
#include "server/keyspace/database.h"
#include "server/value/value.h"

/* --- deferring --- */

struct deferred {
    trial_action *action;
    void *owner;
    int64_t number;
    int argc;
};

void trial_defer(struct trial *t, trial_action *action, void *owner, int64_t number, const struct slice *argv,
                 int argc) {
    if (t->failed) return;
    buf_append(&t->deferred, &(struct deferred){action, owner, number, argc}, sizeof(struct deferred));
    for (int i = 0; i < argc; i++) {
        buf_append(&t->deferred, &argv[i].len, sizeof(argv[i].len));
        if (argv[i].len) buf_append_slice(&t->deferred, argv[i]);
    }
}

void trial_run_deferred(struct trial *t) {
    for (size_t at = 0; !t->failed && at < t->deferred.len;) {
        struct deferred d;
        memcpy(&d, t->deferred.ptr + at, sizeof(d));
        at += sizeof(d);
        buf_clear(&t->scratch);
        for (int i = 0; i < d.argc; i++) {
            struct slice word = {t->deferred.ptr + at + sizeof(word.len), 0};
            memcpy(&word.len, t->deferred.ptr + at, sizeof(word.len));
            buf_append(&t->scratch, &word, sizeof(word));
            at += sizeof(word.len) + word.len;
        }
        d.action(d.owner, d.number, (const void *)t->scratch.ptr, d.argc);
    }
    buf_recycle(&t->deferred);
    buf_recycle(&t->scratch);
}

/* --- the undo log --- */

static struct slice id_of(struct trial *t, const struct database *db, struct slice key) {
    buf_clear(&t->scratch);
    buf_append(&t->scratch, &db->number, sizeof(db->number));
    if (key.len) buf_append_slice(&t->scratch, key);
    return buf_slice(&t->scratch);
}

/* Borrowed keys are copies, which a failed transaction drops. */
bool trial_needs_steps(struct trial *t, const struct database *db, struct slice key) {
    if (t->undoing || db->index == DATABASE_BORROWED) return false;
    return t->saved_whole.count == 0 || map_get(&t->saved_whole, id_of(t, db, key)) == NULL;
}

struct undo_step *trial_add_step(struct trial *t, enum undo_kind kind, struct database *db,
                                 const struct entry *e, const struct slice *argv, int argc) {
    size_t bytes = sizeof(struct undo_step) + (size_t)argc * sizeof(*argv);
    for (int i = 0; i < argc; i++)
        bytes += argv[i].len;
    struct undo_step *step = mem_alloc(bytes);
    *step = (struct undo_step){kind, t->latest, db, e ? entry_deadline(e) : ENTRY_NO_DEADLINE, NULL, argc};
    char *at = (char *)(step->argv + argc);
    for (int i = 0; i < argc; at += argv[i++].len) {
        if (argv[i].len) memcpy(at, argv[i].ptr, argv[i].len);
        step->argv[i] = (struct slice){at, argv[i].len};
    }
    return t->latest = step;
}

static void add_value(struct trial *t, struct database *db, struct slice key, struct entry *taken) {
    trial_add_step(t, UNDO_VALUE, db, NULL, (struct slice[]){SLICE(""), key}, 2)->saved = taken;
    map_put(&t->saved_whole, id_of(t, db, key), t);
}

void trial_save_value(struct trial *t, struct database *db, struct slice key, const struct entry *e) {
    if (!trial_needs_steps(t, db, key)) return;
    struct entry *copy = e ? value_copy(e, key, entry_deadline(e)) : NULL;
    if (e) entry_set_access(copy, entry_access(e));
    t->large_copies += e && entry_encoding(e) == ENC_TREE;
    add_value(t, db, key, copy);
}

bool trial_keep_value(struct trial *t, struct database *db, struct entry *e) {
    if (!trial_needs_steps(t, db, entry_key(e))) return false;
    add_value(t, db, entry_key(e), e);
    return true;
}
