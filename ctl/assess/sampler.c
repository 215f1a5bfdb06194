/* For each database of each shard:
 *
 *      SCAN ─► TYPE and MEMORY USAGE of each key ─► exact size, DUMP and PTTL of the chosen keys ─► estimate
 *
 * A key's chance of being chosen grows with its size, and a chosen key is weighted by the inverse of that
 * chance. So a few huge keys are all measured, and the bytes read do not grow with the data. */
#include "ctl/assess/sampler.h"
#include "common/base/mem.h"
#include "common/base/printable.h"
#include "ctl/assess/estimate.h"
#include "ctl/assess/large_value.h"
#include "ctl/core/progress.h"
#include "ctl/transfer/hosted.h"
#include "ctl/transfer/server_limits.h"
#include "ctl/transfer/writer.h"
#include "server/value/rdb_dump.h"
#include <math.h>
#include <stdio.h>
#include <sys/param.h>

#define SCAN_COUNT "256"
/* About CHOSEN_KEYS keys are chosen with equal chances, or fewer if they would exceed CHOSEN_BYTES. Up to
 * CHOSEN_BY_SIZE further keys are chosen because they are large. */
#define CHOSEN_KEYS    30000.0
#define CHOSEN_BYTES   128e6
#define CHOSEN_BY_SIZE 1000.0
#define WINDOW_BYTES   ((uint64_t)256 << 10) /* limits a batch, whose replies take memory at the source */
/* Where MEMORY USAGE is refused, an element is guessed to take ELEMENT_BYTES. A collection of at least
 * PROBED_LENGTH_MIN elements has one of them read. That reply's size replaces the guess if it reaches
 * LARGE_ELEMENT_BYTES; a smaller reply is largely framing. */
#define ELEMENT_BYTES       100
#define PROBED_LENGTH_MIN   32
#define LARGE_ELEMENT_BYTES 1000
#define DATABASE_KEYS_MIN   1000.0  /* keys of each database that are examined, even beyond --max-keys */
#define SIZED_ELEMENTS      "65536" /* for MEMORY USAGE; a value with more exceeds LARGE_VALUE_BYTES anyway */
#define UNSURE_SHARE        0.15    /* a larger error makes the prediction "unsure" */
#define UNEXPLAINED_BYTES   2e6     /* a source's used_memory_dataset may exceed its keys by this much */

struct listed_key {
    struct slice name;
    struct text type; /* borrowed from sampler.types; empty if the key cannot be examined */
    uint64_t bytes;   /* at the source */
    uint64_t length;  /* in elements; set only if `bytes` is guessed */
    bool is_guessed, is_first_of_type;
    double weight; /* how many of the source's keys this one stands for; 0 if it is not chosen */
};

struct sampler {
    struct shards *from;
    struct assessment *a;
    struct estimate *estimate; /* owned */
    struct paced paced;
    struct progress progress;
    struct hash_secret secret;
    struct value_rules rules;
    struct server_limits limits; /* of the trial; `rules` points here */
    struct texts types;
    double listed_share;  /* the share of each database's keys that SCAN lists */
    double chance_min;    /* every listed key has at least this chance of being chosen */
    double certain_bytes; /* a key of this size is always chosen */
    double credit;        /* the sum of the chances so far, less the number of chosen keys */
    double scale;         /* how many keys of the current database each listed key stands for */
    double refused_keys, measured_keys;
    double dataset_bytes;    /* the size of the source's data, according to its INFO, or 0 */
    double explained_bytes;  /* the size of the source's data, according to the chosen keys */
    double unmeasured_bytes; /* the size of the values that are assumed to be as large as at the source */
    bool has_guesses;
    bool is_unlisted; /* a database could not be listed */
};

/* --- the keys of one reply to SCAN --- */

static bool is_supported(struct slice type) {
    for (unsigned i = 0; i < VALUE_TYPES; i++) {
        const char *in_valkey = type_tables[i]->rdb->valkey_module;
        if (slice_is(type, type_tables[i]->name) || (in_valkey && slice_is(type, in_valkey))) return true;
    }
    return false;
}

