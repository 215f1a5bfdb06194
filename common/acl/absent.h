/* Commands and categories that Redis 8, Valkey 9 or their bundled modules have and Torc lacks. A rule may
 * name them, so that their users load here. It is kept as text, and allows or denies nothing. */
#ifndef TORC_ACL_ABSENT_H
#define TORC_ACL_ABSENT_H

#include "common/base/slice.h"

bool absent_category(struct slice name); /* without the '@' */
bool absent_command(struct slice name);

#endif
