/* See synced.h. */
#include "server/persist/synced.h"
#include "common/base/log.h"
#include "common/base/panic.h"
#include "server/keyspace/databases.h"
#include "server/persist/snapshot/snapshot.h"
#include "server/value/rdb_write.h"

#define OFFER_US_MAX 5000000

void synced_offer(struct synced *s, const struct stream_point *point, uint64_t dirty) {
    must(s->file.state == RECEIVED_WRITTEN);
    s->is_offered = true;
    s->offered_us = io_now_us(s->file.file.io);
    s->point = *point;
    s->dirty = dirty;
}

void synced_withdraw(struct synced *s, const char *reason) {
    if (s->is_offered) received_file_discard(&s->file, reason);
    s->is_offered = false;
}

void synced_tick(struct synced *s) {
    if (s->is_offered && io_now_us(s->file.file.io) - s->offered_us > OFFER_US_MAX)
        synced_withdraw(s, "earlier work on the files has not ended");
}

/* A promotion or a client of a writable replica may have come in between. */
static bool data_is_unchanged(const struct synced *s, const struct snapshot_conf *conf) {
    return strcmp(s->point.id, conf->point.id) == 0 && s->point.offset == conf->point.offset &&
           s->dirty == conf->keyspace->dirty;
}

/* The primary may have other options, and this server's may have changed during the sync. */
static bool file_fits(const struct received_file *f, const struct snapshot_conf *conf) {
    return f->aof_base == conf->aof_base && strcmp(f->file.folder, conf->folder) == 0 &&
           conf->lock_holder == NULL && conf->reader == RDB_FOR_OLDER &&
           f->version == rdb_version_of_traits(keyspace_traits(conf->keyspace), conf->version) &&
           origin_same(&f->file.origin, &conf->origin) && f->file.origin.era >= conf->origin.era;
}

struct snapshot *synced_begin_snapshot(struct synced *s, struct origin *origin,
                                       const struct snapshot_conf *conf,
                                       void (*done)(void *owner, const char *error), void *owner) {
    if (!s->is_offered || !data_is_unchanged(s, conf) || !file_fits(&s->file, conf)) {
        synced_withdraw(s, NULL);
        return snapshot_begin(conf, done, owner);
    }
    s->is_offered = false;
    origin->era = s->file.file.origin.era;
    log_notice(conf->log, "The file of the full sync becomes the %s",
               conf->aof_base ? "base of the append only file" : "snapshot");
    return snapshot_adopt(conf, &s->file, done, owner);
}
