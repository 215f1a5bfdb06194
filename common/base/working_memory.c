/* See working_memory.h. */
#include "common/base/working_memory.h"
#include "common/base/panic.h"

#define OTHERS_SHARE 4 /* of the room: for the requests behind the oldest, and beyond it for small ones */

void working_memory_init(struct working_memory *memory, size_t (*room)(const struct working_memory *memory)) {
    *memory = (struct working_memory){.room = room};
    list_init(&memory->running);
}

static bool fits(size_t held, size_t more, size_t room) {
    return held <= room && more <= room - held;
}

size_t working_free_bytes(const struct working_memory *memory) {
    size_t room = memory->room(memory);
    return room > memory->bytes ? room - memory->bytes : 0;
}

enum working_verdict working_judge(const struct working_memory *memory, const struct working_share *share,
                                   size_t more, bool may_wait) {
    size_t room = memory->room(memory), quarter = room / OTHERS_SHARE;
    if (fits(share->bytes, more, WORKING_SMALL_BYTES) &&
        (memory->bytes < room || memory->bytes - room < quarter))
        return WORKING_GO;
    bool is_free = fits(memory->bytes, more, room);
    if (!may_wait) return is_free ? WORKING_GO : WORKING_REFUSE;
    size_t most = room + memory->growth_bytes;
    if (!fits(share->bytes, more, most)) return WORKING_REFUSE;
    if (list_empty(&memory->running) || memory->running.next == &share->link) {
        if (is_free) return WORKING_GO;
        return fits(memory->bytes - memory->draining_bytes, more, most) ? WORKING_WAIT : WORKING_REFUSE;
    }
    const struct working_share *oldest = LIST_OWNER(memory->running.next, struct working_share, link);
    bool may_pass = is_free && !oldest->waits && fits(memory->running_bytes - oldest->bytes, more, quarter);
    return may_pass ? WORKING_GO : WORKING_WAIT;
}

enum working_verdict working_admit(struct working_memory *memory, struct working_share *share, size_t more,
                                   bool may_wait) {
    if (!share->runs) {
        share->runs = true;
        list_append(&memory->running, &share->link);
        memory->running_bytes += share->bytes;
    }
    enum working_verdict verdict = working_judge(memory, share, more, may_wait);
    share->wanted_bytes = more;
    share->waits = verdict == WORKING_WAIT;
    memory->refusals += verdict == WORKING_REFUSE;
    return verdict;
}

bool working_is_awaited(const struct working_memory *memory) {
    return !list_empty(&memory->running) &&
           LIST_OWNER(memory->running.next, struct working_share, link)->waits;
}

size_t working_wanted_room(struct working_memory *memory) {
    if (list_empty(&memory->running)) return 0;
    struct working_share *oldest = LIST_OWNER(memory->running.next, struct working_share, link);
    size_t bytes = memory->bytes - memory->draining_bytes + oldest->wanted_bytes;
    if (oldest->waits && bytes > memory->room(memory)) oldest->wanted_room = bytes + bytes / OTHERS_SHARE;
    return oldest->wanted_room;
}

void working_hold(struct working_memory *memory, struct working_share *share, size_t bytes) {
    must(share->bytes <= memory->bytes);
    memory->bytes += bytes - share->bytes;
    if (memory->bytes > memory->peak_bytes) memory->peak_bytes = memory->bytes;
    if (share->runs) memory->running_bytes += bytes - share->bytes;
    share->bytes = bytes;
}

void working_park(struct working_memory *memory, struct working_share *share) {
    if (!share->runs) return;
    list_remove(&share->link);
    memory->running_bytes -= share->bytes;
    share->runs = share->waits = false;
}

void working_release(struct working_memory *memory, struct working_share *share) {
    working_park(memory, share);
    working_hold(memory, share, 0);
    share->wanted_room = 0;
}
