/* See aof_room.h.
 *
 *             kept │ group                │ lines     what one write consists of: whole blocks
 *      ├───────────┴──────┼───────────────┴──┤
 *      block              block              … end
 *
 * The beginning of a block that holds the end of the group before is written again, with the same bytes: a
 * disk that tears a block at a sector changes nothing in it. The last line of a room is never overwritten. */
#include "server/persist/aof/aof_room.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#define BLOCK      IO_DIRECT_BLOCK
#define LINE       512 /* where lines end; the first of a stretch may be shorter, or a bit longer */
#define SHORTEST   3
#define END_MARK   "#ROOM:"
#define END_MIN    32 /* bytes of a last line */
#define LENGTH_MIN (64 * 1024)
#define LENGTH_MAX (2 * 1024 * 1024)
#define PIECE      (128 * 1024) /* written at once: groups of before wait for it */

static int64_t up(int64_t offset) {
    return (offset + BLOCK - 1) / BLOCK * BLOCK;
}

/* --- lines --- */

static void put_line(char *out, size_t len) {
    memset(out, '-', len);
    out[0] = '#';
    out[len - 1] = '\n';
}

/* Lines for [from, to), the last one of which says so if the room ends there. */
static void fill(char *out, int64_t from, int64_t to, int64_t end) {
    while (from < to) {
        int64_t next = (from / LINE + 1) * LINE;
        if (next - from < SHORTEST) next += LINE;
        if (next > to) next = to;
        size_t len = (size_t)(next - from);
        must(len >= SHORTEST);
        put_line(out, len);
        if (next == end) {
            char mark[END_MIN];
            int mark_len = snprintf(mark, sizeof(mark), END_MARK "%lld", (long long)end);
            must((size_t)mark_len < len);
            memcpy(out, mark, (size_t)mark_len);
        }
        out += len;
        from = next;
    }
}

static size_t dashes(struct slice text, size_t from) {
    size_t at = from;
    while (at < text.len && text.ptr[at] == '-')
        at++;
    return at;
}

enum aof_room_line aof_room_parse(struct slice line, int64_t next) {
    size_t mark = sizeof(END_MARK) - 1, digits;
    int64_t end;
    if (line.len > 1 && line.ptr[0] == '#' && dashes(line, 1) == line.len) return AOF_ROOM;
    if (line.len <= mark || memcmp(line.ptr, END_MARK, mark) != 0) return AOF_NO_ROOM;
    for (digits = mark; digits < line.len && line.ptr[digits] >= '0' && line.ptr[digits] <= '9';)
        digits++;
    bool ends = num_parse_int64(line.ptr + mark, digits - mark, &end) && end == next;
    return ends && dashes(line, digits) == line.len ? AOF_ROOM_END : AOF_NO_ROOM;
}

/* --- making it --- */

/* The usual way up to the next block, so that there is a line for the end of it. */
static ssize_t round_up(struct aof_room *room, int64_t begin) {
    char lines[2 * BLOCK];
    if (begin == room->from) return 0;
    fill(lines, room->from, begin, begin);
    return io_disk_write(room->io, room->plain_fd, lines, (size_t)(begin - room->from), room->from);
}

static int64_t begin_of(int64_t from) {
    return from % BLOCK ? up(from + END_MIN) : from;
}

/* What has the name by now may be another file. */
static int open_direct(struct aof_room *room) {
    int fd = io_disk_open(room->io, room->path, O_RDWR | O_DIRECT, 0);
    if (fd < 0 || io_disk_is_same(room->io, fd, room->plain_fd)) return fd;
    io_disk_close(room->io, fd);
    return -ESTALE;
}

static ssize_t make(struct aof_room *room) {
    if (room->fd < 0) room->fd = open_direct(room);
    if (room->fd < 0) return room->fd;
    int64_t at = begin_of(room->from), end = at + (int64_t)room->length;
    ssize_t error = round_up(room, at);
    char *memory = mem_alloc(PIECE + BLOCK), *piece = (char *)up((int64_t)memory);
    while (at < end && error >= 0) {
        size_t len = end - at < PIECE ? (size_t)(end - at) : PIECE;
        fill(piece, at, at + (int64_t)len, end);
        error = io_disk_write(room->io, room->fd, piece, len, at);
        at += (int64_t)len;
    }
    mem_free_sized(memory, PIECE + BLOCK);
    return error < 0 ? error : io_disk_sync(room->io, room->fd, true);
}

static void make_work(struct io_job *job) {
    struct aof_room *room = LIST_OWNER(job, struct aof_room, job);
    ssize_t error = make(room);
    if (error < 0) io_disk_truncate(room->io, room->plain_fd, room->from);
    room->error = error < 0 ? (int)-error : 0;
}

static void forget_path(struct aof_room *room) {
    mem_free(room->path);
    room->path = NULL;
}

static void make_done(struct io_job *job) {
    struct aof_room *room = LIST_OWNER(job, struct aof_room, job);
    room->making = false;
    if (room->error) {
        forget_path(room); /* no space, or a file system that always buffers: the file does without */
    } else {
        room->next = begin_of(room->from);
        room->next_end = room->next + (int64_t)room->length;
        if (room->length < LENGTH_MAX) room->length *= 2;
    }
    room->made(room);
}

