/* The heartbeat thread.
 *
 *      data thread                                         heartbeat thread
 *      GUARD WATCH: socket, voters ─ heartbeat_message ─►   BEAT every 100 ms ─► sentinel
 *      epoch, offset, start of the turn ──── board ─────►      RENEWED ◄───────────┘
 *      replies may be sent until ◄────────── board ──────── the lease ◄─┘
 *
 * A heartbeat is `BEAT <seq> <role> <epoch> <version> <offset> <turn-ms> <state> <run> <promised>
 * <linked> <move support> <pins> <zones> <disk-wait-ms> <disk fails>`; earlier releases neither send nor read
 * the last words. The replies are `RENEWED <seq> <configuration> [<extension in us>]`, `SEEN <seq>` and
 * `REFUSED <epoch>`. A primary gets a reply to every heartbeat, a replica only to some. The send times of the
 * last 32 heartbeats are kept, because a renewal counts from when its heartbeat was sent. `SEEN <seq> 1` says
 * that the server's record is out of date. `PROMISED <generation>` tells each sentinel, once, of a rebuild of
 * the register.
 *
 * A renewal counts only if the record lists the sentinel, and both know the same sentinel configuration. A
 * server without this thread, such as a simulated one, runs this code in its own loop. */
#include "server/coordination/guard/heartbeat.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/failover/member_state.h"
#include "common/failover/server_rules.h"
#include "common/resp/resp_parser.h"
#include "common/service/log_writer.h"
#include "server/coordination/guard/lease.h"
#include "server/persist/files/aof_format.h"
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#define BEAT_US      100000
#define BEAT_WORDS   16
#define BEATS_KEPT   32
#define THROTTLED_US 1000000  /* interval of heartbeats to a sentinel that does not reply */
#define SILENCE_US   30000000 /* a sentinel that is silent this long is dropped: its host may be gone */
#define INPUT_MAX    4096
#define MAGIC        0x57415443u

struct sentinel {
    uint32_t magic;
    struct link link;
    struct io_stream stream;
    struct heartbeat *heartbeat; /* borrowed */
    char id[RECORD_ID_LEN + 1];
    uint64_t seq;
    int64_t sent_us[BEATS_KEPT];
    int64_t heard_us;      /* when it last sent anything */
    int64_t unanswered_us; /* send time of the oldest unanswered heartbeat as a primary; 0: none */
    int64_t
        renewed_us; /* send time of the last heartbeat that it answered with RENEWED, plus the extension */
    int64_t extension_us;   /* of its last renewal */
    bool replied, confirms; /* it has replied at all; a reply has found the record up to date */
    struct generation told; /* the last PROMISED that it was sent */
    struct resp_parser parser;
    struct resp_arena arena;
    struct buf input, out, sending;
};

/* --- messages between the threads --- */

static void push(struct heartbeat_stack *stack, struct heartbeat_message *message) {
    struct heartbeat_message *top = __atomic_load_n(&stack->top, __ATOMIC_RELAXED);
    do {
        message->next = top;
    } while (
        !__atomic_compare_exchange_n(&stack->top, &top, message, true, __ATOMIC_SEQ_CST, __ATOMIC_RELAXED));
    if (__atomic_load_n(&stack->open, __ATOMIC_SEQ_CST)) io_waker_fire(&stack->waker);
}

/* Takes all messages, in the order in which they were pushed. */
static struct heartbeat_message *take_all(struct heartbeat_stack *stack) {
    struct heartbeat_message *top = __atomic_exchange_n(&stack->top, NULL, __ATOMIC_SEQ_CST),
                             *in_order = NULL;
    while (top) {
        struct heartbeat_message *next = top->next;
        top->next = in_order;
        in_order = top;
        top = next;
    }
    return in_order;
}

