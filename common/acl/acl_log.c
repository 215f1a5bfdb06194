/* See acl_log.h. */
#include "common/acl/acl_log.h"
#include "common/base/mem.h"
#include <stdlib.h>

#define SAME_WITHIN_MS 60000
#define LOOK_BACK      10 /* entries among which the same refusal is looked for */

struct entry {
    struct link link;
    int64_t id, count, created_ms, updated_ms;
    enum denied reason;
    enum acl_denial_context context;
    char *object, *user, *client; /* owned; an object may have any bytes */
    size_t object_len;
};

void acl_log_init(struct acl_log *r) {
    *r = (struct acl_log){.id_step = 1};
    list_init(&r->entries);
}

static void forget(struct acl_log *r, struct entry *e) {
    list_remove(&e->link);
    r->count--;
    mem_free(e->object);
    mem_free(e->user);
    mem_free(e->client);
    mem_free_sized(e, sizeof(*e));
}

void acl_log_clear(struct acl_log *r) {
    while (r->count)
        forget(r, LIST_OWNER(r->entries.next, struct entry, link));
}

static bool is_same(const struct entry *e, const struct acl_denial *denial, int64_t now_ms) {
    return e->reason == denial->reason && e->context == denial->context &&
           llabs(now_ms - e->updated_ms) <= SAME_WITHIN_MS && slice_eq(slice_of(e->user), denial->user) &&
           slice_eq((struct slice){e->object, e->object_len}, denial->object);
}

static struct entry *find_same(const struct acl_log *r, const struct acl_denial *denial, int64_t now_ms) {
    int left = LOOK_BACK;
    LIST_FOR(it, tmp, &r->entries) {
        struct entry *e = LIST_OWNER(it, struct entry, link);
        if (left-- == 0) break;
        if (is_same(e, denial, now_ms)) return e;
    }
    return NULL;
}

static struct entry *create(struct acl_log *r, const struct acl_denial *denial, int64_t now_ms) {
    struct entry *e = mem_zalloc(sizeof(*e));
    e->id = r->next_id;
    r->next_id += r->id_step;
    e->created_ms = now_ms;
    e->reason = denial->reason;
    e->context = denial->context;
    e->object = mem_strndup(denial->object.ptr, denial->object.len);
    e->object_len = denial->object.len;
    e->user = mem_strndup(denial->user.ptr, denial->user.len);
    r->count++;
    return e;
}

void acl_log_add(struct acl_log *r, const struct acl_denial *denial, int64_t now_ms, int64_t max) {
    struct entry *e = find_same(r, denial, now_ms);
    if (e)
        list_remove(&e->link);
    else
        e = create(r, denial, now_ms);
    list_prepend(&r->entries, &e->link);
    e->count++;
    e->updated_ms = now_ms;
    mem_free(e->client);
    e->client = mem_strndup(denial->client.ptr, denial->client.len);
    while (r->count && (int64_t)r->count > max)
        forget(r, LIST_OWNER(r->entries.prev, struct entry, link));
}

/* Behind all that are not older. */
static void insert(struct acl_log *r, struct entry *e) {
    struct link *before = &r->entries;
    while (before->next != &r->entries &&
           LIST_OWNER(before->next, struct entry, link)->updated_ms >= e->updated_ms)
        before = before->next;
    list_insert_after(before, &e->link);
}

static void join(struct acl_log *r, struct entry *e, const struct entry *other) {
    e->count += other->count;
    if (other->created_ms < e->created_ms) {
        e->created_ms = other->created_ms;
        e->id = other->id;
    }
    if (other->updated_ms <= e->updated_ms) return;
    e->updated_ms = other->updated_ms;
    mem_free(e->client);
    e->client = mem_strndup(other->client, strlen(other->client));
    list_remove(&e->link);
    insert(r, e);
}

static void insert_copy(struct acl_log *r, const struct entry *from) {
    struct entry *e = mem_alloc(sizeof(*e));
    *e = *from;
    e->object = mem_strndup(from->object, from->object_len);
    e->user = mem_strndup(from->user, strlen(from->user));
    e->client = mem_strndup(from->client, strlen(from->client));
    insert(r, e);
    r->count++;
}

void acl_log_merge(struct acl_log *r, const struct acl_log *from) {
    LIST_FOR(it, tmp, &from->entries) {
        const struct entry *other = LIST_OWNER(it, struct entry, link);
        struct acl_denial as = {other->reason,
                                other->context,
                                {other->object, other->object_len},
                                slice_of(other->user),
                                slice_of(other->client)};
        struct entry *same = find_same(r, &as, other->updated_ms);
        if (same)
            join(r, same, other);
        else
            insert_copy(r, other);
    }
}

static void reply_entry(const struct entry *e, struct resp_writer *w, int64_t now_ms) {
    static const char *const reasons[] = {"unknown", "command", "key", "auth", "channel"};
    static const char *const contexts[] = {"toplevel", "multi", "lua"};
    resp_map(w, 10);
    resp_bulk_cstr(w, "count");
    resp_int(w, e->count);
    resp_bulk_cstr(w, "reason");
    resp_bulk_cstr(w, reasons[e->reason]);
    resp_bulk_cstr(w, "context");
    resp_bulk_cstr(w, contexts[e->context]);
    resp_bulk_cstr(w, "object");
    resp_bulk(w, e->object, e->object_len);
    resp_bulk_cstr(w, "username");
    resp_bulk_cstr(w, e->user);
    resp_bulk_cstr(w, "age-seconds");
    resp_double(w, (double)(now_ms - e->updated_ms) / 1000);
    resp_bulk_cstr(w, "client-info");
    resp_bulk_cstr(w, e->client);
    resp_bulk_cstr(w, "entry-id");
    resp_int(w, e->id);
    resp_bulk_cstr(w, "timestamp-created");
    resp_int(w, e->created_ms);
    resp_bulk_cstr(w, "timestamp-last-updated");
    resp_int(w, e->updated_ms);
}

void acl_log_reply(const struct acl_log *r, struct resp_writer *w, size_t count, int64_t now_ms) {
    resp_array(w, count < r->count ? count : r->count);
    LIST_FOR(it, tmp, &r->entries) {
        if (count-- == 0) break;
        reply_entry(LIST_OWNER(it, struct entry, link), w, now_ms);
    }
}
