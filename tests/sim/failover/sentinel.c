/* See sentinel.h. */
#include "tests/sim/failover/sentinel.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "sentinel/record/changes.h"
#include "sentinel/service.h"
#include <stdio.h>
#include <stdlib.h>

#define GROUP "g"

struct sim_sentinel {
    struct service service;
    struct conf_files files;
    struct buf conf; /* sentinel.conf */
    unsigned acks;
    const char *gone; /* the sentinel that is to be removed */
};

/* --- its disk: this takes the place of sentinel/store.c --- */

#define FIRST_PORT 26379

static struct buf *disks[16]; /* borrowed, by port */

bool store_open(struct store *s, struct io *io, struct logger *log, const char *dir, int port,
                struct buf *state, void (*done)(void *owner, bool ok), void *owner) {
    *s = (struct store){
        .io = io, .log = log, .number = (uint64_t)(port - FIRST_PORT), .done = done, .owner = owner};
    buf_append_slice(state, buf_slice(disks[s->number]));
    return true;
}

static void work(struct io_job *job) {
    const struct store *s = LIST_OWNER(job, struct store, job);
    buf_clear(disks[s->number]);
    buf_append_slice(disks[s->number], buf_slice(&s->text));
}

static void worked(struct io_job *job) {
    struct store *s = LIST_OWNER(job, struct store, job);
    s->busy = false;
    s->done(s->owner, true);
}

void store_write(struct store *s, struct slice state) {
    s->busy = true;
    buf_clear(&s->text);
    buf_append_slice(&s->text, state);
    io_job_submit(s->io, &s->job, IO_LANE_DISK, work, worked);
}

void store_close(struct store *s) {
    buf_deinit(&s->text);
}

/* --- its configuration --- */

static bool read_file(void *owner, const char *path, struct buf *out, bool *absent, struct conf_error *err) {
    const struct sim_sentinel *s = owner;
    *absent = strcmp(path, "sentinel.conf") != 0;
    if (*absent) return conf_fail(err, "there is none");
    buf_append_slice(out, buf_slice(&s->conf));
    return true;
}

static bool replace_file(void *owner, const char *path, struct slice content, struct conf_error *err) {
    struct sim_sentinel *s = owner;
    buf_clear(&s->conf);
    buf_append_slice(&s->conf, content);
    return true;
}

static bool absolute(void *owner, const char *path, struct buf *out, struct conf_error *err) {
    buf_append_str(out, path);
    return true;
}

/* --- life --- */

static void turn(void *owner) {
    service_turn(&((struct sim_sentinel *)owner)->service);
}

static void take_log(void *owner, enum log_level level, const char *line, size_t len) {
    const struct sim_sentinel *s = owner;
    if (getenv("TORC_TEST_LOG")) fprintf(stderr, "%d> %.*s", s->service.options.clients.port, (int)len, line);
}

struct sim_sentinel *sim_sentinel_start(struct sim_world *world, uint64_t seed, unsigned place, int port,
                                        int primary_port, struct buf *disk) {
    struct sim_sentinel *s = mem_zalloc(sizeof(*s));
    struct service *v = &s->service;
    struct buf message = {0};
    char *argv[] = {"sentinel.conf"};
    buf_printf(&s->conf,
               "port %d\nsentinel announce-ip 127.0.0.%u\nsentinel monitor " GROUP " 127.0.0.1 %d 2\n", port,
               place, primary_port);
    /* Well within a lease, so that only the rules keep two primaries apart. */
    buf_append_str(&s->conf, "sentinel down-after-milliseconds " GROUP " 200\n");
    disks[port - FIRST_PORT] = disk;
    s->files = (struct conf_files){
        .owner = s, .read = read_file, .replace = replace_file, .absolute = absolute, .folder = absolute};
    v->world = world;
    sim_place(world, place);
    v->files = &s->files;
    v->log = (struct logger){.level = LOG_LEVEL_NOTICE, .role = 'X', .sink = take_log, .sink_owner = s};
    rng_seed(&v->rng, seed);
    v->conf = conf_create("Torc", &v->log);
    options_register(&v->options, v->conf);
    if (!conf_load(v->conf, &s->files, 1, argv, &message)) panic("%s", buf_cstr(&message));
    must(service_start(v));
    sim_set_turn(v->io, turn, s);
    buf_deinit(&message);
    return s;
}

void sim_sentinel_stop(struct sim_sentinel **gone, struct sim_world *world) {
    struct sim_sentinel *s = *gone;
    *gone = NULL;
    sim_set_turn(s->service.io, NULL, NULL);
    service_stop(&s->service);
    while (service_turn(&s->service))
        sim_step(world);
    service_deinit(&s->service);
    options_deinit(&s->service.options);
    conf_destroy(&s->service.conf);
    buf_deinit(&s->conf);
    mem_free(s);
}

struct io *sim_sentinel_io(struct sim_sentinel *s) {
    return s->service.io;
}

/* --- what it knows, and orders --- */

static const struct record_group *group_of(const struct sim_sentinel *s) {
    return record_group(controller_record(s->service.controller), SLICE(GROUP));
}

uint64_t sim_sentinel_epoch(const struct sim_sentinel *s) {
    return group_of(s) ? group_of(s)->epoch : 0;
}

unsigned sim_sentinel_members(const struct sim_sentinel *s) {
    return group_of(s) ? group_of(s)->member_count : 0;
}

unsigned sim_sentinel_count(const struct sim_sentinel *s) {
    return controller_record(s->service.controller)->sentinel_count;
}

uint64_t sim_sentinel_configuration(const struct sim_sentinel *s) {
    return controller_record(s->service.controller)->configuration;
}

static bool set_acks(void *arg, struct record *r, struct buf *why) {
    return record_set_acks(r, GROUP, ((struct sim_sentinel *)arg)->acks, why);
}

static bool remove_one(void *arg, struct record *r, struct buf *why) {
    return record_remove_sentinel(r, ((struct sim_sentinel *)arg)->gone, why);
}

static void changed(void *arg, const char *why_not) {
    if (why_not && getenv("TORC_TEST_LOG")) fprintf(stderr, "no change: %s\n", why_not);
}

void sim_sentinel_set_acks(struct sim_sentinel *s, unsigned acks) {
    s->acks = acks;
    controller_change(s->service.controller, set_acks, changed, s, 2000000, io_now_us(s->service.io));
}

void sim_sentinel_join(struct sim_sentinel *s, unsigned place, int port) {
    char host[32];
    snprintf(host, sizeof(host), "127.0.0.%u", place);
    controller_join(s->service.controller, host, (uint16_t)port, io_now_us(s->service.io));
}

void sim_sentinel_remove(struct sim_sentinel *s, const struct sim_sentinel *gone) {
    s->gone = controller_id(gone->service.controller);
    controller_change(s->service.controller, remove_one, changed, s, 2000000, io_now_us(s->service.io));
}

static bool fail_over(struct sim_sentinel *s, enum failover_kind kind) {
    struct buf why = {0};
    bool ok = controller_failover(s->service.controller, GROUP, kind, NULL, io_now_us(s->service.io), &why);
    if (!ok && getenv("TORC_TEST_LOG")) fprintf(stderr, "no failover: %s\n", buf_cstr(&why));
    buf_deinit(&why);
    return ok;
}

bool sim_sentinel_hand_over(struct sim_sentinel *s) {
    return fail_over(s, FAILOVER_PLANNED);
}

bool sim_sentinel_force(struct sim_sentinel *s) {
    return fail_over(s, FAILOVER_FORCED);
}
