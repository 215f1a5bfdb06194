/* A CONFIG that concerns both sides asks the shards first, in one go; when all of them agree the config
 * context does its part. So an error of a server leaves the proxy as it was. */
#include "proxy/commands/local/config.h"
#include "commands/command_ids.h"
#include "common/base/log.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/version.h"
#include "common/conf/conf_changes.h"
#include "common/conf/conf_info.h"
#include "common/kernels/glob.h"
#include "common/resp/resp_reply.h"
#include "proxy/cache/hot_cache.h"
#include "proxy/clients/clients.h"
#include "proxy/clients/deferred.h"
#include "proxy/commands/fanout/gather.h"
#include "proxy/commands/fanout/shared_change.h"
#include "proxy/commands/stats/metrics.h"
#include "proxy/regional/regional.h"
#include "proxy/servers/backend.h"
#include "proxy/servers/map/publisher.h"
#include "proxy/servers/pool/ring_change.h"
#include "proxy/topology/map_lines.h"
#include "proxy/users/access.h"
#include "proxy/users/internal_login.h"
#include <stdlib.h>
#include <sys/stat.h>

#define FILES_US 1000000 /* between two looks at certificates */

/* --- what came of a change goes to all threads: settings first, then the map --- */

static void take_settings(struct commands *c, struct proxy_settings *fresh) {
    thread_set(c->thread, fresh);
    servers_set(c->servers);
    access_set(c->clients);
    clients_set(c->clients);
    hot_cache_set(c->clients);
    regional_set(c->clients);
}

struct change {
    struct proposal proposal;
    struct topology *map; /* owned, until it is applied */
    void (*done)(void *owner);
    void *owner;
};

static bool apply(struct proposal *p, struct topology **next) {
    struct change *change = LIST_OWNER(p, struct change, proposal);
    const struct topology *old = *next;
    topology_follow(change->map, old);
    *next = change->map;
    change->map = NULL;
    topology_return(&old);
    return true;
}

static void known(struct proposal *p) {
    struct change *change = LIST_OWNER(p, struct change, proposal);
    const struct topology *unused = change->map;
    topology_return(&unused);
    if (change->done) change->done(change->owner);
    mem_free_sized(change, sizeof(*change));
}

/* `done` (NULL: nobody waits) is called when all threads have it. */
static void propose_map(struct servers *s, const struct topology *configured, void (*done)(void *owner),
                        void *owner) {
    struct change *change = mem_zalloc(sizeof(*change));
    change->proposal.apply = apply;
    change->proposal.known = known;
    change->map = topology_copy(configured);
    change->done = done;
    change->owner = owner;
    publisher_propose(s, &change->proposal);
}

struct job {
    struct crew_call call;
    struct request *whole;
    uint16_t id; /* of the command */
    uint8_t proto;
    bool hides_passwords; /* see internal_login.h */
    struct slice *words;  /* owned, with their bytes: patterns, or names and values, for the config context */
    int count;
    struct buf shards;            /* what a server said */
    struct buf reply;             /* what the config context said */
    struct buf map;               /* and of the map's options */
    bool remaps;                  /* the map is another one */
    struct proxy_settings *fresh; /* refcounted; NULL: nothing changed */
};

static void job_free(struct job *job) {
    mem_free(job->words);
    buf_deinit(&job->shards);
    buf_deinit(&job->reply);
    buf_deinit(&job->map);
    proxy_settings_return(&job->fresh);
    mem_free_sized(job, sizeof(*job));
}

static struct job *job_new(const struct client *c, const struct command_spec *spec, const struct slice *words,
                           int count) {
    struct job *job = mem_zalloc(sizeof(*job));
    job->id = spec->id;
    job->proto = c->out.writer.proto;
    job->hides_passwords = internal_login_is_hidden(c);
    job->words = slices_copy(words, count);
    job->count = count;
    return job;
}

/* --- at the config context --- */

static void set_failed(struct resp_writer *reply, struct slice name, const char *why) {
    resp_errorf(reply, "ERR CONFIG SET failed (possibly related to argument '%.*s') - %s",
                (int)(name.len < 128 ? name.len : 128), name.ptr, why);
}

