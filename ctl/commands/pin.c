/* `torc-ctl pin` and `unpin`. The sentinels carry the change out (common/record/pin_change.h), so it ends
 * even if torc-ctl is interrupted. This file begins it, and waits for the outcome in the record. */
#include "common/base/json.h"
#include "common/resp/resp_reply.h"
#include "ctl/commands/commands.h"
#include "ctl/core/view.h"
#include <stdio.h>

#define NOTE_TRIES 20

static bool read_pin(struct pin *pin, int count, char **words) {
    char *db = NULL;
    const struct ctl_option options[] = {{"--db", .value = &db}, {0}};
    if (!ctl_take_options(options, &count, words) || count != (db ? 0 : 1)) return false;
    struct buf name = {0}, why = {0};
    buf_printf(&name, "%s%s", db ? "db" : "", db ? db : words[0]);
    bool ok = pin_parse(pin, buf_slice(&name), &why) && (!db || pin->db != PIN_NO_DB);
    if (!ok) ctl_fail(db ? db : words[0], db ? "this is not the number of a database" : buf_cstr(&why));
    buf_deinit(&name);
    buf_deinit(&why);
    return ok;
}

static const char *owner_of(const struct record *r, const struct pin *pin) {
    return r->owner && r->owner[pin->slot] != SLOT_MAP_NONE ? r->groups[r->owner[pin->slot]].name
                                                            : "no group";
}

static bool begin(struct ctl *c, struct pin_change *change) {
    const struct buf *reply =
        ctl_command(&c->link, "SENTINEL", "PIN", change->removes ? "REMOVE" : "ADD", change->pin.name, NULL);
    if (reply && resp_is_error(buf_slice(reply), "ERR unknown subcommand"))
        return ctl_error(c, "the sentinel runs a release without pins; upgrade it first");
    if (!ctl_is_ok(&c->link, reply)) return ctl_error(c, "%s", c->link.why);
    const char *at = reply->ptr;
    struct resp_token id;
    if (!resp_token_next(&at, reply->ptr + reply->len, &id))
        return ctl_error(c, "the sentinel's reply is invalid");
    change->id = (uint64_t)id.count;
    return true;
}

/* The sentinel that has replied has a record with the change, so another id is that of a later change. */
static bool await_outcome(struct ctl *c, const struct pin_change *change, struct view *v) {
    for (int tries = 0;; tries++) {
        view_deinit(v);
        if (!view_fetch(v, &c->link))
            return ctl_error(c, "%s. The sentinels finish the change; 'torc-ctl status' shows the pins",
                             c->link.why);
        const struct pin_change *latest = &v->record.pin_change;
        bool is_ours = latest->id == change->id;
        if (!is_ours || latest->state != PIN_CHANGE_CHECKING)
            return pins_has(&v->record.pins, &change->pin) != change->removes ||
                   ctl_error(c, "%s. Nothing was changed",
                             is_ours ? latest->reason : "the change was refused");
        if (tries == NOTE_TRIES) ctl_say(c, "The shards are still searching for such keys.\n");
        ctl_sleep(&c->link, CTL_POLL_MS);
    }
}

static void report(const struct ctl *c, const struct pin_change *change, const struct record *r) {
    const struct pin *pin = &change->pin;
    if (change->removes)
        ctl_say(c, "%s is not pinned. Its keys spread over all shards.\n", pin->name);
    else
        ctl_say(c, "%s is pinned to slot %u, on %s.\n", pin->name, pin->slot, owner_of(r, pin));
    if (!c->json) return;
    struct json j = {0};
    json_open(&j, NULL, '{');
    json_string(&j, "event", change->removes ? "unpinned" : "pinned");
    json_string(&j, "pin", pin->name);
    json_close(&j, '}');
    json_print(&j);
}

/* No key is lost, and the opposite command undoes it, so it does not ask. */
static int change_pin(struct ctl *c, bool removes, int count, char **words) {
    struct pin_change change = {.removes = removes};
    struct view v;
    if (!read_pin(&change.pin, count, words)) return CTL_USAGE;
    bool ok = view_fetch(&v, &c->link) || ctl_error(c, "%s", c->link.why);
    if (ok && pins_has(&v.record.pins, &change.pin) == removes)
        ok = begin(c, &change) && await_outcome(c, &change, &v);
    if (ok) report(c, &change, &v.record);
    view_deinit(&v);
    return ok ? 0 : ctl_fail(change.pin.name, c->error);
}

int ctl_pin(struct ctl *c, int count, char **words) {
    return change_pin(c, false, count, words);
}

int ctl_unpin(struct ctl *c, int count, char **words) {
    return change_pin(c, true, count, words);
}
