/* LCS: the longest common subsequence of two strings, as itself, its length, or where its pieces lie. */
#include "server/ds/lcs.h"
#include "commands/command_ids.h"
#include "server/commands/support/keywords.h"
#include "server/types/string/commands/string_common.h"

enum { LEN, IDX, WITHMATCHLEN, MINMATCHLEN, OPTIONS };
static const struct keyword keywords[OPTIONS] = {
    [LEN] = {.word = "len"},
    [IDX] = {.word = "idx"},
    [WITHMATCHLEN] = {.word = "withmatchlen"},
    [MINMATCHLEN] = {"minmatchlen", true, .error = ERR_NOT_INT, INT64_MIN, INT64_MAX},
};

static bool read_options(struct call *call, int64_t *options) {
    int at = 3;
    if (!keywords_read(call, &at, keywords, OPTIONS, options)) return false;
    if (at < call->argc) return call_fail(call, ERR_SYNTAX);
    return !options[LEN] || !options[IDX] ||
           call_fail(call, "ERR If you want both the length and indexes, please just use IDX.");
}

/* The limit is that of a table with an integer per cell. What is computed here needs a small part of that,
 * but the time grows with the cells, and this is what bounds it. */
static bool lcs_size_allowed(struct call *call, size_t a_len, size_t b_len) {
    if (a_len >= UINT32_MAX - 1 || b_len >= UINT32_MAX - 1)
        return call_fail(call, "ERR String too long for LCS");
    unsigned __int128 table_bytes = (unsigned __int128)(a_len + 1) * (b_len + 1) * sizeof(uint32_t);
    if (table_bytes > call->keyspace->conf.proto_max_bulk_len)
        return call_fail(call,
                         "ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len");
    return true;
}

/* The runs come last to first, so the text is filled from its end. */
static void reply_text(struct call *call, struct lcs *lcs) {
    size_t at = lcs->len;
    char *text = resp_bulk_reserve(call->reply, lcs->len);
    struct lcs_run run;
    while (lcs_next(lcs, &run)) {
        at -= run.len;
        memcpy(text + at, lcs->a.ptr + run.a, run.len);
    }
}

static void reply_range(struct resp_writer *w, size_t first, size_t len) {
    resp_array(w, 2);
    resp_int(w, (int64_t)first);
    resp_int(w, (int64_t)(first + len - 1));
}

static void reply_matches(struct call *call, struct lcs *lcs, const int64_t *options) {
    struct resp_writer *w = call->reply;
    resp_map(w, 2);
    resp_bulk_cstr(w, "matches");
    struct resp_deferred matches = resp_deferred(w);
    size_t count = 0;
    struct lcs_run run;
    while (lcs_next(lcs, &run)) {
        if ((int64_t)run.len < options[MINMATCHLEN]) continue;
        count++;
        resp_array(w, options[WITHMATCHLEN] ? 3 : 2);
        reply_range(w, run.a, run.len);
        reply_range(w, run.b, run.len);
        if (options[WITHMATCHLEN]) resp_int(w, (int64_t)run.len);
    }
    resp_deferred_fill(w, matches, RESP_ARRAY, count);
    resp_bulk_cstr(w, "len");
    resp_int(w, (int64_t)lcs->len);
}

static void cmd_lcs(struct call *call) {
    /* Reading the second key may delete it, if it is due, but leaves the first entry where it is. */
    const struct entry *entry_a = key_read(call, 1, KEY_TOUCH), *entry_b = key_read(call, 2, KEY_TOUCH);
    if ((entry_a && entry_type(entry_a) != VALUE_STRING) ||
        (entry_b && entry_type(entry_b) != VALUE_STRING)) {
        resp_error(call->reply, "ERR The specified keys must contain string values");
        return;
    }
    int64_t options[OPTIONS] = {0};
    if (!read_options(call, options)) return;
    char scratch_a[STRING_VIEW_CHARS], scratch_b[STRING_VIEW_CHARS];
    struct slice a = entry_a ? string_view(entry_a, scratch_a) : SLICE("");
    struct slice b = entry_b ? string_view(entry_b, scratch_b) : SLICE("");
    if (!lcs_size_allowed(call, a.len, b.len)) return;
    struct lcs lcs;
    if (!lcs_init(&lcs, a, b, !options[LEN])) {
        resp_error(call->reply, "ERR Insufficient memory, failed allocating transient memory for LCS");
        return;
    }

    if (options[LEN])
        resp_int(call->reply, (int64_t)lcs.len);
    else if (options[IDX])
        reply_matches(call, &lcs, options);
    else
        reply_text(call, &lcs);
    lcs_deinit(&lcs);
}

const struct command_binding lcs_bindings[] = {
    {CMD_LCS, cmd_lcs},
    COMMAND_BINDINGS_END,
};