/* Puts the pairs that make the map before the others. Their number in words; -1: one is there twice. */
static int map_pairs_first(struct slice *words, int count) {
    int first = 0;
    for (int i = 0; i < count; i += 2) {
        if (!map_lines_known(words[i])) continue;
        for (int k = 0; k < first; k += 2)
            if (words[k].len == words[i].len && strncasecmp(words[k].ptr, words[i].ptr, words[k].len) == 0)
                return -1;
        struct slice name = words[i], value = words[i + 1];
        memmove(words + first + 2, words + first, (size_t)(i - first) * sizeof(*words));
        words[first] = name;
        words[first + 1] = value;
        first += 2;
    }
    return first;
}

static void save_passwords(struct config_context *config_ctx, const struct job *job) {
    bool sets_one = false;
    for (int i = 0; i < job->count; i += 2)
        sets_one |= slice_is(job->words[i], "requirepass") || slice_is(job->words[i], "requirepass-next");
    if (!sets_one) return;
    conf_save_passwords(config_ctx->conf, config_ctx->files);
    if (conf_file(config_ctx->conf) == NULL)
        log_warning(config_ctx->log,
                    "This proxy has no configuration file, so a restart drops its new password");
}

/* Looks ahead at the options that change a key's homes. conf_set reports those that are not valid. */
static bool pool_may_change(struct commands *c, const struct job *job, const struct topology *fresh,
                            struct conf_error *err) {
    struct proxy_options next = *c->config_ctx->options;
    bool changes = fresh != NULL;
    if (fresh) next.map = (struct topology *)(uintptr_t)fresh;
    next.pool_read_quorum = next.pool_write_quorum = 1;
    for (const struct slice *word = job->words; word < job->words + job->count; word += 2) {
        int64_t number;
        if (!num_parse_int64(word[1].ptr, word[1].len, &number)) number = 0;
        if (slice_is(*word, "pool-distribution"))
            next.pool_distribution = slice_is(word[1], "ketama") ? RING_KETAMA : RING_XXHASH;
        else if (slice_is(*word, "pool-points") && number > 0 && number <= UINT16_MAX)
            next.pool_points = (int)number;
        else if (slice_is(*word, "pool-copies") && number > 0 && number <= RING_COPIES_MAX)
            next.pool_copies = (int)number;
        else
            continue;
        changes = true;
    }
    return !changes || !proxy_options_check(&next, err) || ring_change_is_safe(c->servers, &next, err);
}

/* All or nothing: the map is made first, which changes nothing yet. */
static void config_ctx_set(struct commands *c, struct job *job, struct resp_writer *reply) {
    struct config_context *config_ctx = c->config_ctx;
    struct slice about = job->words[0];
    struct conf_error err = {{0}};
    uint32_t errors = reply->error_count;
    int of_map = map_pairs_first(job->words, job->count);
    if (of_map < 0) {
        set_failed(reply, about, "duplicate parameter");
        return;
    }
    const struct topology *was = config_ctx->options->map, *fresh = NULL;
    if (of_map) {
        struct proxy_options next = *config_ctx->options;
        fresh = next.map = map_lines_set(was, job->words, of_map, &about, &err);
        if (fresh == NULL || !proxy_options_check(&next, &err)) {
            set_failed(reply, about, err.text);
            topology_return(&fresh);
            return;
        }
    }
    if (!pool_may_change(c, job, fresh, &err))
        set_failed(reply, about, err.text);
    else if (job->count > of_map)
        conf_set(config_ctx->conf, job->words + of_map, job->count - of_map,
                 (struct conf_caller){.files = config_ctx->files}, reply);
    else
        resp_ok(reply);
    if (reply->error_count != errors) {
        topology_return(&fresh);
        return;
    }
    /* The empty lines that CONFIG GET shows must not replace the map that the sentinels have sent. */
    if (fresh && config_ctx->options->sentinels && topology_shards(fresh) == 0 && topology_shards(was) == 0)
        topology_return(&fresh);
    if (fresh) {
        config_ctx->options->map = (struct topology *)(uintptr_t)fresh;
        config_ctx->options->map_was_set = job->remaps = true;
        log_notice(config_ctx->log, "CONFIG SET has changed the map: %u shards own %u slots",
                   topology_shards(fresh), topology_slots_owned(fresh));
        topology_return(&was);
    }
    proxy_options_apply_log(config_ctx->options, config_ctx->log);
    save_passwords(config_ctx, job);
    job->fresh = proxy_settings_take(config_ctx->options);
}

