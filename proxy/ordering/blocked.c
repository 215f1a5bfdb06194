/* Only the server knows what `$` meant. So before it redirects a waiting XREAD or TS.READ, it pushes the
 * command with explicit ids, and the backend keeps that push. Other servers push nothing, and the original is
 * used. */
#include "proxy/ordering/blocked.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "proxy/clients/client.h"
#include <math.h>
#include <stdio.h>

#define SECONDS_MAX  1e12       /* a longer timeout counts as none */
#define VALID_MS_MAX 9.22337e18 /* a server refuses timeouts from about here on */

struct slice *blocked_split_words(struct slice text, int *count) {
    const char *at = text.ptr, *end = at + text.len;
    struct resp_token token;
    if (text.len == 0 || !resp_token_next(&at, end, &token) || token.count < 2 ||
        (uint64_t)token.count > text.len)
        return NULL;
    *count = (int)token.count;
    struct slice *words = mem_alloc((size_t)*count * sizeof(*words));
    for (int i = 0; i < *count; i++) {
        if (!resp_token_next(&at, end, &token) || token.type != '$' || token.null) {
            mem_free(words);
            return NULL;
        }
        words[i] = token.text;
    }
    return words;
}

static int seconds_at(const struct command_spec *spec, int count) {
    if (spec->id == CMD_BLMOVEM) return 5;
    return spec->id == CMD_BLMPOP || spec->id == CMD_BZMPOP ? 1 : count - 1;
}

int64_t blocked_take_timeout(const struct command_spec *spec, struct slice *words, int count) {
    bool in_ms = spec->route_kind == ROUTE_KIND_BLOCK_OPTION;
    int at = in_ms ? command_block_option_at(spec, words, count) : seconds_at(spec, count);
    int64_t whole_ms = -1;
    long double ms = -1;
    if (in_ms && at && num_parse_int64(words[at].ptr, words[at].len, &whole_ms)) ms = (long double)whole_ms;
    if (!in_ms && num_parse_long_double(words[at].ptr, words[at].len, &ms)) ms = ceill(ms * 1000);
    if (!(ms >= 0 && ms < VALID_MS_MAX)) return -1;
    words[at] = in_ms ? SLICE("1") : SLICE("0.001");
    return ms < SECONDS_MAX * 1000 ? (int64_t)ms : 0;
}

void blocked_set_timeout(const struct command_spec *spec, struct slice *words, int count, int64_t ms,
                         char room[BLOCKED_TIMEOUT_CHARS]) {
    if (spec->route_kind == ROUTE_KIND_BLOCK_OPTION) {
        words[command_block_option_at(spec, words, count)] = (struct slice){room, num_format_int64(room, ms)};
        return;
    }
    if (ms == 1) ms = 2; /* 0.001 may be rounded down to 0 */
    snprintf(room, BLOCKED_TIMEOUT_CHARS, "%lld.%03d", (long long)(ms / 1000), (int)(ms % 1000));
    words[seconds_at(spec, count)] = slice_of(room);
}

/* A timeout of 0 means no limit, so it stays 0 and no other becomes 0. */
static void shorten_timeout(const struct command_spec *spec, struct slice *words, int count,
                            int64_t waited_ms, char room[BLOCKED_TIMEOUT_CHARS]) {
    int64_t ms = blocked_take_timeout(spec, words, count);
    if (ms >= 0)
        blocked_set_timeout(spec, words, count, ms == 0 ? 0 : ms > waited_ms ? ms - waited_ms : 1, room);
}

void blocked_resume_text(struct backend *b, const struct request *r, struct buf *out) {
    struct buf sent = {0};
    char room[BLOCKED_TIMEOUT_CHARS];
    int count = 0;
    backend_read_back(b, r, &sent);
    struct slice *words =
        r->spec->flags & COMMAND_READONLY ? blocked_split_words(buf_slice(&b->message), &count) : NULL;
    if (words == NULL || !slice_is(words[0], r->spec->name)) {
        mem_free(words);
        words = blocked_split_words(buf_slice(&sent), &count);
    }
    if (words) {
        shorten_timeout(r->spec, words, count, (io_now_us(b->upstream->thread->io) - r->sent_us) / 1000,
                        room);
        backend_append_words(out, words, count);
    } else {
        buf_append_slice(out, buf_slice(&sent));
    }
    mem_free(words);
    buf_deinit(&sent);
}

/* The proxy never times out TS.READ, because only the server knows what it replies at a timeout. */
int64_t blocked_timeout_at_us(const struct thread *t, const struct command_spec *spec, struct slice text) {
    int count;
    struct slice *words = spec->id == CMD_TS_READ ? NULL : blocked_split_words(text, &count);
    int64_t ms = words ? blocked_take_timeout(spec, words, count) : 0;
    mem_free(words);
    return ms > 0 ? io_now_us(t->io) + ms * 1000 : INT64_MAX;
}

void blocked_limit_text(const struct thread *t, const struct command_spec *spec, struct buf *text,
                        int64_t timeout_at_us) {
    char room[BLOCKED_TIMEOUT_CHARS];
    struct buf limited = {0};
    int count = 0;
    if (timeout_at_us == INT64_MAX) return;
    struct slice *words = blocked_split_words(buf_slice(text), &count);
    int64_t left_ms = (timeout_at_us - io_now_us(t->io)) / 1000;
    blocked_set_timeout(spec, words, count, left_ms > 0 ? left_ms : 1, room);
    backend_append_words(&limited, words, count);
    mem_free(words);
    buf_deinit(text);
    *text = limited;
}

void blocked_time_out(struct thread *t, struct request *r) {
    buf_append_str(&r->reply, r->client->out.writer.proto == 3 ? "_\r\n" : "*-1\r\n");
    request_answer(t, r);
}

bool blocked_pops(const struct command_spec *spec) {
    switch (spec->id) {
    case CMD_BLPOP:
    case CMD_BRPOP:
    case CMD_BLMPOP:
    case CMD_BZPOPMIN:
    case CMD_BZPOPMAX:
    case CMD_BZMPOP: return true;
    default: return false;
    }
}

/* A server that supports receipts pushes the explicit position as soon as the command blocks, so the position
 * is lost only with other servers. */
bool blocked_has_lost_position(struct backend *b, const struct request *r) {
    struct buf sent = {0};
    int count = 0;
    bool is_relative = false;
    if (!(r->spec->flags & COMMAND_READONLY) || b->understands[VERB_SENDER]) return false;
    backend_read_back(b, r, &sent);
    struct slice *words = blocked_split_words(buf_slice(&sent), &count);
    for (int i = 1; words && i < count; i++)
        is_relative |= slice_eq(words[i], SLICE("$")) || slice_eq(words[i], SLICE("+"));
    mem_free(words);
    buf_deinit(&sent);
    return is_relative;
}
