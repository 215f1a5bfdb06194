/* See disk_pace.h. INFO tells how much of a server's append-only file is not synced:
 *
 *      one step ─► TRANSFER SYNC, whose duration sizes the next step          two steps ─► the load waits
 *
 * The load waits only for a disk that is known to be behind, never for an answer. So a far replica adds no
 * round trips. */
#include "ctl/transfer/disk_pace.h"
#include "common/base/mem.h"
#include "common/failover/disk_wait.h"
#include "ctl/transfer/durable.h"
#include "server/persist/files/sync_pace.h"
#include <sys/param.h>

#define LOOK_BYTES (128 << 10) /* bytes sent between two polls of the disks: half of the smallest step */
#define LOOK_US    5000        /* the interval of those polls while the load waits */

struct paced_disk {
    struct paced_disk *next;
    struct shard server; /* only its link and its INFO */
    struct sync_pace pace;
    uint64_t sync_end; /* the position that the sync under way must reach; 0: there is none */
    int64_t sync_began_us;
    int64_t worked_us; /* when the disk was last known to work, or to have nothing to do */
    bool is_asked, is_behind;
};

struct paced_shard {
    struct paced_disk *disks; /* owned */
    size_t sent_bytes;        /* since the last look */
};

struct disk_pace {
    struct shards *shards;
    struct paced_shard all[];
};

/* --- one disk --- */

static uint64_t step_bytes(const struct paced_disk *d) {
    return (uint64_t)(sync_pace_due_at(&d->pace) - d->pace.synced);
}

static void on_info(void *disk, struct slice info) {
    struct paced_disk *d = disk;
    int64_t now_us = io_now_us(d->server.link.io);
    d->is_asked = d->is_behind = false;
    if (info.ptr == NULL) return;
    uint64_t end = (uint64_t)info_text_int(info, "aof_position"),
             synced = MIN((uint64_t)info_text_int(info, "aof_durable_position"), end);
    int64_t wait_ms = info_text_int(info, "data_disk_wait_milliseconds");
    if (d->sync_end && synced >= d->sync_end) {
        sync_pace_note(&d->pace, 0, now_us - d->sync_began_us);
        d->sync_end = 0;
    }
    if (d->sync_end == 0 || (wait_ms && wait_ms < DISK_HANGS_MS)) d->worked_us = now_us;
    if (d->sync_end == 0 && end - synced >= step_bytes(d)) {
        resp_client_send(&d->server.link.conn, NULL, NULL, "TRANSFER", "SYNC", NULL);
        d->sync_end = end;
        d->sync_began_us = now_us;
    }
    d->is_behind = end - synced >= 2 * step_bytes(d);
}

static void look(struct paced_disk *d) {
    if (d->is_asked || !d->server.link.up) return;
    d->is_asked = true;
    resp_client_send(&d->server.link.conn, on_info, d, "INFO", "persistence", NULL);
}

/* A disk that hangs or fails, or a server that has gone silent, must not stop the load. */
static bool works(const struct paced_disk *d) {
    return d->server.link.up && io_now_us(d->server.link.io) - d->worked_us < DISK_HANGS_MS * 1000;
}

static struct paced_disk *new_disk(const struct shards *s) {
    struct paced_disk *d = mem_zalloc(sizeof(*d));
    shards_link_init(s, &d->server.link);
    return d;
}

static void free_disk(struct paced_disk *d) {
    ctl_link_deinit(&d->server.link);
    buf_deinit(&d->server.info);
    mem_free(d);
}

/* --- the shards --- */

/* Takes ownership of `d`. */
static void add_if_appending(struct paced_shard *p, struct paced_disk *d, const struct buf *info) {
    if (!info_text_has(buf_slice(info), "aof_position")) {
        free_disk(d);
        return;
    }
    d->worked_us = io_now_us(d->server.link.io);
    d->next = p->disks;
    p->disks = d;
}

static void add_servers(struct shards *s, struct shard *sh, struct paced_shard *p) {
    struct address address;
    struct paced_disk *d = new_disk(s);
    (void)ctl_link_reach(&d->server.link, sh->place->address, SHARD_BYSTANDER_MS);
    add_if_appending(p, d, &sh->info);
    for (unsigned next = 0; d = new_disk(s), durable_ask_next(sh, &next, &d->server, &address);)
        add_if_appending(p, d, &d->server.info);
    free_disk(d);
}

struct disk_pace *disk_pace_create(struct shards *s) {
    struct disk_pace *pace = mem_zalloc(sizeof(*pace) + s->count * sizeof(*pace->all));
    pace->shards = s;
    for (unsigned i = 0; i < s->count; i++) {
        add_servers(s, &s->all[i], &pace->all[i]);
        shards_keep_alive(s);
    }
    return pace;
}

void disk_pace_destroy(struct disk_pace **pace) {
    for (unsigned i = 0; i < (*pace)->shards->count; i++)
        for (struct paced_disk *d = (*pace)->all[i].disks, *next; d; d = next) {
            next = d->next;
            free_disk(d);
        }
    mem_free(*pace);
    *pace = NULL;
}

/* Returns whether a disk of the shard is behind. */
static bool look_at_shard(struct paced_shard *p) {
    bool is_behind = false;
    for (struct paced_disk *d = p->disks; d; d = d->next) {
        look(d);
        is_behind |= d->is_behind && works(d);
    }
    p->sent_bytes = 0;
    return is_behind;
}

size_t disk_pace_wait(struct disk_pace *pace, unsigned shard, size_t bytes) {
    struct paced_shard *p = &pace->all[shard];
    struct io *io = pace->shards->ctl->link.io;
    size_t pending_bytes_max = SIZE_MAX;
    if (p->sent_bytes >= LOOK_BYTES) {
        while (look_at_shard(p)) {
            for (int64_t until_us = io_now_us(io) + LOOK_US; io_now_us(io) < until_us;)
                io_turn(io, LOOK_US);
            shards_keep_alive(pace->shards);
        }
    }
    p->sent_bytes += bytes;
    for (const struct paced_disk *d = p->disks; d; d = d->next)
        if (works(d)) pending_bytes_max = MIN(pending_bytes_max, step_bytes(d));
    return pending_bytes_max;
}
