/* What `torc-ctl assess` has found out about a source, and its two forms of output. */
#ifndef TORC_CTL_ASSESS_REPORT_H
#define TORC_CTL_ASSESS_REPORT_H

#include "ctl/core/ctl.h"

/* The kinds of findings. report.c gives each its section, its name in JSON and its sentence. */
enum remark {
    REMARK_MISSING_COMMANDS,
    REMARK_MODULES,
    REMARK_REFUSED_OPTIONS,
    REMARK_UNREADABLE_DATA,
    REMARK_DURABILITY,
    REMARK_OPTIONS,
    REMARK_HIGHER_LIMIT,
    REMARK_LEFT_OUT,
    REMARK_NO_EFFECT,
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
    REMARK_PIPELINES,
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
    /* Sizes are 0 if they are unknown. `memory_bytes` is the prediction, and equals one of the next two. */
    uint64_t source_bytes, memory_bytes, compressed_bytes, uncompressed_bytes;
    uint64_t slot_table_bytes; /* the extra memory of shards, which have a hash table for each slot */
    uint64_t machine_bytes;    /* the RAM of the source's largest machine */
    uint64_t maxmemory;        /* the sum over the source's shards; 0: no limit */
    struct {
        bool is_known;
        double commands_per_second;
        double cores_alone, cores_behind_proxy; /* what Torc's servers would need */
    } load;
    int last_database; /* the highest database number that has keys */
    bool needs_scan;   /* an import probably cannot connect as a replica */
    bool has_failover; /* the source has replicas or sentinels */
    /* The trial: the Torc setup that the report proposes, and that the commands in `next` start. */
    unsigned shards, replicas;           /* no shards: one server, without a proxy */
    struct buf advice;                   /* the sentence that explains this choice */
    struct texts options, proxy_options; /* pairs of a name and a value */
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

/* Whether the name matches one of the shell patterns, which end with NULL. Case is ignored. */
bool name_matches_any(const char *name, const char *const *patterns);

#endif
