/* Estimates how much memory a server saves by compressing the strings of a data set, by doing what the server
 * does: it trains a dictionary on samples, and compresses each string with it. */
#ifndef TORC_CTL_SAVINGS_H
#define TORC_CTL_SAVINGS_H

#include "server/value/entry.h"

struct io;
struct savings;

struct savings *savings_create(uint64_t seed);
void savings_destroy(struct savings **s);
/* First, for each key. */
void savings_sample(struct savings *s, const struct entry *e);
/* Then once; it turns the loop. False: a server would not compress such data. */
bool savings_train(struct savings *s, struct io *io);
/* Then for each key: bytes that it takes less on a server. This errs on the low side. */
size_t savings_of(struct savings *s, const struct entry *e);

#endif
