/* Checkpoints: a snapshot records its place in the append-only file, so that a start loads the snapshot and
 * replays only the writes after it.
 *
 *      base │ increment: group, group, group with #CHECKPOINT │ group, group …
 *      └──────────────── dump.rdb has this state ─────────────┘ └─ replayed ─┘
 *
 * The snapshot's aux field `torc-checkpoint` has the line of that group, whose checksum covers its offset and
 * a unique comment. So the checkpoint ends by itself when the group is cut off, moved by an edit, or deleted
 * by a rewrite, and the start then replays the whole file.
 *
 * A snapshot deletes nothing from the append-only file, and shares no bytes with it. Operators cut mistakes
 * from the increments, and overwrite dump.rdb in place. */
#include "common/base/num.h"
#include "common/base/split.h"
#include "server/keyspace/databases.h"
#include "server/persist/aof/aof_int.h"
#include "server/persist/aof/aof_load.h"
#include "server/persist/aof/aof_reader.h"
#include "server/persist/persist.h"
#include <stdio.h>
#include <sys/param.h>

/* The text is "<bytes of the files before the increment> <keys> <levels> <group line>". */
bool aof_checkpoint_make(void *aof, struct buf *text) {
    struct aof *a = aof;
    /* An era ends with the final size of its files (origin.h), and a snapshot with later writes must have the
     * next era. So the snapshot waits for an increment that is being closed, and for a base without an
     * increment. */
    if (a->state == AOF_STOPPING || (a->rewrite && !aof_rewrite_has_increment(a))) return false;
    if (!aof_has_all_writes(a) || aof_keeps_own_point(a) || !a->parts.persist->conf.rdb_checksum) return true;
    char comment[sizeof(AOF_CHECKPOINT_MARK) + NUM_INT64_CHARS_MAX + 2];
    snprintf(comment, sizeof(comment), AOF_CHECKPOINT_MARK "%lld\r\n", (long long)io_wall_us(a->parts.io));
    struct aof_group group;
    if (!journal_seal_with(&a->journal, slice_of(comment), &group)) return false;
    buf_printf(text, "%lld %zu %u ", (long long)a->older_bytes, keyspace_count(a->parts.keyspace),
               a->levels | a->parts.keyspace->levels_since_rewrite);
    aof_group_print(&group, text);
    return true;
}

static bool take_number(struct slice *text, uint64_t *out) {
    struct slice word = slice_take_until(text, ' ');
    return num_parse_uint64(word.ptr, word.len, out) && *out <= INT64_MAX;
}

static bool parse(struct slice text, struct aof_checkpoint *out) {
    uint64_t bytes, levels;
    if (!take_number(&text, &bytes) || !take_number(&text, &out->keys) || !take_number(&text, &levels))
        return false;
    out->older_bytes = (int64_t)bytes;
    out->levels = (unsigned)levels;
    return aof_group_parse(text, &out->group);
}

struct open_file {
    struct io *io;
    int fd;
};

static ssize_t read_file(void *owner, void *out, size_t len, int64_t offset) {
    const struct open_file *file = owner;
    return io_disk_read(file->io, file->fd, out, len, offset);
}

bool aof_checkpoint_find(const struct aof *a, struct aof_checkpoint *out) {
    const struct aof_manifest *m = &a->manifest;
    const struct persist *p = a->parts.persist;
    /* Without a checksum, damage would go unnoticed. */
    if (!p->conf.rdb_checksum || !parse(slice_of(p->found.checkpoint), out)) return false;
    int64_t older_bytes = out->older_bytes;
    for (int i = m->base.name ? -1 : 0; i < m->incr_count && older_bytes >= 0; i++) {
        int64_t size;
        const char *name = i < 0 ? m->base.name : m->incrs[i].name;
        struct open_file file = {a->parts.io, aof_file_open_to_read(&a->place, name, &size)};
        if (file.fd < 0) return false;
        bool found = i >= 0 && older_bytes == 0 && out->group.length <= size - out->group.start &&
                     aof_verify(&(struct aof_source){&file, read_file}, &out->group) == 1;
        io_disk_close(file.io, file.fd);
        out->increment = i;
        if (found) return true;
        older_bytes -= size;
    }
    return false;
}

/* Whether a file has only a few groups without commands from `offset` on, such as those that record a sync.
 */
static bool ends_without_commands(const struct aof *a, const char *name, int64_t offset) {
    char bytes[4096];
    int64_t size;
    int fd = aof_file_open_to_read(&a->place, name, &size);
    if (fd < 0) return false;
    ssize_t len = io_disk_read(a->parts.io, fd, bytes, MIN(sizeof(bytes), (size_t)(size - offset)), offset);
    io_disk_close(a->parts.io, fd);
    if (len != size - offset) return false;
    struct aof_reader reader;
    enum aof_item item;
    aof_reader_init(&reader, offset, size);
    if (len) aof_reader_push(&reader, bytes, (size_t)len);
    do {
        item = aof_reader_next(&reader);
    } while (item == AOF_GROUP || item == AOF_POINT || item == AOF_TIME);
    aof_reader_deinit(&reader);
    return item == AOF_END;
}

bool aof_checkpoint_has_all_writes(const struct aof *a) {
    struct aof_checkpoint c;
    if (!aof_checkpoint_find(a, &c)) return false;
    int64_t offset = c.group.start + c.group.length;
    for (int i = c.increment; i < a->manifest.incr_count; i++, offset = 0)
        if (!ends_without_commands(a, a->manifest.incrs[i].name, offset)) return false;
    return true;
}
