/* The files are read in order. What begins as an RDB file is loaded as one (load.h); commands, which may
 * follow it, come from one reader that a helper thread feeds a piece ahead.
 *
 *      helper: pread ─► room ─► reader (window) ─► commands ─► exec, as replayed ones
 *
 * A fault stops the reader. Then a helper looks for whole groups behind it (aof_reader.h):
 *
 *      they have moved                           ──► an edit: all is loaded, and a rewrite makes sound files
 *      a power cut explains it, in the last file ──► torn tail: set aside, and the rest is loaded
 *      anything else                             ──► damage: refused, unless aof-load-damaged passes over it */
#include "server/persist/aof/aof_load.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "server/exec/levels.h"
#include "server/exec/replay_error.h"
#include "server/exec/replay_values.h"
#include "server/keyspace/database.h"
#include "server/keyspace/request/keys.h"
#include "server/keyspace/state/registry.h"
#include "server/memory/budget/budget.h"
#include "server/persist/aof/aof_reader.h"
#include "server/persist/persist.h"
#include "server/persist/snapshot/load.h"
#include "server/rdb/rdb_format.h"
#include "server/rdb/rdb_version.h"
#include <fcntl.h>
#include <stdio.h>
#include <sys/param.h>

#define PIECE         (1 << 20)
#define STEP_COMMANDS 128
#define ERRORS_LOGGED 100
#define STEP_BYTES    (256 * 1024)

struct aof_load {
    struct aof *aof;
    const struct aof_place *place;
    struct aof_files_to_load {
        char *name; /* owned */
        bool base;
    } *files;
    int count, at;
    bool opened, reading, judging, judged, failed;
    int fd;
    int64_t size;
    struct aof_reader reader;
    struct load *rdb; /* under way, or NULL */
    struct aof_checkpoint checkpoint;
    int64_t skipped;      /* bytes of the next file that the snapshot had */
    uint64_t total_bytes; /* of all files */
    struct session session;
    struct fetch_claim values;
    bool awaits_values; /* the reader's command has not run yet */
    struct io_timer wake;
    struct io_job job;
    char *room;
    ssize_t got;
    int64_t good; /* offset behind the last whole unit, or behind its group */
    bool in_multi;
    struct aof_behind behind; /* of the judge */
    int judge_error, verdict;
    int set_aside; /* result of that */
    char aside[300];
    uint64_t position, commands, loaded_before;
    struct stream_point
        base; /* what the base says of its place in the stream; counts while nothing follows it */
    struct aof_point point; /* what the increments said last */
    bool incomplete;        /* commands were lost or edited, so the data matches no position in the stream */
    uint64_t passed_over;   /* commands that no journal holds */
    uint64_t errors;        /* commands that failed */
    uint64_t edits;
};

static struct logger *log_of(const struct aof_load *l) {
    return l->aof->parts.log;
}
static const char *name_of(const struct aof_load *l) {
    return l->files[l->at].name;
}
static bool is_last(const struct aof_load *l) {
    return l->at == l->count - 1;
}

static void command_failed(const struct call *call);
static const struct session_ops session_ops = {.command_failed = command_failed};

/* --- life --- */

static int64_t size_of_file(const struct aof_place *p, const char *name) {
    char *path = aof_path(p->folder, name);
    int fd = io_disk_open(p->io, path, O_RDONLY, 0);
    int64_t size = fd < 0 ? fd : io_disk_size(p->io, fd);
    if (fd >= 0) io_disk_close(p->io, fd);
    mem_free(path);
    return size;
}

/* The turn that follows does the work. */
static void on_wake(struct io_timer *timer) {}

static void on_values(struct fetch_claim *claim) {
    struct aof_load *l = LIST_OWNER(claim, struct aof_load, values);
    io_timer_set(l->aof->parts.io, &l->wake, io_now_us(l->aof->parts.io));
}

static void add(struct aof_load *l, const char *name, bool base) {
    l->files[l->count++] = (struct aof_files_to_load){mem_strdup(name), base};
}

