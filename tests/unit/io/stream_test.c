/* Streams and listeners on each engine: both ends of every connection live in one loop. */
#include "common/base/buf.h"
#include "common/base/mem.h"
#include "common/io/io_shm_int.h"
#include "tests/unit/io/io_fixture.h"
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

/* An end of a connection that remembers everything. */
struct end {
    struct io_stream stream;
    struct buf got;
    size_t first_len;   /* of the first on_recv */
    struct io_buf kept; /* with `keep`, the latest buffer is not returned */
    bool keep, holds;
    int connected; /* 1, or minus the errno */
    int filled, sent, sent_error, closed;
    int eof; /* 1: FIN, minus the errno otherwise */
    size_t sent_bytes;
};

static struct end accepted[64];
static int accepted_count, refuse_from;
static void **engine; /* of the test that runs */
static const struct io_stream_ops ops;

static void on_connected(struct io_stream *s, int error) {
    LIST_OWNER(s, struct end, stream)->connected = error ? -error : 1;
}

static void on_recv(struct io_stream *s, struct io_buf buf) {
    struct end *e = LIST_OWNER(s, struct end, stream);
    assert_true(buf.len > 0 && e->eof == 0 && e->closed == 0);
    if (e->got.len == 0) e->first_len = buf.len;
    buf_append(&e->got, buf.bytes, buf.len);
    if (e->keep && !e->holds) {
        e->kept = buf;
        e->holds = true;
    } else {
        io_buf_return(s->io, buf);
    }
}

static void on_filled(struct io_stream *s) {
    LIST_OWNER(s, struct end, stream)->filled++;
}

static void on_eof(struct io_stream *s, int error) {
    struct end *e = LIST_OWNER(s, struct end, stream);
    assert_int_equal(e->eof, 0);
    e->eof = error ? -error : 1;
}

static void on_sent(struct io_stream *s, size_t bytes, int error) {
    struct end *e = LIST_OWNER(s, struct end, stream);
    assert_false(io_stream_sending(s));
    e->sent++;
    e->sent_bytes += bytes;
    e->sent_error = error;
}

static void on_closed(struct io_stream *s) {
    struct end *e = LIST_OWNER(s, struct end, stream);
    assert_int_equal(e->closed, 0);
    e->closed = 1;
    memset(&e->stream, 0xdd, sizeof e->stream);
}

static struct io_socket released_socket = {-1, NULL};
static void on_released(struct io_stream *s, struct io_socket socket) {
    on_closed(s);
    released_socket = socket;
}

static const struct io_stream_ops ops = {on_connected, on_recv,   on_filled,  on_eof,
                                         on_sent,      on_closed, on_released};

static void on_accept(struct io_listener *l, int socket) {
    if (accepted_count >= refuse_from) {
        io_socket_refuse(l->io, socket, "-ERR full\r\n", 11);
        return;
    }
    fixture_stream_open(engine, l->io, &accepted[accepted_count++].stream, &ops, socket);
}

static struct io_listener listener;

static struct io *start(void **state, const struct io_config *config) {
    struct io *io = fixture_io(state, config);
    engine = state;
    memset(accepted, 0, sizeof accepted);
    accepted_count = 0;
    refuse_from = 64;
    struct io_listen_options options = {.addr = fixture_addr("127.0.0.1", 0)};
    assert_int_equal(io_listen(io, &listener, &options, on_accept), 0);
    return io;
}

static void reach(struct io *io, struct end *e) {
    struct io_addr addr;
    memset(e, 0, sizeof *e);
    assert_true(io_listener_local(&listener, &addr));
    fixture_stream_connect(engine, io, &e->stream, &ops, &addr);
}

/* Connects `e` and returns the other end. */
static struct end *meet(struct io *io, struct end *e) {
    int before = accepted_count;
    reach(io, e);
    TURN_UNTIL(io, e->connected && accepted_count > before);
    assert_int_equal(e->connected, 1);
    return &accepted[before];
}

static void say(struct end *e, const char *text) {
    io_stream_send(&e->stream, &(struct iovec){(char *)text, strlen(text)}, 1);
}

static void end_close(struct io *io, struct end *e) {
    if (e->holds) io_buf_return(io, e->kept);
    if (!e->closed) io_stream_close(&e->stream);
    TURN_UNTIL(io, e->closed);
    buf_deinit(&e->got);
}

static int listeners_closed;
static void on_listener_closed(struct io_listener *l) {
    listeners_closed++;
}

static void finish(struct io *io) {
    struct io_stats stats;
    for (int i = 0; i < accepted_count; i++)
        end_close(io, &accepted[i]);
    listeners_closed = 0;
    io_listener_close(&listener, on_listener_closed);
    TURN_UNTIL(io, listeners_closed == 1);
    io_stats(io, &stats);
    assert_int_equal(stats.streams, 0);
    assert_int_equal(stats.recv_bufs_held, 0);
    io_destroy(&io);
}

/* --- from basic to complex --- */

static void bytes_go_both_ways(void **state) {
    struct io *io = start(state, NULL);
    struct end client, *server = meet(io, &client);
    say(&client, "hello");
    TURN_UNTIL(io, server->got.len == 5 && client.sent == 1);
    assert_memory_equal(server->got.ptr, "hello", 5);
    assert_int_equal(client.sent_bytes, 5);
    struct iovec parts[3] = {{"a", 1}, {"bc", 2}, {"def", 3}};
    io_stream_send(&server->stream, parts, 3);
    TURN_UNTIL(io, client.got.len == 6 && server->sent == 1);
    assert_memory_equal(client.got.ptr, "abcdef", 6);
    /* A lazy send goes out at once; only its report may wait for another event. */
    io_stream_send_lazily(&client.stream, parts, 1);
    TURN_UNTIL(io, server->got.len == 6);
    say(server, "x");
    TURN_UNTIL(io, client.sent == 2 && client.got.len == 7);
    end_close(io, &client);
    TURN_UNTIL(io, server->eof == 1);
    finish(io);
}

