/* What the clients of transfers.h know about their accounts, and the rules that every reply must keep.
 *
 * An account has a balance, a list of coins, and a string of receipts with two bits for each transfer. A
 * transfer changes the balances of two or three accounts by amounts that add up to zero, and counts up its
 * receipt in each of them. So one read of all accounts tells which transfers have taken effect, and how
 * often:
 *
 *      a transfer has one receipt in all its accounts, or in none
 *      a refused transfer has none
 *      a transfer that was acknowledged or seen before a read was sent has one
 *      each balance is the sum of the transfers with a receipt
 *
 * Coins move one by one and leave no receipt. Each is in exactly one list, and the length of each list agrees
 * with the moves that were acknowledged and those that may have run. */
#ifndef TORC_TESTS_SIM_FAILOVER_LEDGER_H
#define TORC_TESTS_SIM_FAILOVER_LEDGER_H

#include "tests/sim/failover/world.h"

#define ACCOUNTS      6
#define ACCOUNT_COINS 8 /* at the start; account n has the coins from n * ACCOUNT_COINS */
#define COINS         (ACCOUNTS * ACCOUNT_COINS)

struct ledger_entry {
    int amounts[ACCOUNTS]; /* 0: the account takes no part */
    uint64_t known_at;     /* the ledger's clock when it was first acknowledged or seen; 0: not yet */
    bool refused;
};

struct coin_moves {
    int in[ACCOUNTS], out[ACCOUNTS];
};

/* Zero-initialise it, and set `world`. */
struct ledger {
    struct world *world;
    struct ledger_entry *transfers; /* owned; the index is the transfer's number */
    unsigned count;
    uint64_t clock;                      /* counts the transfers that are known to have taken effect */
    struct coin_moves certain, possible; /* acknowledged; sent and not refused */
};

/* What was known when a read was sent. */
struct ledger_mark {
    uint64_t clock;
    struct coin_moves certain;
};

/* An account as a read has found it. */
struct statement {
    int64_t balance;
    struct slice receipts;
    int coins[COINS], coin_count;
};

void ledger_deinit(struct ledger *l);

/* Returns the number of a new transfer. */
unsigned ledger_add(struct ledger *l, const int amounts[ACCOUNTS]);
void ledger_acknowledge(struct ledger *l, unsigned number);
void ledger_refuse(struct ledger *l, unsigned number);
/* Adds `change` to the moves between these accounts. */
void coin_moves_add(struct coin_moves *moves, int from, int to, int change);

/* How often the transfer has run in the account with these receipts. */
int ledger_receipt(struct slice receipts, unsigned number);
struct ledger_mark ledger_mark(const struct ledger *l);
/* These check a read of one account's receipts, and an atomic read of all accounts. */
void ledger_check_receipts(struct ledger *l, const struct ledger_mark *sent, int account,
                           struct slice receipts);
void ledger_check_all(struct ledger *l, const struct ledger_mark *sent,
                      const struct statement statements[ACCOUNTS]);

#endif
