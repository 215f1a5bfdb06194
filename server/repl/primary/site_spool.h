/* Compressed output that waits on disk for a slow link to another site. site_spool.c has the design. */
#ifndef TORC_REPL_SITE_SPOOL_H
#define TORC_REPL_SITE_SPOOL_H

#include "common/base/log.h"
#include "common/io/io.h"
#include "common/resp/resp_writer.h"

struct site_spool;

struct site_spool_conf {
    struct io *io; /* borrowed, like the next two */
    struct logger *log;
    struct resp_pool *pool;
    uint64_t id;        /* unique in this process */
    int64_t file_max;   /* in bytes */
    int64_t leave_free; /* the file grows only while the disk keeps this many bytes free */
};

struct site_spool *site_spool_create(const struct site_spool_conf *conf, const char *folder);
/* A helper thread closes the file afterwards. */
void site_spool_destroy(struct site_spool **spool);
struct resp_writer *site_spool_input(struct site_spool *s);
/* Call each turn. Passes the oldest bytes to `out`, now or in a later turn, if it `wants_more`. Returns
 * false if the file could not be read: the spool can then only be destroyed. */
bool site_spool_turn(struct site_spool *s, struct resp_writer *out, bool wants_more);
/* The bytes that wait in memory, and those that wait in the file. */
size_t site_spool_memory_bytes(const struct site_spool *s);
int64_t site_spool_file_bytes(const struct site_spool *s);

#endif
