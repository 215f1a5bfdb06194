/* The controller's lifecycle, its state file, and the messages between sentinels.
 *
 * Besides the register's binary messages, sentinels exchange these text messages:
 *
 *      join <host:port>              add the sender to the deployment
 *      join-site <host:port> <site> <zone>   the same; it alone counts where there is a standby site
 *      unwelcome <why>               the join failed
 *      refuse <group> <epoch>        fence: renew no lease of a primary below this epoch
 *      refused <group> <epoch> <µs>  the sender's fence epoch, and the time since its last renewal
 *      refused <group> <epoch> 0 <µs>  the same, while so much is left of that renewal's extension
 *      down <group> <epoch>          the sender sees this epoch's primary down; 0 means up again
 *      probe …, probed …             see probe.c
 *
 * The state file holds the fences and the register's state:
 *
 *      torc-sentinel 1
 *      refused <group> <epoch>       one line for each group that has a fence
 *      register <length> <CRC-64 of the lines above>
 *      <the register's state> */
#include "common/base/crc.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/base/split.h"
#include "common/record/successor.h"
#include "common/sites/standby.h"
#include "sentinel/control/controller_int.h"
#include "sentinel/record/changes.h"
#include <stdio.h>

#define HEARD_US       3000000 /* generous, as register nodes poll each other every second */
#define HELD_MAX       4096
#define STORE_RETRY_US 200000 /* delay after a failed write */

/* --- the state file --- */

static const char state_head[] = "torc-sentinel 1\n";

static void print_state(struct controller *c, struct buf *out) {
    buf_append_str(out, state_head);
    for (unsigned i = 0; i < c->group_count; i++)
        if (c->groups[i].fence_epoch)
            buf_printf(out, "refused %s %llu\n", c->groups[i].name,
                       (unsigned long long)c->groups[i].fence_epoch);
    uint64_t checksum = crc64(0, out->ptr, out->len);
    buf_printf(out, "register %zu %llu\n", c->register_state.len, (unsigned long long)checksum);
    buf_append_slice(out, buf_slice(&c->register_state));
}

static uint64_t next_number(struct slice *rest) {
    struct slice word = slice_take_until(rest, ' ');
    uint64_t number = 0;
    num_parse_uint64(word.ptr, word.len, &number);
    return number;
}

/* Restores the fences of the groups that are known, and returns the register's state. Returns an empty
 * slice if the file is corrupt. */
static struct slice read_state(struct controller *c, struct slice state) {
    struct slice rest = state, none = {0};
    if (!slice_eq(slice_take_until(&rest, '\n'), (struct slice){state_head, sizeof(state_head) - 2}))
        return none;
    for (;;) {
        const char *begin = rest.ptr;
        struct slice line = slice_take_until(&rest, '\n'), word = slice_take_until(&line, ' ');
        if (slice_eq(word, SLICE("refused"))) {
            char name[RECORD_NAME_MAX + 1] = {0};
            struct slice group = slice_take_until(&line, ' ');
            if (group.len > RECORD_NAME_MAX) return none;
            memcpy(name, group.ptr, group.len);
            struct watched_group *w = watch_group(c, name);
            if (w) w->fence_epoch = next_number(&line);
        } else if (slice_eq(word, SLICE("register"))) {
            uint64_t len = next_number(&line), checksum = next_number(&line);
            bool valid = len == rest.len && checksum == crc64(0, state.ptr, (size_t)(begin - state.ptr));
            return valid ? rest : none;
        } else {
            return none;
        }
    }
}

static void store(struct controller *c) {
    if (c->is_storing || c->now_us < c->store_us) return;
    struct buf reg = {0};
    /* A fence is restored only if the record beside it has its group. */
    if (c->stored_seq != c->state_seq) register_store_learned(c->reg);
    c->register_storing = register_to_store(c->reg, &reg, c->now_us);
    if (c->register_storing) {
        buf_deinit(&c->register_state);
        c->register_state = reg;
    }
    if (!c->register_storing && c->stored_seq == c->state_seq) return;
    struct buf state = {0};
    print_state(c, &state);
    c->is_storing = true;
    c->storing_seq = c->state_seq;
    c->ops->store(c->owner, buf_slice(&state));
    buf_deinit(&state);
}

