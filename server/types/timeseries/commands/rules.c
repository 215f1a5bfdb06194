/* The rules themselves (see rules.h), TS.CREATERULE and TS.DELETERULE.
 *
 * The coordinator of a transaction across shards may have a copy of only one series of a rule. The rule then
 * does nothing there, and runs when the owner of both replays the write. */
#include "server/types/timeseries/commands/rules.h"
#include "commands/command_ids.h"
#include "server/keyspace/request/borrowed.h"
#include <math.h>

#define SHOWN_MAX 128 /* bytes of a key in an error */

/* --- links --- */

static struct database *home_of(const struct database *db, struct slice name) {
    const struct borrowed_keys *borrowed = db->keyspace->borrowed;
    struct database *own = keyspace_database(db->keyspace, db->number);
    return borrowed ? borrowed->database_of(borrowed->owner, own, name) : own;
}

static const struct entry *stored(const struct database *db, struct slice name) {
    return database_find(home_of(db, name), name, hash_slice(&db->keyspace->secret, name)).entry;
}

static struct series *as_series(const struct entry *e) {
    return e && entry_type(e) == VALUE_TIMESERIES ? series_of(e) : NULL;
}

/* For reads. Writes must open the key instead, so that a replica agrees on whether it has expired. */
static const struct series *read_series(const struct database *db, struct slice name) {
    const struct entry *e = stored(db, name);
    return e && entry_due(e, db->keyspace->now_ms) ? NULL : as_series(e);
}

static bool has_source(const struct series *s, struct slice name) {
    return s && s->source.ptr && slice_eq(s->source, name);
}

bool rules_is_live(const struct database *db, struct slice source, const struct ts_rule *rule) {
    return has_source(read_series(db, rule->destination), source);
}

const struct ts_rule *rules_writing_to(const struct database *db, struct ts_key destination) {
    const struct series *source =
        destination.series->source.ptr ? read_series(db, destination.series->source) : NULL;
    return source ? series_find_rule(source, destination.name) : NULL;
}

bool rules_open_sample(const struct database *db, const struct entry *e, struct ts_sample *out) {
    const struct ts_rule *rule = rules_writing_to(db, (struct ts_key){entry_key(e), series_of(e)});
    if (rule == NULL || rule->open.first < 0) return false;
    *out = (struct ts_sample){rule->open.first, ts_aggregate_value(&rule->state)};
    return true;
}

/* Both return NULL if the rule is not live. */
static struct series *open_destination(struct call *call, struct slice source, const struct ts_rule *rule,
                                       struct key_ref *ref) {
    if (!has_source(as_series(stored(call->db, rule->destination)), source)) return NULL;
    key_open_unnamed(call, rule->destination, ref);
    return as_series(key_entry(ref));
}

static struct ts_rule *open_source_rule(struct call *call, struct ts_key destination) {
    struct key_ref ref;
    struct slice source = destination.series->source;
    if (source.ptr == NULL || !as_series(stored(call->db, source))) return NULL;
    key_open_unnamed(call, source, &ref);
    return key_entry(&ref) ? series_find_rule(series_of(key_entry(&ref)), destination.name) : NULL;
}

static size_t count_live_rules(struct call *call, struct ts_key source) {
    struct key_ref ref;
    size_t count = 0;
    for (size_t i = 0; i < source.series->rule_count; i++)
        count += open_destination(call, source.name, &source.series->rules[i], &ref) != NULL;
    return count;
}

static void forget_dead_links(struct call *call, struct ts_key key) {
    struct series *s = key.series;
    struct key_ref ref;
    if (!open_source_rule(call, key)) series_set_text(&s->source, (struct slice){0});
    for (size_t i = s->rule_count; i-- > 0;)
        if (!open_destination(call, key.name, &s->rules[i], &ref)) series_remove_rule(s, &s->rules[i]);
}

void rules_link(struct ts_key source, struct ts_key destination, enum ts_aggregator kind,
                struct ts_grid grid) {
    series_add_rule(source.series,
                    (struct ts_rule){destination.name, grid, TS_NO_BUCKET, {.kind = (uint8_t)kind}});
    series_set_text(&destination.series->source, source.name);
}

/* --- slots --- */