static bool only_reads(const struct job *job) {
    return job->id == CMD_CONFIG_GET || job->id == CMD_CONFIG_INFO;
}

/* The options that make the map, as far as they are asked for. */
static void config_ctx_get_map(const struct config_context *config_ctx, const struct job *job,
                               struct resp_writer *reply) {
    struct resp_deferred header = resp_deferred(reply);
    size_t pairs = 0;
    for (size_t i = 0; map_lines_name(i); i++) {
        const char *name = map_lines_name(i);
        struct buf value = {0};
        bool asked = false;
        for (int k = 0; k < job->count; k++)
            asked = asked || glob_match(job->words[k].ptr, job->words[k].len, name, strlen(name), true);
        if (!asked) continue;
        pairs++;
        if (job->id == CMD_CONFIG_INFO) {
            conf_info_write(&(struct conf_option){.name = name, .kind = CONF_LINE, .flags = CONF_MULTI_ARG},
                            name, reply);
            continue;
        }
        map_lines_print(config_ctx->options->map, name, "", " ", &value);
        resp_bulk_cstr(reply, name);
        resp_bulk(reply, buf_cstr(&value), value.len ? value.len - 1 : 0);
        buf_deinit(&value);
    }
    resp_deferred_fill(reply, header, job->id == CMD_CONFIG_INFO ? RESP_ARRAY : RESP_MAP, pairs);
}

static void ask_config_ctx(struct commands *c, struct job *job) {
    struct config_context *config_ctx = c->config_ctx;
    struct resp_writer reply;
    resp_writer_init(&reply, &c->thread->pool);
    reply.proto = job->proto;
    if (job->id == CMD_CONFIG_RESETSTAT)
        resp_ok(&reply);
    else if (config_ctx == NULL)
        resp_error(&reply, "ERR this proxy's configuration cannot be reached");
    else if (job->id == CMD_CONFIG_GET)
        conf_get_reply(config_ctx->conf, job->words, job->count, &reply);
    else if (job->id == CMD_CONFIG_INFO)
        conf_info_reply(config_ctx->conf, job->words, job->count, &reply);
    else if (job->id == CMD_CONFIG_SET)
        config_ctx_set(c, job, &reply);
    else
        conf_rewrite(config_ctx->conf, config_ctx->files, false, &reply);
    resp_writer_move(&reply, &job->reply);
    if (only_reads(job) && config_ctx) config_ctx_get_map(config_ctx, job, &reply);
    resp_writer_move(&reply, &job->map);
    resp_writer_deinit(&reply);
}

static bool visit(void *member, struct crew_call *call) {
    struct commands *c = member;
    struct job *job = LIST_OWNER(call, struct job, call);
    if (job->id == CMD_CONFIG_RESETSTAT) metrics_reset(c);
    if (c->thread->index == 0) ask_config_ctx(c, job);
    if (job->fresh) take_settings(c, job->fresh);
    return true;
}

/* Empties the secret values in a reply of CONFIG GET. */
static void hide_passwords(const struct proxy_options *conf, struct buf *reply) {
    struct buf shown = {0};
    struct resp_token head, name, value;
    const char *at = reply->ptr, *end = at + reply->len;
    if (!resp_token_next(&at, end, &head) || !strchr("*%", head.type)) return;
    const char *from = reply->ptr;
    while (resp_token_next(&at, end, &name)) {
        const char *start = at, *peek = at;
        if (!resp_token_next(&peek, end, &value) || !resp_value_skip(&at, end)) break;
        if (!internal_login_hides_option(conf, name.text, value.text)) continue;
        buf_append(&shown, from, (size_t)(start - from));
        buf_append_str(&shown, "$0\r\n\r\n");
        from = at;
    }
    buf_append(&shown, from, (size_t)(end - from));
    buf_deinit(reply);
    *reply = shown;
}

/* The config context's pairs, then those of the servers whose names the proxy does not own. An empty
 * reply would say that there is no such option, which only a server can know. */
