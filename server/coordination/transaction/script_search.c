/* A held request delays the others on the proxy's connection. So a shard that does not answer is waited for
 * once, and then only asked, until it answers again or has another primary.
 *
 * SCRIPT FLUSH reaches the shards one after another. A server that has been flushed would get the script back
 * from one that has not, so each answer tells how long ago a client last sent the script's text. */
#include "server/coordination/transaction/script_search.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "server/exec/connection_halt.h"
#include "server/script/eval.h"
#include <stdio.h>

#define SEARCH_US 500000
#define RESULT_US 2000000 /* after this time, a request that comes again searches again */
#define PROBE_US  1000000 /* between two questions to a silent shard */
#define TICK_US   5000

struct search {
    struct link link; /* in `running`, while it holds the session */
    struct session *session;
    uint64_t id;
    uint64_t request_hash; /* of the digests that the request names */
    int64_t begun_us;
    struct buf digests;                  /* the missing ones, without separators */
    struct buf awaited;                  /* pointers to the links whose answer is outstanding */
    const struct shard_link *unanswered; /* one that gave none; NULL: all did */
};

struct silent_shard {
    struct link link;
    struct shard_link *to;
    uint64_t epoch;
    int64_t probed_us;
};

static int64_t now_us(const struct script_search *s) {
    return io_now_us(s->parts->io);
}

static struct slice key_of(const struct session *session) {
    return (struct slice){(const char *)&session->id, sizeof(session->id)};
}

/* --- the digests of a request --- */

struct scan {
    struct eval *eval;
    struct buf missing;
    struct map defined;     /* digests of the scripts whose texts an EXEC has before the present command */
    size_t hashed_commands; /* of the EXEC, for `defined` */
    uint64_t hash;
};

static bool names_digests(const struct command_spec *spec) {
    return spec->id == CMD_EVALSHA || spec->id == CMD_EVALSHA_RO || spec->id == CMD_SCRIPT_EXISTS;
}

/* Whether one of the first `count` queued commands brings the script. Texts are hashed only if it matters. */
static bool is_defined_before(struct scan *scan, const struct session *session, size_t count,
                              struct slice digest) {
    char hex[SHA1_HEX_CHARS + 1];
    for (; scan->hashed_commands < count; scan->hashed_commands++) {
        const struct slice *argv;
        int argc;
        unsigned id = session_multi_at(session, scan->hashed_commands, &argv, &argc)->id;
        if (id != CMD_EVAL && id != CMD_EVAL_RO && id != CMD_SCRIPT_LOAD) continue;
        sha1_hex(argv[id == CMD_SCRIPT_LOAD ? 2 : 1], hex);
        map_put(&scan->defined, (struct slice){hex, SHA1_HEX_CHARS}, scan);
    }
    for (size_t i = 0; i < SHA1_HEX_CHARS; i++)
        hex[i] = (char)(digest.ptr[i] | 0x20); /* lower case, which leaves digits as they are */
    return map_get(&scan->defined, (struct slice){hex, SHA1_HEX_CHARS}) != NULL;
}

static void scan_command(struct scan *scan, const struct session *session, size_t index,
                         const struct command_spec *spec, const struct slice *argv, int argc) {
    bool is_list = spec->id == CMD_SCRIPT_EXISTS;
    for (int i = is_list ? 2 : 1; i < (is_list ? argc : 2); i++) {
        if (argv[i].len != SHA1_HEX_CHARS) continue;
        uint64_t head;
        memcpy(&head, argv[i].ptr, sizeof(head));
        scan->hash = scan->hash * 31 + head;
        if (unlikely(!eval_use(scan->eval, argv[i])) && !is_defined_before(scan, session, index, argv[i]))
            buf_append_slice(&scan->missing, argv[i]);
    }
}

