/* The manifest of the append-only file: which files make it up, in what order. Redis 7's format.
 *
 *      file appendonly.aof.2.base.rdb seq 2 type b
 *      file appendonly.aof.1.incr.aof seq 1 type h        obsolete: no longer needed, to be deleted
 *      file appendonly.aof.2.incr.aof seq 2 type i
 *
 * The option `history` keeps earlier bases, each with its increments. They have the type h and further pairs,
 * so a server without that feature deletes them. It then also drops the line with `live`, which names no
 * file, and so leaves a sign that its writes have no stamps.
 *
 *      file appendonly.aof.1.base.rdb seq 1 type h bytes 88 since 1700000000 until 0
 *      file history-marker seq 1 type h live 1700000600
 *
 * Names with blanks or unprintable bytes stand in quotes. Unknown pairs of key and value are passed over.
 * Changes are made to a copy, which takes the place of the old one once it is durable. */
#ifndef TORC_PERSIST_AOF_MANIFEST_H
#define TORC_PERSIST_AOF_MANIFEST_H

#include "common/base/buf.h"
#include <stdint.h>

struct aof_file {
    char *name; /* owned */
    int64_t seq;
    int64_t bytes;   /* of a kept file, and of an increment that is no longer written */
    int64_t since_s; /* of a kept base: the highest stamp in it. 0 for any other file */
    int64_t until_s; /* of a kept base: its last moment if the next base does not continue it, or else 0 */
};

/* Zero-initialised is empty and valid. */
struct aof_manifest {
    struct aof_file base;                     /* name NULL: none */
    struct aof_file *incrs, *obsolete, *kept; /* `kept` is oldest first */
    int incr_count, obsolete_count, kept_count;
    int64_t since_s;            /* as in struct aof_file, for `base`; 0: it serves no history */
    int64_t base_seq, incr_seq; /* the last that were given out */
    int64_t aside_incr_seq;     /* increments that are set aside may have any number up to this one */
};

struct aof_manifest_error {
    int line;        /* from 1; 0: of the whole file */
    struct buf text; /* that line */
    const char *reason;
};

void aof_manifest_deinit(struct aof_manifest *m);
void aof_manifest_copy(struct aof_manifest *to, const struct aof_manifest *from); /* `to` is uninitialised */
/* Reads `text` into an empty manifest. False: *err tells why (its text is the caller's to deinit). */
bool aof_manifest_parse(struct aof_manifest *m, struct slice text, struct aof_manifest_error *err);
void aof_manifest_print(const struct aof_manifest *m, struct buf *out);

/* Add the next base or increment, and return its name, which the manifest owns. `prefix` is appendfilename. A
 * new base makes the old one obsolete. */
const char *aof_manifest_new_base(struct aof_manifest *m, const char *prefix, bool rdb);
const char *aof_manifest_new_incr(struct aof_manifest *m, const char *prefix);
/* An existing increment; they are kept in the order of their numbers. */
void aof_manifest_add_incr(struct aof_manifest *m, const char *name, int64_t seq);
/* Names no file any more but the last `keep` increments. Those that come next get numbers behind all of them,
 * so nothing is overwritten. */
void aof_manifest_drop_files(struct aof_manifest *m, int keep);
/* An existing file of another name becomes the base (upgrade from a single file). */
void aof_manifest_set_base(struct aof_manifest *m, const char *name, int64_t seq);
/* All increments but the last `keep` become obsolete. */
void aof_manifest_retire_incrs(struct aof_manifest *m, int keep);
/* `next` is a changed copy of `m` that was given up, but may be on the disk all the same. The files that it
 * added become obsolete in `m`, so that their names are not reused, and are deleted with the next durable
 * manifest. */
void aof_manifest_give_up(struct aof_manifest *m, const struct aof_manifest *next);
/* The last increment is obsolete: no manifest on the disk leads to it. */
void aof_manifest_give_up_last(struct aof_manifest *m);
void aof_manifest_forget_obsolete(struct aof_manifest *m);

/* The base and all increments but the last `keep` become kept files. */
void aof_manifest_keep(struct aof_manifest *m, int keep);
/* Notes that the next base does not continue the kept files, which can rebuild no moment after `until_s`. */
void aof_manifest_end_kept(struct aof_manifest *m, int64_t until_s);
/* In these functions, `base` is the index of a kept base. */
int aof_manifest_next_kept(const struct aof_manifest *m, int base); /* the next base's index, or kept_count */
int64_t aof_manifest_kept_end(const struct aof_manifest *m, int base); /* the base's last moment */
void aof_manifest_release_kept(struct aof_manifest *m, int base); /* deletes the base and its increments */
void aof_manifest_release_all(struct aof_manifest *m); /* also ends the history of the current base */
uint64_t aof_manifest_kept_bytes(const struct aof_manifest *m);

static inline const char *aof_manifest_last(const struct aof_manifest *m) {
    return m->incr_count ? m->incrs[m->incr_count - 1].name : m->base.name;
}

#endif
