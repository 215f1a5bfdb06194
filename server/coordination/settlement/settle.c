/* The items of a batch (common/counters/settlement.h) run as INCRBY, HINCRBY, SET, PEXPIREAT and the like, as
 * a script would run them. So journal, notifications, indexes and slot moves know nothing of SETTLE.
 *
 * Clients have been told of these changes, so full memory does not refuse them. The reply says that it is
 * full, and the proxy then stops answering by itself. */
#include "server/coordination/settlement/settle.h"
#include "commands/command_ids.h"
#include "common/base/num.h"
#include "common/counters/settlement.h"
#include "common/resp/resp_reply.h"
#include "server/exec/inner.h"
#include "server/keyspace/background/evict.h"
#include "server/keyspace/request/unit.h"
#include "server/memory/budget/budget.h"

#define WORDS_MAX 5
#define NO_KEY    (-2) /* as PEXPIRETIME replies */

struct batch_run {
    struct exec_inner inner;
    struct session session;
    struct ttl_cache *ttls;
    struct buf reply;           /* of the latest command */
    struct resp_writer results; /* of the items */
};

/* The token is valid until the next command. Reads stay out of the statistics. */
static struct resp_token run_words(struct batch_run *run, unsigned id, const struct slice *args, int count) {
    const struct command_spec *spec = command_by_id(id);
    struct slice argv[WORDS_MAX] = {slice_of(spec->name)};
    struct call call;
    memcpy(argv + 1, args, (size_t)count * sizeof(*args));
    exec_prepare_queued(run->inner.exec, &call, &run->session, spec, argv, count + 1);
    call.now_ms = run->inner.outer->now_ms;
    if (spec->flags & COMMAND_WRITE) {
        exec_inner_run(&run->inner, &call);
    } else {
        exec_run_handler(run->inner.exec, &call);
        unit_end(call.keyspace, &call);
    }
    buf_clear(&run->reply);
    resp_writer_move(&run->session.reply, &run->reply);
    return resp_first_token(buf_slice(&run->reply));
}
#define RUN(run, id, ...)                                                                                    \
    run_words(run, id, (struct slice[]){__VA_ARGS__},                                                        \
              sizeof((struct slice[]){__VA_ARGS__}) / sizeof(struct slice))

static int64_t read_deadline(struct batch_run *run, const struct settle_item *item) {
    return RUN(run, CMD_PEXPIRETIME, item->key).count;
}

/* The token is null or a string, unless the value cannot be a counter. */
static struct resp_token read_value(struct batch_run *run, const struct settle_item *item) {
    if (item->kind == SETTLE_KEY) return (struct resp_token){.null = true};
    bool is_field = item->kind == SETTLE_FIELD;
    const struct slice args[] = {item->key, item->field};
    struct resp_token length = run_words(run, is_field ? CMD_HSTRLEN : CMD_STRLEN, args, 1 + is_field);
    if (length.type != ':' || length.count > SETTLE_VALUE_MAX) return length;
    return run_words(run, is_field ? CMD_HGET : CMD_GET, args, 1 + is_field);
}

/* --- changes; each returns its error, or an empty slice --- */

static struct slice add_amount(struct batch_run *run, const struct settle_item *item) {
    int64_t integer;
    bool is_integer = num_parse_int64(item->amount.ptr, item->amount.len, &integer);
    struct resp_token reply =
        item->kind == SETTLE_FIELD
            ? RUN(run, is_integer ? CMD_HINCRBY : CMD_HINCRBYFLOAT, item->key, item->field, item->amount)
            : RUN(run, is_integer ? CMD_INCRBY : CMD_INCRBYFLOAT, item->key, item->amount);
    return reply.type == '-' ? reply.text : SLICE("");
}

static bool gives_first_ttl(const struct settle_item *item) {
    return item->rule >= SETTLE_IF_NONE &&
           !(item->kind == SETTLE_KEY && slice_is(item->field, SETTLE_ONLY_EXTENDS));
}

