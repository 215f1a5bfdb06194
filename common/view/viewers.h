/* The logins of the live view. Each has a collector of its own, and a token for the browser's cookie.
 * Browsers that log in with the same names and passwords share the collector, and so its trend. */
#ifndef TORC_VIEW_VIEWERS_H
#define TORC_VIEW_VIEWERS_H

#include "common/view/collector.h"

#define VIEWERS_MAX      16
#define VIEWER_TOKENS    16 /* a further browser displaces the oldest */
#define VIEWER_TOKEN_LEN 48
#define VIEWER_IDLE_US   (30 * 60 * 1000000LL)

struct viewer {
    struct link link;
    struct resp_credentials login, sentinel_login; /* own their strings; without a password: anonymous */
    struct collector *collector;                   /* owned */
    char tokens[VIEWER_TOKENS][VIEWER_TOKEN_LEN + 1];
    unsigned tokens_issued;
    unsigned waiting; /* requests that refer to it */
    int64_t used_us;
    bool ended; /* its collector is closed */
};

struct viewers {
    struct collector_config model; /* of every collector, but for the logins */
    struct link all;
};

void viewers_init(struct viewers *all, const struct collector_config *model);
/* Finds or starts the viewer with these logins, which are copied. NULL: there are too many. */
struct viewer *viewers_get(struct viewers *all, const struct resp_credentials *login,
                           const struct resp_credentials *sentinel_login);
struct viewer *viewers_find(struct viewers *all, struct slice token); /* NULL: none has it */
/* Returns a new token, borrowed; NULL if the system has no random numbers. */
const char *viewer_issue_token(struct viewer *v);
void viewer_revoke_token(struct viewer *v, struct slice token);
void viewer_end(struct viewer *v);
/* Ends the logins that are rejected, idle, or without a browser, and frees those that have drained. */
void viewers_sweep(struct viewers *all);

#endif
