/* Commands are tried between MULTI and DISCARD. A server queues a command only if it exists, the user may run
 * it, and writes are accepted, so one trial covers ACL rules, rename-command and min-replicas-to-write. */
#include "ctl/transfer/readiness.h"
#include "common/base/panic.h"
#include "common/conf/conf_words.h"
#include "server/value/type.h"
#include <stdio.h>

#define KEY_CHARS 40

/* What a restore sends for any type. KEY stands for a key that only a user with all keys may write. */
static const char *const needed_always[] = {"RESTORE KEY 0 x", "UNLINK KEY",    "PEXPIREAT KEY 1",
                                            "WAIT 0 1",        "WAITAOF 0 0 1", NULL};
static const char *const needed_for_functions[] = {"FUNCTION FLUSH", "FUNCTION LOAD x", "FUNCTION RESTORE x",
                                                   NULL};
static const char *const needed_for_part[] = {"EXISTS KEY",     "EXPIRE KEY 1",     "PERSIST KEY",
                                              "RENAME KEY KEY", "RENAMENX KEY KEY", NULL};
static const char *const needed_for_scan[] = {"SCAN 0", "DUMP KEY", "PEXPIRETIME KEY", "FUNCTION LIST", NULL};

static bool refuses(struct shards *s, const struct shard *sh, const char *command) {
    return ctl_error(s->ctl, "%s refuses %s, which is needed: %s", sh->place->address, command, sh->link.why);
}

static bool try_words(struct shards *s, struct shard *sh, const struct texts *words) {
    /* A new primary may not have stored the record with its slots yet. */
    const struct buf *reply = ctl_command_despite(&sh->link, ERROR_CLUSTERDOWN, words);
    /* With database 0 pinned, one shard has all its keys. The others redirect after checking the rights. */
    if (reply && pins_has_database(&s->pins, 0) && ctl_is_error(reply, ERROR_MOVED)) return true;
    /* The target will have room once it is emptied. */
    return ctl_is_ok(&sh->link, reply) || ctl_is_error(reply, ERROR_OOM) ||
           refuses(s, sh, words->items[0].bytes);
}

static void make_words(const struct shard *sh, const char *command, struct texts *words) {
    struct conf_line line;
    char key[KEY_CHARS];
    unsigned number = 0;
    do
        snprintf(key, sizeof(key), "\1any key %u", number++);
    while (!slot_set_has(&sh->place->slots, slots_of_key(slice_of(key))));
    bool is_valid = conf_line_split(slice_of(command), &line);
    must(is_valid && line.count > 0);
    for (int i = 0; i < line.count; i++)
        texts_add(words, slice_is(line.word[i], "key") ? slice_of(key) : line.word[i], 0);
    conf_line_deinit(&line);
}

static bool try_command(struct shards *s, struct shard *sh, const char *command) {
    struct texts words = {0};
    make_words(sh, command, &words);
    bool ok = try_words(s, sh, &words);
    texts_clear(&words);
    return ok;
}

/* Only this reply proves that the following commands are queued, and do not run. */
static bool begin_trial(struct shards *s, struct shard *sh) {
    return ctl_is_ok(&sh->link, ctl_command(&sh->link, "MULTI", NULL)) || refuses(s, sh, "MULTI");
}

static bool end_trial(struct shards *s, struct shard *sh) {
    return ctl_is_ok(&sh->link, ctl_command(&sh->link, "DISCARD", NULL)) || refuses(s, sh, "DISCARD");
}

/* `commands` ends with NULL. */
static bool try_each(struct shards *s, struct shard *sh, const char *const *commands) {
    for (; *commands; commands++)
        if (!try_command(s, sh, *commands)) return false; /* closing the connection discards the queue */
    return true;
}

/* A server that lacks a type need not accept its commands. */
static bool try_type(struct shards *s, struct shard *sh, const struct type_table *type) {
    return type->feature_level > shard_number(sh, "feature_level_usable") ||
           try_each(s, sh, type->commands.examples);
}

static bool try_commands(struct shards *s, struct shard *sh, bool is_part) {
    struct ctl_link *link = &sh->link;
    const struct buf *reply = ctl_command(link, "TRANSFER", "HELP", NULL);
    if (ctl_is_error(reply, ERROR_UNKNOWN))
        return ctl_error(s->ctl, "%s runs Redis or an older release of Torc; upgrade it first",
                         sh->place->address);
    if (!begin_trial(s, sh) || (is_part && !try_each(s, sh, needed_for_part)) ||
        !try_each(s, sh, needed_always))
        return false;
    for (size_t i = 0; i < VALUE_TYPES; i++)
        if (!try_type(s, sh, type_tables[i])) return false;
    /* A full server queues nothing, which hides its other objections. This write needs no memory, and changes
     * no key. */
    return end_trial(s, sh) && try_command(s, sh, "PEXPIREAT KEY 1 GT");
}

