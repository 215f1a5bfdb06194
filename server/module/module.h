/* A module: what a part of the server adds to its options, its commands, INFO and each turn of the loop.
 *
 * A module defines one `const struct module` in its own folder, and has one row in the server's list. Where
 * several modules have the same function, they are called in the order of that list. */
#ifndef TORC_MODULE_MODULE_H
#define TORC_MODULE_MODULE_H

#include <stdint.h>

struct conf;
struct exec;
struct info_registry;
struct loop;
struct session;

/* The stages of a turn, in their order. While a script has yielded nothing may change data, and a turn has
 * only BEGIN, ROLE, BESIDE_SCRIPT, BEFORE_REPLIES and END. A stopping server's has only BEGIN, ROLE and END.
 */
enum module_stage {
    STAGE_BEGIN,
    STAGE_ROLE,    /* settles whether the server may act as a primary in this turn */
    STAGE_PREPARE, /* starts or ends work that depends on the role */

    /* A late turn skips these three, and so does one in which the final snapshot is being saved. */
    STAGE_BEFORE_REQUESTS,
    STAGE_REQUESTS,       /* runs requests that do not come from clients; theirs follow */
    STAGE_AFTER_REQUESTS, /* skipped if a request has yielded */

    STAGE_PROPAGATE,      /* passes on what the requests have changed */
    STAGE_BESIDE_SCRIPT,  /* instead, while a script has yielded: passes on what was changed before it */
    STAGE_BEFORE_REPLIES, /* the last step before replies leave; it comes again after the background work */
    STAGE_BACKGROUND,     /* a slice of long work */
    STAGE_END,

    /* These two come between turns. A server at rest does not wake up for a tick (`needs_ticks`). */
    STAGE_SECOND,
    STAGE_TICK, /* every 100 ms, or before the next turn after that; at least once a second */
    MODULE_STAGES
};

/* A stopping server drains one phase after the other. */
enum module_stop_phase {
    STOP_WRITERS, /* whatever changes data or state by itself */
    STOP_REPLICATION,
    STOP_CONNECTIONS, /* to sentinels, other shards and monitoring */
    STOP_FILES,
};

#define MODULE_IDLE INT64_MAX

/* `self` is the module's own struct. Every member is optional. */
struct module {
    /* Before the configuration is loaded: declares the options. */
    void (*options)(void *self, struct conf *conf);
    /* At boot: binds the handlers of its commands, and registers its sections of INFO. */
    void (*bind)(void *self, struct exec *exec);
    void (*info)(void *self, struct info_registry *registry);
    void (*reset_stats)(void *self); /* CONFIG RESETSTAT */

    /* Asked at boot. If it says no, the next four are not called, and cost nothing. A module without
     * `session_gone` may come into use later, and then sets the server's `more_are_in_use`. */
    bool (*in_use)(void *self);
    /* How long the loop may sleep: 0 if the module has work, MODULE_IDLE if it has no deadline. */
    int64_t (*next_due_us)(void *self, const struct loop *loop);
    /* Whether it waits for a time that it has no timer for. Then the loop turns at least every 100 ms. */
    bool (*needs_ticks)(void *self);
    void (*step[MODULE_STAGES])(void *self, struct loop *loop);
    /* The session is about to be freed. Also called after the module has stopped. */
    void (*session_gone)(void *self, struct session *s);

    /* Once, when the server begins to stop. */
    void (*stop_begins)(void *self);
    /* Called in each turn once the earlier phases have drained, in the reverse order of the list. Returns
     * whether the module has drained. */
    bool (*stop)(void *self);
    enum module_stop_phase stop_phase;
};

#endif
