/* Which arguments are secret follows from the command and its words, not from whether it succeeded: a
 * password in a command that was mistyped is a password all the same. */
#include "common/commands/secrets.h"
#include "commands/command_ids.h"

/* An option of a command, and how many arguments stand behind it. */
struct option {
    const char *word;
    int count;
    enum { PLAIN, SECRET, REST_IS_PLAIN } kind;
};

/* From the first secret to the last: who gives two passwords has what stands between them hidden, too. What
 * belongs to another option is none: a client may be named "auth". */
static struct secrets behind_options(const struct slice *argv, int argc, int from,
                                     const struct option *options) {
    struct secrets s = {0};
    for (int i = from; i < argc; i++) {
        const struct option *o = options;
        while (o->word && !slice_is(argv[i], o->word))
            o++;
        if (o->word == NULL) continue;
        if (o->kind == REST_IS_PLAIN) break;
        if (o->kind == SECRET) {
            if (s.first == 0) s.first = i + 1;
            s.end = i + 1 + o->count < argc ? i + 1 + o->count : argc;
        }
        i += o->count;
    }
    return s;
}

static const struct option of_hello[] = {{"auth", 2, SECRET}, {"setname", 1, PLAIN}, {NULL, 0, PLAIN}};
static const struct option of_migrate[] = {
    {"auth", 1, SECRET}, {"auth2", 2, SECRET}, {"keys", 0, REST_IS_PLAIN}, {NULL, 0, PLAIN}};

static struct secrets own_secrets(const struct command_spec *spec, const struct slice *argv, int argc) {
    switch (spec->id) {
    case CMD_AUTH: return (struct secrets){1, argc};
    case CMD_GUARD_SHARE: return (struct secrets){4, argc};
    case CMD_GUARD_SYNC: return (struct secrets){6, argc};
    case CMD_ACL_DELUSER:
    case CMD_ACL_GETUSER:
    case CMD_ACL_SETUSER: return (struct secrets){2, argc};
    case CMD_HELLO: return behind_options(argv, argc, 1, of_hello);
    case CMD_MIGRATE: return behind_options(argv, argc, 6, of_migrate);
    default: return (struct secrets){0};
    }
}

/* Of the command that begins at argv[at], which is only asked about. */
static struct secrets nested_secrets(const struct slice *argv, int argc, int at) {
    const struct command_spec *spec = at + 1 < argc ? command_lookup(argv[at].ptr, argv[at].len) : NULL;
    if (spec && spec->sub_count) spec = command_lookup_sub(spec, argv[at + 1].ptr, argv[at + 1].len);
    if (spec == NULL) return (struct secrets){0};
    if (spec->id == CMD_CONFIG_SET) return (struct secrets){at + 2, argc};
    struct secrets s = own_secrets(spec, argv + at, argc - at);
    return s.first ? (struct secrets){at + s.first, at + s.end} : s;
}

struct secrets command_secrets(const struct command_spec *spec, const struct slice *argv, int argc) {
    switch (spec->id) {
    case CMD_ACL_DRYRUN: return nested_secrets(argv, argc, 3);
    case CMD_COMMAND_GETKEYS:
    case CMD_COMMAND_GETKEYSANDFLAGS: return nested_secrets(argv, argc, 2);
    default: return own_secrets(spec, argv, argc);
    }
}
