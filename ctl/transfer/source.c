/* What a check looks for, and what follows:
 *
 *      a server does not answer                                a doubt; a failure after the timeout
 *      it loads, shuts down or waits in a failover             a doubt
 *      it is a replica that is cut off or does not keep up     a doubt
 *      another server has become a primary of the same data    a doubt; it is the source now if the old one
 *                                                              is gone or a cluster says so
 *      a slot is open or has moved, or pins have changed       a failure
 *      it has lost most keys in a restart or failover          a failure
 *      min-replicas-to-write would count the import            a failure */
#include "ctl/transfer/source.h"
#include "common/base/json.h"
#include "common/base/mem.h"
#include "ctl/transfer/hosted.h"
#include "ctl/transfer/operation.h"
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define CHECK_INTERVAL_US 1000000
#define DOUBT_INTERVAL_MS 300
#define BEHIND_MAX_US     15000000 /* more than the 10 s between a primary's pings */
#define CHAIN_MAX         8
#define HAS_LEFT          1

static struct ctl *ctl_of(const struct source *s) {
    return s->shards.ctl;
}

static int64_t now_us(const struct source *s) {
    return io_now_us(ctl_of(s)->link.io);
}

static const char *address_of(const struct source *s, unsigned i) {
    return s->shards.all[i].place->address;
}

static struct slice info_of(const struct source *s, unsigned i) {
    return buf_slice(&s->shards.all[i].info);
}

static bool is_replica(struct slice info) {
    return info_text_is(info, "role", "slave");
}

static bool fetch_info(struct ctl_link *link, struct buf *out) {
    link->timeout_ms = CTL_GIVE_UP_MS;
    if (!ctl_is_ok(link, ctl_command(link, "INFO", NULL))) return false;
    buf_clear(out);
    buf_append_slice(out, buf_slice(&link->reply));
    return true;
}

void source_doubt(struct source *s, const char *format, ...) {
    va_list args;
    va_start(args, format);
    if (s->doubt[0] == '\0') vsnprintf(s->doubt, sizeof(s->doubt), format, args);
    va_end(args);
    if (!s->is_open || strcmp(s->doubt, s->said) == 0) return;
    memcpy(s->said, s->doubt, sizeof(s->said));
    ctl_say(ctl_of(s), "Warning: %s. The target may lack writes, so the import cannot end now.\n", s->doubt);
    if (!ctl_of(s)->json) return;
    struct json j = {0};
    json_open(&j, NULL, '{');
    json_string(&j, "event", "warning");
    json_string(&j, "reason", s->doubt);
    json_close(&j, '}');
    json_print(&j);
}

/* --- one server --- */

static void refresh(struct source *s, unsigned i) {
    struct shard *sh = &s->shards.all[i];
    struct source_shard *state = &s->all[i];
    state->is_locked &= state->is_usable && sh->link.up;
    bool answers =
        ((state->is_usable && sh->link.up) || ctl_link_reach(&sh->link, address_of(s, i), CTL_GIVE_UP_MS)) &&
        fetch_info(&sh->link, &sh->info);
    state->is_usable = false;
    if (!answers) {
        source_doubt(s, "%s does not answer (%s)", address_of(s, i), sh->link.why);
        return;
    }
    if (sh->cluster_mode && is_replica(info_of(s, i))) {
        source_doubt(s, "%s is no longer a primary", address_of(s, i));
        return;
    }
    state->heard_us = now_us(s);
    if (shard_number(sh, "loading") || shard_number(sh, "async_loading"))
        source_doubt(s, "%s is loading its data", address_of(s, i));
    else
        state->is_usable = true;
}

