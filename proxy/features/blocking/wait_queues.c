/* A key with N elements wakes its oldest tickets until N are reserved, so a backlog is popped in parallel.
 * XREAD takes nothing away, and all readers that are behind the last entry are woken.
 *
 * No wake-up is lost: a key is served after each check and after the end of each try for it, and any change,
 * or try that may have left an element, causes another check.
 *
 * A ticket with a shard that is down is passed over, and keeps its place, until that shard is lost and its
 * keys can be left out. A shard may also hang unnoticed. So
 * a try that is overdue keeps its reservation only against tickets that need all of its shards. */
#include "proxy/features/blocking/wait_queues.h"
#include "common/base/mem.h"
#include "proxy/features/blocking/awaited_keys.h"

#define PERIOD_US  1000000
#define OVERDUE_US 100000
/* In a queue of this length, arrivals share a check that may wait so long. A change is checked at once. */
#define CROWD       16
#define CROWD_US    50000
#define NOT_COUNTED UINT64_MAX

/* A ticket's place in the queue of one key. */
struct stake {
    struct link queue, woken, unconfirmed; /* in the key's lists of these names */
    struct ticket *ticket;
    struct awaited_key *key;
    struct entry_id after; /* of XREAD */
    uint64_t taken_goal;   /* key->taken once the elements that it first saw are gone, or NOT_COUNTED */
};

struct ticket {
    unsigned refs;         /* atomic: the waiter, the queues, and each message */
    struct waiter *waiter; /* used by the waiter's thread only; NULL: it has left */
    /* Constant: */
    struct wait_queues *home; /* of the waiter's thread */
    unsigned thread;
    int db;
    struct blocking_command command;
    struct slice *argv; /* owned */
    /* Used by the first thread only: */
    struct link all;
    uint64_t entered_at, woken_at; /* awaited_keys_now */
    int64_t woken_us;
    uint64_t shards;      /* upstream.bit of those that its last try needs */
    unsigned unconfirmed; /* stakes in such a list */
    bool is_woken;
    struct stake stakes[]; /* command.key_count */
};

enum report { REPORT_ENTERS, REPORT_FOUND_NOTHING, REPORT_LEAVES, REPORT_SERVED };

/* Travels one way: its visit ends it. */
struct message {
    struct crew_call call;
    struct link link;      /* in the outbox */
    struct ticket *ticket; /* refcounted */
    enum report report;    /* to the first thread */
    enum wait_event event; /* from it */
    uint64_t lost_shards;  /* with WAIT_TRY */
};

struct wait_queues {
    struct clients *clients;
    wait_event_handler *handler;
    /* Used on the first thread only: */
    struct awaited_keys *keys;
    struct link tickets;
    struct link outbox; /* a handler on this thread may report at once, so events wait for a safe moment */
    bool is_flushing;
    int64_t tended_us;
};

/* --- messages --- */

static void ticket_release(struct ticket *t) {
    if (__atomic_sub_fetch(&t->refs, 1, __ATOMIC_ACQ_REL)) return;
    mem_free(t->argv);
    mem_free(t);
}

static void message_destroy(struct crew_call *call) {
    struct message *m = LIST_OWNER(call, struct message, call);
    ticket_release(m->ticket);
    mem_free_sized(m, sizeof(*m));
}

static struct message *message_create(struct ticket *t, bool (*visit)(void *member, struct crew_call *call)) {
    struct message *m = mem_alloc(sizeof(*m));
    *m = (struct message){.call = {.to = CREW_CLIENTS, .visit = visit, .done = message_destroy}, .ticket = t};
    __atomic_add_fetch(&t->refs, 1, __ATOMIC_RELAXED);
    return m;
}

static bool on_event(void *member, struct crew_call *call) {
    const struct clients *c = member;
    const struct message *m = LIST_OWNER(call, struct message, call);
    if (m->ticket->waiter && !c->thread->closing)
        c->wait_queues->handler(m->ticket->waiter, m->event, m->lost_shards);
    message_destroy(call);
    return false;
}

static struct message *post(struct wait_queues *q, struct ticket *t, enum wait_event event) {
    struct message *m = message_create(t, on_event);
    m->event = event;
    list_append(&q->outbox, &m->link);
    return m;
}

