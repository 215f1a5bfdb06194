/* How the two ends of a TCP connection come to share memory (io_shm.h).
 *
 *      offer     the client listens on an abstract Unix socket, named after both addresses of the connection
 *      accept    the server connects to it, and passes its doorbell and the rings
 *      confirm   the client takes those, and passes its own doorbell
 *      finish    the server takes that, and marks the rings as ready
 *
 * Behind a relay or NAT the two ends see different addresses, and another network namespace has its own
 * names, so the server finds no offer there. Any user can take an abstract name or connect to one. So each
 * side checks the other's user before it passes or takes anything. The listener has space for one connection,
 * which is therefore the server's if the server reports success. The memory has no name. */
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/io/io_shm_int.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#define UNMAPPED_UID 65534 /* stands for every user from outside our user namespace */

/* Memory that shrinks would end each process that maps it. A peer's may lack the seals, as that of 0.4.0
 * does. */
#define SEALS (F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL)

/* The descriptors that a side passes, together with its slot. The client passes no rings. */
enum { FD_EVENT, FD_DOORBELL, FD_RINGS, FD_COUNT };

static void close_if_open(int fd) {
    if (fd >= 0) close(fd);
}

/* --- memory --- */

/* Returns -1 on failure. Exceeding the limit of a file's size would end the process. */
static int create_memory(size_t bytes) {
    struct rlimit limit;
    if (getrlimit(RLIMIT_FSIZE, &limit) || limit.rlim_cur < bytes) return -1;
    int fd = memfd_create("torc", MFD_CLOEXEC | MFD_ALLOW_SEALING);
    if (fd < 0 || (ftruncate(fd, (off_t)bytes) == 0 && fcntl(fd, F_ADD_SEALS, SEALS) == 0)) return fd;
    close(fd);
    return -1;
}

static void *map_memory(int fd, size_t bytes) {
    struct stat file;
    if (fd < 0 || fstat(fd, &file) || file.st_size != (off_t)bytes) return NULL;
    void *memory = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    return memory == MAP_FAILED ? NULL : memory;
}

static bool map_rings(struct shm_link *link, int fd) {
    link->rings = map_memory(fd, sizeof *link->rings);
    if (link->rings == NULL) return false;
    bool is_server = link->phase == SHM_ACCEPTED;
    link->in = is_server ? &link->rings->to_server : &link->rings->to_client;
    link->out = is_server ? &link->rings->to_client : &link->rings->to_server;
    return true;
}

/* --- a loop and its links --- */

void io_shm_deinit(struct io *io) {
    struct io_shm *shm = io->shm;
    if (shm == NULL) return;
    must(shm->link_count == 0);
    if (shm->doorbell) munmap(shm->doorbell, sizeof *shm->doorbell);
    close_if_open(shm->doorbell_fd);
    close_if_open(shm->events.fd);
    mem_free_sized(shm, sizeof *shm);
    io->shm = NULL;
}

