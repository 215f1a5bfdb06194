/* A compiled path, and its evaluation with the places of the matches. The parts of a path refer to each other
 * by number, from 1; 0 is none. */
#ifndef TORC_JSON_PATH_INT_H
#define TORC_JSON_PATH_INT_H

#include "server/types/json/path.h"

#define JSON_PATH_PARTS_MAX   65536
#define JSON_PATH_NESTING_MAX 256 /* steps and brackets that lead to a part; this bounds the recursion */
#define JSON_PATH_WORK_MAX    ((int64_t)1 << 25) /* a unit is about the visit of one value */

#define JSON_ERR_PROJECTION                                                                                  \
    "ERR computed/projection expressions are only supported by JSON.GET/JSON.MGET/JSON.RESP"
#define JSON_ERR_FUNCTION "ERR the path has an unknown function, or one with a wrong number of arguments"

enum json_part_kind {
    /* Steps. `next` is the following step, and `right` the next name or index of a list. */
    PART_NAME,
    PART_INDEX,
    PART_SLICE,
    PART_WILDCARD,
    PART_DESCENDANTS,
    PART_FILTER, /* `left` is its condition */
    /* Operands. Alone, one is the condition that it has a value. */
    PART_CURRENT, /* `left` is the first step */
    PART_ROOT,
    PART_LITERAL,
    PART_CALL,   /* `left` is the first argument, and they are linked by `next` */
    PART_SEARCH, /* the functions with a pattern, which is `right`; alone, their result must be true */
    PART_MATCH_WHOLE,
    /* Conditions. */
    PART_RELATION, /* like a call */
    PART_NOT,      /* `left` */
    PART_ANY,      /* `left` is the first of them, and they are linked by `next` */
    PART_ALL,
    PART_GREATER_EQUAL, /* `left` and `right` are operands */
    PART_GREATER,
    PART_LESS_EQUAL,
    PART_LESS,
    PART_EQUAL,
    PART_NOT_EQUAL,
    PART_MATCHES,
};

struct json_part {
    enum json_part_kind kind;
    uint32_t next, left, right;
    union {
        struct slice name;
        struct {
            int64_t start, stop, step; /* an index has only the first */
        };
        size_t literal;      /* its offset in `literals` */
        struct regex *regex; /* owned; NULL unless the pattern is a valid literal */
        struct {
            const struct json_function *function; /* NULL: it is unknown, and gives nothing */
            uint32_t argument_count;
            uint32_t constant; /* its number from 1, if no argument depends on @ */
            uint32_t lookup;   /* likewise, of the right side of a relation */
        };
    };
};

/* Zero-initialised is `$`. */
struct json_path {
    struct buf parts, literals;
    struct slice text;
    char *unescaped;     /* owned: holds the names that had escapes */
    uint32_t first;      /* step */
    uint32_t projection; /* an operand that computes the result, in the place of steps */
    uint32_t condition;  /* of a filter that the root must pass; only delta.c sets it */
    uint32_t constant_count;
    bool legacy, is_extended, has_unknown_function;
    bool may_be_projection; /* such as $.a~ and -$.a, which were names before Redis 8.10 */
    /* An invalid regular expression is an error. Otherwise it matches nothing, as in RedisJSON, because what
     * another server has accepted must not fail here. */
    bool is_strict;
};

static inline struct json_part *json_part(const struct json_path *path, uint32_t number) {
    return (struct json_part *)(void *)path->parts.ptr + number - 1;
}
bool json_path_is_legacy(struct slice text);

/* The text is borrowed. After a failure, the reason is in `error` and the path is `$`. */
bool json_path_init(struct json_path *path, struct slice text, bool is_strict, struct buf *error);
/* The other reading of a path that may be a projection. False: it is none. */
bool json_path_init_projection(struct json_path *path, struct slice text);
void json_path_deinit(struct json_path *path);
/* As regex_create, for a part of this kind. */
struct regex *json_pattern_create(enum json_part_kind kind, struct slice pattern, unsigned others,
                                  struct buf *error);

struct json_search {
    json_match_visit *visit;
    void *arg;
    int64_t work_left;                         /* the visitor may decrease it too */
    bool (*has_room)(void *arg, size_t bytes); /* for computed values; may be NULL */
    bool met_invalid_pattern;
    /* During a visit, the place of the match: its index in its container, for each level. */
    size_t depth;
    bool is_element; /* its container is an array */
    uint32_t indexes[JSON_DEPTH_MAX];
};
/* The caller sets the first four members. False: the work or the room was not enough, or a pattern is
 * invalid. The values of a projection are valid only during their visit. */
bool json_path_search(const struct json_path *path, struct json_value root, struct json_search *search);

#endif
