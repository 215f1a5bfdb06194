/* See command_fixture.h. */
#include "tests/unit/commands/command_fixture.h"
#include "server/commands/families.h"
#include "server/keyspace/lifecycle.h"
#include "server/keyspace/request/unit.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define WORDS_MAX 4096

static void note_event(void *owner, const struct change *change) {
    struct command_fixture *f = owner;
    if (change->event == NULL) return;
    if (f->events.len) buf_append_str(&f->events, ", ");
    buf_printf(&f->events, "%s %.*s", change->event, (int)change->key.len, change->key.ptr);
}

static uint64_t note_record(void *owner, int db_index, const struct slice *argv, int argc) {
    struct command_fixture *f = owner;
    if (f->journaled.len) buf_append_str(&f->journaled, ", ");
    for (int i = 0; i < argc; i++)
        buf_printf(&f->journaled, "%s%.*s", i ? " " : "", (int)argv[i].len, argv[i].ptr);
    return 1;
}

void fixture_open(struct command_fixture *f) {
    memset(f, 0, sizeof(*f));
    f->outer = mem_account_enter(&f->account);
    struct keyspace_conf conf = {
        .databases = 16,
        .limits.hash_max_listpack_entries = 128,
        .limits.hash_max_listpack_value = 64,
        .limits.set_max_intset_entries = 512,
        .limits.set_max_listpack_entries = 128,
        .limits.set_max_listpack_value = 64,
        .limits.list_max_listpack_size = -2,
        .limits.zset_max_listpack_entries = 128,
        .limits.zset_max_listpack_value = 64,
        .hll_sparse_max_bytes = 3000,
        .stream_node_max_bytes = 4096,
        .stream_node_max_entries = 100,
        .stream_idmp_duration_s = 100,
        .stream_idmp_maxsize = 100,
        .proto_max_bulk_len = 512 << 20,
    };
    uint64_t seed = 12345;
    keyspace_init(&f->keyspace, &conf, &f->account, NULL, 1700000000000, &seed);
    f->exec = exec_create(&f->keyspace, &f->exec_conf);
    for (size_t i = 0; data_command_family(i); i++)
        exec_bind(f->exec, data_command_family(i), NULL);
    resp_pool_init(&f->pool);
    session_init(&f->session, 1, keyspace_database(&f->keyspace, 0), &f->pool, NULL, SESSION_INTERNAL);
    f->observer = (struct unit_observer){.owner = f, .wanted = NOTIFY_ALL, .changed = note_event};
    unit_observe(&f->keyspace, &f->observer);
    f->journal = (struct journal_sink){f, note_record};
    unit_attach(&f->keyspace, SINK_FILE, &f->journal, true);
}

void fixture_close(struct command_fixture *f) {
    exec_session_gone(f->exec, &f->session);
    session_deinit(&f->session);
    exec_destroy(&f->exec);
    keyspace_deinit(&f->keyspace);
    resp_pool_deinit(&f->pool);
    buf_deinit(&f->reply);
    buf_deinit(&f->events);
    buf_deinit(&f->journaled);
    assert_int_equal(f->account.used, 0);
    mem_account_enter(f->outer);
}

const char *fixture_run_argv(struct command_fixture *f, const struct slice *argv, int argc) {
    exec_one(f->exec, &f->session, argv, argc, 0);
    buf_clear(&f->reply);
    resp_writer_move(&f->session.reply, &f->reply);
    size_t len = 0;
    for (size_t i = 0; i < f->reply.len; i++)
        if (f->reply.ptr[i] != '\r') f->reply.ptr[len++] = f->reply.ptr[i];
    f->reply.len = len;
    return buf_cstr(&f->reply);
}

static const char *run_words(struct command_fixture *f, const char *fmt, va_list args) {
    struct buf line = {0};
    buf_vprintf(&line, fmt, args);
    static struct slice words[WORDS_MAX];
    int count = 0;
    const char *at = buf_cstr(&line);
    while (*at && count < WORDS_MAX) {
        size_t len = strcspn(at, " ");
        bool quotes = len == 2 && at[0] == '\'' && at[1] == '\'';
        words[count++] = (struct slice){at, quotes ? 0 : len};
        at += len + (at[len] == ' ');
    }
    const char *reply = fixture_run_argv(f, words, count);
    buf_deinit(&line);
    return reply;
}

const char *fixture_run(struct command_fixture *f, const char *fmt, ...) {
    va_list args;
    va_start(args, fmt);
    const char *reply = run_words(f, fmt, args);
    va_end(args);
    return reply;
}

void fixture_expect_elements(struct command_fixture *f, const char *elements, const char *fmt, ...) {
    char text[1024] = "", *at = text;
    va_list args;
    va_start(args, fmt);
    const char *reply = run_words(f, fmt, args);
    va_end(args);
    assert_int_equal(reply[0], '*');
    for (const char *line = strchr(reply, '\n') + 1; *line;) {
        bool null = line[1] == '-';
        if (!null) line = strchr(line, '\n') + 1; /* over the length */
        size_t len = strcspn(line, "\n");
        at += sprintf(at, "%s%.*s", at > text ? " " : "", null ? 5 : (int)len, null ? "(nil)" : line);
        line += len + 1;
    }
    assert_string_equal(text, elements);
}

void fixture_set_bytes(struct command_fixture *f, const char *key, const char *bytes, size_t len) {
    const struct slice argv[] = {SLICE("SET"), slice_of(key), {bytes, len}};
    assert_string_equal(fixture_run_argv(f, argv, 3), "+OK\n");
}

int fixture_setup(void **state) {
    const struct fixture_form *form = *state;
    fixture_open(form->fixture);
    if (form->prepare) form->prepare(form->fixture);
    return 0;
}

int fixture_teardown(void **state) {
    const struct fixture_form *form = *state;
    fixture_close(form->fixture);
    return 0;
}

static const char *told(struct buf *from) {
    static char text[8192];
    snprintf(text, sizeof(text), "%s", buf_cstr(from));
    buf_clear(from);
    return text;
}

const char *fixture_events(struct command_fixture *f) {
    return told(&f->events);
}

const char *fixture_journal(struct command_fixture *f) {
    return told(&f->journaled);
}

uint64_t fixture_dirty(struct command_fixture *f) {
    uint64_t dirty = f->keyspace.dirty;
    f->keyspace.dirty = 0;
    return dirty;
}

void fixture_expect_told(struct command_fixture *f, const char *events, uint64_t dirty, const char *journal) {
    assert_string_equal(fixture_events(f), events);
    assert_int_equal(fixture_dirty(f), dirty);
    assert_string_equal(fixture_journal(f), journal);
}

void fixture_forget_told(struct command_fixture *f) {
    buf_clear(&f->events);
    buf_clear(&f->journaled);
    f->keyspace.dirty = 0;
}
