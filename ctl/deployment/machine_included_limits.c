/* The note is a file in the server's folder, with lines as in a configuration. */
#include "common/backup/moments.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/io/io_private_file.h"
#include "ctl/deployment/includes.h"
#include "ctl/deployment/machine.h"
#include <stdio.h>
#include <unistd.h>

#define NOTE_NAME "torc.limits"
#define REACH_MS  1000

static const char *const names[] = {"maxmemory", "maxdisk", "appendonly", "save", "history", NULL};

static void ask_values(struct ctl_link *link, struct buf *out) {
    struct buf value = {0};
    for (const char *const *name = names; *name; name++) {
        if (ctl_field(ctl_reply_bytes(ctl_command(link, "CONFIG", "GET", *name, NULL)), *name, &value)[0])
            buf_printf(out, "%s \"%s\"\n", *name, buf_cstr(&value));
    }
    buf_deinit(&value);
}

void machine_note_included_limits(struct machine *m) {
    if (m->index < 0 || deployment_option(m->deployment, PROCESS_SERVER, "include") == NULL) return;
    struct processes list = machine_list_folders(m);
    struct ctl_link link;
    ctl_server_link_init(m->ctl, &link);
    for (unsigned i = 0; i < list.count; i++) {
        const struct layout_process *p = &list.all[i];
        struct local_process local;
        struct buf note = {0};
        if (p->kind != PROCESS_SERVER || !ctl_link_reach(&link, machine_address(m, p).text, REACH_MS))
            continue;
        machine_process(m, p->kind, p->port, &local);
        ask_values(&link, &note);
        if (note.len && !machine_write(m, local.folder, NOTE_NAME, buf_slice(&note))) {
            ctl_say(m->ctl, "Warning: %s. An edited included file takes effect at the next start.\n",
                    m->ctl->error);
            m->ctl->error[0] = '\0';
        }
        buf_deinit(&note);
    }
    ctl_link_deinit(&link);
    mem_free(list.all);
}

/* More protects the data better. */
static int64_t protection(const char *name, const char *value) {
    int64_t bytes;
    if (strcmp(name, "appendonly") == 0) return strcasecmp(value, "yes") == 0;
    if (strcmp(name, "save") == 0) return value[0] != '\0';
    if (strcmp(name, "history") == 0) return span_seconds(value);
    if (!num_parse_memory(value, strlen(value), &bytes)) return INT64_MAX;
    return bytes == 0 && strcmp(name, "maxmemory") == 0 ? INT64_MAX : bytes;
}

/* NULL unless an included line has the last word. */
static const char *included_value(const struct deployment *d, const struct deployment_options *all,
                                  const char *name) {
    const char *value = deployment_options_find(all, name),
               *given = deployment_option(d, PROCESS_SERVER, name);
    return value && given && strcmp(value, given) == 0 ? NULL : value;
}

/* The append-only file makes up for save points, and `save ""` also ends its default. */
static const char *value_to_judge(const struct deployment *d, const struct deployment_options *all,
                                  const char *name) {
    const char *appends = deployment_options_find(all, "appendonly"), *save = included_value(d, all, "save");
    if (strcmp(name, "save") == 0 && appends && protection("appendonly", appends)) return NULL;
    if (strcmp(name, "appendonly") == 0 && appends == NULL && save && save[0] == '\0') return "no";
    return included_value(d, all, name);
}

void machine_keep_included_limits(const struct machine *m, const struct local_process *server,
                                  struct deployment_options *options) {
    struct deployment_options all = {0};
    struct buf note = {0}, former = {0};
    char path[PATH_MAX + sizeof(NOTE_NAME)];
    unsigned count = options->count;
    if (!m->is_file_accepted && io_private_file_read(m->ctl->link.io, server->folder, NOTE_NAME, &note) == 0)
        includes_expand(m->deployment, PROCESS_SERVER, server->folder, &all);
    for (const char *const *name = names; *name; name++) {
        const char *value = value_to_judge(m->deployment, &all, *name);
        buf_clear(&former);
        if (value && render_read_value(&note, *name, &former)[0] &&
            protection(*name, value) < protection(*name, buf_cstr(&former)))
            deployment_options_add(options, *name, buf_cstr(&former), 0); /* the last line wins */
    }
    snprintf(path, sizeof(path), "%s/" NOTE_NAME, server->folder);
    if (options->count == count) unlink(path);
    deployment_options_deinit(&all);
    buf_deinit(&note);
    buf_deinit(&former);
}