/* Skips a key whose size is unknown, because its DUMP could stall the source. */
static void leave_out(struct sampler *s, struct listed_key *k) {
    k->type = (struct text){0};
    s->refused_keys += s->scale;
}

static bool ask_sizes(struct sampler *s, struct listed_key *keys, size_t count) {
    for (size_t i = 0; i < count; i++) {
        paced_ask(&s->paced, WORDS(SLICE("TYPE"), keys[i].name));
        paced_ask(&s->paced, WORDS(SLICE("MEMORY"), SLICE("USAGE"), keys[i].name));
    }
    if (!paced_await(&s->paced)) return false;
    for (size_t i = 0; i < count; i++) {
        struct resp_token type = paced_reply(&s->paced, 2 * i), size = paced_reply(&s->paced, 2 * i + 1);
        if (type.type != '+') leave_out(s, &keys[i]);
        if (type.type != '+' || slice_is(type.text, "none") || size.null) continue;
        if (!is_supported(type.text)) {
            assessment_add(s->a, REMARK_UNREADABLE_DATA, "type %s", PRINTABLE(type.text));
            continue;
        }
        keys[i].is_first_of_type = texts_find(&s->types, type.text) == NULL;
        if (keys[i].is_first_of_type) texts_add(&s->types, type.text, 0);
        keys[i].type = *texts_find(&s->types, type.text);
        if (size.type == ':')
            keys[i].bytes = (uint64_t)size.count;
        else if (large_value_length_command(keys[i].type.bytes))
            keys[i].is_guessed = true;
        else
            leave_out(s, &keys[i]);
    }
    return true;
}

static bool guess_sizes(struct sampler *s, struct listed_key *keys, size_t count) {
    size_t next = 0;
    for (const struct listed_key *k = keys; k < keys + count; k++)
        if (k->is_guessed)
            paced_ask(&s->paced, WORDS(slice_of(large_value_length_command(k->type.bytes)), k->name));
    if (!paced_await(&s->paced)) return false;
    for (struct listed_key *k = keys; k < keys + count; k++) {
        if (!k->is_guessed) continue;
        struct resp_token length = paced_reply(&s->paced, next++);
        k->length = (uint64_t)length.count;
        k->bytes = k->length * (strcmp(k->type.bytes, "string") == 0 ? 1 : ELEMENT_BYTES);
        if (length.type != ':') leave_out(s, k);
    }
    return true;
}

static void choose(struct sampler *s, struct listed_key *k) {
    if (k->type.len == 0) return;
    double chance =
        k->is_first_of_type ? 1 : fmin(1, fmax(s->chance_min, (double)k->bytes / s->certain_bytes));
    s->credit += chance;
    if (s->credit < 1) return;
    s->credit--;
    k->weight = s->scale / chance;
}

static void correct_guess(struct sampler *s, struct listed_key *k) {
    if (k->weight == 0 || k->length < PROBED_LENGTH_MIN) return;
    uint64_t bytes = large_value_probe(&s->paced, k->name, k->type.bytes);
    if (bytes >= LARGE_ELEMENT_BYTES) k->bytes = k->length * bytes;
}

static bool needs_exact_size(const struct listed_key *k) {
    return k->weight > 0 && !k->is_guessed && strcmp(k->type.bytes, "string") != 0;
}

/* By default, MEMORY USAGE samples five elements, and can miss a huge one. So the chosen collections are
 * measured again, with up to SIZED_ELEMENTS samples. The rough sizes from the first pass limit the work in
 * each batch. */
