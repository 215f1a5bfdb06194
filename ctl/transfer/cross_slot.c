/* A command is in the stream only if it had an effect, so its conditions are known to hold. Moves of
 * elements become a removal and an insertion. Any other command runs on copies of its keys that share a slot:
 *
 *      keys ── DUMP, RESTORE ──► scratch keys ── the command ──► scratch keys ── DUMP, RESTORE ──► the keys that it writes */
#include "ctl/transfer/cross_slot.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/sites/sites.h"
#include "ctl/transfer/homes.h"
#include "ctl/transfer/values.h"
#include "server/rdb/rdb_format.h"
#include "server/value/rdb_dump.h"
#include <stdio.h>

#define COPY_BYTES_MAX  (16 << 20)
#define SPLIT_WORDS_MAX 4
#define SCRATCH_PREFIX  "{torc-ctl import scratch}"
#define SCRATCH_CHARS   (PIN_PREFIX_MAX + sizeof(SCRATCH_PREFIX) + 12)
#define LIST_IS_MISSING "its list is missing on the target; does another client write to the target?"

bool cross_slot_is_split(unsigned id) {
    return id == CMD_DEL || id == CMD_UNLINK || id == CMD_MSET || id == CMD_MSETNX || id == CMD_TS_MADD;
}

bool cross_slot_split(struct writer *w, const struct keyed_command *command) {
    const struct key_position *refs = command->keys->refs;
    unsigned step = (unsigned)(refs[1].pos - refs[0].pos);
    struct slice words[SPLIT_WORDS_MAX] = {command->argv[0]};
    if (command->id == CMD_MSET || command->id == CMD_MSETNX) words[0] = SLICE("SET");
    if (command->id == CMD_TS_MADD) words[0] = SLICE("TS.ADD"); /* whose error is not hidden in an array */
    must(step < SPLIT_WORDS_MAX);
    bool ok = true;
    for (int i = 0; ok && i < command->keys->count; i++) {
        unsigned left = command->argc - (unsigned)refs[i].pos, count = left < step ? left : step;
        memcpy(words + 1, command->argv + refs[i].pos, count * sizeof(*words));
        ok = writer_send(w, command->db, words[1], words, 1 + count);
    }
    return ok;
}

/* Reads the reply of writer_call. Returns false if there is none. */
static bool read_token(const struct buf *reply, struct resp_token *out) {
    const char *at = reply ? reply->ptr : NULL;
    return reply && resp_token_next(&at, reply->ptr + reply->len, out);
}

static bool move_element(struct writer *w, const struct keyed_command *command, bool from_left, bool to_left,
                         const char **obstacle) {
    struct slice from = command->argv[1], to = command->argv[2];
    struct resp_token element;
    if (!read_token(writer_call(w, command->db, from, WORDS(slice_of(from_left ? "LPOP" : "RPOP"), from)),
                    &element))
        return false;
    if (element.null) *obstacle = LIST_IS_MISSING;
    return !element.null &&
           writer_send(w, command->db, to, WORDS(slice_of(to_left ? "LPUSH" : "RPUSH"), to, element.text));
}

/* LMOVE and LMOVEM. BULK between equal ends pushes the last popped element first. */
static bool move_elements(struct writer *w, const struct keyed_command *command, const char **obstacle) {
    const struct slice *argv = command->argv;
    bool from_left = slice_is(argv[3], "left"), to_left = slice_is(argv[4], "left");
    if (command->argc < 8) return move_element(w, command, from_left, to_left, obstacle);
    const struct buf *reply =
        writer_call(w, command->db, argv[1], WORDS(slice_of(from_left ? "LPOP" : "RPOP"), argv[1], argv[6]));
    struct resp_token head;
    if (!read_token(reply, &head)) return false;
    if (head.null || head.count <= 0) {
        *obstacle = LIST_IS_MISSING;
        return false;
    }
    unsigned count = (unsigned)head.count;
    bool reverses = from_left == to_left && slice_is(argv[7], "bulk");
    struct slice *push = mem_zalloc((2 + (size_t)count) * sizeof(*push)), element = {0};
    push[0] = slice_of(to_left ? "LPUSH" : "RPUSH");
    push[1] = argv[2];
    for (unsigned i = 0; i < count && resp_next_element(buf_slice(reply), &element); i++)
        push[2 + (reverses ? count - 1 - i : i)] = resp_first_token(element).text;
    bool ok = writer_send(w, command->db, argv[2], push, 2 + count);
    mem_free(push);
    return ok;
}

/* No value of the base types has links. */
static bool has_links(struct slice key, struct slice payload) {
    if (payload.len == 0 || payload.ptr[0] != RDB_MODULE_2) return false;
    struct hash_secret secret;
    struct rng rng;
    rng_seed(&rng, payload.len);
    hash_secret_draw(&secret, &rng);
    struct value_rules rules = value_rules_for_tools(&secret, 0);
    struct entry *e;
    if (dump_read(payload, key, &rules, false, &e, NULL) != DUMP_OK) return false;
    bool found = value_has_links(e);
    value_free(e);
    return found;
}

/* An older target lacks BLESS. */
static bool note_blessing(void *is_blessed, unsigned shard, uint64_t note, struct slice reply) {
    *(bool *)is_blessed = reply.ptr[0] == '*' && resp_first_token(reply).count > 0;
    return true;
}

