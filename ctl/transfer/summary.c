/* A slot's digest is the sum of its keys' digests, which cover database, name, deadline and value. */
#include "ctl/transfer/summary.h"
#include "common/base/json.h"
#include "common/base/mem.h"
#include "server/value/value_digest.h"

#define SLOTS_SHOWN_MAX 5

struct summary *summary_create(void) {
    return mem_zalloc(sizeof(struct summary));
}

void summary_destroy(struct summary **s) {
    if (*s) texts_clear(&(*s)->libraries);
    if (*s) search_items_deinit(&(*s)->search);
    mem_free(*s);
    *s = NULL;
}

static bool add_key(void *owner, const struct rdb_key *key) {
    struct summary *s = owner;
    const struct entry *e = key->entry;
    struct slice name = entry_key(e);
    struct value_digest digest = {.across_products = true, .after_own_writes = true};
    value_digest_add(&digest, e);
    unsigned slot = slots_of_key(name);
    uint64_t sum = value_digest_end(&digest, key->db_index, name, entry_type(e), entry_deadline(e)) +
                   entry_is_blessed(e);
    s->slots[slot].digest += sum;
    if (entry_type(e) == VALUE_VECTORSET) s->slots[slot].vectors += sum;
    s->slots[slot].keys++;
    s->keys++;
    return s->next.key == NULL || s->next.key(s->next.owner, key);
}

static bool add_library(void *owner, struct slice library) {
    struct summary *s = owner;
    if (texts_find(&s->libraries, library) == NULL) texts_add(&s->libraries, library, 0);
    return true;
}

static bool add_search(void *owner, struct slice dump) {
    return search_items_load(&((struct summary *)owner)->search, dump, NULL, NULL);
}

struct key_sink summary_sink(struct summary *s) {
    return (struct key_sink){.owner = s, .key = add_key, .function = add_library, .search = add_search};
}

static bool have_equal_libraries(const struct summary *a, const struct summary *b) {
    for (size_t i = 0; i < a->libraries.count; i++)
        if (texts_find(&b->libraries, text_slice(&a->libraries.items[i])) == NULL) return false;
    return a->libraries.count == b->libraries.count;
}

void summary_say_equal(const struct ctl *c, uint64_t keys) {
    ctl_say(c, "Source and target are equal: %llu key%s.\n", (unsigned long long)keys, keys == 1 ? "" : "s");
    if (!c->json) return;
    struct json j = {0};
    json_open(&j, NULL, '{');
    json_string(&j, "event", "equal");
    json_int(&j, "keys", (int64_t)keys);
    json_close(&j, '}');
    json_print(&j);
}

bool summary_differs_only_in_vectors(const struct summary *source, const struct summary *target) {
    bool differs = false;
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++) {
        uint64_t difference = source->slots[slot].vectors - target->slots[slot].vectors;
        if (source->slots[slot].keys != target->slots[slot].keys ||
            source->slots[slot].digest - target->slots[slot].digest != difference)
            return false;
        differs |= difference != 0;
    }
    return differs;
}

bool summary_compare(struct ctl *c, const struct summary *source, const struct summary *target) {
    struct buf shown = {0};
    unsigned differing = 0;
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        if (memcmp(&source->slots[slot], &target->slots[slot], sizeof(source->slots[slot])) != 0 &&
            differing++ < SLOTS_SHOWN_MAX)
            buf_printf(&shown, "%s%u", shown.len ? ", " : "", slot);
    if (differing)
        ctl_error(c,
                  "the data differs in %u of the slots, such as %s. The source has %llu keys and the target "
                  "%llu. Does another client write to the target?",
                  differing, buf_cstr(&shown), (unsigned long long)source->keys,
                  (unsigned long long)target->keys);
    buf_deinit(&shown);
    if (differing) return false;
    if (!have_equal_libraries(source, target))
        return ctl_error(c, "the keys are equal, but the function libraries differ");
    if (!search_items_equal(&source->search, &target->search))
        return ctl_error(c, "the keys are equal, but the search definitions differ");
    summary_say_equal(c, source->keys);
    return true;
}
