/* What goes in and out, and the state that is stored.
 *
 * Sentinels say to each other, beside the register's own messages, lines of words:
 *
 *      join <host:port>              add me
 *      unwelcome <why>
 *      refuse <group> <epoch>        renew no primary below that epoch
 *      refused <group> <epoch> <µs>  the highest epoch refused, and the time since the last renewal
 *      down <group> <epoch>          I find the primary of that epoch down; 0: it is up */
#include "common/base/crc.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "sentinel/control/controller_int.h"
#include "sentinel/record/changes.h"
#include <stdio.h>

#define JOIN_AGAIN_US  1000000
#define JOIN_PAUSE_US  100000  /* at least: each refusal is an occasion to ask again */
#define HEARD_US       3000000 /* the register's parts ask each other every second */
#define LOST_US        2000000 /* a sentinel that was silent for so long may have lost its place */
#define HELD_MAX       4096
#define STORE_AGAIN_US 200000 /* after the disk refused */

/* --- the stored state: lines of refusals, and the register's part behind a line with its length and a
 * checksum --- */

static const char state_head[] = "torc-sentinel 1\n";

static void print_state(struct controller *c, struct buf *out) {
    buf_append_str(out, state_head);
    for (unsigned i = 0; i < c->group_count; i++)
        if (c->groups[i].refused)
            buf_printf(out, "refused %s %llu\n", c->groups[i].name, (unsigned long long)c->groups[i].refused);
    uint64_t checksum = crc64(0, out->ptr, out->len);
    buf_printf(out, "register %zu %llu\n", c->part_state.len, (unsigned long long)checksum);
    buf_append_slice(out, buf_slice(&c->part_state));
}

static struct slice next_line(struct slice *rest) {
    const char *end = rest->len ? memchr(rest->ptr, '\n', rest->len) : NULL;
    size_t len = end ? (size_t)(end - rest->ptr) : rest->len;
    struct slice line = {rest->ptr, len};
    len += end != NULL;
    *rest = (struct slice){rest->ptr + len, rest->len - len};
    return line;
}

static struct slice next_word(struct slice *rest) {
    const char *end = rest->len ? memchr(rest->ptr, ' ', rest->len) : NULL;
    size_t len = end ? (size_t)(end - rest->ptr) : rest->len;
    struct slice word = {rest->ptr, len};
    len += end != NULL;
    *rest = (struct slice){rest->ptr + len, rest->len - len};
    return word;
}

static uint64_t next_number(struct slice *rest) {
    struct slice word = next_word(rest);
    uint64_t number = 0;
    num_parse_uint64(word.ptr, word.len, &number);
    return number;
}

/* Reads refusals, once the record is known, and returns what is stored of the register; empty: damaged. */
static struct slice read_state(struct controller *c, struct slice state) {
    struct slice rest = state, none = {0};
    if (!slice_eq(next_line(&rest), (struct slice){state_head, sizeof(state_head) - 2})) return none;
    for (;;) {
        const char *begin = rest.ptr;
        struct slice line = next_line(&rest), word = next_word(&line);
        if (slice_eq(word, SLICE("refused"))) {
            char name[RECORD_NAME_MAX + 1] = {0};
            struct slice group = next_word(&line);
            if (group.len > RECORD_NAME_MAX) return none;
            memcpy(name, group.ptr, group.len);
            struct watched_group *w = watch_group(c, name);
            if (w) w->refused = next_number(&line);
        } else if (slice_eq(word, SLICE("register"))) {
            uint64_t len = next_number(&line), checksum = next_number(&line);
            bool sound = len == rest.len && checksum == crc64(0, state.ptr, (size_t)(begin - state.ptr));
            return sound ? rest : none;
        } else {
            return none;
        }
    }
}

static void store(struct controller *c) {
    if (c->is_storing || c->now_us < c->store_us) return;
    struct buf part = {0};
    c->part_storing = register_to_store(c->part, &part);
    if (c->part_storing) {
        buf_deinit(&c->part_state);
        c->part_state = part;
    }
    if (!c->part_storing && c->stored == c->changed) return;
    struct buf state = {0};
    print_state(c, &state);
    c->is_storing = true;
    c->storing = c->changed;
    c->ops->store(c->owner, buf_slice(&state));
    buf_deinit(&state);
}

void controller_stored(struct controller *c, bool ok, int64_t now_us) {
    must(c->is_storing);
    controller_enter(c, now_us);
    c->is_storing = false;
    if (ok) c->stored = c->storing;
    if (c->part_storing) register_stored(c->part, ok, now_us);
    c->part_storing = false;
    if (!ok) c->store_us = now_us + STORE_AGAIN_US;
    controller_leave(c);
}

/* --- messages --- */

