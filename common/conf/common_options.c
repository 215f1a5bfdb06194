/* See common_options.h. The names and words of the log's options are those of Valkey. */
#include "common/conf/common_options.h"
#include "common/base/version.h"

static const struct conf_choice formats[] = {
    {"legacy", LOG_FORMAT_LEGACY}, {"logfmt", LOG_FORMAT_LOGFMT}, {"json", LOG_FORMAT_JSON}, {NULL, 0}};
static const struct conf_choice timestamps[] = {{"legacy", LOG_TIMESTAMP_LEGACY},
                                                {"iso8601", LOG_TIMESTAMP_ISO8601},
                                                {"milliseconds", LOG_TIMESTAMP_MILLISECONDS},
                                                {NULL, 0}};

static const struct conf_option log_options[] = {
    CONF_OPT_ENUM("log-format", struct log_style, format, formats, "legacy"),
    CONF_OPT_ENUM("log-timestamp-format", struct log_style, timestamp, timestamps, "legacy"),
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
