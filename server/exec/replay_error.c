/* See replay_error.h. Only the errors that are listed here or by a type count as caused by the data. Any
 * other stops the replay, so a new error message cannot make a write disappear. */
#include "server/exec/replay_error.h"
#include "commands/command_ids.h"
#include "common/base/buf.h"
#include "server/commands/families.h"

/* Their beginnings, for the commands of the base feature level. */
static const char *const data_errors[] = {
    "WRONGTYPE ",
    "NOGROUP ",
    "BUSYGROUP ",
    "BUSYKEY ",
    "INVALIDOBJ ",
    ERR_NO_KEY,
    ERR_OUT_RANGE,
    "ERR hash value is not",
    "ERR increment or decrement would overflow",
    "ERR increment would produce",
    "ERR resulting score is not a number",
    "ERR One or more scores can't be converted",
    "ERR The ID specified in XADD is equal or smaller",
    "ERR The ID specified in XSETID is smaller",
    "ERR The entries_added specified in XSETID is smaller",
    "ERR The XGROUP subcommand requires the key to exist",
    "ERR No such message in stream", /* XIDMPRECORD for an entry that was deleted */
    "ERR IID already exists",
    "ERR Library ",
    NULL,
};

static bool begins(const char *text, const char *with) {
    return strncmp(text, with, strlen(with)) == 0;
}

static bool is_listed(const char *error, const char *const *list) {
    for (; list && *list; list++)
        if (begins(error, *list)) return true;
    return false;
}

static bool is_caused_by_data(const struct command_spec *spec, const char *error) {
    if (spec == NULL || begins(error, "ERR wrong number of arguments")) return false;
    switch (spec->id) {
    case CMD_INCR: /* these have the same error for a stored value as for an argument */
    case CMD_DECR:
    case CMD_INCRBY:
    case CMD_DECRBY:
    case CMD_INCRBYFLOAT:
        if (begins(error, ERR_NOT_INT) || begins(error, ERR_NOT_FLOAT)) return true;
        break;
    case CMD_EVAL: /* Redis before 7 replicates scripts, also those that failed after a write */
    case CMD_EVALSHA: return !begins(error, "NOSCRIPT ") && !begins(error, "ERR Error compiling");
    case CMD_SCRIPT_LOAD: return true; /* it changes no data */
    default: break;
    }
    for (enum value_type type = 0; type < VALUE_TYPES; type++)
        if (is_listed(error, data_type_commands(type)->data_errors)) return true;
    return is_listed(error, data_errors);
}

void replay_printable(struct slice text, char *out, size_t size) {
    size_t len = text.len < size ? text.len : size - 1;
    for (size_t i = 0; i < len; i++)
        out[i] = text.ptr[i] >= ' ' && text.ptr[i] <= '~' ? text.ptr[i] : '?';
    out[len] = 0;
}

/* The last error line in the writer's last two chunks, without its '-' and its line end. */
static void copy_last_error(const struct resp_writer *w, char *out, size_t size) {
    struct buf tail = {0};
    for (const struct resp_chunk *chunk = w->first; chunk; chunk = chunk->next) {
        if (chunk == w->last) {
            buf_append(&tail, resp_chunk_bytes(chunk),
                       chunk->cap ? (size_t)(w->pos - chunk->bytes) : chunk->len);
            break;
        }
        if (chunk->next == w->last) buf_append(&tail, resp_chunk_bytes(chunk), chunk->len);
    }
    size_t start = tail.len;
    while (start && !(tail.ptr[start - 1] == '-' && (start == 1 || tail.ptr[start - 2] == '\n')))
        start--;
    size_t end = start;
    while (end < tail.len && tail.ptr[end] != '\r')
        end++;
    replay_printable(start ? (struct slice){tail.ptr + start, end - start} : slice_of(w->error_code), out,
                     size);
    buf_deinit(&tail);
}

void replay_error_of(const struct call *call, const struct logger *log, struct replay_error *out) {
    copy_last_error(call->reply, out->reply, sizeof(out->reply));
    char *arguments = strstr(out->reply, ", with args beginning with");
    if (arguments) *arguments = 0; /* they are user data */
    replay_printable(call->argv[0], out->name, sizeof(out->name));
    out->stops = !is_caused_by_data(call->spec, out->reply);
    out->in_transaction = call->flags & CALL_IN_EXEC;
    replay_printable(log_user_data(log, slice_of(out->reply)), out->reply, sizeof(out->reply));
}
