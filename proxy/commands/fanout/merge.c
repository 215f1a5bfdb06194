/* An error among the parts is the answer, except where one good reply is enough. A write that was done in
 * part says so, since it is no transaction. */
#include "proxy/commands/fanout/merge.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/resp/resp_reply.h"

bool merge_is_error(const struct buf *reply) {
    return reply->len == 0 || reply->ptr[0] == '-';
}

bool merge_is_outage(const struct buf *reply) {
    return error_kind_of(buf_slice(reply)) & (ERROR_KIND_NO_PRIMARY | ERROR_KIND_IN_DOUBT);
}

bool merge_may_have_run(const struct buf *error) {
    return resp_is_error(buf_slice(error), ERROR_MAY_HAVE_RUN) ||
           resp_is_error(buf_slice(error), ERROR_UNCONFIRMED);
}

/* One shard's refusal must not hide that another may have written, or may still do so. */
static const struct buf *worst_error(const struct merge *m, unsigned *errors) {
    const struct buf *found = NULL;
    *errors = 0;
    for (unsigned i = 0; i < m->part_count; i++) {
        if (!merge_is_error(&m->parts[i].reply)) continue;
        if (found == NULL || (merge_may_have_run(&m->parts[i].reply) && !merge_may_have_run(found)))
            found = &m->parts[i].reply;
        ++*errors;
    }
    return found;
}

static void write_error(const struct merge *m, const struct buf *error, unsigned errors, struct buf *out) {
    buf_append(out, error->ptr, error->len - 2);
    if ((m->spec->flags & COMMAND_WRITE) && errors < m->part_count)
        buf_printf(out, " (%u of %u parts were done: this command is not atomic over slots)",
                   m->part_count - errors, m->part_count);
    buf_append_str(out, "\r\n");
}

static void write_header(struct buf *out, char type, uint64_t count) {
    buf_append_char(out, type);
    buf_printf(out, "%llu\r\n", (unsigned long long)count);
}

/* Reads a part's first token; the rest follows at *at. */
static bool open_part(const struct merge_part *part, const char **at, const char **end,
                      struct resp_token *head) {
    *at = part->reply.ptr;
    *end = *at + part->reply.len;
    return resp_token_next(at, *end, head);
}

static void broken(struct buf *out) {
    buf_clear(out);
    buf_append_str(out, "-ERR the replies of the shards do not fit together\r\n");
}

/* --- integers --- */

/* Stays at its limits, should a server count that far. */
static int64_t add(int64_t a, int64_t b) {
    int64_t sum;
    if (__builtin_add_overflow(a, b, &sum)) return a < 0 ? INT64_MIN : INT64_MAX;
    return sum;
}
static int64_t least(int64_t a, int64_t b) {
    return a < b ? a : b;
}

/* Reads an integer, or an array of them, into `values`; -1: it is neither. */
static int64_t read_integers(const struct merge_part *part, bool *array, struct buf *values) {
    const char *at, *end;
    struct resp_token token;
    buf_clear(values);
    if (!open_part(part, &at, &end, &token)) return -1;
    *array = token.type == '*';
    int64_t count = *array ? token.count : 1;
    for (int64_t i = 0; i < count; i++) {
        if (*array && !resp_token_next(&at, end, &token)) return -1;
        if (token.type != ':') return -1;
        buf_append(values, &token.count, sizeof(token.count));
    }
    return count;
}

/* Element by element. */
static void merge_integers(const struct merge *m, int64_t (*combine)(int64_t, int64_t), struct buf *out) {
    struct buf all = {0}, more = {0};
    bool array = false;
    int64_t count = read_integers(&m->parts[0], &array, &all);
    int64_t *sum = (int64_t *)(void *)all.ptr;
    for (unsigned i = 1; i < m->part_count && count >= 0; i++) {
        if (read_integers(&m->parts[i], &array, &more) != count) count = -1;
        const int64_t *value = (const int64_t *)(const void *)more.ptr;
        for (int64_t k = 0; k < count; k++)
            sum[k] = combine(sum[k], value[k]);
    }
    if (count < 0) broken(out);
    if (count >= 0 && array) write_header(out, '*', (uint64_t)count);
    for (int64_t k = 0; k < count; k++)
        buf_printf(out, ":%lld\r\n", (long long)sum[k]);
    buf_deinit(&all);
    buf_deinit(&more);
}

