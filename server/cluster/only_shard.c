/* See only_shard.h. gate.c applies the rules. */
#include "server/cluster/only_shard.h"
#include "common/record/record.h"
#include "server/cluster/cluster_int.h"

const bool *cluster_only_shard_flag(const struct cluster *c) {
    return &c->is_only_shard;
}

bool cluster_serves_sentinel_mode(const struct cluster *c) {
    return !cluster_enabled(c) || c->is_only_shard;
}

void cluster_set_readable(struct cluster *c, bool is_readable) {
    c->is_readable = is_readable;
}

void cluster_set_dismissed(struct cluster *c, uint64_t below_id) {
    c->dismissed_below_id = below_id;
}

void cluster_set_clients(struct cluster *c, struct cluster_clients clients) {
    c->library_of = clients.library_of;
    c->mode_changed = clients.mode_changed;
    c->mode_owner = clients.owner;
}

void cluster_choose_shown_mode(struct cluster *c, const struct record *r) {
    bool hides_mode = c->conf.enabled && r->group_count == 1 && r->owner != NULL;
    if (hides_mode == c->hides_mode) return;
    c->hides_mode = hides_mode;
    c->mode_changed(c->mode_owner);
}

bool cluster_client_detects_mode(const struct cluster *c, const struct session *s) {
    return library_detects_mode(c, s);
}

bool cluster_is_hidden_from(const struct cluster *c, const struct session *s) {
    return c->hides_mode && cluster_client_detects_mode(c, s);
}
