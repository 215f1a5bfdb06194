/* The ACL subcommands that need the registry: LOG, SETUSER, DELUSER, SETROLE, DELROLE, LOAD and SAVE. The
 * read-only ones are in queries.c. SETUSER works on a copy of the user, so an invalid rule changes nothing.
 */
#include "common/acl/queries.h"
#include "common/acl/registry.h"
#include "common/base/num.h"
#include "common/commands/describe.h"

#define NO_FILE                                                                                              \
    "ERR This Redis instance is not configured to use an ACL file. You may want to specify users via the "   \
    "ACL SETUSER command and then issue a CONFIG REWRITE (assuming you have a Redis configuration file "     \
    "set) in order to store users in the Redis configuration."
#define LOG_COUNT 10

static void run_log(struct acl_registry *r, const struct acl_request *q) {
    int64_t count = LOG_COUNT;
    if (q->argc > 3) {
        struct buf text = {0};
        describe_wrong_use(&text, q->argv);
        resp_error(q->reply, buf_cstr(&text));
        buf_deinit(&text);
    } else if (q->argc == 3 && slice_is(q->argv[2], "reset")) {
        acl_log_clear(&r->denials);
        resp_ok(q->reply);
    } else if (q->argc == 3 && !num_parse_int64(q->argv[2].ptr, q->argv[2].len, &count)) {
        resp_error(q->reply, "ERR value is not an integer or out of range");
    } else {
        acl_log_reply(&r->denials, q->reply, count > 0 ? (size_t)count : 0, q->now_ms);
    }
}

/* --- changing users --- */

/* Applies the rules to the copy. At the first invalid one, replies with an error and returns false. */
static bool apply(const struct acl_registry *r, const struct acl_request *q, struct acl_user *user,
                  const struct texts *rules) {
    for (size_t i = 0; i < rules->count; i++) {
        struct slice rule = text_slice(&rules->items[i]);
        const char *error = acl_user_rule(user, rule, r->conf.all_channels);
        bool sets_roles = rule.len > 5 && slice_is((struct slice){rule.ptr, 5}, "role=");
        if (error == NULL && sets_roles && users_missing_role(&r->users, user)) error = ACL_NO_SUCH_ROLE;
        if (error == NULL) continue;
        resp_errorf(q->reply, "ERR Error in ACL %s modifier '%.*s': %s",
                    acl_user_is_role(user) ? "SETROLE" : "SETUSER", slice_shown(rule), rule.ptr, error);
        return false;
    }
    return true;
}

static void run_set(struct acl_registry *r, const struct acl_request *q, bool is_role) {
    const char *error = acl_name_error(q->argv[2], is_role);
    if (error) {
        resp_errorf(q->reply, "ERR %s", error);
        return;
    }
    struct texts rules = {0};
    const struct slice *open = acl_join_selectors(q->argv + 3, q->argc - 3, &rules);
    if (open) {
        resp_errorf(q->reply, "ERR Unmatched parenthesis in acl selector starting at '%.*s'.",
                    slice_shown(*open), open->ptr);
        texts_clear(&rules);
        return;
    }
    struct buf room = {0};
    struct slice key = acl_key_of(q->argv[2], is_role, &room);
    const struct acl_user *known = users_find(&r->users, key);
    struct acl_user *user = acl_user_create(key, r->conf.all_channels);
    if (known) acl_user_copy(user, known);
    if (apply(r, q, user, &rules)) {
        acl_registry_put(r, user, q->by);
        acl_registry_mark_unsaved(r, key, known != NULL);
        resp_ok(q->reply);
    }
    acl_user_destroy(user);
    texts_clear(&rules);
    buf_deinit(&room);
}

static void run_delete(struct acl_registry *r, const struct acl_request *q, bool is_role) {
    struct buf key = {0};
    int deleted = 0;
    for (int i = 2; i < q->argc; i++) {
        const struct acl_user *user = users_find_kind(&r->users, q->argv[i], is_role);
        if (user == NULL) continue;
        if (user == r->first) {
            resp_error(q->reply, "ERR The 'default' user cannot be removed");
            return;
        }
        if (is_role && users_count_with_role(&r->users, slice_of(user->name))) {
            resp_errorf(q->reply,
                        "ERR Role '%.*s' is assigned to one or more users. Remove it from them first.",
                        slice_shown(q->argv[i]), q->argv[i].ptr);
            return;
        }
    }
    for (int i = 2; i < q->argc; i++) {
        struct acl_user *user = users_find_kind(&r->users, q->argv[i], is_role);
        if (user == NULL) continue;
        acl_registry_remove(r, user, q->by);
        acl_registry_mark_unsaved(r, acl_key_of(q->argv[i], is_role, &key), true);
        deleted++;
    }
    buf_deinit(&key);
    resp_int(q->reply, deleted);
}

/* --- the file --- */

static void run_load(struct acl_registry *r, const struct acl_request *q) {
    struct buf error = {0};
    if (r->conf.file == NULL)
        resp_error(q->reply, NO_FILE);
    else if (acl_registry_load(r, q->by, &error))
        resp_ok(q->reply);
    else
        resp_errorf(q->reply,
                    "ERR %sWARNING: ACL errors detected, no change to the previously active ACL rules was "
                    "performed",
                    buf_cstr(&error));
    buf_deinit(&error);
}

static void run_save(struct acl_registry *r, const struct acl_request *q) {
    struct conf_error err;
    if (r->conf.file == NULL) {
        resp_error(q->reply, NO_FILE);
    } else if (acl_registry_save(r, &err)) {
        users_clear(&r->unsaved);
        resp_ok(q->reply);
    } else {
        log_warning(r->parts.log, "The ACL file cannot be written: %s", err.text);
        resp_error(q->reply, "ERR There was an error trying to save the ACLs. Please check the server "
                             "logs for more information");
    }
}

void acl_registry_run(struct acl_registry *r, const struct acl_request *q) {
    switch (q->spec->id) {
    case CMD_ACL_LOG: run_log(r, q); break;
    case CMD_ACL_SETUSER: run_set(r, q, false); break;
    case CMD_ACL_SETROLE: run_set(r, q, true); break;
    case CMD_ACL_DELUSER: run_delete(r, q, false); break;
    case CMD_ACL_DELROLE: run_delete(r, q, true); break;
    case CMD_ACL_LOAD: run_load(r, q); break;
    case CMD_ACL_SAVE: run_save(r, q); break;
    default: acl_run_query(&r->users, q->spec, q->argv, q->argc, q->db, q->reply);
    }
}
