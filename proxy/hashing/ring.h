/* Servers on a ring of 2^32 places. Each stands at many points of it; a key belongs to the server at the
 * first point that is not before the key's place.
 *
 *      0 ──a──b──a────c──b──a──c──── 2^32     key at ▲: a; its copies: the next other servers, c and b
 *                  ▲
 *
 * A server that comes takes, and one that goes leaves, about its share of the keys and no others. */
#ifndef TORC_PROXY_RING_H
#define TORC_PROXY_RING_H

#include "common/base/slice.h"
#include "proxy/hashing/key_hash.h"

#define RING_NODES_MAX  1024
#define RING_COPIES_MAX 3
#define RING_WEIGHT_MAX 1000
#define RING_POINTS_MAX (1 << 20) /* of all nodes, that a configuration may ask for */

enum ring_placement {
    RING_XXHASH, /* `points` for each unit of weight: nobody else's points move with a weight */
    RING_KETAMA, /* libketama's: 160 points on average, MD5 of "name-0", "name-1", … */
};

struct ring_shape {
    int placement;      /* enum ring_placement */
    int hash;           /* enum key_hash, of keys */
    unsigned points;    /* of a node of weight 1; not for ketama */
    unsigned copies;    /* servers that hold a key, 1 to RING_COPIES_MAX */
    char opens, closes; /* what is between them in a key is hashed, if it is not empty; '\0': all of it */
};

struct ring_node {
    const char *name; /* borrowed for the call; NULL: there is no such node, and its number stays free */
    unsigned weight;  /* 0: takes no keys */
};

struct ring_point {
    uint32_t at;
    uint16_t node;
};

struct ring {
    struct ring_shape shape;
    unsigned node_count, point_count, live_count;
    struct ring_point *points; /* owned; of all nodes, in their order */
    struct ring_point *live;   /* owned; the same without those of nodes that are out */
    uint32_t *starts; /* owned; for each 2^shift places, the first live point that is not before them */
    unsigned shift;
    bool *out;  /* owned; by node */
    bool whole; /* nobody would be left: all are in, whatever `out` says */
};

/* How many points these nodes would have. */
uint64_t ring_points(const struct ring_shape *shape, const struct ring_node *nodes, unsigned count);
/* At most RING_NODES_MAX nodes, whose names differ. All are in. */
void ring_init(struct ring *r, const struct ring_shape *shape, const struct ring_node *nodes, unsigned count);
void ring_deinit(struct ring *r);

/* Takes a node out, or in again. While all are out, all are in. */
void ring_set_out(struct ring *r, unsigned node, bool out);
bool ring_is_out(const struct ring *r, unsigned node);

uint32_t ring_place(const struct ring_shape *shape, struct slice key);
/* The servers of a place, the first one first: as many as there shall be copies, fewer if there are not so
 * many. */
unsigned ring_owners(const struct ring *r, uint32_t place, uint16_t nodes[RING_COPIES_MAX]);
/* The same as if no node were out. */
unsigned ring_homes(const struct ring *r, uint32_t place, uint16_t nodes[RING_COPIES_MAX]);

/* What part of all places each node is the first owner of. */
void ring_shares(const struct ring *r, double *shares);

#endif
