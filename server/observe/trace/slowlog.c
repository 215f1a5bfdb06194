/* Three lists of copies, newest first, each cut at its maximum length. SLOWLOG is COMMANDLOG's list "slow".
 *
 *      exec ── after, only for what took slowlog-log-slower-than ──► entry: id, when, how long,
 *                                                                    words (trimmed, secrets hidden), client
 *
 * Dispatch compares the time that it measured anyway, so a fast command pays nothing for the log. An entry is
 * one allocation: its words lie behind it, each with its length. A command that waits for a key is logged
 * when it has been served; a transaction by its commands, since EXEC itself is exempt (skip_slowlog). The two
 * lists of sizes show what clients send and get, so they leave out a script's commands and replayed ones. */
#include "server/observe/trace/slowlog.h"
#include "commands/command_ids.h"
#include "common/acl/rights.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/split.h"
#include "common/base/version.h"
#include "common/connection/added_fields.h"
#include "common/io/io_stream.h"
#include "common/protocol/verbs.h"
#include "server/commands/support/help.h"
#include "server/net/callers.h"
#include "server/net/net.h"
#include "server/observe/trace/redact.h"
#include <stdio.h>

#define COUNT_DEFAULT     10
#define NEWER_ENTRIES_MAX 4096 /* bounds the search for a token in a very long log */

struct slowlog_entry {
    struct link link;
    int64_t id, at_s, value; /* value: microseconds or bytes */
    size_t size;             /* of the allocation */
    int words, argc;         /* stored, and sent */
    uint32_t addr_len, name_len;
    uint32_t token; /* with which a proxy may name its client (callers.h); 0: none */
    char bytes[];   /* address, name, and each word behind its length (uint32_t) */
};

/* --- logging --- */

static void put_word(struct buf *out, struct slice text, const char *more) {
    uint32_t len = (uint32_t)(text.len + strlen(more));
    buf_append(out, &len, sizeof(len));
    buf_append_slice(out, text);
    buf_append_str(out, more);
}

static int put_words(struct buf *out, const struct slowlog *log, const struct call *call) {
    struct redaction secret = redaction_of(log->conf, call);
    int words = call->argc > log->words_max ? log->words_max : call->argc;
    size_t len_max = log->word_len_max < INT32_MAX ? (size_t)log->word_len_max : INT32_MAX;
    char more[64] = "";
    for (int i = 0; i < words; i++) {
        if (i == log->words_max - 1 && call->argc > log->words_max) {
            snprintf(more, sizeof(more), "... (%d more arguments)", call->argc - log->words_max + 1);
            put_word(out, SLICE(""), more);
            continue;
        }
        struct slice shown = redaction_shown(&secret, call, i);
        more[0] = 0;
        if (shown.len > len_max) {
            snprintf(more, sizeof(more), "... (%zu more bytes)", shown.len - len_max);
            shown.len = len_max;
        }
        put_word(out, shown, more);
    }
    return words;
}

static void free_entry(struct command_log *log, struct slowlog_entry *e) {
    list_remove(&e->link);
    log->count--;
    mem_free_sized(e, e->size);
}

static void cut(struct command_log *log, int64_t len) {
    while (log->count > len)
        free_entry(log, LIST_OWNER(log->entries.prev, struct slowlog_entry, link));
}

static void add(struct slowlog *all, enum command_log_type type, const struct call *call, int64_t value) {
    struct command_log *log = &all->logs[type];
    char addr[IO_ADDR_TEXT_MAX] = "";
    const char *name = "";
    uint32_t token = 0;
    bool is_verb = call->spec->id == CMD_CLIENT_CAPA;
    if (is_verb && verb_is(call->argv, call->argc, VERB_CALLER)) return;
    if (net_session_is_client(call->session)) {
        if (!is_verb) token = callers_ask(call->session);
        net_session_addr(call->session, addr);
        name = net_session_name(call->session);
    }
    struct buf bytes = {0};
    buf_append_str(&bytes, addr);
    buf_append_str(&bytes, name);
    int words = put_words(&bytes, all, call);
    struct slowlog_entry *e = mem_alloc(sizeof(*e) + bytes.len);
    *e = (struct slowlog_entry){.id = log->next_id++,
                                .at_s = io_wall_us(all->io) / 1000000,
                                .value = value,
                                .size = sizeof(*e) + bytes.len,
                                .words = words,
                                .argc = call->argc,
                                .token = token,
                                .addr_len = (uint32_t)strlen(addr),
                                .name_len = (uint32_t)strlen(name)};
    memcpy(e->bytes, bytes.ptr, bytes.len);
    buf_deinit(&bytes);
    list_prepend(&log->entries, &e->link);
    log->count++;
    cut(log, log->max_len);
}

