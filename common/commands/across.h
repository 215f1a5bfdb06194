/* What a command does with its keys, as far as transactions across shards and slot moves must know it. All
 * of it is declared in the command's spec, or derived from that; README.md has the language. */
#ifndef TORC_COMMANDS_ACROSS_H
#define TORC_COMMANDS_ACROSS_H

#include "common/commands/keys.h"

/* An argument's index, or its distance from the last key. An `at` of 0 names none. */
struct argument_ref {
    uint8_t at;
    bool from_last_key;
};

/* What a command needs of a value, besides its type and deadline. */
enum need_kind {
    NEED_DEFAULT, /* nothing if this call overwrites the key, and otherwise all */
    NEED_NOTHING,
    NEED_DEADLINE, /* nothing, and it changes only the deadline */
    NEED_FIRST,    /* `count` elements at the start, */
    NEED_LAST,     /* at the end, */
    NEED_END,      /* or at the start if `argument` is `first_word`, and otherwise at the end */
    NEED_MEMBERS,  /* whether it has the members that `argument` and all later ones name */
};

struct key_need {
    enum need_kind kind;
    struct argument_ref argument, count; /* without a count, it is 1 */
    const char *first_word;
};

/* How the replies become one, if the command can run as one command for each key. */
enum split_kind {
    SPLIT_NONE,
    SPLIT_SUM,
    SPLIT_OK,
    SPLIT_GATHER, /* an array with an element for each key */
    SPLIT_KEYED,  /* a map from keys to results; null if it is empty */
};

/* How a journal record with several keys becomes records of one key each. */
enum effect_kind {
    EFFECT_VALUES,    /* the new value of each key that it writes */
    EFFECT_REWRITTEN, /* the handler journals other commands in its place */
    EFFECT_COMMANDS,
};

#define EFFECT_WORDS_MAX 6
#define EFFECT_ELEMENT   (-1)

struct effect_command {
    struct {
        int arg;          /* the record's argument, or EFFECT_ELEMENT, */
        const char *text; /* unless this is not NULL */
    } words[EFFECT_WORDS_MAX];
    int word_count;
    int if_arg; /* it applies only if this argument is `if_word`; 0: always */
    const char *if_word;
};

/* The keys that a command may use although no argument names them. */
enum unnamed_keys {
    UNNAMED_NONE,
    UNNAMED_LINKED,    /* those that its keys' values name */
    UNNAMED_BACKLINKS, /* the same, of which it changes only their links to its key */
    UNNAMED_SCRIPT,    /* those of a script's commands */
    UNNAMED_SEARCH,    /* any key or index of any shard */
    UNNAMED_SERVER,    /* any key of the server that gets it */
};

struct command_across {
    const struct key_need *needs; /* one for each key spec; NULL: all are NEED_DEFAULT */
    enum unnamed_keys unnamed;
    enum split_kind split;
    const char *checked_token; /* all keys must have the member that follows this token; NULL: no check */
    enum effect_kind effect;
    const struct effect_command *effect_commands;
    int effect_command_count;
    /* The argument that names another database, or where the search for `database_token` starts; 0: none. */
    int database_at;
    const char *database_token;

    /* The words of the `across` line: */
    bool allowed, refused;
    bool reply_needs_value;
    bool copies_value;
    bool keeps_members;
    bool loses_encoding;

    /* Derived: */
    bool pops;             /* it takes elements from an end of its first key, and is not split */
    bool has_patterns;     /* it reads keys whose names it makes from patterns */
    bool writes_all_keys;  /* it names no key, and may change any */
    bool writes_read_keys; /* its keys are RO for access control, and it changes them all the same */
};

/* A command with its selected database. */
struct command_words {
    const struct command_spec *spec;
    const struct slice *argv;
    int argc, db;
};

/* A key as one command uses it. */
struct key_use {
    int db, arg;
    int last_key_arg; /* of the command */
    bool writes;
    bool overwrites; /* its value does not matter */
    bool stores;     /* the command may add data to it */
    const struct key_need *need;
};

/* Returns -1 if the word is no database's number. */
int command_database_number(struct slice word);
/* The database that the command writes to by its `database` line, or -1 if it names no valid one. */
int command_other_database(const struct command_spec *spec, const struct slice *argv, int argc);

/* Visits the keys of a command that has the right number of arguments, in a server with so many databases. If
 * it writes to another database, its last key is there; its only key is visited in both. */
void command_each_key(const struct command_words *command, int databases,
                      void (*visit)(void *owner, const struct key_use *use), void *owner);

/* The index of the first argument behind `after` that is a pattern for the names of keys, with a star in it.
 * Returns 0 if there is none. Begin with 0. */
int command_next_pattern(const struct command_spec *spec, const struct slice *argv, int argc, int after);

/* Whether its first argument has a slot without being a key, as a sharded channel does. */
static inline bool command_has_slot_without_key(const struct command_spec *spec) {
    return spec->key_spec_count && (spec->key_specs[0].flags & KEY_NOT_KEY);
}

struct effect_sink {
    void *owner;
    /* A record whose only key is argv[1]. */
    void (*put_record)(void *owner, int db, const struct slice *argv, int argc);
    /* The key may have changed in any way, so its present value stands for the change. */
    void (*put_value)(void *owner, int db, struct slice key);
};

/* Splits a journal record into changes of one key each, for servers that have only some of its keys:
 *
 *      LMOVE a b LEFT RIGHT    ─►  LPOP a              RPUSH b <element>
 *      RENAME a b              ─►  the value of a      the value of b
 *
 * Call it right after the command has run. `element` is what its handler has noted, or NULL. */
void command_split_effect(const struct command_words *record, int databases, const struct slice *element,
                          const struct effect_sink *sink);

static inline bool command_follows_links(const struct command_spec *spec) {
    return spec->across->unnamed == UNNAMED_LINKED || spec->across->unnamed == UNNAMED_BACKLINKS;
}

#endif