/* Makes `to` equal to `from`, which may be missing. */
static bool copy_key(struct writer *w, const struct keyed_command *command, struct slice from,
                     struct slice to, const char **obstacle) {
    int db = command->db;
    struct resp_token size, deadline, payload;
    char digits[24];
    static bool is_blessed; /* after an error, the reply may arrive when this call has ended */
    if (!read_token(writer_call(w, db, from, WORDS(SLICE("MEMORY"), SLICE("USAGE"), from)), &size))
        return false;
    if (size.null) return writer_send(w, db, to, WORDS(SLICE("UNLINK"), to));
    if (size.count > COPY_BYTES_MAX) {
        *obstacle = "its keys are in different slots, and a value has more than 16 MB. Give these keys the "
                    "same {tag}";
        return false;
    }
    /* RESTORE would keep the blessing of `to`. */
    if (!writer_send(w, db, to, WORDS(SLICE("UNLINK"), to)) ||
        !writer_ask(w, db, from, &(struct writer_listener){&is_blessed, note_blessing, 0},
                    WORDS(SLICE("BLESS"), SLICE("GET"), from)) ||
        !read_token(writer_call(w, db, from, WORDS(SLICE("PEXPIRETIME"), from)), &deadline) ||
        !read_token(writer_call(w, db, from, WORDS(SLICE("DUMP"), from)), &payload))
        return false;
    if (command->id != CMD_COPY && has_links(from, payload.text)) { /* COPY drops them anyway */
        *obstacle = "its keys are in different slots, which would break a compaction rule. Pin their prefix "
                    "with torc-ctl pin";
        return false;
    }
    snprintf(digits, sizeof(digits), "%lld", (long long)(deadline.count > 0 ? deadline.count : 0));
    return writer_send(w, db, to,
                       WORDS(SLICE("RESTORE"), to, slice_of(digits), payload.text, SLICE("REPLACE"),
                             SLICE("ABSTTL"))) &&
           (!is_blessed || values_bless(w, db, to));
}

/* The first of the command's keys that has the name of key number `index`. */
static int first_mention(const struct keyed_command *command, int index) {
    const struct key_position *refs = command->keys->refs;
    int first = 0;
    while (!slice_eq(command->argv[refs[first].pos], command->argv[refs[index].pos]))
        first++;
    return first;
}

/* Copies of the keys of an `only` home must stay there too, so their names begin with its prefix. */
static bool find_scratch_pin(const struct shards *to, const struct keyed_command *command,
                             struct slice *prefix) {
    const struct record_pin_home *found = NULL;
    for (int i = 0; i < command->keys->count; i++) {
        const struct record_pin_home *home =
            homes_only_of(to, command->db, command->argv[command->keys->refs[i].pos]);
        if (home && found && !sites_same_home(&home->home, &found->home)) return false;
        if (home) found = home;
    }
    *prefix = found ? (struct slice){found->pin.name, found->pin.prefix_len} : SLICE("");
    return true;
}

static bool run_on_copies(struct writer *w, const struct keyed_command *command, const char **obstacle) {
    const struct key_position *refs = command->keys->refs;
    int count = command->keys->count, db = command->db;
    struct slice pin;
    if (!find_scratch_pin(w->to, command, &pin)) {
        *obstacle = "its keys must stay in different sites";
        return false;
    }
    struct slice *argv = mem_alloc(command->argc * sizeof(*argv));
    char (*names)[SCRATCH_CHARS] = mem_alloc((size_t)count * sizeof(*names));
    bool ok = true;
    memcpy(argv, command->argv, command->argc * sizeof(*argv));
    for (int i = 0; ok && i < count; i++) {
        snprintf(names[i], sizeof(names[i]), "%.*s" SCRATCH_PREFIX "%d", (int)pin.len, pin.ptr,
                 first_mention(command, i));
        argv[refs[i].pos] = slice_of(names[i]);
        ok = copy_key(w, command, command->argv[refs[i].pos], argv[refs[i].pos], obstacle);
    }
    ok = ok && writer_send(w, db, argv[refs[0].pos], argv, command->argc);
    for (int i = 0; ok && i < count; i++)
        if (!(refs[i].flags & KEY_RO))
            ok = copy_key(w, command, argv[refs[i].pos], command->argv[refs[i].pos], obstacle);
    for (int i = 0; ok && i < count; i++)
        ok = writer_send(w, db, argv[refs[i].pos], WORDS(SLICE("UNLINK"), argv[refs[i].pos]));
    mem_free(names);
    mem_free(argv);
    return ok;
}

static bool copies_to_other_database(const struct keyed_command *command) {
    for (unsigned i = 3; i < command->argc; i++)
        if (slice_is(command->argv[i], "db")) return true;
    return false;
}

bool cross_slot_apply(struct writer *w, const struct keyed_command *command, const char **obstacle) {
    const struct slice *argv = command->argv;
    switch (command->id) {
    case CMD_SMOVE:
        return writer_send(w, command->db, argv[1], WORDS(SLICE("SREM"), argv[1], argv[3])) &&
               writer_send(w, command->db, argv[2], WORDS(SLICE("SADD"), argv[2], argv[3]));
    case CMD_RPOPLPUSH: return move_element(w, command, false, true, obstacle);
    case CMD_LMOVE:
    case CMD_LMOVEM: return move_elements(w, command, obstacle);
    case CMD_COPY:
        if (!copies_to_other_database(command)) break;
        *obstacle = "its keys differ in both slot and database";
        return false;
    default: break;
    }
    return run_on_copies(w, command, obstacle);
}
