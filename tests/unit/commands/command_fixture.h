/* Data commands without a server: a keyspace, dispatch and one session in the test's own process.
 *
 * What the commands tell others is written down in words: keyspace events as "class-letter event key", the
 * journal as its commands. */
#ifndef TORC_COMMAND_FIXTURE_H
#define TORC_COMMAND_FIXTURE_H

#include "common/base/buf.h"
#include "common/base/mem.h"
#include "server/exec/exec.h"
#include "server/keyspace/keyspace.h"
#include "tests/unit/support/test.h"

struct command_fixture {
    struct mem_account account, *outer;
    struct keyspace keyspace;
    struct exec_conf exec_conf;
    struct exec *exec;
    struct session session;
    struct resp_pool pool;
    struct unit_observer observer;
    struct journal_sink journal;
    struct buf reply, events, journaled;
};

/* The conf has Redis's defaults for encodings; change fixture->keyspace.conf afterwards. */
void fixture_open(struct command_fixture *f);
/* Checks that all memory came back. */
void fixture_close(struct command_fixture *f);

/* Runs one command, given as words between single spaces ('' is an empty word), and returns its raw reply,
 * terminated, until the next run. */
const char *fixture_run(struct command_fixture *f, const char *fmt, ...)
    __attribute__((format(printf, 2, 3)));
const char *fixture_run_argv(struct command_fixture *f, const struct slice *argv, int argc);

/* What was told since the last question. */
const char *fixture_events(struct command_fixture *f);
const char *fixture_journal(struct command_fixture *f);
/* Changes counted since the last question. */
uint64_t fixture_dirty(struct command_fixture *f);

/* All three compared. */
void fixture_expect_told(struct command_fixture *f, const char *events, uint64_t dirty, const char *journal);
void fixture_forget_told(struct command_fixture *f);

/* The elements of the reply's array, flat, with blanks between; nulls show as "(nil)". */
void fixture_expect_elements(struct command_fixture *f, const char *elements, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));
/* SET of bytes that no word of a line can hold. */
void fixture_set_bytes(struct command_fixture *f, const char *key, const char *bytes, size_t len);

/* Tests that each have the fixture to themselves, opened in one form of it or in several: `prepare` (NULL:
 * nothing) does what makes the form. */
struct fixture_form {
    struct command_fixture *fixture; /* borrowed */
    void (*prepare)(struct command_fixture *f);
};
int fixture_setup(void **state);
int fixture_teardown(void **state);
#define IN_FORM(test, form)                                                                                  \
    {#test " (" #form ")", test, fixture_setup, fixture_teardown, (void *)(uintptr_t)&form}

/* For the one fixture of a test program. */
#define expect_told(...)               fixture_expect_told(&f, __VA_ARGS__)
#define forget_told()                  fixture_forget_told(&f)
#define expect_elements(elements, ...) fixture_expect_elements(&f, elements, __VA_ARGS__)

#define NOT_INT    "-ERR value is not an integer or out of range\n"
#define NOT_FLOAT  "-ERR value is not a valid float\n"
#define SYNTAX     "-ERR syntax error\n"
#define WRONG_TYPE "-WRONGTYPE Operation against a key holding the wrong kind of value\n"

/* fixture_run, compared; \r is left out on both sides: "$3\nabc\n". */
#define expect_reply(f, reply, ...) assert_string_equal(fixture_run(f, __VA_ARGS__), reply)

#endif
