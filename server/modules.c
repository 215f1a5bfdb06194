/* The list of the server's modules (server/module/module.h), and the loops that call them. */
#include "common/base/num.h"
#include "server/cluster/only_shard.h"
#include "server/commands/families.h"
#include "server/coordination/guard/safety.h"
#include "server/exec/options.h"
#include "server/exec/slices.h"
#include "server/keyspace/options.h"
#include "server/keyspace/state/data_pins.h"
#include "server/keyspace/state/move_mark.h"
#include "server/keyspace/state/pin_mark.h"
#include "server/keyspace/state/templates.h"
#include "server/keyspace/state/txn_records.h"
#include "server/memory/disk/info.h"
#include "server/memory/lending/lending.h"
#include "server/observe/info/info_sections.h"
#include "server/pubsub/tail.h"
#include "server/receipts/receipts.h"
#include "server/search/catalog/state.h"
#include "server/search/run/cursor_commands.h"
#include "server/search/skipped_keys.h"
#include "server/server_int.h"
#include "server/types/timeseries/commands/label_index.h"

/* --- parts that know no modules --- */

static void tls_options(void *self, struct conf *conf) {
    struct server *s = self;
    tls_register_options(&s->tls, conf, &s->log);
    tls_register_cluster_option(&s->tls, conf);
}

static void reload_certificates(void *self, struct loop *loop) {
    struct server *s = self;
    tls_look_at_files(&s->tls);
}

static const struct module tls_module = {.options = tls_options, .step[STAGE_SECOND] = reload_certificates};

static void view_close(void *self) {
    live_view_close(self);
}

static bool view_drained(void *self) {
    return live_view_drained(self);
}

static const struct module view_module = {
    .stop_begins = view_close, .stop = view_drained, .stop_phase = STOP_CONNECTIONS};

static void tick_receipts(void *self, struct loop *loop) {
    struct server *s = self;
    receipts_tick(s->receipts);
    inquiries_tick(&s->inquiries);
}

static const struct module receipts_module = {.step[STAGE_TICK] = tick_receipts};

static void tick_watches(void *self, struct loop *loop) {
    inherited_watches_tick(self);
}

static const struct module watches_module = {.step[STAGE_TICK] = tick_watches};

static int64_t labels_due_us(void *self, const struct loop *loop) {
    const struct server *s = self;
    return label_index_has_work(&s->keyspace) && !s->persist.loading ? 0 : MODULE_IDLE;
}

static void index_labels(void *self, struct loop *loop) {
    if (labels_due_us(self, loop) == 0) label_index_step(loop->keyspace);
}

static const struct module labels_module = {.next_due_us = labels_due_us,
                                            .step[STAGE_BACKGROUND] = index_labels};

static int64_t slices_due_us(void *self, const struct loop *loop) {
    return slices_next_due_us(((const struct server *)self)->exec);
}

/* Long commands get as much time as the other requests. While those are few, each waits for a short slice. */
static void run_long_commands(void *self, struct loop *loop) {
    enum { SLICE_US_MIN = 200, SLICE_US_MAX = 700 };
    if (likely(slices_due_us(self, loop) == MODULE_IDLE)) return;
    int64_t begun_us = loop_clock_us(loop);
    slices_step(((struct server *)self)->exec, num_clamp(loop->requests_took_us, SLICE_US_MIN, SLICE_US_MAX));
    if (loop->measured) loop_note_slice(loop, "slices", begun_us);
}

/* Only freeing a long command's memory requires finishing it. */
static void stop_long_commands(void *self) {
    struct server *s = self;
    if (!s->leave_memory) slices_stop(s->exec);
}

static const struct module slices_module = {.stop_begins = stop_long_commands,
                                            .next_due_us = slices_due_us,
                                            .step[STAGE_BACKGROUND] = run_long_commands};

/* --- the list --- */

