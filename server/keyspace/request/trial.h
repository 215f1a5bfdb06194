/* A trial: commands whose effects can be taken back, because a script among them may turn out to need keys of
 * another shard. The data changes at once. Whatever others would hear of it is deferred, and each change
 * leaves a step in an undo log. server/exec/trials.h begins and ends trials.
 *
 *      command ─┬─► the data ─────────────────────────────► steps ────► run backwards if the trial has failed
 *               └─► journal, events, WATCH, messages, … ──► deferred ─► run in order otherwise
 *
 * Blocked clients need nothing of this: they are tried again only after the request. */
#ifndef TORC_KEYSPACE_TRIAL_H
#define TORC_KEYSPACE_TRIAL_H

#include "server/keyspace/keyspace.h"

struct undo_step {
    enum undo_kind {
        UNDO_VALUE,    /* `saved` is the key's entry; NULL: it was absent */
        UNDO_DEADLINE, /* this and the following ones restore `deadline_ms` last */
        UNDO_COMMAND,  /* `argv` is the inverse command */
        UNDO_STREAM,   /* `saved` is a struct stream_saved */
    } kind;
    struct undo_step *earlier;
    struct database *db;
    int64_t deadline_ms;
    void *saved; /* owned */
    int argc;
    struct slice argv[]; /* argv[1] is the key; the bytes follow */
};

struct trial {
    bool failed;        /* it will be undone */
    bool stopped;       /* … and no further command is to run */
    bool undoing;       /* the steps are running, and leave no new ones */
    bool keeps_deleted; /* the running command deletes keys only as they are, so they need no copy */
    bool notes_popped;  /* the running SPOP must report its members */
    struct buf error;   /* why it has stopped; empty if it only lacks keys */
    struct buf deferred;
    struct undo_step *latest; /* owned */
    struct map saved_whole;   /* the keys with an UNDO_VALUE, which need no further steps */
    struct buf scratch;
    uint64_t large_copies; /* since the start of the server */
};

/* --- deferring --- */

typedef void trial_action(void *owner, int64_t number, const struct slice *argv, int argc);

/* The words are copied. */
void trial_defer(struct trial *t, trial_action *action, void *owner, int64_t number, const struct slice *argv,
                 int argc);
/* Call after the keyspace has left the trial. It drops them if that has failed. */
void trial_run_deferred(struct trial *t);

/* --- the undo log --- */

bool trial_needs_steps(struct trial *t, const struct database *db, struct slice key);
/* `e` is the key's entry before the command. argv is copied, and argv[1] must be its key. */
struct undo_step *trial_add_step(struct trial *t, enum undo_kind kind, struct database *db,
                                 const struct entry *e, const struct slice *argv, int argc);
/* Saves a copy of the entry, or that the key is absent, unless the key needs no steps. */
void trial_save_value(struct trial *t, struct database *db, struct slice key, const struct entry *e);
/* For an entry that has left its table unchanged. True: the log has taken it. */
bool trial_keep_value(struct trial *t, struct database *db, struct entry *e);

static inline void trial_note_popped(struct keyspace *ks, struct slice member) {
    struct trial *t = ks->trial;
    if (__builtin_expect(t == NULL, 1) || !t->notes_popped) return;
    const struct undo_step *before = t->latest;
    int64_t deadline_ms = before->deadline_ms;
    const struct slice argv[] = {SLICE("SADD"), before->argv[1], member};
    trial_add_step(t, UNDO_COMMAND, before->db, NULL, argv, 3)->deadline_ms = deadline_ms;
}

#endif
