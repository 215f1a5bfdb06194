/* The `sentinel …` lines of the configuration: which groups to monitor, and how.
 *
 *      sentinel monitor mymaster 127.0.0.1 6379 2
 *      sentinel down-after-milliseconds mymaster 500
 *
 * The syntax is Redis Sentinel's, including the lines that it adds to its own file. After a failover the
 * `monitor` line is rewritten with the new primary, so the file stays valid for the next start. A host name
 * in that line may be all that still works after a move, so it becomes a `known-replica` meanwhile. */
#ifndef TORC_SENTINEL_SETTINGS_H
#define TORC_SENTINEL_SETTINGS_H

#include "common/base/list.h"
#include "common/base/map.h"
#include "common/conf/conf.h"
#include "common/conf/conf_password.h"
#include "common/net/resp_client.h"
#include "sentinel/record/defaults.h"

#define GROUP_NAME_MAX      255
#define CONNECT_ROUND_TRIPS 5 /* for TCP, TLS, the login and a first reply */
#define SENTINEL_ID_LEN     40

/* Whether the peer has accepted the connection, and the TLS handshake is under way. On a busy machine that
 * can take seconds, and a new attempt would take as long. The handshake has a deadline of its own. */
static inline bool connection_is_in_handshake(const struct resp_client *c) {
    return c->state == RESP_CLIENT_CONNECTING && io_stream_is_tls(&c->stream) && c->stream.fd >= 0;
}

/* A command that has another name on the group's servers (rename-command). */
struct renamed_command {
    struct renamed_command *next;
    char *from, *to; /* owned; an empty `to` means that the command is disabled */
};

/* A `known-replica` line: an address at which discovery can start. */
struct known_replica {
    struct known_replica *next;
    char *host; /* owned */
    uint16_t port;
    bool is_primary; /* a host name that resolves to the primary, so it is written as the `monitor` line */
};

struct group_settings {
    struct link link;
    struct link servers; /* its servers, by `group_link`; must be empty before the group is freed */
    char *name, *host;   /* owned */
    uint16_t port;
    int quorum;
    int64_t down_after_ms; /* 0: not set; see settings_down_after_ms */
    bool primary_is_redis;
    int64_t failover_timeout_ms;
    int parallel_syncs;
    int64_t reboot_ms;                           /* master-reboot-down-after-period */
    struct resp_credentials login;               /* owns its strings */
    struct conf_password_file password_file;     /* auth-pass-file */
    char *notification_script, *reconfig_script; /* owned; NULL: none */
    struct renamed_command *renamed;
    struct known_replica *replicas;
    int64_t search_until_us; /* set while a member is missing, or there is no record */
    bool first_start; /* `torc-ctl create` has asked for the group, and no record has it yet; not stored */
    bool from_record; /* learned from the record, not from a `monitor` line or command */
    unsigned unpublished; /* bit set of shared settings that were set locally and are not yet in the record */
    unsigned publishing;  /* number of pending changes that carry those settings */
    bool loading;         /* script paths cannot be checked yet, because `dir` has not been entered */
    /* SENTINEL REMOVE, and the MONITOR after it (sentinel/members/withdrawal.h). */
    enum { GROUP_WATCHED, GROUP_WITHDRAWN, GROUP_RESUMED } watching;
    int64_t watching_since_us;
    char *resumed_host; /* owned; the address that MONITOR named */
    uint16_t resumed_port;
    bool listing; /* a change of the record's `removed-by` is pending */
};

struct settings {
    struct link groups;
    struct map names; /* the same groups, by name */
    unsigned count;
    char id[SENTINEL_ID_LEN + 1]; /* from `myid`; "" if there is no such line */
    /* The deployment of this sentinel's last record; 0: unknown. The configuration file stores it while that
     * file keeps a host name. */
    uint64_t deployment;
    char *announce_ip;       /* owned */
    int announce_port;       /* 0: announce the listening port */
    struct tls_options *tls; /* borrowed; for outgoing connections; NULL: no TLS */
    bool resolve_hostnames, announce_hostnames, deny_scripts_reconfig;
    struct resp_credentials peers;        /* sentinel-user, sentinel-pass */
    struct conf_password_file peers_file; /* sentinel-pass-file */
    struct resp_credentials servers; /* server-user, server-password: the login of a group without its own */
    struct buf deferred;             /* group options, from the first one that preceded its `monitor` line */
    bool loaded, dir_entered;        /* all lines were read; the process has entered `dir` */
};

void settings_init(struct settings *s);
void settings_deinit(struct settings *s);

/* Applies one `sentinel …` line; `words` are the arguments after `sentinel`. */
bool settings_line(struct settings *s, const struct slice *words, int count, struct conf_error *err);
/* Applies the deferred lines at the end of loading. Fails if one is invalid or names an unknown group. */
bool settings_finish_load(struct settings *s, struct conf_error *err);
/* Checks that all scripts are executable. Call it after entering `dir`, since their paths may be relative. */
bool settings_check_scripts(struct settings *s, struct conf_error *err);
/* Appends all settings as configuration lines. */
void settings_print(const struct settings *s, struct buf *out);

struct group_settings *settings_find(const struct settings *s, struct slice name); /* NULL if unknown */
/* Like settings_find and `count`, but without the groups that SENTINEL REMOVE has hidden from clients. */
struct group_settings *settings_find_visible(const struct settings *s, struct slice name);
unsigned settings_count_visible(const struct settings *s);
/* Checks the arguments of `monitor`. `host` may be a name only with resolve_hostnames. */
bool settings_check_monitor(const struct settings *s, struct slice name, struct slice host, int64_t port,
                            int64_t quorum, struct conf_error *err);
/* Adds a group. Returns NULL and sets *err if it is invalid or a duplicate. */
struct group_settings *settings_add(struct settings *s, struct slice name, struct slice host, int64_t port,
                                    int64_t quorum, struct conf_error *err);
void settings_remove(struct settings *s, struct group_settings *g);
/* Gives `servers` to the group, where its user or password is missing or equals that of `before`, which may
 * be NULL. Returns whether its login has changed. */
bool settings_inherit_login(const struct settings *s, struct group_settings *g,
                            const struct resp_credentials *before);
/* The part of the group's login that must be stored, because no option and no password file has it. */
struct resp_credentials settings_own_login(const struct settings *s, const struct group_settings *g);
void settings_forget_scripts(struct group_settings *g);
/* down-after-milliseconds, or its default for the kind of primary that the group has. */
int64_t settings_down_after_ms(const struct group_settings *g);
/* Sets the address of the group's primary. A name that gives way to an IP address is kept in `replicas`. */
void settings_move(struct group_settings *g, const char *host, uint16_t port);
void settings_forget_replicas(struct group_settings *g);

enum settings_result { SETTINGS_OK, SETTINGS_UNKNOWN, SETTINGS_INVALID };
/* Sets one option of a group from `words`, and stores the number of words consumed in *used. */
enum settings_result settings_set(struct group_settings *g, struct slice option, const struct slice *words,
                                  int count, int *used, struct conf_error *err);
/* Set and get a global option (SENTINEL CONFIG). */
enum settings_result settings_set_global(struct settings *s, struct slice option, struct slice value,
                                         struct conf_error *err);
bool settings_get_global(const struct settings *s, const char *option, struct buf *out);
extern const char *const settings_globals[]; /* names of the global options, ended by NULL */

/* The name of a command on the group's servers, or NULL if it is disabled there. */
const char *settings_command(const struct group_settings *g, const char *name);
/* The name that Redis has for an option of a group that Valkey has renamed; any other name as it is. */
struct slice settings_usual_name(struct slice option);

#endif
