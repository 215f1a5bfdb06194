/* The table of commands judges INFO commandstats. The torc-server beside this program judges the options and
 * users, as with --check. */
#include "ctl/assess/features.h"
#include "commands/command_ids.h"
#include "common/base/printable.h"
#include "common/base/split.h"
#include "common/commands/command.h"
#include "common/conf/conf_words.h"
#include "ctl/apply/program.h"
#include <ctype.h>
#include <fnmatch.h>

#define REASON_LINE 5 /* in the server's message, after its heading and the refused line */

static bool matches_any(const char *name, const char *const *patterns) {
    while (*patterns && fnmatch(*patterns, name, FNM_CASEFOLD) != 0)
        patterns++;
    return *patterns != NULL;
}

/* --- commands --- */

/* Returns REMARKS if the command behaves as on one server. */
static enum remark remark_with_shards(const struct command_spec *spec) {
    if (spec->route == ROUTE_REFUSED) return REMARK_PROXY_REFUSES;
    if (spec->route == ROUTE_SPLIT) return REMARK_SPLIT;
    if (spec->id == CMD_EXEC || spec->flags & COMMAND_SCRIPT_RUNNER) return REMARK_TRANSACTIONS;
    if (spec->key_spec_count && !spec->key_single && spec->flags & (COMMAND_WRITE | COMMAND_READONLY))
        return REMARK_TRANSACTIONS;
    return spec->route == ROUTE_ALL_SHARDS && spec->flags & (COMMAND_WRITE | COMMAND_READONLY)
               ? REMARK_SHARD_BY_SHARD
               : REMARKS;
}

static void assess_command(struct slice name, struct assessment *a) {
    /* Servers, their modules, cluster clients and this assessment send these by themselves. */
    static const char *const automatic[] = {"psync",     "sync",         "replconf", "asking",   "cluster",
                                            "cluster|*", "scan",         "dbsize",   "ft._list", "_ft.*",
                                            "search.*",  "timeseries.*", NULL};
    const struct command_spec *spec = command_lookup_full(name.ptr, name.len);
    char shown[PRINTABLE_NAME_CHARS];
    if (matches_any(printable_name(shown, name), automatic)) return;
    for (char *at = shown; *at; at++)
        *at = (char)(*at == '|' ? ' ' : toupper((unsigned char)*at));
    enum remark remark = spec == NULL || spec->todo ? REMARK_MISSING_COMMANDS : remark_with_shards(spec);
    if (remark != REMARKS) assessment_add(a, remark, "%s", shown);
    if (spec && spec->flags & COMMAND_SCRIPT_RUNNER) assessment_add(a, REMARK_SCRIPTS, "%s", shown);
}

static void assess_commands(struct shard *sh, struct assessment *a) {
    const struct buf *reply = ctl_command(&sh->link, "INFO", "commandstats", NULL);
    if (!ctl_reply_contains(reply, "cmdstat_")) {
        assessment_add(a, REMARK_HIDDEN, "commands in use (INFO commandstats)");
        return;
    }
    for (struct slice rest = buf_slice(reply), name, value; info_text_next(&rest, &name, &value);)
        if (slice_take_prefix(&name, "cmdstat_") &&
            info_text_number(info_text_item(value, "calls")) >
                info_text_number(info_text_item(value, "failed_calls")))
            assess_command(name, a);
    assessment_add(a, REMARK_USAGE, "the arguments of commands");
    assessment_add(a, REMARK_USAGE, "calls before its last restart or reset");
    if (!shard_is_primary(sh))
        assessment_add(a, REMARK_HIDDEN, "commands in use at this replica's primary (assess that too)");
    if (shard_number(sh, "connected_slaves")) assessment_add(a, REMARK_USAGE, "calls at replicas");
}

/* --- modules --- */

static void assess_modules(struct shard *sh, struct assessment *a) {
    static const char *const built_in[] = {"rejson",     "json",      "search",      "searchlight", "bf",
                                           "timeseries", "vectorset", "rediscompat", "lua",         NULL};
    if (!ctl_reply_contains(&sh->info, "# Modules"))
        assessment_add(a, REMARK_HIDDEN, "modules (INFO modules)");
    for (struct slice rest = buf_slice(&sh->info), name, value; info_text_next(&rest, &name, &value);) {
        const char *module = PRINTABLE(info_text_item(value, "name"));
        if (slice_is(name, "module") && !matches_any(module, built_in))
            assessment_add(a, REMARK_MODULES, "%s", module);
    }
    const struct buf *indexes = ctl_command(&sh->link, "FT._LIST", NULL);
    if (ctl_is_ok(&sh->link, indexes) ? resp_first_token(buf_slice(indexes)).count > 0
                                      : ctl_is_error(indexes, ERROR_NOPERM))
        assessment_add(a, REMARK_INDEXES, "search indexes");
}

