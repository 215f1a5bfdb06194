/* The commands that change numbers, booleans, strings and arrays. A path that begins with $ is answered with
 * a result for each match, or null where the match has another kind. A legacy path is answered with the last
 * result. */
#include "server/commands/support/copied.h"
#include "server/types/json/commands/bindings.h"
#include "server/types/json/commands/write.h"
#include "server/types/json/document_int.h"
#include <math.h>

#define ERR_OVERFLOW     "ERR numeric overflow"
#define SET_RECORD_BYTES 48 /* of a JSON.SET in the journal, roughly, without its key, path and value */

static bool fail(struct json_write *w, const char *error) {
    w->error = error;
    return false;
}

static bool require_target(struct json_write *w, const char *legacy_error) {
    return w->suitable || !w->path.legacy || call_fail(w->call, legacy_error);
}

static bool change(struct json_write *w, bool (*apply)(struct json_write *w, struct buf *value),
                   const char *event) {
    if (!json_write_apply(w, &(struct json_operation){.apply = apply})) return false;
    if (w->changes) key_changed(w->call, &w->ref, NOTIFY_MODULE, event);
    return true;
}

static void reply_results(const struct json_write *w, enum json_format format) {
    struct json_printer printer = {0};
    const struct json_target *targets = json_targets(w);
    size_t end = json_target_count(w);
    while (w->path.legacy && !targets[end - 1].suitable)
        end--;
    if (!w->path.legacy) resp_array(w->call->reply, end);
    for (size_t i = w->path.legacy ? end - 1 : 0; i < end; i++) {
        buf_clear(&printer.text);
        if (targets[i].result == JSON_NO_RESULT)
            resp_null(w->call->reply);
        else
            json_reply(w->call->reply, (struct json_value){json_bytes(&w->results) + targets[i].result},
                       format, &printer);
    }
    buf_deinit(&printer.text);
}

/* --- numbers --- */

static bool power_overflows(__int128_t base, __int128_t exponent, __int128_t *out) {
    if (exponent < 0 || exponent > UINT32_MAX) return true;
    for (*out = 1; exponent; exponent >>= 1) {
        if (exponent & 1 && __builtin_mul_overflow(*out, base, out)) return true;
        if (exponent > 1 && __builtin_mul_overflow(base, base, &base)) return true;
    }
    return false;
}

static bool as_integer(struct json_value v, __int128_t *out) {
    if (json_kind_of(v) != JSON_INTEGER && *v.at != TAG_UINT64) return false;
    *out = json_as_integer(v);
    if (*v.at == TAG_UINT64) *out = (uint64_t)*out;
    return true;
}

static bool put_integer_result(struct json_write *w, __int128_t x, __int128_t y, uint64_t max) {
    __int128_t result = x + y;
    if ((w->call->spec->id == CMD_JSON_NUMMULTBY && __builtin_mul_overflow(x, y, &result)) ||
        (w->call->spec->id == CMD_JSON_NUMPOWBY && power_overflows(x, y, &result)) || result < INT64_MIN ||
        result > max)
        return false;
    if (result < 0)
        json_put_integer(&w->results, (int64_t)result);
    else
        json_put_unsigned(&w->results, (uint64_t)result);
    return true;
}

static bool put_float_result(struct json_write *w, double x, double y) {
    double result = w->call->spec->id == CMD_JSON_NUMINCRBY   ? x + y
                    : w->call->spec->id == CMD_JSON_NUMMULTBY ? x * y
                                                              : pow(x, y);
    if (!isfinite(result))
        return fail(w, w->target->is_element ? ERR_OVERFLOW : "ERR result is not a number");
    json_put_double(&w->results, result);
    return true;
}

/* Outside arrays, RedisJSON and release 0.3 take an integer above INT64_MAX as a float. So does a copied
 * command. */
