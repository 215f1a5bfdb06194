/* How a change travels.
 *
 * unit_changed is called from the middle of a command, when other keys and replies are still to come;
 * observers must see a finished command. So changes are recorded (key bytes copied into one buffer) and
 * handed out by unit_end. WATCH alone is told at once: it only sets a flag.
 *
 * The journal gets the command's own text unless the handler replaced it. Records of the server's own (an
 * expired key's DEL) come first, as they happened before the command looked. Several records of one command
 * are applied together or not at all, as those of an EXEC are: the first brings MULTI before it. */
#include "server/keyspace/request/unit.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/commands/across.h"
#include "server/keyspace/arrival.h"
#include "server/keyspace/database.h"
#include "server/keyspace/request/borrowed.h"
#include "server/keyspace/request/call.h"
#include "server/keyspace/request/trial.h"
#include "server/keyspace/request/waiting.h"
#include "server/keyspace/request/watch.h"
#include "server/keyspace/written_commands.h"

#define KEPT_CHANGES 1024 /* of room for the next command's */

struct unit_change {
    struct database *db;
    size_t key_at, key_len, subkeys_len; /* in unit.keys */
    uint32_t class;
    const char *event;
};

/* --- who listens --- */

void unit_observers_changed(struct keyspace *ks) {
    ks->unit.wanted = ks->borrowed ? UINT32_MAX : 0; /* the owners of the keys may want any event */
    for (const struct unit_observer *o = ks->unit.observers; o; o = o->next)
        ks->unit.wanted |= o->wanted;
}

void unit_observe(struct keyspace *ks, struct unit_observer *observer) {
    struct unit_observer **end = &ks->unit.observers;
    for (; *end; end = &(*end)->next)
        must(*end != observer);
    observer->next = NULL;
    *end = observer;
    unit_observers_changed(ks);
}

static void update_journal(struct keyspace *ks) {
    struct unit *u = &ks->unit;
    u->journaled = unit_is_propagated(u) || u->sinks[SINK_TAP].count || ks->borrowed;
}

void unit_attach(struct keyspace *ks, enum sink_kind kind, const struct journal_sink *sink, bool attached) {
    struct sink_list *list = &ks->unit.sinks[kind];
    size_t at = 0;
    while (at < list->count && list->sinks[at] != sink)
        at++;
    if (attached == (at < list->count)) return;
    if (attached) {
        list->sinks = mem_realloc(list->sinks, (list->count + 1) * sizeof(const struct journal_sink *));
        list->sinks[list->count++] = sink;
    } else {
        list->sinks[at] = list->sinks[--list->count];
    }
    update_journal(ks);
}

struct sink_list unit_suspend_sinks(struct keyspace *ks, enum sink_kind kind) {
    struct sink_list suspended = ks->unit.sinks[kind];
    ks->unit.sinks[kind] = (struct sink_list){0};
    update_journal(ks);
    return suspended;
}

void unit_resume_sinks(struct keyspace *ks, enum sink_kind kind, struct sink_list suspended) {
    mem_free(ks->unit.sinks[kind].sinks);
    ks->unit.sinks[kind] = suspended;
    update_journal(ks);
}

void unit_detach_all(struct keyspace *ks) {
    for (enum sink_kind kind = 0; kind < SINK_KINDS; kind++)
        mem_free(unit_suspend_sinks(ks, kind).sinks);
}

void unit_set_borrowed(struct keyspace *ks, struct borrowed_keys *keys) {
    ks->borrowed = keys;
    update_journal(ks);
    unit_observers_changed(ks);
}

/* --- recording --- */

static bool is_of_borrowed_key(struct unit *u, struct change change, bool changed) {
    const struct borrowed_keys *borrowed = change.db->keyspace->borrowed;
    if (change.class == NOTIFY_HASH) change.subkeys = buf_slice(&u->subkeys);
    if (!borrowed->take_change(borrowed->owner, &change, changed)) return false;
    if (change.subkeys.len) buf_recycle(&u->subkeys);
    return true;
}