static void open_stack(struct heartbeat_stack *stack, struct io *io, void (*on_wake)(struct io_waker *)) {
    io_waker_init(io, &stack->waker, on_wake);
    __atomic_store_n(&stack->open, true, __ATOMIC_SEQ_CST);
}

/* --- the lease --- */

bool heartbeat_lease_is_low(const struct heartbeat *w, int64_t now_us) {
    return BOARD_GET(w->board.lease_until_us) - now_us < LEASE_LOW_US;
}

static void update_lease(struct heartbeat *w) {
    int64_t asked_us[RECORD_SENTINELS_MAX] = {0};
    LIST_EACH(const struct sentinel, s, &w->sentinels, link) {
        for (unsigned i = 0; i < w->voters.count; i++)
            if (s->renewed_us > asked_us[i] && strcmp(s->id, w->voters.sentinels[i]) == 0)
                asked_us[i] = s->renewed_us;
    }
    int64_t until_us = lease_of_majority(asked_us, w->voters.count);
    BOARD_PUT(w->board.lease_until_us, until_us);
    if (BOARD_GET(w->board.waits) && until_us > io_elapsed_us(w->io)) io_waker_fire(&w->lease_waker);
}

/* Notes when a majority of the voters was last heard, and whether one has confirmed the record. */
static void update_majority(struct heartbeat *w) {
    int64_t heard_us[RECORD_SENTINELS_MAX] = {0};
    unsigned confirming = 0; /* a bit per voter */
    LIST_EACH(const struct sentinel, s, &w->sentinels, link) {
        for (unsigned i = 0; s->replied && i < w->voters.count; i++) {
            if (strcmp(s->id, w->voters.sentinels[i]) != 0) continue;
            if (s->heard_us > heard_us[i]) heard_us[i] = s->heard_us;
            confirming |= (unsigned)s->confirms << i;
        }
    }
    int64_t majority_us = lease_of_majority(heard_us, w->voters.count) - LEASE_US;
    if (majority_us > w->board.majority_heard_us) BOARD_PUT(w->board.majority_heard_us, majority_us);
    if (w->board.confirmed ||
        !rule_record_confirmed((unsigned)__builtin_popcount(confirming), w->voters.count))
        return;
    BOARD_PUT(w->board.confirmed, true);
    io_waker_fire(&w->lease_waker);
}

/* --- sending --- */

static void flush(struct sentinel *s) {
    if (s->out.len == 0 || io_stream_sending(&s->stream)) return;
    struct buf empty = s->sending;
    buf_clear(&empty);
    s->sending = s->out;
    s->out = empty;
    io_stream_send(&s->stream, &(struct iovec){s->sending.ptr, s->sending.len}, 1);
}

static void send_command(struct sentinel *s, const char *const *words, int count) {
    struct slice argv[BEAT_WORDS];
    must(count <= BEAT_WORDS);
    for (int i = 0; i < count; i++)
        argv[i] = slice_of(words[i]);
    aof_put_command(&s->out, argv, count);
    flush(s);
}

/* Whether to skip this heartbeat. A primary that receives no replies soon loses its lease. If only the
 * replies are lost, its heartbeats would keep the sentinels from replacing it, so it sends few of them. */
static bool is_throttled(const struct sentinel *s, int64_t now_us) {
    return s->unanswered_us && now_us - s->unanswered_us >= LEASE_US + s->extension_us - BEAT_US &&
           now_us - s->sent_us[s->seq % BEATS_KEPT] < THROTTLED_US;
}

static void tell_promise(struct sentinel *s) {
    char text[GENERATION_TEXT_MAX];
    if (generation_compare(s->told, s->heartbeat->voters.promised) == 0) return;
    s->told = s->heartbeat->voters.promised;
    send_command(s, (const char *const[]){"PROMISED", generation_text(s->told, text)}, 2);
}

