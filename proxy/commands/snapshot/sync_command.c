/* The proxy has no replication stream, so it serves only a client that has asked for the snapshot alone.
 * As Redis does, it closes the connection afterwards. */
#include "proxy/commands/snapshot/sync_command.h"
#include "proxy/clients/deferred.h"
#include "proxy/commands/fanout/gather.h"
#include "proxy/commands/snapshot/download.h"
#include "proxy/commands/snapshot/rdb_file.h"
#include "proxy/users/access.h"

#define DUMP_FOOTER_LEN 10 /* the RDB version and a checksum */
#define ERR_NO_REPLICAS                                                                                      \
    "ERR the proxy cannot be replicated. It sends a snapshot to 'redis-cli --rdb' of version 6.2 or later"

static bool take_option(struct client *c, struct slice name, struct slice value) {
    if (slice_is(name, "capa"))
        c->sync.takes_mark |= slice_is(value, "eof");
    else if (slice_is(name, "rdb-only") && (slice_is(value, "0") || slice_is(value, "1")))
        c->sync.snapshot_only = slice_is(value, "1");
    else if (slice_is(name, "rdb-filter-only") && slice_is(value, "functions"))
        c->sync.functions_only = true;
    else
        return false;
    return true;
}

void sync_command_replconf(struct local_call *call) {
    const char *error = call->argc % 2 ? NULL : "ERR syntax error";
    for (int i = 1; i < call->argc && !error; i += 2)
        if (!take_option(call->client, call->argv[i], call->argv[i + 1])) error = ERR_NO_REPLICAS;
    if (error)
        resp_error(call->reply, error);
    else
        resp_ok(call->reply);
}

/* The payload of FUNCTION DUMP consists of the libraries' RDB records. */
static bool on_functions(struct gather *g) {
    struct client *c = g->whole->client;
    struct buf *reply = &g->whole->reply;
    if (c == NULL) return true;
    struct resp_token dump = resp_first_token(buf_slice(&g->parts[0].reply));
    if (dump.type != '$' || dump.text.len < DUMP_FOOTER_LEN) {
        buf_append_slice(reply, dump.type == '-'
                                    ? buf_slice(&g->parts[0].reply)
                                    : SLICE("-ERR a server's reply to FUNCTION DUMP is invalid\r\n"));
        return true;
    }
    struct slice records = {dump.text.ptr, dump.text.len - DUMP_FOOTER_LEN};
    struct rdb_file file = {0};
    rdb_file_begin(&file, (uint8_t)records.ptr[records.len]);
    rdb_file_add(&file, records);
    rdb_file_end(&file);
    buf_printf(reply, "$%zu\r\n", file.out.len);
    buf_append_slice(reply, buf_slice(&file.out));
    buf_deinit(&file.out);
    client_close(c, true);
    return true;
}

void sync_command_run(struct local_call *call) {
    struct client *c = call->client;
    if (!c->sync.snapshot_only || !(c->sync.takes_mark || c->sync.functions_only))
        client_reply_error(call->client, ERR_NO_REPLICAS);
    else if (c->sync.functions_only)
        gather_place_more(deferred_create(c, call->spec), 0,
                          (struct slice[]){SLICE("FUNCTION"), SLICE("DUMP")}, 2, on_functions, NULL);
    else if (!access_may_read_all_keys(c))
        client_reply_error(call->client,
                           "NOPERM a snapshot needs the right to read all keys (%R~*) in all databases");
    else if (c->servers->map->is_pool)
        client_reply_error(
            call->client,
            "ERR the servers of a hashing pool have no common snapshot: ask each server itself");
    else
        download_start(deferred_create(c, call->spec));
}
