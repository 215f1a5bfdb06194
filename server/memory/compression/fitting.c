/* Files, replicas and other shards get the original bytes, and data that fitted in memory must fit there too.
 * So no copied key is evicted or refused before urgent rounds (rounds.c) have done all they can.
 *
 *      source                             rounds begin when memory          what waits while it is too full
 *      a file, a full sync                passes the limit; is short at     the loader
 *                                         the end of the load
 *      a primary's stream                 is short, and grows with a debt   the stream
 *      a restore, an import, a slot move  is short, and grows with a debt   writes, and the move
 *
 * A loader that has filled half of the memory also drives an ordinary round, key by key, and waits for that
 * round's training: the slabs of plain values stay resident until a sweep has ended. From then on the excess
 * does not count towards maxmemory, until the data fits or rounds gain nothing.
 *
 * Values that arrive while clients are served are compressed at once, if there is a dictionary. A better one
 * may be possible, so their bytes are counted as a debt. Waiting for a round ends when its sweep does not
 * free memory at a useful rate.
 *
 * The copy's dictionary comes from other samples, and may save a little less. So the copy may exceed
 * maxmemory by a margin. Afterwards the margin shrinks with the data, and to nothing within an hour.
 *
 * If a copy is still clearly too large after a round that skipped the excluded keys, the original must have
 * compressed those keys too. The scope then becomes COMPRESS_TO_FIT, until no dictionary is left. In that
 * scope a value that a command writes is never compressed at once, so a client cannot observe how well its
 * own value compresses. */
#include "server/memory/compression/fitting.h"
#include "common/base/log.h"
#include "common/base/num.h"
#include "common/base/slab.h"
#include "server/keyspace/background/evict.h"
#include "server/keyspace/background/shadow.h"
#include "server/keyspace/databases.h"
#include "server/memory/budget/rules.h"
#include "server/memory/compression/rounds.h"
#include "server/value/compressed.h"

#define LOADER_PERCENT 50 /* of the limit; above it, a loader compresses */

#define REPEAT_SHARE           64 /* a round that frees one part in so many is worth another */
#define LUCK_SHARE             4  /* other samples may remove an excess of up to this part */
#define MISSES_MAX             4  /* further rounds that try */
#define LOAD_GROWTH_SHARE      8  /* a load may grow by this part between rounds, and during the last ones */
#define ARRIVAL_GROWTH_SHARE   32 /* after arrivals, a round is due when memory has grown by this part */
#define WAITED_VISITS_MIN      20000 /* writes wait for so many visits of a sweep, whatever it frees */
#define WAITED_BYTES_PER_VISIT 4     /* and for one more for so many bytes that it has freed */
#define EARLY_BYTES_MAX        ((int64_t)64 << 20) /* a larger data set waits for an ordinary round */

#define MARGIN_PERIODS     360 /* the margin shrinks to nothing in this many periods: an hour */
#define MARGIN_SLACK_SHARE 128 /* of the limit is left above the data, for the clients that connect */
#define BUFFER_BYTES       ((int64_t)2 << 20) /* allowed for the connections that carry a copy */
#define BUFFER_PERCENT_MAX 25
#define TOO_LARGE_PERCENT  4                  /* a copy this far above the limit needs compression to fit */
#define LOAD_BUFFER_BYTES  ((int64_t)8 << 20) /* allowed for a loader's buffers */

/* --- memory --- */

static int64_t used_bytes(const struct compression *c) {
    return budget_used(c->parts.keyspace->budget);
}

static bool has_loader(const struct compression *c) {
    return *c->parts.loading || *c->parts.loading_shadow;
}

static bool is_loading(const struct compression *c) {
    return has_loader(c) || c->load.stage == LOAD_BUILDS_INDEXES;
}

/* Whether data arrives that another server or a file had. */
static bool is_copying(const struct compression *c) {
    const struct keyspace *ks = c->parts.keyspace;
    return is_loading(c) || ks->budget->unlimited || keyspace_imports(ks) ||
           (ks->move_mark.copy_id && !ks->move_mark.complete) || (ks->pin_mark.id && !ks->pin_mark.complete);
}

