/* A restore cannot run out of memory once this check has passed: the check allows 1/32 above maxmemory, and a
 * server accepts a restore's commands up to 1/8 and 8 MB above it (server/exec/memory_gate.c). An older
 * release has no such reserve, so there the keys must leave some room. */
#include "ctl/transfer/room.h"
#include "common/metrics/data_size.h"
#include "ctl/core/address.h"
#include "ctl/core/progress.h"
#include <sys/param.h>

#define TOLERANCE_SHARE 32
#define TOLERANCE_BYTES ((uint64_t)256 << 10)
#define HEADROOM_SHARE  8
#define HEADROOM_BYTES                                                                                       \
    ((uint64_t)4 << 20) /* for the commands in flight, or the strings of a first training */
#define SETTLED_MS 3000 /* compression has ended if it frees nothing for so long */

bool room_is_enough(uint64_t limit, uint64_t bytes) {
    return limit == 0 || bytes <= limit + limit / TOLERANCE_SHARE + TOLERANCE_BYTES;
}

uint64_t room_used(struct shard *sh) {
    uint64_t used = shard_number(sh, "used_memory"),
             uncounted = shard_number(sh, "mem_not_counted_for_evict");
    return used > uncounted ? used - uncounted : 0;
}

static bool evicts(struct shard *sh) {
    return !info_text_is(buf_slice(&sh->info), "maxmemory_policy", "noeviction");
}

/* With another policy, the keys that it has now may all stay. */
static bool evicts_any_key(struct shard *sh) {
    return info_text_after(info_text_field(buf_slice(&sh->info), "maxmemory_policy"), "allkeys-").len > 0;
}

static bool is_in_state(struct shard *sh, const char *state) {
    return info_text_is(buf_slice(&sh->info), "compression_state", state);
}

/* With a restricted user, only a whole copy is compressed. The keys of a part are a client's writes. */
static bool compresses(const struct room *r, struct shard *sh) {
    return !is_in_state(sh, "off") && !(r->is_part && is_in_state(sh, "restricted-users"));
}

/* What the shard uses without any key. The keys fill the backlog on their way to the replicas. */
static uint64_t used_when_empty(struct shard *sh) {
    uint64_t backlog = shard_number(sh, "mem_replication_backlog"),
             full = shard_number(sh, "repl_backlog_active") * shard_number(sh, "repl_backlog_size");
    return shard_number(sh, "used_memory_startup") + shard_number(sh, "mem_clients_normal") +
           (backlog > full ? backlog : full);
}

static uint64_t disk_capacity(const struct server_limits *limits, const struct shard *sh) {
    return server_limits_disk_capacity(limits, buf_slice(&sh->info));
}

bool room_has_disk(const struct shards *s, const struct server_limits *limits) {
    for (const struct shard *sh = s->all; sh < s->all + s->count; sh++)
        if (disk_capacity(limits, sh)) return true;
    return false;
}

/* An estimate of the values that the shard has in memory now, and could send to its disk. */
static uint64_t movable_now(struct shard *sh) {
    uint64_t used = room_used(sh), empty = used_when_empty(sh), data = used > empty ? used - empty : 0;
    uint64_t stays =
        data_resident_bytes(shard_key_count(sh), data + shard_number(sh, "disk_saved_memory_bytes"));
    return data > stays ? data - stays : 0;
}

/* The least memory with a part that joins all keys that the shard has. */
static uint64_t needed_beside(struct shard *sh, const struct footprint *keys, unsigned shard) {
    struct movable m = footprint_movable(keys, shard);
    m = (struct movable){m.memory_bytes + movable_now(sh), m.disk_bytes + movable_now(sh)};
    uint64_t bytes = room_used(sh) + footprint_of(keys, shard),
             freed = movable_freed(m, shard_number(sh, "disk_room_bytes"));
    return bytes > freed ? bytes - freed : 0; /* keys that it replaces may count as nothing */
}

/* The least memory that the shard will use with the keys, without those that it may evict for them. */
static uint64_t needed(const struct room *r, const struct footprint *keys, unsigned shard) {
    struct shard *sh = &r->shards->all[shard];
    if (r->is_part && !evicts_any_key(sh)) return needed_beside(sh, keys, shard);
    uint64_t bytes = footprint_of(keys, shard),
             freed = movable_freed(footprint_movable(keys, shard), disk_capacity(r->limits, sh));
    bytes -= freed < bytes ? freed : bytes;
    if (!r->is_part && !r->limits->has_reserve)
        bytes += bytes / HEADROOM_SHARE < HEADROOM_BYTES ? bytes / HEADROOM_SHARE : HEADROOM_BYTES;
    return used_when_empty(sh) + bytes;
}

/* Each server of the shard may have another disk, or none. */
static void tell_resources(const struct room *r, const struct footprint *keys, unsigned shard,
                           uint64_t least) {
    struct shard *sh = &r->shards->all[shard];
    struct movable m = footprint_movable(keys, shard);
    uint64_t room = r->is_part && !evicts_any_key(sh) ? shard_number(sh, "disk_room_bytes")
                                                      : disk_capacity(r->limits, sh);
    resources_set_need(r->resources, shard, least + movable_freed(m, room), m);
}

static bool share_memory(struct shard *a, struct shard *b) {
    struct address one, other;
    return shard_number(a, "machine_maxmemory") && shard_number(b, "machine_maxmemory") &&
           address_parse(&one, a->place->address) && address_parse(&other, b->place->address) &&
           strcmp(one.host, other.host) == 0;
}