/* A sentinel that does not read gets no further heartbeat until it does. */
static void beat(struct sentinel *s, int64_t now_us) {
    const struct heartbeat_board *b = &s->heartbeat->board;
    bool primary = BOARD_GET(b->primary);
    if (!primary) s->unanswered_us = 0;
    if (io_stream_closing(&s->stream) || io_stream_sending(&s->stream) || is_throttled(s, now_us)) return;
    if (primary && s->unanswered_us == 0) s->unanswered_us = now_us;
    char seq[24], epoch[24], version[24], offset[24], turn_ms[24], promised[24], disk_wait_ms[24];
    int64_t since_us = BOARD_GET(b->turn_since_us);
    enum member_state state = (enum member_state)BOARD_GET(b->state);
    s->sent_us[++s->seq % BEATS_KEPT] = now_us;
    snprintf(seq, sizeof(seq), "%llu", (unsigned long long)s->seq);
    snprintf(epoch, sizeof(epoch), "%llu", (unsigned long long)BOARD_GET(b->epoch));
    snprintf(version, sizeof(version), "%llu", (unsigned long long)BOARD_GET(b->version));
    snprintf(offset, sizeof(offset), "%llu", (unsigned long long)BOARD_GET(b->offset));
    snprintf(turn_ms, sizeof(turn_ms), "%lld",
             since_us && now_us > since_us ? (long long)(now_us - since_us) / 1000 : 0);
    snprintf(promised, sizeof(promised), "%u", BOARD_GET(b->promised));
    snprintf(disk_wait_ms, sizeof(disk_wait_ms), "%lld",
             (long long)MAX(BOARD_GET(b->disk_wait_ms), s->heartbeat->blocked_ms));
    const char moves[] = {(char)('0' + s->heartbeat->move_support), 0};
    const char *const words[BEAT_WORDS] = {"BEAT",
                                           seq,
                                           primary ? "primary" : "replica",
                                           epoch,
                                           version,
                                           offset,
                                           turn_ms,
                                           member_state_name(state),
                                           s->heartbeat->run_id,
                                           promised,
                                           BOARD_GET(b->linked) ? "1" : "0",
                                           moves,
                                           "1", /* it can move the keys of a pin */
                                           "1", /* it can demand another zone */
                                           disk_wait_ms,
                                           BOARD_GET(b->disk_fails) ? "1" : "0"};
    send_command(s, words, BEAT_WORDS);
    tell_promise(
        s); /* after the heartbeat, because a sentinel takes the first message for the reply to WATCH */
}

static void beat_all(struct heartbeat *w) {
    int64_t now_us = io_elapsed_us(w->io);
    LIST_FOR(it, tmp, &w->sentinels) {
        beat(LIST_OWNER(it, struct sentinel, link), now_us);
    }
}

static void drop(struct sentinel *s, const char *why) {
    if (io_stream_closing(&s->stream)) return;
    log_notice(s->heartbeat->log, "The sentinel %.8s does not watch this server any more: %s", s->id, why);
    io_stream_close(&s->stream);
}

static void drop_silent(struct heartbeat *w) {
    int64_t now_us = io_elapsed_us(w->io);
    LIST_FOR(it, tmp, &w->sentinels) {
        struct sentinel *s = LIST_OWNER(it, struct sentinel, link);
        if (now_us - s->heard_us > SILENCE_US) drop(s, "it has not answered for long");
    }
}

/* The servers of a machine beat on one grid, so that their heartbeats share a sentinel's wake-up. Simulated
 * machines all have the same clock, and a grid would hide most orders of their heartbeats. */
static void schedule_beat(struct heartbeat *w) {
    int64_t now_us = io_now_us(w->io);
    io_timer_set(w->io, &w->beat, now_us - (w->threaded ? now_us % BEAT_US : 0) + BEAT_US);
}