static bool put_result(struct json_write *w, struct json_value a, struct json_value b) {
    __int128_t x, y;
    if (as_integer(a, &x) && as_integer(b, &y)) {
        if (w->target->is_element || (x <= INT64_MAX && y <= INT64_MAX))
            return put_integer_result(w, x, y, w->target->is_element ? UINT64_MAX : INT64_MAX) ||
                   fail(w, ERR_OVERFLOW);
        if (!call_is_copied(w->call) && put_integer_result(w, x, y, UINT64_MAX)) {
            w->replays_inexactly = true;
            return true;
        }
    }
    return put_float_result(w, json_as_double(a), json_as_double(b));
}

static bool apply_arithmetic(struct json_write *w, struct buf *value) {
    struct json_value a = json_value_in(value), b = json_value_in(&w->arguments.values);
    if (!json_is_number(b)) return fail(w, "bad input number");
    size_t result = w->results.len;
    bool done = put_result(w, a, b);
    if (done)
        json_replace(&w->arguments.context, value, (struct json_value){json_bytes(&w->results) + result});
    return done;
}

static void reply_as_json_array(const struct json_write *w) {
    struct json_printer printer = {0};
    json_print_open(&printer, '[');
    for (size_t i = 0; i < json_target_count(w); i++) {
        json_print_element(&printer);
        if (json_targets(w)[i].suitable)
            json_print_value(&printer,
                             (struct json_value){json_bytes(&w->results) + json_targets(w)[i].result});
        else
            buf_append_str(&printer.text, "null");
    }
    json_print_close(&printer, ']');
    resp_bulk_slice(w->call->reply, buf_slice(&printer.text));
    buf_deinit(&printer.text);
}

static void journal_set(struct call *call, struct slice path, struct json_value value) {
    struct buf text = {0};
    json_append_text(&text, value);
    unit_journal(call, (struct slice[]){SLICE("JSON.SET"), call->argv[1], path, buf_slice(&text)}, 4);
    buf_deinit(&text);
}

/* The journal gets each target's new value. Each record repeats the key and the names above its target, so
 * the whole document is journaled if that is shorter. */
static void journal_result(struct json_write *w) {
    struct json_scratch scratch;
    struct json_value root = json_root(key_entry(&w->ref), &scratch);
    const struct json_target *targets = json_targets(w);
    struct buf path = {0};
    size_t bytes = 0, bytes_max = json_text_length(root.at) + SET_RECORD_BYTES + w->call->argv[1].len;
    for (size_t i = 0; i < json_target_count(w) && bytes <= bytes_max; i++) {
        if (!targets[i].suitable) continue;
        buf_clear(&path);
        json_write_locate(w, &targets[i], root, &path);
        bytes += SET_RECORD_BYTES + w->call->argv[1].len + path.len;
    }
    if (bytes > bytes_max) journal_set(w->call, SLICE("$"), root);
    for (size_t i = 0; i < json_target_count(w) && bytes <= bytes_max; i++) {
        if (!targets[i].suitable) continue;
        buf_clear(&path);
        struct json_value value = json_write_locate(w, &targets[i], root, &path);
        journal_set(w->call, buf_slice(&path), value);
    }
    buf_deinit(&path);
}

/* In RESP3, a legacy path is answered like any other. */
static void calculate(struct call *call, const char *event) {
    struct json_write w = {.call = call};
    bool resp3 = call->reply->proto == 3, selected = json_write_begin(&w, call->argv[2], JSON_NUMBER_KINDS);
    w.path.legacy &= !resp3;
    if (selected && require_target(&w, JSON_ERR_NO_PATH_OR("does not contains a number")) &&
        (w.suitable == 0 || json_value_argument(call, 3, NULL, &w.arguments)) &&
        change(&w, apply_arithmetic, event)) {
        if (w.replays_inexactly && call->keyspace->unit.journaled) journal_result(&w);
        if (resp3 || w.path.legacy)
            reply_results(&w, resp3 ? JSON_FORMAT_EXPAND : JSON_FORMAT_TEXT);
        else
            reply_as_json_array(&w);
    }
    json_write_deinit(&w);
}

static void cmd_numincrby(struct call *call) {
    calculate(call, "json.numincrby");
}

static void cmd_nummultby(struct call *call) {
    calculate(call, "json.nummultby");
}

static void cmd_numpowby(struct call *call) {
    calculate(call, "json.numpowby");
}

