/* See tail.h. The replication stream has four kinds of record, each a letter and fields:
 *
 *      M  number  id  is-sharded  channel  text    a message for downlinks
 *      G  number                                   a downlink below this position may have a gap
 *      U  slot  entry                              a message that has yet to be relayed
 *      R  ids                                      these have been relayed
 *
 * No file gets these records. A snapshot has one G, which stands for all earlier messages. */
#include "server/pubsub/tail.h"
#include "common/base/num.h"
#include "common/protocol/verbs.h"
#include "common/slots/slots.h"
#include "server/keyspace/databases.h"
#include "server/keyspace/request/call.h"
#include "server/memory/budget/budget.h"
#include "server/pubsub/pubsub_int.h"
#include <endian.h>
#include <inttypes.h>
#include <sys/param.h>

#define TAIL_BYTES          ((size_t)8 << 20) /* the tail has at least so many of the latest bytes, */
#define TAIL_SECONDS        30                /* or the messages of this time */
#define MEMORY_SHARE        64                /* fewer bytes if they would exceed this part of maxmemory */
#define PARTS               8                 /* a part ends after this share of the bytes, or a second */
#define UNRELAYED_BYTES_MAX ((size_t)64 << 20)
#define NUMBER_MAX          ((uint64_t)1 << 62)

/* A term's first number follows from its start time, but is at least TERM_DISTANCE above the last known
 * number, which may not be the predecessor's last. The distance corresponds to less time than a restart
 * takes. Otherwise two terms could start from one file's number. */
#define NUMBERS_PER_MS ((uint64_t)1 << 20)
#define TERM_DISTANCE  ((uint64_t)1 << 24)

/* A part of the tail that takes no more messages. */
struct tail_part {
    struct link link;
    uint64_t until;   /* its numbers are below this one */
    unsigned seconds; /* since it was closed */
    size_t len;
    char records[];
};

struct unrelayed {
    struct link link;
    uint64_t id;
    size_t len;
    char fields[]; /* of its record */
};

static struct slice key_of(const uint64_t *id) {
    return (struct slice){(const char *)id, sizeof(*id)};
}

/* --- memory --- */

/* The tail lasts only for a while, so its memory must not cause evictions. */
static void exempt(struct pubsub *ps) {
    struct tail *t = &ps->tail;
    size_t bytes = t->closed_bytes + t->newest.cap + t->unrelayed_bytes;
    if (bytes != t->booked_bytes) budget_book(ps->keyspace->budget, ACCOUNT_BUFFERS, &t->booked_bytes, bytes);
}

static size_t part_bytes(const struct pubsub *ps) {
    uint64_t limit = budget_limit(ps->keyspace->budget);
    return (limit ? MIN(TAIL_BYTES, limit / MEMORY_SHARE) : TAIL_BYTES) / PARTS;
}

static void drop_part(struct tail *t, struct tail_part *part) {
    t->complete_from = MAX(t->complete_from, part->until);
    t->closed_bytes -= part->len;
    list_remove(&part->link);
    mem_free(part);
}

static void close_part(struct pubsub *ps) {
    struct tail *t = &ps->tail;
    struct tail_part *part = mem_alloc(sizeof(*part) + t->newest.len);
    *part = (struct tail_part){.until = t->next, .len = t->newest.len};
    memcpy(part->records, t->newest.ptr, part->len);
    list_append(&t->closed, &part->link);
    t->closed_bytes += part->len;
    buf_deinit(&t->newest);
    LIST_EACH(struct tail_part, oldest, &t->closed, link) {
        if (oldest == part || t->closed_bytes - oldest->len < PARTS * part_bytes(ps)) break;
        drop_part(t, oldest);
    }
}

static void keep(struct pubsub *ps, struct slice fields) {
    struct tail *t = &ps->tail;
    fields_put_bytes(&t->newest, fields);
    if (t->newest.len >= part_bytes(ps)) close_part(ps);
    exempt(ps);
}

