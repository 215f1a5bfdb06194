/* Hardened servers disable FLUSHALL, by rename-command or by an ACL rule. There the data is deleted piece by
 * piece with ordinary commands. That works with older releases, and the servers need no exception from
 * their protection. */
#include "ctl/transfer/emptying.h"
#include "ctl/core/progress.h"
#include "ctl/transfer/readiness.h"
#include "server/search/schema/items.h"

#define SCAN_COUNT "1000"

static bool any_shard_has(struct shards *s, const char *field) {
    for (struct shard *sh = s->all; sh < s->all + s->count; sh++)
        if (shard_number(sh, field)) return true;
    return false;
}

/* --- without FLUSHALL --- */

/* Merges those of all shards. The caller frees `items` either way. */
static bool fetch_definitions(struct shards *s, struct search_items *items) {
    for (struct shard *sh = s->all; sh < s->all + s->count; sh++) {
        if (shard_number(sh, "feature_level_data") == 0) continue;
        const struct buf *reply = ctl_command(&sh->link, "_FT.PARTIAL", "CATALOG", NULL);
        if (!ctl_is_ok(&sh->link, reply)) return shard_error(s, sh);
        if (!search_items_load(items, resp_first_token(buf_slice(reply)).text, NULL, NULL))
            return ctl_error(s->ctl, "the search definitions of %s need a newer torc-ctl",
                             sh->place->address);
    }
    return true;
}

/* Aliases and synonyms go with their index. */
static bool delete_definitions(struct writer *w) {
    struct search_items items = {0};
    bool ok = fetch_definitions(w->to, &items);
    for (size_t i = 0; ok && i < items.count; i++) {
        const struct search_item *item = items.list[i];
        if (item->kind == SEARCH_ITEM_INDEX)
            ok = writer_send_to_all(w, item->db, WORDS(SLICE("_FT._DROPINDEXIFX"), item->name));
        else if (item->kind == SEARCH_ITEM_WORD)
            ok = writer_send_to_all(w, item->db, WORDS(SLICE("_FT.DICTDEL"), item->name, item->term));
    }
    search_items_deinit(&items);
    return ok && writer_drain(w);
}

static bool delete_database(struct writer *w, unsigned shard, int db, struct progress *progress) {
    struct shard *sh = &w->to->all[shard];
    struct texts page = {0}; /* the cursor, and then the keys */
    struct slice cursor = SLICE("0");
    bool ok = writer_select(w, db);
    while (ok) {
        const struct buf *reply =
            writer_try(w, shard, WORDS(SLICE("SCAN"), cursor, SLICE("COUNT"), SLICE(SCAN_COUNT)));
        texts_clear(&page);
        if (ctl_is_ok(&sh->link, reply)) ctl_read_strings(reply, &page);
        if (page.count == 0) return shard_error(w->to, sh);
        for (size_t i = 1; ok && i < page.count; i++) {
            struct slice key = text_slice(&page.items[i]);
            ok = writer_send(w, db, key, WORDS(SLICE("UNLINK"), key));
        }
        shards_keep_alive(w->to);
        uint64_t done = progress->done + page.count - 1;
        progress_update(progress, done, done > progress->total ? done : progress->total,
                        io_now_us(sh->link.io));
        cursor = text_slice(&page.items[0]);
        if (slice_is(cursor, "0")) break;
    }
    texts_clear(&page);
    return ok;
}

static bool delete_keys(struct writer *w) {
    struct shards *s = w->to;
    struct progress progress;
    bool ok = true;
    progress_begin(&progress, s->ctl, "Deleting", PROGRESS_KEYS, 0, shards_key_count(s),
                   io_now_us(s->ctl->link.io));
    for (unsigned i = 0; i < s->count; i++) {
        struct slice info = buf_slice(&s->all[i].info), counts;
        for (int db; ok && info_text_next_database(&info, &db, &counts);)
            ok = delete_database(w, i, db, &progress);
    }
    progress_end(&progress, io_now_us(s->ctl->link.io));
    return ok && writer_select(w, 0);
}

/* --- either way --- */

bool emptying_check(struct shards *s) {
    struct search_items items = {0};
    if (any_shard_has(s, "number_of_libraries") && !readiness_require(s, "FUNCTION FLUSH")) return false;
    if (!readiness_is_disabled(s, "FLUSHALL SYNC")) return readiness_require(s, "FLUSHALL SYNC");
    if (shards_key_count(s) && !readiness_require(s, "SCAN 0")) return false;
    bool ok = fetch_definitions(s, &items);
    if (ok && items.count)
        ok = readiness_require(s, "_FT._DROPINDEXIFX x") && readiness_require(s, "_FT.DICTDEL x x");
    search_items_deinit(&items);
    return ok;
}

static bool flush_all(struct writer *w) {
    struct shards *s = w->to;
    for (unsigned i = 0; i < s->count; i++)
        if (!ctl_is_ok(&s->all[i].link, writer_try(w, i, WORDS(SLICE("FLUSHALL"), SLICE("SYNC")))))
            return shard_error(s, &s->all[i]);
    return true;
}

/* The old keys are freed in the background. Beside the new ones they would double the memory. */
static bool await_freeing(struct shards *s) {
    for (struct shard *sh = s->all; sh < s->all + s->count; sh++)
        CTL_WAIT(w, &s->ctl->link, CTL_WAIT_BRIEF_MS) {
            uint64_t before = shard_number(sh, "used_memory");
            if (!shards_refresh(s)) return false;
            if (shard_number(sh, "lazyfree_pending_objects") == 0) break;
            if (shard_number(sh, "used_memory") < before) ctl_wait_progress(&w);
        }
    return true;
}

bool emptying_run(struct writer *w) {
    struct shards *s = w->to;
    bool ok =
        readiness_is_disabled(s, "FLUSHALL SYNC") ? delete_definitions(w) && delete_keys(w) : flush_all(w);
    if (ok && any_shard_has(s, "number_of_libraries"))
        ok = writer_send_to_all(w, WRITER_ANY_DB, WORDS(SLICE("FUNCTION"), SLICE("FLUSH")));
    return ok && writer_drain(w) && await_freeing(s);
}
