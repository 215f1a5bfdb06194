/* The link from a replica to its primary.
 *
 *      DOWN ─► LOOKING_UP ─► CONNECTING ─► HANDSHAKE ─► PSYNC ─┬─ +CONTINUE ──────────────► UP
 *       ▲                                                      └─ +FULLRESYNC ─► LOADING ─► UP
 *       └──────── any error or timeout; the delay before a retry grows to one second ───────┘
 *
 * While UP, the bytes that arrive go into the backlog unchanged, and apply.c executes them from there.
 * While LOADING, the new data is loaded beside the data that clients are served from (transfer.c).
 *
 * In a catch-up (catch_up.c), the data is hashed during PSYNC, and LOADING ends with a merge (merge.c). If
 * that fails for any reason, the next attempt is a full sync.
 *
 * If the primary sends a command or a value that this server cannot apply, the link goes down and stays down
 * for minutes (reject). Only a full sync can get past it, and that is expensive for the primary.
 *
 * Each connection is a separate object that lives until its last callback, so the uplink can abandon one
 * and open the next at once. The handshake is sent in two batches: first everything but PSYNC, and PSYNC
 * once all of that was answered. A wrong password then costs the primary no snapshot. */
#include "server/repl/uplink.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/io/io_job.h"
#include "common/record/stream_epoch.h"
#include "server/keyspace/data_pins.h"
#include "server/keyspace/keys.h"
#include "server/keyspace/move_mark.h"
#include "server/persist/aof_format.h"
#include "server/repl/catch_up.h"
#include "server/repl/memory_limit.h"
#include <errno.h>
#include <stdio.h>
#include <string.h>

#define SECOND_US  1000000
#define LINE_BYTES 4096
/* A managed replica's first retry delay. It doubles with each failure. */
#define FIRST_RETRY_US        20000
#define REJECTED_DELAY_MIN_US ((int64_t)60 * SECOND_US)
#define REJECTED_DELAY_MAX_US ((int64_t)3600 * SECOND_US)
/* The connection stops reading while more than this of the stream waits to be parsed. */
#define AHEAD_MAX ((uint64_t)8 << 20)
/* Valkey sends hashes with field TTLs only to replicas that announce this version. */
#define VALKEY_VERSION "9.0.0"
#define MAGIC          0x55504c4bu

enum step {
    STEP_PING,
    STEP_AUTH,
    STEP_PORT,
    STEP_ADDRESS,
    STEP_CAPA,
    STEP_CAPA_CATCH_UP,
    STEP_VERSION,
    STEP_MEMBER,
    STEP_GROUP,
    STEP_GENERATION,
    STEP_HISTORY,
    STEP_PSYNC
};

struct connection {
    uint32_t magic;
    struct io_stream stream;
    struct io_job job;     /* resolves the host name */
    struct uplink *uplink; /* borrowed; if `dropped`, it has abandoned this connection */
    bool dropped, opened, looking_up;
    char *host; /* owned */
    int port, lookup_error;
    struct io_addr addr;
    struct buf line;                 /* an incomplete reply line */
    struct buf out, sending;         /* output that is queued, and output that is being sent */
    enum step asked[STEP_PSYNC + 1]; /* handshake requests that await a reply */
    unsigned asked_first, asked_count;
    uint64_t shared_end; /* the primary has this server's stream up to here, as far as is known */
    bool foreign;        /* the primary is not Torc: it knows no members, and its ids encode no epoch */
};

/* --- sending --- */

static void flush(struct connection *c) {
    if (c->out.len == 0 || io_stream_sending(&c->stream)) return;
    struct buf empty = c->sending;
    buf_clear(&empty);
    c->sending = c->out;
    c->out = empty;
    c->uplink->bytes_out += c->sending.len;
    io_stream_send(&c->stream, &(struct iovec){c->sending.ptr, c->sending.len}, 1);
}

static void queue_command(struct connection *c, int argc, ...) {
    struct slice argv[12];
    must(argc <= 12);
    va_list args;
    va_start(args, argc);
    for (int i = 0; i < argc; i++)
        argv[i] = slice_of(va_arg(args, const char *));
    va_end(args);
    aof_put_command(&c->out, argv, argc);
}

static void expect_reply(struct connection *c, enum step step) {
    must(c->asked_count < sizeof(c->asked) / sizeof(*c->asked));
    c->asked[c->asked_count++] = step;
}

/* --- disconnecting --- */

static void free_connection(struct connection *c) {
    c->uplink->closing--;
    buf_deinit(&c->line);
    buf_deinit(&c->out);
    buf_deinit(&c->sending);
    mem_free(c->host);
    c->magic = 0;
    mem_free_sized(c, sizeof(*c));
}

static void abandon_connection(struct uplink *u) {
    struct connection *c = u->connection;
    if (c == NULL) return;
    u->connection = NULL;
    u->closing++;
    c->dropped = true;
    if (c->looking_up) return; /* looked_up frees it */
    if (c->opened)
        io_stream_close(&c->stream);
    else
        free_connection(c);
}

static void set_state(struct uplink *u, enum uplink_state state) {
    u->state = state;
    u->began_us = u->heard_us = io_now_us(u->parts.io);
    if (state != UPLINK_UP) return;
    u->sync_overflowed = u->catch_up_failed = false;
    if (u->stats.was_up) u->stats.down_us += u->began_us - u->down_since_us;
    u->stats.was_up = true;
}

static void end_loading(struct uplink *u) {
    if (u->state != UPLINK_LOADING) return;
    transfer_end(&u->transfer);
    u->async = false;
    u->parts.persist->loading_shadow = false;
    if (u->old_data_dropped) u->parts.persist->loading = false;
    u->old_data_dropped = false;
}

static void finish_full_sync(struct uplink *u);

static bool is_merging(const struct uplink *u) {
    return u->merge && merge_is_changing(u->merge);
}

/* Half merged data must not outlast the link, so a change of role waits for the rest of the merge. */
static void end_catch_up(struct uplink *u) {
    if (is_merging(u)) {
        merge_finish(u->merge);
        u->drop_pending = true;
        finish_full_sync(u);
    } else if (u->merge) {
        merge_destroy(&u->merge);
        u->catch_up_failed = true;
    }
    u->drop_pending = false;
}

