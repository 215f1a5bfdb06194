/* See in_use.h. */
#include "server/value/in_use.h"
#include "common/base/mem.h"

thread_local struct map entries_in_use;

static struct slice address_of(const struct entry *const *e) {
    return (struct slice){(const char *)e, sizeof(void *)};
}

size_t entry_reader_count(const struct entry *e) {
    return (uintptr_t)map_get(&entries_in_use, address_of(&e));
}

/* Several servers of a simulation share the map, so none is charged for it. */
void entry_add_readers(const struct entry *e, int more) {
    int64_t used = mem_account_current()->used;
    uintptr_t count = entry_reader_count(e) + (uintptr_t)more;
    if (count)
        map_put(&entries_in_use, address_of(&e), (void *)count);
    else
        map_remove(&entries_in_use, address_of(&e));
    if (entries_in_use.count == 0) {
        map_deinit(&entries_in_use);
        map_init(&entries_in_use, 0);
    }
    mem_account_current()->used = used;
}
