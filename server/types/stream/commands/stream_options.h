/* The options of stream commands, and the conditions on a request, as rows of tables. */
#ifndef TORC_COMMANDS_STREAM_OPTIONS_H
#define TORC_COMMANDS_STREAM_OPTIONS_H

#include "server/keyspace/request/call.h"

struct stream_option {
    const char *word; /* NULL ends a table */
    int values_min;   /* with fewer arguments behind it, the word is not this option */
    /* Stores the option at argv[*at] in the request, and moves *at to its last value. False: an error was
     * replied. */
    bool (*store)(struct call *call, void *request, int *at);
    bool is_exclusive; /* after one such row has matched, none matches again */
};

/* Reads options until argv[*at] is none, or the arguments end. False: an error was replied. */
bool stream_options_read(struct call *call, const struct stream_option *table, void *request, int *at);

struct stream_id_block {
    int first, count; /* arguments */
};

/* Stores the option `IDS numids id...`, without looking at the ids. */
bool stream_id_block_read(struct call *call, int *at, struct stream_id_block *ids, int64_t count_max,
                          const char *bad_count, const char *too_few);

struct stream_requirement {
    bool is_met;
    const char *error; /* NULL ends a table */
};

/* Replies the error of the first row that is not met, and then returns false. */
bool stream_require(struct call *call, const struct stream_requirement *table);

#endif