static void after(void *owner, const struct call *call) {
    struct slowlog *log = owner;
    if (call->command_flags & COMMAND_SKIP_SLOWLOG || log->logs[LOG_SLOW].max_len == 0) return;
    int64_t took_us = (int64_t)(call->took_ns / 1000);
    exec_count_slow(log->exec, call->spec, took_us);
    add(log, LOG_SLOW, call, took_us);
}

static void add_if_large(struct slowlog *log, enum command_log_type type, const struct call *call,
                         size_t bytes) {
    int64_t threshold = log->logs[type].threshold;
    if (threshold >= 0 && log->logs[type].max_len && (int64_t)bytes >= threshold)
        add(log, type, call, (int64_t)bytes);
}

static void large(void *owner, const struct call *call) {
    if (call->spec->flags & COMMAND_SKIP_SLOWLOG || call->flags & (CALL_IN_SCRIPT | CALL_REPLAYED)) return;
    add_if_large(owner, LOG_LARGE_REQUEST, call, call_request_bytes(call));
    add_if_large(owner, LOG_LARGE_REPLY, call, call->reply_bytes);
}

/* --- the clients of proxies --- */

static void set_client(struct slowlog_entry *old, struct slice addr, struct slice name) {
    size_t words_at = old->addr_len + old->name_len, words_len = old->size - sizeof(*old) - words_at;
    size_t size = sizeof(*old) + addr.len + name.len + words_len;
    struct slowlog_entry *e = mem_alloc(size);
    *e = *old;
    e->size = size;
    e->addr_len = (uint32_t)addr.len;
    e->name_len = (uint32_t)name.len;
    e->token = 0;
    memcpy(e->bytes, addr.ptr, addr.len);
    memcpy(e->bytes + addr.len, name.ptr, name.len);
    memcpy(e->bytes + addr.len + name.len, old->bytes + words_at, words_len);
    list_init(&e->link);
    list_insert_after(&old->link, &e->link);
    list_remove(&old->link);
    mem_free_sized(old, old->size);
}

/* The entries of one request are adjacent, and only a round trip old. */
static void name_entries(struct command_log *log, uint64_t token, struct slice addr, struct slice name) {
    unsigned misses_left = NEWER_ENTRIES_MAX;
    LIST_FOR(it, tmp, &log->entries) {
        struct slowlog_entry *e = LIST_OWNER(it, struct slowlog_entry, link);
        if (e->token == token) {
            set_client(e, addr, name);
            misses_left = 0;
        } else if (misses_left-- == 0) {
            break;
        }
    }
}

bool slowlog_take_caller(struct slowlog *log, struct call *call) {
    struct slice rest = call->argv[3];
    if (!net_session_is_client(call->session)) return false;
    if (rest.len == 0) {
        callers_enable(call->session);
    } else {
        struct slice digits = slice_take_until(&rest, ' '), addr = slice_take_until(&rest, ' ');
        uint64_t token;
        if (!num_parse_uint64(digits.ptr, digits.len, &token) || token == 0 || addr.len == 0) return false;
        for (int type = 0; type < COMMAND_LOG_TYPES; type++)
            name_entries(&log->logs[type], token, addr, rest);
    }
    resp_simple(call->reply, VERB_UNDERSTOOD);
    return true;
}

/* --- life --- */

static const struct conf_option options[] = {
    CONF_OPT_INT64("slowlog-log-slower-than", struct slowlog, logs[LOG_SLOW].threshold, -1, INT64_MAX,
                   "10000", .alias = "commandlog-execution-slower-than"),
    CONF_OPT_INT64("slowlog-max-len", struct slowlog, logs[LOG_SLOW].max_len, 0, INT64_MAX, "128",
                   .alias = "commandlog-slow-execution-max-len"),
    CONF_OPT_INT64("commandlog-request-larger-than", struct slowlog, logs[LOG_LARGE_REQUEST].threshold, -1,
                   INT64_MAX, "1048576"),
    CONF_OPT_INT64("commandlog-large-request-max-len", struct slowlog, logs[LOG_LARGE_REQUEST].max_len, 0,
                   INT64_MAX, "128"),
    CONF_OPT_INT64("commandlog-reply-larger-than", struct slowlog, logs[LOG_LARGE_REPLY].threshold, -1,
                   INT64_MAX, "1048576"),
    CONF_OPT_INT64("commandlog-large-reply-max-len", struct slowlog, logs[LOG_LARGE_REPLY].max_len, 0,
                   INT64_MAX, "128"),
    CONF_OPT_INT("slowlog-entry-max-argc", struct slowlog, words_max, 2, INT32_MAX, "32"),
    CONF_OPT_INT64("slowlog-entry-max-string-len", struct slowlog, word_len_max, 1, INT64_MAX, "128"),
};

