/* Documents in RDB files, as values of RedisJSON's module type. */
#ifndef TORC_JSON_RDB_H
#define TORC_JSON_RDB_H

#include "server/value/type.h"

#define JSON_TYPE_NAME     "ReJSON-RL"
#define JSON_ELEMENT_BYTES 32 /* in budgets, so many bytes count as one element of a collection */

extern const struct rdb_ops json_rdb;

#endif
