/* The commands that create a series, or change its samples or settings. The journal gets a TS.CREATE with all
 * settings for a new series, and each sample with its real time. */
#include "commands/command_ids.h"
#include "server/commands/support/copied.h"
#include "server/types/timeseries/checkpoints.h"
#include "server/types/timeseries/commands/rules.h"
#include "server/value/value_commands.h"
#include <ctype.h>
#include <inttypes.h>
#include <math.h>

static const struct ts_options *options_of(const struct call *call) {
    static_assert(sizeof(struct ts_options) <= TYPE_OPTIONS_BYTES, "the options fit");
    return (const void *)call->keyspace->conf.type_options[VALUE_TIMESERIES];
}

/* --- creating --- */

/* The first mention of an option counts, so no label is taken for one. */
static void journal_settings(struct call *call, const char *command, struct ts_key key) {
    const struct ts_settings *set = &key.series->settings;
    char digits[4][NUM_DOUBLE_CHARS_MAX];
    const struct slice head[] = {
        slice_of(command),
        key.name,
        SLICE("RETENTION"),
        command_number(digits[0], set->retention_ms),
        SLICE("CHUNK_SIZE"),
        command_number(digits[1], set->chunk_bytes),
        SLICE("ENCODING"),
        slice_of(ts_encoding_choices[set->uncompressed].name),
        SLICE("DUPLICATE_POLICY"),
        slice_of(ts_duplicates_choices[set->duplicates ? set->duplicates - 1 : 0].name),
        SLICE("IGNORE"),
        command_number(digits[2], set->ignore_ms),
        {digits[3], num_format_double(digits[3], set->ignore_difference)},
        SLICE("LABELS")};
    struct buf words = {0};
    buf_append(&words, head, sizeof(head));
    for (struct slice text, rest = key.series->labels; ts_texts_next(&rest, &text);)
        buf_append(&words, &text, sizeof(text));
    unit_journal(call, (const struct slice *)(void *)words.ptr, (int)(words.len / sizeof(*head)));
    buf_deinit(&words);
}

static struct ts_key store_new(struct call *call, struct key_ref *ref, const struct ts_settings *settings,
                               struct slice labels) {
    key_store(call, ref, series_create(ref->name, settings, labels));
    struct ts_key key = {ref->name, series_of(key_entry(ref))};
    journal_settings(call, "TS.CREATE", key);
    return key;
}

/* Such as "cpu_AVG_60000". */
static struct slice default_destination(struct buf *name, struct slice source,
                                        const struct ts_default_rule *rule) {
    buf_clear(name);
    buf_append_slice(name, source);
    buf_printf(name, "_%s_%" PRId64, ts_aggregator_name(rule->aggregator, true), rule->grid.duration);
    if (rule->grid.alignment) buf_printf(name, "_%" PRId64, rule->grid.alignment);
    return buf_slice(name);
}

/* As in Redis, a key that exists already is left alone. */
static void add_default_rule(struct call *call, struct ts_key source, struct slice name,
                             const struct ts_default_rule *rule, bool is_apart) {
    struct key_ref ref;
    key_open_unnamed(call, name, &ref);
    if (key_entry(&ref)) return;
    char digits[2][NUM_INT64_CHARS_MAX];
    const struct slice words[] = {SLICE("TS.CREATERULE"),
                                  source.name,
                                  name,
                                  SLICE("AGGREGATION"),
                                  slice_of(ts_aggregator_name(rule->aggregator, true)),
                                  command_number(digits[0], rule->grid.duration),
                                  command_number(digits[1], rule->grid.alignment)};
    const struct slice more_labels[] = {SLICE("aggregation"), words[4], SLICE("time_bucket"), words[5]};
    const struct ts_settings *usual = &options_of(call)->settings;
    const struct ts_settings settings = {.retention_ms = rule->retention_ms,
                                         .chunk_bytes = usual->chunk_bytes,
                                         .uncompressed = usual->uncompressed,
                                         .duplicates = usual->duplicates};
    struct buf labels = {0};
    buf_append_slice(&labels, source.series->labels);
    for (size_t i = 0; i < 4; i++)
        ts_texts_put(&labels, more_labels[i]);
    rules_link(source, store_new(call, &ref, &settings, buf_slice(&labels)), rule->aggregator, rule->grid);
    key_changed(call, &ref, 0, NULL);
    if (is_apart)
        rules_journal_value(call, name);
    else
        unit_journal(call, words, 7);
    buf_deinit(&labels);
}

