/* Asks one of the programs beside this torc-ctl what a configuration means. */
#ifndef TORC_CTL_APPLY_PROGRAM_H
#define TORC_CTL_APPLY_PROGRAM_H

#include "ctl/deployment/file.h"

/* Appends the lines of common/conf/conf_describe.h to *out, or on failure the reason. */
bool program_describe(enum process_kind kind, struct slice configuration, struct buf *out);

#endif