static void on_beat(struct io_timer *timer) {
    struct heartbeat *w = LIST_OWNER(timer, struct heartbeat, beat);
    if (w->threaded) w->blocked_ms = thread_watch_sample(&w->data_thread, io_elapsed_us(w->io));
    drop_silent(w);
    beat_all(w);
    /* The data thread may be asleep, and has to ask the replicas in time. */
    bool is_low = heartbeat_lease_is_low(w, io_elapsed_us(w->io));
    if (is_low && BOARD_GET(w->board.primary)) io_waker_fire(&w->lease_waker);
    if (!list_empty(&w->sentinels) || !is_low) schedule_beat(w);
}

/* --- receiving --- */

static bool parse_number(const struct resp_command *command, unsigned at, uint64_t *out) {
    return command->argc > at && num_parse_uint64(command->argv[at].ptr, command->argv[at].len, out);
}

static bool handle_reply(struct sentinel *s, const struct resp_command *command) {
    struct slice word = command->argv[0];
    uint64_t number, configuration, extension_us = 0;
    if (!parse_number(command, 1, &number)) return false;
    s->replied = true;
    if (slice_is(word, "seen") && command->argc == 2) s->confirms = true;
    if (slice_is(word, "seen") || slice_is(word, "refused")) return true;
    if (!slice_is(word, "renewed") || !parse_number(command, 2, &configuration)) return false;
    if (number > s->seq || s->seq - number >= BEATS_KEPT) return number <= s->seq; /* too late to count */
    if (!lease_counts(configuration, s->heartbeat->voters.configuration)) return true;
    s->confirms = true;
    if (command->argc > 3 && !parse_number(command, 3, &extension_us)) return false;
    s->extension_us = extension_us < LEASE_EXTENSION_MAX_US ? (int64_t)extension_us : LEASE_EXTENSION_MAX_US;
    int64_t asked_us = s->sent_us[number % BEATS_KEPT] + s->extension_us;
    if (asked_us > s->renewed_us) s->renewed_us = asked_us;
    update_lease(s->heartbeat);
    return true;
}

static struct sentinel *of_stream(struct io_stream *stream) {
    struct sentinel *s = LIST_OWNER(stream, struct sentinel, stream);
    must(s->magic == MAGIC);
    return s;
}

static void on_recv(struct io_stream *stream, struct io_buf buf) {
    struct sentinel *s = of_stream(stream);
    buf_append(&s->input, buf.bytes, buf.len);
    io_buf_return(stream->io, buf);
    s->heard_us = io_elapsed_us(stream->io);
    s->unanswered_us = 0;
    BOARD_PUT(s->heartbeat->board.heard_us, s->heard_us);
    size_t at = 0;
    bool ok = true;
    for (;;) {
        struct resp_command command;
        size_t consumed = 0;
        enum resp_result result =
            resp_parse(&s->parser, &s->arena, s->input.ptr + at, s->input.len - at, &consumed, &command);
        at += consumed;
        if (result == RESP_MORE) break;
        ok = result == RESP_OK && handle_reply(s, &command);
        if (!ok) break;
    }
    resp_arena_reset(&s->arena);
    if (at) memmove(s->input.ptr, s->input.ptr + at, s->input.len - at);
    s->input.len -= at;
    update_majority(s->heartbeat);
    if (!ok || s->input.len > INPUT_MAX) drop(s, "it sent an invalid reply");
}

static void on_eof(struct io_stream *stream, int error) {
    drop(of_stream(stream), error ? strerror(error) : "it closed the connection");
}

static void on_sent(struct io_stream *stream, size_t bytes, int error) {
    if (error == 0) flush(of_stream(stream));
}

static void on_closed(struct io_stream *stream) {
    struct sentinel *s = of_stream(stream);
    struct heartbeat *w = s->heartbeat;
    list_remove(&s->link);
    BOARD_PUT(w->board.watchers, w->board.watchers - 1);
    resp_parser_deinit(&s->parser);
    resp_arena_deinit(&s->arena);
    buf_deinit(&s->input);
    buf_deinit(&s->out);
    buf_deinit(&s->sending);
    s->magic = 0;
    mem_free_sized(s, sizeof(*s));
}