/* --- arrays --- */

/* Puts the elements of all parts where their keys stood. */
static void merge_positions(const struct merge *m, struct buf *out) {
    const struct merge_part *last = &m->parts[m->part_count - 1];
    size_t total = last->first + last->count;
    struct slice *elements = mem_zalloc(total * sizeof(*elements));
    size_t bytes = 0;
    bool ok = true;
    for (unsigned i = 0; ok && i < m->part_count; i++) {
        const struct merge_part *part = &m->parts[i];
        const char *at, *end;
        struct resp_token head;
        ok = open_part(part, &at, &end, &head) && head.type == '*' && head.count == part->count;
        bytes += part->reply.len;
        for (unsigned k = 0; ok && k < part->count; k++) {
            const char *start = at;
            ok = resp_value_skip(&at, end);
            elements[m->positions[part->first + k]] = (struct slice){start, (size_t)(at - start)};
        }
    }
    if (ok) {
        buf_reserve(out, bytes);
        write_header(out, '*', total);
        for (size_t i = 0; i < total; i++)
            buf_append_slice(out, elements[i]);
    } else {
        broken(out);
    }
    mem_free(elements);
}

static bool is_aggregate(const struct resp_token *head) {
    return !head->null && strchr("*~%", head->type);
}

/* The elements of all, in any order; sets and maps stay what they are. */
static void merge_concat(const struct merge *m, struct buf *out) {
    uint64_t total = 0;
    char type = 0;
    struct buf body = {0};
    for (unsigned i = 0; i < m->part_count; i++) {
        const char *at, *end;
        struct resp_token head;
        if (!open_part(&m->parts[i], &at, &end, &head) || !is_aggregate(&head) ||
            (type && head.type != type)) {
            buf_deinit(&body);
            broken(out);
            return;
        }
        type = head.type;
        total += (uint64_t)(head.type == '%' ? head.count / 2 : head.count);
        buf_append(&body, at, (size_t)(end - at));
    }
    write_header(out, type, total);
    buf_append_slice(out, buf_slice(&body));
    buf_deinit(&body);
}

/* The next pair of a part: a name, as it stands there, and a count. */
static bool take_pair(const char **at, const char *end, struct slice *name, int64_t *count) {
    struct resp_token token;
    const char *start = *at;
    if (!resp_token_next(at, end, &token) || !strchr("+$", token.type)) return false;
    *name = (struct slice){start, (size_t)(*at - start)};
    if (!resp_token_next(at, end, &token) || token.type != ':') return false;
    *count = token.count;
    return true;
}

/* Name and count, name and count: the names are the same everywhere, in the order that was asked for. */
static void merge_pairs(const struct merge *m, struct buf *out) {
    struct buf counts = {0};
    const char *at, *end;
    struct resp_token head;
    struct slice name;
    int64_t count, pairs = 0;
    char type = 0;
    bool ok = true;
    for (unsigned i = 0; ok && i < m->part_count; i++) {
        ok = open_part(&m->parts[i], &at, &end, &head) && is_aggregate(&head) && head.count % 2 == 0;
        if (i == 0) pairs = ok ? head.count / 2 : 0;
        if (i == 0) type = head.type;
        ok = ok && head.count / 2 == pairs && head.type == type;
        for (int64_t k = 0; ok && k < pairs; k++) {
            ok = take_pair(&at, end, &name, &count);
            int64_t *sums = (int64_t *)(void *)counts.ptr;
            if (ok && i == 0)
                buf_append(&counts, &count, sizeof(count));
            else if (ok)
                sums[k] = add(sums[k], count);
        }
    }
    if (ok) {
        open_part(&m->parts[0], &at, &end, &head);
        write_header(out, type, (uint64_t)(type == '%' ? pairs : pairs * 2));
        for (int64_t k = 0; k < pairs; k++) {
            take_pair(&at, end, &name, &count);
            buf_append_slice(out, name);
            buf_printf(out, ":%lld\r\n", (long long)((int64_t *)(void *)counts.ptr)[k]);
        }
    } else {
        broken(out);
    }
    buf_deinit(&counts);
}

