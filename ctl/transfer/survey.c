/* Data is read twice: once to prove that it is sound and fits, and once to send its keys. Files that
 * share slots are read a third time, to find keys that they share. Data that fits only compressed
 * takes two more passes. */
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/base/printable.h"
#include "common/record/queue_pins.h"
#include "ctl/core/progress.h"
#include "ctl/transfer/name_savings.h"
#include "ctl/transfer/room.h"
#include "ctl/transfer/savings.h"
#include "ctl/transfer/target.h"
#include "ctl/transfer/values.h"
#include "server/search/schema/schema.h"
#include "server/types/json/document.h"
#include "server/value/value.h"
#include <stdio.h>
#include <sys/stat.h>

#define FULL_DISK_MS 60000 /* how long a load waits for a full disk without writing a further key */

/* One pass over the files. */
struct pass {
    struct target *target;
    struct key_sink next;
    struct progress progress;
    const struct data_file *file;     /* that is being read; NULL for servers */
    struct survey *survey;            /* NULL in the later passes */
    uint64_t keys_read, keys_skipped; /* a load that resumes skips the first keys */
};

struct known_index {
    int db;
    const struct search_schema *schema; /* owned */
};

/* What the first pass finds out. */
struct survey {
    struct target *target;
    struct footprint *memory; /* owned */
    const struct key_counts *counts;
    struct savings *savings; /* owned; NULL: strings count at their full size */
    struct name_savings names;
    bool shares_names; /* all servers of the target do */
    bool has_disk;
    struct known_index *indexes; /* owned; their keys stay in memory */
    size_t index_count;
    int db_max;
    bool last_exists[SLOTS_COUNT];                      /* by shard: its latest reply to EXISTS */
    uint64_t documents, documents_in_slot[SLOTS_COUNT]; /* hashes and JSON */
    const struct data_file *file_of_slot[SLOTS_COUNT];  /* the latest with a key in it */
    struct slot_set shared_slots;                       /* with keys in several files */
};

struct data_file data_file_at(const char *path) {
    struct stat file;
    return (struct data_file){.path = path, .bytes = stat(path, &file) == 0 ? (uint64_t)file.st_size : 0};
}

/* In both, `bytes` are those of the new key. */
static bool count_if_missing(void *survey, unsigned shard, uint64_t bytes, struct slice reply) {
    struct survey *s = survey;
    bool exists = slice_eq(reply, SLICE(":1\r\n"));
    s->target->keys_existing += exists;
    s->last_exists[shard] = exists;
    if (!exists) footprint_add_to_shard(s->memory, shard, bytes);
    return reply.ptr[0] == ':';
}

/* A key that shrinks may come last, so it frees nothing. Nor does one whose size the user may not ask. */
static bool count_if_replaced(void *survey, unsigned shard, uint64_t bytes, struct slice reply) {
    struct resp_token size = resp_first_token(reply);
    struct survey *s = survey;
    if (s->last_exists[shard])
        footprint_add_replacement(s->memory, shard, bytes, size.type == ':' ? (uint64_t)size.count : 0);
    return true;
}

static bool is_indexed(const struct survey *s, const struct rdb_key *key) {
    if (entry_type(key->entry) != VALUE_HASH && !json_is_document(key->entry)) return false;
    for (size_t i = 0; i < s->index_count; i++)
        if (s->indexes[i].db == key->db_index &&
            search_schema_has_prefix_of(s->indexes[i].schema, entry_key(key->entry)))
            return true;
    return false;
}

static bool count_key(void *survey, const struct rdb_key *key) {
    struct survey *s = survey;
    struct slice name = entry_key(key->entry);
    uint64_t bytes = value_memory(key->entry, 0) - (s->savings ? savings_of(s->savings, key->entry) : 0);
    if (s->shares_names) bytes -= name_savings_of(&s->names, key->entry);
    if (s->has_disk && !is_indexed(s, key))
        footprint_note_movable(s->memory, key->db_index, key->entry, bytes);
    if (s->target->part)
        return writer_ask(&s->target->writer, key->db_index, name,
                          &(struct writer_listener){s, count_if_missing, bytes},
                          WORDS(SLICE("EXISTS"), name)) &&
               (!s->target->part->replaces ||
                writer_ask(&s->target->writer, key->db_index, name,
                           &(struct writer_listener){s, count_if_replaced, bytes},
                           WORDS(SLICE("MEMORY"), SLICE("USAGE"), name, SLICE("SAMPLES"), SLICE("128"))));
    footprint_add(s->memory, key->db_index, key->entry, bytes);
    return true;
}

