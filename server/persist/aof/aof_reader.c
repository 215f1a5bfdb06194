/* See aof_reader.h.
 *
 *        base                              fed                 size
 *      ───┬──────────┬──────────────────────┬───────────────────┬
 *         │   used   │  at: the next item   │  still to be fed  │
 *         └─────────── window ──────────────┘
 */
#include "server/persist/aof/aof_reader.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "server/persist/aof/aof_room.h"
#include "server/types/string/string.h"
#include <stdio.h>
#include <sys/param.h>

#define ARGS_KEPT 1024 /* a longer array goes back when it is done with */

/* What is longer lies apart. */
#define GROUP_WHOLE ((int64_t)4 << 20)
#define ARG_WHOLE   ((int64_t)1 << 20)

void aof_reader_init(struct aof_reader *r, int64_t from, int64_t size) {
    *r = (struct aof_reader){.size = size, .at = from, .item_at = from, .fed = from};
}

static void drop_large(struct aof_reader *r) {
    while (r->large) {
        struct large_arg *arg = r->large;
        r->large = arg->next;
        string_heap_release(arg->heap);
        mem_free(arg);
    }
}

void aof_reader_deinit(struct aof_reader *r) {
    drop_large(r);
    buf_deinit(&r->bytes);
    mem_free(r->argv);
    *r = (struct aof_reader){0};
}

/* The bytes that follow belong to an argument that lies apart; how many of them. */
static size_t fill(struct aof_reader *r, const char *bytes, size_t len) {
    struct aof_partial *p = &r->partial;
    if (!p->filling) return 0;
    struct heap_string *heap = r->large->heap;
    if (len > heap->len - p->filled) len = heap->len - p->filled;
    memcpy(heap->bytes + p->filled, bytes, len);
    p->filled += len;
    return len;
}

void aof_reader_push(struct aof_reader *r, const void *bytes, size_t len) {
    must(r->fed + (int64_t)len <= r->size);
    size_t filled = fill(r, bytes, len);
    if (r->used) {
        r->bytes.len -= r->used;
        memmove(r->bytes.ptr, r->bytes.ptr + r->used, r->bytes.len);
        r->used = 0;
    }
    buf_append(&r->bytes, (const char *)bytes + filled, len - filled);
    r->fed += (int64_t)len;
}

static const char *here(const struct aof_reader *r) {
    return r->bytes.ptr + r->used;
}
static size_t have(const struct aof_reader *r) {
    return r->bytes.len - r->used;
}
/* What is left of the file, or of the group, behind `pos` of the window. */
static int64_t left_behind(const struct aof_reader *r, size_t pos) {
    int64_t end = r->at < r->group_end ? r->group_end : r->size;
    return end - r->at - (int64_t)(pos + r->partial.apart);
}

static enum aof_item fail(struct aof_reader *r, enum aof_fault fault, const char *why) {
    r->fault = fault;
    snprintf(r->error, sizeof(r->error), "%s", why);
    return AOF_FAULT;
}

static void advance(struct aof_reader *r, size_t len) {
    r->item_at = r->at;
    r->at += (int64_t)len;
    r->used += len;
}

/* --- lines --- */

enum parsed { PARSED, PARSE_MORE, PARSE_CUT, PARSE_BAD, PARSE_NO_MEMORY };

/* A line of at most `most` bytes, end included; *len without the end. Redis takes any line that ends in \n.
 */
static enum parsed find_line(const struct aof_reader *r, size_t from, size_t most, size_t *len,
                             size_t *whole) {
    int64_t there = left_behind(r, from);
    size_t seen = have(r) - from, look = seen < most ? seen : most;
    if ((int64_t)look > there) look = (size_t)there;
    const char *start = here(r) + from, *end = look ? memchr(start, '\n', look) : NULL;
    if (end == NULL) {
        if (look == most) return PARSE_BAD;
        return (int64_t)look == there ? PARSE_CUT : PARSE_MORE;
    }
    *whole = (size_t)(end - start) + 1;
    *len = *whole - 1;
    if (*len && start[*len - 1] == '\r') --*len;
    return PARSED;
}

/* --- commands --- */

#define HEAD_MAX 32

