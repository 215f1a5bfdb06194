/* An array by shard number, which grows on demand. Losing all watermarks only advances the clock. */
#include "proxy/core/watermarks.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include <pthread.h>

struct watermark {
    struct position highest;
    uint64_t lost_at;    /* the clock when this one was last lost */
    uint64_t renewed_at; /* the clock before the latest request that brought a primary's position */
};

struct watermarks {
    struct watermark *of; /* owned */
    unsigned count;
    uint64_t clock, all_lost_at;
    bool is_shared;
    pthread_mutex_t mutex; /* used only if it is shared */
};

struct watermarks *watermarks_create(bool has_seen_nothing) {
    struct watermarks *w = mem_zalloc(sizeof(*w));
    w->clock = w->all_lost_at = has_seen_nothing ? 0 : 1;
    must(pthread_mutex_init(&w->mutex, NULL) == 0);
    return w;
}

void watermarks_destroy(struct watermarks **watermarks) {
    struct watermarks *w = *watermarks;
    *watermarks = NULL;
    if (w == NULL) return;
    pthread_mutex_destroy(&w->mutex);
    mem_free(w->of);
    mem_free_sized(w, sizeof(*w));
}

struct watermarks *watermarks_shared(struct watermarks **shared) {
    struct watermarks *w = __atomic_load_n(shared, __ATOMIC_SEQ_CST);
    if (likely(w != NULL)) return w;
    struct watermarks *fresh = watermarks_create(false);
    fresh->is_shared = true;
    if (__atomic_compare_exchange_n(shared, &w, fresh, false, __ATOMIC_SEQ_CST, __ATOMIC_SEQ_CST))
        return fresh;
    watermarks_destroy(&fresh);
    return w;
}

void watermarks_lose_shared(struct watermarks **shared) {
    struct watermarks *w = __atomic_load_n(shared, __ATOMIC_SEQ_CST);
    if (w) watermarks_lose(w);
}

static void lock(struct watermarks *w) {
    if (w->is_shared) pthread_mutex_lock(&w->mutex);
}

static void unlock(struct watermarks *w) {
    if (w->is_shared) pthread_mutex_unlock(&w->mutex);
}

static struct watermark *watermark_of(struct watermarks *w, uint16_t shard) {
    if (shard >= w->count) w->of = mem_realloc(w->of, (shard + 1u) * sizeof(*w->of));
    while (w->count <= shard)
        w->of[w->count++] = (struct watermark){.lost_at = 0};
    return &w->of[shard];
}

uint64_t watermarks_get(struct watermarks *w, uint16_t shard, const struct position *latest,
                        struct position *need) {
    lock(w);
    const struct watermark *mark = watermark_of(w, shard);
    uint64_t clock = w->clock;
    if (mark->renewed_at < mark->lost_at || mark->renewed_at < w->all_lost_at)
        *need = (struct position){.stream = 0};
    else if (mark->highest.stream)
        *need = mark->highest;
    else
        *need = (struct position){.stream = latest->stream, .map_epoch = latest->map_epoch};
    unlock(w);
    return clock;
}

void watermarks_raise(struct watermarks *w, uint16_t shard, const struct position *seen, uint64_t sent_at) {
    lock(w);
    struct watermark *mark = watermark_of(w, shard);
    struct position *highest = &mark->highest;
    /* Of two streams, the reply that comes last need not be from the newer one. */
    if (seen->stream == 0 || (highest->stream && highest->stream != seen->stream)) mark->lost_at = ++w->clock;
    if (seen->stream && highest->stream != seen->stream) *highest = *seen;
    if (seen->offset > highest->offset) highest->offset = seen->offset;
    if (seen->map_epoch > highest->map_epoch) highest->map_epoch = seen->map_epoch;
    if (seen->is_primary && sent_at > mark->renewed_at) mark->renewed_at = sent_at;
    unlock(w);
}

void watermarks_lose(struct watermarks *w) {
    lock(w);
    w->all_lost_at = ++w->clock;
    unlock(w);
}
