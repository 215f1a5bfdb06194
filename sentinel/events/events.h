/* What happened, told to everybody who wants to know: the log, subscribers, and the group's script.
 *
 *      +sdown master mymaster 127.0.0.1 6379
 *      +slave slave 127.0.0.1:6380 127.0.0.1 6380 @ mymaster 127.0.0.1 6379
 *      +switch-master mymaster 127.0.0.1 6379 127.0.0.1 6380
 *
 * Names and words are those of Redis Sentinel: programs match them. */
#ifndef TORC_SENTINEL_EVENTS_H
#define TORC_SENTINEL_EVENTS_H

#include "common/record/record.h"
#include "sentinel/clients/client.h"
#include "sentinel/events/scripts.h"
#include "sentinel/watch/settings.h"

struct events {
    struct logger *log;
    struct clients *clients;
    struct scripts scripts;
    const struct settings *settings;
    bool crash_after_election, crash_after_promotion; /* SENTINEL SIMULATE-FAILURE: in the next failover */
};

/* A line as it is. Warnings start the notification-script of the group, too; `group` NULL: of nobody. */
void event_emit(struct events *e, enum log_level level, const char *name, const char *group, const char *fmt,
                ...) __attribute__((format(printf, 5, 6)));
/* About a member of a group, or (NULL) its primary; `more` follows the usual words. */
void event_emit_member(struct events *e, const char *name, const struct record_group *g,
                       const struct record_member *m, const char *more);
/* The group has another primary; `leader`: this sentinel made it so. */
void event_emit_switch(struct events *e, const struct record_group *g, const struct group_settings *from,
                       const struct record_member *to, bool leader);

#endif