void controller_stored(struct controller *c, bool ok, int64_t now_us) {
    must(c->is_storing);
    must(c->stored_seq <= c->storing_seq && c->storing_seq <= c->state_seq);
    controller_enter(c, now_us);
    c->is_storing = false;
    if (ok) c->stored_seq = c->storing_seq;
    if (c->register_storing) register_stored(c->reg, ok, now_us);
    c->register_storing = false;
    if (!ok) c->store_us = now_us + STORE_RETRY_US;
    probe_on_stored(c, ok);
    controller_leave(c);
}

/* --- messages --- */

static void address_of(const struct controller *c, const char *id, const char **host, uint16_t *port) {
    const struct record_sentinel *s = standby_find_sentinel(&c->record, slice_of(id));
    *host = s ? s->host : "";
    *port = s ? s->port : 0;
}

static void handle_line(struct controller *c, const char *from, struct slice line);

static void send_to(struct controller *c, const char *to, struct slice message) {
    if (c->destroying) return;
    if (strcmp(to, controller_id(c)) == 0) {
        handle_line(c, to, message);
        return;
    }
    const char *host;
    uint16_t port;
    address_of(c, to, &host, &port);
    c->ops->send(c->owner, to, host, port, message);
}

/* Sends the held messages whose state is now stored. Each is removed first, because a message to this
 * sentinel itself may add more. */
static void release_held(struct controller *c) {
    for (unsigned i = 0; i < c->held_count;) {
        struct held_message h = c->held[i];
        if (h.required_seq > c->stored_seq) {
            i++;
            continue;
        }
        memmove(c->held + i, c->held + i + 1, (--c->held_count - i) * sizeof(h));
        send_to(c, h.to, buf_slice(&h.text));
        buf_deinit(&h.text);
    }
}

void controller_send_line(struct controller *c, const char *to, uint64_t required_seq, const char *fmt, ...) {
    must(required_seq <= c->state_seq);
    struct held_message h = {.required_seq = required_seq};
    va_list args;
    va_start(args, fmt);
    buf_vprintf(&h.text, fmt, args);
    va_end(args);
    memcpy(h.to, to, strlen(to) + 1);
    if (required_seq <= c->stored_seq || c->held_count == HELD_MAX) {
        if (required_seq <= c->stored_seq) send_to(c, to, buf_slice(&h.text));
        buf_deinit(&h.text);
        return;
    }
    c->held = mem_realloc(c->held, (c->held_count + 1) * sizeof(h));
    c->held[c->held_count++] = h;
}

void controller_broadcast_line(struct controller *c, const char *line) {
    for (unsigned i = 0; i < c->record.sentinel_count; i++)
        if (strcmp(c->record.sentinels[i].id, controller_id(c)) != 0)
            send_to(c, c->record.sentinels[i].id, slice_of(line));
}

int controller_own_index(const struct controller *c) {
    const struct record_sentinel *s = record_sentinel(&c->record, slice_of(controller_id(c)));
    return s ? (int)(s - c->record.sentinels) : -1;
}

/* --- incoming messages --- */

