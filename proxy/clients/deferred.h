/* Replies that the proxy makes itself but cannot give at once. A placeholder request keeps their position
 * in the client's queue. */
#ifndef TORC_PROXY_DEFERRED_H
#define TORC_PROXY_DEFERRED_H

#include "proxy/clients/client.h"

/* Queues the placeholder. The caller holds it until deferred_finish. */
struct request *deferred_create(struct client *c, const struct command_spec *spec);
/* Returns a writer in the client's protocol. deferred_end moves what was written into r->reply. */
struct resp_writer *deferred_begin(struct thread *t, const struct request *r);
void deferred_end(struct thread *t, struct request *r);
/* Marks the reply as complete and releases the request. The client may have disconnected meanwhile. */
void deferred_finish(struct thread *t, struct request *r);

#endif
