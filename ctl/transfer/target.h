/* The deployment that a restore or an import fills, and the steps that both share:
 *
 *      target_open ─► target_survey ─► target_confirm ─► target_empty ─► target_load, or a sink of its writer ─► target_finish
 *
 * Nothing changes before target_empty. A restore of a part has target_begin in its place. All functions that
 * return false have called ctl_error, except target_confirm. */
#ifndef TORC_CTL_TARGET_H
#define TORC_CTL_TARGET_H

#include "ctl/transfer/library_survey.h"
#include "ctl/transfer/operation.h"
#include "ctl/transfer/part.h"
#include "ctl/transfer/rehearsal.h"
#include "ctl/transfer/server_limits.h"
#include "ctl/transfer/summary.h"

struct target {
    struct ctl *ctl;
    enum operation operation;
    struct buf description; /* the command that finishes the work after an interruption */
    struct shards shards;
    struct writer writer;
    int64_t began_ms; /* keys of files that expired before this are left out */
    /* The lowest sizes of all shards, and the encodings of the first. `maxmemory` and `maxdisk` are what the
     * shards without their own will get, or 0. */
    struct server_limits limits;
    /* All shards had them at the start. FLUSHALL then saves a snapshot with the mark, which must be replaced
     * even if the backup's options remove them. */
    bool had_save_points;
    /* Set these after target_open. */
    char *functions_from; /* the only file whose libraries count, or NULL */
    struct part *part;    /* borrowed; NULL: all data is replaced */
    struct home_rules homes;
    const uint16_t
        *other_owner;     /* borrowed, or NULL: what shards.owner could become, if the keys need that */
    bool has_moved_slots; /* this command did that before target_open */
    /* The survey finds these. */
    bool is_surveyed;
    bool needs_other_owner; /* then move the slots, and begin again with target_open */
    struct rehearsal rehearsal;
    struct library_survey libraries;
    uint64_t *keys_expected;  /* owned; for each shard, and only of files */
    uint64_t keys_existing;   /* of a part */
    uint64_t memory_expected; /* of the fullest shard */
    enum { TARGET_UNCHANGED, TARGET_INCOMPLETE, TARGET_COMPLETE, TARGET_SAVED, TARGET_UNKNOWN } state;
    bool is_confirmed;
    bool on_disk; /* after target_finish: the data would survive a power cut */
};

struct data_file {
    const char *path;             /* borrowed, as is the next */
    const struct slot_set *slots; /* the slots whose keys count; NULL: all */
    uint64_t bytes;
    FILE *snapshot; /* is read in place of `path`; may be NULL */
};

/* Data that can be read several times: files, or else running servers. All is borrowed. */
struct data_set {
    const struct data_file *files;
    unsigned count; /* of files, or of shards */
    bool (*read_servers)(void *owner, const char *label, const struct key_sink *sink,
                         struct key_counts *counts);
    void *owner;
};

/* A file of which all keys count. */
struct data_file data_file_at(const char *path);

bool target_open(struct target *t, struct ctl *c, enum operation operation);
/* Adds a word to t->description, quoted for a shell, unless it is NULL. `option` may be NULL, or goes before
 * it. */
void target_describe(struct target *t, const char *option, const char *value);
/* Prints the command's error if there is one, with the state that the target is in. Returns the exit code. */
int target_close(struct target *t, const char *command);

/* --- survey.c --- */

/* Reads the data completely, and checks that it is sound and that the target takes all of it. `summary` may
 * be NULL. */
bool target_survey(struct target *t, const struct data_set *data, struct summary *summary,
                   struct key_counts *counts);
/* Checks that the function libraries of running shards agree. */
bool target_survey_libraries(struct target *t, struct shards *sources);
/* Checks that the target has a database with this number. */
bool target_has_database(struct target *t, int db);
/* Tells the operator which pins of the data the target lacks. */
void target_say_missing_pins(struct target *t, const struct pins *pins);
bool target_load(struct target *t, const char *label, const struct data_set *data);
/* Counts the keys of the files that have not expired, and that the target lacks. */
bool target_count_missing(struct target *t, const struct data_set *data, uint64_t *missing);

/* --- target.c --- */

/* Whether it has keys, functions or search definitions, as of its latest INFO. */
bool target_has_data(struct target *t);
/* Whether the target is marked as incomplete, as of its latest INFO. */
bool target_is_marked(struct target *t);
/* Says what will be deleted, and asks. */
bool target_confirm(struct target *t);
/* Repeats the checks that depend on the target's state, which may have changed during the question. */
bool target_recheck(struct target *t);
/* Marks the data as incomplete until target_finish. */
bool target_begin(struct target *t);
/* Does both, and deletes all keys and functions. Until target_close the target neither expires nor evicts
 * keys. */
bool target_empty(struct target *t);
/* Checks that no failover or slot move has happened, that no key of the files is missing, and that the keys
 * fit. Then waits until the replicas and the disks have the data. */
bool target_finish(struct target *t);

/* Prints the last line of a command that succeeded. */
void transfer_report(const struct ctl *c, const char *verb, uint64_t keys);
/* The same after target_finish. It says if the data is only in memory. */
void target_report(const struct target *t, const char *verb, uint64_t keys);

#endif
