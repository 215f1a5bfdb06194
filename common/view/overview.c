/* Roles and slots come from the record, problems from the sentinel, and figures from each server's own
 * replies. A server without sentinels is shown as one shard, with the replicas and problems that its INFO
 * names. */
#include "common/view/overview.h"
#include "common/backup/history_reach.h"
#include "common/backup/report.h"
#include "common/base/mem.h"
#include "common/base/printable.h"
#include "common/health/redundancy.h"
#include "common/health/single_server.h"
#include "common/memory/facts.h"
#include "common/metrics/info_text.h"
#include "common/sites/standby.h"
#include <math.h>
#include <stdio.h>

#define NEEDS_NEWER_RELEASE "This needs a newer release of Torc."
#define SOURCE_IS_DOWN      "Not known without an answer."

#define TEXT_BYTES_MAX 2000
#define NAME_BYTES_MAX 200 /* of a key, and of a command with its arguments */
/* A faster housekeeping command is not listed. With a low threshold, they would crowd out all others. */
#define SLOW_HOUSEKEEPING_US 100000

/* --- texts --- */

static void *own(struct overview *o, void *memory) {
    if ((o->owned_count & (o->owned_count + 1)) == 0)
        o->owned = (void **)mem_realloc((void *)o->owned, 2 * (o->owned_count + 1) * sizeof(void *));
    o->owned[o->owned_count++] = memory;
    return memory;
}

static const char *shortened(struct overview *o, struct slice bytes, size_t bytes_max) {
    struct buf out = {0};
    printable_append(&out, bytes, bytes_max);
    const char *copy = own(o, mem_strdup(buf_cstr(&out)));
    buf_deinit(&out);
    return copy;
}

static const char *text_of(struct overview *o, struct slice bytes) {
    return shortened(o, bytes, TEXT_BYTES_MAX);
}

static const char *address_of(struct overview *o, struct slice host, int64_t port) {
    char text[LOOKUP_HOST_MAX + 32];
    int len = host.len < LOOKUP_HOST_MAX ? (int)host.len : LOOKUP_HOST_MAX;
    snprintf(text, sizeof(text), port ? "%.*s:%lld" : "%.*s", len, host.ptr, (long long)port);
    return text_of(o, slice_of(text));
}

/* Why a process that answers has given no reply to this query, or "". */
static const char *refusal_of(struct overview *o, const struct poller *p, enum query query) {
    struct slice error = poller_error(p, query);
    if (error_is(error, ERROR_ERR) && query != QUERY_RECORD && query != QUERY_INFO)
        return NEEDS_NEWER_RELEASE;
    return text_of(o, error);
}

/* --- servers --- */

static const struct overview_server no_figures = {.zone = "",
                                                  .condition = "",
                                                  .lag_bytes = NAN,
                                                  .requests = NAN,
                                                  .p99_us = NAN,
                                                  .memory_bytes = NAN,
                                                  .maxmemory_bytes = NAN,
                                                  .disk_bytes = NAN,
                                                  .disk_capacity_bytes = NAN,
                                                  .keys = NAN,
                                                  .clients = NAN};

static double lag_behind(struct slice primary_info, int64_t offset) {
    int64_t ahead = info_text_int(primary_info, "master_repl_offset");
    return ahead > offset ? (double)(ahead - offset) : 0;
}

