/* What the files of ctl/apply share: the state of one run, and its list of steps. */
#ifndef TORC_CTL_APPLY_PLAN_H
#define TORC_CTL_APPLY_PLAN_H

#include "common/memory/facts.h"
#include "common/memory/resource.h"
#include "ctl/core/view.h"
#include "ctl/deployment/applied_files.h"
#include "ctl/deployment/machine.h"

struct apply_options {
    bool shrink; /* --yes also covers steps that put data at risk, or protect it less */
    /* A file may be older than the one that was applied last. Implies `shrink`, except for steps that lose
     * history. */
    bool revert;
    bool force; /* a restart may interrupt the clients of a group that has no replica to spare, and a change
                   of passwords may lock out local proxies */
    bool no_local; /* start and stop nothing on this machine */
    /* Runs another command of torc-ctl, whose name is words[0], and returns its exit code. */
    int (*run_command)(struct ctl *c, int count, char **words);
};

/* The order of the steps. Everything joins before a working member leaves, so that no group is ever weaker
 * than before or after, and so that the ports of joining servers stay the same if the run is repeated.
 *
 * `up` refuses to run beside processes with other passwords, and later steps may need `up`. So the passwords
 * change first, and wait for nothing that `up` does. */
enum stage {
    STAGE_START,
    STAGE_MIGRATION, /* one that is running already */
    STAGE_NEW_PASSWORDS,
    STAGE_OLD_PASSWORDS,
    STAGE_LOWER_ACKS,
    STAGE_REMOVE_HOMES,
    STAGE_JOIN,
    STAGE_DROP_SILENT, /* the next three stages need every member */
    STAGE_END_STANDBY,
    STAGE_SHARED_OPTIONS,
    STAGE_RESTART, /* before STAGE_OWN_OPTIONS, whose CONFIG REWRITE would undo what `up` has written */
    STAGE_OWN_OPTIONS,
    STAGE_SHARDS,
    STAGE_LEAVE,
    STAGE_LESS_MEMORY, /* and less persistence: once keys have moved to new shards, and after restarts */
    STAGE_SITES,
    STAGE_RAISE_ACKS,
    STAGE_REWRITE,
};

struct apply;

struct step {
    enum stage stage;
    struct buf
        text; /* a sentence for the operator; it also identifies the step when the plan is made again */
    /* Returns false on failure, after ctl_error or after a command has printed the reason. */
    bool (*run)(struct apply *a, const struct step *step);
    struct texts words;                   /* for `run` */
    const struct layout_process *process; /* for `run`; may be NULL */
    bool shrinks;
    bool loses_history; /* implies `shrinks` */
    bool removes;       /* `process`, or else a shard */
};

/* What a comparison knows of one process of the layout. */
struct observed {
    bool answers;
    bool has_config_file;
    bool disk_hangs;
    bool is_uncompared;         /* it may be running, with passwords that are unknown */
    struct memory_facts memory; /* of a server that answers; otherwise zeroed */
    uint64_t machine_bytes;
    int64_t
        history_since_s; /* the start of its history; 0: it has the whole window; INT64_MAX: it has none */
    uint64_t
        limits[RESOURCES]; /* its maxmemory and maxdisk; once it is compared, those that the file gives it */
};

struct apply {
    struct ctl *c;
    const struct deployment *d;
    struct apply_options options;
    struct machine machine;
    struct layout layout;      /* computed once, so that the run does what was confirmed */
    struct observed *observed; /* owned; one for each process of the layout */
    struct ctl_link link;      /* to the process that apply_reach was called for last */
    char *given_passwords[2];  /* borrowed: the sentinels' and the servers', as the run began */
    char *given_sentinels;     /* borrowed: c->sentinels as the run began */
    struct buf sentinels;      /* c->sentinels during the run */
    bool is_repeated;          /* the last run had this file, and did not finish */
    bool has_new_file;         /* as the run began, no run with this file had come to its end */
    bool must_rewrite;         /* the last run may have ended between a change and its CONFIG REWRITE */

