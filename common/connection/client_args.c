/* Where several arguments are wrong, the error is the one that Redis 7.2 gives. */
#include "common/connection/client_args.h"
#include "common/base/num.h"

uint64_t client_run_switch(uint64_t flags, uint64_t flag, const struct slice *argv, struct resp_writer *w) {
    bool on = slice_is(argv[2], "on");
    if (!on && !slice_is(argv[2], "off")) {
        resp_error(w, CLIENT_ERR_SYNTAX);
        return flags;
    }
    resp_ok(w);
    return on ? flags | flag : flags & ~flag;
}

/* Unknown capabilities are accepted, so that a newer client can announce them to any server. */
uint64_t client_run_capa(uint64_t flags, uint64_t redirect_flag, const struct slice *argv, int argc,
                         struct resp_writer *w) {
    for (int i = 2; i < argc; i++)
        if (slice_is(argv[i], "redirect")) flags |= redirect_flag;
    resp_ok(w);
    return flags;
}

bool client_parse_reply(enum reply_mode *mode, const struct slice *argv, struct resp_writer *w) {
    if (slice_is(argv[2], "on"))
        *mode = REPLY_MODE_ON;
    else if (slice_is(argv[2], "off"))
        *mode = REPLY_MODE_OFF;
    else if (slice_is(argv[2], "skip"))
        *mode = REPLY_MODE_SKIP;
    else
        return client_args_fail(w, CLIENT_ERR_SYNTAX);
    return true;
}

static bool has_at_most_two_arguments(const struct slice *argv, int argc, struct resp_writer *w) {
    if (argc <= 4) return true;
    resp_errorf(w, "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try CLIENT HELP.",
                (int)argv[1].len, argv[1].ptr);
    return false;
}

bool client_parse_pause_mode(bool *writes_only, const struct slice *argv, int argc, struct resp_writer *w) {
    if (!has_at_most_two_arguments(argv, argc, w)) return false;
    *writes_only = argc == 4 && slice_is(argv[3], "write");
    if (argc == 4 && !*writes_only && !slice_is(argv[3], "all"))
        return client_args_fail(w, "ERR CLIENT PAUSE mode must be WRITE or ALL");
    return true;
}

bool client_parse_unblock(int64_t *id, bool *with_error, const struct slice *argv, int argc,
                          struct resp_writer *w) {
    if (!has_at_most_two_arguments(argv, argc, w)) return false;
    *with_error = argc == 4 && slice_is(argv[3], "error");
    if (argc == 4 && !*with_error && !slice_is(argv[3], "timeout"))
        return client_args_fail(w, "ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
    if (!num_parse_int64(argv[2].ptr, argv[2].len, id))
        return client_args_fail(w, "ERR value is not an integer or out of range");
    return true;
}
