/* Sends pipelined commands to the primaries of the target. They are ordinary commands, so they reach replicas
 * and append-only files.
 *
 * A function waits only while too much is unanswered. The first error reply is reported through ctl_error
 * with its command and key, and from then on all functions return false. */
#ifndef TORC_CTL_WRITER_H
#define TORC_CTL_WRITER_H

#include "ctl/transfer/disk_pace.h"
#include "ctl/transfer/shards.h"

#define WRITER_ANY_DB (-1)

struct writer_pipe;

struct writer_command {
    unsigned shard;
    int db;
    struct slice key; /* empty if the command goes to all shards */
    const struct slice *argv;
    unsigned argc;
};

/* A full disk can make a server answer any command with MISCONF, whether it has run or not. A caller that can
 * send its keys again numbers them, and learns here where to resume. */
struct writer_resumption {
    uint64_t key;         /* the number of the key that is being sent; the caller sets it */
    bool is_needed;       /* MISCONF was the first error. Later replies are ignored */
    uint64_t unconfirmed; /* with is_needed: all keys with lower numbers have been written whole */
};

struct writer {
    struct shards *to;                    /* borrowed; every slot has an owner */
    struct writer_pipe *pipes;            /* owned; one for each shard, on the shard's own link */
    int payload_version;                  /* the lowest RDB version for RESTORE */
    size_t pending_bytes_max;             /* of the unanswered commands to one shard */
    struct disk_pace *pace;               /* borrowed; NULL: the disks are not waited for */
    struct writer_resumption *resumption; /* borrowed, or NULL */
    /* A writer without pipes sends nothing. It shows each command to this function, and has no replies. */
    bool (*observe)(void *owner, const struct writer_command *command);
    void *owner;
};

/* Gets the reply to one command, from within the event loop. `take` returns false for an error reply that it
 * does not expect. */
struct writer_listener {
    void *owner;
    bool (*take)(void *owner, unsigned shard, uint64_t note, struct slice reply);
    uint64_t note;
};

void writer_init(struct writer *w, struct shards *to);
void writer_deinit(struct writer *w); /* closes the connections that still await replies */

/* Sends a command to the owner of `key`. */
bool writer_send(struct writer *w, int db, struct slice key, const struct slice *argv, unsigned argc);
/* The same with a listener, which is copied and may be NULL. */
bool writer_ask(struct writer *w, int db, struct slice key, const struct writer_listener *listener,
                const struct slice *argv, unsigned argc);
bool writer_send_to_all(struct writer *w, int db, const struct slice *argv, unsigned argc);
bool writer_ask_all(struct writer *w, int db, const struct writer_listener *listener,
                    const struct slice *argv, unsigned argc);
/* Like writer_send, but waits for the reply. It is valid until the next call for that shard, and NULL after
 * an error. */
const struct buf *writer_call(struct writer *w, int db, struct slice key, const struct slice *argv,
                              unsigned argc);
/* Sends a command to one shard and waits. Returns the reply, also an error, which is left to the caller; NULL
 * if none arrives. */
const struct buf *writer_try(struct writer *w, unsigned shard, const struct slice *argv, unsigned argc);
/* Waits for all replies. */
bool writer_drain(struct writer *w);
/* Call it if a resumption is needed. It clears the error once all primaries can write their append-only files
 * again, and returns false if they cannot within the limit. */
bool writer_await_disks(struct writer *w, int64_t limit_ms);
/* Like writer_drain, and selects a database for commands that are sent on the shards' links directly. */
bool writer_select(struct writer *w, int db);

/* The last two arguments of the functions above, from a list of slices. */
#define WORDS(...)                                                                                           \
    (const struct slice[]){__VA_ARGS__}, sizeof((const struct slice[]){__VA_ARGS__}) / sizeof(struct slice)

#endif
