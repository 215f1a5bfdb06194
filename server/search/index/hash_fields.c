/* A replica keeps due fields until its primary deletes them, so every reader compares their deadlines. */
#include "server/search/index/hash_fields.h"
#include "server/types/hash/hash_deadlines.h"

int64_t search_hash_deadline(const struct entry *e, struct slice field) {
    int64_t deadline_ms = ENTRY_NO_DEADLINE;
    if (entry_elements_expire(e)) hash_deadline(e, field, &deadline_ms);
    return deadline_ms == ENTRY_NO_DEADLINE ? INT64_MAX : deadline_ms;
}

bool search_hash_get(const struct entry *e, int64_t now_ms, struct slice field, char *scratch,
                     struct slice *value) {
    return hash_get(e, field, scratch, value) && search_hash_deadline(e, field) >= now_ms;
}

struct visitor {
    int64_t now_ms;
    hash_visit *visit;
    void *arg;
};

static void visit_unless_due(void *arg, struct slice field, struct slice value, int64_t deadline_ms) {
    const struct visitor *v = arg;
    if (deadline_ms == ENTRY_NO_DEADLINE || deadline_ms >= v->now_ms) v->visit(v->arg, field, value);
}

void search_hash_each(const struct entry *e, int64_t now_ms, hash_visit *visit, void *arg) {
    if (entry_elements_expire(e))
        hash_each_deadline(e, visit_unless_due, &(struct visitor){now_ms, visit, arg});
    else
        hash_each(e, visit, arg);
}

struct survivor {
    const struct entry *entry;
    int64_t now_ms, deadline_ms;
};

static void find_survivor(void *arg, struct slice field, struct slice value) {
    struct survivor *s = arg;
    if (s->deadline_ms < s->now_ms) s->deadline_ms = search_hash_deadline(s->entry, field);
}

int64_t search_hash_exists_until(const struct entry *e, int64_t now_ms) {
    if (!entry_elements_expire(e)) return INT64_MAX;
    struct survivor s = {e, now_ms, now_ms - 1};
    uint64_t cursor = 0;
    do
        cursor = hash_scan(e, cursor, 1, find_survivor, &s);
    while (cursor && s.deadline_ms < now_ms);
    return s.deadline_ms;
}
