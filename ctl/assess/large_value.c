/* A sample of the value's elements, the "part", is read and encoded as a DUMP payload. The server's own
 * reader builds a smaller value from that payload, and its memory is scaled up. The part's length is the
 * value's length divided by a power of two, so that both hash tables have the same load factor. */
#include "ctl/assess/large_value.h"
#include "common/base/slab.h"
#include "common/base/split.h"
#include "ctl/transfer/writer.h"
#include "server/rdb/rdb_format.h"
#include "server/value/rdb_dump.h"
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#define PAGES           16
#define PAYLOAD_VERSION 9
#define PART_LENGTH_MIN 256
#define MEAN_BYTES_MAX  16384 /* larger elements take about the same memory in any server */
#define ERROR_MAX    0.07 /* the largest standard error of a usable part's size, as a share of its memory */
#define ROUNDING_MAX 1.25 /* the factor by which the source's allocator may round a size up */

static const struct kind {
    const char *type, *length_command, *read_command;
    uint8_t rdb_type;
    unsigned words;           /* strings for each element in a reply */
    const char *probe;        /* reads one element; the key goes after its first word */
    unsigned saved_bytes_max; /* the most that Torc saves on one element */
} kinds[] = {{"string", "STRLEN", NULL, 0, 0, NULL, 0},
             {"stream", "XLEN", NULL, 0, 0, "XRANGE - + COUNT 1", 0},
             {"list", "LLEN", "LRANGE", RDB_LIST, 1, "LINDEX 0", 0},
             {"set", "SCARD", "SSCAN", RDB_SET, 1, "SRANDMEMBER", 48},
             {"hash", "HLEN", "HSCAN", RDB_HASH, 2, "HRANDFIELD 1 WITHVALUES", 48},
             {"zset", "ZCARD", "ZRANGE", RDB_ZSET_2, 2, "ZRANGE 0 0", 96},
             {0}};

static const struct kind *kind_of(const char *type) {
    const struct kind *k = kinds;
    while (k->type && strcmp(k->type, type) != 0)
        k++;
    return k;
}

const char *large_value_length_command(const char *type) {
    return kind_of(type)->length_command;
}

uint64_t large_value_probe(struct paced *p, struct slice key, const char *type) {
    const char *probe = kind_of(type)->probe;
    if (probe == NULL) return 0;
    struct slice rest = slice_of(probe), words[6] = {slice_take_until(&rest, ' '), key};
    unsigned count = 2;
    while (rest.len)
        words[count++] = slice_take_until(&rest, ' ');
    paced_ask(p, words, count);
    return paced_await(p) ? p->replies.items->len : 0;
}

static void read_by_cursor(struct paced *p, const struct kind *k, struct slice key, uint64_t wanted,
                           struct texts *out) {
    char cursor[64] = "0", count[24];
    snprintf(count, sizeof(count), "%llu", (unsigned long long)wanted / PAGES + 1);
    do {
        size_t at = out->count;
        paced_ask(p,
                  WORDS(slice_of(k->read_command), key, slice_of(cursor), SLICE("COUNT"), slice_of(count)));
        if (paced_await(p)) paced_strings(p, out);
        if (out->count == at) return;
        snprintf(cursor, sizeof(cursor), "%s", out->items[at].bytes);
        texts_remove(out, at);
    } while (strcmp(cursor, "0") != 0 && out->count < wanted * k->words);
}

/* The pages are spread over the value, because old and new elements may differ. */
static void read_by_rank(struct paced *p, const struct kind *k, struct slice key, uint64_t wanted,
                         uint64_t length, struct texts *out) {
    uint64_t pages = MIN(PAGES, wanted);
    for (uint64_t page = 0; page < pages; page++) {
        char first[24], last[24];
        unsigned long long rank = length / pages * page;
        snprintf(first, sizeof(first), "%llu", rank);
        snprintf(last, sizeof(last), "%llu", rank + wanted / pages - 1);
        struct slice words[] = {slice_of(k->read_command), key, slice_of(first), slice_of(last),
                                SLICE("WITHSCORES")};
        paced_ask(p, words, k->rdb_type == RDB_ZSET_2 ? 5 : 4);
        if (paced_await(p)) paced_strings(p, out);
    }
}

static uint64_t memory_of(const struct kind *k, const struct texts *words, uint64_t count,
                          const struct value_rules *rules) {
    struct rdb_out out = {.unmarked = true};
    struct entry *e = NULL;
    rdb_put_byte(&out, k->rdb_type);
    rdb_put_length(&out, count);
    for (size_t i = 0; i < count * k->words; i++)
        if (k->rdb_type == RDB_ZSET_2 && i % 2)
            rdb_put_double(&out, strtod(words->items[i].bytes, NULL));
        else
            rdb_put_string(&out, text_slice(&words->items[i]));
    rdb_put_u16(&out, PAYLOAD_VERSION);
    rdb_put_u64(&out, 0);
    dump_read(buf_slice(&out.bytes), SLICE("part"), rules, true, &e, NULL);
    uint64_t bytes = e ? value_memory(e, 0) : 0;
    if (e) value_free(e);
    rdb_out_deinit(&out);
    return bytes;
}

/* The standard error of the total size of `count` elements, in bytes. */
static double error_of(const struct kind *k, const struct texts *words, uint64_t count) {
    double sum = 0, squares = 0;
    for (const struct text *w = words->items; w < words->items + count * k->words; w += k->words) {
        double bytes = (double)(w->len + (k->rdb_type == RDB_HASH ? w[1].len : 0));
        sum += bytes;
        squares += bytes * bytes;
    }
    return sqrt(fmax(0, squares - sum * sum / (double)count));
}

/* Whether the part is representative of the whole value. It is not if a few large elements dominate it, or if
 * the value's size at the source shows that the part has missed large elements. */
static bool is_typical(const struct kind *k, const struct texts *words, uint64_t count, double memory,
                       double source_bytes) {
    return error_of(k, words, count) <= ERROR_MAX * memory &&
           source_bytes <= ROUNDING_MAX * memory + (double)(count * k->saved_bytes_max);
}

uint64_t large_value_measure(struct paced *p, struct slice key, const char *type, uint64_t bytes,
                             bool is_guessed, const struct value_rules *rules) {
    const struct kind *k = kind_of(type);
    struct texts words = {0};
    if (k->type == NULL) return 0;
    paced_ask(p, WORDS(slice_of(k->length_command), key));
    if (!paced_await(p) || paced_reply(p, 0).type != ':' || paced_reply(p, 0).count <= 0) return 0;
    uint64_t length = (uint64_t)paced_reply(p, 0).count, wanted = length;
    if (strcmp(type, "string") == 0) return slab_good_size(length);
    if (k->read_command == NULL || bytes / length > MEAN_BYTES_MAX) return 0;
    for (uint64_t part = bytes; part > LARGE_VALUE_BYTES && wanted / 2 >= PART_LENGTH_MIN; part /= 2)
        wanted /= 2;
    if (k->rdb_type == RDB_SET || k->rdb_type == RDB_HASH)
        read_by_cursor(p, k, key, wanted, &words);
    else
        read_by_rank(p, k, key, wanted, length, &words);
    uint64_t count = MIN(wanted, words.count / k->words),
             memory = count ? memory_of(k, &words, count, rules) : 0;
    bool is_usable = memory && (is_guessed || count == length ||
                                is_typical(k, &words, count, (double)memory,
                                           (double)bytes * (double)count / (double)length));
    texts_clear(&words);
    return is_usable ? memory * length / count : 0;
}