/* Ends the connection and whatever it had in progress. */
static void disconnect(struct uplink *u) {
    end_catch_up(u);
    bool old_data_dropped = u->old_data_dropped;
    io_timer_cancel(u->parts.io, &u->retry);
    end_loading(u);
    if (old_data_dropped) u->parts.replaced(u->parts.owner);
    if (u->state == UPLINK_UP) {
        apply_end(u->parts.apply);
        u->down_since_us = io_now_us(u->parts.io);
        u->stats.attempts = 0;
    }
    abandon_connection(u);
}

static void go_down(struct uplink *u) {
    int64_t now_us = io_now_us(u->parts.io), lasted_us = now_us - u->began_us;
    bool was_up = u->state == UPLINK_UP;
    disconnect(u);
    set_state(u, UPLINK_DOWN);
    int64_t pause_us = was_up && lasted_us > SECOND_US ? 0 : u->retry_delay_us;
    u->retry_delay_us = 2 * u->retry_delay_us < SECOND_US ? 2 * u->retry_delay_us : SECOND_US;
    io_timer_set(u->parts.io, &u->retry, now_us + pause_us);
}

/* A managed replica may hear of a promotion before the new primary does, so it retries quickly. */
static int64_t first_retry_delay_us(const struct uplink *u) {
    return repl_is_managed(u->parts.membership) ? FIRST_RETRY_US : SECOND_US;
}

void uplink_drop(struct uplink *u, const char *why) {
    if (u->state == UPLINK_NONE || u->state == UPLINK_DOWN || u->state == UPLINK_REFUSED) return;
    if (why) log_warning(u->parts.log, "%s", why);
    u->drop_pending = is_merging(u);
    if (u->drop_pending) return;
    if (u->state == UPLINK_UP) log_notice(u->parts.log, "Connection with master lost.");
    go_down(u);
}

/* Takes the link down because of u->rejected. The pause doubles, unless the link had been up for long. */
static void reject(struct uplink *u) {
    int64_t now_us = io_now_us(u->parts.io), delay_us = 2 * u->rejected_delay_us;
    bool lasted = u->state == UPLINK_UP && now_us - u->began_us > REJECTED_DELAY_MAX_US;
    if (delay_us == 0 || lasted) delay_us = REJECTED_DELAY_MIN_US;
    u->rejected_delay_us = delay_us < REJECTED_DELAY_MAX_US ? delay_us : REJECTED_DELAY_MAX_US;
    u->paused_until_us = now_us + u->rejected_delay_us;
    log_warning(
        u->parts.log,
        "Replication has stopped at offset %llu: %s. Remove the cause on the primary. This replica tries "
        "a full sync in %lld seconds%s",
        (unsigned long long)u->parts.stream->applied, u->rejected,
        (long long)(u->rejected_delay_us / SECOND_US),
        repl_is_managed(u->parts.membership) ? "" : ", or at once after REPLICAOF");
    uplink_drop(u, NULL);
}

static void reject_command(struct uplink *u) {
    const struct replay_error *error = &u->parts.apply->error;
    snprintf(u->rejected, sizeof(u->rejected), "cannot apply the command '%s'%s (%s)", error->name,
             error->in_transaction ? ", so its transaction is incomplete" : "", error->reply);
    /* With a part of a transaction, the data is at no offset of the primary's stream. */
    if (error->in_transaction) repl_stream_reset_id(u->parts.stream);
    reject(u);
}

static void reject_snapshot(struct uplink *u) {
    char reason[sizeof(u->transfer.error)];
    replay_printable(slice_of(u->transfer.error), reason, sizeof(reason));
    snprintf(u->rejected, sizeof(u->rejected), "cannot load the snapshot (%s)", reason);
    reject(u);
}

static void give_up_catch_up(struct uplink *u, const char *reason) {
    log_warning(u->parts.log, "The catch-up is given up for a full sync: %s.", reason);
    u->catch_up_failed = true;
    go_down(u);
}

static void forget_rejection(struct uplink *u) {
    u->rejected[0] = 0;
    u->rejected_delay_us = u->paused_until_us = 0;
}

/* --- the handshake --- */

/* The data must stand still while it is compared, and both versions of the changed keys must be in memory. */
static bool can_catch_up(const struct uplink *u) {
    const struct repl_conf *conf = u->parts.conf;
    return repl_allows_catch_up(conf, keyspace_count(u->parts.keyspace)) && conf->read_only &&
           conf->load_mode != REPL_LOAD_FLUSH && !u->catch_up_failed && !u->failover_requested;
}

static void send_handshake(struct connection *c) {
    struct uplink *u = c->uplink;
    const struct repl_conf *conf = u->parts.conf;
    char port[16];
    log_notice(u->parts.log, "Non blocking connect for SYNC fired the event.");
    set_state(u, UPLINK_HANDSHAKE);
    queue_command(c, 1, "PING");
    expect_reply(c, STEP_PING);
    if (conf->auth_password.bytes) {
        struct slice words[3] = {SLICE("AUTH")};
        int count = 1;
        if (conf->auth_user) words[count++] = slice_of(conf->auth_user);
        words[count++] = (struct slice){conf->auth_password.bytes, conf->auth_password.len};
        aof_put_command(&c->out, words, count);
        expect_reply(c, STEP_AUTH);
    }
    int own = conf->announce_port ? conf->announce_port : u->parts.port(u->parts.port_owner);
    snprintf(port, sizeof(port), "%d", own);
    queue_command(c, 3, "REPLCONF", "listening-port", port);
    expect_reply(c, STEP_PORT);
    if (conf->announce_host) {
        queue_command(c, 3, "REPLCONF", "ip-address", conf->announce_host);
        expect_reply(c, STEP_ADDRESS);
    }
    queue_command(c, u->sync_overflowed ? 7 : 9, "REPLCONF", "capa", "eof", "capa", "psync2", "capa",
                  "transactions", "capa", "frames");
    expect_reply(c, STEP_CAPA);
    if (can_catch_up(u)) {
        queue_command(c, 3, "REPLCONF", "capa", "catch-up");
        expect_reply(c, STEP_CAPA_CATCH_UP);
    }
    queue_command(c, 3, "REPLCONF", "version", VALKEY_VERSION);
    expect_reply(c, STEP_VERSION);
    u->sent_member_id = repl_is_managed(u->parts.membership);
    if (u->sent_member_id) {
        char epoch[24];
        u->sent_epoch = u->parts.membership->epoch;
        snprintf(epoch, sizeof(epoch), "%llu", (unsigned long long)u->sent_epoch);
        queue_command(c, 5, "REPLCONF", "member", u->parts.membership->member, "epoch", epoch);
        expect_reply(c, STEP_MEMBER);
        queue_command(c, 3, "REPLCONF", "group", u->parts.membership->group);
        expect_reply(c, STEP_GROUP);
        char generation[GENERATION_TEXT_MAX];
        queue_command(c, 3, "REPLCONF", "generation",
                      generation_text(u->parts.membership->generation, generation));
        expect_reply(c, STEP_GENERATION);
        queue_command(c, 3, "REPLCONF", "history", u->parts.stream->id);
        expect_reply(c, STEP_HISTORY);
    }
    flush(c);
}

