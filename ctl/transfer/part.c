/* A large value is built under a temporary name in the same slot, and then renamed. The temporary key has a
 * TTL, so that an interrupted restore leaves nothing for long. That TTL is also a proof: a key that was
 * evicted on the way, and made anew by the next piece, has none. */
#include "ctl/transfer/part.h"
#include "common/base/panic.h"
#include "common/base/printable.h"
#include "ctl/transfer/skipped_keys.h"
#include "ctl/transfer/values.h"
#include "server/value/value_commands.h"
#include <stdio.h>

#define CLOCK_SKEW_MS   1000
#define TEMPORARY_TTL_S "3600"

struct sent_key {
    struct link link;
    bool is_due; /* the key may reach its deadline just before the server gets it */
    int db;
    size_t len;
    char name[];
};

/* Returns the note for the listener. */
static uint64_t note_sent(struct part *p, int db, const struct entry *e) {
    struct slice name = entry_key(e);
    struct sent_key *key = mem_alloc(sizeof(*key) + name.len);
    *key = (struct sent_key){.is_due = part_is_due(p, e), .db = db, .len = name.len};
    memcpy(key->name, name.ptr, name.len);
    list_append(&p->sent, &key->link);
    return (uintptr_t)key;
}

/* A list of keys has the names of the backup, without the prefix. */
static void keep_live_key(struct part *p, int db, struct slice name) {
    size_t prefix_len = p->choice.prefix ? strlen(p->choice.prefix) : 0;
    skipped_keys_add(p->choice.skipped, db, (struct slice){name.ptr + prefix_len, name.len - prefix_len},
                     SKIPPED_EXISTS);
    p->kept++;
}

/* The reply is that of RESTORE, RENAME or RENAMENX. */
static bool count_reply(void *owner, unsigned shard, uint64_t note, struct slice reply) {
    struct part *p = owner;
    struct sent_key *key = (struct sent_key *)(uintptr_t)note;
    bool exists = resp_is_error(reply, ERROR_BUSYKEY) || slice_eq(reply, SLICE(":0\r\n")),
         ok = exists || reply.ptr[0] != '-' || (key->is_due && resp_is_error(reply, ERROR_NO_KEY));
    if (exists) keep_live_key(p, key->db, (struct slice){key->name, key->len});
    p->written += ok && !exists;
    list_remove(&key->link);
    mem_free(key);
    return ok;
}

bool part_is_due(const struct part *p, const struct entry *e) {
    return value_has_expired(e, io_wall_us(p->writer->to->ctl->link.io) / 1000 + CLOCK_SKEW_MS);
}

struct building {
    struct writer *writer;
    int db;
    struct slice name; /* the real one, which chooses the shard and appears in errors */
    struct slice temporary;
    uint64_t pieces;
    bool ok;
};

static void put(struct building *b, const struct slice *argv, unsigned argc) {
    b->ok = b->ok && writer_send(b->writer, b->db, b->name, argv, argc);
}

/* `condition` is NX for a key without a TTL, and XX for a key with one. */
static void renew_ttl(struct building *b, const char *condition) {
    if (!b->ok) return;
    const struct buf *reply =
        writer_call(b->writer, b->db, b->name,
                    WORDS(SLICE("EXPIRE"), b->temporary, SLICE(TEMPORARY_TTL_S), slice_of(condition)));
    b->ok = reply && (slice_eq(buf_slice(reply), SLICE(":1\r\n")) ||
                      ctl_error(b->writer->to->ctl,
                                "the key '%s' was evicted or deleted while it was written. Make room for it",
                                PRINTABLE(b->name)));
}

static void put_piece(void *building, const struct slice *argv, int argc) {
    struct building *b = building;
    put(b, argv, (unsigned)argc);
    if (b->pieces++ == 0) renew_ttl(b, "NX");
}

/* Takes `copy`. */
static void build(struct building *b, const struct entry *e, struct entry *copy) {
    struct command_writer commands = {.emit = put_piece, .owner = b};
    char digits[NUM_INT64_CHARS_MAX];
    must(slice_eq(entry_key(copy), b->temporary) && !entry_expires(copy));
    put(b, WORDS(SLICE("UNLINK"), b->temporary));
    value_take_apart(&commands, copy);
    command_writer_deinit(&commands);
    value_free(copy);
    renew_ttl(b, "XX");
    if (entry_expires(e))
        put(b, WORDS(SLICE("PEXPIREAT"), b->temporary, command_number(digits, entry_deadline(e))));
    else
        put(b, WORDS(SLICE("PERSIST"), b->temporary));
}

static bool send_large(struct part *p, int db, const struct entry *e) {
    const struct shards *to = p->writer->to;
    struct slice name = entry_key(e);
    const struct buf *exists = writer_call(p->writer, db, name, WORDS(SLICE("EXISTS"), name));
    if (exists == NULL) return false;
    if (!p->replaces && slice_eq(buf_slice(exists), SLICE(":1\r\n"))) {
        keep_live_key(p, db, name);
        return true;
    }
    char tag[SLOTS_TAG_CHARS], temporary[32];
    snprintf(temporary, sizeof(temporary), "{%s}torc-restore",
             slots_tag_for(pins_slot(&to->pins, db, name), tag));
    struct building b = {p->writer, db, name, slice_of(temporary), .ok = true};
    /* Elements that are due would empty the temporary key on its way. */
    struct entry *copy = values_copy_without_due(e, b.temporary, io_wall_us(to->ctl->link.io) / 1000);
    if (copy == NULL) { /* it has expired since the restore began, as a small key would in the target */
        p->written++;
        return true;
    }
    build(&b, e, copy);
    b.ok = b.ok &&
           writer_ask(p->writer, db, name, &(struct writer_listener){p, count_reply, note_sent(p, db, e)},
                      WORDS(slice_of(p->replaces ? "RENAME" : "RENAMENX"), b.temporary, name));
    put(&b, WORDS(SLICE("UNLINK"), b.temporary));
    return b.ok;
}

/* The keys lose their idle time, or a full cache with an LRU policy would evict them first. */
static bool send_value(struct part *p, const struct rdb_key *key) {
    /* Links would be lost under the temporary name of a large value. */
    if (!values_is_small(key->entry) && !value_has_links(key->entry))
        return send_large(p, key->db_index, key->entry);
    struct rdb_key used = {key->db_index, key->entry, -1, key->frequency};
    return values_send_small(
        p->writer, &used, p->replaces,
        &(struct writer_listener){p, count_reply, note_sent(p, key->db_index, key->entry)});
}

/* A live key that is kept must not get the blessing of the saved one. */
static bool send_key(void *owner, const struct rdb_key *key) {
    struct part *p = owner;
    if (!entry_is_blessed(key->entry)) return send_value(p, key);
    if (!p->replaces && !writer_drain(p->writer)) return false;
    uint64_t kept = p->kept;
    return send_value(p, key) && (p->replaces || writer_drain(p->writer)) &&
           (p->kept != kept || values_bless(p->writer, key->db_index, entry_key(key->entry)));
}

struct key_sink part_sink(struct part *p) {
    must(p->choice.skipped != NULL);
    list_init(&p->sent);
    return (struct key_sink){.owner = p, .key = send_key};
}

void part_deinit(struct part *p) {
    if (p->sent.next == NULL) return;
    LIST_EACH(struct sent_key, key, &p->sent, link) mem_free(key);
}
