/* Compression of strings that have not been written for a while: when to train, to sweep and to retire a
 * dictionary. See README.md. */
#ifndef TORC_COMPRESSION_COMPRESSION_H
#define TORC_COMPRESSION_COMPRESSION_H

#include "server/memory/compression/state.h"
#include "server/module/module.h"

struct info_registry;

void compression_start(struct compression *c, const struct compression_parts *parts);
/* Values that are still compressed keep their dictionaries. May be called without compression_start. */
void compression_deinit(struct compression *c);
void compression_register_info(void *c, struct info_registry *registry);
uint64_t compression_saved_bytes(const struct compression *c);

/* Call after each slice of loading a file. */
void compression_file_progressed(struct compression *c);
/* Whether loading a file should wait for a dictionary or a sweep, without which the data may not fit. */
static inline bool compression_delays_loading(const struct compression *c) {
    return c->urgent.running || compression_trains_for_loader(c);
}

/* For tests: speeds up, or slows down, everything that depends on time. */
void compression_set_period(struct compression *c, int64_t period_ms);

extern const struct module compression_module; /* self: the compression */

#endif
