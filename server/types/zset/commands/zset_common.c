/* See zset_common.h.
 *
 * Ranges become ranks before anything is visited, so every reply knows its length beforehand, and an offset
 * costs nothing. A bound of scores is what strtod reads, an empty text being 0, as in Redis. */
#include "server/types/zset/commands/zset_common.h"
#include "common/base/num.h"
#include "server/commands/support/index_range.h"
#include "server/commands/support/journal.h"
#include "server/keyspace/request/sliced.h"
#include "server/keyspace/request/unit.h"
#include "server/value/value_commands.h"

/* --- replies --- */

struct zset_answer zset_answer_begin(struct call *call, size_t count, bool with_scores) {
    bool nested = with_scores && call->reply->proto == 3;
    resp_array(call->reply, with_scores && !nested ? 2 * count : count);
    return (struct zset_answer){call->reply, with_scores, nested};
}

void zset_answer_pair(void *arg, struct slice member, double score) {
    struct zset_answer *a = arg;
    if (a->nested) resp_array(a->reply, 2);
    resp_bulk_slice(a->reply, member);
    if (a->with_scores) resp_double(a->reply, score);
}

void zset_answer_members(struct call *call, void (*answer)(struct resp_writer *, double score),
                         void (*answer_absent)(struct resp_writer *)) {
    const struct entry *e;
    if (!key_read_typed(call, 1, VALUE_ZSET, &e)) return;

    const struct slice *members = call->argv + 2;
    size_t left = (size_t)call->argc - 2;
    resp_array(call->reply, left);
    while (left > 0) {
        struct zset_group group;
        size_t n = left < ZSET_GROUP ? left : ZSET_GROUP;
        if (e) zset_score_group(e, members, n, &group);
        for (size_t i = 0; i < n; i++) {
            if (e && group.found[i])
                answer(call->reply, group.score[i]);
            else
                answer_absent(call->reply);
        }
        members += n;
        left -= n;
    }
}

static void answer_member(void *arg, struct slice member, double score) {
    resp_bulk_slice(arg, member);
}

void zset_answer_range(struct call *call, const struct entry *e, size_t start, size_t count, bool reverse,
                       bool with_scores) {
    struct zset_answer answer = zset_answer_begin(call, count, with_scores);
    if (count == 0) return;
    if (with_scores)
        zset_range(e, start, count, reverse, zset_answer_pair, &answer);
    else
        zset_range(e, start, count, reverse, answer_member, call->reply);
}

/* --- ranges --- */

static bool parse_any_double(struct slice text, double *out) {
    if (num_parse_double(text.ptr, text.len, out)) return true;
    bool in_range;
    return num_parse_strtod(text.ptr, text.len, out, &in_range);
}

static bool parse_score(struct slice text, struct zset_bound *out) {
    out->open = text.len && text.ptr[0] == '(';
    if (out->open) text = (struct slice){text.ptr + 1, text.len - 1};
    return parse_any_double(text, &out->score);
}

static bool parse_name(struct slice text, struct zset_bound *out) {
    if (text.len == 0) return false;
    out->infinite = 0;
    out->open = false;
    switch (text.ptr[0]) {
    case '+':
    case '-': out->infinite = text.ptr[0] == '+' ? 1 : -1; return text.len == 1 || text.ptr[1] == 0;
    case '(':
    case '[':
        out->open = text.ptr[0] == '(';
        out->name = (struct slice){text.ptr + 1, text.len - 1};
        return true;
    default: return false;
    }
}

bool zset_limits_parse(struct call *call, enum zset_by by, int min_arg, int max_arg,
                       struct zset_limits *out) {
    out->by = by;
    const struct slice *argv = call->argv;
    switch (by) {
    case ZSET_BY_RANK:
        return call_int64(call, min_arg, &out->min.rank) && call_int64(call, max_arg, &out->max.rank);
    case ZSET_BY_SCORE:
        if (parse_score(argv[min_arg], &out->min) && parse_score(argv[max_arg], &out->max)) return true;
        return call_fail(call, "ERR min or max is not a float");
    case ZSET_BY_NAME:
        if (parse_name(argv[min_arg], &out->min) && parse_name(argv[max_arg], &out->max)) return true;
        return call_fail(call, "ERR min or max not valid string range item");
    }
    return false;
}

/* How many members are before a lower bound, or within an upper one. */
static size_t bound_rank(const struct entry *e, enum zset_by by, const struct zset_bound *b, bool upper) {
    bool including = upper ? !b->open : b->open;
    if (by == ZSET_BY_SCORE) return zset_count_below(e, b->score, including);
    if (b->infinite) return b->infinite < 0 ? 0 : zset_count(e);
    return zset_count_before(e, b->name, including);
}

void zset_limits_ranks(const struct entry *e, const struct zset_limits *limits, bool reverse, size_t *start,
                       size_t *count) {
    size_t n = zset_count(e);
    if (limits->by == ZSET_BY_RANK) {
        *count = index_range(n, limits->min.rank, limits->max.rank, start);
        return;
    }
    size_t from = bound_rank(e, limits->by, &limits->min, false);
    size_t to = bound_rank(e, limits->by, &limits->max, true);
    *start = reverse ? n - to : from;
    *count = to > from ? to - from : 0;
}

/* --- storing --- */

static void journal_pair(void *journal, struct slice member, double score) {
    char digits[NUM_DOUBLE_CHARS_MAX];
    _Static_assert(JOURNAL_ELEMENTS_MAX % 2 == 0, "a score and its member stay in one record");
    journal_element(journal, (struct slice){digits, num_format_double(digits, score)});
    journal_element(journal, member);
}

static void journal_result(struct call *call, int arg, const struct entry *result) {
    if (!call->keyspace->unit.journaled) return;
    const struct entry *old = key_read(call, arg, KEY_NO_TOUCH | KEY_NO_STATS);
    if (old) unit_journal(call, (struct slice[]){SLICE("DEL"), call->argv[arg]}, 2);
    struct journal_elements journal = {.call = call, .name = SLICE("ZADD"), .key = call->argv[arg]};
    if (result) zset_range(result, 0, SIZE_MAX, false, journal_pair, &journal);
    journal_elements_end(&journal);
    if (result && old && entry_is_blessed(old)) unit_journal(call, BLESS_COMMAND("SET", call->argv[arg]));
}

void zset_store(struct call *call, int arg, struct zset_build *b, const char *event, bool journals_result) {
    size_t count = b->count;
    struct entry *result = count ? zset_build_finish(b, call->argv[arg]) : NULL;
    if (!sliced_commit(result)) return;
    if (journals_result) journal_result(call, arg, result);
    key_store_result(call, arg, result, NOTIFY_ZSET, event, 1);
    resp_int(call->reply, (int64_t)count);
}

void zset_removed(struct call *call, struct key_ref *ref, size_t removed, const char *event) {
    if (removed) key_lost(call, ref, NOTIFY_ZSET, event, removed, zset_count(key_entry(ref)) == 0);
}

void zset_take_ranks(struct call *call, struct key_ref *ref, size_t start, size_t count, const char *event) {
    if (count == 0) return;
    /* what loses all its members is not taken to pieces here: the reaper does that, away from the command */
    bool emptied = count == zset_count(key_entry(ref));
    if (!emptied) key_moved(ref, zset_remove_ranks(key_entry(ref), start, count));
    key_lost(call, ref, NOTIFY_ZSET, event, count, emptied);
}