static void address_of(const struct controller *c, const char *id, const char **host, uint16_t *port) {
    const struct record_sentinel *s = record_sentinel(&c->record, slice_of(id));
    *host = s ? s->host : "";
    *port = s ? s->port : 0;
}

static void take_line(struct controller *c, const char *from, struct slice line);

static void tell(struct controller *c, const char *to, struct slice message) {
    if (c->ending) return;
    if (strcmp(to, controller_id(c)) == 0) {
        take_line(c, to, message);
        return;
    }
    const char *host;
    uint16_t port;
    address_of(c, to, &host, &port);
    c->ops->send(c->owner, to, host, port, message);
}

/* One by one, since one to this sentinel itself may bring others. */
static void release_held(struct controller *c) {
    for (unsigned i = 0; i < c->held_count;) {
        struct held_message h = c->held[i];
        if (h.needs > c->stored) {
            i++;
            continue;
        }
        memmove(c->held + i, c->held + i + 1, (--c->held_count - i) * sizeof(h));
        tell(c, h.to, buf_slice(&h.text));
        buf_deinit(&h.text);
    }
}

void controller_send_line(struct controller *c, const char *to, uint64_t needs, const char *fmt, ...) {
    struct held_message h = {.needs = needs};
    va_list args;
    va_start(args, fmt);
    buf_vprintf(&h.text, fmt, args);
    va_end(args);
    memcpy(h.to, to, strlen(to) + 1);
    if (needs <= c->stored || c->held_count == HELD_MAX) {
        if (needs <= c->stored) tell(c, to, buf_slice(&h.text));
        buf_deinit(&h.text);
        return;
    }
    c->held = mem_realloc(c->held, (c->held_count + 1) * sizeof(h));
    c->held[c->held_count++] = h;
}

void controller_broadcast_line(struct controller *c, const char *line) {
    for (unsigned i = 0; i < c->record.sentinel_count; i++)
        if (strcmp(c->record.sentinels[i].id, controller_id(c)) != 0)
            tell(c, c->record.sentinels[i].id, slice_of(line));
}

int controller_own_index(const struct controller *c) {
    const struct record_sentinel *s = record_sentinel(&c->record, slice_of(controller_id(c)));
    return s ? (int)(s - c->record.sentinels) : -1;
}

/* --- new sentinels --- */

struct joining {
    struct controller *controller;
    char id[RECORD_ID_LEN + 1], host[RECORD_HOST_MAX + 1];
    uint16_t port;
    char lost[RECORD_ID_LEN + 1]; /* the sentinel whose place it takes; "": nobody's */
};

static bool add_joining(void *arg, struct record *r, struct buf *why) {
    const struct joining *j = arg;
    if (j->lost[0]) return record_replace_sentinel(r, j->lost, j->id, j->host, j->port, why);
    return record_add_sentinel(r, j->id, j->host, j->port, why);
}

static void joined(void *arg, const char *why_not) {
    struct joining *j = arg;
    if (why_not) controller_send_line(j->controller, j->id, 0, "unwelcome %s", why_not);
    mem_free(j);
}

/* Who lost its disk comes back as another sentinel at the same address. The old one has not been heard since.
 */
static void find_lost(const struct controller *c, struct joining *j) {
    for (unsigned i = 0; i < c->record.sentinel_count; i++) {
        const struct record_sentinel *s = &c->record.sentinels[i];
        int64_t heard_us = c->sentinels_heard_us[i], since_us = register_configuration_since(c->part);
        if (heard_us < since_us) heard_us = since_us;
        if (s->port == j->port && strcasecmp(s->host, j->host) == 0 && strcmp(s->id, j->id) != 0 &&
            c->now_us > heard_us + LOST_US)
            memcpy(j->lost, s->id, sizeof(s->id));
    }
}

static void take_join(struct controller *c, const char *from, struct slice address) {
    struct joining *j = mem_zalloc(sizeof(*j));
    j->controller = c;
    memcpy(j->id, from, strlen(from) + 1);
    const struct record_sentinel *known = record_sentinel(&c->record, slice_of(from));
    bool sound = slot_map_parse_address(address, j->host, &j->port);
    if (!sound || !register_is_member(c->part) ||
        (known && known->port == j->port && strcasecmp(known->host, j->host) == 0)) {
        mem_free(j);
        return;
    }
    if (known == NULL) find_lost(c, j);
    ledger_add(c, add_joining, joined, j, JOIN_AGAIN_US);
}

