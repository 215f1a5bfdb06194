/* What a new value of an option means for the data, once the file's other edits have been applied too. */
#ifndef TORC_CTL_APPLY_OUTCOME_H
#define TORC_CTL_APPLY_OUTCOME_H

#include "ctl/apply/wanted.h"
#include "ctl/core/data_risk.h"

/* As data_risk_of. a->link is connected to `p`. */
enum data_risk outcome_risk(struct apply *a, const struct layout_process *p, const struct wanted *w,
                            const char *name, const char *value, const char *before);
/* DATA_RISK_UNTIL_MOVED is an estimate. This proves after the moves that the server's data fits, or with NULL
 * that of all servers, unless the operator has accepted a loss. Returns false after ctl_error. */
bool outcome_await_fit(struct apply *a, const struct layout_process *server, const char *maxmemory);

#endif
