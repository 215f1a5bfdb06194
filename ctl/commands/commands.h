/* The commands of torc-ctl. A new one is a file in this folder, its declaration here, and a row in
 * commands.c. */
#ifndef TORC_CTL_COMMANDS_H
#define TORC_CTL_COMMANDS_H

#include "common/record/record.h"
#include "ctl/core/ctl.h"

/* `words` are the arguments after the command's name, without the common options. Returns the exit code. */
typedef int ctl_command_fn(struct ctl *c, int count, char **words);

enum {
    CTL_NEEDS_SENTINEL = 1, /* c->link is connected to a sentinel before the command runs */
    CTL_HAS_DRY_RUN = 2,    /* it changes nothing before ctl_confirm; other commands refuse --dry-run */
    CTL_RAW_WORDS = 4,      /* its arguments may look like options, so common options must precede its name */
    CTL_HAS_SERVER = 8,     /* it obeys --server and --group; other commands refuse them */
    CTL_PAUSES_MOVES = 16,  /* with CTL_NEEDS_SENTINEL: automatic moves give way before the command runs */
    CTL_NEEDS_FILE = 32,    /* c->deployment is loaded even with -s; without a file, the command fails */
    CTL_OPENS_FILE = 64,    /* it calls access_open itself, or uses no deployment */
    CTL_TESTS_PROXIES = 128, /* with a file, it ends with a warning unless all proxies serve */
    CTL_NEEDS_PROXIES = 256, /* with a file, it fails unless all proxies serve at its end */
    CTL_TAKES_URL = 512,     /* an argument may have a login; other commands refuse such a word */
};

enum ctl_topic {
    CTL_TOPIC_RUN,
    CTL_TOPIC_INSPECT,
    CTL_TOPIC_DATA,
    CTL_TOPIC_PLACE,
    CTL_TOPIC_REPAIR,
    CTL_TOPIC_SITES,
    CTL_TOPIC_BY_HAND,
    CTL_TOPICS
};

extern const char *const ctl_topics[CTL_TOPICS]; /* the headings of --help */

struct ctl_command {
    const char *name;
    enum ctl_topic topic;
    ctl_command_fn *run;
    int words_min, words_max; /* words_max -1: any number */
    unsigned flags;
    const char *usage; /* a line "syntax\tpurpose\n" for each form; --help shows the first purpose */
};

extern const struct ctl_command ctl_commands[]; /* ends with {0} */

ctl_command_fn ctl_status, ctl_check, ctl_export, ctl_top;
ctl_command_fn ctl_up, ctl_down, ctl_create;
ctl_command_fn ctl_attach, ctl_detach;
ctl_command_fn ctl_add, ctl_remove, ctl_acks;
/* Sends SENTINEL ACKS, without waiting for the change to come into force. On failure, sets c->link.why. */
bool ctl_send_acks(struct ctl *c, const char *group, const char *acks, enum acks_from from);
/* Sends SENTINEL <word> <name> <value> [<flag>], and repeats it while the sentinels have yet to learn a zone
 * or a site. On failure, sets c->link.why. */
bool ctl_send_when_located(struct ctl *c, const char *word, const char *name, const char *value,
                           const char *flag);
ctl_command_fn ctl_home;
ctl_command_fn ctl_apply, ctl_describe;
ctl_command_fn ctl_failover, ctl_spread, ctl_reclaim;
ctl_command_fn ctl_slots, ctl_pin, ctl_unpin;
ctl_command_fn ctl_add_shard, ctl_remove_shard, ctl_rebalance, ctl_move, ctl_watch, ctl_cancel;
ctl_command_fn ctl_colocate;
ctl_command_fn ctl_drill;
ctl_command_fn ctl_user, ctl_role, ctl_config;
ctl_command_fn ctl_locate, ctl_recover, ctl_verify, ctl_transactions;
ctl_command_fn ctl_standby, ctl_switch, ctl_takeover;
ctl_command_fn ctl_upgrade;
ctl_command_fn ctl_assess, ctl_backup, ctl_restore, ctl_compare, ctl_import, ctl_abandon;

#endif
