/* The ACL LOG is a list ordered by the time of the last update. A repeated denial increments its entry and
 * moves it to the front. See acl_log.h. */
#include "common/acl/acl_log.h"
#include "common/base/mem.h"
#include "common/connection/client_line.h"
#include "common/resp/resp_pairs.h"
#include <stdlib.h>

#define SAME_WITHIN_MS 60000
#define LOOK_BACK      10 /* how many recent entries are searched for a repeat */

struct entry {
    struct link link;
    int64_t id, count, created_ms, updated_ms;
    enum denied reason;
    enum acl_denial_context context;
    char *object, *user, *client; /* owned; `object` is binary-safe */
    size_t object_len;
    struct buf signature; /* owned */
};

void acl_log_init(struct acl_log *log) {
    *log = (struct acl_log){.id_step = 1};
    list_init(&log->entries);
}

static void remove_entry(struct acl_log *log, struct entry *e) {
    list_remove(&e->link);
    log->count--;
    buf_deinit(&e->signature);
    mem_free(e->object);
    mem_free(e->user);
    mem_free(e->client);
    mem_free_sized(e, sizeof(*e));
}

void acl_log_clear(struct acl_log *log) {
    while (log->count)
        remove_entry(log, LIST_OWNER(log->entries.next, struct entry, link));
}

/* Encodes all that a repeat has in common with the first denial. The caller frees the result. */
static struct buf signature_of(const struct acl_denial *denial) {
    size_t header[] = {denial->user.len, denial->context, denial->reason};
    struct buf signature = {0};
    buf_append(&signature, header, sizeof(header));
    buf_append_slice(&signature, denial->user);
    buf_append_slice(&signature, denial->object);
    return signature;
}

static struct entry *find_recent(const struct acl_log *log, const struct buf *signature, int64_t at_ms) {
    size_t rank = 0;
    LIST_EACH(struct entry, e, &log->entries, link) {
        if (++rank > LOOK_BACK) break;
        if (slice_eq(buf_slice(&e->signature), buf_slice(signature)) &&
            llabs(at_ms - e->updated_ms) <= SAME_WITHIN_MS)
            return e;
    }
    return NULL;
}

static struct entry *create(struct acl_log *log, const struct acl_denial *denial, int64_t now_ms) {
    struct entry *e = mem_zalloc(sizeof(*e));
    e->id = log->next_id;
    log->next_id += log->id_step;
    e->created_ms = now_ms;
    e->signature = signature_of(denial);
    e->reason = denial->reason;
    e->context = denial->context;
    e->object = mem_strndup(denial->object.ptr, denial->object.len);
    e->object_len = denial->object.len;
    e->user = mem_strndup(denial->user.ptr, denial->user.len);
    log->count++;
    return e;
}

void acl_log_add(struct acl_log *log, const struct acl_denial *denial, int64_t now_ms, int64_t max) {
    struct buf signature = signature_of(denial);
    struct entry *e = find_recent(log, &signature, now_ms);
    buf_deinit(&signature);
    if (e)
        list_remove(&e->link);
    else
        e = create(log, denial, now_ms);
    list_prepend(&log->entries, &e->link);
    e->count++;
    e->updated_ms = now_ms;
    mem_free(e->client);
    e->client = mem_strndup(denial->client.ptr, denial->client.len);
    while (log->count && (int64_t)log->count > max)
        remove_entry(log, LIST_OWNER(log->entries.prev, struct entry, link));
}

/* Inserts after all entries that are at least as recent. */
static void insert(struct acl_log *log, struct entry *e) {
    struct link *before = &log->entries;
    while (before->next != &log->entries &&
           LIST_OWNER(before->next, struct entry, link)->updated_ms >= e->updated_ms)
        before = before->next;
    list_insert_after(before, &e->link);
}

static void merge_entry(struct acl_log *log, struct entry *e, const struct entry *other) {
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
    insert(log, e);
}

static void insert_copy(struct acl_log *log, const struct entry *from) {
    struct entry *e = mem_alloc(sizeof(*e));
    *e = *from;
    e->signature = (struct buf){0};
    buf_append_slice(&e->signature, buf_slice(&from->signature));
    e->object = mem_strndup(from->object, from->object_len);
    e->user = mem_strndup(from->user, strlen(from->user));
    e->client = mem_strndup(from->client, strlen(from->client));
    insert(log, e);
    log->count++;
}

void acl_log_merge(struct acl_log *log, const struct acl_log *from) {
    LIST_EACH(const struct entry, other, &from->entries, link) {
        struct entry *same = find_recent(log, &other->signature, other->updated_ms);
        if (same)
            merge_entry(log, same, other);
        else
            insert_copy(log, other);
    }
}

static void reply_entry(const struct entry *e, struct resp_writer *w, int64_t now_ms) {
    static const char *const reasons[] = {[DENIED_NOTHING] = "unknown",     [DENIED_COMMAND] = "command",
                                          [DENIED_DATABASE] = "database",   [DENIED_KEY] = "key",
                                          [DENIED_CHANNEL] = "channel",     [DENIED_AUTH] = "auth",
                                          [DENIED_CERTIFICATE] = "tls-cert"};
    static const char *const contexts[] = {"toplevel", "multi", "lua"};
    resp_map(w, 10);
    resp_pair_int(w, "count", e->count);
    resp_pair_cstr(w, "reason", reasons[e->reason]);
    resp_pair_cstr(w, "context", contexts[e->context]);
    resp_bulk_cstr(w, "object");
    resp_bulk(w, e->object, e->object_len);
    resp_pair_cstr(w, "username", e->user);
    resp_bulk_cstr(w, "age-seconds");
    resp_double(w, (double)(now_ms - e->updated_ms) / 1000);
    struct buf client = {0};
    buf_append_str(&client, e->client);
    client_line_shorten(&client);
    resp_pair_cstr(w, "client-info", buf_cstr(&client));
    buf_deinit(&client);
    resp_pair_int(w, "entry-id", e->id);
    resp_pair_int(w, "timestamp-created", e->created_ms);
    resp_pair_int(w, "timestamp-last-updated", e->updated_ms);
}

void acl_log_reply(const struct acl_log *log, struct resp_writer *w, size_t count, int64_t now_ms) {
    resp_array(w, count < log->count ? count : log->count);
    LIST_FOR(it, tmp, &log->entries) {
        if (count-- == 0) break;
        reply_entry(LIST_OWNER(it, struct entry, link), w, now_ms);
    }
}
