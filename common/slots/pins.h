/* Pins: rules that put all keys with a prefix, or all keys of a database, into one slot. Their text is a list
 * of names:
 *
 *      bull:* db2
 *
 * A pin's slot is that of its prefix ("bull:") or of its name ("db2"), taken as a key. A database's pin comes
 * before prefixes, and both come before hash tags. No prefix begins with another. Channels are never pinned.
 * A zero-initialised set is empty, and a set may be copied by assignment. */
#ifndef TORC_PINS_H
#define TORC_PINS_H

#include "common/slots/slot_set.h"

#define PINS_MAX       64
#define PIN_PREFIX_MAX 64
#define PINS_AUX       "torc-pins" /* the field of a snapshot that holds the text */
#define PIN_NO_DB      (-1)

struct pin {
    int db; /* PIN_NO_DB: it pins a prefix */
    uint16_t slot;
    uint8_t prefix_len;
    char name[PIN_PREFIX_MAX + 2];
};

struct pins {
    unsigned count;
    struct pin all[PINS_MAX]; /* the databases first, and then by name */
};

/* What a data set knows about a pin whose keys are being moved (common/moves/pin_move.h). */
struct pin_mark {
    uint64_t id;   /* of the change; 0: there is no mark */
    bool complete; /* the data has all keys that the change gives to its shard */
    struct pin pin;
};

/* Functions with `why` append a sentence to it when they return false, and change nothing. */
bool pin_parse(struct pin *pin, struct slice name, struct buf *why);
bool pins_add(struct pins *pins, const struct pin *pin, struct buf *why);
bool pins_remove(struct pins *pins, const struct pin *pin, struct buf *why);
bool pins_parse(struct pins *pins, struct slice text, struct buf *why);
void pins_print(const struct pins *pins, struct buf *out);
/* Removes the pin if the set has it, and otherwise adds it if that is possible. */
void pins_toggle(struct pins *pins, const struct pin *pin);
bool pins_has(const struct pins *pins, const struct pin *pin);
bool pins_equal(const struct pins *a, const struct pins *b);

/* Whether the key has the pin's prefix or database. Another pin may still come first. */
bool pin_covers(const struct pin *pin, int db, struct slice key);
/* The pin that applies to a key, or NULL. With PIN_NO_DB only prefixes count. */
const struct pin *pins_find(const struct pins *pins, int db, struct slice key);
bool pins_has_database(const struct pins *pins, int db);

/* The slot of a key. */
static inline uint16_t pins_slot(const struct pins *pins, int db, struct slice key) {
    const struct pin *pin = __builtin_expect(pins->count == 0, 1) ? NULL : pins_find(pins, db, key);
    return pin ? pin->slot : slots_of_key(key);
}
/* The slot of all keys that begin with `start`, or -1 if they may have several. */
int pins_slot_of_start(const struct pins *pins, int db, struct slice start);
/* For a key whose database is unknown: whether it may be in one of these slots, and whether its slot may
 * differ between two sets of pins. */
bool pins_may_be_in(const struct pins *pins, struct slice key, const struct slot_set *slots);
bool pins_may_differ(const struct pins *a, const struct pins *b, struct slice key);

/* Appends the pin as torc-ctl takes it: 'bull:*' or --db 2. */
void pin_print_argument(const struct pin *pin, struct buf *out);
/* A pin that keeps a key together with its relatives: its prefix up to the first colon, or else its
 * database. */
struct pin pin_suggest(int db, struct slice key);
/* The same for all keys with a prefix. Without a colon, it pins the prefix as it is. */
struct pin pin_suggest_for_prefix(int db, struct slice prefix);
/* Appends, as torc-ctl takes it, a pin that gives two keys one slot. */
void pin_print_for_both(int db, struct slice a, struct slice b, struct buf *out);

#endif