/* Creates the absent key from the arguments from `first` on, with the rules of ts-compaction-policy. */
static bool create_for_sample(struct call *call, struct key_ref *ref, int first) {
    const struct ts_options *options = options_of(call);
    struct ts_settings settings = options->settings;
    struct ts_default_rule rule;
    struct buf labels = {0}, name = {0};
    bool ok = ts_parse_settings(call, first, &settings, &labels), is_apart = false;
    for (const char *rest = options->compaction_policy; ok && ts_policy_next(&rest, &rule);) {
        ok = key_reach(call, ref->name, default_destination(&name, ref->name, &rule), LINK_NEW);
        is_apart |= rules_are_apart(call, ref->name, buf_slice(&name));
    }
    if (ok) {
        struct ts_key key = store_new(call, ref, &settings, buf_slice(&labels));
        for (const char *rest = options->compaction_policy; ts_policy_next(&rest, &rule);)
            add_default_rule(call, key, default_destination(&name, key.name, &rule), &rule, is_apart);
        if (is_apart) rules_journal_value(call, key.name);
        key_open(call, 1, ref);
    }
    buf_deinit(&labels);
    buf_deinit(&name);
    return ok;
}

static void cmd_ts_create(struct call *call) {
    struct ts_settings settings = options_of(call)->settings;
    struct buf labels = {0};
    struct key_ref ref;
    key_open(call, 1, &ref);
    if (ts_parse_settings(call, 2, &settings, &labels) &&
        (key_entry(&ref) == NULL || ts_fail(call, "key already exists"))) {
        store_new(call, &ref, &settings, buf_slice(&labels));
        key_changed(call, &ref, NOTIFY_MODULE, "ts.create");
        resp_ok(call->reply);
    }
    buf_deinit(&labels);
}

/* A series from an old file can have settings that no command states. */
static void journal_alteration(struct call *call, struct ts_key key) {
    const struct ts_settings *set = &key.series->settings;
    if (set->duplicates && set->chunk_bytes >= TS_CHUNK_BYTES_MIN && set->chunk_bytes % 8 == 0)
        journal_settings(call, "TS.ALTER", key);
    else
        rules_journal_value(call, key.name);
}

static void cmd_ts_alter(struct call *call) {
    struct buf labels = {0};
    struct key_ref ref;
    key_open(call, 1, &ref);
    struct series *s = key_entry(&ref) && entry_type(key_entry(&ref)) == VALUE_TIMESERIES
                           ? series_of(key_entry(&ref))
                           : NULL;
    if (s && call->argc == 3 && call_is_copied(call) && slice_eq(call->argv[2], SLICE(TS_ALONE))) {
        s->replays_alone = true;
        key_changed(call, &ref, 0, NULL);
        resp_ok(call->reply);
        return;
    }
    struct ts_settings settings = s ? s->settings : (struct ts_settings){0};
    if (ts_parse_settings(call, 2, &settings, &labels) && ts_check_key(call, key_entry(&ref)) && s) {
        settings.uncompressed = s->settings.uncompressed;
        checkpoints_settle_all(s);
        s->settings = settings;
        series_drop_checkpoints(s);
        if (ts_find_word(call, 2, "labels")) series_set_labels(s, buf_slice(&labels));
        s->index_id = 0;
        key_changed(call, &ref, NOTIFY_MODULE, "ts.alter");
        if (ts_has_label_like_option(call, 2)) journal_alteration(call, (struct ts_key){ref.name, s});
        resp_ok(call->reply);
    }
    buf_deinit(&labels);
}

/* --- samples --- */

static bool parse_time(struct call *call, int at, int64_t *time) {
    *time = call->now_ms;
    if (ts_parse_natural(call, at, time) || (at < call->argc && slice_is(call->argv[at], "*"))) return true;
    return ts_fail(call,
                   *time < 0 ? "invalid timestamp, must be a nonnegative integer" : "invalid timestamp");
}

/* As in JSON: digits without a leading zero come first, and a point has a digit behind it. */
static bool is_plain_decimal(struct slice text) {
    size_t first = text.len && text.ptr[0] == '-', at = first;
    while (at < text.len && isdigit((unsigned char)text.ptr[at]))
        at++;
    if (at == first || (text.ptr[first] == '0' && at > first + 1)) return false;
    if (at == text.len || (text.ptr[at] | 0x20) == 'e') return true;
    return text.ptr[at] == '.' && at + 1 < text.len && isdigit((unsigned char)text.ptr[at + 1]);
}

static bool parse_value(struct call *call, struct slice text, double *value) {
    if ((is_plain_decimal(text) || call_is_copied(call)) && num_parse_double(text.ptr, text.len, value) &&
        isfinite(*value))
        return true;
    *value = NAN;
    return slice_is(text, "nan") || slice_is(text, "-nan") || slice_is(text, "+nan") ||
           ts_fail(call, "invalid value");
}

