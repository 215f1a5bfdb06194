/* Adding or removing a pin (common/slots/pins.h), which changes the slot of some key names.
 *
 *      checking ─┬─► done       the record's pins have the change
 *                └─► refused    nothing has changed
 *
 * From `checking` on, each primary holds the commands with such keys until its own data has the outcome. The
 * record keeps the latest change. It has the second line while the keys are being moved (pin_move.h):
 *
 *      pin-change <id> checking|done|refused add|remove <pin> [<reason>]
 *      pin-move <id> copy|switch <version> <layout> <longest wait in ms>
 *
 * While any server or sentinel is too old for that, the primaries only search for such keys, and refuse the
 * change if they find one. Members report, a replica with the epoch 0:
 *
 *      PINS <id> <epoch> searching|ready|refused [<reason>]
 *      PINS <id> <epoch> copying|copied|live <keys sent> <keys leaving> [@<clock>] [<reason>] */
#ifndef TORC_RECORD_PIN_CHANGE_H
#define TORC_RECORD_PIN_CHANGE_H

#include "common/slots/pins.h"

#define PIN_REASON_MAX 320
#define PIN_LOCKED_REASON                                                                                    \
    "has keys that would change their slot, and are locked by an unfinished transaction across shards. Run " \
    "'torc-ctl check'"
#define PIN_FETCHING_REASON "fetches the keys"
#define PIN_WAIT_MS_DEFAULT 4000 /* below the proxy's default request-timeout */
#define PIN_WAIT_MS_MAX     3600000

enum pin_change_state { PIN_CHANGE_NONE, PIN_CHANGE_CHECKING, PIN_CHANGE_DONE, PIN_CHANGE_REFUSED };

enum pin_stage { PIN_STAGE_NONE, PIN_STAGE_COPY, PIN_STAGE_SWITCH };

struct pin_change {
    uint64_t id;
    enum pin_change_state state;
    bool removes;
    struct pin pin;
    char reason[PIN_REASON_MAX];
    enum pin_stage stage;
    uint64_t version; /* of the record in which the stage began */
    uint64_t layout;  /* a digest of the slots' owners and their epochs when the change began */
    uint64_t wait_ms; /* the change is aborted if the copy takes longer; 0: the default, if any key moves */
};

static inline bool pin_change_is_active(const struct pin_change *change) {
    return change->state == PIN_CHANGE_CHECKING || change->stage != PIN_STAGE_NONE;
}

enum pin_verdict { PIN_SEARCHING, PIN_READY, PIN_REFUSED, PIN_COPYING, PIN_COPIED, PIN_LIVE, PIN_VERDICTS };

struct pin_report {
    uint64_t id, epoch;
    enum pin_verdict verdict;
    uint64_t keys_sent, keys_leaving;
    int64_t clock_s; /* with PIN_COPIED; see take_clock */
    char reason[PIN_REASON_MAX];
};

const char *pin_stage_name(enum pin_stage stage);
/* Appends the whole lines, unless there is no change. */
void pin_change_print(const struct pin_change *change, struct buf *out);
/* `rest` follows the line's first word. */
bool pin_change_parse(struct pin_change *change, struct slice rest);
/* The same for the second line. One that does not fit the first was left by an older sentinel, and is
 * ignored. */
bool pin_change_parse_move(struct pin_change *change, struct slice rest);
/* Returns false and appends the reason if the change does not fit these pins. */
bool pin_change_apply(const struct pin_change *change, struct pins *pins, struct buf *why);

void pin_report_print(const struct pin_report *report, struct buf *out);
bool pin_report_parse(struct pin_report *report, struct slice text);

#endif