/* --- options and users --- */

/* Whether an application would notice that Torc has the default instead. */
static bool must_be_copied(const char *name, const char *value) {
    static const char *const names[] = {
        "maxmemory", "maxmemory-policy", "notify-keyspace-events", "min-replicas-to-write", "requirepass",
        NULL};
    static const char *const defaults[] = {"", "0", "noeviction", NULL};
    return matches_any(name, names) && !matches_any(value, defaults);
}

/* CONFIG GET * does not list these options. */
static void assess_lua_api(struct shard *sh, struct assessment *a) {
    static const char *const names[] = {"lua-enable-insecure-api", "lua-enable-deprecated-api", NULL};
    for (const char *const *name = names; *name; name++)
        if (ctl_reply_contains(ctl_command(&sh->link, "CONFIG", "GET", *name, NULL), "\nyes\r"))
            assessment_add(a, REMARK_LUA_API, "%s", *name);
}

static void add_options(struct shard *sh, struct texts *lines, struct assessment *a) {
    /* Secrets, and what a check would look for on this machine. */
    static const char *const left_out[] = {"*[!a-z0-9._-]*", "*pass",     "*auth",   "dir",
                                           "include",        "logfile",   "aclfile", "syslog-*",
                                           "unixsocket*",    "replicaof", "slaveof", NULL};
    struct texts pairs = {0};
    struct buf line = {0};
    if (ctl_is_ok(&sh->link, ctl_command(&sh->link, "CONFIG", "GET", "*", NULL)))
        ctl_read_strings(&sh->link.reply, &pairs);
    if (pairs.count == 0) assessment_add(a, REMARK_HIDDEN, "options (CONFIG GET)");
    if (pairs.count == 0)
        assessment_add(a, REMARK_NOT_COPIED, "any memory limit, eviction policy and password");
    a->needs_scan |= pairs.count == 0;
    for (size_t i = 0; i + 1 < pairs.count; i += 2) {
        const char *name = pairs.items[i].bytes;
        if (must_be_copied(name, pairs.items[i + 1].bytes)) assessment_add(a, REMARK_NOT_COPIED, "%s", name);
        if (pairs.items[i + 1].len == 0 || matches_any(name, left_out)) continue;
        if (strcmp(name, "databases") == 0)
            a->last_database = (int)info_text_number(text_slice(&pairs.items[i + 1])) - 1;
        if (strcmp(name, "notify-keyspace-events") == 0) assessment_add(a, REMARK_EVENTS, "%s", name);
        buf_clear(&line);
        buf_printf(&line, "%s ", name);
        conf_word_append(&line, text_slice(&pairs.items[i + 1]));
        texts_add(lines, buf_slice(&line), 0);
    }
    buf_deinit(&line);
    texts_clear(&pairs);
}

/* ACL LIST does not quote its words, as a configuration file must. */
static void add_quoted(struct texts *lines, struct slice words) {
    struct buf line = {0};
    while (words.len) {
        if (line.len) buf_append_char(&line, ' ');
        conf_word_append(&line, slice_take_until(&words, ' '));
    }
    texts_add(lines, buf_slice(&line), 0);
    buf_deinit(&line);
}

static void add_users(struct shard *sh, struct texts *lines, struct assessment *a) {
    struct texts users = {0};
    if (ctl_is_ok(&sh->link, ctl_command(&sh->link, "ACL", "LIST", NULL)))
        ctl_read_strings(&sh->link.reply, &users);
    if (users.count == 0) assessment_add(a, REMARK_HIDDEN, "users (ACL LIST)");
    for (size_t i = 0; i < users.count; i++) {
        const char *line = users.items[i].bytes;
        struct slice rest = slice_of(line);
        bool is_user = slice_take_prefix(&rest, "user ");
        if (strchr(line, '\n') || !(is_user || slice_take_prefix(&rest, "role "))) continue;
        add_quoted(lines, slice_of(line));
        struct slice name = slice_take_until(&rest, ' ');
        if (is_user && !(slice_is(name, "default") && strstr(line, " nopass ")))
            assessment_add(a, REMARK_NOT_COPIED, "user %s", PRINTABLE(name));
        if (strchr(line, '~') && !strstr(line, "~* "))
            assessment_add(a, REMARK_RESTRICTED_USERS, "%s", PRINTABLE(name));
    }
    texts_clear(&users);
}

