/* Scripts of EVAL and SCRIPT LOAD, by their digests.
 *
 * Those that only EVAL brought are bounded: of more than 500 the one that was not used for longest goes. What
 * SCRIPT LOAD brought stays until SCRIPT FLUSH. */
#ifndef TORC_SCRIPT_EVAL_H
#define TORC_SCRIPT_EVAL_H

#include "common/base/list.h"
#include "common/base/map.h"
#include "common/base/sha1.h"
#include "server/script/debugger.h"
#include "server/script/run.h"

#define EVAL_SCRIPTS_MAX 500
#define EVAL_CACHE_SLOTS 1024

struct eval_script {
    char digest[SHA1_HEX_CHARS + 1];
    struct slice text; /* owned */
    uint64_t hash;     /* of it */
    uint32_t flags;    /* enum script_flag */
    int function;      /* its reference in the VM's registry */
    struct link used;  /* among those that may go; alone: it was loaded */
};

struct eval {
    struct runner *runner; /* borrowed */
    struct vm *vm;         /* made with the first script */
    struct map scripts;    /* digest → script */
    struct link used;      /* the one used last comes last */
    size_t used_count;
    size_t bytes; /* of scripts and their texts */
    uint64_t evicted;
    struct debugger debugger;
    /* Whether replicas take scripts from the stream; set at boot. */
    bool (*tells)(const void *owner);
    const void *tells_owner;
    struct eval_script *places[EVAL_CACHE_SLOTS]; /* by the text's hash: spares the digest */
    struct eval_script *found; /* by the text or digest of the command under way, NULL: not looked for */
    const char *found_by;
};

void eval_init(struct eval *e, struct runner *runner);
void eval_deinit(struct eval *e);
void eval_flush(struct eval *e);

/* The flags of an EVAL or EVALSHA. */
uint64_t eval_command_flags(struct eval *e, const struct call *call);

/* Keeps a script for EVALSHA; false: it was refused, and *error (appended to) tells why. NULL: no interest.
 */
struct eval_script *eval_load(struct eval *e, struct slice text, bool keep, struct buf *error);

extern const struct command_binding eval_bindings[]; /* module: the eval */

#endif
