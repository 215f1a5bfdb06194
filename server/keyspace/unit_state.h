/* The state of the write unit, which lies in struct keyspace. request/unit.h has its functions. */
#ifndef TORC_KEYSPACE_UNIT_STATE_H
#define TORC_KEYSPACE_UNIT_STATE_H

#include "common/base/buf.h"
#include "server/value/events.h"

struct call;
struct database;
struct key_link;

/* One change, in the order in which they happened. `key` is valid during the call-back. */
struct change {
    struct database *db;
    struct slice key;
    uint32_t class;       /* one notify_class */
    const char *event;    /* "set", "del", …; NULL: changed without an event */
    struct slice subkeys; /* the fields of an event of a hash, as "1:a,2:bc"; empty unless they are wanted */
};

/* Called for each change once its command has run. Registered at boot; `wanted` says which classes matter now
 * (changes without an event reach only observers that want NOTIFY_ANY_CHANGE). */
#define NOTIFY_ANY_CHANGE (1u << 31)
struct unit_observer {
    void *owner;
    uint32_t wanted;
    void (*changed)(void *owner, const struct change *change);
    void (*emptied)(void *owner); /* a whole database went, or became another; NULL: not wanted */
    struct unit_observer *next;   /* set by unit_observe */
};

/* A receiver of journal records. It gets each as a command, with the database it belongs to. It returns its
 * own position behind the record if replies wait for that position, and otherwise 0. */
struct journal_sink {
    void *owner;
    uint64_t (*append)(void *owner, int db_index, const struct slice *argv, int argc);
};

/* Which records a sink gets. The first two kinds get those that unit_route sends there, and MULTI and EXEC as
 * records of their own, of no database (-1). */
enum sink_kind {
    SINK_FILE,   /* as the append-only file; its position is journal_position */
    SINK_STREAM, /* as replicas; its position is stream_position */
    SINK_TAP,    /* every record at once as it is made, without MULTI or EXEC: for a slot move */
    SINK_KINDS
};

struct sink_list {
    const struct journal_sink **sinks; /* the array is owned, the sinks are borrowed */
    size_t count;
};

struct unit {
    uint64_t dirty;                  /* changes by the command under way */
    uint64_t renewals;               /* counts the changes that only let a key live longer */
    uint64_t effects;                /* counts what must happen once, but changes no data: messages */
    bool in_exec;                    /* between unit_exec_begin and _end */
    bool exec_journaled;             /* with MULTI */
    uint32_t wanted;                 /* what all observers want together */
    struct unit_observer *observers; /* a list; borrowed */
    bool journaled; /* handlers must write their records: there is a sink, or keys are borrowed */
    struct sink_list sinks[SINK_KINDS];
    uint64_t journal_position, stream_position; /* behind the latest record */
    /* records of the command under way, filled only when somebody listens */
    struct buf keys;    /* bytes of the keys, each followed by its subkeys */
    struct buf subkeys; /* for the next event of a hash */
    struct unit_change *changes;
    uint32_t change_count, change_cap;
    /* what replaces the command's own text in the journal: argument counts and arguments, flattened */
    struct buf records;
    uint32_t record_count;
    struct buf element; /* unit_note_element */
    bool has_element;
    bool replaced;                   /* unit_journal_none or _replace was called */
    bool not_to_file, not_to_stream; /* unit_route */
    struct buf held; /* records of an EXEC that wait for a second one, or, `patient`, for its end */
    uint32_t held_to_file, held_to_stream;   /* of them */
    bool several_to_file, several_to_stream; /* those that go there stand between MULTI and EXEC */
    bool patient;
    bool encloses, enclosure_is_open; /* unit_enclose_begin; the stream has got its MULTI */

    /* Keys that were opened by key_open_unnamed. Each is reported once the unit's records have their
     * positions. */
    struct buf unnamed;
    void (*report_unnamed)(void *owner, struct slice key);                      /* may be NULL */
    bool (*reach)(void *owner, struct call *call, const struct key_link *link); /* see request/linked.h */
    void *report_owner;
};

#endif
