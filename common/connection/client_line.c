/* The line is written with all fields. Those that are too new for a reader are then cut out. */
#include "common/connection/client_line.h"
#include "common/base/split.h"
#include "common/base/version.h"

#define VERSION(major, minor) ((major) << 16 | (minor) << 8)

/* The fields that came after Redis 7.2, oldest first. */
static const struct {
    const char *name;
    int since;
} added[] = {
    {"watch", VERSION(7, 4)},
    {"io-thread", VERSION(8, 0)},
    {"tot-net-in", VERSION(8, 2)},
    {"tot-net-out", VERSION(8, 2)},
    {"tot-cmds", VERSION(8, 2)},
    {"omem-shared", VERSION(8, 8)},
    {"omem-unshared", VERSION(8, 8)},
    {"read-events", VERSION(8, 8)},
    {"avg-pipeline-len-sum", VERSION(8, 8)},
    {"avg-pipeline-len-cnt", VERSION(8, 8)},
};
#define ADDED_COUNT (sizeof(added) / sizeof(*added))

static bool is_newer(struct slice field, int version) {
    struct slice name = slice_take_until(&field, '=');
    for (size_t i = 0; i < ADDED_COUNT; i++)
        if (slice_is(name, added[i].name)) return added[i].since > version;
    return false;
}

/* The client's line is the part of the buffer from `start` on. */
static void remove_newer_fields(struct buf *line, size_t start, int version) {
    if (version >= added[ADDED_COUNT - 1].since || line->len == start) return;
    struct slice rest = {line->ptr + start, line->len - start};
    line->len = start;
    while (rest.len) {
        struct slice field = slice_take_until(&rest, ' ');
        if (is_newer(field, version)) continue;
        if (line->len > start) line->ptr[line->len++] = ' ';
        memmove(line->ptr + line->len, field.ptr, field.len);
        line->len += field.len;
    }
}

void client_line_write(struct buf *out, const struct client_line *l) {
    const struct client_traffic *t = &l->traffic;
    size_t start = out->len;
    buf_printf(out, "id=%llu addr=%s laddr=%s fd=%d name=%s age=%lld idle=%lld flags=%s db=%d",
               (unsigned long long)l->id, l->addr, l->laddr, l->fd, client_name_text(l->names->name),
               (long long)l->age_s, (long long)l->idle_s, l->flags, l->db);
    buf_printf(out, " sub=%zu psub=%zu ssub=%zu multi=%d watch=%zu", l->channels, l->patterns,
               l->shard_channels, l->queued, l->watched_keys);
    buf_printf(out, " qbuf=%zu qbuf-free=%zu argv-mem=%zu multi-mem=%zu", l->query_bytes, l->query_free_bytes,
               l->argv_bytes, l->queued_bytes);
    buf_printf(out, " rbs=%zu rbp=%zu obl=%zu oll=%zu omem=%zu omem-shared=%zu omem-unshared=%zu",
               l->buffer_capacity, l->output_bytes, l->buffer_bytes, l->output_chunks, l->output_memory,
               l->lent_bytes, l->orphan_bytes);
    buf_printf(out, " tot-mem=%zu events=%s cmd=%s user=%s redir=%lld resp=%d lib-name=%s lib-ver=%s",
               l->memory, l->is_sending ? "rw" : "r", l->last_command, l->user, (long long)l->redirect,
               l->proto, client_name_text(l->names->lib_name), client_name_text(l->names->lib_ver));
    /* No client has a thread for its I/O alone, which Redis shows as thread 0. */
    buf_printf(out, " io-thread=0 tot-net-in=%llu tot-net-out=%llu tot-cmds=%llu",
               (unsigned long long)t->received_bytes, (unsigned long long)t->sent_bytes,
               (unsigned long long)l->commands);
    buf_printf(out, " read-events=%llu avg-pipeline-len-sum=%llu avg-pipeline-len-cnt=%llu",
               (unsigned long long)t->receives, (unsigned long long)t->run_commands,
               (unsigned long long)t->runs);
    remove_newer_fields(out, start, version_number(version_announced()));
}

void client_line_shorten(struct buf *line) {
    remove_newer_fields(line, 0, VERSION(7, 2));
}
