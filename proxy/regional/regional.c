/* A thread's patterns, its waiting clients, and its start and stop. Commands are decided in admission.c. */
#include "common/base/mem.h"
#include "common/kernels/glob.h"
#include "proxy/regional/regional_int.h"
#include "proxy/regional/settler.h"

#define LOOK_AHEAD_MAX 4096 /* commands */

static_assert(PROXY_THREADS_MAX <= 64, "regional_table.waiting_threads has a bit for each");

bool regional_matches(const struct regional *r, struct slice key) {
    const char *at = r->patterns.ptr, *end = at + r->patterns.len;
    while (at < end && key.len <= REGIONAL_NAME_MAX) {
        const char *space = memchr(at, ' ', (size_t)(end - at));
        size_t len = (size_t)((space ? space : end) - at);
        if (len && glob_match(at, len, key.ptr, key.len, false)) return true;
        at += len + 1;
    }
    return false;
}

bool regional_parse(const struct client *c, struct operation *op, const struct command_words *command) {
    if (!operation_read(op, command)) return false;
    for (int i = 0; i < op->target_count; i++)
        if (!regional_matches(c->clients->regional, op->targets[i].name) ||
            !topology_may_keep(c->servers->map, c->thread->conf->site, c->db, op->targets[i].name))
            return false;
    return true;
}

bool regional_is_recent(const struct regional *r, const struct operation_target *target,
                        uint64_t waits_since) {
    const struct thread *t = r->clients->thread;
    struct regional_moment asked = target->cell ? target->cell->asked : target->key->asked;
    if (waits_since && asked.tick > waits_since) return true;
    int64_t recheck_us = target->key->recheck_us;
    if (target->changes_plan ||
        (asked.at_us < recheck_us - REGIONAL_RECHECK_US / 2 && recheck_us <= io_now_us(t->io)))
        return false;
    return asked.tick > target->key->overwritten_tick && asked.tick > r->table->overwritten_tick &&
           io_now_us(t->io) - asked.at_us <= (int64_t)t->conf->regional_max_age_ms * 1000;
}

/* --- calls between threads --- */

static bool hurry_settler(void *clients, struct crew_call *call) {
    const struct regional *r = ((struct clients *)clients)->regional;
    if (r) settler_schedule(r->settler);
    return true;
}

void regional_unlock(struct regional *r) {
    struct regional_table *table = r->table;
    bool hurries = !table->is_hurried && (table->hurries_all || !list_empty(&table->urgent));
    table->is_hurried |= hurries;
    io_lock_release(&table->lock);
    if (hurries)
        crew_visit(r->clients->thread, 0, mem_alloc(sizeof(struct crew_call)), CREW_CLIENTS, hurry_settler,
                   NULL);
}

/* --- waiting clients --- */

/* A pipeline waits at its first unknown key. Asking for its later keys too saves a round trip for each. */
static void ask_for_later_keys(struct regional *r, struct client *c) {
    struct resp_parser parser;
    struct resp_command parsed;
    struct operation op;
    size_t at = c->tail_pos, consumed = 0;
    resp_parser_init(&parser);
    for (int i = 0; i < LOOK_AHEAD_MAX && at < c->tail_len && !c->large_arg; i++, at += consumed) {
        if (resp_parse(&parser, &c->thread->arena, c->tail + at, c->tail_len - at, &consumed, &parsed) !=
            RESP_OK)
            break;
        struct command_words command = {.spec = command_lookup(parsed.argv[0].ptr, parsed.argv[0].len),
                                        .argv = parsed.argv,
                                        .argc = (int)parsed.argc};
        if (!command.spec || !command_arity_ok(command.spec, command.argc) ||
            !regional_parse(c, &op, &command))
            continue;
        io_lock_acquire(&r->table->lock);
        bool is_open = operation_open(&op, r->table, c->thread, c->db);
        for (int k = 0; is_open && k < op.target_count; k++)
            if (!regional_is_recent(r, &op.targets[k], 0))
                regional_want_key(r->table, op.targets[k].key, REGIONAL_URGENT);
        regional_unlock(r);
    }
    resp_parser_deinit(&parser);
}

/* A client's input is in its tail only once dispatch has returned. */
static void on_look_ahead(struct io_timer *timer) {
    struct regional *r = LIST_OWNER(timer, struct regional, look_ahead);
    LIST_EACH(struct regional_client, state, &r->waiting, waiting) {
        if (!state->has_looked_ahead) ask_for_later_keys(r, state->client);
        state->has_looked_ahead = true;
    }
}