/* The search takes many round trips, so only thorough checks and a new process repeat it. */
static bool complete_info(struct source *s, unsigned i, bool is_thorough) {
    struct shard *sh = &s->shards.all[i];
    struct source_shard *state = &s->all[i];
    if (!s->conf.spec.is_scanned || hosted_lists_databases(sh)) {
        buf_clear(&state->databases);
        return true;
    }
    bool is_due = is_thorough || state->databases.len == 0 ||
                  (sh->run_id[0] && !info_text_is(info_of(s, i), "run_id", sh->run_id));
    if (is_due && !hosted_find_databases(&s->shards, sh, &state->databases)) return false;
    state->is_usable = sh->link.up;
    if (state->is_usable)
        buf_append_slice(&sh->info, buf_slice(&state->databases));
    else
        source_doubt(s, "%s does not answer (%s)", address_of(s, i), sh->link.why);
    return true;
}

static bool moves_slots_itself(struct slice info) {
    return info_text_has(info, "torc_version") && info_text_int(info, "cluster_enabled") &&
           !info_text_is(info, "torc_role", "proxy");
}

/* A lock ends with its connection, so it is renewed after a failover. */
static bool lock(struct source *s, unsigned i) {
    struct ctl_link *link = &s->shards.all[i].link;
    if (s->all[i].is_locked || !moves_slots_itself(info_of(s, i))) return true;
    s->all[i].is_locked = operation_lock_link(ctl_of(s), link, address_of(s, i), OPERATION_EXPORT);
    if (s->all[i].is_locked || (link->up && !link->timed_out)) return s->all[i].is_locked;
    source_doubt(s, "%s", ctl_of(s)->error);
    ctl_of(s)->error[0] = '\0';
    s->all[i].is_usable = false;
    return true;
}

/* A server that restarts without its files is empty, and a new copy would destroy the only good one. */
static bool check_common_stream(struct source *s, unsigned i) {
    struct shard *sh = &s->shards.all[i];
    struct source_shard *state = &s->all[i];
    char run_id[SHARD_ID_LEN + 1], id[SHARD_ID_LEN + 1];
    uint64_t keys = shard_key_count(sh);
    if (info_text_is(info_of(s, i), "master_link_status", "down")) return true; /* it may be in a full sync */
    ctl_info_field(info_of(s, i), "run_id", run_id, sizeof(run_id));
    ctl_info_field(info_of(s, i), "master_replid", id, sizeof(id));
    bool is_other_process = strcmp(run_id, sh->run_id) != 0;
    bool was_replaced = is_replica(info_of(s, i)) && strcmp(id, state->replication_id) != 0;
    if ((is_other_process || was_replaced) && 2 * keys < state->keys)
        return ctl_error(
            ctl_of(s),
            "%s has %llu keys after a restart or failover, but the source had %llu there. It may "
            "have lost data, so the target keeps what it has got",
            address_of(s, i), (unsigned long long)keys, (unsigned long long)state->keys);
    s->generation += is_other_process || was_replaced;
    if (is_other_process || was_replaced) state->sampled_offset = 0;
    memcpy(sh->run_id, run_id, sizeof(run_id));
    memcpy(state->replication_id, id, sizeof(id));
    state->keys = keys;
    return true;
}

/* Whether writes are refused even with the import, as when an operator stops them that way. */
static bool demands_more_replicas(struct shard *sh) {
    struct buf text = {0};
    const struct buf *reply = ctl_command(&sh->link, "CONFIG", "GET", "min-replicas-to-write", NULL);
    uint64_t wanted = strtoull(ctl_field(ctl_reply_bytes(reply), "min-replicas-to-write", &text), NULL, 10);
    buf_deinit(&text);
    return wanted > shard_number(sh, "connected_slaves") + 1;
}

/* Redis, Valkey and older releases of Torc count every link that gets their stream. */
static bool check_counting(struct source *s, unsigned i) {
    struct shard *sh = &s->shards.all[i];
    if (s->conf.spec.is_scanned || s->conf.count_as_replica || is_replica(info_of(s, i)) ||
        !info_text_has(info_of(s, i), "min_slaves_good_slaves") ||
        ctl_is_ok(&sh->link, ctl_command(&sh->link, "REPLCONF", "tool", "1", NULL)) ||
        demands_more_replicas(sh) || !sh->link.up)
        return true;
    return ctl_error(
        ctl_of(s),
        "%s has min-replicas-to-write set, and would count the import as a replica. %s --scan, or "
        "raise that option by one for the duration and give --count-as-replica",
        address_of(s, i), sh->cluster_mode ? "Use" : "Name one of its replicas, use");
}

