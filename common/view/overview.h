/* What a collector knows at one moment, merged and ready to be shown. Every text in it is printable
 * (printable.h). It borrows from the collector, so it is valid only within one turn of the loop. */
#ifndef TORC_VIEW_OVERVIEW_H
#define TORC_VIEW_OVERVIEW_H

#include "common/health/findings.h"
#include "common/health/proxy_list.h"
#include "common/moves/plan_reply.h"
#include "common/sites/site_status.h"
#include "common/view/collector.h"

struct overview_server {
    const char *address, *zone; /* the zone is that of the record; "": none */
    const char *condition;      /* what is wrong with it, or why it has no figures; "": nothing */
    bool primary, down;
    double lag_bytes, requests, p99_us, memory_bytes, maxmemory_bytes, keys, clients; /* NAN: not known */
    double disk_bytes, disk_capacity_bytes; /* NAN: it has no disk */
};

struct overview_shard {
    const char *name;
    uint64_t epoch;
    unsigned slots;
    struct overview_server *servers; /* the primary is the first */
    unsigned server_count;
};

struct overview_key {
    struct slice raw_name;
    const char *name, *type, *shard;
    int64_t db, amount; /* hits or bytes */
};

/* In the following lists, `note` says why some or all servers have given no rows; "": all have. */
struct overview_keys {
    struct overview_key rows[QUERY_ROWS_MAX]; /* the greatest amount first */
    unsigned count;
    const char *note;
};

struct overview_slow {
    struct overview_command {
        int64_t at_s, took_us;
        struct slice raw_words;
        const char *text, *shard;
    } rows[QUERY_ROWS_MAX]; /* the newest first */
    unsigned count;
    const char *note;
};

struct overview_failovers {
    struct overview_failover {
        int64_t at_ms, epoch;
        const char *shard, *from, *to;
    } rows[QUERY_ROWS_MAX]; /* the newest first */
    unsigned count;
    const char *note;
};

/* Search indexes, summed over the primaries. */
#define OVERVIEW_INDEXES_MAX 32
struct overview_indexes {
    struct overview_index {
        struct slice raw_name;
        const char *name;
        int64_t db, documents, bytes, failures;
        bool is_building;
    } rows[OVERVIEW_INDEXES_MAX]; /* the first ones by database and name */
    unsigned count;
    const char *note;
};

struct overview {
    const struct collector *collector;
    const char *source; /* its address */
    struct findings findings;
    const char *unchecked; /* why the findings are not known; "": they are */
    struct overview_shard *shards;
    unsigned shard_count;
    struct {
        const char *address, *zone;
        const char *state; /* "up", "down" or "unknown" */
    } sentinels[2 * RECORD_SENTINELS_MAX];
    unsigned sentinel_count;
    struct proxy_list proxies;
    const char *proxies_note; /* why the sentinel does not list them; "": it does, or is down */
    struct site_statuses sites;
    struct plan_status plan;
    const char *plan_note;
    struct overview_keys hot, big;
    struct overview_slow slow;
    struct overview_indexes indexes;
    struct overview_failovers failovers;
    void **owned; /* the texts and arrays above */
    size_t owned_count;
};

void overview_init(struct overview *o, const struct collector *c);
void overview_deinit(struct overview *o);
/* Adds the overview's members to an open object. */
void overview_json(const struct overview *o, struct json *j);
void findings_json(struct json *j, const struct findings *found); /* the member "findings" alone */

#endif
