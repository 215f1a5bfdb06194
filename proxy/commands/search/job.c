/* See job.h. Only the shards' own states decide whether their answers count, because the proxy's map may be
 * older or newer than theirs. A job begins no new attempt after request-timeout, not counting the time
 * for which shards have worked on a long read. */
#include "proxy/commands/search/job.h"
#include "common/base/mem.h"
#include "common/slots/slot_digest.h"
#include "proxy/clients/deferred.h"
#include "proxy/servers/backend.h"

#define SLOTS_DIFFER SLICE("-TRYAGAIN the servers and the proxy disagree about the owners of some slots\r\n")
#define DEFINITIONS_DIFFER SLICE("-TRYAGAIN the shards do not have the same search definitions yet\r\n")

#define EXCUSED_LOSSES  2
#define UNRELATED_TRIES 3 /* an import or a change may be about to make the definitions equal */

/* --- start and end --- */

static void resume(struct thread *t, struct outage_wait *wait);

struct search_job *search_job_create(struct request *whole, struct amendments *exec,
                                     const struct command_spec *spec, const struct slice *argv, int argc) {
    struct thread *t = whole->client->thread;
    struct search_job *job = mem_alloc(sizeof(*job));
    *job = (struct search_job){.thread = t,
                               .whole = whole,
                               .exec = exec,
                               .spec = spec,
                               .argv = slices_copy(argv, argc),
                               .argc = argc,
                               .wait = outage_wait_of(whole, resume),
                               .begun_us = io_now_us(t->io)};
    order_run_alone(whole->client);
    t->stats.everywhere++;
    return job;
}

static void free_parts(struct search_job *job) {
    for (unsigned i = 0; i < job->part_count + job->check_count; i++)
        buf_deinit(&job->parts[i].reply);
    mem_free(job->parts);
}

static void end(struct search_job *job) {
    if (job->release) job->release(job);
    free_parts(job);
    amendments_finish(job->exec, job->thread, job->whole);
    mem_free(job->argv);
    mem_free_sized(job, sizeof(*job));
}

void search_job_reply(struct search_job *job, struct slice reply) {
    buf_append_slice(&job->whole->reply, reply);
    end(job);
}

struct resp_writer *search_job_writer(struct search_job *job) {
    return deferred_begin(job->thread, job->whole);
}

void search_job_finish(struct search_job *job) {
    deferred_end(job->thread, job->whole);
    end(job);
}

void search_job_fail(struct search_job *job, const char *error) {
    resp_error(search_job_writer(job), error);
    search_job_finish(job);
}

/* --- pauses and errors --- */

/* While a client is being closed, its requests still point to it. The job ends only after that, or the rest
 * of its transaction would start for that client. */
static void run_step(struct search_job *job, search_job_step *step) {
    const struct client *c = job->whole->client;
    if (c == NULL || job->thread->closing)
        search_job_fail(job, "ERR the connection is closing");
    else if (c->flags & CLIENT_CLOSED)
        search_job_yield(job, step);
    else
        step(job);
}

static void resume(struct thread *t, struct outage_wait *wait) {
    struct search_job *job = LIST_OWNER(wait, struct search_job, wait);
    run_step(job, job->next);
}

void search_job_yield(struct search_job *job, search_job_step *next) {
    job->next = next;
    outage_pause(job->thread, &job->wait);
}

void search_job_renew(struct search_job *job) {
    job->wait.since_us = io_now_us(job->thread->io);
    job->wait.tries = 0;
}

void search_job_repeat(struct search_job *job, struct slice error) {
    job->next = job->begin;
    if (!outage_repeats_for_all(job->thread, &job->wait)) search_job_reply(job, error);
}

bool search_error_is_transient(struct slice error) {
    return error_kind_of(error) & (ERROR_KIND_NO_PRIMARY | ERROR_KIND_TOO_EARLY);
}

