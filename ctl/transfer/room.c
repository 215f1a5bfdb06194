/* A restore cannot run out of memory once this check has passed: the check uses FITS_COPY, and a server
 * accepts a restore's commands up to FITS_IMPORT. An older release has no such reserve, so there the commands
 * in flight must fit too. */
#include "ctl/transfer/room.h"
#include "common/base/mem.h"
#include "common/memory/fits.h"
#include "common/metrics/disk_capacity.h"
#include "ctl/core/address.h"
#include "ctl/core/progress.h"
#include <sys/param.h>

#define IN_FLIGHT_SHARE 8                   /* of the data, and at most: */
#define IN_FLIGHT_BYTES ((uint64_t)4 << 20) /* the strings of a first training take as much */
#define SETTLED_MS      3000                /* memory has settled if nothing is freed for so long */

static struct memory_facts facts_of(const struct shard *sh) {
    return memory_facts_read(buf_slice(&sh->info));
}

static bool is_in_state(struct shard *sh, const char *state) {
    return info_text_is(buf_slice(&sh->info), "compression_state", state);
}

/* With a restricted user, only a whole copy is compressed. The keys of a part are a client's writes. */
static bool compresses(const struct room *r, struct shard *sh) {
    return !is_in_state(sh, "off") && !(r->is_part && is_in_state(sh, "restricted-users"));
}

bool room_has_disk(const struct shards *s, const struct server_limits *limits) {
    for (const struct shard *sh = s->all; sh < s->all + s->count; sh++)
        if (server_limits_facts(limits, buf_slice(&sh->info)).maxdisk) return true;
    return false;
}

/* --- the forecast --- */

struct forecast {
    struct memory_facts facts; /* without the keys that the shard deletes, or may evict */
    struct memory_need need;
};

static uint64_t least_memory(const struct forecast *f) {
    return fits_least_memory(&f->facts, f->need, FITS_WRITE);
}

/* The need, with what the shard keeps in memory. */
static struct memory_need whole_need(const struct forecast *f) {
    uint64_t present = f->facts.used - f->facts.unmovable;
    return (struct memory_need){f->facts.unmovable + f->need.unmovable, present + f->need.movable,
                                present + f->need.on_disk};
}

static bool are_neighbours(const struct shards *s, unsigned a, unsigned b) {
    struct address one, other;
    return address_parse(&one, s->all[a].place->address) && address_parse(&other, s->all[b].place->address) &&
           strcmp(one.host, other.host) == 0;
}

/* A shared disk is divided by the shards' needs, but each keeps the smallest possible file. */
static void borrow_disk(const struct shards *s, struct forecast *all, unsigned shard) {
    struct memory_facts *f = &all[shard].facts;
    uint64_t room = f->machine_disk_capacity, wanted = 0, kept = 0,
             smallest = segments_capacity(SEGMENTS_MIN, SERVER_SEGMENT_BYTES);
    if (room == 0 || f->disk == MEMORY_DISK_FAILS) return;
    for (unsigned i = 0; i < s->count; i++) {
        if (!all[i].facts.machine_disk_capacity || !are_neighbours(s, shard, i)) continue;
        room = bytes_above(room, all[i].facts.disk_used);
        if (i != shard) kept += bytes_above(smallest, all[i].facts.disk_used);
        wanted += whole_need(&all[i]).on_disk;
    }
    f->disk_room = MIN(bytes_scaled(room, whole_need(&all[shard]).on_disk, wanted), bytes_above(room, kept));
}

static void borrow_memory(const struct shards *s, struct forecast *all, unsigned shard) {
    struct memory_facts *f = &all[shard].facts;
    uint64_t room = f->machine_limit;
    for (unsigned i = 0; room && i < s->count; i++)
        if (i != shard && all[i].facts.machine_limit && are_neighbours(s, shard, i))
            room = bytes_above(room, least_memory(&all[i]));
    f->limit = MAX(f->maxmemory, room);
}

/* One for each shard, with the limits that it has once all shards have their keys. The caller frees it. */
static struct forecast *forecast_shards(const struct room *r, const struct footprint *keys) {
    const struct shards *s = r->shards;
    struct forecast *all = mem_alloc(s->count * sizeof(*all));
    for (unsigned i = 0; i < s->count; i++) {
        struct forecast *f = &all[i];
        *f = (struct forecast){server_limits_facts(r->limits, buf_slice(&s->all[i].info)),
                               footprint_of(keys, i)};
        if (!r->is_part || f->facts.policy == MEMORY_EVICTS_ANY) f->facts = memory_facts_emptied(f->facts);
        if (!r->is_part && !r->limits->has_reserve)
            f->need.unmovable += MIN(f->need.unmovable / IN_FLIGHT_SHARE, IN_FLIGHT_BYTES);
        resources_set_need(r->resources, i, whole_need(f));
    }
    for (unsigned i = 0; i < s->count; i++)
        borrow_disk(s, all, i);
    for (unsigned i = 0; i < s->count; i++)
        borrow_memory(s, all, i);
    return all;
}

/* --- before the target changes --- */

