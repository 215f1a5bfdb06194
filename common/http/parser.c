/* llhttp does the parsing, and calls back with pieces of the target, the headers and the body. It is never
 * given more bytes than the limit of the current part allows, so no buffer here can outgrow that limit. */
#include "common/http/parser.h"
#include "common/base/mem.h"
#include <llhttp.h>

struct http_parser {
    llhttp_t state;
    struct http_message message;
    size_t room; /* bytes that the current part, head or body, may still take */
    unsigned header_count;
    bool in_body;
    enum http_parse_result result;
};

static struct http_parser *parser_of(llhttp_t *state) {
    return state->data;
}

static int stop(llhttp_t *state, enum http_parse_result result) {
    parser_of(state)->result = result;
    return -1;
}

static int on_target(llhttp_t *state, const char *at, size_t len) {
    buf_append(&parser_of(state)->message.target, at, len);
    return 0;
}

static int on_header_text(llhttp_t *state, const char *at, size_t len) {
    buf_append(&parser_of(state)->message.headers, at, len);
    return 0;
}

static int on_header_name_end(llhttp_t *state) {
    buf_append_char(&parser_of(state)->message.headers, '\0');
    return ++parser_of(state)->header_count > HTTP_HEADERS_MAX ? stop(state, HTTP_PARSE_LONG_HEAD) : 0;
}

static int on_header_value_end(llhttp_t *state) {
    buf_append_char(&parser_of(state)->message.headers, '\0');
    return 0;
}

static int on_head_end(llhttp_t *state) {
    struct http_parser *p = parser_of(state);
    switch (llhttp_get_method(state)) {
    case HTTP_GET: p->message.method = HTTP_METHOD_GET; break;
    case HTTP_HEAD: p->message.method = HTTP_METHOD_HEAD; break;
    case HTTP_POST: p->message.method = HTTP_METHOD_POST; break;
    default: p->message.method = HTTP_METHOD_OTHER; break;
    }
    p->in_body = true;
    return state->content_length > HTTP_BODY_BYTES_MAX ? stop(state, HTTP_PARSE_LONG_BODY) : 0;
}

static int on_body(llhttp_t *state, const char *at, size_t len) {
    struct buf *body = &parser_of(state)->message.body;
    if (body->len + len > HTTP_BODY_BYTES_MAX) return stop(state, HTTP_PARSE_LONG_BODY);
    buf_append(body, at, len);
    return 0;
}

static int on_end(llhttp_t *state) {
    return stop(state, HTTP_PARSE_DONE);
}

struct http_parser *http_parser_create(void) {
    static const llhttp_settings_t callbacks = {.on_url = on_target,
                                                .on_header_field = on_header_text,
                                                .on_header_field_complete = on_header_name_end,
                                                .on_header_value = on_header_text,
                                                .on_header_value_complete = on_header_value_end,
                                                .on_headers_complete = on_head_end,
                                                .on_body = on_body,
                                                .on_message_complete = on_end};
    struct http_parser *p = mem_zalloc(sizeof(*p));
    llhttp_init(&p->state, HTTP_REQUEST, &callbacks);
    p->state.data = p;
    p->room = HTTP_HEAD_BYTES_MAX;
    return p;
}

void http_parser_destroy(struct http_parser **parser) {
    struct http_parser *p = *parser;
    buf_deinit(&p->message.target);
    buf_deinit(&p->message.headers);
    buf_deinit(&p->message.body);
    mem_free_sized(p, sizeof(*p));
    *parser = NULL;
}

enum http_parse_result http_parser_feed(struct http_parser *p, struct slice bytes) {
    while (bytes.len) {
        size_t len = bytes.len < p->room ? bytes.len : p->room;
        bool was_in_body = p->in_body;
        if (llhttp_execute(&p->state, bytes.ptr, len) != HPE_OK)
            return p->result == HTTP_PARSE_MORE ? HTTP_PARSE_MALFORMED : p->result;
        bytes = (struct slice){bytes.ptr + len, bytes.len - len};
        p->room -= len;
        if (p->in_body && !was_in_body) p->room = 2 * HTTP_BODY_BYTES_MAX; /* chunks have framing */
        if (p->room == 0) return p->in_body ? HTTP_PARSE_LONG_BODY : HTTP_PARSE_LONG_HEAD;
    }
    return HTTP_PARSE_MORE;
}

const struct http_message *http_parser_message(const struct http_parser *p) {
    return &p->message;
}