struct aof_load *aof_load_create(struct aof *a, const struct aof_place *place, const struct aof_manifest *m) {
    struct aof_load *l = mem_zalloc(sizeof(*l));
    l->aof = a;
    l->place = place;
    l->fd = -1;
    l->values.ready = on_values;
    io_timer_init(&l->wake, on_wake);
    l->files = mem_zalloc((size_t)(m->incr_count + 1) * sizeof(*l->files));
    if (m->base.name) add(l, m->base.name, true);
    for (int i = 0; i < m->incr_count; i++)
        add(l, m->incrs[i].name, false);
    l->room = mem_alloc(PIECE);
    state_clear(a->parts.keyspace);
    session_init(&l->session, 0, keyspace_database(a->parts.keyspace, 0), a->parts.pool, &session_ops,
                 SESSION_INTERNAL);
    for (int i = 0; i < l->count; i++) {
        int64_t size = size_of_file(place, l->files[i].name);
        if (size < 0) {
            log_warning(a->parts.log, "Fatal error: can't open the append only file %s for reading: %s",
                        l->files[i].name, strerror((int)-size));
            aof_load_destroy(&l);
            return NULL;
        }
        if (l->files[i].base) a->stats.base_size = size;
        l->total_bytes += (uint64_t)size;
    }
    loading_begin(a->parts.loading, a->parts.keyspace, l->total_bytes, io_now_us(a->parts.io));
    return l;
}

static void close_file(struct aof_load *l) {
    if (!l->opened) return;
    io_disk_close(l->aof->parts.io, l->fd);
    aof_reader_deinit(&l->reader);
    l->opened = false;
}

void aof_load_destroy(struct aof_load **load) {
    struct aof_load *l = *load;
    must(aof_load_is_idle(l));
    if (l->rdb) load_cancel(&l->rdb);
    close_file(l);
    for (int i = 0; i < l->count; i++)
        mem_free(l->files[i].name);
    mem_free(l->files);
    mem_free_sized(l->room, PIECE);
    fetch_release(&l->values);
    io_timer_cancel(l->aof->parts.io, &l->wake);
    exec_session_gone(l->aof->parts.exec, &l->session);
    session_deinit(&l->session);
    mem_free_sized(l, sizeof(*l));
    *load = NULL;
}

bool aof_load_is_idle(const struct aof_load *l) {
    return !l->reading && !l->judging && (l->rdb == NULL || load_is_idle(l->rdb));
}
uint64_t aof_load_position(const struct aof_load *l) {
    return l->position;
}
uint64_t aof_load_commands(const struct aof_load *l) {
    return l->commands;
}

void aof_load_point(const struct aof_load *l, struct stream_point *out) {
    *out = (struct stream_point){.db = -1};
    if (l->incomplete) return;
    /* The stream also advances without writes, and an increment then has only a point. */
    uint64_t offset = l->position + (uint64_t)l->point.shift;
    if (l->commands == 0 && (l->point.id[0] == '\0' || offset <= l->base.offset)) {
        *out = l->base;
    } else if (l->point.id[0]) {
        memcpy(out->id, l->point.id, sizeof(out->id));
        out->offset = offset;
        out->db = l->point.db;
        out->may_differ = l->point.may_differ;
    }
}

/* The state follows when the helper is done. */
static enum aof_load_state fail(struct aof_load *l, const char *text) {
    log_warning(log_of(l), "%s", text);
    l->failed = true;
    return AOF_LOAD_MORE;
}

/* --- reading ahead --- */

static void read_work(struct io_job *job) {
    struct aof_load *l = LIST_OWNER(job, struct aof_load, job);
    int64_t left = l->size - l->reader.fed;
    l->got = io_disk_read(job->io, l->fd, l->room, left < PIECE ? (size_t)left : PIECE, l->reader.fed);
}

static void read_done(struct io_job *job) {
    LIST_OWNER(job, struct aof_load, job)->reading = false;
}

static void read_from(struct aof_load *l, int64_t offset) {
    aof_reader_init(&l->reader, offset, l->size);
    l->reader.apart = true;
}

