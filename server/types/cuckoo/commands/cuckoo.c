/* The commands of cuckoo filters. A write is journaled up to its last item that changed the filter, because
 * later ones may have failed for lack of memory that a replica has. */
#include "server/types/cuckoo/cuckoo.h"
#include "commands/command_ids.h"
#include "server/commands/support/helpers.h"
#include "server/commands/support/sketches.h"
#include <inttypes.h>

/* CF.INFO counts these besides the slots, as RedisBloom does. */
#define INFO_HEAD_BYTES   40
#define INFO_FILTER_BYTES 16

/* Sub-filters that one command may add. Each item searches all of them, and cf-max-expansions is checked only
 * before a command, as in RedisBloom. */
#define GROWTH_MAX 256

#define ERR_POSITION "Invalid position"
#define ERR_CHUNK    "Couldn't load chunk!"

/* --- creation --- */

struct parameters {
    int64_t capacity, bucket_size, iterations, expansion;
    bool must_exist;
};

static struct parameters defaults_of(const struct call *call) {
    const struct filter_defaults *d = &call->keyspace->conf.limits.filters;
    return (struct parameters){d->cf_initial_size, d->cf_bucket_size, d->cf_max_iterations,
                               d->cf_expansion_factor, false};
}

static uint64_t round_to_power_of_two(int64_t n) {
    return n <= 1 ? (uint64_t)n : (uint64_t)1 << (64 - __builtin_clzll((uint64_t)n - 1));
}

static bool capacity_is_valid(const struct parameters *p) {
    return p->capacity >= 2 * p->bucket_size && p->capacity <= FILTER_CAPACITY_MAX;
}

static bool create(struct call *call, struct key_ref *ref, const struct parameters *p) {
    if (!capacity_is_valid(p))
        return call_fail(call, "ERR Could not create filter: the capacity is less than twice cf-bucket-size");
    struct cuckoo c = {.buckets = round_to_power_of_two(p->capacity / p->bucket_size),
                       .filter_count = 1,
                       .bucket_size = (uint16_t)p->bucket_size,
                       .iterations = (uint16_t)p->iterations,
                       .expansion = (uint16_t)round_to_power_of_two(p->expansion)};
    if (!sketch_store(call, ref, &cuckoo_format, (struct slice){(const char *)&c, sizeof(c)},
                      ERR_FILTER_MEMORY))
        return false;
    sketch_journal_head(call, ref, &cuckoo_format);
    return true;
}

static bool parse_reserve(struct call *call, struct parameters *p) {
    const struct option {
        const char *word, *name, *not_a_number;
        int min, max;
        int64_t *value;
    } options[] = {
        {"maxiterations", "MAXITERATIONS", "Couldn't parse MAXITERATIONS", 1, UINT16_MAX, &p->iterations},
        {"bucketsize", "BUCKETSIZE", "Couldn't parse BUCKETSIZE", 1, UINT8_MAX, &p->bucket_size},
        {"expansion", "EXPANSION", "Couldn't parse EXPANSION", 0, FILTER_EXPANSION_MAX, &p->expansion},
    };
    int parsed = 3;
    if (!call_int64_msg(call, 2, &p->capacity, "Bad capacity")) return false;
    for (const struct option *o = options; o < options + sizeof(options) / sizeof(*options); o++) {
        for (int i = 3; i + 1 < call->argc; i++) {
            if (!slice_is(call->argv[i], o->word)) continue;
            if (!call_int64_msg(call, i + 1, o->value, o->not_a_number)) return false;
            if (*o->value < o->min || *o->value > o->max) {
                resp_errorf(call->reply, "%s: value must be in the range [%d, %d]", o->name, o->min, o->max);
                return false;
            }
            parsed += 2;
            break;
        }
    }
    if (!capacity_is_valid(p))
        return call_fail(call, "Capacity must be in the range [2 * BUCKETSIZE, 1073741824]");
    return parsed == call->argc || sketch_skip_option(call, ERR_FILTER_OPTION);
}

static void cmd_cf_reserve(struct call *call) {
    struct parameters p = defaults_of(call);
    struct key_ref ref;
    if (call->argc % 2 == 0) {
        call_error_arity(call);
        return;
    }
    if (!parse_reserve(call, &p) || !key_open_typed(call, 1, VALUE_CUCKOO, &ref)) return;
    if (key_entry(&ref)) {
        resp_error(call->reply, ERR_FILTER_EXISTS);
    } else if (create(call, &ref, &p)) {
        sketch_changed(call, &ref);
        resp_ok(call->reply);
    }
}

/* --- adding and deleting --- */

