/* Commands of a pool that keeps copies (pool-copies): writes go to all servers that hold the key. */
#ifndef TORC_PROXY_COPIES_H
#define TORC_PROXY_COPIES_H

#include "proxy/commands/core/commands.h"
#include "proxy/ordering/order.h"

/* Sends a command to the copies of the place. False: any copy will do, and the caller sends it. */
bool copies_take(struct client *c, const struct command_spec *spec, const struct slice *argv, int argc,
                 uint32_t place);
/* A command that owns a connection, and so speaks to one server. True: it would make the copies differ, which
 * was replied. */
bool copies_refuse(struct client *c, const struct command_spec *spec, const struct slice *argv, int argc);
/* Runs a flush, or DEBUG POOL-REBUILD. False: it is another command for all servers. */
bool copies_take_global(struct client *c, const struct command_spec *spec, const struct slice *argv,
                        int argc);
/* Returns the server for a blocking read, or NULL if no copy is current. */
struct upstream *copies_current_server(struct client *c, const struct command_spec *spec,
                                       const struct slice *argv, int argc, uint32_t place);
/* Adds the places that the command reads or writes to its footprint. */
void copies_describe(struct footprint *f, struct client *c, const struct command_spec *spec,
                     const struct slice *argv, int argc);
/* A write waits for a repair that needs a moment without writes, and any command for one that its quorum
 * needs. */
enum client_wait copies_hold(struct client *c, const struct command_spec *spec, const struct slice *argv,
                             int argc);
/* Lets the clients of all threads that wait for a repair try again. */
void copies_wake(struct thread *t);
void copies_tend(struct commands *commands); /* called from the thread's timer, and at its end */
void copies_write_info(struct servers *s, struct buf *out);

#endif
