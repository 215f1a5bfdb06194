/* A snapshot is read only up to its first record that Torc does not support. The report then advises
 * torc-check, which lists all such records and can write a copy without them. */
#include "ctl/assess/snapshots.h"
#include "ctl/assess/estimate.h"
#include "ctl/core/advice.h"
#include "ctl/core/progress.h"
#include "ctl/transfer/aof_input.h"
#include <errno.h>
#include <unistd.h>

struct reading {
    struct io *io;
    struct assessment *a;
    struct estimate *estimate; /* owned */
    struct progress progress;
};

static bool on_key(void *reading, const struct rdb_key *key) {
    struct reading *r = reading;
    if (key->db_index > r->a->last_database) r->a->last_database = key->db_index;
    estimate_add(r->estimate, key->entry, 1);
    return true;
}

static bool on_function(void *reading, struct slice library) {
    assessment_add(((struct reading *)reading)->a, REMARK_SCRIPTS, "function libraries");
    return true;
}

static bool on_search(void *reading, struct slice dump) {
    assessment_add(((struct reading *)reading)->a, REMARK_INDEXES, "search indexes");
    return true;
}

static bool on_bytes(void *reading, struct slice bytes) {
    struct reading *r = reading;
    progress_update(&r->progress, r->progress.done + bytes.len, r->progress.total, io_now_refresh(r->io));
    return true;
}

static void note_unsupported(const char *path, const char *reason, struct assessment *a) {
    struct buf command = {0};
    assessment_add(a, REMARK_UNREADABLE_DATA, "%s", reason);
    assessment_add(a, REMARK_HIDDEN, "the data after that obstacle");
    buf_append_str(&command, "torc-check --output supported.rdb --skip-unsupported ");
    advice_append_word(&command, path);
    texts_add(&a->next, buf_slice(&command), 0);
    texts_add(&a->next, SLICE("torc-ctl assess supported.rdb"), 0);
    buf_deinit(&command);
}

bool snapshots_assess(struct ctl *c, int count, char **paths, struct assessment *a) {
    uint64_t total = 0;
    for (int i = 0; i < count; i++) {
        if (access(paths[i], R_OK) != 0)
            return ctl_error(c, "cannot read %s: %s. Name a snapshot, or a server as host:port", paths[i],
                             strerror(errno));
        uint64_t bytes = data_file_at(paths[i]).bytes;
        if (bytes == 0 || aof_input_is_at(paths[i]))
            return ctl_error(c, "%s is neither a snapshot nor the host:port of a server", paths[i]);
        buf_printf(&a->source, "%s%s", i ? ", " : "", paths[i]);
        total += bytes;
    }
    struct reading r = {.io = c->link.io, .a = a, .estimate = estimate_create()};
    struct rdb_input_conf conf = {
        .sink = {
            .owner = &r, .key = on_key, .function = on_function, .bytes = on_bytes, .search = on_search}};
    struct key_counts counts = {0};
    bool ok = true;
    assessment_add(a, REMARK_HIDDEN,
                   "the load, commands in use, modules, options and users (assess the running server)");
    progress_begin(&r.progress, c, "Examining", PROGRESS_BYTES, 0, total, io_now_us(r.io));
    for (int i = 0; ok && i < count; i++) {
        conf.name = paths[i];
        ok = rdb_input_file(c, &conf, &counts);
    }
    progress_end(&r.progress, io_now_us(r.io));
    if (ok) {
        a->keys = counts.keys;
        estimate_finish(r.estimate, r.io, 1, a);
    } else if (counts.has_unsupported) {
        note_unsupported(conf.name, c->error, a);
    }
    estimate_destroy(&r.estimate);
    return ok || counts.has_unsupported;
}