static void forget_unrelayed(struct tail *t, struct unrelayed *u) {
    map_remove(&t->unrelayed_by_id, key_of(&u->id));
    list_remove(&u->link);
    t->unrelayed_bytes -= sizeof(*u) + u->len;
    mem_free(u);
}

static bool read_unrelayed(struct slice fields, unsigned *slot, struct relay_entry *e) {
    struct fields in = {.rest = fields};
    *slot = (unsigned)fields_number(&in, SLOTS_COUNT - 1);
    return relay_entry_next(&in, e, true);
}

static void keep_unrelayed(struct tail *t, struct slice fields) {
    struct relay_entry e;
    unsigned slot;
    if (!read_unrelayed(fields, &slot, &e) || map_get(&t->unrelayed_by_id, key_of(&e.id))) return;
    struct unrelayed *u = mem_alloc(sizeof(*u) + fields.len);
    *u = (struct unrelayed){.id = e.id, .len = fields.len};
    memcpy(u->fields, fields.ptr, fields.len);
    map_put(&t->unrelayed_by_id, key_of(&u->id), u);
    list_append(&t->unrelayed, &u->link);
    t->unrelayed_bytes += sizeof(*u) + u->len;
    while (t->unrelayed_bytes > UNRELAYED_BYTES_MAX)
        forget_unrelayed(t, LIST_OWNER(t->unrelayed.next, struct unrelayed, link));
}

/* --- the journal --- */

static struct buf *begin_record(struct tail *t, char kind) {
    buf_clear(&t->record);
    buf_append_slice(&t->record, SLICE(STATE_MESSAGES " "));
    buf_append_char(&t->record, kind);
    return &t->record;
}

static struct slice record_fields(const struct tail *t) {
    size_t head = SLICE(STATE_MESSAGES " ").len + 1;
    return (struct slice){t->record.ptr + head, t->record.len - head};
}

/* A message is not data: it counts as no change, and only the replicas get it. */
static void journal_record(struct pubsub *ps) {
    struct keyspace *ks = ps->keyspace;
    bool to_file = !ks->unit.not_to_file, to_stream = !ks->unit.not_to_stream;
    unit_route(ks, false, true);
    unit_journal_before(ks, keyspace_database(ks, 0),
                        (struct slice[]){SLICE("PING"), buf_slice(&ps->tail.record)}, 2);
    unit_route(ks, to_file, to_stream);
}

static bool may_journal(const struct pubsub *ps) {
    return ps->tail.term_start && !ps->keyspace->frozen && !ps->keyspace->paused;
}

static void journal_own_record(struct pubsub *ps) {
    if (!may_journal(ps)) return;
    journal_record(ps);
    ps->journaled_messages++;
}

static void load(void *pubsub, struct slice text) {
    struct pubsub *ps = pubsub;
    struct tail *t = &ps->tail;
    if (text.len == 0) return;
    struct slice fields = {text.ptr + 1, text.len - 1};
    struct fields in = {.rest = fields};
    if (text.ptr[0] == 'M' || text.ptr[0] == 'G') {
        uint64_t number = fields_number(&in, NUMBER_MAX), until = number + (text.ptr[0] == 'M');
        t->next = MAX(t->next, until);
        t->journaled_until = MAX(t->journaled_until, until);
        if (text.ptr[0] == 'M')
            keep(ps, fields);
        else
            t->complete_from = MAX(t->complete_from, number);
    }
    if (text.ptr[0] == 'U') keep_unrelayed(t, fields);
    while (text.ptr[0] == 'R' && in.rest.len) {
        struct unrelayed *u =
            map_get(&t->unrelayed_by_id, key_of(&(uint64_t){fields_number(&in, UINT64_MAX)}));
        if (u) forget_unrelayed(t, u);
    }
    exempt(ps);
}

