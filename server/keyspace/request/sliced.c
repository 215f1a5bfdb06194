/* See sliced.h. Keys do not expire during a slice, which therefore never changes the keyspace. Instead, the
 * result is void once a key that it has read is due. */
#include "server/keyspace/request/sliced.h"
#include "common/base/clock.h"
#include "common/base/fiber.h"
#include "common/commands/across.h"
#include "server/keyspace/disk/damage.h"
#include "server/keyspace/disk/fetch.h"
#include "server/keyspace/disk/room.h"
#include "server/keyspace/disk/spill.h"
#include "server/keyspace/reaper.h"
#include "server/keyspace/request/keys.h"
#include "server/keyspace/request/trial.h"
#include "server/types/string/string.h"

#define ELEMENTS_PER_LOOK 128 /* at the clock */

/* --- on the fiber --- */

static void yield_if_late(struct pacer *pacer) {
    struct sliced *s = LIST_OWNER(pacer, struct sliced, pacer);
    pacer->left = ELEMENTS_PER_LOOK;
    if (clock_cycles() >= s->until) fiber_yield(s->fiber);
}

static void run_handler(void *sliced) {
    struct sliced *s = sliced;
    command_handler *handler = s->handler;
    s->handler = NULL;
    handler(&s->call);
    s->state = SLICED_RETURNED;
}

bool sliced_await_request(struct entry *result) {
    struct sliced *s = LIST_OWNER(pacer_here, struct sliced, pacer);
    must(resp_writer_bytes(s->call.reply) == 0);
    s->state = SLICED_AWAITS_REQUEST;
    fiber_yield(s->fiber);
    must(!pace_is_on());
    if (s->is_outdated && result) reaper_dispose(s->call.keyspace->reaper, result);
    return !s->is_outdated;
}

static void note_deadline(struct sliced *s, int64_t deadline_ms) {
    if (deadline_ms != ENTRY_NO_DEADLINE && deadline_ms < s->due_ms) s->due_ms = deadline_ms;
}

/* A command that has to finish in this slice cannot wait for the disk. The memory of a read is freed between
 * slices, so it does not count as the command's. */
static const char *fetch_between_slices(struct sliced *s, struct slice name) {
    const struct mem_account *account = s->call.keyspace->account;
    struct fetch_claim claim = {0};
    const char *error;
    int64_t used = account->used;
    while ((error = fetch_poll(&claim, s->call.db, name)) == NULL && claim.reads && !s->is_outdated &&
           s->until != UINT64_MAX) {
        s->bytes -= account->used - used;
        fiber_yield(s->fiber);
        used = account->used;
    }
    fetch_release(&claim);
    if (error == NULL && !s->is_outdated) error = fetch_blocking(s->call.db, name);
    s->bytes -= account->used - used;
    return error;
}

static const struct entry *read_at_once(struct call *call, struct slice name, const char **error) {
    const struct entry *e = key_read_name(call, call->db, name, KEY_TOUCH);
    if (e == NULL || !entry_is_cold(e)) return e;
    *error = trial_note_damage(call->keyspace->trial, damage_error(call->keyspace->disk, e));
    if (*error || trial_await_value(call->keyspace->trial, call->db, name)) return NULL;
    spill_make_room(call->keyspace->disk);
    bool may_fail = !(call->flags & CALL_REPLAYED) && !(call->session->flags & SESSION_PRIMARY);
    if ((may_fail && (*error = disk_excess_error(call->keyspace))) ||
        (*error = fetch_blocking(call->db, name)))
        return NULL;
    return key_read_name(call, call->db, name, KEY_NO_TOUCH | KEY_NO_STATS);
}

const struct entry *sliced_read_by_pattern(struct call *call, struct slice name, const char **error) {
    if (!pace_is_on()) return read_at_once(call, name, error);
    struct sliced *s = LIST_OWNER(pacer_here, struct sliced, pacer);
    if (s->is_outdated) return NULL; /* its next run needs the memory that more values would take */
    if (keyspace_has_cold_values(call->keyspace) && (*error = fetch_between_slices(s, name))) return NULL;
    s->is_outdated |= call->keyspace->follows || s->due_ms <= call->keyspace->now_ms;
    const struct entry *e = s->is_outdated ? NULL : key_read_name(call, call->db, name, KEY_TOUCH);
    if (e == NULL) return NULL;
    note_deadline(s, entry_deadline(e));
    note_deadline(s, value_next_deadline(e));
    return e;
}

/* --- the copy of the call --- */

static struct heap_string *storage_of(const struct call *call, int arg) {
    for (const struct large_arg *large = call->session->large; large; large = large->next)
        if (large->heap->bytes == call->argv[arg].ptr) return large->heap;
    return NULL;
}

