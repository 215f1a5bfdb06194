/* A single value as bytes: what DUMP answers and RESTORE takes.
 *
 *      type (1) | value | version (2, LE) | CRC64 of all before (8, LE) */
#ifndef TORC_VALUE_RDB_DUMP_H
#define TORC_VALUE_RDB_DUMP_H

#include "common/base/buf.h"
#include "server/rdb/rdb_out.h"
#include "server/value/value.h"

/* Appends the value, in the lowest version from `version` on that holds it. */
void dump_write(const struct entry *e, int version, bool compress, struct buf *to);
/* The same for other products too: a type that only Valkey has comes in Valkey's format. */
void dump_export(const struct entry *e, int version, bool compress, enum rdb_reader_kind reader,
                 struct buf *to);
/* dump_export with yield points, for a value of Redis's core types. `emit` gets the payload in parts. */
void dump_export_parts(const struct entry *e, int version, bool compress, enum rdb_reader_kind reader,
                       void (*emit)(void *arg, struct slice part), void *arg);
/* dump_write in the lowest version, without the deadlines of its elements. */
void dump_write_without_deadlines(const struct entry *e, struct buf *to);
/* Of a payload that dump_read has accepted. */
int dump_version(struct slice payload);

enum dump_result {
    DUMP_OK,
    DUMP_REFUSED,     /* the checksum differs, or rdb-version-check forbids the version */
    DUMP_DAMAGED,     /* the bytes describe no value */
    DUMP_UNSUPPORTED, /* a value of a type that Torc does not have */
};
/* Makes *out, the caller's, an entry of that key without a deadline. With `unchecked`, the checksum may be
 * wrong. `reason` (DUMP_REASON_CHARS, or NULL) tells what is damaged. */
#define DUMP_REASON_CHARS 160
enum dump_result dump_read(struct slice payload, struct slice key, const struct value_rules *rules,
                           bool unchecked, struct entry **out, char *reason);

#endif
