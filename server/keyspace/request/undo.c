/* Undoing opens each key as a command would, so snapshots, the change feed and all counts follow it. */
#include "server/keyspace/request/undo.h"
#include "common/base/panic.h"
#include "server/keyspace/big_keys.h"
#include "server/keyspace/request/keys.h"

void undo_begin(struct keyspace *ks, struct trial *t) {
    must(ks->trial == NULL && ks->unit.in_exec && t->latest == NULL);
    t->failed = t->stopped = t->undoing = t->may_repeat = t->is_optional = t->must_repeat = false;
    t->stops_at_damage = false;
    buf_recycle(&t->awaited);
    buf_clear(&t->error);
    map_init(&t->by_key, rng_next(&ks->rng));
    t->dirty_before = ks->dirty;
    ks->trial = t;
}

static void restore_value(struct call *call, struct key_ref *ref, struct undo_step *step) {
    if (step->saved == NULL) {
        if (key_entry(ref)) key_delete(call, ref);
        return;
    }
    uint32_t access = entry_access(step->saved);
    bool blessed = entry_is_blessed(step->saved);
    key_store(call, ref, step->saved);
    key_set_blessed(ref, blessed);
    entry_set_access(key_entry(ref), access);
    step->saved = NULL;
}

static void undo_changes(struct call *call, struct key_ref *ref, const struct undo_step *step) {
    struct value_rules rules = keyspace_value_rules(call->keyspace);
    unsigned traits = value_traits(key_entry(ref));
    key_moved(ref, value_undo_run(&step->changes, key_entry(ref), &rules));
    key_traits_changed(ref, traits);
    key_set_deadline(call, ref, step->deadline_ms);
    key_set_blessed(ref, step->blessed);
    big_keys_changed(call->keyspace, ref->db->index, ref->name, ref->hash, key_entry(ref));
}

static void run_step(struct keyspace *ks, struct undo_step *step) {
    struct call call = {.keyspace = ks, .flags = CALL_REPLAYED};
    struct key_ref ref;
    key_open_at(ks, step->db, step->key, hash_slice(&ks->secret, step->key), &ref);
    must(step->kind == UNDO_VALUE || key_entry(&ref));
    switch (step->kind) {
    case UNDO_VALUE: restore_value(&call, &ref, step); break;
    case UNDO_CHANGES: undo_changes(&call, &ref, step); break;
    case UNDO_MOVE:
        step->source->saved = entry_rename(key_take(&call, &ref, step->source->db), step->source->key);
    }
}

/* The change feed sees only the result, because a value may be empty between two steps. */
static void undo(struct keyspace *ks) {
    bool expires = ks->expire_on_access;
    must(ks->borrowed == NULL);
    ks->trial->undoing = true;
    ks->expire_on_access = false;
    for (struct undo_step *step = ks->trial->latest; step; step = step->earlier)
        run_step(ks, step);
    unit_end(ks, NULL);
    ks->expire_on_access = expires;
    ks->dirty = ks->trial->dirty_before;
}

static void dispose(void *keyspace, struct entry *e) {
    key_free_detached(keyspace, e);
}

static void drop_steps(struct keyspace *ks, struct trial *t) {
    for (struct undo_step *step; (step = t->latest) != NULL; mem_free(step)) {
        t->latest = step->earlier;
        if (step->saved) key_free_detached(ks, step->saved);
        if (step->kind == UNDO_CHANGES) value_undo_deinit(&step->changes, dispose, ks);
    }
    map_deinit(&t->by_key);
}

bool undo_end(struct keyspace *ks) {
    struct trial *t = ks->trial;
    must(t->moving == NULL);
    value_undo_detach_all();
    if (t->failed) undo(ks);
    ks->trial = NULL;
    drop_steps(ks, t);
    trial_run_deferred(t);
    return !t->failed;
}