static void scan_call(struct scan *scan, const struct call *call) {
    const struct session *session = call->session;
    if (call->spec->id != CMD_EXEC) {
        scan_command(scan, session, 0, call->spec, call->argv, call->argc);
        return;
    }
    if (session->flags & (SESSION_DIRTY_EXEC | SESSION_DIRTY_CAS)) return;
    for (size_t i = 0, count = session_multi_count(session); i < count; i++) {
        const struct slice *argv;
        int argc;
        const struct command_spec *spec = session_multi_at(session, i, &argv, &argc);
        if (unlikely(names_digests(spec))) scan_command(scan, session, i, spec, argv, argc);
    }
}

/* --- silent shards --- */

static struct silent_shard *find_silent(const struct script_search *s, const struct shard_link *to) {
    LIST_EACH(struct silent_shard, shard, &s->silent, link) {
        if (shard->to == to) return shard;
    }
    return NULL;
}

static const struct record_group *group_of(const struct script_search *s, const struct shard_link *to) {
    return record_group(&s->parts->guard->record, slice_of(to->group));
}

static void note_silent(struct script_search *s, struct shard_link *to) {
    const struct record_group *group = group_of(s, to);
    if (group == NULL || find_silent(s, to)) return;
    struct silent_shard *shard = mem_alloc(sizeof(*shard));
    *shard = (struct silent_shard){.to = to, .epoch = group->epoch, .probed_us = now_us(s)};
    list_append(&s->silent, &shard->link);
}

static void end_silence(struct silent_shard *shard) {
    list_remove(&shard->link);
    mem_free_sized(shard, sizeof(*shard));
}

static void tend_silent(struct script_search *s) {
    LIST_EACH(struct silent_shard, shard, &s->silent, link) {
        const struct record_group *group = group_of(s, shard->to);
        if (group == NULL || group->epoch != shard->epoch) {
            end_silence(shard);
        } else if (now_us(s) - shard->probed_us >= PROBE_US) {
            shard->probed_us = now_us(s);
            shard_link_send(shard->to, &(struct message){.type = MESSAGE_FIND_SCRIPTS});
        }
    }
}

/* --- searches --- */

static struct slice id_of(const struct search *search) {
    return (struct slice){(const char *)&search->id, sizeof(search->id)};
}

static struct shard_link **awaited_of(const struct search *search, size_t *count) {
    *count = search->awaited.len / sizeof(struct shard_link *);
    return (struct shard_link **)(void *)search->awaited.ptr;
}

/* NULL if the search does not wait for this link. */
static struct shard_link **find_awaited(const struct search *search, const struct shard_link *to) {
    size_t count;
    struct shard_link **awaited = awaited_of(search, &count);
    for (size_t i = 0; i < count; i++)
        if (awaited[i] == to) return &awaited[i];
    return NULL;
}

static void stop_awaiting(struct search *search, struct shard_link **entry) {
    size_t count;
    struct shard_link **awaited = awaited_of(search, &count);
    *entry = awaited[count - 1];
    search->awaited.len -= sizeof(struct shard_link *);
}

static void ask(const struct search *search, struct shard_link *to) {
    shard_link_send(to, &(struct message){.type = MESSAGE_FIND_SCRIPTS,
                                          .id = id_of(search),
                                          .body = buf_slice(&search->digests)});
}

static void search_destroy(struct script_search *s, struct search *search) {
    map_remove(&s->by_session, key_of(search->session));
    list_remove(&search->link);
    buf_deinit(&search->digests);
    buf_deinit(&search->awaited);
    mem_free_sized(search, sizeof(*search));
}

static void search_begin(struct script_search *s, struct session *session, const struct scan *scan) {
    const struct guard *g = s->parts->guard;
    struct search *search = mem_alloc(sizeof(*search));
    *search = (struct search){
        .session = session, .id = ++s->counter, .request_hash = scan->hash, .begun_us = now_us(s)};
    buf_append_slice(&search->digests, buf_slice(&scan->missing));
    list_append(&s->running, &search->link);
    map_put(&s->by_session, key_of(session), search);
    tend_silent(s);
    for (const struct record_group *group = g->record.groups;
         group < g->record.groups + g->record.group_count; group++) {
        if (group == g->group && guard_is_primary(g)) continue;
        struct shard_link *to = links_to(&s->links, slice_of(group->name));
        ask(search, to);
        if (find_silent(s, to))
            search->unanswered = to;
        else
            buf_append(&search->awaited, &to, sizeof(struct shard_link *));
    }
}

