/* Tries every combination of files and of fates after a power cut, in a group of three without acks, with the
 * real failover code.
 *
 * Safety: the promoted member has the newest files of all that boot in time, however long they load.
 * Availability: the wait ends with the last member's return or at its limit. There is none beside a replica
 * that has kept following, or in a forced failover. */
#include "common/base/panic.h"
#include "sentinel/failover/failover.h"
#include "sentinel/record/changes.h"
#include "sentinel/record/defaults.h"
#include "tests/sim/sentinel/planted.h"
#include "tests/unit/support/test.h"
#include <stdio.h>

#define MEMBERS 3 /* the first one is the primary */
#define STEP_S  10
#define LIMIT_S (FAILOVER_TIMEOUT_MS / 1000)
#define NEVER_S (4 * LIMIT_S)

enum fate { PROMPT, LATE, LOADS_LONG, GONE, SURVIVOR, FATES };

static const struct {
    int boots_s, loaded_s;
} fates[FATES] = {[LATE] = {LIMIT_S - STEP_S, LIMIT_S - STEP_S},
                  [LOADS_LONG] = {LIMIT_S / 2, 2 * LIMIT_S},
                  [GONE] = {NEVER_S, NEVER_S}};

struct cut {
    enum fate fates[MEMBERS];
    unsigned newest; /* the member with the most data */
    enum failover_kind kind;
    struct last_heartbeat last;
};

struct outcome {
    unsigned chosen;
    int at_s;
    bool hides_wait, admits_timeout;
};

static void make_record(struct record *r) {
    char id[RECORD_ID_LEN + 1];
    struct buf why = {0};
    snprintf(id, sizeof(id), "%040x", 99);
    record_bootstrap(r, id, "h", 99);
    for (uint16_t port = 1; port <= MEMBERS; port++) {
        snprintf(id, sizeof(id), "%040x", port);
        must((port > 1 ? record_add_member : record_add_group)(r, "g", id, "h", port, &why));
    }
    memcpy(r->groups->run, id, sizeof(id));
}

static void report(struct failover *f, const struct record *r, const struct cut *cut, unsigned i, int now_s) {
    const char *id = r->groups->members[i].id;
    bool survives = cut->fates[i] == SURVIVOR;
    int64_t now_us = now_s * 1000000LL;
    struct observed_state observed = {.state = survives ? MEMBER_FOLLOWING : MEMBER_FENCED,
                                      .guarded = true,
                                      .run = "run",
                                      .version = r->version,
                                      .priority = 100};
    struct member_position data = {.run = "run", .epoch = r->groups->epoch, .offset = 1 + (i == cut->newest)};
    if (now_s < fates[cut->fates[i]].boots_s) return;
    if (now_s >= fates[cut->fates[i]].loaded_s) data.completeness = survives ? DATA_COMPLETE : DATA_UNCERTAIN;
    failover_member_observed(f, id, &observed, now_us);
    failover_member_fenced(f, id, r->groups->epoch + 1, 0, now_us);
    failover_member_detached(f, id, &data, now_us);
}

static struct outcome elect(const struct cut *cut) {
    const struct observed_state unheard[MEMBERS] = {{.priority = 100}, {.priority = 100}, {.priority = 100}};
    struct outcome result = {.chosen = MEMBERS};
    struct record r = {0};
    make_record(&r);
    struct failover *f = failover_create(cut->kind, &r, r.groups, unheard, &cut->last, NULL, 0, 0);
    failover_sentinel_fenced(f, r.sentinels[0].id, r.groups->epoch + 1, 0, 0);
    for (; result.at_s < NEVER_S; result.at_s += STEP_S) {
        for (unsigned i = 0; i < MEMBERS; i++)
            report(f, &r, cut, i, result.at_s);
        if (failover_candidate(f)[0]) break;
        if (result.at_s > STEP_S && failover_hold(f) != HOLD_BOOTING) result.hides_wait = true;
    }
    for (struct failover_out out; failover_next(f, &out);) {
        if (out.kind != FAILOVER_OUT_PROPOSE) continue;
        result.chosen =
            (unsigned)(record_member(r.groups, slice_of(out.promotion.primary)) - r.groups->members);
        result.admits_timeout = out.promotion.loss == LOSS_TIMEOUT;
    }
    failover_destroy(&f);
    record_deinit(&r);
    return result;
}