/* A file of release 0.6.0 has messages too. Such a file does not record that they were relayed, so they are
 * left out. */
static void replay(void *pubsub, struct slice text, bool from_primary) {
    if (from_primary || (text.len && text.ptr[0] == 'G')) load(pubsub, text);
}

static void announce(struct pubsub *ps);

/* The connected downlinks get a position above the gap, since this snapshot may be the last. */
static void each(void *pubsub, state_visitor *visit, void *arg) {
    const struct tail *t = &((struct pubsub *)pubsub)->tail;
    struct buf text = {0};
    if (t->journaled_until == 0) return;
    if (t->unannounced_bytes) announce(pubsub);
    buf_append_char(&text, 'G');
    fields_put_number(&text, t->journaled_until);
    visit(arg, &tail_state, buf_slice(&text));
    buf_deinit(&text);
}

static void clear(void *pubsub) {
    struct pubsub *ps = pubsub;
    struct tail *t = &ps->tail;
    LIST_EACH(struct tail_part, part, &t->closed, link) {
        drop_part(t, part);
    }
    buf_deinit(&t->newest);
    t->complete_from = t->journaled_until = 0;
    LIST_EACH(struct unrelayed, u, &t->unrelayed, link) {
        forget_unrelayed(t, u);
    }
    exempt(ps);
}

const struct state_kind tail_state = {
    .name = STATE_MESSAGES, .each = each, .load = load, .clear = clear, .replay = replay};

/* --- pushes --- */

static void announce_to(struct pubsub *ps, struct ordered_downlink *d) {
    buf_clear(&ps->tail.push);
    buf_printf(&ps->tail.push, ">2\r\n+until\r\n:%" PRIu64 "\r\n", ps->tail.next);
    pubsub_push(d->session, NULL, &ps->tail.push);
}

/* Sends the downlinks their positions. Otherwise a downlink that wants none of the latest messages would seem
 * to have missed them. */
static void announce(struct pubsub *ps) {
    const struct session *running = exec_running_session(ps->exec);
    struct slice key;
    void *value;
    ps->tail.unannounced_bytes = 0;
    for (size_t cursor = 0; map_next(&ps->ordered_downlinks, &cursor, &key, &value);) {
        struct ordered_downlink *d = value;
        if (d->has_resumed && d->session != running) announce_to(ps, d);
    }
}

const struct buf *tail_mark(struct pubsub *ps, struct publication *p, struct slice pattern) {
    struct tail *t = &ps->tail;
    if (p->number == 0) p->number = t->next++;
    if (p->id == 0) p->id = tail_identify(ps, p->channel, p->text);
    uint64_t id = pattern.ptr ? XXH3_64bits_withSeed(pattern.ptr, pattern.len, p->id) : p->id;
    uint64_t words[] = {htole64(p->number), htole64(id)};
    buf_clear(&t->push);
    buf_append_slice(&t->push, SLICE(PUSH_NEXT));
    buf_append(&t->push, words, sizeof(words));
    buf_append(&t->push, "\r\n", 2);
    return &t->push;
}

static void push_missed(struct pubsub *ps, struct session *s, struct slice part, uint64_t from) {
    for (struct fields records = {.rest = part}; records.rest.len;) {
        struct fields in = {.rest = fields_bytes(&records)};
        struct publication p = {.number = fields_number(&in, NUMBER_MAX)};
        p.id = fields_number(&in, UINT64_MAX);
        p.sharded = fields_number(&in, 1);
        p.channel = fields_bytes(&in);
        p.text = fields_bytes(&in);
        if (!in.damaged && p.number && p.number >= from) pubsub_push_again(ps, s, &p);
    }
}

