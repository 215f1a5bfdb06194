/* See puller.h. The connection logs in and uses TLS as replication does. */
#include "server/coordination/migration/puller.h"
#include "common/base/num.h"
#include "common/service/limits.h"
#include "server/memory/budget/rules.h"
#include <inttypes.h>
#include <stdio.h>

#define INPUT_BYTES ((size_t)1 << 20) /* no request is sent while more than this waits to be applied */

static void on_up(void *puller) {
    const struct puller *p = puller;
    resp_client_log_in_with(p->link, p->parts->credentials, p->parts->owner);
}

static void on_down(void *puller, const char *why, int error) {
    const struct puller *p = puller;
    if (!p->has_end) p->on_down(p->owner, why);
}

const struct resp_client_ops puller_link_ops = {.up = on_up, .down = on_down};

/* The turn that follows does the work. */
static void on_pause_over(struct io_timer *timer) {}

void puller_begin(struct puller *p, const struct record_group *source, uint64_t id,
                  const struct slot_set *slots, bool is_new_shard) {
    snprintf(p->group, sizeof(p->group), "%s", source->name);
    p->epoch = source->epoch;
    p->id = id;
    p->has_more = p->has_end = false;
    io_timer_init(&p->pause, on_pause_over);
    decoder_init(&p->decoder, p->parts, slots, is_new_shard);
}

void puller_end(struct puller *p) {
    io_timer_cancel(p->parts->io, &p->pause);
    decoder_deinit(&p->decoder);
}

const struct record_group *puller_source(const struct puller *p) {
    return record_group(&p->parts->guard->record, slice_of(p->group));
}

bool puller_has_lost_source(const struct puller *p) {
    const struct record_group *source = puller_source(p);
    return !p->has_end && (source == NULL || source->epoch != p->epoch);
}

void puller_connect(struct puller *p) {
    const struct record_member *primary = record_primary(puller_source(p));
    resp_client_open(p->link, primary->host, primary->port, true, NULL,
                     p->parts->repl->conf.encrypted ? p->parts->tls : NULL);
}

/* --- requests and replies --- */

void puller_pause(struct puller *p, int64_t us) {
    io_timer_set(p->parts->io, &p->pause, io_now_us(p->parts->io) + us);
}

bool puller_wants_request(const struct puller *p, unsigned requests_max) {
    bool has_space = p->decoder.starved || decoder_waiting(&p->decoder) < INPUT_BYTES;
    return !p->has_end && has_space && !io_timer_is_set(&p->pause) && resp_client_is_up(p->link) &&
           p->requests < (p->has_more ? requests_max : 1);
}

static void on_reply(void *puller, struct slice reply) {
    struct puller *p = puller;
    p->requests--;
    if (reply.ptr && !p->has_end) p->on_reply(p->owner, reply);
}

void puller_request(struct puller *p, unsigned count, uint64_t first, uint64_t second) {
    const uint64_t numbers[] = {p->id, first, second};
    char words[3][24];
    for (unsigned i = 0; i < 3; i++)
        snprintf(words[i], sizeof(words[i]), "%" PRIu64, numbers[i]);
    p->requests++;
    resp_client_send(p->link, on_reply, p, "CLUSTER", "FETCHSLOTS", words[0], count > 0 ? words[1] : NULL,
                     count > 1 ? words[2] : NULL, NULL);
}

unsigned puller_read_array(struct slice reply, struct resp_token values[PULLER_VALUES_MAX]) {
    const char *at = reply.ptr, *end = at + reply.len;
    struct resp_token head;
    if (!resp_token_next(&at, end, &head) || head.type != '*' || head.count < 1 ||
        head.count > PULLER_VALUES_MAX)
        return 0;
    for (int64_t i = 0; i < head.count; i++) {
        if (!resp_token_next(&at, end, &values[i]) || values[i].null) return 0;
        bool is_count = values[i].type == ':' && values[i].count >= 0;
        if (!is_count && !(i == 0 && values[i].type == '$')) return 0;
    }
    return (unsigned)head.count;
}

struct slice puller_error_text(struct slice reply) {
    if (reply.ptr[0] != '-') return SLICE("its reply is not understood");
    size_t skipped = reply.len > 6 && resp_is_error(reply, ERROR_ERR) ? 5 : 1;
    return (struct slice){reply.ptr + skipped, reply.len - skipped - 2};
}

bool puller_error_is_temporary(struct slice reply) {
    return resp_is_error(reply, ERROR_TRYAGAIN) || resp_is_error(reply, ERROR_BUSY) ||
           resp_is_error(reply, ERROR_LOADING);
}

/* --- memory --- */

bool puller_lacks_disk(struct memory_facts facts, struct memory_need need, enum fits_purpose purpose) {
    facts.disk_room = UINT64_MAX;
    return facts.disk != MEMORY_DISK_OFF && fits(&facts, need, purpose);
}

static const char *advice_for(const struct memory_facts *f, bool lacks_disk) {
    if (f->disk == MEMORY_DISK_FAILS) return "Its disk takes no writes; see its log. Repair the disk";
    if (lacks_disk) return "Raise maxdisk";
    return f->limit != f->maxmemory ? "Raise 'memory' in the file" : "Raise maxmemory";
}

bool puller_fits(const struct migration_parts *parts, struct memory_need need, uint64_t reclaimable,
                 char why[PULLER_WHY_MAX]) {
    struct memory_facts f = budget_facts(parts->keyspace->budget);
    enum fits_purpose purpose = f.disk == MEMORY_DISK_OFF ? FITS_WRITE : FITS_MOVE_TO_DISK;
    f.used = bytes_above(f.used, reclaimable);
    uint64_t machine = budget_arrival_limit(parts->keyspace->budget, limits_memory_bytes(parts->io),
                                            fits_least_memory(&f, need, purpose));
    if (f.limit == 0 || f.limit > machine) f.limit = machine;
    if (need.unmovable + need.movable == 0 || fits(&f, need, purpose)) return true;

    char needed[32], room[32];
    num_format_memory_human(needed, need.unmovable + need.movable);
    num_format_memory_human(room, fits_room(&f, need, purpose));
    bool lacks_disk = puller_lacks_disk(f, need, purpose), by_machine = !lacks_disk && f.limit == machine;
    const char *place = lacks_disk ? "in memory and on disk" : "below maxmemory";
    snprintf(why, PULLER_WHY_MAX, "need about %s, and %s is free %s. %s", needed, room,
             by_machine ? "on its machine" : place, by_machine ? "Add memory" : advice_for(&f, lacks_disk));
    return false;
}

/* A cache is often a little above its limit, until eviction has caught up with its clients. */
bool puller_still_fits(const struct migration_parts *parts, bool brings_keys, char why[PULLER_WHY_MAX]) {
    struct memory_facts f = budget_facts(parts->keyspace->budget);
    enum fits_purpose purpose = f.policy == MEMORY_EVICTS_NOTHING ? FITS_WRITE : FITS_ARRIVED_COPY;
    if (brings_keys && f.disk != MEMORY_DISK_OFF && f.disk != MEMORY_DISK_FAILS) purpose = FITS_MOVE_TO_DISK;
    if (fits(&f, (struct memory_need){0}, purpose)) return true;
    snprintf(why, PULLER_WHY_MAX, "reached maxmemory during the copy. %s",
             advice_for(&f, puller_lacks_disk(f, (struct memory_need){0}, purpose)));
    return false;
}