/* Arguments with storage of their own are shared. */
static void copy_words(struct sliced *s, const struct call *call) {
    size_t bytes = (size_t)call->argc * sizeof(struct slice);
    for (int i = 0; i < call->argc; i++)
        bytes += storage_of(call, i) ? 0 : call->argv[i].len;
    s->call.argv = s->words = mem_alloc(bytes);
    s->bytes = (int64_t)bytes;
    char *at = (char *)(s->words + call->argc);
    for (int i = 0; i < call->argc; i++) {
        struct heap_string *heap = storage_of(call, i);
        s->words[i] = call->argv[i];
        if (heap) {
            struct large_arg *large = mem_alloc(sizeof(*large));
            *large = (struct large_arg){s->session.large, heap};
            s->session.large = large;
            string_heap_hold(heap);
        } else {
            s->words[i].ptr = memcpy(at, call->argv[i].ptr, call->argv[i].len);
            at += call->argv[i].len;
        }
    }
}

void sliced_init(struct sliced *s, const struct call *call, command_handler *handler, struct fiber *fiber) {
    *s = (struct sliced){
        .due_ms = INT64_MAX, .call = *call, .handler = handler, .fiber = fiber, .pacer.due = yield_if_late};
    session_init(&s->session, 0, call->db, call->reply->pool, NULL,
                 SESSION_INTERNAL | (call->session->flags & SESSION_NO_TOUCH));
    s->session.key_share = call->session->key_share;
    s->session.reply.proto = call->reply->proto;
    s->call.session = &s->session;
    s->call.reply = &s->session.reply;
    s->call.hashes = KEY_HASHES_NONE;
    copy_words(s, call);
}

void sliced_deinit(struct sliced *s) {
    s->is_outdated = true;
    if (s->state == SLICED_AWAITS_REQUEST) fiber_resume(s->fiber);
    must(s->state == SLICED_RETURNED);
    for (struct large_arg *large; (large = s->session.large);) {
        s->session.large = large->next;
        string_heap_release(large->heap);
        mem_free(large);
    }
    session_deinit(&s->session);
    mem_free(s->words);
}

bool sliced_matches(const struct sliced *s, const struct call *call) {
    if (call->spec != s->call.spec || call->argc != s->call.argc || call->db != s->call.db ||
        call->reply->proto != s->session.reply.proto)
        return false;
    /* A proxy tells its share only for requests that need it, so its connections differ in that. */
    if (call->session->key_share != s->session.key_share &&
        command_next_pattern(call->spec, call->argv, call->argc, 0))
        return false;
    for (int i = 1; i < call->argc; i++) {
        struct slice own = s->words[i], other = call->argv[i];
        if (own.len != other.len || (own.ptr != other.ptr && !slice_eq(own, other))) return false;
    }
    return true;
}

/* --- running --- */

/* It may be called in the middle of another command, which is about to change a source. */
void sliced_advance(struct sliced *s, size_t elements, uint64_t until) {
    struct keyspace *ks = s->call.keyspace;
    struct borrowed_keys *borrowed = ks->borrowed;
    bool expires = ks->expire_on_access;
    size_t fresh_bytes = s->session.reply.pool->fresh_bytes;
    int64_t used = ks->account->used;
    uint64_t began = clock_cycles();
    must(s->state == SLICED_COMPUTES && !pace_is_on());

    ks->borrowed = NULL;
    ks->expire_on_access = false;
    s->pacer.left = (ptrdiff_t)elements;
    s->until = until;
    pacer_here = &s->pacer;
    bool has_returned = s->handler ? fiber_run(s->fiber, run_handler, s) : fiber_resume(s->fiber);
    pacer_here = NULL;
    ks->expire_on_access = expires;
    ks->borrowed = borrowed;

    s->session.reply.pool->fresh_bytes = fresh_bytes;
    s->bytes += ks->account->used - used;
    if (has_returned) s->bytes = (int64_t)resp_writer_memory(&s->session.reply);
    s->cycles += clock_cycles() - began;
}

static bool pass_reply(struct resp_writer *from, struct resp_writer *to) {
    if (resp_writer_overflowed(from)) return false;
    if (from->first == from->last)
        resp_raw(to, from->first->bytes, resp_writer_bytes(from));
    else
        resp_writer_splice(to, from);
    to->error_count += from->error_count;
    if (from->error_count) memcpy(to->error_code, from->error_code, sizeof(to->error_code));
    return true;
}

bool sliced_complete(struct sliced *s, struct call *call) {
    must(s->state != SLICED_COMPUTES);
    if (s->is_outdated || s->due_ms <= call->keyspace->now_ms || call->reply->discards) return false;
    if (s->state == SLICED_RETURNED) return pass_reply(&s->session.reply, call->reply);
    s->call = *call;
    fiber_resume(s->fiber);
    call->flags = s->call.flags;
    return true;
}
