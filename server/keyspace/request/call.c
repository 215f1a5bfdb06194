/* Argument parsing and the errors that every command shares. */
#include "server/keyspace/request/call.h"
#include "common/base/num.h"
#include "common/commands/describe.h"

bool call_int64_msg(struct call *call, int arg, int64_t *out, const char *error) {
    if (num_parse_int64(call->argv[arg].ptr, call->argv[arg].len, out)) return true;
    return call_fail(call, error);
}

bool call_int64(struct call *call, int arg, int64_t *out) {
    return call_int64_msg(call, arg, out, ERR_NOT_INT);
}

bool call_int64_range(struct call *call, int arg, int64_t min, int64_t max, int64_t *out, const char *error) {
    if (!call_int64_msg(call, arg, out, error ? error : ERR_NOT_INT)) return false;
    if (*out >= min && *out <= max) return true;
    if (error)
        resp_error(call->reply, error);
    else
        resp_errorf(call->reply, "ERR value is out of range, value must between %lld and %lld",
                    (long long)min, (long long)max);
    return false;
}

bool call_double(struct call *call, int arg, double *out) {
    if (num_parse_double(call->argv[arg].ptr, call->argv[arg].len, out)) return true;
    return call_fail(call, ERR_NOT_FLOAT);
}

bool call_long_double(struct call *call, int arg, long double *out) {
    if (num_parse_long_double(call->argv[arg].ptr, call->argv[arg].len, out)) return true;
    return call_fail(call, ERR_NOT_FLOAT);
}

void call_error_arity(struct call *call) {
    resp_errorf(call->reply, "ERR wrong number of arguments for '%s' command", call->spec->name);
}

void call_error_subcommand(struct call *call) {
    struct buf text = {0};
    describe_wrong_use(&text, call->argv);
    resp_error(call->reply, buf_cstr(&text));
    buf_deinit(&text);
}

size_t call_request_bytes(const struct call *call) {
    size_t bytes = 3 + (size_t)num_uint64_digits((uint64_t)call->argc);
    for (int i = 0; i < call->argc; i++)
        bytes += 5 + (size_t)num_uint64_digits(call->argv[i].len) + call->argv[i].len;
    return bytes;
}