static bool is_ignored(const struct series *s, struct ts_sample sample, int policy) {
    return policy == TS_DUPLICATES_LAST && s->chunk_count && sample.time >= s->last.time &&
           sample.time - s->last.time <= s->settings.ignore_ms &&
           fabs(sample.value - s->last.value) <= s->settings.ignore_difference;
}

/* It replies, and returns whether the series has changed. */
static bool put_sample(struct call *call, struct key_ref *ref, struct ts_sample sample, int policy,
                       uint32_t class, const char *event) {
    struct series *s = series_of(key_entry(ref));
    struct ts_key key = {ref->name, s};
    bool is_latest = sample.time > s->last.time || s->chunk_count == 0;
    if (sample.time < series_oldest_time(s)) return ts_fail(call, "Timestamp is older than retention");
    if (is_ignored(s, sample, policy)) {
        resp_int(call->reply, s->last.time);
        return false;
    }
    if (s->rule_count && !s->replays_alone && !rules_reach_for_sample(call, key, sample.time)) return false;
    if (!series_put(s, sample, policy))
        return ts_fail(call,
                       "Error at upsert, update is not supported when DUPLICATE_POLICY is set to BLOCK mode, "
                       "or either current or new value is NaN and DUPLICATE_POLICY is MAX/MIN/SUM");
    if (is_latest)
        rules_appended(call, key);
    else
        rules_replaced(call, key, sample.time);
    if (s->rule_count) key_open_name(call, call->db, key.name, ref);
    key_changed(call, ref, class, event);
    resp_int(call->reply, sample.time);
    return true;
}

static bool add_sample(struct call *call, struct key_ref *ref, struct ts_sample sample, int policy,
                       uint32_t class, const char *event) {
    struct series *s = series_of(key_entry(ref));
    bool has_changed = put_sample(call, ref, sample, policy, class, event);
    s->replays_alone = false;
    return has_changed;
}

/* The key, time and value from argv[at] on. Only TS.ADD has options, and creates a series. */
static void add_triple(struct call *call, int at, bool has_options) {
    struct ts_sample sample;
    struct key_ref ref;
    char digits[NUM_INT64_CHARS_MAX];
    if (!parse_value(call, call->argv[at + 2], &sample.value) || !parse_time(call, at + 1, &sample.time))
        return;
    key_open(call, at, &ref);
    bool is_new = has_options && key_entry(&ref) == NULL;
    if (is_new && !create_for_sample(call, &ref, 4)) return;
    if (key_entry(&ref) == NULL || entry_type(key_entry(&ref)) != VALUE_TIMESERIES) {
        ts_fail(call, "the key is not a TSDB key");
        return;
    }
    int own = series_of(key_entry(&ref))->settings.duplicates,
        policy = own ? own : options_of(call)->settings.duplicates;
    if (has_options && !is_new && !ts_parse_duplicates(call, 4, "on_duplicate", &policy)) return;

    if (!add_sample(call, &ref, sample, policy, NOTIFY_MODULE, "ts.add")) return;
    struct slice time =
        call->argv[at + 1].ptr[0] == '*' ? command_number(digits, sample.time) : call->argv[at + 1];
    unit_journal(
        call,
        (struct slice[]){SLICE("TS.ADD"), ref.name, time, call->argv[at + 2], SLICE("ON_DUPLICATE"),
                         policy == own ? SLICE("") : slice_of(ts_duplicates_choices[policy - 1].name)},
        policy == own ? 4 : 6);
}

static void cmd_ts_add(struct call *call) {
    add_triple(call, 1, true);
}

/* A rule's bucket stays open until a sample lies outside it, so earlier samples hide no destination. */
static bool reach_for_all_samples(struct call *call) {
    for (int at = 1; at < call->argc; at += 3) {
        struct ts_key key = {call->argv[at], rules_peek(call->db, call->argv[at])};
        int64_t time;
        if (key.series == NULL || key.series->rule_count == 0) continue;
        if (!ts_parse_natural(call, at + 1, &time)) time = call->now_ms;
        if (!rules_reach_for_sample(call, key, time)) return false;
    }
    return true;
}

static void cmd_ts_madd(struct call *call) {
    if (call->argc % 3 != 1) {
        call_error_arity(call);
        return;
    }
    if (call->keyspace->conf.slotted && series_rules_are_used() && !reach_for_all_samples(call)) return;
    resp_array(call->reply, (size_t)call->argc / 3);
    for (int at = 1; at < call->argc; at += 3)
        add_triple(call, at, false);
}

static bool may_increment(struct call *call, const struct series *s, int64_t time) {
    if (time >= s->last.time)
        return !isnan(s->last.value) || ts_fail(call, "cannot increment/decrement NaN value");
    return call_fail(call, "TSDB: timestamp must be equal to or higher than the maximum existing timestamp");
}