static bool takes_deadline(const struct settle_item *item, int64_t before_ms) {
    if (item->deadline_ms == 0) return false;
    if (before_ms == NO_KEY) return item->amount.len != 0;
    if (before_ms < 0) return gives_first_ttl(item);
    return item->rule == SETTLE_IF_LATER && item->deadline_ms > before_ms;
}

static struct slice change_counter(struct batch_run *run, const struct settle_item *item) {
    char digits[NUM_INT64_CHARS_MAX];
    struct slice deadline = {digits, num_format_int64(digits, item->deadline_ms)};
    if (gives_first_ttl(item))
        ttl_cache_note_expire(run->ttls, run->inner.outer, item->key, item->deadline_ms);
    bool expires = takes_deadline(item, read_deadline(run, item));
    struct slice error = item->amount.len ? add_amount(run, item) : SLICE("");
    if (expires && error.len == 0) RUN(run, CMD_PEXPIREAT, item->key, deadline);
    return error;
}

static struct slice charge_limit(struct batch_run *run, struct settle_item *item) {
    enum rate_algorithm algorithm = settle_algorithm(item->kind);
    struct rate_state state = {0};
    item->plan.now_ms = run->inner.outer->now_ms;
    if (item->amount.len == 0 || item->deadline_ms <= item->plan.now_ms) return SLICE("");
    int64_t deadline_ms = read_deadline(run, item);
    if (deadline_ms != NO_KEY) {
        struct resp_token value = read_value(run, item);
        if (value.type != '$' || !rate_state_parse(&state, algorithm, value.text, deadline_ms))
            return SLICE(RATE_STATE_ERROR);
    }
    rate_state_charge(&state, algorithm, &item->plan, item->deadline_ms);

    char room[RATE_STATE_BYTES_MAX], digits[NUM_INT64_CHARS_MAX];
    struct slice text = rate_state_format(&state, algorithm, room);
    struct slice deadline = {digits, num_format_int64(digits, state.deadline_ms)};
    RUN(run, CMD_SET, item->key, text, SLICE("PXAT"), deadline);
    return SLICE("");
}

/* --- the command --- */

/* Whether an increment may create its key, if that is missing. It takes the deadline of an EXPIRE that its
 * proxy had not seen. */
static bool may_create(struct batch_run *run, struct settle_item *item, const struct ttl_record *record) {
    if (item->amount.len == 0 || item->deadline_ms || read_deadline(run, item) != NO_KEY) return true;
    int64_t counted_ms = item->basis.opened_ms ? item->basis.opened_ms : run->inner.outer->now_ms;
    if (record->stamp > item->basis.stamp && record->deadline_ms > counted_ms)
        item->deadline_ms = record->deadline_ms;
    return item->deadline_ms || item->basis.opened_ms || record->is_permanent;
}

/* Returns whether its change was rejected. */
static bool run_item(struct batch_run *run, struct settle_item *item, bool applies) {
    struct slice error = SLICE("");
    const struct ttl_record *record =
        item->kind < SETTLE_LIMIT ? ttl_cache_borrow(run->ttls, run->inner.outer, item->key) : NULL;
    bool has_ended = applies && record && !may_create(run, item, record);
    if (has_ended && record->stamp == 0) error = SLICE("ERR the key is gone, and its TTL is unknown");
    if (applies && !has_ended) error = record ? change_counter(run, item) : charge_limit(run, item);
    if (error.len)
        resp_bulk_slice(&run->results, error);
    else if (has_ended)
        resp_int(&run->results, 0);
    else
        resp_null(&run->results);

    struct resp_token value = read_value(run, item);
    if (value.null)
        resp_null(&run->results);
    else if (value.type != '$')
        resp_int(&run->results, 0);
    else
        resp_bulk_slice(&run->results, value.text);
    int64_t deadline_ms = read_deadline(run, item);
    if (record) ttl_cache_return(run->ttls, deadline_ms == NO_KEY ? record->is_permanent : deadline_ms < 0);
    resp_int(&run->results, deadline_ms);
    return error.len != 0;
}

