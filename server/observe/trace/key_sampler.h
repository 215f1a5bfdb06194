/* Hot keys of a server: dispatch hands over about one command in HOT_KEYS_EVERY. */
#ifndef TORC_OBSERVE_KEY_SAMPLER_H
#define TORC_OBSERVE_KEY_SAMPLER_H

#include "common/metrics/hot_keys.h"
#include "server/exec/exec.h"

struct key_sampler {
    struct hot_keys keys;
};

/* Begins to sample. */
void key_sampler_start(struct key_sampler *s, struct exec *x);
void key_sampler_deinit(struct key_sampler *s);
void key_sampler_reset(void *s); /* CONFIG RESETSTAT */

#endif
