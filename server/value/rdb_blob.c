/* See rdb_blob.h.
 *
 *      listpack, intset ──► valid? ──► in the configured limits? ──► one allocation with its key, copied
 *                                                         └─ no ──┐
 *      ziplist, zipmap ───► valid? ──► element by element ────────┴──► rdb_build
 *
 * Nothing is believed: bytes are well-formed before anything walks over them, and no member or field may be
 * there twice, nor scores be out of order, since the types rely on it. */
#include "server/value/rdb_blob.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "server/ds/intset.h"
#include "server/ds/listpack.h"
#include "server/rdb/legacy.h"
#include <math.h>

/* Larger ones are taken apart, since the types do not make them. */
#define COPIED_BYTES_MAX ((size_t)1 << 30)
/* Up to so many elements, looking at all those behind each is cheaper than a table. */
#define COMPARED_MAX 12
#define HASHED_GROUP 64

/* Elements of the string that make one of the value. */
static unsigned step_of(const struct rdb_blob_form *f) {
    return 1u + (f->collection->has_value || f->collection->has_score) + (f->deadlines_valid != NULL);
}

/* --- what a listpack must be to be copied --- */

static bool any_twice_compared(const void *lp, unsigned step) {
    char digits[LISTPACK_INT_CHARS];
    for (uint32_t at = listpack_first(lp); at;) {
        struct slice s = listpack_get(lp, at, digits);
        for (unsigned i = 0; i < step; i++)
            at = listpack_next(lp, at);
        if (at && listpack_find(lp, at, s, step - 1)) return true;
    }
    return false;
}

/* Each distinct element takes the first free slot from where its hash points. At most a quarter of them are
 * used, because a collision costs a mispredicted branch and a comparison. A group is hashed before it is
 * entered, because a processor that does not speculate past stores would wait for each hash. */
static __attribute__((flatten)) bool any_twice_hashed(const void *lp, uint32_t count, unsigned step,
                                                      const struct hash_secret *secret) {
    size_t slots = 1;
    while (slots < 4 * (size_t)count)
        slots *= 2;
    uint32_t *table = mem_zalloc(slots * sizeof(*table));
    char digits[LISTPACK_INT_CHARS];
    bool twice = false;
    for (uint32_t at = listpack_first(lp), group; count > 0 && !twice; count -= group) {
        uint32_t offsets[HASHED_GROUP], hashes[HASHED_GROUP];
        group = count < HASHED_GROUP ? count : HASHED_GROUP;
        for (uint32_t i = 0; i < group; i++, at = listpack_skip(lp, at, step)) {
            offsets[i] = at;
            hashes[i] = (uint32_t)hash_slice(secret, listpack_get(lp, at, digits));
        }
        for (uint32_t i = 0; i < group && !twice; i++) {
            size_t slot = hashes[i] & (slots - 1);
            for (; table[slot] && !twice; slot = (slot + 1) & (slots - 1))
                twice = listpack_equals(lp, table[slot], listpack_get(lp, offsets[i], digits));
            table[slot] = offsets[i];
        }
    }
    mem_free_sized(table, slots * sizeof(*table));
    return twice;
}

/* Whether two of every `step`-th elements are the same. */
static bool any_twice(const void *lp, unsigned step, const struct hash_secret *secret) {
    uint32_t count = listpack_count(lp) / step;
    return count <= COMPARED_MAX ? any_twice_compared(lp, step) : any_twice_hashed(lp, count, step, secret);
}

static __attribute__((noinline)) bool score_of(struct slice text, double *score) {
    return num_parse_double(text.ptr, text.len, score) && !isnan(*score);
}

static bool members_ascend(const void *lp, uint32_t first, uint32_t second) {
    char digits[2][LISTPACK_INT_CHARS];
    return slice_cmp(listpack_get(lp, first, digits[0]), listpack_get(lp, second, digits[1])) < 0;
}

/* Whether pairs of member and score are in the order of a sorted set. */
static __attribute__((flatten)) bool in_order(const void *lp) {
    char digits[LISTPACK_INT_CHARS];
    double score, last_score = -INFINITY;
    for (uint32_t member = listpack_first(lp), last = 0; member;) {
        uint32_t at = listpack_next(lp, member);
        int64_t whole;
        if (listpack_get_int(lp, at, &whole))
            score = (double)whole;
        else if (!score_of(listpack_get(lp, at, digits), &score))
            return false;
        if (score < last_score || (last && score == last_score && !members_ascend(lp, last, member)))
            return false;
        last = member;
        last_score = score;
        member = listpack_next(lp, at);
    }
    return true;
}