static void names_of_both_ends(void **state) {
    struct io *io = start(state, NULL);
    struct end client, *server = meet(io, &client);
    struct io_addr a, b;
    char text[IO_ADDR_TEXT_MAX], other[IO_ADDR_TEXT_MAX];
    assert_true(io_stream_peer(&client.stream, &a) && io_stream_local(&server->stream, &b));
    assert_string_equal(io_addr_text(&a, text), io_addr_text(&b, other));
    assert_true(io_addr_is_loopback(&a) && io_addr_port(&a) > 0);
    assert_string_equal(io_addr_host(&a, text), "127.0.0.1");
    assert_true(io_stream_fd(&client.stream) >= 0);
    assert_int_equal(io_stream_keepalive(&client.stream, 300), 0);
    assert_int_equal(io_stream_keepalive(&client.stream, 0), 0);
    end_close(io, &client);
    finish(io);
    assert_true(io_addr_parse(&a, "255.0.10.109", 65534));
    struct io_addr_short brief = io_addr_shorten(&a);
    assert_string_equal(io_addr_short_text(&brief, text), "255.0.10.109:65534");
    assert_string_equal(io_addr_text(&(struct io_addr){0}, text), "?:0");
    a = fixture_addr("::1", 7);
    assert_string_equal(io_addr_text(&a, text), "[::1]:7");
    a = fixture_addr("/tmp/x.sock", 0);
    assert_string_equal(io_addr_text(&a, text), "/tmp/x.sock:0");
    a = fixture_addr("*", 1);
    assert_string_equal(io_addr_host(&a, text), "0.0.0.0");
    assert_false(io_addr_is_loopback(&a));
    assert_false(io_addr_parse(&a, "no.such.name", 1));
    assert_int_equal(io_addr_resolve(&a, "127.0.0.1", 5), 0);
}

static void answers_follow_a_half_close(void **state) {
    struct io *io = start(state, NULL);
    struct end client, *server = meet(io, &client);
    say(&client, "last words");
    TURN_UNTIL(io, client.sent == 1);
    io_stream_shutdown(&client.stream);
    TURN_UNTIL(io, server->eof == 1);
    assert_int_equal(server->got.len, 10);
    say(server, "an answer");
    TURN_UNTIL(io, client.got.len == 9);
    end_close(io, server);
    TURN_UNTIL(io, client.eof == 1);
    end_close(io, &client);
    finish(io);
}

static void nobody_listens(void **state) {
    struct io *io = start(state, NULL);
    struct io_addr addr;
    assert_true(io_listener_local(&listener, &addr));
    listeners_closed = 0;
    io_listener_close(&listener, on_listener_closed);
    TURN_UNTIL(io, listeners_closed == 1);
    struct end client = {0};
    fixture_stream_connect(state, io, &client.stream, &ops, &addr);
    assert_int_equal(client.connected, 0); /* never from within the call */
    TURN_UNTIL(io, client.connected);
    assert_int_equal(client.connected, -ECONNREFUSED);
    end_close(io, &client);
    /* No such socket: known at once, told by a turn all the same. */
    addr = fixture_addr("/no/such/socket", 0);
    client = (struct end){0};
    fixture_stream_connect(state, io, &client.stream, &ops, &addr);
    assert_int_equal(client.connected, 0);
    TURN_UNTIL(io, client.connected);
    assert_int_equal(client.connected, -ENOENT);
    end_close(io, &client);
    io_destroy(&io);
}

static void closing_while_connecting(void **state) {
    struct io *io = start(state, NULL);
    struct end client;
    reach(io, &client);
    io_stream_close(&client.stream);
    TURN_UNTIL(io, client.closed);
    assert_int_equal(client.connected, 0);
    finish(io);
}

static void unix_and_v6_listeners(void **state) {
    struct io *io = start(state, NULL);
    struct io_listener others[2];
    char path[64];
    snprintf(path, sizeof path, "/tmp/torc-io-%d.sock", (int)getpid());
    unlink(path);
    struct io_listen_options options = {.addr = fixture_addr(path, 0), .unix_permissions = 0700};
    assert_int_equal(io_listen(io, &others[0], &options, on_accept), 0);
    struct stat st;
    assert_int_equal(stat(path, &st), 0);
    assert_int_equal(st.st_mode & 0777, 0700);
    struct io_listener again;
    assert_int_equal(io_listen(io, &again, &options, on_accept), EADDRINUSE);
    struct end client = {0}, six = {0};
    io_stream_connect(io, &client.stream, &ops, &options.addr, NULL);
    TURN_UNTIL(io, client.connected == 1 && accepted_count == 1);
    say(&client, "local");
    TURN_UNTIL(io, accepted[0].got.len == 5);
    struct io_addr peer;
    assert_true(io_stream_peer(&client.stream, &peer) && io_addr_is_loopback(&peer));
    int listeners = 1;
    options = (struct io_listen_options){.addr = fixture_addr("::1", 0), .keepalive_s = 100};
    if (io_listen(io, &others[1], &options, on_accept) == 0) {
        listeners++;
        assert_true(io_listener_local(&others[1], &options.addr));
        io_stream_connect(io, &six.stream, &ops, &options.addr, NULL);
        TURN_UNTIL(io, six.connected == 1 && accepted_count == 2);
        end_close(io, &six);
    } else {
        print_message("no IPv6 here\n");
    }
    end_close(io, &client);
    listeners_closed = 0;
    for (int i = 0; i < listeners; i++)
        io_listener_close(&others[i], on_listener_closed);
    TURN_UNTIL(io, listeners_closed == listeners);
    unlink(path);
    finish(io);
}