/* A full sync may take the whole limit beside the data that it will replace. */
static int64_t full_bytes(const struct compression *c) {
    int64_t limit = rounds_percent_of_limit(c, 100),
            machine = (int64_t)budget_machine_room(c->parts.keyspace->budget);
    if (*c->parts.loading_shadow && limit < machine) limit += c->load.beside_bytes;
    return limit < machine ? limit : machine;
}

/* The memory that is allowed for the connections that carry a copy. */
static int64_t buffer_bytes(const struct compression *c) {
    return num_clamp(rounds_percent_of_limit(c, BUFFER_PERCENT_MAX), 0, BUFFER_BYTES);
}

static int64_t too_large_bytes(const struct compression *c) {
    return full_bytes(c) + rounds_percent_of_limit(c, TOO_LARGE_PERCENT) +
           (has_loader(c) ? LOAD_BUFFER_BYTES : buffer_bytes(c) / 2);
}

/* Whether a copy that is too large would lead to COMPRESS_TO_FIT. */
static bool may_need_excluded(const struct compression *c) {
    return rounds_users(c) && c->margin.open;
}

static bool is_too_large(const struct compression *c) {
    return used_bytes(c) > too_large_bytes(c);
}

static bool takes_arrivals(const struct compression *c) {
    return (c->scope == COMPRESS_ALL && !rounds_await_excluded(c)) ||
           (c->scope != COMPRESS_NOTHING && is_copying(c));
}

/* Whether values are compressed as they arrive, before memory is short. That takes ten times as long as
 * storing them, which a replica with much room is spared. */
static bool compresses_early(const struct compression *c) {
    const struct keyspace *ks = c->parts.keyspace;
    return c->scope == COMPRESS_ALL && ks->conf.maxmemory &&
           (keyspace_imports(ks) || (ks->follows && rounds_memory_is_above(c, LOADER_PERCENT)));
}

/* --- the debt --- */

/* Whether enough strings have arrived to be worth a training. */
static bool has_debt(const struct compression *c) {
    return c->urgent.debt_bytes >= (c->encoder || may_need_excluded(c) ? 1 : TRAINING_DATA_BYTES_MIN);
}

/* The used memory above which a debt starts urgent rounds. */
static int64_t debt_due_bytes(const struct compression *c) {
    int64_t least = c->urgent.least_bytes, from = rounds_percent_of_limit(c, ROUNDS_SHORT_PERCENT);
    bool needs_first = compresses_early(c) && c->encoder == NULL && rounds_now_us(c) >= c->train_after_us &&
                       used_bytes(c) < EARLY_BYTES_MAX;
    if (needs_first && from > 2 * (int64_t)ROUNDS_DATA_BYTES_MIN) from = 2 * (int64_t)ROUNDS_DATA_BYTES_MIN;
    if (from < least) from = least;
    int64_t due = from + from / ARRIVAL_GROWTH_SHARE;
    if (may_need_excluded(c) && due > too_large_bytes(c)) return too_large_bytes(c);
    return c->scope == COMPRESS_ALL || due > too_large_bytes(c) ? due : too_large_bytes(c);
}

bool fitting_is_due(const struct compression *c) {
    return has_debt(c) && !c->urgent.pending && c->parts.keyspace->account->used > c->urgent.due_bytes &&
           used_bytes(c) > c->urgent.due_bytes;
}

static void pay_debt(struct compression *c) {
    c->urgent.pending = true;
    c->urgent.tried = c->urgent.limit_changed = false;
    c->urgent.debt_bytes = 0;
    c->urgent.start_bytes = used_bytes(c);
}

/* --- the margin --- */

static int64_t limit_bytes(const struct compression *c) {
    return num_clamp((int64_t)budget_limit(c->parts.keyspace->budget), 0, INT64_MAX / 2);
}