static void send_psync(struct connection *c) {
    struct uplink *u = c->uplink;
    const struct repl_stream *stream = u->parts.stream;
    char offset[24];
    set_state(u, UPLINK_PSYNC);
    snprintf(offset, sizeof(offset), "%llu", (unsigned long long)stream->applied + 1);
    bool continues = u->rejected[0] == 0 && !u->resync_wanted;
    if (continues)
        log_notice(u->parts.log, "Trying a partial resynchronization (request %s:%s).", stream->id, offset);
    if (!continues)
        queue_command(c, 3, "PSYNC", "?", "-1");
    else if (u->failover_requested)
        queue_command(c, 4, "PSYNC", stream->id, offset, "FAILOVER");
    else
        queue_command(c, 3, "PSYNC", stream->id, offset);
    expect_reply(c, STEP_PSYNC);
    flush(c);
}

static bool begins(struct slice line, const char *word) {
    size_t len = strlen(word);
    return line.len >= len && memcmp(line.ptr, word, len) == 0;
}

#define TEXT(s) (int)((s).len < 200 ? (s).len : 200), (s).ptr

/* Fencing rests on this: a managed replica takes data only from the primary of its own epoch. */
static void must_be_agreed(const struct uplink *u) {
    must(!repl_is_managed(u->parts.membership) || u->epoch == u->parts.membership->epoch);
}

/* Whether a full sync from `id` and `offset` may destroy writes because of a decision of the sentinels. */
static bool may_discard_writes(const struct uplink *u, struct slice id, uint64_t offset) {
    const struct repl_stream *stream = u->parts.stream;
    if (!repl_is_managed(u->parts.membership) || u->by_operator) return false;
    if (keyspace_count(u->parts.keyspace) == 0) return false;
    uint64_t shared_end = slice_is(id, stream->id) ? offset : u->connection->shared_end;
    return shared_end == 0 || repl_stream_writes_end(stream) > shared_end;
}

static void begin_loading(struct uplink *u, struct slice id, uint64_t offset) {
    const struct uplink_parts *parts = &u->parts;
    must_be_agreed(u);
    memcpy(u->id, id.ptr, STREAM_ID_LEN);
    u->offset = offset;
    u->asked_us = io_now_us(parts->io); /* the ACK of the snapshot also answers earlier GETACKs */
    log_notice(parts->log, "Full resync from master: %s:%llu", u->id, (unsigned long long)offset);
    struct rdb_receiver_conf conf = {.keyspace = parts->keyspace,
                                     .log = parts->log,
                                     .checksum = parts->persist->conf.rdb_checksum,
                                     .key_delay_us = &parts->persist->conf.key_load_delay_us,
                                     .function = persist_keep_arrived,
                                     .scripts = &parts->persist->scripts,
                                     .owner = parts->persist};
    set_state(u, UPLINK_LOADING);
    u->load_has_work = u->memory_checked = u->awaits_save = false;
    if (may_discard_writes(u, id, offset))
        discarded_request(&u->discarded);
    else
        discarded_cancel(&u->discarded);
    persist_forget_arrived(parts->persist);
    transfer_begin(&u->transfer, &conf, offset, parts->stream->backlog.size, &parts->stream->memory);
    if (u->merge && !u->difference_follows) merge_destroy(&u->merge);
    if (u->merge) u->transfer.selection_max = merge_selection_bytes(u->merge);
    u->async = parts->conf->load_mode == REPL_LOAD_SWAPDB && slice_is(id, parts->stream->id);
    parts->persist->loading_shadow = true;
    parts->persist->loading_async = u->async;
    log_notice(parts->log, "MASTER <-> REPLICA sync: receiving streamed RDB from master to parser");
}

/* Whether `id` encodes a later epoch. Such an id is taken only when its first entry is applied (apply.c),
 * because the entries before it were written by the previous primary. */
static bool is_later_epoch(const struct repl_stream *stream, struct slice id) {
    return stream_epoch_of(id) > stream_epoch_of(slice_of(stream->id));
}

static void continue_stream(struct uplink *u, struct slice id, uint64_t goal) {
    struct repl_stream *stream = u->parts.stream;
    must_be_agreed(u);
    log_notice(u->parts.log, "Successful partial resynchronization with master.");
    discarded_cancel(&u->discarded);
    u->goal = goal;
    u->retry_delay_us = first_retry_delay_us(u);
    if (id.len == STREAM_ID_LEN && !slice_is(id, stream->id) && !is_later_epoch(stream, id)) {
        char text[STREAM_ID_LEN + 1];
        memcpy(text, id.ptr, STREAM_ID_LEN);
        text[STREAM_ID_LEN] = 0;
        log_notice(u->parts.log, "Master replication ID changed to %s", text);
        repl_stream_set_id(stream, text);
        replicas_disconnect(u->parts.replicas); /* they reconnect and learn the new id */
    }
    set_state(u, UPLINK_UP);
    u->by_operator = false;
    apply_begin(u->parts.apply);
}

