/* The sentinels' record lists the machine's servers. Each server publishes its figures on the board
 * (common/io/io_board.h), in cells that are indexed by its port. A server that never writes there, such as
 * one of an older release, neither lends nor borrows. */
#include "server/memory/lending/ledger.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/split.h"
#include "common/io/io_board.h"
#include "common/record/words.h"
#include <stdlib.h>
#include <sys/param.h>

#define ABSENT_US    10000000 /* after this, a server may be running again as an older release */
#define STALLED_US   5000000  /* writers wait no longer for a server that gives up nothing */
#define UNEVEN_PARTS 16       /* of a share: evictable bytes that differ by less count as equal */

#define PORTS (UINT16_MAX + 1)

enum cell { CELL_SHARE, CELL_ALLOTMENT, CELL_EVICTABLE, CELL_NEED, CELLS };
static_assert((RESOURCES * PORTS) * CELLS <= IO_BOARD_CELLS, "each port has its cells");

#define ROWS_FOR(row, l) for (struct ledger_row *row = (l)->rows; row && row < (l)->rows + (l)->count; row++)

static struct ledger_row *find_row(const struct ledger *l, uint64_t port) {
    ROWS_FOR(row, l) {
        if (row->port == port) return row;
    }
    return NULL;
}

static bool has_remote_member(const struct record_group *g, const char *host) {
    for (unsigned i = 0; i < g->member_count; i++)
        if (strcmp(g->members[i].host, host) != 0) return true;
    return false;
}

void ledger_follow_record(struct ledger *l, const struct record *r, const struct record_member *self,
                          int64_t now_us) {
    struct ledger next = {.resource = l->resource, .board = l->board};
    for (unsigned group = 0; self && group < r->group_count; group++) {
        const struct record_group *g = &r->groups[group];
        for (const struct record_member *m = g->members; m < g->members + g->member_count; m++) {
            if (strcmp(m->host, self->host) != 0) continue;
            const struct ledger_row *known = find_row(l, m->port);
            struct ledger_row row = known ? *known : (struct ledger_row){.port = m->port, .seen_us = now_us};
            row.group = group;
            row.is_primary = strcmp(m->id, g->primary) == 0;
            row.has_remote_member = has_remote_member(g, self->host);
            next.rows = mem_realloc(next.rows, (next.count + 1) * sizeof(row));
            next.rows[next.count++] = row;
        }
    }
    next.own = self ? find_row(&next, self->port) : NULL;
    if (l->own && (self == NULL || self->port != l->own->port)) io_board_clear(l->board);
    mem_free(l->rows);
    *l = next;
}

/* --- the board --- */

/* The cells for needs come after the other cells of all ports. Release 0.4.0 knows only the first three cells
 * of a port, and only for memory. */
static unsigned cell_of(const struct ledger *l, const struct ledger_row *row, enum cell cell) {
    unsigned port = row->port;
    return l->resource * PORTS * CELLS +
           (cell == CELL_NEED ? PORTS * CELL_NEED + port : port * CELL_NEED + cell);
}

static bool write_cell(const struct ledger *l, enum cell cell, int64_t *value) {
    *value = num_clamp(*value, 0, IO_BOARD_VALUE_MAX);
    return io_board_write(l->board, cell_of(l, l->own, cell), *value);
}

/* The share is written last and read first, so a reader never has it without the allotment. */
bool ledger_publish(struct ledger *l, int64_t allotment, int64_t need) {
    struct ledger_row *own = l->own;
    own->allotment = allotment;
    own->need = need;
    return write_cell(l, CELL_ALLOTMENT, &own->allotment) && write_cell(l, CELL_NEED, &own->need) &&
           write_cell(l, CELL_EVICTABLE, &own->evictable) && write_cell(l, CELL_SHARE, &own->share);
}

static bool read_row(const struct ledger *l, struct ledger_row *row) {
    row->evictable = 0;
    bool is_seen = io_board_read(l->board, cell_of(l, row, CELL_SHARE), &row->share) &&
                   io_board_read(l->board, cell_of(l, row, CELL_ALLOTMENT), &row->allotment) &&
                   io_board_read(l->board, cell_of(l, row, CELL_EVICTABLE), &row->evictable);
    if (!is_seen || !io_board_read(l->board, cell_of(l, row, CELL_NEED), &row->need))
        row->need = row->allotment;
    return is_seen;
}

/* A suspended process keeps its cells on the board. So a server that was asked for room, and has given up
 * nothing for STALLED_US, counts as having nothing to spare until its allotment changes. */
static void discount_if_stalled(struct ledger_row *row, bool is_asked, int64_t now_us) {
    bool is_late = row->asked_us && now_us - row->asked_us > STALLED_US;
    bool has_changed = row->allotment != row->asked_allotment;
    if (row->asked_us == 0 || row->need >= row->allotment || row->allotment < row->asked_allotment ||
        (!is_asked && (has_changed || !is_late))) {
        row->asked_us = is_asked ? now_us : 0;
        row->asked_allotment = row->allotment;
    } else if (is_late) {
        row->need = row->allotment;
    }
}