static void check_activity(struct source *s, unsigned i) {
    if (info_text_is(info_of(s, i), "master_failover_state", "waiting-for-sync"))
        source_doubt(s, "%s waits for a replica to take over; if it has none, send it FAILOVER ABORT",
                     address_of(s, i));
    if (info_text_has(info_of(s, i), "shutdown_in_milliseconds"))
        source_doubt(s, "%s is shutting down", address_of(s, i));
}

/* --- a source that is a replica --- */

static bool leads(const struct source_shard *state) {
    struct slice info = buf_slice(&state->primary_info);
    return !is_replica(info) && info_text_is(info, "master_replid", state->replication_id);
}

/* On failure, primary_link.why has the reason. */
static bool ask_primary(struct source *s, unsigned i, bool was_connected) {
    struct source_shard *state = &s->all[i];
    struct ctl_link *link = &state->primary_link;
    if (was_connected && fetch_info(link, &state->primary_info) && leads(state)) return true;
    struct slice info = info_of(s, i);
    for (int hops = 0; hops < CHAIN_MAX && is_replica(info); hops++) {
        char host[SLOT_MAP_HOST_MAX + 1], *address = state->primary_address.text;
        state->primary_address = address_make(ctl_info_field(info, "master_host", host, sizeof(host)),
                                              (unsigned)info_text_int(info, "master_port"));
        if (!ctl_link_reach(link, address, CTL_GIVE_UP_MS) || !fetch_info(link, &state->primary_info))
            return false;
        info = buf_slice(&state->primary_info);
    }
    snprintf(link->why, sizeof(link->why), "the server at that address has other data");
    return leads(state);
}

/* A link can be up and carry nothing. So the replica must reach offsets that its primary had, or at least
 * hear from it. */
static void note_progress(struct source *s, unsigned i, int64_t began_us) {
    struct source_shard *state = &s->all[i];
    uint64_t offset = shard_number(&s->shards.all[i], "master_repl_offset");
    if (!state->has_primary) {
        state->current_us =
            began_us - (info_text_int(info_of(s, i), "master_last_io_seconds_ago") + 1) * 1000000;
    } else if (offset >= state->sampled_offset) {
        if (state->sampled_offset) state->current_us = state->sampled_us;
        state->sampled_us = began_us;
        state->sampled_offset =
            (uint64_t)info_text_int(buf_slice(&state->primary_info), "master_repl_offset");
        if (offset >= state->sampled_offset) state->current_us = began_us;
    }
}

/* A replica that was only detached gets no more writes, and looks like a source whose clients have stopped.
 * A former primary that is silent may return, so each thorough check asks it again. */
static void check_former_primary(struct source *s, unsigned i, bool is_thorough) {
    struct source_shard *state = &s->all[i];
    char id[SHARD_ID_LEN + 1];
    if (state->is_former_silent && !is_thorough) return;
    state->is_former_silent =
        !ctl_link_reach(&state->primary_link, state->primary_address.text, SHARD_BYSTANDER_MS) ||
        !fetch_info(&state->primary_link, &state->primary_info);
    if (state->is_former_silent) return;
    ctl_info_field(info_of(s, i), "master_replid2", id, sizeof(id));
    if (!is_replica(buf_slice(&state->primary_info)) &&
        info_text_is(buf_slice(&state->primary_info), "master_replid", id))
        source_doubt(s, "%s no longer replicates %s, where clients may still write", address_of(s, i),
                     state->primary_address.text);
    else
        state->primary_address.text[0] = '\0';
}

