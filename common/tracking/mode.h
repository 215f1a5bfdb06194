/* The protocol side of client-side caching, shared by server and proxy: the options of CLIENT TRACKING and
 * its related commands, and the format of invalidation messages. Each program records keys and delivers
 * messages in its own way. */
#ifndef TORC_TRACKING_MODE_H
#define TORC_TRACKING_MODE_H

#include "common/base/map.h"
#include "common/resp/resp_writer.h"

/* The settings of a client that has tracking on. */
struct tracking_mode {
    uint64_t redirect; /* id of the client that gets the messages; 0: this one */
    bool broadcast, opt_in, opt_out, no_loop;
    bool caching;        /* CLIENT CACHING was sent; applies to the next command */
    bool broken;         /* the redirect target has disconnected */
    struct map prefixes; /* BCAST prefix → the program's own data for it */
};

/* The parsed arguments of CLIENT TRACKING. */
struct tracking_request {
    bool on;
    uint64_t redirect;
    bool broadcast, opt_in, opt_out, no_loop;
    const struct slice **prefixes; /* owned; the elements point into argv */
    int prefix_count;
};

/* Parses and validates CLIENT TRACKING. `now` is the client's current mode, or NULL if tracking is off.
 * Returns false after replying with an error. Call tracking_request_deinit in either case. */
bool tracking_request_parse(struct tracking_request *w, const struct slice *argv, int argc,
                            const struct tracking_mode *now, bool (*client_exists)(void *owner, uint64_t id),
                            void *owner, struct resp_writer *reply);
void tracking_request_deinit(struct tracking_request *w);
/* Applies all options except the prefixes. */
void tracking_mode_set(struct tracking_mode *m, const struct tracking_request *w);

/* Whether the current command's reads are tracked, given OPTIN, OPTOUT and CLIENT CACHING. */
static inline bool tracking_mode_counts(const struct tracking_mode *m) {
    return m->opt_in ? m->caching : !(m->opt_out && m->caching);
}

/* Run CLIENT CACHING <word> and CLIENT TRACKINGINFO. `m` is NULL if tracking is off. */
void tracking_mode_caching(struct tracking_mode *m, struct slice word, struct resp_writer *reply);
void tracking_mode_info(const struct tracking_mode *m, struct resp_writer *reply);

/* --- the messages --- */

/* Starts a message: an "invalidate" push in RESP3, a pub/sub message on __redis__:invalidate in RESP2. The
 * keys follow. */
void tracking_write_head(struct resp_writer *w);
/* With `keys` NULL, tells the client to drop its whole cache. */
void tracking_write_keys(struct resp_writer *w, const struct slice *keys, size_t count);
/* The RESP3 push that tells a client that its redirect target has disconnected. */
void tracking_write_broken(struct resp_writer *w, uint64_t redirect);

#endif