/* `primary_info` is empty for the primary itself, and if the primary does not answer. */
static struct overview_server describe_server(struct overview *o, const struct collected_server *s,
                                              struct slice primary_info) {
    const struct poller *p = &s->poller;
    struct slice info = collected_info(s);
    struct overview_server out = no_figures;
    out.address = address_of(o, slice_of(p->address.host), p->address.port);
    out.down = p->state == POLLER_DOWN;
    if (info.len == 0) {
        out.condition = out.down                          ? "does not answer"
                        : p->state == POLLER_REJECTED     ? "rejects this login"
                        : poller_error(p, QUERY_INFO).len ? refusal_of(o, p, QUERY_INFO)
                                                          : "has not answered yet";
        return out;
    }
    out.condition = single_server_condition(info);
    if (primary_info.len && out.condition[0] == '\0' && info_text_is(info, "role", "slave"))
        out.lag_bytes = lag_behind(primary_info, info_text_int(info, "slave_repl_offset"));
    out.requests = traffic_requests(&s->traffic.rates);
    out.p99_us = traffic_p99_us(&s->traffic.rates);
    out.memory_bytes = (double)info_text_int(info, "used_memory");
    struct memory_facts facts = memory_facts_read(info);
    if (facts.limit) out.maxmemory_bytes = (double)facts.limit;
    if (facts.disk != MEMORY_DISK_OFF) {
        out.disk_bytes = (double)facts.disk_used;
        out.disk_capacity_bytes = (double)facts.disk_capacity;
    }
    out.keys = (double)info_text_key_count(info);
    out.clients = (double)info_text_int(info, "connected_clients");
    return out;
}

/* --- keys and commands --- */

/* A key that a primary and its replicas have all served is listed once, with the greatest figure. A sum would
 * count each write again on every replica. */
static void rank_key(struct overview_keys *list, struct overview_key key) {
    unsigned at = 0;
    while (at < list->count && !(list->rows[at].db == key.db && list->rows[at].shard == key.shard &&
                                 slice_eq(list->rows[at].raw_name, key.raw_name)))
        at++;
    if (at == QUERY_ROWS_MAX) at--;
    if (at < list->count && list->rows[at].amount >= key.amount) return;
    list->count += at == list->count;
    for (; at > 0 && list->rows[at - 1].amount < key.amount; at--)
        list->rows[at] = list->rows[at - 1];
    list->rows[at] = key;
}

static void add_keys(struct overview *o, struct overview_keys *list, const struct poller *p, enum query query,
                     const char *shard) {
    if (list->note[0] == '\0') list->note = refusal_of(o, p, query);
    for (struct slice row = {0}; resp_next_element(poller_reply(p, query), &row);) {
        int64_t amount = resp_field(row, query == QUERY_HOT ? "hits" : "bytes").count;
        rank_key(list, (struct overview_key){.raw_name = resp_field(row, "key").text,
                                             .type = text_of(o, resp_field(row, "type").text),
                                             .shard = shard,
                                             .db = resp_field(row, "db").count,
                                             .amount = amount});
    }
}

/* Fills `out` with the first elements of an array. False if it has fewer. */
static bool take_elements(struct slice array, struct slice *out, unsigned count) {
    struct slice element = {0};
    for (unsigned i = 0; i < count; i++) {
        if (!resp_next_element(array, &element)) return false;
        out[i] = element;
    }
    return true;
}

static void add_slow(struct overview *o, const struct poller *p, const char *shard) {
    struct overview_slow *list = &o->slow;
    struct slice fields[4]; /* id, time, duration, words */
    if (list->note[0] == '\0') list->note = refusal_of(o, p, QUERY_SLOW);
    for (struct slice row = {0};
         resp_next_element(poller_reply(p, QUERY_SLOW), &row) && take_elements(row, fields, 4);) {
        int64_t at_s = resp_first_token(fields[1]).count, took_us = resp_first_token(fields[2]).count;
        struct slice name;
        if (!take_elements(fields[3], &name, 1)) continue;
        if (took_us < SLOW_HOUSEKEEPING_US && traffic_is_housekeeping(resp_first_token(name).text)) continue;
        if (list->count == QUERY_ROWS_MAX && list->rows[QUERY_ROWS_MAX - 1].at_s >= at_s) return;
        list->count += list->count < QUERY_ROWS_MAX;
        unsigned at = list->count - 1;
        for (; at > 0 && list->rows[at - 1].at_s < at_s; at--)
            list->rows[at] = list->rows[at - 1];
        list->rows[at] = (struct overview_command){
            .at_s = at_s, .took_us = took_us, .raw_words = fields[3], .shard = shard};
    }
}

