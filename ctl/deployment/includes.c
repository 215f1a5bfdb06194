/* Reads as common/conf/conf_load.c does. Invalid lines are left to the programs, which report them. */
#include "ctl/deployment/includes.h"
#include "common/acl/users.h"
#include "common/conf/conf_managed.h"
#include "common/conf/conf_posix.h"
#include "common/conf/conf_words.h"
#include "common/io/io_private_file.h"
#include <ctype.h>

struct expansion {
    const char *folder;
    struct deployment_options *out;
    unsigned line, depth, files;
    bool is_complete;
};

static void add_option(struct expansion *e, const char *name, const char *value);

static void add_line(struct expansion *e, const struct conf_line *line) {
    struct buf name = {0}, words = {0};
    for (size_t i = 0; i < line->word[0].len; i++)
        buf_append_char(&name, (char)tolower((unsigned char)line->word[0].ptr[i]));
    for (int i = 1; i < line->count; i++) {
        if (i > 1) buf_append_char(&words, ' ');
        conf_word_append(&words, line->word[i]);
    }
    add_option(e, buf_cstr(&name), line->count == 2 ? line->word[1].ptr : buf_cstr(&words));
    buf_deinit(&name);
    buf_deinit(&words);
}

static void add_file(void *owner, const char *path) {
    struct expansion *e = owner;
    struct buf text = {0};
    struct conf_error err;
    struct conf_line line;
    bool absent;
    e->files++;
    e->is_complete &=
        ++e->depth <= CONF_INCLUDE_DEPTH_MAX && conf_file_read(&conf_posix_files, path, &text, &absent, &err);
    for (struct slice rest = conf_file_text(&text); rest.len;) {
        if (!conf_line_split(conf_take_line(&rest), &line)) continue;
        if (line.count && line.word[0].ptr[0] != '#') add_line(e, &line);
        conf_line_deinit(&line);
    }
    e->depth--;
    buf_deinit(&text);
}

static void add_option(struct expansion *e, const char *name, const char *value) {
    if (strcmp(name, "include") != 0) {
        deployment_options_add(e->out, name, value, e->line);
        return;
    }
    struct buf pattern = {0};
    struct conf_error err;
    unsigned before = e->files;
    if (value[0] != '/') buf_printf(&pattern, "%s/", e->folder);
    buf_append_str(&pattern, value);
    if (!conf_posix_files.glob(NULL, buf_cstr(&pattern), add_file, e, &err) || e->files == before)
        e->is_complete = false;
    buf_deinit(&pattern);
}

bool includes_expand(const struct deployment *d, enum process_kind kind, const char *folder,
                     struct deployment_options *out) {
    const struct deployment_options *given = &d->options[kind];
    struct expansion e = {.folder = folder, .out = out, .is_complete = true};
    for (unsigned i = 0; i < given->count; i++) {
        e.line = given->all[i].line;
        add_option(&e, given->all[i].name, given->all[i].value);
    }
    return e.is_complete;
}

bool includes_have_persistence(const struct deployment *d, const char *folder) {
    struct deployment_options all = {0};
    includes_expand(d, PROCESS_SERVER, folder, &all);
    const char *save = deployment_options_find(&all, "save"),
               *log = deployment_options_find(&all, "appendonly");
    bool has = save == NULL || save[0] || (log && strcasecmp(log, "yes") == 0);
    deployment_options_deinit(&all);
    return has;
}

void includes_read_configuration(const char *folder, struct deployment_options *out) {
    struct buf path = {0};
    buf_printf(&path, "%s/" MACHINE_CONF_NAME, folder);
    add_file(&(struct expansion){.folder = folder, .out = out}, buf_cstr(&path));
    buf_deinit(&path);
}

/* --- lines that override the deployment file --- */

/* A former redis.conf has several derived options, with values that change nothing. */
static bool is_harmless(const char *name, const char *value, const char *rendered) {
    if (strcmp(name, "dir") == 0 && (strcmp(value, ".") == 0 || strcmp(value, "./") == 0)) return true;
    if (strcmp(name, "pidfile") == 0 || strcmp(name, "supervised") == 0) return true;
    if (strcmp(name, "daemonize") == 0) return strcasecmp(value, "no") == 0;
    return strcmp(value, rendered ? rendered : "") == 0;
}

/* Whether the line is included, and gives the user `default` another password than the password file. */
static bool replaces_password(const struct deployment *d, enum process_kind kind,
                              const struct deployment_option *o) {
    const char *password = deployment_password(d, kind);
    struct users parsed = {0};
    struct conf_error err;
    struct conf_line line;
    for (unsigned i = 0; i < d->options[kind].count; i++)
        if (strcmp(d->options[kind].all[i].value, o->value) == 0) return false;
    if (!password || strcmp(o->name, "user") != 0 || !conf_line_split(slice_of(o->value), &line))
        return false;
    if (line.count) (void)users_declare(&parsed, line.word, line.count, true, &err);
    const struct acl_user *user = users_find(&parsed, SLICE("default"));
    bool replaces = user && (user->any_password || !acl_user_accepts(user, slice_of(password)));
    users_clear(&parsed);
    conf_line_deinit(&line);
    return replaces;
}

bool includes_find_override(const struct deployment *d, enum process_kind kind, const char *folder,
                            const struct deployment_options *rendered, struct buf *out) {
    struct deployment_options all = {0};
    includes_expand(d, kind, folder, &all);
    for (unsigned i = 0; i < all.count && out->len == 0; i++) {
        const char *name = all.all[i].name, *source = deployment_derived_from(kind, name);
        if (source &&
            !is_harmless(name, deployment_options_find(&all, name), deployment_options_find(rendered, name)))
            buf_printf(out, "%s:%u: an included file overrides '%s', which %s sets", d->path, all.all[i].line,
                       name, source);
        else if (replaces_password(d, kind, &all.all[i]))
            buf_printf(out, "%s:%u: an included line 'user default' overrides 'password-file'", d->path,
                       all.all[i].line);
    }
    deployment_options_deinit(&all);
    return out->len > 0;
}

/* Release 0.3.0 wrote no label. */
bool includes_may_override(struct io *io, const char *folder) {
    struct buf old = {0};
    io_private_file_read(io, folder, MACHINE_CONF_NAME, &old);
    const char *text = buf_cstr(&old);
    bool may = strstr(text, strstr(text, CONF_LABEL_MARK) ? "\n" INCLUDES_OVERRIDE_MARK : "\ninclude ");
    buf_deinit(&old);
    return may;
}