static int64_t margin_max(const struct compression *c) {
    bool applies =
        c->margin.is_for_restore || c->restrictions || (c->scope == COMPRESS_ALL && c->dictionary_count);
    int64_t limit = limit_bytes(c);
    return applies && limit ? (int64_t)fits_limit((uint64_t)limit, FITS_ARRIVED_COPY) - limit : 0;
}

static void update_margin(struct compression *c) {
    c->margin.open |= is_copying(c);
    c->margin.is_for_restore =
        c->parts.keyspace->has_importer || (c->margin.is_for_restore && c->margin.bytes);
    if (c->margin.open) {
        c->margin.bytes = margin_max(c);
    } else if (c->margin.bytes) {
        int64_t limit = limit_bytes(c),
                periods = (rounds_now_us(c) - c->margin.closed_us) / (c->period_us + 1),
                left =
                    margin_max(c) / MARGIN_PERIODS * num_clamp(MARGIN_PERIODS - periods, 0, MARGIN_PERIODS);
        c->margin.bytes = num_clamp(used_bytes(c) - limit + limit / MARGIN_SLACK_SHARE, 0,
                                    left < c->margin.bytes ? left : c->margin.bytes);
    }
    bool has_buffers = has_loader(c) && c->scope != COMPRESS_NOTHING;
    int64_t grace = c->urgent.grace_bytes + (has_buffers ? LOAD_BUFFER_BYTES : 0);
    c->parts.keyspace->budget->has_grace = grace > c->margin.bytes;
    c->parts.keyspace->budget->tolerated_bytes = (size_t)(c->margin.bytes > grace ? c->margin.bytes : grace);
}

/* Data that exceeds the margin does not fit for other reasons, and gets none. */
static void close_margin(struct compression *c) {
    c->margin.open = false;
    c->margin.closed_us = rounds_now_us(c);
    c->margin.bytes = used_bytes(c) - limit_bytes(c) > margin_max(c) ? 0 : margin_max(c);
    update_margin(c);
}

/* With COMPRESS_TO_FIT, the strings that came after the latest round are still plain. */
static void end_copy(struct compression *c) {
    if (c->scope == COMPRESS_TO_FIT && c->dictionary_count && has_debt(c) && used_bytes(c) > full_bytes(c)) {
        pay_debt(c);
        return;
    }
    if (c->scope == COMPRESS_TO_FIT) c->urgent.debt_bytes = 0;
    close_margin(c);
}

/* --- what waits --- */

/* A new dictionary may first make the older strings a little larger. */
static bool round_is_worth_waiting_for(const struct compression *c) {
    int64_t freed_bytes = num_clamp(c->urgent.freed_bytes, 0, INT64_MAX);
    return c->phase != COMPRESSION_SWEEPING || keyspace_imports(c->parts.keyspace) ||
           (may_need_excluded(c) && is_too_large(c)) ||
           (int64_t)c->sweep.visited <= WAITED_VISITS_MIN + freed_bytes / WAITED_BYTES_PER_VISIT;
}

/* Eviction may wait for the rounds only if they are due before memory reaches the limit. */
static bool writes_wait(const struct compression *c) {
    const struct keyspace *ks = c->parts.keyspace;
    if (c->urgent.pending)
        return !c->urgent.loaded && !c->urgent.limit_changed && round_is_worth_waiting_for(c);
    return has_debt(c) &&
           (uint64_t)c->urgent.due_bytes < budget_limit(ks->budget) + ks->budget->tolerated_bytes;
}

/* A replica may be over the limit for good, so it waits only for the memory that it had before the round. */
static int64_t replication_waits_above(const struct compression *c) {
    if (*c->parts.loading_shadow && compression_trains_for_loader(c)) return 0;
    if (c->incompressible) return INT64_MAX;
    bool works = c->urgent.running || c->phase == COMPRESSION_TRAINING;
    if (c->urgent.pending ? !works || !round_is_worth_waiting_for(c) : !has_debt(c)) return INT64_MAX;
    int64_t bytes = c->urgent.pending ? c->urgent.start_bytes : c->urgent.due_bytes;
    return bytes > full_bytes(c) ? bytes : full_bytes(c);
}