static void resume(struct pubsub *ps, struct ordered_downlink *d, uint64_t since) {
    struct tail *t = &ps->tail;
    uint64_t from = d->position || since == t->term_start ? d->position : since;
    d->has_resumed = true;
    buf_clear(&t->push);
    buf_printf(&t->push, ">4\r\n+resume\r\n:%" PRIu64 "\r\n:%" PRIu64 "\r\n:%" PRIu64 "\r\n",
               t->complete_from, t->term_start, since);
    pubsub_push(d->session, NULL, &t->push);
    LIST_EACH(const struct tail_part, part, &t->closed, link) {
        if (part->until > from) push_missed(ps, d->session, (struct slice){part->records, part->len}, from);
    }
    push_missed(ps, d->session, buf_slice(&t->newest), from);
    announce_to(ps, d);
}

bool tail_take_position(struct pubsub *ps, struct call *call) {
    struct ordered_downlink *d = map_get(&ps->ordered_downlinks, pubsub_session_key(call->session));
    struct slice text = call->argv[3];
    struct tail *t = &ps->tail;
    uint64_t position = 0;
    if (d == NULL || t->parts.is_primary == NULL) return false;
    if (text.len && (!num_parse_uint64(text.ptr, text.len, &position) || position > NUMBER_MAX)) return false;
    tail_follow_role(ps);
    d->takes_numbers = true;
    d->has_position |= text.len != 0;
    d->position = position;
    if (t->term_start && d->has_position && !d->has_resumed) resume(ps, d, t->next);
    resp_simple(call->reply, VERB_UNDERSTOOD);
    return true;
}

/* --- terms --- */

static void relay_again(struct pubsub *ps) {
    struct relay_entry e;
    unsigned slot;
    LIST_EACH(struct unrelayed, u, &ps->tail.unrelayed, link) {
        if (bundles_can_relay(ps) && read_unrelayed((struct slice){u->fields, u->len}, &slot, &e))
            ps->cluster.relay(ps->cluster.owner, slot, &e, NULL);
        forget_unrelayed(&ps->tail, u);
    }
    exempt(ps);
}

static void begin_term(struct pubsub *ps) {
    struct tail *t = &ps->tail;
    struct slice key;
    void *value;
    for (size_t cursor = 0; map_next(&ps->ordered_downlinks, &cursor, &key, &value);)
        t->next = MAX(t->next, ((struct ordered_downlink *)value)->position);
    t->term_start = t->next = MAX(t->next + TERM_DISTANCE, (uint64_t)ps->keyspace->now_ms * NUMBERS_PER_MS);
    t->grace_seconds = TAIL_SECONDS;
    t->wait_base = t->awaited;
    tail_note_lost_downlink(ps);
    for (size_t cursor = 0; map_next(&ps->ordered_downlinks, &cursor, &key, &value);)
        if (((struct ordered_downlink *)value)->has_position) resume(ps, value, t->term_start);
    relay_again(ps);
}

static void end_term(struct pubsub *ps) {
    struct slice key;
    void *value;
    announce(ps);
    ps->tail.term_start = 0;
    ps->tail.may_lack_downlinks = false;
    for (size_t cursor = 0; map_next(&ps->ordered_downlinks, &cursor, &key, &value);)
        ((struct ordered_downlink *)value)->has_resumed = false;
}

void tail_follow_role(struct pubsub *ps) {
    const struct tail *t = &ps->tail;
    bool is_primary = t->parts.is_primary && t->parts.is_primary(t->parts.owner) && !ps->keyspace->follows;
    if (likely(is_primary == (t->term_start != 0))) return;
    if (is_primary)
        begin_term(ps);
    else
        end_term(ps);
}

void tail_note_lost_downlink(struct pubsub *ps) {
    ps->tail.may_lack_downlinks = ps->tail.term_start != 0;
    ps->tail.has_journaled_gap = false;
}

/* --- publishing --- */

static void begin_request(struct tail *t, struct receipt_name name) {
    t->request = XXH3_64bits_withSeed(&(uint64_t){htole64(name.number)}, sizeof(uint64_t), name.sender);
    t->first_hash = 0;
    if (t->later_hashes.count) map_deinit(&t->later_hashes);
}

