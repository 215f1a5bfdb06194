/* The arguments of the small subcommands of CLIENT. The caller has checked the declared arity. */
#ifndef TORC_CONNECTION_CLIENT_ARGS_H
#define TORC_CONNECTION_CLIENT_ARGS_H

#include "common/resp/resp_writer.h"

#define CLIENT_ERR_SYNTAX "ERR syntax error"

/* Replies with the error and returns false. */
static inline bool client_args_fail(struct resp_writer *w, const char *error) {
    resp_error(w, error);
    return false;
}

/* NO-EVICT, NO-TOUCH and IMPORT-SOURCE: returns `flags` with `flag` set or cleared, and writes the reply. */
uint64_t client_run_switch(uint64_t flags, uint64_t flag, const struct slice *argv, struct resp_writer *w);
/* CAPA: returns `flags`, with `redirect_flag` if the client names that capability, and writes the reply. */
uint64_t client_run_capa(uint64_t flags, uint64_t redirect_flag, const struct slice *argv, int argc,
                         struct resp_writer *w);

enum reply_mode { REPLY_MODE_ON, REPLY_MODE_OFF, REPLY_MODE_SKIP };
bool client_parse_reply(enum reply_mode *mode, const struct slice *argv, struct resp_writer *w);

/* The mode of PAUSE. The timeout, argv[2], is left to the caller, because its limit depends on the clock. */
bool client_parse_pause_mode(bool *writes_only, const struct slice *argv, int argc, struct resp_writer *w);
bool client_parse_unblock(int64_t *id, bool *with_error, const struct slice *argv, int argc,
                          struct resp_writer *w);

#endif
