/* `torc-ctl rebalance`, `remove-shard` and `move`: they differ in which shards give and take slots. */
#include "common/backup/history_reach.h"
#include "common/metrics/info_text.h"
#include "ctl/commands/commands.h"
#include "ctl/scaling/newcomers.h"
#include <stdio.h>

static struct slice info_of(struct reshard *r, const char *group) {
    return ctl_reply_bytes(ctl_command(&r->ctl->link, "SENTINEL", "INFO-CACHE", group, NULL));
}

static int confirm_and_run(struct reshard *r) {
    reshard_show(r);
    if (r->remove && !r->ctl->json && info_text_has(info_of(r, r->remove), "history_seconds"))
        puts(HISTORY_REMOVAL_TEXT);
    if (reshard_slot_count(r) == 0 && r->remove == NULL) return 0;
    newcomers_show(r, NULL);
    if (!newcomers_are_equal(r)) return 1;
    return ctl_confirm(r->ctl) ? reshard_run(r) : ctl_declined(r->ctl);
}

/* A group without slots may be an empty shard, or an unsharded group that the same sentinels manage. */
static bool is_empty_shard(struct reshard *r, unsigned shard) {
    const struct record_group *g = &r->view.record.groups[shard];
    return g->slots == 0 && info_text_is(info_of(r, g->name), "cluster_enabled", "1");
}

static bool plan_rebalance(struct reshard *r) {
    for (unsigned i = 0; i < r->count; i++) {
        bool takes_part = reshard_shares_keys(r, i) || reshard_has_weight(r, i) || is_empty_shard(r, i);
        r->roles[i].gives = r->roles[i].takes = takes_part;
    }
    return reshard_balance(r);
}

int ctl_rebalance(struct ctl *c, int count, char **words) {
    struct reshard r = {0};
    const struct ctl_option options[] = {
        RESHARD_BALANCE_OPTIONS(&r.options), RESHARD_RUN_OPTIONS(&r.options), {0}};
    if (!ctl_take_options(options, &count, words) || count != 0 || !reshard_read_options(&r, c))
        return CTL_USAGE;
    bool planned = reshard_open(&r, NULL) && plan_rebalance(&r);
    return reshard_close(&r, "rebalance", planned ? confirm_and_run(&r) : 1);
}

static bool plan_removal(struct reshard *r, const char *group) {
    unsigned leaving;
    if (!reshard_find(r, group, &leaving)) return false;
    for (unsigned i = 0; i < r->count; i++)
        r->roles[i].takes = reshard_shares_keys(r, i) || reshard_has_weight(r, i);
    r->roles[leaving] = (struct balance_shard){.weight = 0, .gives = true};
    r->remove = group;
    return reshard_balance(r);
}

int ctl_remove_shard(struct ctl *c, int count, char **words) {
    struct reshard r = {0};
    const struct ctl_option options[] = {
        RESHARD_BALANCE_OPTIONS(&r.options), RESHARD_RUN_OPTIONS(&r.options), {0}};
    if (!ctl_take_options(options, &count, words) || count != 1 || !reshard_read_options(&r, c))
        return CTL_USAGE;
    bool planned = reshard_open(&r, NULL) && plan_removal(&r, words[0]);
    return reshard_close(&r, "remove-shard", planned ? confirm_and_run(&r) : 1);
}

static bool plan_move(struct reshard *r, const char *group, const struct slot_set *slots) {
    unsigned target;
    if (!reshard_find(r, group, &target)) return false;
    SLOT_SET_FOR(slot, slots) r->owner[slot] = (uint16_t)target;
    return reshard_measure(r);
}

int ctl_move(struct ctl *c, int count, char **words) {
    struct reshard r = {0};
    struct slot_set slots = {0};
    char *key = NULL;
    const struct ctl_option options[] = {{"--slot-of", .value = &key}, RESHARD_RUN_OPTIONS(&r.options), {0}};
    if (!ctl_take_options(options, &count, words) || count != (key ? 1 : 2) || !reshard_read_options(&r, c))
        return CTL_USAGE;
    if (!key && (words[1][0] == '\0' || !slot_set_parse(&slots, slice_of(words[1])))) {
        ctl_fail(words[1], "this is not a list of slots from 0 to 16383, such as 0-5460,9000");
        return CTL_USAGE;
    }
    bool planned = reshard_open(&r, NULL);
    if (planned && key) slot_set_add(&slots, pins_slot(&r.view.record.pins, 0, slice_of(key)));
    planned = planned && plan_move(&r, words[0], &slots);
    return reshard_close(&r, "move", planned ? confirm_and_run(&r) : 1);
}
