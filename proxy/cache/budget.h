/* Keeps the cache from sending a server more commands than it saves.
 *
 * A fill costs one or two commands more than the read alone, and pays off only if its reply is used again. It
 * is not if the reads name ever other fields, the key is written as often as it is read, or the reply is too
 * large, is an error or is evicted at once. So each hot key and each shard has a budget, and a read is cached
 * only if both can pay for it. Half of each saved command is credited. A small debt is allowed, and is slowly
 * forgiven, so that a key can begin to earn. */
#ifndef TORC_PROXY_CACHE_BUDGET_H
#define TORC_PROXY_CACHE_BUDGET_H

/* In commands. proxy/README.md states those of a shard. */
struct budget_limits {
    int debt_max, savings_max, forgiven_per_period;
};
#define BUDGET_OF_KEY   ((struct budget_limits){16, 128, 2})
#define BUDGET_OF_SHARD ((struct budget_limits){64, 512, 8})

/* Zero-initialised is valid. */
struct budget {
    int halves; /* of commands; negative: a debt */
};

static inline bool budget_allows(struct budget b, struct budget_limits limits, int commands) {
    return b.halves - 2 * commands >= -2 * limits.debt_max;
}

static inline void budget_spend(struct budget *b, int commands) {
    b->halves -= 2 * commands;
}

static inline void budget_note_saved_command(struct budget *b, struct budget_limits limits) {
    if (b->halves < 2 * limits.savings_max) b->halves++;
}

static inline void budget_end_period(struct budget *b, struct budget_limits limits) {
    int forgiven = 2 * limits.forgiven_per_period;
    if (b->halves < 0) b->halves = b->halves < -forgiven ? b->halves + forgiven : 0;
}

#endif