    /* Of the latest comparison. */
    struct view view; /* only its record */
    struct applied_files applied;
    struct step *steps; /* owned; sorted by stage */
    unsigned step_count;
    bool adds_shards;
    bool has_keys;                      /* a server has some */
    bool has_lost_keys;                 /* a shard reports a lost slot move */
    bool has_silent_member;             /* a process that stays does not answer */
    bool is_open[PROCESS_KINDS];        /* a process of this kind is to get its first password */
    bool loses_password[PROCESS_KINDS]; /* or to lose its last one */
    bool passwords_match;
    bool knows_users;       /* this machine can read the files that have the servers' users */
    struct texts users;     /* their names */
    bool only_open_kinds;   /* logins to the other kinds stay as they are for now */
    struct texts obstacles; /* sentences; no step runs while there is one, but see `needs_up` */
    struct texts needs_up;  /* the obstacles that only `up` can remove; passwords change despite them */
    struct texts notices;
    struct texts fixed_names; /* the options that need a restart; the tag is 1 if only labels show one */
    struct texts downtime;    /* why those restarts need --force */
    struct texts machines_without_up; /* hosts whose new processes do not answer */
};

/* --- plan.c --- */

void plan_clear(struct apply *a);
/* The result is valid until the next call. */
struct step *plan_add(struct apply *a, enum stage stage, bool (*run)(struct apply *, const struct step *),
                      const char *format, ...) __attribute__((format(printf, 4, 5)));
/* Appends words, ended by NULL. */
void words_add(struct texts *words, ...) __attribute__((sentinel));
/* Adds a sentence to `obstacles` or `notices`, unless it is there. */
void plan_note(struct texts *list, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Notes an obstacle that only `up` can remove. */
void plan_await_up(struct apply *a, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Appends "a, b and c". */
void plan_print_list(const struct texts *items, struct buf *out);
/* A step's `run` whose words are a command of torc-ctl. */
bool step_run_command(struct apply *a, const struct step *step);
bool apply_command(struct apply *a, const struct texts *words);

/* --- processes.c --- */

static inline struct observed *observed_of(const struct apply *a, const struct layout_process *p) {
    return &a->observed[p - a->layout.processes];
}

/* Connects c->link to a sentinel, with whichever password works. Returns false after ctl_error. */
bool apply_reach_sentinels(struct apply *a);
/* Where this machine reaches the process. */
struct address process_address(const struct apply *a, const struct layout_process *p);
/* Connects a->link to the process. On failure, a->link.why has the reason. */
bool apply_reach(struct apply *a, const struct layout_process *p);
/* Fills `observed`, and notes the processes that are needed and do not answer. */
void processes_survey(struct apply *a);
/* Whether the record has this server or sentinel now. Sets *id unless that is NULL. */
bool process_is_recorded(const struct apply *a, const struct record *r, const struct layout_process *p,
                         const char **id);
/* Reads an option through a->link. Returns false if the process does not tell it. */
bool process_get_option(struct apply *a, const struct layout_process *p, const char *name, struct buf *out);
/* Notes an obstacle if a->link has failed, so that a comparison through it proves nothing. */
void process_require_link(struct apply *a, const struct layout_process *p);
/* Notes an obstacle if the process could not keep a change over its next restart. */
void process_require_config_file(struct apply *a, const struct layout_process *p);
/* Sends a command through a->link, and has the process write its configuration file. Returns false after
 * ctl_error. */
bool process_change(struct apply *a, const struct layout_process *p, const struct texts *words);
/* Sets the error "The <kind> <address> <what>: <a->link.why>", and returns false. */
bool process_fail(struct apply *a, const struct layout_process *p, const char *what);

/* --- each compares one subject, and adds its steps --- */

void members_compare(struct apply *a);
/* Waits until the members that stay work, in one group or with NULL in all. Returns false after ctl_error. */
bool members_await(struct apply *a, const char *group);
/* The sentinels refuse a successor whose limit is too low for the data. With --shrink, the leaving primary
 * gets that limit first, so that the handover itself makes nothing worse. Returns false after ctl_error. */
bool successors_fit(struct apply *a, const struct layout_process *primary);
void sites_compare(struct apply *a);
void passwords_compare(struct apply *a);
/* Names the local proxies that need the file's last password. If the run `refuses_more` logins than before, a
 * proxy that it would lock out is an obstacle. */
void local_proxies_compare(struct apply *a, bool refuses_more);
/* After a comparison: if a restart has put new passwords in force, revokes the earlier ones in the record. */
void passwords_note(struct apply *a);

#endif
