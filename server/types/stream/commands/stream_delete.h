/* Deleting entries of a stream with regard to the groups that still refer to them. */
#ifndef TORC_COMMANDS_STREAM_DELETE_H
#define TORC_COMMANDS_STREAM_DELETE_H

#include "server/types/stream/commands/stream_common.h"

/* A group refers to an entry that it has not read yet, or that is pending in it. */
enum stream_refs {
    STREAM_KEEPREF, /* the entry goes, its id stays pending */
    STREAM_DELREF,  /* the entry goes, and so does its id in every group */
    STREAM_ACKED,   /* the entry goes only if no group refers to it */
};
/* False, and *refs stays, if the word is none of the three. */
bool stream_refs_parse(struct slice word, enum stream_refs *refs);

/* Trims the opened stream under DELREF or ACKED, which trim exactly even with ~. Returns how many entries
 * went. Unless the call is replayed, the journal gets the outcome as XACK, XTRIM and XDEL. */
uint64_t stream_trim_refs(struct call *call, const struct key_ref *ref, const struct stream_trim *trim,
                          enum stream_refs refs);

#endif
