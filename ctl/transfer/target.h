/* The deployment that a restore or an import fills, and the steps that both share:
 *
 *      target_open ─► target_survey ─► target_confirm ─► target_empty ─► target_load, or a sink of its writer ─► target_finish
 *
 * Nothing changes before target_empty. All functions that return false have called ctl_error, except
 * target_confirm. */
#ifndef TORC_CTL_TARGET_H
#define TORC_CTL_TARGET_H

#include "ctl/transfer/library_survey.h"
#include "ctl/transfer/summary.h"
#include "ctl/transfer/writer.h"

struct target {
    struct ctl *ctl;
    struct shards shards;
    struct writer writer;
    int64_t began_ms;     /* keys of files that expired before this are left out */
    char *functions_from; /* the only file whose libraries count, or NULL; set it after target_open */
    struct library_survey libraries; /* of the data */
    uint64_t keys_expected;          /* of the files */
    uint64_t memory_expected;        /* an estimate for the fullest shard */
    bool changed;
};

struct data_file {
    const char *path;             /* borrowed, as is the next */
    const struct slot_set *slots; /* the slots whose keys count; NULL: all */
    uint64_t bytes;
};

bool target_open(struct target *t, struct ctl *c);
/* Prints the command's error if there is one, with the state that the target is in. Returns the exit code. */
int target_close(struct target *t, const char *command);

/* Reads the files completely, and checks that they agree and fit the target's limits. `summary` may be
 * NULL. */
bool target_survey(struct target *t, const struct data_file *files, unsigned count, struct summary *summary,
                   struct key_counts *counts);
/* Checks that the function libraries of running shards agree. */
bool target_survey_libraries(struct target *t, struct shards *sources);
/* Checks that the target has a database with this number. */
bool target_has_database(struct target *t, int db);
/* Tells the operator which pins of the data the target lacks. */
void target_say_missing_pins(struct target *t, const struct pins *pins);
/* Says what will be deleted, and asks. */
bool target_confirm(struct target *t);
/* Deletes all keys and functions. Until target_close the target neither expires nor evicts keys. */
bool target_empty(struct target *t);
bool target_load(struct target *t, const char *label, const struct data_file *files, unsigned count);
/* Waits for replicas and append-only files, and checks that no failover or slot move has happened, that no
 * key of the files is missing, and that none will be evicted. */
bool target_finish(struct target *t);

/* Prints the last line of a command that succeeded. */
void transfer_report(const struct ctl *c, const char *verb, uint64_t keys);

#endif