static bool count_template(void *survey, struct slice text) {
    struct survey *s = survey;
    if (s->target->part == NULL) name_savings_adopt(&s->names, text);
    return true;
}

static bool survey_key(const struct pass *p, const struct rdb_key *key) {
    struct survey *s = p->survey;
    unsigned slot = pins_slot(&p->target->shards.pins, key->db_index, entry_key(key->entry));
    if (p->file) p->target->keys_expected[p->target->shards.owner[slot]]++;
    if (key->db_index > s->db_max) s->db_max = key->db_index;
    /* The files of a backup have no key in common. */
    if (s->file_of_slot[slot] && s->file_of_slot[slot] != p->file && !(p->target->part && p->file->slots))
        slot_set_add(&s->shared_slots, slot);
    s->file_of_slot[slot] = p->file;
    if (entry_type(key->entry) == VALUE_HASH || json_is_document(key->entry)) {
        s->documents++;
        s->documents_in_slot[slot]++;
    }
    return count_key(s, key) && rehearsal_add_key(&p->target->rehearsal, key);
}

static bool pass_key(void *owner, const struct rdb_key *key) {
    struct pass *p = owner;
    uint64_t number = p->keys_read++;
    if (p->target->writer.resumption) p->target->writer.resumption->key = number;
    if (number < p->keys_skipped) return true;
    return (p->next.key == NULL || p->next.key(p->next.owner, key)) &&
           (p->survey == NULL || survey_key(p, key));
}

/* --functions-from names a file by its path, or by the last part of that. */
static bool gives_functions(const struct target *t, const struct data_file *file) {
    if (t->functions_from == NULL) return true;
    const char *slash = strrchr(file->path, '/');
    return strcmp(t->functions_from, file->path) == 0 || (slash && strcmp(t->functions_from, slash + 1) == 0);
}

/* A part has only keys. */
static bool surveys_all(const struct pass *p) {
    return p->survey && !p->target->part;
}

static bool pass_function(void *owner, struct slice library) {
    const struct pass *p = owner;
    if (!gives_functions(p->target, p->file)) return true;
    if (surveys_all(p)) {
        const struct key_sink *rehearsal = &p->target->rehearsal.sink;
        library_survey_add(&p->target->libraries, p->file ? p->file->path : "one shard of the source",
                           library);
        if (!rehearsal->function(rehearsal->owner, library)) return false;
    }
    return p->next.function == NULL || p->next.function(p->next.owner, library);
}

static bool pass_script(void *owner, struct slice text) {
    const struct pass *p = owner;
    const struct key_sink *rehearsal = &p->target->rehearsal.sink;
    if (surveys_all(p) && !rehearsal->script(rehearsal->owner, text)) return false;
    return p->next.script == NULL || p->next.script(p->next.owner, text);
}

/* Each file of a backup has all indexes. */
static void note_indexes(struct survey *s, const struct search_items *items) {
    struct buf error = {0};
    for (size_t i = 0; i < items->count; i++) {
        const struct search_item *item = items->list[i];
        const struct search_schema *schema =
            item->kind == SEARCH_ITEM_INDEX ? search_schema_restore(item->value, NULL, 0, &error) : NULL;
        if (schema == NULL) continue;
        s->indexes = mem_realloc(s->indexes, (s->index_count + 1) * sizeof(*s->indexes));
        s->indexes[s->index_count++] = (struct known_index){item->db, schema};
    }
    buf_deinit(&error);
}

static bool survey_search(struct survey *s, struct slice dump) {
    const struct key_sink *rehearsal = &s->target->rehearsal.sink;
    struct search_items items = {0};
    search_items_load(&items, dump, NULL, NULL);
    if (items.count == 0) return true;
    if (s->has_disk && s->index_count == 0) note_indexes(s, &items);
    int db = items.list[items.count - 1]->db;
    if (db > s->db_max) s->db_max = db;
    search_items_deinit(&items);
    return rehearsal->search(rehearsal->owner, dump);
}

