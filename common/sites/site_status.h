/* What one sentinel sees of each site: the reply of SENTINEL SITES, for `status`, the live view and metrics.
 */
#ifndef TORC_COMMON_SITES_SITE_STATUS_H
#define TORC_COMMON_SITES_SITE_STATUS_H

#include "common/base/json.h"
#include "common/resp/resp_writer.h"
#include "common/sites/sites.h"

/* A figure of -1 is not known. */
struct site_status {
    char name[RECORD_SITE_MAX + 1];
    int64_t standby; /* 1 or 0 */
    int64_t servers, servers_up, primaries;
    int64_t round_trip_ms; /* from the sentinel's own site, which has 0 */
    int64_t lag_ms;        /* of the group that is furthest behind there */
    int64_t lag_bytes;     /* the sum over the groups */
};

struct site_statuses {
    struct site_status all[RECORD_SITES_MAX];
    unsigned count;
};

void site_statuses_write(const struct site_statuses *sites, struct resp_writer *reply);
/* An error, or any other reply, gives no sites. */
void site_statuses_read(struct site_statuses *sites, struct slice reply);
/* Adds the member "sites" to an open object. */
void site_statuses_json(const struct site_statuses *sites, struct json *j);
/* Appends Prometheus gauges. */
void site_statuses_metrics(const struct site_statuses *sites, struct buf *page);
/* Appends a heading and a line for each site, unless there is none. */
void site_statuses_print(const struct site_statuses *sites, struct buf *out);

#endif
