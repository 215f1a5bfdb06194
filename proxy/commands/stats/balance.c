/* Compares each primary's share of the ring, the keys or the requests with its share of the total weight. */
#include "proxy/commands/stats/balance.h"

static double measured(const struct server_total *s, enum balance_measure measure) {
    switch (measure) {
    case BALANCE_KEYS: return (double)s->keys;
    case BALANCE_REQUESTS: return (double)s->load;
    default: return s->ring_share;
    }
}

const char *balance_name(enum balance_measure measure) {
    static const char *const names[BALANCE_MEASURES] = {"ring", "keys", "requests"};
    return names[measure];
}

double balance_fair_share(const struct metrics_totals *t, const struct server_total *s) {
    double all = 0;
    for (unsigned i = 0; i < t->server_count; i++)
        if (!t->servers[i].is_replica) all += t->servers[i].weight;
    return all > 0 ? s->weight / all : 0;
}

double balance_unevenness(const struct metrics_totals *t, enum balance_measure measure) {
    double sum = 0, most = 0;
    for (unsigned i = 0; i < t->server_count; i++)
        if (!t->servers[i].is_replica) sum += measured(&t->servers[i], measure);
    for (unsigned i = 0; i < t->server_count && sum > 0; i++) {
        const struct server_total *s = &t->servers[i];
        double fair = s->is_replica ? 0 : balance_fair_share(t, s);
        if (fair > 0 && measured(s, measure) / sum / fair > most) most = measured(s, measure) / sum / fair;
    }
    return most;
}
