/* The machines exclude each other by the name of a connection to the first sentinel: each names its
 * connection, and goes on only if it then finds no other of that name. This lock ends with its holder's
 * process. */
#include "ctl/commands/up_create.h"
#include "common/base/mem.h"
#include "common/record/applied.h"
#include "common/sites/zones.h"
#include "ctl/commands/commands.h"
#include "ctl/deployment/applied_files.h"
#include <stdio.h>
#include <unistd.h>

#define LOCK_NAME "torc-ctl-up-creates"
#define NOTE_NAME "creating" /* in the folder, until the groups have their settings too */
#define REACH_MS  1000

/* Returns how many connections have the name, or 0 if the sentinel does not answer. */
static unsigned count_holders(struct ctl_link *link, const struct layout *first, bool joins) {
    const struct layout_process *p = first->processes;
    unsigned count = 0;
    while (p->kind != PROCESS_SENTINEL)
        p++;
    if (!ctl_link_reach(link, ADDRESS_OF(p).text, REACH_MS) ||
        (joins && !ctl_is_ok(link, ctl_command(link, "CLIENT", "SETNAME", LOCK_NAME, NULL))))
        return 0;
    struct slice rest = ctl_reply_bytes(ctl_command(link, "CLIENT", "LIST", NULL));
    const struct slice name = SLICE(" name=" LOCK_NAME " ");
    for (const char *at; (at = memmem(rest.ptr, rest.len, name.ptr, name.len)); count++)
        rest = (struct slice){at + 1, (size_t)(rest.ptr + rest.len - at - 1)};
    return count;
}

bool up_is_being_created(struct machine *m, const struct layout *first) {
    struct ctl_link link;
    ctl_link_init_like(&link, &m->ctl->link);
    bool is_held = count_holders(&link, first, false) > 0;
    ctl_link_deinit(&link);
    return is_held;
}

static const char *note_path(const struct machine *m, char out[PATH_MAX]) {
    snprintf(out, PATH_MAX, "%s/" NOTE_NAME, m->folder);
    return out;
}

/* Once a file is noted, another machine has completed the creation, or `apply` has run. The standby is the
 * last setting, and a switch or a takeover may have changed the others since. */
bool up_was_creating(const struct machine *m, const struct record *r) {
    char path[PATH_MAX];
    return applied_text(r).len == 0 && r->standby[0] == '\0' && generation_takeovers(r->generation) == 0 &&
           access(note_path(m, path), F_OK) == 0;
}

static bool create_groups(struct ctl *c, const struct layout *first) {
    char **words = mem_alloc(first->group_count * sizeof(*words));
    for (unsigned i = 0; i < first->group_count; i++) {
        struct buf word = {0};
        buf_printf(&word, "%s=", first->groups[i].name);
        layout_print_members(first, i, &word);
        words[i] = mem_strdup(buf_cstr(&word));
        buf_deinit(&word);
    }
    int code = ctl_create(c, (int)first->group_count, words);
    for (unsigned i = 0; i < first->group_count; i++)
        mem_free(words[i]);
    mem_free(words);
    return code == 0;
}

/* Runs a command with copies of up to four words, which end at the first NULL. */
static bool run(struct ctl *c, ctl_command_fn *command, const char *const given[4]) {
    char copies[4][RECORD_NAME_MAX + PIN_PREFIX_MAX], *words[4];
    int count = 0;
    for (; count < 4 && given[count]; count++) {
        snprintf(copies[count], sizeof(copies[count]), "%s", given[count]);
        words[count] = copies[count];
    }
    return command(c, count, words) == 0;
}

static bool set_up_group(struct ctl *c, struct layout_group group) {
    const struct deployment *d = c->deployment;
    char number[16];
    snprintf(number, sizeof(number), "%u", d->down_after_ms);
    if (d->down_after_ms && !ctl_is_ok(&c->link, ctl_command(&c->link, "SENTINEL", "SET", group.name,
                                                             "down-after-milliseconds", number, NULL)))
        return !ctl_fail(group.name, c->link.why);
    snprintf(number, sizeof(number), "%u", d->acks);
    const char *demand = zones_demand_flag(deployment_acks_from(d, &group.home));
    if (d->acks && !run(c, ctl_acks, (const char *[4]){group.name, number, demand})) return false;
    return group.home.site[0] == '\0' ||
           run(c, ctl_home,
               (const char *[4]){group.name, group.home.site, group.home.only ? "--only" : NULL});
}

static bool set_up_sites(struct ctl *c) {
    const struct deployment *d = c->deployment;
    for (unsigned i = 0; i < d->home_count; i++) {
        const struct deployment_home *h = &d->homes[i];
        for (const struct pin *pin = h->pins.all; pin < h->pins.all + h->pins.count; pin++)
            if (!run(c, ctl_home,
                     (const char *[4]){"--pin", pin->name, h->home.site, h->home.only ? "--only" : NULL}))
                return false;
    }
    return d->standby == NULL ||
           (run(c, ctl_standby, (const char *[4]){d->standby}) && ctl_connect_sentinel(c));
}

/* The commands that it uses print their errors, and nothing else. */
static bool create(struct machine *m, const struct layout *first, bool has_groups) {
    struct ctl *c = m->ctl;
    struct buf sentinels = {0};
    char path[PATH_MAX], *given = c->sentinels;
    bool json = c->json, yes = c->yes;
    if (!machine_make_folder(m, m->folder) || !machine_write(m, m->folder, NOTE_NAME, SLICE("")))
        return false;
    ctl_say(c, "Creating the deployment, new and empty. To bring an existing one here instead, "
               "see " EXISTENCE_SEE_MOVING ".\n");
    layout_print_sentinels(first, &sentinels);
    buf_cstr(&sentinels);
    c->sentinels = sentinels.ptr;
    c->is_quiet = c->yes = true;
    c->json = false;
    bool ok = has_groups ? ctl_connect_sentinel(c) : create_groups(c, first);
    for (unsigned i = 0; ok && i < first->group_count; i++)
        ok = set_up_group(c, first->groups[i]);
    const struct applied_files applied = {.has_aof_default = first->has_aof_default};
    ok = ok && set_up_sites(c) &&
         (applied_files_store(c, &applied, c->deployment, NULL, true) != STORE_FAILED ||
          !ctl_fail("the sentinels cannot note the file", c->link.why));
    c->is_quiet = false;
    c->json = json;
    c->yes = yes;
    c->sentinels = given;
    buf_deinit(&sentinels);
    if (ok) unlink(note_path(m, path));
    return ok || ctl_error(c, "the creation has not come to its end; run 'torc-ctl up' again to continue it");
}

bool up_create(struct machine *m, const struct layout *first) {
    struct ctl_link lock;
    struct existence e = {0};
    bool ok = true;
    ctl_link_init_like(&lock, &m->ctl->link);
    if (count_holders(&lock, first, true) == 1) {
        existence_ask(&e, m, first);
        bool has_record = e.view.record.group_count > 0;
        bool lacks_groups =
            has_record ? existence_is_unfinished(&e, m->deployment, first) : e.witness.text[0] == '\0';
        if (e.missing.len == 0 && (lacks_groups || (has_record && up_was_creating(m, &e.view.record))))
            ok = create(m, first, !lacks_groups);
    }
    existence_deinit(&e);
    ctl_link_deinit(&lock);
    return ok;
}
