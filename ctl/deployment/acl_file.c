/* A relative path begins at the process's folder. The process itself reports invalid `user` lines. */
#include "ctl/deployment/acl_file.h"
#include "common/conf/conf_posix.h"
#include "common/conf/conf_words.h"
#include "common/io/io_private_file.h"
#include "ctl/deployment/includes.h"

#define DEFAULT SLICE("default")

static bool has_all_channels(const struct deployment_options *options) {
    const char *value = deployment_options_find(options, "acl-pubsub-default");
    return value && slice_is(slice_of(value), "allchannels");
}

static bool find_path(const struct deployment_options *options, const char *folder, struct buf *out) {
    const char *path = deployment_options_find(options, "aclfile");
    if (path == NULL || path[0] == '\0') return false;
    if (path[0] != '/') buf_printf(out, "%s/", folder);
    buf_append_str(out, path);
    return true;
}

static void set_passwords(struct acl_user *user, const struct texts *passwords) {
    acl_user_set_password(user, SLICE(""));
    for (size_t i = 0; i < passwords->count; i++) {
        struct buf rule = {0};
        buf_printf(&rule, ">%s", passwords->items[i].bytes);
        (void)acl_user_rule(user, buf_slice(&rule), true);
        buf_deinit(&rule);
    }
}

void file_users_read(struct file_users *out, const struct machine *m, const struct local_process *local) {
    const struct texts *passwords = &m->deployment->passwords[local->kind];
    struct deployment_options all = {0};
    struct buf text = {0};
    struct conf_error err;
    struct conf_line line;
    bool absent;
    *out = (struct file_users){.lacks_include =
                                   !includes_expand(m->deployment, local->kind, local->folder, &all)};
    bool all_channels = has_all_channels(&all);
    for (unsigned i = 0; i < all.count; i++) {
        bool is_role = strcmp(all.all[i].name, "role") == 0;
        if ((!is_role && strcmp(all.all[i].name, "user") != 0) ||
            !conf_line_split(slice_of(all.all[i].value), &line))
            continue;
        if (line.count)
            (void)(is_role ? users_declare_role : users_declare)(&out->users, line.word, line.count,
                                                                 all_channels, &err);
        conf_line_deinit(&line);
    }
    if (find_path(&all, local->folder, &out->path) &&
        !conf_file_read(&conf_posix_files, buf_cstr(&out->path), &text, &absent, &err))
        buf_printf(&out->error, "%s: %s. ", buf_cstr(&out->path), err.text);
    (void)users_parse(&out->users, conf_file_text(&text), buf_cstr(&out->path), all_channels, &out->error);
    out->names_default = users_find(&out->users, DEFAULT);
    if (!out->names_default) users_import(&out->users, SLICE("user default on nopass ~* &* +@all"));
    if (passwords->count) set_passwords(users_find(&out->users, DEFAULT), passwords);
    deployment_options_deinit(&all);
    buf_deinit(&text);
}

void file_users_deinit(struct file_users *u) {
    users_clear(&u->users);
    buf_deinit(&u->path);
    buf_deinit(&u->error);
}

/* Appends the line, and returns whether it has changed. */
static bool copy_line(const struct texts *passwords, bool all_channels, struct slice line, struct buf *out) {
    struct users parsed = {0};
    struct buf before = {0}, after = {0}, scratch = {0};
    (void)users_parse(&parsed, line, "", all_channels, &scratch);
    struct acl_user *user = users_find(&parsed, DEFAULT);
    if (user) {
        acl_user_describe(user, &before);
        set_passwords(user, passwords);
        acl_user_describe(user, &after);
    }
    bool differs = user && !slice_eq(buf_slice(&before), buf_slice(&after));
    buf_append_slice(out, differs ? buf_slice(&after) : line);
    buf_append_char(out, '\n');
    buf_deinit(&before);
    buf_deinit(&after);
    buf_deinit(&scratch);
    users_clear(&parsed);
    return differs;
}

bool acl_file_set_passwords(struct machine *m, const struct local_process *local) {
    struct deployment_options all = {0};
    struct buf path = {0}, folder = {0}, text = {0}, edited = {0};
    includes_expand(m->deployment, local->kind, local->folder, &all);
    bool has_file = find_path(&all, local->folder, &path), all_channels = has_all_channels(&all),
         differs = false;
    deployment_options_deinit(&all);
    if (!has_file) return true;
    const char *slash = strrchr(buf_cstr(&path), '/'), *name = slash + 1;
    buf_append(&folder, path.ptr, slash == path.ptr ? 1 : (size_t)(slash - path.ptr));
    if (io_private_file_read(m->ctl->link.io, buf_cstr(&folder), name, &text) != 0) buf_clear(&text);
    for (struct slice rest = conf_file_text(&text); rest.len;)
        differs |=
            copy_line(&m->deployment->passwords[local->kind], all_channels, conf_take_line(&rest), &edited);
    bool ok =
        !differs || (machine_prepare(m) && machine_write(m, buf_cstr(&folder), name, buf_slice(&edited)));
    if (ok && differs)
        ctl_say(m->ctl, "The user default in %s now has the deployment's passwords.\n", path.ptr);
    buf_deinit(&path);
    buf_deinit(&folder);
    buf_deinit(&text);
    buf_deinit(&edited);
    return ok;
}
