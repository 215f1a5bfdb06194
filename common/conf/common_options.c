/* See common_options.h. The names and words of the log's options are those of Valkey. */
#include "common/conf/common_options.h"
#include "common/base/version.h"
#include "common/io/io.h"

const struct conf_choice conf_log_levels[] = {{"debug", LOG_LEVEL_DEBUG},     {"verbose", LOG_LEVEL_VERBOSE},
                                              {"notice", LOG_LEVEL_NOTICE},   {"warning", LOG_LEVEL_WARNING},
                                              {"nothing", LOG_LEVEL_NOTHING}, {NULL, 0}};
const struct conf_choice conf_io_engines[] = {
    {"auto", IO_ENGINE_AUTO}, {"io_uring", IO_ENGINE_URING}, {"epoll", IO_ENGINE_EPOLL}, {NULL, 0}};
const struct conf_choice conf_log_facilities[] = {
    {"user", LOG_FACILITY_USER},     {"local0", LOG_FACILITY_LOCAL0},
    {"local1", LOG_FACILITY_LOCAL1}, {"local2", LOG_FACILITY_LOCAL2},
    {"local3", LOG_FACILITY_LOCAL3}, {"local4", LOG_FACILITY_LOCAL4},
    {"local5", LOG_FACILITY_LOCAL5}, {"local6", LOG_FACILITY_LOCAL6},
    {"local7", LOG_FACILITY_LOCAL7}, {NULL, 0}};

const struct conf_choice conf_log_formats[] = {
    {"legacy", LOG_FORMAT_LEGACY}, {"logfmt", LOG_FORMAT_LOGFMT}, {"json", LOG_FORMAT_JSON}, {NULL, 0}};
const struct conf_choice conf_log_timestamps[] = {{"legacy", LOG_TIMESTAMP_LEGACY},
                                                  {"iso8601", LOG_TIMESTAMP_ISO8601},
                                                  {"milliseconds", LOG_TIMESTAMP_MILLISECONDS},
                                                  {NULL, 0}};

static const struct conf_option log_options[] = {
    CONF_OPT_ENUM("log-format", struct log_style, format, conf_log_formats, "legacy"),
    CONF_OPT_ENUM("log-timestamp-format", struct log_style, timestamp, conf_log_timestamps, "legacy"),
    CONF_OPT_BOOL("hide-user-data-from-log", struct log_style, hides_user_data, "no"),
};

void log_style_register_options(struct log_style *style, struct conf *conf) {
    conf_register(conf, log_options, CONF_COUNT(log_options), style, NULL);
}

bool conf_is_version(void *owner, const void *value, struct conf_error *err) {
    const char *text = *(char *const *)value;
    return text == NULL || version_number(text) >= 0 ||
           conf_fail(err, "a version is three numbers from 0 to 255, such as 7.2.6");
}

bool conf_is_site(void *owner, const void *value, struct conf_error *err) {
    const char *text = *(char *const *)value;
    for (size_t i = 0; text && text[i]; i++)
        if (i == CONF_SITE_MAX || text[0] == '#' || text[i] <= ' ' || text[i] > '~' ||
            strchr(",\"'\\", text[i]))
            return conf_fail(err,
                             "a site has up to %d printable characters, without spaces, commas or quotes",
                             CONF_SITE_MAX);
    return true;
}