static void read_ahead(struct aof_load *l) {
    if (l->reader.fed == l->size) return;
    l->reading = true;
    io_job_submit(l->aof->parts.io, &l->job, IO_LANE_DISK, read_work, read_done);
}

static enum aof_load_state fail_to_read(struct aof_load *l, const char *why) {
    char text[400];
    snprintf(text, sizeof(text), "Unrecoverable error reading the append only file %s: %s", name_of(l), why);
    return fail(l, text);
}

static enum aof_load_state feed(struct aof_load *l) {
    if (l->reading) return AOF_LOAD_WAITS;
    if (l->got <= 0) return fail_to_read(l, l->got < 0 ? strerror((int)-l->got) : "it has become shorter");
    aof_reader_push(&l->reader, l->room, (size_t)l->got);
    l->got = 0;
    read_ahead(l);
    return AOF_LOAD_MORE;
}

static enum aof_load_state next_file(struct aof_load *l) {
    log_notice(log_of(l), "DB loaded from %s file %s", l->files[l->at].base ? "base" : "incr", name_of(l));
    l->loaded_before += (uint64_t)l->size;
    close_file(l);
    l->at++;
    return AOF_LOAD_MORE;
}

/* --- faults --- */

static ssize_t read_source(void *owner, void *out, size_t len, int64_t offset) {
    struct aof_load *l = owner;
    return io_disk_read(l->aof->parts.io, l->fd, out, len, offset);
}

static void verify_work(struct io_job *job) {
    struct aof_load *l = LIST_OWNER(job, struct aof_load, job);
    struct aof_source source = {l, read_source};
    l->verdict = aof_verify(&source, &l->reader.group);
}

static void verify_done(struct io_job *job) {
    struct aof_load *l = LIST_OWNER(job, struct aof_load, job);
    l->judging = false;
    if (l->verdict < 0)
        fail_to_read(l, strerror(-l->verdict));
    else
        aof_reader_verified(&l->reader, l->verdict);
}

static enum aof_load_state verify(struct aof_load *l) {
    if (l->reading) return AOF_LOAD_WAITS;
    l->judging = true;
    io_job_submit(l->aof->parts.io, &l->job, IO_LANE_DISK, verify_work, verify_done);
    return AOF_LOAD_WAITS;
}

static bool has_met_edit(const struct aof_load *l) {
    return !l->in_multi && aof_reader_has_met_edit(&l->reader, &l->behind);
}

static bool may_cut(const struct aof_load *l) {
    return is_last(l) && l->aof->conf.load_truncated && !l->aof->preload && l->behind.proof < 0 &&
           aof_reader_is_torn(&l->reader) && !has_met_edit(l);
}

static void judge_work(struct io_job *job) {
    struct aof_load *l = LIST_OWNER(job, struct aof_load, job);
    struct aof_source source = {l, read_source};
    l->judge_error = aof_look_behind(&source, l->reader.at, l->size, &l->behind);
    if (l->judge_error == 0 && may_cut(l))
        l->set_aside = aof_set_aside(l->place, name_of(l), l->aside, l->good, l->size);
}

static void judge_done(struct io_job *job) {
    struct aof_load *l = LIST_OWNER(job, struct aof_load, job);
    l->judging = false;
    l->judged = true;
}

static enum aof_load_state judge(struct aof_load *l) {
    if (l->reading) return AOF_LOAD_WAITS;
    if (l->reader.fault == AOF_NO_MEMORY) return fail_to_read(l, l->reader.error);
    exec_session_discard(l->aof->parts.exec, &l->session);
    l->judging = true;
    snprintf(l->aside, sizeof(l->aside), "%.200s.torn-%lld", name_of(l),
             (long long)io_wall_us(l->aof->parts.io));
    io_job_submit(l->aof->parts.io, &l->job, IO_LANE_DISK, judge_work, judge_done);
    return AOF_LOAD_WAITS;
}