static void handle_line(struct controller *c, const char *from, struct slice line) {
    struct slice rest = line, word = slice_take_until(&rest, ' ');
    if (slice_eq(word, SLICE("join")) || slice_eq(word, SLICE("join-site"))) {
        struct slice address = slice_take_until(&rest, ' '), site = slice_take_until(&rest, ' ');
        membership_handle_join(c, from, address, site, rest);
        return;
    }
    if (slice_eq(word, SLICE("unwelcome"))) {
        if (c->join_port == 0) return;
        buf_clear(&c->join_error);
        buf_append_slice(&c->join_error, rest);
        return;
    }
    if (slice_eq(word, SLICE("probe")) || slice_eq(word, SLICE("probed"))) {
        int64_t round = (int64_t)(next_number(&rest) & INT64_MAX);
        uint64_t number = next_number(&rest);
        struct slice abilities = rest, disk = slice_take_until(&rest, ' ');
        if (slice_eq(word, SLICE("probe")))
            probe_on_request(c, from, round, number != 0, abilities);
        else
            probe_on_answer(c, from, round, number, disk, (unsigned)next_number(&rest));
        return;
    }
    char name[RECORD_NAME_MAX + 1] = {0};
    struct slice group = slice_take_until(&rest, ' ');
    if (group.len > RECORD_NAME_MAX || standby_find_sentinel(&c->record, slice_of(from)) == NULL) return;
    memcpy(name, group.ptr, group.len);
    struct watched_group *w = watch_group(c, name);
    if (w == NULL) return;
    uint64_t epoch = next_number(&rest);
    if (slice_eq(word, SLICE("refuse"))) {
        coordinator_fence(c, w, from, epoch);
    } else if (slice_eq(word, SLICE("refused")) && w->failover) {
        int64_t age_us = (int64_t)(next_number(&rest) & INT64_MAX);
        age_us -= (int64_t)(next_number(&rest) & INT32_MAX); /* what is left of an extension */
        failover_sentinel_fenced(w->failover, from, epoch, age_us < c->now_us ? age_us : c->now_us,
                                 c->now_us);
        coordinator_run(c, w);
    } else if (slice_eq(word, SLICE("down"))) {
        watch_vote(c, w, from, epoch);
    }
}

bool controller_is_addressed(const struct controller *c, struct slice message) {
    if (message.len >= 4 && memcmp(message.ptr, "TREG", 4) == 0)
        return register_is_addressed(c->reg, message);
    return slice_eq(slice_take_until(&message, ' '), SLICE("join"));
}

void controller_receive(struct controller *c, const char *id, struct slice message, int64_t now_us) {
    controller_enter(c, now_us);
    const struct record_sentinel *s = record_sentinel(&c->record, slice_of(id));
    if (s) c->sentinels_heard_us[s - c->record.sentinels] = now_us;
    membership_heard(c, id);
    standby_heard(c, id);
    if (!record_is_id(slice_of(id))) {
        c->ops->event(c->owner, "-message", NULL, NULL, "the sender has no valid sentinel id");
    } else if (message.len >= 4 && memcmp(message.ptr, "TREG", 4) == 0) {
        struct buf error = {0};
        if (!register_receive(c->reg, id, message, now_us, &error))
            c->ops->event(c->owner, "-message", NULL, NULL, buf_cstr(&error));
        buf_deinit(&error);
    } else {
        handle_line(c, id, message);
    }
    controller_leave(c);
}

/* --- work done when the outermost call returns --- */

static void read_record(struct controller *c) {
    struct record parsed = {0}, before;
    struct buf error = {0};
    c->generation = register_generation(c->reg);
    if (!record_parse(&parsed, register_value(c->reg), &error)) {
        c->ops->event(c->owner, "-record", NULL, NULL, buf_cstr(&error));
        buf_deinit(&error);
        return;
    }
    must(c->depth <= 1); /* nested calls hold pointers into the record */
    before = c->record;
    c->record = parsed;
    buf_clear(&c->text);
    buf_append_slice(&c->text, register_value(c->reg));
    membership_record(c);
    standby_record(c, &before);
    distribution_record(c, &before);
    watch_record(c, &before);
    migration_record(c, &before);
    pins_record(c, &before);
    if (c->announced) c->ops->record(c->owner, &before, &c->record);
    record_deinit(&before);
}

/* Passes the restored record to the owner on the first call after creation, so that controller_create need
 * not do it. */
static void begin(struct controller *c) {
    struct record none = {0};
    if (!c->announced && c->record.version) c->ops->record(c->owner, &none, &c->record);
    c->announced = true;
}

static void flush(struct controller *c) {
    struct register_out out;
    bool more, generation;
    begin(c);
    do {
        store(c);
        release_held(c);
        more = register_next(c->reg, &out);
        generation = c->generation != register_generation(c->reg);
        if (generation) read_record(c); /* so that `done` callbacks see their change in the record */
        if (more && out.kind == REGISTER_OUT_DONE) change_queue_done(c, out.result, out.run);
        if (more && out.kind == REGISTER_OUT_SEND) send_to(c, out.to, out.message);
    } while (more || generation);
    store(c); /* the last register_next may have handled a message to this sentinel itself */
}

