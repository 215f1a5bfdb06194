/* A password that an edit of the configuration has removed is forgotten, so that a mistaken edit can be
 * undone. One that a shared change has removed stays in `seen`, so an outdated file does not revive it. */
#include "server/coordination/shared/default_user.h"
#include "common/base/panic.h"
#include "common/record/words.h"

#define SEEN_MAX 256

static void forget(struct texts *hashes, struct slice hash) {
    const struct text *found = texts_find(hashes, hash);
    if (found) texts_remove(hashes, (size_t)(found - hashes->items));
}

static void remember(struct seen_passwords *h, const struct texts *hashes) {
    for (size_t i = 0; i < hashes->count; i++) {
        if (texts_find(&h->seen, text_slice(&hashes->items[i]))) continue;
        if (h->seen.count >= SEEN_MAX) texts_remove(&h->seen, 0);
        texts_add(&h->seen, text_slice(&hashes->items[i]), 0);
    }
}

static size_t count_common(const struct texts *some, const struct texts *others) {
    size_t count = 0;
    for (size_t i = 0; i < some->count; i++)
        count += texts_find(others, text_slice(&some->items[i])) != NULL;
    return count;
}

static void parse(struct seen_passwords *h, const char *text) {
    while (*text) {
        struct slice line = {text, strcspn(text, "\n")};
        text += line.len + (text[line.len] == '\n');
        bool is_configured = slice_is(next_word(&line), "configured");
        if (line.len == ACL_HASH_LEN) texts_add(is_configured ? &h->configured : &h->seen, line, 0);
    }
}

void default_user_merge(struct seen_passwords *h, struct buf *file, const struct acl_user *configured,
                        struct acl_user *shared) {
    const struct texts *now = &configured->passwords;
    must(h->configured.count == 0 && h->seen.count == 0);
    if (file) parse(h, buf_cstr(file));
    remember(h, &h->configured);
    remember(h, &shared->passwords);
    bool replaces = file && (file->len == 0 || count_common(now, &h->seen) < now->count);
    bool keeps_one = count_common(now, &shared->passwords) > 0;
    for (size_t i = shared->passwords.count; i-- > 0;) {
        struct slice hash = text_slice(&shared->passwords.items[i]);
        bool was_deleted = keeps_one && texts_find(&h->configured, hash) && !texts_find(now, hash);
        if (!replaces && !was_deleted) continue;
        forget(&h->seen, hash);
        texts_remove(&shared->passwords, i);
    }
    if (replaces) {
        texts_clear(&shared->passwords);
        texts_copy(&shared->passwords, now);
        shared->any_password = configured->any_password;
    }
    texts_clear(&h->configured);
    texts_copy(&h->configured, now);
}

void default_user_print(struct seen_passwords *h, const struct acl_user *shared, struct buf *out) {
    remember(h, &shared->passwords);
    buf_append_str(out, "# Hashes of the passwords that the user 'default' has had.\n");
    for (size_t i = 0; i < h->configured.count; i++)
        buf_printf(out, "configured %s\n", h->configured.items[i].bytes);
    for (size_t i = 0; i < h->seen.count; i++)
        buf_printf(out, "seen %s\n", h->seen.items[i].bytes);
}