/* --- element by element --- */

/* Whatever form it has, one element after the other. */
struct source {
    const struct rdb_blob_form *form;
    const void *bytes;
    uint32_t at;   /* listpack: offset, intset: index */
    bool unsorted; /* an intset that is not in order */
    struct legacy legacy;
};

static bool source_next(struct source *s, char *scratch, struct slice *out) {
    switch (s->form->form) {
    case BLOB_LISTPACK:
        if (s->at == 0) return false;
        *out = listpack_get(s->bytes, s->at, scratch);
        s->at = listpack_next(s->bytes, s->at);
        return true;
    case BLOB_INTSET:
        if (s->at == intset_count(s->bytes)) return false;
        *out = (struct slice){scratch, num_format_int64(scratch, intset_get(s->bytes, s->at++))};
        return true;
    default: return legacy_next(&s->legacy, scratch, out);
    }
}

/* The triples were checked. */
static bool take_deadline(struct source *s, int64_t *deadline_ms) {
    bool number = listpack_get_int(s->bytes, s->at, deadline_ms);
    if (*deadline_ms == 0) *deadline_ms = ENTRY_NO_DEADLINE;
    s->at = listpack_next(s->bytes, s->at);
    return number;
}

static enum rdb_status build(struct rdb_build *b, const struct value_rules *rules, struct slice key,
                             struct source *s, uint64_t count, struct rdb_in *in, struct entry **out) {
    rdb_build_begin(b, rules, s->form->collection, key, count);
    b->dup_of = s->form->form == BLOB_LISTPACK ? "a listpack" : NULL;
    b->dated = s->form->deadlines_valid != NULL;
    b->twice = rules->mends && s->form->form == BLOB_LISTPACK && b->collection->has_value &&
               any_twice(s->bytes, step_of(s->form), rules->secret);
    for (uint64_t i = 0; i < count; i++) {
        struct rdb_text *text = rdb_build_slot(b);
        bool there = source_next(s, text->digits, &text->s);
        if (b->collection->has_value) there = there && source_next(s, text[1].digits, &text[1].s);
        if (b->dated) there = there && take_deadline(s, &b->deadline[b->held]);
        if (b->collection->has_score) {
            char digits[LEGACY_SCRATCH];
            struct slice score;
            must(source_next(s, digits, &score));
            if (!score_of(score, &b->score[b->held])) {
                rdb_fail(in, "a score is not a number");
                goto bad;
            }
        }
        must(there);
        if (!rdb_build_added(b, in)) goto bad;
    }
    *out = rdb_build_finish(b, in);
    if (*out) return RDB_DONE;
bad:
    rdb_build_drop(b);
    return RDB_BAD;
}

/* --- the forms --- */

/* Whether it can be taken as it is; if not, it is damage, or, where the rules say so, taken apart: as long as
 * nobody asks it to, Redis loads such values without a look. */
static bool listpack_is_sound(const struct rdb_blob_form *f, const void *lp, const struct value_rules *rules,
                              struct rdb_in *in) {
    if (f->collection->has_score && !in_order(lp)) return rdb_fail(in, "a sorted set is out of order");
    return !any_twice(lp, step_of(f), rules->secret) || rdb_fail(in, "a listpack with dup elements");
}

/* Whether a value of so many elements stays what it is. */
static bool is_copied(const struct rdb_blob_form *f, uint64_t count, size_t bytes) {
    return f->form <= BLOB_INTSET && count <= f->copied_max && bytes <= COPIED_BYTES_MAX;
}

/* Checks that the string is well-formed and makes it ready to be read; *count: its elements. */
static bool source_open(struct source *s, struct slice blob, uint64_t *count, struct rdb_in *in) {
    switch (s->form->form) {
    case BLOB_LISTPACK:
        if (!listpack_valid(blob.ptr, blob.len, true)) return rdb_fail(in, "it is not well-formed");
        s->at = listpack_first(blob.ptr);
        *count = listpack_count(blob.ptr);
        return true;
    case BLOB_INTSET: {
        static const char empty[INTSET_EMPTY_BYTES - 4];
        *count = 0;
        if (blob.len == INTSET_EMPTY_BYTES && memcmp(blob.ptr + 4, empty, sizeof(empty)) == 0) return true;
        if (!intset_valid(blob.ptr, blob.len, false)) return rdb_fail(in, "it is not well-formed");
        s->unsorted = !intset_valid(blob.ptr, blob.len, true);
        *count = intset_count(blob.ptr);
        return true;
    }
    default:
        if (!legacy_open(&s->legacy, s->form->form == BLOB_ZIPMAP ? LEGACY_ZIPMAP : LEGACY_ZIPLIST, blob))
            return rdb_fail(in, "it is not well-formed");
        *count = s->legacy.count;
        return true;
    }
}