static void add_indexes(struct overview *o, struct slice info) {
    struct overview_indexes *list = &o->indexes;
    if (info.len == 0) list->note = "A primary does not answer, and its documents are not counted.";
    for (struct slice field, value; info_text_next(&info, &field, &value);) {
        if (info_text_index(field, "search_index") < 0) continue;
        struct slice name = info_text_item(value, "name");
        int64_t db = info_text_number(info_text_item(value, "db"));
        struct overview_index *row = list->rows, *end = row + list->count;
        while (row < end && !(row->db == db && slice_eq(row->raw_name, name)))
            row++;
        if (row == list->rows + OVERVIEW_INDEXES_MAX) {
            list->note = "There are more indexes; INFO search lists all.";
            return;
        }
        if (row == end)
            list->rows[list->count++] =
                (struct overview_index){name, shortened(o, name, NAME_BYTES_MAX), .db = db};
        row->documents += info_text_number(info_text_item(value, "documents"));
        row->bytes += info_text_number(info_text_item(value, "bytes"));
        row->failures += info_text_number(info_text_item(value, "failures"));
        row->is_building |= !slice_is(info_text_item(value, "progress"), "1.000");
    }
}

static void add_lists(struct overview *o, const struct collected_server *s, const char *shard,
                      bool is_primary) {
    add_keys(o, &o->hot, &s->poller, QUERY_HOT, shard);
    if (is_primary) add_keys(o, &o->big, &s->poller, QUERY_BIG, shard);
    if (is_primary) add_indexes(o, collected_info(s));
    char place[RECORD_NAME_MAX + 16];
    snprintf(place, sizeof(place), "%s%s", shard, is_primary ? "" : " replica");
    add_slow(o, &s->poller, own(o, mem_strdup(place)));
}

/* Only the rows that have stayed in the lists get their texts. */
static void finish_lists(struct overview *o) {
    for (unsigned i = 0; i < o->hot.count; i++)
        o->hot.rows[i].name = shortened(o, o->hot.rows[i].raw_name, NAME_BYTES_MAX);
    for (unsigned i = 0; i < o->big.count; i++)
        o->big.rows[i].name = shortened(o, o->big.rows[i].raw_name, NAME_BYTES_MAX);
    for (unsigned i = 0; i < o->slow.count; i++) {
        struct buf line = {0};
        for (struct slice word = {0};
             line.len <= NAME_BYTES_MAX && resp_next_element(o->slow.rows[i].raw_words, &word);) {
            if (line.len) buf_append_char(&line, ' ');
            buf_append_slice(&line, resp_first_token(word).text);
        }
        o->slow.rows[i].text = shortened(o, buf_slice(&line), NAME_BYTES_MAX);
        buf_deinit(&line);
    }
}

/* --- a deployment --- */

static void add_shard(struct overview *o, const struct record_group *g,
                      struct collected_server *const *members) {
    struct overview_shard *shard = &o->shards[o->shard_count++];
    const struct collected_server *primary = members[record_primary(g) - g->members];
    *shard = (struct overview_shard){text_of(o, slice_of(g->name)), g->epoch, g->slots,
                                     own(o, mem_alloc(g->member_count * sizeof(*shard->servers))), 1};
    shard->servers[0] = describe_server(o, primary, SLICE(""));
    shard->servers[0].primary = true;
    for (unsigned k = 0; k < g->member_count; k++) {
        struct overview_server *server = &shard->servers[members[k] == primary ? 0 : shard->server_count++];
        if (members[k] != primary) *server = describe_server(o, members[k], collected_info(primary));
        server->zone = text_of(o, slice_of(g->members[k].zone));
        add_lists(o, members[k], shard->name, members[k] == primary);
    }
}

/* A sentinel lists the others, but not itself. */
static const char *sentinel_state(struct slice others, const char *id) {
    for (struct slice row = {0}; resp_next_element(others, &row);) {
        if (!slice_is(resp_field(row, "runid").text, id)) continue;
        return slice_is(resp_field(row, "flags").text, "sentinel") ? "up" : "down";
    }
    return others.len ? "up" : "unknown";
}

