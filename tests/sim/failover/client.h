/* The connection of a simulated client. It connects, sends a batch of commands, waits for all replies, pauses
 * and repeats. After a timeout or a close it connects again. Checkers and the operator embed one. */
#ifndef TORC_TESTS_SIM_FAILOVER_CLIENT_H
#define TORC_TESTS_SIM_FAILOVER_CLIENT_H

#include "common/io/io_stream.h"
#include "common/resp/resp_reply.h"
#include "tests/sim/failover/world.h"

#define PROXY_TIMEOUT_US 3000000 /* the proxy holds commands during a failover */

struct client;

struct client_ops {
    /* Chooses the next peer by calling one of the client_target_* functions. */
    void (*choose_target)(struct client *c);
    /* Appends inline commands to c->out and returns their number, which may be 0. */
    unsigned (*write_batch)(struct client *c);
    /* Takes one reply; c->pending no longer counts it. */
    void (*on_reply)(struct client *c, const struct resp_token *reply);
    /* Optional. c->pending commands will never be answered, and may or may not have run. */
    void (*on_closed)(struct client *c);
};

struct client {
    struct link link; /* in the world's list */
    struct world *world;
    const struct client_ops *ops;
    struct io_stream stream;
    struct buf in, out;
    enum { PEER_SERVER, PEER_PROXY, PEER_SENTINEL } peer;
    int server; /* with PEER_SERVER */
    unsigned host;
    int port;
    int64_t pause_max_us;     /* between two batches */
    int64_t sent_us, next_us; /* when it last connected or sent, and when it may send again */
    unsigned pending;         /* commands without a reply */
    bool open, connected;
    bool has_no_timeout; /* for replies */
};

void client_start(struct client *c, struct world *w, const struct client_ops *ops, int64_t pause_max_us);
void client_disconnect(struct client *c);

void client_target_server(struct client *c, int server);
void client_target_proxy(struct client *c);
void client_target_sentinel(struct client *c, int sentinel);

/* Whether this error leaves open if the command ran. Any other means that it did not. */
bool client_outcome_is_unknown(struct slice error);

/* Runs at the end of each turn of the clients' event loop. */
void clients_turn(struct world *w);
/* Closes all clients and frees their buffers. */
void clients_close(struct world *w);

#endif
