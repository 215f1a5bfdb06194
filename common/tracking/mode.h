/* How a client wants to hear of changes to what it read: CLIENT TRACKING and its kin, as far as their words
 * go. Who remembers the keys, and how a client is told, is the program's. */
#ifndef TORC_TRACKING_MODE_H
#define TORC_TRACKING_MODE_H

#include "common/base/map.h"
#include "common/resp/resp_writer.h"

/* Of a client that tracks. */
struct tracking_mode {
    uint64_t redirect; /* the client that gets the messages; 0: itself */
    bool broadcast, opt_in, opt_out, no_loop;
    bool caching;        /* CLIENT CACHING, for the command after it */
    bool broken;         /* the client that gets the messages has gone */
    struct map prefixes; /* of BCAST → what the program has for it */
};

/* What CLIENT TRACKING asks for. */
struct tracking_request {
    bool on;
    uint64_t redirect;
    bool broadcast, opt_in, opt_out, no_loop;
    const struct slice **prefixes; /* owned; into argv */
    int prefix_count;
};

/* Reads a whole CLIENT TRACKING. `now` is the client's mode, NULL: it does not track. `is_there` tells
 * whether a client exists. False: the error was replied. To be ended in either case. */
bool tracking_request_parse(struct tracking_request *w, const struct slice *argv, int argc,
                            const struct tracking_mode *now, bool (*is_there)(void *owner, uint64_t id),
                            void *owner, struct resp_writer *reply);
void tracking_request_deinit(struct tracking_request *w);
/* All but its prefixes. */
void tracking_mode_set(struct tracking_mode *m, const struct tracking_request *w);

/* A read that comes now is remembered. */
static inline bool tracking_mode_counts(const struct tracking_mode *m) {
    return m->opt_in ? m->caching : !(m->opt_out && m->caching);
}

/* CLIENT CACHING word, and CLIENT TRACKINGINFO. `m` NULL: it does not track. */
void tracking_mode_caching(struct tracking_mode *m, struct slice word, struct resp_writer *reply);
void tracking_mode_info(const struct tracking_mode *m, struct resp_writer *reply);

/* --- the messages --- */

/* "invalidate" in RESP3; in RESP2 a message to a subscriber of __redis__:invalidate. The keys follow. */
void tracking_write_head(struct resp_writer *w);
/* `keys` NULL: everything shall be forgotten. */
void tracking_write_keys(struct resp_writer *w, const struct slice *keys, size_t count);
/* To who redirects its messages, in RESP3. */
void tracking_write_broken(struct resp_writer *w, uint64_t redirect);

#endif