static void merge_pairs(const struct job *job, struct buf *out) {
    const struct buf *parts[] = {&job->reply, &job->map, &job->shards};
    struct buf body = {0};
    uint64_t pairs = 0;
    for (unsigned i = 0; i < 3; i++) {
        for (struct slice value = {0}; resp_next_element(buf_slice(parts[i]), &value);) {
            struct slice name = value;
            if (!strchr("+$", name.ptr[0]) || !resp_next_element(buf_slice(parts[i]), &value)) break;
            if (parts[i] == &job->shards && proxy_option_known(resp_first_token(name).text)) continue;
            buf_append(&body, name.ptr, name.len + value.len);
            pairs++;
        }
    }
    if (pairs == 0 && merge_is_outage(&job->shards))
        buf_append_slice(out, buf_slice(&job->shards));
    else
        buf_printf(out, job->proto == 3 ? "%%%llu\r\n" : "*%llu\r\n",
                   (unsigned long long)(job->proto == 3 ? pairs : pairs * 2));
    buf_append_slice(out, buf_slice(&body));
    buf_deinit(&body);
}

struct description {
    struct slice name, map;
};

static int by_name(const void *left, const void *right) {
    const struct description *a = left, *b = right;
    return slice_cmp(a->name, b->name);
}

/* The same for the maps of CONFIG INFO, which are sorted by their first value, the name. */
static void merge_descriptions(const struct job *job, struct buf *out) {
    const struct buf *parts[] = {&job->reply, &job->map, &job->shards};
    struct buf all = {0};
    for (unsigned i = 0; i < 3; i++) {
        for (struct slice map = {0}; resp_next_element(buf_slice(parts[i]), &map);) {
            struct slice name = {0};
            if (!resp_next_element(map, &name)) break; /* the first field's own name */
            if (!resp_next_element(map, &name)) break;
            struct description one = {resp_first_token(name).text, map};
            if (parts[i] != &job->shards || !proxy_option_known(one.name))
                buf_append(&all, &one, sizeof(one));
        }
    }
    struct description *list = (void *)all.ptr;
    size_t count = all.len / sizeof(*list);
    if (count) qsort(list, count, sizeof(*list), by_name);
    buf_printf(out, "*%zu\r\n", count);
    for (size_t i = 0; i < count; i++)
        buf_append_slice(out, list[i].map);
    buf_deinit(&all);
}

static void finish(void *owner) {
    struct job *job = owner;
    struct thread *t = job->call.origin;
    if (job->id == CMD_CONFIG_GET)
        merge_pairs(job, &job->whole->reply);
    else if (job->id == CMD_CONFIG_INFO)
        merge_descriptions(job, &job->whole->reply);
    else
        buf_append_slice(&job->whole->reply, buf_slice(&job->reply));
    if (job->id == CMD_CONFIG_GET && job->hides_passwords) hide_passwords(t->conf, &job->whole->reply);
    deferred_finish(t, job->whole);
    job_free(job);
}

static void done(struct crew_call *call) {
    struct job *job = LIST_OWNER(call, struct job, call);
    if (job->remaps && !call->origin->closing)
        propose_map(call->origin->members[CREW_SERVERS], job->fresh->o.map, finish, job);
    else
        finish(job);
}

static void to_config_ctx(struct thread *t, struct job *job) {
    if (job->id == CMD_CONFIG_SET || job->id == CMD_CONFIG_RESETSTAT)
        crew_visit_all(t, &job->call, CREW_COMMANDS, visit, done);
    else
        crew_visit(t, 0, &job->call, CREW_COMMANDS, visit, done);
}

/* --- both sides --- */

/* The shards have answered. For GET one answer is enough, or else an error; the others want all of them. */
static bool shards_answered(struct gather *g) {
    struct job *job = g->owner;
    job->whole = g->whole;
    unsigned refused = 0;
    for (unsigned i = 0; i < g->part_count; i++) {
        struct buf *reply = &g->parts[i].reply;
        bool error = merge_is_error(reply);
        refused += error;
        if (!only_reads(job) || error || job->shards.len) continue;
        job->shards = *reply;
        *reply = (struct buf){0};
    }
    bool can_answer = job->id == CMD_CONFIG_GET || job->shards.len; /* older servers lack CONFIG INFO */
    if (refused && !can_answer) {
        gather_merge(g, &g->whole->reply);
        job_free(job);
        return true;
    }
    if (refused && refused == g->part_count) buf_append_slice(&job->shards, buf_slice(&g->parts[0].reply));
    if (g->clients->thread->closing) {
        job_free(job);
        return true;
    }
    to_config_ctx(g->clients->thread, job);
    return false;
}

