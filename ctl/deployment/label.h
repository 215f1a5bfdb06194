/* The label of a rendered configuration (common/conf/conf_changes.h) lists the deployment file's options:
 *
 *      options timeout=1f0c22ab user=9e3d0c71
 *
 * A process tells the label that it was started with. That reveals an option which has been deleted from the
 * file since, and a change of one that CONFIG GET does not show.
 *
 * A mark tells other machines what `up` has found on this one. It is an option whose name begins with '#', so
 * its own line is a comment. The label has it as `#name:<value in hexadecimal>`. */
#ifndef TORC_CTL_DEPLOYMENT_LABEL_H
#define TORC_CTL_DEPLOYMENT_LABEL_H

#include "ctl/deployment/file.h"

#define LABEL_FIRST_PORT  "#first-port"      /* from which the processes of this kind were numbered */
#define LABEL_FILE_PATH   "#deployment-file" /* from which the configuration was made */
#define LABEL_AOF_DEFAULT "#aof-default"     /* see aof_default.h; also if the file overrides the default */

/* Appends the label of the marks, and of those options that have a line in the deployment file. */
void label_print(const struct deployment_options *options, struct buf *out);
/* Adds the names that the list lacks. */
void label_list_names(struct slice label, struct texts *names);
/* Whether both have the same lines of this option, or none. */
bool labels_agree(struct slice one, struct slice other, const char *name);
/* Returns "" if the label lacks it. `out` holds the text. */
const char *label_read_mark(struct slice label, const char *name, struct buf *out);

#endif