/* The keyspace and the loop compare used memory with numbers that are kept current here. */
static void watch_memory(struct compression *c) {
    struct keyspace *ks = c->parts.keyspace;
    /* Memory that only swings must not start a training on each rise. */
    int64_t low = rounds_now_us(c) < c->train_after_us ? c->urgent.least_bytes / 2 : c->urgent.least_bytes;
    if (used_bytes(c) < low) c->urgent.least_bytes = used_bytes(c);
    if (!*c->parts.loading_shadow) c->load.beside_bytes = used_bytes(c);
    update_margin(c);
    c->urgent.due_bytes = debt_due_bytes(c);
    budget_offer(ks->budget, ROOM_COMPRESS, writes_wait(c) ? OFFER_OPEN : OFFER_NONE);
    ks->budget->replication_limit = replication_waits_above(c);
    bool counts_debt = takes_arrivals(c) && ks->conf.maxmemory && !has_debt(c);
    ks->compress_above =
        counts_debt || compresses_early(c) ? 0 : rounds_percent_of_limit(c, ROUNDS_SHORT_PERCENT);
}

/* --- urgent rounds --- */

static size_t stored_keys(const struct keyspace *ks) {
    return keyspace_count(ks) + (ks->shadow ? shadow_count(ks->shadow) : 0);
}

static bool first_round_is_due(const struct compression *c) {
    if (rounds_users(c) && c->urgent.loaded && c->dictionary_count == 0) return is_too_large(c);
    if (c->scope == COMPRESS_ALL) return !c->urgent.loaded || rounds_memory_is_above(c, ROUNDS_SHORT_PERCENT);
    return c->urgent.interrupted ||
           used_bytes(c) > (c->dictionary_count ? full_bytes(c) : too_large_bytes(c));
}

static bool has_freed_much(const struct compression *c) {
    return c->urgent.freed_bytes > c->urgent.start_bytes / REPEAT_SHARE;
}

static bool round_is_due(const struct compression *c) {
    if (c->scope == COMPRESS_NOTHING ||
        (c->urgent.loaded && stored_keys(c->parts.keyspace) < ROUNDS_KEYS_MIN))
        return false;
    if (!c->urgent.tried) return first_round_is_due(c);
    int64_t excess = used_bytes(c) - full_bytes(c);
    bool may_be_luck = c->encoder && excess < full_bytes(c) / LUCK_SHARE && c->urgent.misses < MISSES_MAX;
    return excess > 0 && (has_freed_much(c) || may_be_luck);
}

static void begin_round(struct compression *c) {
    bool freed_much = has_freed_much(c);
    if (!rounds_begin_urgent(c)) return;
    c->urgent.misses = c->urgent.tried && !freed_much ? c->urgent.misses + 1 : 0;
    c->urgent.tried = !is_loading(c);
    c->urgent.interrupted = false;
    c->urgent.freed_bytes = 0;
    c->urgent.start_bytes = used_bytes(c);
}

static void end_rounds(struct compression *c) {
    struct keyspace *ks = c->parts.keyspace;
    bool loaded = c->urgent.loaded;
    c->urgent.pending = c->urgent.loaded = c->urgent.interrupted = false;
    /* What arrived during the last round has had none of its own, so it counts as growth. */
    int64_t reached = c->urgent.start_bytes - c->urgent.freed_bytes;
    c->urgent.least_bytes = c->urgent.tried && reached < used_bytes(c) ? reached : used_bytes(c);
    c->urgent.start_bytes = c->urgent.grace_bytes = 0;
    if (c->margin.open && !is_copying(c)) end_copy(c);
    watch_memory(c);
    if (!loaded)
        evict_ask(ks);
    else if (budget_excess(ks->budget))
        log_warning(
            c->parts.log,
            "The loaded data exceeds maxmemory by %llu bytes, so keys will be evicted or writes refused. %s",
            (unsigned long long)budget_excess(ks->budget),
            c->scope == COMPRESS_NOTHING
                ? "String compression is off. Raise maxmemory, or set string-compression to auto."
                : "Raise maxmemory.");
}

