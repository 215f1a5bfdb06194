/* The write unit: what a command, or all of an EXEC, changed.
 *
 * Handlers say what they did (key_changed, unit_journal_*); the unit tells WATCH at once, and after each
 * command hands keyspace events to their observers and the journal record to its sink. Where nobody listens,
 * only the count of changes is kept. Several records of one command, or of one EXEC, reach the journal
 * between MULTI and EXEC. */
#ifndef TORC_KEYSPACE_UNIT_H
#define TORC_KEYSPACE_UNIT_H

#include "server/keyspace/keyspace.h"

struct call;
struct command_words;
struct effect_sink;

void unit_observe(struct keyspace *ks, struct unit_observer *observer); /* borrowed for good */
void unit_observers_changed(struct keyspace *ks); /* after an observer changed `wanted` */
/* Adds the sink, or removes it. Does nothing if that is so already. */
void unit_attach(struct keyspace *ks, enum sink_kind kind, const struct journal_sink *sink, bool attached);
void unit_detach_all(struct keyspace *ks);
/* Takes the sinks of a kind away for a moment. Resuming replaces any that were attached meanwhile. */
struct sink_list unit_suspend_sinks(struct keyspace *ks, enum sink_kind kind);
void unit_resume_sinks(struct keyspace *ks, enum sink_kind kind, struct sink_list suspended);
/* Whether records reach a file or a replica. */
static inline bool unit_is_propagated(const struct unit *u) {
    return u->sinks[SINK_FILE].count || u->sinks[SINK_STREAM].count;
}

/* Called by the functions of keys.h; `key` is copied where it must live on. */
void unit_changed(struct keyspace *ks, struct database *db, struct slice key, uint32_t class,
                  const char *event);
/* A further key of a change that is counted already (the second key of RENAME). */
void unit_changed_too(struct keyspace *ks, struct database *db, struct slice key, uint32_t class,
                      const char *event);
/* Names a field (copied) that the next event of class NOTIFY_HASH concerns. */
void unit_add_subkey(struct unit *u, struct slice field);
static inline void unit_subkey(struct unit *u, struct slice field) {
    if (__builtin_expect(u->wanted & NOTIFY_SUBKEYS, 0)) unit_add_subkey(u, field);
}
/* The same for `count` fields: every `step`-th slice. */
static inline void unit_subkeys(struct unit *u, const struct slice *fields, size_t count, size_t step) {
    if (__builtin_expect(!(u->wanted & NOTIFY_SUBKEYS), 1)) return;
    for (size_t i = 0; i < count; i++)
        unit_add_subkey(u, fields[i * step]);
}
/* See unit.unnamed. The key is copied. */
void unit_note_unnamed(struct keyspace *ks, struct slice key);
/* All keys of a database changed at once. */
void unit_emptied(struct keyspace *ks);
/* An event without a change (keymiss). */
void unit_event(struct keyspace *ks, struct database *db, struct slice key, uint32_t class,
                const char *event);
/* A change that only client caches hear of, not WATCH or blocked clients: one of a stream's groups. */
static inline void unit_outdated(struct keyspace *ks, struct database *db, struct slice key) {
    unit_event(ks, db, key, NOTIFY_ANY_CHANGE, NULL);
}

/* The journal gets this instead of the command as it was sent (several calls: several records). */
void unit_journal(struct call *call, const struct slice *argv, int argc);
/* Notes the `$element` of the command's `effect` lines (common/commands/README.md). It is copied if the
 * record may have to be split by key. */
void unit_note_element(struct keyspace *ks, struct slice element);
/* For the tap and for borrowed keys, while they take the record: splits it by key (command_split_effect). */
void unit_split_record(struct keyspace *ks, const struct command_words *record,
                       const struct effect_sink *sink);
/* The journal gets nothing of this command. */
void unit_journal_none(struct call *call);
/* A record beside the command, before it (deletion of an expired key). */
void unit_journal_before(struct keyspace *ks, struct database *db, const struct slice *argv, int argc);

/* What follows is for the append-only file and for replicas, or for one of them, or for neither; until the
 * next call. For scripts that ask for it. */
void unit_route(struct keyspace *ks, bool to_file, bool to_stream);

/* Within an EXEC, otherwise nothing: what follows reaches the journal at its end, where there is room for it.
 */
void unit_hold(struct keyspace *ks);

/* By dispatch: around all of an EXEC, and after each command. `call` NULL: changes of the server's own
 * (expiry). */
void unit_exec_begin(struct keyspace *ks);
void unit_exec_end(struct keyspace *ks);
void unit_end(struct keyspace *ks, struct call *call);
/* Around a whole request, which may be an EXEC: the stream gets all records in between as one transaction.
 * Unlike within unit_exec_begin, none is held back, so its position is known after each command. */
void unit_enclose_begin(struct keyspace *ks);
void unit_enclose_end(struct keyspace *ks);
/* Journals `PING <text>` at once, outside the records of any command. No transaction may have begun. */
void unit_append_message(struct keyspace *ks, struct slice text, bool to_file, bool to_stream);
/* Like unit_append_message, from within a sink of SINK_FILE. The message goes before the record that the sink
 * is getting, which may be a MULTI. */
void unit_append_ahead(struct keyspace *ks, struct slice text);
void unit_deinit(struct keyspace *ks);

/* --- for borrowed.h --- */

/* Between commands; `keys` is borrowed until the call with NULL. */
void unit_set_borrowed(struct keyspace *ks, struct borrowed_keys *keys);
/* Tells this server's observers what take_change got on another one. */
void unit_repeat_change(struct keyspace *ks, const struct change *change, bool changed);

#endif
