/* The options of search, and FT.CONFIG. */
#ifndef TORC_SEARCH_OPTIONS_H
#define TORC_SEARCH_OPTIONS_H

#include "common/conf/conf.h"
#include "server/keyspace/request/call.h"
#include "server/search/catalog/catalog.h"

void search_options_register(struct search_options *options, struct conf *conf);
/* Their owner is the conf. */
extern const struct command_binding search_config_bindings[];

#endif