/* Each tries its command again. */
static bool wake_clients(void *clients, struct crew_call *call) {
    LIST_FOR(at, next, &((struct clients *)clients)->regional->waiting) {
        client_resume(LIST_OWNER(at, struct regional_client, waiting)->client, WAIT_REGIONAL);
    }
    return true;
}

static void wake_thread(struct thread *t, unsigned thread) {
    crew_visit(t, thread, mem_alloc(sizeof(struct crew_call)), CREW_CLIENTS, wake_clients, NULL);
}

/* --- lifecycle --- */

static struct regional *create(struct clients *clients) {
    struct regional *r = mem_zalloc(sizeof(*r));
    r->clients = clients;
    r->table = regional_table_of(clients->thread);
    if (clients->thread->index == 0) r->settler = settler_create(clients, r->table, wake_thread);
    list_init(&r->waiting);
    io_timer_init(&r->look_ahead, on_look_ahead);
    key_refs_init(&r->keys);
    return r;
}

/* Writes to keys outside the former patterns were not seen, so all values are outdated. */
void regional_set(struct clients *clients) {
    const char *patterns = clients->thread->conf->regional_keys;
    if (clients->thread->closing || (clients->regional == NULL && patterns == NULL)) return;
    if (clients->regional == NULL) clients->regional = create(clients);
    struct regional *r = clients->regional;
    if (strcmp(buf_cstr(&r->patterns), patterns ? patterns : "") == 0) return;
    r->has_former_keys |= r->patterns.len != 0;
    buf_clear(&r->patterns);
    if (patterns) buf_append_str(&r->patterns, patterns);
    clients->regional_is_on = true;
    io_lock_acquire(&r->table->lock);
    r->table->overwritten_tick = ++r->table->tick;
    io_lock_release(&r->table->lock);
}

void regional_tend(struct clients *clients) {
    struct regional *r = clients->regional;
    const struct thread *t = clients->thread;
    if (r == NULL) return;
    io_lock_acquire(&r->table->lock);
    r->table->hurries_all |= r->has_former_keys;
    if (regional_oldest_change(r->table, NULL).tick > r->table->overwritten_tick) r->has_former_keys = false;
    if (r->settler)
        regional_shrink(r->table, r->patterns.len ? t->conf->regional_memory : 0, io_now_us(t->io));
    io_lock_release(&r->table->lock);
    clients->regional_is_on = r->patterns.len || r->has_former_keys || !list_empty(&r->waiting);
    wake_clients(clients, NULL); /* for their timeouts */
    if (r->settler) settler_schedule(r->settler);
}

bool regional_may_close(struct clients *clients) {
    struct regional *r = clients->regional;
    const struct thread *t = clients->thread;
    if (r == NULL) return true;
    if (r->stop_us == 0) r->stop_us = io_now_us(t->io) + (int64_t)t->conf->request_timeout_ms * 1000;
    io_lock_acquire(&r->table->lock);
    r->table->is_stopping = true;
    bool is_settled = r->table->unsettled_keys == 0;
    io_lock_release(&r->table->lock);
    return is_settled || io_now_us(t->io) >= r->stop_us;
}

void regional_close(struct clients *clients) {
    struct regional *r = clients->regional;
    if (r == NULL) return;
    io_timer_cancel(clients->thread->io, &r->look_ahead);
    if (r->settler) settler_close(r->settler);
}

void regional_destroy(struct clients *clients) {
    struct regional *r = clients->regional;
    if (clients->thread->index == 0) regional_table_destroy(&clients->thread->crew->regional);
    if (r == NULL) return;
    settler_destroy(&r->settler);
    key_refs_deinit(&r->keys);
    buf_deinit(&r->patterns);
    buf_deinit(&r->commands);
    buf_deinit(&r->names);
    mem_free(r);
    clients->regional = NULL;
}

void regional_count(const struct clients *clients, struct regional_totals *totals) {
    if (clients->regional == NULL) return;
    struct regional_table *table = clients->regional->table;
    io_lock_acquire(&table->lock);
    int64_t lag_us = io_now_us(clients->thread->io) - regional_oldest_change(table, NULL).at_us;
    *totals = (struct regional_totals){table->keys.count, table->bytes, table->unsettled_keys,
                                       table->unsettled_keys && lag_us > 0 ? (uint64_t)lag_us / 1000 : 0};
    io_lock_release(&table->lock);
}

bool regional_serves_offline(const struct clients *clients) {
    const struct regional *r = clients->regional;
    if (r == NULL || r->patterns.len == 0 || clients->thread->conf->regional_offline_after_ms == 0)
        return false;
    io_lock_acquire(&r->table->lock);
    bool serves = r->table->keys.count > 0 && !r->table->is_stopping;
    io_lock_release(&r->table->lock);
    return serves;
}
