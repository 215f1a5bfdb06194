/* The commands in INFO commandstats are looked up in Torc's table of commands. The lines of ACL LIST go
 * through the server's own parser of users. */
#include "ctl/assess/features.h"
#include "commands/command_ids.h"
#include "common/acl/rights.h"
#include "common/acl/users.h"
#include "common/base/mem.h"
#include "common/base/printable.h"
#include "common/base/split.h"
#include "common/commands/command.h"
#include "common/commands/signal.h"
#include "ctl/assess/load.h"
#include <ctype.h>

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

/* Kinds of commands that make a pipeline slow on several shards, by themselves or when they alternate with
 * another kind. */
enum use {
    USES_FCALL = 1 << 0,
    USES_MULTI = 1 << 1,
    USES_SCRIPTS = 1 << 2,
    USES_SIGNALS = 1 << 3, /* deletions and pushes */
    USES_SELECT = 1 << 4,
    USES_MGET = 1 << 5,
    USES_PUBLISH = 1 << 6,
    USES_SEVERAL_KEYS = 1 << 7,
};

static unsigned uses_of(const struct command_spec *spec) {
    enum command_signal signal = command_signals[spec->id];
    if (spec->id == CMD_FCALL || spec->id == CMD_FCALL_RO) return USES_FCALL | USES_SCRIPTS;
    if (spec->flags & COMMAND_SCRIPT_RUNNER) return USES_SCRIPTS;
    if (spec->id == CMD_EXEC) return USES_MULTI;
    if (spec->id == CMD_SELECT) return USES_SELECT;
    if (spec->id == CMD_MGET) return USES_MGET;
    if (signal == SIGNAL_MESSAGE) return USES_PUBLISH;
    return (signal == SIGNAL_PUSH || signal == SIGNAL_DELETION ? USES_SIGNALS : 0) |
           (remark_with_shards(spec) == REMARK_TRANSACTIONS ? USES_SEVERAL_KEYS : 0);
}

/* The cases are those of docs/reference/known-problems.md. */
static void assess_pipelines(unsigned uses, struct assessment *a) {
    static const struct {
        unsigned kind, other_kinds;
        const char *text;
    } slow[] = {
        {USES_FCALL, USES_FCALL, "FCALL"},
        {USES_MULTI, USES_SIGNALS | USES_SCRIPTS, "MULTI in turn with deletions or pushes or scripts"},
        {USES_SELECT, USES_MULTI | USES_SCRIPTS | USES_MGET, "SELECT in turn with MULTI or scripts or MGET"},
        {USES_SEVERAL_KEYS, USES_PUBLISH | USES_SCRIPTS | USES_SELECT,
         "commands across shards in turn with PUBLISH or scripts or SELECT"}};
    for (size_t i = 0; i < sizeof(slow) / sizeof(*slow); i++)
        if (uses & slow[i].kind && uses & slow[i].other_kinds)
            assessment_add(a, REMARK_PIPELINES, "%s", slow[i].text);
}

/* Returns the command's `enum use`. */
static unsigned assess_command(struct slice name, struct assessment *a) {
    /* Servers, their modules, cluster clients and this assessment send these commands by themselves. */
    static const char *const automatic[] = {"psync",     "sync",         "replconf",   "asking",   "cluster",
                                            "cluster|*", "scan",         "dbsize",     "ft._list", "_ft.*",
                                            "search.*",  "timeseries.*", "tfunction*", NULL};
    const struct command_spec *spec = command_lookup_full(name.ptr, name.len);
    char shown[PRINTABLE_NAME_CHARS];
    if (name_matches_any(printable_name(shown, name), automatic)) return 0;
    if (spec && command_is_container(spec)) { /* Redis 6 counts CLIENT LIST as CLIENT */
        assessment_add(a, REMARK_USAGE, "subcommands");
        return 0;
    }
    for (char *at = shown; *at; at++)
        *at = (char)(*at == '|' ? ' ' : toupper((unsigned char)*at));
    enum remark remark = spec == NULL || spec->todo ? REMARK_MISSING_COMMANDS : remark_with_shards(spec);
    if (remark != REMARKS) assessment_add(a, remark, "%s", shown);
    if (spec && spec->flags & COMMAND_SCRIPT_RUNNER) assessment_add(a, REMARK_SCRIPTS, "%s", shown);
    return spec ? uses_of(spec) : 0;
}

static void assess_commands(struct shard *sh, struct assessment *a) {
    const struct buf *reply = ctl_command(&sh->link, "INFO", "commandstats", NULL);
    unsigned uses = 0;
    load_add(sh, ctl_reply_bytes(reply), a);
    if (!ctl_reply_contains(reply, "cmdstat_")) {
        assessment_add(a, REMARK_HIDDEN, "commands in use (INFO commandstats)");
        return;
    }
    assessment_add(a, REMARK_USAGE, "the arguments of commands");
    assessment_add(a, REMARK_USAGE, "calls before its last restart or reset");
    assessment_add(a, REMARK_USAGE, "its peak load");
    assessment_add(a, REMARK_USAGE, "rename-command");
    for (struct slice rest = buf_slice(reply), name, value; info_text_next(&rest, &name, &value);)
        if (slice_take_prefix(&name, "cmdstat_") &&
            info_text_number(info_text_item(value, "calls")) >
                info_text_number(info_text_item(value, "failed_calls")))
            uses |= assess_command(name, a);
    assess_pipelines(uses, a);
    if (!shard_is_primary(sh))
        assessment_add(a, REMARK_HIDDEN, "commands in use at this replica's primary (assess that too)");
    if (shard_number(sh, "connected_slaves")) assessment_add(a, REMARK_USAGE, "calls at replicas");
}