static void cmd_ts_incrby(struct call *call) {
    bool adds = call->spec->id == CMD_TS_INCRBY;
    int time_at = ts_find_option(call, 3, "timestamp");
    struct ts_sample sample = {call->now_ms, 0};
    struct key_ref ref;
    char digits[NUM_INT64_CHARS_MAX];
    key_open(call, 1, &ref);
    if (key_entry(&ref) && !ts_check_key(call, key_entry(&ref))) return;
    if (!num_parse_double(call->argv[2].ptr, call->argv[2].len, &sample.value)) {
        ts_fail(call, "invalid increase/decrease value");
        return;
    }
    if ((time_at && !parse_time(call, time_at + 1, &sample.time)) ||
        (key_entry(&ref) == NULL && !create_for_sample(call, &ref, 3)))
        return;
    const struct series *s = series_of(key_entry(&ref));
    /* Redis replicates the command without its time, and this clock may be behind its own. */
    if (call_is_copied(call) && sample.time < s->last.time) sample.time = s->last.time;
    if (!may_increment(call, s, sample.time)) return;

    sample.value = s->last.value + (adds ? sample.value : -sample.value);
    if (add_sample(call, &ref, sample, TS_DUPLICATES_LAST, NOTIFY_GENERIC, adds ? "ts.incrby" : "ts.decrby"))
        unit_journal(call,
                     (struct slice[]){adds ? SLICE("TS.INCRBY") : SLICE("TS.DECRBY"), ref.name, call->argv[2],
                                      SLICE("TIMESTAMP"), command_number(digits, sample.time)},
                     5);
}

/* A bucket can be computed again only if all its samples are retained. */
static bool may_delete_from(struct call *call, struct ts_key key, int64_t time) {
    if (key.series->replays_alone) return true;
    if (!rules_reach_destinations(call, key, LINK_EXCERPT)) return false;
    for (size_t i = 0; i < key.series->rule_count && !(call->flags & CALL_REPLAYED); i++)
        if (ts_bucket_of(key.series->rules[i].grid, time).first < series_oldest_time(key.series) &&
            rules_is_live(call->db, key.name, &key.series->rules[i]))
            return ts_fail(call, "the range begins in a bucket that is older than the retention, so a rule "
                                 "could not compute it again");
    return true;
}

static void cmd_ts_del(struct call *call) {
    struct ts_range range = {0};
    struct key_ref ref;
    key_open(call, 1, &ref);
    if (!ts_parse_range(call, 2, &range) || !ts_check_key(call, key_entry(&ref))) return;
    struct ts_key key = {ref.name, series_of(key_entry(&ref))};
    if (!may_delete_from(call, key, range.from)) return;

    if (key.series->rule_count) key_open(call, 1, &ref);
    int64_t last_before = key.series->last.time;
    uint64_t count = series_delete(key.series, range.from, range.to);
    resp_int(call->reply, (int64_t)count);
    key_changed(call, &ref, NOTIFY_MODULE, "ts.del");
    if (count) rules_deleted(call, key, (struct ts_bucket){range.from, range.to}, last_before);
    key.series->replays_alone = false;
    unit_journal(call, (struct slice[]){SLICE("TS.DEL"), key.name, call->argv[2], call->argv[3]}, 4);
}

static void cmd_ts_append(struct call *call) {
    int64_t time, bits, count;
    struct key_ref ref;
    key_open(call, 1, &ref);
    if (!call_int64(call, 2, &time) || !call_int64(call, 3, &bits) || !call_int64(call, 4, &count) ||
        !ts_check_key(call, key_entry(&ref)))
        return;
    struct series *s = series_of(key_entry(&ref));
    struct ts_sample first = ts_sample_at(&(struct ts_position){.time = time, .value_bits = (uint64_t)bits});
    checkpoints_settle_all(s);
    if ((s->settings.uncompressed && count > TS_PLAIN_SAMPLES_MAX) ||
        !series_append_chunk(s, ts_chunk_parse(first, (uint64_t)count, call->argv[5]))) {
        ts_fail(call, "the chunk is damaged, or does not follow the last sample");
        return;
    }
    series_drop_checkpoints(s);
    key_changed(call, &ref, 0, NULL);
    resp_ok(call->reply);
}

const struct command_binding ts_write_bindings[] = {
    {CMD_TS_CREATE, cmd_ts_create}, {CMD_TS_ALTER, cmd_ts_alter},    {CMD_TS_ADD, cmd_ts_add},
    {CMD_TS_MADD, cmd_ts_madd},     {CMD_TS_INCRBY, cmd_ts_incrby},  {CMD_TS_DECRBY, cmd_ts_incrby},
    {CMD_TS_DEL, cmd_ts_del},       {CMD_TS__APPEND, cmd_ts_append}, COMMAND_BINDINGS_END};