static void check_uplink(struct source *s, unsigned i, int64_t began_us, bool is_thorough) {
    struct source_shard *state = &s->all[i];
    bool was_connected = state->has_primary;
    state->has_primary = false;
    if (!is_replica(info_of(s, i))) {
        state->current_us = began_us;
        if (state->primary_address.text[0]) check_former_primary(s, i, is_thorough);
        return;
    }
    state->is_former_silent = false;
    if (!info_text_is(info_of(s, i), "master_link_status", "up")) {
        source_doubt(s, "%s is a replica whose link to its primary is down", address_of(s, i));
        return;
    }
    state->has_primary = !state->is_blind && ask_primary(s, i, was_connected);
    if (!state->has_primary && !s->is_open) {
        state->is_blind = true;
        ctl_say(
            ctl_of(s),
            "Note: %s is a replica, and its primary cannot be asked (%s). So its lag is unknown, and keys "
            "that expire count as writes.\n",
            address_of(s, i), state->primary_link.why);
    }
    if (!state->has_primary && !state->is_blind) {
        source_doubt(s, "%s is a replica whose primary cannot be asked (%s)", address_of(s, i),
                     state->primary_link.why);
        return;
    }
    note_progress(s, i, began_us);
    if (began_us - state->current_us > BEHIND_MAX_US)
        source_doubt(s, "%s is a replica that has not kept up with its primary for 15 s", address_of(s, i));
}

/* --- failovers --- */

static void adopt(struct source *s, unsigned i, const char *address) {
    struct shard_place *place = &s->shards.layout.places[i];
    ctl_say(ctl_of(s), "The source has failed over from %s to %s.\n", place->address, address);
    snprintf(s->all[i].primary_address.text, sizeof(s->all[i].primary_address.text), "%s",
             s->shards.all[i].cluster_mode ? "" : place->address);
    snprintf(place->address, sizeof(place->address), "%s", address);
    s->all[i].is_usable = s->all[i].has_primary = s->all[i].is_former_silent = false;
    s->all[i].heard_us = now_us(s);
    source_doubt(s, "the source has a new primary");
}

/* The servers that INFO lists as replicas. Tools have no port. */
static void list_replicas(struct slice info, struct texts *out) {
    for (struct slice name, value; info_text_next(&info, &name, &value);) {
        char host[SLOT_MAP_HOST_MAX + 1];
        struct slice ip = info_text_item(value, "ip");
        int64_t port = info_text_number(info_text_item(value, "port"));
        if (info_text_index(name, "slave") < 0 || port <= 0) continue;
        snprintf(host, sizeof(host), "%.*s", slice_shown(ip), ip.ptr);
        texts_add(out, slice_of(address_make(host, (unsigned)port).text), 0);
    }
}

static bool was_promoted(struct source *s, unsigned i, struct ctl_link *link, const char *address) {
    if (!ctl_link_reach(link, address, SHARD_BYSTANDER_MS)) return false;
    struct slice info = ctl_reply_bytes(ctl_command(link, "INFO", "replication", NULL));
    return info_text_is(info, "role", "master") &&
           info_text_is(info, "master_replid2", s->all[i].replication_id);
}

/* Outside a cluster, an old primary knows nothing of its successor, and looks like a source without writes.
 */
static void check_replicas(struct source *s, unsigned i, struct ctl_link *link, bool is_thorough) {
    struct source_shard *state = &s->all[i];
    struct texts listed = {0};
    if (state->is_usable) list_replicas(source_primary_info(s, i), &listed);
    for (size_t k = 0; k < listed.count; k++)
        if (!texts_find(&state->replicas, text_slice(&listed.items[k])))
            texts_add(&state->replicas, text_slice(&listed.items[k]), 0);
    for (struct text *replica = state->replicas.items;
         replica < state->replicas.items + state->replicas.count; replica++) {
        bool is_listed = texts_find(&listed, text_slice(replica)) != NULL;
        bool asks = is_thorough || !state->is_usable || (!is_listed && replica->tag != HAS_LEFT);
        replica->tag = is_listed ? 0 : HAS_LEFT;
        if (!asks || !was_promoted(s, i, link, replica->bytes)) continue;
        replica->tag = 0; /* so that the next check asks it again */
        if (!state->is_usable) {
            adopt(s, i, replica->bytes);
            break;
        }
        source_doubt(s, "the replica %s was promoted, and clients may write there instead of to %s",
                     replica->bytes, address_of(s, i));
    }
    texts_clear(&listed);
}

