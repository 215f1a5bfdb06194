/* Open addressing with linear probing. Beyond its first size, a table is between an eighth and three quarters
 * full. */
#include "server/pubsub/count_table.h"
#include "common/base/mem.h"
#include "common/base/panic.h"

#define CAP_MIN 8

/* The hash's cell, or the free one where it belongs. */
static struct count_cell *find_cell(const struct count_table *t, uint64_t hash) {
    size_t at = hash & (t->cap - 1);
    while (t->cells[at].number && t->cells[at].hash != hash)
        at = (at + 1) & (t->cap - 1);
    return &t->cells[at];
}

static void resize(struct count_table *t, size_t cap) {
    struct count_table before = *t;
    t->cells = mem_zalloc(cap * sizeof(*t->cells));
    t->cap = cap;
    for (size_t i = 0; i < before.cap; i++)
        if (before.cells[i].number) *find_cell(t, before.cells[i].hash) = before.cells[i];
    mem_free(before.cells);
}

void count_table_clear(struct count_table *t) {
    mem_free(t->cells);
    *t = (struct count_table){0};
}

/* A probe stops at a free cell, so the later entries of the run move up if their probes pass the hole. */
static void remove_cell(struct count_table *t, size_t hole) {
    size_t mask = t->cap - 1;
    for (size_t at = (hole + 1) & mask; t->cells[at].number; at = (at + 1) & mask) {
        if (((at - t->cells[at].hash) & mask) < ((at - hole) & mask)) continue;
        t->cells[hole] = t->cells[at];
        hole = at;
    }
    t->cells[hole].number = 0;
    if (--t->count == 0)
        count_table_clear(t);
    else if (t->count < t->cap / 8)
        resize(t, t->cap / 2);
}

size_t count_table_get(const struct count_table *t, uint64_t hash) {
    return t->count ? find_cell(t, hash)->number : 0;
}

void count_table_set(struct count_table *t, uint64_t hash, size_t number) {
    bool is_there = count_table_get(t, hash) != 0;
    if (number == 0) {
        if (is_there) remove_cell(t, (size_t)(find_cell(t, hash) - t->cells));
        return;
    }
    if (!is_there && ++t->count * 4 > t->cap * 3) resize(t, t->cap ? t->cap * 2 : CAP_MIN);
    *find_cell(t, hash) = (struct count_cell){hash, number};
}

void count_table_add(struct count_table *sums, const struct count_table *part, int sign) {
    for (size_t i = 0; i < part->cap; i++) {
        struct count_cell cell = part->cells[i];
        if (cell.number == 0) continue;
        size_t sum = count_table_get(sums, cell.hash);
        must(sign > 0 || sum >= cell.number);
        count_table_set(sums, cell.hash, sign > 0 ? sum + cell.number : sum - cell.number);
    }
}
