/* A slot's digest is the sum of its keys' digests. That of a key extends DEBUG DIGEST-VALUE with what that
 * leaves out: database, name, exact deadlines, and a stream's last id, groups and pending entries. Idle times
 * and delivery times are not data, and differ. */
#include "ctl/transfer/summary.h"
#include "common/base/crc.h"
#include "common/base/json.h"
#include "common/base/mem.h"
#include "common/base/sha1.h"
#include "server/observe/digest.h"
#include "server/types/hash/hash_deadlines.h"
#include "server/types/stream/stream_group.h"

#define SLOTS_SHOWN_MAX 5

struct summary *summary_create(void) {
    return mem_zalloc(sizeof(struct summary));
}

void summary_destroy(struct summary **s) {
    if (*s) texts_clear(&(*s)->libraries);
    mem_free(*s);
    *s = NULL;
}

static void add_field_deadline(void *sum, struct slice field, struct slice value, int64_t deadline_ms) {
    if (deadline_ms != ENTRY_NO_DEADLINE)
        *(uint64_t *)sum += crc64((uint64_t)deadline_ms, field.ptr, field.len) + (uint64_t)deadline_ms;
}

static uint64_t digest_of_group(const struct stream_group *g) {
    struct id_cursor at;
    uint64_t crc = crc64(crc64(0, g->name, g->name_len), &g->last_id, sizeof(g->last_id));
    for (bool more = id_cursor_seek(&at, &g->pending, STREAM_ID_MIN); more; more = id_cursor_next(&at)) {
        const struct stream_consumer *consumer = ((const struct stream_nack *)at.value)->consumer;
        crc = crc64(crc, &at.id, sizeof(at.id));
        if (consumer) crc = crc64(crc, consumer->name, consumer->name_len);
    }
    return crc;
}

static uint64_t digest_of_stream(const struct stream *s) {
    struct name_cursor groups;
    uint64_t sum = crc64(0, &s->last_id, sizeof(s->last_id));
    name_cursor_begin(&groups, &s->groups);
    for (const struct stream_group *g; (g = name_cursor_next(&groups)) != NULL;)
        sum += digest_of_group(g);
    return sum;
}

static bool add_key(void *owner, const struct rdb_key *key) {
    struct summary *s = owner;
    const struct entry *e = key->entry;
    struct slice name = entry_key(e);
    uint64_t extras[3] = {(uint64_t)key->db_index, entry_expires(e) ? (uint64_t)entry_deadline(e) : 0, 0},
             head;
    unsigned char digest[DIGEST_BYTES];
    struct sha1 sha;
    if (entry_type(e) == VALUE_HASH) hash_each_deadline(e, add_field_deadline, &extras[2]);
    if (entry_type(e) == VALUE_STREAM) extras[2] = digest_of_stream(stream_of(e));
    digest_value(e, digest);
    sha1_init(&sha);
    sha1_update(&sha, digest, sizeof(digest));
    sha1_update(&sha, extras, sizeof(extras));
    sha1_update(&sha, name.ptr, name.len);
    sha1_final(&sha, digest);
    memcpy(&head, digest, sizeof(head));
    unsigned slot = slots_of_key(name);
    s->slots[slot].digest += head;
    s->slots[slot].keys++;
    s->keys++;
    return true;
}

static bool add_library(void *owner, struct slice library) {
    struct summary *s = owner;
    if (texts_find(&s->libraries, library) == NULL) texts_add(&s->libraries, library, 0);
    return true;
}

struct key_sink summary_sink(struct summary *s) {
    return (struct key_sink){.owner = s, .key = add_key, .function = add_library};
}

static bool have_equal_libraries(const struct summary *a, const struct summary *b) {
    for (size_t i = 0; i < a->libraries.count; i++)
        if (texts_find(&b->libraries, text_slice(&a->libraries.items[i])) == NULL) return false;
    return a->libraries.count == b->libraries.count;
}

bool summary_compare(struct ctl *c, const struct summary *source, const struct summary *target) {
    struct buf shown = {0};
    unsigned differing = 0;
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        if (memcmp(&source->slots[slot], &target->slots[slot], sizeof(source->slots[slot])) != 0 &&
            differing++ < SLOTS_SHOWN_MAX)
            buf_printf(&shown, "%s%u", shown.len ? ", " : "", slot);
    if (differing)
        ctl_error(c,
                  "the data differs in %u of the slots, such as %s. The source has %llu keys and the target "
                  "%llu. Does another client write to the target?",
                  differing, buf_cstr(&shown), (unsigned long long)source->keys,
                  (unsigned long long)target->keys);
    buf_deinit(&shown);
    if (differing) return false;
    if (!have_equal_libraries(source, target))
        return ctl_error(c, "the keys are equal, but the function libraries differ");
    ctl_say(c, "Source and target are equal: %llu keys.\n", (unsigned long long)source->keys);
    if (!c->json) return true;
    struct json j = {0};
    json_open(&j, NULL, '{');
    json_string(&j, "event", "equal");
    json_int(&j, "keys", (int64_t)source->keys);
    json_close(&j, '}');
    json_print(&j);
    return true;
}
