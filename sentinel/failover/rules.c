/* See rules.h. In a file of its own, so that tests can put others in their place. */
#include "sentinel/failover/rules.h"
#include <string.h>

bool rule_renews(uint64_t refused, uint64_t epoch) {
    return epoch >= refused;
}

bool rule_majority_fenced(unsigned refused, unsigned sentinels) {
    return refused > sentinels / 2;
}

int64_t rule_last_renewal(int64_t told_us, int64_t in_force_since_us) {
    return told_us > in_force_since_us ? told_us : in_force_since_us;
}

bool rule_lease_is_over(int64_t ends_us, int64_t now_us) {
    return now_us >= ends_us;
}

bool rule_enough_reported(unsigned told, unsigned needed) {
    return told >= needed;
}

int rule_compare(const struct member_position *a, const struct member_position *b) {
    if (a->epoch != b->epoch) return a->epoch < b->epoch ? -1 : 1;
    return (a->offset > b->offset) - (a->offset < b->offset);
}

bool rule_knows_stream_end(const struct member_position *primary, const char *led_by) {
    return strcmp(primary->run, led_by) == 0;
}

bool rule_may_confirm(const struct observed_state *primary, uint64_t epoch) {
    return primary->state == MEMBER_LEADING && primary->epoch == epoch;
}
