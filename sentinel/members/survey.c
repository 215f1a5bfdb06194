/* The requests of one round, and their replies.
 *
 *      GUARD REPORT or PROMISE ─► a report with a record      a member
 *                              ├► a report without an id      an empty server
 *                              ├► unknown subcommand          an older release
 *                              └► unknown command ─► INFO     Redis */
#include "sentinel/members/survey.h"
#include "common/base/num.h"
#include <stdio.h>

#define REPLY_US   2000000
#define PROMISE_US 10000000 /* a promise waits for the server's disk */

static struct survey *survey_of(struct survey_link *l) {
    survey_link_replied(l);
    return l->links->owner;
}

static struct slice field(struct slice reply, const char *name) {
    return resp_field(reply, name).text;
}

static uint64_t number_field(struct slice reply, const char *name) {
    struct slice text = field(reply, name);
    uint64_t number = 0;
    num_parse_uint64(text.ptr, text.len, &number);
    return number;
}

static struct slice bulk_of(struct slice reply) {
    struct resp_token token = resp_first_token(reply);
    return token.type == '$' ? token.text : SLICE("");
}

static struct rebuild_report report_for(const struct survey_link *l, enum report_kind kind) {
    struct rebuild_report report = {.kind = kind, .port = l->port};
    snprintf(report.host, sizeof(report.host), "%.*s", RECORD_HOST_MAX, l->host);
    return report;
}

static void on_info(void *owner, struct slice reply) {
    struct survey *s = survey_of(owner);
    struct server_info info;
    if (bulk_of(reply).len == 0) return;
    server_info_init(&info);
    server_info_parse(&info, bulk_of(reply), 0);
    struct rebuild_report report = report_for(owner, REPORT_REDIS);
    report.is_primary = info.role == ROLE_PRIMARY;
    report.replicas = info.replica_count;
    rebuild_add_report(&s->rebuild, &report);
    server_info_deinit(&info);
}

static void on_error(struct survey *s, struct survey_link *l, struct slice reply) {
    if (resp_is_error(reply, ERROR_UNKNOWN_COMMAND)) {
        survey_link_send(l, (struct slice[]){SLICE("INFO"), SLICE("replication")}, 2, REPLY_US, on_info);
    } else if (resp_is_error(reply, ERROR_UNKNOWN_SUBCOMMAND)) {
        struct rebuild_report report = report_for(l, REPORT_OLDER);
        rebuild_add_report(&s->rebuild, &report);
    } else if (s->rebuild.generation.counter && l->member[0]) {
        /* The server has refused the promise. That changes the plan, unless it has promised at another
         * address. */
        struct rebuild_report report = report_for(l, REPORT_EMPTY);
        rebuild_add_report(&s->rebuild, &report);
    } else {
        snprintf(s->found.error, sizeof(s->found.error), "%.80s:%u replies: %.*s", l->host, l->port,
                 (int)(reply.len < 100 ? reply.len - 3 : 100), reply.ptr + 1);
        resp_client_close(&l->conn); /* the next round logs in again */
    }
}

static void note_findings(struct survey_findings *found, struct survey_link *l, struct slice reply) {
    struct generation promising = {0};
    int64_t wait_ms = (int64_t)number_field(reply, "wait-ms");
    uint64_t backup_version = number_field(reply, "backup-version");
    if (wait_ms > found->wait_ms) found->wait_ms = wait_ms;
    if (generation_parse(field(reply, "promising"), &promising) &&
        generation_compare(promising, found->promised) > 0) {
        found->promised = promising;
        found->promised_ms = (int64_t)number_field(reply, "promised-ms");
    }
    if (backup_version <= found->backup_version) return;
    found->backup_version = backup_version;
    found->backup = l;
}

static void on_report(void *owner, struct slice reply) {
    struct survey_link *l = owner;
    struct survey *s = survey_of(l);
    if (reply.ptr == NULL) return;
    if (reply.ptr[0] == '-') {
        on_error(s, l, reply);
        return;
    }
    struct slice id = field(reply, "member-id");
    bool member = record_is_id(id) && rebuild_add_record(&s->rebuild, field(reply, "record"), false);
    struct rebuild_report report = report_for(l, member ? REPORT_MEMBER : REPORT_EMPTY);
    if (member) {
        memcpy(report.member, id.ptr, id.len);
        generation_parse(field(reply, "promised"), &report.promised);
        report.fence_epoch = number_field(reply, "refused");
        report.last_epoch = number_field(reply, "last-epoch");
        note_findings(&s->found, l, reply);
    }
    memcpy(l->member, report.member, sizeof(l->member));
    rebuild_add_report(&s->rebuild, &report);
}

static void ask(struct survey_link *l) {
    struct survey *s = survey_of(l);
    char text[GENERATION_TEXT_MAX];
    if (s->rebuild.generation.counter && l->member[0]) {
        const struct slice words[] = {SLICE("GUARD"), SLICE("PROMISE"), slice_of(l->member),
                                      slice_of(generation_text(s->rebuild.generation, text))};
        survey_link_send(l, words, 4, PROMISE_US, on_report);
        return;
    }
    snprintf(text, sizeof(text), "%u", s->peers->port);
    const struct slice words[] = {SLICE("GUARD"), SLICE("REPORT"), slice_of(s->peers->id),
                                  slice_of(s->peers->address), slice_of(text)};
    survey_link_send(l, words, s->names_itself ? 5 : 2, REPLY_US, on_report);
}

static void on_backup(void *owner, struct slice reply) {
    struct survey *s = survey_of(owner);
    if (!rebuild_add_record(&s->rebuild, bulk_of(reply), true))
        snprintf(s->found.error, sizeof(s->found.error), "a server did not send its backup of the record");
}

bool survey_fetch_backup(struct survey *s) {
    struct survey_link *l = s->found.backup;
    s->found.backup = NULL;
    if (l) survey_link_send(l, (struct slice[]){SLICE("GUARD"), SLICE("BACKUP")}, 2, REPLY_US, on_backup);
    return l != NULL;
}

void survey_init(struct survey *s, const struct watch *watch, const struct peers *peers) {
    *s = (struct survey){.peers = peers};
    survey_links_init(&s->links, watch, ask, s);
    rebuild_init(&s->rebuild, REBUILD_AUTOMATIC, (struct generation){0});
}

void survey_deinit(struct survey *s) {
    survey_links_deinit(&s->links);
    rebuild_deinit(&s->rebuild);
}

void survey_begin(struct survey *s, enum rebuild_kind kind, struct generation generation) {
    rebuild_deinit(&s->rebuild);
    rebuild_init(&s->rebuild, kind, generation);
    s->found = (struct survey_findings){0};
    survey_links_begin_round(&s->links);
}
