/* The one rule of order. A client's pipeline runs on several servers at once, and must look as if it ran on
 * one. So each request has a footprint, which states what it may touch and how it travels:
 *
 *      A request waits for an earlier one that overlaps it and travels another way, or may be repeated.
 *
 * Two requests that name the same key need no statement. On one kind of connection they go to the same
 * server, and keep their order through redirects and halts (routing/probe.h, routing/detour.h). On different
 * kinds, they are taken to overlap. commands/footprint.c states every other overlap. */
#ifndef TORC_PROXY_ORDER_H
#define TORC_PROXY_ORDER_H

#include "common/base/buf.h"
#include "common/base/sha1.h"
#include "common/commands/command.h"
#include "common/commands/signal.h"
#include "proxy/topology/topology.h"

/* The kinds of connection. order.c has their table. */
enum via {
    VIA_SHARED,   /* the client's shared connections; also a command that the proxy answers */
    VIA_OTHER,    /* shared ones of another map, user, database, tracking set or replica */
    VIA_ALL,      /* those of all shards */
    VIA_SIDE,     /* routing/detour.h */
    VIA_PRIVATE,  /* private.h */
    VIA_BATCH,    /* transactions/batch.h */
    VIA_REPEATED, /* any, in several steps or attempts */
};

/* What a request may do. Sets of them are made with EFFECT. */
enum effect {
    /* A later request for the same shard stays behind these kinds of write. */
    EFFECT_WRITE = SIGNAL_NONE,
    EFFECT_TRIM = SIGNAL_TRIM,
    EFFECT_TRANSACTION = SIGNAL_TRANSACTION,
    EFFECT_SCRIPT = SIGNAL_SCRIPT,
    EFFECT_PUSH = SIGNAL_PUSH,
    EFFECT_RENAME = SIGNAL_RENAME,
    EFFECT_DELETION = SIGNAL_DELETION,
    /* A later request for the same slot stays behind these. */
    EFFECT_PROGRAM,      /* a script or transaction */
    EFFECT_UNNAMED_KEYS, /* uses keys that it does not name */
    EFFECT_STRICT,       /* any request, with strict-order */
    /* Any later request could pass these. */
    EFFECT_MESSAGE,
    EFFECT_SUBSCRIPTION,
    EFFECT_CACHE_FILL,
    EFFECT_SELECT,     /* changes the database, and so the connections: no request stays behind by itself */
    EFFECT_DATABASE,   /* may reach another database, or be routed by client.db again */
    EFFECT_LINKED_ADD, /* these three concern the other time series of a compaction rule */
    EFFECT_LINKED_READ,
    EFFECT_LINKED_CHANGE,
    EFFECT_ITEM, /* and all higher bits: loads one script or, in a pool with copies, reads one place */
};

#define EFFECT(name)    (UINT64_C(1) << EFFECT_##name)
#define EFFECTS_ITEMS   (UINT64_MAX << EFFECT_ITEM)
#define EFFECTS_WRITES  (EFFECT(PROGRAM) - 1)
#define EFFECTS_SIGNALS (EFFECTS_WRITES & ~(EFFECT(WRITE) | EFFECT(TRIM)))
#define EFFECTS_LINKED  (EFFECT(LINKED_ADD) | EFFECT(LINKED_READ) | EFFECT(LINKED_CHANGE))

/* One of EFFECTS_WRITES, or 0. */
static inline uint64_t order_write_effect(const struct command_spec *spec) {
    unsigned signal = command_signals[spec->id];
    if (signal == SIGNAL_NONE) return spec->flags & COMMAND_WRITE ? EFFECT(WRITE) : 0;
    return signal == SIGNAL_MESSAGE ? 0 : UINT64_C(1) << signal;
}

/* Whether it may write or publish. */
static inline bool order_has_effect(const struct command_spec *spec) {
    return spec->flags & COMMAND_WRITE || command_signals[spec->id] != SIGNAL_NONE;
}

static inline uint64_t order_item(uint32_t hash) {
    return EFFECT(ITEM) << hash % (64 - EFFECT_ITEM);
}

struct footprint {
    uint64_t effects;
    uint64_t overlaps; /* the effects of earlier requests that it must not pass */
    int32_t slot;      /* negative: unknown, or several shards */
    enum via via;
};

/* The sum of several footprints. Zero-initialised is empty. */
struct flight {
    uint64_t effects;
    int32_t lanes[EFFECT_MESSAGE]; /* the shard or slot of all requests with that effect; negative: several */
};

/* An outage of one Redis fails the rest of a pipeline. So a signal is refused if an outage of a shard has
 * failed its data, and so are the unsent writes behind it. This concerns only what the client had sent before
 * it could know. */
struct failed_writes {
    size_t input_bytes;   /* that are concerned, and not yet dispatched */
    uint64_t last_serial; /* of the held requests that are concerned */
    uint64_t effects;
    bool has_refused;
};

#define FAILED_WRITES_ERROR                                                                                  \
    "TRYAGAIN an earlier write of this pipeline has failed. This command was not executed"

struct client_order {
    struct flight flight; /* of the requests since the client's queue was last empty */
    bool is_repeated;     /* one of them has called order_run_alone */
    struct failed_writes failed;
    /* commands/abandoned.c */
    struct buf written;        /* slots, as uint16_t */
    uint64_t last_reservation; /* the newest that its input waits for; 0: not chosen yet */
    /* commands/footprint.c */
    uint64_t queued_effects, queued_overlaps; /* of the commands in the open MULTI */
    uint64_t series_key;                      /* the hash of the series that got the latest sample */
    int message_db;                      /* the database whose connections carry the messages in flight */
    bool names_digests;                  /* it has called a script by its digest */
    char unknown_digest[SHA1_HEX_CHARS]; /* of a script in flight; begins with 0: none */
};

void flight_add(struct flight *flight, const struct topology *map, uint64_t effects, int32_t slot);
/* Which of `overlaps` a request for `slot` could pass. */
uint64_t flight_passed(const struct flight *flight, const struct topology *map, uint64_t overlaps,
                       int32_t slot);

/* The rule: whether `next` may be sent behind `flight`, which travels by `via`. */
bool order_allows(const struct flight *flight, enum via via, const struct topology *map,
                  const struct footprint *next);

/* Whether a request that is concerned gets FAILED_WRITES_ERROR. */
bool failed_writes_refuse(struct failed_writes *failed, const struct footprint *next);

#endif
