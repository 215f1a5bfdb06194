/* Commands that the bundled modules of Redis 8 or Valkey 9 have and Torc lacks. A rule may
 * name them, so that their users load here. It is kept as text, and allows or denies nothing. */
#ifndef TORC_ACL_ABSENT_H
#define TORC_ACL_ABSENT_H

#include "common/base/slice.h"

bool absent_command(struct slice name);

#endif
