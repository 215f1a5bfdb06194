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
 * Data that fitted in memory must fit again after a restart or a full sync. So what was loaded is not evicted
 * before compression has done all it can: a load that ends near the limit is followed by urgent rounds, until
 * the data fits or a round gains nothing, and until then its excess does not count towards maxmemory. An
 * urgent round always trains, compresses every string at once, and does not pause.
 *
 * Two more measures keep the peak low. A snapshot's loader that has filled half of the memory drives the
 * phases itself, key by key. And loading a file waits for an urgent round when it exceeds the limit.
 *
 * Values also arrive while clients are served: from a primary, a restore or a slot move. Near the limit each
 * is compressed at once, if there is a dictionary. A better dictionary may be possible, so their bytes are
 * counted as a debt. With a debt, urgent rounds begin when memory has grown further. If memory passes the
 * limit before they end, writes wait and no key is evicted, but only while the sweep frees memory at a useful
 * rate.
 */
#include "server/compression/compression.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/num.h"
#include "common/conf/conf.h"
#include "common/io/io.h"
#include "server/acl/acl.h"
#include "server/keyspace/arrival.h"
#include "server/keyspace/background/evict.h"
#include "server/loop/loop.h"
#include "server/types/string/string.h"

#define PERIOD_US           10000000
#define LIFETIME_PERIODS    8640 /* of a dictionary: a day */
#define BACKOFF_PERIODS_MIN 6
#define BACKOFF_PERIODS_MAX 360
#define LOOK_US             100000 /* between two looks at the option and the users, while resting */

#define KEYS_MIN         1000
#define DATA_BYTES_MIN   ((size_t)4 << 20) /* less does not pay for an encoder */
#define SURVEY_DRAWS     256
#define SAMPLE_DRAWS_MAX 100000
#define GAIN_MIN         0.9  /* of a new dictionary's ratio over the current one's */
#define DRIFT            1.25 /* of the surveyed ratio over the expected one */

#define SLICE_US_MIN         50
#define SLICE_US_MAX         200
#define BUSY_PAUSES          7 /* slices of pause for one of work, while commands run; otherwise one */
#define STEPS_UNMEASURED     64
#define VISITS_PER_CHANGE    20 /* so many are worth it */
#define REST_US_PER_VISIT    5  /* for each of the others */
#define LOAD_SURVEY_KEYS     4096
#define LOAD_KEYS_PER_BUCKET 4 /* so that older keys are compressed as fast as new ones come */
#define LOAD_DRAWS_PER_KEY   4

#define URGENT_PERCENT         80 /* of the limit; a load that ends below it needs no urgent round */
#define URGENT_GAIN_MIN        0.98
#define URGENT_REPEAT_SHARE    64 /* a round that frees one part in so many is worth another */
#define URGENT_GROWTH_SHARE    8  /* memory may grow by this part between rounds, and during the last ones */
#define ARRIVAL_GROWTH_SHARE   32 /* after arrivals, a round is due when memory has grown by this part */
#define WAITED_VISITS_MIN      20000 /* writes wait for so many visits of a sweep, whatever it frees */
#define WAITED_BYTES_PER_VISIT 4     /* and for one more for so many bytes that it has freed */

static const struct conf_choice modes[] = {
    {"auto", COMPRESSION_AUTO}, {"yes", COMPRESSION_YES}, {"no", COMPRESSION_NO}, {NULL, 0}};

static const struct conf_option options[] = {
    CONF_OPT_ENUM("string-compression", struct compression_conf, mode, modes, "auto"),
};

static void compression_register_options(void *self, struct conf *conf) {
    struct compression *c = self;
    conf_register(conf, options, CONF_COUNT(options), &c->conf, c);
}

static int64_t now_us(const struct compression *c) {
    return io_now_us(c->parts.io);
}

/* --- memory --- */

static int64_t percent_of_limit(const struct compression *c, unsigned percent) {
    const struct keyspace *ks = c->parts.keyspace;
    uint64_t limit = c->parts.machine_bytes;
    if (ks->conf.maxmemory && ks->conf.maxmemory < limit) limit = ks->conf.maxmemory;
    return (int64_t)(limit / 100 * percent);
}

static bool memory_is_above(const struct compression *c, unsigned percent) {
    return c->parts.keyspace->account->used > percent_of_limit(c, percent);
}

