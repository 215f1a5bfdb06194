/* Options that more than one program has, with one meaning. */
#ifndef TORC_CONF_COMMON_OPTIONS_H
#define TORC_CONF_COMMON_OPTIONS_H

#include "common/conf/conf.h"

/* The words of loglevel, log-format, log-timestamp-format, syslog-facility and io-engine. */
extern const struct conf_choice conf_log_levels[], conf_log_formats[], conf_log_timestamps[],
    conf_log_facilities[], conf_io_engines[];

/* log-format, log-timestamp-format and hide-user-data-from-log. `style` is usually that of a logger. */
void log_style_register_options(struct log_style *style, struct conf *conf);

/* redis-version. The program passes the value to version_announce once, after loading. The option is hidden
 * because some clients set every option of CONFIG GET * again, except those that are immutable in Redis. */
#define CONF_OPT_REDIS_VERSION(type, member)                                                                 \
    CONF_OPT_STRING("redis-version", type, member, NULL, .flags = CONF_IMMUTABLE | CONF_HIDDEN,              \
                    .validate = conf_is_version)
bool conf_is_version(void *owner, const void *value, struct conf_error *err);

/* For the option `site`: a name that the record can hold, or none. */
#define CONF_SITE_MAX 63
bool conf_is_site(void *owner, const void *value, struct conf_error *err);

#endif
