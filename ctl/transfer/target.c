/* Files are read twice: once to prove that they are sound and fit, and once to send their keys. Files that
 * share slots are read a third time, to find keys that they share. Data that fits only compressed
 * takes two more passes. */
#include "ctl/transfer/target.h"
#include "common/base/json.h"
#include "common/base/mem.h"
#include "ctl/core/progress.h"
#include "ctl/transfer/readiness.h"
#include "ctl/transfer/savings.h"
#include "ctl/transfer/values.h"
#include "server/script/function_dump.h"
#include "server/value/value.h"
#include <stdio.h>
#include <stdlib.h>

#define TABLE_BYTES_PER_KEY 12
#define HEADROOM_SHARE      8
#define HEADROOM_BYTES_MAX  ((uint64_t)4 << 20)
#define KEY_SHOWN_MAX       80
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
    return readiness_check_commands(&t->shards);
}

int target_close(struct target *t, const char *command) {
    struct ctl *c = t->ctl;
    int code = c->error[0] ? ctl_fail(command, c->error) : 0;
    if (code)
        fputs(t->changed ? "The target's data is incomplete. Remove the cause, and run the command again.\n"
                         : "Nothing was changed.\n",
              stderr);
    library_survey_deinit(&t->libraries);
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
    const struct data_file *file; /* that is being read */
    struct survey *survey;        /* NULL in the later passes */
};

/* What the first pass finds out. */
struct survey {
    uint64_t word_max, command_max; /* the target's limits, in bytes */
    uint64_t *memory;               /* owned; an estimate for each shard */
    int db_max;
    const struct data_file *file_of_slot[SLOTS_COUNT]; /* the latest with a key in it */
    struct slot_set shared_slots;                      /* with keys in several files */
};

static int shown_len(struct slice key) {
    return key.len < KEY_SHOWN_MAX ? (int)key.len : KEY_SHOWN_MAX;
}

static bool is_within(const struct pass *p, struct slice key, size_t bytes, uint64_t limit,
                      const char *option) {
    return bytes <= limit ||
           ctl_error(p->target->ctl, "the key '%.*s' needs %s to be at least %zu, but the target has %llu",
                     shown_len(key), key.ptr, option, bytes, (unsigned long long)limit);
}

/* Measures the commands that would carry the key. That may change a stream, so it is the key's last use. */
static bool check_lengths(const struct pass *p, const struct rdb_key *key) {
    struct writer measuring = {0};
    struct key_sink sink = values_sink(&measuring);
    if (type_of(key->entry)->byte_length) /* the limit also applies to the sum of its pieces */
        measuring.longest_word = type_of(key->entry)->byte_length(key->entry);
    struct slice name = entry_key(key->entry);
    return sink.key(sink.owner, key) &&
           is_within(p, name, measuring.longest_word, p->survey->word_max, "proto-max-bulk-len") &&
           is_within(p, name, measuring.longest_command, p->survey->command_max, "client-query-buffer-limit");
}

static bool survey_key(const struct pass *p, const struct rdb_key *key) {
    struct survey *s = p->survey;
    unsigned slot = pins_slot(&p->target->shards.pins, key->db_index, entry_key(key->entry));
    uint64_t bytes = value_memory(key->entry, 0);
    s->memory[p->target->shards.owner[slot]] += bytes + TABLE_BYTES_PER_KEY;
    if (key->db_index > s->db_max) s->db_max = key->db_index;
    if (s->file_of_slot[slot] && s->file_of_slot[slot] != p->file) slot_set_add(&s->shared_slots, slot);
    s->file_of_slot[slot] = p->file;
    return (bytes <= s->word_max && bytes <= s->command_max) || check_lengths(p, key);
}

static bool pass_key(void *owner, const struct rdb_key *key) {
    const struct pass *p = owner;
    return (p->next.key == NULL || p->next.key(p->next.owner, key)) &&
           (p->survey == NULL || survey_key(p, key));
}

/* --functions-from names a file by its path, or by the last part of that. */
static bool gives_functions(const struct target *t, const struct data_file *file) {
    const char *slash = strrchr(file->path, '/');
    return t->functions_from == NULL || strcmp(t->functions_from, file->path) == 0 ||
           (slash && strcmp(t->functions_from, slash + 1) == 0);
}