static bool load_has_grown(const struct compression *c) {
    int64_t next_bytes = c->urgent.start_bytes + c->urgent.start_bytes / LOAD_GROWTH_SHARE;
    return used_bytes(c) > full_bytes(c) && used_bytes(c) > next_bytes;
}

/* Tracks the size of a finished copy in urgent.copy_bytes. Clients may write beyond the limit during the
 * rounds after a load, and their writes must not count as part of the copy. */
static void measure_copy(struct compression *c) {
    if (is_copying(c) || !c->margin.open)
        c->urgent.copy_bytes = 0;
    else if (c->urgent.copy_bytes == 0)
        c->urgent.copy_bytes = used_bytes(c) + (c->urgent.running ? c->urgent.freed_bytes : 0);
    else if (c->urgent.finished)
        c->urgent.copy_bytes -= c->urgent.freed_bytes;
}

static void update_scope(struct compression *c) {
    measure_copy(c);
    if (c->urgent.finished && may_need_excluded(c) && is_too_large(c) &&
        (is_copying(c) || c->urgent.copy_bytes > too_large_bytes(c))) {
        c->needs_excluded = true;
        c->urgent.start_bytes = 0; /* see load_has_grown */
    } else if (c->needs_excluded && c->dictionary_count == 0 && !c->urgent.pending && !is_too_large(c)) {
        c->needs_excluded = false;
    }
    c->urgent.finished = false;
    rounds_check_scope(c);
}

static void follow_indexes(struct compression *c);

void fitting_update(struct compression *c) {
    update_scope(c);
    follow_indexes(c);
    watch_memory(c);
    if (fitting_is_due(c)) pay_debt(c);
    if (c->margin.open && !c->urgent.pending && !is_copying(c)) end_copy(c);
    if (c->urgent.pending && !c->urgent.running) {
        if (round_is_due(c) && (!is_loading(c) || load_has_grown(c)))
            begin_round(c);
        else if (!is_loading(c))
            end_rounds(c);
    }
    watch_memory(c);
}

/* --- loading --- */

/* The grace leaves room for the clients that connect and write before the rounds have ended. */
static void note_loaded(struct compression *c) {
    const struct keyspace *ks = c->parts.keyspace;
    uint64_t limit = budget_limit(ks->budget),
             wanted = (uint64_t)ks->account->used + limit / LOAD_GROWTH_SHARE;
    c->urgent.pending = c->urgent.loaded = c->margin.open = true;
    c->urgent.tried = false;
    c->urgent.grace_bytes =
        c->scope != COMPRESS_NOTHING && limit && wanted > limit ? (int64_t)(wanted - limit) : 0;
    c->next_us = 0;
    update_margin(c);
}

/* Search indexes are built after the file, and must fit too. Clients write meanwhile, so the grace is fixed.
 */
static void follow_indexes(struct compression *c) {
    if (c->load.stage == LOAD_IS_OVER) return;
    c->next_us = 0;
    if (*c->parts.loading) return;
    int64_t grace = (int64_t)budget_limit(c->parts.keyspace->budget) / LOAD_GROWTH_SHARE;
    if (!c->parts.builds_indexes || !c->parts.builds_indexes(c->parts.owner) || !grace ||
        c->scope == COMPRESS_NOTHING) {
        c->load.stage = LOAD_IS_OVER;
    } else if (c->load.stage == LOAD_READS_FILE) {
        c->load.stage = LOAD_BUILDS_INDEXES;
        note_loaded(c);
        if (c->urgent.grace_bytes < grace) c->urgent.grace_bytes = grace;
    } else if (!c->urgent.running && used_bytes(c) < c->urgent.start_bytes) {
        c->urgent.start_bytes = used_bytes(c); /* see load_has_grown */
    }
}

