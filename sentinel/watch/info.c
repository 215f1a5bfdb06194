/* Parses INFO line by line. The text comes from the network: unknown lines are skipped, malformed numbers
 * read as 0, and long values are truncated. */
#include "sentinel/watch/info.h"
#include "common/base/mem.h"
#include "common/base/num.h"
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

static int64_t number(struct slice text) {
    int64_t value = 0;
    num_parse_int64(text.ptr, text.len, &value);
    return value;
}

/* Finds the value of `name` in a list such as "ip=127.0.0.1,port=6380,state=online". */
static bool find_field(struct slice line, const char *name, struct slice *out) {
    const char *end = line.ptr + line.len;
    size_t len = strlen(name);
    for (const char *at = line.ptr, *next; at < end; at = next + 1) {
        next = memchr(at, ',', (size_t)(end - at));
        if (next == NULL) next = end;
        if ((size_t)(next - at) > len && memcmp(at, name, len) == 0 && at[len] == '=') {
            *out = (struct slice){at + len + 1, (size_t)(next - at) - len - 1};
            return true;
        }
    }
    return false;
}

/* Parses "slave0:ip=…". The format before Redis 2.8, "slave0:127.0.0.1,6380,online", is ignored. */
static void add_replica(struct server_info *s, struct slice value) {
    struct slice host, port;
    if (!find_field(value, "ip", &host) || !find_field(value, "port", &port)) return;
    int64_t at = number(port);
    if (at < 1 || at > 65535 || host.len == 0) return;
    s->replicas = mem_realloc(s->replicas, (s->replica_count + 1) * sizeof(*s->replicas));
    struct host_port *one = &s->replicas[s->replica_count++];
    copy(one->host, sizeof(one->host), host);
    one->port = (uint16_t)at;
}

static void parse_line(struct server_info *s, struct slice name, struct slice value, int64_t now_us) {
    if (slice_is(name, "run_id")) {
        copy(s->run_id, sizeof(s->run_id), value);
    } else if (slice_is(name, "role")) {
        enum server_role role = slice_is(value, "master") ? ROLE_PRIMARY : ROLE_REPLICA;
        if (role != s->role) s->role_us = now_us;
        s->role = role;
    } else if (slice_is(name, "master_host")) {
        copy(s->primary.host, sizeof(s->primary.host), value);
    } else if (slice_is(name, "master_port")) {
        s->primary.port = (uint16_t)number(value);
    } else if (slice_is(name, "master_link_status")) {
        s->link_up = slice_is(value, "up");
    } else if (slice_is(name, "master_link_down_since_seconds")) {
        int64_t seconds = number(value);
        s->link_down_ms = seconds < 0 ? INT64_MAX / 2 : seconds * 1000;
    } else if (slice_is(name, "master_sync_in_progress")) {
        s->syncs = number(value) != 0;
    } else if (slice_is(name, "slave_priority")) {
        s->priority = number(value);
    } else if (slice_is(name, "replica_announced")) {
        s->announced = number(value) != 0;
    } else if (slice_is(name, "slave_repl_offset") || slice_is(name, "master_repl_offset")) {
        uint64_t offset = (uint64_t)number(value);
        if (slice_is(name, "slave_repl_offset") || s->role == ROLE_PRIMARY) s->offset = offset;
    } else if (name.len > 5 && memcmp(name.ptr, "slave", 5) == 0 && name.ptr[5] >= '0' &&
               name.ptr[5] <= '9') {
        add_replica(s, value);
    }
}

void server_info_parse(struct server_info *s, struct slice text, int64_t now_us) {
    const char *end = text.ptr + text.len;
    s->replica_count = 0;
    s->link_down_ms = 0;
    s->link_up = s->syncs = false;
    s->announced = true;
    s->priority = 100;
    for (const char *at = text.ptr, *next; at < end; at = next + 1) {
        next = memchr(at, '\n', (size_t)(end - at));
        if (next == NULL) next = end;
        size_t len = (size_t)(next - at);
        if (len && at[len - 1] == '\r') len--;
        const char *colon = memchr(at, ':', len);
        if (colon == NULL) continue;
        struct slice name = {at, (size_t)(colon - at)};
        parse_line(s, name, (struct slice){colon + 1, len - name.len - 1}, now_us);
    }
    if (s->role == ROLE_PRIMARY) s->primary = (struct host_port){0};
    buf_clear(&s->text);
    buf_append_slice(&s->text, text);
}

struct slice server_info_field(const struct server_info *s, const char *name) {
    char key[64];
    size_t len = (size_t)snprintf(key, sizeof(key), "\n%s:", name);
    const char *at = s->text.len && len < sizeof(key) ? memmem(s->text.ptr, s->text.len, key, len) : NULL;
    if (at == NULL) return SLICE("");
    const char *value = at + len, *end = value;
    while (end < s->text.ptr + s->text.len && *end != '\r' && *end != '\n')
        end++;
    return (struct slice){value, (size_t)(end - value)};
}

int64_t server_info_replica_lag_s(const struct server_info *s, const char *host, uint16_t port) {
    for (unsigned i = 0; i < s->replica_count; i++) {
        if (s->replicas[i].port != port || strcmp(s->replicas[i].host, host) != 0) continue;
        char name[32];
        struct slice lag;
        snprintf(name, sizeof(name), "slave%u", i);
        if (find_field(server_info_field(s, name), "lag", &lag)) return number(lag);
    }
    return 0;
}
