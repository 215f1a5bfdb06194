/* Sends members their excerpts of the record, so that a change costs each of them only its own size.
 *
 * All groups with slots get the same excerpt. It is printed once for each version, and the latest steps from
 * one version to the next are kept as a delta (common/record/delta.h).
 *
 * While that excerpt is small, every sentinel sends every change at once. With a large one that holds only
 * for news of the member's own group. Other news comes from one sentinel, at a limited rate, and collects
 * between two sends. The other sentinels step in if the member stays behind. Delays never affect safety: a
 * member acts only on the record that it has. */
#include "common/record/delta.h"
#include "sentinel/control/controller_int.h"

#define SMALL_BYTES  16384
#define STEPS_MAX    128
#define GAP_US       100000 /* between two paced sends to one member */
#define BYTES_PER_US 64     /* of all paced sends */
#define BURST_US     20000
#define STEP_IN_US   300000

void distribution_deinit(struct distribution *d) {
    buf_deinit(&d->excerpt);
    buf_deinit(&d->delta);
}

static void drop_old_steps(struct distribution *d) {
    struct slice kept = buf_slice(&d->delta);
    for (; d->steps > STEPS_MAX || kept.len > d->excerpt.len / 2; d->steps--)
        kept = record_delta_rest(kept);
    if (kept.len) memmove(d->delta.ptr, kept.ptr, kept.len);
    d->delta.len = kept.len;
}

void distribution_record(struct controller *c, const struct record *before) {
    struct distribution *d = &c->distribution;
    const struct record *r = &c->record;
    struct buf previous = d->excerpt;
    d->excerpt = (struct buf){0};
    for (unsigned i = 0; i < r->group_count && d->excerpt.len == 0; i++)
        if (r->groups[i].slots) record_print_for(r, &r->groups[i], &d->excerpt);
    if (previous.len && d->excerpt.len && r->version > before->version &&
        generation_compare(r->generation, before->generation) == 0) {
        record_delta_append(&d->delta, buf_slice(&previous), buf_slice(&d->excerpt));
        d->steps++;
        drop_old_steps(d);
    } else {
        buf_clear(&d->delta);
        d->steps = 0;
    }
    buf_deinit(&previous);
}

/* Whether `bytes` may be sent to the member now. If so, they count against the rate. */
static bool take_turn(struct controller *c, const struct watched_group *w, struct watched_member *m,
                      size_t bytes) {
    struct distribution *d = &c->distribution;
    bool is_own_news = m->observed.version < w->own_version;
    if (d->excerpt.len <= SMALL_BYTES) return true;
    if (is_own_news && (bytes <= SMALL_BYTES || m->observed.epoch < watch_record_group(c, w)->epoch))
        return true;
    if (m->outdated_us == 0) m->outdated_us = c->now_us;
    unsigned live, rank = watch_rank(c, &live);
    int64_t send_us = (int64_t)bytes / BYTES_PER_US, round_us = send_us * (int64_t)c->members.count / live;
    if ((m->group + m->index) % live != rank && c->now_us < m->outdated_us + STEP_IN_US + round_us)
        return false;
    if (c->now_us < m->paced_us + GAP_US || d->busy_until_us > c->now_us + BURST_US) return false;
    d->busy_until_us = (d->busy_until_us > c->now_us ? d->busy_until_us : c->now_us) + send_us;
    m->paced_us = c->now_us;
    return true;
}

bool distribution_send(struct controller *c, const struct watched_group *w, struct watched_member *m) {
    const struct distribution *d = &c->distribution;
    const struct record_group *g = watch_record_group(c, w);
    struct slice text = {0};
    if (g->slots && m->observed.takes_deltas && !m->needs_whole && m->observed.version >= w->slots_version)
        text = record_delta_from(buf_slice(&d->delta), m->observed.version);
    if (text.len == 0) text = buf_slice(&d->excerpt);
    if (!take_turn(c, w, m, text.len)) return false;
    struct buf own = {0};
    if (g->slots == 0) record_print_for(&c->record, g, &own);
    m->needs_whole = false;
    c->ops->adopt(c->owner, g, &g->members[m->index], g->slots ? text : buf_slice(&own));
    buf_deinit(&own);
    return true;
}
