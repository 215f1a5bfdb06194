/* See key_queues.h. The granted accesses of a key are a prefix of its list. */
#include "server/exec/key_queues.h"
#include "common/base/mem.h"
#include "common/base/panic.h"

struct queued_access {
    struct link link;
    struct link *of_key; /* the head of its list, which the map owns */
    struct key_waiter *waiter;
    struct queued_access *earlier; /* of the same waiter */
    struct key_access access;
    bool is_granted;
};

static struct slice name_of(const struct key_access *access) {
    return (struct slice){(const char *)&access->key, sizeof(access->key)};
}

static struct queued_access *access_at(const struct link *of_key, struct link *at) {
    return at == of_key ? NULL : LIST_OWNER(at, struct queued_access, link);
}

static bool may_follow(const struct queued_access *before, bool writes) {
    return before == NULL || (before->is_granted && !before->access.writes && !writes);
}

static bool is_awaited(const struct queued_access *c) {
    return !c->is_granted && !c->access.never_waits;
}

void key_queues_add(struct key_queues *all, struct key_waiter *waiter, struct key_access access) {
    struct link *of_key = map_get(&all->by_key, name_of(&access));
    if (of_key == NULL) {
        list_init(of_key = mem_alloc(sizeof(*of_key)));
        map_put(&all->by_key, name_of(&access), of_key);
    }
    struct queued_access *c = access_at(of_key, of_key->prev);
    if (c && c->waiter == waiter) { /* it must not wait for itself */
        waiter->awaited -= is_awaited(c);
        c->access.never_waits = access.never_waits && !is_awaited(c);
        c->access.writes |= access.writes;
    } else {
        c = mem_alloc(sizeof(*c));
        *c = (struct queued_access){.of_key = of_key, waiter, waiter->latest, access};
        list_append(of_key, &c->link);
        waiter->latest = c;
        all->count++;
    }
    c->is_granted = may_follow(access_at(of_key, c->link.prev), c->access.writes);
    waiter->awaited += is_awaited(c);
}

static void grant_from(const struct key_queues *all, const struct link *of_key, struct link *at) {
    for (struct queued_access *c; (c = access_at(of_key, at)) && !c->is_granted; at = at->next) {
        if (!may_follow(access_at(of_key, at->prev), c->access.writes)) return;
        c->is_granted = true;
        if (!c->access.never_waits && --c->waiter->awaited == 0) all->granted(c->waiter);
    }
}

/* The latest access goes first, so none of the waiter's own is granted on the way. */
void key_queues_release(struct key_queues *all, struct key_waiter *waiter) {
    for (struct queued_access *c; (c = waiter->latest); mem_free_sized(c, sizeof(*c))) {
        struct link *next = c->link.next;
        waiter->latest = c->earlier;
        waiter->awaited -= is_awaited(c);
        all->count--;
        list_remove(&c->link);
        if (list_empty(c->of_key))
            mem_free(map_remove(&all->by_key, name_of(&c->access)));
        else
            grant_from(all, c->of_key, next);
    }
    must(waiter->awaited == 0);
    if (all->count == 0) map_deinit(&all->by_key);
}

bool key_queues_would_wait(const struct key_queues *all, struct key_access access) {
    const struct link *of_key = access.never_waits ? NULL : map_get(&all->by_key, name_of(&access));
    return of_key && !may_follow(access_at(of_key, of_key->prev), access.writes);
}

bool key_queues_conflict_before(const struct key_queues *all, struct key_access access, uint64_t ticket) {
    if (!key_queues_would_wait(all, access)) return false;
    const struct link *of_key = map_get(&all->by_key, name_of(&access));
    LIST_EACH(struct queued_access, c, of_key, link) {
        if (c->waiter->ticket >= ticket) break;
        if (access.writes || c->access.writes) return true;
    }
    return false;
}
