/* Turns nested tables into a flat sequence of steps for the encoders, without recursion or metamethods.
 *
 *      {7, {a = 1}}  ─►  VALUE (table)  VALUE 7  VALUE (table)  KEY a  VALUE 1  MAP_END  ARRAY_END  DONE
 *
 * With a KEY or VALUE step, the item is on top of the Lua stack. The encoder pops it, or enters it if it is a
 * table. The encoder itself pushes the first value. */
#ifndef TORC_SCRIPT_VISIT_H
#define TORC_SCRIPT_VISIT_H

#include "server/script/lib/order.h"
#include "server/script/lua/text.h"

enum visit_step { VISIT_VALUE, VISIT_KEY, VISIT_ARRAY_END, VISIT_MAP_END, VISIT_DONE };

struct visit_level {
    enum { VISIT_OUTSIDE, VISIT_BY_INDEX, VISIT_BY_ORDER, VISIT_BY_NEXT } method;
    size_t steps, steps_done; /* an entry of a map takes two */
    size_t keys_offset;       /* of this table's part of `keys` */
};

struct visit {
    lua_State *L;
    int depth;      /* the number of entered tables */
    unsigned items; /* visited so far */
    struct visit_level level;
    struct text outer; /* a stack of the enclosing levels */
    struct text keys;  /* a stack of the entered maps' keys */
    struct visit_level outer_buffer[16];
    struct order_key keys_buffer[32];
};

/* What the keys of a table are. An index is a whole number from 1 to INT_MAX. */
struct visit_survey {
    int keys, indexes, index_max;
    int other_type; /* of a key that is neither a string nor a number, or LUA_TNIL */
};

/* Pushes two stack slots, which must stay during the visit. */
void visit_begin(struct visit *v, lua_State *L);
/* These three are about the table on top of the stack. The survey replaces a weak table with a copy. */
struct visit_survey visit_survey(lua_State *L);
void visit_enter_array(struct visit *v, int length);
void visit_enter_map(struct visit *v, struct visit_survey survey);
enum visit_step visit_next(struct visit *v);

#define VISIT_LEVEL_SLOTS 6 /* the free stack slots that an encoder ensures before it looks at a table */

#endif
