/* Files are read twice: once to prove that they are sound and fit, and once to send their keys. */
#include "ctl/transfer/target.h"
#include "common/base/mem.h"
#include "ctl/core/json.h"
#include "ctl/core/progress.h"
#include "ctl/transfer/values.h"
#include "server/types/value.h"
#include <stdio.h>
#include <stdlib.h>

#define TABLE_BYTES_PER_KEY 12
#define WAIT_MS             "1000"
#define WAIT_TRIES          60

bool target_open(struct target *t, struct ctl *c) {
    *t = (struct target){.ctl = c};
    if (!shards_open(&t->shards, c, NULL)) return false;
    if (!shard_is_primary(t->shards.all))
        return ctl_error(c, "%s is a replica; name its primary", t->shards.all->place->address);
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        if (t->shards.owner[slot] == SLOT_MAP_NONE)
            return ctl_error(c, "slot %u has no owner; assign it first", slot);
    writer_init(&t->writer, &t->shards);
    t->began_ms = io_wall_us(c->link.io) / 1000;
    return true;
}

int target_close(struct target *t, const char *command) {
    struct ctl *c = t->ctl;
    int code = c->error[0] ? ctl_fail(command, c->error) : 0;
    if (code)
        fputs(t->emptied ? "The target's data is incomplete. Remove the cause, and run the command again.\n"
                         : "Nothing was changed.\n",
              stderr);
    writer_deinit(&t->writer);
    shards_close(&t->shards);
    return code;
}

/* --- files --- */

/* One pass over the files. */
struct pass {
    struct target *target;
    struct key_sink next;
    struct progress progress;
    uint64_t *memory; /* owned; an estimate for each shard */
    int db_max;
};

static bool pass_key(void *owner, const struct rdb_key *key) {
    struct pass *p = owner;
    unsigned shard = p->target->shards.owner[slots_of_key(entry_key(key->entry))];
    if (p->memory)
        p->memory[shard] += entry_size(key->entry) + value_memory(key->entry, 0) + TABLE_BYTES_PER_KEY;
    if (key->db_index > p->db_max) p->db_max = key->db_index;
    return p->next.key == NULL || p->next.key(p->next.owner, key);
}

static bool pass_function(void *owner, struct slice library) {
    const struct pass *p = owner;
    return p->next.function == NULL || p->next.function(p->next.owner, library);
}

static bool pass_script(void *owner, struct slice text) {
    const struct pass *p = owner;
    return p->next.script == NULL || p->next.script(p->next.owner, text);
}

static bool pass_bytes(void *owner, struct slice bytes) {
    struct pass *p = owner;
    struct io *io = p->target->ctl->link.io;
    io_turn(io, 0);
    shards_keep_alive(&p->target->shards);
    progress_update(&p->progress, p->progress.done + bytes.len, p->progress.total, io_now_us(io));
    return true;
}

static bool read_files(struct pass *p, const char *label, const struct data_file *files, unsigned count,
                       struct key_counts *counts) {
    struct ctl *c = p->target->ctl;
    uint64_t total = 0;
    bool ok = true;
    for (unsigned i = 0; i < count; i++)
        total += files[i].bytes;
    progress_begin(&p->progress, c, label, PROGRESS_BYTES, 0, total, io_now_us(c->link.io));
    for (unsigned i = 0; ok && i < count; i++) {
        struct rdb_input_conf conf = {files[i].path,
                                      {p, pass_key, pass_function, pass_script, pass_bytes},
                                      files[i].slots,
                                      p->target->began_ms};
        ok = rdb_input_file(c, &conf, counts);
    }
    ok = ok && writer_drain(&p->target->writer);
    progress_end(&p->progress, io_now_us(c->link.io));
    return ok;
}

bool target_has_database(struct target *t, int db) {
    char digits[16];
    snprintf(digits, sizeof(digits), "%d", db);
    for (struct shard *sh = t->shards.all; sh < t->shards.all + t->shards.count; sh++)
        if (!ctl_is_ok(&sh->link, ctl_command(&sh->link, "SELECT", digits, NULL)) ||
            !ctl_is_ok(&sh->link, ctl_command(&sh->link, "SELECT", "0", NULL)))
            return ctl_error(
                t->ctl,
                "the data has keys in database %d, which %s cannot select (%s). Check its option 'databases'",
                db, sh->place->address, sh->link.why);
    return true;
}

