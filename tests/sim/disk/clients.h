/* The clients of the simulation of values on disk, and the comparison of their replies with the model's. */
#ifndef TORC_TESTS_SIM_DISK_CLIENTS_H
#define TORC_TESTS_SIM_DISK_CLIENTS_H

#include "tests/sim/disk/world.h"

struct clients *clients_create(struct world *w, unsigned host);
void clients_destroy(struct clients **all); /* once they are closed, and before the model stops */

/* After each start of the primary. */
void clients_observe_primary(struct clients *all);
/* After each step of the world: the model runs what the primary has run. */
void clients_update_model(struct clients *all);

enum clients_mode {
    CLIENTS_CLOSED,
    CLIENTS_QUIET,
    CLIENTS_FILL, /* they create every key, and are quiet then */
    CLIENTS_WORK,
};
void clients_set_mode(struct clients *all, enum clients_mode mode);
/* Whether they have all replies and nothing to send; when closed, whether the connections are gone. */
bool clients_are_idle(const struct clients *all);
/* Has the operator's connection send these lines (workload.h), to the primary and the model. */
void clients_order(struct clients *all, const char *lines);

#endif
