/* `torc-ctl top`: the live view in a terminal, from the collector that the browser's view uses too.
 *
 * On a terminal it draws over a screen of its own until q is pressed. Otherwise, and with --json, it prints
 * one overview, or as many as --count says. */
#include "common/base/num.h"
#include "common/base/terminal.h"
#include "common/metrics/info_text.h"
#include "ctl/commands/commands.h"
#include "ctl/core/dashboard.h"
#include <langinfo.h>
#include <locale.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <termios.h>
#include <unistd.h>

#define TURN_US       50000
#define FIRST_WAIT_US 8000000
#define KIND_WAIT_MS  2000
#define ENTER_SCREEN  "\033[?1049h\033[?25l" /* the alternate screen, without a cursor */
#define LEAVE_SCREEN  "\033[?25h\033[?1049l"

struct top {
    struct ctl *ctl;
    struct collector *collector;
    bool is_interactive, reads_keys;
    struct termios saved_mode;
};

static volatile sig_atomic_t interrupted, resized;

static void on_signal(int number) {
    if (number == SIGWINCH)
        resized = 1;
    else
        interrupted = 1;
}

/* Begins with the process that has just answered, and then tries the sentinels in turn. */
static void locate(void *owner, unsigned attempt, struct poller_address *out) {
    struct ctl *c = owner;
    char at[ADDRESS_MAX] = "";
    const char *rest = c->server ? c->server : c->sentinels, *all = rest;
    *out = (struct poller_address){.port = io_addr_port(&c->link.conn.addr),
                                   .tls = c->link.use_tls ? &c->link.tls : NULL};
    snprintf(out->host, sizeof(out->host), "%s", c->link.conn.host);
    for (unsigned i = 0; i < attempt; i++)
        if (!ctl_next_item(&rest, at, sizeof(at))) rest = all;
    if (attempt) (void)slot_map_parse_address(slice_of(at), out->host, &out->port);
}

/* --- the terminal --- */

/* Ctrl-Z is turned off, because it would leave the shell with this mode and screen. */
static void enter_screen(struct top *t) {
    t->reads_keys = tcgetattr(STDIN_FILENO, &t->saved_mode) == 0;
    struct termios mode = t->saved_mode;
    mode.c_lflag &= ~(tcflag_t)(ICANON | ECHO);
    mode.c_cc[VMIN] = mode.c_cc[VTIME] = 0;
    mode.c_cc[VSUSP] = mode.c_cc[VQUIT] = _POSIX_VDISABLE;
    if (t->reads_keys) tcsetattr(STDIN_FILENO, TCSANOW, &mode);
    terminal_control(ENTER_SCREEN);
}

static void leave_screen(const struct top *t) {
    terminal_control(LEAVE_SCREEN);
    if (t->reads_keys) tcsetattr(STDIN_FILENO, TCSAFLUSH, &t->saved_mode);
}

static bool wants_to_quit(const struct top *t) {
    char key = 0;
    return interrupted || ferror(stdout) ||
           (t->reads_keys && read(STDIN_FILENO, &key, 1) == 1 && (key == 'q' || key == 'Q'));
}

static void print_text(const struct top *t, const struct overview *o) {
    struct dashboard_style style = {.unicode = strcmp(nl_langinfo(CODESET), "UTF-8") == 0};
    struct winsize size = {0};
    struct buf text = {0};
    if (t->is_interactive) {
        (void)ioctl(STDOUT_FILENO, TIOCGWINSZ, &size);
        style.columns = size.ws_col ? size.ws_col : 80;
        style.rows = size.ws_row > 1 ? size.ws_row - 1U : 23;
        style.colours = getenv("NO_COLOR") == NULL;
        buf_append_str(&text, style.colours ? "\033[H" : "\033[H\033[J");
    }
    dashboard_print(o, &style, &text);
    buf_append_str(&text, t->is_interactive ? "\033[J" : "\n");
    terminal_control(buf_cstr(&text)); /* the dashboard has escaped each line */
    buf_deinit(&text);
}

static void show(const struct top *t) {
    struct overview o;
    struct json j = {0};
    overview_init(&o, t->collector);
    if (t->ctl->json) {
        json_open(&j, NULL, '{');
        json_string(&j, "event", "overview");
        overview_json(&o, &j);
        json_close(&j, '}');
        json_print(&j);
    } else {
        print_text(t, &o);
    }
    fflush(stdout);
    overview_deinit(&o);
}

/* --- the loop --- */

/* Returns false once the login is rejected. */
static bool turn(const struct top *t) {
    collector_watch(t->collector);
    io_turn(t->ctl->link.io, TURN_US);
    return collector_login(t->collector) <= LOGIN_ACCEPTED;
}