static bool is_valid(const struct call *call, int64_t count) {
    struct settle_item item;
    if (call->argv[1].len > SETTLE_SENDER_MAX || call->argc != SETTLE_HEAD_WORDS + count * SETTLE_ITEM_WORDS)
        return false;
    for (int at = SETTLE_HEAD_WORDS; at < call->argc; at += SETTLE_ITEM_WORDS)
        if (!settle_parse_item(&item, call->argv + at)) return false;
    return true;
}

/* A repeated batch journals its mark again, so that its reply waits for replicas and the disk too. */
static void run_batch(struct call *call, struct sender_mark *mark, bool applies, size_t count) {
    struct settlement *s = call->module;
    struct keyspace *ks = call->keyspace;
    bool is_full = budget_excess(ks->budget) > call->reply->pool->fresh_bytes && !ks->paused &&
                   evict_make_room(ks, &call->reply->pool->fresh_bytes, 1) == EVICT_FAILED;
    unit_end(ks, NULL);
    struct batch_run run = {.ttls = &s->ttls};
    session_init(&run.session, 0, call->db, call->reply->pool, NULL, SESSION_INTERNAL);
    resp_writer_init(&run.results, call->reply->pool);
    run.results.proto = call->reply->proto;

    exec_inner_begin(&run.inner, s->exec, call, &run.session);
    for (int at = SETTLE_HEAD_WORDS; at < call->argc; at += SETTLE_ITEM_WORDS) {
        struct settle_item item;
        settle_parse_item(&item, call->argv + at);
        mark->rejected += run_item(&run, &item, applies);
    }
    ttl_cache_journal(&s->ttls);
    if (mark->number) senders_write(&s->senders, call->argv[1], mark);
    exec_inner_end(&run.inner);

    bool hides_names = s->log->style.hides_user_data;
    resp_array(call->reply, SETTLE_REPLY_HEAD + count * SETTLE_REPLY_ITEM + hides_names);
    resp_int(call->reply, mark->applied);
    resp_int(call->reply, mark->rejected);
    resp_int(call->reply, call->now_ms);
    resp_int(call->reply, is_full);
    resp_int(call->reply, s->senders.origin);
    resp_int(call->reply, ttl_cache_stamp(&s->ttls, call->now_ms));
    resp_writer_splice(call->reply, &run.results);
    if (hides_names) resp_int(call->reply, 1);
    resp_writer_deinit(&run.results);
    session_deinit(&run.session);
    buf_deinit(&run.reply);
}

static void cmd_settle(struct call *call) {
    struct settlement *s = call->module;
    struct sender_mark mark = {0};
    int64_t number, origin, count;
    if (!call_int64_range(call, 2, 0, INT64_MAX, &number, ERR_NOT_INT) ||
        !call_int64_range(call, 3, 0, INT64_MAX, &origin, ERR_NOT_INT) ||
        !call_int64_range(call, 4, 0, SETTLE_ITEMS_MAX, &count,
                          "ERR numkeys must be an integer from 0 to 1024"))
        return;
    if (!is_valid(call, count)) {
        resp_error(call->reply, ERR_SYNTAX);
    } else if (number && !senders_find(&s->senders, call->argv[1], &mark)) {
        resp_error(call->reply, "OOM too many proxies have settled regional counters in the last week");
    } else if (number < mark.number) {
        resp_error(call->reply, "ERR the sender has sent a later batch");
    } else {
        senders_ensure_origin(&s->senders);
        bool is_new = number > mark.number;
        bool applies = is_new && count > 0 && origin != 0 && origin == s->senders.origin;
        if (is_new) mark = (struct sender_mark){.number = number, .applied = applies};
        mark.at_ms = call->now_ms;
        run_batch(call, &mark, applies, (size_t)count);
    }
}

static void bind_commands(void *self, struct exec *exec) {
    static const struct command_binding bindings[] = {{CMD_SETTLE, cmd_settle}, COMMAND_BINDINGS_END};
    ((struct settlement *)self)->exec = exec;
    exec_bind(exec, bindings, self);
}

static void age_ttls(void *self, struct loop *loop) {
    ttl_cache_age(&((struct settlement *)self)->ttls);
}

const struct module settlement_module = {.bind = bind_commands, .step[STAGE_SECOND] = age_ttls};
