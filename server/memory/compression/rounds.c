/* The work goes in rounds. Most rounds end after the survey, which draws 256 keys.
 *
 *      rest ──► survey ──┬─► sample ──► train (helper thread) ──┬─► sweep ──► rest
 *                        └──────────────────────────────────────┘
 *
 * A training is due when there is enough data and no dictionary, when the dictionary does clearly worse than
 * it did at first, and when it is a day old. Each training that brings nothing doubles the wait for the next
 * one. A sweep is due when the survey met a string that was not tried yet, or when a retired dictionary still
 * has values. After a sweep that changed little the rest is longer, so that such sweeps take about 1 % of the
 * thread.
 *
 * A sweep leaves only excluded keys with a retired dictionary, however full memory is: what the current one
 * cannot compress is decompressed. That is little, because the current one was trained on those values too.
 *
 * An urgent round (fitting.c) has no survey, always trains, and compresses every string at once. Unless the
 * scope is COMPRESS_ALL, no other round compresses a string that is plain. They decompress while there is
 * room, and with COMPRESS_TO_FIT they renew the dictionary for the rest, from samples of that rest. */
#include "server/memory/compression/rounds.h"
#include "common/base/log.h"
#include "server/keyspace/databases.h"
#include "server/memory/budget/rules.h"

#define LIFETIME_PERIODS    8640 /* of a dictionary: a day */
#define RENEWAL_TRIES       4    /* for one that is no worse; the last try is taken anyway */
#define BACKOFF_PERIODS_MIN 6
#define BACKOFF_PERIODS_MAX 360

#define SURVEY_DRAWS     256
#define SAMPLE_DRAWS_MAX 100000
#define GAIN_MIN         0.9  /* of a new dictionary's ratio over the current one's */
#define SHORT_GAIN_MIN   0.98 /* the same, and of its ratio alone, where memory is short */
#define DRIFT            1.25 /* of the surveyed ratio over the expected one */

#define ROOM_PERCENT          90 /* of the limit; below it there is room for decompressing */
#define SMALL_SAVINGS_PERCENT 3  /* more than a dictionary saves that misses SHORT_GAIN_MIN */

#define VISITS_PER_CHANGE    20 /* so many are worth it */
#define REST_US_PER_VISIT    5  /* for each of the others */
#define LOAD_SURVEY_KEYS     4096
#define LOAD_KEYS_PER_BUCKET 4 /* so that older keys are compressed as fast as new ones come */
#define LOAD_DRAWS_PER_KEY   4

/* --- memory --- */

int64_t rounds_percent_of_limit(const struct compression *c, unsigned percent) {
    must(percent <= 100);
    return (int64_t)(budget_compression_limit(c->parts.keyspace->budget) / 100 * percent);
}

bool rounds_memory_is_above(const struct compression *c, unsigned percent) {
    return c->parts.keyspace->account->used > rounds_percent_of_limit(c, percent);
}

/* Whether there is memory to spare for decompressing. Unless compression is off, there is none while a load,
 * an import or a slot move has more data to bring. */
static bool has_room(const struct compression *c) {
    bool expects_data = c->urgent.pending || (c->margin.open && !c->parts.keyspace->budget->unlimited);
    return (!expects_data || c->scope == COMPRESS_NOTHING) && !rounds_memory_is_above(c, ROOM_PERCENT);
}

/* The module's own memory must not cause an eviction or an OOM error. */
static void count_own_memory(struct compression *c) {
    size_t bytes = c->dictionary_count * mem_good_size(sizeof(struct dictionary)) +
                   (c->encoder ? value_encoder_memory() : 0) + (c->training ? training_memory() : 0);
    budget_book(c->parts.keyspace->budget, ACCOUNT_BUFFERS, &c->booked_bytes, bytes);
}

