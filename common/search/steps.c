/* The syntax of LOAD, RETURN, APPLY, FILTER, GROUPBY, SORTBY and LIMIT. */
#include "common/search/steps.h"
#include "common/base/num.h"
#include "common/search/expr.h"
#include <ctype.h>

#define SAMPLE_ITEMS_MAX       1000
#define COLLECT_SORTED_DEFAULT 10
#define COLLECT_FIELDS_MAX     1024

static bool has_at_sign(struct slice word) {
    return word.len && word.ptr[0] == '@';
}

static struct slice without_at_sign(struct slice word) {
    return has_at_sign(word) ? (struct slice){word.ptr + 1, word.len - 1} : word;
}

static struct search_step_field *add_field(struct search_args *args, struct search_step *step,
                                           struct slice name) {
    struct search_step_field *field = SEARCH_APPEND(args->arena, step->fields, step->field_count);
    field->path = field->name = name;
    return field;
}

/* Consumes ASC or DESC, if one follows. */
static bool take_descending(struct search_args *args) {
    return !search_args_take(args, "ASC") && search_args_take(args, "DESC");
}

static bool parse_paths(struct search_args *args, const char *option, bool strips_at_sign,
                        struct search_step *step) {
    struct search_args list;
    if (!search_args_list(args, option, &list)) return false;
    while (search_args_left(&list)) {
        struct slice path = *list.next++;
        struct search_step_field *field =
            add_field(args, step, strips_at_sign ? without_at_sign(path) : path);
        if (!search_args_take(&list, "AS")) continue;
        if (!search_args_left(&list))
            return search_refuse(args->error, "%s path AS name - must be accompanied with NAME", option);
        if (search_args_take(&list, "AS"))
            return search_refuse(args->error, "Alias for %s cannot be `AS`", option);
        field->name = *list.next++;
    }
    return true;
}

bool search_step_parse_load(struct search_args *args, struct search_step *step) {
    step->loads_all = search_args_take(args, "*");
    if (step->loads_all) return true;
    int64_t count;
    if (search_args_left(args) && !num_parse_int64(args->next->ptr, args->next->len, &count))
        return search_refuse(args->error, "Bad arguments for LOAD: Expected number of fields or `*`");
    return parse_paths(args, "LOAD", true, step);
}

bool search_step_parse_return(struct search_args *args, struct search_step *step) {
    return parse_paths(args, "RETURN", false, step);
}

bool search_step_parse_expression(struct search_args *args, struct search_step *step) {
    if (!search_args_word(args, "APPLY/FILTER", &step->alias)) return false;
    step->expr = search_expr_parse(args->arena, step->alias, args->error);
    if (!step->expr) return false;
    if (step->kind != SEARCH_STEP_APPLY || !search_args_take(args, "AS")) return true;
    if (!search_args_left(args)) return search_refuse(args->error, "AS needs argument");
    step->alias = *args->next++;
    return true;
}

/* --- GROUPBY --- */

static struct slice default_alias(const char *reducer, struct search_args list) {
    struct buf text = {0};
    buf_printf(&text, "__generated_alias%s", reducer);
    while (search_args_left(&list)) {
        buf_append_slice(&text, without_at_sign(*list.next++));
        if (search_args_left(&list)) buf_append_char(&text, ',');
    }
    for (size_t i = 0; i < text.len; i++)
        text.ptr[i] = (char)tolower((uint8_t)text.ptr[i]);
    struct slice alias = search_arena_copy(list.arena, buf_slice(&text));
    buf_deinit(&text);
    return alias;
}

static bool take_property(struct search_args *list, const char *reducer, struct slice *property) {
    if (!search_args_left(list)) return search_refuse(list->error, "Missing arguments for %s", reducer);
    *property = without_at_sign(*list->next++);
    return true;
}

static bool parse_collected_fields(struct search_args *args, struct search_step *step) {
    struct search_args list;
    step->loads_all = search_args_take(args, "*");
    if (step->loads_all) return true;
    if (!search_args_list(args, "FIELDS", &list)) return false;
    if (search_args_left(&list) > COLLECT_FIELDS_MAX)
        return search_refuse(args->error, "COLLECT exceeds the limit of %d fields", COLLECT_FIELDS_MAX);
    for (; search_args_left(&list); list.next++) {
        if (!has_at_sign(*list.next) && list.next->ptr[0] != '$')
            return search_refuse(
                args->error,
                "SEARCH_PARSE_ARGS Missing prefix: %.*s in FIELDS is neither an @property nor a $path",
                SEARCH_QUOTED(*list.next));
        add_field(args, step, without_at_sign(*list.next));
    }
    return true;
}

static bool parse_collect(struct search_args *list, struct search_reducer *reducer) {
    struct search_step *fields = reducer->fields = search_arena_zalloc(list->arena, sizeof(*fields));
    struct search_step *order = reducer->order = search_arena_zalloc(list->arena, sizeof(*order));
    bool has_fields = false, ok = true;
    while (ok && search_args_left(list)) {
        if (!has_fields && search_args_take(list, "FIELDS"))
            ok = parse_collected_fields(list, fields);
        else if (search_args_take(list, "DISTINCT"))
            reducer->distinct = true;
        else if (search_args_take(list, "SORTBY"))
            ok = search_step_parse_sort(list, order);
        else if (search_args_take(list, "LIMIT"))
            ok = search_step_parse_limit(list, order);
        else
            ok = search_args_finish(list, "COLLECT");
        has_fields = fields->loads_all || fields->field_count;
    }
    reducer->offset = order->offset;
    reducer->limit = order->has_limit     ? order->limit
                     : order->field_count ? COLLECT_SORTED_DEFAULT
                                          : SEARCH_UNLIMITED;
    return ok && (has_fields || search_refuse(list->error, "Bad arguments for COLLECT: FIELDS is required"));
}