/* Called twice, because dispatch and the view exist only once the server has started. */
static void list_modules(struct server *s) {
    const struct module_entry list[] = {
        {&system_module, &s->system},
        {&info_sections_module, &s->system},
        {&process_module, &s->options},
        {&title_module, &s->title},
        {&ahead_module, &s->ahead},
        {&keyspace_module, &s->keyspace},
        {&disk_module, &s->disk},
        {&disk_info_module, &s->disk},
        {&lending_module, s->lending}, /* before migration, which asks what fits */
        {&migration_module,
         &s->migration}, /* before persist, which may begin a snapshot of what it changed */
        {&compression_module, &s->compression},
        {&compactor_module, &s->compactor},
        {&labels_module, s},
        {&search_module, &s->search},
        {&search_runner_module, &s->search.runner},
        {&search_cursors_module, &s->search.runner},
        {&exec_options_module, &s->exec_conf},
        {&exec_module, s->exec},
        {&slices_module, s},
        {&receipts_module, s},
        {&watches_module, &s->inherited_watches},
        {&settlement_module, &s->settlement},
        {&loop_module, &s->loop},
        {&persist_module, &s->persist},
        {&tail_module, s->pubsub},
        {&safety_module, &s->guard}, /* before aof and repl, which send what it asks for */
        {&history_module, &s->history},
        {&aof_module, &s->aof}, /* behind the background work that writes to it */
        {&space_watch_module, &s->space},
        {&reclaim_module, &s->reclaim},
        {&repl_module, &s->repl},
        {&guard_module, &s->guard},
        {&shared_module, &s->shared},
        {&transactions_module, &s->transactions},
        {&script_search_module, &s->transactions.script_search},
        {&stuck_module, &s->transactions.stuck},
        {&audit_module, &s->transactions.audit},
        {&scripts_module, &s->scripts},
        {&pubsub_module, s->pubsub},
        {&acl_module, s->acl},
        {&tracking_module, s->tracking},
        {&cluster_module, s->cluster},
        {&search_partial_module, &s->search_partial},
        {&search_handover_module, &s->search_handover},
        {&net_module, s->net},
        {&tls_module, s},
        {&observe_module, &s->observe},
        {&oom_module, &s->oom},
        {&metrics_module, &s->metrics},
        {&view_module, s->view},
        {&data_transfer_module, &s->transfer},
        {&operation_locks_module, &s->operation_locks},
        {&backup_schedule_module, &s->backups},
        {&config_module, &s->config},
        {&compat_module, &s->compat},
    };
    s->modules.list = mem_realloc(s->modules.list, sizeof(list));
    memcpy(s->modules.list, list, sizeof(list));
    s->modules.count = sizeof(list) / sizeof(list[0]);
}

#define MODULES_FOR(entry, modules)                                                                          \
    for (const struct module_entry *entry = (modules)->list; entry < (modules)->list + (modules)->count;     \
         entry++)

/* --- boot --- */

void server_register_options(struct server *s) {
    list_modules(s);
    MODULES_FOR(m, &s->modules) {
        if (m->module->options) m->module->options(m->self, s->conf);
    }
}

static void bind_commands(struct server *s) {
    for (size_t i = 0; data_command_family(i); i++)
        exec_bind(s->exec, data_command_family(i), (void *)cluster_only_shard_flag(s->cluster));
    MODULES_FOR(m, &s->modules) {
        if (m->module->bind) m->module->bind(m->self, s->exec);
    }
    exec_check_bound(s->exec);
    slices_start(s->exec, s->loop.measured);
    if (getenv("TORC_TEST_SLICE_ALL")) slices_set_mode(s->exec, SLICES_ALL);
}

/* Files hold the kinds in this order. The pins come before the locks, whose slots depend on them. */
static void register_state(struct server *s) {
    struct keyspace *ks = &s->keyspace;
    state_register(ks, &persist_functions_state, &s->persist);
    state_register(ks, &data_pins_state, ks);
    state_register(ks, &move_mark_state, ks);
    state_register(ks, &pin_mark_state, ks);
    state_register(ks, &txn_records_state, ks);
    state_register(ks, &eval_loaded_state, &s->scripts.eval);
    state_register(ks, &eval_cached_state, &s->scripts.eval);
    state_register(ks, &operation_locks_mark_state, &s->operation_locks);
    state_register(ks, &data_transfer_homes_state, &s->guard.record);
    state_register(ks, &eval_changes_state, &s->scripts.eval);
    state_register(ks, &kept_replies_state, &s->transactions.participant.replies);
    state_register(ks, &resolutions_state, &s->transactions.stuck.resolutions);
    state_register(ks, &receipts_state, s->receipts);
    state_register(ks, &receipt_table_state, &s->inquiries.table);
    inherited_watches_init(&s->inherited_watches, ks, s->system.run_id);
    state_register(ks, &search_catalog_state, &s->search.catalog);
    state_register(ks, &search_graphs_state, &s->search.graphs);
    state_register(ks, &search_skipped_keys_state, &s->search.catalog);
    state_register(ks, &search_memory_state, &s->search.catalog);
    state_register(ks, &senders_state, &s->settlement.senders);
    state_register(ks, &ttl_cache_state, &s->settlement.ttls);
    state_register(ks, &traces_state, &s->transactions.audit.traces);
    state_register(ks, &held_slots_state, &s->migration.held);
    state_register(ks, &move_log_state, &s->migration.log);
    state_register(ks, &move_replay_state, &s->migration.replay);
    state_register(ks, &templates_state, ks);
    state_register(ks, &disk_mark_state, &s->disk);
    state_register(ks, &tail_state, s->pubsub);
    state_register(ks, &layout_log_state, &s->migration.layout);
    state_register(ks, &timelines_state, &s->history.timelines); /* behind the locks, whose stamps stay 0 */
    state_register(ks, &history_homes_state, &s->history);
}

