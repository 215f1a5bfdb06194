/* CLIENT LIST separates its fields with spaces and its clients with newlines, so a name may hold only
 * printable ASCII without spaces. */
#include "common/connection/client_names.h"
#include "common/base/mem.h"
#include "common/connection/added_fields.h"

void client_names_deinit(struct client_names *names) {
    mem_free(names->name);
    mem_free(names->lib_name);
    mem_free(names->lib_ver);
    *names = (struct client_names){0};
}

static bool check(struct slice what, struct slice text, struct resp_writer *w) {
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] >= '!' && text.ptr[i] <= '~') continue;
        resp_errorf(w, "ERR %.*s cannot contain spaces, newlines or special characters.", (int)what.len,
                    what.ptr);
        return false;
    }
    return true;
}

static void replace(char **field, struct slice text) {
    mem_free(*field);
    *field = text.len ? mem_strndup(text.ptr, text.len) : NULL;
}

bool client_name_check(struct slice name, struct resp_writer *w) {
    return check(SLICE("Client names"), name, w);
}

void client_name_set(struct client_names *names, struct slice name) {
    replace(&names->name, name);
}

void client_run_getname(const struct client_names *names, struct resp_writer *w) {
    if (names->name)
        resp_bulk_cstr(w, names->name);
    else
        resp_null(w);
}

void client_run_setname(struct client_names *names, const struct slice *argv, struct resp_writer *w) {
    if (!client_name_check(argv[2], w)) return;
    client_name_set(names, argv[2]);
    resp_ok(w);
}

void client_run_setinfo(struct client_names *names, const struct slice *argv, struct resp_writer *w) {
    bool is_name = slice_is(argv[2], "lib-name");
    if (!is_name && !slice_is(argv[2], "lib-ver")) {
        resp_errorf(w, "ERR Unrecognized option '%.*s'", slice_shown(argv[2]), argv[2].ptr);
        return;
    }
    if (!check(argv[2], argv[3], w)) return;
    replace(is_name ? &names->lib_name : &names->lib_ver, argv[3]);
    names->misread_fields = library_quirks(names->lib_name, names->lib_ver) & ADDED_FIELDS;
    resp_ok(w);
}