static void flush(struct wait_queues *q) {
    if (q->is_flushing) return;
    q->is_flushing = true;
    while (!list_empty(&q->outbox)) {
        struct message *m = LIST_OWNER(q->outbox.next, struct message, link);
        list_remove(&m->link);
        crew_start(q->clients->thread, &m->call, m->ticket->thread, 1);
    }
    q->is_flushing = false;
}

/* --- the shards of a ticket --- */

#define STAKES_FOR(s, t) for (struct stake *s = (t)->stakes; s < (t)->stakes + (t)->command.key_count; s++)

struct shards {
    uint64_t bits, lost; /* upstream.bit of the shards that a try needs, and of those that it leaves out */
    bool is_any_down, prevents_try;
};

static struct shards shards_of(const struct wait_queues *q, const struct ticket *t) {
    struct servers *s = q->clients->servers;
    struct shards found = {0};
    for (int i = 0; i < blocking_command_all_keys(&t->command); i++) {
        const struct upstream *u =
            servers_owner(s, router_key_place(&s->router, t->db, t->argv[t->command.first_key + i]));
        found.is_any_down |= upstream_is_unavailable(u);
        if (u == NULL) continue;
        if (upstream_is_lost(u) && blocking_command_may_omit_keys(&t->command)) {
            found.lost |= u->bit;
            continue;
        }
        found.bits |= u->bit;
        found.prevents_try |= upstream_is_unavailable(u);
    }
    return found;
}

/* --- waking --- */

/* Takes the ticket out of the competition, until it sleeps again. */
static void set_woken(struct wait_queues *q, struct ticket *t) {
    must(!t->is_woken);
    t->is_woken = true;
    t->woken_at = awaited_keys_now(q->keys);
    t->woken_us = io_now_us(q->clients->thread->io);
    t->unconfirmed = 0;
    STAKES_FOR(s, t) {
        list_remove(&s->unconfirmed);
        s->key->sleepers--;
    }
}

/* Whether a try would end with the server's error. Only XREADGROUP stops waiting for that. */
static bool is_refused(const struct stake *s) {
    if (!s->key->is_refused || s->key->asked_at < s->ticket->entered_at) return false;
    return list_linked(&s->unconfirmed) || s->ticket->command.kind == BLOCKING_GROUP;
}

/* Whether a try may succeed if the key has so many elements. */
static bool may_succeed(const struct stake *s, uint64_t count) {
    if (count < (s->key->is_denied ? 1 : s->ticket->command.needs)) return false;
    return s->ticket->command.kind != BLOCKING_STREAM || entry_id_is_after(s->key->last_entry, s->after);
}

static bool has_news(const struct stake *s) {
    return !s->ticket->is_woken && s->key->checked_at > s->ticket->woken_at &&
           (may_succeed(s, s->key->count) || is_refused(s));
}

static bool is_overdue(const struct wait_queues *q, const struct link *woken) {
    return io_now_us(q->clients->thread->io) - LIST_OWNER(woken, struct stake, woken)->ticket->woken_us >=
           OVERDUE_US;
}

/* The elements that a ticket with these shards must leave to others. */
static uint64_t reserved_against(const struct wait_queues *q, const struct awaited_key *key,
                                 uint64_t shards) {
    uint64_t reserved = key->reserved;
    for (const struct link *at = key->woken.next; at != &key->woken && is_overdue(q, at); at = at->next) {
        const struct ticket *t = LIST_OWNER(at, struct stake, woken)->ticket;
        if (t->shards & ~shards) reserved -= t->command.takes;
    }
    return reserved;
}

/* Tries run in any order. So a ticket joins others only if there is enough for all of them. */
static bool reserve(const struct wait_queues *q, struct stake *s, uint64_t shards) {
    uint64_t reserved = reserved_against(q, s->key, shards);
    if (reserved && reserved + s->ticket->command.takes > s->key->count) return false;
    s->key->reserved += s->ticket->command.takes;
    list_append(&s->key->woken, &s->woken);
    return true;
}

static void serve(struct wait_queues *q, struct awaited_key *key) {
    if (key->count == 0 && !key->is_refused) return;
    bool competes = key->count && key->subject.kind != BLOCKING_STREAM, is_held_up = false;
    LIST_EACH(struct stake, s, &key->queue, queue) {
        struct ticket *t = s->ticket;
        if (!has_news(s)) continue;
        struct shards shards = shards_of(q, t);
        if (shards.prevents_try) {
            is_held_up = true;
        } else if (competes && !reserve(q, s, shards.bits)) {
            is_held_up = true;
            if (!is_overdue(q, key->woken.next)) break;
        } else {
            t->shards = shards.bits;
            set_woken(q, t);
            post(q, t, WAIT_TRY)->lost_shards = shards.lost & ~shards.bits; /* shards can share a bit */
        }
    }
    if (is_held_up) awaited_key_check(key, OVERDUE_US);
}

