/* The record's line of applied files decides, so machines that join later agree with the others. There is no
 * such line during the creation, or after the record was rebuilt. Then this machine's configurations decide.
 * They also do after an `apply` of an earlier release, which drops `aof-default` from that line. */
#include "ctl/deployment/aof_default.h"
#include "common/base/mem.h"
#include "common/io/io_private_file.h"
#include "ctl/deployment/applied_files.h"
#include "ctl/deployment/existence.h"
#include "ctl/deployment/label.h"

struct marks {
    unsigned marked, unmarked;
};

static struct marks count_configurations(const struct machine *m) {
    struct processes list = machine_list_folders(m);
    struct marks marks = {0};
    for (unsigned i = 0; i < list.count; i++) {
        struct local_process local;
        struct buf text = {0};
        machine_process(m, list.all[i].kind, list.all[i].port, &local);
        io_private_file_read(m->ctl->link.io, local.folder, MACHINE_CONF_NAME, &text);
        bool is_marked = strstr(buf_cstr(&text), "\n" LABEL_AOF_DEFAULT " ");
        marks.marked += is_marked;
        marks.unmarked += !is_marked;
        buf_deinit(&text);
    }
    mem_free(list.all);
    return marks;
}

/* A new machine marks its configurations until it has found the record, also that of an older deployment. */
static bool is_on_here(const struct machine *m, const struct record *r, bool has_applied) {
    struct buf note = {0};
    struct marks marks = count_configurations(m);
    bool has_seen_record = existence_is_remembered(m, &note);
    buf_deinit(&note);
    if (has_applied) return has_seen_record && marks.marked && marks.unmarked == 0;
    bool is_first_start = !(r && r->group_count) && marks.unmarked == 0 && !has_seen_record;
    return marks.marked || is_first_start;
}

bool aof_default_is_on(const struct machine *m, const struct record *r) {
    struct applied_files applied = {0};
    if (r) applied_files_read(&applied, r);
    bool is_on = applied.has_aof_default || is_on_here(m, r, applied.salt[0]);
    applied_files_deinit(&applied);
    return is_on;
}
