/* Sends the keys that a pin change gives to other shards: one copy stream (copy_stream.h) for each. Their
 * commands are held, so there are no writes to forward. The requests use the command of slot moves, with the
 * id of the change:
 *
 *      CLUSTER FETCHSLOTS <id> <any slot of the target> <feature level>    ─► bytes of memory; starts anew
 *      CLUSTER FETCHSLOTS <id> WATCHES                                     ─► OK; the stream ends with them
 *      CLUSTER FETCHSLOTS <id>                                             ─► [bytes, enum pin_stream_state] */
#ifndef TORC_MIGRATION_PIN_EXPORT_H
#define TORC_MIGRATION_PIN_EXPORT_H

#include "server/coordination/migration/pin_survey.h"

enum pin_stream_state { PIN_STREAM_WAITS, PIN_STREAM_HAS_MORE, PIN_STREAM_ENDS };

struct pin_exports {
    struct link all;
    uint64_t keys; /* encoded so far */
};

void pin_exports_init(struct pin_exports *exports);
/* Ends all streams, between units. Their targets get an error. */
void pin_exports_clear(struct pin_exports *exports);
void pin_exports_session_gone(struct pin_exports *exports, const struct session *session);

/* These answer the requests. `survey` is done, and is borrowed until pin_exports_clear. */
void pin_exports_begin(struct pin_exports *exports, const struct pin_survey *survey, struct call *call,
                       unsigned target_slot, unsigned level);
void pin_exports_enable_watches(struct pin_exports *exports, const struct session *session);
void pin_exports_reply(struct pin_exports *exports, struct call *call);

bool pin_exports_have_work(const struct pin_exports *exports);
/* Whether a stream cannot go on until a snapshot, a rewrite or a full sync has ended. */
bool pin_exports_await_snapshot(const struct pin_exports *exports);
/* Works for about a millisecond, between units. */
void pin_exports_work(struct pin_exports *exports);
size_t pin_exports_bytes(const struct pin_exports *exports);

#endif
