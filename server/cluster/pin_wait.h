/* Lets a request pass the gate although a pin puts its keys elsewhere, if it will wait until that pin is
 * gone. It also reports the clients that fetch the slot map. */
#ifndef TORC_CLUSTER_PIN_WAIT_H
#define TORC_CLUSTER_PIN_WAIT_H

struct call;
struct cluster;

struct cluster_pin_wait {
    /* Returns true only if the request meets the gate again before it runs. NULL: none waits. */
    bool (*waits)(void *owner, const struct call *call);
    void (*on_map_read)(void *owner, const struct call *call); /* by CLUSTER SLOTS or SHARDS */
    void *owner;
};

void cluster_set_pin_wait(struct cluster *c, struct cluster_pin_wait wait);

#endif
