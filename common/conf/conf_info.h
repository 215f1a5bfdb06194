/* CONFIG INFO: the type, flags and valid values of options, in the words of Valkey's reply. */
#ifndef TORC_CONF_INFO_H
#define TORC_CONF_INFO_H

#include "common/conf/conf.h"

/* Writes one map, whose first value is `name`: the option's name or its alias. */
void conf_info_write(const struct conf_option *option, const char *name, struct resp_writer *reply);
/* Writes an array with the map of each name that matches a pattern, sorted by name. */
void conf_info_reply(const struct conf *conf, const struct slice *patterns, int count,
                     struct resp_writer *reply);

#endif
