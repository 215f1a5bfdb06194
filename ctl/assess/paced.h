/* Sends batches of commands to a server that has other clients, and pauses between the batches. */
#ifndef TORC_CTL_ASSESS_PACED_H
#define TORC_CTL_ASSESS_PACED_H

#include "ctl/core/link.h"

/* Set `link`, and zero the other fields. */
struct paced {
    struct ctl_link *link; /* borrowed */
    struct texts replies;  /* of the latest batch; the owner clears them at the end */
    size_t asked;
    int64_t began_us, fastest_us, resume_us;
};

/* Adds a command to the batch. A batch's first command waits for the pause to end, and drops the previous
 * replies. */
void paced_ask(struct paced *p, const struct slice *words, unsigned count);
/* Waits for all replies. Returns false if the connection has failed, with the reason in link->why. */
bool paced_await(struct paced *p);
/* Appends the strings of the first reply. */
void paced_strings(const struct paced *p, struct texts *out);
static inline struct resp_token paced_reply(const struct paced *p, size_t index) {
    return resp_first_token(text_slice(&p->replies.items[index]));
}

#endif
