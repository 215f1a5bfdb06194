/* See damage.h. */
#include "server/keyspace/disk/damage.h"
#include "server/keyspace/disk/residents.h"
#include "server/value/value.h"

#define RETRY_US   1000000
#define LOGGED_MAX 20 /* keys, of those that are listed */

void damage_note(struct disk *d, const struct entry *cold, const char *reason) {
    struct cold_place place = cold_place_of(cold);
    struct damage *damage = map_get(&d->damaged, PLACE_KEY(place));
    int64_t now_us = io_now_us(d->file.io);
    d->stats.read_errors++;
    if (damage == NULL) {
        damage = mem_alloc(sizeof(*damage));
        *damage = (struct damage){value_copy(cold, entry_key(cold), ENTRY_NO_DEADLINE), .first_us = now_us};
        map_put(&d->damaged, PLACE_KEY(place), damage);
        struct slice name = log_user_data(d->file.log, entry_key(cold));
        if (d->damaged.count <= LOGGED_MAX)
            log_warning(d->file.log, "The value of key '%.*s' cannot be read from disk: %s",
                        slice_shown(name), name.ptr, reason);
    }
    damage->reason = reason;
    damage->latest_us = now_us;
}

const char *damage_error(struct disk *d, const struct entry *cold) {
    if (likely(d->damaged.count == 0)) return NULL;
    struct cold_place place = cold_place_of(cold);
    const struct damage *damage = map_get(&d->damaged, PLACE_KEY(place));
    if (damage == NULL || io_now_us(d->file.io) - damage->latest_us > RETRY_US) return NULL;
    buf_clear(&d->error);
    buf_append_str(&d->error, DISK_ERROR_CODE " The value of ");
    buf_append_quoted(&d->error, entry_key(cold).ptr, (size_t)slice_shown(entry_key(cold)));
    buf_printf(&d->error, " cannot be read from disk: %s. Try again, or delete or overwrite the key",
               damage->reason);
    return buf_cstr(&d->error);
}

static void forget(struct disk *d, bool all) {
    struct slice key;
    void *item;
    for (size_t cursor = 0; map_next(&d->damaged, &cursor, &key, &item);) {
        struct damage *damage = item;
        if (!all && disk_find_cold(d->keyspace, entry_key(damage->cold), cold_place_of(damage->cold),
                                   &(size_t){0}, &(struct located){0}))
            continue;
        map_remove(&d->damaged, key);
        value_free(damage->cold);
        mem_free(damage);
    }
}

void damage_review(struct disk *d) {
    forget(d, false);
    map_shrink(&d->damaged);
}

void damage_deinit(struct disk *d) {
    forget(d, true);
    map_deinit(&d->damaged);
}
