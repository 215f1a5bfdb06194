/* The functions and operators of paths. What does not apply to its arguments gives nothing, and no error. */
#ifndef TORC_JSON_FUNCTIONS_H
#define TORC_JSON_FUNCTIONS_H

#include "common/base/buf.h"
#include "server/types/json/value.h"

/* The result of an operand. Zero-initialised is nothing. */
struct json_term {
    enum {
        TERM_NOTHING,
        TERM_VALUE,
        TERM_MATCHES, /* of a path that has several */
        TERM_LIST,    /* of keys() or append(); it may be empty */
    } kind;
    size_t count;
    union {
        struct json_value value;
        const struct json_value *values;
    };
};

static inline struct json_term json_term_of(struct json_value v) {
    return (struct json_term){TERM_VALUE, 1, .value = v};
}
static inline struct json_value json_term_at(struct json_term t, size_t index) {
    return t.kind == TERM_VALUE ? t.value : t.values[index];
}

/* The work of one evaluation, and the memory of its terms. The owner sets the first three members. */
struct json_terms {
    int64_t *work_left;                        /* negative after any failure */
    bool (*has_room)(void *arg, size_t bytes); /* may be NULL; each byte also costs work */
    void *arg;
    struct buf blocks; /* of struct buf */
    size_t bytes;
};

static inline bool json_terms_spend(const struct json_terms *t, size_t work) {
    return (*t->work_left -= (int64_t)work) >= 0;
}
bool json_terms_spend_on_comparing(const struct json_terms *t, struct json_value a, struct json_value b);
/* Appends to an array of values, which json_terms_list then takes. False: a limit is reached. */
bool json_terms_collect(struct json_terms *t, struct buf *values, struct json_value v);
struct json_term json_terms_list(struct json_terms *t, struct buf *values);
/* Frees all terms that were made since `blocks` had this length. */
void json_terms_release(struct json_terms *t, size_t length);

/* Kept for a list, which is sorted once it has been searched often. */
struct json_lookup {
    size_t searches;
    struct buf sorted; /* of struct json_value; the owner frees it */
};

struct json_call {
    struct json_terms *terms;
    const struct json_function *function;
    const struct json_term *arguments;
    size_t count;
    struct json_lookup *lookup; /* of the second argument; may be NULL */
};

struct json_function {
    const char *name;
    size_t arity; /* 0: any but none */
    struct json_term (*apply)(const struct json_call *c);
    int variant;
};

/* NULL: there is none for so many arguments. Arithmetic operators have their signs as names. */
const struct json_function *json_function_named(struct slice name, size_t arguments);
/* An operator such as `in`. It gives a value if it holds, and otherwise nothing. */
const struct json_function *json_relation_named(struct slice name);

#endif
