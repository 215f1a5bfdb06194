/* The Paxos messages that sentinels exchange.
 *
 *      PREPARE   ballot                phase 1 request: reject lower ballots from now on
 *      PROMISE   ballot, other, value  phase 1 reply: `value` was last accepted, under ballot `other`
 *      REJECTED  ballot, other         the acceptor has promised the higher ballot `other`
 *      ACCEPT    ballot, value         phase 2 request
 *      ACCEPTED  ballot                phase 2 reply
 *      CHOSEN    ballot, value         the newest chosen value; also sent to older configurations
 *      POLL      ballot                asks whether a value newer than `ballot` has been chosen
 *      PROBE     ballot                asks whether the receiver can become a member
 *      READY     ballot                reply to PROBE: yes
 *      FOREIGN   ballot                reply to PROBE: no, it belongs to another deployment
 *
 * Wire format, with little-endian numbers: "TREG", format version, kind, deployment, configuration, both
 * ballots, and the optional value with its members. */
#ifndef TORC_REGISTER_MESSAGE_H
#define TORC_REGISTER_MESSAGE_H

#include "common/base/buf.h"
#include "sentinel/register/ballot.h"
#include "sentinel/register/value.h"

enum message_kind {
    MESSAGE_PREPARE,
    MESSAGE_PROMISE,
    MESSAGE_REJECTED,
    MESSAGE_ACCEPT,
    MESSAGE_ACCEPTED,
    MESSAGE_CHOSEN,
    MESSAGE_POLL,
    MESSAGE_PROBE,
    MESSAGE_READY,
    MESSAGE_FOREIGN,
    MESSAGE_KINDS
};

#define REGISTER_VALUE_MAX ((size_t)8 << 20)

struct message {
    enum message_kind kind;
    uint64_t deployment;    /* 0 if the sender has not joined a deployment */
    uint64_t configuration; /* the configuration that the ballots belong to */
    struct ballot ballot, other;
    struct register_value *value; /* a counted reference, or NULL */
};

void message_encode(const struct message *m, struct buf *out);
/* On success the caller owns a reference to m->value and must release it. On failure, appends the reason
 * to *error and returns false. */
bool message_decode(struct message *m, struct slice bytes, struct buf *error);

/* --- field codecs, shared with the state file --- */

void encode_number(struct buf *out, uint64_t number);
void encode_ballot(struct buf *out, const struct ballot *b);
void encode_value(struct buf *out, const struct register_value *v); /* may be NULL */

/* Each decoder consumes its bytes from the front of `from`, and returns false if they are malformed. */
bool decode_number(struct slice *from, uint64_t *number);
bool decode_id(struct slice *from, char id[REGISTER_ID_LEN + 1]); /* the empty id is valid */
bool decode_ballot(struct slice *from, struct ballot *b);
bool decode_value(struct slice *from, struct register_value **v);
void encode_members(struct buf *out, const struct register_members *m);
bool decode_members(struct slice *from, struct register_members *m);

#endif
