/* What all commands share. With --json, standard output holds only JSON, so sentences go to standard error.
 */
#include "ctl/core/ctl.h"
#include "common/base/json.h"
#include "common/base/spelling.h"
#include "common/conf/conf_password.h"
#include "common/conf/conf_posix.h"
#include "common/metrics/info_text.h"
#include "common/record/record.h"
#include "common/slots/slot_map.h"
#include "ctl/core/advice.h"
#include <stdio.h>

#define SKIP_AFTER_MS 1000 /* a sentinel that takes longer is skipped, if another one answers */

int ctl_fail(const char *what, const char *why) {
    struct buf text = {0};
    buf_append_str(&text, why);
    fprintf(stderr, "torc-ctl: %s: %s\n", what, advice_complete(&text));
    buf_deinit(&text);
    return 1;
}

bool ctl_next_item(const char **rest, char *out, size_t size) {
    size_t len = strcspn(*rest, ",");
    if (len == 0) return false;
    snprintf(out, size, "%.*s", (int)len, *rest);
    *rest += len + ((*rest)[len] == ',');
    return true;
}

bool ctl_is_list(const char *list) {
    return list[0] != '\0' && list[0] != ',' && strstr(list, ",,") == NULL;
}

/* A sentinel gets a new id when it loses its folder. The user may lack the right to ask. */
static bool has_other_id(struct ctl_link *l, const char *id) {
    const struct buf *reply = ctl_command(l, "SENTINEL", "MYID", NULL);
    return !ctl_reply_contains(reply, id) && !ctl_is_error(reply, ERROR_NOPERM);
}

/* Empty if the sentinel has none. */
static struct record fetch_record(struct ctl_link *l) {
    struct slice reply = ctl_reply_bytes(ctl_command(l, "SENTINEL", "RECORD", NULL));
    struct record r = {0};
    struct buf ignored = {0};
    struct resp_token token;
    const char *at = reply.ptr;
    if (resp_token_next(&at, reply.ptr + reply.len, &token)) record_parse(&r, token.text, &ignored);
    buf_deinit(&ignored);
    return r;
}

/* Another deployment may have taken the addresses of one that is down. */
static bool reach_own_sentinel(struct ctl *c, const char *at, int64_t timeout_ms) {
    if (!ctl_link_reach(&c->link, at, timeout_ms)) return false;
    if (c->deployment_id == 0) return true;
    struct record r = fetch_record(&c->link);
    bool is_own = r.deployment == 0 || r.deployment == c->deployment_id;
    record_deinit(&r);
    if (is_own) return true;
    snprintf(c->link.why, sizeof(c->link.why), "the one at %.60s belongs to another deployment than %s", at,
             c->attachment ? "the local proxy. To change to it, run 'torc-ctl detach', and attach again"
                           : "this file's folder does");
    return false;
}

/* The connected sentinel may be at a standby site. If the deployment has one, tries to connect to a voter. */
static bool connect_to_main_site(struct ctl_link *l, int64_t timeout_ms) {
    struct record r = fetch_record(l);
    bool reached = false;
    for (unsigned i = 0; r.standby[0] && !reached && i < r.sentinel_count; i++) {
        const struct record_sentinel *s = &r.sentinels[i];
        reached = ctl_link_reach(l, ADDRESS_OF(s).text, timeout_ms) && !has_other_id(l, s->id);
    }
    record_deinit(&r);
    return reached;
}

/* Connects to the first sentinel that has a majority, or else to the first that answers.
 * Sets *slow if a sentinel was skipped for lack of an answer. */
static bool connect_within(struct ctl *c, int64_t timeout_ms, bool *slow) {
    const char *rest = c->sentinels;
    char at[ADDRESS_MAX], fallback[sizeof(at)] = "", rejected[sizeof(c->link.why)] = "";
    bool has_voters = false;
    c->lacks_majority = false;
    while (ctl_next_item(&rest, at, sizeof(at))) {
        if (reach_own_sentinel(c, at, timeout_ms)) {
            struct slice info = ctl_reply_bytes(ctl_command(&c->link, "INFO", "sentinel", NULL));
            if (!info_text_is(info, "sentinel_majority", "lost")) return true;
            has_voters |= info_text_int(info, "sentinel_members") > 1;
            if (fallback[0] == '\0') memcpy(fallback, at, sizeof(at));
        }
        if (c->link.login_rejected) memcpy(rejected, c->link.why, sizeof(rejected));
        *slow |= c->link.timed_out;
    }
    if (fallback[0]) {
        if (!ctl_link_reach(&c->link, fallback, timeout_ms)) return false;
        if (connect_to_main_site(&c->link, timeout_ms)) return true;
        c->lacks_majority = has_voters;
        return ctl_link_reach(&c->link, fallback, timeout_ms);
    }
    if (rejected[0] == '\0') return false;
    snprintf(c->link.why, sizeof(c->link.why), "%.170s (-a, --user)", rejected);
    c->link.login_rejected = true;
    return false;
}

bool ctl_connect_sentinel(struct ctl *c) {
    bool slow = false;
    char at[ADDRESS_MAX];
    struct address address;
    for (const char *rest = c->sentinels; ctl_next_item(&rest, at, sizeof(at));)
        if (address_parse(&address, at)) roll_call_add(c->link.roll_call, address);
    if (connect_within(c, SKIP_AFTER_MS, &slow)) return true;
    return slow && !c->link.login_rejected && connect_within(c, CTL_GIVE_UP_MS, &slow);
}

int ctl_no_sentinel(const struct ctl *c) {
    if (c->link.login_rejected) return ctl_fail("cannot log in", c->link.why);
    fprintf(stderr, "torc-ctl: no sentinel answers: %s (tried %s; -s names others%s)\n", c->link.why,
            c->sentinels, c->takes_server ? ", and --server a server without sentinels" : "");
    return 1;
}