void fitting_follow_file(struct compression *c) {
    c->load.stage = LOAD_READS_FILE;
    c->next_us = 0;
    if (!c->urgent.pending && !rounds_memory_is_above(c, LOADER_PERCENT)) return;
    rounds_check_scope(c);
    note_loaded(c);
    fitting_update(c);
}

/* --- told by the keyspace --- */

static bool accepts(void *owner, const struct entry *e) {
    const struct compression *c = owner;
    return takes_arrivals(c) && value_may_compress(e) &&
           (is_copying(c) || !sweep_excludes(rounds_users(c), e));
}

/* A string has arrived that may need a better dictionary, or any at all. */
static void note_debt(struct compression *c, const struct entry *e) {
    if (has_debt(c) || is_loading(c)) return;
    c->urgent.debt_bytes += type_of(e)->compression.length(e);
    if (has_debt(c)) watch_memory(c);
}

/* The key may hold another value by now. */
static void on_arrival(void *owner, const struct table_pos *pos) {
    struct compression *c = owner;
    rounds_check_scope(c);
    if (entry_encoding(table_item(*pos)) == ENC_COMPRESSED || !accepts(c, table_item(*pos))) return;
    note_debt(c, table_item(*pos));
    if (c->scope == COMPRESS_ALL && (compresses_early(c) || rounds_memory_is_above(c, ROUNDS_SHORT_PERCENT)))
        rounds_compress_at_once(c, pos);
}

/* Called for each key of a file, a full sync or a slot move. A move gets no grace, because it is refused if
 * it does not fit. */
static void on_load(void *owner, const struct table_pos *pos) {
    struct compression *c = owner;
    if (c->parts.keyspace->account->used > c->parts.keyspace->compress_above && accepts(c, table_item(*pos)))
        note_debt(c, table_item(*pos));
    if (c->load.keys == 0 && !rounds_memory_is_above(c, LOADER_PERCENT)) return;
    rounds_check_scope(c);
    if (is_loading(c)) note_loaded(c);
    rounds_follow_loader(c, pos);
}

/* A restore may fill the memory again before the next slice would see that it was empty. A full sync ends
 * with a flush of the old data. If that cuts a round short, the new data may just fit, with no room for
 * writes. */
static void on_flush(void *owner, const struct database *db) {
    struct compression *c = owner;
    bool was_fitting_load = c->urgent.running && c->urgent.loaded;
    if (rounds_forget_database(c, db)) {
        c->urgent.least_bytes = 0;
        c->urgent.interrupted |= was_fitting_load;
    }
    c->load.beside_bytes = 0;
    c->next_us = 0;
}

/* An operator who lowers the limit expects keys to be evicted now. */
static void on_limit_changed(void *owner) {
    struct compression *c = owner;
    c->urgent.debt_bytes = 0;
    c->urgent.limit_changed = true;
    c->margin.bytes = 0;
    watch_memory(c);
}

static int64_t could_save(void *owner, int64_t known_bytes) {
    const struct compression *c = owner;
    return c->scope == COMPRESS_NOTHING
               ? 0
               : num_clamp(known_bytes - (int64_t)rounds_totals(c).saved_bytes, 0, INT64_MAX);
}

static size_t hidden_savings(void *owner, const struct entry *e) {
    const struct compression *c = owner;
    if (entry_encoding(e) != ENC_COMPRESSED || c->conf.mode == COMPRESSION_YES ||
        acl_restrictions_digest(c->parts.acl) == 0)
        return 0;
    return slab_tight_size(entry_size(e) - entry_payload_size(e) + type_of(e)->compression.length(e)) -
           slab_tight_size(entry_size(e));
}

struct keyspace_compressor fitting_hooks(struct compression *c) {
    return (struct keyspace_compressor){.owner = c,
                                        .flushed = on_flush,
                                        .limit_changed = on_limit_changed,
                                        .loaded = on_load,
                                        .accepts = accepts,
                                        .arrived = on_arrival,
                                        .could_save = could_save,
                                        .hidden_savings = hidden_savings};
}
