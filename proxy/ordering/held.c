/* See held.h. In each turn with replies, the rule of order.h is applied again to what is still unanswered. */
#include "proxy/ordering/held.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "proxy/clients/deferred.h"
#include "proxy/clients/routing/reads.h"
#include "proxy/ordering/outage.h"
#include "proxy/ordering/overdue.h"
#include "proxy/ordering/probe.h"
#include "proxy/ordering/redirect.h"
#include "proxy/ordering/scripts.h"

#define ALTERNATIONS_MAX 8
#define FEW_SIGNALS      4  /* each may cost a round trip */
#define STAYS_IN_ROW_MAX 32 /* then a walk ends, or a long chain of signals would take quadratic time */

struct held_request {
    struct link link;
    struct request *whole;      /* in the client's queue */
    struct footprint footprint; /* of the whole */
    uint32_t place;
    int db;
    held_resume *resume; /* NULL: `owner` is the whole or a part, has REQUEST_SENT, and is sent as `text` */
    void *owner;
    size_t len;
    char text[];
};

struct alternation {
    uint64_t signal; /* the latest kind */
    uint64_t kinds;  /* all so far */
    unsigned changes;
};

/* The combined footprints of some held requests. */
struct summary {
    bool has_any;
    uint64_t effects;
    struct slot_set slots;
};

struct held {
    struct link requests; /* in the order of the queue; never empty */
    struct summary all;   /* may include some that have left */
    uint64_t signals;     /* how many were added */
    uint64_t deleted_key; /* the hash of the latest deletion's key */
    struct alternation alternation, before_last;
};

static struct held_request *request_at(struct link *at) {
    return LIST_OWNER(at, struct held_request, link);
}

static void note(struct summary *sum, const struct held_request *h) {
    sum->has_any = true;
    sum->effects |= h->footprint.effects;
    if (h->place != REQUEST_NO_PLACE) slot_set_add(&sum->slots, h->place);
}

uint64_t held_awaits(const struct footprint *f) {
    bool announces = f->effects & EFFECT(MESSAGE) && f->overlaps & EFFECT(WRITE);
    return EFFECTS_WRITES | (announces ? EFFECT(PROGRAM) : 0);
}

/* The effects of a sent command for which a held request may wait (held_awaits). */
static uint64_t effects_of(const struct command_spec *spec) {
    return order_write_effect(spec) | (spec->id == CMD_EXEC || scripts_runs(spec) ? EFFECT(PROGRAM) : 0);
}

static bool precedes(const struct held *held, const struct summary *earlier, const struct footprint *f,
                     uint32_t place) {
    if (held->signals <= FEW_SIGNALS) return earlier->has_any;
    uint64_t own_kind = f->effects & (EFFECTS_SIGNALS | EFFECT(MESSAGE));
    return earlier->effects & (f->overlaps | own_kind) || slot_set_has(&earlier->slots, place);
}

bool held_precedes(const struct client *c, const struct footprint *f, uint32_t place) {
    return c->held && precedes(c->held, &c->held->all, f, place);
}

/* --- two patterns that would otherwise take a round trip for each key --- */

/* A deletion is no signal if the next command fills its key again. A conditional SET does not count,
 * because it may be taking a lock that the deletion has released. */
static void note_replacement(struct held *held, const struct request *r, struct slice key, int argc) {
    struct held_request *last = request_at(held->requests.prev);
    bool fills = r->spec->flags & COMMAND_DENYOOM &&
                 (!(r->spec->acl & ACL_STRING) || (r->spec->id == CMD_SET && argc == 3));
    if (!fills || last->whole->next != r || last->whole->spans ||
        last->footprint.effects != EFFECT(DELETION) || upstream_hash(key) != held->deleted_key)
        return;
    held->alternation = held->before_last;
    last->footprint.effects = EFFECT(WRITE);
    last->footprint.overlaps &= ~EFFECTS_WRITES;
}

/* In a long alternation, the kinds of signal leave in the order of enum effect. The first of each kind
 * still waits for all writes, and so keeps the others behind what came before the alternation. */
