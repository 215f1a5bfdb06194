/* The safety rules that rules.h explains, in their own file so that the simulation can wrap them at link
 * time. */
#include "sentinel/rebuild/rules.h"
#include "common/sites/standby.h"

#define TAKEOVER_EPOCHS   1000000
#define TAKEOVER_ATTEMPTS 10 /* each one that collects promises uses two steps of the counter */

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

bool rule_may_be_absent(const struct record *r, const struct record_member *m, struct generation next) {
    return m->standby && sites_is_standby(r, m->site) &&
           generation_takeovers(next) == generation_takeovers(r->generation);
}

bool rule_may_rebuild_at(const struct record *r, const char *site) {
    return r->standby[0] == '\0' || standby_is_main_site(r, site);
}

uint64_t rule_takeover_counter(uint64_t highest_counter) {
    return (highest_counter / GENERATION_TAKEOVER_STEP + 1) * GENERATION_TAKEOVER_STEP;
}

uint64_t rule_unheard_counter(uint64_t highest_counter) {
    return highest_counter + (uint64_t)TAKEOVER_ATTEMPTS * 2 * GENERATION_TAKEOVER_STEP;
}

uint64_t rule_takeover_epoch(uint64_t rebuilt_epoch, uint64_t generation_steps) {
    return rebuilt_epoch + generation_steps * TAKEOVER_EPOCHS;
}