static enum aof_load_state cut_tail(struct aof_load *l) {
    int64_t dropped = l->size - l->good;
    if (l->set_aside < 0) {
        char text[600];
        snprintf(text, sizeof(text), "Error setting the torn tail of the append only file %s aside: %s",
                 name_of(l), strerror(-l->set_aside));
        return fail(l, text);
    }
    l->aof->stats.tail_dropped_bytes = (uint64_t)dropped;
    log_warning(log_of(l), "!!! Warning: short read while loading the AOF file %s!!!", name_of(l));
    log_warning(
        log_of(l),
        "AOF %s loaded anyway because aof-load-truncated is enabled: %s at offset %lld; it was cut behind "
        "command %llu at offset %lld, and the %lld bytes behind that are in %s",
        name_of(l), l->reader.error, (long long)l->reader.at, (unsigned long long)l->commands,
        (long long)l->good, (long long)dropped, l->aside);
    l->size = l->good;
    return next_file(l);
}

static enum aof_load_state resume_at(struct aof_load *l, int64_t offset) {
    aof_reader_resume(&l->reader, offset, &l->behind);
    l->got = 0;
    read_ahead(l);
    return AOF_LOAD_MORE;
}

/* The rewrite keeps the edited files, because the operator may want to edit them again. */
static enum aof_load_state load_edit(struct aof_load *l) {
    if (l->edits++ < ERRORS_LOGGED)
        log_warning(log_of(l),
                    "The append only file %s was edited at offset %lld. It is loaded, although no checksum "
                    "covers the %lld bytes there, and then rewritten",
                    name_of(l), (long long)l->reader.at, (long long)(l->behind.first - l->reader.at));
    l->aof->rewrite_wanted = l->aof->strange = true;
    l->incomplete |= l->behind.shift != 0;
    return resume_at(l, l->reader.at);
}

/* Goes on behind damage, at a group that verifies or with the next file. */
static enum aof_load_state pass_over(struct aof_load *l) {
    int64_t resume = l->behind.first >= 0 ? l->behind.first : l->size;
    l->good = MIN(l->good, l->reader.at);
    log_warning(
        log_of(l),
        "Damage in the append only file %s passed over because aof-load-damaged is enabled: %s at offset "
        "%lld; the %lld bytes from %lld to %lld are lost. Run BGREWRITEAOF to have sound files.",
        name_of(l), l->reader.error, (long long)l->reader.at, (long long)(resume - l->good),
        (long long)l->good, (long long)resume);
    l->aof->stats.damaged_bytes += (uint64_t)(resume - l->good);
    l->aof->rewrite_wanted = l->aof->strange = true;
    if (l->behind.first < 0) return next_file(l);
    l->in_multi = false;
    l->good = resume;
    return resume_at(l, resume);
}

static enum aof_load_state refuse(struct aof_load *l) {
    char text[900];
    const char *name = name_of(l), *folder = l->place->folder, *manifest = l->place->manifest;
    if (l->behind.proof >= 0)
        snprintf(
            text, sizeof(text),
            "Bad file format reading the append only file %s: %s at offset %lld, and sound records follow at "
            "offset %lld, so it is not a torn tail: torc-check --fix %s/%s keeps all that is sound, and so "
            "does a "
            "start with aof-load-damaged yes",
            name, l->reader.error, (long long)l->reader.at, (long long)l->behind.proof, folder, manifest);
    else if (aof_reader_is_torn(&l->reader) && !is_last(l))
        snprintf(text, sizeof(text),
                 "Fatal error: the append only file %s is truncated (%s at offset %lld), but it is not the "
                 "last file. "
                 "Look with torc-check %s/%s, or start with aof-load-damaged yes to lose what cannot be read",
                 name, l->reader.error, (long long)l->reader.at, folder, manifest);
    else if (aof_reader_is_torn(&l->reader))
        snprintf(text, sizeof(text),
                 "Unexpected end of file reading the append only file %s (%s at offset %lld). torc-check "
                 "--fix %s/%s cuts off the incomplete end, and so does a start with aof-load-truncated yes. "
                 "Copy the file first.",
                 name, l->reader.error, (long long)l->reader.at, folder, manifest);
    else
        snprintf(
            text, sizeof(text),
            "Bad file format reading the append only file %s: %s at offset %lld: make a backup of your AOF "
            "file, then use torc-check --fix %s/%s",
            name, l->reader.error, (long long)l->reader.at, folder, manifest);
    return fail(l, text);
}

