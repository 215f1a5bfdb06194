/* The first line of a script or library: "#!engine key=value …". Each of the two knows only one key. */
#ifndef TORC_SCRIPT_FIRST_LINE_H
#define TORC_SCRIPT_FIRST_LINE_H

#include "common/base/buf.h"
#include "common/base/slice.h"

#define ERR_NAME                                                                                             \
    "Library names can only contain letters, numbers, or underscores(_) and must be at least one character " \
    "long"

/* Whether a library or function may have this name. */
bool script_is_name(struct slice name);

/* *len excludes the newline, so that the code keeps its line numbers; it is 0 for a script without such a
 * line. On failure these append the reason to *error. */
bool first_line_of_script(struct slice text, uint32_t *flags, size_t *len, struct buf *error);
bool first_line_of_library(struct slice text, struct buf *name, size_t *len, struct buf *error);

#endif
