/* What a data set knows of its own history: the latest stamp, and the primaries that have stamped it. Each of
 * those has a timeline, named by its replication id. This is state that is not keys, with these messages:
 *
 *      <at> <floor> <wall>                      a stamp (common/backup/history_messages.h)
 *      timeline <id> <from> <floor> <0 or 1>    0: writes before it may lack their stamps
 *      unsure <first> <last>                    the clock was far ahead during these moments
 *      sure <first>                             from this moment on, it was not; older releases ignore that
 *      end                                      the primary has stopped stamping
 *      reset                                    it begins anew, because the clock was far ahead */
#ifndef TORC_HISTORY_TIMELINES_H
#define TORC_HISTORY_TIMELINES_H

#include "common/backup/history_messages.h"
#include "common/backup/moments.h"
#include "server/keyspace/state/registry.h"
#include "server/repl/core/repl_stream.h"

#define HISTORY_LEAD_MAX_S 60 /* of a stamp over its writer's own clock */

struct timeline_list {
    struct timeline {
        char id[STREAM_ID_LEN + 1];
        int64_t from_s, floor_s;
        bool continues;
        bool has_ended;
    } *all; /* owned; oldest first */
    size_t count;
};

struct timelines {
    /* borrowed */
    struct keyspace *keyspace;
    const struct repl_stream *stream;
    const int64_t *window_s;
    bool *comes_into_use; /* is set when the data gets a timeline */

    struct timeline_list list;
    struct moment_range unsure;   /* {0, 0}: none */
    struct history_stamp written; /* the latest stamp that this server has written; valid with `is_own` */
    bool is_own;                  /* this server has stamped every record since the last timeline began */
    bool is_live;                 /* the latest stamp came from a primary, and not from a file */
    int64_t reset_s;              /* the highest stamp before a `reset`. The files may still have it */
    uint64_t changes;             /* counts all messages */
};

extern const struct state_kind timelines_state; /* its owner is the struct timelines */

void timelines_deinit(struct timelines *t);
static inline struct timeline *timelines_last(const struct timelines *t) {
    return t->list.count ? &t->list.all[t->list.count - 1] : NULL;
}
/* Whether this server, or the primary that it follows, stamps its writes. */
bool timelines_are_current(const struct timelines *t);

/* For a primary, outside a transaction: journals a stamp unless the latest one still holds. */
void timelines_stamp(struct timelines *t, bool raises_floor);
void timelines_end(struct timelines *t); /* does nothing if the last timeline has ended */
/* Also for a primary: journals `sure <first_s>`. */
void timelines_make_sure(struct timelines *t, int64_t first_s);
/* When the history was last turned on; 0: never. */
int64_t timelines_began_s(const struct timelines *t);

/* Removes the moments for which the stamps cannot be trusted. */
void timelines_limit(const struct timelines *t, struct moments *m);
/* The last moment that two data sets have in common, or 0. */
int64_t timeline_list_shared_end(const struct timeline_list *a, const struct timeline_list *b);
void timeline_list_copy(struct timeline_list *to, const struct timeline_list *from);

#endif
