/* The options that the keyspace reads. */
#ifndef TORC_KEYSPACE_OPTIONS_H
#define TORC_KEYSPACE_OPTIONS_H

#include "common/conf/conf.h"
#include "server/keyspace/keyspace.h"
#include "server/module/module.h"

/* Declares them and writes their defaults into ks->conf. Before loading, and before keyspace_init. */
void keyspace_register_options(void *self, struct conf *conf);

extern const struct module keyspace_module; /* self: the keyspace */

#endif