/* A node may be the last to hear of a failover, so the higher epoch wins. */
static void take_successors(struct source *s, const struct layout *view) {
    struct layout *known = &s->shards.layout;
    for (const struct shard_place *p = view->places; p < view->places + view->count; p++)
        for (unsigned i = 0; i < known->count; i++) {
            struct shard_place *place = &known->places[i];
            bool is_same_node = strcmp(p->name, place->name) == 0;
            bool has_taken_over = is_same_node
                                      ? !s->all[i].is_usable && strcmp(p->address, place->address) != 0
                                      : p->config_epoch > place->config_epoch;
            if (!has_taken_over || memcmp(&p->slots, &place->slots, sizeof(p->slots)) != 0) continue;
            memcpy(place->name, p->name, sizeof(place->name));
            place->config_epoch = p->config_epoch;
            adopt(s, i, p->address);
        }
    for (size_t k = 0; k < view->members.count; k++)
        if (!texts_find(&known->members, text_slice(&view->members.items[k])))
            texts_add(&known->members, text_slice(&view->members.items[k]), 0);
}

static bool ask_node(struct source *s, struct ctl_link *link, const char *address, bool is_needed) {
    struct node_view v;
    bool answers = node_view_fetch(&v, link, address);
    bool ok = !answers || shards_check_view(&s->shards, &s->shards.layout, &v, address);
    if (!answers && is_needed) source_doubt(s, "%s does not answer (%s)", address, link->why);
    if (answers && ok) take_successors(s, &v.layout);
    node_view_deinit(&v);
    return ok;
}

static bool is_shard(const struct source *s, const char *address) {
    for (unsigned i = 0; i < s->shards.count; i++)
        if (strcmp(address_of(s, i), address) == 0) return s->all[i].is_usable;
    return false;
}

static bool check_cluster(struct source *s, struct ctl_link *link, bool is_thorough) {
    const struct texts *members = &s->shards.layout.members;
    for (unsigned i = 0; i < s->shards.count; i++) {
        if (s->all[i].is_usable && !ask_node(s, &s->shards.all[i].link, address_of(s, i), true)) return false;
        is_thorough |= !s->all[i].is_usable;
    }
    for (size_t k = 0; is_thorough && k < members->count; k++) {
        const char *address = members->items[k].bytes;
        if (!is_shard(s, address) && ctl_link_reach(link, address, SHARD_BYSTANDER_MS) &&
            !ask_node(s, link, address, false))
            return false;
    }
    return true;
}

static bool check_other_servers(struct source *s, bool is_thorough) {
    struct ctl_link link;
    bool ok = true;
    shards_link_init(&s->shards, &link);
    if (s->shards.all->cluster_mode)
        ok = check_cluster(s, &link, is_thorough);
    else
        check_replicas(s, 0, &link, is_thorough);
    ctl_link_deinit(&link);
    return ok;
}

/* --- all shards --- */

bool source_check(struct source *s, bool is_thorough) {
    int64_t began_us = io_now_refresh(ctl_of(s)->link.io);
    if (s->said[0] && !s->doubt[0]) {
        ctl_say(ctl_of(s), "The source is in order again.\n");
        s->said[0] = '\0';
    }
    s->doubt[0] = '\0';
    for (unsigned i = 0; i < s->shards.count; i++) {
        refresh(s, i);
        if (!s->all[i].is_usable)
            buf_clear(&s->all[i].databases);
        else if (!complete_info(s, i, is_thorough) || !lock(s, i))
            return false;
        if (!s->all[i].is_usable) continue;
        if (!check_common_stream(s, i) || !check_counting(s, i)) return false;
        check_activity(s, i);
        check_uplink(s, i, began_us, is_thorough);
    }
    if (!check_other_servers(s, is_thorough) || (!s->doubt[0] && !shards_check_pins(&s->shards)) ||
        !operation_check_complete(&s->shards))
        return false;
    s->checked_us = now_us(s);
    for (unsigned i = 0; i < s->shards.count; i++)
        if (!s->all[i].is_usable && began_us - s->all[i].heard_us > s->conf.timeout_us)
            return ctl_error(ctl_of(s), "%s, and --source-timeout has passed", s->doubt);
    return true;
}

