/* What the operator asks of an import that runs in the foreground or in the background: by a typed line, or
 * by SIGUSR1. */
#ifndef TORC_CTL_REQUESTS_H
#define TORC_CTL_REQUESTS_H

#include "ctl/core/ctl.h"

enum request_kind { REQUEST_NONE, REQUEST_COMPARE, REQUEST_CUTOVER };

/* Starts zeroed. */
struct requests {
    char typed[32]; /* the start of the unfinished line */
    size_t len;
    bool input_ended;
};

/* From now on SIGUSR1 is a request, and the process neither stops nor ends because of its terminal. Call it
 * after the last question. */
void requests_listen(void);
/* Does not wait. The end of the input is no request. */
enum request_kind requests_next(struct requests *r, const struct ctl *c);

#endif
