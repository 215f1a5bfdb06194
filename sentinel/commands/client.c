/* The subcommands of CLIENT that a sentinel supports. Its clients are of type normal or pubsub; the other
 * types are valid in filters and match nothing. */
#include "sentinel/clients/client.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/commands/describe.h"
#include "sentinel/commands/commands.h"

static bool is_of_type(const struct client *c, struct slice type) {
    return slice_is(type, client_is_subscribed(c) ? "pubsub" : "normal");
}

static bool is_type(struct slice type) {
    return slice_is(type, "normal") || slice_is(type, "pubsub") || slice_is(type, "master") ||
           slice_is(type, "replica") || slice_is(type, "slave");
}

static void reply_unknown_type(struct call *call, struct slice type) {
    resp_errorf(call->reply, "ERR Unknown client type '%.*s'", slice_shown(type), type.ptr);
}

static void cmd_list(struct call *call) {
    struct buf text = {0};
    struct slice type =
        call->argc == 4 && slice_is(call->argv[2], "type") ? call->argv[3] : (struct slice){0};
    if (call->argc != 2 && type.ptr == NULL) {
        resp_error(call->reply, "ERR syntax error");
        return;
    }
    if (type.ptr && !is_type(type)) {
        reply_unknown_type(call, type);
        return;
    }
    LIST_FOR(at, next, &call->client->clients->all) {
        const struct client *c = LIST_OWNER(at, struct client, all);
        if (c->flags & CLIENT_CLOSED || (type.ptr && !is_of_type(c, type))) continue;
        client_describe(c, &text);
        buf_append_char(&text, '\n');
    }
    resp_bulk_slice(call->reply, buf_slice(&text));
    buf_deinit(&text);
}

/* The filters of CLIENT KILL. NULL matches every client. */
struct filter {
    const struct slice *id, *addr, *laddr, *type, *user;
    bool skip_me;
};

static bool is_at(const struct io_addr *addr, bool known, struct slice wanted) {
    char text[IO_ADDR_TEXT_MAX];
    return known && slice_eq(slice_of(io_addr_text(addr, text)), wanted);
}

static bool matches(const struct client *c, const struct filter *f) {
    struct io_addr addr;
    int64_t id = 0;
    if (f->id && (!num_parse_int64(f->id->ptr, f->id->len, &id) || c->id != (uint64_t)id)) return false;
    if (f->addr && !is_at(&addr, io_stream_peer(&c->stream, &addr), *f->addr)) return false;
    if (f->laddr && !is_at(&addr, io_stream_local(&c->stream, &addr), *f->laddr)) return false;
    if (f->user && !slice_eq(*f->user, slice_of(c->user->name))) return false;
    return f->type == NULL || is_of_type(c, *f->type);
}

static int64_t kill_all(struct call *call, const struct filter *f) {
    int64_t count = 0;
    LIST_FOR(at, next, &call->client->clients->all) {
        struct client *c = LIST_OWNER(at, struct client, all);
        if (c->flags & CLIENT_CLOSED || !matches(c, f) || (f->skip_me && c == call->client)) continue;
        client_kill(c, call->client);
        count++;
    }
    return count;
}

static bool has_user(struct call *call, struct slice name) {
    if (users_find(&call->client->clients->users->users, name)) return true;
    resp_errorf(call->reply, "ERR No such user '%.*s'", slice_shown(name), name.ptr);
    return false;
}

