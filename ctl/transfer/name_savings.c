/* See name_savings.h. The registry is never swept, so it keeps its templates although the hashes are freed.
 */
#include "ctl/transfer/name_savings.h"
#include "common/commands/feature_level.h"
#include "server/types/hash/hash_shared.h"
#include "server/value/value.h"

bool name_savings_apply(const struct shards *shards) {
    for (unsigned i = 0; i < shards->count; i++)
        if (shard_number(&shards->all[i], "feature_level_usable") < FEATURE_LEVEL_EXTENDED) return false;
    return true;
}

void name_savings_deinit(struct name_savings *s) {
    if (s->registry) hash_templates_destroy(&s->registry);
}

void name_savings_adopt(struct name_savings *s, struct slice template) {
    if (s->registry == NULL) s->registry = hash_templates_create();
    hash_templates_adopt(s->registry, template);
}

size_t name_savings_of(struct name_savings *s, const struct entry *e) {
    if (entry_type(e) != VALUE_HASH || entry_encoding(e) != ENC_LISTPACK || entry_elements_expire(e))
        return 0;
    if (s->registry == NULL) s->registry = hash_templates_create();
    struct entry *copy = hash_share(s->registry, hash_ops.copy(e, entry_key(e), entry_deadline(e)));
    size_t saved = value_memory(e, 0) - value_memory(copy, 0);
    value_free(copy);
    return saved;
}