static void two_listeners_on_one_port(void **state) {
    struct io *io = start(state, NULL);
    struct io_listener first, second;
    struct io_listen_options options = {.addr = fixture_addr("127.0.0.1", 0), .reuse_port = true};
    assert_int_equal(io_listen(io, &first, &options, on_accept), 0);
    assert_true(io_listener_local(&first, &options.addr));
    assert_int_equal(io_listen(io, &second, &options, on_accept), 0);
    listeners_closed = 0;
    io_listener_close(&first, on_listener_closed);
    io_listener_close(&second, on_listener_closed);
    TURN_UNTIL(io, listeners_closed == 2);
    finish(io);
}

/* Of two processes that accept from one socket only one is woken for a client, be it the one that leaves. */
static void who_leaves_strands_nobody(void **state) {
    struct io *old = start(state, NULL), *next = fixture_io(state, NULL);
    struct io_listener heir;
    struct io_listen_options options = {.fd = dup(listener.fd), .adopt = true};
    assert_int_equal(io_listen(next, &heir, &options, on_accept), 0);
    io_turn(old, 0);
    io_turn(next, 0);
    struct end client;
    reach(next, &client);
    TURN_UNTIL(next, client.connected);
    listeners_closed = 0;
    io_listener_leave(&listener, on_listener_closed);
    TURN_UNTIL(old, listeners_closed == 1);
    for (int i = 0; i < 100 && accepted_count == 0; i++)
        io_turn(next, 1000);
    assert_int_equal(accepted_count, 1);
    struct io *owner = accepted[0].stream.io;
    end_close(next, &client);
    end_close(owner, &accepted[0]);
    io_listener_close(&heir, on_listener_closed);
    TURN_UNTIL(next, listeners_closed == 2);
    io_destroy(&old);
    io_destroy(&next);
}

static void the_refused_are_told(void **state) {
    struct io *io = start(state, NULL);
    refuse_from = 0;
    struct end client;
    reach(io, &client);
    TURN_UNTIL(io, client.eof);
    assert_int_equal(client.got.len, 11);
    assert_memory_equal(client.got.ptr, "-ERR full\r\n", 11);
    end_close(io, &client);
    finish(io);
}

static void descriptors_are_adopted(void **state) {
    struct io *io = start(state, NULL);
    int pair[2];
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, pair), 0);
    struct end a = {0}, b = {0};
    io_stream_open(io, &a.stream, &ops, pair[0], false);
    io_stream_open(io, &b.stream, &ops, pair[1], false);
    say(&a, "x");
    TURN_UNTIL(io, b.got.len == 1);
    end_close(io, &a);
    end_close(io, &b);
    finish(io);
}

/* What the engine cannot watch ends like a connection that broke, be it a strange descriptor or one too many
 * for the kernel. */
static void a_descriptor_that_cannot_be_watched(void **state) {
    struct io *io = start(state, NULL);
    FILE *file = tmpfile();
    assert_non_null(file);
    struct end e = {0};
    io_stream_open(io, &e.stream, &ops, dup(fileno(file)), false);
    fclose(file);
    TURN_UNTIL(io, e.eof);
    assert_int_equal(e.eof, -ENOTSOCK);
    end_close(io, &e);
    finish(io);
}

/* --- receiving: pauses, own storage, buffers --- */

static void a_paused_stream_waits(void **state) {
    struct io *io = start(state, NULL);
    struct end client, *server = meet(io, &client);
    io_stream_recv_pause(&server->stream);
    io_stream_recv_pause(&server->stream);
    for (int i = 0; i < 5; i++)
        io_turn(io, 1000);
    say(&client, "later");
    TURN_UNTIL(io, client.sent == 1);
    for (int i = 0; i < 5; i++)
        io_turn(io, 1000);
    assert_int_equal(server->got.len, 0);
    assert_true(io_stream_recv_paused(&server->stream));
    io_stream_recv_resume(&server->stream);
    TURN_UNTIL(io, server->got.len == 5);
    /* Back and forth within one turn, with bytes on the way. */
    say(&client, "again");
    io_stream_recv_pause(&server->stream);
    io_stream_recv_resume(&server->stream);
    TURN_UNTIL(io, server->got.len == 10);
    end_close(io, &client);
    finish(io);
}

static void a_short_receive_takes_only_a_head(void **state) {
    char bytes[8 * IO_RECV_SHORT_BYTES];
    struct io *io = start(state, NULL);
    struct end client, *server = meet(io, &client);
    for (size_t i = 0; i < sizeof bytes; i++)
        bytes[i] = (char)(i * 7 + i / 1000);
    io_turn(io, 0); /* an ordinary receive is under way */
    io_stream_recv_short(&server->stream);
    io_stream_send(&client.stream, &(struct iovec){bytes, sizeof bytes}, 1);
    TURN_UNTIL(io, server->got.len == sizeof bytes && client.sent == 1);
    assert_in_range(server->first_len, 1, IO_RECV_SHORT_BYTES);
    assert_memory_equal(server->got.ptr, bytes, sizeof bytes);
    io_stream_recv_short(&server->stream);
    end_close(io, &client);
    TURN_UNTIL(io, server->eof == 1);
    finish(io);
}

