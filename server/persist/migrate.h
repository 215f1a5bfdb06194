/* MIGRATE: keys are handed over to another server, which may be Redis, while the loop goes on.
 *
 *      client ──► dump the keys ──► link ──► RESTORE … ──► its replies ──► delete what was taken ──► reply
 *                     ▲ what changed meanwhile is sent once more                    │
 *                     └─────────────────────────────────────────────────────────────┘
 *
 * Others are served meanwhile, so a key may change while it is on its way: it is deleted here only when what
 * the other side took is what there is. */
#ifndef TORC_PERSIST_MIGRATE_H
#define TORC_PERSIST_MIGRATE_H

#include "common/metrics/info.h"
#include "server/exec/exec.h"

struct io;
struct migrate;

/* All borrowed; the options are looked at for each dump. */
struct migrate_parts {
    struct io *io;
    struct tls_options *tls; /* tls-cluster encrypts it */
    struct keyspace *keyspace;
    struct exec *exec;
    const int *rdb_version;
    const bool *compress;
    const int *rdb_reader;
};
struct migrate *migrate_create(const struct migrate_parts *parts);
/* The command. */
void migrate_begin(struct migrate *m, struct call *call);
/* By RESTORE, with the payload's checksum: a key that comes back while it is on its way went nowhere. */
void migrate_note_restored(struct migrate *m, const struct database *db, struct slice key, uint64_t crc);
/* Each turn: what has come from other servers is settled. */
void migrate_turn(struct migrate *m);
/* Now and then: links that nobody used for ten seconds are closed. */
void migrate_cron(struct migrate *m);
/* Gives up all that is under way; true when nothing is left. Called until then. */
bool migrate_close(struct migrate *m);
void migrate_destroy(struct migrate **m);
void migrate_register_info(struct migrate *const *m, struct info_registry *registry); /* borrowed */

#endif
