/* Some clients keep SCAN's cursor in 32 bits, which is enough for Redis's. So a connection remembers its
 * latest cursors, and completes one that comes back cut. From then on it gets a serial number instead of each
 * cursor that would be ambiguous when cut. */
#ifndef TORC_PROXY_CUT_CURSORS_H
#define TORC_PROXY_CUT_CURSORS_H

#include "proxy/clients/client.h"

/* Returns the cursor to send. `position_mask` has the bits that differ between the cursors of one server. */
uint64_t cut_cursors_give(struct client *c, uint64_t cursor, uint64_t position_mask);
/* Returns false if the text is no number. A serial number that is not remembered begins the scan anew. */
bool cut_cursors_parse(struct client *c, struct slice text, uint64_t *cursor);

#endif