static void reply_result(struct call *call, enum cuckoo_result result) {
    bool failed = result == CUCKOO_FULL || result == CUCKOO_CANNOT_GROW;
    unsigned id = call->spec->id;
    if (id == CMD_CF_INSERTNX || (id == CMD_CF_INSERT && call->reply->proto == 2))
        resp_int(call->reply, failed ? -1 : result == CUCKOO_ADDED);
    else if (id == CMD_CF_INSERT || !failed)
        resp_bool(call->reply, result == CUCKOO_ADDED);
    else
        resp_error(call->reply, result == CUCKOO_FULL ? "Filter is full" : "ERR Insufficient memory");
}

static void add_items(struct call *call, int first, const struct parameters *p) {
    struct key_ref ref;
    if (!key_open_typed(call, 1, VALUE_CUCKOO, &ref)) return;
    unsigned id = call->spec->id;
    bool is_new = key_entry(&ref) == NULL, if_absent = id == CMD_CF_ADDNX || id == CMD_CF_INSERTNX;
    if (is_new && !(p->must_exist ? call_fail(call, ERR_FILTER_MISSING) : create(call, &ref, p))) return;
    struct entry *e = key_entry(&ref);
    if (!is_new && !call_is_copied(call) &&
        (int)sketch_of(e)->array_count >= call->keyspace->conf.limits.filters.cf_max_expansions) {
        resp_error(call->reply, "Maximum expansions reached");
        return;
    }

    if (id == CMD_CF_INSERT || id == CMD_CF_INSERTNX) resp_array(call->reply, (size_t)(call->argc - first));
    enum cuckoo_result result = CUCKOO_PRESENT;
    int changed_until = 0;
    unsigned filters_max = call_is_copied(call) ? UINT32_MAX : sketch_of(e)->array_count + GROWTH_MAX;
    for (int i = first; i < call->argc; i++) {
        if (sketch_of(e)->array_count >= filters_max) result = CUCKOO_CANNOT_GROW;
        if (result != CUCKOO_CANNOT_GROW)
            result = if_absent && cuckoo_count(sketch_of(e), call->argv[i], 1)
                         ? CUCKOO_PRESENT
                         : cuckoo_add(e, call->argv[i], sketch_budget_of(call));
        if (result == CUCKOO_ADDED) changed_until = i + 1;
        reply_result(call, result);
    }
    if (changed_until == 0) return; /* a new filter always takes its first item */
    if (is_new || changed_until < call->argc) unit_journal(call, call->argv, changed_until);
    sketch_changed(call, &ref);
}

static void cmd_cf_add(struct call *call) {
    struct parameters p = defaults_of(call);
    add_items(call, 2, &p);
}

static bool parse_capacity(struct call *call, int arg, struct parameters *p) {
    return call_int64_msg(call, arg, &p->capacity, "Bad capacity") &&
           (capacity_is_valid(p) || call_is_copied(call) ||
            call_fail(call, "Capacity must be in the range [cf-bucket-size * 2, 1073741824]"));
}

static void cmd_cf_insert(struct call *call) {
    struct parameters p = defaults_of(call);
    int i = 2;
    for (; i < call->argc && sketch_option_letter(call->argv[i], 0) != 'i'; i++) {
        if (sketch_option_letter(call->argv[i], 0) == 'n') {
            p.must_exist = true;
        } else if (sketch_option_letter(call->argv[i], 0) != 'c') {
            resp_error(call->reply, ERR_FILTER_OPTION);
            return;
        } else if (++i < call->argc && !parse_capacity(call, i, &p)) {
            return;
        }
    }
    if (i + 1 >= call->argc)
        call_error_arity(call);
    else
        add_items(call, i + 1, &p);
}

/* As in RedisBloom, a key of another type gets the same error as a missing one. */
static bool open_filter(struct call *call, struct key_ref *ref, const char *error) {
    key_open(call, 1, ref);
    return (key_entry(ref) && entry_type(key_entry(ref)) == VALUE_CUCKOO) || call_fail(call, error);
}

static void cmd_cf_del(struct call *call) {
    struct key_ref ref;
    if (!open_filter(call, &ref, "Not found")) return;
    bool deleted = cuckoo_delete(key_entry(&ref), call->argv[2]);
    if (deleted) sketch_changed(call, &ref);
    resp_bool(call->reply, deleted);
}

static void cmd_cf_compact(struct call *call) {
    struct key_ref ref;
    if (!open_filter(call, &ref, "Cuckoo filter was not found")) return;
    cuckoo_compact(key_entry(&ref), true);
    sketch_changed(call, &ref);
    resp_ok(call->reply);
}

/* --- reading --- */

/* As in RedisBloom, a key of another type contains nothing. */
static const struct sketch *filter_or_null(struct call *call) {
    const struct entry *e = key_read(call, 1, KEY_TOUCH);
    return e && entry_type(e) == VALUE_CUCKOO ? sketch_of(e) : NULL;
}