void aof_room_tend(struct aof_room *room, int64_t size, size_t len) {
    if (room->path == NULL || room->making || room->next) return;
    while (room->length < LENGTH_MAX && room->length < 4 * len)
        room->length *= 2;
    if (room->end - size > (int64_t)room->length / 4) return;
    room->from = room->end > size ? room->end : size;
    room->making = true;
    io_job_submit(room->io, &room->job, IO_LANE_DISK, make_work, make_done);
}

/* --- using it --- */

void aof_room_init(struct aof_room *room, struct io *io, void (*made)(struct aof_room *room)) {
    *room = (struct aof_room){.io = io, .made = made, .plain_fd = -1, .fd = -1, .length = LENGTH_MIN};
}

void aof_room_open(struct aof_room *room, int fd, const char *path) {
    aof_room_close(room);
    room->plain_fd = fd;
    if (path) room->path = mem_strdup(path);
}

void aof_room_close(struct aof_room *room) {
    must(!room->making);
    if (room->fd >= 0) io_disk_close(room->io, room->fd);
    if (room->memory) mem_free_sized(room->memory, room->stage_bytes + BLOCK);
    forget_path(room);
    aof_room_init(room, room->io, room->made);
}

bool aof_room_find(struct aof_room *room, int64_t *size, size_t len) {
    int64_t need = (int64_t)len + LINE;
    if (*size + need <= room->end) return true;
    if (room->next == 0 || need > room->next_end - room->next) return false;
    *size = room->next;
    room->end = room->next_end;
    room->next = room->next_end = 0;
    room->kept = 0;
    return true;
}

void aof_room_leave(struct aof_room *room, int64_t *size) {
    must(!room->making);
    if (room->end > *size) *size = room->end;
    if (room->next_end > *size) *size = room->next_end;
    room->end = room->next = room->next_end = 0;
}

static void stage_resize(struct aof_room *room, size_t bytes) {
    char *memory = mem_alloc(bytes + BLOCK), *stage = (char *)up((int64_t)memory);
    if (room->kept) memcpy(stage, room->stage, room->kept);
    if (room->memory) mem_free_sized(room->memory, room->stage_bytes + BLOCK);
    room->memory = memory;
    room->stage = stage;
    room->stage_bytes = bytes;
}

static void stage_reserve(struct aof_room *room, size_t need) {
    if (need > room->stage_bytes) stage_resize(room, (size_t)up((int64_t)need + need / 2));
}

void aof_room_trim(struct aof_room *room, size_t bytes_max) {
    if (room->stage_bytes > bytes_max && room->stage_bytes > LENGTH_MIN) stage_resize(room, BLOCK);
}

size_t aof_room_memory(const struct aof_room *room) {
    return room->memory ? mem_good_size(room->stage_bytes + BLOCK) : 0;
}

void aof_room_write(struct aof_room *room, struct io_file_op *op, int64_t at, const struct iovec *parts,
                    unsigned count, void (*on_done)(struct io_file_op *op)) {
    int64_t begin = at - (int64_t)room->kept, end = at;
    for (unsigned i = 0; i < count; i++)
        end += (int64_t)parts[i].iov_len;
    int64_t stop = up(LINE - end % LINE < SHORTEST ? end + SHORTEST : end);
    must(begin % BLOCK == 0 && end + LINE <= room->end && stop <= room->end);
    stage_reserve(room, (size_t)(stop - begin));
    char *out = room->stage + room->kept;
    for (unsigned i = 0; i < count; i++) {
        if (parts[i].iov_len) memcpy(out, parts[i].iov_base, parts[i].iov_len);
        out += parts[i].iov_len;
    }
    fill(out, end, stop, room->end);
    room->part = (struct iovec){room->stage, (size_t)(stop - begin)};
    room->staged_at = begin;
    io_file_write_durable(room->io, op, room->fd, &room->part, 1, begin, on_done);
}

void aof_room_wrote(struct aof_room *room, int64_t size) {
    room->kept = (size_t)(size % BLOCK);
    memmove(room->stage, room->stage + (size - (int64_t)room->kept - room->staged_at), room->kept);
}

/* --- the end of a file --- */

#define WINDOW  (64 * LINE)
#define LONGEST (2 * LINE)

/* The last line of a window of `len` bytes; its beginning. */
static size_t last_line(const char *window, size_t len) {
    const char *before = memrchr(window, '\n', len - 1);
    return before ? (size_t)(before + 1 - window) : 0;
}

int64_t aof_room_begin(struct io *io, int fd, int64_t size) {
    char window[WINDOW];
    int64_t begin = size;
    while (begin > 0) {
        int64_t from = begin > WINDOW ? begin - WINDOW : 0;
        size_t len = (size_t)(begin - from);
        ssize_t n = io_disk_read(io, fd, window, len, from);
        if (n < 0) return n;
        if ((size_t)n < len) return size;
        while (len > LONGEST || (len && from == 0)) {
            size_t at = last_line(window, len);
            struct slice line = {window + at, len - at - 1};
            enum aof_room_line kind =
                window[len - 1] == '\n' ? aof_room_parse(line, from + (int64_t)len) : AOF_NO_ROOM;
            if (kind == AOF_NO_ROOM || (kind == AOF_ROOM && begin == size)) return from + (int64_t)len;
            len = at;
            begin = from + (int64_t)len;
        }
    }
    return 0;
}