static void ask_both(struct client *c, const struct command_spec *spec, const struct slice *foreign,
                     int count, struct job *job) {
    struct buf text = {0};
    if (count == 0 && spec->id != CMD_CONFIG_RESETSTAT) {
        job->whole = deferred_create(c, spec);
        to_config_ctx(c->thread, job);
        return;
    }
    struct slice *words = mem_alloc(((size_t)count + 2) * sizeof(*words));
    words[0] = SLICE("CONFIG");
    words[1] = spec->id == CMD_CONFIG_GET    ? SLICE("GET")
               : spec->id == CMD_CONFIG_INFO ? SLICE("INFO")
               : spec->id == CMD_CONFIG_SET  ? SLICE("SET")
                                             : SLICE("RESETSTAT");
    if (count) memcpy(words + 2, foreign, (size_t)count * sizeof(*words));
    backend_append_words(&text, words, count + 2);
    shared_change_send(c, spec, buf_slice(&text), false, job ? shards_answered : NULL, job);
    mem_free(words);
    buf_deinit(&text);
}

static bool is_pattern(struct slice word) {
    for (size_t i = 0; i < word.len; i++)
        if (strchr("*?[\\", word.ptr[i])) return true;
    return false;
}

/* A pattern concerns both; a name its owner. */
static void run_get(struct client *c, const struct command_spec *spec, const struct slice *argv, int argc) {
    struct slice *foreign = mem_alloc((size_t)argc * sizeof(*foreign));
    int count = 0;
    for (int i = 2; i < argc; i++)
        if (is_pattern(argv[i]) || !proxy_option_known(argv[i])) foreign[count++] = argv[i];
    ask_both(c, spec, foreign, count, job_new(c, spec, argv + 2, argc - 2));
    mem_free(foreign);
}

static void run_set(struct client *c, const struct command_spec *spec, const struct slice *argv, int argc) {
    if (argc % 2) {
        client_reply_error(c, "ERR wrong number of arguments for 'config|set' command");
        return;
    }
    struct slice *own = mem_alloc(2 * (size_t)argc * sizeof(*own)), *foreign = own + argc;
    int own_count = 0, count = 0;
    for (int i = 2; i < argc; i += 2) {
        struct slice *to = proxy_option_known(argv[i]) ? own + own_count : foreign + count;
        to[0] = argv[i];
        to[1] = argv[i + 1];
        *(to == own + own_count ? &own_count : &count) += 2;
    }
    ask_both(c, spec, foreign, count, own_count ? job_new(c, spec, own, own_count) : NULL);
    mem_free(own);
}

/* --- servers alone --- */

/* How many words at the end say so; 0: none. */
static int shard_words(const struct command_spec *spec, const struct slice *argv, int argc) {
    if (spec->parent != CMD_CONFIG || argc < 3) return 0;
    bool set = spec->id == CMD_CONFIG_SET; /* its names and values are in pairs */
    if (slice_is(argv[argc - 1], "SHARD") && (!set || argc % 2 == 1))
        return argc == 3 && spec->arity == -3 ? 0 : 1;
    int least = spec->arity < 0 ? -spec->arity : spec->arity; /* words before it */
    if (argc < least + 2 || !slice_is(argv[argc - 2], "SHARD") || (set && argc % 2)) return 0;
    struct slice name = argv[argc - 1]; /* or the value of the option of that name, which has several words */
    return set && (name.len == 0 || memchr(name.ptr, ' ', name.len)) ? 0 : 2;
}

bool config_is_for_shards(const struct command_spec *spec, const struct slice *argv, int argc) {
    return shard_words(spec, argv, argc) > 0;
}

static bool merge_without_passwords(struct gather *g) {
    gather_merge(g, &g->whole->reply);
    hide_passwords(g->clients->thread->conf, &g->whole->reply);
    return true;
}

static void ask_shards(struct client *c, const struct command_spec *spec, const struct slice *argv, int argc,
                       const struct slice *name) {
    struct buf text = {0};
    bool (*finished)(struct gather *) =
        spec->id == CMD_CONFIG_GET && internal_login_is_hidden(c) ? merge_without_passwords : NULL;
    if (name) {
        uint16_t shard = topology_shard_named(c->servers->map, *name);
        if (shard == TOPOLOGY_NONE) {
            resp_errorf(client_reply_begin(c), "ERR there is no shard '%.*s'",
                        (int)(name->len < TOPOLOGY_NAME_MAX ? name->len : TOPOLOGY_NAME_MAX), name->ptr);
            client_reply_end(c);
            return;
        }
        gather_one_more(deferred_create(c, spec), shard, argv, argc, finished, NULL);
        return;
    }
    backend_append_words(&text, argv, argc);
    shared_change_send(c, spec, buf_slice(&text), true, finished, NULL);
    buf_deinit(&text);
}

