/* Each listener is allocated, because it outlives its place in the list until the loop has closed it. */
#include "common/net/listeners.h"
#include "common/base/mem.h"
#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

void listeners_init(struct listeners *set, struct io *io, struct logger *log,
                    void (*on_accept)(void *owner, const struct listener *l, int socket), void *owner) {
    *set = (struct listeners){.io = io, .log = log, .on_accept = on_accept, .owner = owner};
    list_init(&set->open);
}

static void accepted(struct io_listener *from, int socket) {
    const struct listener *l = LIST_OWNER(from, struct listener, socket);
    l->set->on_accept(l->set->owner, l, socket);
}

static int add(struct listeners *set, const struct io_listen_options *options, bool is_unix, bool is_tls) {
    struct listener *l = mem_alloc(sizeof(*l));
    *l = (struct listener){
        .set = set, .is_tls = is_tls, .is_unix = is_unix, .is_loopback = io_addr_is_loopback(&options->addr)};
    int error = io_listen(set->io, &l->socket, options, accepted);
    if (error)
        mem_free_sized(l, sizeof(*l));
    else
        list_append(&set->open, &l->link);
    return error;
}

int listeners_open_unix(struct listeners *set, const struct io_listen_options *options) {
    return add(set, options, true, false);
}

bool listeners_open_path(struct listeners *set, const char *path, struct io_listen_options options) {
    char name[IO_ADDR_TEXT_MAX];
    struct stat file;
    int pid, error = ENAMETOOLONG;
    /* A name without a slash would be parsed as a host name. */
    snprintf(name, sizeof(name), "%s%s", strchr(path, '/') ? "" : "./", path);
    if (io_addr_parse(&options.addr, name, 0)) {
        options.fd = set->inherit ? set->inherit(set->owner, &options.addr) : -1;
        options.adopt = options.fd >= 0;
        if (!options.adopt && lstat(name, &file) == 0 && S_ISSOCK(file.st_mode) &&
            !io_unix_lives(&options.addr, &pid))
            unlink(name);
        error = listeners_open_unix(set, &options);
    }
    if (error) log_warning(set->log, "Could not listen on %s: %s", path, strerror(error));
    return error == 0;
}

static const char *host_of(const char *word) {
    return word + (word[0] == '-');
}

/* Returns 0 or an EAI_ code. */
static int resolve(struct io_addr *addr, const char *host, int port) {
    return io_addr_parse(addr, host, (uint16_t)port) ? 0 : io_addr_resolve(addr, host, (uint16_t)port);
}

static bool lacks_protocol(int error) {
    return error == ENOPROTOOPT || error == EPROTONOSUPPORT || error == ESOCKTNOSUPPORT ||
           error == EPFNOSUPPORT || error == EAFNOSUPPORT;
}

#define FAILURE       "Could not listen on %s:%d: %s"
#define REDIS_FAILURE "Warning: Could not create server TCP listening socket %s:%d: %s%s"

static bool open_address(struct listeners *set, const char *word, int port, bool is_tls,
                         struct io_listen_options options) {
    const char *host = host_of(word);
    int error = EADDRNOTAVAIL, unknown = resolve(&options.addr, host, port);
    if (!unknown) {
        options.fd = set->inherit ? set->inherit(set->owner, &options.addr) : -1;
        options.adopt = options.fd >= 0;
        error = add(set, &options, false, is_tls);
    }
    if (error == 0) return true;
    bool expected = host != word && error != EADDRINUSE && error != EACCES;
    enum log_level level = expected ? LOG_LEVEL_VERBOSE : LOG_LEVEL_WARNING;
    const char *reason = unknown ? io_addr_resolve_error(unknown) : strerror(error);
    if (set->logs_as_redis)
        log_warning(set->log, REDIS_FAILURE, host, port, unknown ? "" : "bind: ", reason);
    else
        log_at(set->log, level, FAILURE, host, port, reason);
    return expected || lacks_protocol(error);
}

bool listeners_open(struct listeners *set, const struct conf_words *bind, int port, bool is_tls,
                    const struct io_listen_options *options) {
    for (int i = 0; port && i < bind->count; i++)
        if (!open_address(set, bind->item[i], port, is_tls, *options)) return false;
    return true;
}

bool listeners_port_is_free(struct logger *log, const struct conf_words *bind, int port) {
    for (int i = 0; port && i < bind->count; i++) {
        const char *host = host_of(bind->item[i]);
        struct io_addr addr;
        if (resolve(&addr, host, port) || io_listen_check(&addr) != EADDRINUSE) continue;
        log_warning(log, FAILURE, host, port, strerror(EADDRINUSE));
        return false;
    }
    return true;
}

static void closed(struct io_listener *socket) {
    struct listener *l = LIST_OWNER(socket, struct listener, socket);
    l->set->closing--;
    mem_free_sized(l, sizeof(*l));
}

void listeners_close(struct listeners *set, enum listeners_end how) {
    LIST_EACH(struct listener, l, &set->open, link) {
        if (how == LISTENERS_CLOSE_TCP && l->is_unix) continue;
        list_remove(&l->link);
        set->closing++;
        if (how == LISTENERS_HAND_OVER)
            io_listener_leave(&l->socket, closed);
        else
            io_listener_close(&l->socket, closed);
        if (how == LISTENERS_REFUSE) io_listener_refuse(&l->socket);
    }
}
