/* Subscriber counts over all threads, so that PUBLISH and PUBSUB report clients rather than connections. A
 * server sees one subscription per proxy thread, however many clients it stands for:
 *
 *      PUBLISH reply = the server's count − our subscribed threads + our subscribed clients
 *
 * Every thread has the sums of all threads. A thread whose client subscribes or unsubscribes updates the
 * others before the client gets its reply. Another proxy still counts once per thread, because that is all
 * that servers see of it. */
#ifndef TORC_PROXY_SUBSCRIBER_COUNTS_H
#define TORC_PROXY_SUBSCRIBER_COUNTS_H

#include "proxy/clients/client.h"

struct subscriber_counts *subscriber_counts_create(struct clients *clients);
void subscriber_counts_destroy(struct subscriber_counts **a);

/* Buffers a change until subscriber_counts_publish. `key` is a mark ('c' channel, 'p' pattern, 's' sharded
 * channel) followed by the name. */
void subscriber_counts_note(struct subscriber_counts *a, struct slice key, int clients, int threads);
/* Sends the buffered changes to all threads. `published` (may be NULL) is called when all have applied
 * them, or at once if there are none. */
void subscriber_counts_publish(struct subscriber_counts *a, void (*published)(void *owner), void *owner);

struct subscriber_sum {
    int64_t clients, threads;
};
/* Returns the sums of one channel. */
struct subscriber_sum subscriber_counts_get(struct subscriber_counts *a, char mark, struct slice name);
/* Returns what the server's count misses: our clients that receive the message, minus our threads that the
 * server counts. */
int64_t subscriber_counts_hidden(struct subscriber_counts *a, bool sharded, struct slice channel);
/* Returns how many names with this mark have subscribers on this proxy. */
size_t subscriber_counts_names(const struct subscriber_counts *a, char mark);

#endif
