/* The joined file must have each key and each function library once, or Redis refuses to load it. It has no
 * state that belongs to one server, such as a replication offset or the records of transactions. */
#include "server/persist/snapshot/part.h"
#include "common/backup/manifest.h"
#include "common/base/split.h"
#include "server/keyspace/databases.h"

bool part_parse(struct snapshot_part *p, struct slice text, struct slice *site) {
    struct slice position = slice_take_until(&text, ' ');
    struct buf why = {0};
    *site = slice_take_until(&text, ' ');
    *p = (struct snapshot_part){.is_first = slice_is(position, PART_FIRST)};
    bool ok = (p->is_first || slice_is(position, PART_NEXT)) &&
              slot_set_parse(&p->slots, slice_take_until(&text, ' ')) && pins_parse(&p->pins, text, &why);
    buf_deinit(&why);
    return ok;
}

/* State that a slot move copies is the same on all shards, unless it is a cache. */
bool part_has_state(const struct snapshot_part *p, const struct state_kind *kind) {
    if (kind->copy_record) return p->is_first || kind->clear == NULL;
    return p->is_first && strcmp(kind->name, BACKUP_HOME_AUX) == 0;
}

static bool is_left_out(void *owner, int db_index, struct slice key) {
    const struct snapshot_part *p = owner;
    return !slot_set_has(&p->slots, pins_slot(&p->pins, db_index, key));
}

static void skip_entry(void *owner, int db_index, const struct entry *e) {}

/* A server in cluster mode knows its slots and pins better than the proxy does. */
void part_limit_walk(struct snapshot_part *p, struct keyspace *ks) {
    if (ks->conf.slotted) {
        if (keyspace_hidden_count(ks) == 0) return;
        p->pins = ks->pins;
        for (size_t i = 0; i < SLOTS_COUNT / 64; i++)
            p->slots.bits[i] = ~ks->slots_hidden[i];
    }
    p->left_out = (struct walk_sink){.owner = p, .entry = skip_entry};
    walk_divert(ks, &p->left_out, is_left_out);
}

void part_put_frames(struct buf *out, struct slice bytes, enum part_frame last) {
    size_t at = 0;
    do {
        size_t len = bytes.len - at < PART_FRAME_MAX ? bytes.len - at : PART_FRAME_MAX;
        buf_printf(out, ">2\r\n:%d\r\n$%zu\r\n", at + len == bytes.len ? (int)last : PART_RUN_CONTINUES, len);
        if (len) buf_append(out, bytes.ptr + at, len);
        buf_append_str(out, "\r\n");
        at += len;
    } while (at < bytes.len);
}
