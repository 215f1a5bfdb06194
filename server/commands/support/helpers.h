/* Optional functions of a command, with which the coordinator of a transaction across shards prepares it
 * while its keys are locked (server/keyspace/request/borrowed.h). A file exports an array of them, which
 * ends with COMMAND_HELPERS_END, and its type lists it in its struct type_commands. */
#ifndef TORC_COMMANDS_HELPERS_H
#define TORC_COMMANDS_HELPERS_H

#include "common/base/num.h"
#include "server/keyspace/request/call.h"

struct entry;

/* Returns the value of the key argv[arg], or NULL. It is asked again in each step, because an entry may move,
 * but the value stays the same. */
typedef const struct entry *result_input(void *owner, int arg);

/* Computes in steps what a command stores in its first key. The handler then finds it in `borrowed_keys`. */
struct result_steps {
    bool (*accepts)(const struct entry *input);
    /* Reads the arguments, which stay borrowed. Returns NULL if they are wrong; the error was replied then.
     */
    void *(*begin)(struct call *call, result_input *input, void *owner);
    /* Returns true at the end. *result is then the caller's; NULL if it is empty. */
    bool (*step)(void *state, struct entry **result);
    void (*destroy)(void *state);
};

/* For a command with a `split`, whose options can limit the reply for all keys together. */
struct shared_limits {
    bool (*are_given)(const struct slice *argv, int argc);
    /* Lowers the limits in `argv` by the reply for one key; they then point into `digits`. Returns false if
     * one is used up. */
    bool (*deduct)(struct slice *argv, int argc, struct slice reply, char digits[2][NUM_INT64_CHARS_MAX]);
};

/* For a command that walks over one of the keys that it reads, and only looks its members up in the others.
 * If it writes a key, that is its first one, and it replaces the value. */
enum walked_input { WALKS_ALL, WALKS_FIRST, WALKS_SMALLEST };

struct command_helpers {
    int id; /* enum command_id */
    enum walked_input walks;
    const struct result_steps *result_steps;
    /* Required by `split … checks`. Whether the handler would reply an error. It changes nothing, and what it
     * replies is discarded. */
    bool (*would_fail)(struct call *call);
    const struct shared_limits *shared_limits; /* requires would_fail */
};
#define COMMAND_HELPERS_END {.id = -1}

/* What each type of server/value/type_list.h exports as <name>_commands. */
struct type_commands {
    const struct command_binding *const *bindings; /* those of each file, and then NULL */
    const struct command_helpers *helpers;         /* NULL: it has none */
    /* Optional, for values that name each other. The opened key argv[1] is about to get this name. False: it
     * may not, and the error was replied. */
    bool (*before_rename)(struct call *call, struct entry *e, struct slice name);
    /* Optional: the beginnings of its errors that only show other data, and so do not stop a replay
     * (server/exec/replay_error.h). */
    const char *const *data_errors;
};
#define DATA_ERRORS(...) ((const char *const[]){__VA_ARGS__, NULL})

#endif
