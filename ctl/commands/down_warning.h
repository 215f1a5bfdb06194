/* Warns if the other machines cannot serve without this one. That is no refusal, because the operator may be
 * stopping all machines in turn. */
#ifndef TORC_CTL_DOWN_WARNING_H
#define TORC_CTL_DOWN_WARNING_H

#include "ctl/deployment/running.h"

/* Call after the handovers. */
void down_warn(struct running *r);

#endif
