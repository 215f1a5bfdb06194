/* What a transaction across shards does, without the network and the commit protocol. All that travels is
 * opaque bytes.
 *
 *      coordinator                                     participant
 *      work_plan ─────────── part->request ──────────► work_supply_begin, _step …
 *      work_add_values ◄──────── values ───────────────┘
 *      work_step …
 *      work_execute ────── part->questions ──────────► work_answer          (any number of rounds)
 *      work_add_answers ◄────── answers ───────────────┘
 *      work_execute ──────── part->writes ───────────► work_writes_open, _step …, _apply
 *      work_add_replies ◄─────── replies ──────────────┘
 *      work_reply
 *
 * A command whose keys are on one participant runs there unchanged, as part of its writes. The other commands
 * and all scripts run at the coordinator, on borrowed copies of the participants' keys; their effects and
 * keyspace events become the writes. A read-only transaction takes the same path: its participants "apply"
 * when they release their locks, and only if they still hold them.
 *
 * A large value stays at its participant, which answers the calls on it (work_rounds.c).
 *
 * Each _step function takes a few dozen microseconds. Call it until it is done, over as many turns as the
 * turn's budget asks for. Small values need one call. Any of these objects may be destroyed between calls. */
#ifndef TORC_TRANSACTION_WORK_H
#define TORC_TRANSACTION_WORK_H

#include "common/commands/across.h"
#include "common/commands/disk_need.h"
#include "server/exec/exec.h"
#include "server/exec/linked_keys.h"
#include "server/keyspace/state/txn_records.h"

/* --- the server's side of all work --- */

struct acl;
struct work_context;

/* All are borrowed. */
struct work_context *work_context_create(struct keyspace *ks, struct exec *x, const struct acl *acl,
                                         struct resp_pool *pool);
void work_context_destroy(struct work_context **context);

/* Use these in place of unit_exec_begin and unit_exec_end, around any number of work_execute or
 * work_writes_apply and the caller's own records. The end also tells the commit gates which keys were
 * written, and serves the clients that are blocked on them. */
void work_unit_begin(struct work_context *context);
void work_unit_end(struct work_context *context);
/* For the rest of the unit, keeps *position at the place in the transaction of the events that are being
 * reported. work_execute counts the places, and fills work_part.positions. work_writes_apply takes them from
 * `positions` (borrowed), which are those of all works of the unit. */
void work_unit_track_position(struct work_context *context, uint64_t *position, struct slice positions);

enum work_progress { WORK_DONE, WORK_AGAIN, WORK_FAILED };

/* --- the coordinator --- */

struct work;

/* Says where keys are. */
struct work_map {
    const void *owner;
    int (*shard_of)(const void *owner, unsigned slot); /* any number >= 0; negative: the slot has no owner */
    int own_shard;
};

/* RENAME and SMOVE work on one full server. So a full shard takes what they move, within a margin. */
enum memory_use { MEMORY_UNUSED, MEMORY_MOVES, MEMORY_GROWS };
/* Whether this use is now treated as a command that needs memory. */
bool memory_use_is_gated(const struct keyspace *ks, enum memory_use use);

/* What one shard has to do with the transaction. Read-only, and valid as long as the work. */
struct work_part {
    int shard;
    const struct txn_key *keys; /* to be locked, each named once; none if it only gets an SPUBLISH */
    size_t key_count;
    uint64_t command_flags; /* of all commands with keys here: COMMAND_WRITE, COMMAND_DENYOOM … */
    bool gets_data;         /* from another shard */
    bool may_need_memory;   /* for a script that has keys here, and whose flags are unknown */
    struct buf request;     /* for work_supply_begin; empty: nothing is borrowed */
    struct buf questions;   /* for work_answer, after work_takes_round; may be empty */
    struct buf writes;      /* for work_writes_open, after work_execute; may be empty */
    struct buf positions;   /* of the commands and events in `writes`; see work_unit_track_position */
};

/* Plans the call: an ordinary command, or an EXEC with the queue of its session. The commands, the database
 * and the RESP version are copied, and the session is left as it is. `bytes_max` limits what may be borrowed.
 * Returns NULL and sets *error (a whole error reply, static) if the request cannot run across shards. */
struct work *work_plan(struct work_context *context, const struct call *call, const struct work_map *map,
                       uint64_t bytes_max, const char **error);
/* Plans again, and returns true, if keys with such links need their commands at the coordinator. */
bool work_plan_links(struct work *w, enum link_span span);
/* For a coordinator that may have confined keys: their members must not be looked up on other shards. */
void work_forbid_lookups(struct work *w);
/* Names a shard of this attempt that cannot follow links to other slots, or NULL. The name is borrowed. */
void work_limit_links(struct work *w, const char *older_shard);
void work_destroy(struct work **w);