static void init_loop(struct io *io) {
    struct io_shm *shm = io->shm = mem_zalloc(sizeof *shm);
    list_init(&shm->unsent);
    list_init(&shm->sent);
    shm->doorbell_fd = create_memory(sizeof *shm->doorbell);
    shm->doorbell = map_memory(shm->doorbell_fd, sizeof *shm->doorbell);
    shm->events = (struct io_source){.magic = IO_SOURCE_MAGIC, .fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
    if (shm->doorbell && shm->events.fd >= 0)
        io->ops->source_start(io, &shm->events);
    else
        io_shm_deinit(io);
}

/* Takes `socket`, unless it returns NULL. */
static struct shm_link *add_link(struct io_stream *s, enum shm_phase phase, int socket) {
    if (s->io->shm == NULL) init_loop(s->io);
    struct io_shm *shm = s->io->shm;
    if (shm == NULL || shm->link_count == SHM_SLOTS) return NULL;
    uint32_t slot = 0;
    while (shm->links[slot])
        slot++;
    struct shm_link *link = shm->links[slot] = mem_alloc(sizeof *link);
    *link =
        (struct shm_link){.stream = s, .phase = phase, .slot = slot, .peer_event_fd = -1, .socket = socket};
    shm->link_count++;
    s->state |= S_SHM_LINKED | slot << SHM_SLOT_SHIFT;
    return link;
}

void io_shm_drop(struct io *io, struct shm_link *link) {
    if (link->stream) link->stream->state &= ~(S_SHM_LINKED | S_SHM | link->slot << SHM_SLOT_SHIFT);
    link->stream = NULL;
    if (link->bufs_held) return;
    if (link->rings) munmap(link->rings, sizeof *link->rings);
    if (link->peer) munmap(link->peer, sizeof *link->peer);
    close_if_open(link->peer_event_fd);
    close_if_open(link->socket);
    io->shm->links[link->slot] = NULL;
    io->shm->link_count--;
    mem_free_sized(link, sizeof *link);
}

unsigned io_shm_links(const struct io *io) {
    return io->shm ? io->shm->link_count : 0;
}

bool io_shm_has_few_links(const struct io *io) {
    return io_shm_links(io) < SHM_SLOTS / 4;
}

/* Two for each link, and two for the doorbell. */
unsigned io_shm_descriptors(const struct io *io, unsigned more) {
    return io->shm || more ? 2 * (io_shm_links(io) + more + 1) : 0;
}

/* --- the Unix socket --- */

/* Returns a new socket and the name of the stream's offer, or -1 if there can be no offer. */
static int socket_for_offer(const struct io_stream *s, bool is_server, struct io_addr *name) {
    struct io_addr own, peer;
    char client[IO_ADDR_TEXT_MAX], server[IO_ADDR_TEXT_MAX];
    if (s->state & (S_TLS | S_SHM_LINKED | S_CLOSING | S_RELEASED) || s->io->ops->id == IO_ENGINE_SIM)
        return -1;
    if (!io_stream_local(s, &own) || !io_stream_peer(s, &peer) || own.sa.ss_family == AF_UNIX) return -1;
    if (!io_addr_is_own(&peer, NULL)) return -1;
    struct sockaddr_un *un = (struct sockaddr_un *)&name->sa;
    *un = (struct sockaddr_un){.sun_family = AF_UNIX};
    size_t capacity = sizeof un->sun_path - 1;
    size_t len = (size_t)snprintf(un->sun_path + 1, capacity, "torc%d-%s-%s", SHM_LAYOUT,
                                  io_addr_text(is_server ? &peer : &own, client),
                                  io_addr_text(is_server ? &own : &peer, server));
    name->len = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 + len);
    return len < capacity ? socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0) : -1;
}

static bool is_same_user(int socket) {
    struct ucred peer;
    socklen_t len = sizeof peer;
    return getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &peer, &len) == 0 && peer.uid == geteuid() &&
           peer.uid != UNMAPPED_UID;
}

/* `rings_fd` is -1 for the client. */
static bool pass_descriptors(struct shm_link *link, int rings_fd) {
    const struct io_shm *shm = link->stream->io->shm;
    int fds[FD_COUNT] = {
        [FD_EVENT] = shm->events.fd, [FD_DOORBELL] = shm->doorbell_fd, [FD_RINGS] = rings_fd};
    size_t bytes = (rings_fd < 0 ? FD_RINGS : FD_COUNT) * sizeof *fds;
    alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof fds)] = {0};
    struct iovec slot = {&link->slot, sizeof link->slot};
    struct msghdr message = {
        .msg_iov = &slot, .msg_iovlen = 1, .msg_control = control, .msg_controllen = CMSG_SPACE(bytes)};
    struct cmsghdr header = {.cmsg_len = CMSG_LEN(bytes), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
    memcpy(control, &header, sizeof header);
    memcpy(control + CMSG_LEN(0), fds, bytes);
    return sendmsg(link->socket, &message, MSG_DONTWAIT | MSG_NOSIGNAL) == sizeof link->slot;
}