/* Asks about the first `count` lines. *output becomes the server's options, or its objection. */
static bool server_accepts(const struct texts *lines, size_t count, struct buf *output) {
    struct buf text = {0};
    buf_append_char(&text, '\n');
    for (size_t i = 0; i < count; i++)
        buf_printf(&text, "%s\n", lines->items[i].bytes);
    buf_clear(output);
    bool ok = program_describe(PROCESS_SERVER, buf_slice(&text), output);
    buf_deinit(&text);
    return ok;
}

static size_t find_refused_line(const struct texts *lines) {
    struct buf output = {0};
    size_t accepted = 0, refused = lines->count;
    while (refused - accepted > 1) {
        size_t middle = (accepted + refused) / 2;
        if (server_accepts(lines, middle, &output))
            accepted = middle;
        else
            refused = middle;
    }
    buf_deinit(&output);
    return accepted;
}

static void note_refusal(struct slice line, struct slice message, struct slice options,
                         struct assessment *a) {
    struct slice name = slice_take_until(&line, ' '), reason = SLICE("");
    bool is_known = slice_is(name, "user") || slice_is(name, "role");
    while (options.len) {
        struct slice option = slice_take_line(&options);
        is_known |= slice_eq(slice_take_until(&option, ' '), name);
    }
    for (int i = 0; i < REASON_LINE && message.len; i++)
        reason = slice_take_until(&message, '\n');
    if (is_known)
        assessment_add(a, REMARK_REFUSED_OPTIONS, "%s (%.*s)", PRINTABLE(name), (int)reason.len, reason.ptr);
    else
        assessment_add(a, REMARK_UNKNOWN_OPTIONS, "%s", PRINTABLE(name));
}

/* The server stops at its first objection, so it is asked again without that line. */
static void check_lines(struct texts *lines, struct assessment *a) {
    struct buf options = {0}, message = {0};
    bool runs = server_accepts(lines, 0, &options);
    if (!runs)
        assessment_add(a, REMARK_HIDDEN, "options and users (torc-server: %s)",
                       PRINTABLE(buf_slice(&options)));
    while (runs && lines->count && !server_accepts(lines, lines->count, &message)) {
        size_t at = find_refused_line(lines);
        note_refusal(text_slice(&lines->items[at]), buf_slice(&message), buf_slice(&options), a);
        texts_remove(lines, at);
    }
    buf_deinit(&options);
    buf_deinit(&message);
}

/* An import refuses a primary with min-replicas-to-write. PSYNC without arguments starts nothing. */
static bool can_be_followed(struct shard *sh) {
    struct ctl_link *l = &sh->link;
    if (!info_text_has(buf_slice(&sh->info), "master_repl_offset") ||
        (shard_is_primary(sh) && info_text_has(buf_slice(&sh->info), "min_slaves_good_slaves")) ||
        !ctl_is_ok(l, ctl_command(l, "REPLCONF", "capa", "eof", NULL)) ||
        ctl_is_error(ctl_command(l, "PSYNC", NULL), ERROR_UNKNOWN))
        return false;
    const struct buf *verdict = ctl_command(l, "ACL", "DRYRUN", l->login.user ? l->login.user : "default",
                                            ctl_link_name_of(l, SLICE("PSYNC")).ptr, "?", "-1", NULL);
    return verdict && resp_first_token(buf_slice(verdict)).type != '$'; /* a denial is a bulk string */
}

void features_assess(struct shard *sh, struct assessment *a) {
    struct texts lines = {0};
    if (sh->cluster_mode) assessment_add(a, REMARK_CLUSTER_CLIENTS, "cluster mode");
    assess_commands(sh, a);
    assess_modules(sh, a);
    add_options(sh, &lines, a);
    add_users(sh, &lines, a);
    assess_lua_api(sh, a);
    a->needs_scan = a->needs_scan || !can_be_followed(sh);
    check_lines(&lines, a);
    texts_clear(&lines);
}
