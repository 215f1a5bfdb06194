/* See settlement.h. A parsed item is within the ranges that limiter.h needs. */
#include "common/counters/settlement.h"
#include "common/base/num.h"

static void append_word(struct buf *out, struct slice word) {
    char digits[NUM_INT64_CHARS_MAX];
    buf_append_char(out, '$');
    buf_append(out, digits, num_format_uint64(digits, word.len));
    buf_append_str(out, "\r\n");
    if (word.len) buf_append_slice(out, word);
    buf_append_str(out, "\r\n");
}

static void append_number(struct buf *out, int64_t number) {
    char digits[NUM_INT64_CHARS_MAX];
    append_word(out, (struct slice){digits, num_format_int64(digits, number)});
}

static bool is_bucket(enum settle_kind kind) {
    return kind >= SETTLE_LIMIT && rate_is_bucket(settle_algorithm(kind));
}

void settle_append_head(struct buf *out, struct slice sender, int64_t number, int64_t origin,
                        unsigned count) {
    buf_printf(out, "*%u\r\n", SETTLE_HEAD_WORDS + count * SETTLE_ITEM_WORDS);
    append_word(out, SLICE("SETTLE"));
    append_word(out, sender);
    append_number(out, number);
    append_number(out, origin);
    append_number(out, count);
}

void settle_append_item(struct buf *out, const struct settle_item *item) {
    append_word(out, item->key);
    append_number(out, item->kind);
    append_word(out, item->field);
    append_word(out, item->amount);
    append_number(out, item->deadline_ms);
    append_number(out, item->rule);
    if (item->kind < SETTLE_LIMIT) {
        append_number(out, item->basis.stamp);
        append_number(out, item->basis.opened_ms);
        return;
    }
    append_number(out, item->plan.limit);
    append_number(out, is_bucket(item->kind) ? item->plan.interval_ns : item->plan.period_ms);
}

static bool read_number(struct slice word, int64_t min, int64_t max, int64_t *out) {
    return num_parse_int64(word.ptr, word.len, out) && *out >= min && *out <= max;
}

bool settle_parse_item(struct settle_item *item, const struct slice words[SETTLE_ITEM_WORDS]) {
    struct limiter_request *plan = &item->plan;
    int64_t kind, rule;
    *item = (struct settle_item){
        .key = words[0], .field = words[2], .amount = words[3], .plan.allows_debt = true};
    if (!read_number(words[1], 0, SETTLE_KINDS - 1, &kind) ||
        !read_number(words[4], 0, INT64_MAX, &item->deadline_ms) ||
        !read_number(words[5], 0, SETTLE_IF_LATER, &rule))
        return false;
    item->kind = (enum settle_kind)kind;
    item->rule = (enum settle_rule)rule;
    if (item->amount.len == 0) return true;
    if (kind < SETTLE_LIMIT)
        return kind != SETTLE_KEY && read_number(words[6], 0, INT64_MAX, &item->basis.stamp) &&
               read_number(words[7], 0, INT64_MAX, &item->basis.opened_ms);
    if (!read_number(words[6], 1, LIMITER_MAX + 1, &plan->limit) ||
        !read_number(item->amount, 0, LIMITER_MAX, &plan->cost))
        return false;
    if (!is_bucket(item->kind)) return read_number(words[7], 1, LIMITER_MAX, &plan->period_ms);
    return read_number(words[7], 1, INT64_MAX, &plan->interval_ns) && limiter_bucket_is_valid(plan);
}