static bool ask_exact_sizes(struct sampler *s, struct listed_key *keys, size_t count) {
    for (size_t first = 0, end = 0; first < count;) {
        for (uint64_t bytes = 0; end < count && bytes < WINDOW_BYTES; end++) {
            if (!needs_exact_size(&keys[end])) continue;
            paced_ask(&s->paced, WORDS(SLICE("MEMORY"), SLICE("USAGE"), keys[end].name, SLICE("SAMPLES"),
                                       SLICE(SIZED_ELEMENTS)));
            bytes += keys[end].bytes;
        }
        if (!paced_await(&s->paced)) return false;
        for (size_t next = 0; first < end; first++) {
            if (!needs_exact_size(&keys[first])) continue;
            struct resp_token size = paced_reply(&s->paced, next++);
            if (size.type == ':') keys[first].bytes = (uint64_t)size.count;
        }
    }
    return true;
}

static void measure_large(struct sampler *s, const struct listed_key *k) {
    uint64_t bytes =
        large_value_measure(&s->paced, k->name, k->type.bytes, k->bytes, k->is_guessed, &s->rules);
    if (bytes == 0) {
        s->unmeasured_bytes += k->weight * (double)k->bytes;
        assessment_add(s->a, REMARK_SOURCE_SIZE, "%s%s", PRINTABLE(text_slice(&k->type)),
                       k->is_guessed ? " (guessed from its length)" : "");
    } else if (strcmp(k->type.bytes, "string") != 0) {
        assessment_add(s->a, REMARK_PARTLY_READ, "%s", PRINTABLE(text_slice(&k->type)));
    }
    estimate_add_bytes(s->estimate, k->weight * (double)(bytes ? bytes : k->bytes));
    s->measured_keys += k->weight;
}

static void measure_dump(struct sampler *s, const struct listed_key *k, struct resp_token dump,
                         struct resp_token ttl) {
    char reason[DUMP_REASON_CHARS] = "its format is unknown";
    struct entry *e = NULL;
    if (dump.null) return;
    if (dump.type != '$') {
        s->refused_keys += k->weight;
    } else if (dump_read(dump.text, k->name, &s->rules, false, &e, reason) == DUMP_OK) {
        if (ttl.type == ':' && ttl.count >= 0)
            e = entry_set_deadline(e, io_wall_us(s->paced.link->io) / 1000);
        estimate_add(s->estimate, e, k->weight);
        s->measured_keys += k->weight;
        value_free(e);
    } else {
        assessment_add(s->a, REMARK_UNREADABLE_DATA, "type %s (%s)", PRINTABLE(text_slice(&k->type)), reason);
    }
}

static bool is_dumped(const struct listed_key *k) {
    return k->weight > 0 && k->bytes <= LARGE_VALUE_BYTES;
}

static bool dump_chosen(struct sampler *s, const struct listed_key *keys, size_t count) {
    for (size_t first = 0, end = 0; first < count;) {
        for (uint64_t bytes = 0; end < count && bytes < WINDOW_BYTES; end++) {
            if (!is_dumped(&keys[end])) continue;
            paced_ask(&s->paced, WORDS(SLICE("DUMP"), keys[end].name));
            paced_ask(&s->paced, WORDS(SLICE("PTTL"), keys[end].name));
            bytes += keys[end].bytes;
        }
        if (!paced_await(&s->paced)) return false;
        for (size_t next = 0; first < end; first++) {
            if (!is_dumped(&keys[first])) continue;
            measure_dump(s, &keys[first], paced_reply(&s->paced, next), paced_reply(&s->paced, next + 1));
            next += 2;
        }
    }
    return true;
}

static void examine(struct sampler *s, const struct text *names, size_t count) {
    if (count == 0) return;
    struct listed_key *keys = mem_zalloc(count * sizeof(*keys));
    for (size_t i = 0; i < count; i++)
        keys[i].name = text_slice(&names[i]);
    bool ok = ask_sizes(s, keys, count) && guess_sizes(s, keys, count);
    for (size_t i = 0; ok && i < count; i++) {
        choose(s, &keys[i]);
        correct_guess(s, &keys[i]);
    }
    ok = ok && ask_exact_sizes(s, keys, count) && dump_chosen(s, keys, count);
    for (size_t i = 0; ok && i < count; i++) {
        s->explained_bytes += keys[i].weight * (double)keys[i].bytes;
        s->has_guesses |= keys[i].is_guessed;
        if (keys[i].weight > 0 && !is_dumped(&keys[i])) measure_large(s, &keys[i]);
    }
    mem_free(keys);
}