bool rules_check_slots(struct call *call, struct slice source, struct slice destination) {
    if (!call->keyspace->conf.slotted || (call->flags & CALL_REPLAYED) ||
        database_slot(call->db, source) == database_slot(call->db, destination))
        return true;
    struct buf text = {0};
    buf_append_str(&text, "ERR TSDB: a compaction rule needs ");
    buf_append_quoted(&text, source.ptr, source.len < SHOWN_MAX ? source.len : SHOWN_MAX);
    buf_append_str(&text, " and ");
    buf_append_quoted(&text, destination.ptr, destination.len < SHOWN_MAX ? destination.len : SHOWN_MAX);
    buf_append_str(&text, " in one slot. Give both the same {tag}, or run: torc-ctl pin ");
    pin_print_for_both(call->db->number, source, destination, &text);
    resp_error_slice(call->reply, buf_slice(&text));
    buf_deinit(&text);
    return false;
}

bool rules_check_all_slots(struct call *call, struct ts_key source) {
    for (size_t i = 0; i < source.series->rule_count; i++)
        if (!rules_check_slots(call, source.name, source.series->rules[i].destination)) return false;
    return true;
}

/* --- following the source --- */

static void write_bucket(struct call *call, struct slice source, const struct ts_rule *rule, int64_t time,
                         const struct ts_aggregate *a, const char *event) {
    struct key_ref ref;
    struct series *destination = a->count ? open_destination(call, source, rule, &ref) : NULL;
    if (destination == NULL || time < series_oldest_time(destination)) return;
    series_put(destination, (struct ts_sample){time, ts_aggregate_value(a)}, TS_DUPLICATES_LAST);
    key_changed(call, &ref, event ? NOTIFY_MODULE : 0, event);
}

static void begin_bucket(struct call *call, struct ts_key source, struct ts_rule *rule) {
    struct ts_aggregate *a = &rule->state;
    struct ts_sample previous = a->count ? a->previous : (struct ts_sample){0, NAN};
    ts_aggregate_leave(a, source.series->last, rule->open.last + 1);
    write_bucket(call, source.name, rule, rule->open.first, a, "ts.add:dest");
    rule->open = ts_bucket_of(rule->grid, source.series->last.time);
    *a = (struct ts_aggregate){.kind = a->kind};
    ts_aggregate_enter(a, previous, rule->open.first);
}

void rules_appended(struct call *call, struct ts_key source) {
    for (size_t i = 0; i < source.series->rule_count; i++) {
        struct ts_rule *rule = &source.series->rules[i];
        if (source.series->last.time > rule->open.last) begin_bucket(call, source, rule);
        ts_aggregate_add(&rule->state, source.series->last);
    }
}

static void compute_again(struct call *call, struct ts_key source, struct ts_rule *rule, int64_t time) {
    struct ts_bucket bucket = ts_bucket_of(rule->grid, time);
    if (bucket.first > source.series->last.time) return;
    struct ts_aggregate a = series_aggregate(source.series, rule->state.kind, bucket);
    if (bucket.last < source.series->last.time) {
        write_bucket(call, source.name, rule, bucket.first, &a, NULL);
        return;
    }
    rule->open = source.series->chunk_count ? bucket : TS_NO_BUCKET;
    rule->state = a;
}

void rules_replaced(struct call *call, struct ts_key source, int64_t time) {
    for (size_t i = 0; i < source.series->rule_count; i++)
        compute_again(call, source, &source.series->rules[i], time);
}

/* If the last samples are gone, the bucket of the new last one is open again, and leaves the destination. */
void rules_deleted(struct call *call, struct ts_key source, struct ts_bucket deleted, int64_t last_before) {
    if (deleted.last > last_before) deleted.last = last_before;
    if (deleted.first > deleted.last) return;
    if (deleted.last == last_before && source.series->chunk_count) deleted.first = source.series->last.time;
    for (size_t i = 0; i < source.series->rule_count; i++) {
        struct key_ref ref;
        struct ts_rule *rule = &source.series->rules[i];
        struct series *destination = open_destination(call, source.name, rule, &ref);
        if (destination &&
            series_delete(destination, ts_bucket_of(rule->grid, deleted.first).first, deleted.last))
            key_changed(call, &ref, 0, NULL);
        compute_again(call, source, rule, source.series->chunk_count ? deleted.first : 0);
        compute_again(call, source, rule, deleted.last);
    }
}

/* --- commands --- */

