/* `up` marks each configuration with the path of its machine's file (see certificates.h). */
#include "ctl/apply/certificates.h"
#include "common/base/mem.h"
#include "ctl/deployment/label.h"

/* Drops "." and "..", which depend on how the file was named to torc-ctl. */
static const char *normalise(const char *path, struct buf *out) {
    while (*path) {
        struct slice part = {path, strcspn(path, "/")};
        path += part.len + (path[part.len] == '/');
        if (slice_is(part, "..")) {
            if (out->len) out->len = (size_t)(strrchr(buf_cstr(out), '/') - out->ptr);
        } else if (part.len && !slice_is(part, ".")) {
            buf_printf(out, "/%.*s", (int)part.len, part.ptr);
        }
    }
    return buf_cstr(out);
}

static bool is_same_path(const char *one, const char *other) {
    struct buf texts[2] = {0};
    bool is_same = strcmp(normalise(one, &texts[0]), normalise(other, &texts[1])) == 0;
    buf_deinit(&texts[0]);
    buf_deinit(&texts[1]);
    return is_same;
}

static bool ends_with_path(const char *path, const char *end) {
    if (strlen(path) <= strlen(end)) return false;
    const char *rest = path + strlen(path) - strlen(end);
    return rest[-1] == '/' && strcmp(rest, end) == 0;
}

/* Release 0.3.0 has left no mark. Then any folder matches, and a new path begins where it does here. */
static void locate(struct apply *a, const struct layout_process *p, const char *file, const char *written,
                   struct deployment_option *option) {
    struct buf actual = {0}, wanted = {0};
    const char *slash = strrchr(file, '/');
    if (slash) buf_append(&wanted, file, (size_t)(slash + 1 - file));
    buf_append_str(&wanted, slash ? written : option->value);
    process_get_option(a, p, option->name, &actual);
    bool matches = slash ? is_same_path(buf_cstr(&actual), buf_cstr(&wanted))
                         : ends_with_path(buf_cstr(&actual), written);
    mem_free(option->value);
    option->value = mem_strdup(buf_cstr(matches ? &actual : &wanted));
    buf_deinit(&actual);
    buf_deinit(&wanted);
}

void certificates_locate(struct apply *a, const struct layout_process *p, struct slice label,
                         struct deployment_options *options) {
    static const char *const names[] = {"tls-cert-file", "tls-key-file", "tls-ca-cert-file"};
    struct buf mark = {0};
    const char *file = p->machine == a->machine.index && !a->options.no_local
                           ? a->d->path
                           : label_read_mark(label, LABEL_FILE_PATH, &mark);
    for (struct deployment_option *o = options->all; o < options->all + options->count; o++)
        for (size_t i = 0; i < CONF_COUNT(names); i++)
            if (o->line == 0 && strcmp(o->name, names[i]) == 0 && a->d->tls.written[i][0] != '/')
                locate(a, p, file, a->d->tls.written[i], o);
    buf_deinit(&mark);
}
