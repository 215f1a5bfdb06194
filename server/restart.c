/* Apart from the configuration, a start takes settings from two places: the shared users and options, which
 * override it, and the arguments that are added here. */
#include "server/restart.h"
#include "common/acl/registry.h"
#include "common/backup/moments.h"
#include "common/metrics/disk_capacity.h"
#include "common/service/restart.h"
#include "common/service/restart_check.h"
#include "server/acl/shared_users.h"
#include "server/keyspace/background/evict.h"
#include "server/keyspace/database.h"
#include "server/memory/budget/budget.h"
#include "server/restart_links.h"
#include "server/server_int.h"
#include "server/types/hash/hash_template.h"
#include <stdio.h>
#include <stdlib.h>

#define FACT_PASSED_ON "passed-on"        /* an option that the restart adds to the arguments */
#define FACT_DATABASE  "highest-database" /* that the files may name */
#define FACT_MEMORY    "used-memory"
#define NEED_LENDING   "memory-lending"
#define NEED_NAMES     "shared-field-names"
#define NEED_LINKS     "links-across-slots"
#define NEED_MOVE_LOGS "move-logs"
#define NEED_DISK      "values-on-disk"
#define NEED_DISK_LOAN "disk-lending"
#define NEED_LONG      "long-strings-on-disk"
#define NEED_LEVEL     "level-" /* and a number. Every program that can be asked has FEATURE_LEVEL_MODULES */
#define SHRINK_ENV     "TORC_RESTART_SHRINKS"
#define LOAN_MARGIN_MB 8 /* for the buffers of a start */

/* The options that say from which files a start loads the data, and their values at this start. */
static struct data_option {
    const char *name;
    struct buf at_start;
    bool is_passed_on; /* in the installed program: the running process has said so */
} data_options[] = {{.name = "appendonly"}, {.name = "dir"}, {.name = "dbfilename"}};
#define DATA_OPTIONS_FOR(o)                                                                                  \
    for (struct data_option *o = data_options; o < data_options + CONF_COUNT(data_options); o++)

/* The configuration file may not know what CONFIG SET has changed, and would then lead to outdated files. */
void server_restart_pass_on_options(struct server *s) {
    if (s->system.accepts_shrinking) setenv(SHRINK_ENV, "1", 1);
    DATA_OPTIONS_FOR(o) {
        struct buf now = {0};
        conf_print(s->conf, o->name, &now);
        if (!slice_eq(buf_slice(&now), buf_slice(&o->at_start))) restart_add_option(o->name, buf_cstr(&now));
        buf_deinit(&now);
    }
}

static enum setting_kind kind_of(const struct shared_entry *e) {
    return e->kind == SHARED_USER ? SETTING_USER : SETTING_OPTION;
}

static bool is_stored_elsewhere(void *owner, enum setting_kind kind, struct slice name) {
    if (server_has_shared(owner, kind == SETTING_USER ? SHARED_USER : SHARED_OPTION, name)) return true;
    DATA_OPTIONS_FOR(o) {
        if (kind == SETTING_OPTION && slice_is(name, o->name)) return true;
    }
    return false;
}

/* A change of a shared setting on this server alone is lost, even if it was saved. */
static void add_overridden(struct server *s, struct restart_check *check) {
    struct buf now = {0};
    for (size_t i = 0; i < s->shared.value.count; i++) {
        const struct shared_entry *e = s->shared.value.entries[i];
        buf_clear(&now);
        if (e->kind == SHARED_USER)
            acl_describe_user(s->acl, e->name, &now);
        else
            conf_print(s->conf, e->name.ptr, &now);
        if (e->applied && !shared_is_withdrawal(e) && !slice_eq(buf_slice(&now), e->text))
            restart_check_add_loss(check, kind_of(e), e->name);
    }
    buf_deinit(&now);
}

static bool is_passed_on(struct server *s, const char *name) {
    struct buf now = {0};
    bool has_changed = false;
    conf_print(s->conf, name, &now);
    DATA_OPTIONS_FOR(o) {
        has_changed |= strcmp(o->name, name) == 0 && !slice_eq(buf_slice(&now), buf_slice(&o->at_start));
    }
    buf_deinit(&now);
    return has_changed;
}

