/* In each round, for each data set:
 *
 *      exchange reports with its members ─► due? ─► lease ─► exchange again ─► still due?
 *              ─► take ─► verify ─► the operator's command ─► prune ─► exchange
 *
 * The age of the last good backup lives on the members, so a scheduler that starts, or whose partner has
 * died, simply carries on. Its own folder counts only if no member knows of a backup. A scheduler whose run
 * has failed waits longer than the others must, so one with a full disk leaves the work to them. */
#include "ctl/backup/schedule.h"
#include "common/base/json.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "ctl/backup/archive.h"
#include "ctl/backup/command.h"
#include "ctl/backup/members.h"
#include "ctl/backup/take.h"
#include "ctl/deployment/access.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define ROUND_MIN_MS 100
#define ROUND_MAX_MS 30000
#define PAUSE_MAX_MS 60000   /* between the starts of two runs, by any schedulers */
#define RETRY_MAX_MS 3600000 /* after this scheduler's own failures */

/* What the scheduler remembers of one data set. */
struct set_state {
    struct backup_report report;
    int64_t retry_ms, retry_at_us; /* 0 unless its last run here has failed */
    char problem[BACKUP_TEXT_MAX]; /* the latest warning about its members */
};

struct scheduler {
    struct ctl *ctl;
    const struct backup_plan *plan;
    char folder[PATH_MAX], host[HOST_NAME_MAX + 1];
    struct set_state *states; /* owned */
    unsigned state_count;
    char problem[BACKUP_TEXT_MAX]; /* the latest warning about the sentinels */
};

static int64_t now_us(const struct scheduler *s) {
    return io_now_refresh(s->ctl->link.io);
}

/* Whether `problem` is one that differs from that of the round before. */
static bool is_new_problem(char last[BACKUP_TEXT_MAX], const char *problem) {
    bool is_new = problem[0] && strncmp(last, problem, BACKUP_TEXT_MAX - 1) != 0;
    snprintf(last, BACKUP_TEXT_MAX, "%.*s", BACKUP_TEXT_MAX - 1, problem);
    return is_new;
}

static struct set_state *state_of(struct scheduler *s, const struct backup_set *set) {
    for (unsigned i = 0; i < s->state_count; i++)
        if (s->states[i].report.data_set == set->id) return &s->states[i];
    s->states = mem_realloc(s->states, (s->state_count + 1) * sizeof(*s->states));
    s->states[s->state_count] = (struct set_state){
        .report = {.interval_s = s->plan->interval_s, .data_set = set->id, .good.at_us = now_us(s)}};
    return &s->states[s->state_count++];
}

static void set_good(const struct scheduler *s, struct backup_report *report, int64_t at_us, const char *path,
                     const char *remark) {
    struct buf text = {0};
    buf_printf(&text, "%s:%s%s", s->host, path, remark);
    backup_event_set(&report->good, at_us, buf_slice(&text));
    buf_deinit(&text);
}

/* A backup from the future has no known age. */
static bool recall_from_folder(const struct scheduler *s, const struct backup_set *set,
                               struct backup_report *report) {
    char path[PATH_MAX];
    uint64_t created_s;
    int64_t now = now_us(s), wall_us = io_wall_us(s->ctl->link.io);
    if (!archive_find_good(s->folder, set, path, &created_s) || created_s > (uint64_t)wall_us / 1000000)
        return false;
    set_good(s, report, now - (wall_us - (int64_t)created_s * 1000000), path, "");
    return true;
}

/* --- one run --- */

static void announce(const struct ctl *c, const struct backup_set *set, const struct backup *good) {
    struct json j = {0};
    if (good)
        ctl_say(c, "The backup %s is good: %llu keys.\n", good->path, (unsigned long long)good->keys);
    else
        fprintf(stderr, "torc-ctl: the backup of %s has failed: %s\n", set->name, c->error);
    if (!c->json) return;
    json_open(&j, NULL, '{');
    json_string(&j, "event", good ? "good" : "failed");
    json_string(&j, "set", set->name);
    json_string(&j, good ? "folder" : "reason", good ? good->path : c->error);
    if (good) json_uint(&j, "keys", good->keys);
    json_close(&j, '}');
    json_print(&j);
}

static int64_t pause_ms(const struct scheduler *s) {
    return num_clamp(s->plan->interval_s * 100, 0, PAUSE_MAX_MS);
}

static void note_failure(const struct scheduler *s, struct set_state *state) {
    struct buf text = {0};
    char when[ARCHIVE_TIME_BYTES];
    int64_t now = now_us(s), retry_max_ms = num_clamp(s->plan->interval_s * 1000, 0, RETRY_MAX_MS);
    archive_format_time(io_wall_us(s->ctl->link.io), when);
    buf_printf(&text, "on %s at %s: %s", s->host, when, s->ctl->error);
    backup_event_set(&state->report.failure, now, buf_slice(&text));
    state->retry_ms = num_clamp(2 * state->retry_ms, 2 * pause_ms(s), retry_max_ms);
    state->retry_at_us = now + state->retry_ms * 1000;
    buf_deinit(&text);
}

