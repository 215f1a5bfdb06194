/* What `torc-ctl assess` has found out about a source, and its two forms of output. */
#ifndef TORC_CTL_ASSESS_REPORT_H
#define TORC_CTL_ASSESS_REPORT_H

#include "ctl/core/ctl.h"

/* report.c gives each its section, its name in JSON and its sentence. */
enum remark {
    REMARK_MISSING_COMMANDS,
    REMARK_MODULES,
    REMARK_REFUSED_OPTIONS,
    REMARK_UNREADABLE_DATA,
    REMARK_UNKNOWN_OPTIONS,
    REMARK_NOT_COPIED,
    REMARK_IMPORT_RIGHTS,
    REMARK_CLUSTER_CLIENTS,
    REMARK_SCRIPTS,
    REMARK_LUA_API,
    REMARK_RESTRICTED_USERS,
    REMARK_TOUCHED,
    REMARK_PROXY_REFUSES,
    REMARK_SPLIT,
    REMARK_SHARD_BY_SHARD,
    REMARK_TRANSACTIONS,
    REMARK_EVENTS,
    REMARK_HIDDEN,
    REMARK_USAGE,
    REMARK_KEYS_LEFT_OUT,
    REMARK_SOURCE_SIZE,
    REMARK_PARTLY_READ,
    REMARK_INDEXES,
    REMARK_UNSURE,
    REMARKS
};

/* Zero-initialised is empty. */
struct assessment {
    struct buf source; /* such as "Redis 8.8.0" */
    uint64_t keys;
    uint64_t source_bytes, memory_bytes, uncompressed_bytes; /* 0: unknown */
    int last_database;                                       /* the highest that exists or has keys */
    bool needs_scan; /* an import probably cannot connect as a replica */
    struct texts items[REMARKS];
    struct texts next; /* commands */
};

void assessment_deinit(struct assessment *a);
/* Adds an item, such as a command's name, unless the remark has it already. */
void assessment_add(struct assessment *a, enum remark remark, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
bool assessment_has_obstacles(const struct assessment *a);
void assessment_print(struct assessment *a);
void assessment_print_json(struct assessment *a);

#endif
