/* Bytes of a full sync that wait on disk for a slow reader. file_queue.c has the design. */
#ifndef TORC_REPL_FILE_QUEUE_H
#define TORC_REPL_FILE_QUEUE_H

#include "common/base/log.h"
#include "common/base/mem.h"
#include "common/io/io.h"
#include "common/resp/resp_writer.h"

struct file_queue;

struct file_queue_conf {
    struct io *io; /* borrowed, like all pointers here */
    struct logger *log;
    struct resp_pool *pool;
    struct mem_account *account; /* is charged for its buffer; NULL: the current one */
    const char *name;            /* a part of the file's name */
    const char *without_file;    /* a sentence for the log: what happens if the file cannot be written */
    uint64_t id;                 /* unique for that name in this process */
    int64_t file_max;            /* in bytes */
    int64_t memory_file_max;     /* a further limit on a tmpfs; 0: none */
    int64_t leave_free;          /* the file grows only while the disk keeps this many bytes free */
    bool reads_first; /* otherwise reads and writes take turns, and a steady writer keeps the file from
                         draining */
    void (*take)(void *owner, struct slice bytes);
    void *owner;
};

struct file_queue *file_queue_create(const struct file_queue_conf *conf, const char *folder);
/* A helper thread closes the file afterwards. */
void file_queue_destroy(struct file_queue **queue);
struct resp_writer *file_queue_input(struct file_queue *q);
/* Passes the oldest bytes to `take`, now or in a later turn, if the reader `wants_more`. Returns false if the
 * file could not be read, or has changed: the queue can then only be destroyed. */
bool file_queue_turn(struct file_queue *q, bool wants_more);
bool file_queue_has_work(const struct file_queue *q, bool wants_more);
/* All bytes that wait, and those of them that are in memory. */
uint64_t file_queue_bytes(const struct file_queue *q);
size_t file_queue_memory_bytes(const struct file_queue *q);
/* For how long its call to the disk has lasted, or 0. */
int64_t file_queue_busy_us(const struct file_queue *q);
/* Whether further bytes stay in memory until the reader takes some. */
bool file_queue_is_full(const struct file_queue *q);

#endif
