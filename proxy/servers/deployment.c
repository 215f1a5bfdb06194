/* A record with a higher version than the last is parsed, proposed to the publisher as a whole map, and
 * saved to the `sentinels-map` file by a background job. One write runs at a time; only the newest text
 * waits behind it. */
#include "proxy/servers/deployment.h"
#include "common/base/mem.h"
#include "common/conf/conf_posix.h"
#include "common/io/io_job.h"
#include "common/record/record.h"
#include "common/resp/resp_reply.h"
#include "proxy/servers/backend.h"
#include "proxy/servers/publisher.h"
#include <stdio.h>

struct deployment {
    struct servers *servers;
    struct record last; /* version (only grows) and sentinels of the last proposed record */
    struct io_job job;
    struct buf path, text; /* the file and its content; the job owns `text` while `writes` */
    struct conf_error error;
    bool writes, ok, waits; /* waits: `next` holds a text that is still to be written */
    struct buf next;
};

bool deployment_wanted(const struct deployment *d) {
    const struct proxy_options *o = d->servers->thread->conf;
    return o->sentinels && o->map->shard_count == 0;
}

/* --- from a record to a map --- */

struct record_proposal {
    struct proposal proposal;
    struct record record;
    struct logger *log;
};

static void put_address(const char *host, uint16_t port, char out[TOPOLOGY_TEXT_MAX + 1]) {
    snprintf(out, TOPOLOGY_TEXT_MAX + 1, strchr(host, ':') ? "[%.*s]:%u" : "%.*s:%u", TOPOLOGY_TEXT_MAX - 8,
             host, port);
}

static void put_slots(const struct record *r, unsigned group, struct buf *out) {
    if (r->owner == NULL) {
        if (r->group_count == 1) buf_append_str(out, "0-16383");
        return;
    }
    for (unsigned slot = 0, last; slot < SLOTS_COUNT; slot = last + 1) {
        last = slot;
        if (r->owner[slot] != group) continue;
        while (last + 1 < SLOTS_COUNT && r->owner[last + 1] == group)
            last++;
        buf_printf(out, "%s%u-%u", out->len ? "," : "", slot, last);
    }
}

static void set_members(struct topology *map, const struct record_group *g) {
    char primary[TOPOLOGY_TEXT_MAX + 1], at[TOPOLOGY_REPLICAS_MAX][TOPOLOGY_TEXT_MAX + 1];
    const char *replicas[TOPOLOGY_REPLICAS_MAX];
    const struct record_member *primary_member = record_primary(g);
    unsigned count = 0;
    if (primary_member == NULL) return;
    put_address(primary_member->host, primary_member->port, primary);
    for (unsigned i = 0; i < g->member_count && count < TOPOLOGY_REPLICAS_MAX; i++) {
        if (&g->members[i] == primary_member || g->members[i].away) continue;
        put_address(g->members[i].host, g->members[i].port, at[count]);
        replicas[count] = at[count];
        count++;
    }
    topology_set_group(map, g->name, primary, replicas, count);
}

static struct topology *map_of(const struct record *r, struct conf_error *err) {
    struct topology *map = topology_create();
    const struct topology *held = map;
    for (unsigned i = 0; i < r->group_count; i++) {
        const struct record_group *g = &r->groups[i];
        char group[TOPOLOGY_NAME_MAX + 2];
        struct buf slots = {0};
        snprintf(group, sizeof(group), "@%s", g->name);
        put_slots(r, i, &slots);
        bool ok = topology_add_shard(map, slice_of(g->name), slice_of(group), buf_slice(&slots), err);
        buf_deinit(&slots);
        if (!ok) {
            topology_return(&held);
            return NULL;
        }
        set_members(map, g);
    }
    return map;
}

static bool apply(struct proposal *p, struct topology **next) {
    struct record_proposal *record_proposal = LIST_OWNER(p, struct record_proposal, proposal);
    struct conf_error err;
    struct topology *map = map_of(&record_proposal->record, &err);
    if (map == NULL) {
        log_warning(record_proposal->log, "The sentinels' record of version %llu is not a valid map: %s",
                    (unsigned long long)record_proposal->record.version, err.text);
        return false;
    }
    const struct topology *old = *next;
    topology_follow(map, old);
    for (unsigned i = 0; i < record_proposal->record.group_count;
         i++) /* topology_follow may have restored older members */
        set_members(map, &record_proposal->record.groups[i]);
    topology_return(&old);
    *next = map;
    return true;
}

static void known(struct proposal *p) {
    struct record_proposal *record_proposal = LIST_OWNER(p, struct record_proposal, proposal);
    record_deinit(&record_proposal->record);
    mem_free_sized(record_proposal, sizeof(*record_proposal));
}

/* Proposes the record if it is newer. `configured` means that it comes from a sentinel named in the
 * options. Any other address may belong to another deployment by now, so its record must be related to the
 * last one. */