/* Part 0 is the coordinator's own, even without keys. The others are in no particular order. */
size_t work_part_count(const struct work *w);
const struct work_part *work_part(const struct work *w, size_t index);
/* Sets the spec and the words of the request: its only command, or EXEC. */
void work_name_call(const struct work *w, struct call *call);
bool work_is_read_only(const struct work *w); /* it neither writes nor publishes */
bool work_borrows(const struct work *w);
enum disk_need work_disk_need(const struct work *w); /* the greatest of its commands */
bool work_needs_value(const struct work *w, struct txn_key id);
bool work_needs_all_values(const struct work *w);
/* The greater of `least` and the part's use. */
enum memory_use work_memory_use(const struct work *w, const struct work_part *part, enum memory_use least);
uint64_t work_borrowed_bytes(const struct work *w); /* in this attempt */
bool work_runs_commands_at(const struct work *w, size_t part);
/* Whether the work needs only whole values from this participant, and changes none of them. */
bool work_only_copies_from(const struct work *w, size_t part);
/* work_execute may then take long, so call it through exec_run_yielding. */
bool work_runs_scripts(const struct work *w);
bool work_may_take_data(const struct work *w); /* see command_takes_data */
size_t work_script_count(const struct work *w);

/* Its arguments are the needed level, and a shard's name and level. */
#define WORK_LEVEL_ERROR                                                                                     \
    "UPGRADE This transaction needs feature level %u, but the shard '%s' has level %u. Upgrade all its "     \
    "servers"
/* The feature level that the part's shard needs, apart from that of borrowed values. Where values cross
 * shards, every part needs the highest level among all commands and the coordinator's own values. */
unsigned work_feature_level(const struct work *w, size_t part);
/* In this attempt, its scripts may write nothing above the level of this shard (borrowed until work_execute
 * has ended). */
void work_limit_scripts(struct work *w, unsigned level, const char *shard);

/* For a participant that takes at most *room bytes of writes. Returns false if those of the commands may be
 * more. Otherwise it subtracts them, and the scripts of this attempt may write only the rest. */
bool work_limit_writes(struct work *w, size_t part, size_t *room);

/* Equal pops or moves of several clients run as one work that repeats its command, so that each borrows an
 * element of its own. Call work_repeat before anything is borrowed; `times` may be 1 again for a retry. */
bool work_is_pop(const struct work *w);
bool work_is_same_pop(const struct work *a, const struct work *b); /* both are pops */
void work_repeat(struct work *w, size_t times);
/* Before work_execute: the client of this repetition is gone. */
void work_cancel_repetition(struct work *w, size_t repetition);

/* After a participant's OOM. Returns true if another attempt may succeed: its scripts ask for less memory,
 * and run as on a server that is full. */
bool work_note_full_participant(struct work *w);

/* Forgets values, writes and replies, so that the work can be tried again. Not after a writing work has been
 * executed. */
void work_restart(struct work *w);

/* Appends what the part's participant has supplied (copied), whole or in pieces that are cut anywhere. */
void work_add_values(struct work *w, size_t part, struct slice values);
/* Once all values are there: loads them, and computes large results ahead. It reads the coordinator's own
 * keys, which must not change from the first step until work_execute. So if the steps do not all fit into the
 * turn that executes, take a memory-only lock on part 0's keys meanwhile.
 * After WORK_FAILED nothing has happened, and work_error is the reply. */
enum work_progress work_step(struct work *w);
const char *work_error(const struct work *w);

/* Runs the commands, inside work_unit_begin and _end, with part 0's keys unlocked. It cannot fail: errors of
 * commands are replies. `client` gives the user whose rights apply, and is not used after a script yielded.
 */
void work_execute(struct work *w, const struct session *client);

/* After a work_execute that was undone: whether it has questions for its participants, and should be executed
 * again under the same locks. */
bool work_takes_round(struct work *w, int64_t now_us);
/* Takes a participant's answers (copied). Returns false if they are damaged. */
bool work_add_answers(struct work *w, size_t part, struct slice answers);
/* Once all have answered. work_step comes next. */
void work_rewind(struct work *w);
/* The memory that it holds after an execution. */
size_t work_kept_bytes(const struct work *w);
/* Whether it searches for keys. Every shard then has a part, and the map must not change. */
bool work_searches(const struct work *w);

/* Whether work_execute has undone everything (server/exec/trials.h), and if so, whether only for lack of
 * keys. */
