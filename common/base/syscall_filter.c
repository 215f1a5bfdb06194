/* See syscall_filter.h. */
#include "common/base/syscall_filter.h"
#include <sys/prctl.h>
#include <unistd.h>

bool syscall_filter_is_active(void) {
    return prctl(PR_GET_SECCOMP) > 0;
}

/* chown is in @privileged. Root calls it even under a filter, since containers have one and the old owner
 * would lose the file. Any other user could at most change the group. */
void syscall_filter_copy_owner(const char *path, const struct stat *old) {
    struct stat now;
    if (stat(path, &now) != 0 || (now.st_uid == old->st_uid && now.st_gid == old->st_gid)) return;
    if (geteuid() == 0 || !syscall_filter_is_active()) (void)!lchown(path, old->st_uid, old->st_gid);
}