static const struct topology *map_of(const struct search_job *job) {
    return job->whole->client->servers->map;
}

/* Without sentinels, there is no failover to wait for. */
static void repeat_or_fail(struct search_job *job, struct slice error) {
    bool may_pass = search_error_is_transient(error) || resp_is_error(error, ERROR_REPLY_LOST);
    if (may_pass && (topology_has_groups(map_of(job)) || resp_is_error(error, ERROR_TRYAGAIN)))
        search_job_repeat(job, error);
    else
        search_job_reply(job, error);
}

struct slice *search_job_replies(const struct search_job *job) {
    struct slice *replies = mem_alloc(job->part_count * sizeof(*replies));
    for (unsigned i = 0; i < job->part_count; i++)
        replies[i] = buf_slice(&job->parts[i].reply);
    return replies;
}

struct slice search_job_error(const struct search_job *job) {
    for (unsigned i = 0; i < job->part_count; i++)
        if (merge_is_error(&job->parts[i].reply)) return buf_slice(&job->parts[i].reply);
    return (struct slice){0};
}

bool search_job_handle_error(struct search_job *job) {
    struct slice error = search_job_error(job);
    if (error.len) repeat_or_fail(job, error);
    return error.len > 0;
}

/* --- comparing the states --- */

struct survey {
    struct search_shard_state first, newest;
    uint16_t newest_shard;
    uint64_t slots;
    bool checks_slots, is_unsettled, subjects_differ, catalogs_differ;
};

/* NULL if the shard has left the map meanwhile. */
static const struct topology_shard *shard_of(const struct search_job *job, unsigned part) {
    const struct topology *map = map_of(job);
    unsigned number = job->parts[part].first;
    return topology_has_shard(map, number) ? &map->shards[number] : NULL;
}

const char *search_job_confining_site(const struct search_job *job, unsigned part) {
    const struct topology_shard *shard = shard_of(job, part);
    struct search_shard_state state;
    must(job->check_count == 2 * job->part_count);
    bool is_read = search_shard_state_read(&state, buf_slice(&job->parts[2 * job->part_count + part].reply));
    must(is_read && shard);
    return state.flags & SEARCH_SHARD_CONFINES ? shard->primary.site : NULL;
}

/* False: the step is over. */
static bool read_state(struct search_job *job, unsigned index, struct search_shard_state *state) {
    struct slice reply = buf_slice(&job->parts[index].reply);
    if (search_shard_state_read(state, reply)) return true;
    if (reply.len && reply.ptr[0] == '-' && !resp_is_error(reply, ERROR_UNKNOWN_COMMAND)) {
        repeat_or_fail(job, reply);
        return false;
    }
    const struct topology_shard *shard = shard_of(job, index % job->part_count);
    resp_errorf(search_job_writer(job),
                "ERR shard '%s' does not support search through the proxy. Upgrade all servers to the "
                "proxy's release of Torc",
                shard ? shard->name : "");
    search_job_finish(job);
    return false;
}

static void add_to_survey(struct survey *s, struct search_job *job, unsigned part,
                          const struct search_shard_state *before, const struct search_shard_state *after) {
    const struct topology_shard *shard = shard_of(job, part);
    uint16_t number = (uint16_t)job->parts[part].first;
    uint64_t flags = before->flags | after->flags;
    if (part == 0) s->first = *after;
    if (part == 0 || search_shard_state_is_newer(after, &s->newest)) {
        s->newest = *after;
        s->newest_shard = number;
    }
    job->flags_of_all = part ? job->flags_of_all & flags : flags;
    job->flags_of_any = part ? job->flags_of_any | flags : flags;
    s->slots += after->slots;
    s->checks_slots &= (flags & SEARCH_SHARD_IN_CLUSTER) != 0;
    s->is_unsettled |= shard == NULL || before->slots != after->slots || flags & SEARCH_SHARD_FROZEN ||
                       (shard->group && flags & SEARCH_SHARD_REPLICA);
    s->subjects_differ |= before->subject != s->first.subject || after->subject != s->first.subject;
    s->catalogs_differ |= after->digest != s->first.digest;
    if (s->is_unsettled) return;

    /* Without cluster mode the lowest name leads, since proxies may number their shards differently. */
    if (part == 0 || (s->checks_slots ? (after->flags & SEARCH_SHARD_HAS_SLOT_0) != 0
                                      : strcmp(shard->name, map_of(job)->shards[job->leader].name) < 0)) {
        job->leader = number;
        job->leader_state = *after;
    }
}