static enum aof_load_state judged(struct aof_load *l) {
    if (l->judge_error) return fail_to_read(l, strerror(-l->judge_error));
    l->judged = false;
    if (may_cut(l)) return cut_tail(l);
    if (has_met_edit(l)) return load_edit(l);
    if (l->aof->conf.load_damaged) return pass_over(l);
    return refuse(l);
}

/* --- commands --- */

/* By the names of the declarations, whatever rename-command says. */
static const struct command_spec *look_up(const struct slice *argv, int argc) {
    const struct command_spec *spec = command_lookup(argv[0].ptr, argv[0].len);
    if (spec && spec->sub_count && argc > 1) spec = command_lookup_sub(spec, argv[1].ptr, argv[1].len);
    return spec;
}

/* No journal holds others, and what a file says may not end the server, pause its clients or subscribe. */
static bool belongs_there(const struct command_spec *spec) {
    switch (spec->id) {
    case CMD_SELECT:
    case CMD_MULTI:
    case CMD_EXEC:
    case CMD_DISCARD:
    case CMD_PING:        /* it may carry state that is not keys */
    case CMD_SCRIPT_LOAD: /* until Redis 6 scripts themselves were written, and what they need */
    case CMD_SCRIPT_FLUSH: return true;
    default: return spec->flags & (COMMAND_WRITE | COMMAND_MAY_REPLICATE);
    }
}

static void command_failed(const struct call *call) {
    struct aof_load *l = LIST_OWNER(call->session, struct aof_load, session);
    struct replay_error error;
    if (l->failed) return;
    replay_error_of(call, log_of(l), &error);
    if (error.stops && !l->aof->conf.load_damaged) {
        log_warning(log_of(l),
                    "Cannot apply the command '%s' at offset %lld of the append only file %s: %s. Let the "
                    "server that "
                    "wrote the file rewrite it (BGREWRITEAOF), or start with aof-load-damaged yes to lose "
                    "such commands",
                    error.name, (long long)l->reader.item_at, name_of(l), error.reply);
        l->failed = true;
        return;
    }
    if (error.stops) {
        l->aof->stats.damaged_bytes += (uint64_t)(l->reader.at - l->reader.item_at);
        l->aof->rewrite_wanted = l->aof->strange = l->incomplete = true;
    }
    l->aof->stats.failed_commands++;
    if (l->errors++ < ERRORS_LOGGED || l->errors % 1000 == 0)
        log_warning(log_of(l),
                    "The command '%s' at offset %lld of the append only file %s failed, and is lost: %s",
                    error.name, (long long)l->reader.item_at, name_of(l), error.reply);
}

static void run(struct aof_load *l) {
    struct aof_reader *r = &l->reader;
    struct resp_mark mark = resp_mark(&l->session.reply);
    l->session.large = r->large;
    exec_one(l->aof->parts.exec, &l->session, r->argv, r->argc, CALL_REPLAYED);
    l->session.large = NULL;
    resp_truncate(&l->session.reply, mark);
    l->commands++;
}

static void note_taken(struct aof_load *l) {
    const struct aof_reader *r = &l->reader;
    if (r->at > r->group_end) l->position += (uint64_t)(r->at - r->item_at);
    if (!l->in_multi) l->good = MAX(l->good, r->at);
}

/* The first argument is named too. It is the key of a type that Torc does not have, or a subcommand. */
static enum aof_load_state refuse_unknown(struct aof_load *l) {
    const struct aof_reader *r = &l->reader;
    char text[900], name[REPLAY_NAME_CHARS], first[REPLAY_NAME_CHARS];
    replay_printable(r->argv[0], name, sizeof(name));
    replay_printable(r->argc > 1 ? log_user_data(log_of(l), r->argv[1]) : SLICE(""), first, sizeof(first));
    snprintf(
        text, sizeof(text),
        "Unknown command '%s' reading the append only file %s, with the first argument '%s': a newer server "
        "or a module wrote it. torc-check --fix %s/%s leaves out such commands, and keeps this file",
        name, name_of(l), first, l->place->folder, l->place->manifest);
    return fail(l, text);
}