/* The module's own memory must not cause an eviction or an OOM error. */
static void count_own_memory(struct compression *c) {
    size_t bytes = c->dictionary_count * mem_good_size(sizeof(struct dictionary)) +
                   (c->encoder ? value_encoder_memory() : 0) + (c->training ? training_memory() : 0) +
                   c->urgent.grace_bytes;
    evict_exempt(c->parts.keyspace, &c->own_memory, bytes);
}

/* --- dictionaries --- */

static struct dictionary *current_dictionary(const struct compression *c) {
    return c->encoder ? value_encoder_dictionary(c->encoder) : NULL;
}

static bool has_retired(const struct compression *c) {
    return c->dictionary_count > (c->encoder != NULL);
}

static bool is_too_old(const struct compression *c) {
    return c->encoder && now_us(c) - c->trained_us >= LIFETIME_PERIODS * c->period_us;
}

static void drop_unused(struct compression *c) {
    for (size_t i = c->dictionary_count; i-- > 0;) {
        struct dictionary *d = c->dictionaries[i];
        if (d == current_dictionary(c) || dictionary_values(d) > 0) continue;
        dictionary_release(d);
        c->dictionaries[i] = c->dictionaries[--c->dictionary_count];
    }
    count_own_memory(c);
}

static void retire(struct compression *c) {
    value_encoder_destroy(&c->encoder);
    c->sampled_databases = 0;
    drop_unused(c);
}

static void adopt(struct compression *c, struct training_result result) {
    retire(c);
    must(c->dictionary_count < COMPRESSION_DICTIONARIES_MAX);
    c->encoder = result.encoder;
    dictionary_hold(current_dictionary(c));
    c->dictionaries[c->dictionary_count++] = current_dictionary(c);
    c->expected_ratio = result.ratio;
    c->trained_us = now_us(c);
    c->sampled_databases = c->survey.databases;
    c->swept = false;
    c->load.sweep = (struct sweep){0};
    log_notice(c->parts.log, "Trained a dictionary that compresses sampled strings to %.0f%% of their size",
               100 * result.ratio);
}

/* --- the phases --- */

static void rest(struct compression *c, int64_t for_us) {
    training_destroy(&c->training);
    count_own_memory(c);
    if (c->urgent.running && !c->urgent.tried) c->urgent.used_bytes = c->parts.keyspace->account->used;
    c->urgent.running = false;
    c->phase = COMPRESSION_RESTING;
    c->rest_until_us = now_us(c) + for_us;
}

/* Ends the round, and forgets what earlier trainings found. */
static void start_over(struct compression *c) {
    c->train_after_us = c->backoff_periods = 0;
    c->incompressible = c->urgent.tried = false;
    rest(c, c->period_us / 10);
}

static void begin_survey(struct compression *c) {
    c->survey = (struct survey){0};
    c->phase = COMPRESSION_SURVEYING;
}

static void sweep_or_rest(struct compression *c) {
    if (!has_retired(c) && !(c->encoder && (c->survey.untried || !c->swept || c->urgent.running))) {
        rest(c, c->period_us);
        return;
    }
    c->sweep = (struct sweep){0};
    c->urgent.freed_bytes = 0;
    c->phase = COMPRESSION_SWEEPING;
}

static void on_trained(void *owner, struct training_result result) {
    struct compression *c = owner;
    training_destroy(&c->training);
    c->trainings++;
    if (is_too_old(c)) retire(c);
    double gain_min = c->urgent.running ? URGENT_GAIN_MIN : GAIN_MIN;
    if (result.ratio <= TRAINING_RATIO_MAX &&
        (c->encoder == NULL || result.ratio <= result.rival_ratio * gain_min)) {
        adopt(c, result);
        c->backoff_periods = 0;
    } else {
        value_encoder_destroy(&result.encoder);
        c->expected_ratio = result.rival_ratio;
    }
    c->incompressible = c->encoder == NULL;
    c->backoff_periods = c->backoff_periods ? 2 * c->backoff_periods : BACKOFF_PERIODS_MIN;
    if (c->backoff_periods > BACKOFF_PERIODS_MAX) c->backoff_periods = BACKOFF_PERIODS_MAX;
    c->train_after_us = now_us(c) + c->backoff_periods * c->period_us;
    c->next_us = 0;
    count_own_memory(c);
    sweep_or_rest(c);
}