static void limit_alternation(struct held *held, struct footprint *f) {
    uint64_t signal = f->effects & EFFECTS_SIGNALS;
    if (signal == 0) return;
    held->before_last = held->alternation;
    held->alternation.changes += held->alternation.signal && signal != held->alternation.signal;
    held->alternation.signal = signal;
    if (held->alternation.changes > ALTERNATIONS_MAX && held->alternation.kinds & signal)
        f->overlaps &= ~EFFECTS_SIGNALS | (signal - 1);
    held->alternation.kinds |= signal;
}

void held_end_alternation(struct client *c) {
    c->held->alternation = c->held->before_last = (struct alternation){0};
}

/* --- holding --- */

static struct held_request *append(struct request *whole, const struct footprint *f, uint32_t place,
                                   struct slice text) {
    struct client *c = whole->client;
    must(c->last == whole && c->first != whole);
    const struct held_request *last = c->held ? request_at(c->held->requests.prev) : NULL;
    if (c->held == NULL) {
        c->held = mem_zalloc(sizeof(*c->held));
        list_init(&c->held->requests);
    }
    struct held_request *h = mem_alloc(sizeof(*h) + text.len);
    *h = (struct held_request){.whole = whole, .footprint = *f, .place = place, .db = c->db, .len = text.len};
    memcpy(h->text, text.ptr, text.len);
    note(&c->held->all, h);
    list_append(&c->held->requests, &h->link);
    if (last && last->whole == whole) {
        h->footprint = last->footprint;
        return h;
    }
    limit_alternation(c->held, &h->footprint);
    bool is_signal = f->overlaps & EFFECT(WRITE) || f->effects & EFFECT(SELECT);
    if (is_signal && c->held->signals++ == FEW_SIGNALS) client_wake(c); /* others may pass now */
    return h;
}

void held_add(struct request *r, const struct footprint *f, const struct slice *argv, int argc,
              struct slice text) {
    struct client *c = r->client;
    must(argc > 1);
    if (c->held && !r->spans) note_replacement(c->held, r, argv[1], argc);
    r->flags |= REQUEST_SENT;
    append(r, f, r->place, text)->owner = r;
    if (f->effects & EFFECT(DELETION)) c->held->deleted_key = upstream_hash(argv[1]);
}

static void ignore_turn(void *owner, const char *error) {}

void held_add_place(struct request *r, const struct footprint *f, uint32_t place) {
    must(r->spans);
    append(r, f, place, SLICE(""))->resume = ignore_turn;
}

void held_add_part(struct request *part, const struct footprint *f, struct slice text) {
    must(!part->spans);
    part->flags |= REQUEST_SENT;
    append(part->whole, f, part->place, text)->owner = part;
}

void held_add_owned(struct request *whole, const struct footprint *f, held_resume *resume, void *owner) {
    must(!whole->spans);
    struct held_request *h = append(whole, f, f->slot < 0 ? REQUEST_NO_PLACE : (uint32_t)f->slot, SLICE(""));
    h->resume = resume;
    h->owner = owner;
}

/* The placeholder has an empty reply. */
static void end_select(void *placeholder, const char *error) {
    struct request *r = placeholder;
    deferred_finish(r->owner, r);
}

void held_add_select(struct client *c) {
    if (c->first == NULL || (c->held && c->held->signals > FEW_SIGNALS)) return;
    struct request *r = deferred_create(c, NULL);
    r->owner = c->thread;
    held_add_owned(r, &(struct footprint){.effects = EFFECT(SELECT), .slot = PLACE_NONE}, end_select, r);
}

/* --- sending --- */

static const char *refusal(struct client *c, const struct held_request *h) {
    struct overdue_route route = {h->footprint.slot, true, client_credentials(c)};
    if (c->flags & CLIENT_CLOSED || outage_drops(h->whole)) return "ERR the client has disconnected";
    return c->overdue && overdue_would_be_overtaken(c, route) ? OVERDUE_ERROR : NULL;
}