void slowlog_init(struct slowlog *log, struct conf *conf) {
    *log = (struct slowlog){.conf = conf};
    for (int type = 0; type < COMMAND_LOG_TYPES; type++)
        list_init(&log->logs[type].entries);
    conf_register(conf, options, CONF_COUNT(options), log, log);
}

void slowlog_start(struct slowlog *log, struct io *io, struct exec *x) {
    log->io = io;
    log->exec = x;
    exec_add_hook(x, &(struct exec_hook){HOOK_COMMAND_LOG, log,
                                         .on = {[EXEC_SLOW] = after, [EXEC_LARGE] = large},
                                         .slow_us = &log->logs[LOG_SLOW].threshold,
                                         .large_request_bytes = &log->logs[LOG_LARGE_REQUEST].threshold,
                                         .large_reply_bytes = &log->logs[LOG_LARGE_REPLY].threshold});
}

void slowlog_deinit(struct slowlog *log) {
    for (int type = 0; type < COMMAND_LOG_TYPES; type++)
        cut(&log->logs[type], 0);
}

/* --- commands --- */

static void reply_entry(struct resp_writer *w, const struct slowlog_entry *e, bool with_arguments,
                        bool with_argc) {
    int words = with_arguments ? e->words : 1;
    resp_array(w, with_argc ? 7 : 6);
    resp_int(w, e->id);
    resp_int(w, e->at_s);
    resp_int(w, e->value);
    resp_array(w, (size_t)words);
    const char *at = e->bytes + e->addr_len + e->name_len;
    for (int i = 0; i < words; i++) {
        uint32_t len;
        memcpy(&len, at, sizeof(len));
        resp_bulk(w, at + sizeof(len), len);
        at += sizeof(len) + len;
    }
    resp_bulk(w, e->bytes, e->addr_len);
    resp_bulk(w, e->bytes + e->addr_len, e->name_len);
    if (with_argc) resp_int(w, e->argc);
}

/* The list that the command is about: COMMANDLOG names it last. NULL: the error was replied. */
static struct command_log *log_of(struct call *call) {
    static const char *const names[COMMAND_LOG_TYPES] = {"slow", "large-request", "large-reply"};
    struct slowlog *all = call->module;
    if (call->spec->parent == CMD_SLOWLOG) return &all->logs[LOG_SLOW];
    for (int type = 0; type < COMMAND_LOG_TYPES; type++)
        if (slice_is(call->argv[call->argc - 1], names[type])) return &all->logs[type];
    resp_error(call->reply, "ERR type should be one of the following: slow, large-request, large-reply");
    return NULL;
}

/* With READABLE, a user that may not read all keys gets no arguments. They are stored shortened, so their
 * keys could not be checked. */
static void cmd_get(struct call *call) {
    int64_t count = COUNT_DEFAULT;
    bool readable = call->argc == 4 && slice_is(call->argv[3], "readable");
    if (call->spec->id == CMD_SLOWLOG_GET && call->argc > 3 && !readable) {
        call_error_subcommand(call);
        return;
    }
    if (call->argc > 2 &&
        !call_int64_range(call, 2, -1, INT64_MAX, &count, "ERR count should be greater than or equal to -1"))
        return;
    const struct command_log *log = log_of(call);
    if (log == NULL) return;
    if (count == -1 || count > log->count) count = log->count;
    bool with_argc = call->spec->id == CMD_SLOWLOG_GET && version_announces_at_least(8, 10) &&
                     !(call->session->misread_fields & QUIRK_SLOWLOG_ARGC);
    resp_array(call->reply, (size_t)count);
    LIST_FOR(it, tmp, &log->entries) {
        if (count-- <= 0) break;
        reply_entry(call->reply, LIST_OWNER(it, struct slowlog_entry, link),
                    !readable || rights_read_all_keys(call->session->user), with_argc);
    }
}

static void cmd_len(struct call *call) {
    const struct command_log *log = log_of(call);
    if (log) resp_int(call->reply, log->count);
}

static void cmd_reset(struct call *call) {
    struct command_log *log = log_of(call);
    if (log == NULL) return;
    cut(log, 0);
    resp_ok(call->reply);
}

const struct command_binding slowlog_bindings[] = {
    {CMD_SLOWLOG_GET, cmd_get},    {CMD_COMMANDLOG_GET, cmd_get},   {CMD_SLOWLOG_LEN, cmd_len},
    {CMD_COMMANDLOG_LEN, cmd_len}, {CMD_SLOWLOG_RESET, cmd_reset},  {CMD_COMMANDLOG_RESET, cmd_reset},
    {CMD_SLOWLOG_HELP, cmd_help},  {CMD_COMMANDLOG_HELP, cmd_help}, COMMAND_BINDINGS_END,
};
