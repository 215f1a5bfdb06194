/* Sends GUARD BACKUP to one server after another (see record_backup.h). */
#include "sentinel/members/record_backup.h"
#include "common/base/crc.h"
#include <stdio.h>

#define QUIET_US    1000000 /* after a change, the servers' disks are left to the failover that may follow */
#define BYTES_PER_S 1000000

static uint64_t digest_of(const struct record *r) {
    uint64_t digest = 0;
    bool partial = false;
    for (unsigned i = 0; i < r->group_count; i++) {
        const struct record_group *g = &r->groups[i];
        partial |= r->group_count > 1 && g->slots == 0;
        digest = crc64(digest, g->name, strlen(g->name) + 1);
        for (unsigned k = 0; k < g->member_count; k++) {
            const struct record_member *m = &g->members[k];
            digest = crc64(digest, m->id, RECORD_ID_LEN);
            digest = crc64(digest + m->port, m->host, strlen(m->host) + 1);
        }
    }
    return partial ? digest | 1 : 0;
}

static void on_stored(void *owner, struct slice reply) {
    struct server *s = owner;
    if (reply.ptr == NULL || reply.ptr[0] == '-') s->backup_digest = BACKUP_UNKNOWN;
}

static bool needs_backup(const struct record_backup *b, const struct server *s) {
    return s->backup_digest != b->digest && s->knows_generations && server_is_up(s) && server_is_member(s) &&
           s->beat_us && s->beat.version && s->beat.version <= b->version;
}

void record_backup_tick(struct record_backup *b, struct monitored *mon) {
    const struct record *r = controller_record(mon->controller);
    int64_t now_us = watch_now_us(&mon->watch);
    if (r->version != b->version) {
        uint64_t digest = digest_of(r);
        if (digest != b->digest && b->next_us < now_us + QUIET_US) b->next_us = now_us + QUIET_US;
        b->version = r->version;
        b->digest = digest;
    }
    if (now_us < b->next_us || !controller_has_majority(mon->controller)) return;
    char digest[24];
    snprintf(digest, sizeof(digest), "%llu", (unsigned long long)b->digest);
    struct slice text = b->digest ? controller_record_text(mon->controller) : SLICE("");
    LIST_EACH(struct server, s, &mon->servers, link) {
        if (!needs_backup(b, s)) continue;
        const struct slice words[] = {SLICE("GUARD"), SLICE("BACKUP"), slice_of(s->id), slice_of(digest),
                                      text};
        s->backup_digest = b->digest;
        resp_client_send_argv(&s->commands, words, 5, on_stored, s);
        b->next_us = now_us + (int64_t)text.len * 1000000 / BYTES_PER_S;
        list_remove(
            &s->link); /* to the end, so that a server that keeps failing does not starve the others */
        list_append(&mon->servers, &s->link);
        return;
    }
}
