/* The name and password with which a client logged in. Some permissions can be checked only by the server
 * while it runs the command; such commands use connections that log in with these credentials (access.h).
 * They never cross threads. */
#ifndef TORC_PROXY_CREDENTIALS_H
#define TORC_PROXY_CREDENTIALS_H

#include "common/base/slice.h"

struct credentials {
    unsigned holders;
    struct slice user, password; /* stored behind the struct */
};

/* Copies both; one reference. */
struct credentials *credentials_create(struct slice user, struct slice password);
struct credentials *credentials_hold(struct credentials *c); /* returns `c`, which may be NULL */
void credentials_return(struct credentials **c);             /* the last reference wipes the memory */
bool credentials_same(const struct credentials *a, const struct credentials *b);

#endif
