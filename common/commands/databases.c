/* Reads the database numbers from a command's words (see databases.h). */
#include "common/commands/databases.h"
#include "commands/command_ids.h"
#include "common/commands/across.h"

static bool crosses_pin(const struct pins *pins, int db, int other) {
    return db >= 0 && other >= 0 && db != other &&
           (pins_has_database(pins, db) || pins_has_database(pins, other));
}

const char *command_crossed_pin(const struct pins *pins, int db, const struct command_spec *spec,
                                const struct slice *argv, int argc, bool is_queued) {
    if (spec->id == CMD_SELECT && is_queued && crosses_pin(pins, db, command_database_number(argv[1])))
        return "ERR A transaction cannot SELECT into or out of a pinned database";
    if (spec->id == CMD_SWAPDB &&
        crosses_pin(pins, command_database_number(argv[1]), command_database_number(argv[2])))
        return "ERR SWAPDB cannot swap a pinned database, whose keys are on one shard";
    if (crosses_pin(pins, db, command_other_database(spec, argv, argc)))
        return "ERR Keys cannot be moved or copied into or out of a pinned database; use DUMP and RESTORE";
    return NULL;
}