static const struct io_stream_ops stream_ops = {
    .on_recv = on_recv, .on_eof = on_eof, .on_sent = on_sent, .on_closed = on_closed};

static void add(struct heartbeat *w, const struct heartbeat_message *message) {
    struct sentinel *s = mem_zalloc(sizeof(*s));
    s->magic = MAGIC;
    s->heartbeat = w;
    s->heard_us = io_elapsed_us(w->io);
    memcpy(s->id, message->id, sizeof(s->id));
    resp_parser_init(&s->parser);
    resp_arena_init(&s->arena);
    list_append(&w->sentinels, &s->link);
    BOARD_PUT(w->board.watchers, w->board.watchers + 1);
    io_stream_take(w->io, &s->stream, &stream_ops, message->socket);
    log_notice(w->log, "The sentinel %.8s watches this server", s->id);
    beat(s, io_elapsed_us(w->io));
    if (!io_timer_is_set(&w->beat)) schedule_beat(w);
}

/* --- messages from the data thread --- */

static void broadcast(struct heartbeat *w, const struct heartbeat_message *message) {
    const char *const words[] = {message->word, message->text};
    LIST_EACH(struct sentinel, s, &w->sentinels, link) {
        if (!io_stream_closing(&s->stream)) send_command(s, words, 2);
    }
}

static void stop(struct heartbeat *w) {
    w->stopping = true;
    io_timer_cancel(w->io, &w->beat);
    LIST_FOR(it, tmp, &w->sentinels) {
        io_stream_close(&LIST_OWNER(it, struct sentinel, link)->stream);
    }
}

static void handle_message(struct heartbeat *w, const struct heartbeat_message *message) {
    switch (message->kind) {
    case HEARTBEAT_SOCKET: add(w, message); break;
    case HEARTBEAT_VOTERS:
        w->voters = message->voters;
        update_majority(w);
        update_lease(w);
        break;
    case HEARTBEAT_BEAT: beat_all(w); break;
    case HEARTBEAT_BROADCAST: broadcast(w, message); break;
    case HEARTBEAT_STOP: stop(w); break;
    }
}

static void on_messages(struct io_waker *waker) {
    struct heartbeat *w = LIST_OWNER(waker, struct heartbeat, in.waker);
    for (struct heartbeat_message *message = take_all(&w->in), *next; message; message = next) {
        next = message->next;
        handle_message(w, message);
        push(&w->out, message);
    }
}

/* --- the thread --- */

static void begin(struct heartbeat *w) {
    list_init(&w->sentinels);
    io_timer_init(&w->beat, on_beat);
    open_stack(&w->in, w->io, on_messages);
    /* Messages that were pushed before the waker existed. */
    if (__atomic_load_n(&w->in.top, __ATOMIC_SEQ_CST)) io_waker_fire(&w->in.waker);
}

static void run(void *owner) {
    struct heartbeat *w = owner;
    struct io_config config = {
        .engine = IO_ENGINE_EPOLL, .recv_buf_bytes = 16 * 1024, .recv_bufs_min = 1, .recv_bufs_max = 16};
    char error[160];
    mem_account_enter(&w->account);
    w->io = io_create(&config, error);
    if (w->io == NULL) panic("Sentinels cannot watch this server: %s", error);
    begin(w);
    while (!w->stopping || !list_empty(&w->sentinels))
        io_turn(w->io, -1);
    /* The data thread may not have finished waking this loop. */
    while (!__atomic_load_n(&w->stop_sent, __ATOMIC_SEQ_CST))
        io_turn(w->io, 1000);
    __atomic_store_n(&w->in.open, false, __ATOMIC_SEQ_CST);
    io_destroy(&w->io);
    __atomic_store_n(&w->ended, true, __ATOMIC_SEQ_CST);
    io_waker_fire(&w->out.waker); /* the data thread waits for `ended` */
}

