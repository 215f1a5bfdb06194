/* Parses the text of a record (record.h shows the format).
 *
 *      line ─► first word ─► version | configuration | sentinel | group | member | slots | setting
 *                        └─► unknown: preserved verbatim
 *
 * All validation happens here, so code that holds a struct record can rely on it: ids, names and addresses
 * are unique, every group's primary is one of its members, and every slot has at most one owner. */
#include "common/base/hex.h"
#include "common/base/map.h"
#include "common/base/mem.h"
#include "common/base/split.h"
#include "common/record/record.h"
#include "common/record/words.h"
#include <ctype.h>
#include <stdio.h>

struct reader {
    struct record *record;
    struct buf *error;
    unsigned line;
    struct map names, ids, addresses; /* detect duplicates; `names` maps to the group's index + 1 */
    unsigned recent;                  /* index of the group named last, which saves most lookups */
};

static bool fail(struct reader *r, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
static bool fail(struct reader *r, const char *fmt, ...) {
    va_list args;
    if (r->line) buf_printf(r->error, "line %u: ", r->line);
    va_start(args, fmt);
    buf_vprintf(r->error, fmt, args);
    va_end(args);
    return false;
}

/* --- words --- */

static int shown_len(struct slice word) { /* limits how much of a word an error message quotes */
    return word.len < 64 ? (int)word.len : 64;
}

bool record_is_id(struct slice text) {
    if (text.len != RECORD_ID_LEN) return false;
    for (size_t i = 0; i < text.len; i++)
        if (!isdigit((unsigned char)text.ptr[i]) && (text.ptr[i] < 'a' || text.ptr[i] > 'f')) return false;
    return true;
}

uint64_t record_parse_deployment(struct slice text) {
    uint64_t id;
    return text.len == RECORD_DEPLOYMENT_LEN && hex_parse_lower(text, &id) ? id : 0;
}

bool record_is_name(struct slice text) {
    if (text.len == 0 || text.len > RECORD_NAME_MAX || text.ptr[0] == '#') return false;
    for (size_t i = 0; i < text.len; i++) {
        unsigned char c = (unsigned char)text.ptr[i];
        if (c <= ' ' || c == 0x7f || c == ',' || c == '"' || c == '\'' || c == '\\') return false;
    }
    return true;
}

static bool take_id(struct reader *r, struct slice *rest, char *out) {
    struct slice word = next_word(rest);
    if (!record_is_id(word))
        return fail(r, "'%.*s' is not an id of %d hex digits", shown_len(word), word.ptr, RECORD_ID_LEN);
    memcpy(out, word.ptr, word.len);
    out[word.len] = '\0';
    return true;
}

/* Consumes an address, which must not have appeared before. */
static bool take_address(struct reader *r, struct slice *rest, char *host, uint16_t *port) {
    struct slice word = next_word(rest);
    if (!slot_map_parse_address(word, host, port))
        return fail(r, "'%.*s' is not host:port", shown_len(word), word.ptr);
    if (map_put(&r->addresses, word, r)) return fail(r, "duplicate address %.*s", shown_len(word), word.ptr);
    return true;
}

/* Consumes a group name, which an earlier line must have declared. */
static struct record_group *take_group(struct reader *r, struct slice *rest) {
    struct slice name = next_word(rest);
    struct record *record = r->record;
    if (record->group_count == 0 || !slice_eq(name, slice_of(record->groups[r->recent].name))) {
        uintptr_t index = (uintptr_t)map_get(&r->names, name);
        if (index == 0) {
            fail(r, "there is no group '%.*s' before this line", shown_len(name), name.ptr);
            return NULL;
        }
        r->recent = (unsigned)index - 1;
    }
    return &record->groups[r->recent];
}

static bool at_end(struct reader *r, struct slice rest) {
    return rest.len == 0 || fail(r, "unexpected '%.*s' at the end of the line", shown_len(rest), rest.ptr);
}

/* --- lines --- */

/* generation <counter> <random number> */
static bool take_generation(struct reader *r, struct slice rest) {
    struct generation *g = &r->record->generation;
    if (take_number(&rest, &g->counter) && g->counter && g->counter <= GENERATION_COUNTER_MAX &&
        take_number(&rest, &g->nonce))
        return at_end(r, rest);
    return fail(r, "a generation must be a counter above 0 and a number");
}

/* deployment <id> */
static bool take_deployment(struct reader *r, struct slice rest) {
    if (r->record->deployment) return fail(r, "duplicate deployment id");
    r->record->deployment = record_parse_deployment(next_word(&rest));
    if (r->record->deployment == 0)
        return fail(r, "a deployment id must be %d hex digits, not all 0", RECORD_DEPLOYMENT_LEN);
    return at_end(r, rest);
}

/* forgotten <id> */
static bool take_forgotten(struct reader *r, struct slice rest) {
    struct record *record = r->record;
    struct slice id = next_word(&rest);
    if (!record_is_id(id)) return fail(r, "a forgotten sentinel needs an id of %d hex digits", RECORD_ID_LEN);
    if (record->forgotten_count == RECORD_FORGOTTEN_MAX)
        return fail(r, "more than %d sentinels are forgotten", RECORD_FORGOTTEN_MAX);
    memcpy(record->forgotten[record->forgotten_count++], id.ptr, id.len);
    return at_end(r, rest);
}

/* sentinel|standby-sentinel <id> <host:port> */
static bool take_sentinel(struct reader *r, struct slice rest, bool votes) {
    struct record *record = r->record;
    struct record_sentinel s = {0};
    unsigned *count = votes ? &record->sentinel_count : &record->standby_sentinel_count;
    if (*count == RECORD_SENTINELS_MAX) return fail(r, "more than %d sentinels", RECORD_SENTINELS_MAX);
    if (!take_id(r, &rest, s.id) || !take_address(r, &rest, s.host, &s.port) || !at_end(r, rest))
        return false;
    if (map_put(&r->ids, slice_of(s.id), r)) return fail(r, "duplicate id %s", s.id);
    (votes ? record->sentinels : record->standby_sentinels)[(*count)++] = s;
    return true;
}

/* group <name> epoch <n> primary <id> [run <id>] acks <n> changed <n> [coming <n>] */
static bool take_group_line(struct reader *r, struct slice rest) {
    struct record *record = r->record;
    struct record_group g = {0};
    struct slice name = next_word(&rest);
    if (!record_is_name(name))
        return fail(r, "a group name must be 1 to %d printable characters without spaces, commas or quotes",
                    RECORD_NAME_MAX);
    if (record->group_count == RECORD_GROUPS_MAX) return fail(r, "more than %d groups", RECORD_GROUPS_MAX);
    memcpy(g.name, name.ptr, name.len);
    while (rest.len) {
        struct slice key = next_word(&rest);
        uint64_t number = 0;
        bool run = slice_eq(key, SLICE("run"));
        if (run || slice_eq(key, SLICE("primary"))) {
            if (!take_id(r, &rest, run ? g.run : g.primary)) return false;
            continue;
        }
        if (!take_number(&rest, &number))
            return fail(r, "expected a number after '%.*s'", shown_len(key), key.ptr);
        if (slice_eq(key, SLICE("epoch")))
            g.epoch = number;
        else if (slice_eq(key, SLICE("changed")))
            g.changed = number;
        else if (slice_eq(key, SLICE("acks")) && number < RECORD_MEMBERS_MAX)
            g.acks = (unsigned)number;
        else if (slice_eq(key, SLICE("coming")) && number < RECORD_MEMBERS_MAX)
            g.coming = (unsigned)number;
        else
            return fail(r, "invalid group field '%.*s %llu'", shown_len(key), key.ptr,
                        (unsigned long long)number);
    }
    if (g.primary[0] == '\0') return fail(r, "a group needs a primary");
    if (map_put(&r->names, name, (void *)(uintptr_t)(record->group_count + 1)))
        return fail(r, "duplicate group '%s'", g.name);
    record->groups = mem_realloc(record->groups, (record->group_count + 1) * sizeof(g));
    r->recent = record->group_count;
    record->groups[record->group_count++] = g;
    return true;
}

/* member <group> <id> <host:port> [away] [leaving] */
static bool take_member(struct reader *r, struct slice rest) {
    struct record_group *g = take_group(r, &rest);
    struct record_member m = {0};
    char host[RECORD_HOST_MAX + 1];
    if (g == NULL || !take_id(r, &rest, m.id) || !take_address(r, &rest, host, &m.port)) return false;
    if (g->member_count == RECORD_MEMBERS_MAX)
        return fail(r, "group '%s' has more than %d members", g->name, RECORD_MEMBERS_MAX);
    while (rest.len) {
        struct slice flag = next_word(&rest);
        if (slice_eq(flag, SLICE("away")))
            m.away = true;
        else if (slice_eq(flag, SLICE("leaving")))
            m.leaving = true;
        else
            return fail(r, "'%.*s' is neither 'away' nor 'leaving'", shown_len(flag), flag.ptr);
    }
    if (map_put(&r->ids, slice_of(m.id), r)) return fail(r, "duplicate id %s", m.id);
    m.host = mem_strdup(host);
    g->members = mem_realloc(g->members, (g->member_count + 1) * sizeof(m));
    g->members[g->member_count++] = m;
    return true;
}

/* Consumes the name of a zone or a site. A sentinel of an older release keeps such a line when it removes the
 * process or the group. `out` is NULL then. */
static bool take_location(struct reader *r, struct slice *rest, bool is_site, char *out) {
    struct slice name = next_word(rest);
    if (name.len > RECORD_ZONE_MAX || !record_is_name(name))
        return fail(r, "a %s must be 1 to %d printable characters without spaces, commas or quotes",
                    is_site ? "site" : "zone", RECORD_ZONE_MAX);
    if (out) snprintf(out, RECORD_ZONE_MAX + 1, "%.*s", (int)name.len, name.ptr);
    return true;
}

/* zone|site <group> <member-id> <name> */
static bool take_member_location(struct reader *r, struct slice rest, bool is_site) {
    uintptr_t index = (uintptr_t)map_get(&r->names, next_word(&rest));
    struct slice id = next_word(&rest);
    struct record_member *m = index ? record_member(&r->record->groups[index - 1], id) : NULL;
    return take_location(r, &rest, is_site, !m ? NULL : is_site ? m->site : m->zone) && at_end(r, rest);
}

static struct record_sentinel *sentinel_named(struct record *record, struct slice id) {
    for (unsigned i = 0; i < record->standby_sentinel_count; i++)
        if (slice_eq(id, slice_of(record->standby_sentinels[i].id))) return &record->standby_sentinels[i];
    const struct record_sentinel *voter = record_sentinel(record, id);
    return voter ? &record->sentinels[voter - record->sentinels] : NULL;
}

/* sentinel-zone|sentinel-site <id> <name> */
static bool take_sentinel_location(struct reader *r, struct slice rest, bool is_site) {
    struct record_sentinel *s = sentinel_named(r->record, next_word(&rest));
    return take_location(r, &rest, is_site, !s ? NULL : is_site ? s->site : s->zone) && at_end(r, rest);
}

/* standby-member <group> <member-id> [coming] */
static bool take_standby_member(struct reader *r, struct slice rest) {
    uintptr_t index = (uintptr_t)map_get(&r->names, next_word(&rest));
    const struct record_group *g = index ? &r->record->groups[index - 1] : NULL;
    struct record_member *m = g ? record_member(g, next_word(&rest)) : NULL;
    /* A sentinel of an older release keeps the line when it removes or promotes the member. */
    if (m == NULL || strcmp(m->id, g->primary) == 0) return true;
    m->standby_coming = slice_eq(rest, SLICE("coming"));
    m->standby = !m->standby_coming;
    return m->standby_coming || at_end(r, rest);
}

/* Whether this pair of words was given before. No id has a blank, so the pairs share their table. */
static bool is_repeated(struct reader *r, const char *first, const char *second) {
    char key[RECORD_SITE_MAX + PIN_PREFIX_MAX + 4];
    snprintf(key, sizeof(key), "%s %s", first, second);
    return map_put(&r->ids, slice_of(key), r) != NULL;
}

/* round-trip <site> <site> <ms> */
static bool take_round_trip(struct reader *r, struct slice rest) {
    struct record *record = r->record;
    struct record_round_trip trip = {0};
    uint64_t ms;
    if (!take_location(r, &rest, true, trip.from) || !take_location(r, &rest, true, trip.to)) return false;
    if (!take_number(&rest, &ms) || ms > RECORD_ROUND_TRIP_MS_MAX || strcmp(trip.from, trip.to) == 0)
        return fail(r, "a round trip needs two sites and at most %d ms", RECORD_ROUND_TRIP_MS_MAX);
    if (record->round_trip_count == RECORD_ROUND_TRIPS_MAX || is_repeated(r, trip.from, trip.to) ||
        is_repeated(r, trip.to, trip.from))
        return fail(r, "duplicate round trip, or more than %d", RECORD_ROUND_TRIPS_MAX);
    trip.ms = (unsigned)ms;
    record->round_trips = mem_realloc(record->round_trips, (record->round_trip_count + 1) * sizeof(trip));
    record->round_trips[record->round_trip_count++] = trip;
    return at_end(r, rest);
}

/* <site> [only] */
static bool take_home(struct reader *r, struct slice rest, struct record_home *home) {
    if (!take_location(r, &rest, true, home->site)) return false;
    home->only = slice_eq(rest, SLICE("only"));
    return home->only || at_end(r, rest);
}

/* home <group> <site> [only] */
static bool take_group_home(struct reader *r, struct slice rest) {
    uintptr_t index = (uintptr_t)map_get(&r->names, next_word(&rest));
    return take_home(r, rest, index ? &r->record->groups[index - 1].home : &(struct record_home){0});
}

/* pin-home <pin> <site> [only] */
static bool take_pin_home(struct reader *r, struct slice rest) {
    struct record *record = r->record;
    struct record_pin_home entry = {0};
    struct buf why = {0};
    bool ok = pin_parse(&entry.pin, next_word(&rest), &why) || fail(r, "%s", buf_cstr(&why));
    buf_deinit(&why);
    if (!ok || !take_home(r, rest, &entry.home)) return false;
    if (record->pin_home_count == PINS_MAX || is_repeated(r, "", entry.pin.name))
        return fail(r, "duplicate home of a pin, or more than %d", PINS_MAX);
    record->pin_homes = mem_realloc(record->pin_homes, (record->pin_home_count + 1) * sizeof(entry));
    record->pin_homes[record->pin_home_count++] = entry;
    return true;
}

/* slots <group> 0-5460,9000 */
static bool take_slots(struct reader *r, struct slice rest) {
    struct record_group *g = take_group(r, &rest);
    if (g == NULL) return false;
    struct record *record = r->record;
    struct slice slots = next_word(&rest);
    if (slots.len == 0) return fail(r, "slots are missing");
    if (record->owner == NULL) record->owner = record_slot_table();
    for (struct slice more = slots; more.len;) {
        unsigned first, last;
        if (!slots_next_range(&more, &first, &last))
            return fail(r, "'%.*s' is not a list of slots such as 0-5460,9000", shown_len(slots), slots.ptr);
        for (unsigned slot = first; slot <= last; slot++) {
            if (record->owner[slot] != SLOT_MAP_NONE)
                return fail(r, "slot %u belongs to group '%s' already", slot,
                            record->groups[record->owner[slot]].name);
            record->owner[slot] = (uint16_t)r->recent;
        }
        g->slots += last - first + 1;
    }
    return at_end(r, rest);
}

/* releasing <group> <version> 100-199
 *
 * A sentinel of an older release keeps this line even when it removes the group, so it is then ignored. */
static bool take_releasing(struct reader *r, struct slice rest) {
    struct record *record = r->record;
    uintptr_t index = (uintptr_t)map_get(&r->names, next_word(&rest));
    if (index-- == 0) return true;
    uint64_t *version = &record->groups[index].release_version;
    if (!take_number(&rest, version) || *version == 0) return fail(r, "the version must be a number above 0");
    struct slice slots = next_word(&rest);
    if (slots.len == 0) return fail(r, "slots are missing");
    if (record->releaser == NULL) record->releaser = record_slot_table();
    for (struct slice more = slots; more.len;) {
        unsigned first, last;
        if (!slots_next_range(&more, &first, &last))
            return fail(r, "'%.*s' is not a list of slots such as 0-5460,9000", shown_len(slots), slots.ptr);
        for (unsigned slot = first; slot <= last; slot++) {
            if (record->releaser[slot] != SLOT_MAP_NONE) return fail(r, "slot %u is released twice", slot);
            record->releaser[slot] = (uint16_t)index;
        }
    }
    return at_end(r, rest);
}

/* setting <group> <name> <value…> */
static bool take_setting(struct reader *r, struct slice rest) {
    struct record_group *g = take_group(r, &rest);
    if (g == NULL) return false;
    struct slice name = next_word(&rest);
    if (!record_is_name(name) || rest.len == 0) return fail(r, "a setting needs a name and a value");
    if (slice_eq(name, SLICE(RECORD_ACKS_ZONE))) {
        struct slice demand = next_word(&rest);
        g->other_site = slice_eq(demand, SLICE("other-site"));
        g->other_zone =
            (g->other_site || slice_eq(demand, SLICE("other"))) && take_number(&rest, &g->zones_proven);
        return g->other_zone ? at_end(r, rest)
                             : fail(r, RECORD_ACKS_ZONE " must be 'other' or 'other-site', and a version");
    }
    char text[RECORD_NAME_MAX + 1] = {0};
    memcpy(text, name.ptr, name.len);
    if (record_setting(g, text)) return fail(r, "duplicate setting '%s' in group '%s'", text, g->name);
    g->settings = mem_realloc(g->settings, (g->setting_count + 1) * sizeof(*g->settings));
    g->settings[g->setting_count++] =
        (struct record_setting){mem_strdup(text), mem_strndup(rest.ptr, rest.len)};
    return true;
}

/* pins bull:* db2 */
static bool take_pins(struct reader *r, struct slice rest) {
    struct buf why = {0};
    if (r->record->pins.count) return fail(r, "there are two lines of pins");
    bool ok = pins_parse(&r->record->pins, rest, &why) || fail(r, "%s", buf_cstr(&why));
    buf_deinit(&why);
    return ok;
}

static bool take_line(struct reader *r, struct slice line) {
    struct slice rest = line, word = next_word(&rest);
    if (slice_eq(word, SLICE("version")))
        return (take_number(&rest, &r->record->version) && r->record->version && at_end(r, rest)) ||
               fail(r, "the version must be a number above 0");
    if (r->record->version == 0) return fail(r, "a record must begin with its version");
    if (slice_eq(word, SLICE("configuration")))
        return (take_number(&rest, &r->record->configuration) && at_end(r, rest)) ||
               fail(r, "the configuration must be a number");
    if (slice_eq(word, SLICE("generation"))) return take_generation(r, rest);
    if (slice_eq(word, SLICE("deployment"))) return take_deployment(r, rest);
    if (slice_eq(word, SLICE("sentinel"))) return take_sentinel(r, rest, true);
    if (slice_eq(word, SLICE("standby-sentinel"))) return take_sentinel(r, rest, false);
    if (slice_eq(word, SLICE("standby-member"))) return take_standby_member(r, rest);
    if (slice_eq(word, SLICE("forgotten"))) return take_forgotten(r, rest);
    if (slice_eq(word, SLICE("group"))) return take_group_line(r, rest);
    if (slice_eq(word, SLICE("member"))) return take_member(r, rest);
    if (slice_eq(word, SLICE("zone"))) return take_member_location(r, rest, false);
    if (slice_eq(word, SLICE("site"))) return take_member_location(r, rest, true);
    if (slice_eq(word, SLICE("sentinel-zone"))) return take_sentinel_location(r, rest, false);
    if (slice_eq(word, SLICE("sentinel-site"))) return take_sentinel_location(r, rest, true);
    if (slice_eq(word, SLICE("standby")))
        return take_location(r, &rest, true, r->record->standby) && at_end(r, rest);
    if (slice_eq(word, SLICE("round-trip"))) return take_round_trip(r, rest);
    if (slice_eq(word, SLICE("home"))) return take_group_home(r, rest);
    if (slice_eq(word, SLICE("pin-home"))) return take_pin_home(r, rest);
    if (slice_eq(word, SLICE("slots"))) return take_slots(r, rest);
    if (slice_eq(word, SLICE("releasing"))) return take_releasing(r, rest);
    if (slice_eq(word, SLICE("move")))
        return (r->record->move.state == MOVE_NONE && move_parse(&r->record->move, rest)) ||
               fail(r, "invalid move");
    if (move_plan_has_line(word))
        return move_plan_parse_line(&r->record->plan, word, rest) || fail(r, "invalid plan");
    if (slice_eq(word, SLICE("pins"))) return take_pins(r, rest);
    if (slice_eq(word, SLICE("pin-change")))
        return (r->record->pin_change.state == PIN_CHANGE_NONE &&
                pin_change_parse(&r->record->pin_change, rest)) ||
               fail(r, "invalid pin change");
    if (colocation_has_line(word))
        return colocation_parse_line(&r->record->colocation, word, rest) || fail(r, "invalid colocation");
    if (slice_eq(word, SLICE("pin-move")))
        return pin_change_parse_move(&r->record->pin_change, rest) || fail(r, "invalid pin move");
    if (slice_eq(word, SLICE("move-stamp")))
        return num_parse_int64(rest.ptr, rest.len, &r->record->move_stamp_s) || fail(r, "invalid stamp");
    if (slice_eq(word, SLICE("setting"))) return take_setting(r, rest);
    buf_append_slice(&r->record->others, line);
    buf_append_char(&r->record->others, '\n');
    return true;
}

/* --- the whole text --- */

static bool check_groups(struct reader *r) {
    r->line = 0;
    if (r->record->version == 0) return fail(r, "the record is empty");
    for (unsigned i = 0; i < r->record->group_count; i++) {
        const struct record_group *g = &r->record->groups[i];
        if (record_primary(g) == NULL)
            return fail(r, "the primary of group '%s' is not one of its members", g->name);
    }
    return true;
}

static bool take_lines(struct reader *r, struct slice text) {
    while (text.len) {
        struct slice line = slice_take_until(&text, '\n');
        r->line++;
        if (memchr(line.ptr, '\0', line.len) || (line.len && line.ptr[line.len - 1] == '\r'))
            return fail(r, "the line contains a NUL byte or ends in a carriage return");
        if (line.len && line.ptr[0] != '#' && !take_line(r, line)) return false;
    }
    return check_groups(r);
}

bool record_parse(struct record *r, struct slice text, struct buf *error) {
    struct reader reader = {.record = r, .error = error};
    record_deinit(r);
    map_init(&reader.names, text.len);
    map_init(&reader.ids, text.len);
    map_init(&reader.addresses, text.len);
    bool ok = take_lines(&reader, text);
    map_deinit(&reader.names);
    map_deinit(&reader.ids);
    map_deinit(&reader.addresses);
    if (!ok) record_deinit(r);
    return ok;
}

uint64_t record_version(struct slice text) {
    uint64_t version = 0;
    struct slice rest = slice_take_until(&text, '\n');
    return slice_eq(next_word(&rest), SLICE("version")) && take_number(&rest, &version) ? version : 0;
}

struct generation record_generation(struct slice text) {
    struct slice start = SLICE("\ngeneration ");
    struct generation g = {0};
    const char *at = text.len ? memmem(text.ptr, text.len, start.ptr, start.len) : NULL;
    if (at == NULL) return g;
    at += start.len;
    const char *text_end = text.ptr + text.len, *end = memchr(at, '\n', (size_t)(text_end - at));
    struct slice rest = {at, (size_t)((end ? end : text_end) - at)};
    return take_number(&rest, &g.counter) && take_number(&rest, &g.nonce) ? g : (struct generation){0};
}
