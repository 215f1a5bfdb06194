/* sentinel-<port>.logins keeps the servers' credentials (auth-user, auth-pass) for a sentinel that has no
 * configuration file to rewrite. Only the sentinel's own user may read it. Each line is
 *
 *      <group> <user> <password> */
#ifndef TORC_SENTINEL_LOGINS_H
#define TORC_SENTINEL_LOGINS_H

#include "common/base/log.h"
#include "sentinel/watch/settings.h"

struct logins {
    struct io *io; /* borrowed, as is the log */
    struct logger *log;
    char name[32];
    struct buf text; /* the file's content */
};

/* Reads the file, if there is one. On failure it logs the reason and returns false. */
bool logins_open(struct logins *l, struct io *io, struct logger *log, int port);
/* Gives a group that has no configured credentials those of the file. */
void logins_restore(const struct logins *l, const struct settings *settings, struct group_settings *g);
/* Stores the credentials of all groups if they have changed. On failure it logs the reason and returns
 * false. */
bool logins_save(struct logins *l, const struct settings *settings);
void logins_deinit(struct logins *l);

#endif