static bool propose(struct deployment *d, struct slice text, bool configured) {
    struct thread *t = d->servers->thread;
    struct buf why = {0};
    if (record_version(text) <= d->last.version) return false;
    struct record_proposal *record_proposal = mem_zalloc(sizeof(*record_proposal));
    record_proposal->proposal.apply = apply;
    record_proposal->proposal.known = known;
    record_proposal->log = t->log;
    if (!record_parse(&record_proposal->record, text, &why)) {
        log_warning(t->log, "The sentinels' record cannot be read: %s", buf_cstr(&why));
        known(&record_proposal->proposal);
        buf_deinit(&why);
        return false;
    }
    if (!configured && !record_same_deployment(&record_proposal->record, &d->last)) {
        known(&record_proposal->proposal);
        return false;
    }
    if (d->last.version == 0)
        log_notice(t->log, "The sentinels report %u groups of servers", record_proposal->record.group_count);
    d->last.version = record_proposal->record.version;
    d->last.sentinel_count = record_proposal->record.sentinel_count;
    memcpy(d->last.sentinels, record_proposal->record.sentinels, sizeof(d->last.sentinels));
    publisher_propose(d->servers, &record_proposal->proposal);
    return true;
}

/* --- the file --- */

static void write_next(struct deployment *d);

static void write_file(struct io_job *job) {
    struct deployment *d = LIST_OWNER(job, struct deployment, job);
    d->ok = conf_file_replace(&conf_posix_files, d->path.ptr, buf_slice(&d->text), &d->error);
}

static void on_written(struct io_job *job) {
    struct deployment *d = LIST_OWNER(job, struct deployment, job);
    must(d->writes);
    d->writes = false;
    if (!d->ok)
        log_warning(d->servers->thread->log,
                    "%s cannot be written: %s. Without any sentinel, the next start would know no server",
                    d->path.ptr, d->error.text);
    write_next(d);
}

static void write_next(struct deployment *d) {
    if (d->writes || !d->waits || d->path.len == 0) return;
    struct buf text = d->text;
    d->text = d->next;
    d->next = text;
    d->waits = false;
    d->writes = true;
    io_job_submit(d->servers->thread->io, &d->job, IO_LANE_DISK, write_file, on_written);
}

static void save(struct deployment *d, struct slice text) {
    buf_clear(&d->next);
    buf_append_slice(&d->next, text);
    d->waits = true;
    write_next(d);
}

static void load(struct deployment *d) {
    struct buf text = {0};
    bool absent = false;
    if (conf_file_read(&conf_posix_files, d->path.ptr, &text, &absent, &d->error))
        propose(d, buf_slice(&text), true);
    else if (!absent)
        log_warning(d->servers->thread->log, "%s cannot be read: %s", d->path.ptr, d->error.text);
    buf_deinit(&text);
}

/* --- querying sentinels --- */

static void on_record(struct request *r) {
    struct deployment *d = r->owner;
    struct resp_token text;
    const char *at = r->reply.ptr;
    if (d->servers->thread->closing || r->reply.len == 0) return;
    if (!resp_token_next(&at, r->reply.ptr + r->reply.len, &text)) return;
    if (text.type == '$' && !text.null && propose(d, text.text, r->part)) save(d, text.text);
    if (text.type == '-' && d->last.version == 0)
        log_verbose(d->servers->thread->log,
                    "A sentinel returned no record: %.*s. Redis Sentinel has none; with it, configure the "
                    "shards",
                    slice_shown(text.text), text.text.ptr);
}

void deployment_ask(struct deployment *d, struct backend *b, bool configured) {
    struct request *r = request_new(d->servers->thread, NULL, on_record, d);
    r->part = configured;
    backend_send_words(b, r, (struct slice[]){SLICE("SENTINEL"), SLICE("RECORD")}, 2);
}

void deployment_add_sentinels(const struct deployment *d, struct buf *list) {
    char at[TOPOLOGY_TEXT_MAX + 1];
    for (unsigned i = 0; i < d->last.sentinel_count; i++) {
        put_address(d->last.sentinels[i].host, d->last.sentinels[i].port, at);
        buf_printf(list, ",%s", at);
    }
}

/* --- lifecycle --- */

struct deployment *deployment_create(struct servers *s) {
    struct deployment *d = mem_zalloc(sizeof(*d));
    const char *path = s->thread->conf->sentinels_map;
    d->servers = s;
    if (path && path[0]) {
        buf_append_str(&d->path, path);
        buf_cstr(&d->path);
        if (deployment_wanted(d)) load(d);
    }
    return d;
}

bool deployment_drained(const struct deployment *d) {
    return !d->writes;
}

void deployment_destroy(struct deployment **deployment) {
    struct deployment *d = *deployment;
    *deployment = NULL;
    if (d == NULL) return;
    buf_deinit(&d->path);
    buf_deinit(&d->text);
    buf_deinit(&d->next);
    mem_free_sized(d, sizeof(*d));
}