static void cmd_cf_exists(struct call *call) {
    const struct sketch *s = filter_or_null(call);
    if (call->spec->id == CMD_CF_MEXISTS) resp_array(call->reply, (size_t)call->argc - 2);
    for (int i = 2; i < call->argc; i++)
        resp_bool(call->reply, s && cuckoo_count(s, call->argv[i], 1));
}

static void cmd_cf_count(struct call *call) {
    const struct sketch *s = filter_or_null(call);
    resp_int(call->reply, s ? (int64_t)cuckoo_count(s, call->argv[2], UINT64_MAX) : 0);
}

static void cmd_cf_info(struct call *call) {
    const struct sketch *s = sketch_read(call, 1, VALUE_CUCKOO, ERR_FILTER_MISSING);
    if (s == NULL) return;
    const struct cuckoo *c = sketch_head(s);
    resp_map(call->reply, 8);
    sketch_reply_field(call, "Size",
                       INFO_HEAD_BYTES + c->filter_count * INFO_FILTER_BYTES +
                           sketch_array_bytes(s, s->array_count));
    sketch_reply_field(call, "Number of buckets", c->buckets);
    sketch_reply_field(call, "Number of filters", c->filter_count);
    sketch_reply_field(call, "Number of items inserted", c->items);
    sketch_reply_field(call, "Number of items deleted", c->deletions);
    sketch_reply_field(call, "Bucket size", c->bucket_size);
    sketch_reply_field(call, "Expansion rate", c->expansion);
    sketch_reply_field(call, "Max iterations", c->iterations);
}

static void cmd_cf_debug(struct call *call) {
    const struct sketch *s = sketch_read(call, 1, VALUE_CUCKOO, ERR_FILTER_MISSING);
    if (s == NULL) return;
    const struct cuckoo *c = sketch_head(s);
    resp_bulkf(call->reply,
               "bktsize:%u buckets:%" PRIu64 " items:%" PRIu64 " deletes:%" PRIu64
               " filters:%u max_iterations:%u expansion:%u",
               c->bucket_size, c->buckets, c->items, c->deletions, s->array_count, c->iterations,
               c->expansion);
}

static void cmd_cf_scandump(struct call *call) {
    int64_t iterator;
    if (!call_int64_range(call, 2, 0, INT64_MAX, &iterator, ERR_POSITION)) return;
    const struct sketch *s = sketch_read(call, 1, VALUE_CUCKOO, ERR_FILTER_MISSING);
    if (s == NULL) return;
    if (((const struct cuckoo *)sketch_head(s))->items && sketch_reply_chunk(call, s, iterator)) return;
    resp_array(call->reply, 2);
    resp_int(call->reply, 0);
    resp_null(call->reply);
}

static void cmd_cf_loadchunk(struct call *call) {
    const struct chunk_errors errors = {
        .iterator = ERR_POSITION,
        .head = call->argv[3].len == sizeof(struct cuckoo) ? "Couldn't create filter!" : "Invalid header",
        .underflow = slice_is(call->argv[2], "1") ? ERR_FILTER_EXISTS : ERR_CHUNK,
        .offset = ERR_CHUNK,
        .overflow = ERR_CHUNK,
    };
    if (slice_is(call->argv[2], "0"))
        resp_error(call->reply, ERR_POSITION);
    else
        sketch_load_chunk(call, &cuckoo_format, &errors);
}

static const struct command_binding bindings[] = {
    {CMD_CF_RESERVE, cmd_cf_reserve},
    {CMD_CF_ADD, cmd_cf_add},
    {CMD_CF_ADDNX, cmd_cf_add},
    {CMD_CF_INSERT, cmd_cf_insert},
    {CMD_CF_INSERTNX, cmd_cf_insert},
    {CMD_CF_EXISTS, cmd_cf_exists},
    {CMD_CF_MEXISTS, cmd_cf_exists},
    {CMD_CF_COUNT, cmd_cf_count},
    {CMD_CF_DEL, cmd_cf_del},
    {CMD_CF_COMPACT, cmd_cf_compact},
    {CMD_CF_INFO, cmd_cf_info},
    {CMD_CF_DEBUG, cmd_cf_debug},
    {CMD_CF_SCANDUMP, cmd_cf_scandump},
    {CMD_CF_LOADCHUNK, cmd_cf_loadchunk},
    COMMAND_BINDINGS_END,
};

const struct type_commands cuckoo_commands = {
    .bindings = (const struct command_binding *const[]){bindings, NULL},
    .data_errors = DATA_ERRORS(ERR_FILTER_MISSING, ERR_FILTER_EXISTS, "Not found",
                               "Cuckoo filter was not found", "Filter is full"),
};
