/* All that the proxy knows of Celery. Its workers name no library, and lose a job if one connection fails
 * while their others work, which cannot happen with one Redis. So the proxy recognizes these connections by
 * what they send. tests/applications/test_failures.py checks that with the real program. */
#ifndef TORC_PROXY_CELERY_H
#define TORC_PROXY_CELERY_H

#include "proxy/clients/client.h"

/* Marks `c` by the keys in the commands of `text`. A worker that reconnects has popped nothing yet, so only
 * its keys identify it. */
void celery_recognize_keys(struct client *c, struct slice text);

/* Whether a MULTI of these two commands records a job that a worker has taken. That connection never pops. An
 * error for its acknowledgement would make the worker reconnect, and drop the reply to its next pop. */
bool celery_records_job(const struct command_spec *first, const struct command_spec *second);

#endif
