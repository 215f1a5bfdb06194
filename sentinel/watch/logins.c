/* The file is written on the loop's thread, like the configuration file that it stands in for. That happens
 * only when credentials change. */
#include "sentinel/watch/logins.h"
#include "common/base/split.h"
#include "common/conf/conf_words.h"
#include "common/io/io_private_file.h"
#include <errno.h>
#include <stdio.h>

bool logins_open(struct logins *l, struct io *io, struct logger *log, int port) {
    *l = (struct logins){.io = io, .log = log};
    snprintf(l->name, sizeof(l->name), "sentinel-%d.logins", port);
    int error = io_private_file_read(io, ".", l->name, &l->text);
    if (error == 0 || error == ENOENT) return true;
    log_warning(log, "%s, which holds the servers' passwords, cannot be read: %s", l->name, strerror(error));
    return false;
}

static void restore_unless_empty(char **field, struct slice word) {
    if (word.len) conf_string_set(field, word.ptr);
}

void logins_restore(const struct logins *l, const struct settings *settings, struct group_settings *g) {
    struct resp_credentials own = settings_own_login(settings, g);
    if (own.user || own.password || g->password_file.in_force) return;
    for (struct slice rest = buf_slice(&l->text); rest.len;) {
        struct conf_line line = {0};
        if (conf_line_split(slice_take_line(&rest), &line) && line.count == 3 &&
            slice_eq(line.word[0], slice_of(g->name))) {
            restore_unless_empty(&g->login.user, line.word[1]);
            restore_unless_empty(&g->login.password, line.word[2]);
        }
        conf_line_deinit(&line);
    }
}

static void append_word(struct buf *out, const char *word, char separator) {
    conf_word_append(out, slice_of(word ? word : ""));
    buf_append_char(out, separator);
}

bool logins_save(struct logins *l, const struct settings *settings) {
    struct buf text = {0};
    LIST_EACH(const struct group_settings, g, &settings->groups, link) {
        struct resp_credentials own = settings_own_login(settings, g);
        if (own.user == NULL && own.password == NULL) continue;
        append_word(&text, g->name, ' ');
        append_word(&text, own.user, ' ');
        append_word(&text, own.password, '\n');
    }
    bool same = slice_eq(buf_slice(&text), buf_slice(&l->text));
    int error = same ? 0 : io_private_file_replace(l->io, ".", l->name, buf_slice(&text));
    if (error) {
        log_warning(l->log, "The servers' passwords cannot be written to %s: %s", l->name, strerror(error));
        buf_deinit(&text);
        return false;
    }
    buf_deinit(&l->text);
    l->text = text;
    return true;
}

void logins_deinit(struct logins *l) {
    buf_deinit(&l->text);
}