/* Addresses may change while an id stays. */
static void move(struct controller *c) {
    int own = controller_own_index(c);
    if (own < 0 || c->now_us < c->join_us || !register_is_member(c->part)) return;
    const struct record_sentinel *s = &c->record.sentinels[own];
    if (s->port == c->port && strcasecmp(s->host, c->host) == 0) return;
    struct joining *j = mem_zalloc(sizeof(*j));
    *j = (struct joining){.controller = c, .port = c->port};
    memcpy(j->id, s->id, sizeof(j->id));
    memcpy(j->host, c->host, sizeof(j->host));
    c->join_us = c->now_us + JOIN_AGAIN_US;
    ledger_add(c, add_joining, joined, j, JOIN_AGAIN_US);
}

static void join(struct controller *c) {
    if (c->join_port == 0 || c->now_us < c->join_us) return;
    if (register_is_member(c->part)) {
        c->join_port = 0;
        buf_clear(&c->trouble);
        return;
    }
    struct buf text = {0};
    c->join_us = c->now_us + JOIN_AGAIN_US;
    buf_printf(&text, strchr(c->host, ':') ? "join [%s]:%u" : "join %s:%u", c->host, c->port);
    c->ops->send(c->owner, "", c->join_host, c->join_port, buf_slice(&text));
    buf_deinit(&text);
}

/* --- lines of others --- */

static void take_line(struct controller *c, const char *from, struct slice line) {
    struct slice rest = line, word = next_word(&rest);
    if (slice_eq(word, SLICE("join"))) {
        take_join(c, from, rest);
        return;
    }
    if (slice_eq(word, SLICE("unwelcome"))) {
        if (c->join_port == 0) return;
        buf_clear(&c->trouble);
        buf_append_slice(&c->trouble, rest);
        return;
    }
    char name[RECORD_NAME_MAX + 1] = {0};
    struct slice group = next_word(&rest);
    if (group.len > RECORD_NAME_MAX || record_sentinel(&c->record, slice_of(from)) == NULL) return;
    memcpy(name, group.ptr, group.len);
    struct watched_group *w = watch_group(c, name);
    if (w == NULL) return;
    uint64_t epoch = next_number(&rest);
    if (slice_eq(word, SLICE("refuse"))) {
        conduct_refuse(c, w, from, epoch);
    } else if (slice_eq(word, SLICE("refused")) && w->failover) {
        int64_t age_us = (int64_t)(next_number(&rest) & INT64_MAX);
        failover_sentinel_fenced(w->failover, from, epoch, age_us < c->now_us ? age_us : c->now_us,
                                 c->now_us);
        conduct(c, w);
    } else if (slice_eq(word, SLICE("down"))) {
        watch_vote(c, w, from, epoch);
    }
}

void controller_receive(struct controller *c, const char *id, struct slice message, int64_t now_us) {
    controller_enter(c, now_us);
    const struct record_sentinel *s = record_sentinel(&c->record, slice_of(id));
    if (s) c->sentinels_heard_us[s - c->record.sentinels] = now_us;
    if (!record_is_id(slice_of(id))) {
        c->ops->event(c->owner, "-message", NULL, NULL, "it is of nobody");
    } else if (message.len >= 4 && memcmp(message.ptr, "TREG", 4) == 0) {
        struct buf error = {0};
        if (!register_receive(c->part, id, message, now_us, &error))
            c->ops->event(c->owner, "-message", NULL, NULL, buf_cstr(&error));
        buf_deinit(&error);
    } else {
        take_line(c, id, message);
    }
    controller_leave(c);
}

/* --- the end of each call --- */

static void read_record(struct controller *c) {
    struct record fresh = {0}, before;
    struct buf error = {0};
    c->news = register_generation(c->part);
    if (!record_parse(&fresh, register_value(c->part), &error)) {
        c->ops->event(c->owner, "-record", NULL, NULL, buf_cstr(&error));
        buf_deinit(&error);
        return;
    }
    before = c->record;
    c->record = fresh;
    buf_clear(&c->text);
    buf_append_slice(&c->text, register_value(c->part));
    watch_record(c, &before);
    if (c->began) c->ops->record(c->owner, &before, &c->record);
    record_deinit(&before);
}

/* The record that was stored is told at the first occasion, not while the controller is made. */
static void begin(struct controller *c) {
    struct record none = {0};
    if (!c->began && c->record.version) c->ops->record(c->owner, &none, &c->record);
    c->began = true;
}

static void settle(struct controller *c) {
    struct register_out out;
    bool more, news;
    begin(c);
    do {
        store(c);
        release_held(c);
        more = register_next(c->part, &out);
        news = c->news != register_generation(c->part);
        if (news) read_record(c); /* before anybody is told that it has his change */
        if (more && out.kind == REGISTER_OUT_DONE) ledger_done(c, out.result, out.run);
        if (more && out.kind == REGISTER_OUT_SEND) tell(c, out.to, out.message);
    } while (more || news);
}

void controller_enter(struct controller *c, int64_t now_us) {
    c->now_us = now_us;
    c->inside++;
}