static void protect_data(struct server *s, struct restart_check *check) {
    for (const char *const *name = restart_check_data_options; *name; name++)
        if (!is_passed_on(s, *name)) restart_check_protect(check, *name);
    if (is_passed_on(s, "appendonly") || server_has_shared(s, SHARED_OPTION, SLICE("appendonly"))) return;
    restart_check_add_fixed(check, s->conf, "appendonly");
    restart_check_protect(check, "appendonly");
}

/* The append-only file may still name a database that has become empty. */
static void add_facts(struct server *s, struct restart_check *check) {
    struct buf text = {0};
    int highest = 0;
    for (int i = 0; i < s->keyspace.conf.databases; i++) {
        const struct database *db = s->keyspace.databases[i];
        if (db && (s->aof.conf.appendonly || database_count(db))) highest = i;
    }
    buf_printf(&text, "%d", highest);
    restart_check_add_fact(check, FACT_DATABASE, buf_cstr(&text));
    DATA_OPTIONS_FOR(o) {
        if (is_passed_on(s, o->name)) restart_check_add_fact(check, FACT_PASSED_ON, o->name);
    }
    buf_deinit(&text);
}

/* These facts have the names of the options that a restart takes from the configuration, and their values. */
static void add_options_at_risk(struct server *s, struct restart_check *check) {
    static const char *const names[] = {"appendonly", "save", "maxmemory", "maxdisk", "history"};
    struct buf value = {0};
    buf_printf(&value, "%lld", (long long)budget_facts(s->keyspace.budget).used);
    restart_check_add_fact(check, FACT_MEMORY, buf_cstr(&value));
    for (size_t i = 0; i < CONF_COUNT(names); i++) {
        if (is_passed_on(s, names[i]) || server_has_shared(s, SHARED_OPTION, slice_of(names[i]))) continue;
        if (strcmp(names[i], "maxdisk") == 0 && s->keyspace.disk == NULL) continue;
        if (strcmp(names[i], "history") == 0 && s->history.seconds == 0) continue;
        buf_clear(&value);
        conf_print(s->conf, names[i], &value);
        restart_check_add_fact(check, names[i], buf_cstr(&value));
    }
    buf_deinit(&value);
}

static uint64_t shared_name_bytes(const struct keyspace *ks) {
    return hash_templates_totals(ks->hash_templates).saved_bytes;
}

static long long needed_mb(const struct keyspace *ks) {
    return (long long)((budget_facts(ks->budget).used + shared_name_bytes(ks)) >> 20) + LOAN_MARGIN_MB;
}

/* For a program that neither borrows nor has a disk. */
static bool fits_alone(uint64_t bytes, uint64_t limit) {
    return bytes <= fits_limit(limit, FITS_WRITE);
}

static bool evicts_nearly_any_key(const struct keyspace *ks) {
    size_t keys = 0, expiring = 0;
    for (int i = 0; i < ks->conf.databases; i++) {
        if (ks->databases[i] == NULL) continue;
        keys += database_count(ks->databases[i]);
        expiring += database_expiring(ks->databases[i]);
    }
    return evict_takes_any_key(ks) ||
           (ks->conf.maxmemory_policy != EVICT_NONE && expiring >= keys - keys / 10);
}

/* A full cache fills any limit again, so it can only roll back by evicting more. Replicas evict nothing, and
 * are recognised by their size. The older program loads all keys first, so the machine must hold them. */
static bool may_evict_excess(const struct keyspace *ks) {
    struct memory_facts f = budget_facts(ks->budget);
    bool is_full =
        ks->stats.evicted_keys || (uint64_t)llabs((int64_t)(f.used - f.maxmemory)) <= f.maxmemory / 4;
    return is_full && evicts_nearly_any_key(ks) &&
           fits_alone((uint64_t)needed_mb(ks) << 20, ks->budget->machine_bytes);
}

