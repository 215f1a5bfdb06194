/* The script queue. Queued and running scripts share one list, oldest first. scripts_tick walks it to reap
 * finished processes, kill overdue ones and start those that are due. */
#include "sentinel/events/scripts.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/wait.h>

#define QUEUE_MAX   256
#define RUNNING_MAX 16
#define TRIES_MAX   10
#define WORDS_MAX   16
#define RUN_MAX_MS  60000
#define NOT_STARTED 2 /* exit code reported for a script that cannot be started */
#define RETRY_MS    30000

extern char **environ;

struct script {
    struct link link;
    char *words[WORDS_MAX + 1]; /* owned */
    pid_t pid;                  /* 0 while it is queued */
    unsigned tries;
    int64_t at_us; /* running: start time; queued: earliest time to start */
};

void scripts_init(struct scripts *s, struct io *io, struct logger *log, struct clients *clients) {
    *s = (struct scripts){
        .io = io, .log = log, .clients = clients, .run_max_ms = RUN_MAX_MS, .retry_ms = RETRY_MS};
    list_init(&s->all);
}

static void script_destroy(struct scripts *s, struct script *script) {
    must(s->count > 0);
    for (unsigned i = 0; script->words[i]; i++)
        mem_free(script->words[i]);
    list_remove(&script->link);
    s->count--;
    mem_free_sized(script, sizeof(*script));
}

void scripts_deinit(struct scripts *s) {
    while (!list_empty(&s->all))
        script_destroy(s, LIST_OWNER(s->all.next, struct script, link));
}

/* Drops the oldest queued scripts until a new one fits. */
static void evict_if_full(struct scripts *s) {
    LIST_EACH(struct script, script, &s->all, link) {
        if (s->count < QUEUE_MAX) return;
        if (script->pid == 0) script_destroy(s, script);
    }
}

void scripts_add(struct scripts *s, const char *const *words, unsigned count) {
    must(count > 0 && count <= WORDS_MAX);
    struct script *script = mem_zalloc(sizeof(*script));
    evict_if_full(s);
    for (unsigned i = 0; i < count && i < WORDS_MAX; i++)
        script->words[i] = mem_strdup(words[i]);
    list_init(&script->link);
    list_append(&s->all, &script->link);
    must(s->count < QUEUE_MAX);
    s->count++;
    scripts_tick(s);
}

/* The child gets default signal handling and an empty mask, not the sentinel's blocked and ignored
 * signals. */
static int start(struct script *script) {
    posix_spawnattr_t attr;
    sigset_t none, all;
    sigemptyset(&none);
    sigfillset(&all);
    posix_spawnattr_init(&attr);
    posix_spawnattr_setsigmask(&attr, &none);
    posix_spawnattr_setsigdefault(&attr, &all);
    posix_spawnattr_setflags(&attr, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
    int error = posix_spawn(&script->pid, script->words[0], NULL, &attr, script->words, environ);
    posix_spawnattr_destroy(&attr);
    if (error) script->pid = 0;
    return error;
}

static void publish_error(struct scripts *s, const struct script *script, int signo, int code) {
    struct buf text = {0};
    buf_printf(&text, "%s %d %d", script->words[0], signo, code);
    clients_publish(s->clients, SLICE("-script-error"), buf_slice(&text));
    buf_deinit(&text);
}

static void kill_overdue(struct scripts *s, const struct script *script) {
    must(script->pid > 0); /* kill(0) would hit our own process group */
    struct buf text = {0};
    buf_printf(&text, "%s %d", script->words[0], (int)script->pid);
    log_warning(s->log, "-script-timeout %s", buf_cstr(&text));
    clients_publish(s->clients, SLICE("-script-timeout"), buf_slice(&text));
    buf_deinit(&text);
    kill(script->pid, SIGKILL);
}

static void run(struct scripts *s, struct script *script, int64_t now_us) {
    must(script->pid == 0 && s->running < RUNNING_MAX);
    int error = start(script);
    script->at_us = now_us;
    script->tries++;
    if (error == 0) {
        s->running++;
        return;
    }
    log_warning(s->log, "The script %s cannot be started: %s", script->words[0], strerror(error));
    publish_error(s, script, 0, NOT_STARTED);
    script_destroy(s, script);
}

static void finish(struct scripts *s, struct script *script, int status, int64_t now_us) {
    must(script->pid > 0 && s->running > 0);
    bool failed = WIFSIGNALED(status) || WEXITSTATUS(status) == 1;
    s->running--;
    script->pid = 0;
    if (failed && script->tries < TRIES_MAX) {
        script->at_us = now_us + (s->retry_ms * 1000 << (script->tries - 1));
        return;
    }
    if (status) publish_error(s, script, WIFSIGNALED(status) ? WTERMSIG(status) : 0, WEXITSTATUS(status));
    if (status)
        log_warning(s->log, "The script %s %s %s ended with %s %d", script->words[0],
                    script->words[1] ? script->words[1] : "", script->words[2] ? script->words[2] : "",
                    WIFSIGNALED(status) ? "signal" : "exit code",
                    WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
    script_destroy(s, script);
}

static void poll_script(struct scripts *s, struct script *script, int64_t now_us) {
    int status;
    if (script->pid && waitpid(script->pid, &status, WNOHANG) == script->pid)
        finish(s, script, status, now_us);
    else if (script->pid && now_us - script->at_us > s->run_max_ms * 1000)
        kill_overdue(s, script);
    else if (script->pid == 0 && s->running < RUNNING_MAX && now_us >= script->at_us)
        run(s, script, now_us);
}

void scripts_tick(struct scripts *s) {
    int64_t now_us = io_now_us(s->io);
    LIST_FOR(at, next, &s->all)
    poll_script(s, LIST_OWNER(at, struct script, link), now_us);
}

void scripts_describe(const struct scripts *s, struct resp_writer *reply) {
    int64_t now_us = io_now_us(s->io);
    resp_array(reply, s->count);
    LIST_EACH(const struct script, script, &s->all, link) {
        unsigned words = 0;
        while (script->words[words])
            words++;
        resp_map(reply, 5);
        resp_bulk_cstr(reply, "argv");
        resp_array(reply, words);
        for (unsigned i = 0; i < words; i++)
            resp_bulk_cstr(reply, script->words[i]);
        resp_bulk_cstr(reply, "flags");
        resp_bulk_cstr(reply, script->pid ? "running" : "scheduled");
        resp_bulk_cstr(reply, "pid");
        resp_bulkf(reply, "%d", (int)script->pid);
        resp_bulk_cstr(reply, script->pid ? "run-time" : "run-delay");
        int64_t ms = (script->pid ? now_us - script->at_us : script->at_us - now_us) / 1000;
        resp_bulkf(reply, "%lld", (long long)(ms > 0 ? ms : 0));
        resp_bulk_cstr(reply, "retry-num");
        resp_bulkf(reply, "%u", script->tries);
    }
}
