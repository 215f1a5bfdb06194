/* Adding or removing a pin (common/slots/pins.h). It changes the slot of some key names, so it may take
 * effect only while no such key exists:
 *
 *      checking ─┬─► done       every member has reported `ready`; the record's pins have the change
 *                └─► refused    a member has reported `refused`, or has not reported
 *
 * From `checking` on, each primary holds the commands with such keys, and searches its data for them. It
 * holds them until its own data has the outcome. The record keeps the latest change:
 *
 *      pin-change <id> checking|done|refused add|remove <pin> [<reason>]
 *
 * Members report `PINS <id> <epoch> searching|ready|refused [<reason>]`. A replica's epoch is 0. */
#ifndef TORC_RECORD_PIN_CHANGE_H
#define TORC_RECORD_PIN_CHANGE_H

#include "common/slots/pins.h"

#define PIN_REASON_MAX 320

enum pin_change_state { PIN_CHANGE_NONE, PIN_CHANGE_CHECKING, PIN_CHANGE_DONE, PIN_CHANGE_REFUSED };

struct pin_change {
    uint64_t id;
    enum pin_change_state state;
    bool removes;
    struct pin pin;
    char reason[PIN_REASON_MAX];
};

enum pin_verdict { PIN_SEARCHING, PIN_READY, PIN_REFUSED };

struct pin_report {
    uint64_t id, epoch;
    enum pin_verdict verdict;
    char reason[PIN_REASON_MAX];
};

/* Appends the whole line, unless there is no change. */
void pin_change_print(const struct pin_change *change, struct buf *out);
/* `rest` follows the line's first word. */
bool pin_change_parse(struct pin_change *change, struct slice rest);
/* Returns false and appends the reason if the change does not fit these pins. */
bool pin_change_apply(const struct pin_change *change, struct pins *pins, struct buf *why);

void pin_report_print(const struct pin_report *report, struct buf *out);
bool pin_report_parse(struct pin_report *report, struct slice text);

#endif
