/* Authentication and ACL checks for the sentinel's clients. The users live in common/acl; this file binds
 * clients to them and disconnects clients that lose their rights. */
#include "sentinel/clients/client.h"

/* --- authentication --- */

void client_reset_user(struct client *c) {
    const struct acl_registry *users = c->clients->users;
    c->user = users->first;
    strcpy(c->password_mark, PASSWORD_MARK_NONE);
    if (acl_registry_is_open(users))
        c->flags |= CLIENT_AUTHENTICATED;
    else
        c->flags &= ~(uint32_t)CLIENT_AUTHENTICATED;
}

static void log_denial(struct client *c, enum denied reason, struct slice object, struct slice user) {
    struct buf line = {0};
    client_describe(c, &line);
    struct acl_denial refusal = {.reason = reason,
                                 .context = ACL_CONTEXT_TOPLEVEL,
                                 .object = object,
                                 .user = user,
                                 .client = buf_slice(&line)};
    acl_registry_note(c->clients->users, &refusal, io_wall_us(c->clients->io) / 1000);
    buf_deinit(&line);
}

bool client_authenticate(struct client *c, struct slice command, struct slice name, struct slice password) {
    const struct acl_user *user = acl_registry_login(c->clients->users, name, password);
    if (user == NULL) {
        log_denial(c, DENIED_AUTH, command, name);
        return false;
    }
    char hash[ACL_HASH_LEN + 1] = "";
    if (user == c->clients->users->first) acl_hash(password, hash);
    memcpy(c->password_mark, hash, PASSWORD_MARK_LEN);
    c->user = user;
    c->flags |= CLIENT_AUTHENTICATED;
    return true;
}

/* --- permissions --- */

const char *client_check_acl(struct client *c, const struct command_spec *spec, const struct slice *argv,
                             int argc) {
    struct buf *text = &c->clients->acl_error;
    if (c->user->unrestricted) return NULL;
    struct verdict v = rights_check(c->user, spec, argv, argc, 0);
    if (v.denied == DENIED_NOTHING) return NULL;
    log_denial(c, v.denied, rights_object(v, spec, argv), slice_of(c->user->name));
    buf_clear(text);
    buf_append_str(text, "NOPERM ");
    rights_explain(text, c->user, spec, v.denied);
    return buf_cstr(text);
}

/* --- changed and deleted users --- */

static bool may_keep_all(const struct client *c, const struct buf *names, bool patterns) {
    for (const char *at = names->ptr; at && at < names->ptr + names->len; at += strlen(at) + 1)
        if (!rights_keep_channel(c->user, slice_of(at), patterns)) return false;
    return true;
}

/* Disconnects the user's clients that are subscribed to a channel that is now forbidden. `by`, the client
 * that made the change, gets its reply first. */
static void changed(void *owner, const struct acl_user *user, void *by) {
    struct clients *cs = owner;
    bool is_open = user == cs->users->first && acl_registry_is_open(cs->users);
    LIST_EACH(struct client, c, &cs->all, all) {
        if (c->user != user || c->flags & CLIENT_CLOSED) continue;
        if (is_open) c->flags |= CLIENT_AUTHENTICATED;
        if (!may_keep_all(c, &c->channels, false) || !may_keep_all(c, &c->patterns, true)) client_kill(c, by);
    }
}

static void ended(void *owner, const struct acl_user *user, void *by) {
    struct clients *cs = owner;
    LIST_EACH(struct client, c, &cs->all, all) {
        if (c->user != user) continue;
        c->user = cs->users->first;
        c->flags &= ~(uint32_t)CLIENT_AUTHENTICATED; /* reject any commands that are still buffered */
        client_kill(c, by);
    }
}

const struct acl_registry_ops clients_users_ops = {changed, ended};