/* Reads "<mark><number>\r\n" at *pos and moves it behind. */
static enum parsed parse_head(const struct aof_reader *r, size_t *pos, char mark, int64_t *out) {
    if (left_behind(r, *pos) <= 0) return PARSE_CUT;
    if (*pos >= have(r)) return PARSE_MORE;
    if (here(r)[*pos] != mark) return PARSE_BAD;
    size_t len, whole;
    enum parsed parsed = find_line(r, *pos, HEAD_MAX, &len, &whole);
    if (parsed != PARSED) return parsed;
    if (!num_parse_int64(here(r) + *pos + 1, len - 1, out)) return PARSE_BAD;
    *pos += whole;
    return PARSED;
}

static void reserve_args(struct aof_reader *r, int64_t count) {
    if (count <= r->argv_cap && r->argv_cap <= ARGS_KEPT) return;
    if (count <= r->argv_cap && count > ARGS_KEPT) return;
    r->argv_cap = count > 16 ? (int)count : 16;
    r->argv = mem_realloc(r->argv, (size_t)r->argv_cap * sizeof(*r->argv));
}

/* Its beginning is in the window, at `pos`, and moves. */
static bool lay_apart(struct aof_reader *r, size_t pos, size_t len) {
    struct heap_string *heap = string_heap_try(len);
    if (heap == NULL) return false;
    struct large_arg *arg = mem_alloc(sizeof(*arg));
    *arg = (struct large_arg){r->large, heap};
    r->large = arg;
    r->partial.pos = pos;
    r->partial.filling = true;
    r->partial.filled = 0;
    char *from = r->bytes.ptr + r->used + pos;
    size_t there = have(r) - pos, moved = fill(r, from, there);
    memmove(from, from + moved, there - moved);
    r->bytes.len -= moved;
    return true;
}

static bool lies_apart(const struct aof_reader *r, size_t len) {
    return r->apart && (int64_t)len >= ARG_WHOLE;
}

static enum parsed parse_arg(struct aof_reader *r) {
    struct aof_partial *p = &r->partial;
    size_t pos = p->pos, in_window = 0;
    int64_t len;
    if (!p->filling) {
        enum parsed parsed = parse_head(r, &pos, '$', &len);
        if (parsed != PARSED) return parsed;
        if (len < 0) return PARSE_BAD;
        if (len > left_behind(r, pos) - 2) return PARSE_CUT;
        if (!lies_apart(r, (size_t)len))
            in_window = (size_t)len;
        else if (!lay_apart(r, pos, (size_t)len))
            return PARSE_NO_MEMORY;
    }
    if (p->filling) len = (int64_t)r->large->heap->len;
    if (p->filling && p->filled < (size_t)len) return PARSE_MORE;
    if (in_window + 2 > have(r) - pos) return PARSE_MORE;
    if (memcmp(here(r) + pos + in_window, "\r\n", 2) != 0) return PARSE_BAD;
    r->argv[p->args++] = (struct slice){p->filling ? r->large->heap->bytes : (char *)pos, (size_t)len};
    p->pos = pos + in_window + 2;
    p->apart += (size_t)len - in_window;
    p->filling = false;
    return PARSED;
}

/* Slices into the window are kept as offsets until the command is complete: it may move. */
static enum parsed parse_command(struct aof_reader *r) {
    struct aof_partial *p = &r->partial;
    enum parsed parsed;
    if (p->count == 0) {
        size_t pos = 0;
        int64_t count;
        parsed = parse_head(r, &pos, '*', &count);
        if (parsed != PARSED) return parsed;
        if (count < 1 || count > INT32_MAX) return PARSE_BAD;
        if (count > left_behind(r, pos) / 6 + 1) return PARSE_CUT; /* "$0\r\n\r\n" is the least */
        reserve_args(r, count);
        *p = (struct aof_partial){.count = (int)count, .pos = pos};
    }
    while (p->args < p->count) {
        parsed = parse_arg(r);
        if (parsed != PARSED) return parsed;
    }
    for (int i = 0; i < p->count; i++)
        if (!lies_apart(r, r->argv[i].len)) r->argv[i].ptr = here(r) + (size_t)r->argv[i].ptr;
    r->argc = p->count;
    return PARSED;
}

