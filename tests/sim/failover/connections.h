/* Faults of the connections between the proxy and a living server. New connections work. */
#ifndef TORC_TESTS_SIM_FAILOVER_CONNECTIONS_H
#define TORC_TESTS_SIM_FAILOVER_CONNECTIONS_H

#include "tests/sim/failover/world.h"

enum breakage {
    BREAK_RESET, /* only the proxy notices, so the server still runs the requests that are on their way */
    BREAK_CLOSE, /* the server closes them, as after CLIENT KILL */
    BREAKAGES,   /* of those above, which the proxy notices at once */
    BREAK_BLACK_HOLE, /* neither side hears anything more */
};

/* Does nothing if the server is stopped. */
void connections_break(struct world *w, int server, enum breakage how);

#endif
