/* A crash of Redis closes both the tracking connection and its REDIRECT target. If the two are at different
 * proxies, the target would notice nothing. So each thread sends heartbeats to its remote targets' mailboxes:
 *
 *      "?<sender>" each second ─► the target's proxy ─ none for three seconds ─► invalidates everything
 *
 * That also happens when the thread's last such client has left, whose reads are no longer tracked either.
 * Time is counted in ticks, so a stall of the target's own thread does not use it up. */
#include "common/base/mem.h"
#include "proxy/features/tracking/tracking_int.h"

#define PERIOD_TICKS 20
#define SILENT_TICKS 60

struct sender {
    struct link link; /* in tracking.senders */
    uint64_t target, heard_tick;
    struct buf key; /* the target's id, and the text of the heartbeat */
};

void heartbeats_write(const struct tracking *t, struct buf *text) {
    buf_printf(text, "%c%llu", HEARTBEAT_MARK, (unsigned long long)t->first_id);
}

void heartbeats_take(struct client *target, struct slice text) {
    struct tracking *t = target->clients->tracking;
    struct buf key = {0};
    buf_append_slice(&key, number_key(&target->id));
    buf_append_slice(&key, text);
    struct sender *sender = map_get(&t->senders_by_key, buf_slice(&key));
    if (sender) {
        list_remove(&sender->link);
        buf_deinit(&key);
    } else {
        sender = mem_alloc(sizeof(*sender));
        *sender = (struct sender){.target = target->id, .key = key};
        map_put(&t->senders_by_key, buf_slice(&key), sender);
    }
    sender->heard_tick = t->ticks;
    list_append(&t->senders, &sender->link);
}

static void forget_sender(struct tracking *t, struct sender *sender) {
    list_remove(&sender->link);
    map_remove(&t->senders_by_key, buf_slice(&sender->key));
    buf_deinit(&sender->key);
    mem_free_sized(sender, sizeof(*sender));
}

static void send_heartbeats(struct tracking *t) {
    struct map sent;
    struct buf text = {0};
    map_init(&sent, t->by_id.seed);
    heartbeats_write(t, &text);
    LIST_EACH(struct tracker, tracker, &t->trackers, all) {
        uint64_t target = tracker->remote_target;
        if (target && target == tracker->mode.redirect && !map_put(&sent, number_key(&target), t))
            tracking_mail(t, request_new(t->thread, NULL, request_ignore, NULL), target, buf_slice(&text));
    }
    buf_deinit(&text);
    map_deinit(&sent);
}

void tracking_tend(struct tracking *t) {
    if (++t->ticks % PERIOD_TICKS == 0 && t->count) send_heartbeats(t);
    LIST_EACH(struct sender, sender, &t->senders, link) {
        if (t->ticks - sender->heard_tick < SILENT_TICKS) break;
        tracking_tell_target(t, sender->target, SLICE(""));
        forget_sender(t, sender);
    }
}

void heartbeats_deinit(struct tracking *t) {
    LIST_EACH(struct sender, sender, &t->senders, link) {
        forget_sender(t, sender);
    }
    map_deinit(&t->senders_by_key);
}
