/* Runs another program to its end. */
#ifndef TORC_CTL_DEPLOYMENT_SUBPROCESS_H
#define TORC_CTL_DEPLOYMENT_SUBPROCESS_H

#include "common/base/buf.h"

#define SUBPROCESS_OUTPUT_MAX 2048

/* `argv` ends with NULL, and its first word is searched in PATH unless it has a folder. Returns whether the
 * program has succeeded. `output` gets the start of what it has printed, or why it could not run. */
bool subprocess_run(const char *const *argv, struct slice input, char output[SUBPROCESS_OUTPUT_MAX]);
/* The same, but all that it has printed is appended to *output. */
bool subprocess_capture(const char *const *argv, struct slice input, struct buf *output);

#endif
