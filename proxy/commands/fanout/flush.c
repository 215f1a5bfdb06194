/* The command is sent in MULTI, which a coordinator of an older release refuses. It would run the plain
 * command on its own shard alone. If some server cannot take part, nothing has run, and each shard gets the
 * command by itself. */
#include "proxy/commands/fanout/flush.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/base/split.h"
#include "proxy/clients/deferred.h"
#include "proxy/clients/transactions/across.h"
#include "proxy/clients/transactions/exec_errors.h"
#include "proxy/commands/fanout/all_slots.h"
#include "proxy/commands/fanout/swap.h"
#include "proxy/core/retry.h"
#include "proxy/servers/backend.h"

struct flush {
    struct retry retry;
    struct thread *thread;
    struct request *whole;
    struct slice *argv; /* owned */
    struct buf text;
};

static void destroy(struct flush *f) {
    mem_free(f->argv);
    buf_deinit(&f->text);
    mem_free_sized(f, sizeof(*f));
}

/* A server is too old, or the proxy or a primary lacks a right or a command that only transactions need. An
 * older server that is full refuses to queue the command. */
static bool lacks_support(const struct buf *reply) {
    return exec_errors_has(reply, ERROR_NOT_ACROSS_SHARDS) || exec_errors_has(reply, ERROR_UNREADABLE_PART) ||
           exec_errors_has(reply, ERROR_UPGRADE) || exec_errors_has(reply, ERROR_CROSSSLOT) ||
           exec_errors_has(reply, ERROR_OOM) || exec_errors_has(reply, ERROR_NOPERM) ||
           exec_errors_has(reply, ERROR_UNKNOWN_COMMAND);
}

static void send_to_each_shard(struct thread *t, struct retry *retry) {
    struct flush *f = LIST_OWNER(retry, struct flush, retry);
    const struct client *c = f->whole->client;
    if (c == NULL || c->flags & CLIENT_CLOSED || t->closing) {
        buf_append_str(&f->whole->reply, "-ERR the connection is closing\r\n");
        deferred_finish(t, f->whole);
    } else if (f->whole->spec->id == CMD_SWAPDB) {
        swap_run(f->whole, f->argv);
    } else {
        all_slots_run(f->whole, NULL, buf_slice(&f->text), NULL);
    }
    destroy(f);
}

/* The client has sent no EXEC, so it gets the command's own reply. */
static void unwrap(struct slice reply, struct buf *out) {
    if (slice_take_prefix(&reply, "-")) {
        buf_append_char(out, '-');
        reply = error_cause(reply);
    } else {
        slice_take_prefix(&reply, "*1\r\n");
    }
    buf_append_slice(out, reply);
}

static void on_done(void *flush, struct buf *reply) {
    struct flush *f = flush;
    if (lacks_support(reply)) {
        retry_after(f->thread, &f->retry, 0, send_to_each_shard);
        return;
    }
    unwrap(buf_slice(reply), &f->whole->reply);
    deferred_finish(f->thread, f->whole);
    destroy(f);
}

bool flush_take(struct client *c, const struct command_spec *spec, const struct slice *argv, int argc) {
    const struct topology *map = c->servers->map;
    if (spec->id != CMD_FLUSHDB && spec->id != CMD_FLUSHALL && spec->id != CMD_SWAPDB) return false;
    if (!map->can_migrate || topology_shards(map) == 1) return false;
    struct flush *f = mem_alloc(sizeof(*f));
    *f = (struct flush){
        .thread = c->thread, .whole = deferred_create(c, spec), .argv = slices_copy(argv, argc)};
    f->whole->flags |= REQUEST_RUNS_ALONE;
    backend_append_words(&f->text, argv, argc);
    c->thread->stats.everywhere++;
    across_start(&(struct across_request){.whole = f->whole,
                                          .text = buf_slice(&f->text),
                                          .is_multi = true,
                                          .is_repeat = true,
                                          .is_for_all_keys = true,
                                          .done = on_done,
                                          .owner = f});
    return true;
}