/* Whether this is the primary of the epoch that the sentinels agreed on; if not, the link goes down. A
 * primary of an earlier epoch has been replaced. One of a later epoch is followed only after the guard has
 * stored that epoch as its fence, so that no restart can lead back to an earlier one. */
static bool is_agreed(struct uplink *u, struct slice id) {
    const struct repl_membership *membership = u->parts.membership;
    if (!repl_is_managed(membership)) return true;
    uint64_t epoch = stream_epoch_of(id.len ? id : slice_of(u->parts.stream->id));
    if (epoch == 0 && u->connection->foreign) epoch = membership->epoch;
    u->epoch = epoch;
    if (epoch == membership->epoch) return true;
    if (epoch > membership->epoch) u->newer_epoch = epoch;
    log_notice(u->parts.log, "The master is of epoch %llu, and this replica follows epoch %llu: trying again",
               (unsigned long long)epoch, (unsigned long long)membership->epoch);
    go_down(u);
    return false;
}

/* Handles "+FULLRESYNC <id> <offset>" and "+CONTINUE [<id> [<end>]]". Returns false if the link went down. */
static bool handle_psync_reply(struct uplink *u, struct slice line) {
    struct slice id = {line.ptr, 0};
    if (begins(line, "+CONTINUE") && u->merge == NULL) {
        uint64_t goal = u->parts.stream->applied;
        if (line.len > 10) id = (struct slice){line.ptr + 10, line.len - 10};
        /* Only group members are sent <end>. */
        if (id.len > STREAM_ID_LEN + 1 && id.ptr[STREAM_ID_LEN] == ' ') {
            (void)num_parse_uint64(id.ptr + STREAM_ID_LEN + 1, id.len - STREAM_ID_LEN - 1, &goal);
            id.len = STREAM_ID_LEN;
        }
        if (!is_agreed(u, id)) return false;
        continue_stream(u, id, goal);
        return true;
    }
    if (begins(line, "+FULLRESYNC ") && line.len > 12 + STREAM_ID_LEN + 1) {
        int64_t offset;
        id = (struct slice){line.ptr + 12, STREAM_ID_LEN};
        if (!is_agreed(u, id)) return false;
        if (num_parse_int64(line.ptr + 53, line.len - 53, &offset) && offset >= 0) {
            begin_loading(u, id, (uint64_t)offset);
            return true;
        }
    }
    if (begins(line, "-NOMASTERLINK") || begins(line, "-LOADING"))
        log_notice(u->parts.log, "Master is currently unable to PSYNC but should be in the future: %.*s",
                   TEXT(line));
    else
        log_warning(u->parts.log, "Unexpected reply to PSYNC from master: %.*s", TEXT(line));
    u->failover_rejected = u->failover_requested;
    go_down(u);
    return false;
}

/* Handles "+COMPARE <seed> <leaves>". Returns false if the link went down. */
static bool begin_catch_up(struct uplink *u, struct slice words) {
    const char *space = memchr(words.ptr, ' ', words.len);
    size_t seed_len = space ? (size_t)(space - words.ptr) : 0;
    uint64_t seed, leaves;
    if (u->merge || !space || !num_parse_uint64(words.ptr, seed_len, &seed) ||
        !num_parse_uint64(space + 1, words.len - seed_len - 1, &leaves) || leaves == 0 ||
        leaves > CATCH_UP_LEAVES_MAX) {
        give_up_catch_up(u, "the primary's request is malformed");
        return false;
    }
    if (leaves > keyspace_count(u->parts.keyspace)) {
        give_up_catch_up(u, "this replica lacks most of the keys");
        return false;
    }
    log_notice(u->parts.log, "Catch-up: comparing the data with the primary's.");
    u->merge = merge_create(u->parts.persist, seed, (uint32_t)leaves);
    u->difference_follows = false;
    return true;
}

static bool fail_handshake(struct uplink *u, const char *what, struct slice line) {
    log_warning(u->parts.log, "%s: '%.*s'", what, TEXT(line));
    go_down(u);
    return false;
}

/* A primary without a lease answers MASTERDOWN, and needs its replicas to get one. */
static bool is_valid_ping_reply(struct slice line) {
    return line.ptr[0] == '+' || begins(line, "-NOAUTH") || begins(line, "-NOPERM") ||
           begins(line, "-MASTERDOWN this server holds") || begins(line, "-ERR operation not permitted");
}

static bool handle_reply(struct connection *c, struct slice line) {
    struct uplink *u = c->uplink;
    if (c->asked_first == c->asked_count)
        return fail_handshake(u, "Error in protocol from the master, which answers what it was not asked",
                              line);
    if (u->state == UPLINK_PSYNC && begins(line, "+COMPARE "))
        return begin_catch_up(u, (struct slice){line.ptr + 9, line.len - 9});
    if (u->merge && slice_is(line, "+DIFFERENCE")) {
        u->difference_follows = true;
        return true;
    }
    bool error = line.ptr[0] == '-';
    if (c->asked[c->asked_first] != STEP_PING)
        u->login_rejected = begins(line, "-NOAUTH") || begins(line, "-WRONGPASS");
    switch (c->asked[c->asked_first++]) {
    case STEP_PING:
        if (!is_valid_ping_reply(line)) return fail_handshake(u, "Error reply to PING from master", line);
        log_notice(u->parts.log, "Master replied to PING, replication can continue...");
        break;
    case STEP_AUTH:
        if (error) return fail_handshake(u, "Unable to AUTH to MASTER", line);
        break;
    case STEP_PORT:
        if (error)
            log_notice(u->parts.log,
                       "(Non critical) Master does not understand REPLCONF listening-port: %.*s", TEXT(line));
        break;
    case STEP_ADDRESS:
        if (error)
            log_notice(u->parts.log, "(Non critical) Master does not understand REPLCONF ip-address: %.*s",
                       TEXT(line));
        break;
    case STEP_CAPA:
        if (error)
            log_notice(u->parts.log, "(Non critical) Master does not understand REPLCONF capa: %.*s",
                       TEXT(line));
        break;
    case STEP_CAPA_CATCH_UP:
    case STEP_VERSION: break; /* Redis replies with an error */
    case STEP_MEMBER: c->foreign = error; break;
    case STEP_GROUP:
    case STEP_GENERATION: /* older releases reply with a plain error */
        if (begins(line, "-OTHER "))
            return fail_handshake(u, "Another server has the address of the master", line);
        if (begins(line, "-TRYAGAIN ")) return fail_handshake(u, "The master cannot be followed yet", line);
        break;
    case STEP_HISTORY: /* Redis and earlier releases reply with an error */
        if (line.ptr[0] == ':') (void)num_parse_uint64(line.ptr + 1, line.len - 1, &c->shared_end);
        break;
    case STEP_PSYNC: return handle_psync_reply(u, line);
    }
    if (c->asked_first == c->asked_count) send_psync(c);
    return true;
}

