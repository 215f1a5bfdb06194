/* The settler sends the table's due keys to their owners. It runs on the first thread. */
#ifndef TORC_PROXY_REGIONAL_SETTLER_H
#define TORC_PROXY_REGIONAL_SETTLER_H

#include "proxy/clients/client.h"
#include "proxy/regional/table.h"

struct settler;

/* `wake` is called after a batch, for each thread that has waiting clients. */
struct settler *settler_create(struct clients *clients, struct regional_table *table,
                               void (*wake)(struct thread *t, unsigned thread));
/* Has it look for work in the next turn. */
void settler_schedule(struct settler *s);
/* Logs the changes that are lost, and sends nothing more. */
void settler_close(struct settler *s);
void settler_destroy(struct settler **s);

#endif
