/* Applies the declarations of across.h to the arguments of a call. */
#include "common/commands/across.h"
#include "common/base/num.h"
#include "common/base/panic.h"

/* --- databases --- */

int command_database_number(struct slice word) {
    int64_t number;
    return num_parse_int64(word.ptr, word.len, &number) && number >= 0 && number <= INT32_MAX ? (int)number
                                                                                              : -1;
}

int command_other_database(const struct command_spec *spec, const struct slice *argv, int argc) {
    const struct command_across *across = spec->across;
    if (across->database_at == 0) return -1;
    if (across->database_token == NULL) return command_database_number(argv[across->database_at]);
    int db = -1;
    for (int i = across->database_at; i + 1 < argc; i++)
        if (slice_is(argv[i], across->database_token)) db = command_database_number(argv[++i]);
    return db;
}

/* --- keys --- */

static const struct key_need default_need = {.kind = NEED_DEFAULT};

static struct key_use use_of(const struct command_words *c, const struct key_refs *keys, int index) {
    const struct command_across *across = c->spec->across;
    const struct key_position *key = &keys->refs[index];
    return (struct key_use){.db = c->db,
                            .arg = key->pos,
                            .last_key_arg = keys->refs[keys->count - 1].pos,
                            .writes = !(key->flags & KEY_RO) || across->writes_read_keys,
                            .overwrites = key->flags & KEY_OW,
                            .stores =
                                (c->spec->flags & COMMAND_WRITE) && (key->flags & (KEY_INSERT | KEY_UPDATE)),
                            .need = across->needs ? &across->needs[key->key_spec] : &default_need};
}

/* With an invalid number, the command fails before it looks at a key. */
static int destination_of(const struct command_words *c, int databases) {
    int other = command_other_database(c->spec, c->argv, c->argc);
    return other >= 0 && other < databases ? other : c->db;
}

void command_each_key(const struct command_words *c, int databases,
                      void (*visit)(void *owner, const struct key_use *use), void *owner) {
    const struct command_spec *spec = c->spec;
    struct key_refs keys;
    key_refs_init(&keys);
    /* A malformed command still runs, and its handler may open the first key. */
    if (command_keys(spec, c->argv, c->argc, &keys) == KEYS_INVALID && spec->first_key > 0 &&
        spec->first_key < c->argc)
        keys.refs[keys.count++] = (struct key_position){spec->first_key, spec->key_specs[0].flags, 0};
    for (int i = 0; i < keys.count; i++) {
        struct key_use use = use_of(c, &keys, i);
        if (spec->across->database_at && i == keys.count - 1) {
            if (i == 0) {
                visit(owner, &use);
                use.writes = use.overwrites = true;
                use.need = &default_need;
            }
            use.db = destination_of(c, databases);
        }
        visit(owner, &use);
    }
    key_refs_deinit(&keys);
}

/* --- patterns --- */

static bool introduces_pattern(const struct command_spec *spec, struct slice word) {
    const struct command_docs *docs = spec->docs;
    for (const struct command_argument *a = docs->arguments; a < docs->arguments + docs->argument_count; a++)
        if (a->type == ARGUMENT_PATTERN && a->key_spec >= 0 && slice_is(word, a->token)) return true;
    return false;
}

int command_next_pattern(const struct command_spec *spec, const struct slice *argv, int argc, int after) {
    if (!spec->across->has_patterns) return 0;
    for (int i = after ? after + 1 : spec->first_key + 2; i < argc; i++)
        if (argv[i].len && memchr(argv[i].ptr, '*', argv[i].len) && introduces_pattern(spec, argv[i - 1]))
            return i;
    return 0;
}

/* --- effects --- */

struct splitter {
    const struct command_words *record;
    const struct effect_sink *sink;
};

static void put_value(void *owner, const struct key_use *use) {
    const struct splitter *s = owner;
    if (use->writes) s->sink->put_value(s->sink->owner, use->db, s->record->argv[use->arg]);
}

static void put_command(const struct splitter *s, const struct effect_command *command,
                        const struct slice *element) {
    const struct slice *given = s->record->argv;
    struct slice argv[EFFECT_WORDS_MAX];
    if (command->if_arg && !slice_is(given[command->if_arg], command->if_word)) return;
    for (int i = 0; i < command->word_count; i++) {
        const char *text = command->words[i].text;
        int arg = command->words[i].arg;
        must(arg != EFFECT_ELEMENT || element != NULL);
        argv[i] = text ? slice_of(text) : arg == EFFECT_ELEMENT ? *element : given[arg];
    }
    s->sink->put_record(s->sink->owner, s->record->db, argv, command->word_count);
}

void command_split_effect(const struct command_words *record, int databases, const struct slice *element,
                          const struct effect_sink *sink) {
    const struct command_across *across = record->spec->across;
    struct splitter s = {record, sink};
    if (across->effect != EFFECT_COMMANDS) command_each_key(record, databases, put_value, &s);
    for (int i = 0; i < across->effect_command_count; i++)
        put_command(&s, &across->effect_commands[i], element);
}
