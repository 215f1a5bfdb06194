/* Another user's file need not be an obstacle, so it is looked for only after a start has failed. */
#include "ctl/deployment/ownership.h"
#include "ctl/core/advice.h"
#include <ftw.h>
#include <sys/stat.h>
#include <unistd.h>

#define OPEN_FOLDERS_MAX 4

static void print_remedy(const char *folder, uid_t owner, struct buf *out) {
    buf_printf(out, "'chown -R %u ", (unsigned)owner);
    advice_append_word(out, folder);
    buf_append_char(out, '\'');
}

void ownership_warn(const struct ctl *c, const char *folder) {
    struct stat found;
    struct buf remedy = {0};
    if (geteuid() != 0 || stat(folder, &found) != 0 || found.st_uid == 0) return;
    print_remedy(folder, found.st_uid, &remedy);
    ctl_say(c,
            "Warning: %s belongs to another user, but the processes will run as root. Before that user "
            "starts them, stop them and run %s.\n",
            folder, buf_cstr(&remedy));
    buf_deinit(&remedy);
}

static int is_unusable(const char *path, const struct stat *file, int type, struct FTW *position) {
    if (type == FTW_NS || type == FTW_SL || strcmp(path + position->base, "lost+found") == 0) return false;
    return file->st_uid != geteuid() && access(path, R_OK | W_OK) != 0;
}

void ownership_explain(const char *folder, struct buf *out) {
    if (geteuid() == 0 || nftw(folder, is_unusable, OPEN_FOLDERS_MAX, FTW_PHYS) <= 0) return;
    buf_append_str(out,
                   ". The folder has files of another user, such as an 'up' as root leaves. As root, run ");
    print_remedy(folder, geteuid(), out);
}
