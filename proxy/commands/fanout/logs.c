/* Every entry has its time in a place of its own; by that the entries of all shards are put in order.
 *
 *      SLOWLOG GET      [id, time, …]               newest first, as many as were asked for
 *      COMMANDLOG GET   the same
 *      LATENCY HISTORY  [time, ms]                  oldest first
 *      LATENCY LATEST   [event, time, latest, max]  one for each event: the newest, with the greatest maximum
 */
#include "proxy/commands/fanout/logs.h"
#include "commands/command_ids.h"
#include "common/base/num.h"
#include "common/resp/resp_reply.h"
#include "proxy/clients/deferred.h"
#include "proxy/commands/fanout/gather.h"
#include <stdlib.h>

#define SLOWLOG_COUNT 10 /* without a number */

struct entry {
    int64_t at;
    size_t order; /* among those of one time, who stood first stays first */
    struct slice text, event;
    int64_t latest, max;
};

/* Reads the entry that stands at *at. */
static bool take_entry(unsigned id, const char **at, const char *end, struct entry *e) {
    struct resp_token token;
    const char *start = *at, *inside = start;
    if (!resp_value_skip(at, end) || !resp_token_next(&inside, end, &token) || token.type != '*')
        return false;
    e->text = (struct slice){start, (size_t)(*at - start)};
    if (id != CMD_LATENCY_HISTORY) { /* its id, or the event */
        if (!resp_token_next(&inside, *at, &token)) return false;
        e->event = token.text;
    }
    if (!resp_token_next(&inside, *at, &token) || token.type != ':') return false;
    e->at = token.count;
    if (id != CMD_LATENCY_LATEST) return true;
    if (!resp_token_next(&inside, *at, &token) || token.type != ':') return false;
    e->latest = token.count;
    if (!resp_token_next(&inside, *at, &token) || token.type != ':') return false;
    e->max = token.count;
    return true;
}

static bool read_all(const struct gather *g, struct buf *entries) {
    for (unsigned i = 0; i < g->part_count; i++) {
        const char *at = g->parts[i].reply.ptr, *end = at + g->parts[i].reply.len;
        struct resp_token head;
        if (!resp_token_next(&at, end, &head) || head.type != '*') return false;
        for (int64_t k = 0; k < head.count; k++) {
            struct entry e = {.order = entries->len};
            if (!take_entry(g->whole->spec->id, &at, end, &e)) return false;
            buf_append(entries, &e, sizeof(e));
        }
    }
    return true;
}

static int oldest_first(const void *a, const void *b) {
    const struct entry *x = a, *y = b;
    if (x->at != y->at) return x->at < y->at ? -1 : 1;
    return x->order < y->order ? -1 : 1;
}

static int newest_first(const void *a, const void *b) {
    const struct entry *x = a, *y = b;
    if (x->at != y->at) return x->at > y->at ? -1 : 1;
    return x->order < y->order ? -1 : 1;
}

/* They are newest first, so the first of an event stays. There are some twenty events. */
static size_t join_events(struct entry *entries, size_t count) {
    size_t kept = 0;
    for (size_t i = 0, k; i < count; i++) {
        struct entry *e = &entries[i];
        for (k = 0; k < kept && !slice_eq(entries[k].event, e->event); k++) {
        }
        if (k == kept)
            entries[kept++] = *e;
        else if (e->max > entries[k].max)
            entries[k].max = e->max;
    }
    return kept;
}

static void write_log(struct entry *entries, size_t count, unsigned id, size_t most, struct buf *out) {
    if (count)
        qsort(entries, count, sizeof(*entries), id == CMD_LATENCY_HISTORY ? oldest_first : newest_first);
    if (id == CMD_LATENCY_LATEST) count = join_events(entries, count);
    if (count > most) count = most;
    buf_printf(out, "*%zu\r\n", count);
    for (size_t i = 0; i < count; i++) {
        const struct entry *e = &entries[i];
        if (id != CMD_LATENCY_LATEST) {
            buf_append_slice(out, e->text);
            continue;
        }
        buf_printf(out, "*4\r\n$%zu\r\n", e->event.len);
        buf_append_slice(out, e->event);
        buf_printf(out, "\r\n:%lld\r\n:%lld\r\n:%lld\r\n", (long long)e->at, (long long)e->latest,
                   (long long)e->max);
    }
}

static bool merge(struct gather *g) {
    struct buf entries = {0};
    if (read_all(g, &entries))
        write_log((void *)entries.ptr, entries.len / sizeof(struct entry), g->whole->spec->id,
                  (size_t)(intptr_t)g->owner, &g->whole->reply);
    else
        gather_merge(g, &g->whole->reply); /* an error of a server, or what does not fit together */
    buf_deinit(&entries);
    return true;
}

bool logs_take(struct client *c, const struct command_spec *spec, const struct slice *argv, int argc) {
    int64_t most = -1; /* all */
    if (spec->id == CMD_SLOWLOG_GET || spec->id == CMD_COMMANDLOG_GET) {
        most = SLOWLOG_COUNT;
        if (argc > 2 && !num_parse_int64(argv[2].ptr, argv[2].len, &most))
            most = 0; /* refused by the servers */
    } else if (spec->id != CMD_LATENCY_HISTORY && spec->id != CMD_LATENCY_LATEST) {
        return false;
    }
    gather_all_as(deferred_create(c, spec), spec, argv, argc, merge, (void *)(intptr_t)most);
    return true;
}