static struct compression_totals totals_without(const struct compression *c,
                                                const struct dictionary *skipped) {
    struct compression_totals t = {0};
    for (size_t i = 0; i < c->dictionary_count; i++) {
        const struct dictionary *d = c->dictionaries[i];
        if (d == skipped) continue;
        t.strings += dictionary_values(d);
        t.original_bytes += __atomic_load_n(&d->original_bytes, __ATOMIC_RELAXED);
        t.stored_bytes += __atomic_load_n(&d->stored_bytes, __ATOMIC_RELAXED);
    }
    /* A helper thread may be freeing values between the readings. */
    t.saved_bytes = t.original_bytes > t.stored_bytes ? t.original_bytes - t.stored_bytes : 0;
    return t;
}

struct compression_totals rounds_totals(const struct compression *c) {
    return totals_without(c, NULL);
}

/* --- dictionaries --- */

static struct dictionary *current_dictionary(const struct compression *c) {
    return c->encoder ? value_encoder_dictionary(c->encoder) : NULL;
}

static bool has_retired(const struct compression *c) {
    return c->dictionary_count > (c->encoder != NULL);
}

static bool is_unused(const struct compression *c) {
    return c->encoder && dictionary_values(current_dictionary(c)) == 0;
}

static bool is_too_old(const struct compression *c) {
    return c->encoder && rounds_now_us(c) - c->trained_us >= LIFETIME_PERIODS * c->period_us;
}

void rounds_drop_unused(struct compression *c) {
    for (size_t i = c->dictionary_count; i-- > 0;) {
        struct dictionary *d = c->dictionaries[i];
        if (d == current_dictionary(c) || dictionary_values(d) > 0) continue;
        dictionary_release(d);
        c->dictionaries[i] = c->dictionaries[--c->dictionary_count];
    }
    c->has_excluded &= has_retired(c);
    count_own_memory(c);
}

static void retire(struct compression *c) {
    value_encoder_destroy(&c->encoder);
    c->sampled_databases = 0;
    c->poor_renewals = 0;
    rounds_drop_unused(c);
}

static void adopt(struct compression *c, struct training_result result) {
    retire(c);
    must(c->dictionary_count < COMPRESSION_DICTIONARIES_MAX);
    c->encoder = result.encoder;
    dictionary_hold(current_dictionary(c));
    c->dictionaries[c->dictionary_count++] = current_dictionary(c);
    c->expected_ratio = result.ratio;
    c->trained_us = rounds_now_us(c);
    c->sampled_databases = c->survey.databases;
    c->swept = false;
    c->load.sweep = (struct sweep){0};
    log_notice(c->parts.log, "Trained a dictionary that compresses sampled strings to %.0f%% of their size",
               100 * result.ratio);
}

/* --- resting --- */

static void rest(struct compression *c, int64_t for_us) {
    training_destroy(&c->training);
    count_own_memory(c);
    if (c->urgent.running && !c->urgent.tried) c->urgent.start_bytes = budget_used(c->parts.keyspace->budget);
    c->urgent.finished = c->urgent.running;
    c->urgent.running = false;
    c->phase = COMPRESSION_RESTING;
    c->rest_until_us = rounds_now_us(c) + for_us;
}

/* Ends the round, and forgets what earlier trainings found. */
static void start_over(struct compression *c) {
    c->train_after_us = c->backoff_periods = 0;
    c->incompressible = c->urgent.tried = false;
    rest(c, c->period_us / 10);
    c->urgent.finished = false;
}

/* --- sweeping --- */

static bool sweep_is_due(const struct compression *c) {
    if (has_retired(c) || c->encoder == NULL) return has_retired(c);
    if (c->urgent.running) return true;
    return c->scope == COMPRESS_ALL ? c->survey.untried || !c->swept : has_room(c);
}

static void sweep_or_rest(struct compression *c) {
    if (!sweep_is_due(c)) {
        rest(c, c->period_us);
        return;
    }
    c->sweep = (struct sweep){0};
    c->urgent.freed_bytes = 0;
    c->phase = COMPRESSION_SWEEPING;
}

