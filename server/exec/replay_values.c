/* See replay_values.h. A claim lasts until the next command that finds a value cold. A large one ends when
 * its own command can run. */
#include "server/exec/replay_values.h"
#include "commands/command_ids.h"
#include "common/resp/resp_parser.h"
#include "server/exec/cold_values.h"
#include "server/keyspace/disk/room.h"

#define AHEAD_COMMANDS 256
#define ANY_DB         (-1)

static void fetch_ahead(struct fetch_pass *pass, const struct resp_command *command) {
    const struct command_spec *spec = command_lookup_words(command->argv, (int)command->argc);
    if (spec) fetch_command(pass, &(struct command_words){spec, command->argv, (int)command->argc, ANY_DB});
}

/* The annotations of an append-only file parse as unknown inline commands. */
static void read_ahead(struct fetch_pass *pass, struct slice input) {
    size_t budget = cold_values_budget(pass->keyspace), consumed = 0;
    struct resp_parser parser;
    struct resp_arena arena;
    struct resp_command next;
    resp_parser_init(&parser);
    resp_arena_init(&arena);
    for (unsigned i = 0; i < AHEAD_COMMANDS; i++) {
        if (resp_parse(&parser, &arena, input.ptr, input.len, &consumed, &next) != RESP_OK) break;
        input = (struct slice){input.ptr + consumed, input.len - consumed};
        struct fetch_pass look = {pass->keyspace, .mode = FETCH_LOOK};
        fetch_ahead(&look, &next);
        if (pass->bytes + look.bytes > budget) break;
        if (look.count) fetch_ahead(pass, &next);
    }
    resp_arena_deinit(&arena);
    resp_parser_deinit(&parser);
}

const char *replay_values_poll(struct fetch_claim *claim, const struct session *s, const struct slice *argv,
                               int argc, struct slice following) {
    struct fetch_pass pass = {s->db->keyspace, .mode = FETCH_LOOK, .claim = claim};
    if ((!keyspace_has_cold_values(pass.keyspace) && !claim->large) || claim->reads) return NULL;
    struct command_words words = {command_lookup_words(argv, argc), argv, argc, s->db->number};
    if (words.spec) cold_values_pass_over(&pass, s, words);
    /* A transaction that is too large reads its values in turn. */
    if (pass.count == 0 || pass.error || (words.spec->id == CMD_EXEC && disk_request_is_too_large(&pass))) {
        if (claim->large) fetch_release(claim);
        claim->is_refused = false;
        return pass.error;
    }
    if (claim->large == NULL) fetch_release(claim);
    pass = (struct fetch_pass){pass.keyspace, .mode = FETCH_CLAIM, .claim = claim};
    cold_values_pass_over(&pass, s, words);
    read_ahead(&pass, following);
    return NULL;
}
