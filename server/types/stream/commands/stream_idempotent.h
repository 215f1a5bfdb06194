/* The options IDMP and IDMPAUTO of XADD: a producer may send an entry again without adding it twice. */
#ifndef TORC_COMMANDS_STREAM_IDEMPOTENT_H
#define TORC_COMMANDS_STREAM_IDEMPOTENT_H

#include "server/types/stream/commands/stream_common.h"

struct idempotent_add {
    int arg, arg_count; /* the option and its values; arg_count 0: XADD has neither */
    struct slice producer, name;
    char digest[16]; /* holds `name` under IDMPAUTO */
};

/* Reads the option at argv[arg], which has enough arguments behind it. False: an error was replied. */
bool idempotent_parse(struct call *call, int arg, struct idempotent_add *add);
/* Under IDMPAUTO, derives the idempotent id from the fields and values, which begin at argv[arg]. */
void idempotent_name_content(const struct call *call, int arg, struct idempotent_add *add);

/* If the opened stream has the entry already, replies its id and returns true. */
bool idempotent_answer_duplicate(struct call *call, const struct key_ref *ref,
                                 const struct idempotent_add *add);
/* Remembers the entry that was added. */
void idempotent_record(struct call *call, const struct key_ref *ref, const struct idempotent_add *add,
                       struct stream_id entry);

/* The stream's own settings, or else the server's. */
struct stream_idmp_settings idempotent_settings(const struct call *call, const struct stream *s);

#endif
