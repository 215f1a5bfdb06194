/* Words, numbers and counted lists among the arguments of a request. */
#include "common/search/args.h"
#include "common/base/num.h"

#define ABSENT    "Expected an argument, but none provided"
#define MALFORMED "Could not convert argument to expected type"

static bool refuse(struct search_args *args, const char *option, const char *reason) {
    search_refuse(args->error, "Bad arguments for %s: %s", option, reason);
    return false;
}

bool search_args_word(struct search_args *args, const char *option, struct slice *word) {
    if (!search_args_left(args)) return refuse(args, option, ABSENT);
    *word = *args->next++;
    return true;
}

bool search_args_integer(struct search_args *args, const char *option, int64_t min, int64_t max,
                         int64_t *value) {
    struct slice word;
    if (!search_args_word(args, option, &word)) return false;
    if (!num_parse_int64(word.ptr, word.len, value)) return refuse(args, option, MALFORMED);
    return (*value >= min && *value <= max) || refuse(args, option, "Value is outside acceptable bounds");
}

bool search_args_number(struct search_args *args, const char *option, double *value) {
    struct slice word;
    return search_args_word(args, option, &word) &&
           (num_parse_double(word.ptr, word.len, value) || refuse(args, option, MALFORMED));
}

bool search_args_list(struct search_args *args, const char *option, struct search_args *list) {
    int64_t count;
    if (!search_args_integer(args, option, 0, INT64_MAX, &count)) return false;
    if ((size_t)count > search_args_left(args)) return refuse(args, option, ABSENT);
    *list = *args;
    args->next += count;
    list->end = args->next;
    return true;
}

bool search_args_finish(struct search_args *list, const char *option) {
    return !search_args_left(list) ||
           search_refuse(list->error, "Unknown argument `%.*s` in %s", SEARCH_QUOTED(*list->next), option);
}
