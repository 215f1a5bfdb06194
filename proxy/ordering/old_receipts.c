#include "proxy/ordering/old_receipts.h"
#include "common/base/num.h"
#include "proxy/clients/client.h"
#include <inttypes.h>
#include <stdio.h>

#define DRIFT_DIVISOR 32 /* as for leases, a server's clock may run about 3 % faster than the proxy's */

/* Whether `r` gets a name. A script gets none, because release 0.5.0 refuses that. A request without a client
 * gets one only on a coordinator's connection, where requests have no client's queue to check. */
static bool takes_name(const struct backend *b, const struct request *r) {
    const struct request *whole = request_whole(r);
    if (!(*b->upstream->traffic->map)->has_replicas) return false; /* a receipt dies with its server */
    if (whole->flags & REQUEST_RUNS_SCRIPT || (whole->spec && whole->spec->acl & ACL_SCRIPTING)) return false;
    if (whole->client ? whole->client->first != whole : b->kind != BACKEND_COORDINATING) return false;
    return r->begins_whole || (r == whole && r->spec && r->spec->flags & COMMAND_WRITE);
}

void old_receipts_format(const struct backend *b, const struct request *r, char name[OLD_RECEIPTS_NAME_MAX]) {
    snprintf(name, OLD_RECEIPTS_NAME_MAX, "%" PRIx64 ".%" PRIx64 " %" PRIu64, b->sender,
             backend_is_private(b) ? 0 : (uint64_t)request_whole(r)->client->id, r->old_number);
}

/* The VERB_NAME command is made a part of `r`, so that a halt cannot separate the two and leave the name in
 * front of another request (skipped_requests.c). */
void old_receipts_name(struct backend *b, struct request *r) {
    if (r->name || !takes_name(b, r)) return;
    struct request *verb = request_new(b->upstream->thread, NULL, request_ignore, NULL);
    char name[OLD_RECEIPTS_NAME_MAX];
    verb->whole = r->whole ? r->whole : r;
    verb->place = r->place;
    r->old_number = b->requests + 1;
    r->old_sender = (uint32_t)b->sender;
    r->piece = NULL; /* buffer the reply: a half-forwarded one cannot be recovered */
    old_receipts_format(b, r, name);
    b->upstream->own_requests++;
    backend_send_words(b, verb, VERB_ARGV(VERB_NAME, slice_of(name)), VERB_ARGC);
}

bool old_receipts_cover(const struct backend *b, const struct request *r) {
    return b->names_requests && r->old_sender == (uint32_t)b->sender &&
           (request_whole(r)->client || backend_is_private(b));
}

/* An ABSENT reply says for how many microseconds back the server's receipts are complete. */
bool old_receipts_prove_absence(struct slice answer, int64_t age_ms) {
    size_t start = 1 + strlen(verb_specs[VERB_RECEIPT].answer);
    int64_t complete_us;
    return verb_is_answered(VERB_RECEIPT, answer) &&
           num_parse_int64(answer.ptr + start, answer.len - start - 2, &complete_us) &&
           complete_us / 1000 > age_ms + age_ms / DRIFT_DIVISOR;
}
