#include "sentinel/events/scripts.h"
#include "common/base/mem.h"
#include <errno.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/wait.h>

#define QUEUE_MAX   256
#define RUNNING_MAX 16
#define TRIES_MAX   10
#define WORDS_MAX   16
#define RUN_MAX_MS  60000
#define NOT_STARTED 2 /* the exit code of a script that is not tried again */
#define RETRY_MS    30000

extern char **environ;

struct script {
    struct link link;
    char *words[WORDS_MAX + 1]; /* owned */
    pid_t pid;                  /* 0: it does not run */
    unsigned tries;
    int64_t at_us; /* it began then, or begins not before */
};

void scripts_init(struct scripts *s, struct io *io, struct logger *log, struct clients *clients) {
    *s = (struct scripts){
        .io = io, .log = log, .clients = clients, .run_max_ms = RUN_MAX_MS, .retry_ms = RETRY_MS};
    list_init(&s->all);
}

static void forget(struct scripts *s, struct script *one) {
    for (unsigned i = 0; one->words[i]; i++)
        mem_free(one->words[i]);
    list_remove(&one->link);
    s->count--;
    mem_free_sized(one, sizeof(*one));
}

void scripts_deinit(struct scripts *s) {
    while (!list_empty(&s->all))
        forget(s, LIST_OWNER(s->all.next, struct script, link));
}

/* The oldest that does not run makes room. */
static void make_room(struct scripts *s) {
    LIST_FOR(at, next, &s->all) {
        struct script *one = LIST_OWNER(at, struct script, link);
        if (s->count < QUEUE_MAX) return;
        if (one->pid == 0) forget(s, one);
    }
}

void scripts_add(struct scripts *s, const char *const *words, unsigned count) {
    struct script *one = mem_zalloc(sizeof(*one));
    make_room(s);
    for (unsigned i = 0; i < count && i < WORDS_MAX; i++)
        one->words[i] = mem_strdup(words[i]);
    list_init(&one->link);
    list_append(&s->all, &one->link);
    s->count++;
    scripts_tend(s);
}

/* It gets the signals that this process keeps for itself. */
static int start(struct script *one) {
    posix_spawnattr_t how;
    sigset_t none, all;
    sigemptyset(&none);
    sigfillset(&all);
    posix_spawnattr_init(&how);
    posix_spawnattr_setsigmask(&how, &none);
    posix_spawnattr_setsigdefault(&how, &all);
    posix_spawnattr_setflags(&how, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
    int error = posix_spawn(&one->pid, one->words[0], NULL, &how, one->words, environ);
    posix_spawnattr_destroy(&how);
    if (error) one->pid = 0;
    return error;
}

static void tell_error(struct scripts *s, const struct script *one, int signo, int code) {
    struct buf text = {0};
    buf_printf(&text, "%s %d %d", one->words[0], signo, code);
    clients_publish(s->clients, SLICE("-script-error"), buf_slice(&text));
    buf_deinit(&text);
}

static void cut_short(struct scripts *s, const struct script *one) {
    struct buf text = {0};
    buf_printf(&text, "%s %d", one->words[0], (int)one->pid);
    log_warning(s->log, "-script-timeout %s", buf_cstr(&text));
    clients_publish(s->clients, SLICE("-script-timeout"), buf_slice(&text));
    buf_deinit(&text);
    kill(one->pid, SIGKILL);
}

static void run(struct scripts *s, struct script *one, int64_t now_us) {
    int error = start(one);
    one->at_us = now_us;
    one->tries++;
    if (error == 0) {
        s->running++;
        return;
    }
    log_warning(s->log, "The script %s cannot be started: %s", one->words[0], strerror(error));
    tell_error(s, one, 0, NOT_STARTED);
    forget(s, one);
}

static void finish(struct scripts *s, struct script *one, int status, int64_t now_us) {
    bool failed = WIFSIGNALED(status) || WEXITSTATUS(status) == 1;
    s->running--;
    one->pid = 0;
    if (failed && one->tries < TRIES_MAX) {
        one->at_us = now_us + (s->retry_ms * 1000 << (one->tries - 1));
        return;
    }
    if (status) tell_error(s, one, WIFSIGNALED(status) ? WTERMSIG(status) : 0, WEXITSTATUS(status));
    if (status)
        log_warning(s->log, "The script %s %s %s ended with %s %d", one->words[0],
                    one->words[1] ? one->words[1] : "", one->words[2] ? one->words[2] : "",
                    WIFSIGNALED(status) ? "signal" : "exit code",
                    WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
    forget(s, one);
}

static void look_at(struct scripts *s, struct script *one, int64_t now_us) {
    int status;
    if (one->pid && waitpid(one->pid, &status, WNOHANG) == one->pid)
        finish(s, one, status, now_us);
    else if (one->pid && now_us - one->at_us > s->run_max_ms * 1000)
        cut_short(s, one);
    else if (one->pid == 0 && s->running < RUNNING_MAX && now_us >= one->at_us)
        run(s, one, now_us);
}

void scripts_tend(struct scripts *s) {
    int64_t now_us = io_now_us(s->io);
    LIST_FOR(at, next, &s->all)
    look_at(s, LIST_OWNER(at, struct script, link), now_us);
}

void scripts_describe(const struct scripts *s, struct resp_writer *reply) {
    int64_t now_us = io_now_us(s->io);
    resp_array(reply, s->count);
    LIST_FOR(at, next, (struct link *)(uintptr_t)&s->all) {
        const struct script *one = LIST_OWNER(at, struct script, link);
        unsigned words = 0;
        while (one->words[words])
            words++;
        resp_map(reply, 5);
        resp_bulk_cstr(reply, "argv");
        resp_array(reply, words);
        for (unsigned i = 0; i < words; i++)
            resp_bulk_cstr(reply, one->words[i]);
        resp_bulk_cstr(reply, "flags");
        resp_bulk_cstr(reply, one->pid ? "running" : "scheduled");
        resp_bulk_cstr(reply, "pid");
        resp_bulkf(reply, "%d", (int)one->pid);
        resp_bulk_cstr(reply, one->pid ? "run-time" : "run-delay");
        int64_t ms = (one->pid ? now_us - one->at_us : one->at_us - now_us) / 1000;
        resp_bulkf(reply, "%lld", (long long)(ms > 0 ? ms : 0));
        resp_bulk_cstr(reply, "retry-num");
        resp_bulkf(reply, "%u", one->tries);
    }
}
