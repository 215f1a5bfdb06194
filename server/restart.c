/* Apart from the configuration, a start takes settings from two places: the shared users and options, which
 * override it, and the arguments that are added here. */
#include "server/restart.h"
#include "common/service/restart.h"
#include "common/service/restart_check.h"
#include "server/acl/shared_users.h"
#include "server/server.h"

/* The options that say from which files a start loads the data, and their values at this start. */
static struct data_option {
    const char *name;
    struct buf at_start;
} data_options[] = {{.name = "appendonly"}, {.name = "dir"}, {.name = "dbfilename"}};
#define DATA_OPTIONS_FOR(o)                                                                                  \
    for (struct data_option *o = data_options; o < data_options + CONF_COUNT(data_options); o++)

/* The configuration file may not know what CONFIG SET has changed, and would then lead to outdated files. */
void server_restart_pass_on_options(struct server *s) {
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
    const struct shared_value *shared = &((const struct server *)owner)->shared.value;
    for (size_t i = 0; i < shared->count; i++)
        if (kind_of(shared->entries[i]) == kind && slice_eq(shared->entries[i]->name, name)) return true;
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
        if (e->applied && !slice_eq(buf_slice(&now), e->text))
            restart_check_add_loss(check, kind_of(e), e->name);
    }
    buf_deinit(&now);
}

static void on_checked(struct restart_check *check, void *owner, uint64_t client) {
    struct server *s = owner;
    struct session *session = s->closing ? NULL : net_session_by_id(s->net, client);
    if (session == NULL) {
        restart_check_finish(check, NULL);
        return;
    }
    struct resp_mark before = resp_mark(&session->reply);
    restart_check_finish(check, &session->reply);
    session_answered(session, before);
}

static void check_restart(void *owner, struct session *session) {
    struct server *s = owner;
    struct restart_check *check = restart_check_create();
    add_overridden(s, check);
    restart_check_add_changes(check, s->conf, acl_registry_of(s->acl), is_stored_elsewhere, s);
    session->flags |= SESSION_BLOCKED;
    restart_check_start(check, s->io, on_checked, s, session->id);
}

void server_restart_init(struct server *s) {
    DATA_OPTIONS_FOR(o) {
        conf_print(s->conf, o->name, &o->at_start);
    }
    s->system.check_restart = check_restart;
    s->system.restart_owner = s;
}