static void send_text(struct client *c, struct request *r, struct slice text) {
    struct upstream *u;
    struct backend *b = reads_backend(c, r->spec, r->place, &u);
    if (b) {
        c->thread->stats.forwarded += r->whole == NULL;
        backend_send(b, r, text.ptr, text.len);
    } else if (u && redirect_may_wait(c->servers, r->place)) {
        redirect_park(c, r, text);
    } else {
        char error[UPSTREAM_REFUSAL_MAX];
        c->thread->stats.refused_down++;
        request_fail(c->thread, r, "%s", upstream_refusal(u, error));
        request_let_go(c->thread, r);
    }
}

/* Each request is routed in the database that was selected when it came. */
static void send_or_fail(struct client *c, struct link *requests) {
    int db = c->db;
    LIST_FOR(at, next, requests) {
        struct held_request *h = request_at(at);
        c->db = h->db;
        const char *error = refusal(c, h);
        if (h->resume) {
            h->resume(h->owner, error);
        } else if (error) {
            request_fail(c->thread, h->owner, "%s", error);
            request_let_go(c->thread, h->owner);
        } else {
            send_text(c, h->owner, (struct slice){h->text, h->len});
        }
        mem_free(h);
    }
    c->db = db;
}

static bool must_stay(const struct client *c, const struct held_request *h, const struct summary *staying,
                      const struct flight *sent) {
    const struct footprint *f = &h->footprint;
    if (f->effects & EFFECT(SELECT)) return h->whole != c->first && c->held->signals <= FEW_SIGNALS;
    return precedes(c->held, staying, f, h->place) ||
           flight_passed(sent, c->servers->map, f->overlaps, f->slot);
}

/* Moves the held requests whose turn has come to `due`. During a redirect, a held request waits for all that
 * were sent before it. One with several slots then runs alone, because they may be on different shards now.
 */
static void take_due(struct client *c, struct link *due) {
    struct held *held = c->held;
    bool is_settled = order_via(c) == VIA_SHARED && c->clients->probes->count == 0, is_stopped = false;
    struct flight sent = {.effects = c->order.flight.effects & EFFECT(SELECT)};
    struct link *next = held->requests.next;
    struct summary staying = {0};
    unsigned stays_in_row = 0;
    for (struct request *r = c->first; next != &held->requests; r = r->next) {
        if (r->flags & REQUEST_ANSWERED) continue;
        struct link *first = next;
        bool stays = false;
        for (; next != &held->requests && request_at(next)->whole == r; next = next->next) {
            is_stopped |= !is_settled && r != c->first &&
                          (r->spans || probe_pending(c->clients, request_at(next)->place));
            stays = stays || is_stopped || must_stay(c, request_at(next), &staying, &sent);
        }
        if (!is_settled && r->spans && first != next && !stays) r->flags |= REQUEST_RUNS_ALONE;
        is_stopped |= !is_settled && (first == next || r->spans);
        if (first != next) stays_in_row = stays ? stays_in_row + 1 : 0;
        if (stays_in_row > STAYS_IN_ROW_MAX) return;
        while (first != next) {
            struct held_request *h = request_at(first);
            first = first->next;
            if (stays) {
                note(&staying, h);
            } else {
                list_remove(&h->link);
                list_append(due, &h->link);
            }
        }
        if (r->spec && !stays)
            flight_add(&sent, c->servers->map, effects_of(r->spec),
                       r->place < SLOTS_COUNT ? (int32_t)r->place : -1);
    }
    held->all = staying;
}

void held_release(struct client *c) {
    struct link due;
    list_init(&due);
    take_due(c, &due);
    if (list_empty(&c->held->requests)) held_leave(c);
    send_or_fail(c, &due); /* apart from the walk, because a failure changes the queue */
}

void held_leave(struct client *c) {
    struct held *held = c->held;
    if (held == NULL) return;
    must(c->flags & CLIENT_CLOSED || list_empty(&held->requests));
    c->held = NULL;
    LIST_FOR(at, next, &held->requests) request_at(at)->whole->done = NULL;
    send_or_fail(c, &held->requests);
    mem_free(held);
}
