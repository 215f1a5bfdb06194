/* See early_pins.h. */
#include "ctl/scaling/early_pins.h"
#include "common/metrics/info_text.h"
#include "common/record/queue_pins.h"
#include "ctl/core/colocation_pause.h"
#include "ctl/core/view.h"
#include "ctl/scaling/usage.h"
#include <stdio.h>

struct queue_keys {
    bool exist;
    bool have_tags; /* the keys have hash tags, so the application has placed them itself */
};

static bool scan_database(struct ctl *c, struct ctl_link *l, const struct pin *pin, struct queue_keys *keys) {
    char cursor[24] = "0";
    do {
        const struct buf *reply = ctl_command(l, "SCAN", cursor, "MATCH", pin->name, "COUNT", "1000", NULL);
        struct resp_token head, token;
        if (!ctl_is_ok(l, reply)) return false;
        const char *at = reply->ptr, *end = at + reply->len;
        if (!resp_token_next(&at, end, &head) || !resp_token_next(&at, end, &token) ||
            !resp_token_next(&at, end, &head))
            return false;
        snprintf(cursor, sizeof(cursor), "%.*s", slice_shown(token.text), token.text.ptr);
        while (resp_token_next(&at, end, &token)) {
            keys->exist = true;
            keys->have_tags |= slots_tag(token.text).len < token.text.len;
        }
        ctl_renew_colocation_pause(c);
    } while (!keys->have_tags && strcmp(cursor, "0") != 0);
    return true;
}

/* Adding a pin delays scripts, so a deployment without the queue must not get the pin. */
static bool needs_pin(struct ctl *c, struct ctl_link *l, struct slice keyspace, const struct pin *pin) {
    struct queue_keys keys = {0};
    struct slice counts;
    for (int db; info_text_next_database(&keyspace, &db, &counts);) {
        char number[16];
        snprintf(number, sizeof(number), "%d", db);
        if (!ctl_is_ok(l, ctl_command(l, "SELECT", number, NULL)) || !scan_database(c, l, pin, &keys))
            return false;
    }
    return keys.exist && !keys.have_tags;
}

static void offer(struct ctl *c, const struct pin *pin) {
    struct view v;
    if (ctl_is_ok(&c->link, ctl_command(&c->link, "SENTINEL", "PIN", "EARLY", pin->name, NULL)))
        ctl_pause_colocation(c); /* waits for the change */
    if (view_fetch(&v, &c->link) && pins_has(&v.record.pins, pin))
        ctl_say(c, "Pinned %s, so that its job queues stay on one shard.\n", pin->name);
    else
        ctl_say(
            c,
            "Notice: %s was not pinned, so its job queues spread over the shards, and each job costs more.\n",
            pin->name);
    view_deinit(&v);
}

void early_pins_add(struct ctl *c, const struct record *r) {
    const struct record_group *g = r->owner[0] == SLOT_MAP_NONE ? NULL : &r->groups[r->owner[0]];
    if (g == NULL || g->slots < SLOTS_COUNT || record_primary(g) == NULL || !colocation_is_on(&r->colocation))
        return;
    struct ctl_link l;
    struct buf keyspace = {0};
    ctl_server_link_init(c, &l);
    bool answers = usage_fetch_info(c, &l, ADDRESS_OF(record_primary(g)).text, "keyspace", &keyspace);
    bool may_pin = answers && info_text_key_count(buf_slice(&keyspace)) <= QUEUE_PIN_SEARCHED_MAX;
    for (unsigned queue = 0; may_pin && queue < QUEUE_PINS; queue++) {
        struct pin pin = queue_pin_of(queue);
        if (!pins_has(&r->pins, &pin) && queue_pin_read(r, queue).state != QUEUE_PIN_MANUAL &&
            needs_pin(c, &l, buf_slice(&keyspace), &pin))
            offer(c, &pin);
    }
    buf_deinit(&keyspace);
    ctl_link_deinit(&l);
}
