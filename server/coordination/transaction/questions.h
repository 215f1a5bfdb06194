/* The questions that a work's runs ask other shards, and what an attempt keeps of the answers. */
#ifndef TORC_TRANSACTION_QUESTIONS_H
#define TORC_TRANSACTION_QUESTIONS_H

#include "commands/command_ids.h"
#include "common/base/buf.h"
#include "common/base/fields.h"
#include "common/base/map.h"

/* Questions are the transaction's time and the limit of the answers in bytes, then pairs of a kind and a
 * body. The answers are a field for each question, in order. The participant may leave out all but the first.
 */
enum question_kind {
    QUESTION_WRITES = 1, /* enum write_op; it has no answer */
    /* Body: a seed, RESP version, no-touch, whether a script calls it, the command. Answer: the reply, the
     * enum link_need that has kept it from running, the number of events, and the effects as enum write_op.
     * The name of a restricted user follows a search. */
    QUESTION_CALL = 2,
    /* Body: a request for one key. Answer: an enum supply, and after release 0.4.0 the value's length. */
    QUESTION_EXCERPT = 3,
    /* Body: as for a call, of a command that needs_only_selection. Answer: the reply, the class and the
     * terminated name of its event, and the result as an enum supply. */
    QUESTION_SELECTION = 4,
};

struct work_answer {
    uint64_t version;  /* of the keys that its question has changed */
    uint64_t asked_in; /* the latest run of the work that has asked for it */
    struct buf bytes;  /* empty: it is not known yet */
};

static inline struct slice work_answer_reply(const struct work_answer *answer) {
    return fields_bytes(&(struct fields){.rest = buf_slice(&answer->bytes)});
}

/* The latest iteration of SCAN in a run (work_scan.c). */
struct work_scan {
    uint64_t cursor;      /* that continues it; 0: none does */
    uint64_t writes_hash; /* takes the place of the run's for the next page */
    int db;
    struct buf pattern;
    struct map returned; /* its keys, */
    struct buf pages;    /* except those since the last write: slices of answers, each an array */
};

struct work_rounds {
    struct map answers; /* owned, by identity */
    struct map guesses; /* the latest answers of each command, short ones if it has any */
    struct buf times;   /* the replies to TIME, as fields */
    struct buf identity, question;
    size_t bytes;
    unsigned count, stalls;
    int64_t began_us;
    uint64_t spent_bytes; /* copying so much would have cost as much as the rounds */
    size_t most_known;
    size_t discovered_before; /* keys, when the attempt began */
    struct work_scan scan;
    bool was_called[CMD_COUNT]; /* before any guess */

    struct work_run {
        size_t calls;
        size_t known;              /* answers that it found before its first guess */
        size_t guessed;            /* those that it lacked */
        uint64_t awaited_bytes;    /* the size of the value of the first one */
        size_t surely_missed;      /* keys that it missed before the first one */
        size_t staying;            /* values that are at their shards */
        size_t guess_budget_bytes; /* left for long guesses */
        size_t times_at;
        size_t scans;
        size_t draws;         /* searches whose repetition gives another reply, such as RANDOMKEY */
        size_t open_searches; /* among the answers that it lacked */
        uint64_t writes_hash; /* a hash of its write commands, if the work searches */
    } run;
};

#endif
