/* Random scripts that must give the same result on two servers: calls, conversions, errors and libraries. */
#ifndef TORC_DIFFERENTIAL_LUA_H
#define TORC_DIFFERENTIAL_LUA_H

#include "common/base/rng.h"
#include "tests/differential/step.h"

/* Appends a value for the argument called `name`: a script, a digest, a library or a function name. Returns
 * false for any other argument. */
bool value_of_script(struct args *a, struct rng *rng, const char *name);

/* Gives a call of a script or function, behind its name, all the keys that generated scripts use. */
void declare_script_keys(struct args *a);

#endif
