/* See pin_wait.h. gate.c and describe.c call the functions. */
#include "server/cluster/pin_wait.h"
#include "server/cluster/cluster_int.h"

void cluster_set_pin_wait(struct cluster *c, struct cluster_pin_wait wait) {
    c->waits_for_pin = wait.waits;
    c->on_map_read = wait.on_map_read;
    c->pin_wait_owner = wait.owner;
}
