/* A server applies the same rules to its own restart (server/restart.c). */
#include "ctl/core/data_risk.h"
#include "common/base/num.h"
#include "common/metrics/info_text.h"
#include <stdlib.h>

int64_t data_risk_used_bytes(struct slice info) {
    return info_text_int(info, "used_memory") - info_text_int(info, "mem_not_counted_for_evict");
}

enum data_risk data_risk_of(struct ctl_link *link, const char *name, const char *value, const char *before) {
    int64_t limit, former = strtoll(before, NULL, 10);
    if (strcasecmp(value, before) == 0) return DATA_RISK_NONE;
    if (strcmp(name, "appendonly") == 0 && strcasecmp(value, "no") == 0) return DATA_RISK_LOSS;
    if (strcmp(name, "save") == 0 && value[0] == '\0') return DATA_RISK_LOSS;
    /* A server refuses a maxdisk that its values do not fit. */
    if (strcmp(name, "maxdisk") == 0 && num_parse_memory(value, strlen(value), &limit) && limit < former)
        return DATA_RISK_LOWER_LIMIT;
    if (strcmp(name, "maxmemory") != 0 || !num_parse_memory(value, strlen(value), &limit) || limit == 0 ||
        (former && limit >= former))
        return DATA_RISK_NONE;
    struct slice info = ctl_reply_bytes(ctl_command(link, "INFO", "memory", NULL));
    return data_risk_used_bytes(info) > limit ? DATA_RISK_LOSS : DATA_RISK_LOWER_LIMIT;
}