void controller_leave(struct controller *c) {
    if (c->inside == 1) settle(c);
    c->inside--;
}

void controller_tick(struct controller *c, int64_t now_us) {
    controller_enter(c, now_us);
    register_tick(c->part, now_us);
    join(c);
    move(c);
    ledger_tick(c);
    watch_tick(c);
    controller_leave(c);
}

/* --- life --- */

struct controller *controller_create(const struct controller_ops *ops, void *owner, struct slice state,
                                     const char *host, uint16_t port, uint64_t seed, int64_t now_us,
                                     struct buf *error) {
    struct controller *c = mem_zalloc(sizeof(*c));
    c->ops = ops;
    c->owner = owner;
    c->now_us = c->started_us = c->swept_us = now_us;
    controller_set_address(c, host, port);
    rng_seed(&c->rng, seed);
    map_init(&c->members, rng_next(&c->rng));
    if (state.len == 0) {
        c->part = register_create(rng_next(&c->rng), now_us);
        return c;
    }
    /* Refusals are of groups, so the record has to be there first: the state is read twice. */
    struct slice part = read_state(c, state);
    if (part.len) c->part = register_restore(part, rng_next(&c->rng), now_us, error);
    if (c->part == NULL) {
        if (part.len == 0) buf_append_str(error, "the stored state is damaged");
        controller_destroy(&c);
        return NULL;
    }
    buf_append_slice(&c->part_state, part);
    if (register_generation(c->part)) read_record(c);
    read_state(c, state);
    return c;
}

void controller_destroy(struct controller **c) {
    struct controller *gone = *c;
    *c = NULL;
    gone->ending = true;
    watch_deinit(gone);
    map_deinit(&gone->members);
    for (unsigned i = 0; i < gone->pending_count; i++) {
        gone->pending[i].done(gone->pending[i].arg, "this sentinel ends");
        buf_deinit(&gone->pending[i].why);
    }
    for (unsigned i = 0; i < gone->held_count; i++)
        buf_deinit(&gone->held[i].text);
    if (gone->part) register_destroy(&gone->part);
    record_deinit(&gone->record);
    buf_deinit(&gone->text);
    buf_deinit(&gone->part_state);
    buf_deinit(&gone->trouble);
    mem_free(gone->pending);
    mem_free(gone->held);
    mem_free(gone);
}

const char *controller_id(const struct controller *c) {
    return register_id(c->part);
}

void controller_set_address(struct controller *c, const char *host, uint16_t port) {
    snprintf(c->host, sizeof(c->host), "%s", host);
    c->port = port;
}

void controller_bootstrap_record(const struct controller *c, struct buf *text) {
    struct record r = {0};
    record_bootstrap(&r, controller_id(c), c->host, c->port);
    record_print(&r, text);
    record_deinit(&r);
}

bool controller_bootstrap(struct controller *c, struct slice text, int64_t now_us, struct buf *error) {
    struct record r = {0};
    if (!record_parse(&r, text, error)) return false;
    bool own = r.sentinel_count == 1 && strcmp(r.sentinels[0].id, controller_id(c)) == 0;
    record_deinit(&r);
    if (!own || !register_bootstrap(c->part, text, now_us)) {
        buf_append_str(error, own ? "this sentinel belongs to a deployment already"
                                  : "the founding text is of another sentinel");
        return false;
    }
    controller_enter(c, now_us);
    c->join_port = 0;
    controller_leave(c);
    return true;
}

void controller_join(struct controller *c, const char *host, uint16_t port, int64_t now_us) {
    if (register_is_member(c->part)) return;
    controller_enter(c, now_us);
    snprintf(c->join_host, sizeof(c->join_host), "%s", host);
    c->join_port = port;
    if (c->join_us - now_us <= JOIN_AGAIN_US - JOIN_PAUSE_US) c->join_us = now_us;
    join(c);
    controller_leave(c);
}

const char *controller_membership_problem(const struct controller *c) {
    if (register_is_member(c->part)) return "";
    if (c->trouble.len) return buf_cstr((struct buf *)&c->trouble);
    if (register_configuration(c->part)) return "this sentinel was removed from its deployment";
    return "this sentinel belongs to no deployment yet";
}

/* --- what it knows --- */

const struct record *controller_record(const struct controller *c) {
    return &c->record;
}

struct slice controller_record_text(const struct controller *c) {
    return buf_slice(&c->text);
}

bool controller_has_majority(const struct controller *c) {
    unsigned heard = 0;
    for (unsigned i = 0; i < c->record.sentinel_count; i++)
        heard += strcmp(c->record.sentinels[i].id, controller_id(c)) == 0 ||
                 (c->sentinels_heard_us[i] && c->now_us - c->sentinels_heard_us[i] < HEARD_US);
    return heard > c->record.sentinel_count / 2;
}
