/* The commands of a pipeline wait together, so their wait begins with that of the first. */
#include "proxy/ordering/first_map.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "proxy/clients/clients.h"
#include "proxy/ordering/blocked.h"
#include "proxy/ordering/wait_for_keys.h"

static bool needs_shard(const struct command_spec *spec) {
    if (spec->route == ROUTE_LOCAL || spec->route == ROUTE_REFUSED || spec->flags & COMMAND_ADMIN)
        return false;
    return spec->route != ROUTE_PRIVATE || spec->key_spec_count ||
           spec->route_kind == ROUTE_KIND_SUBSCRIPTION;
}

/* In milliseconds; 0: none. -1: the command does not block. */
static int64_t own_timeout_ms(const struct client *c, const struct command_words *command) {
    const struct command_spec *spec = command->spec;
    if (!(spec->flags & COMMAND_BLOCKING) || spec->id == CMD_TS_READ || c->transaction) return -1;
    size_t size = (size_t)command->argc * sizeof(*command->argv);
    struct slice *words = memcpy(mem_alloc(size), command->argv, size);
    int64_t ms = blocked_take_timeout(spec, words, command->argc);
    mem_free(words);
    return ms;
}

enum first_map_verdict first_map_judge(struct client *c, const struct command_words *command,
                                       struct slice text) {
    const struct proxy_options *conf = c->thread->conf;
    if (conf->sentinels == NULL || conf->map->shard_count || !needs_shard(command->spec))
        return FIRST_MAP_RUNS;
    int64_t now_us = io_now_us(c->thread->io), own_ms = own_timeout_ms(c, command);
    if (c->first_map.since_us == 0) c->first_map.since_us = now_us;
    bool is_unlimited = conf->set_timeout_ms == 0 && (own_ms >= 0 || wait_for_keys_names(c, command));
    int64_t fails_us =
        is_unlimited ? INT64_MAX : c->first_map.since_us + conf->request_timeout_ms * INT64_C(1000);
    int64_t times_out_us = own_ms > 0 ? c->first_map.since_us + own_ms * 1000 : INT64_MAX;
    c->first_map.until_us = fails_us < times_out_us ? fails_us : times_out_us;
    if (now_us < c->first_map.until_us) {
        c->clients->awaits_first_map = true;
        return FIRST_MAP_WAITS;
    }
    bool ends_input = c->tail == NULL || text.ptr + text.len >= c->tail + c->tail_len;
    if (ends_input || now_us >= times_out_us) c->first_map.since_us = 0;
    return now_us >= times_out_us ? FIRST_MAP_TIMES_OUT : FIRST_MAP_RUNS;
}

void first_map_tend(struct clients *clients, int64_t now_us) {
    if (!clients->awaits_first_map) return;
    bool has_map = clients->servers->map->shard_count > 0;
    clients->awaits_first_map = !has_map;
    LIST_EACH(struct client, c, &clients->all, all) {
        if (has_map || now_us >= c->first_map.until_us) client_resume(c, WAIT_MAP);
        if (has_map || c->wait == WAIT_NONE) c->first_map.since_us = 0;
    }
}