static const char *omissions_of(const struct backup *b) {
    if (b->has_users) return b->has_options ? "" : ", without options";
    return b->has_options ? ", without users" : ", without users and options";
}

static void run(const struct scheduler *s, struct backup_set *set, struct set_state *state) {
    struct ctl *c = s->ctl;
    struct archive archive;
    struct backup b = {.path = archive.partial, .group = set->group[0] ? set->group : NULL};
    int64_t began_us = now_us(s);
    ctl_say(c, "Taking a backup of %s.\n", set->name);
    bool ok =
        archive_begin(&archive, c, s->folder, set) && backup_take(c, &b) &&
        backup_verify(c, archive.partial) && archive_publish(&archive) &&
        (!s->plan->command || backup_command_run(c, s->plan->command, archive.path, s->plan->timeout_s)) &&
        archive_mark_good(&archive);
    archive_end(&archive, (unsigned)s->plan->keep);
    b.path = archive.path;
    if (ok) {
        set_good(s, &state->report, began_us, archive.path, omissions_of(&b));
        state->report.failure = (struct backup_event){0};
        state->retry_ms = 0;
    } else {
        note_failure(s, state);
    }
    announce(c, set, ok ? &b : NULL);
    c->error[0] = '\0';
}

/* --- the rounds --- */

static bool is_due(const struct scheduler *s, const struct set_state *state) {
    int64_t now = now_us(s);
    return now >= state->retry_at_us &&
           backup_report_is_due(&state->report, now, io_wall_us(s->ctl->link.io), s->plan->offset_s);
}

static void serve_set(struct scheduler *s, struct backup_set *set) {
    struct set_state *state = state_of(s, set);
    struct backup_members members;
    backup_members_open(&members, s->ctl, set);
    backup_members_exchange(&members, &state->report);
    if (is_new_problem(state->problem, members.problem))
        fprintf(stderr,
                "Warning: a member can neither show the age of backups nor keep two schedulers apart: %s.\n",
                members.problem);
    if (state->report.good.text[0] == '\0' && recall_from_folder(s, set, &state->report))
        backup_members_exchange(&members, &state->report);
    if (is_due(s, state) && backup_members_lease(&members, pause_ms(s))) {
        backup_members_exchange(&members, &state->report); /* another scheduler may just have finished */
        if (is_due(s, state)) run(s, set, state);
        backup_members_exchange(&members, &state->report);
    }
    backup_members_close(&members);
}

static void run_round(struct scheduler *s) {
    struct backup_sets sets;
    bool ok = backup_sets_read(&sets, s->ctl);
    if (is_new_problem(s->problem, s->ctl->error)) ctl_fail("no backup can be taken now", s->ctl->error);
    s->ctl->error[0] = '\0';
    for (unsigned i = 0; ok && i < sets.count; i++)
        serve_set(s, &sets.all[i]);
    backup_sets_deinit(&sets);
}

void backup_schedule_run(struct ctl *c, const struct backup_plan *plan) {
    struct scheduler s = {.ctl = c, .plan = plan};
    int fd = mkdir(plan->folder, 0700) == 0 || errno == EEXIST
                 ? open(plan->folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
                 : -1;
    bool is_usable = fd >= 0 && access(plan->folder, W_OK) == 0 && realpath(plan->folder, s.folder);
    if (!is_usable) ctl_error(c, "%s: %s", plan->folder, strerror(errno));
    if (fd >= 0) close(fd);
    if (!is_usable) return;
    gethostname(s.host, sizeof(s.host) - 1);
    ctl_say(c, "Keeping %lld backups in %s, one every %lld s.\n", (long long)plan->keep, s.folder,
            (long long)plan->interval_s);
    for (;;) {
        run_round(&s);
        ctl_sleep(&c->link, num_clamp(plan->interval_s * 50, ROUND_MIN_MS, ROUND_MAX_MS));
        access_reload_passwords(c);
    }
}

bool backup_schedule_end(struct ctl *c) {
    struct backup_sets sets;
    bool ok = backup_sets_read(&sets, c);
    for (unsigned i = 0; i < sets.count; i++) {
        struct backup_members members;
        backup_members_open(&members, c, &sets.all[i]);
        backup_members_exchange(&members, &(struct backup_report){0});
        if (members.problem[0]) ok = ctl_error(c, "%s", members.problem);
        backup_members_close(&members);
    }
    backup_sets_deinit(&sets);
    return ok;
}
