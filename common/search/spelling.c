/* A part is a sequence of records: kind, term, count and length as 32-bit little-endian numbers, then the
 * text. The records of all parts are sorted so that each term is followed by its suggestions, the best first.
 */
#include "common/search/spelling.h"
#include "common/resp/resp_writer.h"
#include <stdlib.h>

struct header {
    uint32_t kind, term, count, len;
};

struct record {
    uint64_t group; /* the term's number, then the kind */
    uint64_t count;
    struct slice text;
};

void search_spelling_add(struct buf *part, enum search_spelling_kind kind, uint32_t term, struct slice text,
                         uint32_t count) {
    buf_append(part, &(struct header){kind, term, count, (uint32_t)text.len}, sizeof(struct header));
    buf_append_slice(part, text);
}

static bool read_part(struct slice part, struct buf *records, uint64_t *documents) {
    for (size_t at = 0; at < part.len;) {
        struct header h;
        if (part.len - at < sizeof(h)) return false;
        memcpy(&h, part.ptr + at, sizeof(h));
        at += sizeof(h);
        if (h.kind > SEARCH_SPELLING_SUGGESTION || h.len > part.len - at) return false;
        struct record record = {(uint64_t)h.term << 32 | h.kind, h.count, {part.ptr + at, h.len}};
        at += h.len;
        if (h.kind == SEARCH_SPELLING_DOCUMENTS)
            *documents += h.count;
        else
            buf_append(records, &record, sizeof(record));
    }
    return true;
}

static int by_text(const void *left, const void *right) {
    const struct record *a = left, *b = right;
    return a->group == b->group ? slice_cmp(a->text, b->text) : a->group < b->group ? -1 : 1;
}

static int by_count(const void *left, const void *right) {
    const struct record *a = left, *b = right;
    return a->group != b->group || a->count == b->count ? by_text(a, b) : a->count > b->count ? -1 : 1;
}

/* Returns how many records are left. */
static size_t merge(struct record *all, size_t count) {
    size_t kept = 0;
    qsort(all, count, sizeof(*all), by_text);
    for (size_t i = 0; i < count; i++) {
        if (kept && by_text(&all[kept - 1], &all[i]) == 0)
            all[kept - 1].count += all[i].count;
        else
            all[kept++] = all[i];
    }
    qsort(all, kept, sizeof(*all), by_count);
    return kept;
}

static bool is_unknown_term(const struct record *record) {
    return (uint32_t)record->group == SEARCH_SPELLING_TERM && record->count == 0;
}

static void reply_term(struct resp_writer *w, const struct record *term, const struct record *end,
                       uint64_t documents) {
    size_t count = 0;
    while (term + 1 + count < end && term[1 + count].group == term->group + 1)
        count++;
    if (w->proto == 2) {
        resp_array(w, 3);
        resp_simple(w, "TERM");
    }
    resp_bulk_slice(w, term->text);
    resp_array(w, count);
    for (const struct record *r = term + 1; r <= term + count; r++) {
        resp_map(w, 1);
        if (w->proto != 2) resp_bulk_slice(w, r->text);
        resp_double(w, documents ? (double)r->count / (double)documents : 0);
        if (w->proto == 2) resp_bulk_slice(w, r->text);
    }
}

static void reply_terms(struct resp_writer *w, const struct record *all, size_t count, uint64_t documents) {
    size_t unknown = 0;
    for (size_t i = 0; i < count; i++)
        unknown += is_unknown_term(&all[i]);
    if (w->proto == 2) {
        resp_array(w, unknown);
    } else {
        resp_map(w, 1);
        resp_simple(w, "results");
        resp_map(w, unknown);
    }
    for (size_t i = 0; i < count; i++)
        if (is_unknown_term(&all[i])) reply_term(w, &all[i], all + count, documents);
}

bool search_spelling_reply(struct resp_writer *w, const struct slice *parts, size_t count) {
    struct buf records = {0};
    uint64_t documents = 0;
    bool is_valid = true;
    for (size_t i = 0; i < count && is_valid; i++)
        is_valid = read_part(parts[i], &records, &documents);
    struct record *all = (void *)records.ptr;
    if (is_valid) reply_terms(w, all, all ? merge(all, records.len / sizeof(*all)) : 0, documents);
    buf_deinit(&records);
    return is_valid;
}