static bool pass_function(void *owner, struct slice library) {
    const struct pass *p = owner;
    if (!gives_functions(p->target, p->file)) return true;
    if (p->survey) library_survey_add(&p->target->libraries, p->file->path, library);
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
        p->file = &files[i];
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

/* A server needs more than its keys take: for the commands that wait in its buffers, and for its backlog. */
static uint64_t with_headroom(uint64_t bytes) {
    return bytes +
           (bytes / HEADROOM_SHARE < HEADROOM_BYTES_MAX ? bytes / HEADROOM_SHARE : HEADROOM_BYTES_MAX);
}

static uint64_t memory_needed(struct shard *sh, uint64_t key_bytes) {
    return shard_number(sh, "used_memory_startup") + shard_number(sh, "mem_replication_backlog") +
           with_headroom(key_bytes);
}

/* Whether the data is too large for a shard as it is, and each shard compresses what arrives. Releases that
 * do so state a feature level. A shard must have room for the strings of its first training, and for the
 * commands in flight. */
static bool needs_compression(struct target *t, const struct survey *s) {
    bool too_large = false;
    for (unsigned i = 0; i < t->shards.count; i++) {
        struct shard *sh = &t->shards.all[i];
        struct slice info = buf_slice(&sh->info), state = info_text_field(info, "compression_state");
        if (!info_text_has(info, "feature_level") || slice_is(state, "off") ||
            slice_is(state, "restricted-users"))
            return false;
        uint64_t limit = shard_number(sh, "maxmemory");
        if (limit && memory_needed(sh, 0) + HEADROOM_BYTES_MAX > limit) return false;
        too_large |= limit && memory_needed(sh, s->memory[i]) > limit;
    }
    return too_large;
}

/* The passes that count what compression saves. */
struct compressing {
    struct pass pass;
    struct savings *savings;
    uint64_t *memory; /* the survey's */
};

static bool sample_key(void *owner, const struct rdb_key *key) {
    savings_sample(((struct compressing *)owner)->savings, key->entry);
    return true;
}

static bool compress_key(void *owner, const struct rdb_key *key) {
    struct compressing *c = owner;
    const struct shards *shards = &c->pass.target->shards;
    unsigned slot = pins_slot(&shards->pins, key->db_index, entry_key(key->entry));
    c->memory[shards->owner[slot]] -= savings_of(c->savings, key->entry);
    return true;
}

static bool subtract_savings(struct target *t, const struct data_file *files, unsigned count,
                             struct survey *s) {
    struct compressing c = {{.target = t, .next = {.owner = &c, .key = sample_key}},
                            savings_create((uint64_t)t->began_ms),
                            s->memory};
    bool ok = read_files(&c.pass, "Sampling strings", files, count, &(struct key_counts){0});
    if (ok && savings_train(c.savings, t->ctl->link.io)) {
        c.pass.next.key = compress_key;
        ok = read_files(&c.pass, "Measuring compression", files, count, &(struct key_counts){0});
    }
    savings_destroy(&c.savings);
    return ok;
}

static bool check_memory(struct target *t, const struct data_file *files, unsigned count, struct survey *s) {
    if (needs_compression(t, s) && !subtract_savings(t, files, count, s)) return false;
    for (unsigned i = 0; i < t->shards.count; i++) {
        struct shard *sh = &t->shards.all[i];
        char needed[PROGRESS_TEXT_MAX], allowed[PROGRESS_TEXT_MAX];
        uint64_t limit = shard_number(sh, "maxmemory"), bytes = memory_needed(sh, s->memory[i]);
        if (bytes > t->memory_expected) t->memory_expected = bytes;
        if (limit && bytes > limit)
            return ctl_error(t->ctl, "%s would need about %s, but its maxmemory is %s", sh->place->address,
                             progress_amount(PROGRESS_BYTES, bytes, needed),
                             progress_amount(PROGRESS_BYTES, limit, allowed));
    }
    return true;
}

static bool check_libraries(struct target *t, const char *remedy) {
    if (t->libraries.conflict[0]) return ctl_error(t->ctl, "%s. %s", t->libraries.conflict, remedy);
    if (!library_survey_is_uniform(&t->libraries))
        ctl_say(
            t->ctl,
            "Note: the source's shards have different function libraries. Each shard gets all of them.\n");
    return true;
}

bool target_survey_libraries(struct target *t, struct shards *sources) {
    library_survey_ask(&t->libraries, sources);
    return check_libraries(t, "Load the same code on all shards of the source");
}

/* The pass that looks for a key in two files. */
struct duplicates {
    struct pass pass;
    const struct slot_set *slots;
    struct map paths; /* by database and key */
    struct buf name;
};

static bool check_duplicate(void *owner, const struct rdb_key *key) {
    struct duplicates *d = owner;
    struct slice name = entry_key(key->entry);
    if (!slot_set_has(d->slots, pins_slot(&d->pass.target->shards.pins, key->db_index, name))) return true;
    buf_clear(&d->name);
    buf_append(&d->name, &key->db_index, sizeof(key->db_index));
    buf_append_slice(&d->name, name);
    const char *other = map_put(&d->paths, buf_slice(&d->name), (void *)(uintptr_t)d->pass.file->path);
    return other == NULL ||
           ctl_error(d->pass.target->ctl, "the key '%.*s' of database %d is in both %s and %s",
                     shown_len(name), name.ptr, key->db_index, other, d->pass.file->path);
}

static bool check_duplicates(struct target *t, const struct data_file *files, unsigned count,
                             const struct slot_set *slots) {
    if (slot_set_count(slots) == 0) return true;
    struct duplicates d = {.pass = {.target = t, .next = {.owner = &d, .key = check_duplicate}},
                           .slots = slots};
    struct key_counts counts = {0};
    map_init(&d.paths, (uint64_t)t->began_ms);
    bool ok = read_files(&d.pass, "Checking for duplicates", files, count, &counts);
    map_deinit(&d.paths);
    buf_deinit(&d.name);
    return ok;
}

void target_say_missing_pins(struct target *t, const struct pins *pins) {
    for (const struct pin *pin = pins->all; t->shards.count > 1 && pin < pins->all + pins->count; pin++) {
        if (pins_has(&t->shards.pins, pin)) continue;
        struct buf argument = {0};
        pin_print_argument(pin, &argument);
        ctl_say(t->ctl,
                "Note: %s was pinned, but its keys will spread over the shards. To keep them together, run "
                "torc-ctl pin %s first.\n",
                pin->name, buf_cstr(&argument));
        buf_deinit(&argument);
    }
}

bool target_survey(struct target *t, const struct data_file *files, unsigned count, struct summary *summary,
                   struct key_counts *counts) {
    for (unsigned i = 0; i < count; i++)
        t->libraries.sources += gives_functions(t, &files[i]);
    if (t->libraries.sources == 0)
        return ctl_error(t->ctl, "--functions-from must name one of the RDB files, such as %s", files->path);
    struct survey *s = mem_zalloc(sizeof(*s));
    struct pass p = {.target = t, .survey = s};
    s->memory = mem_zalloc(t->shards.count * sizeof(*s->memory));
    s->word_max = readiness_lowest_option(&t->shards, "proto-max-bulk-len");
    s->command_max = readiness_lowest_option(&t->shards, "client-query-buffer-limit");
    if (summary) p.next = summary_sink(summary);
    bool ok = read_files(&p, "Checking", files, count, counts) && target_has_database(t, s->db_max) &&
              check_memory(t, files, count, s) &&
              check_libraries(t, "Choose one file's libraries with --functions-from") &&
              check_duplicates(t, files, count, &s->shared_slots);
    if (ok) target_say_missing_pins(t, &counts->pins);
    t->keys_expected = counts->keys;
    mem_free(s->memory);
    mem_free(s);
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

/* Returns the reply like writer_try. A command that was refused has changed nothing. */
static const struct buf *try_change(struct target *t, unsigned shard, const struct slice *argv,
                                    unsigned argc) {
    const struct buf *reply = writer_try(&t->writer, shard, argv, argc);
    t->changed |= reply == NULL || reply->ptr[0] != '-';
    return reply;
}

/* FUNCTION RESTORE takes all libraries or none, so as the first change it proves that they load together. A
 * full server refuses it, which matters only if no source has had these libraries together. */
static bool try_libraries(struct target *t) {
    struct shard *sh = t->shards.all;
    struct buf payload = {0};
    bool is_uniform = library_survey_is_uniform(&t->libraries);
    if (t->libraries.all.count == 0) return true;
    function_dump_write(&t->libraries.all, &payload);
    const struct buf *reply =
        try_change(t, 0, WORDS(SLICE("FUNCTION"), SLICE("RESTORE"), buf_slice(&payload), SLICE("FLUSH")));
    buf_deinit(&payload);
    if (ctl_is_ok(&sh->link, reply) || (reply && is_uniform && resp_is_error(buf_slice(reply), "OOM")))
        return true;
    return ctl_error(t->ctl, "%s cannot load the function libraries: %s%s", sh->place->address, sh->link.why,
                     is_uniform ? "" : ". With files, choose one file's libraries with --functions-from");
}

bool target_empty(struct target *t) {
    struct shards *s = &t->shards;
    if (!shards_are_unchanged(s)) return false;
    for (struct shard *sh = s->all; sh < s->all + s->count; sh++)
        if (!ctl_is_ok(&sh->link, ctl_command(&sh->link, "TRANSFER", "IMPORT", NULL)))
            return shard_error(s, sh);
    if (!try_libraries(t)) return false;
    for (unsigned i = 0; i < s->count; i++)
        if (!ctl_is_ok(&s->all[i].link, try_change(t, i, WORDS(SLICE("FLUSHALL"), SLICE("SYNC")))))
            return shard_error(s, &s->all[i]);
    return writer_send_to_all(&t->writer, WRITER_ANY_DB, WORDS(SLICE("FUNCTION"), SLICE("FLUSH"))) &&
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
    if (!shards_are_unchanged(&t->shards)) return false;
    uint64_t keys = shards_key_count(&t->shards);
    if (keys < t->keys_expected)
        return ctl_error(t->ctl,
                         "the target has only %llu of the %llu keys. Does another client delete keys?",
                         (unsigned long long)keys, (unsigned long long)t->keys_expected);
    return readiness_check_eviction(&t->shards);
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
