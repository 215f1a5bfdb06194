/* The record's history decides, so machines that join later agree with the others. There is no history during
 * the creation, or after the record was rebuilt. Then this machine's configurations decide. */
#include "ctl/deployment/aof_default.h"
#include "common/base/mem.h"
#include "common/io/io_private_file.h"
#include "ctl/deployment/existence.h"
#include "ctl/deployment/history.h"
#include "ctl/deployment/label.h"

static bool has_marked_configuration(const struct machine *m) {
    struct processes list = machine_list_folders(m);
    bool is_marked = false;
    for (unsigned i = 0; !is_marked && i < list.count; i++) {
        struct local_process local;
        struct buf text = {0};
        machine_process(m, list.all[i].kind, list.all[i].port, &local);
        io_private_file_read(m->ctl->link.io, local.folder, MACHINE_CONF_NAME, &text);
        is_marked = strstr(buf_cstr(&text), "\n" LABEL_AOF_DEFAULT " ");
        buf_deinit(&text);
    }
    mem_free(list.all);
    return is_marked;
}

static bool is_first_start(const struct machine *m, const struct record *r) {
    struct buf note = {0};
    bool has_trace = (r && r->group_count) || machine_has_folders(m) || existence_is_remembered(m, &note);
    buf_deinit(&note);
    return !has_trace;
}

bool aof_default_is_on(const struct machine *m, const struct record *r) {
    struct history history = {0};
    if (r) history_read(&history, r);
    bool is_on =
        history.salt[0] ? history.has_aof_default : has_marked_configuration(m) || is_first_start(m, r);
    history_deinit(&history);
    return is_on;
}
