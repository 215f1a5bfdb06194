/* A sync ends when the server's files hold it (server/persist/synced.h): the append-only file, or else the
 * snapshot of the save points.
 *
 * Only a Torc primary's full sync is stored as it arrives. A catch-up brings a part of the keys, and the
 * bytes of Redis or Valkey may be unreadable for an earlier release, so their data is saved from memory.
 *
 * If the disk refuses, the old files stay, the link counts as up, and the save or rewrite is repeated. */
#include "server/repl/replica/uplink_int.h"
#include <sys/param.h>

#define STALL_US_MAX ((int64_t)10 * SECOND_US)

struct received_file *uplink_begin_file(struct uplink *u) {
    struct persist *p = u->parts.persist;
    const struct aof *a = u->parts.aof;
    bool aof_base = a->conf.appendonly;
    bool is_wanted = aof_base ? a->conf.use_rdb_preamble : p->conf.save.count > 0;
    if (!is_wanted || u->merge || p->synced.file.state != RECEIVED_NONE) return NULL;
    struct received_conf conf = {.io = p->io,
                                 .log = p->log,
                                 .folder = aof_base ? a->place.folder : *p->folder,
                                 .locked_name = aof_base ? a->place.prefix : p->conf.dbfilename,
                                 .origin = p->origin,
                                 .aof_base = aof_base,
                                 .checksum = p->conf.rdb_checksum};
    conf.origin.era += aof_base; /* the era of the old append-only file ends with the sync */
    conf.origin.journaled = false;
    received_file_begin(&p->synced.file, &conf);
    return &p->synced.file;
}

void uplink_offer_file(struct uplink *u) {
    struct transfer *t = &u->transfer;
    synced_withdraw(&u->parts.persist->synced, NULL); /* the file of an earlier sync */
    if (!t->file || t->file->state != RECEIVED_WRITTEN || rdb_receiver_rest(t->receiver).len) return;
    synced_offer(&u->parts.persist->synced, rdb_receiver_point(t->receiver), u->parts.keyspace->dirty);
    t->file = NULL;
}

void uplink_store_data(struct uplink *u) {
    aof_begin_anew(u->parts.aof);
    persist_data_replaced(u->parts.persist, !u->parts.aof->conf.appendonly);
}

bool uplink_sync_is_stored(const struct uplink *u) {
    const struct persist *p = u->parts.persist;
    const struct aof *a = u->parts.aof;
    if (p->synced.snapshot == 0) return true; /* there was no sync */
    bool is_saved = p->saved >= p->synced.snapshot;
    if (a->conf.appendonly) return a->new_base == BASE_NOT_OWED && (a->published || is_saved);
    return p->conf.save.count == 0 || is_saved;
}

bool uplink_is_storing(const struct uplink *u) {
    const struct persist *p = u->parts.persist;
    const struct aof *a = u->parts.aof;
    return a->conf.appendonly ? a->new_base == BASE_OWED : p->synced.awaits_save && p->conf.save.count > 0;
}

/* A stalled file is given up before the link's timeout, which would blame the primary. */
void uplink_store_cron(struct uplink *u) {
    struct persist *p = u->parts.persist;
    int64_t stall_us = MIN(STALL_US_MAX, (int64_t)u->parts.conf->timeout_s * SECOND_US / 2);
    if (u->transfer.file && received_file_busy_us(u->transfer.file) > stall_us)
        received_file_discard(u->transfer.file, "the disk hangs");
    if (u->state == UPLINK_LOADING || p->data_dropped || u->parts.aof->conf.appendonly) return;
    if (!uplink_sync_is_stored(u)) persist_save_after(p, p->synced.snapshot - 1);
}
