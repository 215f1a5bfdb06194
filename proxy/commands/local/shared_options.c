/* The new lines are loaded from memory, so they also reach a process that cannot write the file, or has left
 * it to a successor. */
#include "proxy/commands/local/shared_options.h"
#include "common/base/crc.h"
#include "common/base/version.h"
#include "common/conf/conf_words.h"
#include "common/record/shared_proxy_options.h"
#include "proxy/commands/local/config.h"
#include <signal.h>
#include <unistd.h>

struct overlay {
    const struct conf_files *files;
    const char *path;
    struct slice text;
};

static bool read_overlay(void *owner, const char *path, struct buf *out, bool *absent,
                         struct conf_error *err) {
    const struct overlay *o = owner;
    if (strcmp(path, o->path) != 0) return o->files->read(o->files->owner, path, out, absent, err);
    buf_append_slice(out, o->text);
    return true;
}

/* A line of a newer release must not keep this one from starting. */
static void keep_valid_lines(struct slice lines, struct logger *log, struct buf *out) {
    struct proxy_options options = {0};
    struct conf *trial = conf_create("Torc " TORC_VERSION, log);
    proxy_options_register(&options, trial);
    while (lines.len) {
        struct slice line = conf_take_line(&lines);
        struct conf_line words;
        struct conf_error err = {"this release does not share it"};
        bool is_split = conf_line_split(line, &words);
        if (is_split && words.count == 2 && shared_proxy_options_have(words.word[0]) &&
            conf_assign(trial, words.word[0].ptr, words.word[1].ptr, &err)) {
            buf_append_slice(out, line);
            buf_append_char(out, '\n');
        } else {
            log_warning(
                log, "The deployment's option '%.*s' is ignored: %s. Install the deployment's release here",
                slice_shown(line), line.ptr, err.text);
        }
        if (is_split) conf_line_deinit(&words);
    }
    proxy_options_deinit(&options);
    conf_destroy(&trial);
}

/* Until the first map, no command has run and no server is connected. But clients may have logged in. */
static bool is_unused(const struct commands *c, const char *name) {
    return c->servers->map->shard_count == 0 && shared_proxy_options_have(slice_of(name)) &&
           strcmp(name, "default-user") != 0;
}

static void take(struct commands *c, const char *path, struct slice text) {
    struct config_context *config_ctx = c->config_ctx;
    struct overlay overlay = {config_ctx->files, path, text};
    struct conf_files files = *config_ctx->files;
    struct conf_error err;
    bool owns_file = !__atomic_load_n(&config_ctx->is_replaced, __ATOMIC_RELAXED);
    if (owns_file && !conf_file_replace(&files, path, text, &err)) {
        log_warning(config_ctx->log, "%s cannot be written: %s. A restart would begin with older options",
                    path, err.text);
        owns_file = false;
    }
    files.owner = &overlay;
    files.read = read_overlay;
    bool needs_restart = !config_reload_from(c, &files, is_unused);
    if (needs_restart && owns_file) kill(getpid(), SIGUSR2);
}

void shared_options_follow(struct servers *s, const struct record *r) {
    struct commands *c = s->thread->members[CREW_COMMANDS];
    struct config_context *config_ctx = c->config_ctx;
    const char *path = s->thread->conf->sentinels_options;
    struct buf lines = {0}, text = {0}, stored = {0};
    if (path == NULL || config_ctx == NULL || !shared_proxy_options_read(r, &lines)) return;
    uint64_t checksum = crc64(1, buf_cstr(&lines), lines.len + 1);
    if (checksum != config_ctx->shared_checksum) {
        struct conf_error err;
        bool absent;
        keep_valid_lines(buf_slice(&lines), config_ctx->log, &text);
        /* The process has loaded the file at its start. Later, equal text proves nothing, because a successor
         * may have written it. */
        bool is_loaded = config_ctx->shared_checksum == 0 &&
                         conf_file_read(config_ctx->files, path, &stored, &absent, &err) &&
                         strcmp(buf_cstr(&stored), buf_cstr(&text)) == 0;
        config_ctx->shared_checksum = checksum;
        if (!is_loaded) take(c, path, slice_of(buf_cstr(&text)));
    }
    buf_deinit(&lines);
    buf_deinit(&text);
    buf_deinit(&stored);
}
