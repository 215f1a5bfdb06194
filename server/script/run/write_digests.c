/* The digest covers the database and arguments of each write, and its reply if that shows a choice of the
 * server (common/commands/copies_rule.h). The question follows its script at once, so a small table is
 * enough: a session that has lost its entry to another gets "unknown". */
#include "server/script/run/write_digests.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/commands/copies_rule.h"
#include "common/protocol/verbs.h"
#include <stdio.h>

#define ENTRIES 256

struct write_digest {
    uint64_t session_id, hash;
    bool is_known;
};

void write_digests_deinit(struct write_digests *d) {
    mem_free(d->by_session);
    *d = (struct write_digests){0};
}

static struct write_digest *reset(struct write_digests *d, const struct session *session) {
    struct write_digest *digest = &d->by_session[session->id % ENTRIES];
    *digest = (struct write_digest){.session_id = session->id, .is_known = true};
    return digest;
}

void write_digests_begin(struct write_digests *d, const struct session *session) {
    d->running = d->by_session && session->key_share != KEY_SHARE_UNKNOWN ? reset(d, session) : NULL;
}

static void mix(struct write_digest *digest, const void *bytes, size_t len) {
    digest->hash = XXH3_64bits_withSeed(bytes, len, digest->hash);
}

void write_digests_add(struct write_digests *d, const struct call *call) {
    struct write_digest *digest = d->running;
    const struct resp_writer *reply = call->reply;
    mix(digest, &call->session->db_index, sizeof(call->session->db_index));
    for (int i = 0; i < call->argc; i++)
        mix(digest, call->argv[i].ptr, call->argv[i].len);

    enum copies_rule rule = command_copies_rule(call->spec, call->argv, call->argc);
    if (rule == COPIES_SAME || rule == COPIES_TIMED) return;
    if ((rule == COPIES_REPLY || rule == COPIES_REFUSED) && reply->first == reply->last)
        mix(digest, reply->first->bytes, (size_t)(reply->pos - reply->first->bytes));
    else
        digest->is_known = false;
}

void write_digests_tell(struct write_digests *d, struct call *call) {
    if (d->by_session == NULL) d->by_session = mem_zalloc(ENTRIES * sizeof(*d->by_session));
    const struct write_digest *digest = &d->by_session[call->session->id % ENTRIES];
    char text[32] = VERB_WRITES_UNKNOWN;
    if (digest->session_id == call->session->id && digest->is_known)
        snprintf(text, sizeof(text), "WRITES %llx", (unsigned long long)digest->hash);
    resp_simple(call->reply, text);
    reset(d, call->session); /* the next script may fail before it begins */
}
