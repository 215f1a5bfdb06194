/* Reads an append-only file, which may be damaged anywhere, command by command.
 *
 *      feed ─► window ─► next: AOF_COMMAND …, and in the end AOF_END or AOF_FAULT
 *
 * The commands of an annotated group come out only after the checksum of all of it was found right; those of
 * a stretch without annotations as they stand. The reader knows the size of the file beforehand, so that a
 * length is never believed further than there are bytes.
 *
 * An owner that loads (`apart`) does not want a group of gigabytes in memory beside its values. Then a long
 * group is verified where it lies (AOF_VERIFY), and a long argument gets memory of its own, which can become
 * a value's.
 *
 * After AOF_FAULT the owner asks what follows (aof_look_behind): only then is it known whether this is a torn
 * tail, damage or an edit. An operator's edit moves the later groups, which neither a crash nor a disk does:
 *
 *      │ group │ edited group │ moved group │ moved group …
 *              └─ the fault   └─ `first`, with its `shift`
 *
 * The edited part is read without checksums, as Redis would. Its commands must end exactly at `first`. */
#ifndef TORC_PERSIST_AOF_READER_H
#define TORC_PERSIST_AOF_READER_H

#include "server/keyspace/request/session.h"
#include "server/persist/files/aof_format.h"

enum aof_item {
    AOF_MORE,    /* feed it */
    AOF_COMMAND, /* argv, argc */
    AOF_GROUP,   /* `group` begins; it is verified, unless aof_reader_is_in_edit */
    AOF_VERIFY,  /* `group` is long: aof_verify, then aof_reader_verified; only with `apart` */
    AOF_TIME,    /* `time_s` */
    AOF_POINT,   /* `point` */
    AOF_END,     /* all of the file was read */
    AOF_FAULT,   /* `fault` at `at`: nothing more comes */
};

enum aof_fault {
    AOF_SOUND,
    AOF_CUT,       /* the file ends within a command or a group */
    AOF_MALFORMED, /* the bytes are no command */
    AOF_CHECKSUM,  /* a group's bytes are not what was written */
    AOF_NO_MEMORY, /* no word about the file */
};

/* The command under way, as far as it was read. */
struct aof_partial {
    int count, args; /* 0: not even its beginning; those that are complete */
    size_t pos;      /* behind them, in the window */
    size_t apart;    /* bytes of them that have memory of their own */
    bool filling;    /* the latest of `large` comes next */
    size_t filled;
};

struct aof_reader {
    int64_t size;       /* of the file */
    int64_t at;         /* offset of what comes next; of the item that cannot be read, after a fault */
    int64_t item_at;    /* offset of the item that was returned last */
    struct buf bytes;   /* window: what was fed, from `base` on */
    size_t used;        /* of the window */
    int64_t fed;        /* offset behind the window */
    struct slice *argv; /* owned; slices into the window, until the next call */
    int argc, argv_cap;
    bool apart;              /* set after the beginning */
    struct large_arg *large; /* owned; those of `argv` that lie there, the latest first */
    struct aof_partial partial;
    struct aof_group group; /* the latest */
    bool verified;          /* the owner found the next one sound, or: */
    bool refuted;
    int64_t group_end; /* its end: what lies before it is verified; 0: none yet */
    int64_t ours_end;  /* the same, with the times that stand right behind it */
    int64_t edit_end;  /* the end of an edited part, which has no valid checksum; counts as a group's end */
    int64_t shift;     /* of the groups that follow */
    int64_t time_s;
    struct aof_point point;
    bool in_room; /* lines that lead to the end of unused room (aof_room.h), and nowhere else */
    enum aof_fault fault;
    bool damaged_line; /* the fault is in a line that begins as those of groups and times do, or in zeros */
    uint64_t groups, commands;
    char error[160];
};

/* Begins at offset `from` of a file of `size` bytes. */
void aof_reader_init(struct aof_reader *r, int64_t from, int64_t size);
void aof_reader_deinit(struct aof_reader *r);
/* The bytes that lie at r->fed; copied. */
void aof_reader_push(struct aof_reader *r, const void *bytes, size_t len);
enum aof_item aof_reader_next(struct aof_reader *r);
/* What was fed behind the latest item, which may be unverified. */
static inline struct slice aof_reader_ahead(const struct aof_reader *r) {
    return (struct slice){r->bytes.ptr + r->used, r->bytes.len - r->used};
}
static inline bool aof_reader_is_in_edit(const struct aof_reader *r) {
    return r->item_at < r->edit_end;
}
/* The answer to AOF_VERIFY; then go on with aof_reader_next. */
void aof_reader_verified(struct aof_reader *r, bool sound);

/* After a fault at r->at with no proof of damage behind it: is it what a crash or a power cut leaves at the
 * end of a file, rather than damage? So it is where the file just ends, right behind a verified group, and
 * where the bytes are zeros or a broken annotation. Else somebody has written what is no command. */
bool aof_reader_is_torn(const struct aof_reader *r);

/* Looks behind a fault for groups that verify. What is written and not synced reaches the disk in any order,
 * so a power cut may leave a group whole whose predecessor is torn. But it moves no group, leaves zeros where
 * it has lost bytes, and spares what was synced before. */
struct aof_source {
    void *owner;
    ssize_t (*read)(void *owner, void *out, size_t len, int64_t offset); /* as pread; a negative errno */
};
/* Whether a group's bytes are what was written: 1, 0, or a negative errno. Any thread. */
int aof_verify(const struct aof_source *source, const struct aof_group *g);
struct aof_behind {
    int64_t first; /* offset of the first line that verifies; -1: none */
    int64_t proof; /* offset of the first line that rules out a power cut as the fault's cause; -1: none */
    int64_t shift; /* of the group at `first` */
};
/* 0 or a negative errno. */
int aof_look_behind(const struct aof_source *source, int64_t fault_at, int64_t size, struct aof_behind *out);
bool aof_reader_has_met_edit(const struct aof_reader *r, const struct aof_behind *behind);
/* After a fault with a group behind it: goes on at `from`, which is that group, or the fault if it is an
 * edit. The reader is then fed anew. */
void aof_reader_resume(struct aof_reader *r, int64_t from, const struct aof_behind *behind);

#endif
