/* The files that the option `include` names, as this machine has them. Other machines' may differ. */
#ifndef TORC_CTL_DEPLOYMENT_INCLUDES_H
#define TORC_CTL_DEPLOYMENT_INCLUDES_H

#include "common/io/io.h"
#include "ctl/deployment/file.h"

#define INCLUDES_OVERRIDE_MARK "#include-overrides" /* see includes_may_override */

/* Appends the deployment file's options, with the included lines in place of each `include`. Returns false if
 * a file is unreadable, or a pattern matches none. */
bool includes_expand(const struct deployment *d, enum process_kind kind, const char *folder,
                     struct deployment_options *out);
/* Whether these options give a server save points or an append-only file. */
bool includes_have_persistence(const struct deployment *d, const char *folder);
/* Appends what the process of this folder would read at a start: its torc.conf, with the included lines. */
void includes_read_configuration(const char *folder, struct deployment_options *out);
/* Whether an included line overrides what the deployment file sets, such as `dir`. `out` gets a sentence. */
bool includes_find_override(const struct deployment *d, enum process_kind kind, const char *folder,
                            const struct deployment_options *rendered, struct buf *out);
/* Release 0.3.0 accepted such a line. So it may stay if the process's configuration is of that release, or
 * has the mark. */
bool includes_may_override(struct io *io, const char *folder);

#endif
