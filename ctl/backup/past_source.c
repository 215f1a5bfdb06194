/* See past_source.h. A source has the latest base before the moment, and the records behind that base whose
 * stamps are before the moment. */
#include "ctl/backup/past_source.h"
#include "common/base/split.h"
#include "server/rdb/rdb_format.h"
#include "server/rdb/rdb_version.h"
#include <sys/param.h>

/* The primary comes first, because a replica may be writable, or may differ from it. */
struct past_source past_find_source(const struct past *p, const struct past_shard *shard) {
    struct past_source source = {0};
    for (unsigned i = 0; i < shard->member_count; i++)
        if (moments_have(&shard->members[i].moments, p->moment) && shard->members[i].file_count)
            source.member = &shard->members[i];
    const struct past_member *m = source.member;
    for (unsigned base = 0; m && base < m->file_count; base = past_next_base(m, base))
        if (m->files[base].since_s < p->moment &&
            (!m->files[base].until_s || m->files[base].until_s >= p->moment))
            source.base = base;
    return source;
}

uint64_t past_source_bytes(const struct past_source *source) {
    uint64_t bytes = 0;
    for (unsigned i = source->base, end = past_next_base(source->member, i); i < end; i++)
        bytes += (uint64_t)source->member->files[i].bytes;
    return bytes;
}

void past_give_up_source(const struct past *p, const struct past_source *source) {
    struct past_member *m = source->member;
    unsigned next = past_next_base(m, source->base);
    if (!p->link.up) moments_deinit(&m->moments);
    moments_remove(&m->moments, MIN(MAX(source->sound_s, m->files[source->base].since_s) + 1, p->moment),
                   next < m->file_count ? MAX(m->files[next].since_s, p->moment) : MOMENT_LAST);
}

/* A server may have adopted a foreign file as its base: a compressed snapshot of Valkey, or a single
 * append-only file in which commands follow a snapshot. */
bool past_open_source(struct past *p, struct past_source *source) {
    const struct aof_file *base = &source->member->files[source->base];
    if (!past_connect(p, source->member)) return false;
    const struct buf *reply = ctl_command(&p->link, "TRANSFER", "READ", base->name, "0", NULL);
    struct slice start = ctl_is_ok(&p->link, reply) ? resp_first_token(buf_slice(reply)).text : SLICE("");
    if (start.len < RDB_MAGIC_LEN || !rdb_has_magic(start))
        source->format = strstr(base->name, ".rdb") ? PAST_SNAPSHOT : PAST_COMMANDS;
    else if (strstr(base->name, ".rdb") && !slice_take_prefix(&start, RDB_ENVELOPE_MAGIC))
        source->format = PAST_SNAPSHOT;
    else
        source->format = PAST_FOREIGN;
    return p->link.up;
}

/* --- reading --- */

struct snapshot_read {
    struct rdb_input input;
    uint64_t left;
};

static bool add_to_snapshot(void *snapshot, struct slice bytes) {
    struct snapshot_read *s = snapshot;
    s->left -= bytes.len;
    return rdb_input_add(&s->input, bytes, s->left) && !s->input.ended;
}

/* The reader gets a copy of the context, so that damage is not taken for an error of the sink. */
static bool read_snapshot(struct past *p, const struct aof_file *base, struct past_sink *sink) {
    struct ctl copy = {.link.io = p->link.io};
    struct snapshot_read s = {.left = (uint64_t)base->bytes};
    rdb_input_init(&s.input, &copy, &(struct rdb_input_conf){.name = base->name, .sink = sink->snapshot});
    if (past_read(p, base, add_to_snapshot, &s) || (s.input.ended && s.left + s.input.window.len))
        ctl_error(&copy, "%s does not end with its snapshot", base->name);
    bool ok = s.input.ended && copy.error[0] == '\0';
    if (copy.error[0]) snprintf(p->link.why, sizeof(p->link.why), "%.190s", copy.error);
    sink->counts = s.input.counts;
    rdb_input_deinit(&s.input);
    return ok;
}

struct record_read {
    struct past_scan scan;
    const struct past_sink *sink;
};

static void pass_record(struct past_scan *scan, const struct slice *argv, int argc) {
    const struct past_sink *sink = LIST_OWNER(scan, struct record_read, scan)->sink;
    if (scan->stamp.at_s < scan->until_s) sink->record(sink->snapshot.owner, scan->db, argv, argc);
}

/* A record of the moment can follow the next base, if its transaction was slow. */
static bool read_increments(struct past *p, const struct past_source *source, struct past_scan *scan) {
    const struct past_member *m = source->member;
    for (unsigned base = source->base, i = base + 1; i < m->file_count && scan->stamp.floor_s < p->moment;
         i++) {
        if (m->files[i].since_s && m->files[base].until_s) break;
        if (m->files[i].since_s)
            base = i;
        else if (!past_scan_file(p, &m->files[i], scan))
            return false;
    }
    if (scan->stamp.floor_s >= p->moment) return true;
    snprintf(p->link.why, sizeof(p->link.why), "its files end too early");
    return false;
}

static bool read_files(struct past *p, struct past_source *source, struct past_sink *sink) {
    const struct aof_file *base = &source->member->files[source->base];
    struct record_read of_base = {{.until_s = MOMENT_LAST, .is_base = true, .record = pass_record}, sink},
                       later = {{.until_s = p->moment, .record = pass_record}, sink};
    source->sound_s = 0;
    if (source->format == PAST_SNAPSHOT && !read_snapshot(p, base, sink)) return false;
    if (source->format == PAST_FOREIGN && !past_read(p, base, sink->snapshot.bytes, sink->snapshot.owner))
        return false;
    sink->end_base(sink->snapshot.owner);
    if (source->format == PAST_COMMANDS && !past_scan_file(p, base, &of_base.scan)) return false;
    bool ok = read_increments(p, source, &later.scan);
    source->sound_s = later.scan.stamp.floor_s;
    return ok;
}

bool past_read_source(struct past *p, struct past_source *source, struct past_sink *sink) {
    struct ctl *c = p->shards->ctl;
    struct progress *progress = &p->progress;
    if (!past_connect(p, source->member)) return false;
    progress_begin(progress, c, "Reading", PROGRESS_BYTES, 0, past_source_bytes(source),
                   io_now_us(c->link.io));
    bool ok = read_files(p, source, sink) && c->error[0] == '\0';
    if (ok) progress_update(progress, progress->done, progress->done, io_now_us(c->link.io));
    progress_end(progress, io_now_us(c->link.io));
    mem_purge(); /* a large value was in memory, and a temporary server may start next */
    return ok;
}
