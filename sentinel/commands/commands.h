/* What clients may ask a sentinel.
 *
 *      call ─► known? password? arguments? ─► a handler of commands.c, sentinel.c, peer messages
 *
 * Commands that servers have too are declared in common/commands; those of SENTINEL in one table of their
 * own, from which HELP is made. */
#ifndef TORC_SENTINEL_COMMANDS_H
#define TORC_SENTINEL_COMMANDS_H

#include "common/commands/names.h"
#include "common/metrics/info.h"
#include "sentinel/control/controller.h"
#include "sentinel/events/events.h"
#include "sentinel/members/monitored.h"
#include "sentinel/peers/peers.h"

/* What commands may know of the sentinel; all borrowed, but for what they ask of it. */
struct command_context {
    struct io *io;
    struct logger *log;
    struct conf *conf;
    const struct conf_files *files;
    struct settings *settings;
    struct clients *clients;
    struct events *events;
    struct monitored *monitored;
    struct peers *peers;
    struct controller *controller;
    struct info_registry info;
    struct command_names names;
    const char *run_id;
    int64_t started_us;
    int *loglevel;
    bool config_dirty;       /* the file is to get the lines of now */
    bool shutdown_requested; /* the sentinel is to end */
};

void commands_declare(void); /* before options are read: users may have rules about them */
void commands_init(struct command_context *ctx); /* the borrowed parts are set */
void commands_deinit(struct command_context *ctx);
/* The configuration file gets the lines of now. False: the log says why not. */
bool commands_rewrite_config(struct command_context *ctx);
void command_run(struct call *call); /* call->owner is the desk */

/* --- within the folder --- */

struct sentinel_command {
    const char *name;
    int arity; /* with SENTINEL and the name; below 0: at least so many */
    void (*run)(struct call *call);
    const char *arguments, *summary; /* for HELP; NULL: it is not told */
};
void sentinel_run(struct call *call); /* SENTINEL … */
/* Both ended by a NULL name. */
extern const struct sentinel_command sentinel_commands[], deployment_commands[];
/* Changes of the record that commands of Redis make: the group of argument 2 goes, which is answered then;
 * replicas that are down do. */
void deployment_remove_group(struct call *call);
void deployment_drop_dead(struct command_context *ctx, const char *group);
void client_command_run(struct call *call, const struct command_spec *sub); /* CLIENT … */
void info_register_sections(struct command_context *ctx);

/* The arrays of fields of SENTINEL MASTER, REPLICAS, SENTINELS. */
void describe_primary(struct command_context *ctx, struct group_settings *g, struct resp_writer *reply);
void describe_replicas(struct command_context *ctx, const struct group_settings *g,
                       struct resp_writer *reply);
void describe_sentinels(struct command_context *ctx, struct resp_writer *reply);
unsigned count_replicas(const struct command_context *ctx, const struct group_settings *g);

#endif
