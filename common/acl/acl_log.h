/* ACL LOG: the latest refusals, newest first. One that happens again within a minute is counted, not
 * repeated. */
#ifndef TORC_ACL_ACL_LOG_H
#define TORC_ACL_ACL_LOG_H

#include "common/acl/rights.h"
#include "common/base/buf.h"
#include "common/base/list.h"
#include "common/resp/resp_writer.h"

struct acl_log {
    struct link entries; /* newest first; owned */
    size_t count;
    int64_t next_id, id_step; /* several logs with one set of numbers each take their own: else 0 and 1 */
};

/* Where a refusal happened. */
enum acl_denial_context { ACL_CONTEXT_TOPLEVEL, ACL_CONTEXT_MULTI, ACL_CONTEXT_SCRIPT };

struct acl_denial {
    enum denied reason;
    enum acl_denial_context context;
    struct slice object, user; /* a command, key or channel; who was refused */
    struct slice client;       /* as CLIENT INFO shows it */
};

void acl_log_init(struct acl_log *r);
/* Keeps `max` of them. Copies the refusal. */
void acl_log_add(struct acl_log *r, const struct acl_denial *denial, int64_t now_ms, int64_t max);
void acl_log_reply(const struct acl_log *r, struct resp_writer *w, size_t count, int64_t now_ms);
/* Adds copies of another log's entries, each in its time; what is the same in both is counted together. */
void acl_log_merge(struct acl_log *r, const struct acl_log *from);
void acl_log_clear(struct acl_log *r);

#endif