static void add_failovers(struct overview *o, const struct poller *p) {
    struct overview_failovers *list = &o->failovers;
    list->note = p->state == POLLER_DOWN ? SOURCE_IS_DOWN : refusal_of(o, p, QUERY_FAILOVERS);
    for (struct slice row = {0};
         list->count < QUERY_ROWS_MAX && resp_next_element(poller_reply(p, QUERY_FAILOVERS), &row);)
        list->rows[list->count++] = (struct overview_failover){
            resp_field(row, "time-ms").count, resp_field(row, "epoch").count,
            text_of(o, resp_field(row, "group").text), text_of(o, resp_field(row, "from").text),
            text_of(o, resp_field(row, "to").text)};
}

static void add_printable(struct overview *o, const struct findings *found) {
    for (unsigned i = 0; i < found->count; i++) {
        const struct finding *f = &found->all[i];
        findings_add(&o->findings, f->kind, text_of(o, slice_of(f->group)), "%s",
                     text_of(o, slice_of(f->text)));
        findings_fix(&o->findings, "%s", text_of(o, slice_of(f->fix)));
    }
}

static void add_findings(struct overview *o, const struct poller *p) {
    struct findings found = {0};
    if (p->state == POLLER_DOWN) {
        findings_add(&o->findings, FINDING_PROBLEM, NULL,
                     "The sentinel %s does not answer (%s), so roles may be outdated.", o->source,
                     text_of(o, slice_of(p->why)));
        findings_fix(&o->findings, "Start it, or ask another sentinel.");
    } else if (poller_reply(p, QUERY_HEALTH).len && findings_read(&found, poller_reply(p, QUERY_HEALTH))) {
        redundancy_accept(redundancy_applied(&o->collector->record), &o->collector->record, &found);
        add_printable(o, &found);
    } else {
        o->unchecked = refusal_of(o, p, QUERY_HEALTH);
        if (o->unchecked[0] == '\0') o->unchecked = "The sentinel has not answered yet.";
    }
    findings_deinit(&found);
    struct slice no_record = poller_error(p, QUERY_RECORD);
    if (no_record.len == 0) no_record = buf_slice(&o->collector->record_error);
    if (no_record.len)
        findings_add(&o->findings, FINDING_NOTICE, NULL, "The shards cannot be shown: %s",
                     text_of(o, no_record));
}

static void describe_deployment(struct overview *o, const struct collector *c) {
    const struct record *r = &c->record;
    const struct poller *p = &c->sentinel;
    o->source = address_of(o, slice_of(p->address.host), p->address.port);
    for (unsigned i = 0, first = 0; i < r->group_count; first += r->groups[i++].member_count)
        add_shard(o, &r->groups[i], c->servers + first);
    for (; standby_any_sentinel(r, o->sentinel_count); o->sentinel_count++) {
        const struct record_sentinel *s = standby_any_sentinel(r, o->sentinel_count);
        o->sentinels[o->sentinel_count].address = address_of(o, slice_of(s->host), s->port);
        o->sentinels[o->sentinel_count].zone = text_of(o, slice_of(s->zone));
        o->sentinels[o->sentinel_count].state = sentinel_state(poller_reply(p, QUERY_SENTINELS), s->id);
    }
    proxy_list_read(&o->proxies, resp_first_token(poller_reply(p, QUERY_PROXIES)).text);
    o->proxies_note = refusal_of(o, p, QUERY_PROXIES);
    site_statuses_read(&o->sites, poller_reply(p, QUERY_SITES));
    if (poller_error(p, QUERY_SITES).len)
        findings_add(&o->findings, FINDING_NOTICE, NULL, "The sites cannot be shown: %s",
                     refusal_of(o, p, QUERY_SITES));
    plan_status_read(&o->plan, poller_reply(p, QUERY_PLAN));
    snprintf(o->plan.reason, sizeof(o->plan.reason), "%s", text_of(o, slice_of(o->plan.reason)));
    snprintf(o->plan.move.reason, sizeof(o->plan.move.reason), "%s",
             text_of(o, slice_of(o->plan.move.reason)));
    o->plan_note = refusal_of(o, p, QUERY_PLAN);
    add_failovers(o, p);
    add_findings(o, p);
}