static void record(struct unit *u, struct database *db, struct slice key, uint32_t class, const char *event,
                   bool changed) {
    if (unlikely(db->keyspace->borrowed != NULL) &&
        is_of_borrowed_key(u, (struct change){.db = db, .key = key, .class = class, .event = event}, changed))
        return;
    if (keyspace_key_is_moving(db->keyspace, db->number, key)) return;
    if (u->change_count == u->change_cap) {
        u->change_cap = u->change_cap ? u->change_cap * 2 : 16;
        u->changes = mem_realloc(u->changes, u->change_cap * sizeof(*u->changes));
    }
    size_t subkeys_len = class == NOTIFY_HASH ? u->subkeys.len : 0;
    u->changes[u->change_count++] = (struct unit_change){db, u->keys.len, key.len, subkeys_len, class, event};
    buf_append_slice(&u->keys, key);
    if (likely(subkeys_len == 0)) return;
    buf_append_slice(&u->keys, buf_slice(&u->subkeys));
    buf_recycle(&u->subkeys);
}

void unit_add_subkey(struct unit *u, struct slice field) {
    must(u->wanted & NOTIFY_HASH); /* or no event would take it */
    buf_printf(&u->subkeys, "%s%zu:", u->subkeys.len ? "," : "", field.len);
    buf_append_slice(&u->subkeys, field);
}

void unit_changed(struct keyspace *ks, struct database *db, struct slice key, uint32_t class,
                  const char *event) {
    ks->unit.dirty++;
    unit_changed_too(ks, db, key, class, event);
}

void unit_changed_too(struct keyspace *ks, struct database *db, struct slice key, uint32_t class,
                      const char *event) {
    struct unit *u = &ks->unit;
    if (unlikely(ks->watched.count)) watch_key_changed(ks, db, key);
    waiting_key_changed(ks, db, key);
    if (unlikely(u->wanted & (class | NOTIFY_ANY_CHANGE))) record(u, db, key, class, event, true);
}

void unit_emptied(struct keyspace *ks) {
    for (const struct unit_observer *o = ks->unit.observers; o; o = o->next)
        if (o->wanted && o->emptied) o->emptied(o->owner);
}

void unit_event(struct keyspace *ks, struct database *db, struct slice key, uint32_t class,
                const char *event) {
    if (unlikely(ks->unit.wanted & class)) record(&ks->unit, db, key, class, event, false);
}

void unit_repeat_change(struct keyspace *ks, const struct change *change, bool changed) {
    struct unit *u = &ks->unit;
    if (!(u->wanted & (change->class | (changed ? NOTIFY_ANY_CHANGE : 0)))) return;
    if (change->class == NOTIFY_HASH && (u->wanted & NOTIFY_SUBKEYS))
        buf_append_slice(&u->subkeys, change->subkeys);
    record(u, change->db, change->key, change->class, change->event, changed);
}

/* --- the journal --- */

/* A record lies in a buffer as: count, then length and bytes of each argument. */
static void put_u64(struct buf *b, uint64_t v) {
    buf_append(b, &v, sizeof(v));
}

static void put_record(struct buf *to, const struct slice *argv, int argc) {
    put_u64(to, (uint64_t)argc);
    for (int i = 0; i < argc; i++) {
        put_u64(to, argv[i].len);
        buf_append_slice(to, argv[i]);
    }
}

static uint64_t take_u64(const char **at) {
    uint64_t v;
    memcpy(&v, *at, sizeof(v));
    *at += sizeof(v);
    return v;
}

typedef void take_record(struct keyspace *ks, int db_index, const struct slice *argv, int argc);

/* Returns what is behind it. */
static const char *take_record_at(struct keyspace *ks, const char *at, int db_index, take_record *take) {
    int argc = (int)take_u64(&at);
    struct slice *argv = mem_alloc((size_t)argc * sizeof(*argv));
    for (int i = 0; i < argc; i++) {
        size_t len = take_u64(&at);
        argv[i] = (struct slice){at, len};
        at += len;
    }
    take(ks, db_index, argv, argc);
    mem_free(argv);
    return at;
}

static void each_record(struct keyspace *ks, const struct buf *records, int db_index, take_record *take) {
    if (records->len == 0) return;
    for (const char *at = records->ptr, *end = at + records->len; at < end;)
        at = take_record_at(ks, at, db_index, take);
}

void unit_journal(struct call *call, const struct slice *argv, int argc) {
    struct unit *u = &call->keyspace->unit;
    if (!u->journaled) return;
    u->replaced = true;
    u->record_count++;
    put_record(&u->records, argv, argc);
}

