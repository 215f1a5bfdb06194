/* The deployment file: the operator's description of a whole deployment, the same on every machine
 * (docs/operations/deployment.md). The record stays the only authority on what exists. */
#ifndef TORC_CTL_DEPLOYMENT_FILE_H
#define TORC_CTL_DEPLOYMENT_FILE_H

#include "common/acl/texts.h"
#include "common/record/record.h"

#define SERVICE_USER            "torc" /* of the units */
#define MACHINE_CONF_NAME       "torc.conf"
#define DEPLOYMENT_PATH         "/etc/torc/deployment.yaml"
#define DEPLOYMENT_FOLDER       "/var/lib/torc"
#define DEPLOYMENT_LOCAL_FOLDER "torc-data" /* of `up` without a file, which writes its own file there */
#define DEPLOYMENT_LOCAL_PATH   DEPLOYMENT_LOCAL_FOLDER "/deployment.yaml"
#define DEPLOYMENT_MACHINES_MAX 256
/* The line that `up` writes. Its mark is a comment, because earlier releases refuse other values and keys. */
#define DEPLOYMENT_CHOSEN_MEMORY                                                                             \
    "\nmemory: %u%% # 'up' chose %u%%, and adapts it to the machine at each start. Any other value stays.\n"
#define DEPLOYMENT_SHARDS_MAX 1024

/* In the order in which they start. */
enum process_kind { PROCESS_SERVER, PROCESS_SENTINEL, PROCESS_PROXY, PROCESS_KINDS };
const char *process_kind_name(enum process_kind kind); /* "server", "sentinel" or "proxy" */

struct deployment_machine {
    char *host;
    char *zone;             /* NULL: none; all machines have one, or none has */
    char *site;             /* likewise */
    char *folder;           /* its own, or the deployment's */
    char *disk_dir;         /* likewise; NULL: each server's folder */
    struct texts addresses; /* what `host` resolves to; empty until access_resolve_hosts */
    bool runs[PROCESS_KINDS];
    uint16_t *by_hand; /* ports of processes that the operator's own units and files run */
    unsigned by_hand_count;
    unsigned line;
};

/* One line of a configuration file. A YAML list gives several options of one name. */
struct deployment_option {
    char *name;    /* in lower case */
    char *value;   /* as CONFIG SET takes it, without quotes */
    unsigned line; /* in the deployment file; 0: it was derived */
};

struct deployment_options {
    struct deployment_option *all;
    unsigned count;
};

/* Copies both texts. */
void deployment_options_add(struct deployment_options *options, const char *name, const char *value,
                            unsigned line);
void deployment_options_deinit(struct deployment_options *options);
/* The last value of an option, or NULL. */
const char *deployment_options_find(const struct deployment_options *options, const char *name);
/* For an option that the file derives: what sets it instead. Otherwise NULL. */
const char *deployment_derived_from(enum process_kind kind, const char *name);

struct deployment_home {
    struct record_home home;
    unsigned shards;
    struct pins pins;
};

/* Everything is owned, and all paths are absolute. */
struct deployment {
    char *path;
    bool is_attachment; /* the deployment has only this machine's local proxy (ctl/attach), and no file */
    struct deployment_machine *machines;
    unsigned machine_count;
    unsigned shards, replicas, sentinels, acks;
    enum acks_from acks_from;
    char *standby; /* NULL: none. Each of the two sites then has `sentinels` sentinels */
    struct deployment_home *homes;
    unsigned home_count;
    unsigned down_after_ms; /* of each group; 0: the sentinels' default */
    /* For each kind, the lines of its password file, which are all accepted. */
    struct texts passwords[PROCESS_KINDS];
    bool sends_last_password; /* instead of the first, because every process is known to accept it */
    struct texts former_passwords[PROCESS_KINDS]; /* see stored_passwords.h; empty until access_open */
    struct {
        char *cert_file, *key_file, *ca_file; /* all NULL without TLS */
        const char *written[3];               /* the same as the file has them; each points into its path */
    } tls;
    unsigned ports[PROCESS_KINDS]; /* the first port of each kind, on every machine */
    unsigned view_port;            /* the live view of a machine's first sentinel; 0: none */
    unsigned metrics_offset;       /* a process serves metrics on its port plus this; 0: none */
    unsigned ports_line;
    /* What the servers of one machine share as their maxmemory. At most one of the two is not 0. */
    uint64_t memory_bytes;
    unsigned memory_percent;
    bool
        adapts_memory; /* the file has DEPLOYMENT_CHOSEN_MEMORY, so each start chooses the percentage again */
    uint64_t maxdisk_bytes; /* likewise as their maxdisk; 0: none */
    char *folder;
    char *disk_dir; /* may be NULL */
    struct deployment_options options[PROCESS_KINDS];
};

/* Reads the file and the password files that it names. On failure, appends "path:line: reason" to *error.
 * Call deployment_deinit either way. The programs judge the options: see machine_check_options. */
bool deployment_load(struct deployment *d, const char *path, struct buf *error);
/* The same for a text that belongs at the absolute `path`. */
bool deployment_parse(struct deployment *d, const char *path, struct slice text, struct buf *error);
void deployment_deinit(struct deployment *d);
/* Appends a file that decides what root reads or writes. On failure, appends the reason to *error. */
bool deployment_read_trusted(const char *path, struct buf *text, struct buf *error);
/* Adds the one or two lines of a password file. On failure, appends the reason to *error. */
bool deployment_read_passwords(const char *path, struct texts *passwords, struct buf *error);
/* How many of those lines, from the first, are different passwords. The second may repeat the first. */
size_t deployment_distinct_passwords(const struct texts *passwords);
/* The command of torc-ctl that starts the deployment's processes. */
static inline const char *deployment_command(const struct deployment *d) {
    return d->is_attachment ? "attach" : "up";
}

/* The index of the machine with this host or address, or -1. */
int deployment_machine_at(const struct deployment *d, const char *host);
bool deployment_is_in_site(const struct deployment_machine *machine, const char *site);
/* What a group with this home demands. One that stays in one site demands no more than it can get there. */
enum acks_from deployment_acks_from(const struct deployment *d, const struct record_home *home);
/* The last value of an option, or NULL. */
const char *deployment_option(const struct deployment *d, enum process_kind kind, const char *name);
/* Whether the file divides this option among the servers of each machine. */
bool deployment_divides(const struct deployment *d, const char *name);
/* False if the options say `cluster-enabled: no`, which only one shard may. */
bool deployment_has_slots(const struct deployment *d);
/* The password that is sent to this kind, or NULL. */
char *deployment_password(const struct deployment *d, enum process_kind kind);
bool deployment_is_by_hand(const struct deployment_machine *machine, unsigned port);
bool deployment_is_loopback(const char *host);

#endif
