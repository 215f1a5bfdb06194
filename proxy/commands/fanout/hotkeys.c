/* The shards' reports have the same fields, which are merged by name. Figures add up, except for those that
 * describe the session. The lists of keys are joined and sorted, so they hold up to COUNT keys of each shard.
 * A shard without a session (it has restarted or failed over) makes the reply an error, because a report
 * without it could hide the hottest key. */
#include "proxy/commands/fanout/hotkeys.h"
#include "common/resp/resp_reply.h"
#include "proxy/clients/deferred.h"
#include "proxy/users/access.h"
#include <stdlib.h>

#define FIELDS_MAX 32

struct ranked_key {
    struct slice name;
    int64_t value;
};

struct field {
    struct slice name;
    bool is_list;
    int64_t value;
    struct buf keys; /* of a list: struct ranked_key */
};

struct report {
    struct field fields[FIELDS_MAX];
    unsigned count;
};

static bool is_slots(struct slice name) {
    return slice_is(name, "selected-slots");
}

static int64_t combine(struct slice name, int64_t a, int64_t b) {
    if (slice_is(name, "collection-start-time-unix-ms")) return a && a < b ? a : b;
    if (slice_is(name, "tracking-active") || slice_is(name, "sample-ratio") ||
        slice_is(name, "collection-duration-ms"))
        return a > b ? a : b;
    return (int64_t)((uint64_t)a + (uint64_t)b);
}

/* NULL if the report has no room for another field. */
static struct field *field_named(struct report *r, struct slice name) {
    for (unsigned i = 0; i < r->count; i++)
        if (slice_eq(r->fields[i].name, name)) return &r->fields[i];
    if (r->count == FIELDS_MAX) return NULL;
    r->fields[r->count].name = name;
    return &r->fields[r->count++];
}

static bool add_value(struct field *f, const char **at, const char *end) {
    struct resp_token head, name, value;
    if (is_slots(f->name)) return resp_value_skip(at, end);
    if (!resp_token_next(at, end, &head) || (head.type != ':' && head.type != '*')) return false;
    f->is_list = head.type == '*';
    if (!f->is_list) f->value = combine(f->name, f->value, head.count);
    for (int64_t i = 0; f->is_list && i < head.count; i += 2) {
        if (!resp_token_next(at, end, &name) || !resp_token_next(at, end, &value) || value.type != ':')
            return false;
        struct ranked_key key = {name.text, value.count};
        buf_append(&f->keys, &key, sizeof(key));
    }
    return true;
}

static bool add_reply(struct report *r, const struct buf *reply) {
    const char *at = reply->ptr, *end = at + reply->len;
    struct resp_token head, name;
    if (!resp_token_next(&at, end, &head) || head.type != '*' || head.count != 1) return false;
    if (!resp_token_next(&at, end, &head) || (head.type != '*' && head.type != '%')) return false;
    for (int64_t i = 0; i < head.count; i += 2) {
        struct field *f = resp_token_next(&at, end, &name) ? field_named(r, name.text) : NULL;
        if (f == NULL || !add_value(f, &at, end)) return false;
    }
    return true;
}

static int highest_first(const void *a, const void *b) {
    const struct ranked_key *x = a, *y = b;
    return x->value != y->value ? (x->value < y->value ? 1 : -1) : slice_cmp(x->name, y->name);
}

static void write_keys(struct resp_writer *w, struct field *f, bool shows_names) {
    struct ranked_key *keys = (void *)f->keys.ptr;
    size_t count = f->keys.len / sizeof(*keys);
    if (count) qsort(keys, count, sizeof(*keys), highest_first);
    resp_array(w, 2 * count);
    for (size_t i = 0; i < count; i++) {
        resp_bulk_slice(w, shows_names ? keys[i].name : SLICE("(redacted)"));
        resp_int(w, keys[i].value);
    }
}

static void write_report(struct resp_writer *w, struct report *r, bool shows_names) {
    resp_array(w, 1);
    resp_map(w, r->count);
    for (struct field *f = r->fields; f < r->fields + r->count; f++) {
        resp_bulk_slice(w, f->name);
        if (is_slots(f->name)) { /* to its clients, the proxy is one server with all slots */
            resp_array(w, 1);
            resp_array(w, 2);
            resp_int(w, 0);
            resp_int(w, SLOTS_COUNT - 1);
        } else if (f->is_list) {
            write_keys(w, f, shows_names);
        } else {
            resp_int(w, f->value);
        }
    }
}

bool hotkeys_merge(struct gather *g) {
    struct report report = {0};
    unsigned errors = 0, nulls = 0, added = 0;
    for (unsigned i = 0; i < g->part_count; i++) {
        errors += merge_is_error(&g->parts[i].reply);
        nulls += resp_first_token(buf_slice(&g->parts[i].reply)).null;
        added += add_reply(&report, &g->parts[i].reply);
    }
    if (errors || nulls == g->part_count) {
        gather_merge(g, &g->whole->reply);
    } else if (g->whole->client) {
        struct resp_writer *w = deferred_begin(g->clients->thread, g->whole);
        if (added == g->part_count)
            write_report(w, &report, access_may_list_keys(g->whole->client));
        else
            resp_error(w, "ERR not all shards have a HOTKEYS report: send HOTKEYS STOP and start again");
        deferred_end(g->clients->thread, g->whole);
    }
    for (unsigned i = 0; i < report.count; i++)
        buf_deinit(&report.fields[i].keys);
    return true;
}
