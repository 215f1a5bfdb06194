/* One attempt to rebuild the register from the servers' copies of the record. It does no I/O and has no
 * clock.
 *
 *      reports of servers ─► the newest record ─► have all its servers promised? ─► the first record of the
 *            ▲                      │                                                 new generation
 *            └── more servers to ask┘
 *
 * A server stores an excerpt: its own group, the slots, and the groups that own slots. So the newest record
 * is put together from the newest excerpt and, for each group that this lacks, the newest copy of that group.
 * Such groups have no slots, and do not depend on each other. */
#ifndef TORC_SENTINEL_REBUILD_H
#define TORC_SENTINEL_REBUILD_H

#include "common/base/map.h"
#include "sentinel/rebuild/report.h"

enum rebuild_kind {
    REBUILD_AUTOMATIC, /* needs the promise of every server */
    REBUILD_FORCED,    /* an operator accepts that some are missing; they are marked `away` */
    REBUILD_CLONE,     /* like FORCED, but it drops them, and gives the deployment a new id */
    REBUILD_TAKEOVER, /* like FORCED, but this sentinel's site becomes the main one, and the other the standby
                       */
};

struct rebuild_copy;

struct rebuild {
    enum rebuild_kind kind;
    char site[RECORD_SITE_MAX + 1]; /* of this sentinel, or ""; set it after rebuild_init */
    bool overrules; /* likewise: a takeover by the main site, to outrank one that it has not heard of */
    struct generation generation;    /* the one that servers promise; zero while they are only surveyed */
    struct rebuild_report **reports; /* owned */
    struct rebuild_copy *copies;     /* owned; the distinct records, newest first */
    unsigned report_count, copy_count;
    struct map by_id, by_address; /* the reports */
    struct record newest;
    bool newest_is_stale;
};

void rebuild_init(struct rebuild *b, enum rebuild_kind kind, struct generation generation);
void rebuild_deinit(struct rebuild *b);

/* Adds a copy of the record: a server's excerpt, or a `whole` one. Returns false if it is invalid or belongs
 * to another deployment than the first copy. */
bool rebuild_add_record(struct rebuild *b, struct slice text, bool whole);
/* Adds a server's report. For a member, add its record first. */
void rebuild_add_report(struct rebuild *b, const struct rebuild_report *report);

/* The newest record so far; its version is 0 if there is none. Borrowed until the next change. */
const struct record *rebuild_newest(struct rebuild *b);
/* The report of this member or else of the server at its address, or NULL. */
const struct rebuild_report *rebuild_report_of(const struct rebuild *b, const struct record_member *m);
/* Whether every server of the newest record has promised or, in a survey, has reported. Those of a standby
 * site need not. */
bool rebuild_is_complete(struct rebuild *b);
/* Appends a space and a sentence for each of the first few servers that keep the rebuild from being
 * complete. */
void rebuild_describe_missing(struct rebuild *b, struct buf *out);
/* Whether the member would be a candidate in the failover that follows the rebuild. */
bool rebuild_is_candidate(const struct rebuild *b, const struct record_member *m);
/* A generation above all that were reported. `nonce` must be a fresh random number. */
struct generation rebuild_next_generation(struct rebuild *b, uint64_t nonce);

/* Describes for an operator what rebuild_finish would do, and what is at risk. Equal plans read the same. */
void rebuild_describe(struct rebuild *b, struct buf *out);
/* Whether the servers that have promised, or in a survey reported, are enough for this kind of rebuild. */
bool rebuild_can_finish(struct rebuild *b);
/* Prints the first record of the new generation, with `self` as its only sentinel. A clone, or a record
 * without an id, gets `fresh_id`. The rebuild cannot be continued afterwards. */
void rebuild_finish(struct rebuild *b, const struct record_sentinel *self, uint64_t fresh_id,
                    struct buf *text);

#endif