static bool definitions_agree(const struct search_job *job, const struct survey *s) {
    if (!job->changes_definitions) return !s->subjects_differ;
    return job->leader_state.digest == s->newest.digest && !(job->index.ptr && s->subjects_differ);
}

/* The shard whose definitions would be replaced by ones that do not descend from them, or NULL. */
static const struct topology_shard *find_unrelated(const struct search_job *job, const struct survey *s) {
    if (!job->changes_definitions && !s->subjects_differ) return NULL;
    for (unsigned i = 0; i < job->part_count; i++) {
        struct search_shard_state state;
        if (search_shard_state_read(&state, buf_slice(&job->parts[2 * job->part_count + i].reply)) &&
            state.items && state.items != s->newest.items &&
            search_version_origin(state.version) != search_version_origin(s->newest.version))
            return shard_of(job, i);
    }
    return NULL;
}

static void refuse_unrelated(struct search_job *job, const char *name, const char *other) {
    if (job->wait.tries < UNRELATED_TRIES) {
        search_job_repeat(job, DEFINITIONS_DIFFER);
        return;
    }
    resp_errorf(search_job_writer(job),
                "ERR the shards '%s' and '%s' have unrelated search definitions. Send _FT.SYNC RESET to each "
                "server that is to drop its own",
                name, other);
    search_job_finish(job);
}

static void on_repaired(struct search_job *job) {
    if (!search_job_handle_error(job)) search_job_repeat(job, DEFINITIONS_DIFFER);
}

/* False also for a shard of release 0.3, which replies with an error. */
static bool have_one_catalog(const struct search_job *job) {
    struct search_shard_state state = {0};
    for (unsigned i = 0; i < job->check_count; i++) {
        uint64_t digest = state.digest;
        if (!search_shard_state_read(&state, buf_slice(&job->parts[job->part_count + i].reply)) ||
            (i && state.digest != digest))
            return false;
    }
    return true;
}

static void check_states(struct search_job *job) {
    if (job->is_brief && !have_one_catalog(job)) {
        job->is_brief = false;
        job->begin(job);
        return;
    }
    struct survey s = {.checks_slots = !map_of(job)->is_pool};
    for (unsigned i = 0; i < job->part_count; i++) {
        struct search_shard_state before, after;
        if (!read_state(job, job->part_count + i, &before) ||
            !read_state(job, 2 * job->part_count + i, &after))
            return;
        add_to_survey(&s, job, i, &before, &after);
    }
    const struct topology_shard *unrelated = find_unrelated(job, &s);
    if (s.is_unsettled || (s.checks_slots && s.slots != slot_digest_below(SLOTS_COUNT)))
        search_job_repeat(job, SLOTS_DIFFER);
    else if (unrelated)
        refuse_unrelated(job, unrelated->name, map_of(job)->shards[s.newest_shard].name);
    else if (definitions_agree(job, &s))
        job->next(job);
    else if (s.catalogs_differ)
        search_job_copy_catalog(job, s.newest_shard, on_repaired);
    else
        search_job_repeat(job, DEFINITIONS_DIFFER);
}

/* --- rounds --- */

static bool is_long_read(const struct search_job *job) {
    return job->may_block && !(job->spec->flags & COMMAND_WRITE);
}