static enum aof_load_state lack_value(struct aof_load *l, const char *error) {
    char text[900];
    snprintf(text, sizeof(text),
             "Fatal error: the append only file %s is sound, but the disk for values has failed while it was "
             "loaded (%.300s). Check the device of disk-dir, and start again",
             name_of(l), error);
    return fail(l, text);
}

static enum aof_load_state take_command(struct aof_load *l) {
    struct aof_reader *r = &l->reader;
    const struct command_spec *spec = look_up(r->argv, r->argc);
    if (spec == NULL || spec->todo) return refuse_unknown(l);
    const char *error = replay_values_poll(&l->values, &l->session, r->argv, r->argc, aof_reader_ahead(r));
    if (error) return lack_value(l, error);
    l->awaits_values = l->values.reads != 0;
    if (l->awaits_values) return AOF_LOAD_WAITS;
    if (spec->feature_level && command_arity_ok(spec, r->argc))
        l->aof->levels |= 1u << command_level(spec, r->argv, r->argc);
    if (slice_is(r->argv[0], "MULTI"))
        l->in_multi = true;
    else if (slice_is(r->argv[0], "EXEC") || slice_is(r->argv[0], "DISCARD"))
        l->in_multi = false;
    if (likely(belongs_there(spec)))
        run(l);
    else if (l->passed_over++ == 0)
        log_warning(log_of(l), "'%s' in the append only file %s changes no data: such commands are not run",
                    spec->name, name_of(l));
    note_taken(l);
    return AOF_LOAD_MORE;
}

static enum aof_load_state begin_group(struct aof_load *l) {
    const struct aof_group *g = &l->reader.group;
    struct database *db = keyspace_database(l->aof->parts.keyspace, g->db);
    if (db == NULL) {
        char text[400];
        snprintf(text, sizeof(text), "The append only file %s holds database %d: `databases` is too low",
                 name_of(l), (int)g->db);
        return fail(l, text);
    }
    l->session.db = db;
    l->session.db_index = g->db;
    if (g->position > l->position) l->position = g->position;
    /* Truncating right after the last command would remove the group's remaining lines, and spoil its
     * checksum. */
    if (!l->in_multi && !aof_reader_is_in_edit(&l->reader)) l->good = l->reader.group_end;
    return AOF_LOAD_MORE;
}

/* The end of a file, or within a transaction that never ended: the latter is as if the file ended before it.
 */
static enum aof_load_state end_file(struct aof_load *l) {
    if (!l->in_multi) return next_file(l);
    l->reader.fault = AOF_CUT;
    l->reader.group_end = 0;
    l->reader.at = l->good;
    snprintf(l->reader.error, sizeof(l->reader.error), "the file ends within a transaction");
    return judge(l);
}

static enum aof_load_state read_commands(struct aof_load *l) {
    struct aof_reader *r = &l->reader;
    int64_t began = r->at;
    enum aof_load_state state = AOF_LOAD_MORE;
    for (int i = 0; i < STEP_COMMANDS && r->at - began < STEP_BYTES && !l->failed; i++) {
        switch (l->awaits_values ? AOF_COMMAND : aof_reader_next(r)) {
        case AOF_MORE: return feed(l);
        case AOF_COMMAND: state = take_command(l); break;
        case AOF_GROUP: state = begin_group(l); break;
        case AOF_VERIFY: return verify(l);
        case AOF_TIME: break;
        case AOF_POINT: l->point = r->point; break;
        case AOF_END: return end_file(l);
        case AOF_FAULT: return judge(l);
        }
        if (state == AOF_LOAD_WAITS || budget_delays(l->aof->parts.keyspace->budget, GROWTH_LOAD)) break;
    }
    l->aof->parts.loading->loaded_bytes = l->loaded_before + (uint64_t)r->at;
    return state;
}