/* --- one of them --- */

/* The first good one, from `begin` on. Otherwise NOTBUSY is true only if all shards say it. */
static void take_one(const struct merge *m, unsigned begin, bool (*good)(const struct buf *reply),
                     struct buf *out) {
    for (unsigned i = 0; i < m->part_count; i++) {
        const struct buf *reply = &m->parts[(begin + i) % m->part_count].reply;
        if (!good(reply)) continue;
        buf_append_slice(out, buf_slice(reply));
        return;
    }
    unsigned at = 0;
    while (at + 1 < m->part_count && resp_is_error(buf_slice(&m->parts[at].reply), ERROR_NOTBUSY))
        at++;
    buf_append_slice(out, buf_slice(&m->parts[at].reply));
}

static bool is_value(const struct buf *reply) {
    return !merge_is_error(reply) && !resp_first_token(buf_slice(reply)).null;
}
static bool is_no_error(const struct buf *reply) {
    return !merge_is_error(reply);
}

void merge_replies(const struct merge *m, struct buf *out) {
    unsigned errors;
    const struct buf *error = worst_error(m, &errors);
    uint8_t kind = m->spec->id == CMD_DEBUG && m->positions ? ROUTE_KIND_GATHER : m->spec->route_kind;
    if (kind == ROUTE_KIND_ONE_OK || kind == ROUTE_KIND_ANY) {
        take_one(m, m->begin, kind == ROUTE_KIND_ANY ? is_value : is_no_error, out);
        return;
    }
    if (error) {
        write_error(m, error, errors, out);
        return;
    }
    switch (kind) {
    case ROUTE_KIND_SUM: merge_integers(m, add, out); break;
    case ROUTE_KIND_MIN:
    case ROUTE_KIND_WAIT:
    case ROUTE_KIND_ALL: merge_integers(m, least, out); break;
    case ROUTE_KIND_GATHER: merge_positions(m, out); break;
    case ROUTE_KIND_CONCAT: merge_concat(m, out); break;
    case ROUTE_KIND_PAIRS_SUM: merge_pairs(m, out); break;
    default: take_one(m, 0, is_no_error, out); break;
    }
}

/* --- DEBUG DIGEST --- */

/* The digests of the shards, one laid over the other: the same data in the same places gives the same. It is
 * not what one server with all the data would say. */
void merge_digests(const struct merge *m, struct buf *out) {
    static const char digits[] = "0123456789abcdef";
    unsigned char sum[40] = {0};
    unsigned errors;
    const struct buf *error = worst_error(m, &errors);
    for (unsigned i = 0; i < m->part_count && error == NULL; i++) {
        struct resp_token text = resp_first_token(buf_slice(&m->parts[i].reply));
        if (text.text.len != sizeof(sum)) {
            broken(out);
            return;
        }
        for (size_t k = 0; k < sizeof(sum); k++) {
            const char *digit = memchr(digits, text.text.ptr[k], 16);
            sum[k] ^= (unsigned char)(digit ? digit - digits : 0);
        }
    }
    if (error) {
        buf_append_slice(out, buf_slice(error));
        return;
    }
    buf_append_char(out, '+');
    for (size_t k = 0; k < sizeof(sum); k++)
        buf_append_char(out, digits[sum[k]]);
    buf_append_str(out, "\r\n");
}