static void large_arguments_arrive_in_their_place(void **state) {
    enum { SMALL = 1000, LARGE = 3 * 1024 * 1024 };
    struct io *io = start(state, NULL);
    struct end client, *server = meet(io, &client);
    char *bytes = malloc(SMALL + LARGE + SMALL), *place = calloc(1, LARGE), small_place[100];
    for (size_t i = 0; i < SMALL + LARGE + SMALL; i++)
        bytes[i] = (char)(i * 7 + i / 1000);
    struct iovec head = {bytes, SMALL};
    io_stream_send(&client.stream, &head, 1);
    TURN_UNTIL(io, server->got.len == SMALL && client.sent == 1);
    io_stream_recv_into(&server->stream, place, LARGE);
    assert_int_equal(io_stream_recv_into_left(&server->stream), LARGE);
    struct iovec rest = {bytes + SMALL, LARGE + SMALL};
    io_stream_send(&client.stream, &rest, 1);
    TURN_UNTIL(io, server->filled == 1 && server->got.len == 2 * SMALL);
    assert_memory_equal(place, bytes + SMALL, LARGE);
    assert_memory_equal(server->got.ptr + SMALL, bytes + SMALL + LARGE, SMALL);
    assert_int_equal(io_stream_recv_into_left(&server->stream), 0);
    TURN_UNTIL(io, client.sent == 2);
    assert_int_equal(client.sent_bytes, SMALL + LARGE + SMALL);
    /* A small place, filled through the shared buffers; the end of the stream comes first. */
    io_stream_recv_into(&server->stream, small_place, sizeof small_place);
    say(&client, "not a hundred");
    TURN_UNTIL(io, client.sent == 3);
    end_close(io, &client);
    TURN_UNTIL(io, server->eof == 1);
    assert_int_equal(server->filled, 1);
    assert_memory_equal(small_place, "not a hundred", 13);
    free(bytes);
    free(place);
    finish(io);
}

/* With all buffers held by the user, receiving waits; it goes on when they come back. Nobody is disconnected.
 */
static void held_buffers_delay_but_do_not_disconnect(void **state) {
    enum { CLIENTS = 20 };
    struct io_config config = {.recv_buf_bytes = 8192, .recv_bufs_min = 1, .recv_bufs_max = 2};
    struct io *io = start(state, &config);
    static struct end clients[CLIENTS];
    char block[8192];
    memset(block, 'b', sizeof block);
    for (int i = 0; i < CLIENTS; i++)
        meet(io, &clients[i])->keep = true;
    for (int i = 0; i < CLIENTS; i++)
        io_stream_send(&clients[i].stream, &(struct iovec){block, sizeof block}, 1);
    int holding = 0, done = 0;
    for (int turns = 0; done < CLIENTS && turns < 100000; turns++) {
        io_turn(io, 1000);
        done = 0;
        for (int i = 0; i < CLIENTS; i++) {
            assert_int_equal(accepted[i].eof, 0);
            done += accepted[i].got.len == sizeof block;
            /* Now and then one lets go. */
            if (accepted[i].holds && turns % 5 == 0) {
                holding++;
                io_buf_return(io, accepted[i].kept);
                accepted[i].holds = false;
            }
        }
    }
    assert_int_equal(done, CLIENTS);
    assert_true(holding > 2);
    struct io_stats stats;
    io_stats(io, &stats);
    assert_true(stats.bufs_empty > 0);
    for (int i = 0; i < CLIENTS; i++)
        end_close(io, &clients[i]);
    finish(io);
}

static void a_greedy_stream_yields(void **state) {
    enum { BYTES = 4 * 1024 * 1024 };
    struct io_config config = {.recv_turn_bytes_max = 64 * 1024};
    struct io *io = start(state, &config);
    struct end greedy, modest, *greedy_server = meet(io, &greedy), *modest_server = meet(io, &modest);
    char *bytes = calloc(1, BYTES);
    io_stream_send(&greedy.stream, &(struct iovec){bytes, BYTES}, 1);
    for (int i = 0; i < 3; i++)
        io_turn(io, 1000);
    say(&modest, "me too");
    TURN_UNTIL(io, modest_server->got.len == 6);
    TURN_UNTIL(io, greedy_server->got.len == BYTES && greedy.sent == 1);
    end_close(io, &greedy);
    end_close(io, &modest);
    free(bytes);
    finish(io);
}

/* It fills every buffer there is in one call. The others find none then, and must not do so each time. */
static void who_takes_all_buffers_comes_last(void **state) {
    enum { BYTES = 16 * 1024 * 1024, WORDS = 5 };
    struct io_config config = {
        .recv_buf_bytes = 16384, .recv_bufs_min = 2, .recv_bufs_max = 2, .recv_turn_bytes_max = 16384};
    struct io *io = start(state, &config);
    struct end greedy, modest, *greedy_server = meet(io, &greedy), *modest_server = meet(io, &modest);
    char *bytes = calloc(1, BYTES);
    io_stream_send(&greedy.stream, &(struct iovec){bytes, BYTES}, 1);
    for (int i = 0; i < 10; i++)
        io_turn(io, 1000);
    for (size_t i = 1; i <= WORDS; i++) {
        say(&modest, "me too");
        TURN_UNTIL(io, modest_server->got.len == 6 * i);
    }
    assert_true(greedy_server->got.len < BYTES / 2);
    TURN_UNTIL(io, greedy_server->got.len == BYTES && greedy.sent == 1);
    end_close(io, &greedy);
    end_close(io, &modest);
    free(bytes);
    finish(io);
}

/* --- sending to those who do not read --- */

