/* What `sentinel …` lines say: the groups to watch, and how.
 *
 *      sentinel monitor mymaster 127.0.0.1 6379 2
 *      sentinel down-after-milliseconds mymaster 500
 *
 * They are Redis Sentinel's lines, also those that it adds to its file by itself. Where a primary is now, is
 * written back to its line `monitor` after a failover, so that the file is of use to whatever reads it next.
 */
#ifndef TORC_SENTINEL_SETTINGS_H
#define TORC_SENTINEL_SETTINGS_H

#include "common/base/list.h"
#include "common/base/map.h"
#include "common/conf/conf.h"
#include "common/net/resp_client.h"

#define GROUP_NAME_MAX      255
#define DOWN_AFTER_MS       300
#define FAILOVER_TIMEOUT_MS 180000
#define SENTINEL_ID_LEN     40

/* A command that the servers of a group call otherwise. */
struct renamed_command {
    struct renamed_command *next;
    char *from, *to; /* owned; `to` "": it is off */
};

/* Somebody that the file names, as a hint where to begin. */
struct known_replica {
    struct known_replica *next;
    char *host; /* owned */
    uint16_t port;
};

struct group_settings {
    struct link link;
    struct link servers; /* that are connected to: struct server's `mate` */
    char *name, *host;   /* owned */
    uint16_t port;
    int quorum;
    int64_t down_after_ms, failover_timeout_ms;
    int parallel_syncs;
    int64_t reboot_ms;                           /* master-reboot-down-after-period */
    struct resp_credentials login;               /* its words are owned */
    char *notification_script, *reconfig_script; /* owned; NULL: none */
    struct renamed_command *renamed;
    struct known_replica *replicas;
    bool from_record;     /* nobody told this sentinel of it but the record */
    unsigned unpublished; /* bits of the shared settings that were said here, and are not in the record yet */
    unsigned publishing;  /* changes of the record that are under way for them */
    bool loading;         /* `dir`, where scripts may lie, is not entered yet */
};

struct settings {
    struct link groups;
    struct map names; /* the same groups */
    unsigned count;
    char id[SENTINEL_ID_LEN + 1]; /* "": none given */
    char *announce_ip;            /* owned */
    int announce_port;            /* 0: the port that it listens on */
    struct tls_options *tls;      /* borrowed; for all connections that it makes; NULL: in clear text */
    bool resolve_hostnames, announce_hostnames, deny_scripts_reconfig;
    struct resp_credentials peers; /* sentinel-user, sentinel-pass */
    struct buf deferred;           /* lines about groups that did not come yet */
    bool loaded, dir_entered;      /* all were read; `dir` was entered */
};

void settings_init(struct settings *s);
void settings_deinit(struct settings *s);

/* The arguments of one line `sentinel …`. */
bool settings_line(struct settings *s, const struct slice *words, int count, struct conf_error *err);
/* All lines were read. False: one is about a group that there is not. */
bool settings_finish_load(struct settings *s, struct conf_error *err);
/* `dir` was entered: are the scripts there? */
bool settings_check_scripts(struct settings *s, struct conf_error *err);
/* All of them, as lines. */
void settings_print(const struct settings *s, struct buf *out);

struct group_settings *settings_find(const struct settings *s, struct slice name); /* NULL: there is none */
/* `host` may be a name where resolve_hostnames is on. NULL: refused. */
struct group_settings *settings_add(struct settings *s, struct slice name, struct slice host, int64_t port,
                                    int64_t quorum, struct conf_error *err);
void settings_remove(struct settings *s, struct group_settings *g);
/* Its primary is there now. False: it was already. */
bool settings_move(struct group_settings *g, const char *host, uint16_t port);

enum settings_result { SETTINGS_OK, SETTINGS_UNKNOWN, SETTINGS_INVALID };
/* One option of a group; `words` are its value, of which *used are taken. */
enum settings_result settings_set(struct group_settings *g, struct slice option, const struct slice *words,
                                  int count, int *used, struct conf_error *err);
/* One option of all; the same for its text. */
enum settings_result settings_set_global(struct settings *s, struct slice option, struct slice value);
bool settings_get_global(const struct settings *s, const char *option, struct buf *out);
extern const char *const settings_globals[]; /* their names, ended by NULL */

/* What the group's servers call a command. NULL: it is off there. */
const char *settings_command(const struct group_settings *g, const char *name);

#endif