/* --- annotations --- */

/* `start` is where the group's bytes really begin. */
static bool parse_group(struct slice line, int64_t start, struct aof_group *g) {
    if (!aof_group_parse(line, g)) return false;
    g->shift = start - g->start;
    g->start = start;
    return true;
}

static enum aof_item read_group(struct aof_reader *r, size_t line) {
    struct aof_group g = r->group;
    if (r->at < r->edit_end) {
        advance(r, line);
        return AOF_GROUP;
    }
    /* Groups that were appended after an edit have no shift. */
    if ((g.shift && g.shift != r->shift) || r->at < r->group_end)
        return fail(r, AOF_MALFORMED, "the line of a group stands where it was not written");
    if (g.length > r->size - g.start) return fail(r, AOF_CUT, "the file ends within a group");
    bool apart = r->apart && g.length > GROUP_WHOLE;
    if (apart && !r->verified && !r->refuted) return AOF_VERIFY;
    if (!apart && (uint64_t)g.length > have(r) - line) return AOF_MORE;
    if (apart ? r->refuted
              : aof_group_checksum(&g, (struct slice){here(r) + line, (size_t)g.length}) != g.checksum)
        return fail(r, AOF_CHECKSUM, "the checksum of a group is wrong");
    r->verified = false;
    advance(r, line);
    r->group_end = r->ours_end = g.start + g.length;
    r->shift = g.shift;
    r->groups++;
    return AOF_GROUP;
}

/* What a power cut left of a group whose beginning never reached the disk. */
static enum aof_item fail_in_room(struct aof_reader *r) {
    r->damaged_line = true;
    return fail(r, AOF_MALFORMED, "something stands in the middle of room that was not used");
}

/* The last line of preallocated room states its own offset, which an edit shifts. In the edited part, such a
 * line counts as an ordinary comment. */
static enum aof_room_line parse_room(const struct aof_reader *r, struct slice line, int64_t next) {
    if (r->at < r->edit_end) return AOF_NO_ROOM;
    enum aof_room_line room = aof_room_parse(line, next);
    return room == AOF_NO_ROOM && r->shift ? aof_room_parse(line, next - r->shift) : room;
}

/* AOF_COMMAND stands for "nothing of interest, go on". */
static enum aof_item read_annotation(struct aof_reader *r) {
    size_t len, whole;
    switch (find_line(r, 0, AOF_LINE_MAX, &len, &whole)) {
    case PARSE_NO_MEMORY: /* no line needs any */
    case PARSE_MORE: return AOF_MORE;
    case PARSE_CUT: return fail(r, AOF_CUT, "the file ends within an annotation");
    case PARSE_BAD:
        r->damaged_line = true;
        return fail(r, AOF_MALFORMED, "a line that begins with # does not end");
    case PARSED: break;
    }
    struct slice line = {here(r), len};
    enum aof_room_line room = parse_room(r, line, r->at + (int64_t)whole);
    bool behind_group = r->group_end && r->at == r->ours_end;
    if (room != AOF_NO_ROOM) {
        advance(r, whole);
        if (behind_group) r->ours_end = r->at;
        r->in_room = room == AOF_ROOM;
        return AOF_COMMAND;
    }
    if (r->in_room) return fail_in_room(r);
    size_t group = sizeof(AOF_GROUP_MARK) - 1, time = sizeof(AOF_TIME_MARK) - 1;
    if (len >= group && memcmp(line.ptr, AOF_GROUP_MARK, group) == 0) {
        struct aof_group g;
        if (!parse_group(line, r->at + (int64_t)whole, &g)) {
            r->damaged_line = true;
            return fail(r, AOF_MALFORMED, "the line of a group is broken");
        }
        r->group = g;
        return read_group(r, whole);
    }
    bool is_time = len > time && memcmp(line.ptr, AOF_TIME_MARK, time) == 0 &&
                   num_parse_int64(line.ptr + time, len - time, &r->time_s);
    if (!behind_group && aof_point_parse(line, &r->point)) {
        advance(r, whole);
        return AOF_POINT;
    }
    /* Others may write annotations of their own. But where Torc wrote before, its line comes next, and nobody
     * writes zeros: if this is what has become of a group's line, the commands behind it are not verified. */
    if (!is_time && (behind_group || memchr(line.ptr, 0, len))) {
        r->damaged_line = true;
        return fail(r, AOF_MALFORMED, "an unknown annotation stands where that of a group is due");
    }
    advance(r, whole);
    if (behind_group) r->ours_end = r->at;
    return is_time ? AOF_TIME : AOF_COMMAND;
}

