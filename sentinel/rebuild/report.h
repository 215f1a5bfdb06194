/* What a rebuild knows about the server at one address. */
#ifndef TORC_SENTINEL_REBUILD_REPORT_H
#define TORC_SENTINEL_REBUILD_REPORT_H

#include "common/record/record.h"

enum report_kind {
    REPORT_MEMBER, /* a managed Torc server, which has a record and can promise */
    REPORT_EMPTY,  /* a Torc server that has no record, or one of another deployment */
    REPORT_OLDER,  /* a Torc server of a release that cannot promise */
    REPORT_REDIS,
};

struct rebuild_report {
    enum report_kind kind;
    char host[RECORD_HOST_MAX + 1];
    uint16_t port;
    /* REPORT_MEMBER */
    char member[RECORD_ID_LEN + 1];
    struct generation promised;       /* as stored on its disk */
    uint64_t fence_epoch, last_epoch; /* its fence, and the epoch of its stream's last entry */
    /* REPORT_REDIS */
    bool is_primary;
    unsigned replicas;
};

#endif
