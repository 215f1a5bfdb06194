/* What the files of the append-only file share. */
#ifndef TORC_PERSIST_AOF_INT_H
#define TORC_PERSIST_AOF_INT_H

#include "server/persist/aof/aof.h"

/* A primary's writes wait once this many bytes wait for the disk. */
#define AOF_UNWRITTEN_MAX (64 << 20)

/* --- aof.c --- */
/* Begins or ends journaling. Between units. */
void aof_listen(struct aof *a, bool on);
/* The policy that counts now. */
void aof_apply_policy(struct aof *a);
/* The disk refused something that clients were promised, or will be. */
void aof_suspend(struct aof *a, const char *what, int error);
/* The files do not make up what is in memory any more. */
void aof_unpublish(struct aof *a);
/* Clients may rely on the file from now on. */
void aof_promise(struct aof *a);
/* The manifest takes the place of the module's. Taken: *next is empty afterwards. */
void aof_manifest_take(struct aof *a, struct aof_manifest *next);
/* The descriptor of the increment that was written until now goes; a helper closes it. */
void aof_replace_file(struct aof *a, int fd);
/* The journal goes on in the manifest's last increment, `size` bytes long, which a->fd has open. */
void aof_open_journal(struct aof *a, int64_t size);
/* The files are this server's alone from now on. False: *why tells whose they are. */
bool aof_lock(struct aof *a, struct buf *why);
bool aof_is_sound(const struct aof *a);  /* the journal has a file that it may go on with */
bool aof_keeps_own_point(struct aof *a); /* the files must not get the stream's present position */

bool aof_lock_at_start(struct aof *a); /* false: logged */

/* --- aof_start.c --- */
/* While a->adoption is under way: false: it failed, and was logged. It ends with a->load. */
bool aof_adoption_step(struct aof *a);
void aof_adoption_free(struct aof *a); /* with no job out */
bool aof_adoption_is_idle(const struct aof *a);
/* Call it before files are made from memory in a folder that was not locked. It keeps the folder's files from
 * being overwritten, and sets aside those that have lost their manifest. Needs the lock. Blocks. */
void aof_meet_folder(struct aof *a);
/* All is loaded: is the snapshot, which was not, worth keeping? */
void aof_meet_snapshot(struct aof *a);

/* --- aof_checkpoint.c --- */
struct aof_checkpoint;
/* For `checkpoint` of struct persist. */
bool aof_checkpoint_make(void *aof, struct buf *text);
/* Whether the snapshot that the start found has a checkpoint in the files of the manifest. Blocks. */
bool aof_checkpoint_find(const struct aof *a, struct aof_checkpoint *out);
/* Whether that snapshot has such a checkpoint, and no command follows the checkpoint. Blocks. */
bool aof_checkpoint_has_all_writes(const struct aof *a);

/* --- aof_follow.c --- */
/* The start found that the files are elsewhere, and a->place is that: brings them to `dir`, or stays there.
 * False: another server has them, which *why names. */
bool aof_come_home(struct aof *a, struct buf *why);

/* --- aof_rewrite.c --- */
/* At the end of a turn: begins what is wanted and possible. The loop steps the walk. */
void aof_rewrite_turn(struct aof *a);
/* Ends the one under way, if any, without a result; it may need further turns to be gone. */
void aof_rewrite_abort(struct aof *a, const char *reason);
/* The journal cannot write: a rewrite that waits for its last group does not. */
void aof_rewrite_meets_failure(struct aof *a);
bool aof_rewrite_is_aborted(
    const struct aof *a); /* the one under way: it is cleaned up, another may be asked for */
/* There is one under way that makes an increment, too. */
bool aof_rewrite_has_increment(const struct aof *a);
bool aof_rewrite_stores_manifest(const struct aof *a);  /* a helper thread has a copy of the manifest */
void aof_rewrite_remove_leftovers(const struct aof *a); /* at the start, with the lock */
void aof_rewrite_sealed(struct aof *a);
void aof_rewrite_rotated(struct aof *a);
int64_t aof_rewrite_seconds(const struct aof *a); /* of the one under way; -1: none */

/* --- aof_watch.c --- */
/* The journal goes on in this file. */
void aof_watch_begin(struct aof *a, const char *path);
void aof_watch_end(struct aof *a);
/* Whether a start would find what was written. */
bool aof_in_place(void *aof);
/* It would not: the files are made anew. */
void aof_is_lost(struct aof *a);

/* --- aof_gap.c --- */
/* Call it at the end of a turn in the state AOF_ON, after the journal's turn. */
void aof_gap_turn(struct aof *a);

/* --- aof_obsolete.c --- */
/* At the end of a turn, while gc_wanted. */
void aof_obsolete_turn(struct aof *a);

/* --- aof_info.c --- */
void aof_register_info(void *a, struct info_registry *registry);

/* --- options --- */
bool aof_apply_appendonly(void *owner, struct conf_error *err);

#endif