void ctl_server_link_init(const struct ctl *c, struct ctl_link *l) {
    ctl_link_init_like(l, &c->link);
    if (c->server_login.password) l->login = c->server_login;
}

bool ctl_error(struct ctl *c, const char *format, ...) {
    va_list args;
    va_start(args, format);
    if (c->error[0] == '\0') vsnprintf(c->error, sizeof(c->error), format, args);
    va_end(args);
    return false;
}

void ctl_say(const struct ctl *c, const char *format, ...) {
    FILE *out = c->json ? stderr : stdout;
    struct buf text = {0};
    va_list args;
    if (c->is_quiet) return;
    va_start(args, format);
    buf_vprintf(&text, format, args);
    va_end(args);
    fputs(advice_complete(&text), out);
    buf_deinit(&text);
    fflush(out);
}

bool ctl_confirm(const struct ctl *c) {
    char answer[8] = "";
    if (c->dry_run) {
        ctl_say(c, "This is a dry run; nothing was changed.\n");
        return false;
    }
    if (c->yes) return true;
    ctl_say(c, "Continue? [y/N] ");
    bool answered = fgets(answer, sizeof(answer), stdin) != NULL;
    if (answered && (answer[0] == 'y' || answer[0] == 'Y')) return true;
    ctl_say(c, answered ? "Nothing was changed.\n"
                        : "\nThe input has ended, so nothing was changed; --yes skips the question.\n");
    return false;
}

int ctl_declined(const struct ctl *c) {
    return !c->dry_run;
}

bool ctl_send_with_address(struct ctl *c, const char *word, const char *group, const char *at,
                           const char *more) {
    char digits[8];
    struct address parsed;
    if (!address_parse(&parsed, at)) {
        snprintf(c->link.why, sizeof(c->link.why), "'%.100s' is not host:port", at);
        return false;
    }
    snprintf(digits, sizeof(digits), "%u", parsed.port);
    return ctl_is_ok(&c->link,
                     ctl_command(&c->link, "SENTINEL", word, group, parsed.host, digits, more, NULL));
}

void ctl_print_event(const char *event, const char *text) {
    struct json j = {0};
    json_open(&j, NULL, '{');
    json_string(&j, "event", event);
    if (text) {
        struct buf copy = {0};
        buf_append_str(&copy, text);
        json_string(&j, "text", advice_complete(&copy));
        buf_deinit(&copy);
    }
    json_close(&j, '}');
    json_print(&j);
}

int ctl_done(struct ctl *c, const char *sentence) {
    if (c->is_step) return 0;
    bool is_proved = c->before_done == NULL || c->before_done(c);
    c->before_done = NULL;
    if (!is_proved) return 1;
    ctl_say(c, "%s\n", sentence);
    if (c->json) ctl_print_event("done", NULL);
    return 0;
}

int ctl_report(struct ctl *c, const char *what, const struct buf *reply) {
    if (!ctl_is_ok(&c->link, reply)) return ctl_fail(what, c->link.why);
    return ctl_done(c, "Done.");
}

static const struct ctl_option *find_option(const struct ctl_option *options, const char *word) {
    for (; options->name; options++)
        if (strcmp(options->name, word) == 0) return options;
    return NULL;
}

int ctl_take_option(const struct ctl_option *options, int count, char **words) {
    const struct ctl_option *option = find_option(options, words[0]);
    if (option == NULL || (option->value && count < 2)) return 0;
    if (option->value)
        *option->value = words[1];
    else
        *option->flag = true;
    return option->value ? 2 : 1;
}

bool ctl_read_password(const char *path, struct buf *storage, struct resp_credentials *login) {
    struct conf_error err;
    if (path == NULL) return true;
    if (!conf_password_read(&conf_posix_files, path, storage, &err)) {
        fprintf(stderr, "torc-ctl: %s\n", err.text);
        return false;
    }
    (void)buf_cstr(storage);
    login->password = storage->ptr;
    return true;
}

static void suggest_option(const struct ctl_option *options, const char *word) {
    static const char *const common[] = {"--json", "--yes", "--dry-run", "--help", "--server", NULL};
    struct spelling nearest = {.typed = slice_of(word)};
    for (; options->name; options++)
        spelling_consider(&nearest, options->name);
    for (const char *const *name = common; *name; name++)
        spelling_consider(&nearest, *name);
    if (nearest.suggestion && strcmp(nearest.suggestion, word) != 0)
        fprintf(stderr, "Did you mean '%s'?\n", nearest.suggestion);
}

bool ctl_take_options(const struct ctl_option *options, int *count, char **words) {
    int kept = 0;
    uint64_t given = 0; /* a bit for each option with a value */
    for (int i = 0; i < *count;) {
        const struct ctl_option *option = find_option(options, words[i]);
        uint64_t bit = option && option->value ? UINT64_C(1) << (option - options) : 0;
        if (given & bit) {
            ctl_fail(words[i], "it is given twice");
            return false;
        }
        given |= bit;
        int taken = ctl_take_option(options, *count - i, words + i);
        if (taken == 0 && strncmp(words[i], "--", 2) == 0) {
            words[i][strcspn(words[i], "=")] = '\0'; /* the rest may be a password */
            option = find_option(options, words[i]);
            ctl_fail(words[i], !option         ? "the command has no such option"
                               : option->value ? "it needs a value, after a space"
                                               : "it takes no value");
            suggest_option(options, words[i]);
            return false;
        }
        if (taken == 0) words[kept++] = words[i++];
        i += taken;
    }
    *count = kept;
    return true;
}
