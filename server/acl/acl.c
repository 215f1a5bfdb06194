/* Binds sessions to users, and updates or closes sessions when their user changes (see acl.h). The registry
 * (common/acl/registry.h) reports changes through the callbacks `changed` and `ended`, and each of them walks
 * all sessions. */
#include "common/base/mem.h"
#include "server/acl/acl_int.h"

/* --- sessions --- */

static void set_user(struct session *s, const struct acl_user *user) {
    s->user = user;
    if (user->unrestricted)
        s->flags &= ~(uint64_t)SESSION_RESTRICTED;
    else
        s->flags |= SESSION_RESTRICTED;
}

bool acl_needs_no_password(const struct acl *acl) {
    return acl->registry.first->any_password;
}

void acl_reset_session(const struct acl *acl, struct session *s) {
    set_user(s, acl->registry.first);
    if (acl_registry_is_open(&acl->registry))
        s->flags &= ~(uint64_t)SESSION_NEEDS_AUTH;
    else
        s->flags |= SESSION_NEEDS_AUTH;
}

bool acl_login(struct acl *acl, const struct call *call, struct slice name, struct slice password) {
    const struct acl_user *user = acl_registry_login(&acl->registry, name, password);
    if (user) {
        set_user(call->session, user);
        call->session->flags &= ~(uint64_t)SESSION_NEEDS_AUTH;
        return true;
    }
    acl_note_denial(acl, call, DENIED_AUTH, call->argv[0], name);
    return false;
}

void acl_login_by_certificate(struct acl *acl, struct session *s, struct slice names, int64_t now_ms) {
    for (const char *name = names.ptr; name < names.ptr + names.len; name += strlen(name) + 1) {
        const struct acl_user *user = acl_find(acl, slice_of(name));
        if (user == NULL || !user->on) continue;
        set_user(s, user);
        s->flags &= ~(uint64_t)SESSION_NEEDS_AUTH;
        return;
    }
    struct buf client = {0};
    if (acl->parts.describe) acl->parts.describe(s, &client);
    struct acl_denial denial = {.reason = DENIED_CERTIFICATE,
                                .object = SLICE(""),
                                .user = slice_of(names.ptr),
                                .client = buf_slice(&client)};
    acl_registry_note(&acl->registry, &denial, now_ms);
    buf_deinit(&client);
}

bool acl_would_accept(const struct acl *acl, const char *name, struct slice password) {
    if (password.ptr == NULL) return acl_registry_is_open(&acl->registry);
    if (name == NULL && acl_needs_no_password(acl)) return false; /* AUTH <password> is an error then */
    return acl_registry_login(&acl->registry, slice_of(name ? name : "default"), password) != NULL;
}

const struct acl_user *acl_find(const struct acl *acl, struct slice name) {
    return users_find(&acl->registry.users, name);
}

const char *acl_name_of(const struct session *s) {
    return s->user ? s->user->name : "(superuser)";
}

/* --- changes to users --- */

struct visit {
    struct acl *acl;
    const struct acl_user *user;
    const struct session *own; /* the session that made the change, closed only after its reply; or NULL */
};

static bool may_keep(void *owner, enum pubsub_kind kind, struct slice name) {
    return rights_keep_channel(owner, name, kind == PUBSUB_PATTERN);
}

/* Applies the user's new permissions. A session that is subscribed to a channel it may no longer access is
 * disconnected. */
static void follow_change(void *arg, struct session *s) {
    const struct visit *visit = arg;
    if (s->user != visit->user) return;
    set_user(s, visit->user);
    if (!pubsub_session_all(s, may_keep, (void *)visit->user)) session_close(s, s == visit->own);
}

/* The default user no longer needs a password, so sessions that have not logged in are authenticated now. */
static void authenticate_default(void *arg, struct session *s) {
    const struct acl *acl = arg;
    if (s->user == acl->registry.first) s->flags &= ~(uint64_t)SESSION_NEEDS_AUTH;
}

