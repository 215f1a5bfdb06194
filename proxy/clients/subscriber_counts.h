/* Who listens, on all threads: so that PUBLISH and PUBSUB count clients.
 *
 *      a server sees one subscription of a thread, however many clients it stands for
 *
 *      PUBLISH: what the server counted − the threads that it counted + their clients
 *
 * Each thread knows the sums of all: who subscribes, or gives up, tells the others before its client gets the
 * reply. Clients of another proxy are counted as its threads, since that is what servers see of them. */
#ifndef TORC_PROXY_SUBSCRIBER_COUNTS_H
#define TORC_PROXY_SUBSCRIBER_COUNTS_H

#include "proxy/clients/client.h"

struct subscriber_counts *subscriber_counts_create(struct clients *clients);
void subscriber_counts_destroy(struct subscriber_counts **a);

/* A key is a mark ('c' channel, 'p' pattern, 's' sharded channel) and a name. Changes are told together. */
void subscriber_counts_note(struct subscriber_counts *a, struct slice key, int clients, int threads);
/* `told` (NULL: nobody waits) is called when all threads know, at once if there is nothing to tell. */
void subscriber_counts_publish(struct subscriber_counts *a, void (*told)(void *owner), void *owner);

struct subscriber_sum {
    int64_t clients, threads;
};
/* Of a channel. */
struct subscriber_sum subscriber_counts_get(struct subscriber_counts *a, char mark, struct slice name);
/* The clients of this proxy that get a message, less the threads that its server sees. */
int64_t subscriber_counts_hidden(struct subscriber_counts *a, bool sharded, struct slice channel);
/* How many of a mark have clients of this proxy. */
size_t subscriber_counts_names(const struct subscriber_counts *a, char mark);

/* Events of keys come from all servers. */
bool subscriber_counts_is_event(struct slice channel);

#endif