/* --- confirming that a new ticket must wait --- */

static void check_for_arrival(struct awaited_key *key) {
    awaited_key_check(key, key->sleepers >= CROWD ? CROWD_US : 0);
}

/* A busy queue may never be seen empty. It is enough that older tickets have taken what was there. */
static bool is_confirmed(struct stake *s) {
    if (s->taken_goal == NOT_COUNTED) s->taken_goal = s->key->taken + s->key->reported;
    return !is_refused(s) && (!may_succeed(s, s->key->reported) || s->key->taken >= s->taken_goal);
}

static void confirm(struct wait_queues *q, struct awaited_key *key) {
    LIST_EACH(struct stake, s, &key->unconfirmed, unconfirmed) {
        if (key->asked_at < s->ticket->entered_at) {
            check_for_arrival(key);
            return;
        }
        if (!is_confirmed(s)) continue;
        list_remove(&s->unconfirmed);
        if (--s->ticket->unconfirmed == 0) post(q, s->ticket, WAIT_BLOCKS);
    }
}

static void on_checked(void *owner, struct awaited_key *key) {
    struct wait_queues *q = owner;
    if (q->clients->thread->closing) return;
    serve(q, key);
    confirm(q, key);
    flush(q);
}

/* --- the reports of waiters, on the first thread --- */

static void add_ticket(struct wait_queues *q, struct ticket *t) {
    const struct blocking_command *c = &t->command;
    struct awaited_subject subject = {.kind = c->kind,
                                      .db = t->db,
                                      .group = c->group ? t->argv[c->group] : SLICE(""),
                                      .claim_idle = c->claim_idle ? t->argv[c->claim_idle] : SLICE("")};
    __atomic_add_fetch(&t->refs, 1, __ATOMIC_RELAXED);
    list_append(&q->tickets, &t->all);
    t->entered_at = awaited_keys_now(q->keys);
    t->unconfirmed = (unsigned)c->key_count;
    for (int i = 0; i < c->key_count; i++) {
        struct stake *s = &t->stakes[i];
        subject.name = t->argv[c->first_key + i];
        *s = (struct stake){
            .ticket = t, .key = awaited_keys_get(q->keys, &subject), .taken_goal = NOT_COUNTED};
        if (c->kind == BLOCKING_STREAM) entry_id_parse(t->argv[c->first_key + c->key_count + i], &s->after);
        list_init(&s->woken);
        list_append(&s->key->queue, &s->queue);
        list_append(&s->key->unconfirmed, &s->unconfirmed);
        s->key->sleepers++;
    }
    STAKES_FOR(s, t) if (!t->is_woken && s->key->count) serve(q, s->key);
    STAKES_FOR(s, t) if (!t->is_woken) check_for_arrival(s->key);
}

/* Returns whether there was one. */
static bool end_reservation(struct stake *s) {
    if (!list_linked(&s->woken)) return false;
    list_remove(&s->woken);
    s->key->reserved -= s->ticket->command.takes;
    return true;
}

static void put_to_sleep(struct wait_queues *q, struct ticket *t) {
    must(t->is_woken);
    t->is_woken = false;
    STAKES_FOR(s, t) {
        s->key->sleepers++;
        if (end_reservation(s) && t->command.needs == 1) awaited_key_found_empty(s->key, t->woken_at);
        awaited_key_refresh(s->key);
    }
    STAKES_FOR(s, t) serve(q, s->key);
}

static void remove_ticket(struct wait_queues *q, struct ticket *t, bool was_served) {
    if (!t->is_woken) set_woken(q, t);
    STAKES_FOR(s, t) {
        struct awaited_key *key = s->key;
        list_remove(&s->queue);
        if (!end_reservation(s)) continue;
        if (was_served)
            key->taken += key->count && key->count < t->command.takes ? key->count : t->command.takes;
        awaited_key_spend(key, t->command.takes);
        if (!q->clients->thread->closing) serve(q, key);
    }
    list_remove(&t->all);
    ticket_release(t);
}