/* Says of which kind of string a failure tells, in the words that Redis's logs have. Returns RDB_BAD. */
static enum rdb_status blame(const struct rdb_blob_form *f, struct rdb_in *in) {
    static const char *const names[] = {[BLOB_LISTPACK] = "listpack",
                                        [BLOB_INTSET] = "Intset",
                                        [BLOB_ZIPLIST] = "ziplist",
                                        [BLOB_ZIPMAP] = "Zipmap"};
    char reason[sizeof(in->error)];
    bool alone = f->form == BLOB_INTSET || f->form == BLOB_ZIPMAP;
    memcpy(reason, in->error, sizeof(reason));
    rdb_fail(in, "%s%s%s integrity check failed: %.100s", alone ? "" : f->collection->label, alone ? "" : " ",
             names[f->form], reason);
    return RDB_BAD;
}

static struct entry *copy_blob(const struct rdb_blob_form *f, struct slice key, struct slice blob) {
    enum value_encoding encoding = f->form == BLOB_INTSET ? ENC_INTSET : ENC_LISTPACK;
    if (!f->is_kept_lean)
        return entry_create(f->collection->type, encoding, key, ENTRY_NO_DEADLINE, blob.ptr, blob.len);
    size_t bytes = listpack_lean_bytes(blob.ptr);
    struct entry *e = entry_create(f->collection->type, encoding, key, ENTRY_NO_DEADLINE, NULL, bytes);
    listpack_to_lean(entry_payload(e), blob.ptr);
    return e;
}

static enum rdb_status read_blob(struct rdb_build *b, const struct value_rules *rules,
                                 const struct rdb_blob_form *form, struct slice key, struct slice blob,
                                 struct rdb_in *in, struct entry **out) {
    struct source s = {.form = form, .bytes = blob.ptr};
    uint64_t count;
    if (!source_open(&s, blob, &count, in)) return RDB_BAD;
    if (count == 0) return RDB_EMPTY;
    if (s.unsorted && !rules->mends) {
        rdb_fail(in, "it is not well-formed");
        return RDB_BAD;
    }
    if (count % step_of(s.form)) {
        rdb_fail(in, "an element without its value");
        return RDB_BAD;
    }
    count /= step_of(s.form);
    bool dated = form->deadlines_valid != NULL, sorted = true;
    if (dated && !form->deadlines_valid(blob.ptr, &sorted)) {
        rdb_fail(in, "the deadline of a field is not a time");
        return RDB_BAD;
    }
    if (!sorted || !is_copied(form, count, blob.len)) return build(b, rules, key, &s, count, in, out);
    bool sound = s.form->form == BLOB_LISTPACK ? listpack_is_sound(s.form, blob.ptr, rules, in) : !s.unsorted;
    if (!sound && !rules->mends) return RDB_BAD;
    if (!sound) {
        enum rdb_status status = build(b, rules, key, &s, count, in, out);
        b->mended = "its elements were put in order, and count once";
        return status;
    }
    *out = copy_blob(form, key, blob);
    if (dated) (*out)->flags |= ENTRY_ELEMENTS_EXPIRE;
    return RDB_DONE;
}

enum rdb_status rdb_blob_read(struct rdb_build *b, const struct value_rules *rules,
                              const struct rdb_blob_form *form, struct slice key, struct slice blob,
                              struct rdb_in *in, struct entry **out) {
    enum rdb_status status = read_blob(b, rules, form, key, blob, in, out);
    return status == RDB_BAD ? blame(form, in) : status;
}

bool rdb_blob_append(struct rdb_build *b, const struct rdb_blob_form *form, struct slice blob,
                     struct rdb_in *in) {
    struct source s = {.form = form, .bytes = blob.ptr};
    uint64_t count;
    if (!source_open(&s, blob, &count, in)) {
        blame(s.form, in);
        return false;
    }
    while (count-- > 0) {
        struct rdb_text *text = rdb_build_slot(b);
        must(source_next(&s, text->digits, &text->s));
        if (!rdb_build_added(b, in)) return false;
    }
    return rdb_build_flush(b, in); /* the bytes are about to go */
}