/* Returns 0 or an errno. A process that has run out of descriptors receives only some of them. */
static int take_descriptors(struct shm_link *link) {
    int fds[FD_COUNT] = {-1, -1, -1};
    alignas(struct cmsghdr) char control[CMSG_LEN(sizeof fds)];
    struct iovec slot = {&link->peer_slot, sizeof link->peer_slot};
    struct msghdr message = {
        .msg_iov = &slot, .msg_iovlen = 1, .msg_control = control, .msg_controllen = sizeof control};
    ssize_t len = recvmsg(link->socket, &message, MSG_DONTWAIT | MSG_CMSG_CLOEXEC);
    if (len < 0) return errno;
    const struct cmsghdr *header = CMSG_FIRSTHDR(&message);
    if (header && header->cmsg_level == SOL_SOCKET && header->cmsg_type == SCM_RIGHTS)
        memcpy(fds, control + CMSG_LEN(0), header->cmsg_len - CMSG_LEN(0));
    link->peer_event_fd = fds[FD_EVENT];
    link->peer = map_memory(fds[FD_DOORBELL], sizeof *link->peer);
    bool is_mapped = link->peer && (link->rings || map_rings(link, fds[FD_RINGS]));
    close_if_open(fds[FD_DOORBELL]);
    close_if_open(fds[FD_RINGS]);
    return is_mapped && len == sizeof link->peer_slot && link->peer_slot < SHM_SLOTS ? 0 : EPROTO;
}

/* --- the four steps --- */

bool io_shm_offer(struct io_stream *s) {
    struct io_addr name;
    int fd = socket_for_offer(s, false, &name);
    if (fd < 0) return false;
    bool is_offered = bind(fd, (struct sockaddr *)&name.sa, name.len) == 0 && listen(fd, 0) == 0 &&
                      add_link(s, SHM_OFFERED, fd);
    if (!is_offered) close(fd);
    return is_offered;
}

bool io_shm_accept(struct io_stream *s) {
    struct io_addr name;
    int fd = socket_for_offer(s, true, &name);
    if (fd < 0) return false;
    bool is_offered = connect(fd, (struct sockaddr *)&name.sa, name.len) == 0 && is_same_user(fd);
    struct shm_link *link = is_offered ? add_link(s, SHM_ACCEPTED, fd) : NULL;
    if (link == NULL) {
        close(fd);
        return false;
    }
    int rings_fd = create_memory(sizeof *link->rings);
    bool accepted = map_rings(link, rings_fd) && pass_descriptors(link, rings_fd);
    close_if_open(rings_fd);
    if (!accepted) io_shm_drop(s->io, link);
    return accepted;
}

void io_shm_confirm(struct io_stream *s, bool accepted) {
    if (!(s->state & S_SHM_LINKED)) return;
    struct shm_link *link = io_shm_link_of(s);
    must(link->phase == SHM_OFFERED);
    int listener = link->socket;
    link->socket = accepted ? accept4(listener, NULL, NULL, SOCK_CLOEXEC) : -1;
    link->phase = SHM_CONFIRMED;
    close(listener);
    if (link->socket >= 0 && is_same_user(link->socket) && take_descriptors(link) == 0 &&
        pass_descriptors(link, -1))
        io_shm_notify(link);
    else
        io_shm_drop(s->io, link);
}

void io_shm_finish_accept(struct shm_link *link) {
    int error = take_descriptors(link);
    if (error == 0) {
        link->phase = SHM_READY;
        __atomic_store_n(&link->rings->server_is_ready, 1, __ATOMIC_RELEASE);
    } else if (error != EAGAIN) {
        io_shm_drop(link->stream->io, link);
    }
}