static void reset_stats(void *owner) {
    MODULES_FOR(m, (const struct modules *)owner) {
        if (m->module->reset_stats) m->module->reset_stats(m->self);
    }
}

static bool is_in_use(const struct module_entry *m) {
    return m->module->in_use == NULL || m->module->in_use(m->self);
}

/* A turn calls only the functions that exist, from short arrays that end with a zeroed element. */
static void collect_steps(struct modules *modules, enum module_stage stage) {
    size_t count = 0;
    MODULES_FOR(m, modules) {
        count += m->module->step[stage] != NULL;
    }
    if (modules->steps[stage] == NULL)
        modules->steps[stage] = mem_zalloc((count + 1) * sizeof(struct module_step));
    struct module_step *next = modules->steps[stage];
    MODULES_FOR(m, modules) {
        if (m->module->step[stage] && is_in_use(m))
            *next++ = (struct module_step){m->module->step[stage], m->self};
    }
    *next = (struct module_step){0};
}

/* The arrays stay where they are, because a script may have yielded within a stage. */
void modules_collect(struct modules *modules) {
    for (enum module_stage stage = 0; stage < MODULE_STAGES; stage++)
        collect_steps(modules, stage);
    if (modules->deadlines == NULL)
        modules->deadlines = mem_zalloc((modules->count + 1) * sizeof(*modules->deadlines));
    if (modules->ticks == NULL) modules->ticks = mem_zalloc((modules->count + 1) * sizeof(*modules->ticks));
    struct module_deadline *next = modules->deadlines;
    struct module_ticks *ticks = modules->ticks;
    MODULES_FOR(m, modules) {
        if (m->module->next_due_us && is_in_use(m))
            *next++ = (struct module_deadline){m->module->next_due_us, m->self};
        if (m->module->needs_ticks && is_in_use(m))
            *ticks++ = (struct module_ticks){m->module->needs_ticks, m->self};
    }
    modules->more_are_in_use = false;
}

void server_register_modules(struct server *s) {
    list_modules(s);
    register_state(s);
    bind_commands(s);
    config_on_resetstat(&s->config, reset_stats, &s->modules);
    MODULES_FOR(m, &s->modules) {
        if (m->module->info) m->module->info(m->self, &s->info);
        if (m->module->session_gone && is_in_use(m))
            exec_on_session_gone(s->exec, m->module->session_gone, m->self);
    }
    modules_collect(&s->modules);
}

/* --- turns --- */

bool modules_need_ticks(const struct modules *modules) {
    for (const struct module_ticks *t = modules->ticks; t->needed; t++)
        if (t->needed(t->self)) return true;
    return false;
}

/* --- stopping --- */

void modules_begin_stop(const struct modules *modules) {
    MODULES_FOR(m, modules) {
        if (m->module->stop_begins) m->module->stop_begins(m->self);
    }
}

bool modules_stop(const struct modules *modules, enum module_stop_phase phase) {
    bool drained = true;
    for (size_t i = modules->count; i-- > 0;) {
        const struct module_entry *m = &modules->list[i];
        if (m->module->stop && m->module->stop_phase == phase) drained &= m->module->stop(m->self);
    }
    return drained;
}

void modules_deinit(struct modules *modules) {
    for (enum module_stage stage = 0; stage < MODULE_STAGES; stage++)
        mem_free(modules->steps[stage]);
    mem_free(modules->deadlines);
    mem_free(modules->ticks);
    mem_free(modules->list);
}
