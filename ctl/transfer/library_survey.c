/* Only the libraries' names and texts are compared here. Their functions are known only to a server that runs
 * them, so target_empty finds two libraries that register the same function. */
#include "ctl/transfer/library_survey.h"
#include <stdio.h>

#define FIRST_LINE_SHOWN_MAX 80

void library_survey_deinit(struct library_survey *s) {
    libraries_clear(&s->all);
}

void library_survey_add(struct library_survey *s, const char *source, struct slice text) {
    struct slice known = libraries_find(&s->all, text);
    s->seen++;
    if (known.ptr == NULL) libraries_add(&s->all, text);
    if (known.ptr == NULL || slice_eq(known, text) || s->conflict[0]) return;
    int len = 0;
    while ((size_t)len < text.len && len < FIRST_LINE_SHOWN_MAX && text.ptr[len] >= ' ')
        len++;
    snprintf(s->conflict, sizeof(s->conflict),
             "the function library '%.*s' has different code in %.200s than in another shard", len, text.ptr,
             source);
}

static void add_listed(struct library_survey *s, const char *source, const struct buf *reply) {
    struct resp_token token;
    bool follows_label = false;
    for (const char *at = reply->ptr; resp_token_next(&at, reply->ptr + reply->len, &token);) {
        if (token.type != '$') continue;
        /* A function may have the label as its name, but then no "#!" follows. */
        if (follows_label && token.text.len > 2 && memcmp(token.text.ptr, "#!", 2) == 0)
            library_survey_add(s, source, token.text);
        follows_label = slice_is(token.text, "library_code");
    }
}

bool library_survey_ask_one(struct library_survey *s, struct shard *sh) {
    const struct buf *reply = ctl_command(&sh->link, "FUNCTION", "LIST", "WITHCODE", NULL);
    if (!ctl_is_ok(&sh->link, reply)) return false;
    s->sources++;
    add_listed(s, sh->place->address, reply);
    return true;
}

void library_survey_ask(struct library_survey *s, struct shards *shards) {
    for (struct shard *sh = shards->all; shards->count > 1 && sh < shards->all + shards->count; sh++)
        if (!library_survey_ask_one(s, sh))
            ctl_say(shards->ctl,
                    "Note: the function libraries of %s are not compared with the other shards': %s\n",
                    sh->place->address, sh->link.why);
}

bool library_survey_is_uniform(const struct library_survey *s) {
    return s->conflict[0] == '\0' && s->seen == s->all.count * s->sources;
}