static void a_full_socket_holds_nobody_up(void **state) {
    enum { BYTES = 16 * 1024 * 1024 };
    struct io *io = start(state, NULL);
    struct end deaf, client, *deaf_server = meet(io, &deaf), *server = meet(io, &client);
    io_stream_recv_pause(&deaf.stream);
    for (int i = 0; i < 3; i++)
        io_turn(io, 1000);
    char *bytes = malloc(BYTES);
    for (size_t i = 0; i < BYTES; i++)
        bytes[i] = (char)(i / 4096);
    struct iovec parts[2] = {{bytes, BYTES / 3}, {bytes + BYTES / 3, BYTES - BYTES / 3}};
    io_stream_send(&deaf_server->stream, parts, 2);
    for (int i = 0; i < 20; i++)
        io_turn(io, 1000);
    assert_int_equal(deaf_server->sent, 0);
    say(server, "quick");
    TURN_UNTIL(io, client.got.len == 5);
    /* It hears again: everything is there, in order. */
    io_stream_recv_resume(&deaf.stream);
    TURN_UNTIL(io, deaf.got.len == BYTES && deaf_server->sent == 1);
    assert_memory_equal(deaf.got.ptr, bytes, BYTES);
    assert_int_equal(deaf_server->sent_bytes, BYTES);
    /* And one that is closed with its send stuck. */
    io_stream_recv_pause(&deaf.stream);
    for (int i = 0; i < 3; i++)
        io_turn(io, 1000);
    io_stream_send(&deaf_server->stream, parts, 2);
    for (int i = 0; i < 20; i++)
        io_turn(io, 1000);
    io_stream_close(&deaf_server->stream);
    TURN_UNTIL(io, deaf_server->closed);
    assert_int_equal(deaf_server->sent, 1);
    end_close(io, &deaf);
    end_close(io, &client);
    free(bytes);
    finish(io);
}

static void sending_to_one_who_left(void **state) {
    struct io *io = start(state, NULL);
    struct end client, *server = meet(io, &client);
    say(server, "unread");
    TURN_UNTIL(io, server->sent == 1);
    end_close(io, &client);
    TURN_UNTIL(io, server->eof);
    for (int i = 0; i < 100 && !server->sent_error; i++) {
        int before = server->sent;
        say(server, "into the void");
        TURN_UNTIL(io, server->sent > before);
    }
    assert_true(server->sent_error == EPIPE || server->sent_error == ECONNRESET);
    finish(io);
}

/* By the time there is room, more may wait behind it, and nothing else may happen that could bring the word.
 */
static void a_lazy_send_that_found_no_room_is_told_promptly(void **state) {
    enum { BYTES = 4 * 1024 * 1024 };
    struct io *io = start(state, NULL);
    struct end e = {0};
    int pair[2];
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, pair), 0);
    io_stream_open(io, &e.stream, &ops, pair[0], false);
    char *bytes = calloc(1, BYTES), *place = malloc(BYTES);
    io_stream_send_lazily(&e.stream, &(struct iovec){bytes, BYTES}, 1);
    while (!e.sent && e.stream.iov_count) { /* the kernel has not taken all of it */
        while (recv(pair[1], place, BYTES, MSG_DONTWAIT) > 0) {
        }
        io_turn(io, 1000);
    }
    assert_true(e.sent || io->prompt_sends); /* the next turn does not sleep */
    TURN_UNTIL(io, e.sent);
    end_close(io, &e);
    close(pair[1]);
    free(bytes);
    free(place);
    finish(io);
}

/* The stream has not begun to receive, so no other event ends the wait. */
static void end_behind_a_lazy_send(void **state, void (*end)(struct io_stream *s)) {
    enum { WAIT_US = 10000000 };
    struct io *io = start(state, NULL);
    struct end e = {0};
    int pair[2];
    char byte = 'x';
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, pair), 0);
    io_turn(io, 0);
    io_stream_open(io, &e.stream, &ops, pair[0], false);
    io_stream_send_lazily(&e.stream, &(struct iovec){&byte, 1}, 1);
    end(&e.stream);
    int64_t closed_us = io_now_us(io);
    while (!e.closed)
        io_turn(io, WAIT_US);
    assert_true(io_now_us(io) - closed_us < WAIT_US);
    close(pair[1]);
    finish(io);
}

static void a_close_behind_a_lazy_send_needs_no_other_event(void **state) {
    end_behind_a_lazy_send(state, io_stream_close);
}

static void a_release_behind_a_lazy_send_needs_no_other_event(void **state) {
    end_behind_a_lazy_send(state, io_stream_release);
    close(released_socket.fd);
}

static void a_closed_stream_lets_the_loop_sleep(void **state) {
    struct io *io = start(state, NULL);
    struct end client;
    meet(io, &client);
    say(&client, "last words");
    end_close(io, &client);
    TURN_UNTIL(io, accepted[0].eof);
    end_close(io, &accepted[0]);
    int turns = 0;
    for (int64_t until_us = io_now_us(io) + 20000; io_now_us(io) < until_us; turns++)
        io_turn(io, 20000);
    assert_in_range(turns, 1, 5);
    finish(io);
}

/* --- accepting without descriptors --- */

static void no_descriptors_no_spinning(void **state) {
    enum { LIMIT = 100 };
    struct rlimit before, low;
    getrlimit(RLIMIT_NOFILE, &before);
    low = before;
    low.rlim_cur = LIMIT;
    setrlimit(RLIMIT_NOFILE, &low);
    struct io *io = start(state, NULL);
    struct end first;
    struct io_addr addr;
    int fds[3], fillers[LIMIT], filler_count = 0;
    meet(io, &first);
    assert_true(io_listener_local(&listener, &addr));
    for (int i = 0; i < 3; i++)
        assert_true((fds[i] = socket(AF_INET, SOCK_STREAM, 0)) >= 0);
    while ((fillers[filler_count] = dup(0)) >= 0)
        filler_count++;
    for (int i = 0; i < 3; i++)
        assert_int_equal(connect(fds[i], (struct sockaddr *)&addr.sa, addr.len), 0);
    struct io_stats stats;
    int turns = 0;
    int64_t until_us = io_now_us(io) + 100000;
    while (io_now_us(io) < until_us) {
        io_turn(io, 10000);
        turns++;
    }
    while (filler_count)
        close(fillers[--filler_count]);
    setrlimit(RLIMIT_NOFILE, &before);
    io_stats(io, &stats);
    assert_in_range(stats.accept_errors, 1, 20);
    assert_in_range(turns, 1, 60);
    assert_int_equal(accepted_count, 1);
    TURN_UNTIL(io, accepted_count == 4);
    for (int i = 0; i < 3; i++)
        close(fds[i]);
    end_close(io, &first);
    finish(io);
}