/* --- one server --- */

static void check_server(struct overview *o, const struct overview_server *s, struct slice info) {
    struct findings *out = &o->findings;
    struct findings found = {0};
    if (s->down) {
        findings_add(out, FINDING_NOT_SERVING, NULL, "The server %s does not answer (%s).", s->address,
                     text_of(o, slice_of(o->collector->servers[0]->poller.why)));
        findings_fix(out,
                     "Wait if CLIENT PAUSE holds it, raise maxclients if it is full, or else read its log.");
    } else if (info.len == 0) {
        o->unchecked = s->condition;
    } else if (s->condition[0] == '\0' && !info_text_has(info, "not_ready_reason")) {
        o->unchecked = NEEDS_NEWER_RELEASE;
    }
    single_server_check(info, &found);
    add_printable(o, &found);
    findings_deinit(&found);
}

static void check_backups(struct overview *o, struct slice info) {
    struct backup_report report;
    struct findings found = {0};
    backup_report_parse(&report, info, 0);
    backup_report_findings(&report, 0, "this server", NULL, &found);
    history_reach_of_server(info, &found);
    add_printable(o, &found);
    findings_deinit(&found);
}

static void describe_single(struct overview *o, const struct collected_server *s) {
    struct slice info = collected_info(s), value;
    struct overview_shard *shard = &o->shards[o->shard_count++];
    *shard =
        (struct overview_shard){.name = text_of(o, info_text_field(info, "guard_group")),
                                .servers = own(o, mem_alloc(RECORD_MEMBERS_MAX * sizeof(*shard->servers))),
                                .server_count = 1};
    shard->servers[0] = describe_server(o, s, SLICE(""));
    shard->servers[0].primary = !info_text_is(info, "role", "slave");
    o->source = shard->servers[0].address;
    for (char name[16]; shard->server_count < RECORD_MEMBERS_MAX; shard->server_count++) {
        struct overview_server *replica = &shard->servers[shard->server_count];
        snprintf(name, sizeof(name), "slave%u", shard->server_count - 1);
        value = info_text_field(info, name);
        if (value.len == 0) break;
        *replica = no_figures;
        replica->address =
            address_of(o, info_text_item(value, "ip"), info_text_number(info_text_item(value, "port")));
        if (slice_is(info_text_item(value, "state"), "online"))
            replica->lag_bytes = lag_behind(info, info_text_number(info_text_item(value, "offset")));
        else
            replica->condition = "full sync in progress";
    }
    add_lists(o, s, shard->name, true);
    check_server(o, &shard->servers[0], info);
    check_backups(o, info);
}

static bool are_all_down(const struct collector *c) {
    for (unsigned i = 0; i < c->server_count; i++)
        if (c->servers[i]->poller.state != POLLER_DOWN) return false;
    return c->server_count > 0;
}

void overview_init(struct overview *o, const struct collector *c) {
    *o = (struct overview){.collector = c,
                           .unchecked = "",
                           .plan_note = "",
                           .proxies_note = "",
                           .hot.note = "",
                           .big.note = "",
                           .slow.note = "",
                           .indexes.note = "",
                           .failovers.note = ""};
    o->shards = own(o, mem_alloc((c->record.group_count + 1) * sizeof(*o->shards)));
    if (c->config.is_sentinel)
        describe_deployment(o, c);
    else
        describe_single(o, c->servers[0]);
    if (are_all_down(c)) o->hot.note = o->big.note = o->slow.note = SOURCE_IS_DOWN;
    finish_lists(o);
}

void overview_deinit(struct overview *o) {
    findings_deinit(&o->findings);
    proxy_list_deinit(&o->proxies);
    for (size_t i = 0; i < o->owned_count; i++)
        mem_free(o->owned[i]);
    mem_free((void *)o->owned);
}
