#include "sentinel/members/founding.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/resp/resp_reply.h"
#include <stdio.h>

#define HELLO_MS      2000
#define HELLO_SOON_MS 300 /* while somebody is no member yet */
#define MEETING_MS    2000
#define DETOUR_MS     10000 /* for the primary of the first group, before that of another will do */
#define TROUBLE_MS    10000

void founding_init(struct founding *f, struct roster *roster, struct peers *peers,
                   struct controller *controller, struct logger *log) {
    *f = (struct founding){.roster = roster, .peers = peers, .controller = controller, .log = log};
}

static int64_t now_of(const struct founding *f) {
    return watch_now_us(&f->roster->watch);
}

static bool is_member(const struct founding *f) {
    return controller_record(f->controller)->version > 0;
}

static void begin(struct founding *f, struct slice text) {
    struct buf why = {0};
    if (controller_bootstrap(f->controller, text, now_of(f), &why))
        log_notice(f->log, "These sentinels begin with this one; others join it");
    else
        log_warning(f->log, "No deployment can be begun: %s", buf_cstr(&why));
    buf_deinit(&why);
}

static void join(struct founding *f, const char *host, uint16_t port) {
    if (!f->joins) log_notice(f->log, "Joining the sentinels of %s:%u", host, port);
    f->joins = true;
    controller_join(f->controller, host, port, now_of(f));
}

/* --- a Torc keeps who was first --- */

static void on_found(void *owner, struct slice reply) {
    struct server *s = owner;
    struct founding *f = ((struct roster *)s->watch->owner)->owner;
    struct resp_token text;
    struct record first = {0};
    struct buf ours = {0}, why = {0};
    const char *at = reply.ptr;
    if (at == NULL || is_member(f) || !resp_token_next(&at, reply.ptr + reply.len, &text)) return;
    controller_bootstrap_record(f->controller, &ours);
    if (text.type == '$' && slice_eq(text.text, buf_slice(&ours)))
        begin(f, text.text);
    else if (text.type == '$' && record_parse(&first, text.text, &why) && first.sentinel_count)
        join(f, first.sentinels[0].host, first.sentinels[0].port);
    else
        log_warning(f->log, "%s:%u does not tell who watches it: %.*s", s->host, s->port,
                    slice_shown(text.text), text.text.ptr);
    record_deinit(&first);
    buf_deinit(&ours);
    buf_deinit(&why);
}

static void ask(struct founding *f, struct server *s) {
    struct buf text = {0};
    controller_bootstrap_record(f->controller, &text);
    const struct slice words[] = {SLICE("GUARD"), SLICE("FOUND"), buf_slice(&text)};
    caller_ask(&s->commands, words, 3, on_found, s);
    buf_deinit(&text);
}

/* One that is managed has sentinels already: their hellos tell where they are. */
static bool is_first(const struct server *s) {
    return s->said.role == ROLE_PRIMARY && s->id[0] == '\0' && s->own_id[0] == '\0' && server_is_up(s);
}

void founding_up(struct founding *f, struct server *s) {
    f->said_us = 0; /* say hello there */
}

/* --- hellos: "<id> <host> <port> <1: it is a member>" --- */

static struct slice next_word(struct slice *rest) {
    const char *blank = memchr(rest->ptr, ' ', rest->len);
    size_t len = blank ? (size_t)(blank - rest->ptr) : rest->len;
    struct slice word = {rest->ptr, len};
    rest->ptr += blank ? len + 1 : len;
    rest->len -= blank ? len + 1 : len;
    return word;
}

void founding_heard(struct founding *f, struct server *s, struct slice hello) {
    struct slice id = next_word(&hello), host = next_word(&hello), digits = next_word(&hello);
    int64_t port;
    if (!num_parse_int64(digits.ptr, digits.len, &port) || port < 1 || port > 65535) return;
    struct peer *p = peers_meet(f->peers, id, host, (uint16_t)port);
    if (p == NULL || is_member(f)) return;
    p->heard_us = io_now_us(f->peers->io); /* it may be the one to found, though it cannot be reached yet */
    if (slice_is(hello, "1")) join(f, p->host, p->port);
}

static void say_hello(struct founding *f) {
    char text[SENTINEL_ID_LEN + LOOKUP_HOST_MAX + 16];
    snprintf(text, sizeof(text), "%s %s %u %d", f->peers->id, f->peers->address, f->peers->port,
             is_member(f));
    f->said_us = now_of(f);
    LIST_FOR(at, next, &f->roster->servers) {
        struct server *s = LIST_OWNER(at, struct server, link);
        if (s->wants_hellos) server_say_hello(s, text);
    }
}

/* --- a Redis keeps nothing --- */

static bool is_lowest(const struct founding *f) {
    LIST_FOR(at, next, &f->peers->all) {
        const struct peer *p = LIST_OWNER(at, struct peer, link);
        if (!p->down && strcmp(p->id, f->peers->id) < 0) return false;
    }
    return true;
}

static void meet(struct founding *f) {
    int64_t now_us = now_of(f);
    if (f->reached_us == 0) f->reached_us = now_us;
    if (now_us - f->reached_us < MEETING_MS * 1000 || !is_lowest(f)) return;
    struct buf text = {0};
    controller_bootstrap_record(f->controller, &text);
    begin(f, buf_slice(&text));
    buf_deinit(&text);
}

/* All must ask the same primary: that of the group whose name comes first. NULL: it is waited for. */
static struct server *meeting_place(struct founding *f) {
    struct server *best = NULL;
    const char *first = NULL;
    LIST_FOR(at, next, &f->roster->servers) {
        struct server *s = LIST_OWNER(at, struct server, link);
        if (first == NULL || strcmp(s->group->name, first) < 0) first = s->group->name;
        if (is_first(s) && (best == NULL || strcmp(s->group->name, best->group->name) < 0)) best = s;
    }
    if (best == NULL || best->group->name == first) return best;
    if (f->missed_us == 0) f->missed_us = now_of(f);
    return now_of(f) - f->missed_us > DETOUR_MS * 1000 ? best : NULL;
}

void founding_tend(struct founding *f) {
    int64_t now_us = now_of(f);
    bool whole = is_member(f) && controller_record(f->controller)->sentinel_count > f->peers->count;
    bool asks = now_us - f->said_us >= (whole ? HELLO_MS : HELLO_SOON_MS) * 1000;
    if (asks) say_hello(f);
    if (is_member(f)) return;
    const char *trouble = controller_membership_problem(f->controller);
    if (f->joins && now_us - f->told_us > TROUBLE_MS * 1000) {
        if (f->told_us) log_warning(f->log, "%s", trouble);
        f->told_us = now_us;
    }
    struct server *s = asks && !f->joins ? meeting_place(f) : NULL;
    if (s && s->kind == SERVER_TORC)
        ask(f, s);
    else if (s)
        meet(f);
}
