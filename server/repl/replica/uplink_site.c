/* The uplink to a primary at another site (server/repl/primary/far_replicas.c): its marks, and the relay.
 *
 *      PSYNC or UP ── @RELAY ──► CONNECTING ─► HANDSHAKE ─► PSYNC ─► (LOADING) ─► UP      with the relay
 *              UP ◄───────────── REPLCONF resume, if the relay closes or stalls ──┘
 *
 * Meanwhile the connection to the primary is kept in `far.primary`. It carries the acknowledgements, and the
 * link ends with it. Any other trouble with the relay takes the whole link down too. After repeated trouble,
 * this server asks for no relay for a growing time.
 *
 * The relay is not trusted to be current. It must show the replication id and at least the offset that the
 * primary has named, so it can give only what the primary itself could have sent. */
#include "server/repl/replica/uplink_int.h"
#include <inttypes.h>
#include <stdio.h>

#define STALL_US        300000 /* well below the time for which a write waits for its acknowledgements */
#define SYNC_STALL_US   ((int64_t)3 * SECOND_US) /* keepalives come every second */
#define RECOVERY_MAX_US ((int64_t)30 * SECOND_US)
#define PAUSE_MIN_US    ((int64_t)2 * SECOND_US)
#define PAUSE_MAX_US    ((int64_t)300 * SECOND_US)
#define REPAIR_US       ((int64_t)10 * SECOND_US) /* outlasts the rest of the handshake */
#define STEADY_US       ((int64_t)60 * SECOND_US) /* a relay that has worked so long resets the pause */

/* --- leaving a relay --- */

void uplink_relay_failed(struct uplink *u) {
    struct uplink_far *far = &u->far;
    int64_t now_us = io_now_us(u->parts.io);
    if (u->state == UPLINK_UP && now_us - u->began_us > STEADY_US) far->relay_pause_us = 0;
    far->relay_after_us = now_us + far->relay_pause_us;
    far->relay_pause_us = far->relay_pause_us ? 2 * far->relay_pause_us : PAUSE_MIN_US;
    if (far->relay_pause_us > PAUSE_MAX_US) far->relay_pause_us = PAUSE_MAX_US;
}

void uplink_queue_site_option(struct connection *c, const char *name, const char *value) {
    char pause_ms[24];
    int64_t pause_us = c->uplink->far.relay_after_us - io_now_us(c->uplink->parts.io);
    /* A repair needs the primary's own data, because a relay may have the same damage. */
    if (c->uplink->resync_wanted && pause_us < REPAIR_US) pause_us = REPAIR_US;
    snprintf(pause_ms, sizeof(pause_ms), "%" PRId64, pause_us > 0 ? pause_us / 1000 : 0);
    uplink_queue_command(c, 5, "REPLCONF", name, value, "relay-after", pause_ms);
}

void uplink_leave_relay(struct uplink *u, const char *reason) {
    char offset[24];
    log_notice(u->parts.log, "The relay %s:%d %s: taking the stream from the primary", u->connection->host,
               u->connection->port, reason);
    if (u->state != UPLINK_UP) {
        uplink_drop(u, NULL);
        return;
    }
    uplink_relay_failed(u);
    uplink_abandon_connection(&u->connection);
    u->connection = u->far.primary;
    u->far.primary = NULL;
    uplink_send_ack(u);
    snprintf(offset, sizeof(offset), "%" PRIu64, uplink_received_offset(u));
    uplink_queue_site_option(u->connection, "resume", offset);
    uplink_flush(u->connection);
}

static bool waits_for_relay(const struct uplink *u) {
    if (u->state < UPLINK_LOADING) return true;
    if (io_stream_recv_paused(&u->connection->stream) || u->after_load != AFTER_LOAD_UP) return false;
    if (u->state == UPLINK_UP) return uplink_received_offset(u) < u->far.known_offset;
    return u->transfer.form == TRANSFER_FRAMED && !u->transfer.ended &&
           uplink_received_offset(u) < u->far.known_offset;
}

/* TCP doubles its pauses, so after an outage one connection can resume as much later than another as the
 * outage has lasted. */
static void note_outage(struct uplink_far *far, int64_t now_us) {
    int64_t gap_us = far->primary && far->marked_us ? now_us - far->marked_us : 0;
    int64_t until_us = now_us + (gap_us < RECOVERY_MAX_US ? gap_us : RECOVERY_MAX_US);
    if (gap_us > STALL_US && until_us > far->recovering_until_us) far->recovering_until_us = until_us;
    far->marked_us = now_us;
}

static bool relay_may_be_recovering(const struct uplink *u, int64_t now_us) {
    return now_us < u->far.recovering_until_us &&
           (u->state == UPLINK_LOADING ||
            u->far.known_offset > uplink_received_offset(u) + SITE_MISSED_BYTES_MAX);
}