/* --- everything at once --- */

struct pipe_end {
    struct io_stream stream;
    struct rng *rng;
    struct pipe_end *peer;
    uint64_t sent_at, got_at; /* positions in an endless pattern */
    char out[3000], *place;
    size_t out_len, place_len;
    bool up, eof, closed;
};

static char pattern(uint64_t at) {
    return (char)(at * 31 + at / 251);
}

static void pipe_check(struct pipe_end *e, const char *bytes, size_t len) {
    for (size_t i = 0; i < len; i++)
        assert_int_equal(bytes[i], pattern(e->got_at + i));
    e->got_at += len;
}

static void pipe_send(struct pipe_end *e) {
    if (io_stream_sending(&e->stream) || io_stream_closing(&e->stream)) return;
    e->out_len = 1 + rng_below(e->rng, rng_below(e->rng, 3) ? 100 : sizeof e->out);
    for (size_t i = 0; i < e->out_len; i++)
        e->out[i] = pattern(e->sent_at + i);
    size_t half = e->out_len / 2;
    struct iovec parts[2] = {{e->out, half}, {e->out + half, e->out_len - half}};
    bool two = half && rng_below(e->rng, 3) == 0;
    struct iovec one = {e->out, e->out_len};
    if (rng_below(e->rng, 2))
        io_stream_send(&e->stream, two ? parts : &one, two ? 2 : 1);
    else
        io_stream_send_lazily(&e->stream, two ? parts : &one, two ? 2 : 1);
}

/* Any callback may end its own stream or another one. */
static void pipe_end_one(struct pipe_end *e) {
    if (rng_below(e->rng, 10000)) return;
    if (rng_below(e->rng, 2)) e = e->peer;
    if (!e->closed) io_stream_close(&e->stream);
}

static void pipe_on_recv(struct io_stream *s, struct io_buf buf) {
    struct pipe_end *e = LIST_OWNER(s, struct pipe_end, stream);
    pipe_check(e, buf.bytes, buf.len);
    memset(buf.bytes, 0xdd, buf.len);
    io_buf_return(s->io, buf);
    switch (rng_below(e->rng, 12)) {
    case 0: io_stream_recv_pause(s); break;
    case 1:
        if (io_stream_recv_into_left(s)) break;
        e->place_len = 1 + rng_below(e->rng, rng_below(e->rng, 2) ? 500 : 60000);
        e->place = malloc(e->place_len);
        io_stream_recv_into(s, e->place, e->place_len);
        break;
    default: break;
    }
    pipe_end_one(e);
}

static void pipe_on_filled(struct io_stream *s) {
    struct pipe_end *e = LIST_OWNER(s, struct pipe_end, stream);
    pipe_check(e, e->place, e->place_len);
    free(e->place);
    e->place = NULL;
    pipe_end_one(e);
}

static void pipe_on_sent(struct io_stream *s, size_t bytes, int error) {
    struct pipe_end *e = LIST_OWNER(s, struct pipe_end, stream);
    if (error) return;
    assert_int_equal(bytes, e->out_len);
    e->sent_at += bytes;
    memset(e->out, 0xcc, sizeof e->out);
    pipe_end_one(e);
}

static void pipe_on_eof(struct io_stream *s, int error) {
    struct pipe_end *e = LIST_OWNER(s, struct pipe_end, stream);
    e->eof = true;
    pipe_end_one(e);
}

static void pipe_on_closed(struct io_stream *s) {
    struct pipe_end *e = LIST_OWNER(s, struct pipe_end, stream);
    free(e->place);
    e->place = NULL;
    e->closed = true;
    memset(s, 0xdd, sizeof *s);
}

static const struct io_stream_ops pipe_ops = {
    NULL, pipe_on_recv, pipe_on_filled, pipe_on_eof, pipe_on_sent, pipe_on_closed, NULL};

static struct pipe_end *accepts; /* who gets the next connection */

static void pipe_on_accept(struct io_listener *l, int socket) {
    fixture_stream_open(engine, l->io, &accepts->stream, &pipe_ops, socket);
    accepts = NULL;
}

static void pipe_on_connected(struct io_stream *s, int error) {
    assert_int_equal(error, 0);
    LIST_OWNER(s, struct pipe_end, stream)->up = true;
}

static const struct io_stream_ops pipe_connects = {
    pipe_on_connected, pipe_on_recv, pipe_on_filled, pipe_on_eof, pipe_on_sent, pipe_on_closed, NULL};

/* TLS has a side that begins. */
static void join_encrypted(struct io *io, struct io_listener *door, struct pipe_end *ends) {
    struct io_addr addr;
    assert_true(io_listener_local(door, &addr));
    accepts = &ends[1];
    fixture_stream_connect(engine, io, &ends[0].stream, &pipe_connects, &addr);
    TURN_UNTIL(io, accepts == NULL && ends[0].up);
}

static void join(struct io *io, struct rng *rng, struct pipe_end *ends) {
    int pair[2];
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair), 0);
    for (int side = 0; side < 2; side++)
        io_stream_open(io, &ends[side].stream, &pipe_ops, pair[side], rng_below(rng, 4) == 0);
}