static bool on_report(void *member, struct crew_call *call) {
    const struct clients *c = member;
    struct wait_queues *q = c->wait_queues;
    const struct message *m = LIST_OWNER(call, struct message, call);
    if (!c->thread->closing) {
        switch (m->report) {
        case REPORT_ENTERS: add_ticket(q, m->ticket); break;
        case REPORT_FOUND_NOTHING: put_to_sleep(q, m->ticket); break;
        case REPORT_LEAVES:
        case REPORT_SERVED: remove_ticket(q, m->ticket, m->report == REPORT_SERVED); break;
        }
        flush(q);
    }
    message_destroy(call);
    return false;
}

/* --- the waiter's side --- */

static void send_report(struct ticket *t, enum report report) {
    struct message *m = message_create(t, on_report);
    m->report = report;
    crew_start(t->home->clients->thread, &m->call, 0, 1);
}

void wait_queues_enter(struct wait_queues *q, struct ticket **ticket, struct waiter *w, int db,
                       const struct blocking_command *command, const struct slice *argv, int argc) {
    struct ticket *t = *ticket = mem_alloc(sizeof(*t) + (size_t)command->key_count * sizeof(struct stake));
    *t = (struct ticket){.refs = 1,
                         .waiter = w,
                         .home = q,
                         .thread = q->clients->thread->index,
                         .db = db,
                         .command = *command,
                         .argv = slices_copy(argv, argc)};
    send_report(t, REPORT_ENTERS);
}

void wait_queues_found_nothing(struct ticket *t) {
    send_report(t, REPORT_FOUND_NOTHING);
}

void wait_queues_leave(struct ticket **ticket, bool was_served) {
    struct ticket *t = *ticket;
    *ticket = NULL;
    t->waiter = NULL;
    send_report(t, was_served ? REPORT_SERVED : REPORT_LEAVES);
    ticket_release(t);
}

/* --- once a second --- */

/* A ticket has no deadline. In an outage it counts as blocked, and ends at its own timeout. If
 * request-timeout is set, or a check fails for another reason, a try takes over: that waits or fails as any
 * request does (ordering/outage.h). */
static void tend_ticket(struct wait_queues *q, struct ticket *t) {
    struct shards shards = shards_of(q, t);
    bool stalls = false;
    STAKES_FOR(s, t) {
        stalls |= t->unconfirmed && (shards.is_any_down || s->key->has_failed);
        stalls |= shards.prevents_try && has_news(s);
    }
    if (stalls && shards.is_any_down && q->clients->thread->conf->set_timeout_ms == 0) {
        if (t->unconfirmed) post(q, t, WAIT_BLOCKS);
        t->unconfirmed = 0;
        STAKES_FOR(s, t) list_remove(&s->unconfirmed);
    } else if (stalls) {
        set_woken(q, t);
        post(q, t, WAIT_STALLS);
    } else if (t->unconfirmed == 0 && !shards.is_any_down && (shards.bits & (shards.bits - 1)) == 0) {
        post(q, t, WAIT_GATHERED);
    }
}

void wait_queues_tend(struct wait_queues *q, int64_t now_us) {
    if (now_us - q->tended_us < PERIOD_US) return;
    q->tended_us = now_us;
    awaited_keys_tend(q->keys);
    LIST_EACH(struct ticket, t, &q->tickets, all) {
        if (!t->is_woken) tend_ticket(q, t);
    }
    flush(q);
}

/* --- lifecycle --- */

struct wait_queues *wait_queues_create(struct clients *clients, wait_event_handler *handler) {
    struct wait_queues *q = mem_zalloc(sizeof(*q));
    q->clients = clients;
    q->handler = handler;
    q->keys = awaited_keys_create(clients, on_checked, q);
    list_init(&q->tickets);
    list_init(&q->outbox);
    return q;
}

size_t wait_queues_key_count(const struct wait_queues *q) {
    return awaited_keys_count(q->keys);
}

/* Reports are ignored from now on. */
void wait_queues_close(struct wait_queues *q) {
    must(q->clients->thread->closing);
    LIST_FOR(at, next, &q->tickets) remove_ticket(q, LIST_OWNER(at, struct ticket, all), false);
    awaited_keys_close(q->keys);
}

void wait_queues_destroy(struct wait_queues **queues) {
    struct wait_queues *q = *queues;
    *queues = NULL;
    must(list_empty(&q->tickets) && list_empty(&q->outbox));
    awaited_keys_destroy(&q->keys);
    mem_free_sized(q, sizeof(*q));
}