/* --- databases --- */

static void note_unlisted(struct sampler *s, const char *command) {
    assessment_add(s->a, REMARK_HIDDEN, "keys (%s)", command);
    s->is_unlisted = true;
}

/* `keys` is the database's number of keys, or 0 if the source does not tell it. */
static void walk_database(struct sampler *s, uint64_t keys) {
    uint64_t wanted = (uint64_t)fmax(DATABASE_KEYS_MIN, s->listed_share * (double)keys),
             left = wanted < keys ? wanted : UINT64_MAX;
    char cursor[128] = "0";
    s->scale = fmax(1, (double)keys / (double)wanted);
    if (wanted < keys)
        assessment_add(s->a, REMARK_KEYS_LEFT_OUT, "%.0f %% (raise --max-keys)",
                       fmax(1, floor(100 * (1 - s->listed_share))));
    do {
        struct texts names = {0};
        paced_ask(&s->paced, WORDS(SLICE("SCAN"), slice_of(cursor), SLICE("COUNT"), SLICE(SCAN_COUNT)));
        if (paced_await(&s->paced)) paced_strings(&s->paced, &names);
        if (names.count == 0) {
            note_unlisted(s, "SCAN");
            return;
        }
        size_t count = names.count - 1 < left ? names.count - 1 : left;
        snprintf(cursor, sizeof(cursor), "%s", names.items->bytes);
        examine(s, names.items + 1, count);
        texts_clear(&names);
        left -= count;
        if (keys == 0) s->a->keys += count;
        uint64_t done = s->progress.done + count, total = s->progress.total;
        progress_update(&s->progress, done, total && done > total ? done : total,
                        io_now_us(s->paced.link->io));
        shards_keep_alive(s->from);
    } while (left && strcmp(cursor, "0") != 0);
}

/* Database 0 is read without SELECT, which some services refuse even for that database. */
static bool walk_shard(struct sampler *s, struct shard *sh) {
    struct slice rest = buf_slice(&sh->info), counts;
    s->paced = (struct paced){.link = &sh->link};
    s->dataset_bytes += (double)shard_number(sh, "used_memory_dataset");
    paced_ask(&s->paced, WORDS(SLICE("CLIENT"), SLICE("NO-TOUCH"), SLICE("ON")));
    if (paced_await(&s->paced) && paced_reply(&s->paced, 0).type == '-')
        assessment_add(s->a, REMARK_TOUCHED, "CLIENT NO-TOUCH");
    for (int db; info_text_next_database(&rest, &db, &counts);) {
        char digits[16];
        snprintf(digits, sizeof(digits), "%d", db);
        if (db > s->a->last_database) s->a->last_database = db;
        uint64_t keys = (uint64_t)info_text_number(info_text_item(counts, "keys"));
        estimate_add_database(s->estimate, keys, slot_set_count(&sh->place->slots));
        if (db == 0 || ctl_is_ok(&sh->link, ctl_command(&sh->link, "SELECT", digits, NULL)))
            walk_database(s, keys);
        else
            note_unlisted(s, "SELECT");
    }
    texts_clear(&s->paced.replies);
    return sh->link.up || shard_error(s->from, sh);
}

static void count_keys(struct shards *from, struct assessment *a) {
    for (struct shard *sh = from->all; sh < from->all + from->count; sh++) {
        struct buf lines = {0};
        if (!hosted_lists_databases(sh) && !hosted_find_databases(from, sh, &lines)) {
            assessment_add(a, REMARK_HIDDEN, "databases other than 0 (SELECT)");
            from->ctl->error[0] = '\0';
        }
        if (lines.len) buf_append_slice(&sh->info, buf_slice(&lines));
        buf_deinit(&lines);
        if (info_text_is(buf_slice(&sh->info), "master_link_status", "down"))
            assessment_add(a, REMARK_HIDDEN, "the current data (this replica's link to its primary is down)");
        a->source_bytes += shard_number(sh, "used_memory");
        a->machine_bytes = MAX(a->machine_bytes, shard_number(sh, "total_system_memory"));
    }
    a->keys = shards_key_count(from);
}