void controller_enter(struct controller *c, int64_t now_us) {
    c->now_us = now_us;
    c->depth++;
}

void controller_leave(struct controller *c) {
    must(c->depth > 0);
    if (c->depth == 1) flush(c);
    c->depth--;
}

void controller_tick(struct controller *c, int64_t now_us) {
    controller_enter(c, now_us);
    register_tick(c->reg, now_us);
    membership_tick(c);
    change_queue_tick(c);
    watch_tick(c);
    standby_tick(c);
    controller_leave(c);
}

/* --- lifecycle --- */

struct controller *controller_create(const struct controller_ops *ops, void *owner, struct slice state,
                                     const char *host, uint16_t port, uint64_t seed, int64_t now_us,
                                     struct buf *error) {
    struct controller *c = mem_zalloc(sizeof(*c));
    c->ops = ops;
    c->owner = owner;
    c->now_us = c->started_us = c->swept_us = now_us;
    c->failover_due_us = INT64_MAX;
    controller_set_address(c, host, port);
    rng_seed(&c->rng, seed);
    map_init(&c->members, rng_next(&c->rng));
    if (state.len == 0) {
        c->reg = register_create(rng_next(&c->rng), now_us);
        return c;
    }
    /* Fences belong to groups, which are known only from the record in the register. So the file is read
     * twice: first for the register, then for the fences. */
    struct slice reg = read_state(c, state);
    if (reg.len) c->reg = register_restore(reg, rng_next(&c->rng), now_us, error);
    if (c->reg == NULL) {
        if (reg.len == 0) buf_append_str(error, "the stored state is damaged");
        controller_destroy(&c);
        return NULL;
    }
    buf_append_slice(&c->register_state, reg);
    if (register_generation(c->reg)) read_record(c);
    read_state(c, state);
    return c;
}

void controller_destroy(struct controller **c) {
    struct controller *dying = *c;
    *c = NULL;
    dying->destroying = true;
    /* Cancel pending changes first: their callbacks use the watched groups. */
    for (unsigned i = 0; i < dying->pending_count; i++) {
        dying->pending[i].done(dying->pending[i].arg, "this sentinel is shutting down");
        buf_deinit(&dying->pending[i].why);
    }
    watch_deinit(dying);
    distribution_deinit(&dying->distribution);
    map_deinit(&dying->names);
    map_deinit(&dying->members);
    for (unsigned i = 0; i < dying->held_count; i++)
        buf_deinit(&dying->held[i].text);
    if (dying->reg) register_destroy(&dying->reg);
    record_deinit(&dying->record);
    buf_deinit(&dying->text);
    buf_deinit(&dying->register_state);
    buf_deinit(&dying->join_error);
    mem_free(dying->pending);
    mem_free(dying->held);
    mem_free(dying);
}

const char *controller_id(const struct controller *c) {
    return register_id(c->reg);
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
    if (!own || !register_bootstrap(c->reg, text, now_us)) {
        buf_append_str(error, own ? "this sentinel belongs to a deployment already"
                                  : "the bootstrap record names another sentinel");
        return false;
    }
    controller_enter(c, now_us);
    c->join_port = 0;
    controller_leave(c);
    return true;
}

bool controller_has_register(const struct controller *c) {
    return register_configuration(c->reg) > 0;
}

void controller_abandon_register(struct controller *c, int64_t now_us) {
    must(c->depth == 0);
    controller_enter(c, now_us);
    for (unsigned i = 0; i < c->group_count; i++) {
        coordinator_end(&c->groups[i]);
        c->groups[i].fence_epoch = 0;
    }
    while (c->held_count)
        buf_deinit(&c->held[--c->held_count].text);
    struct successor_prefix prefix = successor_prefix_of(controller_id(c));
    register_destroy(&c->reg);
    c->reg = register_create_with_prefix(prefix.text, rng_next(&c->rng), now_us);
    c->generation = register_generation(c->reg);
    c->register_storing = false;
    c->join_port = 0;
    if (c->in_flight) change_queue_done(c, REGISTER_UNKNOWN, 0);
    controller_leave(c);
}

/* --- queries --- */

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
    return heard > c->record.sentinel_count / 2 && !controller_is_standby(c);
}
