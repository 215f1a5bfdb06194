/* The lease is taken on every member that answers, so it outlasts a failover. All schedulers ask in the same
 * order and stop at the first refusal, so one of them wins. */
#include "ctl/backup/members.h"
#include "common/base/list.h"
#include "common/base/mem.h"
#include <stdio.h>

#define LEASE_MS   "60000"
#define RENEWAL_US 500000 /* also keeps a server's `timeout` from closing the connection */

static void pass_over(struct backup_members *m, size_t index) {
    m->all[index].is_usable = false;
    if (m->problem[0]) return;
    snprintf(m->problem, sizeof(m->problem), "%.280s: %s", m->set->members.items[index].bytes,
             m->all[index].link.why);
}

static void renew(struct io_timer *timer) {
    struct backup_members *m = LIST_OWNER(timer, struct backup_members, renewal);
    struct io *io = m->ctl->link.io;
    for (struct backup_member *one = m->all; one < m->all + m->set->members.count; one++)
        if (one->is_leased && one->link.up)
            resp_client_send(&one->link.conn, NULL, NULL, "TRANSFER", "LEASE", LEASE_MS, "0", NULL);
    io_timer_set(io, timer, io_now_us(io) + RENEWAL_US);
}

void backup_members_open(struct backup_members *m, struct ctl *c, const struct backup_set *set) {
    *m = (struct backup_members){
        .ctl = c, .set = set, .all = mem_zalloc(set->members.count * sizeof(*m->all))};
    io_timer_init(&m->renewal, renew);
    for (size_t i = 0; i < set->members.count; i++) {
        ctl_server_link_init(c, &m->all[i].link);
        m->all[i].is_usable = true;
        if (!ctl_link_reach(&m->all[i].link, set->members.items[i].bytes, CTL_GIVE_UP_MS)) pass_over(m, i);
    }
}

void backup_members_close(struct backup_members *m) {
    io_timer_cancel(m->ctl->link.io, &m->renewal);
    for (size_t i = 0; i < m->set->members.count; i++)
        ctl_link_deinit(&m->all[i].link);
    mem_free(m->all);
}

/* Sends a subcommand of TRANSFER. `second` may be NULL. Returns NULL unless the member has obeyed. */
static const struct buf *ask(struct backup_members *m, size_t index, const char *subcommand,
                             const char *first, const char *second) {
    struct ctl_link *link = &m->all[index].link;
    if (!m->all[index].is_usable) return NULL;
    const struct buf *reply = ctl_command(link, "TRANSFER", subcommand, first, second, NULL);
    if (ctl_is_ok(link, reply)) return reply;
    if (ctl_is_error(reply, ERROR_UNKNOWN))
        snprintf(link->why, sizeof(link->why), "it runs Redis or an older release");
    pass_over(m, index);
    return NULL;
}

void backup_members_exchange(struct backup_members *m, struct backup_report *report) {
    struct io *io = m->ctl->link.io;
    struct buf text = {0};
    for (size_t i = 0; i < m->set->members.count; i++) {
        struct backup_report theirs;
        buf_clear(&text);
        backup_report_print(report, io_now_refresh(io), &text);
        const struct buf *reply = ask(m, i, "SCHEDULE", buf_cstr(&text), NULL);
        if (reply == NULL) continue;
        backup_report_parse(&theirs, buf_slice(reply), io_now_refresh(io));
        backup_report_merge(report, &theirs);
    }
    buf_deinit(&text);
}

bool backup_members_lease(struct backup_members *m, int64_t pause_ms) {
    char pause[24];
    snprintf(pause, sizeof(pause), "%lld", (long long)pause_ms);
    renew(&m->renewal);
    for (size_t i = 0; i < m->set->members.count; i++) {
        const struct buf *reply = ask(m, i, "LEASE", LEASE_MS, pause);
        if (reply && !slice_eq(buf_slice(reply), SLICE(":1\r\n"))) return false;
        m->all[i].is_leased = reply != NULL;
    }
    return true;
}
