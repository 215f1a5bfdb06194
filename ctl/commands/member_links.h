/* Connections to all members of a deployment, and the proof that a shared change is in force on each.
 *
 * They are opened before the change, because it may end the login with which they were opened. */
#ifndef TORC_CTL_MEMBER_LINKS_H
#define TORC_CTL_MEMBER_LINKS_H

#include "common/record/record.h"
#include "ctl/core/ctl.h"

struct member_link {
    struct address address;
    char group[RECORD_NAME_MAX + 1];
    bool is_primary;
    struct ctl_link link;
    bool answers; /* otherwise link.why has the reason */
};

struct member_links {
    struct ctl *ctl;         /* borrowed */
    struct member_link *all; /* owned; the primaries come first */
    size_t count;
    uint64_t record_version; /* of the record that has named them */
};

/* Reads the record through c->link, and connects to its members. Prints an error and returns false if there
 * are none. Call member_links_close either way. */
bool member_links_open(struct member_links *m, struct ctl *c);
/* The same without standby replicas, whose site may be lost. */
bool member_links_open_main_site(struct member_links *m, struct ctl *c);
void member_links_close(struct member_links *m);
/* The first member that answers. Prints an error and returns NULL if there is none. */
struct member_link *member_links_any(const struct member_links *m);

/* Returns whether the reply is a result. If not, prints why. `reply` may be NULL. */
bool member_is_result(const struct member_link *member, const struct buf *reply);

/* What a shared change has set. */
struct shared_change {
    bool is_of_users;   /* otherwise of options */
    struct texts names; /* for users, an empty list means all */
    bool starts_aof;    /* it includes `appendonly yes` */
};

/* Waits until all members have what `origin` has, and have stored it. With `appendonly yes`, that includes
 * the first rewrite. Prints each failure. *is_verified is false if the login may not read the change. */
bool member_links_await(const struct member_links *m, struct member_link *origin,
                        const struct shared_change *change, bool *is_verified);
/* The same as a command's last step. Prints the outcome, and returns the exit code. */
int member_links_confirm(const struct member_links *m, struct member_link *origin,
                         const struct shared_change *change);

#endif
