/* See walk.h. */
#include "proxy/clients/walk.h"
#include "common/base/panic.h"

void walk_commands(const struct client *c, struct slice text,
                   void (*visit)(void *owner, const struct command_words *command, size_t len), void *owner) {
    struct resp_parser parser;
    struct resp_command command;
    size_t len;
    resp_parser_init(&parser);
    parser.bulk_len_max = INT64_MAX; /* the limits were applied when the client sent it */
    parser.trusted = true;
    for (size_t at = 0; at < text.len; at += len) {
        enum resp_result result =
            resp_parse(&parser, &c->thread->arena, text.ptr + at, text.len - at, &len, &command);
        must(result == RESP_OK);
        const struct slice *argv = command.argv;
        const struct command_spec *spec = command_lookup(argv[0].ptr, argv[0].len);
        if (spec && spec->sub_count && command.argc > 1)
            spec = command_lookup_sub(spec, argv[1].ptr, argv[1].len);
        must(spec != NULL);
        visit(owner, &(struct command_words){spec, argv, (int)command.argc, c->db}, len);
    }
    resp_parser_deinit(&parser);
}

void walk_keys(const struct command_words *command,
               void (*visit)(void *owner, const struct command_spec *spec, struct slice key), void *owner) {
    const struct command_spec *spec = command->spec;
    struct key_refs keys;
    key_refs_init(&keys);
    if (command_keys_options(spec, command->argv, command->argc, KEYS_WITH_NOT_KEYS, &keys) == KEYS_OK) {
        for (int i = 0; i < keys.count; i++)
            visit(owner, spec, command->argv[keys.refs[i].pos]);
    } else if (spec->first_key > 0 && spec->first_key < command->argc) {
        visit(owner, spec, command->argv[spec->first_key]);
    }
    key_refs_deinit(&keys);
}
