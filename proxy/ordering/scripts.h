/* Makes EVALSHA work on a server that lacks the script. In a deployment the servers ask each other
 * (server/coordination/transaction/script_search.h). The proxy asks for those that cannot:
 *
 *      EVALSHA ─► NOSCRIPT ─► SCRIPT SHOW to all other shards ─► SCRIPT LOAD ─► EVALSHA again
 *
 * If the client has pipelined more commands behind the EVALSHA, the server may have run them already, so a
 * resend would reorder them. The client then gets NOSCRIPT, and the script is loaded for the next call. */
#ifndef TORC_PROXY_SCRIPTS_H
#define TORC_PROXY_SCRIPTS_H

#include "proxy/servers/backend.h"

bool scripts_runs(const struct command_spec *spec); /* EVAL, EVALSHA, FCALL and their _RO forms */
bool scripts_applies(const struct command_spec *spec);
/* The request_ops of EVALSHA and EVALSHA_RO. */
extern const struct request_ops scripts_ops;

struct retry;
/* Loads the script of the EVALSHA in `text` on the owner of `place`, if another shard has it. Then calls
 * `run`, possibly before it returns. */
void scripts_fetch(struct thread *t, struct slice text, uint32_t place, struct retry *retry,
                   void (*run)(struct thread *t, struct retry *retry));

struct servers;
/* Whether the servers find each other's scripts, as far as is known. */
bool scripts_are_shared(struct servers *s);

struct client;
/* The proxy has no debugger and rejects SCRIPT DEBUG, but `redis-cli --ldb` sends its script all the same. So
 * after SCRIPT DEBUG YES or SYNC the client's EVAL commands are rejected too, until SCRIPT DEBUG NO. */
void scripts_note_debug_mode(struct client *c, struct slice mode);
/* For a client with CLIENT_WANTS_DEBUGGER: returns the error for this command, or NULL if it may run. */
const char *scripts_debug_error(const struct command_spec *spec);

#endif
