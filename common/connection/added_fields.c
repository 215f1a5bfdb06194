/* A server leaves the fields out as it writes a reply. The proxy shares its connections among clients, so it
 * removes them afterwards, which also works with other servers behind it. */
#include "common/connection/added_fields.h"
#include "commands/command_ids.h"
#include "common/resp/resp_reply.h"

#define SLOWLOG_ELEMENTS 6

static const struct {
    const char *name;
    enum library_quirk field;
} named_fields[] = {
    {"idmp-duration", QUIRK_STREAM_IDMP},  {"idmp-maxsize", QUIRK_STREAM_IDMP},
    {"pids-tracked", QUIRK_STREAM_IDMP},   {"iids-tracked", QUIRK_STREAM_IDMP},
    {"iids-added", QUIRK_STREAM_IDMP},     {"iids-duplicates", QUIRK_STREAM_IDMP},
    {"nacked-count", QUIRK_STREAM_NACKED},
};

unsigned added_fields_of(unsigned command_id) {
    if (command_id == CMD_XINFO_STREAM) return QUIRK_STREAM_IDMP | QUIRK_STREAM_NACKED;
    return command_id == CMD_SLOWLOG_GET ? QUIRK_SLOWLOG_ARGC : 0;
}

/* --- removing them; a value of another shape, such as an error, is copied --- */

typedef void value_copier(struct buf *out, struct slice value, unsigned fields);

static void copy_whole(struct buf *out, struct slice value, unsigned fields) {
    buf_append_slice(out, value);
}

static void copy_array(struct buf *out, struct slice array, int64_t count_max, value_copier *copy,
                       unsigned fields) {
    struct resp_token head = resp_first_token(array);
    if (head.type != '*' || head.null) {
        buf_append_slice(out, array);
        return;
    }
    int64_t count = head.count < count_max ? head.count : count_max;
    buf_printf(out, "*%lld\r\n", (long long)count);
    for (struct slice element = {0}; count > 0 && resp_next_element(array, &element); count--)
        copy(out, element, fields);
}

static void copy_log_entry(struct buf *out, struct slice entry, unsigned fields) {
    copy_array(out, entry, SLOWLOG_ELEMENTS, copy_whole, fields);
}

static bool is_among(struct slice name, unsigned fields) {
    for (size_t i = 0; i < sizeof(named_fields) / sizeof(*named_fields); i++)
        if (named_fields[i].field & fields && slice_is(name, named_fields[i].name)) return true;
    return false;
}

/* `copy_group` gets each element of the field "groups". */
static void copy_pairs(struct buf *out, struct slice pairs, value_copier *copy_group, unsigned fields) {
    struct resp_token head = resp_first_token(pairs);
    if ((head.type != '*' && head.type != '%') || head.null) {
        buf_append_slice(out, pairs);
        return;
    }
    struct buf kept = {0};
    size_t count = 0;
    for (struct slice element = {0}; resp_next_element(pairs, &element);) {
        struct slice key = element, name = resp_first_token(key).text;
        if (!resp_next_element(pairs, &element)) break;
        if (is_among(name, fields)) continue;
        count += head.type == '%' ? 1 : 2;
        buf_append_slice(&kept, key);
        if (slice_is(name, "groups"))
            copy_array(&kept, element, INT64_MAX, copy_group, fields);
        else
            buf_append_slice(&kept, element);
    }
    buf_printf(out, "%c%zu\r\n", head.type, count);
    buf_append_slice(out, buf_slice(&kept));
    buf_deinit(&kept);
}

static void copy_stream_group(struct buf *out, struct slice group, unsigned fields) {
    copy_pairs(out, group, copy_whole, fields);
}

void added_fields_remove(struct buf *out, struct slice reply, unsigned fields) {
    if (fields & QUIRK_SLOWLOG_ARGC)
        copy_array(out, reply, INT64_MAX, copy_log_entry, fields);
    else
        copy_pairs(out, reply, copy_stream_group, fields);
}
