/* Commands are tried between MULTI and DISCARD. A server queues a command only if it exists, the user may run
 * it, and writes are accepted, so one trial covers ACL rules, rename-command and min-replicas-to-write. */
#include "ctl/transfer/readiness.h"
#include "common/conf/conf_words.h"
#include "common/metrics/info_text.h"
#include "ctl/core/progress.h"
#include "server/value/type.h"
#include <stdio.h>
#include <stdlib.h>

#define KEY_CHARS 40

/* What target.c and values.c send for any type. KEY stands for a key that only a user with all keys may
 * write. */
static const char *const needed[] = {
    "FLUSHALL SYNC",   "FUNCTION FLUSH", "FUNCTION LOAD x", "FUNCTION RESTORE x", "SCRIPT LOAD x",
    "RESTORE KEY 0 x", "UNLINK KEY",     "PEXPIREAT KEY 1", "WAIT 0 1",           "WAITAOF 0 0 1"};

static bool refuses(struct shards *s, const struct shard *sh, const char *command) {
    return ctl_error(s->ctl, "%s refuses %.*s, which is needed: %s", sh->place->address,
                     (int)strcspn(command, " "), command, sh->link.why);
}

static bool try_command(struct shards *s, struct shard *sh, const char *command, const char *key) {
    struct conf_line line;
    if (!conf_line_split(slice_of(command), &line)) return ctl_error(s->ctl, "'%s' is no command", command);
    if (slice_is(line.word[1], "key")) line.word[1] = slice_of(key);
    const struct buf *reply = ctl_command_argv(&sh->link, line.word, (unsigned)line.count);
    conf_line_deinit(&line);
    /* With database 0 pinned, one shard has all its keys. The others redirect after checking the rights. */
    if (reply && pins_has_database(&s->pins, 0) && resp_is_error(buf_slice(reply), "MOVED")) return true;
    /* The target will have room once it is emptied. */
    return ctl_is_ok(&sh->link, reply) || (reply && resp_is_error(buf_slice(reply), "OOM")) ||
           refuses(s, sh, command);
}

/* A server that lacks a type need not accept its commands. */
static bool try_type(struct shards *s, struct shard *sh, const struct type_table *type, const char *key) {
    if (type->feature_level > shard_number(sh, "feature_level_usable")) return true;
    for (const char *const *example = type->commands.examples; *example; example++)
        if (!try_command(s, sh, *example, key)) return false;
    return true;
}

static bool try_commands(struct shards *s, struct shard *sh) {
    struct ctl_link *link = &sh->link;
    char key[KEY_CHARS];
    unsigned number = 0;
    do
        snprintf(key, sizeof(key), "\1any key %u", number++);
    while (!slot_set_has(&sh->place->slots, slots_of_key(slice_of(key))));
    const struct buf *reply = ctl_command(link, "TRANSFER", "HELP", NULL);
    if (reply && resp_is_error(buf_slice(reply), "ERR unknown"))
        return ctl_error(s->ctl, "%s runs Redis or an older release of Torc; upgrade it first",
                         sh->place->address);
    if (!ctl_is_ok(link, ctl_command(link, "MULTI", NULL))) return refuses(s, sh, "MULTI");
    for (size_t i = 0; i < sizeof(needed) / sizeof(needed[0]); i++)
        if (!try_command(s, sh, needed[i], key)) return false; /* closing the connection discards the queue */
    for (size_t i = 0; i < VALUE_TYPES; i++)
        if (!try_type(s, sh, type_tables[i], key)) return false;
    return ctl_is_ok(link, ctl_command(link, "DISCARD", NULL)) || refuses(s, sh, "DISCARD");
}

bool readiness_check_commands(struct shards *s) {
    for (struct shard *sh = s->all; sh < s->all + s->count; sh++)
        if (!try_commands(s, sh)) return false;
    return true;
}

uint64_t readiness_lowest_option(struct shards *s, const char *name) {
    struct buf text = {0};
    uint64_t lowest = UINT64_MAX;
    for (struct shard *sh = s->all; sh < s->all + s->count; sh++) {
        const struct buf *reply = ctl_command(&sh->link, "CONFIG", "GET", name, NULL);
        if (!ctl_is_ok(&sh->link, reply)) {
            ctl_say(s->ctl, "Note: %s of %s is not checked: %s\n", name, sh->place->address, sh->link.why);
            continue;
        }
        uint64_t value = strtoull(ctl_field(buf_slice(reply), name, &text), NULL, 10);
        if (value && value < lowest) lowest = value;
    }
    buf_deinit(&text);
    return lowest;
}

uint64_t readiness_memory_used(struct shard *sh) {
    uint64_t used = shard_number(sh, "used_memory"),
             uncounted = shard_number(sh, "mem_not_counted_for_evict");
    return used > uncounted ? used - uncounted : 0;
}

bool readiness_check_eviction(struct shards *s) {
    for (struct shard *sh = s->all; sh < s->all + s->count; sh++) {
        char used[PROGRESS_TEXT_MAX], allowed[PROGRESS_TEXT_MAX];
        uint64_t limit = shard_number(sh, "maxmemory");
        if (limit && readiness_memory_used(sh) > limit &&
            !info_text_is(buf_slice(&sh->info), "maxmemory_policy", "noeviction"))
            return ctl_error(s->ctl, "%s uses %s, but its maxmemory is %s, so it will evict keys",
                             sh->place->address,
                             progress_amount(PROGRESS_BYTES, readiness_memory_used(sh), used),
                             progress_amount(PROGRESS_BYTES, limit, allowed));
    }
    return true;
}
