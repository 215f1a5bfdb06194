/* The result has the fields of the first reply. A field without a rule is the same on all shards. */
#include "common/search/index_info.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/kernels/glob.h"
#include "common/resp/resp_reply.h"

#define DEPTH_MAX 4

enum rule { RULE_SAME, RULE_SUM, RULE_MEAN, RULE_MAX, RULE_LAST_ERROR, RULE_FIELDS, RULE_LIST };

static enum rule rule_of(struct slice name) {
    static const struct {
        const char *pattern;
        enum rule rule;
    } rules[] = {
        {"*_stats", RULE_FIELDS},
        {"Index Errors", RULE_FIELDS},
        {"field statistics", RULE_LIST},
        {"num_*", RULE_SUM},
        {"max_doc_id", RULE_SUM},
        {"*_mb", RULE_SUM},
        {"*total*", RULE_SUM},
        {"*failures", RULE_SUM},
        {"global_idle", RULE_SUM},
        {"*_avg", RULE_MEAN},
        {"percent_indexed", RULE_MEAN},
        {"indexing", RULE_MAX},
        {"number_of_uses", RULE_MAX},
        {"dialect_?", RULE_MAX},
        {"last indexing error*", RULE_LAST_ERROR},
    };
    for (size_t i = 0; i < sizeof(rules) / sizeof(*rules); i++)
        if (glob_match(rules[i].pattern, strlen(rules[i].pattern), name.ptr, name.len, false))
            return rules[i].rule;
    return RULE_SAME;
}

static void merge_numbers(struct resp_writer *out, enum rule rule, const struct slice *values, size_t count) {
    double result = 0;
    for (size_t i = 0; i < count; i++) {
        struct resp_token token = resp_first_token(values[i]);
        double number = (double)token.count;
        if (token.type != ':' && !num_parse_double(token.text.ptr, token.text.len, &number)) continue;
        if (rule != RULE_MAX)
            result += number;
        else if (number > result)
            result = number;
    }
    if (rule == RULE_MEAN) result /= (double)count;
    if (values[0].ptr[0] == ':' && result >= 0 && result < 0x1p63)
        resp_int(out, (int64_t)result);
    else
        resp_double(out, result);
}

static void merge_value(struct resp_writer *out, enum rule rule, const struct slice *values, size_t count,
                        unsigned depth);

/* Walks all aggregates side by side. A later release may have appended fields. */
static void merge_elements(struct resp_writer *out, enum rule rule, const struct slice *values, size_t count,
                           unsigned depth) {
    struct resp_token head = resp_first_token(values[0]);
    struct slice *elements = mem_zalloc(count * sizeof(*elements)), name = {0};
    if (head.type == '%')
        resp_map(out, (size_t)head.count / 2);
    else
        resp_array(out, (size_t)head.count);
    for (int64_t at = 0; at < head.count; at++) {
        for (size_t i = 0; i < count; i++)
            if (!resp_next_element(values[i], &elements[i])) count = i;
        if (count == 0)
            resp_null(out);
        else if (rule == RULE_LIST)
            merge_value(out, RULE_FIELDS, elements, count, depth);
        else
            merge_value(out, at % 2 ? rule_of(name) : RULE_SAME, elements, count, depth);
        name = resp_first_token(elements[0]).text;
    }
    mem_free(elements);
}

static void merge_value(struct resp_writer *out, enum rule rule, const struct slice *values, size_t count,
                        unsigned depth) {
    struct resp_token head = resp_first_token(values[0]);
    bool has_elements = (head.type == '*' || head.type == '%') && !head.null && depth < DEPTH_MAX;
    if (rule == RULE_SUM || rule == RULE_MEAN || rule == RULE_MAX) {
        merge_numbers(out, rule, values, count);
    } else if ((rule == RULE_FIELDS || rule == RULE_LIST) && has_elements) {
        merge_elements(out, rule, values, count, depth + 1);
    } else {
        size_t i = 0;
        while (rule == RULE_LAST_ERROR && i + 1 < count && slice_is(resp_first_token(values[i]).text, "N/A"))
            i++;
        resp_raw(out, values[i].ptr, values[i].len);
    }
}

void search_index_info_merge(struct resp_writer *out, const struct slice *replies, size_t count) {
    merge_value(out, RULE_FIELDS, replies, count, 0);
}
