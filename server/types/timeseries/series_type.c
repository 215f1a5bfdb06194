/* The table of time series. As commands, a series is a RESTORE of its head, and a TS._APPEND for each chunk:
 * TS.ADD would run its rules again. */
#include "common/base/mem.h"
#include "server/ds/budget.h"
#include "server/rdb/rdb_format.h"
#include "server/types/timeseries/checkpoints.h"
#include "server/value/value_commands.h"
#include "server/value/value_digest.h"

#define WHOLE_MAX 4096 /* a series with more samples is walked */

/* --- pieces --- */

static void measure(const struct entry *e, struct value_head *head) {
    head->count = series_of(e)->chunk_count;
}

static uint64_t pieces(const struct entry *e, uint64_t cursor, size_t elements, piece_visit *visit,
                       void *arg) {
    const struct series *s = series_of(e);
    if (cursor == 0) checkpoints_settle_all(s);
    do {
        struct series_piece piece = {e, cursor ? s->chunks[cursor - 1] : NULL};
        visit(arg, &piece);
        budget_spend(&elements, piece.chunk ? piece.chunk->count : 1);
    } while (++cursor <= s->chunk_count && elements);
    return cursor <= s->chunk_count ? cursor : 0;
}

static bool walk_can(const struct entry *e) {
    return series_of(e)->sample_count > WHOLE_MAX;
}

static struct value_walk *walk_of(const struct entry *e) {
    return (struct value_walk *)series_of(e)->walk;
}

static void walk_begin(struct value_walk *w, const struct entry *e) {
    struct series_walk *own = (struct series_walk *)w;
    struct series *s = own->series = series_of(e);
    size_t bytes = s->chunk_count * sizeof(void *);
    s->walk = own;
    own->chunks = memcpy(mem_alloc(bytes), s->chunks, bytes);
    own->head = series_copy_head(e, entry_key(e));
    series_of(own->head)->sample_count = s->sample_count;
    series_of(own->head)->last = s->last;
    measure(e, &w->head);
}

static bool walk_step(struct value_walk *w, size_t *budget) {
    struct series_walk *own = (struct series_walk *)w;
    if (!own->has_told_head) value_walk_tell(w, &(struct series_piece){own->head, NULL});
    own->has_told_head = true;
    while (own->next < w->head.count && *budget) {
        struct ts_chunk *c = own->chunks[own->next++];
        value_walk_tell(w, &(struct series_piece){own->head, c});
        budget_spend(budget, WALK_NODE_COST + c->count / 64);
        if (!c->is_retired) continue;
        own->retired_bytes -= c->size;
        ts_chunk_free(c);
    }
    return own->next < w->head.count;
}

static size_t walk_copied(const struct value_walk *w) {
    return ((const struct series_walk *)w)->retired_bytes;
}

static struct entry *walk_end(struct value_walk *w) {
    struct series_walk *own = (struct series_walk *)w;
    own->series->walk = NULL;
    value_free(own->head);
    mem_free(own->chunks);
    return NULL;
}

/* --- commands and digests --- */

static void commands_piece(struct command_writer *w, const void *piece) {
    const struct series_piece *p = piece;
    char digits[3][NUM_INT64_CHARS_MAX];
    if (p->chunk == NULL) {
        struct entry *empty = series_copy_head(p->head, w->key);
        command_put_restore(w, empty, RDB_VERSION_MIN_WRITTEN);
        value_free(empty);
        return;
    }
    COMMAND_PUT(w, SLICE("TS._APPEND"), w->key, command_number(digits[0], p->chunk->first.time),
                command_number(digits[1], (int64_t)ts_chunk_start(p->chunk).value_bits),
                command_number(digits[2], p->chunk->count), ts_chunk_data(p->chunk));
}

static uint64_t digest_double(const struct value_digest *d, double value) {
    return value == value ? digest_bytes(d, (struct slice){(const char *)&value, sizeof(value)}) : 0;
}

/* Redis forgets the rules of a deleted series at other times than Torc. */
static void digest_head(struct value_digest *d, const struct series *s) {
    const struct ts_settings *set = &s->settings;
    d->chain = DIGEST_NUMBERS(d, digest_bytes(d, s->labels), (uint64_t)set->retention_ms,
                              (uint64_t)set->ignore_ms, digest_double(d, set->ignore_difference));
    if (d->after_own_writes) return;
    d->sum += DIGEST_NUMBERS(d, digest_bytes(d, s->source), (uint64_t)set->duplicates,
                             (uint64_t)set->chunk_bytes, (uint64_t)set->uncompressed);
    for (size_t i = 0; i < s->rule_count; i++) {
        const struct ts_rule *rule = &s->rules[i];
        struct ts_aggregate stored = rule->state;
        ts_aggregate_estimate_spread(&stored);
        d->sum += DIGEST_NUMBERS(d, digest_bytes(d, rule->destination), (uint64_t)rule->grid.duration,
                                 (uint64_t)rule->grid.alignment, rule->state.kind,
                                 digest_double(d, ts_aggregate_value(&stored)));
    }
}

static void digest_piece(struct value_digest *d, const void *piece) {
    const struct series_piece *p = piece;
    if (p->chunk == NULL) {
        digest_head(d, series_of(p->head));
        return;
    }
    struct ts_position at = ts_chunk_start(p->chunk);
    struct ts_sample sample = p->chunk->first;
    int64_t oldest = series_oldest_time(series_of(p->head));
    do {
        if (sample.time >= oldest)
            d->sum += DIGEST_NUMBERS(d, (uint64_t)sample.time, digest_double(d, sample.value));
    } while (ts_chunk_read(p->chunk, &at, INT64_MAX, &sample, 1));
}

/* --- links --- */

static struct slice source(const struct entry *e) {
    return series_of(e)->source;
}

static bool destination(const struct entry *e, size_t index, struct slice *key) {
    if (index >= series_of(e)->rule_count) return false;
    *key = series_of(e)->rules[index].destination;
    return true;
}

static bool has_compaction_policy(const void *options) {
    const char *policy = ((const struct ts_options *)options)->compaction_policy;
    return policy && policy[0];
}

/* The head and the last sample are enough to append a sample, and for the other series of a rule. */
static struct entry *excerpt(const struct entry *e, const struct excerpt_needs *needs,
                             const struct value_rules *rules) {
    struct entry *head = series_copy_head(e, entry_key(e));
    if (series_of(e)->chunk_count) series_put(series_of(head), series_of(e)->last, TS_DUPLICATES_LAST);
    return head;
}

const struct type_table timeseries_type = {
    .name = "TSDB-TYPE",
    .feature_level = FEATURE_LEVEL_MODULES,
    .storage = &series_ops,
    .stays_in_memory = true,
    .measure = measure,
    .pieces = pieces,
    .walk = {sizeof(struct series_walk), walk_can, walk_of, walk_begin, walk_step, walk_copied, walk_end},
    .undo = {.can = value_is_tree, .begin = series_undo_begin},
    .register_options = ts_options_register,
    .rdb = &series_rdb,
    .commands = {.piece = commands_piece,
                 .restore_in_files = true,
                 .examples = COMMAND_EXAMPLES("TS._APPEND KEY 1 0 1 0")},
    .digest = {.piece = digest_piece},
    .links = {source, destination, has_compaction_policy},
    .excerpt = excerpt,
    .serves_blocked_clients = true,
};
