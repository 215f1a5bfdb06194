/* Commands of a transaction whose replies the proxy makes itself, such as INFO. The server runs them with the
 * others, and the proxy then replaces their elements in the reply to EXEC. */
#ifndef TORC_PROXY_AMENDMENTS_H
#define TORC_PROXY_AMENDMENTS_H

#include "proxy/clients/client.h"

struct amendments;

/* Appends the command's reply to whole->reply, now or later, and then calls amendments_continue. `whole` has
 * its client when this is called. */
typedef void amendment_handler(struct amendments *a, struct request *whole, const struct slice *argv,
                               int argc);

/* Adds the transaction's command number `index`, whose words are copied. *a is NULL before the first. */
void amendments_add(struct amendments **a, unsigned index, amendment_handler *handler,
                    const struct slice *argv, int argc);
/* The same for a command that the server does not get. Its reply comes before element number `index`. */
void amendments_insert(struct amendments **a, unsigned index, amendment_handler *handler,
                       const struct slice *argv, int argc);
void amendments_destroy(struct amendments **a);

/* Answers `whole` with the first `count` elements of `reply`, an array, which is copied. Takes over *a. An
 * element that is an error is not replaced. */
void amendments_apply(struct amendments **a, struct thread *t, struct request *whole, struct slice reply,
                      unsigned count);
void amendments_continue(struct amendments *a);

#endif