/* Marks drive this check, so a relay is not blamed while the whole site is cut off. */
static void watch_relay(struct uplink *u) {
    int64_t now_us = io_now_us(u->parts.io);
    bool syncs = u->state == UPLINK_PSYNC || u->state == UPLINK_LOADING;
    if (!waits_for_relay(u) || relay_may_be_recovering(u, now_us))
        u->far.waiting_us = 0;
    else if (u->far.waiting_us == 0)
        u->far.waiting_us = now_us;
    else if (now_us - u->far.waiting_us >= (syncs ? SYNC_STALL_US : STALL_US))
        uplink_leave_relay(u, "has stalled");
}

/* --- taking a relay --- */

static bool is_named_stream(const struct uplink *u, struct slice id, uint64_t offset) {
    return slice_eq(id, slice_of(u->far.id)) && offset >= u->far.relay_offset;
}

bool uplink_check_relay(struct uplink *u, struct slice id, uint64_t offset) {
    if (u->far.primary == NULL || is_named_stream(u, id, offset)) return true;
    uplink_leave_relay(u, "does not have the primary's stream");
    return false;
}

/* The address comes from this server's own record, so its password goes only to members. */
static void take_relay(struct uplink *u, const struct site_note *note) {
    const struct repl_membership *m = u->parts.membership;
    const struct record_group *group = repl_is_managed(m) ? m->group_of(m->owner) : NULL;
    const struct record_member *relay = group ? record_member(group, note->member) : NULL;
    bool is_expected = u->state == UPLINK_UP || (u->state == UPLINK_PSYNC && u->merge == NULL);
    if (relay == NULL || u->far.primary || !is_expected) {
        uplink_relay_failed(u);
        uplink_drop(u, "The primary has named a relay that this server cannot take");
        return;
    }
    if (!uplink_is_agreed(u, note->id)) return;

    struct connection *primary = u->connection;
    if (u->state == UPLINK_UP) primary->shared_end = u->parts.stream->applied;
    u->connection = NULL;
    uplink_disconnect(u);
    uplink_set_state(u, UPLINK_DOWN);
    u->far.primary = primary;
    u->far.relay_offset = note->offset;
    u->far.waiting_us = u->far.marked_us = 0;
    memcpy(u->far.id, note->id.ptr, STREAM_ID_LEN);
    log_notice(u->parts.log, "Taking the stream from the relay %s:%u", relay->host, relay->port);
    uplink_connect(u, relay->host, relay->port);
}

/* --- marks --- */

void uplink_pass_mark(struct uplink *u) {
    struct uplink_far *far = &u->far;
    if (u->state != UPLINK_UP || u->parts.stream->applied < far->mark_offset) return;
    if (far->mark_ms) far->complete_until_ms = far->mark_ms;
    far->has_mark = false;
    uplink_ack_progress(u);
}

/* Before the reply to PSYNC, the sender is not known to be the primary of this server's epoch. */
static void take_mark(struct uplink *u, const struct site_note *note) {
    struct uplink_far *far = &u->far;
    if (u->state < UPLINK_LOADING && far->primary == NULL) return;
    far->known_offset = note->offset;
    note_outage(far, io_now_us(u->parts.io));
    if (!far->has_mark) {
        far->has_mark = true;
        far->mark_offset = note->offset;
        far->mark_ms = note->wall_ms;
    }
    uplink_pass_mark(u);
    if (far->primary) watch_relay(u);
}

void uplink_take_note(struct uplink *u, struct slice line) {
    struct site_note note;
    if (!site_note_parse(line, &note))
        uplink_drop(u, "Protocol error from the primary: a note is malformed");
    else if (note.kind == SITE_NOTE_MARK)
        take_mark(u, &note);
    else
        take_relay(u, &note);
}

/* --- INFO --- */

void uplink_write_site_info(const struct uplink *u, struct buf *out) {
    const struct uplink_far *far = &u->far;
    if (!far->is_far) return;
    uint64_t applied = u->parts.stream->applied, now_ms = (uint64_t)io_wall_us(u->parts.io) / 1000;
    uint64_t known = far->known_offset > applied ? far->known_offset : applied;
    if (far->primary)
        buf_printf(out, "master_relay:%s:%d\r\n", u->connection->host, u->connection->port);
    else
        buf_append_str(out, "master_relay:none\r\n");
    buf_printf(out, "master_known_offset:%" PRIu64 "\r\nmaster_lag_bytes:%" PRIu64 "\r\n", known,
               known - applied);
    buf_printf(out, "master_complete_until_ms:%" PRIu64 "\r\n", far->complete_until_ms);
    if (far->complete_until_ms)
        buf_printf(out, "master_lag_ms:%" PRIu64 "\r\n",
                   now_ms > far->complete_until_ms ? now_ms - far->complete_until_ms : 0);
}
