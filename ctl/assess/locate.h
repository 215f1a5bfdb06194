/* Resolves a source that is given as a URL or as a sentinel to the address of one of its servers. */
#ifndef TORC_CTL_ASSESS_LOCATE_H
#define TORC_CTL_ASSESS_LOCATE_H

#include "ctl/transfer/source_access.h"

/* Zero-initialised is empty. */
struct source_url {
    struct buf address, user, password;
};

/* Reads a URL such as rediss://user:password@host:port/0 or unix:///path. Its credentials and TLS setting go
 * into *access, which then borrows from *url. A login of one word is the password, or the user if the caller
 * `has_password` already. Returns NULL, or an error message that quotes no part of the URL. */
const char *source_url_parse(struct source_url *url, const char *text, bool has_password,
                             struct source_access *access);
void source_url_deinit(struct source_url *url);

/* If a sentinel answers at *address, replaces that by the address of its primary, and sets *is_sentinel.
 * Calls ctl_error and returns false if the sentinel monitors no primary or several, or if the connection
 * times out. */
bool source_follow_sentinel(struct ctl *c, const struct ctl_link *access, struct buf *address,
                            bool *is_sentinel);

#endif