/* --- receiving --- */

/* Snapshot and stream share the connection, so the stream alone cannot be left unread. The sync begins again
 * without frames instead, and the primary keeps the stream until the snapshot is sent. */
static bool exceeds_sync_buffer(struct uplink *u) {
    uint64_t bytes = uplink_sync_buffer_bytes(u), limit = u->parts.conf->sync_buffer_max;
    if (bytes > u->stats.sync_buffer_peak) u->stats.sync_buffer_peak = bytes;
    if (limit == 0 || bytes <= limit || u->transfer.form != TRANSFER_FRAMED || u->transfer.ended)
        return false;
    u->sync_overflowed = true;
    uplink_drop(u, "The writes that arrived during the full sync exceed replica-full-sync-buffer-limit. In "
                   "the next attempt the primary buffers them.");
    return true;
}

static void receive(struct uplink *u, struct connection *c, const char *at, size_t len) {
    while (len && u->connection == c) {
        if (u->state == UPLINK_UP) {
            struct repl_stream *stream = u->parts.stream;
            backlog_append(&stream->backlog, at, len);
            if (stream->backlog.end - u->parts.apply->taken > AHEAD_MAX) io_stream_recv_pause(&c->stream);
            return;
        }
        if (u->state == UPLINK_LOADING) {
            uint64_t before = u->transfer.bytes;
            transfer_add(&u->transfer, at, len);
            if (exceeds_sync_buffer(u)) return;
            u->load_has_work = true;
            if (before == 0 && u->transfer.bytes) log_notice(u->parts.log, "Loading DB in memory");
            if (transfer_is_full(&u->transfer)) io_stream_recv_pause(&c->stream);
            return;
        }
        const char *end = memchr(at, '\n', len);
        size_t part = end ? (size_t)(end - at) + 1 : len;
        buf_append(&c->line, at, part);
        at += part;
        len -= part;
        if (end == NULL && c->line.len < LINE_BYTES) return;
        struct slice line = buf_slice(&c->line);
        while (line.len && (line.ptr[line.len - 1] == '\n' || line.ptr[line.len - 1] == '\r'))
            line.len--;
        if (line.len && !handle_reply(c, line)) return; /* empty lines are keepalives */
        buf_clear(&c->line);
    }
}

static struct connection *of_stream(struct io_stream *stream) {
    struct connection *c = LIST_OWNER(stream, struct connection, stream);
    must(c->magic == MAGIC);
    return c;
}

static void on_recv(struct io_stream *stream, struct io_buf buf) {
    struct connection *c = of_stream(stream);
    struct uplink *u = c->uplink;
    u->bytes_in += buf.len;
    u->heard_us = io_now_us(u->parts.io);
    receive(u, c, buf.bytes, buf.len);
    io_buf_return(u->parts.io, buf);
}

static void on_eof(struct io_stream *stream, int error) {
    struct connection *c = of_stream(stream);
    struct uplink *u = c->uplink;
    char why[160];
    if (u->state == UPLINK_LOADING && !error) {
        snprintf(why, sizeof(why), "I/O error trying to sync with MASTER: connection lost");
        if (u->transfer.ended) { /* the transfer is complete, and is worth loading */
            u->drop_pending = true;
            return;
        }
    } else {
        bool may_need_tls = u->state == UPLINK_HANDSHAKE && !u->parts.conf->encrypted;
        snprintf(why, sizeof(why), "Connection with the master ended: %s%s",
                 error ? strerror(error) : "it closed the connection",
                 may_need_tls ? " (if that port uses TLS, set tls-replication yes)" : "");
    }
    if (u->state == UPLINK_LOADING)
        log_warning(u->parts.log, "Internal error in RDB reading: the connection ended before its end");
    uplink_drop(u, why);
}

static void on_sent(struct io_stream *stream, size_t bytes, int error) {
    struct connection *c = of_stream(stream);
    if (error == 0) flush(c);
}

static void on_connected(struct io_stream *stream, int error) {
    struct connection *c = of_stream(stream);
    if (error == 0) {
        send_handshake(c);
        return;
    }
    const char *more = io_stream_tls_error(stream);
    log_warning(c->uplink->parts.log, "Error condition on socket for SYNC: %s%s%s", strerror(error),
                *more ? ": " : "", more);
    go_down(c->uplink);
}

static void on_closed(struct io_stream *stream) {
    free_connection(of_stream(stream));
}

static const struct io_stream_ops stream_ops = {.on_connected = on_connected,
                                                .on_recv = on_recv,
                                                .on_eof = on_eof,
                                                .on_sent = on_sent,
                                                .on_closed = on_closed};

/* --- connecting --- */

static void connect_to(struct connection *c) {
    struct uplink *u = c->uplink;
    struct io_addr from;
    const char *source = u->parts.conf->source_address;
    bool bound = source && io_addr_parse(&from, source, 0);
    struct io_tls_context *tls = NULL;
    struct conf_error err;
    if (u->parts.conf->encrypted && (tls = tls_to_connect(u->parts.tls, &err)) == NULL) {
        log_warning(u->parts.log, "Unable to connect to MASTER: TLS cannot be configured: %s", err.text);
        go_down(u);
        return;
    }
    set_state(u, UPLINK_CONNECTING);
    c->opened = true;
    io_stream_connect_tls(u->parts.io, &c->stream, &stream_ops, c->host, &c->addr, bound ? &from : NULL, tls);
    log_notice(u->parts.log, "MASTER <-> REPLICA sync started");
}