bool target_survey(struct target *t, const struct data_file *files, unsigned count, struct summary *summary,
                   struct key_counts *counts) {
    struct pass p = {.target = t, .memory = mem_zalloc(t->shards.count * sizeof(*p.memory))};
    if (summary) p.next = summary_sink(summary);
    bool ok = read_files(&p, "Checking", files, count, counts) && target_has_database(t, p.db_max);
    for (unsigned i = 0; ok && i < t->shards.count; i++) {
        struct shard *sh = &t->shards.all[i];
        char needed[PROGRESS_TEXT_MAX], allowed[PROGRESS_TEXT_MAX];
        uint64_t limit = shard_number(sh, "maxmemory");
        if (limit && p.memory[i] > limit)
            ok = ctl_error(t->ctl, "%s would need about %s, but its maxmemory is %s", sh->place->address,
                           progress_amount(PROGRESS_BYTES, p.memory[i], needed),
                           progress_amount(PROGRESS_BYTES, limit, allowed));
    }
    mem_free(p.memory);
    return ok;
}

bool target_load(struct target *t, const char *label, const struct data_file *files, unsigned count) {
    struct pass p = {.target = t, .next = values_sink(&t->writer)};
    struct key_counts counts = {0};
    return read_files(&p, label, files, count, &counts);
}

/* --- before and after --- */

bool target_confirm(struct target *t) {
    char keys[PROGRESS_TEXT_MAX];
    ctl_say(t->ctl, "The target has %s. All its keys and functions will be deleted first:\n",
            progress_amount(PROGRESS_KEYS, shards_key_count(&t->shards), keys));
    for (unsigned i = 0; i < t->shards.count; i++)
        ctl_say(t->ctl, "  %s  %s\n", t->shards.all[i].place->name, t->shards.all[i].place->address);
    return ctl_confirm(t->ctl);
}

bool target_empty(struct target *t) {
    if (!shards_are_unchanged(&t->shards)) return false;
    for (struct shard *sh = t->shards.all; sh < t->shards.all + t->shards.count; sh++) {
        const struct buf *reply = ctl_command(&sh->link, "TRANSFER", "IMPORT", NULL);
        if (reply && resp_is_error(buf_slice(reply), "ERR unknown"))
            return ctl_error(t->ctl, "%s runs Redis or an older release of Torc; upgrade it first",
                             sh->place->address);
        if (!ctl_is_ok(&sh->link, reply)) return shard_error(&t->shards, sh);
    }
    t->emptied = true;
    return writer_send_to_all(&t->writer, WRITER_ANY_DB, WORDS(SLICE("FLUSHALL"), SLICE("SYNC"))) &&
           writer_send_to_all(&t->writer, WRITER_ANY_DB, WORDS(SLICE("FUNCTION"), SLICE("FLUSH"))) &&
           writer_drain(&t->writer);
}

/* Repeats WAIT, or with `local` WAITAOF, until the first number of its reply reaches `wanted`. */
static bool await_copies(struct target *t, struct shard *sh, bool local, uint64_t wanted) {
    char digits[24];
    snprintf(digits, sizeof(digits), "%llu", (unsigned long long)wanted);
    for (int tries = 0; wanted && tries < WAIT_TRIES; tries++) {
        const struct buf *reply = local ? ctl_command(&sh->link, "WAITAOF", "1", "0", WAIT_MS, NULL)
                                        : ctl_command(&sh->link, "WAIT", digits, WAIT_MS, NULL);
        if (!ctl_is_ok(&sh->link, reply)) return shard_error(&t->shards, sh);
        const char *number = strchr(buf_cstr(&sh->link.reply), ':');
        if (number && strtoull(number + 1, NULL, 10) >= wanted) return true;
    }
    if (wanted)
        ctl_say(t->ctl, "Note: after a minute, %s of %s did not have all the data yet.\n",
                local ? "the append-only file" : "a replica", sh->place->address);
    return true;
}

bool target_finish(struct target *t) {
    if (!writer_drain(&t->writer) || !shards_refresh(&t->shards)) return false;
    for (struct shard *sh = t->shards.all; sh < t->shards.all + t->shards.count; sh++)
        if (!await_copies(t, sh, false, shard_number(sh, "connected_slaves")) ||
            !await_copies(t, sh, true, shard_number(sh, "aof_enabled")))
            return false;
    return shards_are_unchanged(&t->shards);
}

void transfer_report(const struct ctl *c, const char *verb, uint64_t keys) {
    char amount[PROGRESS_TEXT_MAX];
    struct json j = {0};
    ctl_say(c, "%s %s.\n", verb, progress_amount(PROGRESS_KEYS, keys, amount));
    if (!c->json) return;
    json_open(&j, NULL, '{');
    json_string(&j, "event", "done");
    json_int(&j, "keys", (int64_t)keys);
    json_close(&j, '}');
    json_print(&j);
}