static void protect_loan(const struct keyspace *ks, struct restart_check *check) {
    struct buf *problem = restart_check_unmet(check, NEED_LENDING);
    struct memory_facts f = budget_facts(ks->budget);
    if (problem == NULL || f.limit == f.maxmemory || fits_alone(f.used, f.maxmemory)) return;
    buf_printf(
        problem,
        "it has borrowed memory, which the installed program cannot do. In the deployment file, replace "
        "'memory' by a maxmemory of %lldmb or more, and run 'torc-ctl apply'",
        needed_mb(ks));
}

/* A full server with only a few hashes may still roll back. */
static void protect_shared_names(const struct keyspace *ks, struct restart_check *check) {
    struct buf *problem = restart_check_unmet(check, NEED_NAMES);
    struct memory_facts f = budget_facts(ks->budget);
    uint64_t saved = shared_name_bytes(ks);
    if (problem == NULL || saved < f.maxmemory / 100 || fits_alone(f.used + saved, f.maxmemory)) return;
    buf_printf(problem,
               "its hashes fit only with shared field names, which the installed program lacks. Give it a "
               "maxmemory of %lldmb or more, or delete keys",
               needed_mb(ks));
}

static void protect_disk_loan(const struct keyspace *ks, struct restart_check *check) {
    struct buf *problem = restart_check_unmet(check, NEED_DISK_LOAN);
    struct memory_facts f = budget_facts(ks->budget);
    if (problem == NULL || ks->budget->lent_disk == NULL || f.disk_used <= maxdisk_capacity(f.maxdisk))
        return;
    buf_append_str(problem,
                   "it has borrowed disk, which the installed program cannot do. Raise 'maxdisk' in the "
                   "deployment file, and run 'torc-ctl apply', or delete keys");
}

/* It counts on no loan, because the machine's other servers may have such strings too. */
static void protect_long_strings(const struct server *s, struct restart_check *check) {
    struct buf *problem = restart_check_unmet(check, NEED_LONG);
    const struct keyspace *ks = &s->keyspace;
    if (problem == NULL || ks->disk == NULL) return;
    uint64_t needed = disk_watch_need_with_long_strings(&s->disk.watch, ks->disk);
    uint64_t limit = ks->conf.maxmemory ? ks->conf.maxmemory : ks->budget->largest_maxmemory;
    if (needed <= fits_limit(limit, FITS_MOVE_TO_DISK)) return;
    buf_printf(
        problem,
        "its strings above 1 MB do not fit into memory, where the installed program keeps them. Give it "
        "a maxmemory of %lldmb or more, or delete such strings",
        (long long)(needed >> 20) + LOAN_MARGIN_MB);
}

static void protect_disk(const struct keyspace *ks, struct restart_check *check) {
    struct buf *problem = restart_check_unmet(check, NEED_DISK);
    if (problem == NULL || ks->disk == NULL) return;
    buf_append_str(problem,
                   "it has maxdisk, which the installed program lacks. Give it the memory for all its "
                   "values, and turn maxdisk off");
}

/* With persistence, the stop itself ends the logs. */
static void protect_move_logs(const struct guard *g, struct restart_check *check) {
    struct buf *problem = restart_check_unmet(check, NEED_MOVE_LOGS);
    if (problem == NULL || guard_persists(g) || g->store.next.move_logs.len == 0) return;
    buf_append_str(problem, "its snapshot lacks keys that have moved to it, and the installed program cannot "
                            "read their logs. Run SAVE on each server");
}

static void add_level_needs(struct restart_check *check) {
    char need[32];
    for (unsigned level = FEATURE_LEVEL_EXTENDED; level <= FEATURE_LEVEL_CURRENT; level++) {
        snprintf(need, sizeof(need), NEED_LEVEL "%u", level);
        restart_check_add_need(check, need);
    }
}