static bool pass_search(void *owner, struct slice dump) {
    const struct pass *p = owner;
    if (surveys_all(p) && !survey_search(p->survey, dump)) return false;
    return p->next.search == NULL || p->next.search(p->next.owner, dump);
}

static bool pass_template(void *owner, struct slice text) {
    const struct pass *p = owner;
    return (p->survey == NULL || count_template(p->survey, text)) &&
           (p->next.template == NULL || p->next.template(p->next.owner, text));
}

static bool pass_bytes(void *owner, struct slice bytes) {
    struct pass *p = owner;
    struct io *io = p->target->ctl->link.io;
    io_turn(io, 0);
    shards_keep_alive(&p->target->shards);
    progress_update(&p->progress, p->progress.done + bytes.len, p->progress.total, io_now_us(io));
    return true;
}

static bool read_data(struct pass *p, const char *label, const struct data_set *data,
                      struct key_counts *counts) {
    struct ctl *c = p->target->ctl;
    struct key_sink sink = {p, pass_key, pass_function, pass_script, NULL, pass_search, pass_template, NULL};
    const struct data_file *files = data->files;
    if (files == NULL) return data->read_servers(data->owner, label, &sink, counts);
    uint64_t total = 0;
    bool ok = true;
    sink.bytes = pass_bytes;
    for (unsigned i = 0; i < data->count; i++)
        total += files[i].bytes;
    progress_begin(&p->progress, c, label, PROGRESS_BYTES, 0, total, io_now_us(c->link.io));
    for (unsigned i = 0; ok && i < data->count; i++) {
        struct rdb_input_conf conf = {files[i].path,
                                      sink,
                                      files[i].slots,
                                      p->target->began_ms,
                                      &p->target->limits.values,
                                      p->target->part ? &p->target->part->choice : NULL,
                                      &p->target->homes,
                                      files[i].snapshot};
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

/* --- memory --- */

static void forget_counts(struct survey *s) {
    footprint_destroy(&s->memory);
    s->memory = footprint_create(&s->target->shards);
    name_savings_deinit(&s->names);
}

static bool sample_key(void *survey, const struct rdb_key *key) {
    savings_sample(((struct survey *)survey)->savings, key->entry);
    return true;
}

/* Divides the size that the search indexes had among the shards, by their numbers of documents. */
static void count_indexes(struct survey *s) {
    const struct key_counts *counts = s->counts;
    if (s->target->part || s->documents == 0 || counts->index_bytes == 0) return;
    double kept = (double)counts->keys / (double)(counts->keys + counts->expired + counts->foreign);
    uint64_t each = (uint64_t)(kept * (double)counts->index_bytes / (double)s->documents);
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        footprint_add_bytes(s->memory, s->target->shards.owner[slot], each * s->documents_in_slot[slot]);
}

/* Counts all keys anew, at the size that the target compresses them to. */
static bool count_compressed(struct survey *s, const struct data_set *data) {
    struct target *t = s->target;
    struct pass p = {.target = t, .next = {.owner = s, .key = sample_key}};
    s->savings = savings_create((uint64_t)t->began_ms);
    bool ok = read_data(&p, "Sampling strings", data, &(struct key_counts){0});
    if (ok && savings_train(s->savings, t->ctl->link.io)) {
        forget_counts(s);
        count_indexes(s);
        t->keys_existing = 0;
        p.next.key = count_key;
        p.next.template = count_template;
        ok = read_data(&p, "Measuring compression", data, &(struct key_counts){0});
    }
    savings_destroy(&s->savings);
    return ok;
}

static bool check_memory(struct survey *s, const struct data_set *data) {
    struct target *t = s->target;
    struct room room = {&t->shards, resources_create(&t->shards, &t->limits), &t->limits, t->part != NULL};
    count_indexes(s);
    bool ok = (!room_needs_compression(&room, s->memory) || count_compressed(s, data)) &&
              room_check(&room, s->memory, &t->memory_expected);
    resources_destroy(&room.resources);
    return ok;
}

/* Counts all keys anew for t->other_owner. If they do not fit that way either, the first refusal stands. */
static bool check_other_owner(struct survey *s, const struct data_set *data) {
    struct target *t = s->target;
    struct pass p = {.target = t, .next = {.owner = s, .key = count_key, .template = count_template}};
    uint16_t owner[SLOTS_COUNT];
    char refusal[sizeof(t->ctl->error)];
    if (t->other_owner == NULL) return false;
    must(t->part == NULL); /* so counting sends nothing to the shards */
    memcpy(refusal, t->ctl->error, sizeof(refusal));
    t->ctl->error[0] = '\0';
    memcpy(owner, t->shards.owner, sizeof(owner));
    memcpy(t->shards.owner, t->other_owner, sizeof(owner));
    forget_counts(s);
    t->memory_expected = 0;
    t->needs_other_owner =
        read_data(&p, "Trying the backup's slots", data, &(struct key_counts){0}) && check_memory(s, data);
    memcpy(t->shards.owner, owner, sizeof(owner));
    if (!t->needs_other_owner) memcpy(t->ctl->error, refusal, sizeof(refusal));
    return t->needs_other_owner;
}

/* --- functions, duplicates and pins --- */

static bool check_libraries(struct target *t, bool of_files) {
    const char *remedy = of_files ? "Choose one file's libraries with --functions-from"
                                  : "Load the same code on all shards of the source";
    if (t->libraries.conflict[0]) return ctl_error(t->ctl, "%s. %s", t->libraries.conflict, remedy);
    if (!library_survey_is_uniform(&t->libraries))
        ctl_say(
            t->ctl,
            "Note: the source's shards have different function libraries. Each shard gets all of them.\n");
    return true;
}

bool target_survey_libraries(struct target *t, struct shards *sources) {
    library_survey_ask(&t->libraries, sources);
    return check_libraries(t, false);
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
    return other == NULL || ctl_error(d->pass.target->ctl, "the key '%s' of database %d is in both %s and %s",
                                      PRINTABLE(name), key->db_index, other, d->pass.file->path);
}

static bool check_duplicates(struct target *t, const struct data_set *data, const struct slot_set *slots) {
    if (slot_set_count(slots) == 0) return true;
    struct duplicates d = {.pass = {.target = t, .next = {.owner = &d, .key = check_duplicate}},
                           .slots = slots};
    struct key_counts counts = {0};
    map_init(&d.paths, (uint64_t)t->began_ms);
    bool ok = read_data(&d.pass, "Checking for duplicates", data, &counts);
    map_deinit(&d.paths);
    buf_deinit(&d.name);
    return ok;
}

void target_say_missing_pins(struct target *t, const struct pins *pins) {
    for (const struct pin *pin = pins->all; t->shards.count > 1 && pin < pins->all + pins->count; pin++) {
        unsigned queue = queue_pin_find(pin);
        bool is_left_to_sentinels = queue < QUEUE_PINS && colocation_is_on(&t->shards.record.colocation) &&
                                    queue_pin_read(&t->shards.record, queue).state != QUEUE_PIN_MANUAL;
        if (pins_has(&t->shards.pins, pin) || is_left_to_sentinels) continue;
        struct buf argument = {0};
        pin_print_argument(pin, &argument);
        ctl_say(t->ctl,
                "Note: %s was pinned, but its keys will spread over the shards. To keep them together, run "
                "torc-ctl pin %s first.\n",
                pin->name, buf_cstr(&argument));
        buf_deinit(&argument);
    }
}

bool target_survey(struct target *t, const struct data_set *data, struct summary *summary,
                   struct key_counts *counts) {
    must(t->state == TARGET_UNCHANGED && !t->is_surveyed);
    must(data->files || (t->functions_from == NULL && t->part == NULL));
    for (unsigned i = 0; i < data->count; i++)
        t->libraries.sources += data->files == NULL || gives_functions(t, &data->files[i]);
    if (data->count == 0) return ctl_error(t->ctl, "the backup has no RDB file");
    if (t->libraries.sources == 0)
        return ctl_error(t->ctl, "--functions-from must name one of the RDB files, such as %s",
                         data->files->path);
    struct survey *s = mem_zalloc(sizeof(*s));
    struct pass p = {.target = t, .survey = s};
    s->target = t;
    s->counts = counts;
    s->has_disk = room_has_disk(&t->shards, &t->limits);
    s->shares_names = name_savings_apply(&t->shards);
    s->memory = footprint_create(&t->shards);
    if (summary) p.next = summary_sink(summary);
    bool ok = read_data(&p, "Checking", data, counts) && (t->part || target_has_database(t, s->db_max)) &&
              (check_memory(s, data) || check_other_owner(s, data)) &&
              (t->part || check_libraries(t, data->files != NULL)) &&
              check_duplicates(t, data, &s->shared_slots) && rehearsal_check(&t->rehearsal);
    if (ok && data->files) target_say_missing_pins(t, &counts->pins);
    t->is_surveyed = ok;
    footprint_destroy(&s->memory);
    name_savings_deinit(&s->names);
    for (size_t i = 0; i < s->index_count; i++)
        search_schema_release(&s->indexes[i].schema);
    mem_free(s->indexes);
    mem_free(s);
    return ok;
}

static bool count_existing(void *target, unsigned shard, uint64_t is_due, struct slice reply) {
    ((struct target *)target)->keys_existing += is_due || slice_eq(reply, SLICE(":1\r\n"));
    return reply.ptr[0] == ':';
}

static bool ask_existence(void *target, const struct rdb_key *key) {
    struct target *t = target;
    struct slice name = entry_key(key->entry);
    struct writer_listener listener = {t, count_existing, part_is_due(t->part, key->entry)};
    return writer_ask(&t->writer, key->db_index, name, &listener, WORDS(SLICE("EXISTS"), name));
}

bool target_count_missing(struct target *t, const struct data_set *data, uint64_t *missing) {
    struct pass p = {.target = t, .next = {.owner = t, .key = ask_existence}};
    struct key_counts counts = {0};
    t->began_ms = io_wall_us(t->ctl->link.io) / 1000;
    t->keys_existing = 0;
    bool ok = read_data(&p, "Looking for evicted keys", data, &counts);
    must(t->keys_existing <= counts.keys);
    *missing = counts.keys - t->keys_existing;
    return ok;
}

/* A disk with room for the data can still be full for a moment, until a rewrite has ended or the history has
 * given way. Starting again would fill it again, so the load resumes. Each key replaces whatever has arrived
 * of it, and functions and definitions may be repeated. */
static bool load_resuming(struct pass *p, const char *label, const struct data_set *data) {
    struct target *t = p->target;
    struct writer_resumption resumption;
    bool ok = false;
    t->writer.resumption = &resumption;
    CTL_WAIT(w, &t->ctl->link, FULL_DISK_MS) {
        resumption = (struct writer_resumption){0};
        p->keys_read = 0;
        ok = read_data(p, label, data, &(struct key_counts){0});
        if (!resumption.is_needed) break;
        if (w.looks == 1 || resumption.unconfirmed > p->keys_skipped) {
            ctl_say(t->ctl, "Waiting up to a minute for the disk: %s.\n", t->ctl->error);
            p->keys_skipped = resumption.unconfirmed;
            ctl_wait_progress(&w);
        }
        if (ctl_wait_is_last(&w) || !writer_await_disks(&t->writer, FULL_DISK_MS)) break;
    }
    t->writer.resumption = NULL;
    return ok;
}

bool target_load(struct target *t, const char *label, const struct data_set *data) {
    struct pass p = {.target = t, .next = t->part ? part_sink(t->part) : values_sink(&t->writer)};
    struct key_counts counts = {0};
    must(t->is_surveyed && t->state == TARGET_INCOMPLETE);
    if (!shards_refresh(&t->shards)) return false;
    t->writer.pace = disk_pace_create(&t->shards);
    bool ok = data->files && !t->part ? load_resuming(&p, label, data) : read_data(&p, label, data, &counts);
    disk_pace_destroy(&t->writer.pace);
    return ok && room_await_settling(&t->shards);
}
