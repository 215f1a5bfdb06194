/* ACL LOG: the most recent denials, newest first. A denial that repeats within a minute increments the count
 * of its entry. */
#ifndef TORC_ACL_ACL_LOG_H
#define TORC_ACL_ACL_LOG_H

#include "common/acl/rights.h"
#include "common/base/buf.h"
#include "common/base/list.h"
#include "common/resp/resp_writer.h"

struct acl_log {
    struct link entries; /* newest first; owned */
    size_t count;
    int64_t next_id, id_step; /* 0 and 1, unless several logs will be merged and need disjoint ids */
};

/* Where the denied command came from. */
enum acl_denial_context { ACL_CONTEXT_TOPLEVEL, ACL_CONTEXT_MULTI, ACL_CONTEXT_SCRIPT };

struct acl_denial {
    enum denied reason;
    enum acl_denial_context context;
    struct slice object, user; /* the denied command, key or channel; the user's name */
    struct slice client;       /* as CLIENT INFO shows it */
};

void acl_log_init(struct acl_log *log);
/* Records a copy of the denial, and trims the log to `max` entries. */
void acl_log_add(struct acl_log *log, const struct acl_denial *denial, int64_t now_ms, int64_t max);
void acl_log_reply(const struct acl_log *log, struct resp_writer *w, size_t count, int64_t now_ms);
/* Merges copies of another log's entries in time order. Equal entries are combined and their counts added. */
void acl_log_merge(struct acl_log *log, const struct acl_log *from);
void acl_log_clear(struct acl_log *log);

#endif
