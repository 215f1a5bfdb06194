/* What is known of the scheduled backups of one data set: the shards, one other group, or a single server.
 *
 *      torc-ctl backup --every ◄─ TRANSFER SCHEDULE ─► each member ─► INFO ─► sentinels, metrics, live view
 *
 * Its text is a list of INFO fields. That has ages and no dates, so the machines' clocks need not agree, and
 * may jump. In memory, times are on the monotonic clock of the process. */
#ifndef TORC_BACKUP_REPORT_H
#define TORC_BACKUP_REPORT_H

#include "common/base/buf.h"
#include "common/health/findings.h"

#define BACKUP_TEXT_MAX       512
#define BACKUP_INTERVAL_MAX_S ((int64_t)366 * 86400)

struct backup_event {
    int64_t at_us;
    char text[BACKUP_TEXT_MAX]; /* one line, which differs between any two events; "": there was none */
};

/* A zero-initialised report says that there is no schedule. */
struct backup_report {
    int64_t interval_s;
    uint64_t data_set; /* tells one data set from another, because a server can change its group */
    /* The start of the last good backup, and its place. Without one, `at_us` is the schedule's start. */
    struct backup_event good;
    struct backup_event failure; /* the latest one, unless a good backup has begun since */
};

/* Control characters become spaces. */
void backup_event_set(struct backup_event *e, int64_t at_us, struct slice text);

/* Prints nothing if there is no schedule. */
void backup_report_print(const struct backup_report *r, int64_t now_us, struct buf *out);
/* Reads the fields from any text of INFO. A value that is out of range gives a report without a schedule. */
void backup_report_parse(struct backup_report *r, struct slice info, int64_t now_us);
/* Adds the events that `other` knows. `r` keeps its own schedule, if it has one. */
void backup_report_merge(struct backup_report *r, const struct backup_report *other);

/* Whether the next backup should begin. They are planned for the times at which the wall clock, less
 * `offset_s`, is a multiple of the interval. */
bool backup_report_is_due(const struct backup_report *r, int64_t now_us, int64_t wall_us, int64_t offset_s);

/* Adds the age of the last good backup, as a problem if it is overdue, and a failure. `subject` is a phrase
 * such as "the shards". `group` may be NULL. */
void backup_report_findings(const struct backup_report *r, int64_t now_us, const char *subject,
                            const char *group, struct findings *out);

#endif