static void look_up(struct io_job *job) {
    struct connection *c = LIST_OWNER(job, struct connection, job);
    c->lookup_error = io_addr_resolve(&c->addr, c->host, (uint16_t)c->port);
}

static void looked_up(struct io_job *job) {
    struct connection *c = LIST_OWNER(job, struct connection, job);
    c->looking_up = false;
    if (c->dropped) {
        free_connection(c);
    } else if (c->lookup_error) {
        log_warning(c->uplink->parts.log, "Unable to connect to MASTER: '%s' cannot be looked up: %s",
                    c->host, io_addr_resolve_error(c->lookup_error));
        go_down(c->uplink);
    } else {
        connect_to(c);
    }
}

/* The host name is resolved for each attempt, because its address may have changed. */
static void begin(struct uplink *u) {
    if (u->parts.membership->unconfirmed) {
        go_down(u); /* the guard ends the pause before the next attempt */
        return;
    }
    struct connection *c = u->connection = mem_zalloc(sizeof(*c));
    c->magic = MAGIC;
    c->uplink = u;
    c->host = mem_strdup(u->host);
    c->port = u->port;
    u->stats.attempts++;
    u->stats.attempts_total++;
    log_notice(u->parts.log, "Connecting to MASTER %s:%d", u->host, u->port);
    if (io_addr_parse(&c->addr, c->host, (uint16_t)c->port)) {
        connect_to(c);
        return;
    }
    set_state(u, UPLINK_LOOKING_UP);
    c->looking_up = true;
    io_job_submit(u->parts.io, &c->job, IO_LANE_NAMES, look_up, looked_up);
}

static void on_retry(struct io_timer *timer) {
    struct uplink *u = LIST_OWNER(timer, struct uplink, retry);
    if (u->state != UPLINK_DOWN || u->host == NULL) return;
    if (io_now_us(u->parts.io) < u->paused_until_us)
        io_timer_set(u->parts.io, timer, u->paused_until_us);
    else if (u->discarded.failing) /* spare the primary a full sync that could not finish */
        io_timer_set(u->parts.io, timer, io_now_us(u->parts.io) + SECOND_US);
    else
        begin(u);
}

/* --- control --- */

void uplink_init(struct uplink *u, const struct uplink_parts *parts) {
    u->parts = *parts;
    u->down_since_us = io_now_us(parts->io);
    u->asked_us = u->down_since_us; /* the previous run may have renewed a lease until now */
    io_timer_init(&u->retry, on_retry);
    discarded_init(&u->discarded, &(struct discarded_parts){parts->persist, parts->stream, parts->membership,
                                                            &parts->conf->discarded_files_max});
}

void uplink_deinit(struct uplink *u) {
    discarded_deinit(&u->discarded);
    mem_free(u->host);
    u->host = NULL;
}

void uplink_follow(struct uplink *u, const char *host, int port, bool by_operator) {
    char *copy = mem_strdup(host);
    bool same = u->host && strcasecmp(u->host, host) == 0 && u->port == port;
    /* The guard repeats its order with each record, which is no reason for another full sync. */
    if (!same || !repl_is_managed(u->parts.membership)) u->rejected_delay_us = u->paused_until_us = 0;
    disconnect(u);
    mem_free(u->host);
    u->host = copy;
    u->port = port;
    u->by_operator = by_operator;
    u->failover_rejected = false;
    u->retry_delay_us = first_retry_delay_us(u);
    set_state(u, UPLINK_DOWN);
    io_timer_set(u->parts.io, &u->retry, io_now_us(u->parts.io));
}

void uplink_leave(struct uplink *u) {
    forget_rejection(u);
    u->resync_wanted = false;
    discarded_cancel(&u->discarded);
    disconnect(u);
    mem_free(u->host);
    u->host = NULL;
    u->port = 0;
    u->failover_requested = false;
    set_state(u, UPLINK_NONE);
}

void uplink_suspend(struct uplink *u) {
    disconnect(u);
    if (u->host == NULL) u->host = mem_strdup("");
    u->failover_requested = false;
    set_state(u, UPLINK_DOWN);
}

void uplink_retry_now(struct uplink *u) {
    if (u->state == UPLINK_DOWN && io_timer_is_set(&u->retry))
        io_timer_set(u->parts.io, &u->retry, io_now_us(u->parts.io));
}

bool uplink_stop(struct uplink *u) {
    if (u->state != UPLINK_NONE) {
        u->old_data_dropped = false; /* `loading` stays set, so the files are not overwritten */
        disconnect(u);
        set_state(u, UPLINK_NONE);
    }
    return discarded_stop(&u->discarded) && u->closing == 0;
}

/* --- the end of a full sync --- */

/* Whether the primary is empty and has an unknown history. It may have lost its files, and following it
 * would destroy this copy too. */
static bool primary_lost_data(const struct uplink *u) {
    const struct keyspace *ks = u->parts.keyspace;
    if (u->merge) return false; /* most keys are equal */
    if (u->by_operator || u->parts.conf->empties_with_primary || rdb_receiver_keys(u->transfer.receiver))
        return false;
    /* The same history: a FLUSHALL was missed. */
    if (slice_is(slice_of(u->id), u->parts.stream->id)) return false;
    return keyspace_count(ks) > 0;
}

static void reject_empty_primary(struct uplink *u) {
    struct buf advice = {0};
    if (repl_is_managed(u->parts.membership))
        buf_append_str(&advice, "'torc-ctl remove' sets it free with its data; 'torc-ctl add' then");
    else
        buf_printf(&advice, "REPLICAOF NO ONE makes it the primary; REPLICAOF %s %d", u->host, u->port);
    log_warning(
        u->parts.log,
        "The master %s:%d has no data, and a history that this replica never followed: it may have lost "
        "its files. This replica KEEPS its %zu keys and waits for an order. %s makes it follow, and empties "
        "it",
        u->host, u->port, keyspace_count(u->parts.keyspace), buf_cstr(&advice));
    buf_deinit(&advice);
    disconnect(u);
    set_state(u, UPLINK_REFUSED);
}

