/* The commands of t-digests. */
#include "server/types/tdigest/tdigest.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "server/commands/support/helpers.h"
#include "server/commands/support/sketches.h"
#include "server/keyspace/request/sliced.h"
#include <math.h>

#define DEFAULT_COMPRESSION 100
#define FEW_OBSERVATIONS    16

#define ERR_TDIGEST  "ERR T-Digest: "
#define ERR_MISSING  ERR_TDIGEST "key does not exist"
#define ERR_KEYWORD  ERR_TDIGEST "wrong keyword"
#define ERR_OVERFLOW ERR_TDIGEST "overflow detected"

static const struct tdigest *read_digest(struct call *call, int arg) {
    const struct sketch *s = sketch_read(call, arg, VALUE_TDIGEST, ERR_MISSING);
    return s ? sketch_head(s) : NULL;
}

static bool parse_double(struct slice word, double *out) {
    return num_parse_double(word.ptr, word.len, out);
}

static bool parse_compression(struct call *call, int arg, int64_t *out) {
    if (!call_int64_msg(call, arg, out, ERR_TDIGEST "error parsing compression parameter")) return false;
    if (*out <= 0) return call_fail(call, ERR_TDIGEST "compression parameter needs to be a positive integer");
    return *out <= TDIGEST_COMPRESSION_MAX ||
           call_fail(call, ERR_TDIGEST "allocation failed, the compression is above 1000000");
}

/* --- writes --- */

static void cmd_tdigest_create(struct call *call) {
    int64_t compression = DEFAULT_COMPRESSION;
    struct key_ref ref;
    if (call->argc != 2 && call->argc != 4) {
        call_error_arity(call);
        return;
    }
    if (!key_open_typed(call, 1, VALUE_TDIGEST, &ref)) return;
    if (key_entry(&ref)) {
        resp_error(call->reply, ERR_TDIGEST "key already exists");
    } else if (call->argc == 4 && !slice_is(call->argv[2], "compression")) {
        resp_error(call->reply, ERR_KEYWORD);
    } else if (call->argc == 2 || parse_compression(call, 3, &compression)) {
        key_store(call, &ref, tdigest_create(ref.name, (uint32_t)compression));
        sketch_changed(call, &ref);
        resp_ok(call->reply);
    }
}

static void cmd_tdigest_reset(struct call *call) {
    struct key_ref ref;
    if (!sketch_open(call, VALUE_TDIGEST, ERR_MISSING, &ref)) return;
    tdigest_reset(key_entry(&ref));
    sketch_changed(call, &ref);
    resp_ok(call->reply);
}

static bool parse_observations(struct call *call, struct centroid *out) {
    for (int i = 2; i < call->argc; i++, out++) {
        if (!parse_double(call->argv[i], &out->mean))
            return call_fail(call, ERR_TDIGEST "error parsing val parameter");
        if (isinf(out->mean)) return call_fail(call, ERR_TDIGEST "val parameter needs to be a finite number");
        out->weight = 1;
    }
    return true;
}

static void cmd_tdigest_add(struct call *call) {
    struct key_ref ref;
    size_t count = (size_t)call->argc - 2;
    if (!sketch_open(call, VALUE_TDIGEST, ERR_MISSING, &ref)) return;
    /* Rounding can double what is added to a huge weight. */
    if (tdigest_of(key_entry(&ref))->weight + 2 * (double)count >= TDIGEST_WEIGHT_LIMIT) {
        resp_error(call->reply, ERR_OVERFLOW);
        return;
    }
    struct centroid few[FEW_OBSERVATIONS];
    struct centroid *observations = count <= FEW_OBSERVATIONS ? few : mem_alloc(count * sizeof(*few));
    if (parse_observations(call, observations)) {
        tdigest_add(key_entry(&ref), observations, count);
        sketch_changed(call, &ref);
        resp_ok(call->reply);
    }
    if (observations != few) mem_free(observations);
}

struct merge {
    int64_t count, compression; /* 0: none was given */
    bool overrides;
};

static bool parse_merge(struct call *call, struct merge *m) {
    if (!call_int64_msg(call, 2, &m->count, ERR_TDIGEST "error parsing numkeys")) return false;
    if (m->count <= 0) return call_fail(call, ERR_TDIGEST "numkeys needs to be a positive integer");
    int i = m->count < call->argc ? 3 + (int)m->count : call->argc + 1;
    for (; i < call->argc; i++) {
        if (slice_is(call->argv[i], "override")) {
            m->overrides = true;
        } else if (m->compression == 0 && slice_is(call->argv[i], "compression")) {
            if (++i < call->argc && !parse_compression(call, i, &m->compression)) return false;
        } else if (!sketch_skip_option(call, ERR_KEYWORD)) {
            return false;
        }
    }
    if (i > call->argc) call_error_arity(call);
    return i == call->argc;
}

