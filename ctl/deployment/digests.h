/* A cache of the slow digests of applied_files.h. A run derives each one once, and an unchanged file needs
 * none.
 *
 * `<folder>/digests` has a line `<SHA-256 of salt and text> <digest>` for each one that the last run has
 * used. Like the configurations, which have the passwords themselves, only its owner may read it. It may be
 * deleted. */
#ifndef TORC_CTL_DEPLOYMENT_DIGESTS_H
#define TORC_CTL_DEPLOYMENT_DIGESTS_H

#include "common/io/io.h"
#include "common/record/applied.h"

struct digest {
    char text[APPLIED_DIGEST_LEN + 1];
};

struct digest digests_get(struct slice text, const char *salt);
/* Each ignores a failure, which only costs time. */
void digests_load(struct io *io, const char *folder);
void digests_save(struct io *io, const char *folder);

#endif
