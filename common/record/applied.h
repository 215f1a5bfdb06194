/* The record's line `applied …`, in which `torc-ctl apply` notes the deployment files that it has applied
 * (ctl/deployment/history.h). Sentinels only store it, among the lines that they do not interpret. */
#ifndef TORC_RECORD_APPLIED_H
#define TORC_RECORD_APPLIED_H

#include "common/record/record.h"

#define APPLIED_TEXT_MAX 16384

/* The text after the line's first word; empty if there is no such line. Borrowed until the record changes. */
struct slice applied_text(const struct record *r);
/* Whether a text is short enough, not empty, and printable. */
bool applied_is_valid(struct slice text);
/* Replaces the line. The caller raises the version. */
void applied_set(struct record *r, struct slice text);

#endif