/* A failover may lose a reply, but a server that keeps losing them does not work. */
static void note_work(struct search_job *job) {
    bool is_lost = false;
    for (unsigned i = 0; i < job->part_count; i++) {
        struct slice reply = buf_slice(&job->parts[i].reply);
        is_lost |= resp_is_error(reply, ERROR_REPLY_LOST) || resp_is_error(reply, ERROR_CLUSTERDOWN);
    }
    if (!is_lost || job->losses++ < EXCUSED_LOSSES)
        job->wait.since_us += io_now_us(job->thread->io) - job->asked_us;
}

static bool on_round(struct gather *g) {
    struct search_job *job = g->owner;
    size_t bytes = (g->part_count + g->check_count) * sizeof(*g->parts);
    free_parts(job);
    job->parts = memcpy(mem_alloc(bytes), g->parts, bytes);
    memset(g->parts, 0, bytes);
    job->part_count = g->part_count;
    job->check_count = g->check_count;
    if (job->may_block && job->whole->client) gather_end_wait(job->whole->client);
    if (g->check_count && is_long_read(job)) note_work(job);
    run_step(job, g->check_count ? check_states : job->next);
    return false;
}

static void send_round(struct search_job *job, struct gather_round round, struct search_message message,
                       search_job_step *next) {
    int count = message.count + (message.carries ? job->argc : 0);
    struct slice *words = mem_alloc(((size_t)count + 1) * sizeof(*words));
    struct buf text = {0};
    for (int i = 0; i < count; i++)
        words[i] = i < message.count ? message.words[i] : job->argv[i - message.count];
    if (message.suffix) words[count++] = slice_of(message.suffix);
    backend_append_words(&text, words, count);
    mem_free(words);

    round.text = buf_slice(&text);
    round.tells_share = true;
    round.is_private = job->may_block;
    round.is_long = round.check.len && is_long_read(job);
    job->asked_us = io_now_us(job->thread->io);
    job->next = next;
    gather_round(job->whole, &round, on_round, job);
    buf_deinit(&text);
}

void search_job_ask_all(struct search_job *job, struct search_message message, search_job_step *next) {
    struct buf check = {0};
    backend_append_words(
        &check,
        (struct slice[]){SLICE("_FT.PARTIAL"), slice_of(job->is_brief ? "BRIEF" : "STATE"), job->index},
        job->index.ptr ? 3 : 2);
    send_round(job, (struct gather_round){.check = buf_slice(&check), .budget = job->budget}, message, next);
    buf_deinit(&check);
}

void search_job_ask(struct search_job *job, uint16_t shard, struct search_message message,
                    search_job_step *next) {
    send_round(job, (struct gather_round){.to_one = shard != TOPOLOGY_NONE, .shard = shard}, message, next);
}

void search_job_ask_every_server(struct search_job *job, struct search_message message,
                                 search_job_step *next) {
    send_round(job, (struct gather_round){.to_every_server = true}, message, next);
}

static void on_dumped(struct search_job *job) {
    const struct slice words[] = {SLICE("_FT.SYNC"), resp_first_token(buf_slice(&job->parts[0].reply)).text,
                                  job->defined};
    bool names_index = job->defined.ptr && job->after_copy != on_repaired;
    if (search_job_error(job).len)
        job->after_copy(job);
    else
        send_round(job, (struct gather_round){.as_proxy = true},
                   (struct search_message){.words = words, .count = 2 + names_index}, job->after_copy);
}

void search_job_copy_catalog(struct search_job *job, uint16_t from, search_job_step *next) {
    const struct slice words[] = {SLICE("_FT.PARTIAL"), SLICE("CATALOG")};
    job->after_copy = next;
    job->may_block = true; /* a server may hold a write */
    send_round(job, (struct gather_round){.to_one = true, .shard = from, .as_proxy = true},
               (struct search_message){.words = words, .count = 2}, on_dumped);
}
