/* A user that was set for the whole deployment overrides the servers' configurations, so a restart does not
 * bring the file's line into force. Such a user is set again. `default` belongs to passwords.c. */
#include "ctl/apply/users.h"
#include "common/acl/users.h"
#include "common/conf/conf_words.h"

static bool is_listed(const struct users *actual, const struct acl_user *wanted) {
    const struct acl_user *found = users_find(actual, slice_of(wanted->name));
    struct buf one = {0}, other = {0};
    acl_user_describe(wanted, &one);
    if (found) acl_user_describe(found, &other);
    bool is_same = slice_eq(buf_slice(&one), buf_slice(&other));
    buf_deinit(&one);
    buf_deinit(&other);
    return is_same;
}

/* A line that names no channels depends on `acl-pubsub-default` as it was at the start. */
static bool is_in_force(const struct users *actual, const struct conf_line *line) {
    bool is_found = false;
    for (int all_channels = 0; all_channels <= 1 && !is_found; all_channels++) {
        struct users wanted = {0};
        struct conf_error err;
        is_found = users_declare(&wanted, line->word, line->count, all_channels, &err) &&
                   is_listed(actual, wanted.list[0]);
        users_clear(&wanted);
    }
    return is_found;
}

static void plan_user(struct apply *a, const struct conf_line *line) {
    struct step *step =
        plan_add(a, STAGE_SHARED_OPTIONS, step_run_command,
                 "On all servers, give the user %s the file's passwords and rights.", line->word[0].ptr);
    words_add(&step->words, "user", "set", line->word[0].ptr, "reset", NULL);
    for (int i = 1; i < line->count; i++)
        texts_add(&step->words, line->word[i], 0);
}

bool file_users_compare(struct apply *a, struct texts *planned) {
    const struct deployment_options *options = &a->d->options[PROCESS_SERVER];
    const struct buf *reply = ctl_command(&a->link, "ACL", "LIST", NULL);
    struct texts lines = {0};
    struct users actual = {0};
    struct conf_line line;
    size_t named = 1; /* default */
    if (!ctl_is_ok(&a->link, reply)) {
        plan_note(&a->obstacles, "A server does not list its users: %s.", a->link.why);
        return false;
    }
    ctl_read_strings(reply, &lines);
    for (size_t i = 0; i < lines.count; i++)
        users_import(&actual, text_slice(&lines.items[i]));
    for (unsigned i = 0; i < options->count; i++) {
        if (strcmp(options->all[i].name, "user") != 0 ||
            !conf_line_split(slice_of(options->all[i].value), &line))
            continue;
        bool is_named = line.count && strcmp(line.word[0].ptr, "default") != 0;
        named += is_named && users_find(&actual, line.word[0]);
        if (is_named && !texts_find(planned, line.word[0]) && !is_in_force(&actual, &line)) {
            texts_add(planned, line.word[0], 0);
            plan_user(a, &line);
        }
        conf_line_deinit(&line);
    }
    bool has_others = actual.count > named;
    users_clear(&actual);
    texts_clear(&lines);
    return has_others;
}