void unit_note_element(struct keyspace *ks, struct slice element) {
    struct unit *u = &ks->unit;
    if (likely(u->sinks[SINK_TAP].count == 0 && ks->borrowed == NULL)) return;
    buf_clear(&u->element);
    buf_append_slice(&u->element, element);
    u->has_element = true;
}

void unit_split_record(struct keyspace *ks, const struct command_words *record,
                       const struct effect_sink *sink) {
    struct unit *u = &ks->unit;
    struct slice element = u->element.len ? buf_slice(&u->element) : SLICE("");
    command_split_effect(record, ks->conf.databases, u->has_element ? &element : NULL, sink);
}

void unit_journal_none(struct call *call) {
    call->keyspace->unit.replaced = true;
}

static inline void append_to(const struct sink_list *list, uint64_t *position, int db_index,
                             const struct slice *argv, int argc) {
    for (size_t i = 0; i < list->count; i++) {
        uint64_t behind = list->sinks[i]->append(list->sinks[i]->owner, db_index, argv, argc);
        if (position && behind) *position = behind;
    }
}

static inline void append_to_stream(struct unit *u, int db_index, const struct slice *argv, int argc) {
    if (unlikely(u->encloses) && !u->enclosure_is_open) {
        u->enclosure_is_open = true;
        append_to(&u->sinks[SINK_STREAM], &u->stream_position, -1, &SLICE("MULTI"), 1);
    }
    append_to(&u->sinks[SINK_STREAM], &u->stream_position, db_index, argv, argc);
}

static void append(struct keyspace *ks, int db_index, const struct slice *argv, int argc) {
    struct unit *u = &ks->unit;
    if (likely(!u->not_to_file)) append_to(&u->sinks[SINK_FILE], &u->journal_position, db_index, argv, argc);
    if (likely(!u->not_to_stream)) append_to_stream(u, db_index, argv, argc);
}

void unit_enclose_begin(struct keyspace *ks) {
    must(!ks->unit.encloses && !ks->unit.in_exec);
    ks->unit.encloses = true;
}

void unit_enclose_end(struct keyspace *ks) {
    struct unit *u = &ks->unit;
    if (u->enclosure_is_open) append_to(&u->sinks[SINK_STREAM], &u->stream_position, -1, &SLICE("EXEC"), 1);
    u->encloses = u->enclosure_is_open = false;
}

void unit_append_message(struct keyspace *ks, struct slice text, bool to_file, bool to_stream) {
    struct unit *u = &ks->unit;
    const struct slice argv[] = {SLICE("PING"), text};
    must(!u->exec_journaled);
    if (to_file) append_to(&u->sinks[SINK_FILE], &u->journal_position, -1, argv, 2);
    if (to_stream) append_to_stream(u, -1, argv, 2);
}

void unit_append_ahead(struct keyspace *ks, struct slice text) {
    struct unit *u = &ks->unit;
    const struct slice argv[] = {SLICE("PING"), text};
    append_to(&u->sinks[SINK_FILE], &u->journal_position, -1, argv, 2);
    append_to(&u->sinks[SINK_STREAM], &u->stream_position, -1, argv, 2);
}

/* MULTI or EXEC, where there are several records between them. */
static void append_bracket(struct keyspace *ks, struct slice word) {
    struct unit *u = &ks->unit;
    bool not_to_file = u->not_to_file, not_to_stream = u->not_to_stream;
    u->not_to_file = !u->several_to_file;
    u->not_to_stream = !u->several_to_stream || u->encloses;
    append(ks, -1, &word, 1);
    u->not_to_file = not_to_file;
    u->not_to_stream = not_to_stream;
}

/* A transaction of one record needs no MULTI, so the first one waits for the second; unless it is so long
 * that the copy costs more than MULTI and EXEC do. Those of a script wait for its end, as far as there is
 * room: it may take long, and the file and replicas go on meanwhile, which half a transaction would not let
 * them. */
#define FIRST_RECORD_MAX 4096
#define HELD_BYTES_MAX   ((size_t)1 << 20)

/* What lies before a held record: its database, and where it does not go. */
struct held {
    int db_index;
    bool not_to_file, not_to_stream;
};

