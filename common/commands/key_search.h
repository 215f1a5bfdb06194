/* The commands that look for keys, and the cursor with which a proxy or a coordinator scans slot by slot. It
 * is that of CLUSTERSCAN as a number below 2^53, which JavaScript and Lua can hold:
 *
 *      │ 1 │ position (26 bits) │ fingerprint (12) │ slot (14) │ */
#ifndef TORC_COMMANDS_KEY_SEARCH_H
#define TORC_COMMANDS_KEY_SEARCH_H

#include "commands/command_ids.h"
#include "common/commands/command.h"

/* The reads of search indexes and of the labels of time series. FT.CURSOR reads only a stored result. */
static inline bool command_queries_index(const struct command_spec *spec) {
    if (spec->route != ROUTE_ALL_SHARDS || !(spec->flags & COMMAND_READONLY)) return false;
    return spec->acl & ACL_SEARCH ? spec->parent != CMD_FT_CURSOR : spec->route_kind == ROUTE_KIND_SERIES;
}

static inline bool command_searches_keys(const struct command_spec *spec) {
    if (spec->route != ROUTE_ALL_SHARDS) return false;
    return spec->id == CMD_KEYS || spec->id == CMD_SCAN || spec->id == CMD_DBSIZE ||
           spec->id == CMD_RANDOMKEY || command_queries_index(spec);
}

#define SLOT_CURSOR_FLAG      ((uint64_t)1 << 52)
#define SLOT_CURSOR_CHARS_MAX 64

static inline bool slot_cursor_is(uint64_t cursor) {
    return cursor / SLOT_CURSOR_FLAG == 1;
}

/* The argument for CLUSTERSCAN, in `room`. The cursor 0 is the start of slot 0. */
struct slice slot_cursor_print(uint64_t cursor, char room[SLOT_CURSOR_CHARS_MAX]);
/* Converts the "0" or "fingerprint-{tag}-position" of its reply. */
bool slot_cursor_parse(struct slice text, uint64_t *cursor);

#endif