/* `own` is what the destination contributes, or NULL. Returns NULL after an error. */
static struct entry *merged(struct call *call, const struct merge *m, const struct tdigest *own,
                            const struct tdigest **sources) {
    uint32_t highest = 0;
    double weight = own ? own->weight : 0;
    for (int i = 0; i < m->count; i++) {
        sources[i] = read_digest(call, 3 + i);
        if (sources[i] == NULL) return NULL;
        if (sources[i]->compression > highest) highest = sources[i]->compression;
        weight += sources[i]->weight;
    }
    if (weight >= TDIGEST_WEIGHT_LIMIT) {
        resp_error(call->reply, ERR_OVERFLOW);
        return NULL;
    }
    struct entry *e = tdigest_create(call->argv[1], m->compression ? (uint32_t)m->compression
                                                    : own          ? own->compression
                                                                   : highest);
    if (own) tdigest_merge(e, own);
    for (int i = 0; i < m->count; i++) {
        tdigest_merge(e, sources[i]);
        pace(1 + tdigest_of(e)->count);
    }
    return e;
}

/* As in RedisBloom, the destination loses its time to live. */
static void cmd_tdigest_merge(struct call *call) {
    struct merge m = {0};
    struct key_ref ref;
    const struct entry *own = key_read(call, 1, KEY_NO_TOUCH | KEY_NO_STATS);
    if (own && entry_type(own) != VALUE_TDIGEST) {
        resp_error(call->reply, ERR_WRONG_TYPE);
        return;
    }
    if (!parse_merge(call, &m)) return;
    const struct tdigest **sources = mem_alloc((size_t)m.count * sizeof(void *));
    struct entry *e = merged(call, &m, own && !m.overrides ? tdigest_of(own) : NULL, sources);
    mem_free(sources);
    if (e == NULL || !sliced_commit(e)) return;
    key_open(call, 1, &ref);
    key_store(call, &ref, e);
    sketch_changed(call, &ref);
    resp_ok(call->reply);
}

/* --- estimates --- */

/* Replies the estimate for one argument, or returns an error. */
typedef const char *estimator(struct call *call, const struct tdigest *t, struct slice word);

static void reply_estimates(struct call *call, estimator *estimate) {
    const struct tdigest *t = read_digest(call, 1);
    if (t == NULL) return;
    struct resp_mark start = resp_mark(call->reply);
    const char *error = NULL;
    resp_array(call->reply, (size_t)call->argc - 2);
    for (int i = 2; i < call->argc && error == NULL; i++)
        error = estimate(call, t, call->argv[i]);
    if (error == NULL) return;
    resp_truncate(call->reply, start);
    resp_error(call->reply, error);
}

static const char *estimate_quantile(struct call *call, const struct tdigest *t, struct slice word) {
    double quantile;
    if (!parse_double(word, &quantile)) return ERR_TDIGEST "error parsing quantile";
    if (quantile < 0 || quantile > 1) return ERR_TDIGEST "quantile should be in [0,1]";
    resp_double(call->reply, tdigest_quantile(t, quantile));
    return NULL;
}

static const char *estimate_cdf(struct call *call, const struct tdigest *t, struct slice word) {
    double value;
    if (!parse_double(word, &value)) return ERR_TDIGEST "error parsing cdf";
    resp_double(call->reply, tdigest_cdf(t, value));
    return NULL;
}

/* Half an observation is rounded down, in both directions. */
static const char *estimate_rank(struct call *call, const struct tdigest *t, struct slice word) {
    bool reverse = call->spec->id == CMD_TDIGEST_REVRANK;
    double value, rank;
    if (!parse_double(word, &value)) return ERR_TDIGEST "error parsing value";
    double below = tdigest_cdf(t, value) * t->weight;
    if (t->count == 0)
        rank = -2;
    else if (reverse)
        rank = value > t->max ? -1 : t->weight - round(below);
    else
        rank = value < t->min ? -1 : ceil(below - 0.5);
    resp_int(call->reply, (int64_t)rank);
    return NULL;
}

