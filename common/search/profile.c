/*      index SEARCH|AGGREGATE|HYBRID [LIMITED] QUERY query... */
#include "common/search/profile.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"

static struct search_request *refuse(struct buf *error, const char *text) {
    buf_append_str(error, text);
    return NULL;
}

static struct search_request *parse_wrapped(const struct slice *argv, size_t argc,
                                            enum search_profile *profile, struct buf *error) {
    enum search_command command = SEARCH_COMMAND_SEARCH;
    if (slice_is(argv[1], "AGGREGATE"))
        command = SEARCH_COMMAND_AGGREGATE;
    else if (slice_is(argv[1], "HYBRID"))
        command = SEARCH_COMMAND_HYBRID;
    else if (!slice_is(argv[1], "SEARCH"))
        return refuse(error, "No `SEARCH`, `AGGREGATE`, or `HYBRID` provided");
    size_t keyword = slice_is(argv[2], "LIMITED") ? 3 : 2, count = argc - keyword;
    *profile = keyword == 3 ? SEARCH_PROFILE_LIMITED : SEARCH_PROFILE_FULL;
    if (count < 2 || !slice_is(argv[keyword], "QUERY")) return refuse(error, "The QUERY keyword is expected");
    struct slice *words = memcpy(mem_alloc(count * sizeof(*words)), argv + keyword, count * sizeof(*words));
    words[0] = argv[0];
    struct search_request *request = search_request_parse(command, words, count, error);
    mem_free(words);
    if (request == NULL || !request->cursor.enabled) return request;
    search_request_destroy(&request);
    return refuse(error, "FT.PROFILE does not support cursor");
}

struct search_request *search_profile_parse(unsigned id, const struct slice *argv, size_t argc,
                                            enum search_profile *profile, struct buf *error) {
    *profile = SEARCH_PROFILE_NONE;
    switch (id) {
    case CMD_FT_PROFILE: return parse_wrapped(argv, argc, profile, error);
    case CMD_FT_SEARCH: return search_request_parse(SEARCH_COMMAND_SEARCH, argv, argc, error);
    case CMD_FT_HYBRID: return search_request_parse(SEARCH_COMMAND_HYBRID, argv, argc, error);
    default: return search_request_parse(SEARCH_COMMAND_AGGREGATE, argv, argc, error);
    }
}

void search_profile_begin(struct resp_writer *out) {
    if (out->proto == 2) {
        resp_array(out, 2);
    } else {
        resp_map(out, 2);
        resp_simple(out, "Results");
    }
}

void search_profile_shards(struct resp_writer *out, size_t count) {
    if (out->proto != 2) resp_simple(out, "Profile");
    resp_map(out, 2);
    resp_simple(out, "Shards");
    resp_array(out, count);
}

void search_profile_end(struct resp_writer *out) {
    resp_simple(out, "Coordinator");
    resp_map(out, 0);
}
