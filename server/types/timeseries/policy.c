/* The options have the names and values of Redis 8. */
#include "server/types/timeseries/policy.h"
#include "common/base/num.h"
#include <ctype.h>

const struct conf_choice ts_duplicates_choices[] = {{"block", TS_DUPLICATES_BLOCK},
                                                    {"last", TS_DUPLICATES_LAST},
                                                    {"first", TS_DUPLICATES_FIRST},
                                                    {"min", TS_DUPLICATES_MIN},
                                                    {"max", TS_DUPLICATES_MAX},
                                                    {"sum", TS_DUPLICATES_SUM},
                                                    {NULL, 0}};
const struct conf_choice ts_encoding_choices[] = {{"compressed", false}, {"uncompressed", true}, {NULL, 0}};

/* Reads ":<number><unit>". The units m and M are milliseconds and minutes; the others have any case. */
static bool read_duration(const char **at, int64_t *ms) {
    static const char units[] = "msMhd";
    static const int64_t unit_ms[] = {1, 1000, 60000, 3600000, 86400000};
    if (**at != ':') return false;
    size_t digits = strspn(++*at, "0123456789");
    if (!num_parse_int64(*at, digits, ms)) return false;
    *at += digits;
    const char *unit = memchr(units, **at == 'M' ? 'M' : tolower((unsigned char)**at), sizeof(units) - 1);
    if (unit == NULL) return *ms == 0;
    ++*at;
    return !__builtin_mul_overflow(*ms, unit_ms[unit - units], ms);
}

bool ts_policy_next(const char **policy, struct ts_default_rule *rule) {
    if (*policy == NULL) return false;
    const char *at = strchrnul(*policy, ':');
    *rule = (struct ts_default_rule){
        .aggregator = ts_aggregator_named((struct slice){*policy, (size_t)(at - *policy)})};
    if (!rule->aggregator || !read_duration(&at, &rule->grid.duration) || rule->grid.duration == 0 ||
        !read_duration(&at, &rule->retention_ms))
        return false;
    if ((*at == ':' && !read_duration(&at, &rule->grid.alignment)) || (*at && *at != ';')) return false;
    *policy = at + (*at == ';');
    return true;
}

static bool check_policy(void *owner, const void *value, struct conf_error *err) {
    const char *rest = *(char *const *)value;
    struct ts_default_rule rule;
    for (int i = 0; i < TS_RULES_MAX && ts_policy_next(&rest, &rule); i++) {
    }
    return rest == NULL || *rest == 0 ||
           conf_fail(err, "Invalid compaction policy at '%.40s'. Write rules such as avg:1M:7d;max:1h:0",
                     rest);
}

static bool check_chunk_bytes(void *owner, const void *value, struct conf_error *err) {
    return *(const int *)value % 8 == 0 || conf_fail(err, TS_CHUNK_BYTES_ERROR);
}

static bool parse_difference(void *value, const struct slice *words, int count, bool in_file, bool first,
                             struct conf_error *err) {
    return (count == 1 && num_parse_double(words->ptr, words->len, value) && *(double *)value >= 0) ||
           conf_fail(err, "argument must be a number that is not negative");
}

static void print_difference(const void *value, struct buf *out) {
    char text[NUM_DOUBLE_CHARS_MAX];
    buf_append(out, text, num_format_double(text, *(const double *)value));
}

static const struct conf_custom difference = {
    .size = sizeof(double), .parse = parse_difference, .print = print_difference};

#define FIELD struct ts_options
static const struct conf_option table[] = {
    CONF_OPT_INT64("ts-retention-policy", FIELD, settings.retention_ms, 0, INT64_MAX, "0"),
    CONF_OPT_INT("ts-chunk-size-bytes", FIELD, settings.chunk_bytes, TS_CHUNK_BYTES_MIN, TS_CHUNK_BYTES_MAX,
                 "4096", .validate = check_chunk_bytes),
    CONF_OPT_ENUM("ts-encoding", FIELD, settings.uncompressed, ts_encoding_choices, "compressed"),
    CONF_OPT_ENUM("ts-duplicate-policy", FIELD, settings.duplicates, ts_duplicates_choices, "block"),
    CONF_OPT_INT64("ts-ignore-max-time-diff", FIELD, settings.ignore_ms, 0, INT64_MAX, "0"),
    CONF_OPT_CUSTOM("ts-ignore-max-val-diff", FIELD, settings.ignore_difference, &difference, "0"),
    CONF_OPT_STRING("ts-compaction-policy", FIELD, compaction_policy, NULL, .validate = check_policy),
};

void ts_options_register(void *options, struct conf *conf) {
    conf_register(conf, table, CONF_COUNT(table), options, NULL);
}