static bool hold(struct unit *u, int db_index, const struct slice *argv, int argc) {
    if (!u->patient && u->held.len) return false;
    size_t bytes = u->held.len, max = u->patient ? HELD_BYTES_MAX : FIRST_RECORD_MAX;
    for (int i = 0; i < argc && bytes <= max; i++)
        bytes += sizeof(uint64_t) + argv[i].len;
    if (bytes > max) return false;
    struct held head = {db_index, u->not_to_file, u->not_to_stream};
    buf_append(&u->held, &head, sizeof(head));
    put_record(&u->held, argv, argc);
    u->held_to_file += !u->not_to_file;
    u->held_to_stream += !u->not_to_stream;
    return true;
}

static void append_held(struct keyspace *ks) {
    struct unit *u = &ks->unit;
    bool not_to_file = u->not_to_file, not_to_stream = u->not_to_stream;
    for (const char *at = u->held.ptr, *end = at + u->held.len; at < end;) {
        struct held head;
        memcpy(&head, at, sizeof(head));
        at += sizeof(head);
        u->not_to_file = head.not_to_file;
        u->not_to_stream = head.not_to_stream;
        at = take_record_at(ks, at, head.db_index, append);
    }
    u->not_to_file = not_to_file;
    u->not_to_stream = not_to_stream;
    u->held_to_file = u->held_to_stream = 0;
    buf_recycle(&u->held);
}

/* `more` is still to come. */
static void begin_transaction(struct keyspace *ks, bool more) {
    struct unit *u = &ks->unit;
    u->several_to_file = more || u->held_to_file > 1;
    u->several_to_stream = more || u->held_to_stream > 1;
    u->exec_journaled = true;
    append_bracket(ks, SLICE("MULTI"));
    append_held(ks);
}

void unit_route(struct keyspace *ks, bool to_file, bool to_stream) {
    ks->unit.not_to_file = !to_file;
    ks->unit.not_to_stream = !to_stream;
}

void unit_hold(struct keyspace *ks) {
    ks->unit.patient = ks->unit.in_exec;
}

static inline void propagate(struct keyspace *ks, int db_index, const struct slice *argv, int argc) {
    struct unit *u = &ks->unit;
    if (u->in_exec && !u->exec_journaled) {
        if (hold(u, db_index, argv, argc)) return;
        begin_transaction(ks, true);
    }
    append(ks, db_index, argv, argc);
}

/* `where` is the database's number, followed by a bit each for the file and the stream. */
static void propagate_deferred(void *keyspace, int64_t where, const struct slice *argv, int argc) {
    unit_route(keyspace, where & 2, where & 1);
    propagate(keyspace, (int)(where >> 2), argv, argc);
    unit_route(keyspace, true, true);
}

/* A tap also gets the records of a trial at once, because it may need the values as they are now. */
static void emit(struct keyspace *ks, int db_index, const struct slice *argv, int argc) {
    struct unit *u = &ks->unit;
    if (unlikely(ks->borrowed != NULL) &&
        ks->borrowed->take_record(ks->borrowed->owner, db_index, argv, argc))
        return;
    if (unlikely(ks->trial != NULL) && ks->trial->failed) return;
    append_to(&u->sinks[SINK_TAP], NULL, db_index, argv, argc);
    if (unlikely(u->not_to_file && u->not_to_stream)) return;
    if (unlikely(ks->trial != NULL))
        trial_defer(ks->trial, propagate_deferred, ks,
                    (int64_t)db_index << 2 | !u->not_to_file << 1 | !u->not_to_stream, argv, argc);
    else
        propagate(ks, db_index, argv, argc);
}

/* The command as the client sent it, but by the name of its declaration: other servers, and this one after a
 * restart, need not know how rename-command calls it here. */
static void emit_command(struct keyspace *ks, const struct call *call) {
    const struct command_spec *spec = call->spec;
    const char *name = (spec->parent == COMMAND_NO_PARENT ? spec : command_by_id(spec->parent))->name;
    if (likely(slice_is(call->argv[0], name))) {
        emit(ks, call->db->index, call->argv, call->argc);
        return;
    }
    struct slice *argv = mem_alloc((size_t)call->argc * sizeof(*argv));
    memcpy(argv, call->argv, (size_t)call->argc * sizeof(*argv));
    argv[0] = slice_of(name);
    emit(ks, call->db->index, argv, call->argc);
    mem_free(argv);
}

void unit_journal_before(struct keyspace *ks, struct database *db, const struct slice *argv, int argc) {
    if (ks->unit.journaled) emit(ks, db->number, argv, argc);
}