/* The shard's maxmemory, and what it can borrow once all shards have their keys. */
static uint64_t future_limit(const struct room *r, const struct footprint *keys, unsigned shard) {
    struct shard *sh = &r->shards->all[shard];
    uint64_t share = shard_number(sh, "maxmemory"), total = shard_number(sh, "machine_maxmemory"), others = 0;
    for (unsigned i = 0; total && i < r->shards->count; i++)
        if (i != shard && share_memory(sh, &r->shards->all[i])) others += needed(r, keys, i);
    return total > share + others ? total - others : share;
}

static uint64_t present_limit(const struct shard *sh) {
    return (uint64_t)info_memory_limit(buf_slice(&sh->info));
}

bool room_needs_compression(const struct room *r, const struct footprint *keys) {
    bool too_large = false;
    for (unsigned i = 0; i < r->shards->count; i++) {
        struct shard *sh = &r->shards->all[i];
        uint64_t own = future_limit(r, keys, i), limit = own ? own : r->limits->maxmemory;
        if (!r->limits->has_reserve || !compresses(r, sh)) return false;
        if (limit && used_when_empty(sh) + HEADROOM_BYTES > limit) return false;
        uint64_t bytes = needed(r, keys, i);
        too_large |= limit && bytes > limit;
        tell_resources(r, keys, i, bytes);
    }
    return too_large || !resources_have_memory(r->resources);
}

static const char *remedy(const struct room *r, const struct footprint *keys, unsigned shard) {
    struct shard *sh = &r->shards->all[shard];
    uint64_t room = r->is_part ? shard_number(sh, "disk_room_bytes") : disk_capacity(r->limits, sh);
    if (disk_capacity(r->limits, sh) && footprint_movable(keys, shard).disk_bytes > room)
        return "That is with a full disk. Raise maxdisk or maxmemory, or add a shard";
    if (!r->limits->has_reserve)
        return "That includes a margin, which this release needs. Upgrade it, or raise maxmemory";
    return compresses(r, sh)
               ? "Raise maxmemory, or add a shard"
               : "It does not compress strings. Raise maxmemory, or set string-compression to yes";
}

bool room_check(const struct room *r, const struct footprint *keys, uint64_t *most) {
    for (unsigned i = 0; i < r->shards->count; i++) {
        struct shard *sh = &r->shards->all[i];
        char amount[PROGRESS_TEXT_MAX], allowed[PROGRESS_TEXT_MAX];
        uint64_t limit = future_limit(r, keys, i), bytes = needed(r, keys, i);
        bool is_strict = r->is_part || !r->limits->has_reserve;
        if (bytes > *most) *most = bytes;
        tell_resources(r, keys, i, bytes);
        if (limit == 0) continue;
        progress_amount(PROGRESS_BYTES, limit, allowed);
        if (is_strict ? bytes > limit : !room_is_enough(limit, bytes))
            return ctl_error(r->shards->ctl, "%s would need about %s, but its limit is %s. %s",
                             sh->place->address, progress_amount(PROGRESS_BYTES, bytes, amount), allowed,
                             remedy(r, keys, i));
        if (r->is_part && evicts_any_key(sh)) bytes = needed_beside(sh, keys, i);
        if (bytes > limit)
            ctl_say(r->shards->ctl,
                    "Note: %s will be full. It needs about %s, and its limit is %s, so it may %s.\n",
                    sh->place->address, progress_amount(PROGRESS_BYTES, bytes, amount), allowed,
                    evicts(sh) ? "evict some keys" : "refuse writes");
    }
    return resources_check_memory(r->resources);
}

/* The bytes above maxmemory that compression may still free, over all shards. */
static uint64_t compressible_excess(struct shards *s) {
    uint64_t excess = 0;
    for (struct shard *sh = s->all; sh < s->all + s->count; sh++) {
        uint64_t limit = present_limit(sh),
                 used = shard_number(sh, "used_memory") - shard_number(sh, "disk_buffer_bytes");
        if (limit && used > limit &&
            shard_number(sh, "compression_dictionaries") + is_in_state(sh, "training"))
            excess += used - limit;
    }
    return excess;
}

bool room_await_compression(struct shards *s) {
    struct ctl_link *link = &s->ctl->link;
    uint64_t least = UINT64_MAX;
    CTL_WAIT(w, link, SETTLED_MS) {
        if (!shards_refresh(s)) return false;
        uint64_t excess = compressible_excess(s);
        if (excess < least) {
            least = excess;
            ctl_wait_progress(&w);
        }
        if (excess == 0) break;
    }
    return true;
}

bool room_check_result(struct shards *s) {
    for (struct shard *sh = s->all; sh < s->all + s->count; sh++) {
        char amount[PROGRESS_TEXT_MAX], allowed[PROGRESS_TEXT_MAX];
        uint64_t limit = present_limit(sh), used = room_used(sh);
        /* Only data that has reached the limit uses any of the margin, and `used` leaves that part out. */
        uint64_t margin = used > limit / 100 * 99 ? shard_number(sh, "compression_margin_bytes") : 0;
        uint64_t total = MIN(used + margin, shard_number(sh, "used_memory"));
        if (limit == 0 || total <= limit || shard_number(sh, "disk_makes_room")) continue;
        progress_amount(PROGRESS_BYTES, total, amount);
        progress_amount(PROGRESS_BYTES, limit, allowed);
        if (used > limit && (margin || evicts(sh) || !room_is_enough(limit, used)))
            return ctl_error(s->ctl, "%s uses %s, but its limit is %s, so it will %s", sh->place->address,
                             amount, allowed, evicts(sh) ? "evict keys" : "refuse writes");
        ctl_say(s->ctl, "Note: %s has all its keys, and is full: it uses %s, and its limit is %s.\n",
                sh->place->address, amount, allowed);
    }
    return true;
}
