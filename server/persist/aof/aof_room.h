/* Room in the append-only file: blocks that are there, written and durable, before groups need them.
 *
 *      … last group │#----------\n … #----------\n#ROOM:8192-----\n│ the next room, or what others append
 *                   └──────────────── nobody reads this ───────────┘
 *
 * An append that is to be durable costs a disk two writes: the bytes, and the journal of the file system,
 * which has to know that the file grew. A group that overwrites room costs one, without buffers, and on the
 * ring without a thread that waits for it. (Measured on ext4: 137 µs and 16 µs of CPU instead of 157 and 44
 * for 200 bytes, 133 and 16 instead of 267 and 76 for 4 KiB.)
 *
 * Room consists of lines that begin with '#', which Redis skips. Only groups that are synced by themselves go
 * there, one at a time, and no group crosses its end: so whatever a power cut leaves of a group, the reader
 * sees lines that do not lead to the last one, and takes nothing behind them for commands. */
#ifndef TORC_PERSIST_AOF_ROOM_H
#define TORC_PERSIST_AOF_ROOM_H

#include "common/base/slice.h"
#include "common/io/io_file.h"

struct aof_room {
    struct io *io;
    void (*made)(struct aof_room *room); /* a job is over: more room, or none to be had */
    int plain_fd;                        /* borrowed */
    char *path;                          /* of the same file, owned; NULL: it gets no room */
    int fd;                              /* the same without buffers; -1: not open yet */
    int64_t end;                         /* of the room that groups go to; 0: there is none */
    int64_t next, next_end;              /* of the one behind it; 0: there is none */
    size_t length;                       /* of the next one that is made */
    bool making;
    struct io_job job;
    int64_t from; /* of the job */
    int error;
    char *memory, *stage; /* owned; the first block in it */
    size_t stage_bytes;
    size_t kept; /* bytes of the last block, which is not full yet: they lie at the beginning of `stage` */
    int64_t staged_at; /* where the write under way begins */
    struct iovec part;
};

/* With nothing under way, `made` is called from a later turn, for each room that was asked for. */
void aof_room_init(struct aof_room *room, struct io *io, void (*made)(struct aof_room *room));
/* Another file, borrowed; `path` (copied) may be NULL. Room that the one before had is its own business. */
void aof_room_open(struct aof_room *room, int fd, const char *path);
/* Not while `making`. */
void aof_room_close(struct aof_room *room);

/* Whether `len` bytes have room at *size, the end of the last group, or in the next room: then *size becomes
 * its beginning. */
bool aof_room_find(struct aof_room *room, int64_t *size, size_t len);
/* What comes now is appended in the usual way: *size moves behind all room. Not while `making`. */
void aof_room_leave(struct aof_room *room, int64_t *size);
/* Writes a group at `at`, for which room was found. What it consists of is copied. `op` is borrowed until
 * on_done; it may be repeated until it succeeds. */
void aof_room_write(struct aof_room *room, struct io_file_op *op, int64_t at, const struct iovec *parts,
                    unsigned count, void (*on_done)(struct io_file_op *op));
/* It succeeded, and `size` is its end. */
void aof_room_wrote(struct aof_room *room, int64_t size);
/* Begins to make more if little is left behind `size`; `len`: of a group that had none. */
void aof_room_tend(struct aof_room *room, int64_t size, size_t len);
/* Shrinks the buffer that groups are copied to, if it is larger than that. Not during a write. */
void aof_room_trim(struct aof_room *room, size_t bytes_max);
size_t aof_room_memory(const struct aof_room *room);

/* --- reading --- */

enum aof_room_line { AOF_NO_ROOM, AOF_ROOM, AOF_ROOM_END };
/* What a line is, its end excluded, behind which the file goes on at `next`. */
enum aof_room_line aof_room_parse(struct slice line, int64_t next);
/* Where the room begins that lies at the end of a file; its size if there is none. A negative errno. */
int64_t aof_room_begin(struct io *io, int fd, int64_t size);

#endif
