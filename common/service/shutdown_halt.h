/* SHUTDOWN HALT: a process ends and stays down, although a service manager would start it again. That is how
 * `torc-ctl down --all` stops the processes of other machines.
 *
 * The process leaves the marker `<configuration file>.halted`, and does not start while that exists. */
#ifndef TORC_SERVICE_SHUTDOWN_HALT_H
#define TORC_SERVICE_SHUTDOWN_HALT_H

#include "common/resp/resp_writer.h"

#define HALT_SUFFIX    ".halted"
#define HALT_EXIT_CODE 79 /* Torc's units count it as a success, and do not restart the program */

/* Call it in main, before the service starts. `config_file` is an absolute path, or NULL. Returns false,
 * with a message on standard error, if the process must stay down. */
bool shutdown_halt_allows_start(const char *config_file);
/* Deletes the marker of a process that is known to run. Release 0.3.0 starts despite a marker and leaves it,
 * which would keep the next release from starting. */
void shutdown_halt_forget(const char *config_file);

enum shutdown_halt_command {
    HALT_ABSENT,   /* the words ask for no halt */
    HALT_ANSWERED, /* `reply` has an error, or OK for HALT CHECK */
    HALT_ACCEPTED, /* nothing is replied yet; the next shutdown is a halt */
};
/* Handles the words HALT and CHECK of SHUTDOWN. Any thread may call it. */
enum shutdown_halt_command shutdown_halt_take_command(const struct slice *argv, int argc,
                                                      struct resp_writer *reply);
/* Whether another process with this configuration file has halted. */
bool shutdown_halt_is_marked(void);
bool shutdown_halt_is_requested(void);
void shutdown_halt_cancel(void); /* the shutdown has failed */
/* Call it last, with the process's exit code. Writes the marker after a halt, and returns the code to use. */
int shutdown_halt_finish(int code);

#endif