static bool parse_reducer_arguments(struct search_args list, const char *name,
                                    struct search_reducer *reducer) {
    if (reducer->kind == SEARCH_REDUCE_COUNT)
        return !search_args_left(&list) || search_refuse(list.error, "Count accepts 0 values only");
    if (reducer->kind == SEARCH_REDUCE_COLLECT) return parse_collect(&list, reducer);
    if (reducer->kind == SEARCH_REDUCE_FIRST_VALUE) reducer->limit = 1;
    if (!take_property(&list, name, &reducer->property)) return false;
    if (reducer->kind == SEARCH_REDUCE_QUANTILE) {
        if (!search_args_number(&list, name, &reducer->quantile)) return false;
        if (reducer->quantile < 0 || reducer->quantile > 1)
            return search_refuse(list.error, "Percentage must be between 0.0 and 1.0");
        int64_t resolution; /* an exact quantile meets every resolution */
        if (search_args_left(&list) && !search_args_integer(&list, "<resolution>", 1, INT64_MAX, &resolution))
            return false;
    } else if (reducer->kind == SEARCH_REDUCE_RANDOM_SAMPLE) {
        int64_t size;
        if (!search_args_integer(&list, "<sample size>", 0, INT64_MAX, &size)) return false;
        if (size > SAMPLE_ITEMS_MAX) return search_refuse(list.error, "Sample size too large");
        reducer->limit = (uint64_t)size;
    } else if (reducer->kind == SEARCH_REDUCE_FIRST_VALUE && search_args_take(&list, "BY")) {
        if (!take_property(&list, name, &reducer->by)) return false;
        reducer->descending = take_descending(&list);
    }
    return search_args_finish(&list, name);
}

static bool parse_reducer(struct search_args *args, struct search_reducer *reducer) {
    struct slice name;
    struct search_args list;
    if (!search_args_word(args, "REDUCE", &name)) return false;
    if (!search_reducer_find(name, &reducer->kind))
        return search_refuse(args->error, "No such reducer: %.*s", SEARCH_QUOTED(name));
    if (!search_args_list(args, name.ptr, &list) || !parse_reducer_arguments(list, name.ptr, reducer))
        return false;
    if (search_args_take(args, "AS")) return search_args_word(args, "AS", &reducer->alias);
    reducer->alias = default_alias(name.ptr, list);
    return true;
}

bool search_step_parse_group(struct search_args *args, struct search_step *step) {
    struct search_args list;
    if (!search_args_list(args, "GROUPBY", &list)) return false;
    while (search_args_left(&list)) {
        struct slice word = *list.next++;
        if (!has_at_sign(word))
            return search_refuse(args->error,
                                 "Bad arguments for GROUPBY: Unknown property `%.*s`. Did you mean `@%.*s`?",
                                 SEARCH_QUOTED(word), SEARCH_QUOTED(word));
        add_field(args, step, without_at_sign(word));
    }
    while (search_args_take(args, "REDUCE"))
        if (!parse_reducer(args, SEARCH_APPEND(args->arena, step->reducers, step->reducer_count)))
            return false;
    return true;
}

/* --- SORTBY and LIMIT --- */

bool search_step_parse_sort(struct search_args *args, struct search_step *step) {
    struct search_args list;
    if (!search_args_list(args, "SORTBY", &list)) return false;
    while (search_args_left(&list)) {
        struct slice word = *list.next++;
        if (!has_at_sign(word))
            return search_refuse(args->error, "MISSING ASC or DESC after sort field (%.*s)",
                                 SEARCH_QUOTED(word));
        if (step->field_count == SEARCH_SORT_KEYS_MAX)
            return search_refuse(args->error, "Cannot sort by more than %d fields", SEARCH_SORT_KEYS_MAX);
        add_field(args, step, without_at_sign(word))->descending = take_descending(&list);
    }
    int64_t max = 0;
    if (search_args_take(args, "MAX") && !search_args_integer(args, "MAX", 0, INT64_MAX, &max)) return false;
    if (max) {
        step->has_limit = true;
        step->limit = (uint64_t)max;
    }
    return true;
}

bool search_step_parse_single_sort(struct search_args *args, struct search_step *step) {
    if (step->field_count) return search_refuse(args->error, "Multiple SORTBY steps are not allowed");
    if (!search_args_left(args)) return search_refuse(args->error, "Bad SORTBY arguments");
    struct search_step_field *field = add_field(args, step, without_at_sign(*args->next++));
    field->descending = take_descending(args);
    return !search_args_take(args, "MAX") ||
           search_refuse(args->error, "SORTBY MAX is not supported by FT.SEARCH");
}

bool search_step_parse_limit(struct search_args *args, struct search_step *step) {
    if (search_args_left(args) < 2) return search_refuse(args->error, "LIMIT requires two arguments");
    const struct slice *words = args->next;
    args->next += 2;
    if (!num_parse_uint64(words[0].ptr, words[0].len, &step->offset) ||
        !num_parse_uint64(words[1].ptr, words[1].len, &step->limit))
        return search_refuse(args->error, "LIMIT needs two numeric arguments");
    if (step->offset && !step->limit)
        return search_refuse(args->error,
                             "LIMIT cannot skip rows if it returns none. To count rows, use LIMIT 0 0");
    if (step->offset > SEARCH_UNLIMITED) step->offset = SEARCH_UNLIMITED;
    if (step->limit > SEARCH_UNLIMITED) step->limit = SEARCH_UNLIMITED;
    step->has_limit = true;
    return true;
}