static void protect_level(struct restart_check *check, unsigned level, const char *what, const char *remedy) {
    char need[32];
    snprintf(need, sizeof(need), NEED_LEVEL "%u", level);
    struct buf *problem = restart_check_unmet(check, need);
    if (problem == NULL || level < FEATURE_LEVEL_EXTENDED) return;
    buf_printf(problem, "its %s needs feature level %u, which the installed program lacks. %s", what, level,
               remedy);
}

static void on_checked(struct restart_check *check, void *owner, uint64_t client) {
    struct server *s = owner;
    struct session *session = s->closing ? NULL : net_session_by_id(s->net, client);
    if (session == NULL) {
        restart_check_finish(check, NULL);
        return;
    }
    if (!may_evict_excess(&s->keyspace)) {
        protect_loan(&s->keyspace, check);
        protect_shared_names(&s->keyspace, check);
    } else if (restart_check_unmet(check, NEED_NAMES)) {
        log_warning(&s->log,
                    "This cache is full, and the installed program may hold fewer keys. After a restart, "
                    "it evicts those that do not fit.");
    }
    protect_disk(&s->keyspace, check);
    protect_disk_loan(&s->keyspace, check);
    protect_long_strings(s, check);
    protect_move_logs(&s->guard, check);
    protect_level(check, replica_levels_of_data(&s->repl.levels), "data",
                  "Remove the keys and indexes that need it");
    protect_level(check, aof_feature_level(&s->aof), "append-only file", "Run BGREWRITEAOF on each server");
    if (users_count_kind(&acl_registry_of(s->acl)->users, true))
        protect_level(check, FEATURE_LEVEL_EXTENDED, "ACL",
                      "Give the users rules of their own, and delete the roles");
    s->system.warned_client = restart_check_warns_of(check, "maxdisk") ? client : 0;
    struct buf *problem = restart_check_unmet(check, NEED_LINKS);
    if (problem && s->keyspace.conf.slotted) {
        wait_cancel(session->wait);
        restart_links_search(s, session, check, problem);
        return;
    }
    struct resp_mark before = resp_mark(&session->reply);
    restart_check_finish(check, &session->reply);
    wait_answered(session->wait, before);
}

static void check_restart(void *owner, struct session *session) {
    struct server *s = owner;
    struct restart_check *check = restart_check_create();
    add_overridden(s, check);
    add_facts(s, check);
    add_options_at_risk(s, check);
    protect_data(s, check);
    restart_check_add_need(check, NEED_LENDING);
    restart_check_add_need(check, NEED_NAMES);
    restart_check_add_need(check, NEED_LINKS);
    restart_check_add_need(check, NEED_MOVE_LOGS);
    restart_check_add_need(check, NEED_DISK);
    restart_check_add_need(check, NEED_DISK_LOAN);
    restart_check_add_need(check, NEED_LONG);
    add_level_needs(check);
    restart_check_add_changes(check, s->conf, acl_registry_of(s->acl), is_stored_elsewhere, s);
    wait_begin(&s->keyspace, session, (struct wait){.kind = WAIT_FOR_SHUTDOWN});
    restart_check_start(check, s->io, on_checked, s, session->id);
}

void server_restart_init(struct server *s) {
    DATA_OPTIONS_FOR(o) {
        conf_print(s->conf, o->name, &o->at_start);
    }
    s->may_shrink_at_start = getenv(SHRINK_ENV) != NULL;
    unsetenv(SHRINK_ENV);
    s->system.check_restart = check_restart;
    s->system.restart_owner = s;
}

/* --- the data at the next start --- */

struct judgement {
    struct server *server;
    bool has_enough_databases, will_append;
    uint64_t used_memory;
};

static bool has_database(struct server *s, long index, struct buf *problem) {
    if (index < s->keyspace.conf.databases) return true;
    buf_printf(problem, "database %ld is in use, so 'databases' must be at least %ld", index, index + 1);
    if (s->aof.conf.appendonly)
        buf_append_str(problem,
                       ". If it is empty, run BGREWRITEAOF, stop the server, and then lower the number");
    return false;
}