static void each_session(struct acl *acl, void (*visit)(void *arg, struct session *s), void *arg) {
    if (acl->parts.each_session) acl->parts.each_session(acl->parts.net, visit, arg);
}

static void changed(void *owner, const struct acl_user *user, void *by) {
    struct acl *acl = owner;
    struct visit visit = {acl, user, exec_running_session(acl->parts.exec)};
    each_session(acl, follow_change, &visit);
    if (user == acl->registry.first && acl_registry_is_open(&acl->registry))
        each_session(acl, authenticate_default, acl);
}

static void end_session(void *arg, struct session *s) {
    const struct visit *visit = arg;
    if (s->user != visit->user) return;
    set_user(s, visit->acl->registry.first);
    s->flags |= SESSION_NEEDS_AUTH; /* commands that are still buffered must not run */
    session_close(s, s == visit->own);
}

static void ended(void *owner, const struct acl_user *user, void *by) {
    struct acl *acl = owner;
    const struct call *call = by;
    struct visit visit = {acl, user, call ? call->session : NULL};
    each_session(acl, end_session, &visit);
}

void acl_require(struct acl *acl, struct slice password) {
    acl_registry_require(&acl->registry, password);
    acl->version++;
}

/* --- create and destroy --- */

struct acl *acl_create(void) {
    struct acl *acl = mem_zalloc(sizeof(*acl));
    acl->version = 1;
    return acl;
}

bool acl_start(struct acl *acl, const struct acl_parts *parts) {
    static const struct acl_registry_ops ops = {changed, ended};
    acl->parts = *parts;
    exec_add_hook(parts->exec,
                  &(struct exec_hook){HOOK_RIGHTS, acl, .admit = acl_admit, .sessions = SESSION_RESTRICTED});
    return acl_registry_start(
        &acl->registry,
        &(struct acl_registry_parts){
            .log = parts->log, .files = parts->files, .dir = parts->dir, .ops = &ops, .owner = acl});
}

void acl_destroy(struct acl **acl) {
    struct acl *a = *acl;
    acl_registry_deinit(&a->registry);
    buf_deinit(&a->text);
    buf_deinit(&a->restrictions);
    mem_free_sized(a, sizeof(*a));
    *acl = NULL;
}

/* --- INFO --- */

static void write_stats(struct buf *out, void *module) {
    const struct acl *acl = module;
    static const struct {
        const char *name;
        enum denied reason;
    } fields[] = {{"auth", DENIED_AUTH},       {"cmd", DENIED_COMMAND}, {"key", DENIED_KEY},
                  {"channel", DENIED_CHANNEL}, {"db", DENIED_DATABASE}, {"tls_cert", DENIED_CERTIFICATE}};
    for (size_t i = 0; i < sizeof(fields) / sizeof(fields[0]); i++)
        buf_printf(out, "acl_access_denied_%s:%llu\r\n", fields[i].name,
                   (unsigned long long)acl->registry.denied[fields[i].reason]);
    buf_printf(out, "acl_users_version:%llu\r\n", (unsigned long long)acl->version);
}

static void acl_register_info(void *acl, struct info_registry *registry) {
    static const struct info_section section = {"stats", "Stats", INFO_DEFAULT, INFO_RANK_STATS + 62,
                                                write_stats};
    info_register(registry, &section, acl);
}

static void acl_reset_stats(void *self) {
    struct acl *acl = self;
    memset(acl->registry.denied, 0, sizeof(acl->registry.denied));
}

/* --- the module --- */

static void register_options(void *self, struct conf *conf) {
    acl_registry_register(&((struct acl *)self)->registry, conf);
}

static void bind_commands(void *self, struct exec *exec) {
    exec_bind(exec, acl_bindings, self);
}

const struct module acl_module = {
    .options = register_options,
    .bind = bind_commands,
    .info = acl_register_info,
    .reset_stats = acl_reset_stats,
};
