/* The map in configuration syntax: the `shard`, `pool`, `replica` and `pin` lines. For CONFIG each of them
 * is one option, whose value is the words of all its lines.
 *
 *      shard one 10.0.0.1:6379 0-8191  ─┐
 *      shard two 10.0.0.2:6379         ─┴─ CONFIG SET shard "one 10.0.0.1:6379 0-8191 two 10.0.0.2:6379"
 *
 * Setting a value replaces all lines of that option. */
#ifndef TORC_PROXY_MAP_LINES_H
#define TORC_PROXY_MAP_LINES_H

#include "common/base/buf.h"
#include "proxy/topology/topology.h"

/* Returns the name of the i-th option, or NULL past the last. */
const char *map_lines_name(size_t i);
bool map_lines_known(struct slice name);

/* Adds one line to the map. `words` are its arguments. */
bool map_lines_take(struct topology *t, const char *name, const struct slice *words, int count,
                    struct conf_error *err);
/* Appends all lines of one option, each between `before` and `after`. */
void map_lines_print(const struct topology *t, const char *name, const char *before, const char *after,
                     struct buf *out);

/* Returns a new map: `now` with these options (pairs of name and value) replaced. On failure it returns
 * NULL and sets *about to the offending option. */
struct topology *map_lines_set(const struct topology *now, const struct slice *pairs, int count,
                               struct slice *about, struct conf_error *err);

#endif