bool source_counts_keys(const struct source *s) {
    for (struct shard *sh = s->shards.all; sh < s->shards.all + s->shards.count; sh++) {
        struct slice rest = buf_slice(&sh->info), counts;
        if (!hosted_lists_databases(sh) && !ctl_reply_contains(&sh->info, "# Keyspace")) return false;
        for (int db; info_text_next_database(&rest, &db, &counts);)
            if (info_text_item(counts, "keys").len == 0) return false;
    }
    return true;
}

bool source_is_due(const struct source *s) {
    return now_us(s) - s->checked_us >= (s->doubt[0] ? DOUBT_INTERVAL_MS * 1000 : CHECK_INTERVAL_US);
}

bool source_await(struct source *s, struct shards *other) {
    CTL_WAIT(w, &ctl_of(s)->link, s->conf.timeout_us / 1000) {
        shards_keep_alive(other);
        if (!ctl_wait_every(&w, DOUBT_INTERVAL_MS) && !ctl_wait_is_last(&w)) continue;
        if (!source_check(s, false)) return false;
        if (s->doubt[0] == '\0') return true;
    }
    return ctl_error(ctl_of(s), "%s, and --source-timeout has passed", s->doubt);
}

bool source_is_current(const struct source *s, int64_t since_us) {
    for (unsigned i = 0; i < s->shards.count; i++)
        if (s->all[i].current_us < since_us) return false;
    return true;
}

struct ctl_link *source_primary_link(struct source *s, unsigned index) {
    return s->all[index].has_primary ? &s->all[index].primary_link : &s->shards.all[index].link;
}

struct slice source_primary_info(struct source *s, unsigned index) {
    return s->all[index].has_primary ? buf_slice(&s->all[index].primary_info) : info_of(s, index);
}

static bool open_shards(struct source *s, struct ctl *c) {
    if (!shards_open(&s->shards, c, &s->conf.spec)) return false;
    s->all = mem_zalloc(s->shards.count * sizeof(*s->all));
    for (struct source_shard *state = s->all; state < s->all + s->shards.count; state++) {
        state->is_usable = true;
        state->heard_us = state->current_us = now_us(s);
        shards_link_init(&s->shards, &state->primary_link);
    }
    if (!source_check(s, false)) return false;
    s->is_open = true;
    return s->doubt[0] == '\0' || ctl_error(c, "%s", s->doubt);
}

/* The first lock waits for an automatic move that is running, before the layout is read. */
bool source_open(struct source *s, struct ctl *c, const struct source_conf *conf) {
    struct ctl_link first;
    *s = (struct source){.conf = *conf};
    ctl_link_init_like(&first, conf->spec.source_access);
    bool locks = ctl_link_reach(&first, conf->spec.server, SHARD_BYSTANDER_MS) &&
                 moves_slots_itself(ctl_reply_bytes(ctl_command(&first, "INFO", NULL)));
    bool ok =
        (!locks || operation_lock_link(c, &first, conf->spec.server, OPERATION_EXPORT)) && open_shards(s, c);
    ctl_link_deinit(&first);
    return ok;
}

void source_close(struct source *s) {
    for (unsigned i = 0; s->all && i < s->shards.count; i++) {
        ctl_link_deinit(&s->all[i].primary_link);
        buf_deinit(&s->all[i].primary_info);
        buf_deinit(&s->all[i].databases);
        texts_clear(&s->all[i].replicas);
    }
    mem_free(s->all);
    s->all = NULL;
    shards_close(&s->shards);
}
