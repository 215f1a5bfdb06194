/* The writer tracks only whether a comma is due, so the caller must balance the brackets. */
#include "common/base/json.h"
#include <math.h>
#include <stdio.h>

static void json_quote(struct buf *out, const char *text) {
    buf_append_char(out, '"');
    for (; *text; text++)
        if (*text == '"' || *text == '\\')
            buf_printf(out, "\\%c", *text);
        else if ((unsigned char)*text < ' ')
            buf_printf(out, "\\u%04x", *text);
        else
            buf_append_char(out, *text);
    buf_append_char(out, '"');
}

static void begin_value(struct json *j, const char *name) {
    if (j->needs_comma) buf_append_str(&j->text, ", ");
    j->needs_comma = true;
    if (name == NULL) return;
    json_quote(&j->text, name);
    buf_append_str(&j->text, ": ");
}

void json_open(struct json *j, const char *name, char bracket) {
    begin_value(j, name);
    buf_append_char(&j->text, bracket);
    j->needs_comma = false;
}

void json_close(struct json *j, char bracket) {
    buf_append_char(&j->text, bracket);
    j->needs_comma = true;
}

void json_string(struct json *j, const char *name, const char *value) {
    begin_value(j, name);
    json_quote(&j->text, value);
}

void json_int(struct json *j, const char *name, int64_t value) {
    begin_value(j, name);
    buf_printf(&j->text, "%lld", (long long)value);
}

void json_uint(struct json *j, const char *name, uint64_t value) {
    begin_value(j, name);
    buf_printf(&j->text, "%llu", (unsigned long long)value);
}

void json_number(struct json *j, const char *name, double value) {
    begin_value(j, name);
    if (isfinite(value))
        buf_printf(&j->text, "%.*f", fabs(value) < 100 ? 2 : 0, value);
    else
        buf_append_str(&j->text, "null");
}

void json_bool(struct json *j, const char *name, bool value) {
    begin_value(j, name);
    buf_append_str(&j->text, value ? "true" : "false");
}

void json_null(struct json *j, const char *name) {
    begin_value(j, name);
    buf_append_str(&j->text, "null");
}

void json_print(struct json *j) {
    puts(buf_cstr(&j->text));
    buf_deinit(&j->text);
    *j = (struct json){0};
}