/* --- keys that no argument names --- */

void unit_note_unnamed(struct keyspace *ks, struct slice key) {
    if (ks->unit.report_unnamed == NULL || !unit_is_propagated(&ks->unit)) return;
    put_u64(&ks->unit.unnamed, key.len);
    buf_append_slice(&ks->unit.unnamed, key);
    ks->unsettled = true;
}

static void report_unnamed(struct unit *u) {
    for (const char *at = u->unnamed.ptr, *end = at + u->unnamed.len; at < end;) {
        size_t len = take_u64(&at);
        u->report_unnamed(u->report_owner, (struct slice){at, len});
        at += len;
    }
    buf_recycle(&u->unnamed);
}

/* --- the end of a command --- */

static inline void tell_observers(const struct unit *u, const struct change *change) {
    for (const struct unit_observer *o = u->observers; o; o = o->next)
        if (o->wanted & (change->class | NOTIFY_ANY_CHANGE)) o->changed(o->owner, change);
}

static void tell_deferred(void *owner, int64_t class, const struct slice *words, int count) {
    struct database *db = owner;
    const char *event = words[2].len ? words[2].ptr : NULL;
    tell_observers(&db->keyspace->unit, &(struct change){db, words[0], (uint32_t)class, event, words[1]});
}

static void defer_change(struct trial *t, const struct change *c) {
    const struct slice words[] = {c->key, c->subkeys, {c->event, c->event ? strlen(c->event) + 1 : 0}};
    trial_defer(t, tell_deferred, c->db, c->class, words, 3);
}

static void hand_out_changes(struct unit *u, struct trial *trial) {
    for (uint32_t i = 0; i < u->change_count; i++) {
        const struct unit_change *c = &u->changes[i];
        const char *key = u->keys.ptr + c->key_at;
        struct change change = {
            c->db, {key, c->key_len}, c->class, c->event, {key + c->key_len, c->subkeys_len}};
        if (unlikely(trial != NULL))
            defer_change(trial, &change);
        else
            tell_observers(u, &change);
    }
    u->change_count = 0;
    buf_recycle(&u->keys);
    if (likely(u->change_cap <= KEPT_CHANGES)) return;
    mem_free(u->changes);
    u->changes = NULL;
    u->change_cap = 0;
}

void unit_end(struct keyspace *ks, struct call *call) {
    struct unit *u = &ks->unit;
    ks->dirty += u->dirty;
    if (unlikely(u->journaled) && call) {
        bool together = u->record_count > 1 && !u->in_exec;
        if (u->dirty) keyspace_note_command(ks, call->spec);
        if (together) unit_exec_begin(ks);
        if (u->replaced)
            each_record(ks, &u->records, call->db->index, emit);
        else if (u->dirty)
            emit_command(ks, call);
        if (together) unit_exec_end(ks);
        buf_recycle(&u->records);
        u->record_count = 0;
        if (unlikely(u->has_element)) buf_deinit(&u->element);
        u->has_element = false;
    }
    u->replaced = false;
    u->dirty = 0;
    if (unlikely(ks->unsettled)) {
        keyspace_settle(ks);
        if (u->unnamed.len && !u->in_exec) report_unnamed(u);
    }
    if (unlikely(u->change_count)) hand_out_changes(u, ks->trial);
}

void unit_exec_begin(struct keyspace *ks) {
    must(!ks->unit.in_exec);
    ks->unit.in_exec = true;
    ks->unit.exec_journaled = false;
}

void unit_exec_end(struct keyspace *ks) {
    struct unit *u = &ks->unit;
    u->in_exec = false;
    if (u->journaled) {
        if (u->held.len) begin_transaction(ks, false);
        if (u->exec_journaled) append_bracket(ks, SLICE("EXEC"));
    }
    u->exec_journaled = u->patient = false;
    if (unlikely(u->unnamed.len)) report_unnamed(u);
}

void unit_deinit(struct keyspace *ks) {
    unit_detach_all(ks);
    buf_deinit(&ks->unit.keys);
    buf_deinit(&ks->unit.subkeys);
    buf_deinit(&ks->unit.records);
    buf_deinit(&ks->unit.element);
    buf_deinit(&ks->unit.held);
    buf_deinit(&ks->unit.unnamed);
    mem_free(ks->unit.changes);
    memset(&ks->unit, 0, sizeof(ks->unit));
}
