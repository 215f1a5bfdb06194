/* Events. Each goes to the log and to subscribers; warnings also start the group's notification script.
 *
 *      +sdown master mymaster 127.0.0.1 6379
 *      +slave slave 127.0.0.1:6380 127.0.0.1 6380 @ mymaster 127.0.0.1 6379
 *      +switch-master mymaster 127.0.0.1 6379 127.0.0.1 6380
 *
 * Names and formats are Redis Sentinel's, because programs parse them. */
#ifndef TORC_SENTINEL_EVENTS_H
#define TORC_SENTINEL_EVENTS_H

#include "common/record/record.h"
#include "sentinel/clients/client.h"
#include "sentinel/events/failovers.h"
#include "sentinel/events/scripts.h"
#include "sentinel/watch/settings.h"

struct events {
    struct logger *log;
    struct clients *clients;
    struct scripts scripts;
    struct failovers failovers;
    const struct settings *settings;
    bool crash_after_election, crash_after_promotion; /* set by SENTINEL SIMULATE-FAILURE */
};

/* Emits an event with free-form text. `group` selects the notification script; NULL runs none. */
void event_emit(struct events *e, enum log_level level, const char *name, const char *group, const char *fmt,
                ...) __attribute__((format(printf, 5, 6)));
/* Emits an event about member `m`, or about the primary if `m` is NULL. `more` is appended to the standard
 * description of the server. */
void event_emit_member(struct events *e, const char *name, const struct record_group *g,
                       const struct record_member *m, const char *more);
/* Emits +switch-master and queues the client-reconfig-script. `leader` is true if this sentinel performed
 * the failover. */
void event_emit_switch(struct events *e, const struct record_group *g, const struct group_settings *from,
                       const struct record_member *to, bool leader);

#endif