void tail_name_request(struct pubsub *ps, struct receipt_name name) {
    must(bundle_holds(ps));
    ps->bundle->is_named = name.sender != 0;
    ps->tail.session_id = 0;
    begin_request(&ps->tail, name);
}

/* Whether the next message comes from a request that has a name. While a transaction across shards publishes,
 * the running session may be any other. */
static bool follow_request(struct pubsub *ps) {
    struct tail *t = &ps->tail;
    const struct session *s = exec_running_session(ps->exec);
    if (ps->bundle && ps->bundle != &ps->turn_bundle) return ps->bundle->is_named;
    if (s == NULL || s->numbering == NULL) return false;
    if (s->id != t->session_id || s->numbering->number != t->number)
        begin_request(t, numbered_name(s->numbering));
    t->session_id = s->id;
    t->number = s->numbering->number;
    return true;
}

/* Returns how often the request has published this before. Most requests publish once. */
static uint64_t count_equal_messages(struct tail *t, uint64_t hash) {
    if (t->first_hash == 0) {
        t->first_hash = hash;
        return 0;
    }
    uintptr_t count = (uintptr_t)map_get(&t->later_hashes, key_of(&hash));
    map_put(&t->later_hashes, key_of(&hash), (void *)(count + 1));
    return count + (hash == t->first_hash);
}

uint64_t tail_identify(struct pubsub *ps, struct slice channel, struct slice text) {
    struct tail *t = &ps->tail;
    if (!follow_request(ps)) return rng_next(&t->ids) | 1;
    uint64_t hash =
        XXH3_64bits_withSeed(text.ptr, text.len, XXH3_64bits_withSeed(channel.ptr, channel.len, t->request));
    return (hash + 2 * count_equal_messages(t, hash)) | 1;
}

static void put_message(struct pubsub *ps, struct publication *p) {
    if (p->number == 0) p->number = ps->tail.next++;
    if (p->id == 0) p->id = tail_identify(ps, p->channel, p->text);
    struct buf *record = begin_record(&ps->tail, 'M');
    fields_put_number(record, p->number);
    fields_put_number(record, p->id);
    fields_put_number(record, p->sharded);
    fields_put_bytes(record, p->channel);
    fields_put_bytes(record, p->text);
    keep(ps, record_fields(&ps->tail));
    ps->tail.unannounced_bytes += record->len;
}

/* The connected downlinks get a position above the gap, so the gap concerns only other downlinks. */
static void skip_message(struct pubsub *ps, struct publication *p) {
    struct tail *t = &ps->tail;
    if (t->grace_seconds)
        put_message(ps, p);
    else
        t->complete_from = ++t->next;
    t->may_lack_downlinks = t->grace_seconds != 0;
    if (!t->has_journaled_gap) {
        fields_put_number(begin_record(t, 'G'), t->journaled_until = t->next);
        if (may_journal(ps)) journal_record(ps);
    }
    if (!t->has_journaled_gap || !t->may_lack_downlinks) announce(ps);
    t->has_journaled_gap = true;
}

void tail_add(struct pubsub *ps, struct publication *p) {
    struct tail *t = &ps->tail;
    if (p->number) {
        put_message(ps, p);
        journal_own_record(ps);
        t->journaled_until = t->next;
    } else {
        skip_message(ps, p);
    }
    buf_recycle(&t->record);
    if (t->unannounced_bytes >= part_bytes(ps)) announce(ps);
}

void tail_add_unrelayed(struct pubsub *ps, unsigned slot, const struct relay_entry *e) {
    struct buf *record = begin_record(&ps->tail, 'U');
    fields_put_number(record, slot);
    relay_entry_put(record,
                    &(struct relay_entry){.kind = e->kind,
                                          .channel = e->channel,
                                          .text = e->text,
                                          .id = e->id,
                                          .is_journaled = true,
                                          .is_resent = true},
                    true);
    journal_own_record(ps);
    buf_recycle(record);
}

