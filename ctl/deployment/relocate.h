/* Carries out a change of this machine's host or of `ports`:
 *
 *      relocate_prepare ─► the processes start at their new addresses ─► relocate_announce, until the record has them
 *
 * Every step follows from the folders and the record, so a repeated `up` does what is left. */
#ifndef TORC_CTL_DEPLOYMENT_RELOCATE_H
#define TORC_CTL_DEPLOYMENT_RELOCATE_H

#include "ctl/deployment/applied_files.h"
#include "ctl/deployment/machine.h"

/* The host on which `up` has a change of address to make or to finish, or NULL. */
const char *relocate_due_host(struct machine *m, const struct layout *l, const struct applied_files *h);
/* Whether `up` has yet to take the file's `ports` on the machine of `p`, whose configuration has this label.
 */
bool relocate_is_due_at(const struct deployment *d, const struct layout *l, const struct applied_files *h,
                        const struct layout_process *p, struct slice label);
/* Fails if processes move, and would start with other passwords or TLS than those that run. */
bool relocate_check_logins(struct machine *m, const struct layout *l, const struct applied_files *h);
/* Fails if a new address cannot be used, or if a server would lose its data on the way. */
bool relocate_check(struct machine *m, const struct layout *l, const struct applied_files *h);
/* After both checks: stops the processes whose address the file has changed, and renames their folders for
 * new ports. Compute the layout again afterwards. */
bool relocate_prepare(struct machine *m, const struct layout *l, const struct applied_files *h);
/* Notes from which ports the processes are numbered, unless that is noted. Call it before a record's members
 * start. */
bool relocate_note_ports(struct machine *m, const struct layout *l, const struct applied_files *h);
/* Tells the sentinels where the processes are that have moved. Returns one of those, or NULL if there is
 * none. */
const struct layout_process *relocate_announce(struct machine *m, const struct layout *l);

#endif