/* --- files --- */

/* Damage in the RDB part: nothing in it can be found again. */
static void pass_over_rdb(struct aof_load *l, const struct load_result *r) {
    log_warning(log_of(l),
                "Damage in the RDB part of the append only file %s passed over because aof-load-damaged is "
                "enabled: %s. What stands from offset %lld on is lost. Run BGREWRITEAOF to have sound files.",
                name_of(l), r->error, (long long)r->end);
    l->aof->stats.damaged_bytes += (uint64_t)(l->size - r->end);
    l->aof->rewrite_wanted = l->aof->strange = true;
    next_file(l);
}

/* In a base that was a snapshot of its own until now, no commands can follow. */
static void cut_snapshot(struct aof_load *l, int64_t end) {
    log_warning(log_of(l), "The snapshot ends at offset %lld: the %lld bytes behind that are passed over",
                (long long)end, (long long)(l->size - end));
    int e = io_disk_truncate(l->aof->parts.io, l->fd, end);
    if (e == 0) e = io_disk_sync(l->aof->parts.io, l->fd, false);
    if (e < 0) {
        log_warning(log_of(l), "Can't cut them off %s: %s", name_of(l), strerror(-e));
        l->aof->rewrite_wanted = true;
    }
    l->size = end;
}

static void rdb_loaded(void *owner, const struct load_result *r) {
    struct aof_load *l = owner;
    l->rdb = NULL;
    if (r->error && r->cause == RDB_DAMAGED && l->aof->conf.load_damaged) {
        pass_over_rdb(l, r);
        return;
    }
    if (r->error) {
        char text[900];
        char *snapshot = l->aof->adopted ? persist_file_path(l->aof->parts.persist) : NULL;
        if (snapshot)
            snprintf(text, sizeof(text), "%.400s: %s. %s", snapshot, r->error, load_advice(r->cause));
        else if (r->cause == RDB_DAMAGED)
            snprintf(text, sizeof(text),
                     "Error reading the RDB preamble of the AOF file %s, AOF loading aborted: %s. torc-check "
                     "--fix "
                     "%s/%s keeps what is sound, and so does a start with aof-load-damaged yes",
                     name_of(l), r->error, l->place->folder, l->place->manifest);
        else
            snprintf(text, sizeof(text),
                     "Error reading the RDB preamble of the AOF file %s, AOF loading aborted: %s. %s",
                     name_of(l), r->error, load_advice(r->cause));
        mem_free(snapshot);
        fail(l, text);
        return;
    }
    persist_note_loaded(l->aof->parts.persist, r);
    l->aof->levels |= 1u << r->feature_level;
    l->base = r->point;
    l->good = r->end;
    if (l->aof->adopted && r->end < l->size) cut_snapshot(l, r->end);
    read_from(l, r->end);
    if (r->end < l->size) log_notice(log_of(l), "Reading the remaining AOF tail...");
    read_ahead(l);
}

/* Takes `path`. */
static void begin_rdb(struct aof_load *l, char *path,
                      void (*done)(void *owner, const struct load_result *r)) {
    const struct aof_parts *parts = &l->aof->parts;
    struct load_conf conf = {.io = parts->io,
                             .keyspace = parts->keyspace,
                             .log = parts->log,
                             .path = path,
                             .checksum = parts->persist->conf.rdb_checksum,
                             .aof_base = true,
                             .alone = true,
                             .key_delay_us = &parts->persist->conf.key_load_delay_us};
    l->rdb = load_begin(&conf, done, l);
    mem_free(path);
}

void aof_load_drop_data(struct keyspace *ks) {
    for (int i = 0; i < ks->conf.databases; i++)
        if (ks->databases[i]) key_flush_database(ks, ks->databases[i]);
    unit_end(ks, NULL);
}

