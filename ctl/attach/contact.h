/* How torc-ctl reaches the deployment from a machine with a local proxy. Functions that return false have
 * called ctl_error. */
#ifndef TORC_CTL_ATTACH_CONTACT_H
#define TORC_CTL_ATTACH_CONTACT_H

#include "ctl/attach/attachment.h"
#include "ctl/core/view.h"

/* For commands other than `attach`: opens the attachment, and gives `c` its sentinels, passwords and
 * certificates, unless options have named others. */
bool contact_open(struct ctl *c);
/* For `attach`, after attachment_derive: tries the certificates and passwords, and chooses among two lines of
 * a password file. It fails if the deployment rejects them, or is not the one that the proxy serves. If no
 * sentinel has a record, it succeeds with an empty `v`, and appends the reason to *silence. `named` has the
 * sentinels on the command line, or is NULL. */
bool contact_try(struct ctl *c, const char *named, struct view *v, struct buf *silence);

#endif