/* The retired dictionaries save too little to get a new one. They must go all the same. */
static bool savings_are_small(const struct compression *c) {
    return totals_without(c, current_dictionary(c)).saved_bytes <
           TRAINING_DATA_BYTES_MIN + (uint64_t)rounds_percent_of_limit(c, SMALL_SAVINGS_PERCENT);
}

/* Whether excluded keys may be decompressed. If that costs little memory, it is done even when memory is
 * short, so that a few excluded keys do not stop the compression of all other keys. */
static bool excluded_may_grow(const struct compression *c) {
    return rounds_users(c) && (has_room(c) || (c->encoder && savings_are_small(c)));
}

static struct sweep_rules present_rules(const struct compression *c) {
    bool compresses = c->scope == COMPRESS_ALL || c->urgent.running;
    if (!compresses && has_room(c)) return (struct sweep_rules){.may_grow = true};
    return (struct sweep_rules){.users = rounds_users(c),
                                .encoder = c->encoder,
                                .excluded_may_grow = excluded_may_grow(c),
                                .retry = !c->swept,
                                .at_once = c->urgent.running,
                                .only_compressed = !compresses || rounds_await_excluded(c),
                                .may_grow = c->encoder || has_room(c) ||
                                            (c->scope != COMPRESS_NOTHING && savings_are_small(c))};
}

static void end_sweep(struct compression *c) {
    if (c->scope != COMPRESS_ALL && is_unused(c)) retire(c);
    rounds_drop_unused(c);
    if (rounds_users(c) && has_retired(c) && !excluded_may_grow(c) && rounds_memory_is_above(c, ROOM_PERCENT))
        c->needs_excluded = true;
    bool short_of_memory = c->scope == COMPRESS_NOTHING && has_retired(c) && !has_room(c);
    if (short_of_memory && !c->short_of_memory)
        log_warning(c->parts.log,
                    "String compression is off, but some strings stay compressed until they are "
                    "written or there is more memory. A restart or full sync loads them at full size, "
                    "and can then evict keys or refuse writes. Raise maxmemory, or set "
                    "string-compression to auto.");
    c->short_of_memory = short_of_memory;
    int64_t in_vain = (int64_t)c->sweep.visited - (int64_t)c->sweep.changed * VISITS_PER_CHANGE;
    int64_t rest_us =
        c->encoder && !c->swept ? 0 : in_vain * REST_US_PER_VISIT; /* the first one only marks */
    c->swept = true;
    rest(c, rest_us > c->period_us ? rest_us : c->period_us);
}

static void sweep(struct compression *c) {
    struct sweep_rules rules = present_rules(c);
    int64_t before = c->parts.keyspace->account->used;
    bool more = sweep_step(&c->sweep, c->parts.keyspace, &rules);
    c->urgent.freed_bytes += before - c->parts.keyspace->account->used;
    if (!more) end_sweep(c);
}

/* --- surveying and training --- */

static bool is_worth_having(const struct compression *c, struct training_result result) {
    bool is_needed =
        (c->urgent.running || c->dictionary_count) && rounds_memory_is_above(c, ROUNDS_SHORT_PERCENT);
    if (result.ratio > (is_needed ? SHORT_GAIN_MIN : TRAINING_RATIO_MAX)) return false;
    return c->encoder == NULL ||
           result.ratio <= result.rival_ratio * (c->urgent.running ? SHORT_GAIN_MIN : GAIN_MIN);
}

static void on_trained(void *owner, struct training_result result) {
    struct compression *c = owner;
    training_destroy(&c->training);
    c->trainings++;
    bool is_poor = result.ratio * SHORT_GAIN_MIN > result.rival_ratio;
    if (is_too_old(c) && !(is_poor && ++c->poor_renewals < RENEWAL_TRIES)) retire(c);
    if (is_worth_having(c, result)) {
        adopt(c, result);
        c->backoff_periods = 0;
    } else {
        value_encoder_destroy(&result.encoder);
        c->expected_ratio = result.rival_ratio;
    }
    c->incompressible = c->encoder == NULL;
    c->backoff_periods = c->backoff_periods ? 2 * c->backoff_periods : BACKOFF_PERIODS_MIN;
    if (c->backoff_periods > BACKOFF_PERIODS_MAX) c->backoff_periods = BACKOFF_PERIODS_MAX;
    c->train_after_us = rounds_now_us(c) + c->backoff_periods * c->period_us;
    c->next_us = 0;
    count_own_memory(c);
    sweep_or_rest(c);
}