static bool has_found_all(const struct script_search *s, const struct search *search) {
    for (size_t at = 0; at < search->digests.len; at += SHA1_HEX_CHARS)
        if (!eval_use(s->eval, (struct slice){search->digests.ptr + at, SHA1_HEX_CHARS})) return false;
    return true;
}

static void end_if_done(struct script_search *s, struct search *search) {
    size_t count;
    struct shard_link **awaited = awaited_of(search, &count);
    if (count && !has_found_all(s, search)) {
        if (now_us(s) - search->begun_us < SEARCH_US) return;
        search->unanswered = awaited[0];
        for (size_t i = 0; i < count; i++)
            note_silent(s, awaited[i]);
    }
    list_remove(&search->link);
    exec_resume_held(search->session);
}

/* --- dispatch --- */

static bool is_concerned(const struct command_spec *spec) {
    return names_digests(spec) || spec->id == CMD_EXEC;
}

/* The other commands of a MULTI run beside a NOSCRIPT only if one Redis would not know the script either. */
static struct exec_verdict conclude(struct script_search *s, const struct search *search,
                                    const struct call *call) {
    if (search->unanswered == NULL || call->spec->id != CMD_EXEC) return EXEC_PASS;
    snprintf(s->error, sizeof(s->error),
             "NOSCRIPT No matching script, unless shard %s has it, which does not answer. Please use EVAL. "
             "Nothing was executed",
             search->unanswered->group);
    return exec_refusal(s->error);
}

static struct exec_verdict admit(void *owner, struct call *call) {
    struct script_search *s = owner;
    const struct guard *g = s->parts->guard;
    if (call->session->key_share == KEY_SHARE_UNKNOWN || g->group == NULL ||
        (g->record.group_count == 1 && guard_is_primary(g)))
        return EXEC_PASS;
    struct scan scan = {.eval = s->eval};
    map_init(&scan.defined, 0);
    scan_call(&scan, call);
    if (likely(scan.missing.len == 0 && s->by_session.count == 0 && scan.defined.count == 0))
        return EXEC_PASS;

    struct search *last = map_get(&s->by_session, key_of(call->session));
    bool has_result = last && last->request_hash == scan.hash && now_us(s) - last->begun_us < RESULT_US;
    struct exec_verdict verdict = scan.missing.len == 0 ? EXEC_PASS
                                  : has_result          ? conclude(s, last, call)
                                                        : EXEC_HOLD;
    if (!(call->flags & CALL_PROBE)) {
        if (last) search_destroy(s, last);
        if (verdict.action == EXEC_ACTION_HOLD && exec_halt_wait(call)) verdict = EXEC_TAKE;
        if (verdict.action == EXEC_ACTION_HOLD) search_begin(s, call->session, &scan);
    }
    buf_deinit(&scan.missing);
    map_deinit(&scan.defined);
    return verdict;
}

/* --- messages --- */

void script_search_answer(const struct script_search *s, struct shard_peer *peer, const struct message *m) {
    struct buf body = {0};
    struct map told;
    map_init(&told, 0);
    for (size_t at = 0; at + SHA1_HEX_CHARS <= m->body.len; at += SHA1_HEX_CHARS) {
        const struct eval_script *script =
            eval_use(s->eval, (struct slice){m->body.ptr + at, SHA1_HEX_CHARS});
        if (script == NULL || map_put(&told, (struct slice){script->digest, SHA1_HEX_CHARS}, &told)) continue;
        int64_t age_ms = s->parts->keyspace->now_ms - script->sent_ms;
        fields_put_number(&body, eval_is_loaded(script));
        fields_put_number(&body, age_ms > 0 ? (uint64_t)age_ms : 0);
        fields_put_bytes(&body, script->text);
    }
    peer_send(peer, &(struct message){.type = MESSAGE_SCRIPTS, .id = m->id, .body = buf_slice(&body)});
    map_deinit(&told);
    buf_deinit(&body);
}