static bool would_rename(struct server *s, const char *option, const char *running, struct buf *problem) {
    struct file_names now = server_file_names(s), former;
    struct conf_line storage;
    if (!s->guard.option_managed || !file_names_recall(&now, &former, &storage)) return false;
    const char *noted = strcmp(option, "dbfilename") == 0       ? former.snapshot
                        : strcmp(option, "appenddirname") == 0  ? former.aof_folder
                        : strcmp(option, "appendfilename") == 0 ? former.aof_prefix
                                                                : NULL;
    bool renames = noted && strcmp(noted, running) == 0 && file_names_check(&former, &now, problem);
    conf_line_deinit(&storage);
    return renames;
}

static bool is_risk(const struct judgement *j, const char *name, const char *running) {
    struct buf next = {0};
    conf_print(j->server->conf, name, &next);
    uint64_t limit = strtoull(buf_cstr(&next), NULL, 10), former = strtoull(running, NULL, 10);
    bool is_empty = next.len == 0;
    buf_deinit(&next);
    if (strcmp(name, "appendonly") == 0)
        return strcmp(running, "yes") == 0 && !j->server->aof.conf.appendonly;
    if (strcmp(name, "save") == 0) return running[0] && is_empty && !j->will_append;
    if (strcmp(name, "maxdisk") == 0) return limit < former;
    if (strcmp(name, "history") == 0) return j->server->history.seconds < span_seconds(running);
    return strcmp(name, "maxmemory") == 0 && !fits_alone(j->used_memory, limit) &&
           (former == 0 || limit < former);
}

static bool judge(void *owner, enum setting_kind kind, const char *name, const char *value,
                  struct buf *problem) {
    struct judgement *j = owner;
    if (kind == SETTING_NEED && strncmp(name, NEED_LEVEL, strlen(NEED_LEVEL)) == 0)
        return strtoul(name + strlen(NEED_LEVEL), NULL, 10) <= FEATURE_LEVEL_CURRENT;
    if (kind == SETTING_NEED)
        return strcmp(name, NEED_LENDING) == 0 || strcmp(name, NEED_LINKS) == 0 ||
               strcmp(name, NEED_MOVE_LOGS) == 0 || strcmp(name, NEED_NAMES) == 0 ||
               strcmp(name, NEED_DISK) == 0 || strcmp(name, NEED_DISK_LOAN) == 0 ||
               strcmp(name, NEED_LONG) == 0;
    DATA_OPTIONS_FOR(o) {
        o->is_passed_on |= strcmp(name, FACT_PASSED_ON) == 0 && strcmp(value, o->name) == 0;
        if (o->is_passed_on && strcmp(name, o->name) == 0) return true;
    }
    if (strcmp(name, FACT_DATABASE) == 0)
        j->has_enough_databases = has_database(j->server, strtol(value, NULL, 10), problem);
    if (strcmp(name, FACT_MEMORY) == 0) j->used_memory = strtoull(value, NULL, 10);
    if (kind == SETTING_FACT && strcmp(name, "appendonly") == 0)
        j->will_append = j->server->aof.conf.appendonly;
    if (kind == SETTING_FACT) return is_risk(j, name, value);
    if (strcmp(name, "databases") == 0 || strcmp(name, "cluster-databases") == 0)
        return j->has_enough_databases;
    if (strcmp(name, "appendonly") == 0) return true; /* a start loads the newer of the two kinds of file */
    return would_rename(j->server, name, value, problem);
}

int server_restart_answer_check(struct server *s) {
    char error[160];
    if (s->aof.conf.preload_file) {
        fprintf(stderr, "preload-file could replace the data. Remove it from the configuration, or stop the "
                        "server and start it without that argument\n");
        return 1;
    }
    s->io = io_create(&(struct io_config){.engine = (enum io_engine)s->options.io_engine}, error);
    if (s->io == NULL) {
        fprintf(stderr, "The io engine cannot be started: %s\n", error);
        return 1;
    }
    s->keyspace.conf.databases = server_database_count(s);
    return restart_check_answer_with(s->conf, acl_registry_of(s->acl), &s->tls, judge,
                                     &(struct judgement){.server = s});
}
