/* What the commands of filters and sketches share. A function that returns false or NULL has replied an
 * error. */
#ifndef TORC_COMMANDS_SKETCHES_H
#define TORC_COMMANDS_SKETCHES_H

#include "server/commands/support/copied.h"
#include "server/keyspace/request/keys.h"
#include "server/value/sketch_format.h"

#define ERR_FILTER_MISSING "ERR not found"
#define ERR_FILTER_EXISTS  "ERR item exists"
#define ERR_FILTER_MEMORY  "ERR Insufficient memory to create filter"
#define ERR_FILTER_OPTION  "Unknown argument received"

/* RedisBloom ignores some unknown options, and replicates them. Only a client's are refused. */
static inline bool sketch_skip_option(struct call *call, const char *error) {
    return call_is_copied(call) || call_fail(call, error);
}
/* A letter of an option in lower case, or 0. RedisBloom tells the options of INSERT by such letters alone. */
static inline int sketch_option_letter(struct slice word, size_t at) {
    return at < word.len ? word.ptr[at] | 0x20 : 0;
}
/* A number that is above `low` and below `high`. */
bool sketch_parse_between(struct call *call, int arg, double low, double high, double *out,
                          const char *error);

/* These reply `missing` for an absent key. */
const struct sketch *sketch_read(struct call *call, int arg, enum value_type type, const char *missing);
bool sketch_open(struct call *call, enum value_type type, const char *missing, struct key_ref *ref);
/* The event has the command's name. */
static inline void sketch_changed(struct call *call, struct key_ref *ref) {
    key_changed(call, ref, NOTIFY_MODULE, call->spec->name);
}

/* Allows what fits below maxmemory, if need be by eviction, and into the machine. */
struct sketch_budget sketch_budget_of(const struct call *call);
/* Stores a new value with this head in the absent key, or replies `too_large`. */
bool sketch_store(struct call *call, struct key_ref *ref, const struct sketch_format *format,
                  struct slice head, const char *too_large);
/* Journals the creation of the value exactly, because a replica may have other defaults. */
void sketch_journal_head(struct call *call, const struct key_ref *ref, const struct sketch_format *format);

/* One name and value of an INFO reply. */
void sketch_reply_field(struct call *call, const char *name, uint64_t value);

/* Replies SCANDUMP's next iterator and chunk. At the end it replies nothing, and returns false. */
bool sketch_reply_chunk(struct call *call, const struct sketch *s, int64_t iterator);

struct chunk_errors {
    const char *iterator, *head, *underflow, *offset, *overflow;
};
extern const struct chunk_errors usual_chunk_errors;
/* The whole of a LOADCHUNK command. */
void sketch_load_chunk(struct call *call, const struct sketch_format *format,
                       const struct chunk_errors *errors);

#endif
