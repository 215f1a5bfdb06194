/* The messages in a journal from which torc-ctl rebuilds a past moment (docs/internals/history.md). Each is
 * the argument of a PING, behind its name and a space. */
#ifndef TORC_BACKUP_HISTORY_MESSAGES_H
#define TORC_BACKUP_HISTORY_MESSAGES_H

#include "common/slots/slot_set.h"

#define HISTORY_STAMP_NAME  "torc-history"
#define HISTORY_LAYOUT_NAME "torc-history-slots"

/* Takes a number of seconds off the text, and the separator behind it if there is one. */
bool history_take_moment(struct slice *text, char separator, int64_t *moment);

/* "<at> <floor> <wall>[ 1]", in seconds since 1970. Older releases ignore the last word. */
struct history_stamp {
    int64_t at_s;      /* the stamp of the next records, which belong to every later moment */
    int64_t floor_s;   /* no later record has a stamp below this */
    int64_t wall_s;    /* by the writer's own clock */
    bool tells_causes; /* the next deletions are spelled with their history_cause */
};
void history_stamp_print(const struct history_stamp *stamp, struct buf *out);
bool history_stamp_parse(struct history_stamp *stamp, struct slice text);

/* Why a key or a field was deleted. Servers ignore the case of a command's name, so the spelling can carry
 * the cause at no cost: for expiry only the first letter is lowercase (dEL), for eviction only the second. */
enum history_cause { HISTORY_BY_CLIENT, HISTORY_BY_EXPIRY, HISTORY_BY_EVICTION };
#define HISTORY_NAME_MAX 16
/* `name` is in capitals. The result lies in `out`. */
struct slice history_spell_cause(const char *name, enum history_cause cause, char out[HISTORY_NAME_MAX]);
enum history_cause history_cause_of(struct slice name);

/* The slots and pins that decide which keys belong to a shard. In the text, line feeds separate the three
 * parts. */
struct history_layout {
    struct slot_set slots;
    struct slice pins;
    /* "<stamp>:<group> …": when each group last gave slots to this one. The group is empty for slots that
     * came without a move. The shard's own name has the time of its first slots. */
    struct slice sources;
};
void history_layout_print(const struct history_layout *layout, struct buf *out);
bool history_layout_parse(struct history_layout *layout, struct slice text); /* borrows the text */
bool history_sources_next(struct slice *sources, int64_t *stamp_s, struct slice *group);

#endif