bool readiness_check_commands(struct shards *s, bool is_part) {
    for (struct shard *sh = s->all; sh < s->all + s->count; sh++)
        if (!try_commands(s, sh, is_part)) return false;
    return true;
}

static bool require_each(struct shards *s, const char *const *commands) {
    for (struct shard *sh = s->all; sh < s->all + s->count; sh++)
        if (!begin_trial(s, sh) || !try_each(s, sh, commands) || !end_trial(s, sh)) return false;
    return true;
}

bool readiness_check_functions(struct shards *s) {
    return require_each(s, needed_for_functions);
}

bool readiness_require(struct shards *s, const char *command) {
    return require_each(s, (const char *const[]){command, NULL});
}

/* These two cannot be queued, so they are sent with too few arguments. PSYNC is then refused before the
 * rights are checked. */
static bool try_replication(struct shards *s, struct shard *sh) {
    struct ctl_link *l = &sh->link;
    struct slice reply = ctl_reply_bytes(ctl_command(l, "REPLCONF", "capa", NULL));
    bool is_refused = resp_is_error(reply, ERROR_NOPERM) || resp_is_error(reply, ERROR_UNKNOWN) ||
                      ctl_is_error(ctl_command(l, "PSYNC", NULL), ERROR_UNKNOWN);
    const struct buf *verdict =
        ctl_command(l, "ACL", "DRYRUN", l->login.user ? l->login.user : "default", "PSYNC", "?", "-1", NULL);
    return (!is_refused && !(verdict && verdict->ptr[0] == '$')) ||
           ctl_error(
               s->ctl,
               "%s refuses PSYNC or REPLCONF, which the comparison needs. Allow them, or give --no-compare",
               sh->place->address);
}

bool readiness_check_comparison(struct shards *s, bool scans) {
    for (struct shard *sh = s->all; sh < s->all + s->count; sh++) {
        bool ok = scans ? begin_trial(s, sh) && try_each(s, sh, needed_for_scan) && end_trial(s, sh)
                        : try_replication(s, sh);
        if (!ok) return false;
    }
    return true;
}

bool readiness_check_command(struct shards *s, struct shard *sh, const struct texts *words) {
    return begin_trial(s, sh) && try_words(s, sh, words) && end_trial(s, sh);
}

/* --- commands that are disabled --- */

static bool says_disabled(struct ctl_link *link, const struct buf *reply) {
    return !ctl_is_ok(link, reply) &&
           (ctl_is_error(reply, ERROR_UNKNOWN) || ctl_is_error(reply, ERROR_NOPERM));
}

/* Returns NULL if there is none. `commands` ends with NULL. */
static const char *first_disabled(struct shard *sh, const char *const *commands) {
    struct ctl_link *link = &sh->link;
    const struct buf *reply = ctl_command(link, "MULTI", NULL);
    if (!ctl_is_ok(link, reply)) return says_disabled(link, reply) ? "MULTI" : NULL;
    for (; *commands; commands++) {
        struct texts words = {0};
        make_words(sh, *commands, &words);
        reply = ctl_command_texts(link, &words, 0);
        texts_clear(&words);
        if (says_disabled(link, reply)) break;
    }
    return says_disabled(link, ctl_command(link, "DISCARD", NULL)) ? "DISCARD" : *commands;
}

static bool is_disabled(struct shard *sh, const char *command) {
    return first_disabled(sh, (const char *const[]){command, NULL}) != NULL;
}

bool readiness_is_disabled(struct shards *s, const char *command) {
    for (struct shard *sh = s->all; sh < s->all + s->count; sh++)
        if (is_disabled(sh, command)) return true;
    return false;
}

const char *readiness_find_disabled(struct shard *sh) {
    if (slot_set_count(&sh->place->slots) == 0) return NULL;
    if (says_disabled(&sh->link, ctl_command(&sh->link, "TRANSFER", "IMPORT", "RESOURCES", NULL)))
        return "TRANSFER";
    const char *found = first_disabled(sh, needed_always);
    for (size_t i = 0; found == NULL && i < VALUE_TYPES; i++)
        if (type_tables[i]->feature_level <= shard_number(sh, "feature_level_usable"))
            found = first_disabled(sh, type_tables[i]->commands.examples);
    if (found == NULL && shard_number(sh, "number_of_libraries"))
        found = first_disabled(sh, needed_for_functions);
    if (found == NULL && shard_number(sh, "feature_level_data"))
        found = first_disabled(sh, (const char *const[]){"_FT._CREATEIFNX x", NULL});
    if (found == NULL && is_disabled(sh, "SCAN 0") && is_disabled(sh, "FLUSHALL SYNC")) found = "SCAN";
    return found;
}
