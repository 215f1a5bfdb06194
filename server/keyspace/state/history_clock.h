/* The clock that stamps the journal while `history` is on (docs/internals/history.md). It counts seconds,
 * never goes back, and is at least the wall's time and every stamp that this server has heard of. */
#ifndef TORC_KEYSPACE_HISTORY_CLOCK_H
#define TORC_KEYSPACE_HISTORY_CLOCK_H

#include "common/io/io.h"
#include "server/keyspace/keyspace.h"

static inline bool history_is_on(const struct keyspace *ks) {
    return __builtin_expect(ks->history.io != NULL, 0);
}

static inline void history_clock_advance(struct keyspace *ks, int64_t stamp_s) {
    if (stamp_s > ks->history.now_s) ks->history.now_s = stamp_s;
}

/* 0 while history is off. */
static inline int64_t history_clock_read(struct keyspace *ks) {
    if (!history_is_on(ks)) return 0;
    history_clock_advance(ks, io_wall_us(ks->history.io) / 1000000);
    return ks->history.now_s;
}

/* Fixes the stamp that the shards have agreed on, until exec_inner_end_own or a call with 0. */
static inline void history_clock_fix(struct keyspace *ks, int64_t stamp_s) {
    history_clock_advance(ks, stamp_s);
    ks->history.fixed_s = stamp_s;
}

/* Reads the clock for the sentinels, who will choose a stamp for the move or change of pins with this id. The
 * floor stays below that stamp until the outcome is journaled. */
static inline int64_t history_clock_offer(struct keyspace *ks, uint64_t id) {
    int64_t now_s = history_clock_read(ks);
    if (ks->history.offer_id != id) ks->history.offered_s = now_s;
    ks->history.offer_id = id;
    return now_s;
}

#endif