/* Random traffic over pairs of sockets: sends of all shapes, pauses, places of their own, sudden ends. */
static void random_traffic(void **state) {
    enum { PAIRS = 30, ENDS = PAIRS * 2 };
    struct io_config config = {
        .recv_buf_bytes = 4096, .recv_bufs_min = 2, .recv_bufs_max = 64, .recv_turn_bytes_max = 16 * 1024};
    struct rng rng = test_rng();
    for (int round = 0; round < test_rounds(3); round++) {
        struct io *io = fixture_io(state, &config);
        struct pipe_end *ends = calloc(ENDS, sizeof *ends);
        struct io_listener door;
        struct io_listen_options options = {.addr = fixture_addr("127.0.0.1", 0)};
        uint64_t moved = 0;
        engine = state;
        assert_int_equal(io_listen(io, &door, &options, pipe_on_accept), 0);
        for (int i = 0; i < ENDS; i++)
            ends[i] = (struct pipe_end){.rng = &rng, .peer = &ends[i ^ 1]};
        for (int i = 0; i < ENDS; i += 2)
            if (((const struct fixture_engine *)*state)->encrypted)
                join_encrypted(io, &door, &ends[i]);
            else
                join(io, &rng, &ends[i]);
        for (int turn = 0; turn < 1500; turn++) {
            for (int i = 0; i < ENDS; i++) {
                struct pipe_end *e = &ends[i];
                if (e->closed || io_stream_closing(&e->stream)) continue;
                if (rng_below(&rng, 3) == 0) pipe_send(e);
                if (rng_below(&rng, 5) == 0) io_stream_recv_resume(&e->stream);
                if (turn > 700 && rng_below(&rng, 3000) == 0) io_stream_close(&e->stream);
            }
            io_turn(io, 0);
        }
        for (int i = 0; i < ENDS; i++) {
            assert_true(ends[i].got_at <= ends[i].peer->sent_at + sizeof ends[i].out);
            moved += ends[i].got_at;
            if (!ends[i].closed) io_stream_close(&ends[i].stream);
        }
        for (int i = 0; i < ENDS; i++)
            TURN_UNTIL(io, ends[i].closed);
        listeners_closed = 0;
        io_listener_close(&door, on_listener_closed);
        TURN_UNTIL(io, listeners_closed == 1);
        assert_true(moved > 1000000);
        free(ends);
        io_destroy(&io);
    }
}

/* With nothing lost on either side: not what is being sent, nor what comes later. */
static void a_released_socket_goes_on_in_another_loop(void **state) {
    struct io *io = start(state, NULL), *other = fixture_io(state, NULL);
    struct end client, heir = {0}, *server = meet(io, &client);
    const size_t len = 1 << 20;
    char *much = calloc(1, len);
    say(&client, "before");
    TURN_UNTIL(io, server->got.len == 6);
    io_stream_send(&server->stream, &(struct iovec){much, len}, 1);
    io_stream_release(&server->stream);
    TURN_UNTIL(io, server->closed);
    assert_true(server->sent == 1 && server->sent_bytes == len);
    say(&client, "behind");
    io_stream_take(other, &heir.stream, &ops, released_socket);
    for (int turns = 0; heir.got.len < 6; turns++) {
        assert_true(turns < 3000);
        io_turn(io, 1000);
        io_turn(other, 1000);
    }
    assert_memory_equal(heir.got.ptr, "behind", 6);
    say(&heir, "answer");
    for (int turns = 0; client.got.len < len + 6; turns++) {
        assert_true(turns < 3000);
        io_turn(other, 1000);
        io_turn(io, 1000);
    }
    assert_memory_equal(client.got.ptr + len, "answer", 6);
    end_close(other, &heir);
    io_destroy(&other);
    end_close(io, &client);
    finish(io);
    free(much);
}

static void closing_ends_a_release(void **state) {
    struct io *io = start(state, NULL);
    struct end client, *server = meet(io, &client);
    released_socket.fd = -1;
    io_stream_release(&server->stream);
    io_stream_close(&server->stream);
    TURN_UNTIL(io, server->closed && client.eof);
    assert_int_equal(released_socket.fd, -1);
    end_close(io, &client);
    finish(io);
}

/* --- shared memory --- */

static struct end *meet_in_memory(struct io *io, struct end *client) {
    struct end *server = meet(io, client);
    assert_false(io_shm_accept(&server->stream));
    io_shm_offer(&client->stream);
    assert_true(io_shm_accept(&server->stream));
    io_shm_confirm(&client->stream, true);
    TURN_UNTIL(io, io_shm_is_ready(&client->stream));
    io_shm_switch(&client->stream);
    say(client, "x");
    TURN_UNTIL(io, server->got.len == 1 && client->sent);
    assert_int_equal(io_shm_streams(io), 2);
    buf_clear(&server->got);
    return server;
}

static char three_rings[3 * SHM_RING_BYTES];

