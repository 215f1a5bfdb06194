/* What the files of the uplink share. uplink.c has the drawing of its states. */
#ifndef TORC_REPL_UPLINK_INT_H
#define TORC_REPL_UPLINK_INT_H

#include "common/io/io_job.h"
#include "server/repl/replica/uplink.h"

#define SECOND_US 1000000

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
    STEP_EARLIER_HISTORY,
    STEP_REPAIR,
    STEP_SITE,
    STEP_AS_FOLLOWER,
    STEP_RELAY_OFFSET,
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
    struct site_decoder *decoder; /* owned; NULL unless the peer is at another site */
    size_t booked_bytes;          /* of the decoder */
    bool has_undecoded;           /* the decoder holds input for a later turn */
    bool is_broken;               /* its input was invalid, and the link goes down as soon as it can */
    int64_t heard_us;
    uint64_t relay_offset;                         /* of a relay, as it last said */
    struct buf line;                               /* an incomplete reply line */
    struct buf out, sending;                       /* output that is queued, and output that is being sent */
    enum step asked[STEP_PSYNC + LINEAGE_IDS_MAX]; /* handshake requests that await a reply */
    unsigned asked_first, asked_count;
    unsigned earlier_ids; /* the number of ids in the stream's lineage for which the primary has answered */
    uint64_t shared_end;  /* the primary has this server's stream up to here, as far as is known */
    bool foreign;         /* the primary is not Torc: it knows no members, and its ids encode no epoch */
};

/* The connection that goes to the primary itself, or NULL. */
static inline struct connection *uplink_to_primary(const struct uplink *u) {
    return u->far.primary ? u->far.primary : u->connection;
}

/* --- uplink.c --- */

void uplink_set_state(struct uplink *u, enum uplink_state state);
/* Ends the connection and whatever it had in progress. The caller sets the next state. */
void uplink_disconnect(struct uplink *u);
/* Disconnects, and schedules the next attempt. */
void uplink_go_down(struct uplink *u);
/* Takes the link down because of u->rejected. */
void uplink_reject(struct uplink *u);
int64_t uplink_first_retry_delay_us(const struct uplink *u);
void uplink_send_ack(struct uplink *u);

/* --- uplink_connection.c --- */

void uplink_connect(struct uplink *u, const char *host, int port);
/* Whether compressed input waits, and there is space for it; and decodes a slice of it. */
bool uplink_can_decode(const struct uplink *u);
void uplink_decode(struct uplink *u);
/* Closes the connection, if there is one. The uplink gets no more callbacks from it. */
void uplink_abandon_connection(struct connection **connection);
/* Queues a command of `argc` C strings for the next uplink_flush. */
void uplink_queue_command(struct connection *c, int argc, ...);
void uplink_flush(struct connection *c);

/* --- uplink_queue.c --- */

/* The connection stops reading while more than this of the stream waits to be parsed. */
uint64_t uplink_ahead_max(const struct uplink *u);

/* Takes bytes of the stream while LOADING or UP. */
void uplink_add_stream(void *uplink, struct slice bytes);
/* Whether so much input waits in memory that the connection should stop reading. */
bool uplink_is_full(const struct uplink *u);
/* These need a queue. The link may go down. */
bool uplink_queue_takes_more(const struct uplink *u);
bool uplink_queue_has_work(const struct uplink *u);
void uplink_queue_turn(struct uplink *u);
void uplink_queue_cron(struct uplink *u);
void uplink_queue_destroy(struct uplink *u);

/* --- uplink_handshake.c --- */

void uplink_send_handshake(struct connection *c);
/* Handles a reply line that is not empty. Returns false if the link went down. */
bool uplink_handle_reply(struct connection *c, struct slice line);
/* Whether `id` is of the primary of this server's epoch. If not, the link goes down. */
bool uplink_is_agreed(struct uplink *u, struct slice id);
/* Asks the relay again how much of the primary's stream it has. */
void uplink_ask_relay(struct connection *c);

/* --- uplink_site.c --- */

/* Queues REPLCONF with this option, and the time from which a relay is welcome. */
void uplink_queue_site_option(struct connection *c, const char *name, const char *value);
/* The link may go down, or change its connection. */
void uplink_take_note(struct uplink *u, struct slice line);
/* Call when more of the stream was applied while a mark is pending. */
void uplink_pass_mark(struct uplink *u);
/* Checks the reply to PSYNC, if it is from a relay. Returns false if the link went down. */
bool uplink_check_relay(struct uplink *u, struct slice id, uint64_t offset);
/* A link that is UP goes on with the primary, and any other goes down. */
void uplink_leave_relay(struct uplink *u, const char *reason);
/* Puts off the next use of a relay. */
void uplink_relay_failed(struct uplink *u);

/* --- uplink_load.c --- */

/* Handles the arguments of "+COMPARE <seed> <leaves>". Returns false if the link went down. */
bool uplink_begin_catch_up(struct uplink *u, struct slice words);
/* A snapshot of the stream `id` at `offset` follows. */
void uplink_begin_loading(struct uplink *u, struct slice id, uint64_t offset);
/* Whether the stream that waits in memory for the end of a full sync has passed its bound. */
bool uplink_sync_buffer_is_full(const struct uplink *u);
/* Takes the bytes that arrive while LOADING. The link may go down. */
void uplink_load_receive(struct uplink *u, const char *bytes, size_t len);
/* Whether this server would refuse a primary that has lost its data. */
bool uplink_protects_data(const struct uplink *u);
/* uplink_turn and uplink_has_work, for a link that is not UP. */
void uplink_load_turn(struct uplink *u, int64_t until_us);
bool uplink_load_has_work(const struct uplink *u);
/* Whether the sync waits for this server, so that silence of the primary is no timeout. */
bool uplink_load_waits_locally(const struct uplink *u);
/* Whether a catch-up has begun to change keys. */
bool uplink_is_merging(const struct uplink *u);
/* Gives up the sync in progress, if any. A merge that has changed keys is finished instead: the link is UP.
 */
void uplink_load_stop(struct uplink *u);

/* --- uplink_old_data.c --- */

bool uplink_difference_fits(const struct uplink *u); /* that of a catch-up, beside the old data */
/* Notes in the attempt whether the new data fits beside the old. */
void uplink_check_room(struct uplink *u);
bool uplink_old_data_has_work(const struct uplink *u);
void uplink_old_data_turn(struct uplink *u); /* the link may go down */
void uplink_old_data_cron(struct uplink *u);
/* The data in memory is served from now on, and replaces that of the files. */
void uplink_adopt_data(struct uplink *u);

/* --- uplink_store.c --- */

/* Returns the file for the snapshot that follows, or NULL. */
struct received_file *uplink_begin_file(struct uplink *u);
/* Call when the transfer's data has replaced the old. */
void uplink_offer_file(struct uplink *u);
/* Begins the save or rewrite that replaces the data of the files. */
void uplink_store_data(struct uplink *u);
void uplink_store_cron(struct uplink *u);

#endif
