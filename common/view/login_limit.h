/* Limits how often each client address may try to log in without success. Zero-initialised is valid. */
#ifndef TORC_VIEW_LOGIN_LIMIT_H
#define TORC_VIEW_LOGIN_LIMIT_H

#include "common/io/io_stream.h"

#define LOGIN_FAILURES_MAX 5 /* per address, within LOGIN_WINDOW_US of the first */
#define LOGIN_WINDOW_US    60000000
#define LOGIN_ADDRESSES    64 /* while this many have failed, further addresses are refused too */

struct login_limit {
    struct login_failures {
        uint8_t ip[16];
        unsigned count;
        int64_t until_us;
    } all[LOGIN_ADDRESSES];
};

/* Returns false if the address must wait. Otherwise the attempt counts as a failure from now on, so that
 * attempts in parallel are limited as well. */
bool login_limit_try(struct login_limit *limit, const struct io_addr *peer, int64_t now_us);
/* Takes back one attempt, which has succeeded. Earlier failures stay. */
void login_limit_succeed(struct login_limit *limit, const struct io_addr *peer, int64_t now_us);

#endif
