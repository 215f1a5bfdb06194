/* The folder of the append-only file: what makes its files and names durable, in the right order. Blocking:
 * for boot and for helper threads. Every error is a negative errno. */
#ifndef TORC_PERSIST_AOF_FILES_H
#define TORC_PERSIST_AOF_FILES_H

#include "common/base/log.h"
#include "common/base/slice.h"
#include "common/io/io_file.h"
#include "server/persist/aof/aof_manifest.h"

struct aof_place {
    struct io *io;  /* borrowed */
    char *root;     /* `dir` */
    char *folder;   /* `dir`/`appenddirname` */
    char *prefix;   /* `appendfilename` */
    char *manifest; /* name of the manifest, within the folder */
};

void aof_place_init(struct aof_place *p, struct io *io, const char *root, const char *folder,
                    const char *prefix);
void aof_place_deinit(struct aof_place *p);
/* folder/name; the caller's. */
char *aof_path(const char *folder, const char *name);
/* The same of a file that may be elsewhere, through links. */
char *aof_real_path(const struct aof_place *p, const char *name);
/* The manifest that was read may be a link to one with its files elsewhere (aof_follow.c): then the place
 * becomes that one. */
bool aof_place_forward(struct aof_place *p, const struct aof_manifest *m);
/* Whether the manifest is a link that leads nowhere; where to is appended. */
bool aof_place_is_lost(const struct aof_place *p, struct buf *target);

/* Makes the folder, if it is not there. */
int aof_folder_make(const struct aof_place *p);
/* A descriptor of a new and empty file with this content, synced; its name is durable once the folder is. A
 * file of that name, which nobody can refer to, is emptied. */
int aof_file_create(const struct aof_place *p, const char *name, struct slice content);
/* *size is that of what stands in it, without the room at its end. */
int aof_file_open(const struct aof_place *p, const char *name, int64_t *size);
/* The same, but a file that cannot be written is opened read-only. */
int aof_file_open_to_read(const struct aof_place *p, const char *name, int64_t *size);
/* The manifest takes the place of the old one, and all names of the folder are durable. */
int aof_manifest_store(const struct aof_place *p, const struct aof_manifest *m);
/* The same; sets *unknown if the new manifest has its name, but the folder could not be synced: a start may
 * find this one or the one before, so both have to be true. */
int aof_manifest_store_or(const struct aof_place *p, const struct aof_manifest *m, bool *unknown);
/* The manifest that is there, if any, is kept under another name, which is logged: what it names is not
 * loaded, and not deleted. */
int aof_manifest_set_aside(const struct aof_place *p, struct logger *log);
/* A copy of the file at `path`, synced; its name is durable once the folder is. */
int aof_file_copy(const struct aof_place *p, const char *path, const char *name);
/* Reads the file; -ENOENT: there is none. */
int aof_read_whole(const struct aof_place *p, const char *name, struct buf *out);
/* Reads the manifest into an empty one, which stays so if there is none. NULL, or why it cannot be read. */
const char *aof_manifest_load(const struct aof_place *p, struct aof_manifest *m);
/* Removes the obsolete files; a name that is gone already is fine. */
void aof_obsolete_delete(const struct aof_place *p, const struct aof_manifest *m);
/* Copies [from, size) of a file to another one beside it, synced, and cuts it off. */
int aof_set_aside(const struct aof_place *p, const char *name, const char *aside, int64_t from, int64_t size);

#endif
