/* The overview as the page reads it, and as `torc-ctl top --json` prints it. A figure that is not known is
 * null. */
#include "common/moves/colocation_status.h"
#include "common/view/overview.h"

void findings_json(struct json *j, const struct findings *found) {
    json_open(j, "findings", '[');
    for (unsigned i = 0; i < found->count; i++) {
        const struct finding *f = &found->all[i];
        json_open(j, NULL, '{');
        json_string(j, "kind", finding_kind_name(f->kind));
        json_string(j, "group", f->group);
        json_string(j, "text", f->text);
        json_string(j, "fix", f->fix);
        json_close(j, '}');
    }
    json_close(j, ']');
}

static void write_server(const struct overview_server *s, struct json *j) {
    json_open(j, NULL, '{');
    json_string(j, "address", s->address);
    json_string(j, "zone", s->zone);
    json_string(j, "role", s->primary ? "primary" : "replica");
    json_string(j, "condition", s->condition);
    json_bool(j, "down", s->down);
    json_number(j, "lag_bytes", s->lag_bytes);
    json_number(j, "requests", s->requests);
    json_number(j, "p99_us", s->p99_us);
    json_number(j, "memory_bytes", s->memory_bytes);
    json_number(j, "maxmemory_bytes", s->maxmemory_bytes);
    json_number(j, "disk_bytes", s->disk_bytes);
    json_number(j, "disk_capacity_bytes", s->disk_capacity_bytes);
    json_number(j, "keys", s->keys);
    json_number(j, "clients", s->clients);
    json_close(j, '}');
}

static void write_shards(const struct overview *o, struct json *j) {
    json_open(j, "shards", '[');
    for (const struct overview_shard *shard = o->shards; shard < o->shards + o->shard_count; shard++) {
        json_open(j, NULL, '{');
        json_string(j, "name", shard->name);
        json_int(j, "epoch", (int64_t)shard->epoch);
        json_int(j, "slots", shard->slots);
        json_open(j, "servers", '[');
        for (unsigned k = 0; k < shard->server_count; k++)
            write_server(&shard->servers[k], j);
        json_close(j, ']');
        json_close(j, '}');
    }
    json_close(j, ']');
    site_statuses_json(&o->sites, j);
    json_open(j, "sentinels", '[');
    for (unsigned i = 0; i < o->sentinel_count; i++) {
        json_open(j, NULL, '{');
        json_string(j, "address", o->sentinels[i].address);
        json_string(j, "zone", o->sentinels[i].zone);
        json_string(j, "state", o->sentinels[i].state);
        json_close(j, '}');
    }
    json_close(j, ']');
}

/* Each range is its first slot, its last slot, and the index of its shard. */
static void write_slots(const struct record *r, struct json *j) {
    json_open(j, "slots", '[');
    for (unsigned first = 0, last; r->owner && first < SLOTS_COUNT; first = last + 1) {
        last = first;
        while (last + 1 < SLOTS_COUNT && r->owner[last + 1] == r->owner[first])
            last++;
        if (r->owner[first] == SLOT_MAP_NONE) continue;
        json_open(j, NULL, '[');
        json_int(j, NULL, first);
        json_int(j, NULL, last);
        json_int(j, NULL, r->owner[first]);
        json_close(j, ']');
    }
    json_close(j, ']');
}

static void write_trend(const struct collector *c, struct json *j) {
    json_open(j, "history", '[');
    for (unsigned i = 0; i < collector_trend_length(c); i++) {
        const struct trend_point *p = collector_trend_at(c, i);
        json_open(j, NULL, '{');
        json_int(j, "time_ms", p->at_ms);
        json_number(j, "requests", p->requests);
        json_number(j, "mean_us", p->mean_us);
        json_number(j, "p99_us", p->p99_us);
        json_number(j, "memory_bytes", p->memory_bytes);
        json_close(j, '}');
    }
    json_close(j, ']');
}

static void open_list(struct json *j, const char *name, const char *note) {
    json_open(j, name, '{');
    json_string(j, "note", note);
    json_open(j, "rows", '[');
}

static void close_list(struct json *j) {
    json_close(j, ']');
    json_close(j, '}');
}

static void write_keys(const struct overview_keys *list, const char *name, const char *unit, struct json *j) {
    open_list(j, name, list->note);
    for (const struct overview_key *key = list->rows; key < list->rows + list->count; key++) {
        json_open(j, NULL, '{');
        json_string(j, "key", key->name);
        json_string(j, "type", key->type);
        json_string(j, "shard", key->shard);
        json_int(j, "db", key->db);
        json_int(j, unit, key->amount);
        json_close(j, '}');
    }
    close_list(j);
}

static void write_indexes(const struct overview_indexes *list, struct json *j) {
    open_list(j, "indexes", list->note);
    for (const struct overview_index *row = list->rows; row < list->rows + list->count; row++) {
        json_open(j, NULL, '{');
        json_string(j, "name", row->name);
        json_int(j, "db", row->db);
        json_int(j, "documents", row->documents);
        json_int(j, "bytes", row->bytes);
        json_int(j, "failures", row->failures);
        json_bool(j, "building", row->is_building);
        json_close(j, '}');
    }
    close_list(j);
}

static void write_slow(const struct overview_slow *list, struct json *j) {
    open_list(j, "slow_commands", list->note);
    for (const struct overview_command *row = list->rows; row < list->rows + list->count; row++) {
        json_open(j, NULL, '{');
        json_int(j, "time_ms", row->at_s * 1000);
        json_int(j, "took_us", row->took_us);
        json_string(j, "command", row->text);
        json_string(j, "shard", row->shard);
        json_close(j, '}');
    }
    close_list(j);
}

static void write_changes(const struct overview *o, struct json *j) {
    open_list(j, "migrations", o->plan_note);
    if (o->plan.state != PLAN_NONE) {
        json_open(j, NULL, '{');
        plan_status_json(&o->plan, j);
        json_int(j, "bytes_total", (int64_t)plan_status_bytes_total(&o->plan));
        json_close(j, '}');
    }
    close_list(j);
    open_list(j, "colocation", "");
    colocation_status_json(&o->collector->record, j);
    close_list(j);
    open_list(j, "failovers", o->failovers.note);
    for (unsigned i = 0; i < o->failovers.count; i++) {
        const struct overview_failover *row = &o->failovers.rows[i];
        json_open(j, NULL, '{');
        json_int(j, "time_ms", row->at_ms);
        json_string(j, "shard", row->shard);
        json_string(j, "from", row->from);
        json_string(j, "to", row->to);
        json_int(j, "epoch", row->epoch);
        json_close(j, '}');
    }
    close_list(j);
}

void overview_json(const struct overview *o, struct json *j) {
    const struct collector *c = o->collector;
    json_string(j, "kind", c->config.is_sentinel ? "sentinel" : "server");
    json_string(j, "source", o->source);
    json_int(j, "time_ms", io_wall_us(c->config.io) / 1000);
    json_int(j, "interval_ms", c->interval_us / 1000);
    json_string(j, "unchecked", o->unchecked);
    findings_json(j, &o->findings);
    write_shards(o, j);
    proxy_list_json(&o->proxies, j);
    json_string(j, "proxies_note", o->proxies_note);
    write_slots(&c->record, j);
    write_changes(o, j);
    write_keys(&o->hot, "hot_keys", "hits", j);
    write_keys(&o->big, "big_keys", "bytes", j);
    write_slow(&o->slow, j);
    write_indexes(&o->indexes, j);
    write_trend(c, j);
}
