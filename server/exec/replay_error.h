/* The error of a command that is replayed from a primary's stream or an append-only file.
 *
 * Such a command succeeded on the server that wrote it. If it fails here, then either this server cannot
 * apply it (a command or argument of a newer server, or of a module), or the data here differs, as on a
 * writable replica or behind damage that was passed over. The first must stop the replay. */
#ifndef TORC_EXEC_REPLAY_ERROR_H
#define TORC_EXEC_REPLAY_ERROR_H

#include "common/base/log.h"
#include "server/keyspace/request/call.h"

#define REPLAY_NAME_CHARS 64

struct replay_error {
    bool stops;          /* this server cannot apply the command */
    bool in_transaction; /* it failed during EXEC, which applies the other commands nevertheless */
    /* These are printable and terminated. */
    char name[REPLAY_NAME_CHARS];
    char reply[256];
};

/* For session_ops.command_failed: describes the error that the call has just replied. If `log` hides user
 * data, the reply is hidden, because it may quote a key or an argument. */
void replay_error_of(const struct call *call, const struct logger *log, struct replay_error *out);
/* Copies text for one line of the log or of INFO: it is cut to fit, and unprintable bytes become '?'. */
void replay_printable(struct slice text, char *out, size_t size);

#endif
