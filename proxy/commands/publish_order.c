/* See publish_order.h. Each thread fetches the text of a script once, and that of all functions once in each
 * second in which it is needed. Until a text has come, it is taken to publish. */
#include "proxy/commands/publish_order.h"
#include "common/base/mem.h"
#include "common/base/sha1.h"
#include "proxy/clients/pubsub/subscriptions.h"
#include "proxy/clients/routing/scripts.h"
#include "proxy/clients/transactions/transaction.h"
#include "proxy/commands/core/commands.h"
#include <strings.h>

#define SEARCHED_MAX 32 /* requests of a queue; a longer one is taken to have all kinds */
#define VERDICTS_MAX 4096

enum request_kind { KIND_MESSAGE = 1, KIND_PROGRAM = 2, KIND_WRITE = 4 };
enum script_verdict { SCRIPT_UNKNOWN, SCRIPT_MAY_PUBLISH, SCRIPT_IS_SILENT };

/* --- scripts --- */

static bool names_publish(struct slice text) {
    for (size_t i = 0; i + 7 <= text.len; i++)
        if ((text.ptr[i] | 0x20) == 'p' && (text.ptr[i + 1] | 0x20) == 'u' &&
            strncasecmp(text.ptr + i, "publish", 7) == 0)
            return true;
    return false;
}

struct question {
    struct map *verdicts;
    struct buf name;
};

static void on_text(struct request *r) {
    struct question *q = r->owner;
    struct slice reply = buf_slice(&r->reply);
    if (reply.len && reply.ptr[0] != '-' && !names_publish(reply))
        map_put(q->verdicts, buf_slice(&q->name), (void *)(uintptr_t)SCRIPT_IS_SILENT);
    else if (r->flags & REQUEST_FAILED || resp_is_error(reply, ERROR_NOSCRIPT) ||
             resp_is_error(reply, ERROR_BUSY))
        map_remove(q->verdicts, buf_slice(&q->name));
    buf_deinit(&q->name);
    mem_free_sized(q, sizeof(*q));
}

/* `command` fetches the text, whose verdict is kept under `name`. */
static bool stored_text_may_publish(struct client *c, struct slice name, const struct slice command[3],
                                    int64_t place) {
    struct map *verdicts = &commands_of(c)->script_verdicts;
    uintptr_t verdict = (uintptr_t)map_get(verdicts, name);
    if (verdict != SCRIPT_UNKNOWN) return verdict == SCRIPT_MAY_PUBLISH;
    struct upstream *u = servers_owner(c->servers, place < 0 ? 0 : (uint32_t)place);
    struct backend *b = u ? backend_shared(u, 0, 2) : NULL;
    if (b == NULL) return true;
    if (verdicts->count >= VERDICTS_MAX) {
        uint64_t seed = verdicts->seed;
        map_deinit(verdicts);
        map_init(verdicts, seed);
    }
    map_put(verdicts, name, (void *)(uintptr_t)SCRIPT_MAY_PUBLISH);
    struct question *q = mem_zalloc(sizeof(*q));
    q->verdicts = verdicts;
    buf_append_slice(&q->name, name);
    u->own_requests++;
    backend_send_words(b, request_new(c->thread, NULL, on_text, q), command, 3);
    return true;
}

static bool script_may_publish(struct client *c, const struct command_spec *spec, const struct slice *argv,
                               int argc, int64_t place) {
    for (int i = 3; i < argc; i++)
        if (slice_is(argv[i], "publish") || slice_is(argv[i], "spublish")) return true;
    if (spec->id == CMD_EVAL) return names_publish(argv[1]);
    if (spec->id == CMD_EVALSHA)
        return argv[1].len == SHA1_HEX_CHARS &&
               stored_text_may_publish(c, argv[1], (struct slice[]){SLICE("SCRIPT"), SLICE("SHOW"), argv[1]},
                                       place);
    int64_t second = io_now_us(c->thread->io) / 1000000;
    return stored_text_may_publish(c, (struct slice){(const char *)&second, sizeof(second)},
                                   (struct slice[]){SLICE("FUNCTION"), SLICE("LIST"), SLICE("WITHCODE")},
                                   place);
}

/* --- the queue --- */

static unsigned kind_of(const struct command_spec *spec) {
    if (spec->id == CMD_PUBLISH || spec->id == CMD_SPUBLISH) return KIND_MESSAGE;
    if (spec->id == CMD_EXEC || scripts_runs(spec)) return KIND_PROGRAM;
    return spec->flags & COMMAND_WRITE ? KIND_WRITE : 0;
}

/* Whether a request of one of these kinds may be under way, and be overtaken by one for `place`. */
static bool may_overtake(const struct client *c, unsigned kinds, int64_t place) {
    const uint16_t *owner = c->servers->map->owner;
    unsigned searched = 0;
    for (const struct request *r = c->first; r; r = r->next) {
        if (++searched > SEARCHED_MAX) return true;
        if (r->flags & REQUEST_ANSWERED || r->spec == NULL || !(kind_of(r->spec) & kinds)) continue;
        if (place < 0 || r->place >= SLOTS_COUNT) return true;
        if (kinds == KIND_WRITE ? owner[r->place] != owner[place] : r->place != place) return true;
    }
    return false;
}

bool publish_order_waits(struct client *c, const struct command_spec *spec, const struct slice *argv,
                         int argc, int64_t place) {
    const struct topology *map = c->servers->map;
    if (!subscriptions_are_ordered(c->servers) ||
        (map->shard_count == 1 && map->shards[0].replica_count == 0))
        return false;
    if (transaction_queues(c)) {
        if (spec->id == CMD_PUBLISH) return false; /* its EXEC waits */
        place = PLACE_NONE;
    }
    /* After the same command, all that it would wait for has been waited for. */
    bool repeats = c->last->spec == spec;
    switch (spec->id) {
    case CMD_PUBLISH:
        return !repeats && (may_overtake(c, KIND_PROGRAM, PLACE_NONE) ||
                            (map->shard_count > 1 && may_overtake(c, KIND_WRITE, place)));
    case CMD_SPUBLISH: return !repeats && may_overtake(c, KIND_PROGRAM, PLACE_NONE);
    case CMD_FCALL:
    case CMD_EVAL:
    case CMD_EVALSHA:
        return may_overtake(c, KIND_MESSAGE | KIND_PROGRAM, place) &&
               script_may_publish(c, spec, argv, argc, place);
    default: return false;
    }
}