/* --- booleans and strings --- */

static bool apply_toggle(struct json_write *w, struct buf *value) {
    bool result = !json_as_boolean(json_value_in(value));
    *json_bytes(value) = result ? TAG_TRUE : TAG_FALSE;
    if (w->path.legacy)
        json_put_copy(&w->results, json_bytes(value));
    else
        json_put_integer(&w->results, result);
    return true;
}

static void cmd_toggle(struct call *call) {
    struct json_write w = {.call = call};
    if (json_write_begin(&w, call->argv[2], JSON_KIND_BIT(JSON_BOOLEAN)) &&
        require_target(&w, JSON_ERR_NO_PATH_OR("not a bool")) && change(&w, apply_toggle, "json.toggle"))
        reply_results(&w, w.path.legacy ? JSON_FORMAT_TEXT : JSON_FORMAT_EXPAND);
    json_write_deinit(&w);
}

static bool apply_strappend(struct json_write *w, struct buf *string) {
    struct json_value suffix = json_value_in(&w->arguments.values);
    if (json_kind_of(suffix) != JSON_STRING) return fail(w, JSON_ERR_EXPECTED("string"));
    json_extend_string(&w->arguments.context, string, json_as_string(suffix));
    json_put_unsigned(&w->results, json_as_string(json_value_in(string)).len);
    return true;
}

static void cmd_strappend(struct call *call) {
    struct json_write w = {.call = call};
    bool has_path = call->argc > 3;
    if (json_write_begin(&w, has_path ? call->argv[2] : SLICE("."), JSON_KIND_BIT(JSON_STRING)) &&
        require_target(&w, JSON_ERR_NO_PATH_OR("not a string")) &&
        (w.suitable == 0 || json_value_argument(call, 2 + has_path, NULL, &w.arguments)) &&
        json_write_check_size(&w) && change(&w, apply_strappend, "json.strappend"))
        reply_results(&w, JSON_FORMAT_EXPAND);
    json_write_deinit(&w);
}

/* --- arrays --- */

static bool select_arrays(struct json_write *w, int path_arg) {
    return json_write_begin(w, json_path_text(w->call, path_arg), JSON_KIND_BIT(JSON_ARRAY)) &&
           require_target(w, JSON_ERR_NO_PATH_OR("not an array"));
}

static int64_t length_of(const struct buf *array) {
    return (int64_t)json_count(json_value_in(array));
}

/* The element nearest to an index, which counts from the end if it is negative. The array is not empty. */
static size_t nearest_element(const struct buf *array, int64_t index) {
    return (size_t)num_clamp(index < 0 ? index + length_of(array) : index, 0, length_of(array) - 1);
}

static bool insert_arguments(struct json_write *w, struct buf *array, int64_t index) {
    struct json_arguments *a = &w->arguments;
    if (index < 0 || index > length_of(array)) return fail(w, "ERR index out of bounds");
    if (json_write_is_too_deep(w, 1)) return fail(w, JSON_ERR_DEPTH);
    json_write_note_splice(w, json_value_in(array), (size_t)index, 0, a->count);
    json_insert(
        &a->context, array, (size_t)index,
        (struct json_items){json_bytes(&a->values), json_bytes(&a->values) + a->values.len, a->count});
    json_put_integer(&w->results, length_of(array));
    return true;
}

static bool apply_append(struct json_write *w, struct buf *array) {
    return insert_arguments(w, array, length_of(array));
}

static bool apply_insert(struct json_write *w, struct buf *array) {
    return insert_arguments(w, array, w->start < 0 ? w->start + length_of(array) : w->start);
}

static bool prepare_insertion(struct json_write *w, int first_value) {
    if (first_value == w->call->argc) return call_fail_arity(w->call);
    for (int i = first_value; i < w->call->argc; i++)
        if (!json_value_argument(w->call, i, NULL, &w->arguments)) return false;
    return select_arrays(w, 2) && json_write_check_size(w);
}

static void cmd_arrappend(struct call *call) {
    struct json_write w = {.call = call};
    if (prepare_insertion(&w, 3) && change(&w, apply_append, "json.arrappend"))
        reply_results(&w, JSON_FORMAT_EXPAND);
    json_write_deinit(&w);
}