static void send_ack(struct uplink *u) {
    struct connection *c = u->connection;
    uint64_t durable;
    char offset[24], on_disk[24], epoch[24], version[24];
    snprintf(offset, sizeof(offset), "%llu", (unsigned long long)u->parts.stream->applied);
    if (!u->parts.durable(u->parts.owner, &durable)) durable = 0;
    snprintf(on_disk, sizeof(on_disk), "%llu", (unsigned long long)durable);
    if (repl_is_managed(u->parts.membership) && !c->foreign) {
        snprintf(epoch, sizeof(epoch), "%llu", (unsigned long long)u->parts.membership->epoch);
        snprintf(version, sizeof(version), "%llu", (unsigned long long)u->parts.membership->record_version);
        queue_command(c, 9, "REPLCONF", "ACK", offset, "FACK", on_disk, "EPOCH", epoch, "RECORD", version);
    } else if (durable) {
        queue_command(c, 5, "REPLCONF", "ACK", offset, "FACK", on_disk);
    } else {
        queue_command(c, 3, "REPLCONF", "ACK", offset);
    }
    flush(c);
}

void uplink_record_stored(struct uplink *u) {
    if (u->state == UPLINK_UP) send_ack(u);
}

static void finish_full_sync(struct uplink *u) {
    const struct uplink_parts *parts = &u->parts;
    struct transfer *t = &u->transfer;
    must(!u->discarded.wanted);
    int db = rdb_receiver_point(t->receiver)->db;
    log_notice(parts->log, "MASTER <-> REPLICA sync: Finished with success, %llu keys",
               (unsigned long long)rdb_receiver_keys(t->receiver));
    u->keys_loaded = rdb_receiver_keys(t->receiver);
    persist_take_arrived(parts->persist);
    if (u->merge) {
        merge_destroy(&u->merge);
    } else {
        struct shadow *shadow = rdb_receiver_take(t->receiver);
        shadow_serve(&shadow);
    }
    repl_stream_replace(parts->stream, u->id, &t->stream, u->offset);
    parts->stream->db = db;
    replicas_disconnect(parts->replicas);
    parts->keyspace->dirty++;
    end_loading(u);
    set_state(u, UPLINK_UP);
    u->by_operator = false;
    u->goal = u->offset;
    u->rejected[0] = 0;
    u->resync_wanted = false;
    u->retry_delay_us = first_retry_delay_us(u);
    apply_begin(parts->apply);
    parts->replaced(parts->owner);
    if (u->drop_pending) return;
    io_stream_recv_resume(&u->connection->stream);
    send_ack(u);
}

/* The connection may have ended while the data was loaded. */
static void finish_sync(struct uplink *u) {
    finish_full_sync(u);
    if (u->drop_pending) uplink_drop(u, NULL);
}

/* --- a catch-up --- */

static bool can_send_leaves(const struct uplink *u) {
    return u->state == UPLINK_PSYNC && u->merge && u->connection->out.len == 0 && merge_has_leaves(u->merge);
}

static void send_leaves(struct uplink *u) {
    struct slice words[3] = {SLICE("REPLCONF"), SLICE("LEAVES")};
    enum merge_progress progress = merge_next_leaves(u->merge, &words[2]);
    if (progress == MERGE_FAILED) give_up_catch_up(u, merge_error(u->merge));
    if (progress != MERGE_MORE) return;
    aof_put_command(&u->connection->out, words, 3);
    flush(u->connection);
}

static void merge_snapshot(struct uplink *u, int64_t until_us) {
    enum merge_progress progress;
    if (!u->parts.conf->read_only && !is_merging(u)) {
        give_up_catch_up(u, "this replica has become writable");
        return;
    }
    do {
        progress = merge_step(u->merge);
    } while (progress == MERGE_MORE && io_now_refresh(u->parts.io) < until_us);
    if (progress == MERGE_FAILED) give_up_catch_up(u, merge_error(u->merge));
    if (progress != MERGE_DONE) return;
    finish_sync(u);
}

static bool has_received_all(const struct uplink *u) {
    return u->merge && merge_has_received(u->merge);
}

/* Less than half of the primary's data arrives. */
static bool difference_fits(const struct uplink *u) {
    uint64_t total = memory_limit_bytes(u->parts.io), here = (uint64_t)u->parts.keyspace->account->used;
    return rdb_receiver_used_mem(u->transfer.receiver) / 2 + here <= total - total / 16;
}

/* --- loading --- */

/* Drops the old data if it does not fit into memory beside the new, or if repl-diskless-load says so. The
 * files keep the old data until the transfer succeeds or fails. */
static void check_memory(struct uplink *u) {
    const struct uplink_parts *parts = &u->parts;
    uint64_t incoming = rdb_receiver_used_mem(u->transfer.receiver),
             here = (uint64_t)parts->keyspace->account->used;
    if (u->memory_checked || rdb_receiver_keys(u->transfer.receiver) == 0) return;
    u->memory_checked = true;
    uint64_t total = memory_limit_bytes(parts->io);
    bool fits = incoming + here <= total - total / 16;
    if (keyspace_count(parts->keyspace) == 0 || (fits && parts->conf->load_mode != REPL_LOAD_FLUSH)) return;
    if (u->discarded.wanted) {
        u->awaits_save = true;
        u->memory_checked = false;
        return;
    }
    if (fits)
        log_notice(parts->log,
                   "The old data is dropped before the new is loaded, as repl-diskless-load says");
    else
        log_warning(
            parts->log,
            "The master's data (%llu MB) does not fit into memory beside what is served (%llu MB): the old "
            "data is dropped now, and clients wait for the new",
            (unsigned long long)(incoming >> 20), (unsigned long long)(here >> 20));
    u->old_data_dropped = parts->persist->loading = true;
    key_flush_all(parts->keyspace);
    move_mark_set(parts->keyspace, NULL);
    txn_records_clear(parts->keyspace);
    data_pins_set(parts->keyspace, NULL);
    repl_stream_reset_id(parts->stream);
    replicas_disconnect(parts->replicas);
}

