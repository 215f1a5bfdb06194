/* See past.h. A read rests for as long as the server has taken to answer it, so a rebuild uses at most half
 * of what the disk and the network give. */
#include "ctl/backup/past.h"
#include "common/backup/history_reach.h"
#include "common/base/mem.h"
#include "common/base/split.h"
#include "common/record/words.h"
#include "common/resp/resp_reply.h"
#include "server/persist/aof/aof_reader.h"
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#define READ_MS 30000

/* --- what the members have --- */

static void forget_files(struct past_member *m) {
    for (unsigned i = 0; i < m->file_count; i++)
        mem_free(m->files[i].name);
    mem_free(m->files);
    m->files = NULL;
    m->file_count = 0;
    buf_deinit(&m->info);
}

static void add_file(struct past_member *m, const char *name, struct slice numbers) {
    uint64_t n[3] = {0};
    for (int i = 0; i < 3; i++)
        take_number(&numbers, &n[i]);
    m->files = mem_realloc(m->files, (m->file_count + 1) * sizeof(*m->files));
    m->files[m->file_count++] = (struct aof_file){
        .name = mem_strdup(name), .bytes = (int64_t)n[0], .since_s = (int64_t)n[1], .until_s = (int64_t)n[2]};
}

static bool list_files(struct past *p, struct past_member *m) {
    struct texts strings = {0};
    forget_files(m);
    const struct buf *reply = ctl_command(&p->link, "TRANSFER", "HISTORY", NULL);
    if (!ctl_is_ok(&p->link, reply)) return false;
    ctl_read_strings(reply, &strings);
    if (strings.count) buf_append_slice(&m->info, text_slice(strings.items));
    for (size_t i = 1; i + 1 < strings.count; i += 2)
        add_file(m, strings.items[i].bytes, text_slice(&strings.items[i + 1]));
    texts_clear(&strings);
    return true;
}

static int64_t number_of(const struct past_member *m, const char *field) {
    return m->info.len ? info_text_int(buf_slice(&m->info), field) : 0;
}

bool past_connect(struct past *p, const struct past_member *m) {
    bool ok = ctl_link_reach(&p->link, m->address, CTL_GIVE_UP_MS);
    p->link.timeout_ms = READ_MS;
    return ok;
}

/* The primary's clock may be behind, or a transaction or a move may be undecided. */
static bool await_primary(struct past *p, struct past_member *m, int64_t moment) {
    struct ctl *c = p->shards->ctl;
    bool ok = past_connect(p, m);
    CTL_WAIT(w, &p->link, CTL_WAIT_MS) {
        ok = ok && list_files(p, m);
        if (!ok || number_of(m, "history_seconds") == 0 || number_of(m, "history_floor") >= moment) break;
        if (ctl_wait_tells(&w))
            ctl_say(c,
                    "Waiting for %s. Its clock may be behind, a transaction may be unfinished, or it may "
                    "follow a primary without history.\n",
                    m->address);
    }
    if (ok && number_of(m, "history_seconds")) return true;
    if (ok || ctl_failed_with(&p->link, ERROR_UNKNOWN))
        return ctl_error(c, "%s keeps no history. To have one from now on, set the option 'history'",
                         m->address);
    p->shards->transient = !ctl_failed_with(&p->link, ERROR_NOPERM);
    return ctl_error(c, "%s: %s", m->address, p->link.why);
}

static void note_clock(const struct past *p, const struct past_member *primary) {
    int64_t lead_s = number_of(primary, "history_clock") - io_wall_us(p->link.io) / 1000000;
    if (lead_s > 1 || lead_s < -1)
        ctl_say(p->shards->ctl,
                "Note: the clock of %s is %s %s this machine's, so its moments differ by that.\n",
                primary->address, span_text(MAX(lead_s, -lead_s)).text, lead_s > 0 ? "ahead of" : "behind");
}

static struct past_member *add_member(struct past_shard *s, const char *address) {
    s->members = mem_realloc(s->members, (s->member_count + 1) * sizeof(*s->members));
    struct past_member *m = &s->members[s->member_count++];
    *m = (struct past_member){0};
    snprintf(m->address, sizeof(m->address), "%s", address);
    return m;
}