static void cmd_kill(struct call *call) {
    struct filter f = {.skip_me = true};
    if (call->argc == 3) {
        f = (struct filter){.addr = &call->argv[2]};
        if (kill_all(call, &f))
            resp_ok(call->reply);
        else
            resp_error(call->reply, "ERR No such client");
        return;
    }
    for (int i = 2; i < call->argc; i += 2) {
        const struct slice *value = i + 1 < call->argc ? &call->argv[i + 1] : NULL;
        if (value && slice_is(call->argv[i], "id"))
            f.id = value;
        else if (value && slice_is(call->argv[i], "addr"))
            f.addr = value;
        else if (value && slice_is(call->argv[i], "laddr"))
            f.laddr = value;
        else if (value && slice_is(call->argv[i], "type") && is_type(*value))
            f.type = value;
        else if (value && slice_is(call->argv[i], "user") && !has_user(call, *value))
            return;
        else if (value && slice_is(call->argv[i], "user"))
            f.user = value;
        else if (value && slice_is(call->argv[i], "skipme") &&
                 (slice_is(*value, "yes") || slice_is(*value, "no")))
            f.skip_me = slice_is(*value, "yes");
        else {
            resp_error(call->reply, "ERR syntax error");
            return;
        }
    }
    resp_int(call->reply, kill_all(call, &f));
}

static void cmd_reply(struct call *call) {
    struct client *c = call->client;
    if (slice_is(call->argv[2], "on")) {
        c->flags &= ~(uint32_t)(CLIENT_REPLY_OFF | CLIENT_REPLY_SKIP);
        resp_ok(call->reply);
    } else if (slice_is(call->argv[2], "off")) {
        c->flags |= CLIENT_REPLY_OFF;
    } else if (slice_is(call->argv[2], "skip")) {
        if (!(c->flags & CLIENT_REPLY_OFF)) c->flags |= CLIENT_REPLY_SKIP;
    } else {
        resp_error(call->reply, "ERR syntax error");
    }
}

static bool is_printable(struct slice text) {
    for (size_t i = 0; i < text.len; i++)
        if (text.ptr[i] < '!' || text.ptr[i] > '~') return false;
    return true;
}

static void set_name(struct call *call, char **field, struct slice text, const char *what) {
    if (!is_printable(text)) {
        resp_errorf(call->reply, "ERR %s cannot contain spaces, newlines or special characters.", what);
        return;
    }
    mem_free(*field);
    *field = text.len ? mem_strndup(text.ptr, text.len) : NULL;
    resp_ok(call->reply);
}

static void cmd_setinfo(struct call *call) {
    if (slice_is(call->argv[2], "lib-name"))
        set_name(call, &call->client->lib_name, call->argv[3], "lib-name");
    else if (slice_is(call->argv[2], "lib-ver"))
        set_name(call, &call->client->lib_version, call->argv[3], "lib-ver");
    else
        resp_errorf(call->reply, "ERR Unrecognized option '%.*s'", slice_shown(call->argv[2]),
                    call->argv[2].ptr);
}

static void cmd_info(struct call *call) {
    struct buf text = {0};
    client_describe(call->client, &text);
    buf_append_char(&text, '\n');
    resp_bulk_slice(call->reply, buf_slice(&text));
    buf_deinit(&text);
}

void client_command_run(struct call *call, const struct command_spec *sub) {
    struct client *c = call->client;
    switch (sub->id) {
    case CMD_CLIENT_GETNAME:
        if (c->name)
            resp_bulk_cstr(call->reply, c->name);
        else
            resp_null(call->reply);
        break;
    case CMD_CLIENT_ID: resp_int(call->reply, (int64_t)c->id); break;
    case CMD_CLIENT_INFO: cmd_info(call); break;
    case CMD_CLIENT_KILL: cmd_kill(call); break;
    case CMD_CLIENT_LIST: cmd_list(call); break;
    case CMD_CLIENT_REPLY: cmd_reply(call); break;
    case CMD_CLIENT_SETINFO: cmd_setinfo(call); break;
    case CMD_CLIENT_SETNAME: set_name(call, &c->name, call->argv[2], "Client names"); break;
    case CMD_CLIENT_NO_EVICT: resp_ok(call->reply); break; /* a sentinel never evicts clients */
    default: describe_help(call->reply, call->argv[0], command_by_id(CMD_CLIENT)); break;
    }
}
