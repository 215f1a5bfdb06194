/* Each known key is looked up and measured again (see big_keys_list.h). */
#include "server/keyspace/big_keys_list.h"
#include "server/keyspace/database.h"
#include "server/value/cold_record.h"
#include <stdlib.h>

static int larger_first(const void *a, const void *b) {
    const struct big_key_found *x = a, *y = b;
    return x->bytes < y->bytes ? 1 : x->bytes > y->bytes ? -1 : 0;
}

size_t big_keys_list(struct keyspace *ks, enum value_type type, struct big_key_found *out, size_t max) {
    struct big_key_found all[BIG_KEYS_PER_TYPE * VALUE_TYPES];
    size_t count = 0;
    for (unsigned t = 0; t < VALUE_TYPES; t++) {
        if (type != VALUE_TYPES && t != type) continue;
        for (unsigned i = 0; i < ks->big_keys->top[t].count; i++) {
            const struct big_key *k = &ks->big_keys->top[t].keys[i];
            struct slice name = {k->name, k->name_len};
            if (k->db_index >= ks->conf.databases) continue; /* of a shadow */
            const struct entry *e = database_find(ks->databases[k->db_index], name, k->hash).entry;
            if (e == NULL || entry_type(e) != t || entry_due(e, ks->now_ms)) continue;
            all[count++] =
                (struct big_key_found){name, k->db_index, t, value_memory_when_loaded(e, BIG_KEY_SAMPLES)};
        }
    }
    qsort(all, count, sizeof(*all), larger_first);
    if (count > max) count = max;
    memcpy(out, all, count * sizeof(*all));
    return count;
}
