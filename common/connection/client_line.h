/* The line that describes a client in CLIENT LIST, CLIENT INFO, ACL LOG and the log. */
#ifndef TORC_CONNECTION_CLIENT_LINE_H
#define TORC_CONNECTION_CLIENT_LINE_H

#include "common/base/buf.h"
#include "common/connection/client_names.h"

/* Totals since the client has connected. */
struct client_traffic {
    uint64_t received_bytes, sent_bytes;
    uint64_t receives;
    uint64_t runs, run_commands; /* a run: commands that were parsed together */
};

/* All pointers are borrowed. */
struct client_line {
    uint64_t id;
    const char *addr, *laddr, *flags, *last_command, *user;
    const struct client_names *names;
    int fd, db, proto;
    int queued; /* -1 outside MULTI */
    int64_t age_s, idle_s;
    int64_t redirect; /* -1 without tracking */
    size_t channels, patterns, shard_channels, watched_keys;
    size_t query_bytes, query_free_bytes, argv_bytes, queued_bytes;
    size_t buffer_capacity, buffer_bytes; /* of the replies that are still being written */
    size_t output_bytes, output_chunks, output_memory;
    size_t lent_bytes;   /* output that is sent from values, without a copy */
    size_t orphan_bytes; /* the part of lent_bytes whose keys no longer have these values */
    size_t memory;
    bool is_sending;
    uint64_t commands;
    struct client_traffic traffic;
};

/* Appends the fields of the announced version of Redis, without a line end. */
void client_line_write(struct buf *out, const struct client_line *line);
/* Removes the fields that came after Redis 7.2, for CLIENT INFO and ACL LOG. Libraries parse these two
 * replies, and some fail on a field that they do not know. */
void client_line_shorten(struct buf *line);

#endif
