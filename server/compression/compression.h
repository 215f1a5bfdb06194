/* Compression of strings that have not been written for a while: when to train, to sweep and to retire a
 * dictionary. See README.md. */
#ifndef TORC_COMPRESSION_COMPRESSION_H
#define TORC_COMPRESSION_COMPRESSION_H

#include "server/compression/survey.h"
#include "server/compression/sweep.h"
#include "server/keyspace/background/evict.h"
#include "server/module/module.h"

#define COMPRESSION_DICTIONARIES_MAX 8

struct acl;
struct conf;
struct info_registry;
struct logger;

enum compression_mode { COMPRESSION_NO, COMPRESSION_YES, COMPRESSION_AUTO };

struct compression_conf {
    int mode; /* enum compression_mode */
};

/* All are borrowed and outlive the module. */
struct compression_parts {
    struct io *io;
    struct logger *log;
    struct keyspace *keyspace;
    struct acl *acl;
    const uint64_t *commands;             /* executed so far */
    const bool *loading, *loading_shadow; /* a file or a full sync, into the keyspace or beside it */
    uint64_t machine_bytes;               /* the memory limit where there is no maxmemory */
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
    struct evict_exemption own_memory; /* dictionaries, their encoder, samples, and the grace of `urgent` */
    enum compression_phase phase;
    bool allowed;         /* by the option and the users, when they were last looked at */
    bool incompressible;  /* the latest training found nothing to save */
    bool short_of_memory; /* the latest sweep had no room to decompress */
    int64_t period_us;    /* the least time between two sweeps; all other times are multiples of it */
    int64_t next_us;      /* nothing is due before */
    int64_t rest_until_us;
    int64_t ran_us;        /* when the latest slice ended */
    uint64_t ran_commands; /* executed by then */

    struct survey survey;
    struct sweep sweep;
    struct training *training; /* owned, while sampling and training */
    int64_t train_after_us;
    int64_t backoff_periods; /* between the latest training and the next */
    uint64_t trainings;

    /* The current dictionary. All others are retired, and wait for their last value to go. */
    struct value_encoder *encoder; /* owned; NULL: there is none */
    double expected_ratio;
    int64_t trained_us;
    uint64_t sampled_databases; /* as in struct survey */
    bool swept;                 /* all keys were visited since it was trained */
    struct dictionary *dictionaries[COMPRESSION_DICTIONARIES_MAX]; /* held */
    size_t dictionary_count;

    /* While keys are loaded and memory is short. */
    struct {
        int64_t until_us; /* the loader drives the work until then */
        uint64_t keys;
        struct sweep sweep; /* over what was loaded before */
    } load;

    /* The rounds that make loaded or arriving data fit. */
    struct {
        bool pending;        /* keys were loaded, and the last round for them has not ended */
        bool loaded;         /* those keys came from a file or a full sync, not while clients were served */
        bool running;        /* the current round is urgent */
        bool tried;          /* a round has begun since the latest key was loaded */
        bool limit_changed;  /* since the latest arrivals; writes then do not wait */
        int64_t freed_bytes; /* by the current sweep */
        int64_t used_bytes;  /* at the start of the round, or at its end while loading */
        size_t grace_bytes;  /* that do not count towards maxmemory while `pending` */
        int64_t least_bytes; /* of counted memory, since the latest of these rounds */
        size_t debt_bytes; /* of strings that arrived since the latest began; counted only up to a minimum */
        int64_t due_bytes; /* of counted memory, above which the next one begins */
    } urgent;
};

void compression_start(struct compression *c, const struct compression_parts *parts);
/* Values that are still compressed keep their dictionaries. May be called without compression_start. */
void compression_deinit(struct compression *c);
void compression_register_info(void *c, struct info_registry *registry);

/* Call after each slice of loading a file. */
void compression_file_progressed(struct compression *c);
/* Whether loading a file should wait for a dictionary or a sweep, without which the data may not fit. */
static inline bool compression_delays_loading(const struct compression *c) {
    return c->urgent.running || (c->phase == COMPRESSION_TRAINING && c->load.keys > 0);
}

/* For tests: speeds up, or slows down, everything that depends on time. */
void compression_set_period(struct compression *c, int64_t period_ms);

extern const struct module compression_module; /* self: the compression */

#endif
