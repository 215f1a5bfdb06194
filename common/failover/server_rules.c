/* The rules that server_rules.h explains, in their own file so that the simulation can wrap them. */
#include "common/failover/server_rules.h"

bool rule_may_promise(struct generation promised, struct generation asked) {
    return generation_compare(asked, promised) > 0;
}

bool rule_obeys(struct generation promised, struct generation sender) {
    return generation_compare(sender, promised) >= 0;
}

bool rule_same_generation(struct generation primary, struct generation replica) {
    return generation_compare(primary, replica) == 0;
}

bool rule_names_replica(const struct record_group *primary_group, const char *replica_id) {
    return record_member(primary_group, slice_of(replica_id)) != NULL;
}

bool rule_record_confirmed(unsigned confirmations, unsigned sentinels) {
    return confirmations > sentinels / 2;
}