static bool training_is_due(const struct compression *c) {
    if (c->dictionary_count == COMPRESSION_DICTIONARIES_MAX) return false;
    if (is_too_old(c)) return true;
    if (rounds_now_us(c) < c->train_after_us) return false;
    return c->encoder == NULL ||
           (double)c->survey.stored_bytes > (double)c->survey.tried_bytes * c->expected_ratio * DRIFT;
}

static void begin_survey(struct compression *c) {
    c->survey = (struct survey){.only_compressed = c->scope != COMPRESS_ALL, .users = rounds_users(c)};
    c->phase = COMPRESSION_SURVEYING;
}

static void begin_sampling(struct compression *c) {
    c->training = training_create();
    count_own_memory(c);
    c->phase = COMPRESSION_SAMPLING;
}

/* Strings that there is no room to decompress keep a dictionary, even if they would not get a first one. */
static bool has_enough_data(const struct compression *c) {
    return survey_total_bytes(&c->survey) >= ROUNDS_DATA_BYTES_MIN ||
           (rounds_memory_is_above(c, ROUNDS_SHORT_PERCENT) &&
            (!c->survey.users || c->survey.candidate_bytes) &&
            rounds_totals(c).original_bytes >= TRAINING_DATA_BYTES_MIN);
}

static void end_survey(struct compression *c) {
    bool enough = has_enough_data(c);
    if (enough && training_is_due(c)) {
        begin_sampling(c);
        return;
    }
    if (is_too_old(c) || (!enough && is_unused(c))) retire(c);
    if (!enough) c->incompressible = false;
    sweep_or_rest(c);
}

/* A step of surveying or sampling. */
static void draw(struct compression *c) {
    survey_draw(&c->survey, c->parts.keyspace, c->training);
    if (c->phase == COMPRESSION_SURVEYING) {
        if (c->survey.draws == SURVEY_DRAWS) end_survey(c);
    } else if (training_is_full(c->training) || c->survey.draws >= SAMPLE_DRAWS_MAX) {
        if (c->urgent.running && survey_total_bytes(&c->survey) < TRAINING_DATA_BYTES_MIN) {
            training_destroy(&c->training);
            count_own_memory(c);
            sweep_or_rest(c);
            return;
        }
        c->phase = COMPRESSION_TRAINING;
        training_start(c->training, c->parts.io, current_dictionary(c), on_trained, c);
    }
}

/* --- rounds --- */

static bool survey_is_due(const struct compression *c) {
    if (c->scope == COMPRESS_ALL)
        return c->dictionary_count || keyspace_count(c->parts.keyspace) >= ROUNDS_KEYS_MIN;
    return c->scope == COMPRESS_TO_FIT && c->dictionary_count && !has_room(c);
}

void rounds_begin_if_due(struct compression *c) {
    if (c->phase != COMPRESSION_RESTING || rounds_now_us(c) < c->rest_until_us) return;
    if (survey_is_due(c))
        begin_survey(c);
    else
        sweep_or_rest(c);
}

bool rounds_begin_urgent(struct compression *c) {
    must(c->scope != COMPRESS_NOTHING);
    if (c->urgent.running || c->phase == COMPRESSION_TRAINING) return false;
    rest(c, 0);
    c->load.keys = 0;
    c->load.until_us = 0;
    c->urgent.running = true;
    c->survey = (struct survey){.users = rounds_users(c)};
    if (c->dictionary_count == COMPRESSION_DICTIONARIES_MAX)
        sweep_or_rest(c);
    else
        begin_sampling(c);
    return true;
}