static void plan(struct sampler *s, uint64_t keys_max) {
    double keys = fmax(1, (double)s->a->keys), bytes = (double)s->a->source_bytes;
    s->listed_share = fmin(1, (double)keys_max / keys);
    s->chance_min = fmin(CHOSEN_KEYS / keys, CHOSEN_BYTES / fmax(1, bytes)) / s->listed_share;
    s->certain_bytes = bytes > 0 ? bytes * s->listed_share / CHOSEN_BY_SIZE : (double)WINDOW_BYTES;
}

/* Marks the prediction as unsure if the sampled sizes do not add up to the source's memory. Without MEMORY
 * USAGE those sizes are guesses, so the prediction is compared with the source's memory instead, with wider
 * margins. */
static void note_doubts(const struct sampler *s) {
    double predicted = (double)s->a->uncompressed_bytes, used = (double)s->a->source_bytes;
    double least = s->has_guesses ? predicted / 1.5 : s->explained_bytes * (1 - UNSURE_SHARE);
    double most = s->has_guesses ? predicted * 3 : s->explained_bytes * (1 + UNSURE_SHARE);
    if (most + UNEXPLAINED_BYTES < s->dataset_bytes || (used > 0 && least > used))
        assessment_add(s->a, REMARK_UNSURE, "the sample does not match the source's used_memory");
    if (s->unmeasured_bytes > UNSURE_SHARE * predicted)
        assessment_add(s->a, REMARK_UNSURE, "large values were not measured");
}

/* There is no prediction if most keys could not be read. */
static void finish(struct sampler *s) {
    double all = s->measured_keys + s->refused_keys;
    if (s->refused_keys > 0)
        assessment_add(s->a, REMARK_KEYS_LEFT_OUT, "about %.0f (TYPE, MEMORY USAGE or DUMP was refused)",
                       s->refused_keys);
    if (s->a->needs_scan && (s->is_unlisted || s->refused_keys > 0))
        assessment_add(s->a, REMARK_IMPORT_RIGHTS, "SCAN, DUMP, PTTL");
    if (!s->is_unlisted && s->refused_keys <= s->measured_keys)
        estimate_finish(s->estimate, s->from->ctl->link.io, all > 0 ? all / s->measured_keys : 1, s->a);
    if (s->a->memory_bytes) note_doubts(s);
}

bool sampler_assess(struct shards *from, uint64_t keys_max, struct assessment *a) {
    struct io *io = from->ctl->link.io;
    struct sampler s = {.from = from, .a = a, .estimate = estimate_create()};
    struct rng rng;
    bool ok = true;
    rng_seed(&rng, (uint64_t)io_wall_us(io));
    hash_secret_draw(&s.secret, &rng);
    s.rules = value_rules_for_tools(&s.secret, io_wall_us(io) / 1000);
    s.limits.values = *s.rules.limits;
    s.rules.limits = &s.limits.values;
    for (size_t i = 0; i < a->options.count; i += 2)
        server_limits_set(&s.limits, text_slice(&a->options.items[i]), text_slice(&a->options.items[i + 1]));
    count_keys(from, a);
    plan(&s, keys_max);
    progress_begin(&s.progress, from->ctl, "Examining", PROGRESS_KEYS, 0,
                   a->keys < keys_max ? a->keys : keys_max, io_now_us(io));
    for (unsigned i = 0; ok && i < from->count; i++)
        ok = walk_shard(&s, &from->all[i]);
    progress_end(&s.progress, io_now_us(io));
    if (ok) finish(&s);
    estimate_destroy(&s.estimate);
    texts_clear(&s.types);
    return ok;
}
