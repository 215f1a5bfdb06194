/* What a process answers to SHUTDOWN RESTART CHECK (common/service/restart_check.h). */
#ifndef TORC_CTL_RESTART_VERDICT_H
#define TORC_CTL_RESTART_VERDICT_H

#include "common/base/version.h"
#include "ctl/core/link.h"

struct restart_verdict { /* zeroed at first */
    char running[VERSION_RELEASE_MAX];
    char installed[VERSION_RELEASE_MAX]; /* "": not known */
    bool is_replaced;                    /* the installed file is not the one that runs */
    bool tells_labels;                   /* release 0.3.0 does not */
    struct buf objection;         /* why it must not restart, as words that follow its name; empty: it may */
    struct buf unsaved;           /* the settings that a restart would lose */
    struct buf changes;           /* the fixed options that a restart would change */
    struct buf risks;             /* the options that would end persistence, or leave too little memory */
    struct buf label, next_label; /* of the configuration that it has loaded, and that it would load */
    struct buf renames;           /* a checksum of the lines `rename-command` that it has loaded */
};

/* Returns the reply. If that is missing or an error, the verdict is empty, and link->why has the reason.
 * Redis and releases before 0.3.0 reject the words, and shut nothing down. */
const struct buf *restart_verdict_ask(struct restart_verdict *v, struct ctl_link *link, bool is_server);
bool restart_verdict_changes(struct restart_verdict *v, const char *option);
void restart_verdict_deinit(struct restart_verdict *v);

#endif
