/* Arguments and replies of the JSON commands, with RedisJSON's error texts. */
#include "server/types/json/commands/support.h"
#include "commands/command_ids.h"
#include "common/base/num.h"
#include "common/base/regex.h"
#include "server/commands/support/copied.h"
#include "server/keyspace/reaper.h"
#include "server/keyspace/request/working.h"
#include "server/types/json/document_int.h"
#include "server/types/json/parser.h"

static bool refuse_with(struct call *call, struct buf *error) {
    resp_error_slice(call->reply, buf_slice(error));
    buf_deinit(error);
    return false;
}

bool json_takes_projection(const struct command_spec *spec) {
    return spec->id == CMD_JSON_GET || spec->id == CMD_JSON_MGET || spec->id == CMD_JSON_RESP;
}

/* Behind a `!`, a misspelt function would select everything, so a write refuses it. */
bool json_path_argument(struct call *call, struct slice text, struct json_path *path) {
    struct buf error = {0};
    if (!json_path_init(path, text, !call_is_copied(call), &error)) return refuse_with(call, &error);
    if (!path->is_extended) return true;
    bool writes = call->spec->flags & COMMAND_WRITE;
    const char *mistake = path->projection && !json_takes_projection(call->spec)    ? JSON_ERR_PROJECTION
                          : path->has_unknown_function && path->is_strict && writes ? JSON_ERR_FUNCTION
                                                                                    : NULL;
    if (mistake)
        json_path_deinit(path);
    else if (writes)
        keyspace_note_level(call->keyspace, FEATURE_LEVEL_EXTENDED);
    return mistake == NULL || call_fail(call, mistake);
}

const char *json_search_error(const struct json_search *search) {
    return search->met_invalid_pattern ? "ERR " REGEX_ERR_INVALID : JSON_ERR_WORK;
}

bool json_has_room(const struct call *call, size_t bytes, size_t *room) {
    if (bytes <= WORKING_SMALL_BYTES) return true;
    struct working_memory *memory = &call->keyspace->working;
    if (*room == 0)
        *room = call_is_copied(call) ? SIZE_MAX
                                     : (call->spec->flags & COMMAND_READONLY ? keyspace_wide_working_room
                                                                             : memory->room)(memory);
    memory->refusals += bytes > *room;
    return bytes <= *room;
}

bool json_value_argument(struct call *call, int arg, const struct json_precision *precision,
                         struct json_arguments *a) {
    struct slice text = call->argv[arg];
    if (text.len > (call->flags & CALL_REPLAYED ? INT32_MAX : JSON_TEXT_BYTES_MAX))
        return call_fail(call, JSON_ERR_SIZE);
    struct json_builder builder;
    struct json_parser parser = {&builder, text, .precision = precision};
    a->context.secret = &call->keyspace->secret;
    buf_reserve(&a->values, (text.len < JSON_FLAT_BYTES_MAX ? text.len : JSON_FLAT_BYTES_MAX) +
                                (size_t)2 * TAG_SMALL_INT);
    json_builder_init(&builder, &a->context, &a->values);
    if (!json_parser_step(&parser, SIZE_MAX)) {
        struct buf error = {0};
        json_builder_abort(&builder);
        json_parser_describe(&parser, &error);
        return refuse_with(call, &error);
    }
    a->count++;
    if (builder.depth_max > a->depth) a->depth = builder.depth_max;
    return true;
}

void json_arguments_deinit(struct call *call, struct json_arguments *a) {
    if (a->values.ptr) {
        json_discard(&a->context, &a->values);
        buf_deinit(&a->values);
    }
    struct entry *garbage = json_dispose(&a->context.garbage);
    if (garbage) reaper_take_entry(call->keyspace->reaper, garbage);
}

bool json_format_argument(struct call *call, int arg, const char *text_name, enum json_format *out) {
    const char *const names[] = {text_name, "EXPAND1", "EXPAND"};
    for (*out = JSON_FORMAT_TEXT; *out <= JSON_FORMAT_EXPAND; ++*out)
        if (slice_is(call->argv[arg], names[*out])) return true;
    return call_fail(call, "ERR wrong reply format");
}

static void reply_container(struct resp_writer *reply, struct json_value v, enum json_format format,
                            struct json_printer *printer) {
    bool object = json_kind_of(v) == JSON_OBJECT;
    if (format == JSON_FORMAT_RESP) {
        resp_array(reply, 1 + (json_count(v) << object));
        resp_simple(reply, object ? "{" : "[");
    } else if (object) {
        resp_map(reply, json_count(v));
    } else {
        resp_array(reply, json_count(v));
    }
    for (struct json_iterator it = json_iterate(v); json_next(&it);) {
        if (object) resp_bulk_slice(reply, it.name);
        json_reply(reply, it.value, format, printer);
    }
}

void json_reply(struct resp_writer *reply, struct json_value v, enum json_format format,
                struct json_printer *printer) {
    if (json_is_replied_as_text(v, format)) {
        size_t start = printer->text.len;
        json_print_value(printer, v);
        resp_bulk(reply, printer->text.ptr + start, printer->text.len - start);
        return;
    }
    switch (json_kind_of(v)) {
    case JSON_NULL: resp_null(reply); break;
    case JSON_BOOLEAN:
        if (format == JSON_FORMAT_RESP)
            resp_simple(reply, json_as_boolean(v) ? "true" : "false");
        else
            resp_bool(reply, json_as_boolean(v));
        break;
    case JSON_INTEGER: resp_int(reply, json_as_integer(v)); break;
    case JSON_FLOAT:
        if (*v.at == TAG_UINT64) {
            char digits[32];
            resp_big_number(reply, digits, num_format_uint64(digits, (uint64_t)json_as_integer(v)));
        } else {
            resp_double(reply, json_as_double(v));
        }
        break;
    case JSON_STRING: resp_bulk_slice(reply, json_as_string(v)); break;
    case JSON_ARRAY:
    case JSON_OBJECT: reply_container(reply, v, format, printer); break;
    }
}