/* --- modules --- */

/* Redis Stack always loads the RedisGears module, which does nothing until a library is loaded into it. */
static bool is_unused_gears(struct shard *sh, const char *module) {
    return strcmp(module, "redisgears_2") == 0 &&
           slice_is(ctl_reply_bytes(ctl_command(&sh->link, "TFUNCTION", "LIST", NULL)), "*0\r\n");
}

static void assess_modules(struct shard *sh, struct assessment *a) {
    static const char *const built_in[] = {"rejson",     "json",      "search",      "searchlight", "bf",
                                           "timeseries", "vectorset", "rediscompat", "lua",         NULL};
    if (!ctl_reply_contains(&sh->info, "# Modules"))
        assessment_add(a, REMARK_HIDDEN, "modules (INFO modules)");
    for (struct slice rest = buf_slice(&sh->info), name, value; info_text_next(&rest, &name, &value);) {
        const char *module = PRINTABLE(info_text_item(value, "name"));
        if (slice_is(name, "module") && !name_matches_any(module, built_in) && !is_unused_gears(sh, module))
            assessment_add(a, REMARK_MODULES, "%s", module);
    }
    const struct buf *indexes = ctl_command(&sh->link, "FT._LIST", NULL);
    if (ctl_is_ok(&sh->link, indexes) ? resp_first_token(buf_slice(indexes)).count > 0
                                      : ctl_is_error(indexes, ERROR_NOPERM))
        assessment_add(a, REMARK_INDEXES, "search indexes");
}

/* --- users --- */

/* Redis 6 prints a user's categories as lists of commands. These lists include commands that later versions
 * lack, although the user's rules never named them. */
static bool is_rule_of_redis_6(struct slice word) {
    return (slice_take_prefix(&word, "+") || slice_take_prefix(&word, "-")) &&
           (slice_is(word, "post") || slice_is(word, "host:") || slice_is(word, "stralgo"));
}

static void assess_user(struct users *users, const struct text *line, struct assessment *a) {
    struct slice rest = text_slice(line), kind = slice_take_until(&rest, ' ');
    bool is_user = slice_is(kind, "user");
    if (rest.len == 0 || !(is_user || slice_is(kind, "role"))) return;
    struct slice *words = mem_alloc(rest.len * sizeof(*words));
    struct conf_error err;
    int count = 0;
    while (rest.len) {
        words[count] = slice_take_until(&rest, ' ');
        if (count == 0 || !is_rule_of_redis_6(words[count])) count++;
    }
    const char *name = PRINTABLE(words[0]), *kind_name = is_user ? "user" : "role";
    if (!(is_user ? users_declare : users_declare_role)(users, words, count, false, &err)) {
        assessment_add(a, REMARK_REFUSED_OPTIONS, "%s %s (%s)", kind_name, name, err.text);
        users_import(users, text_slice(line)); /* its key patterns still count */
    }
    if (!(is_user && slice_is(words[0], "default") && strstr(line->bytes, " nopass ")))
        assessment_add(a, REMARK_NOT_COPIED, "%s %s", kind_name, name);
    mem_free(words);
}

static void assess_users(struct shard *sh, struct assessment *a) {
    struct texts lines = {0};
    struct users users = {0};
    if (ctl_is_ok(&sh->link, ctl_command(&sh->link, "ACL", "LIST", NULL)))
        ctl_read_strings(&sh->link.reply, &lines);
    if (lines.count == 0) assessment_add(a, REMARK_HIDDEN, "users and passwords (ACL LIST)");
    for (size_t i = 0; i < lines.count; i++)
        assess_user(&users, &lines.items[i], a);
    users_inherit_all(&users);
    for (size_t i = 0; i < users.count; i++)
        if (!acl_user_is_role(users.list[i]) && rights_restrict_keys(users.list[i]))
            assessment_add(a, REMARK_RESTRICTED_USERS, "%s", PRINTABLE(slice_of(users.list[i]->name)));
    users_clear(&users);
    texts_clear(&lines);
}

/* --- replication --- */

/* Whether an import may connect as a replica. The import refuses to do so at a primary with
 * min-replicas-to-write. PSYNC is sent without arguments, only to see whether the command exists. */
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
    if (sh->cluster_mode) assessment_add(a, REMARK_CLUSTER_CLIENTS, "cluster mode");
    assess_commands(sh, a);
    assess_modules(sh, a);
    assess_users(sh, a);
    a->needs_scan = a->needs_scan || !can_be_followed(sh);
    a->has_failover |= shard_number(sh, "connected_slaves") > 0 || !shard_is_primary(sh);
}