bool work_was_undone(const struct work *w);
bool work_missed_keys(const struct work *w);
/* How many attempts in a row have got no further than an earlier one before they missed a key. */
unsigned work_stalled_attempts(const struct work *w);
/* Adds those keys to the plan, which may get more parts. Returns NULL, or an error (static). */
const char *work_add_missed_keys(struct work *w, const struct work_map *map);
/* The same for all works with one first key whose scripts may miss keys; 0 for other works. */
uint64_t work_script_group(const struct work *w);
/* Whether many keys were discovered, and this part begins with the first declared one. */
bool work_reserves_at(const struct work *w, const struct work_part *part);
bool work_declares_key(const struct work *w, struct txn_key key);
/* The time that locking, a round or applying may take beyond the usual limit. It is 0 unless many keys were
 * discovered. */
int64_t work_extra_us(const struct work *w);
/* Whether such a request has borrowed from this server so recently that another attempt may follow. */
bool work_has_supplied_many_keys(const struct work_context *context);
/* A pin for the key that was added last, or for the database if there is no key. */
struct pin work_suggest_pin(const struct work *w);

/* Takes a participant's replies (copied). */
void work_add_replies(struct work *w, size_t part, struct slice replies);
/* Writes the reply of one Redis to client->reply, and leaves the database selected that the commands chose.
 * The reply waits in the commit gates for what the coordinator has read. Returns false, and writes nothing,
 * if replies are missing or damaged. */
bool work_reply(struct work *w, struct session *client);
bool work_reply_repetition(struct work *w, size_t repetition, struct session *client);

/* A piece of a reply: bytes of part 0, or a position among another part's replies. A piece with a `split`
 * says instead that the next `count` pieces are merged into one reply. */
struct work_piece {
    size_t part, position;
    struct slice bytes;
    enum split_kind split;
    size_t count;
    uint8_t proto;
};
typedef void work_piece_visitor(void *arg, const struct work_piece *piece);
/* After work_execute: lists the pieces of the reply. */
void work_list_reply(const struct work *w, size_t repetition, work_piece_visitor *visit, void *arg);

/* Makes one reply of several. Zero-initialised is empty. */
struct work_merge {
    int64_t sum;
    struct buf bodies; /* or the first error */
    bool has_failed;
};

void work_merge_add(struct work_merge *merge, struct slice reply);
/* Writes the reply, and frees the merge. */
void work_merge_end(struct work_merge *merge, enum split_kind split, struct resp_writer *out);

/* --- a participant --- */

struct work_supply;

/* The keys must stay locked until the last step. `request` is copied. */
struct work_supply *work_supply_begin(struct work_context *context, struct slice request);
/* Appends to `values`, which the caller may send and clear between steps. After WORK_FAILED, *error is the
 * reply for the client (static). */
enum work_progress work_supply_step(struct work_supply *supply, struct buf *values, const char **error);
/* The highest feature level among the values that it has begun to supply. */
unsigned work_supply_level(const struct work_supply *supply);
void work_supply_destroy(struct work_supply **supply);

/* Appends the answers for work_add_answers, and changes nothing. Call it outside any unit, while the keys are
 * locked and the server may write. Returns NULL, or the reply for the client (static). */
const char *work_answer(struct work_context *context, struct slice questions, bool measured,
                        struct buf *answers);

struct work_writes;

/* `bytes` are borrowed until work_writes_destroy. */
struct work_writes *work_writes_open(struct work_context *context, struct slice bytes);
/* Checks the bytes, and builds large values ahead. It touches no key. WORK_FAILED: they are damaged, or from
 * a newer release. */
enum work_progress work_writes_step(struct work_writes *writes);
/* After WORK_DONE: passes over the keys whose values they need in memory. */
struct fetch_pass;
void work_writes_name_values(struct work_writes *writes, struct fetch_pass *pass);
/* After WORK_DONE: applies them inside work_unit_begin and _end, after the lock was dropped. Neither memory
 * limits nor rights apply. Appends the replies for work_add_replies. Returns NULL, or why it has skipped a
 * command whose values were still on disk. */
const char *work_writes_apply(struct work_writes *writes, struct buf *replies);
/* Call it after work_writes_apply. See command_takes_data. */
bool work_writes_took_data(const struct work_writes *writes);
/* With `history`, a batch's first writes begin with its stamp. That is a further WRITE_TIME, which the next
 * one overrides, so every release can apply it. work_put_stamped_writes appends such writes as a field.
 * work_writes_first_time_ms returns 0 if the writes have no time. */
void work_put_stamped_writes(struct buf *out, int64_t stamp_s, struct slice writes);
int64_t work_writes_first_time_ms(const struct work_writes *writes);
void work_writes_destroy(struct work_writes **writes);

#endif
