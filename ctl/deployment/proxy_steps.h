/* Which local proxies need a step by the operator. Nothing can connect to such a proxy, so all that is known
 * is what it has told a sentinel. The proxies of the deployment file are left out: see proxies.h. */
#ifndef TORC_CTL_DEPLOYMENT_PROXY_STEPS_H
#define TORC_CTL_DEPLOYMENT_PROXY_STEPS_H

#include "ctl/core/ctl.h"
#include "ctl/core/view.h"
#include "ctl/deployment/file.h"

enum proxy_need {
    PROXY_OTHER_RELEASE,
    PROXY_OLDER_PASSWORD, /* the proxy's password is still accepted */
    PROXY_REFUSED_PASSWORD,
    PROXY_REFUSED_LOGIN, /* a proxy of an older release; it may have another password by now */
    PROXY_OTHER_CA,
    PROXY_EXPIRES_SOON,
    PROXY_EXPIRED,
    PROXY_NEEDS
};

/* Passwords are given by their marks (common/protocol/introduction.h). Zero it first. */
struct proxy_steps {
    /* Set by the caller. */
    const struct ctl *ctl;
    struct texts accepted[PROCESS_KINDS]; /* by servers and sentinels; empty: any, or not known */
    struct texts revoked;                 /* the applications' passwords that the file has lost */
    struct texts managed;                 /* run ids of the file's proxies, whose addresses may not match */

    struct texts titles[PROXY_NEEDS]; /* of the proxies */
};

void proxy_steps_add_mark(struct texts *marks, struct slice password);
/* Adds to `titles`. It may be called with the lists of several sentinels. */
void proxy_steps_find(struct proxy_steps *s, const struct proxy_list *list);
/* Appends the titles, separated by commas. Those beyond `shown_max` are only counted. */
void proxy_steps_name(const struct proxy_steps *s, enum proxy_need need, size_t shown_max, struct buf *out);
const char *proxy_steps_fix(enum proxy_need need);
void proxy_steps_deinit(struct proxy_steps *s);

/* Adds the findings about v->proxies to the view. It may ask a server for its passwords. */
void proxy_steps_check(const struct ctl *c, struct view *v);

#endif
