/* What HRANDFIELD, SRANDMEMBER and ZRANDMEMBER have in common: how many are asked for, and how. */
#ifndef TORC_COMMANDS_DRAW_H
#define TORC_COMMANDS_DRAW_H

#include "server/keyspace/request/call.h"

struct draw {
    bool single;  /* one, that is not in an array */
    bool repeat;  /* so many, each from all; otherwise different ones */
    bool with;    /* values or scores besides */
    size_t count; /* asked for */
};

/* Reads the count behind the key and the word behind that (NULL: the command has none). False: the error was
 * replied. */
bool draw_parse(struct call *call, const char *word, struct draw *out);

/* How many are answered if so many are there. */
static inline size_t draw_count(const struct draw *d, size_t there) {
    return there && (d->repeat || d->count < there) ? d->count : there;
}

/* A negative count makes a reply of any size from one element. It ends at the client's output limit, or at
 * the memory limit of the calling script. */
static inline bool draw_goes_on(struct session *session) {
    if (session->ops && session->ops->check_output_limit) session->ops->check_output_limit(session);
    return !(session->flags & SESSION_CLOSE_NOW) && !resp_writer_overflowed(&session->reply);
}

#endif
