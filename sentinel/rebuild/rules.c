/* The safety rules that rules.h explains, in their own file so that the simulation can wrap them at link
 * time. */
#include "sentinel/rebuild/rules.h"

bool rule_record_wins(const struct record *a, const struct record *b) {
    return record_compare(a, b) > 0;
}

bool rule_speaks_for(const struct rebuild_report *report, const struct record_member *member) {
    return report->kind == REPORT_MEMBER && strcmp(report->member, member->id) == 0;
}

bool rule_all_promised(unsigned promised, unsigned named) {
    return promised == named;
}

uint64_t rule_rebuilt_epoch(uint64_t highest_epoch, uint64_t highest_fence) {
    return (highest_epoch > highest_fence ? highest_epoch : highest_fence) + 1;
}

const char *rule_rebuilt_run(const struct record_group *g) {
    return RECORD_NO_RUN;
}