static struct past_member *primary_of(const struct past_shard *s) {
    return &s->members[s->member_count - 1];
}

/* `group` is NULL without sentinels. */
static bool add_shard(struct past *p, const char *name, const char *primary, const struct record_group *group,
                      int64_t moment) {
    p->all = mem_realloc(p->all, (p->count + 1) * sizeof(*p->all));
    struct past_shard *s = &p->all[p->count++];
    *s = (struct past_shard){0};
    snprintf(s->name, sizeof(s->name), "%s", name);
    for (unsigned i = 0; group && i < group->member_count; i++)
        if (&group->members[i] != record_primary(group)) add_member(s, ADDRESS_OF(&group->members[i]).text);
    if (!await_primary(p, add_member(s, primary), moment)) return false;
    note_clock(p, primary_of(s));
    for (struct past_member *m = s->members; m < s->members + s->member_count; m++) {
        if (m != primary_of(s) &&
            !(ctl_link_reach(&p->link, m->address, SHARD_BYSTANDER_MS) && list_files(p, m)))
            ctl_say(p->shards->ctl, "Note: the history of %s is not used: %s.\n", m->address, p->link.why);
        if (m->info.len == 0) continue;
        history_member_moments(buf_slice(&primary_of(s)->info), buf_slice(&m->info), &m->moments);
        if (m != primary_of(s)) moments_remove(&m->moments, number_of(m, "history_floor") + 1, MOMENT_LAST);
    }
    return true;
}

static bool has_had_slots(struct past *p, const struct record_group *g) {
    if (!ctl_link_reach(&p->link, ADDRESS_OF(record_primary(g)).text, SHARD_BYSTANDER_MS)) return false;
    return info_text_field(ctl_reply_bytes(ctl_command(&p->link, "INFO", "persistence", NULL)),
                           "history_sources")
        .len;
}

bool past_open(struct past *p, struct shards *shards, int64_t moment) {
    const struct record *r = &shards->record;
    bool is_sharded = false;
    *p = (struct past){.shards = shards, .moment = moment};
    shards_link_init(shards, &p->link);
    for (const struct shard *sh = shards->all; sh < shards->all + shards->count; sh++) {
        const struct record_group *g = record_group(r, slice_of(sh->place->name));
        is_sharded |= g && g->slots;
        if (!add_shard(p, sh->place->name, sh->place->address, g, moment)) return false;
    }
    for (const struct record_group *g = r->groups; is_sharded && g < r->groups + r->group_count; g++)
        if (g->slots == 0 && has_had_slots(p, g) &&
            !add_shard(p, g->name, ADDRESS_OF(record_primary(g)).text, g, moment))
            return false;
    return true;
}

void past_close(struct past *p) {
    for (struct past_shard *s = p->all; s && s < p->all + p->count; s++) {
        for (unsigned i = 0; i < s->member_count; i++) {
            forget_files(&s->members[i]);
            moments_deinit(&s->members[i].moments);
        }
        mem_free(s->members);
    }
    mem_free(p->all);
    ctl_link_deinit(&p->link);
}

void past_moments(const struct past *p, struct moments *out) {
    struct history_reach reach = {0};
    int64_t last_s = MOMENT_LAST;
    for (const struct past_shard *s = p->all; s < p->all + p->count; s++) {
        struct moments moments = {0};
        for (unsigned i = 0; i < s->member_count; i++)
            moments_add_all(&moments, &s->members[i].moments);
        history_reach_add(&reach, buf_slice(&primary_of(s)->info), &moments,
                          p->shards->record.version ? &p->shards->record : NULL);
        bool is_held_up = number_of(primary_of(s), "history_floor") < p->moment;
        last_s = MIN(last_s, number_of(primary_of(s), is_held_up ? "history_floor" : "history_clock"));
        moments_deinit(&moments);
    }
    moments_remove(&reach.moments, last_s + 1, MOMENT_LAST);
    *out = reach.moments;
}

