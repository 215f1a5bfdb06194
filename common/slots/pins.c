/* A short sorted array that is searched linearly: deployments have few pins (see pins.h). */
#include "common/slots/pins.h"
#include "common/base/num.h"
#include <stdio.h>
#include <string.h>

static struct slice prefix_of(const struct pin *pin) {
    return (struct slice){pin->name, pin->prefix_len};
}

static bool begins_with(struct slice text, struct slice start) {
    return start.len == 0 ||
           (text.len >= start.len && text.ptr[0] == start.ptr[0] && !memcmp(text.ptr, start.ptr, start.len));
}

/* --- one pin --- */

static struct pin pin_of_database(int db) {
    struct pin pin = {.db = db};
    snprintf(pin.name, sizeof(pin.name), "db%d", db);
    pin.slot = slots_of_key(slice_of(pin.name));
    return pin;
}

static struct pin pin_of_prefix(struct slice prefix) {
    struct pin pin = {.db = PIN_NO_DB, .slot = slots_of_key(prefix), .prefix_len = (uint8_t)prefix.len};
    memcpy(pin.name, prefix.ptr, prefix.len);
    pin.name[prefix.len] = '*';
    return pin;
}

/* Such a prefix needs no escapes, in a pattern or in any text that holds pins. */
static bool is_prefix(struct slice text) {
    for (size_t i = 0; i < text.len; i++)
        if (text.ptr[i] <= ' ' || text.ptr[i] > '~' || strchr("*?[\\\"'", text.ptr[i])) return false;
    return text.len > 0 && text.len <= PIN_PREFIX_MAX;
}

bool pin_parse(struct pin *pin, struct slice name, struct buf *why) {
    int64_t db;
    if (name.len && name.ptr[name.len - 1] == '*' && is_prefix((struct slice){name.ptr, name.len - 1})) {
        *pin = pin_of_prefix((struct slice){name.ptr, name.len - 1});
        return true;
    }
    if (begins_with(name, SLICE("db")) && num_parse_int64(name.ptr + 2, name.len - 2, &db) && db >= 0 &&
        db <= INT32_MAX) {
        *pin = pin_of_database((int)db);
        return true;
    }
    buf_printf(why,
               "a pin is a database, such as db2, or a prefix and a star, such as bull:*. A prefix has 1 to "
               "%d ASCII characters, without spaces, quotes and *?[\\",
               PIN_PREFIX_MAX);
    return false;
}

void pin_print_argument(const struct pin *pin, struct buf *out) {
    if (pin->db == PIN_NO_DB)
        buf_printf(out, "'%s'", pin->name);
    else
        buf_printf(out, "--db %d", pin->db);
}

struct pin pin_suggest(int db, struct slice key) {
    const char *colon = key.len > 1 ? memchr(key.ptr + 1, ':', key.len - 1) : NULL;
    struct slice prefix = {key.ptr, colon ? (size_t)(colon + 1 - key.ptr) : 0};
    return is_prefix(prefix) ? pin_of_prefix(prefix) : pin_of_database(db);
}

struct pin pin_suggest_for_prefix(int db, struct slice prefix) {
    struct pin pin = pin_suggest(db, prefix);
    return pin.db != PIN_NO_DB && is_prefix(prefix) ? pin_of_prefix(prefix) : pin;
}

/* --- sets --- */

static int compare(const struct pin *a, const struct pin *b) {
    int order = (a->db == PIN_NO_DB) - (b->db == PIN_NO_DB);
    return order ? order : strcmp(a->name, b->name);
}

/* Where the pin is, or would be. */
static unsigned position_of(const struct pins *pins, const struct pin *pin) {
    unsigned at = 0;
    while (at < pins->count && compare(&pins->all[at], pin) < 0)
        at++;
    return at;
}

bool pins_has(const struct pins *pins, const struct pin *pin) {
    unsigned at = position_of(pins, pin);
    return at < pins->count && compare(&pins->all[at], pin) == 0;
}

static bool overlap(const struct pin *a, const struct pin *b) {
    if (a->db != PIN_NO_DB || b->db != PIN_NO_DB) return a->db == b->db;
    return begins_with(prefix_of(a), prefix_of(b)) || begins_with(prefix_of(b), prefix_of(a));
}

