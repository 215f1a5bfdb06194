/* What every command of torc-ctl gets: the common options, a connection for the sentinels, and the ways to
 * talk to the operator. */
#ifndef TORC_CTL_CTL_H
#define TORC_CTL_CTL_H

#include "ctl/core/wait.h"

#define CTL_USAGE 2 /* the exit code for wrong arguments; main then prints the command's usage */

#define CTL_GIVE_UP_MS 5000

#define CTL_NO_MAJORITY_ADVICE                                                                               \
    "If most sentinels or their folders are lost for good, run 'torc-ctl recover'. At a standby site, "      \
    "run 'torc-ctl takeover SITE' instead."

struct attachment;
struct deployment;

struct ctl {
    struct ctl_link link; /* to a sentinel */
    char *sentinels;      /* "host:port,host:port" */
    char *server, *group; /* --server and --group, or NULL */
    struct resp_credentials server_login;
    char *file, *machine, *password_file; /* -f, --machine and --password-file, or NULL */
    struct deployment *deployment; /* what the deployment file says (ctl/deployment/access.h), or NULL */
    struct attachment *attachment; /* without that file, the local proxy (ctl/attach/attachment.h), or NULL */
    uint64_t deployment_id; /* that the file's folder remembers; sentinels of others are not used. 0: any */
    bool json, yes, dry_run;
    bool takes_server;   /* the command obeys --server */
    bool has_no_address; /* neither an option nor a file gives one, so `sentinels` is the default */
    bool lacks_majority; /* ctl_connect_sentinel has found a deployment, but no sentinel with a majority */
    /* Optional. ctl_done runs it once. If it returns false, it has printed why the command fails. */
    bool (*before_done)(struct ctl *c);
    bool is_quiet;     /* ctl_say prints nothing, for a command that runs as a step of another */
    bool is_step;      /* ctl_done prints nothing, because the command is not the last one */
    char pause_id[24]; /* of its pause of automatic moves (colocation_pause.h); "": none */
    int64_t paused_us; /* when that pause was last asked for */
    char error[640];   /* of ctl_error; "": none */
};

/* --- the operator --- */

/* Prints "torc-ctl: what: why" to standard error, and returns the exit code 1. */
int ctl_fail(const char *what, const char *why);
/* For long work, whose failure is printed later: stores the reason in c->error unless that has one. Returns
 * false. */
bool ctl_error(struct ctl *c, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Prints a text for a human reader: to standard output, or with --json to standard error. */
void ctl_say(const struct ctl *c, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Call it after describing a change and before making it. Returns whether to go on: never with --dry-run,
 * always with --yes, and otherwise if the operator answers yes. */
bool ctl_confirm(const struct ctl *c);
/* The exit code after ctl_confirm returned false: 0 for a dry run, otherwise 1. */
int ctl_declined(const struct ctl *c);
/* Prints the last sentence of a change that has succeeded, and with --json the event `done`. Returns the exit
 * code, which is 0 unless c->before_done fails. */
int ctl_done(struct ctl *c, const char *sentence);
/* Prints a line of JSON with the members `event` and, unless it is NULL, `text`. */
void ctl_print_event(const char *event, const char *text);
/* Prints "Done." or the error of a reply on c->link, and returns the exit code. */
int ctl_report(struct ctl *c, const char *what, const struct buf *reply);

/* --- arguments --- */

/* An option sets `flag`, or stores the next word in `value`. A table of options ends with {0}. */
struct ctl_option {
    const char *name;
    bool *flag;
    char **value;
};

/* Applies the option at words[0]. Returns the number of words used, or 0 if it is none of `options`. */
int ctl_take_option(const struct ctl_option *options, int count, char **words);
/* Applies the options among `words` and removes them. Prints an error and returns false if another word
 * begins with "--", or if an option gets two values. */
bool ctl_take_options(const struct ctl_option *options, int *count, char **words);
/* Unless `path` is NULL, reads the login's password from that file into `storage`, which must outlive the
 * login. Prints an error and returns false if that fails. */
bool ctl_read_password(const char *path, struct buf *storage, struct resp_credentials *login);
/* Copies the next item of a comma-separated list to `out`. Returns false at the end. */
bool ctl_next_item(const char **rest, char *out, size_t size);
/* Whether ctl_next_item finds at least one item in the list, and does not stop early at an empty one. */
bool ctl_is_list(const char *list);

/* --- connections --- */

/* Connects c->link to the first sentinel that has a majority, or else to the first that answers. */
bool ctl_connect_sentinel(struct ctl *c);
/* Prints why ctl_connect_sentinel failed, and returns the exit code. */
int ctl_no_sentinel(const struct ctl *c);
/* Sends SENTINEL <word> <group> <host> <port> [<more>]. On failure, sets c->link.why. */
bool ctl_send_with_address(struct ctl *c, const char *word, const char *group, const char *at,
                           const char *more);
/* Initialises a further link for servers, with their login (or else the sentinels') and the TLS options. */
void ctl_server_link_init(const struct ctl *c, struct ctl_link *l);

#endif