void tail_note_relayed(struct pubsub *ps, const struct relay_entry *e) {
    if (e->is_journaled) fields_put_number(&ps->tail.relayed_ids, e->id);
}

/* Replicas acknowledge whole transactions, so one more byte stands for the rest of an open one. */
void tail_await_replicas(struct pubsub *ps, struct session *s) {
    struct tail *t = &ps->tail;
    if (exec_durability(ps->exec)->all == 0) return;
    const struct unit *u = &ps->keyspace->unit;
    bool is_open = u->held.len || u->exec_journaled || u->enclosure_is_open;
    t->awaited = MAX(t->awaited, t->wait_base + t->parts.stream_offset(t->parts.owner) + is_open);
    pubsub_wait_of(ps, s)->positions[PROMISE_LINES + MESSAGES_LINE] = t->awaited;
}

/* --- the module --- */

static void release_replies(struct pubsub *ps) {
    const struct tail *t = &ps->tail;
    uint64_t wanted = t->awaited - t->wait_base;
    uint64_t reached = t->term_start && wanted ? t->parts.replicated_offset(t->parts.owner, wanted) : wanted;
    durability_advance_relay(exec_durability(ps->exec), MESSAGES_LINE, t->wait_base + MIN(reached, wanted));
}

static void finish_turn(void *pubsub, struct loop *loop) {
    struct pubsub *ps = pubsub;
    struct tail *t = &ps->tail;
    tail_follow_role(ps);
    if (unlikely(t->relayed_ids.len)) {
        buf_append_slice(begin_record(t, 'R'), buf_slice(&t->relayed_ids));
        journal_own_record(ps);
        buf_recycle(&t->relayed_ids);
    }
    if (unlikely(t->awaited) && t->awaited > exec_durability(ps->exec)->relayed[MESSAGES_LINE])
        release_replies(ps);
}

/* An announcement wakes every proxy, which then tells the replicas. One announcement for each part of the
 * tail is enough, because only whole parts are dropped. */
static void on_second(void *pubsub, struct loop *loop) {
    struct tail *t = &((struct pubsub *)pubsub)->tail;
    t->grace_seconds -= t->grace_seconds != 0;
    if (t->unannounced_bytes) announce(pubsub);
    if (t->booked_bytes == 0) return;
    LIST_EACH(struct tail_part, part, &t->closed, link) {
        if (++part->seconds >= TAIL_SECONDS) drop_part(t, part);
    }
    if (t->newest.len) close_part(pubsub);
    map_shrink(&t->unrelayed_by_id);
    exempt(pubsub);
}

static bool needs_ticks(void *pubsub) {
    struct pubsub *ps = pubsub;
    return ps->tail.awaited > exec_durability(ps->exec)->relayed[MESSAGES_LINE];
}

const struct module tail_module = {
    .needs_ticks = needs_ticks,
    .step = {[STAGE_PROPAGATE] = finish_turn, [STAGE_SECOND] = on_second},
};

/* --- life --- */

void tail_start(struct pubsub *ps, const struct tail_parts *parts) {
    ps->tail.parts = *parts;
    rng_seed(&ps->tail.ids, rng_next(&ps->keyspace->rng));
    list_init(&ps->tail.closed);
    list_init(&ps->tail.unrelayed);
    map_init(&ps->tail.unrelayed_by_id, 0);
}

void tail_deinit(struct pubsub *ps) {
    struct tail *t = &ps->tail;
    if (t->parts.owner == NULL) return;
    clear(ps);
    map_deinit(&t->unrelayed_by_id);
    map_deinit(&t->later_hashes);
    buf_deinit(&t->relayed_ids);
    buf_deinit(&t->record);
    buf_deinit(&t->push);
}
