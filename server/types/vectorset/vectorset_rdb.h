/* Vector sets in RDB, in the layout of Redis's module. u is an integer item, and s a string item.
 *
 *      set       u dimensions, u elements, u quantization + 256 * M, u flags, [u input dimensions, s matrix]
 *      element   s name, [s attributes], s vector, u count of the following items,
 *                u id, u level + 2^24 * version, layers, u scales
 *      layer     u links, u capacity, u id of each link, [version 1: u longest link's length * 2^32 + index]
 */
#ifndef TORC_TYPES_VECTORSET_RDB_H
#define TORC_TYPES_VECTORSET_RDB_H

#include "server/value/type.h"

extern const struct rdb_ops vectorset_rdb;

#endif