bool room_needs_compression(const struct room *r, const struct footprint *keys) {
    struct forecast *all = forecast_shards(r, keys);
    bool can_compress = r->limits->has_reserve, is_too_large = !resources_have_memory(r->resources);
    for (unsigned i = 0; i < r->shards->count; i++) {
        struct memory_facts *f = &all[i].facts;
        if (f->limit == 0) f->limit = r->limits->maxmemory;
        can_compress &= compresses(r, &r->shards->all[i]) &&
                        f->empty + IN_FLIGHT_BYTES <= fits_limit(f->limit, FITS_WRITE);
        is_too_large |= !fits(f, all[i].need, FITS_WRITE);
    }
    mem_free(all);
    return can_compress && is_too_large;
}

static const char *remedy(const struct room *r, struct shard *sh, const struct forecast *f) {
    if (f->facts.disk == MEMORY_DISK_FAILS) return "Its disk takes no writes; see its log. Repair the disk";
    if (f->facts.maxdisk && f->need.on_disk > f->facts.disk_room)
        return "That is with a full disk. Raise maxdisk or maxmemory, or add a shard";
    if (!r->limits->has_reserve)
        return "That includes a margin, which this release needs. Upgrade it, or raise maxmemory";
    return compresses(r, sh)
               ? "Raise maxmemory, or add a shard"
               : "It does not compress strings. Raise maxmemory, or set string-compression to yes";
}

static bool check_shard(const struct room *r, struct shard *sh, struct forecast f) {
    char amount[PROGRESS_TEXT_MAX], allowed[PROGRESS_TEXT_MAX];
    uint64_t limit = f.facts.limit;
    progress_amount(PROGRESS_BYTES, limit, allowed);
    if (!fits(&f.facts, f.need, r->is_part || !r->limits->has_reserve ? FITS_WRITE : FITS_COPY))
        return ctl_error(r->shards->ctl, "%s would need about %s, but its limit is %s. %s",
                         sh->place->address, progress_amount(PROGRESS_BYTES, least_memory(&f), amount),
                         allowed, remedy(r, sh, &f));
    if (r->is_part) f.facts = facts_of(sh); /* with the keys that it may evict */
    f.facts.limit = limit;
    if (!fits(&f.facts, f.need, FITS_WRITE))
        ctl_say(r->shards->ctl,
                "Note: %s will be full. It needs about %s, and its limit is %s, so it may %s.\n",
                sh->place->address, progress_amount(PROGRESS_BYTES, least_memory(&f), amount), allowed,
                f.facts.policy == MEMORY_EVICTS_NOTHING ? "refuse writes" : "evict some keys");
    return true;
}

bool room_check(const struct room *r, const struct footprint *keys, uint64_t *most) {
    struct forecast *all = forecast_shards(r, keys);
    bool ok = true;
    for (unsigned i = 0; ok && i < r->shards->count; i++) {
        *most = MAX(*most, least_memory(&all[i]));
        ok = check_shard(r, &r->shards->all[i], all[i]);
    }
    mem_free(all);
    return ok && resources_check_memory(r->resources);
}

/* --- afterwards --- */

/* An upper bound. The facts leave out an excess that the server tolerates, or is about to free. */
static uint64_t used_with_excess(struct shard *sh) {
    return shard_number(sh, "used_memory") - shard_number(sh, "disk_buffer_bytes");
}

/* The bytes above maxmemory that compression or a shared disk may still free, over all shards. */
static uint64_t passing_excess(struct shards *s) {
    uint64_t excess = 0;
    for (struct shard *sh = s->all; sh < s->all + s->count; sh++)
        if (shard_number(sh, "compression_dictionaries") || is_in_state(sh, "training") ||
            is_in_state(sh, "too-little-data") || facts_of(sh).machine_disk_capacity)
            excess += bytes_above(used_with_excess(sh), fits_limit(facts_of(sh).limit, FITS_WRITE));
    return excess;
}

bool room_await_settling(struct shards *s) {
    struct ctl_link *link = &s->ctl->link;
    uint64_t least = UINT64_MAX;
    CTL_WAIT(w, link, SETTLED_MS) {
        if (!shards_refresh(s)) return false;
        uint64_t excess = passing_excess(s);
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
        struct memory_facts f = facts_of(sh);
        uint64_t limit = f.limit, used = f.used;
        bool evicts = f.policy != MEMORY_EVICTS_NOTHING;
        /* Only data that has reached the limit uses any of the margin, and `used` leaves that part out. */
        uint64_t margin = used > limit / 100 * 99 ? shard_number(sh, "compression_margin_bytes") : 0;
        uint64_t total = MIN(used + margin, used_with_excess(sh));
        if (limit == 0 || total <= limit || shard_number(sh, "disk_makes_room")) continue;
        progress_amount(PROGRESS_BYTES, total, amount);
        progress_amount(PROGRESS_BYTES, limit, allowed);
        if (total > fits_limit(limit + margin, margin || evicts ? FITS_WRITE : FITS_COPY))
            return ctl_error(s->ctl, "%s uses %s, but its limit is %s, so it will %s", sh->place->address,
                             amount, allowed, evicts ? "evict keys" : "refuse writes");
        ctl_say(s->ctl, "Note: %s has all its keys, and is full: it uses %s, and its limit is %s.\n",
                sh->place->address, amount, allowed);
    }
    return true;
}