static void snapshot_loaded(void *owner, const struct load_result *r) {
    struct aof_load *l = owner;
    const struct aof_parts *parts = &l->aof->parts;
    const struct aof_checkpoint *c = &l->checkpoint;
    l->rdb = NULL;
    if (r->error || r->keys + r->empty != c->keys) {
        log_warning(log_of(l),
                    "The snapshot %s cannot be loaded (%s). The whole append only file is replayed instead",
                    parts->persist->conf.dbfilename, r->error ? r->error : "it lacks keys");
        aof_load_drop_data(parts->keyspace);
        state_clear(parts->keyspace);
        parts->loading->total_bytes = l->total_bytes;
        return;
    }
    persist_note_loaded(parts->persist, r);
    l->aof->levels |= c->levels;
    l->base = r->point;
    l->position = c->group.position;
    l->at = c->increment + l->files[0].base;
    l->skipped = c->group.start + c->group.length;
    l->loaded_before = (uint64_t)(parts->persist->found.file.size - l->skipped);
}

void aof_load_from_snapshot(struct aof_load *l, const struct aof_checkpoint *checkpoint) {
    const struct aof_parts *parts = &l->aof->parts;
    int64_t skipped = checkpoint->older_bytes + checkpoint->group.start + checkpoint->group.length;
    log_notice(log_of(l),
               "The snapshot %s is loaded in place of the first %lld bytes of the append only file",
               parts->persist->conf.dbfilename, (long long)skipped);
    l->checkpoint = *checkpoint;
    parts->loading->total_bytes += (uint64_t)(parts->persist->found.file.size - skipped);
    begin_rdb(l, persist_file_path(parts->persist), snapshot_loaded);
}

static enum aof_load_state read_rdb(struct aof_load *l) {
    struct loading *loading = l->aof->parts.loading;
    struct load_progress progress;
    if (!load_due(l->rdb)) return AOF_LOAD_WAITS;
    load_progress(l->rdb, &progress);
    loading->loaded_bytes = l->loaded_before + (uint64_t)progress.loaded_bytes;
    loading->used_mem = progress.used_mem;
    loading->keys = progress.keys;
    load_step(l->rdb);
    return AOF_LOAD_MORE;
}

static bool begins_as_rdb(struct aof_load *l) {
    char magic[RDB_MAGIC_LEN];
    return io_disk_read(l->aof->parts.io, l->fd, magic, RDB_MAGIC_LEN, 0) == RDB_MAGIC_LEN &&
           rdb_has_magic((struct slice){magic, sizeof(magic)});
}

static enum aof_load_state open_file(struct aof_load *l) {
    l->fd = aof_file_open_to_read(l->place, name_of(l), &l->size);
    if (l->fd < 0) {
        char text[400];
        snprintf(text, sizeof(text), "Fatal error: can't open the append only file %s for reading: %s",
                 name_of(l), strerror(-l->fd));
        return fail(l, text);
    }
    l->opened = true;
    l->good = l->skipped;
    l->skipped = 0;
    l->in_multi = false;
    l->session.db = keyspace_database(l->aof->parts.keyspace, 0);
    l->session.db_index = 0;
    if (l->good == 0 && begins_as_rdb(l)) {
        log_notice(log_of(l), l->files[l->at].base ? "Reading RDB base file on AOF loading..."
                                                   : "Reading RDB preamble from AOF file...");
        begin_rdb(l, aof_path(l->place->folder, name_of(l)), rdb_loaded);
        return AOF_LOAD_MORE;
    }
    read_from(l, l->good);
    l->reader.group_end = l->reader.ours_end = l->good; /* a checkpoint ends a group */
    read_ahead(l);
    return AOF_LOAD_MORE;
}

enum aof_load_state aof_load_step(struct aof_load *l) {
    if (l->judging) return AOF_LOAD_WAITS;
    if (l->failed) return l->reading ? AOF_LOAD_WAITS : AOF_LOAD_FAILED;
    if (l->judged) return judged(l);
    if (l->at == l->count) return AOF_LOAD_DONE;
    if (l->rdb) return read_rdb(l);
    if (!l->opened) return open_file(l);
    if (l->reader.fault) return judge(l); /* it had to wait for the read ahead */
    return read_commands(l);
}
