/* Runs the program with --print-options (see program.h). */
#include "ctl/apply/program.h"
#include "common/conf/conf_describe.h"
#include "ctl/deployment/subprocess.h"
#include <limits.h>
#include <unistd.h>

bool program_describe(enum process_kind kind, struct slice configuration, struct buf *out) {
    char own[PATH_MAX];
    struct buf path = {0};
    ssize_t len = readlink("/proc/self/exe", own, sizeof(own));
    while (len > 0 && own[len - 1] != '/')
        len--;
    buf_printf(&path, "%.*storc-%s", (int)(len < 0 ? 0 : len), own, process_kind_name(kind));
    bool ok = subprocess_capture((const char *[]){buf_cstr(&path), "-", CONF_DESCRIBE_FLAG, NULL},
                                 configuration, out);
    buf_deinit(&path);
    return ok;
}