/* --- the data thread's side --- */

static void on_done(struct io_waker *waker) {
    struct heartbeat *w = LIST_OWNER(waker, struct heartbeat, out.waker);
    for (struct heartbeat_message *message = take_all(&w->out), *next; message; message = next) {
        next = message->next;
        mem_free(message->text);
        mem_free_sized(message, sizeof(*message));
    }
}

static void on_lease(struct io_waker *waker) {
    struct heartbeat *w = LIST_OWNER(waker, struct heartbeat, lease_waker);
    w->renewed(w->owner);
}

void heartbeat_init(struct heartbeat *w, struct io *io, struct logger *log) {
    w->data_io = io;
    w->log = log;
    w->board.state = MEMBER_FREE;
    open_stack(&w->out, io, on_done);
    io_waker_init(io, &w->lease_waker, on_lease);
}

static void start(struct heartbeat *w) {
    w->started = true;
    w->threaded = io_engine(w->data_io) != IO_ENGINE_SIM;
    if (w->threaded) {
        log_writer_start(w->log);
        int error = io_thread_start(&w->thread, run, w);
        if (error == 0) return;
        log_warning(
            w->log,
            "The thread for heartbeats cannot start (%s), so a long command can cause a failover. Raise "
            "the limit of processes (pids_limit, TasksMax or ulimit -u), and restart the server",
            strerror(error));
        w->threaded = false;
    }
    w->io = w->data_io;
    begin(w);
}

static struct heartbeat_message *new_message(enum heartbeat_kind kind) {
    struct heartbeat_message *message = mem_zalloc(sizeof(*message));
    message->kind = kind;
    return message;
}

void heartbeat_add(struct heartbeat *w, struct io_socket socket, const char *id) {
    struct heartbeat_message *message = new_message(HEARTBEAT_SOCKET);
    if (!w->started) start(w);
    message->socket = socket;
    snprintf(message->id, sizeof(message->id), "%s", id);
    push(&w->in, message);
}

void heartbeat_set_voters(struct heartbeat *w, const struct heartbeat_voters *voters) {
    if (!w->started) {
        w->voters = *voters;
        return;
    }
    struct heartbeat_message *message = new_message(HEARTBEAT_VOTERS);
    message->voters = *voters;
    push(&w->in, message);
}

void heartbeat_send_now(struct heartbeat *w) {
    if (w->started) push(&w->in, new_message(HEARTBEAT_BEAT));
}

bool heartbeat_broadcast(struct heartbeat *w, const char *word, const char *text) {
    if (BOARD_GET(w->board.watchers) == 0) return false;
    struct heartbeat_message *message = new_message(HEARTBEAT_BROADCAST);
    message->word = word;
    message->text = mem_strdup(text);
    push(&w->in, message);
    return true;
}

static void free_messages(struct heartbeat_stack *stack) {
    for (struct heartbeat_message *message = take_all(stack), *next; message; message = next) {
        next = message->next;
        mem_free(message->text);
        mem_free_sized(message, sizeof(*message));
    }
}

bool heartbeat_stop(struct heartbeat *w) {
    if (w->data_io == NULL) return true;
    if (w->started && !w->joined) {
        if (!w->stop_sent) push(&w->in, new_message(HEARTBEAT_STOP));
        __atomic_store_n(&w->in.open, false, __ATOMIC_SEQ_CST);
        __atomic_store_n(&w->stop_sent, true, __ATOMIC_SEQ_CST);
        if (!w->threaded) w->ended = w->stopping && list_empty(&w->sentinels);
        if (!__atomic_load_n(&w->ended, __ATOMIC_SEQ_CST)) return false;
        if (w->threaded) io_thread_join(&w->thread);
        w->joined = true;
    }
    w->started = false;
    free_messages(&w->in);
    free_messages(&w->out);
    return true;
}
