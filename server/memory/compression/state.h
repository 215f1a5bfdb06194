/* The state of compression, which the files of this folder share. */
#ifndef TORC_COMPRESSION_STATE_H
#define TORC_COMPRESSION_STATE_H

#include "server/keyspace/keyspace.h"
#include "server/loop/share.h"
#include "server/memory/compression/survey.h"
#include "server/memory/compression/sweep.h"

#define COMPRESSION_DICTIONARIES_MAX 8

struct acl;
struct logger;

enum compression_mode { COMPRESSION_NO, COMPRESSION_YES, COMPRESSION_AUTO };

/* What the option and the users allow. */
enum compression_scope {
    COMPRESS_NOTHING,
    COMPRESS_TO_FIT, /* any key, but only when a copy of data would exceed the memory limit */
    COMPRESS_ALL,    /* all keys that the users do not exclude */
};

struct compression_conf {
    int mode; /* enum compression_mode */
};

/* All are borrowed and outlive the module. */
struct compression_parts {
    struct io *io;
    struct logger *log;
    struct keyspace *keyspace;
    struct acl *acl;
    const uint64_t *commands;                  /* executed so far */
    const bool *loading, *loading_shadow;      /* a file or a full sync, into the keyspace or beside it */
    bool (*builds_indexes)(const void *owner); /* may be NULL */
    const void *owner;
    bool measured; /* false under simulation, whose clock does not move within a turn */
};

enum compression_phase {
    COMPRESSION_RESTING,
    COMPRESSION_SURVEYING,
    COMPRESSION_SAMPLING,
    COMPRESSION_TRAINING,
    COMPRESSION_SWEEPING,
};

struct compression {
    struct compression_conf conf;
    struct compression_parts parts;
    struct keyspace_compressor hooks;
    size_t booked_bytes; /* dictionaries, their encoder, and samples */
    enum compression_phase phase;
    enum compression_scope scope; /* when the option and the users were last looked at */
    uint64_t restrictions;        /* rounds_restrictions when `scope` was last updated */
    bool has_excluded;            /* values still use a dictionary from before `restrictions` changed */
    bool needs_excluded;          /* the data fits only if excluded keys are compressed too */
    bool incompressible;          /* the latest training found nothing to save */
    bool short_of_memory;         /* the latest sweep had no room to decompress */
    int64_t period_us;            /* the least time between two sweeps; all other times are multiples of it */
    int64_t next_us;              /* nothing is due before */
    int64_t rest_until_us;
    struct share share;    /* of an ordinary round */
    uint64_t ran_commands; /* *parts.commands when an ordinary round last ran */
    int64_t busy_until_us; /* the server counts as idle if no command runs until then */
    int percent;           /* the ordinary round's share of the thread; 0: the round waits for `next_us` */

    struct survey survey;
    struct sweep sweep;
    struct training *training; /* owned, while sampling and training */
    int64_t train_after_us;
    int64_t backoff_periods; /* between the latest training and the next */
    uint64_t trainings;
    int poor_renewals; /* trainings that did worse than the dictionary that is too old */

    /* The current dictionary. All others are retired, and wait for their last value to go. */
    struct value_encoder *encoder; /* owned; NULL: there is none */
    double expected_ratio;
    int64_t trained_us;
    uint64_t sampled_databases; /* as in struct survey */
    bool swept;                 /* all keys were visited since it was trained */
    struct dictionary *dictionaries[COMPRESSION_DICTIONARIES_MAX]; /* refcounted */
    size_t dictionary_count;

    /* While keys are loaded and memory is short. */
    struct {
        int64_t until_us; /* the loader drives the work until then */
        uint64_t keys;
        struct sweep sweep;   /* over what was loaded before */
        int64_t beside_bytes; /* of the data that is served while a full sync arrives */
        enum { LOAD_IS_OVER, LOAD_READS_FILE, LOAD_BUILDS_INDEXES } stage;
    } load;

    /* The rounds that make loaded or arriving data fit. */
    struct {
        bool pending;        /* keys were loaded, and the last round for them has not ended */
        bool loaded;         /* those keys came from a file or a full sync, not while clients were served */
        bool running;        /* the current round is urgent */
        bool finished;       /* an urgent round has ended since fitting_update last checked */
        bool tried;          /* a round has begun since the latest key was loaded */
        bool interrupted;    /* the end of a full sync has dropped the dictionary during the latest round */
        bool limit_changed;  /* since the latest arrivals; writes then do not wait */
        int64_t freed_bytes; /* by the current sweep */
        int misses;          /* rounds in a row that freed little */
        int64_t start_bytes; /* used memory at the start of the round, or at its end while loading */
        int64_t copy_bytes;  /* used memory at a copy's end, less what rounds have freed; 0 until then */
        int64_t grace_bytes; /* above maxmemory that do not count while `loaded` */
        int64_t least_bytes; /* the lowest used memory since the latest urgent round */
        size_t debt_bytes; /* of strings that arrived since the latest began; counted only up to a minimum */
        int64_t due_bytes; /* the used memory above which the next urgent round begins */
    } urgent;

    /* By how much a copy of compressed data may exceed maxmemory. */
    struct {
        bool open; /* data is being copied, or its rounds have not ended; otherwise `bytes` only shrinks */
        int64_t bytes;
        int64_t closed_us;
        /* A restore gets the margin even without compression, because torc-ctl reports that every key was
         * kept. */
        bool is_for_restore;
    } margin;
};

/* Whether a helper trains the dictionary for the keys of a file or a full sync. */
static inline bool compression_trains_for_loader(const struct compression *c) {
    return c->phase == COMPRESSION_TRAINING && c->load.keys > 0;
}

#endif
