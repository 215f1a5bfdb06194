/* A container's own layer is its root file system. Any other mount is the user's choice. */
#include "ctl/deployment/image.h"
#include <glob.h>
#include <limits.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define VOLUME_VARIABLE "TORC_VOLUME"

const char *image_volume(void) {
    const char *volume = getenv(VOLUME_VARIABLE);
    return volume && volume[0] == '/' ? volume : NULL;
}

bool image_is_in_use(void) {
    return image_volume() != NULL;
}

static bool is_within(const char *path, const char *folder) {
    size_t len = strlen(folder);
    return strncmp(path, folder, len) == 0 && (path[len] == '\0' || path[len] == '/');
}

static bool is_server_folder(const char *path, const char *folder) {
    return is_within(path, folder) && strncmp(path + strlen(folder), "/server-", strlen("/server-")) == 0;
}

/* Whether a file system is mounted at the folder, above it, or at a server's folder in it. The root does not
 * match, because its name ends with a slash. */
static bool has_mount(const char *folder) {
    FILE *mounts = setmntent("/proc/self/mounts", "re");
    bool has = false;
    for (const struct mntent *mount; mounts && !has && (mount = getmntent(mounts));)
        has = is_within(folder, mount->mnt_dir) || is_server_folder(mount->mnt_dir, folder);
    if (mounts) endmntent(mounts);
    return has;
}

static bool has_servers(const char *folder) {
    char pattern[PATH_MAX];
    glob_t found;
    snprintf(pattern, sizeof(pattern), "%s/server-[0-9]*", folder);
    bool has = glob(pattern, 0, NULL, &found) == 0;
    globfree(&found);
    return has;
}

/* A mount that is added later must not hide the deployment in the volume. */
const char *image_lasting_folder(const char *folder) {
    const char *volume = image_volume();
    if (volume == NULL) return folder;
    return has_mount(folder) && (has_servers(folder) || !has_servers(volume)) ? folder : volume;
}
