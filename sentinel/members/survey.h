/* One round of a rebuild: asks servers for their reports or their promises, and passes the replies to
 * sentinel/rebuild. */
#ifndef TORC_SENTINEL_SURVEY_H
#define TORC_SENTINEL_SURVEY_H

#include "sentinel/members/survey_links.h"
#include "sentinel/peers/peers.h"
#include "sentinel/rebuild/rebuild.h"

/* What a round has found besides the reports. */
struct survey_findings {
    int64_t wait_ms;            /* the longest time until a server would promise */
    struct generation promised; /* the highest generation that a server has promised or stored */
    int64_t promised_ms;        /* the age of that promise */
    struct survey_link *backup; /* the server with the newest backup, until that is fetched; or NULL */
    uint64_t backup_version;
    char error[200]; /* the last error that a server replied; "": none */
};

struct survey {
    struct survey_links links;
    const struct peers *peers; /* borrowed, for this sentinel's id and address */
    struct rebuild rebuild;
    struct survey_findings found;
    bool names_itself; /* this sentinel has no register, and tells the servers so */
};

void survey_init(struct survey *s, const struct watch *watch, const struct peers *peers);
void survey_deinit(struct survey *s);
/* Forgets the last round. If `generation` is not zero, the members that reported in it are asked to promise.
 * Add the addresses with survey_links_add. */
void survey_begin(struct survey *s, enum rebuild_kind kind, struct generation generation);
/* Requests the newest backup that was reported. Returns false if there is none left to fetch. */
bool survey_fetch_backup(struct survey *s);

#endif
