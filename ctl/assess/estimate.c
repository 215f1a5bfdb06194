/* Keys are measured with the server's own structures, as before a restore (ctl/transfer/survey.c). A restore
 * reads its data a second time to measure compression. The estimate instead keeps a random sample of the
 * compressible values, and compresses those with the trained dictionary. */
#include "ctl/assess/estimate.h"
#include "common/base/mem.h"
#include "common/base/rng.h"
#include "ctl/assess/options.h"
#include "ctl/transfer/footprint.h"
#include "ctl/transfer/name_savings.h"
#include "ctl/transfer/savings.h"
#include "server/memory/compression/encoder.h"
#include "server/memory/compression/rounds.h"
#include "server/value/compressed.h"
#include "server/value/value.h"
#include <math.h>

#define SAMPLES            10000
#define EMPTY_SERVER_BYTES 1000000

struct estimate {
    double bytes; /* without compression */
    bool has_deadlines;
    double slot_tables; /* the number of slot tables that have keys */
    struct name_savings names;
    struct savings *savings; /* owned */
    struct rng rng;
    uint64_t compressible_keys;
    double compressible_bytes;      /* the compressible keys' part of `bytes` */
    double compressible_length;     /* the length of their values */
    struct entry *samples[SAMPLES]; /* owned */
};

struct estimate *estimate_create(void) {
    struct estimate *e = mem_zalloc(sizeof(*e));
    e->savings = savings_create(1);
    rng_seed(&e->rng, 2);
    return e;
}

void estimate_destroy(struct estimate **e) {
    for (size_t i = 0; i < SAMPLES && (*e)->samples[i]; i++)
        value_free((*e)->samples[i]);
    savings_destroy(&(*e)->savings);
    name_savings_deinit(&(*e)->names);
    mem_free(*e);
    *e = NULL;
}

void estimate_add(struct estimate *e, const struct entry *key, double weight) {
    double bytes = weight * (double)(value_memory(key, 0) - name_savings_of(&e->names, key));
    e->bytes += bytes;
    e->has_deadlines |= entry_expires(key);
    if (!value_may_compress(key)) return;
    savings_sample(e->savings, key);
    e->compressible_bytes += bytes;
    e->compressible_length += weight * (double)type_of(key)->compression.length(key);
    uint64_t at = e->compressible_keys++;
    if (at >= SAMPLES) at = rng_below(&e->rng, at + 1);
    if (at >= SAMPLES) return;
    if (e->samples[at]) value_free(e->samples[at]);
    e->samples[at] = value_copy(key, entry_key(key), entry_deadline(key));
}

void estimate_add_bytes(struct estimate *e, double bytes) {
    e->bytes += bytes;
}

void estimate_add_database(struct estimate *e, uint64_t keys, unsigned slots) {
    if (slots) e->slot_tables += slots * (1 - exp(-(double)keys / slots));
}

/* Slots have different numbers of keys, so tables of sizes around the mean are measured. */
static uint64_t bytes_of_slot_tables(const struct estimate *e, uint64_t keys) {
    if (e->slot_tables == 0) return 0;
    double mean = (double)keys / e->slot_tables, bytes = 0;
    for (int i = -1; i <= 1; i++)
        bytes += (double)footprint_of_table((uint64_t)fmax(1, round(mean + i * sqrt(mean - fmin(1, mean)))),
                                            e->has_deadlines);
    return (uint64_t)(e->slot_tables * bytes / 3);
}

/* With `string-compression auto`, ACL users with key patterns can prevent compression. If the source has such
 * a user, the prediction assumes no compression. */
static bool may_compress(const struct assessment *a) {
    const char *setting = options_value(a, "string-compression");
    return setting ? strcmp(setting, "yes") == 0 : a->items[REMARK_RESTRICTED_USERS].count == 0;
}

static double saved_share(struct estimate *e) {
    double saved = 0, plain = 0;
    for (size_t i = 0; i < SAMPLES && e->samples[i]; i++) {
        saved += (double)savings_of(e->savings, e->samples[i]);
        plain += (double)value_memory(e->samples[i], 0);
    }
    return saved / plain;
}

void estimate_finish(struct estimate *e, struct io *io, double scale, struct assessment *out) {
    uint64_t table_bytes = footprint_of_table(out->keys, e->has_deadlines);
    out->slot_table_bytes = bytes_above(bytes_of_slot_tables(e, out->keys), table_bytes);
    out->compressed_bytes = out->uncompressed_bytes =
        EMPTY_SERVER_BYTES + (uint64_t)(scale * e->bytes) + table_bytes;
    if (scale * e->compressible_length >= ROUNDS_DATA_BYTES_MIN && savings_train(e->savings, io)) {
        out->compressed_bytes += value_encoder_memory() + sizeof(struct dictionary);
        out->compressed_bytes -= (uint64_t)(scale * e->compressible_bytes * saved_share(e));
    }
    out->memory_bytes = may_compress(out) ? out->compressed_bytes : out->uncompressed_bytes;
}
