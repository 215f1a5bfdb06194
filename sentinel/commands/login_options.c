/* common/conf changes the value, as for a server's CONFIG SET. This file passes it on to the default user
 * and to the connections that log in with it. */
#include "sentinel/commands/login_options.h"
#include "common/base/mem.h"

bool login_options_has(struct slice name) {
    return slice_is(name, "requirepass-file") || slice_is(name, "server-user") ||
           slice_is(name, "server-password") || slice_is(name, "server-password-file");
}

static bool set_option(const struct login_parts *parts, struct slice name, struct slice value,
                       struct resp_writer *reply) {
    struct resp_writer result;
    struct buf text = {0};
    resp_writer_init(&result, &parts->clients->pool);
    conf_set(parts->conf, (struct slice[]){name, value}, 2, (struct conf_caller){.files = parts->files},
             &result);
    bool ok = result.error_count == 0;
    resp_writer_move(&result, &text);
    if (!ok) resp_error_slice(reply, (struct slice){text.ptr + 1, text.len - 3});
    buf_deinit(&text);
    resp_writer_deinit(&result);
    return ok;
}

static bool set_own_password(const struct login_parts *parts, struct slice name, struct slice value,
                             struct resp_writer *reply) {
    if (!set_option(parts, name, value, reply)) return false;
    char *password = parts->clients->conf->requirepass;
    acl_registry_require(parts->clients->users, slice_of(password));
    parts->peers->default_login.password = password;
    if (parts->settings->peers.password == NULL) peers_reconnect(parts->peers);
    return true;
}

bool login_options_set(const struct login_parts *parts, struct slice name, struct slice value,
                       struct resp_writer *reply) {
    if (slice_is(name, "requirepass-file")) return set_own_password(parts, name, value, reply);
    struct resp_credentials before = {0};
    conf_string_set(&before.user, parts->settings->servers.user);
    conf_string_set(&before.password, parts->settings->servers.password);
    bool ok = set_option(parts, name, value, reply);
    LIST_EACH(struct group_settings, g, &parts->settings->groups, link) {
        if (ok && settings_inherit_login(parts->settings, g, &before))
            monitored_reconnect_group(parts->monitored, g);
    }
    mem_free(before.user);
    mem_free(before.password);
    return ok;
}