void aof_reader_verified(struct aof_reader *r, bool sound) {
    r->verified = sound;
    r->refuted = !sound;
}

enum aof_item aof_reader_next(struct aof_reader *r) {
    if (r->fault) return AOF_FAULT;
    if (unlikely(r->large != NULL) && r->partial.count == 0) drop_large(r);
    for (;;) {
        if (r->at == r->size)
            return r->in_room ? fail(r, AOF_CUT, "the file ends within unused room") : AOF_END;
        if (have(r) == 0) return AOF_MORE;
        char first = *here(r);
        if (first == '#') {
            enum aof_item item = read_annotation(r);
            if (item != AOF_COMMAND) return item;
            continue;
        }
        if (r->in_room) return fail_in_room(r);
        switch (parse_command(r)) {
        case PARSE_MORE: return AOF_MORE;
        case PARSE_CUT:
            return r->at < r->group_end ? fail(r, AOF_MALFORMED, "a command does not end with its group")
                                        : fail(r, AOF_CUT, "the file ends within a command");
        case PARSE_BAD: r->damaged_line = first == 0; return fail(r, AOF_MALFORMED, "not a command");
        case PARSE_NO_MEMORY: return fail(r, AOF_NO_MEMORY, "there is no memory for an argument");
        case PARSED: break;
        }
        r->commands++;
        advance(r, r->partial.pos);
        r->at += (int64_t)r->partial.apart;
        r->partial = (struct aof_partial){0};
        return AOF_COMMAND;
    }
}

bool aof_reader_is_torn(const struct aof_reader *r) {
    if (r->at < r->group_end) return false; /* within what was verified: it was written like that */
    return r->fault != AOF_MALFORMED || r->damaged_line || (r->group_end && r->at == r->ours_end);
}

/* The next group has moved, or it begins within the faulty one. Releases up to 0.6.0 caused the latter: they
 * cut a group's last lines off together with a torn tail. */
bool aof_reader_has_met_edit(const struct aof_reader *r, const struct aof_behind *behind) {
    if (r->at < r->group_end || behind->first < 0) return false;
    return (behind->shift && behind->shift != r->shift) || behind->first - r->group.start < r->group.length;
}

void aof_reader_resume(struct aof_reader *r, int64_t from, const struct aof_behind *behind) {
    must(from >= r->at && from <= behind->first);
    int64_t size = r->size;
    bool apart = r->apart;
    aof_reader_deinit(r);
    aof_reader_init(r, from, size);
    r->apart = apart;
    r->shift = behind->shift;
    r->edit_end = r->group_end = r->ours_end = behind->first;
}

/* --- looking for verifiable records behind damage --- */

#define PIECE (1 << 20)

static int64_t verify(const struct aof_source *source, const struct aof_group *g, char *room) {
    struct aof_sum sum;
    aof_sum_begin(&sum, g);
    for (int64_t done = 0; done < g->length;) {
        size_t len = g->length - done < PIECE ? (size_t)(g->length - done) : PIECE;
        ssize_t n = source->read(source->owner, room, len, g->start + done);
        if (n < 0) return n;
        if ((size_t)n < len) return 0;
        aof_sum_add(&sum, room, len);
        done += n;
    }
    return aof_sum_end(&sum) == g->checksum;
}

int aof_verify(const struct aof_source *source, const struct aof_group *g) {
    char *room = mem_alloc(PIECE);
    int64_t is = verify(source, g, room);
    mem_free_sized(room, PIECE);
    return (int)is;
}

struct search {
    const struct aof_source *source;
    int64_t fault_at, size;
    char *room;
    bool has_zeros;             /* between the fault and the place that is looked at */
    struct aof_reader commands; /* from the fault on, without checksums */
    enum aof_item item;         /* the latest of that reader */
    struct aof_behind in_cut;   /* the first moved group inside a command that the file's end cuts off */
    int error;
    struct aof_behind *out;
};

