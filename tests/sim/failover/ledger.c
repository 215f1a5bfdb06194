/* See ledger.h. */
#include "tests/sim/failover/ledger.h"
#include "common/base/mem.h"
#include "tests/sim/failover/plans.h"

/* Nothing is promised once crashes may have destroyed every copy of a write. */
#define VIOLATION(l, ...)                                                                                    \
    do {                                                                                                     \
        if (!(l)->world->plans || plans_must_keep_writes((l)->world)) world_fail((l)->world, __VA_ARGS__);   \
    } while (0)

void ledger_deinit(struct ledger *l) {
    mem_free(l->transfers);
}

/* --- writes --- */

unsigned ledger_add(struct ledger *l, const int amounts[ACCOUNTS]) {
    l->transfers = mem_realloc(l->transfers, (l->count + 1) * sizeof(*l->transfers));
    l->transfers[l->count] = (struct ledger_entry){0};
    memcpy(l->transfers[l->count].amounts, amounts, sizeof(l->transfers->amounts));
    return l->count++;
}

void ledger_acknowledge(struct ledger *l, unsigned number) {
    if (l->transfers[number].known_at == 0) l->transfers[number].known_at = ++l->clock;
}

void ledger_refuse(struct ledger *l, unsigned number) {
    l->transfers[number].refused = true;
    if (l->transfers[number].known_at) VIOLATION(l, "transfer %u is refused after a reader saw it", number);
}

void coin_moves_add(struct coin_moves *moves, int from, int to, int change) {
    moves->out[from] += change;
    moves->in[to] += change;
}

/* --- reads --- */

struct ledger_mark ledger_mark(const struct ledger *l) {
    return (struct ledger_mark){l->clock, l->certain};
}

/* As BITFIELD's `u2 #number` reads it. */
int ledger_receipt(struct slice receipts, unsigned number) {
    return number / 4 < receipts.len ? (unsigned char)receipts.ptr[number / 4] >> (6 - number % 4 * 2) & 3
                                     : 0;
}

void ledger_check_receipts(struct ledger *l, const struct ledger_mark *sent, int account,
                           struct slice receipts) {
    for (unsigned n = 0; n < l->count; n++) {
        const struct ledger_entry *t = &l->transfers[n];
        if (t->amounts[account] == 0) continue;
        int count = ledger_receipt(receipts, n);
        if (count > 1)
            VIOLATION(l, "transfer %u has run %d times in account %d", n, count, account);
        else if (count && t->refused)
            VIOLATION(l, "transfer %u was refused, but has run in account %d", n, account);
        else if (count)
            ledger_acknowledge(l, n);
        else if (t->known_at && t->known_at <= sent->clock)
            VIOLATION(l, "transfer %u was acknowledged or seen, but account %d lacks it", n, account);
    }
}

static void check_balances(struct ledger *l, const struct statement statements[ACCOUNTS]) {
    int64_t expected[ACCOUNTS] = {0}, sum = 0;
    for (unsigned n = 0; n < l->count; n++) {
        int with = -1, without = -1;
        for (int a = 0; a < ACCOUNTS; a++) {
            if (l->transfers[n].amounts[a] == 0) continue;
            bool has_run = ledger_receipt(statements[a].receipts, n);
            *(has_run ? &with : &without) = a;
            if (has_run) expected[a] += l->transfers[n].amounts[a];
        }
        if (with >= 0 && without >= 0)
            VIOLATION(l, "a reader sees transfer %u in account %d, but not in account %d", n, with, without);
    }
    for (int a = 0; a < ACCOUNTS; a++)
        sum += statements[a].balance;
    if (sum) VIOLATION(l, "a reader sees balances that add up to %lld instead of 0", (long long)sum);
    for (int a = 0; a < ACCOUNTS; a++)
        if (statements[a].balance != expected[a])
            VIOLATION(l, "account %d has a balance of %lld, but its transfers add up to %lld", a,
                      (long long)statements[a].balance, (long long)expected[a]);
}

static void check_coins(struct ledger *l, const struct ledger_mark *sent,
                        const struct statement statements[ACCOUNTS]) {
    int seen[COINS] = {0};
    for (int a = 0; a < ACCOUNTS; a++) {
        const struct statement *s = &statements[a];
        int least = ACCOUNT_COINS + sent->certain.in[a] - l->possible.out[a];
        int most = ACCOUNT_COINS + l->possible.in[a] - sent->certain.out[a];
        if (s->coin_count < least || s->coin_count > most)
            VIOLATION(l, "account %d has %d coins; expected %d to %d", a, s->coin_count, least, most);
        for (int i = 0; i < s->coin_count; i++)
            seen[s->coins[i]]++;
    }
    for (int coin = 0; coin < COINS; coin++)
        if (seen[coin] != 1) VIOLATION(l, "a reader sees coin %d %d times", coin, seen[coin]);
}

void ledger_check_all(struct ledger *l, const struct ledger_mark *sent,
                      const struct statement statements[ACCOUNTS]) {
    for (int a = 0; a < ACCOUNTS; a++)
        ledger_check_receipts(l, sent, a, statements[a].receipts);
    check_balances(l, statements);
    check_coins(l, sent, statements);
}