bool pins_add(struct pins *pins, const struct pin *pin, struct buf *why) {
    for (unsigned i = 0; i < pins->count; i++) {
        if (!overlap(&pins->all[i], pin)) continue;
        buf_printf(why, "%s overlaps with the pin %s", pin->name, pins->all[i].name);
        return false;
    }
    if (pins->count == PINS_MAX) {
        buf_printf(why, "there can be at most %d pins", PINS_MAX);
        return false;
    }
    unsigned at = position_of(pins, pin);
    memmove(&pins->all[at + 1], &pins->all[at], (pins->count++ - at) * sizeof(*pin));
    pins->all[at] = *pin;
    return true;
}

bool pins_remove(struct pins *pins, const struct pin *pin, struct buf *why) {
    if (!pins_has(pins, pin)) {
        buf_printf(why, "%s is not pinned", pin->name);
        return false;
    }
    unsigned at = position_of(pins, pin);
    memmove(&pins->all[at], &pins->all[at + 1], (--pins->count - at) * sizeof(*pin));
    return true;
}

void pins_toggle(struct pins *pins, const struct pin *pin) {
    struct buf why = {0};
    if (!pins_remove(pins, pin, &why)) (void)pins_add(pins, pin, &why);
    buf_deinit(&why);
}

bool pins_parse(struct pins *pins, struct slice text, struct buf *why) {
    struct pins read = {0};
    for (size_t from = 0, end; from < text.len; from = end + 1) {
        struct pin pin;
        for (end = from; end < text.len && text.ptr[end] != ' ';)
            end++;
        if (!pin_parse(&pin, (struct slice){text.ptr + from, end - from}, why) || !pins_add(&read, &pin, why))
            return false;
    }
    *pins = read;
    return true;
}

void pins_print(const struct pins *pins, struct buf *out) {
    for (unsigned i = 0; i < pins->count; i++)
        buf_printf(out, "%s%s", i ? " " : "", pins->all[i].name);
}

bool pins_equal(const struct pins *a, const struct pins *b) {
    for (unsigned i = 0; i < a->count && i < b->count; i++)
        if (compare(&a->all[i], &b->all[i]) != 0) return false;
    return a->count == b->count;
}

/* --- keys --- */

bool pin_covers(const struct pin *pin, int db, struct slice key) {
    return pin->db == PIN_NO_DB ? begins_with(key, prefix_of(pin)) : pin->db == db;
}

const struct pin *pins_find(const struct pins *pins, int db, struct slice key) {
    for (const struct pin *pin = pins->all; pin < pins->all + pins->count; pin++)
        if (pin_covers(pin, db, key)) return pin;
    return NULL;
}

bool pins_has_database(const struct pins *pins, int db) {
    return pins_find(pins, db, SLICE("")) != NULL;
}

int pins_slot_of_start(const struct pins *pins, int db, struct slice start) {
    const struct pin *found = pins_find(pins, db, start);
    if (found) return found->slot;
    for (const struct pin *pin = pins->all; pin < pins->all + pins->count; pin++)
        if (pin->db == PIN_NO_DB && begins_with(prefix_of(pin), start)) return -1;
    return slots_tag(start).len < start.len ? slots_of_key(start) : -1;
}

bool pins_may_be_in(const struct pins *pins, struct slice key, const struct slot_set *slots) {
    for (unsigned i = 0; i < pins->count && pins->all[i].db != PIN_NO_DB; i++)
        if (slot_set_has(slots, pins->all[i].slot)) return true;
    return slot_set_has(slots, pins_slot(pins, PIN_NO_DB, key));
}

static bool lacks_a_database(const struct pins *pins, const struct pins *of) {
    for (unsigned i = 0; i < of->count && of->all[i].db != PIN_NO_DB; i++)
        if (!pins_has_database(pins, of->all[i].db)) return true;
    return false;
}

bool pins_may_differ(const struct pins *a, const struct pins *b, struct slice key) {
    return lacks_a_database(a, b) || lacks_a_database(b, a) ||
           pins_slot(a, PIN_NO_DB, key) != pins_slot(b, PIN_NO_DB, key);
}

void pin_print_for_both(int db, struct slice a, struct slice b, struct buf *out) {
    size_t common = 0; /* it ends before a tag, or the pin would take all keys with other tags too */
    while (common < a.len && common < b.len && a.ptr[common] == b.ptr[common] && a.ptr[common] != '{')
        common++;
    struct pin pin = pin_suggest_for_prefix(db, (struct slice){a.ptr, common});
    pin_print_argument(&pin, out);
}