void config_run(struct client *c, const struct command_spec *spec, const struct slice *argv, int argc) {
    int extra = shard_words(spec, argv, argc);
    if (spec->id == CMD_CONFIG_SET && internal_login_refuses_options(c, argv, argc - extra, extra > 0))
        return;
    if (extra) {
        ask_shards(c, spec, argv, argc - extra, extra == 2 ? &argv[argc - 1] : NULL);
        return;
    }
    switch (spec->id) {
    case CMD_CONFIG_INFO:
    case CMD_CONFIG_GET: run_get(c, spec, argv, argc); break;
    case CMD_CONFIG_SET: run_set(c, spec, argv, argc); break;
    default: ask_both(c, spec, NULL, 0, job_new(c, spec, NULL, 0)); break;
    }
}

/* --- loaded again --- */

struct reload {
    struct crew_call call;
    struct proxy_settings *fresh;
    bool remaps;
};

static bool reload_visit(void *member, struct crew_call *call) {
    struct commands *c = member;
    if (!c->thread->closing) take_settings(c, LIST_OWNER(call, struct reload, call)->fresh);
    return true;
}

static void reload_done(struct crew_call *call) {
    struct reload *reload = LIST_OWNER(call, struct reload, call);
    if (!call->origin->closing && reload->remaps)
        propose_map(call->origin->members[CREW_SERVERS], reload->fresh->o.map, NULL, NULL);
    proxy_settings_return(&reload->fresh);
    mem_free_sized(reload, sizeof(*reload));
}

/* All threads take the options as they are now, and the map that was configured. */
static void spread(struct commands *c, bool remaps) {
    struct reload *reload = mem_zalloc(sizeof(*reload));
    reload->fresh = proxy_settings_take(c->config_ctx->options);
    reload->remaps = remaps;
    crew_visit_all(c->thread, &reload->call, CREW_COMMANDS, reload_visit, reload_done);
}

/* The file may have turned TLS on, so there may be no context yet. */
static void end_tls_changes(struct config_context *config_ctx) {
    struct conf_error err;
    if (!tls_end_changes(&config_ctx->options->tls, &err) ||
        !proxy_options_encrypt(config_ctx->options, &err))
        log_warning(config_ctx->log, "TLS goes on with the certificates from before: %s", err.text);
}

/* Returns whether the file has changed. */
static bool follow_logins(struct config_context *config_ctx) {
    static const char *const names[] = {"server-user",       "server-password", "sentinel-user",
                                        "sentinel-password", "requirepass",     "requirepass-next",
                                        "server-tls",        "sentinel-tls",    "tls-cert-file",
                                        "tls-key-file",      "tls-ca-cert-file"};
    const char *path = conf_file(config_ctx->conf);
    struct stat file;
    if (!__atomic_load_n(&config_ctx->is_replaced, __ATOMIC_RELAXED) || path == NULL ||
        stat(path, &file) != 0)
        return false;
    int64_t changed_ns = file.st_ctim.tv_sec * 1000000000 + file.st_ctim.tv_nsec;
    if (changed_ns == config_ctx->file_changed_ns) return false;
    config_ctx->file_changed_ns = changed_ns;
    struct proxy_options options = {0};
    struct buf text = {0};
    struct conf_error err;
    struct conf *conf = conf_create("Torc " TORC_VERSION, config_ctx->log);
    proxy_options_register(&options, conf);
    bool is_loaded = conf_load(conf, config_ctx->files, config_ctx->argc, config_ctx->argv, &text);
    if (!is_loaded) log_warning(config_ctx->log, "The logins were not loaded again: %s", buf_cstr(&text));
    tls_begin_changes(&config_ctx->options->tls);
    for (size_t i = 0; is_loaded && i < CONF_COUNT(names); i++) {
        buf_clear(&text);
        conf_print(conf, names[i], &text);
        (void)conf_assign(config_ctx->conf, names[i], buf_cstr(&text), &err); /* the load has checked it */
    }
    end_tls_changes(config_ctx);
    buf_deinit(&text);
    proxy_options_deinit(&options);
    conf_destroy(&conf);
    return is_loaded;
}

