/* Reads the database numbers from a command's words (see databases.h). */
#include "common/commands/databases.h"
#include "commands/command_ids.h"
#include "common/base/num.h"

/* -1: it is no database's number, which the command itself will say. */
static int database_number(struct slice word) {
    int64_t number;
    return num_parse_int64(word.ptr, word.len, &number) && number >= 0 && number <= INT32_MAX ? (int)number
                                                                                              : -1;
}

/* The other database that a command uses, or -1. */
static int other_database(const struct command_spec *spec, const struct slice *argv, int argc) {
    int db = spec->id == CMD_MOVE ? database_number(argv[2]) : -1;
    for (int i = 3; spec->id == CMD_COPY && i + 1 < argc; i++)
        if (slice_is(argv[i], "db")) db = database_number(argv[++i]);
    return db;
}

static bool crosses_pin(const struct pins *pins, int db, int other) {
    return db >= 0 && other >= 0 && db != other &&
           (pins_has_database(pins, db) || pins_has_database(pins, other));
}

const char *command_crossed_pin(const struct pins *pins, int db, const struct command_spec *spec,
                                const struct slice *argv, int argc, bool is_queued) {
    if (spec->id == CMD_SELECT && is_queued && crosses_pin(pins, db, database_number(argv[1])))
        return "ERR A transaction cannot SELECT into or out of a pinned database";
    if (spec->id == CMD_SWAPDB && crosses_pin(pins, database_number(argv[1]), database_number(argv[2])))
        return "ERR SWAPDB cannot swap a pinned database, whose keys are on one shard";
    if (crosses_pin(pins, db, other_database(spec, argv, argc)))
        return "ERR Keys cannot be moved or copied into or out of a pinned database; use DUMP and RESTORE";
    return NULL;
}
