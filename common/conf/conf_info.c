/* See conf_info.h. The reply comes from the declarations alone, so it shows no value and no secret. */
#include "common/conf/conf_info.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/conf/conf_int.h"
#include "common/conf/conf_types.h"
#include "common/kernels/glob.h"
#include <stdlib.h>

static const char *type_of(enum conf_kind kind) {
    switch (kind) {
    case CONF_BOOL: return "bool";
    case CONF_INT:
    case CONF_INT64:
    case CONF_UINT64:
    case CONF_MEMORY:
    case CONF_PERCENT:
    case CONF_OCTAL: return "numeric";
    case CONF_ENUM:
    case CONF_FLAGS: return "enum";
    case CONF_STRING: return "string";
    case CONF_WORDS:
    case CONF_CUSTOM:
    case CONF_LINE: break;
    }
    return "special";
}

static void write_flags(const struct conf_option *option, bool is_alias, struct resp_writer *reply) {
    const struct {
        const char *word;
        bool applies;
    } flags[] = {
        {"immutable", option->flags & CONF_IMMUTABLE || option->apply == conf_only_at_start},
        {"sensitive", option->flags & CONF_SENSITIVE},
        {"multi-arg",
         option->flags & CONF_MULTI_ARG || option->kind == CONF_FLAGS || option->kind == CONF_WORDS},
        {"hidden", option->flags & CONF_HIDDEN},
        {"protected", option->flags & CONF_PROTECTED},
        {"deny-loading", option->flags & CONF_DENY_LOADING},
        {"alias", is_alias},
        {"volatile", option->flags & CONF_ALWAYS_APPLY},
    };
    struct slice words[CONF_COUNT(flags)];
    size_t count = 0;
    for (size_t i = 0; i < CONF_COUNT(flags); i++)
        if (flags[i].applies) words[count++] = slice_of(flags[i].word);
    resp_bulk_array(reply, words, count);
}

static void write_choices(const struct conf_choice *choices, struct resp_writer *reply) {
    struct resp_deferred header = resp_deferred(reply);
    size_t count = 0;
    for (; choices[count].name; count++)
        resp_bulk_cstr(reply, choices[count].name);
    resp_deferred_fill(reply, header, RESP_ARRAY, count);
}

void conf_info_write(const struct conf_option *option, const char *name, struct resp_writer *reply) {
    const char *type = type_of(option->kind);
    bool is_alias = strcmp(name, option->name) != 0;
    bool has_values = strcmp(type, "enum") == 0, has_range = strcmp(type, "numeric") == 0;
    resp_map(reply, 3u + (option->alias != NULL) + has_values + has_range);
    resp_bulk_cstr(reply, "name");
    resp_bulk_cstr(reply, name);
    resp_bulk_cstr(reply, "type");
    resp_bulk_cstr(reply, type);
    resp_bulk_cstr(reply, "flags");
    write_flags(option, is_alias, reply);
    if (option->alias) {
        resp_bulk_cstr(reply, "alias");
        resp_bulk_cstr(reply, is_alias ? option->name : option->alias);
    }
    if (has_values) {
        resp_bulk_cstr(reply, "values");
        write_choices(option->choices, reply);
    }
    if (has_range) {
        char max[NUM_INT64_CHARS_MAX];
        resp_bulk_cstr(reply, "range");
        resp_array(reply, 2);
        resp_bulk_int(reply, option->kind == CONF_PERCENT ? -100 : option->min);
        resp_bulk(reply, max, num_format_uint64(max, option->max));
    }
}

struct named_option {
    const char *name;
    const struct conf_option *option;
};

static bool is_asked_for(struct named_option named, const struct slice *patterns, int count) {
    if (named.name == NULL || named.option->kind == CONF_LINE) return false;
    for (int i = 0; i < count; i++)
        if (named.option->flags & CONF_HIDDEN
                ? slice_is(patterns[i], named.name)
                : glob_match(patterns[i].ptr, patterns[i].len, named.name, strlen(named.name), true))
            return true;
    return false;
}

static int by_name(const void *left, const void *right) {
    const struct named_option *a = left, *b = right;
    return strcmp(a->name, b->name);
}

void conf_info_reply(const struct conf *conf, const struct slice *patterns, int count,
                     struct resp_writer *reply) {
    struct named_option *list = mem_alloc(2 * conf->count * sizeof(*list));
    size_t found = 0;
    for (size_t i = 0; i < conf->count; i++) {
        const struct conf_option *option = conf->entries[i].option;
        struct named_option name = {option->name, option}, alias = {option->alias, option};
        if (is_asked_for(name, patterns, count)) list[found++] = name;
        if (is_asked_for(alias, patterns, count)) list[found++] = alias;
    }
    qsort(list, found, sizeof(*list), by_name);
    resp_array(reply, found);
    for (size_t i = 0; i < found; i++)
        conf_info_write(list[i].option, list[i].name, reply);
    mem_free(list);
}