/* A rate needs two replies, so a single overview waits for the trend's second point. */
static bool wait_for_figures(const struct top *t) {
    int64_t until_us = io_now_us(t->ctl->link.io) + FIRST_WAIT_US + t->collector->interval_us;
    const struct collector *c = t->collector;
    while (!interrupted && io_now_us(t->ctl->link.io) < until_us) {
        if (!turn(t)) return false;
        if (collector_is_ready(c) && (t->is_interactive || c->points >= 2 || c->server_count == 0)) break;
    }
    return true;
}

/* `count` 0: until it is interrupted. Returns false once the login is rejected. */
static bool show_repeatedly(const struct top *t, uint64_t count) {
    int64_t due_us = 0;
    for (uint64_t shown = 0; !wants_to_quit(t) && (count == 0 || shown < count);) {
        if (!turn(t)) return false;
        int64_t now_us = io_now_us(t->ctl->link.io);
        if (now_us < due_us && !(resized && t->is_interactive)) continue;
        resized = 0;
        due_us = now_us + t->collector->interval_us;
        show(t);
        shown++;
    }
    return true;
}

static int run(struct top *t, uint64_t count) {
    bool accepted = wait_for_figures(t);
    if (accepted) {
        if (t->is_interactive) enter_screen(t);
        accepted = show_repeatedly(t, count);
        if (t->is_interactive) leave_screen(t);
    }
    if (accepted) return count && interrupted ? ctl_fail("top", "it was interrupted") : 0;
    return ctl_fail("cannot log in", collector_login(t->collector) == LOGIN_REJECTED_BY_SENTINEL
                                         ? "the sentinel rejects the login (-a, --user)"
                                         : "the servers reject the login (--server-password, --server-user)");
}

/* Returns what to do if `link` leads to another kind of program than the option names, or else NULL. */
static const char *wrong_kind(struct ctl_link *link, bool wants_sentinel) {
    struct slice info = ctl_reply_bytes(ctl_command(link, "INFO", "server", NULL));
    if (!info_text_has(info, "redis_mode")) return NULL; /* the overview shows the refusal */
    if (info_text_is(info, "torc_role", "proxy"))
        return "this is a proxy; name its sentinels with -s, or one of its servers with --server";
    if (info_text_is(info, "redis_mode", "sentinel") == wants_sentinel) return NULL;
    return wants_sentinel ? "this is a server; name it with --server" : "this is a sentinel; name it with -s";
}

static const char *wrong_kind_of_source(struct ctl *c) {
    if (!c->server) return wrong_kind(&c->link, true);
    struct ctl_link link;
    ctl_server_link_init(c, &link);
    const char *advice = ctl_link_reach(&link, c->server, KIND_WAIT_MS) ? wrong_kind(&link, false) : NULL;
    ctl_link_deinit(&link);
    return advice;
}

int ctl_top(struct ctl *c, int count, char **words) {
    char *count_text = NULL;
    uint64_t overviews = 1;
    const struct ctl_option options[] = {{"--count", .value = &count_text}, {0}};
    if (!ctl_take_options(options, &count, words) || count != 0 || c->group) return CTL_USAGE;
    if (count_text && !num_parse_uint64(count_text, strlen(count_text), &overviews)) return CTL_USAGE;
    if (c->server && !ctl_link_open(&c->link, c->server)) return ctl_fail(c->server, c->link.why);
    if (!c->server && !ctl_connect_sentinel(c)) return ctl_no_sentinel(c);
    const char *advice = wrong_kind_of_source(c);
    if (advice) return ctl_fail(c->server ? c->server : c->sentinels, advice);
    resp_client_close(&c->link.conn);
    setlocale(LC_CTYPE, "");
    static const int signals[] = {SIGINT, SIGTERM, SIGHUP, SIGWINCH};
    for (size_t i = 0; i < sizeof(signals) / sizeof(signals[0]); i++)
        signal(signals[i], on_signal);
    struct top t = {.ctl = c, .is_interactive = isatty(STDOUT_FILENO) && !c->json && count_text == NULL};
    t.collector = collector_create(&(struct collector_config){
        .io = c->link.io,
        .is_sentinel = c->server == NULL,
        .locate = locate,
        .owner = c,
        .member_tls = c->link.use_tls ? &c->link.tls : NULL,
        .server_login = c->server_login.password ? &c->server_login : &c->link.login,
        .sentinel_login = &c->link.login});
    int code = run(&t, t.is_interactive ? 0 : overviews);
    collector_close(t.collector);
    while (!collector_is_drained(t.collector))
        io_turn(c->link.io, TURN_US);
    collector_destroy(&t.collector);
    return code;
}
