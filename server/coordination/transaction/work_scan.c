/* The answer to a search is filed under the run's earlier writes. For a script that deletes what it scans,
 * one new key would thus make all later pages unknown, and those would bring further new keys. So a page that
 * continues an iteration is filed under the page before it, as long as the writes between them cannot change
 * it: each of their keys has been returned already, or does not match the pattern. */
#include "common/kernels/glob.h"
#include "common/resp/resp_reply.h"
#include "server/coordination/transaction/work_int.h"

void work_scan_end(struct work_scan *scan) {
    buf_deinit(&scan->pattern);
    buf_deinit(&scan->pages);
    map_deinit(&scan->returned);
    *scan = (struct work_scan){0};
}

static struct slice pattern_of(const struct call *call) {
    struct slice pattern = SLICE("*");
    for (int i = 2; i + 1 < call->argc; i += 2)
        if (slice_is(call->argv[i], "match")) pattern = call->argv[i + 1];
    return pattern;
}

void work_scan_begin_page(struct work *w, const struct call *call, uint64_t cursor) {
    struct work_scan *scan = &w->rounds->scan;
    struct slice pattern = pattern_of(call);
    if (cursor && cursor == scan->cursor && call->db->number == scan->db &&
        slice_eq(pattern, buf_slice(&scan->pattern)))
        return;
    work_scan_end(scan);
    map_init(&scan->returned, w->by_name.seed);
    buf_append_slice(&scan->pattern, pattern);
    scan->db = call->db->number;
    scan->writes_hash = w->rounds->run.writes_hash;
}

void work_scan_end_page(struct work *w, struct slice keys, uint64_t cursor) {
    struct work_scan *scan = &w->rounds->scan;
    buf_append(&scan->pages, &keys, sizeof(keys));
    scan->cursor = cursor;
    scan->writes_hash = hash_slice(&w->context->keyspace->secret, buf_slice(&w->rounds->identity));
}

static bool was_returned(struct work_scan *scan, struct slice name) {
    const struct slice *pages = (const void *)scan->pages.ptr;
    for (size_t i = 0; i < scan->pages.len / sizeof(*pages); i++)
        for (struct slice key = {0}; resp_next_element(pages[i], &key);)
            map_put(&scan->returned, resp_first_token(key).text, scan);
    buf_clear(&scan->pages);
    return map_get(&scan->returned, name) != NULL;
}

struct scan_write {
    struct work_scan *scan;
    const struct command_words *words;
};

static void note_key(void *owner, const struct key_use *use) {
    const struct scan_write *write = owner;
    struct work_scan *scan = write->scan;
    struct slice name = write->words->argv[use->arg];
    if (!was_returned(scan, name) &&
        glob_match(scan->pattern.ptr, scan->pattern.len, name.ptr, name.len, false))
        scan->cursor = 0;
}

void work_scan_note_write(struct work *w, const struct command_words *words) {
    struct work_scan *scan = &w->rounds->scan;
    if (words->spec->across->unnamed == UNNAMED_LINKED) scan->cursor = 0; /* it may create further keys */
    if (scan->cursor)
        command_each_key(words, w->context->keyspace->conf.databases, note_key,
                         &(struct scan_write){scan, words});
}