bool rules_before_rename(struct call *call, struct entry *e, struct slice name) {
    struct series *s = series_of(e);
    struct ts_key key = {call->argv[1], s};
    struct key_ref ref;
    bool is_copy = !database_is_served(home_of(call->db, key.name));
    if ((is_copy ? s->source.ptr != NULL : open_source_rule(call, key) != NULL) &&
        !rules_check_slots(call, s->source, name))
        return false;
    if ((is_copy || count_live_rules(call, key)) && !rules_check_all_slots(call, (struct ts_key){name, s}))
        return false;

    struct ts_rule *rule = series_find_rule(s, name); /* its destination is about to be overwritten */
    if (rule) series_remove_rule(s, rule);
    forget_dead_links(call, key);
    for (size_t i = 0; i < s->rule_count; i++)
        series_set_text(&open_destination(call, key.name, &s->rules[i], &ref)->source, name);
    if (s->source.ptr && !slice_eq(s->source, name)) {
        struct series *source = series_of(stored(call->db, s->source));
        if ((rule = series_find_rule(source, name)) != NULL) series_remove_rule(source, rule);
        series_set_text(&series_find_rule(source, key.name)->destination, name);
    }
    s->index_id = 0;
    return true;
}

static bool open_named(struct call *call, int arg, struct key_ref *ref, struct ts_key *key) {
    key_open(call, arg, ref);
    *key = (struct ts_key){ref->name, as_series(key_entry(ref))};
    return ts_check_key(call, key_entry(ref)) && key->series;
}

static bool parse_rule(struct call *call, struct ts_range *rule) {
    if (call->argc > 7 || !slice_is(call->argv[3], "aggregation")) return call_fail_arity(call);
    if (!ts_parse_aggregation(call, 3, rule)) return false;
    if (call->argc == 7 && !ts_parse_natural(call, 6, &rule->grid.alignment))
        return ts_fail(call, "Couldn't parse alignTimestamp");
    if (rule->shape.column_count != 1)
        return ts_fail(call, "CREATERULE requires exactly one aggregation type");
    if (slice_eq(call->argv[1], call->argv[2]))
        return ts_fail(call, "the source key and destination key should be different");
    return rules_check_slots(call, call->argv[1], call->argv[2]);
}

static bool may_be_source(struct call *call, struct ts_key key) {
    if (open_source_rule(call, key)) return ts_fail(call, "the source key already has a source rule");
    return count_live_rules(call, key) < TS_RULES_MAX || ts_fail(call, "a series has at most 1024 rules");
}

static bool may_be_destination(struct call *call, struct ts_key key) {
    if (count_live_rules(call, key)) return ts_fail(call, "the destination key already has a dst rule");
    return !open_source_rule(call, key) || ts_fail(call, "the destination key already has a src rule");
}

static void cmd_ts_createrule(struct call *call) {
    struct ts_range rule = {0};
    struct key_ref from, to;
    struct ts_key source, destination;
    if (!parse_rule(call, &rule) || !open_named(call, 1, &from, &source) || !may_be_source(call, source) ||
        !open_named(call, 2, &to, &destination) || !may_be_destination(call, destination))
        return;

    forget_dead_links(call, source);
    forget_dead_links(call, destination);
    rules_link(source, destination, rule.shape.columns[0], rule.grid);
    unit_changed(call->keyspace, from.db, from.name, NOTIFY_MODULE, "ts.createrule:src");
    unit_changed_too(call->keyspace, to.db, to.name, NOTIFY_MODULE, "ts.createrule:dest");
    resp_ok(call->reply);
}

/* It also removes a rule whose destination is in another slot, and so may be on another shard. */
static void cmd_ts_deleterule(struct call *call) {
    struct key_ref from, to;
    struct ts_key source;
    if (!open_named(call, 1, &from, &source)) return;
    struct ts_rule *rule = series_find_rule(source.series, call->argv[2]);
    struct series *destination = rule ? open_destination(call, source.name, rule, &to) : NULL;
    if (rule == NULL ||
        (destination == NULL && !call->keyspace->conf.slotted && !(call->flags & CALL_REPLAYED))) {
        ts_fail(call, "compaction rule does not exist");
        return;
    }

    series_remove_rule(source.series, rule);
    unit_changed(call->keyspace, from.db, from.name, NOTIFY_MODULE, "ts.deleterule:src");
    if (destination) {
        series_set_text(&destination->source, (struct slice){0});
        unit_changed_too(call->keyspace, to.db, call->argv[2], NOTIFY_MODULE, "ts.deleterule:dest");
    }
    resp_ok(call->reply);
}

const struct command_binding ts_rule_bindings[] = {
    {CMD_TS_CREATERULE, cmd_ts_createrule}, {CMD_TS_DELETERULE, cmd_ts_deleterule}, COMMAND_BINDINGS_END};