static const char *estimate_value(struct call *call, const struct tdigest *t, struct slice word) {
    bool reverse = call->spec->id == CMD_TDIGEST_BYREVRANK;
    int64_t number;
    if (!num_parse_int64(word.ptr, word.len, &number)) return ERR_TDIGEST "error parsing rank";
    if (number < 0) return ERR_TDIGEST "rank needs to be non negative";
    double rank = (double)number, value;
    if (t->count == 0)
        value = NAN;
    else if (number == 0)
        value = reverse ? t->max : t->min;
    else if (rank >= t->weight)
        value = reverse ? -INFINITY : INFINITY;
    else
        value = tdigest_quantile(t, (reverse ? t->weight - rank - 1 : rank) / t->weight);
    resp_double(call->reply, value);
    return NULL;
}

static void cmd_tdigest_quantile(struct call *call) {
    reply_estimates(call, estimate_quantile);
}

static void cmd_tdigest_cdf(struct call *call) {
    reply_estimates(call, estimate_cdf);
}

static void cmd_tdigest_rank(struct call *call) {
    reply_estimates(call, estimate_rank);
}

static void cmd_tdigest_byrank(struct call *call) {
    reply_estimates(call, estimate_value);
}

static void cmd_tdigest_extreme(struct call *call) {
    const struct tdigest *t = read_digest(call, 1);
    if (t)
        resp_double(call->reply, t->count == 0 ? NAN : call->spec->id == CMD_TDIGEST_MIN ? t->min : t->max);
}

static void cmd_tdigest_trimmed_mean(struct call *call) {
    const struct tdigest *t = read_digest(call, 1);
    double low, high;
    if (t == NULL) return;
    if (!parse_double(call->argv[2], &low))
        resp_error(call->reply, ERR_TDIGEST "error parsing low_cut_percentile");
    else if (!parse_double(call->argv[3], &high))
        resp_error(call->reply, ERR_TDIGEST "error parsing high_cut_percentile");
    else if (low < 0 || low > 1 || high < 0 || high > 1)
        resp_error(call->reply, ERR_TDIGEST "low_cut_percentile and high_cut_percentile should be in [0,1]");
    else if (low >= high)
        resp_error(call->reply, ERR_TDIGEST "low_cut_percentile should be lower than high_cut_percentile");
    else
        resp_double(call->reply, tdigest_trimmed_mean(t, low, high));
}

static void cmd_tdigest_info(struct call *call) {
    const struct tdigest *t = read_digest(call, 1);
    if (t == NULL) return;
    resp_map(call->reply, 9);
    sketch_reply_field(call, "Compression", t->compression);
    sketch_reply_field(call, "Capacity", tdigest_capacity(t));
    sketch_reply_field(call, "Merged nodes", t->count);
    sketch_reply_field(call, "Unmerged nodes", 0);
    sketch_reply_field(call, "Merged weight", (uint64_t)t->weight);
    sketch_reply_field(call, "Unmerged weight", 0);
    sketch_reply_field(call, "Observations", (uint64_t)t->weight);
    sketch_reply_field(call, "Total compressions", t->compressions);
    sketch_reply_field(call, "Memory usage", sizeof(*t) + t->count * sizeof(*t->centroids));
}

static const struct command_binding bindings[] = {
    {CMD_TDIGEST_CREATE, cmd_tdigest_create},
    {CMD_TDIGEST_RESET, cmd_tdigest_reset},
    {CMD_TDIGEST_ADD, cmd_tdigest_add},
    {CMD_TDIGEST_MERGE, cmd_tdigest_merge},
    {CMD_TDIGEST_MIN, cmd_tdigest_extreme},
    {CMD_TDIGEST_MAX, cmd_tdigest_extreme},
    {CMD_TDIGEST_QUANTILE, cmd_tdigest_quantile},
    {CMD_TDIGEST_CDF, cmd_tdigest_cdf},
    {CMD_TDIGEST_RANK, cmd_tdigest_rank},
    {CMD_TDIGEST_REVRANK, cmd_tdigest_rank},
    {CMD_TDIGEST_BYRANK, cmd_tdigest_byrank},
    {CMD_TDIGEST_BYREVRANK, cmd_tdigest_byrank},
    {CMD_TDIGEST_TRIMMED_MEAN, cmd_tdigest_trimmed_mean},
    {CMD_TDIGEST_INFO, cmd_tdigest_info},
    COMMAND_BINDINGS_END,
};

const struct type_commands tdigest_commands = {
    .bindings = (const struct command_binding *const[]){bindings, NULL},
    .data_errors = DATA_ERRORS(ERR_TDIGEST "key ", ERR_OVERFLOW),
};
