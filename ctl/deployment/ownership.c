/* Only the processes' own files, whose names begin with "torc", count: the operator may keep others beside
 * them. */
#include "ctl/deployment/ownership.h"
#include "common/base/mem.h"
#include "ctl/core/advice.h"
#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#define OWN_PREFIX "torc"

static bool has_unreadable_file(const char *path) {
    bool has = false;
    struct stat file;
    DIR *folder = opendir(path);
    if (folder == NULL) return false;
    for (const struct dirent *entry; !has && (entry = readdir(folder));)
        has = strncmp(entry->d_name, OWN_PREFIX, strlen(OWN_PREFIX)) == 0 &&
              fstatat(dirfd(folder), entry->d_name, &file, 0) == 0 && file.st_uid != geteuid() &&
              faccessat(dirfd(folder), entry->d_name, R_OK, AT_EACCESS) != 0;
    closedir(folder);
    return has;
}

bool ownership_check(struct machine *m) {
    struct processes list = machine_list_folders(m);
    struct buf word = {0};
    bool ok = true;
    advice_append_word(&word, m->folder);
    for (unsigned i = 0; ok && i < list.count; i++) {
        struct local_process local;
        struct stat folder;
        machine_process(m, list.all[i].kind, list.all[i].port, &local);
        if (geteuid() == 0 && stat(local.folder, &folder) == 0 && folder.st_uid != 0) {
            ctl_say(m->ctl,
                    "Warning: %s belongs to another user, but the processes will run as root. Before that "
                    "user starts them again, stop them and run 'chown -R %u %s'.\n",
                    local.folder, (unsigned)folder.st_uid, buf_cstr(&word));
            break;
        }
        if (has_unreadable_file(local.folder))
            ok = ctl_error(m->ctl,
                           "%s has files of another user, such as an 'up' as root leaves. Run 'chown -R %u "
                           "%s' as root, and repeat this command",
                           local.folder, (unsigned)geteuid(), buf_cstr(&word));
    }
    buf_deinit(&word);
    mem_free(list.all);
    return ok;
}