static void take_scripts(const struct script_search *s, struct slice body) {
    for (struct fields in = {.rest = body}; in.rest.len;) {
        bool loaded = fields_number(&in, 1);
        int64_t age_ms = (int64_t)fields_number(&in, INT64_MAX);
        struct slice text = fields_bytes(&in);
        if (!in.damaged) eval_adopt(s->eval, text, loaded, age_ms);
    }
}

/* An answer that comes late is dropped, because a SCRIPT FLUSH may have overtaken it. */
static void on_message(void *owner, struct shard_link *from, const struct message *m) {
    struct script_search *s = owner;
    struct silent_shard *silent = find_silent(s, from);
    if (silent) end_silence(silent);
    LIST_EACH(struct search, search, &s->running, link) {
        if (m->type != MESSAGE_SCRIPTS || !slice_eq(id_of(search), m->id)) continue;
        struct shard_link **entry = find_awaited(search, from);
        if (entry) stop_awaiting(search, entry);
        take_scripts(s, m->body);
        return;
    }
}

static void on_loss(void *owner, struct shard_link *to) {
    struct script_search *s = owner;
    LIST_EACH(struct search, search, &s->running, link) {
        struct shard_link **entry = find_awaited(search, to);
        if (entry && group_of(s, to) == NULL)
            stop_awaiting(search, entry); /* its scripts have moved with its slots */
        else if (entry)
            ask(search, to);
    }
}

/* --- the module --- */

static bool is_busy(const struct script_search *s) {
    return s->links.has_input || s->links_wait || !list_empty(&s->running) || !list_empty(&s->silent);
}

static void after_requests(void *self, struct loop *loop) {
    struct script_search *s = self;
    if (likely(!is_busy(s)) || exec_has_yielded(s->parts->exec)) return;
    links_receive(&s->links);
    LIST_FOR(at, next, &s->running) {
        end_if_done(s, LIST_OWNER(at, struct search, link));
    }
    tend_silent(s);
    s->links_wait = links_flush(&s->links);
}

static int64_t next_due_us(void *self, const struct loop *loop) {
    const struct script_search *s = self;
    if (likely(!is_busy(s))) return MODULE_IDLE;
    return s->links.has_input || !list_empty(&s->running) ? TICK_US : PROBE_US / 10;
}

static void session_gone(void *self, struct session *session) {
    struct script_search *s = self;
    struct search *search = s->by_session.count ? map_get(&s->by_session, key_of(session)) : NULL;
    if (search) search_destroy(s, search);
}

static bool is_started(void *self) {
    return ((const struct script_search *)self)->parts != NULL;
}

static bool stop(void *self) {
    return !is_started(self) || links_close(&((struct script_search *)self)->links);
}

void script_search_start(struct script_search *s, const struct transaction_parts *parts, struct eval *eval) {
    if (!parts->keyspace->conf.slotted) return;
    *s = (struct script_search){.parts = parts,
                                .eval = eval,
                                .links = {parts, .on_message = on_message, .on_loss = on_loss, .owner = s}};
    list_init(&s->links.all);
    list_init(&s->running);
    list_init(&s->silent);
    map_init(&s->by_session, 0);
    exec_add_hook(parts->exec, &(struct exec_hook){HOOK_MISSING_SCRIPTS, s, .admit = admit,
                                                   .commands = is_concerned, .verbatim = true});
}

void script_search_deinit(struct script_search *s) {
    struct slice key;
    void *search;
    if (!is_started(s)) return;
    for (size_t cursor = 0; map_next(&s->by_session, &cursor, &key, &search);)
        search_destroy(s, search);
    map_deinit(&s->by_session);
    LIST_FOR(at, next, &s->silent) {
        end_silence(LIST_OWNER(at, struct silent_shard, link));
    }
    links_deinit(&s->links);
}

const struct module script_search_module = {
    .in_use = is_started,
    .next_due_us = next_due_us,
    .step = {[STAGE_AFTER_REQUESTS] = after_requests},
    .session_gone = session_gone,
    .stop = stop,
    .stop_phase = STOP_CONNECTIONS,
};