static bool load(struct uplink *u, int64_t until_us) {
    enum transfer_state state;
    if (u->discarded.failing) {
        uplink_drop(u, "The full sync is given up, because the data that it would replace cannot be saved.");
        return false;
    }
    if (u->awaits_save && u->discarded.wanted) return false;
    u->awaits_save = false;
    do {
        state = transfer_step(&u->transfer, io_now_refresh(u->parts.io));
    } while (state == TRANSFER_MORE && io_now_us(u->parts.io) < until_us);
    if (u->merge == NULL) check_memory(u);
    if (u->merge && !u->memory_checked && rdb_receiver_keys(u->transfer.receiver)) {
        u->memory_checked = true;
        if (!difference_fits(u)) {
            give_up_catch_up(u, "the changed keys may not fit into memory beside the old ones");
            return false;
        }
    }
    if (state == TRANSFER_FAILED && rdb_receiver_cause(u->transfer.receiver) != RDB_DAMAGED) {
        reject_snapshot(u);
        return false;
    }
    if (state == TRANSFER_FAILED) {
        log_warning(u->parts.log, "Internal error in RDB reading: %s", u->transfer.error);
        uplink_drop(u, "Failed trying to load the MASTER synchronization DB, check server logs.");
        return false;
    }
    if (state == TRANSFER_COMPLETE) {
        if (primary_lost_data(u))
            reject_empty_primary(u);
        else if (u->discarded.wanted)
            u->awaits_save = true;
        else if (u->merge)
            merge_receive(u->merge, rdb_receiver_take(u->transfer.receiver),
                          buf_slice(&u->transfer.selection));
        else
            finish_sync(u);
        return false;
    }
    if (io_stream_recv_paused(&u->connection->stream) && !transfer_is_full(&u->transfer))
        io_stream_recv_resume(&u->connection->stream);
    return state == TRANSFER_MORE;
}

/* --- turns --- */

void uplink_turn(struct uplink *u, int64_t budget_us) {
    int64_t until_us = io_now_us(u->parts.io) + (budget_us ? budget_us : 1000);
    if (unlikely(can_send_leaves(u))) {
        send_leaves(u);
    } else if (unlikely(has_received_all(u))) {
        merge_snapshot(u, until_us);
    } else if (u->state == UPLINK_LOADING) {
        u->load_has_work = load(u, until_us);
    } else if (u->state == UPLINK_UP) {
        struct apply *a = u->parts.apply;
        apply_run(a, budget_us);
        const struct repl_stream *stream = u->parts.stream;
        if (a->ack_wanted) {
            u->asked_us = io_now_us(u->parts.io);
            send_ack(u);
        }
        a->ack_wanted = false;
        if (unlikely(a->id_changed)) {
            log_notice(u->parts.log, "Master replication ID changed to %s", u->parts.stream->id);
            replicas_disconnect(u->parts.replicas); /* they reconnect and learn the new id */
        }
        a->id_changed = false;
        if (io_stream_recv_paused(&u->connection->stream) && stream->backlog.end - a->taken <= AHEAD_MAX / 2)
            io_stream_recv_resume(&u->connection->stream);
        if (unlikely(a->error.stops)) {
            reject_command(u);
        } else if (a->broken) {
            repl_stream_reset_id(u->parts.stream); /* forces a full sync */
            uplink_drop(u, "Protocol error from master: its stream is not made of commands");
        }
    }
}

bool uplink_has_work(const struct uplink *u) {
    if (u->state == UPLINK_UP) return apply_has_work(u->parts.apply);
    if (u->state != UPLINK_LOADING) return can_send_leaves(u);
    if (has_received_all(u)) return merge_can_step(u->merge);
    return u->discarded.failing || (u->awaits_save ? !u->discarded.wanted : u->load_has_work);
}

void uplink_cron(struct uplink *u) {
    discarded_cron(&u->discarded);
    if (u->state == UPLINK_LOADING && (u->awaits_save || has_received_all(u)))
        u->heard_us = io_now_us(u->parts.io);
    int64_t quiet_us = io_now_us(u->parts.io) - u->heard_us;
    int64_t timeout_us = (int64_t)u->parts.conf->timeout_s * SECOND_US;
    if (u->state == UPLINK_UP) send_ack(u);
    if (u->state < UPLINK_LOOKING_UP || u->state > UPLINK_UP || quiet_us <= timeout_us) return;
    if (u->state == UPLINK_UP)
        uplink_drop(u, "MASTER timeout: no data nor PING received...");
    else if (u->state == UPLINK_LOADING)
        uplink_drop(u, "Timeout receiving bulk data from MASTER... If the problem persists try to set the "
                       "'repl-timeout' parameter in redis.conf to a larger value.");
    else
        uplink_drop(u, "Timeout connecting to the MASTER...");
}

/* --- queries --- */

const char *uplink_state_name(enum uplink_state state) {
    switch (state) {
    case UPLINK_NONE: return "none";
    case UPLINK_DOWN:
    case UPLINK_REFUSED: return "connect";
    case UPLINK_LOOKING_UP:
    case UPLINK_CONNECTING: return "connecting";
    case UPLINK_HANDSHAKE:
    case UPLINK_PSYNC: return "handshake";
    case UPLINK_LOADING: return "sync";
    case UPLINK_UP: return "connected";
    }
    return "unknown";
}

void uplink_addresses(const struct uplink *u, char *peer, char *local) {
    struct io_addr addr;
    snprintf(peer, IO_ADDR_TEXT_MAX, "?:0");
    snprintf(local, IO_ADDR_TEXT_MAX, "?:0");
    if (u->connection == NULL || !u->connection->opened) return;
    if (io_stream_peer(&u->connection->stream, &addr)) io_addr_text(&addr, peer);
    if (io_stream_local(&u->connection->stream, &addr)) io_addr_text(&addr, local);
}
