/* The status of all is that of the shard that is furthest behind. A shard that has no backup while others
 * have one has restarted, failed over or joined, so the whole has failed.
 *
 * START and SEAL first ask for the status, so that one shard's refusal does not leave the others a step
 * ahead. */
#include "proxy/commands/fanout/backup.h"
#include "commands/command_ids.h"
#include "common/base/num.h"
#include "common/resp/resp_pairs.h"
#include "common/resp/resp_reply.h"
#include "proxy/clients/deferred.h"
#include "proxy/commands/fanout/gather.h"

#define REQUEST(length, verb) SLICE("*2\r\n$6\r\nBACKUP\r\n$" #length "\r\n" verb "\r\n")

enum state { FAILED, IDLE, PENDING, SNAPSHOTTING, INCREMENTING, SEALED, STATES };
static const char *const state_names[STATES] = {"failed",       "idle",         "pending",
                                                "snapshotting", "incrementing", "sealed"};

struct status {
    enum state least, most;
    struct slice error;
    int64_t started_s, sealed_s;
};

static void add_state(struct status *s, struct slice name) {
    enum state state = SEALED;
    while (state > FAILED && !slice_is(name, state_names[state]))
        state--;
    if (state < s->least) s->least = state;
    if (state > s->most) s->most = state;
}

static void add_reply(struct status *s, const struct buf *reply) {
    const char *at = reply->ptr, *end = at + reply->len;
    struct resp_token head, name, value;
    if (!resp_token_next(&at, end, &head)) return;
    while (resp_token_next(&at, end, &name) && resp_token_next(&at, end, &value)) {
        int64_t time_s;
        if (!num_parse_int64(value.text.ptr, value.text.len, &time_s)) time_s = 0;
        if (slice_is(name.text, "state")) add_state(s, value.text);
        if (slice_is(name.text, "error") && value.text.len) s->error = value.text;
        if (slice_is(name.text, "start_time") && time_s && (s->started_s == 0 || time_s < s->started_s))
            s->started_s = time_s;
        if (slice_is(name.text, "end_time") && time_s > s->sealed_s) s->sealed_s = time_s;
    }
}

static void write_status(struct resp_writer *w, const struct status *s) {
    bool lacks_shard = s->least == IDLE && s->most != IDLE;
    resp_map(w, 4);
    resp_pair_cstr(w, "state", state_names[lacks_shard ? FAILED : s->least]);
    resp_pair_slice(w, "error",
                    lacks_shard ? SLICE("a shard has no backup: use BACKUP ABORT and BACKUP CLEANUP")
                                : s->error);
    resp_bulk_cstr(w, "start_time");
    resp_bulkf(w, "%lld", (long long)s->started_s);
    resp_bulk_cstr(w, "end_time");
    resp_bulkf(w, "%lld", (long long)(s->least == SEALED ? s->sealed_s : 0));
}

static bool on_statuses(struct gather *g) {
    struct status s = {.least = SEALED, .error = SLICE("")};
    unsigned id = g->whole->spec->id;
    if (g->whole->client == NULL || g->clients->thread->closing) return true;
    for (unsigned i = 0; i < g->part_count; i++) {
        if (merge_is_error(&g->parts[i].reply)) {
            gather_merge(g, &g->whole->reply);
            return true;
        }
        add_reply(&s, &g->parts[i].reply);
    }
    bool starts = id == CMD_BACKUP_START && s.most <= IDLE;
    if (starts || (id == CMD_BACKUP_SEAL && s.least == INCREMENTING && s.most == INCREMENTING)) {
        gather_all_more(g->whole, starts ? REQUEST(5, "START") : REQUEST(4, "SEAL"), NULL, NULL);
        return false;
    }
    struct resp_writer *w = deferred_begin(g->clients->thread, g->whole);
    if (id == CMD_BACKUP_STATUS)
        write_status(w, &s);
    else if (id == CMD_BACKUP_START)
        resp_errorf(w, "ERR A shard already has a backup. Use BACKUP %s",
                    s.most == SEALED ? "CLEANUP" : "SEAL or BACKUP ABORT");
    else
        resp_error(w, "ERR No backup ready to seal: all shards must be in the state incrementing");
    deferred_end(g->clients->thread, g->whole);
    return true;
}

bool backup_take(struct client *c, const struct command_spec *spec) {
    if (spec->id != CMD_BACKUP_START && spec->id != CMD_BACKUP_SEAL && spec->id != CMD_BACKUP_STATUS)
        return false;
    struct request *whole = deferred_create(c, spec);
    whole->flags |= REQUEST_RUNS_ALONE; /* the client's later writes must stay behind the second step */
    gather_all_more(whole, REQUEST(6, "STATUS"), on_statuses, NULL);
    return true;
}
