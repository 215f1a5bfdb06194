/* Other lines stay as they are. The process itself reports a file that is unreadable or invalid. */
#include "ctl/deployment/acl_file.h"
#include "common/acl/users.h"
#include "common/base/split.h"
#include "common/io/io_private_file.h"

/* Appends the line, and returns whether it has changed. */
static bool copy_line(const struct deployment *d, enum process_kind kind, struct slice line,
                      struct buf *out) {
    const struct texts *passwords = &d->passwords[kind];
    const char *channels = deployment_option(d, kind, "acl-pubsub-default");
    struct users parsed = {0};
    struct buf before = {0}, after = {0}, scratch = {0};
    (void)users_parse(&parsed, line, "", channels && slice_is(slice_of(channels), "allchannels"), &scratch);
    struct acl_user *user = users_find(&parsed, SLICE("default"));
    if (user) {
        acl_user_describe(user, &before);
        acl_user_set_password(user, SLICE(""));
        for (size_t i = 0; i < passwords->count; i++) {
            buf_clear(&scratch);
            buf_printf(&scratch, ">%s", passwords->items[i].bytes);
            (void)acl_user_rule(user, buf_slice(&scratch), true);
        }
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
    const char *path = deployment_option(m->deployment, local->kind, "aclfile");
    if (path == NULL) return true;
    const char *slash = strrchr(path, '/'), *name = slash ? slash + 1 : path;
    struct buf folder = {0}, text = {0}, edited = {0};
    bool differs = false;
    if (path[0] != '/') buf_printf(&folder, "%s%s", local->folder, slash ? "/" : "");
    if (slash) buf_printf(&folder, "%.*s", slash == path ? 1 : (int)(slash - path), path);
    if (io_private_file_read(m->ctl->link.io, buf_cstr(&folder), name, &text) != 0) buf_clear(&text);
    for (struct slice rest = buf_slice(&text); rest.len;)
        differs |= copy_line(m->deployment, local->kind, slice_take_until(&rest, '\n'), &edited);
    bool ok =
        !differs || (machine_prepare(m) && machine_write(m, buf_cstr(&folder), name, buf_slice(&edited)));
    if (ok && differs)
        ctl_say(m->ctl, "The user default in %s/%s now has the deployment's passwords.\n", buf_cstr(&folder),
                name);
    buf_deinit(&folder);
    buf_deinit(&text);
    buf_deinit(&edited);
    return ok;
}
