/* Recovers the commands of a damaged append-only file: everything valid before and after the damage.
 *
 *      │ good ……… │ damage │ group │ group │ damage │ group │ torn
 *            ▼                  ▼       ▼                ▼
 *      │ good ……… │ group │ group │ group │      each group's header is rewritten for its new offset */
#ifndef TORC_UTILS_SALVAGE_H
#define TORC_UTILS_SALVAGE_H

#include "server/persist/aof/aof_reader.h"

struct salvage {
    const struct aof_source *from; /* borrowed */
    int64_t size;                  /* of the input */
    int fd;                        /* the output file */
    int64_t at;                    /* the output offset; afterwards the end of the output */
    int64_t lost;                  /* bytes of the input that were dropped */
    uint64_t unknown;              /* commands that were left out */
    int error;                     /* the errno of a failed read or write */
};

/* Whether the server does not know the command that the reader has just returned. */
bool salvage_is_unknown(const struct aof_reader *r);
/* Copies everything recoverable from offset `from_at` to the end of the input. Unknown commands that another
 * server wrote are printed and left out. */
bool salvage_commands(struct salvage *s, int64_t from_at);

#endif