static void a_ring_wraps_fills_and_is_read_to_its_end(void **state) {
    struct io *io = start(state, NULL);
    struct end client, *server = meet_in_memory(io, &client);
    struct shm_link *link = io_shm_link_of(&server->stream);
    link->in->written = link->in->released = link->delivered = UINT32_MAX - 1000;
    for (size_t i = 0; i < sizeof three_rings; i++)
        three_rings[i] = (char)(i % 251);
    server->keep = true;
    io_stream_send(&client.stream, &(struct iovec){three_rings, 100}, 1);
    TURN_UNTIL(io, server->holds);
    io_stream_recv_pause(&server->stream);
    io_stream_send_lazily(&client.stream, &(struct iovec){three_rings + 100, sizeof three_rings - 100}, 1);
    TURN_UNTIL(io, link->in->wants_space);
    assert_memory_equal(server->kept.bytes, three_rings, 100);
    server->keep = server->holds = false;
    io_buf_return(io, server->kept);
    io_stream_recv_resume(&server->stream);
    while (client.sent < 3)
        io_turn(io, -1); /* would hang after a lost notification */

    io_stream_recv_pause(&server->stream);
    say(&client, "end");
    TURN_UNTIL(io, client.sent == 4);
    end_close(io, &client);
    TURN_UNTIL(io, link->peer_is_gone);
    server->keep = true;
    io_stream_recv_resume(&server->stream);
    TURN_UNTIL(io, server->eof == 1);
    assert_int_equal(server->got.len, sizeof three_rings + 3);
    assert_memory_equal(server->got.ptr, three_rings, sizeof three_rings);
    io_stream_close(&server->stream);
    TURN_UNTIL(io, server->closed);
    assert_memory_equal(server->kept.bytes, "end", 3); /* a buffer outlives its stream */
    finish(io);
}

static void closing_ends_the_sends_into_full_rings(void **state) {
    struct io *io = start(state, NULL);
    struct end client, *server = meet_in_memory(io, &client), *both[] = {&client, server};
    for (int i = 0; i < 2; i++) {
        io_stream_recv_pause(&both[i]->stream);
        io_stream_send(&both[i]->stream, &(struct iovec){three_rings, sizeof three_rings}, 1);
    }
    io_turn(io, 0);
    end_close(io, &client);
    TURN_UNTIL(io, server->sent_error == EPIPE);
    finish(io);
}

static void *notify_when_asleep(void *argument) {
    const struct shm_link *link = argument;
    while (__atomic_load_n(&link->peer->sleep, __ATOMIC_SEQ_CST) == 0)
        sched_yield();
    __atomic_fetch_add(&link->out->written, 1, __ATOMIC_SEQ_CST);
    io_shm_notify(link);
    return NULL;
}

static void the_doorbell_wakes_a_loop_each_time(void **state) {
    struct io *io = start(state, NULL);
    struct end client, *server = meet_in_memory(io, &client);
    for (size_t len = 1; len <= 5; len++) {
        pthread_t thread;
        assert_int_equal(pthread_create(&thread, NULL, notify_when_asleep, io_shm_link_of(&client.stream)),
                         0);
        while (server->got.len < len)
            io_turn(io, -1);
        pthread_join(thread, NULL);
    }
    end_close(io, &client);
    finish(io);
}

/* First the server meets another user's offer, and then the client meets another user's answer. */
static void memory_is_not_shared_with_another_user(void **state) {
    if (seteuid(12345) || seteuid(0)) skip();
    struct io *io = start(state, NULL);
    for (int accepts = 0; accepts < 2; accepts++) {
        struct end client, *server = meet(io, &client);
        assert_int_equal(seteuid(12345), 0);
        io_shm_offer(&client.stream);
        if (!accepts) assert_int_equal(seteuid(0), 0);
        assert_int_equal(io_shm_accept(&server->stream), accepts);
        assert_int_equal(seteuid(0), 0);
        io_shm_confirm(&client.stream, true);
        assert_false(client.stream.state & S_SHM_LINKED);
        say(&client, "over TCP");
        TURN_UNTIL(io, server->got.len == 8);
        end_close(io, &client);
    }
    finish(io);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        FOR_ENGINES_AND_TLS(bytes_go_both_ways),
        FOR_ENGINES_AND_TLS(names_of_both_ends),
        FOR_ENGINES_AND_TLS(answers_follow_a_half_close),
        FOR_ENGINES_AND_TLS(nobody_listens),
        FOR_ENGINES_AND_TLS(closing_while_connecting),
        FOR_ENGINES(unix_and_v6_listeners),
        FOR_ENGINES(two_listeners_on_one_port),
        FOR_ENGINES(who_leaves_strands_nobody),
        FOR_ENGINES(the_refused_are_told),
        FOR_ENGINES(descriptors_are_adopted),
        FOR_ENGINES(a_descriptor_that_cannot_be_watched),
        FOR_ENGINES_AND_TLS(a_paused_stream_waits),
        FOR_ENGINES(a_short_receive_takes_only_a_head),
        FOR_ENGINES_AND_TLS(large_arguments_arrive_in_their_place),
        FOR_ENGINES_AND_TLS(held_buffers_delay_but_do_not_disconnect),
        FOR_ENGINES_AND_TLS(a_greedy_stream_yields),
        FOR_ENGINES(who_takes_all_buffers_comes_last),
        FOR_ENGINES_AND_TLS(a_full_socket_holds_nobody_up),
        FOR_ENGINES_AND_TLS(sending_to_one_who_left),
        FOR_ENGINES(a_lazy_send_that_found_no_room_is_told_promptly),
        FOR_ENGINES(a_close_behind_a_lazy_send_needs_no_other_event),
        FOR_ENGINES(a_release_behind_a_lazy_send_needs_no_other_event),
        FOR_ENGINES_AND_TLS(a_closed_stream_lets_the_loop_sleep),
        FOR_ENGINES(no_descriptors_no_spinning),
        FOR_ENGINES_AND_TLS(a_released_socket_goes_on_in_another_loop),
        FOR_ENGINES_AND_TLS(closing_ends_a_release),
        FOR_ENGINES_AND_TLS(random_traffic),
        FOR_ENGINES(a_ring_wraps_fills_and_is_read_to_its_end),
        FOR_ENGINES(closing_ends_the_sends_into_full_rings),
        FOR_ENGINES(the_doorbell_wakes_a_loop_each_time),
        FOR_ENGINES(memory_is_not_shared_with_another_user),
    };
    int failed = cmocka_run_group_tests_name("io streams", tests, NULL, NULL);
    fixture_tls_end();
    return failed;
}
