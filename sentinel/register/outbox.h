/* Outgoing messages, each held until the state that it depends on is on disk. The protocol tolerates
 * message loss, so if the disk stalls and the outbox fills up, the oldest message is dropped. */
#ifndef TORC_REGISTER_OUTBOX_H
#define TORC_REGISTER_OUTBOX_H

#include "sentinel/register/message.h"

#define OUTBOX_MAX 512

struct outgoing {
    uint64_t required_seq; /* send only after this state is stored; 0 means at once */
    char to[REGISTER_ID_LEN + 1];
    struct message message; /* holds its own reference to the value */
};

struct outbox {
    struct outgoing *entries; /* owned; oldest first */
    unsigned count, cap;
};

void outbox_deinit(struct outbox *o);
void outbox_add(struct outbox *o, const char *to, uint64_t required_seq, const struct message *m);
/* Removes the oldest message that may be sent, given that state `stored_seq` is on disk. The caller takes
 * over its value reference. Returns false if there is none. */
bool outbox_take(struct outbox *o, uint64_t stored_seq, struct outgoing *out);

#endif