/* --- totals --- */

struct group_sums {
    unsigned rows, copies;
    int64_t shares, allotments, needs, primary_allotment, primary_need;
    bool is_whole;  /* all its servers are in the ledger */
    bool is_silent; /* its primary has long been absent */
};

/* A replica will need what its primary holds. */
static struct group_sums add_group(const struct ledger *l, const struct ledger_row *first, int64_t now_us) {
    struct group_sums g = {0};
    for (const struct ledger_row *row = first; row < l->rows + l->count && row->group == first->group;
         row++) {
        g.rows++;
        if (!row->is_primary) continue;
        g.primary_allotment = row->allotment;
        g.primary_need = row->need;
        g.is_silent = now_us - row->seen_us > ABSENT_US;
    }
    for (const struct ledger_row *row = first; row < first + g.rows; row++) {
        if (row->share == 0) continue;
        g.copies++;
        g.shares += row->share;
        g.allotments += MAX(row->allotment, g.primary_allotment);
        g.needs += MAX(row->need, g.primary_need);
    }
    g.is_whole = g.copies == g.rows && !first->has_remote_member;
    return g;
}

static bool competes(const struct ledger_row *row, int64_t now_us) {
    return row->is_primary && row->share && !row->has_remote_member && row->seen_us == now_us;
}

static void find_donors(const struct ledger *l, int64_t now_us, struct ledger_totals *t) {
    int64_t most = 0, least = INT64_MAX;
    ROWS_FOR(row, l) {
        if (!competes(row, now_us)) continue;
        if (row->evictable > most) most = row->evictable;
        if (row->evictable < least) least = row->evictable;
    }
    t->has_evictable = most > 0;
    ROWS_FOR(row, l) {
        if (!competes(row, now_us) || most - row->evictable > row->share / UNEVEN_PARTS ||
            row->evictable - least <= row->share / UNEVEN_PARTS)
            continue;
        t->donors++;
        if (row == l->own) t->surplus = (row->evictable - least) / 2;
    }
}

struct ledger_totals ledger_read(struct ledger *l, int64_t now_us) {
    struct ledger_totals t = {0};
    struct group_sums own = {0};
    ROWS_FOR(row, l) {
        if (row == l->own || read_row(l, row)) row->seen_us = now_us;
        if (row != l->own) discount_if_stalled(row, l->own->need > l->own->allotment, now_us);
        t.has_unseen |= row->share == 0;
    }
    for (unsigned i = 0; i < l->count;) {
        struct group_sums g = add_group(l, &l->rows[i], now_us);
        if (g.is_whole) t.lendable += g.shares;
        t.groups += g.is_whole;
        t.room += g.shares;
        if (l->rows[i].group == l->own->group) {
            own = g;
        } else {
            t.room -= g.allotments;
            if (g.is_whole) t.spare += MAX(g.allotments - g.needs, 0);
            if (g.is_whole) t.asked += MAX(g.needs - g.allotments, 0);
            if (g.allotments > g.shares)
                t.borrowed += g.allotments - g.shares;
            else if (!g.is_whole || g.is_silent)
                t.promised += g.shares - g.allotments;
        }
        i += g.rows;
    }
    t.can_borrow = own.is_whole && t.lendable > own.shares;
    t.primary_allotment = own.primary_allotment;
    int64_t copies = own.copies ? own.copies : 1;
    t.lendable /= copies;
    t.room /= copies;
    t.promised /= copies;
    t.spare /= copies;
    t.asked /= copies;
    t.borrowed /= copies;
    find_donors(l, now_us, &t);
    return t;
}

/* --- the stored form --- */

void ledger_print(struct ledger *l, struct buf *out) {
    ROWS_FOR(row, l) {
        row->stored_share = row->share;
        row->stored_allotment = row->allotment;
        if (row->share)
            buf_printf(out, "%s%u %lld %lld\n", resource_names(l->resource).ledger_prefix, row->port,
                       (long long)row->share, (long long)row->allotment);
    }
}

void ledger_parse(struct ledger *l, struct slice text) {
    while (text.len) {
        struct slice line = slice_take_until(&text, '\n');
        uint64_t port, share, allotment;
        if (!slice_take_prefix(&line, resource_names(l->resource).ledger_prefix) ||
            !take_number(&line, &port) || !take_number(&line, &share) || !take_number(&line, &allotment) ||
            share > IO_BOARD_VALUE_MAX || allotment > IO_BOARD_VALUE_MAX)
            continue;
        struct ledger_row *row = find_row(l, port);
        if (row == NULL) continue;
        row->share = row->stored_share = (int64_t)share;
        row->allotment = row->stored_allotment = (int64_t)allotment;
    }
}

bool ledger_needs_storing(const struct ledger *l) {
    ROWS_FOR(row, l) {
        if (row->share != row->stored_share ||
            llabs(row->allotment - row->stored_allotment) > row->share / LEDGER_STORED_PARTS)
            return true;
    }
    return false;
}
