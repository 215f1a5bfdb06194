/* Reads INFO field by field. The text comes from the network: unknown fields are skipped, malformed numbers
 * read as 0, and long values are truncated. */
#include "sentinel/watch/info.h"
#include "common/base/mem.h"
#include "common/metrics/info_text.h"
#include <stdio.h>

const char *server_role_name(enum server_role role) {
    static const char *const names[] = {"unknown", "master", "slave"};
    return names[role];
}

void server_info_init(struct server_info *s) {
    *s = (struct server_info){.announced = true, .priority = 100};
}

void server_info_deinit(struct server_info *s) {
    buf_deinit(&s->text);
    mem_free(s->replicas);
}

static void copy(char *out, size_t size, struct slice text) {
    snprintf(out, size, "%.*s", (int)(text.len < size ? text.len : size - 1), text.ptr);
}

/* Parses "slave0:ip=…". The format before Redis 2.8, "slave0:127.0.0.1,6380,online", is ignored. */
static void add_replica(struct server_info *s, struct slice value) {
    struct slice host = info_text_item(value, "ip");
    int64_t at = info_text_number(info_text_item(value, "port"));
    if (at < 1 || at > 65535 || host.len == 0) return;
    s->replicas = mem_realloc(s->replicas, (s->replica_count + 1) * sizeof(*s->replicas));
    struct host_port *one = &s->replicas[s->replica_count++];
    copy(one->host, sizeof(one->host), host);
    one->port = (uint16_t)at;
}

static void take_field(struct server_info *s, struct slice name, struct slice value, int64_t now_us) {
    if (slice_is(name, "run_id")) {
        copy(s->run_id, sizeof(s->run_id), value);
    } else if (slice_is(name, "role")) {
        enum server_role role = slice_is(value, "master") ? ROLE_PRIMARY : ROLE_REPLICA;
        if (role != s->role) s->role_us = now_us;
        s->role = role;
    } else if (slice_is(name, "master_host")) {
        copy(s->primary.host, sizeof(s->primary.host), value);
    } else if (slice_is(name, "master_port")) {
        s->primary.port = (uint16_t)info_text_number(value);
    } else if (slice_is(name, "master_link_status")) {
        s->link_up = slice_is(value, "up");
    } else if (slice_is(name, "master_link_down_since_seconds")) {
        int64_t seconds = info_text_number(value);
        s->link_down_ms = seconds < 0 ? INT64_MAX / 2 : seconds * 1000;
    } else if (slice_is(name, "master_sync_in_progress")) {
        s->syncs = info_text_number(value) != 0;
    } else if (slice_is(name, "disk_status")) {
        s->values_at_risk |= slice_is(value, "failing");
    } else if (slice_is(name, "disk_damaged_keys")) {
        s->values_at_risk |= info_text_number(value) != 0;
    } else if (slice_is(name, "slave_priority")) {
        s->priority = info_text_number(value);
    } else if (slice_is(name, "replica_announced")) {
        s->announced = info_text_number(value) != 0;
    } else if (slice_is(name, "slave_repl_offset") || slice_is(name, "master_repl_offset")) {
        uint64_t offset = (uint64_t)info_text_number(value);
        if (slice_is(name, "slave_repl_offset") || s->role == ROLE_PRIMARY) s->offset = offset;
    } else if (info_text_index(name, "slave") >= 0) {
        add_replica(s, value);
    }
}

void server_info_parse(struct server_info *s, struct slice text, int64_t now_us) {
    s->replica_count = 0;
    s->link_down_ms = 0;
    s->link_up = s->syncs = s->values_at_risk = false;
    s->announced = true;
    s->priority = 100;
    for (struct slice rest = text, name, value; info_text_next(&rest, &name, &value);)
        take_field(s, name, value, now_us);
    if (s->role == ROLE_PRIMARY) s->primary = (struct host_port){0};
    s->parsed_us = now_us;
    safeguards_read(&s->safeguards, text);
    s->takeover = takeover_read(text);
    buf_clear(&s->text);
    buf_append_slice(&s->text, text);
}

struct slice server_info_field(const struct server_info *s, const char *name) {
    return info_text_field(buf_slice(&s->text), name);
}

/* A primary lists a dead connection of the replica beside its new one, until repl-timeout. */
int64_t server_info_replica_lag_s(const struct server_info *s, const char *host, uint16_t port) {
    int64_t least_s = -1;
    for (unsigned i = 0; i < s->replica_count; i++) {
        if (s->replicas[i].port != port || strcmp(s->replicas[i].host, host) != 0) continue;
        char name[32];
        snprintf(name, sizeof(name), "slave%u", i);
        int64_t lag_s = info_text_number(info_text_item(server_info_field(s, name), "lag"));
        if (least_s < 0 || lag_s < least_s) least_s = lag_s;
    }
    return least_s < 0 ? 0 : least_s;
}