static bool training_is_due(const struct compression *c) {
    if (c->dictionary_count == COMPRESSION_DICTIONARIES_MAX) return false;
    if (is_too_old(c)) return true;
    if (now_us(c) < c->train_after_us) return false;
    return c->encoder == NULL ||
           (double)c->survey.stored_bytes > (double)c->survey.tried_bytes * c->expected_ratio * DRIFT;
}

static void end_survey(struct compression *c) {
    bool enough = survey_total_bytes(&c->survey) >= DATA_BYTES_MIN;
    if (enough && training_is_due(c)) {
        c->training = training_create();
        count_own_memory(c);
        c->phase = COMPRESSION_SAMPLING;
        return;
    }
    if (is_too_old(c) || (c->encoder && !enough && dictionary_values(current_dictionary(c)) == 0)) retire(c);
    if (!enough) c->incompressible = false;
    sweep_or_rest(c);
}

/* A step of surveying or sampling. `db` is as for survey_draw. */
static void draw(struct compression *c, struct database *db) {
    survey_draw(&c->survey, c->parts.keyspace, db, c->training);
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

static void sweep(struct compression *c) {
    struct sweep_rules rules = {.encoder = c->encoder,
                                .retry = !c->swept,
                                .at_once = c->urgent.running,
                                .may_grow = !c->urgent.running && !memory_is_above(c, 90)};
    int64_t before = c->parts.keyspace->account->used;
    bool more = sweep_step(&c->sweep, c->parts.keyspace, &rules);
    c->urgent.freed_bytes += before - c->parts.keyspace->account->used;
    if (more) return;

    drop_unused(c);
    bool short_of_memory = has_retired(c) && !rules.may_grow;
    if (short_of_memory && !c->short_of_memory && !c->allowed)
        log_warning(c->parts.log,
                    "String compression is off, but some strings stay compressed until they are "
                    "written or there is more memory. A restart or full sync loads them at full size, "
                    "and can then evict keys or refuse writes. Raise maxmemory, or set "
                    "string-compression to yes.");
    c->short_of_memory = short_of_memory;
    int64_t in_vain = (int64_t)c->sweep.visited - (int64_t)c->sweep.changed * VISITS_PER_CHANGE;
    int64_t rest_us =
        c->encoder && !c->swept ? 0 : in_vain * REST_US_PER_VISIT; /* the first one only marks */
    c->swept = true;
    rest(c, rest_us > c->period_us ? rest_us : c->period_us);
}

static void end_rest(struct compression *c) {
    if (c->allowed && (c->encoder || keyspace_count(c->parts.keyspace) >= KEYS_MIN))
        begin_survey(c);
    else
        sweep_or_rest(c);
}

static bool has_steps(const struct compression *c) {
    return c->phase != COMPRESSION_RESTING && c->phase != COMPRESSION_TRAINING;
}

static void step(struct compression *c) {
    if (c->phase == COMPRESSION_SWEEPING)
        sweep(c);
    else
        draw(c, NULL);
}

/* The size of a compressed value tells what the dictionary holds. So a user who may write some keys could
 * test guesses about the others, and `auto` compresses only while there is no such user. */
static void check_allowed(struct compression *c) {
    bool allowed = c->conf.mode == COMPRESSION_YES ||
                   (c->conf.mode == COMPRESSION_AUTO && !acl_restricts_keys(c->parts.acl));
    if (allowed == c->allowed) return;
    if (c->encoder && c->conf.mode == COMPRESSION_AUTO)
        log_warning(c->parts.log,
                    "A user is restricted to certain keys, so string compression stops and memory "
                    "use will grow. Set string-compression to yes to keep compressing.");
    c->allowed = allowed;
    c->short_of_memory = false;
    retire(c);
    start_over(c);
}

/* --- making loaded data fit --- */

static bool is_loading(const struct compression *c) {
    return *c->parts.loading || *c->parts.loading_shadow;
}

static void set_grace(struct compression *c, int64_t bytes) {
    c->urgent.grace_bytes = bytes > 0 ? (size_t)bytes : 0;
    count_own_memory(c);
}

/* The grace leaves room for the clients that connect and write before the rounds have ended. */
static void note_loaded(struct compression *c) {
    const struct keyspace *ks = c->parts.keyspace;
    uint64_t limit = ks->conf.maxmemory, wanted = (uint64_t)ks->account->used + limit / URGENT_GROWTH_SHARE;
    check_allowed(c);
    c->urgent.pending = c->urgent.loaded = true;
    c->urgent.tried = false;
    c->next_us = 0;
    set_grace(c, c->allowed && limit && wanted > limit ? (int64_t)(wanted - limit) : 0);
}

static void begin_urgent_round(struct compression *c) {
    if (c->urgent.running || c->phase == COMPRESSION_TRAINING) return;
    rest(c, 0);
    c->load.keys = 0;
    c->load.until_us = 0;
    c->urgent.running = true;
    c->urgent.tried = !is_loading(c);
    c->urgent.used_bytes = c->parts.keyspace->account->used;
    c->survey = (struct survey){0};
    if (c->dictionary_count == COMPRESSION_DICTIONARIES_MAX) {
        sweep_or_rest(c);
        return;
    }
    c->training = training_create();
    count_own_memory(c);
    c->phase = COMPRESSION_SAMPLING;
}

static bool urgent_round_is_due(const struct compression *c) {
    if (!c->allowed || (c->urgent.loaded && keyspace_count(c->parts.keyspace) < KEYS_MIN)) return false;
    if (!c->urgent.tried) return memory_is_above(c, URGENT_PERCENT);
    int64_t freed = c->urgent.used_bytes - c->parts.keyspace->account->used;
    return memory_is_above(c, 100) && freed > c->urgent.used_bytes / URGENT_REPEAT_SHARE;
}

static void warn_of_excess(const struct compression *c, uint64_t excess) {
    log_warning(
        c->parts.log,
        "The loaded data exceeds maxmemory by %llu bytes, so keys will be evicted or writes refused. %s",
        (unsigned long long)excess,
        c->allowed ? "Raise maxmemory."
        : c->conf.mode == COMPRESSION_NO
            ? "String compression is off. Raise maxmemory, or set string-compression to yes."
            : "Strings are not compressed, because a user is restricted to certain keys. Raise "
              "maxmemory, or set string-compression to yes.");
}

/* What counts towards maxmemory. */
static int64_t counted_bytes(const struct keyspace *ks) {
    return ks->account->used - (int64_t)evict_uncounted_bytes(ks);
}

/* Too few bytes are not worth a training. */
static bool has_debt(const struct compression *c) {
    return c->urgent.debt_bytes >= (c->encoder ? 1 : TRAINING_DATA_BYTES_MIN);
}

/* The keyspace and the loop compare used memory with numbers that are kept current here. */
static void watch_memory(struct compression *c) {
    struct keyspace *ks = c->parts.keyspace;
    int64_t near = percent_of_limit(c, URGENT_PERCENT);
    /* Memory that only swings must not start a training on each rise. */
    int64_t low = now_us(c) < c->train_after_us ? c->urgent.least_bytes / 2 : c->urgent.least_bytes;
    if (counted_bytes(ks) < low) c->urgent.least_bytes = counted_bytes(ks);
    int64_t from = near > c->urgent.least_bytes ? near : c->urgent.least_bytes;
    c->urgent.due_bytes = from + from / ARRIVAL_GROWTH_SHARE;
    /* Eviction may wait for the rounds only if they are due before memory reaches the limit. */
    if (!c->urgent.pending)
        ks->compression_makes_room = has_debt(c) && (uint64_t)c->urgent.due_bytes < ks->conf.maxmemory;
    ks->compress_above = c->allowed && ks->conf.maxmemory && !has_debt(c) ? 0 : near;
}

static void end_urgent_rounds(struct compression *c) {
    struct keyspace *ks = c->parts.keyspace;
    bool loaded = c->urgent.loaded;
    c->urgent.pending = c->urgent.loaded = ks->compression_makes_room = false;
    c->urgent.used_bytes = 0;
    set_grace(c, 0);
    c->urgent.least_bytes = counted_bytes(ks);
    watch_memory(c);
    if (loaded && evict_excess(ks)) warn_of_excess(c, evict_excess(ks));
    if (!loaded) evict_ask(ks);
}

static bool is_worth_waiting_for(const struct compression *c) {
    if (c->urgent.loaded || c->urgent.limit_changed) return false;
    return c->phase != COMPRESSION_SWEEPING ||
           (int64_t)c->sweep.visited <= WAITED_VISITS_MIN + c->urgent.freed_bytes / WAITED_BYTES_PER_VISIT;
}

/* Begins the next urgent round, or ends them. */
static void follow_load(struct compression *c) {
    if (!c->urgent.pending || is_loading(c)) return;
    if (!c->urgent.running && urgent_round_is_due(c))
        begin_urgent_round(c);
    else if (!c->urgent.running)
        end_urgent_rounds(c);
    c->parts.keyspace->compression_makes_room = c->urgent.pending && is_worth_waiting_for(c);
}

static bool debt_is_due(const struct compression *c) {
    const struct keyspace *ks = c->parts.keyspace;
    return has_debt(c) && !c->urgent.pending && ks->account->used > c->urgent.due_bytes &&
           counted_bytes(ks) > c->urgent.due_bytes;
}

/* A string has arrived that may need a better dictionary, or any at all. */
static void note_debt(struct compression *c, const struct entry *e) {
    if (has_debt(c) || is_loading(c)) return;
    c->urgent.debt_bytes += string_len(e);
    if (has_debt(c)) watch_memory(c);
}

void compression_file_progressed(struct compression *c) {
    if (!c->urgent.pending && !memory_is_above(c, 50)) return;
    note_loaded(c);
    int64_t next_bytes = c->urgent.used_bytes + c->urgent.used_bytes / URGENT_GROWTH_SHARE;
    if (is_loading(c) && memory_is_above(c, 100) && c->parts.keyspace->account->used > next_bytes &&
        urgent_round_is_due(c))
        begin_urgent_round(c);
    follow_load(c);
}

/* --- the loop --- */

/* Returns how long the steps took. */
static int64_t run_steps(struct compression *c, int64_t budget_us) {
    if (!c->parts.measured) {
        for (int i = 0; i < STEPS_UNMEASURED && has_steps(c); i++)
            step(c);
        return budget_us;
    }
    int64_t start_us = clock_monotonic_us(), took_us = 0;
    for (; has_steps(c) && took_us < budget_us; took_us = clock_monotonic_us() - start_us)
        step(c);
    return took_us;
}

static void compression_run_slice(struct compression *c) {
    int64_t now = now_us(c);
    c->next_us = now + num_clamp(c->period_us, 1, LOOK_US);
    check_allowed(c);
    drop_unused(c);
    watch_memory(c);
    if (debt_is_due(c)) {
        c->urgent.pending = true;
        c->urgent.tried = c->urgent.limit_changed = false;
        c->urgent.debt_bytes = 0;
    }
    follow_load(c);
    if (now < c->load.until_us || c->phase == COMPRESSION_TRAINING) return;
    c->load.keys = 0;
    if (c->phase == COMPRESSION_RESTING && now >= c->rest_until_us) end_rest(c);
    if (!has_steps(c)) return;

    if (c->urgent.running) {
        run_steps(c, SLICE_US_MAX);
        follow_load(c);
        c->next_us = now;
        return;
    }
    int64_t pauses = *c->parts.commands == c->ran_commands ? 1 : BUSY_PAUSES;
    int64_t took_us = run_steps(
        c, pauses == 1 ? SLICE_US_MAX : num_clamp((now - c->ran_us) / pauses, SLICE_US_MIN, SLICE_US_MAX));
    c->ran_us = now + took_us;
    c->ran_commands = *c->parts.commands;
    c->next_us = c->ran_us + pauses * (pauses == 1 ? took_us : num_clamp(took_us, 0, SLICE_US_MIN));
}

/* --- told by the keyspace --- */

static void on_flush(void *owner, const struct database *db) {
    struct compression *c = owner;
    uint64_t bit = survey_database_bit(db);
    if (c->sampled_databases & bit)
        retire(c);
    else if (!(c->survey.databases & bit) || (c->encoder && c->training == NULL))
        return;
    start_over(c);
}

/* An operator who lowers the limit expects keys to be evicted now. */
static void on_limit_changed(void *owner) {
    struct compression *c = owner;
    c->urgent.debt_bytes = 0;
    c->urgent.limit_changed = true;
    c->parts.keyspace->compression_makes_room = false;
    watch_memory(c);
}

static void compress_at_once(const struct compression *c, const struct table_pos *pos) {
    if (c->encoder) sweep_entry(*pos, &(struct sweep_rules){.encoder = c->encoder, .at_once = true});
}

static bool accepts(void *owner, const struct entry *e) {
    const struct compression *c = owner;
    return c->allowed && string_may_compress(e) && entry_encoding(e) != ENC_COMPRESSED;
}

/* The key may hold another value by now. */
static void on_arrival(void *owner, const struct table_pos *pos) {
    struct compression *c = owner;
    if (!accepts(c, table_item(*pos))) return;
    note_debt(c, table_item(*pos));
    if (memory_is_above(c, URGENT_PERCENT)) compress_at_once(c, pos);
}

static void on_load(void *owner, struct database *db, const struct table_pos *pos) {
    struct compression *c = owner;
    if (c->parts.keyspace->account->used > c->parts.keyspace->compress_above && accepts(c, table_item(*pos)))
        note_debt(c, table_item(*pos));
    if (c->load.keys == 0 && !memory_is_above(c, 50)) return;
    if (is_loading(c))
        note_loaded(c);
    else /* a slot move, which is refused if it does not fit */
        check_allowed(c);
    if (!c->allowed) return;
    if (c->urgent.running) {
        compress_at_once(c, pos);
        return;
    }
    c->load.until_us = now_us(c) + LOOK_US;
    if (c->load.keys++ == 0 || c->load.sweep.db_index != db->index)
        c->load.sweep = (struct sweep){.db_index = db->index};
    if (c->encoder) {
        struct sweep_rules rules = {.encoder = c->encoder, .at_once = true};
        sweep_entry(*pos, &rules);
        if (c->load.keys % LOAD_KEYS_PER_BUCKET == 0) sweep_step_database(&c->load.sweep, db, &rules);
    } else if (c->phase == COMPRESSION_SURVEYING || c->phase == COMPRESSION_SAMPLING) {
        for (int i = 0; i < LOAD_DRAWS_PER_KEY && has_steps(c) && c->phase != COMPRESSION_SWEEPING; i++)
            draw(c, db);
    } else if (c->phase != COMPRESSION_TRAINING && c->load.keys % LOAD_SURVEY_KEYS == 1 &&
               training_is_due(c)) {
        begin_survey(c);
    }
}

/* --- life --- */

void compression_start(struct compression *c, const struct compression_parts *parts) {
    c->parts = *parts;
    c->period_us = PERIOD_US;
    c->hooks = (struct keyspace_compressor){.owner = c,
                                            .flushed = on_flush,
                                            .limit_changed = on_limit_changed,
                                            .loaded = on_load,
                                            .accepts = accepts,
                                            .arrived = on_arrival};
    parts->keyspace->compressor = &c->hooks;
}

void compression_deinit(struct compression *c) {
    if (c->parts.keyspace) {
        keyspace_settle(c->parts.keyspace);
        c->parts.keyspace->compressor = NULL;
        c->parts.keyspace->compress_above = INT64_MAX;
    }
    training_destroy(&c->training);
    value_encoder_destroy(&c->encoder);
    while (c->dictionary_count)
        dictionary_release(c->dictionaries[--c->dictionary_count]);
}

void compression_set_period(struct compression *c, int64_t period_ms) {
    c->period_us = period_ms * 1000;
    c->next_us = 0;
    c->rest_until_us = now_us(c) + c->period_us;
    c->train_after_us = now_us(c) + c->backoff_periods * c->period_us;
}

/* --- the module --- */

static int64_t next_due_us(void *self, const struct loop *loop) {
    const struct compression *c = self;
    if (debt_is_due(c)) return 0;
    return has_steps(c) ? num_clamp(c->next_us - now_us(c), 0, LOOK_US) : MODULE_IDLE;
}

static void compress_strings(void *self, struct loop *loop) {
    struct compression *c = self;
    if (likely(now_us(c) < c->next_us && !debt_is_due(c)) || !loop_enters(loop, LOOP_COMPRESS)) return;
    int64_t begun_us = clock_monotonic_us();
    compression_run_slice(c);
    loop_note_slice(loop, "compress", begun_us);
}

const struct module compression_module = {
    .options = compression_register_options,
    .info = compression_register_info,
    .next_due_us = next_due_us,
    .step[STAGE_BACKGROUND] = compress_strings,
};