unsigned past_next_base(const struct past_member *m, unsigned file) {
    while (++file < m->file_count && m->files[file].since_s == 0)
        continue;
    return file;
}

/* --- reading --- */

static bool fail(struct past *p, const struct aof_file *file, const char *why) {
    char text[sizeof(p->link.why)];
    snprintf(text, sizeof(text), "%.80s: %.110s", file->name, why);
    memcpy(p->link.why, text, sizeof(text));
    return false;
}

bool past_read(struct past *p, const struct aof_file *file, bool (*take)(void *arg, struct slice bytes),
               void *arg) {
    struct io *io = p->link.io;
    for (int64_t offset = 0; offset < file->bytes;) {
        char digits[24];
        snprintf(digits, sizeof(digits), "%" PRId64, offset);
        io_turn(io, 0); /* for the time */
        int64_t asked_us = io_now_us(io);
        const struct buf *reply = ctl_command(&p->link, "TRANSFER", "READ", file->name, digits, NULL);
        if (!ctl_is_ok(&p->link, reply)) return fail(p, file, p->link.why);
        int64_t rested_us = 2 * io_now_us(io) - asked_us;
        struct slice bytes = resp_first_token(buf_slice(reply)).text;
        if (bytes.len == 0) return fail(p, file, "it has lost its end");
        bytes.len = MIN(bytes.len, (size_t)(file->bytes - offset));
        offset += (int64_t)bytes.len;
        progress_update(&p->progress, p->progress.done + bytes.len,
                        MAX(p->progress.total, p->progress.done + bytes.len), io_now_us(io));
        if (!take(arg, bytes) || p->shards->ctl->error[0]) return false;
        shards_keep_alive(p->shards);
        for (io_turn(io, 0); io_now_us(io) < rested_us;)
            io_turn(io, rested_us - io_now_us(io));
    }
    return true;
}

struct file_scan {
    struct past_scan *scan;
    struct aof_reader reader;
    const char *fault;
};

static void take_command(struct file_scan *f, const struct slice *argv, int argc) {
    struct past_scan *scan = f->scan;
    struct slice message = argc == 2 && slice_is(argv[0], "ping") ? argv[1] : SLICE("");
    struct history_stamp stamp;
    int64_t db;
    if (!scan->is_base && f->reader.at > f->reader.group_end) { /* no checksum covers this record */
        if (scan->stamp.at_s) f->fault = "it has a record that Torc has not written";
        if (f->fault) return;
    }
    if (slice_take_prefix(&message, HISTORY_STAMP_NAME " ")) {
        if (history_stamp_parse(&stamp, message)) scan->stamp = stamp;
    } else if (argc == 2 && slice_is(argv[0], "select") && num_parse_int64(argv[1].ptr, argv[1].len, &db)) {
        scan->db = (int)db;
    } else if (argc > 1 || !(slice_is(argv[0], "multi") || slice_is(argv[0], "exec"))) {
        scan->record(scan, argv, argc);
    }
}

static bool take_piece(void *arg, struct slice bytes) {
    struct file_scan *f = arg;
    struct aof_reader *r = &f->reader;
    aof_reader_push(r, bytes.ptr, bytes.len);
    while (f->fault == NULL && f->scan->stamp.floor_s < f->scan->until_s) {
        enum aof_item item = aof_reader_next(r);
        if (item == AOF_MORE || item == AOF_END) return true;
        if (item == AOF_FAULT) f->fault = r->error;
        if (item == AOF_GROUP) f->scan->db = r->group.db;
        if (item == AOF_COMMAND) take_command(f, r->argv, r->argc);
    }
    return false;
}

bool past_scan_file(struct past *p, const struct aof_file *file, struct past_scan *scan) {
    struct file_scan f = {.scan = scan};
    aof_reader_init(&f.reader, 0, file->bytes);
    scan->db = 0;
    bool ok = past_read(p, file, take_piece, &f) || scan->stamp.floor_s >= scan->until_s;
    if (f.fault) ok = fail(p, file, f.fault);
    aof_reader_deinit(&f.reader);
    return ok;
}
