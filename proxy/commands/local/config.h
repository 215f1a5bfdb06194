/* CONFIG: the proxy's own options, and those of the servers.
 *
 *      CONFIG GET|SET|REWRITE|RESETSTAT … ─┬─ options that the proxy owns ─► the config context (the first thread)
 *                                          └─ all others ─► all shards
 *      CONFIG … SHARD [name]              ─► all shards, or this one, whoever owns the option
 *
 * The config context holds the conf; when a value changed it hands every thread new settings (options.h). The
 * lines of the map are options, too: the map that comes of them is made whole and checked before anything
 * changes, and proposed to the publisher. */
#ifndef TORC_PROXY_CONFIG_H
#define TORC_PROXY_CONFIG_H

#include "common/conf/conf.h"
#include "proxy/commands/core/commands.h"

/* Used by the first thread alone, once threads run. All borrowed. */
struct config_context {
    struct conf *conf;
    struct proxy_options *options;
    const struct conf_files *files;
    struct logger *log;
    int argc; /* of the command line, without the program's name */
    char **argv;
    bool is_replaced;         /* atomic, and set by any thread: a successor has taken over the listeners */
    int64_t file_changed_ns;  /* of the configuration file, when it was last read for its logins */
    uint64_t shared_checksum; /* of the lines that shared_options.h has last seen; 0: none */
};

/* Loads the configuration again, by the first thread: options that can be set are, and all threads get the
 * map. An error leaves everything as it was; the log says why. */
void config_reload(struct commands *c);
/* Like config_reload, but reads through `files`. A fixed option changes too if `is_unused`, which may be
 * NULL, returns true for it. Returns false if another fixed option differs. */
bool config_reload_from(struct commands *c, const struct conf_files *files,
                        bool (*is_unused)(const struct commands *c, const char *name));
/* Now and then: certificates that were renewed go to all threads. A process that was replaced takes no CONFIG
 * SET from operators any more, so it follows the logins and certificates in its file, where its successor
 * writes them. */
void config_tend(struct commands *c, int64_t now_us);

void config_run(struct client *c, const struct command_spec *spec, const struct slice *argv, int argc);
/* The command ends in SHARD or SHARD <name>, and is meant for servers. */
bool config_is_for_shards(const struct command_spec *spec, const struct slice *argv, int argc);

#endif
