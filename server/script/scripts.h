/* The server's interface to scripting: EVAL scripts, functions, and the runner that they share. */
#ifndef TORC_SCRIPT_SCRIPTS_H
#define TORC_SCRIPT_SCRIPTS_H

#include "common/conf/conf.h"
#include "common/metrics/info.h"
#include "server/module/module.h"
#include "server/script/eval.h"
#include "server/script/functions.h"
#include "server/script/run/run.h"

struct scripts {
    struct {
        int64_t busy_ms; /* busy-reply-threshold */
    } conf;
    struct runner runner;
    struct eval eval;
    struct functions functions;
    bool started;
};

/* Copies `parts`, and sets threshold_ms itself. `libraries` (borrowed) are the texts in the data set. */
void scripts_start(struct scripts *s, const struct run_parts *parts, struct libraries *libraries);
void scripts_deinit(struct scripts *s); /* harmless if it was not started */

/* Figures for INFO and MEMORY. */
struct scripts_memory {
    size_t eval_vm, eval_scripts, eval_count;
    size_t function_vm, function_libraries, library_count, function_count;
    uint64_t evicted;
};
void scripts_memory(const struct scripts *s, struct scripts_memory *out);

extern const struct module scripts_module; /* self: the struct scripts */

#endif
