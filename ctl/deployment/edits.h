/* Whether an edited deployment file may take effect on this machine. The file is judged as a whole, by the
 * state that it leads to, before any process stops or gets a new configuration. What an edit costs in data is
 * for ctl/apply to judge; until then, a start keeps the former values (machine_keep_limits).
 * Functions that return false have called ctl_error. */
#ifndef TORC_CTL_DEPLOYMENT_EDITS_H
#define TORC_CTL_DEPLOYMENT_EDITS_H

#include "ctl/deployment/applied_files.h"
#include "ctl/deployment/existence.h"

enum edits_way {
    EDITS_BY_APPLY,   /* the running processes are changed; the check asks none of them */
    EDITS_BY_START,   /* processes start or move beside those that run */
    EDITS_BY_RESTART, /* all of this machine stop, and then start beside the other machines */
};

struct edits {
    enum edits_way way;
    const struct layout *layout; /* of the file and the record */
    const struct applied_files *applied;
    const struct existence *found; /* unused for EDITS_BY_APPLY */
    bool resets_passwords;
};

bool edits_check(struct machine *m, const struct edits *e);
/* edits_check for `down`, which may be a step of a rolling restart if another machine runs. */
bool edits_check_restart(struct machine *m);
/* Has this machine's running processes try the configurations that the file gives them. */
bool edits_try(struct machine *m, const struct layout *l);

#endif
