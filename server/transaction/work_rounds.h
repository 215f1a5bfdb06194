/* The rounds of an attempt: the questions that a run asks other shards, and their answers. */
#ifndef TORC_TRANSACTION_WORK_ROUNDS_H
#define TORC_TRANSACTION_WORK_ROUNDS_H

#include "server/transaction/work_int.h"

/* --- work_rounds.c, work_calls.c and work_search.c --- */

/* Questions are the transaction's time and the limit of the answers in bytes, then pairs of a kind and a
 * body. The answers are a field for each question, in order. The participant may leave out all but the first.
 */
enum question_kind {
    QUESTION_WRITES = 1, /* enum write_op; it has no answer */
    /* Body: a seed, RESP version, no-touch, whether a script calls it, the command. Answer: the reply, the
     * enum link_need that has kept it from running, the number of events, and the effects as enum write_op.
     * The name of a restricted user follows a search. */
    QUESTION_CALL = 2,
    QUESTION_EXCERPT = 3, /* body: a request for one key; answer: an enum loan */
    /* Body: as for a call, of a command that needs_only_selection. Answer: the reply, the class and the
     * terminated name of its event, and the result as an enum loan. */
    QUESTION_SELECTION = 4,
};

struct work_answer {
    uint64_t version;  /* of the keys that its question has changed */
    uint64_t asked_in; /* the latest run of the work that has asked for it */
    struct buf bytes;  /* empty: it is not known yet */
};

struct work_rounds {
    struct map answers; /* owned, by identity */
    struct map guesses; /* the latest short answers of each command */
    struct buf times;   /* the replies to TIME, as fields */
    struct buf identity, question;
    size_t bytes;
    unsigned count, stalls;
    int64_t began_us;
    uint64_t spent_bytes; /* copying so much would have cost as much as the rounds */
    size_t most_known;
    bool was_called[CMD_COUNT]; /* before any guess */

    struct work_run {
        size_t calls;
        size_t known;           /* answers that it found before its first guess */
        size_t guessed;         /* those that it lacked */
        uint64_t awaited_bytes; /* the size of the value of the first one */
        size_t surely_missed;   /* keys that it missed before the first one */
        size_t staying;         /* values that are at their shards */
        size_t times_at;
        size_t scans;
        size_t draws;         /* searches whose repetition gives another reply, such as RANDOMKEY */
        size_t open_searches; /* among the answers that it lacked */
        uint64_t history;     /* a hash of its write commands, if the work searches */
    } run;
};

/* The entry for rounds->identity in one of the work's maps. It is added if it is missing. */
struct work_answer *work_answer_of(struct work *w, struct map *answers);
/* Returns whether the answer is known. If not, the run has failed, and rounds->question will go to the part.
 * `key` is the one that it is about, or NULL. */
bool work_ask(struct work *w, size_t part, enum question_kind kind, struct work_answer *answer,
              const struct work_key *key);
/* Sets rounds->question to the call, and rounds->identity to the same without the seed. */
void work_put_call(struct work *w, const struct call *call, uint64_t seed);
/* Ends a run that cannot go on without answers, and gives the call a reply. */
void work_stop_run(struct work *w, struct call *call);
/* The limit for the answers of an attempt. */
uint64_t work_answers_max(const struct work *w);

static inline struct slice work_answer_reply(const struct work_answer *answer) {
    return fields_bytes(&(struct fields){.rest = buf_slice(&answer->bytes)});
}

/* Does nothing if the attempt has rounds already. */
void work_rounds_begin(struct work *w);
void work_rounds_begin_run(struct work *w);
void work_rounds_end(struct work *w);
void work_forget_answers(struct map *answers);
bool work_has_questions(const struct work *w);
/* Fails the trial, so that the next attempt borrows the value. */
void work_want_value(struct work *w, struct work_key *key);
/* Before the next attempt: decides which values it borrows, however large they are. */
void work_plan_copies(struct work *w);
/* Runs a command of the coordinator that is no script, wherever its values are. */
void work_call(struct work *w, struct exec_inner *inner, struct call *call);
/* In an attempt with rounds: makes it a key of the running command. */
void work_call_reach(struct work *w, struct work_key *key, enum link_need need);
/* In an attempt with rounds: the command has been added to its participant's writes. */
void work_note_sent(struct work *w, const struct command_words *words);
/* Returns false if the call is no search over all shards. */
bool work_search(struct work *w, struct exec_inner *inner, struct call *call);
void work_search_note_command(struct work *w, const struct command_words *words);
/* The part's reply to a search. It is empty if that is not known yet. */
struct slice work_search_at(struct work *w, size_t part, struct exec_inner *inner, struct call *call);
/* At a participant: gives the context's session the user that `rest` names, if any. Returns NULL, or an
 * error. */
const char *work_search_take_user(struct work_context *context, struct fields rest);

/* --- work_query.c --- */
/* For command_queries_index. Its reply is null while answers are missing. */
void work_query(struct work *w, struct exec_inner *inner, struct call *call);

#endif