static void cmd_arrinsert(struct call *call) {
    struct json_write w = {.call = call};
    if (call_int64_msg(call, 3, &w.start, JSON_ERR_INTEGER) && prepare_insertion(&w, 4) &&
        change(&w, apply_insert, "json.arrinsert"))
        reply_results(&w, JSON_FORMAT_EXPAND);
    json_write_deinit(&w);
}

static bool apply_pop(struct json_write *w, struct buf *array) {
    if (length_of(array) == 0) return w->path.legacy; /* which has an event even so */
    size_t index = nearest_element(array, w->start);
    json_put_copy(&w->results, json_child(json_value_in(array), index).at);
    json_write_note_splice(w, json_value_in(array), index, 1, 0);
    json_remove(&w->arguments.context, array, index, 1);
    return true;
}

static bool prepare_pop(struct json_write *w, enum json_format *format) {
    struct call *call = w->call;
    int path_arg = 2;
    if (call->argc > 3 && slice_is(call->argv[2], "FORMAT")) {
        path_arg = 4;
        if (!json_format_argument(call, 3, "STRINGS", format)) return false;
        if (call->reply->proto == 2) return call_fail(call, JSON_ERR_FORMAT_RESP2);
        if (*format != JSON_FORMAT_TEXT && json_path_is_legacy(json_path_text(call, path_arg)))
            return call_fail(call, "Legacy paths are supported only with FORMAT STRINGS");
    }
    if (!select_arrays(w, path_arg)) return false;
    /* RedisJSON takes an invalid index for -1, so a Redis primary may send one. */
    struct slice index = call->argc > path_arg + 1 ? call->argv[path_arg + 1] : SLICE("-1");
    return num_parse_int64(index.ptr, index.len, &w->start) || w->suitable == 0 ||
           call->flags & CALL_REPLAYED || call_fail(call, JSON_ERR_INTEGER);
}

static void cmd_arrpop(struct call *call) {
    struct json_write w = {.call = call, .start = -1};
    enum json_format format = JSON_FORMAT_TEXT;
    if (prepare_pop(&w, &format) && change(&w, apply_pop, "json.arrpop")) reply_results(&w, format);
    json_write_deinit(&w);
}

static bool apply_trim(struct json_write *w, struct buf *array) {
    size_t length = (size_t)length_of(array), start = 0, end = 0;
    if (length > 0 && w->start < (int64_t)length) {
        start = nearest_element(array, w->start);
        end = nearest_element(array, w->stop) + 1;
    }
    if (start == 0 || end == length)
        json_write_note_splice(w, json_value_in(array), start ? 0 : end, length - end + start, 0);
    json_remove(&w->arguments.context, array, end, length - end);
    json_remove(&w->arguments.context, array, 0, start < end ? start : end);
    json_put_integer(&w->results, length_of(array));
    return true;
}

static void cmd_arrtrim(struct call *call) {
    struct json_write w = {.call = call};
    if (call_int64_msg(call, 3, &w.start, JSON_ERR_INTEGER) &&
        call_int64_msg(call, 4, &w.stop, JSON_ERR_INTEGER) && select_arrays(&w, 2) &&
        change(&w, apply_trim, "json.arrtrim"))
        reply_results(&w, JSON_FORMAT_EXPAND);
    json_write_deinit(&w);
}

const struct command_binding json_change_bindings[] = {
    {CMD_JSON_NUMINCRBY, cmd_numincrby}, {CMD_JSON_NUMMULTBY, cmd_nummultby},
    {CMD_JSON_NUMPOWBY, cmd_numpowby},   {CMD_JSON_TOGGLE, cmd_toggle},
    {CMD_JSON_STRAPPEND, cmd_strappend}, {CMD_JSON_ARRAPPEND, cmd_arrappend},
    {CMD_JSON_ARRINSERT, cmd_arrinsert}, {CMD_JSON_ARRPOP, cmd_arrpop},
    {CMD_JSON_ARRTRIM, cmd_arrtrim},     COMMAND_BINDINGS_END,
};