void config_tend(struct commands *c, int64_t now_us) {
    if (c->config_ctx == NULL || now_us - c->files_us < FILES_US) return;
    c->files_us = now_us;
    bool has_certificates = tls_look_at_files(&c->config_ctx->options->tls);
    if (follow_logins(c->config_ctx) || has_certificates) spread(c, false);
}

/* Takes over what the file says; the map is moved. Returns false if a fixed option stays as it was. */
static bool take_over(struct commands *c, struct conf *loaded, struct proxy_options *options,
                      bool (*is_unused)(const struct commands *c, const char *name)) {
    struct config_context *config_ctx = c->config_ctx;
    bool is_complete = true;
    struct topology *map = config_ctx->options->map;
    struct conf_error err;
    struct buf was = {0}, is = {0};
    tls_begin_changes(&config_ctx->options->tls);
    for (size_t i = 0; proxy_option_at(i); i++) {
        const struct conf_option *option = proxy_option_at(i);
        buf_clear(&was);
        buf_clear(&is);
        if (!conf_print(config_ctx->conf, option->name, &was) || !conf_print(loaded, option->name, &is))
            continue;
        if (slice_eq(buf_slice(&was), buf_slice(&is))) continue;
        bool is_fixed = option->flags & CONF_IMMUTABLE && !(is_unused && is_unused(c, option->name));
        is_complete &= !is_fixed;
        if (is_fixed)
            log_warning(config_ctx->log, "The option '%s' changes with a restart only (SIGUSR2)",
                        option->name);
        else if (!conf_assign(config_ctx->conf, option->name, buf_cstr(&is), &err))
            log_warning(config_ctx->log, "The option '%s' stays as it was: %s", option->name, err.text);
        else
            log_notice(config_ctx->log, "The option '%s' has changed", option->name);
    }
    conf_take_password_files(config_ctx->conf, loaded);
    end_tls_changes(config_ctx);
    config_ctx->options->maxclients = proxy_options_clients(config_ctx->options->maxclients);
    config_ctx->options->map = options->map;
    config_ctx->options->map_was_set = false;
    options->map = map;
    proxy_options_apply_log(config_ctx->options, config_ctx->log);
    buf_deinit(&was);
    buf_deinit(&is);
    return is_complete;
}

bool config_reload_from(struct commands *c, const struct conf_files *files,
                        bool (*is_unused)(const struct commands *c, const char *name)) {
    struct config_context *config_ctx = c->config_ctx;
    bool is_complete = true;
    struct proxy_options options = {0};
    struct buf message = {0};
    struct conf_error err;
    struct conf *conf = conf_create("Torc " TORC_VERSION, config_ctx->log);
    proxy_options_register(&options, conf);
    if (!conf_load(conf, files, config_ctx->argc, config_ctx->argv, &message)) {
        log_warning(config_ctx->log, "The configuration was not loaded again: %s", buf_cstr(&message));
    } else if (!proxy_options_check(&options, &err) || !ring_change_is_safe(c->servers, &options, &err)) {
        log_warning(config_ctx->log, "The configuration was not loaded again: %s", err.text);
    } else if (options.map->is_pool != config_ctx->options->map->is_pool) {
        log_warning(config_ctx->log,
                    "The configuration was not loaded again: slots become a pool, or a pool slots, "
                    "with a restart only (SIGUSR2)");
    } else {
        /* A file without shards must not replace the map that the sentinels have sent. */
        bool remaps = topology_shards(options.map) || topology_shards(config_ctx->options->map);
        is_complete = take_over(c, conf, &options, is_unused);
        const struct topology *map = remaps ? config_ctx->options->map : c->servers->map;
        if (map->is_pool)
            log_notice(config_ctx->log, "The configuration was loaded again: a pool of %u servers",
                       topology_shards(map));
        else
            log_notice(config_ctx->log, "The configuration was loaded again: %u shards own %u slots",
                       topology_shards(map), topology_slots_owned(map));
        spread(c, remaps);
    }
    buf_deinit(&message);
    proxy_options_deinit(&options);
    conf_destroy(&conf);
    return is_complete;
}

void config_reload(struct commands *c) {
    config_reload_from(c, c->config_ctx->files, NULL);
}