void rounds_step(struct compression *c) {
    must(rounds_have_steps(c));
    if (c->phase == COMPRESSION_SWEEPING)
        sweep(c);
    else
        draw(c);
}

/* --- the scope --- */

uint64_t rounds_restrictions(const struct compression *c) {
    return c->conf.mode == COMPRESSION_AUTO ? acl_restrictions_digest(c->parts.acl) : 0;
}

/* Retires the current dictionary when the users' key patterns have changed. It may hold fragments of values
 * that are excluded from now on, or lack samples of compressed values that were excluded until now. */
static void follow_restrictions(struct compression *c) {
    c->restrictions = rounds_restrictions(c);
    c->needs_excluded = false;
    if (c->restrictions == 0 && !c->has_excluded) return;
    c->has_excluded = c->restrictions && c->dictionary_count;
    if (c->has_excluded)
        log_warning(c->parts.log,
                    "A user is restricted to certain keys, so only strings that all such users may read stay "
                    "compressed. Memory use can grow by up to %llu bytes. Set string-compression to yes to "
                    "compress all strings.",
                    (unsigned long long)rounds_totals(c).saved_bytes);
    retire(c);
}

void rounds_check_scope(struct compression *c) {
    bool users_changed = rounds_restrictions(c) != c->restrictions;
    if (users_changed) follow_restrictions(c);
    enum compression_scope scope = c->needs_excluded ? COMPRESS_TO_FIT : COMPRESS_ALL;
    if (c->conf.mode == COMPRESSION_NO) scope = COMPRESS_NOTHING;
    if (scope == c->scope && !users_changed) return;
    if (scope == COMPRESS_TO_FIT)
        log_warning(
            c->parts.log,
            "Strings of all keys are compressed although a user is restricted to certain keys, because "
            "the data would not fit otherwise. New writes stay uncompressed meanwhile. Raise "
            "maxmemory, or set string-compression to yes or no.");
    c->scope = scope;
    c->short_of_memory = c->swept = false;
    c->urgent.debt_bytes = 0;
    if (scope != COMPRESS_ALL) retire(c);
    must(!rounds_users(c) || c->encoder == NULL);
    start_over(c);
}

/* --- keys that come and go --- */

void rounds_compress_at_once(const struct compression *c, const struct table_pos *pos) {
    if (c->encoder)
        sweep_entry(*pos,
                    &(struct sweep_rules){.users = rounds_users(c), .encoder = c->encoder, .at_once = true});
}

void rounds_follow_loader(struct compression *c, const struct table_pos *pos) {
    rounds_compress_at_once(c, pos);
    if (c->urgent.running || c->scope != COMPRESS_ALL) return;
    c->load.until_us = rounds_now_us(c) + ROUNDS_LOOK_US;
    if (c->load.keys++ == 0) c->load.sweep = (struct sweep){0};
    if (c->encoder) {
        struct sweep_rules rules = {.users = rounds_users(c), .encoder = c->encoder, .at_once = true};
        if (c->load.keys % LOAD_KEYS_PER_BUCKET == 0) sweep_step(&c->load.sweep, c->parts.keyspace, &rules);
    } else if (c->phase == COMPRESSION_SURVEYING || c->phase == COMPRESSION_SAMPLING) {
        for (int i = 0; i < LOAD_DRAWS_PER_KEY && rounds_have_steps(c) && c->phase != COMPRESSION_SWEEPING;
             i++)
            draw(c);
    } else if (c->phase != COMPRESSION_TRAINING && c->load.keys % LOAD_SURVEY_KEYS == 1 &&
               training_is_due(c)) {
        begin_survey(c);
    }
}

bool rounds_forget_database(struct compression *c, const struct database *db) {
    uint64_t bit = survey_database_bit(db);
    if (c->sampled_databases & bit)
        retire(c);
    else if (!(c->survey.databases & bit) || (c->encoder && c->training == NULL))
        return false;
    start_over(c);
    return true;
}
