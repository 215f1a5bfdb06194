/* What a change of the passwords means for the local proxies, which `apply` cannot reach. Every sentinel is
 * asked, because one that has just started does not have all proxies yet. */
#include "common/metrics/info_text.h"
#include "common/protocol/introduction.h"
#include "ctl/apply/plan.h"
#include "ctl/deployment/proxy_steps.h"

/* How long a proxy and its former processes get to report a password that they have just received. */
#define TELL_MS 3000

static void add_marks(const struct texts *passwords, struct texts *marks) {
    for (size_t i = 0; i < passwords->count; i++)
        proxy_steps_add_mark(marks, text_slice(&passwords->items[i]));
}

static void add_proxy_of_file(struct apply *a, const struct layout_process *p, struct proxy_steps *s) {
    static const char *const options[] = {"requirepass", "requirepass-next"};
    struct slice id =
        info_text_field(ctl_reply_bytes(ctl_command(&a->link, "INFO", "server", NULL)), "run_id");
    if (id.len >= INTRODUCTION_ID_LEN) texts_add(&s->managed, (struct slice){id.ptr, INTRODUCTION_ID_LEN}, 0);
    for (size_t i = 0; i < CONF_COUNT(options); i++) {
        struct buf password = {0};
        if (process_get_option(a, p, options[i], &password) && password.len)
            proxy_steps_add_mark(&s->revoked, buf_slice(&password));
        buf_deinit(&password);
    }
}

static bool reaches(struct apply *a, const struct layout_process *p, enum process_kind kind) {
    return p->kind == kind && observed_of(a, p)->answers && apply_reach(a, p);
}

/* Returns false if no sentinel lists its proxies. */
static bool survey(struct apply *a, struct proxy_steps *s) {
    bool is_known = false;
    add_marks(&a->d->passwords[PROCESS_SERVER], &s->accepted[PROCESS_SERVER]);
    add_marks(&a->d->passwords[PROCESS_SENTINEL], &s->accepted[PROCESS_SENTINEL]);
    if (a->d->passwords[PROCESS_PROXY].count) add_marks(&a->d->former_passwords[PROCESS_PROXY], &s->revoked);
    LAYOUT_FOR(p, &a->layout) {
        if (reaches(a, p, PROCESS_PROXY)) add_proxy_of_file(a, p, s);
    }
    LAYOUT_FOR(p, &a->layout) {
        if (!reaches(a, p, PROCESS_SENTINEL) || !view_list_proxies(&a->view, &a->link)) continue;
        proxy_steps_find(s, &a->view.proxies);
        is_known = true;
    }
    return is_known;
}

static void note(struct texts *list, const struct proxy_steps *s, enum proxy_need need, const char *before,
                 const char *after) {
    struct buf names = {0};
    proxy_steps_name(s, need, SIZE_MAX, &names);
    if (names.len) plan_note(list, "%s: %s. %s", before, buf_cstr(&names), after);
    buf_deinit(&names);
}

static bool has_two_passwords(const struct deployment *d) {
    for (enum process_kind kind = 0; kind < PROCESS_KINDS; kind++)
        if (d->passwords[kind].count > 1) return true;
    return false;
}

void local_proxies_compare(struct apply *a, bool refuses_more) {
    struct proxy_steps s = {.ctl = a->c};
    if (!refuses_more && !has_two_passwords(a->d)) return;
    bool is_known = false, is_guarded = refuses_more && !a->options.force;
    CTL_WAIT(w, &a->link, TELL_MS) {
        proxy_steps_deinit(&s);
        is_known = survey(a, &s);
        if (!is_guarded || s.titles[PROXY_REFUSED_PASSWORD].count == 0) break;
    }
    if (!is_known)
        plan_note(&a->notices, "The sentinels do not list the proxies. Give the new password to each proxy "
                               "that the file lacks.");
    note(&a->notices, &s, PROXY_OLDER_PASSWORD, "Local proxies that still use the older password",
         "After this run, copy the password file there, and run 'torc-ctl attach' again.");
    note(&a->notices, &s, PROXY_REFUSED_LOGIN,
         "Local proxies of an older release that have logged in with a password that the file lacks",
         proxy_steps_fix(PROXY_REFUSED_LOGIN));
    if (is_guarded)
        note(&a->obstacles, &s, PROXY_REFUSED_PASSWORD, "This would lock out local proxies",
             "If they have an old password, keep it as the first line of the password file, and apply that. "
             "Then copy the file there, and run 'torc-ctl attach'. To lock them out until that step, add "
             "--force.");
    else
        note(&a->notices, &s, PROXY_REFUSED_PASSWORD, "Local proxies whose password the file lacks",
             "After this run, copy the password file there, and run 'torc-ctl attach' again.");
    proxy_steps_deinit(&s);
}
