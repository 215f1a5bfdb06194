/* See takeover.h. The server's side is server/observe/info/metrics_port.c. */
#include "common/health/takeover.h"
#include "common/base/num.h"
#include "common/memory/fits.h"
#include "common/metrics/info_text.h"
#include <stdio.h>

#define SEE_LOG "See its log and 'INFO replication' on it."

static const struct {
    const char *word, *text, *fix;
    const char *percent_field;
} obstacles[] = {
    [TAKEOVER_READY] = {"none", "is ready to take over", "", NULL},
    [TAKEOVER_DISK] = {"disk", "has a disk that hangs",
                       "Repair the disk, or replace its machine. The server goes on when the disk does.",
                       NULL},
    [TAKEOVER_LOADING] = {"loading", "is loading its data",
                          "Wait; 'INFO persistence' on it shows the progress.", "loading_loaded_perc"},
    [TAKEOVER_INDEXES] = {"indexes", "is still building its search indexes",
                          "Wait; 'INFO search' on it shows each index.", "indexes_built_perc"},
    [TAKEOVER_SYNC] = {"sync", "is copying its primary's data",
                       "Wait; 'INFO replication' on it shows the progress.", "master_sync_perc"},
    [TAKEOVER_LINK] = {"link", "is not in sync with a primary", SEE_LOG, NULL},
    [TAKEOVER_FILES] = {"files", "has not saved its latest full sync",
                        "If this lasts, see its log, and free space in its folder or make that writable.",
                        NULL},
    [TAKEOVER_MEMORY] = {"memory", "has more data than its maxmemory holds",
                         "Give it the same maxmemory and maxdisk as its primary, or delete keys.", NULL},
    [TAKEOVER_UNKNOWN] = {"unknown", "does not report that it is ready", SEE_LOG, NULL},
};

const char *takeover_word(enum takeover_obstacle o) {
    return obstacles[o].word;
}

const char *takeover_fix(enum takeover_obstacle o) {
    return obstacles[o].fix;
}

static int64_t size_field(struct slice info, const char *name) {
    return num_clamp(info_text_int(info, name), 0, INT64_MAX);
}

static enum takeover_obstacle infer_obstacle(struct slice info) {
    if (!info_text_has(info, "role")) return TAKEOVER_UNKNOWN;
    if (info_text_int(info, "loading")) return TAKEOVER_LOADING;
    if (info_text_int(info, "indexes_not_ready")) return TAKEOVER_INDEXES;
    if (info_text_int(info, "master_sync_in_progress")) return TAKEOVER_SYNC;
    if (info_text_is(info, "master_link_status", "down") || info_text_is(info, "guard_state", "fenced"))
        return TAKEOVER_LINK;
    if (info_text_is(info, "guard_state", "joining")) return TAKEOVER_SYNC;
    if (info_text_is(info, "role", "master")) return TAKEOVER_READY;
    struct memory_facts f = memory_facts_read(info);
    return f.used <= fits_limit(f.limit, FITS_COPY) ? TAKEOVER_READY : TAKEOVER_MEMORY;
}

static enum takeover_obstacle read_obstacle(struct slice info) {
    struct slice word = info_text_field(info, "takeover_obstacle");
    if (word.len == 0) return infer_obstacle(info);
    enum takeover_obstacle o = TAKEOVER_READY;
    while (o < TAKEOVER_UNKNOWN && !slice_is(word, obstacles[o].word))
        o++;
    return o;
}

/* The sum grows within each phase of the work. A replica that only stores its sync still gets pings and
 * writes, so its offset does not count then. */
static uint64_t sum_counters(struct slice info, enum takeover_obstacle o) {
    static const char *const names[] = {"loading_loaded_bytes", "loading_loaded_keys",
                                        "master_sync_read_bytes", "master_sync_work_done"};
    uint64_t sum = o;
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
        sum += (uint64_t)size_field(info, names[i]);
    if (o == TAKEOVER_LOADING) sum += (uint64_t)size_field(info, "compression_swept_keys");
    if (o != TAKEOVER_SYNC) return sum;
    bool applies =
        size_field(info, "replica_full_sync_buffer_size") || !info_text_has(info, "master_sync_work_done");
    return sum + (uint64_t)size_field(info, applies ? "slave_repl_offset" : "current_save_keys_processed");
}

/* "40.25" gives 4025. */
static uint64_t hundredths(struct slice percent) {
    uint64_t n = 0;
    for (size_t i = 0; i < percent.len; i++)
        if (percent.ptr[i] != '.') n = n * 10 + (uint64_t)(percent.ptr[i] - '0');
    return n;
}

/* A streamed full sync has no known size, and so no percentage. */
static void read_progress(struct takeover *t, struct slice info) {
    struct slice percent = info_text_field(info, obstacles[t->obstacle].percent_field);
    int64_t loaded = size_field(info, "loading_loaded_bytes"),
            received = size_field(info, "master_sync_read_bytes");
    size_t len = strlen(t->text);
    t->progress = sum_counters(info, t->obstacle) + hundredths(percent);
    if (percent.len && !slice_is(percent, "0.00")) {
        snprintf(t->text + len, sizeof(t->text) - len, " (%.*s %% done)", slice_shown(percent), percent.ptr);
    } else if (loaded || received) {
        snprintf(t->text + len, sizeof(t->text) - len, " (%.1f MB so far)",
                 (double)(received ? received : loaded) / (1 << 20));
    }
}

struct takeover takeover_read(struct slice info) {
    struct takeover t = {.obstacle = read_obstacle(info),
                         .maxmemory = size_field(info, "maxmemory"),
                         .maxdisk = size_field(info, "maxdisk")};
    snprintf(t.text, sizeof(t.text), "%s", obstacles[t.obstacle].text);
    if (takeover_is_under_way(t.obstacle)) read_progress(&t, info);
    return t;
}

enum takeover_obstacle takeover_from(const struct takeover *replica, const struct takeover *primary) {
    bool is_as_large = primary->maxmemory &&
                       (uint64_t)primary->maxmemory <= fits_limit((uint64_t)replica->maxmemory, FITS_COPY) &&
                       replica->maxdisk >= primary->maxdisk;
    return replica->obstacle == TAKEOVER_MEMORY && is_as_large ? TAKEOVER_READY : replica->obstacle;
}
