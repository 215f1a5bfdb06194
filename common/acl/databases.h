/* The databases that a selector allows: `alldbs`, a list such as `db=0,3`, or none after `resetdbs`. */
#ifndef TORC_ACL_DATABASES_H
#define TORC_ACL_DATABASES_H

#include "common/base/buf.h"
#include "common/commands/command.h"

/* A zeroed one allows all databases. */
struct databases {
    bool limited;     /* only those in `indexes` are allowed */
    int32_t *indexes; /* owned; ascending, without duplicates */
    size_t count;
};

void databases_clear(struct databases *d); /* allows all again, and frees all memory */
void databases_copy(struct databases *to, const struct databases *from); /* `to` is zeroed */
bool databases_is_rule(struct slice rule);
/* Applies a rule, which replaces all earlier ones. Returns NULL or an error text. */
const char *databases_rule(struct databases *d, struct slice rule);

/* Whether a limited set has every database that the command reaches while `selected` is the current one. If
 * not, *at is the index of the argument that names the database, or 0 if no argument does. */
bool databases_allow(const struct databases *d, const struct command_spec *spec, const struct slice *argv,
                     int argc, int selected, int *at);
/* Appends "alldbs" or "db=0,3"; nothing for an empty list. */
void databases_describe(const struct databases *d, struct buf *out);

#endif
