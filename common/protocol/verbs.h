/* The verbs that a proxy sends to a server, each as CLIENT CAPA <verb> <argument>.
 * docs/internals/protocol.md says what they do. */
#ifndef TORC_PROTOCOL_VERBS_H
#define TORC_PROTOCOL_VERBS_H

#include "common/base/slice.h"

#define VERB_UNDERSTOOD     "UNDERSTOOD" /* not OK, which is also the reply to an unknown capability */
#define VERB_WRITES_UNKNOWN "WRITES unknown"

/* How long a server keeps the receipts of a connection that has ended, and so how long a proxy inquires. */
#define RECEIPT_LIFETIME_US 600000000
#define RECEIPT_BYTES_MAX   ((size_t)1 << 20) /* a longer reply is kept only if its request has taken data */
/* Replies to VERB_OUTCOME: the request has changed nothing. VERB_ABSENT_PASSED adds that a later write of the
 * same connection may have changed the request's keys. */
#define VERB_ABSENT        "ABSENT"
#define VERB_ABSENT_PASSED VERB_ABSENT " passed"
/* A prefix for the numbers of VERB_REPEAT: a server that would reply VERB_ABSENT_PASSED must not run the
 * request. */
#define VERB_REPEAT_PRECEDES_WRITE "unpassed "

/* The argument of VERB_HALT from a proxy that resends a whole pipeline in order, and accepts postponed
 * replies. 0.3.0 keeps only the order of each slot. */
#define VERB_HALT_WAITS "waits"
/* The reply to that, or to VERB_MEMORY, from a server that has accepted the connection's offer of shared
 * memory. */
#define VERB_SHARES_MEMORY VERB_UNDERSTOOD " shared-memory"

/* What a server pushes on a connection that has sent VERB_HALT, in RESP2 too. */
#define PUSH_HALT      ">1\r\n+halt\r\n"
#define PUSH_POSTPONED ">1\r\n+postponed\r\n" /* in place of a reply; these are numbered from 0 */
#define PUSH_DUE       ">2\r\n+due\r\n"       /* ends with such a number, and that reply follows */
/* After VERB_PROXY, on a shared connection: the proxy is to send a PING. */
#define PUSH_PING ">1\r\n+ping\r\n"
/* After VERB_CALLER, this follows a reply whose request was logged. It ends with a token, as a number. */
#define PUSH_LOGGED ">2\r\n+logged\r\n"
/* After VERB_TAIL, this precedes each message. It ends with the message's number and id, in little endian. */
#define PUSH_NEXT ">2\r\n+next\r\n$16\r\n"

/* Name; word on the wire; feature level of the first release that has it; whether it works inside EXEC; start
 * of the status reply. They are looked up in this order, so the frequent ones come first. */
#define VERBS(X)                                                                                             \
    X(VERB_POSITION, "torc-position", 0, true, "POSITION ")                                                  \
    X(VERB_RECEIVED, "torc-received", 2, false, "OK")                                                        \
    X(VERB_WRITES, "torc-writes", 1, true, "WRITES ")                                                        \
    X(VERB_SUBSCRIBERS, "torc-subscribers", 2, false, VERB_UNDERSTOOD)                                       \
    X(VERB_TAIL, "torc-tail", 2, false, VERB_UNDERSTOOD)                                                     \
    X(VERB_COORDINATE, "torc-coordinate", 0, false, VERB_UNDERSTOOD)                                         \
    X(VERB_WATCHER, "torc-watcher", 0, false, "watcher:")                                                    \
    X(VERB_ONLY_SHARD, "torc-only-shard", 0, true, VERB_UNDERSTOOD)                                          \
    X(VERB_SHARD_BY_TAG, "torc-shard-by-tag", 0, true, VERB_UNDERSTOOD)                                      \
    X(VERB_SHARD_BY_NAME, "torc-shard-by-name", 0, true, VERB_UNDERSTOOD)                                    \
    X(VERB_SCRIPT_ERRORS, "torc-script-errors", 1, true, VERB_UNDERSTOOD)                                    \
    X(VERB_BUNDLES, "torc-bundles", 1, false, VERB_UNDERSTOOD)                                               \
    X(VERB_HALT, "torc-halt", 1, true, VERB_UNDERSTOOD)                                                      \
    X(VERB_RESUME, "torc-resume", 1, false, "OK")                                                            \
    X(VERB_NAME, "torc-name", 1, false, "OK")                                                                \
    X(VERB_ORDER, "torc-order", 2, false, VERB_UNDERSTOOD)                                                   \
    X(VERB_FEED, "torc-feed", 2, false, VERB_UNDERSTOOD)                                                     \
    X(VERB_RECEIPT, "torc-receipt", 1, false, "ABSENT ")                                                     \
    X(VERB_MEMORY, "torc-memory", 2, false, VERB_UNDERSTOOD)                                                 \
    X(VERB_SENDER, "torc-sender", 2, false, VERB_UNDERSTOOD)                                                 \
    X(VERB_REPEAT, "torc-repeat", 2, false, "OK")                                                            \
    X(VERB_OUTCOME, "torc-outcome", 2, false, VERB_ABSENT)                                                   \
    X(VERB_PROXY, "torc-proxy", 2, false, VERB_UNDERSTOOD)                                                   \
    X(VERB_CALLER, "torc-caller", 2, false, VERB_UNDERSTOOD)

#define VERB_ENUM(name, ...) name,
enum verb { VERBS(VERB_ENUM) VERB_COUNT };

#define VERB_SPEC(name, word, level, works_in_exec, answer) {word, answer, works_in_exec},
static const struct verb_spec {
    const char *word, *answer;
    bool works_in_exec;
} verb_specs[] = {VERBS(VERB_SPEC)};

#define VERB_ARGC 4
#define VERB_ARGV(verb, argument)                                                                            \
    ((struct slice[]){SLICE("CLIENT"), SLICE("CAPA"), slice_of(verb_specs[verb].word), argument})
/* It may end every batch, so it is encoded in advance. */
#define VERB_POSITION_REQUEST "*4\r\n$6\r\nCLIENT\r\n$4\r\nCAPA\r\n$13\r\ntorc-position\r\n$0\r\n\r\n"

/* Whether a CLIENT CAPA request carries this verb. */
static inline bool verb_is(const struct slice *argv, int argc, enum verb verb) {
    return argc == VERB_ARGC && slice_is(argv[2], verb_specs[verb].word);
}

/* Whether a whole reply is the verb's status reply. */
static inline bool verb_is_answered(enum verb verb, struct slice reply) {
    size_t len = strlen(verb_specs[verb].answer);
    return reply.len >= len + 3 && reply.ptr[0] == '+' &&
           !memcmp(reply.ptr + 1, verb_specs[verb].answer, len);
}

#endif
