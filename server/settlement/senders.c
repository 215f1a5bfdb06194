/* An item is `<origin>` or `<number> <time> <applied> <rejected> <sender>`. Each new item drops a few that
 * are too much older, so replicas and files forget the same senders without a clock or a message. */
#include "server/settlement/senders.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/counters/settlement.h"
#include <inttypes.h>

#define SENDERS_MAX   65536
#define DROPS_AT_ONCE 8

struct sender {
    struct link by_age;
    struct sender_mark mark;
    size_t len;
    char name[SETTLE_SENDER_MAX];
};

static struct sender *oldest_of(const struct senders *all) {
    return list_empty(&all->by_age) ? NULL : LIST_OWNER(all->by_age.next, struct sender, by_age);
}

static bool has_outdated(const struct senders *all, int64_t now_ms) {
    return oldest_of(all) && now_ms - oldest_of(all)->mark.at_ms > SETTLE_REMEMBER_MS;
}

static void drop(struct senders *all, struct sender *s) {
    map_remove(&all->by_name, (struct slice){s->name, s->len});
    list_remove(&s->by_age);
    mem_free(s);
}

static bool take_number(struct slice *text, int64_t *out) {
    const char *space = text->len ? memchr(text->ptr, ' ', text->len) : NULL;
    if (space == NULL || !num_parse_int64(text->ptr, (size_t)(space - text->ptr), out)) return false;
    *text = (struct slice){space + 1, (size_t)(text->ptr + text->len - space - 1)};
    return *out >= 0;
}

static void load(void *owner, struct slice text) {
    struct senders *all = owner;
    struct sender_mark mark;
    int64_t origin;
    if (num_parse_int64(text.ptr, text.len, &origin) && origin > 0) all->origin = origin;
    if (!take_number(&text, &mark.number) || !take_number(&text, &mark.at_ms) ||
        !take_number(&text, &mark.applied) || !take_number(&text, &mark.rejected) ||
        text.len > SETTLE_SENDER_MAX)
        return;
    for (int i = 0; i < DROPS_AT_ONCE && has_outdated(all, mark.at_ms); i++)
        drop(all, oldest_of(all));
    struct sender *s = map_get(&all->by_name, text);
    if (s) {
        list_remove(&s->by_age);
    } else {
        s = mem_alloc(sizeof(*s));
        s->len = text.len;
        memcpy(s->name, text.ptr, text.len);
        map_put(&all->by_name, text, s);
    }
    s->mark = mark;
    list_append(&all->by_age, &s->by_age);
}

static struct slice print(struct buf *text, struct slice name, const struct sender_mark *mark) {
    buf_clear(text);
    buf_printf(text, "%" PRId64 " %" PRId64 " %" PRId64 " %" PRId64 " ", mark->number, mark->at_ms,
               mark->applied, mark->rejected);
    buf_append_slice(text, name);
    return buf_slice(text);
}

static void replay(void *owner, struct slice text, bool from_primary) {
    load(owner, text);
    state_journal(((struct senders *)owner)->keyspace, &senders_state, text);
}

static void each(void *owner, state_visitor *visit, void *arg) {
    struct senders *all = owner;
    struct buf text = {0};
    buf_printf(&text, "%" PRId64, all->origin);
    if (all->origin) visit(arg, &senders_state, buf_slice(&text));
    LIST_FOR(at, next, &all->by_age) {
        const struct sender *s = LIST_OWNER(at, struct sender, by_age);
        visit(arg, &senders_state, print(&text, (struct slice){s->name, s->len}, &s->mark));
    }
    buf_deinit(&text);
}

static void clear(void *owner) {
    ((struct senders *)owner)->origin = 0;
    while (oldest_of(owner))
        drop(owner, oldest_of(owner));
}

const struct state_kind senders_state = {
    .name = "torc-settled", .each = each, .load = load, .clear = clear, .replay = replay};

bool senders_find(const struct senders *all, struct slice name, struct sender_mark *mark) {
    const struct sender *s = map_get(&all->by_name, name);
    *mark = s ? s->mark : (struct sender_mark){0};
    return s || all->by_name.count < SENDERS_MAX || has_outdated(all, all->keyspace->now_ms);
}

void senders_ensure_origin(struct senders *all, int64_t now_ms) {
    char digits[NUM_INT64_CHARS_MAX];
    if (all->origin == 0) replay(all, (struct slice){digits, num_format_int64(digits, now_ms)}, false);
}

void senders_write(struct senders *all, struct slice name, const struct sender_mark *mark) {
    struct buf text = {0};
    replay(all, print(&text, name, mark), false);
    buf_deinit(&text);
}

void senders_init(struct senders *all, struct keyspace *ks) {
    all->keyspace = ks;
    map_init(&all->by_name, hash_slice(&ks->secret, SLICE("senders")));
    list_init(&all->by_age);
}

void senders_deinit(struct senders *all) {
    clear(all);
    map_deinit(&all->by_name);
}