/* A value may be a copy of an append-only file, whose groups only seem to have moved. But an edit can also
 * leave part of a command, which then swallows the later groups. The last of those ends with the file. */
static bool is_in_value(struct search *s, int64_t offset, const struct aof_group *g) {
    struct aof_reader *r = &s->commands;
    while (r->at < offset && !r->fault) {
        s->item = aof_reader_next(r);
        if (s->item != AOF_MORE) continue;
        ssize_t len =
            s->source->read(s->source->owner, s->room, (size_t)MIN(s->size - r->fed, PIECE), r->fed);
        if (len <= 0) return false;
        aof_reader_push(r, s->room, (size_t)len);
    }
    if (r->fault != AOF_CUT) return s->item == AOF_COMMAND && r->item_at < offset && offset < r->at;
    if (s->in_cut.shift == 0) s->in_cut = (struct aof_behind){offset, -1, g->shift};
    if (g->start + g->length < s->size) return true;
    *s->out = s->in_cut;
    return false;
}

/* Whether a group's line begins at `at`, whose bytes are in `text`: 1, 0, or a negative errno. */
static int64_t is_group(const struct search *s, struct slice text, int64_t at, struct aof_group *g) {
    size_t look = text.len < AOF_GROUP_MAX ? text.len : AOF_GROUP_MAX;
    const char *end = memchr(text.ptr, '\n', look);
    if (end == NULL || end == text.ptr || end[-1] != '\r') return 0;
    struct slice line = {text.ptr, (size_t)(end - 1 - text.ptr)};
    if (!parse_group(line, at + (int64_t)line.len + 2, g) || g->length > s->size - g->start) return 0;
    return at == s->fault_at && g->shift == 0 ? 0 : verify(s->source, g, s->room);
}

/* Looks through [0, until) of a window that lies at `base`. True: the search is over. */
static bool look_through(struct search *s, struct slice window, size_t until, int64_t base) {
    const char *end = window.ptr + until, *zero = memchr(window.ptr, 0, until);
    struct aof_behind *out = s->out;
    struct aof_group g;
    for (const char *at = window.ptr; (at = memchr(at, '#', (size_t)(end - at))) != NULL; at++) {
        size_t skipped = (size_t)(at - window.ptr);
        int64_t offset = base + (int64_t)skipped;
        int64_t is = is_group(s, (struct slice){at, window.len - skipped}, offset, &g);
        if (is < 0) s->error = (int)is;
        if (is < 0) return true;
        if (is == 0 || (g.shift && out->first < 0 && is_in_value(s, offset, &g))) continue;
        if (out->first < 0) *out = (struct aof_behind){offset, -1, g.shift};
        bool follows_zeros = s->has_zeros || (zero && zero < at);
        if (g.shift || !follows_zeros || g.durable > s->fault_at) {
            out->proof = offset;
            return true;
        }
    }
    s->has_zeros |= zero != NULL;
    return false;
}

int aof_look_behind(const struct aof_source *source, int64_t fault_at, int64_t size, struct aof_behind *out) {
    size_t most = size - fault_at < PIECE ? (size_t)(size - fault_at) : PIECE;
    char *window = mem_alloc(most), *room = mem_alloc(most);
    struct search s = {source, fault_at, size, room, .out = out};
    *out = (struct aof_behind){.first = -1, .proof = -1};
    aof_reader_init(&s.commands, fault_at, size);
    s.commands.edit_end = size;
    for (int64_t from = fault_at; from < size;) {
        ssize_t n =
            source->read(source->owner, window, size - from < PIECE ? (size_t)(size - from) : PIECE, from);
        if (n < 0) s.error = (int)n;
        if (n <= 0) break;
        bool last = from + n >= size || n < PIECE;
        size_t until =
            (size_t)n - (last ? 0 : AOF_GROUP_MAX); /* a line that the window cuts is seen by the next */
        if (look_through(&s, (struct slice){window, (size_t)n}, until, from) || last) break;
        from += (int64_t)until;
    }
    aof_reader_deinit(&s.commands);
    mem_free_sized(window, most);
    mem_free_sized(room, most);
    return s.error;
}
