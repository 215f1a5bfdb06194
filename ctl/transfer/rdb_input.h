/* Reads an RDB file that arrives in pieces, from a disk or a connection, and hands each key to a sink. It
 * holds one value at a time. */
#ifndef TORC_CTL_RDB_INPUT_H
#define TORC_CTL_RDB_INPUT_H

#include "common/slots/pins.h"
#include "ctl/core/ctl.h"
#include "ctl/transfer/homes.h"
#include "ctl/transfer/key_choice.h"
#include "server/value/rdb_records.h"
#include <stdio.h>

enum { RDB_PIECE_HEADER = -1, RDB_PIECE_KEY = -2 };

/* Some bytes of one record. A key comes in several pieces, which include its deadline and other attributes.
 */
struct rdb_piece {
    int kind;          /* one of the above, or an opcode */
    struct slice name; /* of a key, or of an aux field */
    struct slice bytes;
};

/* Each function may be NULL. It borrows its arguments, and calls ctl_error before it returns false. */
struct key_sink {
    void *owner;
    bool (*key)(void *owner, const struct rdb_key *key);
    bool (*function)(void *owner, struct slice library);
    bool (*script)(void *owner, struct slice text);
    bool (*bytes)(void *owner, struct slice bytes);   /* the file itself */
    bool (*search)(void *owner, struct slice dump);   /* valid definitions (server/search/schema/items.h) */
    bool (*template)(void *owner, struct slice text); /* see hash_template.h */
    /* Gets all bytes of the file, including the keys that are left out. */
    bool (*piece)(void *owner, const struct rdb_piece *piece);
};

struct key_counts {
    uint64_t keys;           /* given to the sink */
    uint64_t foreign;        /* left out, because their slot is another shard's */
    uint64_t expired;        /* left out, because their time had passed */
    uint64_t index_bytes;    /* of the search indexes over all these keys; only files of Torc tell */
    int newer_version;       /* of the snapshot, if this release does not know it */
    bool has_unsupported;    /* reading has failed at a record that Torc does not support */
    struct pins pins;        /* by which their server placed them */
    char foreign_names[200]; /* the first few, quoted */
};

struct rdb_input_conf {
    const char *name; /* borrowed; for messages */
    struct key_sink sink;
    const struct slot_set *slots;      /* borrowed; NULL: all */
    int64_t expired_before_ms;         /* 0: no key counts as expired */
    const struct value_limits *limits; /* borrowed; they choose the encodings. NULL: the defaults */
    const struct key_choice *choice;   /* borrowed; NULL: all keys */
    struct home_rules *homes;          /* borrowed; NULL if the keys are written nowhere */
    FILE *file;                        /* borrowed; rdb_input_file reads it in place of `name`. May be NULL */
};

struct rdb_input {
    struct ctl *ctl;
    struct rdb_input_conf conf;
    struct key_counts counts;
    bool ended;
    struct buf window; /* bytes that were added and not read yet; after the end, those that follow the file */
    uint64_t wanted;   /* the length that the window needs before reading can go on */
    uint64_t crc;
    struct buf attributes;         /* of the next key, for sink.piece */
    struct rdb_envelope *envelope; /* owned; NULL: none */
    struct hash_secret secret;
    struct value_rules rules;
    struct rdb_sink records_sink;
    struct rdb_records records;
};

void rdb_input_init(struct rdb_input *r, struct ctl *c,
                    const struct rdb_input_conf *conf); /* `r` must not move */
void rdb_input_deinit(struct rdb_input *r);
/* Reads as far as these bytes allow. `beyond` is the number of bytes that follow them, or RDB_ENDLESS. */
bool rdb_input_add(struct rdb_input *r, struct slice bytes, uint64_t beyond);

/* Reads the file at conf->name, and adds to *counts. */
bool rdb_input_file(struct ctl *c, const struct rdb_input_conf *conf, struct key_counts *counts);

void key_counts_add(struct key_counts *sum, const struct key_counts *more);
/* Appends the aux field for `index_bytes`. It overrides an earlier one. */
void key_counts_put_index_bytes(const struct key_counts *counts, struct buf *snapshot);
void key_counts_add_foreign(struct key_counts *counts, struct slice name);
/* Tells the operator about the keys that are left out, if there are any. */
void key_counts_say(const struct ctl *c, const struct key_counts *counts);

#endif