static bool has(const struct cut *cut, enum fate fate) {
    return cut->fates[0] == fate || cut->fates[1] == fate || cut->fates[2] == fate;
}

static const char *violation(const struct cut *cut) {
    struct outcome result = elect(cut);
    bool waits = cut->kind != FAILOVER_FORCED && !has(cut, SURVIVOR);
    int due_s = 0;
    for (unsigned i = 0; waits && i < MEMBERS; i++) {
        int until_s = cut->fates[i] == GONE ? LIMIT_S : fates[cut->fates[i]].loaded_s;
        if (until_s > due_s) due_s = until_s;
    }
    if (waits && cut->fates[cut->newest] != GONE && result.chosen != cut->newest)
        return "saved writes are lost";
    /* The lease and the wait for stragglers take a step each. */
    if (result.at_s > due_s + 2 * STEP_S) return "the group waits needlessly";
    if (result.hides_wait) return "the status does not show the wait";
    return result.admits_timeout != (waits && has(cut, GONE)) ? "the notice is wrong" : NULL;
}

static const char *first_violation(unsigned *number) {
    const unsigned combinations = FATES * FATES * FATES;
    for (*number = 0; *number < 2 * MEMBERS * combinations; ++*number) {
        unsigned n = *number;
        struct cut cut = {{n % FATES, n / FATES % FATES, n / FATES / FATES % FATES},
                          n / combinations % MEMBERS,
                          n < MEMBERS * combinations ? FAILOVER_UNPLANNED : FAILOVER_FORCED,
                          {0}};
        if (cut.fates[0] == SURVIVOR || !(has(&cut, PROMPT) || has(&cut, SURVIVOR))) continue;
        const char *found = violation(&cut);
        if (found) return found;
    }
    return NULL;
}

static void a_group_waits_a_bounded_time_for_its_newest_files(void **state) {
    unsigned number;
    const char *found = first_violation(&number);
    if (found) fail_msg("case %u: %s", number, found);
}

static void a_survivor_waits_only_if_it_was_cut_off_early(void **state) {
    static const struct {
        struct last_heartbeat last;
        bool waits;
    } cases[] = {
        {{.epoch = 1, .offset = 2, .persisted_epoch = 1, .persisted = 2}, true},
        {{.epoch = 1, .offset = 2, .persisted_epoch = 1, .persisted = 2, .linked = 6}, false}, /* it lags */
        /* It lost its link at the end. */
        {{.epoch = 1, .offset = 2, .persisted_epoch = 1, .persisted = 1}, false},
        {{.epoch = 1, .offset = 2}, false},                 /* a cache, or a new primary */
        {{.epoch = 0, .offset = 2, .persisted = 2}, false}, /* a position in an earlier epoch */
    };
    for (unsigned i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        for (enum fate fate = LATE; fate <= GONE; fate++) {
            struct cut cut = {{fate, SURVIVOR, SURVIVOR}, 0, FAILOVER_UNPLANNED, cases[i].last};
            struct outcome result = elect(&cut);
            assert_int_equal(result.at_s > 2 * STEP_S, cases[i].waits);
            assert_int_equal(result.chosen == 0, cases[i].waits && fate != GONE);
            assert_int_equal(result.admits_timeout, cases[i].waits && fate == GONE);
            assert_false(result.hides_wait);
        }
    }
}

static void the_planted_bug_is_found(void **state) {
    unsigned number;
    planted = PLANT_NO_TIME_TO_BOOT;
    const char *found = first_violation(&number);
    planted = PLANT_NONE;
    assert_non_null(found);
    assert_string_equal(found, "saved writes are lost");
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_group_waits_a_bounded_time_for_its_newest_files),
        cmocka_unit_test(a_survivor_waits_only_if_it_was_cut_off_early),
        cmocka_unit_test(the_planted_bug_is_found),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
