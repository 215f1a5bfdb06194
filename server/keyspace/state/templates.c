/* See templates.h. An item is one template. */
#include "server/keyspace/state/templates.h"
#include "common/commands/feature_level.h"
#include "server/types/hash/hash_template.h"

static void each(void *keyspace, state_visitor *visit, void *arg) {
    const struct keyspace *ks = keyspace;
    const struct hash_templates *registry = ks->hash_templates;
    /* The source of a move has leaving slots too, but it taps the journal. */
    bool applies_log = slot_set_count(&ks->slots_leaving) && ks->unit.sinks[SINK_TAP].count == 0;
    /* A full sync may begin between the templates and the keys of a move, of its log, or of a restore. */
    bool awaits_keys = ks->move_mark.copy_id || applies_log || ks->has_importer;
    struct buf text = {0};
    for (const struct hash_template *t = NULL; (t = hash_templates_next(registry, t, awaits_keys)) != NULL;) {
        buf_clear(&text);
        template_encode(t, awaits_keys, &text);
        visit(arg, &templates_state, buf_slice(&text));
    }
    buf_deinit(&text);
}

static void load(void *keyspace, struct slice text) {
    hash_templates_adopt(((struct keyspace *)keyspace)->hash_templates, text);
}

static void replay(void *keyspace, struct slice text, bool from_primary) {
    load(keyspace, text);
    state_journal(keyspace, &templates_state, text);
}

static bool is_dispensable(void *keyspace) {
    return true;
}

const struct state_kind templates_state = {
    .name = TEMPLATE_AUX,
    .feature_level = FEATURE_LEVEL_EXTENDED,
    .is_dispensable = is_dispensable,
    .each = each,
    .load = load,
    .replay = replay,
    .copy_record = "#template",
    .is_copied_early = true,
};
