/* The record's line `applied …`, in which `torc-ctl apply` notes the deployment files that it has applied
 * (ctl/deployment/applied_files.h). Sentinels only store it, among the lines that they do not interpret. */
#ifndef TORC_RECORD_APPLIED_H
#define TORC_RECORD_APPLIED_H

#include "common/record/record.h"

#define APPLIED_TEXT_MAX   16384
#define APPLIED_SALT_LEN   16
#define APPLIED_DIGEST_LEN 12

/* The text after the line's first word; empty if there is no such line. Borrowed until the record changes. */
struct slice applied_text(const struct record *r);
/* The word that follows `name` in that text, or an empty one. Proxies read `salt` and `revoked`. */
struct slice applied_field(const struct record *r, const char *name);
/* A digest as the line has them. It is slow on purpose, because the record is no secret. */
void applied_digest(struct slice text, struct slice salt, char out[APPLIED_DIGEST_LEN + 1]);
/* Whether a text is short enough, not empty, and printable. */
bool applied_is_valid(struct slice text);
/* Replaces the line. The caller raises the version. */
void applied_set(struct record *r, struct slice text);

#endif
