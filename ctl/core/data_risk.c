/* A server applies the same rules to its own restart (server/restart.c). */
#include "ctl/core/data_risk.h"
#include "common/backup/moments.h"
#include "common/base/num.h"
#include "common/memory/fits.h"
#include <stdlib.h>

enum data_risk data_risk_of(struct ctl_link *link, const char *name, const char *value, const char *before) {
    int64_t limit, former = strtoll(before, NULL, 10);
    if (strcasecmp(value, before) == 0) return DATA_RISK_NONE;
    if (strcmp(name, "appendonly") == 0 && strcasecmp(value, "no") == 0) return DATA_RISK_LOSS;
    if (strcmp(name, "save") == 0 && value[0] == '\0') return DATA_RISK_LOSS;
    if (strcmp(name, "history") == 0)
        return span_seconds(value) < span_seconds(before) ? DATA_RISK_LOSS : DATA_RISK_NONE;
    if (!num_parse_memory(value, strlen(value), &limit)) return DATA_RISK_NONE;
    bool lowers_disk = strcmp(name, "maxdisk") == 0 && limit < former,
         lowers_memory = strcmp(name, "maxmemory") == 0 && limit && (former == 0 || limit < former);
    if (!lowers_disk && !lowers_memory) return DATA_RISK_NONE;
    struct memory_facts f = memory_facts_read(ctl_reply_bytes(ctl_command(link, "INFO", "memory", NULL)));
    if (lowers_memory) return f.used > (uint64_t)limit ? DATA_RISK_LOSS : DATA_RISK_LOWER_LIMIT;
    /* Only a cache on a shared disk accepts a maxdisk that its values do not fit. */
    bool evicts = limit && f.machine_disk_capacity && f.policy == MEMORY_EVICTS_ANY;
    f = memory_facts_with_maxdisk(f, (uint64_t)limit);
    return evicts && !fits(&f, (struct memory_need){0}, FITS_WRITE) ? DATA_RISK_LOSS : DATA_RISK_LOWER_LIMIT;
}
