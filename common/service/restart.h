/* SHUTDOWN RESTART: a process replaces itself by the program that is now installed at its path.
 *
 *      server, sentinel:  restart_request ─► an ordinary shutdown ─► restart_run, which executes the program
 *      proxy:             starts the program beside itself, and passes it the sockets (proxy/handover.h)
 *
 * A server or sentinel keeps its process id and arguments. So it needs no service manager, and one that is
 * there notices nothing. The state belongs to the process. */
#ifndef TORC_SERVICE_RESTART_H
#define TORC_SERVICE_RESTART_H

#include "common/base/log.h"
#include "common/resp/resp_writer.h"
#include <limits.h>
#include <sys/types.h>

/* Call it in main, before the folder changes and before any thread starts. `argv` is borrowed for ever.
 * Without this call, a restart is refused. */
void restart_init(char **argv);
/* Writes where the program is installed now, and returns `out`. */
const char *restart_program(char out[PATH_MAX]);
bool restart_is_running_file(const char *path);
/* Starts `program` as a restart would, but as a child, and with `flag` as its last argument. Returns 0 or an
 * errno. Any thread may call it. */
int restart_spawn(const char *program, const char *flag, int input_fd, int output_fd, pid_t *pid);

enum restart_command {
    RESTART_ABSENT,   /* the words ask for no restart */
    RESTART_ANSWERED, /* it is not possible: `reply` has the error */
    RESTART_CHECK,    /* they ask for a check (restart_check.h); nothing is replied yet */
    RESTART_ACCEPTED, /* nothing is replied yet */
};
/* Handles the words RESTART and CHECK of SHUTDOWN. `config_file` may be NULL. */
enum restart_command restart_take_command(const struct slice *argv, int argc, const char *config_file,
                                          struct resp_writer *reply);

/* Says whether the shutdown that follows is a restart. */
void restart_request(bool wanted);
bool restart_is_requested(void);
/* Adds "--name value" to the arguments of this restart, and so of all later ones. */
void restart_add_option(const char *name, const char *value);
/* Call it after the shutdown. Returns only if the program cannot be executed, and logs why. */
void restart_run(struct logger *log);

#endif
