/* The view has no rights of its own. A login starts a collector with the user's name and password, and
 * succeeds if the program and the servers accept them.
 *
 *      /login, /data ─► viewer ─► wait for its collector, at most WAIT_US ─► respond
 *
 * Other web sites in the same browser are kept out in three ways. The Host header must be an IP address or
 * one of view-hosts, so a foreign name that resolves to this machine gets nothing. A POST must come from the
 * page's own origin. The cookie is SameSite and HttpOnly. */
#include "common/view/live_view.h"
#include "common/base/mem.h"
#include "common/http/http.h"
#include "common/view/assets.h"
#include "common/view/login_limit.h"
#include "common/view/overview.h"
#include "common/view/viewers.h"
#include <stdio.h>

#define WAIT_US           4000000
#define DATA_WAIT_US      1500000 /* after that, an overview is sent without the processes that are slow */
#define WAITING_TICK_US   20000
#define IDLE_TICK_US      1000000
#define DATA_PER_SECOND   30
#define LOGINS_PER_SECOND 10
#define PAGES_PER_SECOND  50
#define NAME_LOGGED_MAX   64

#define CONTENT_POLICY                                                                                       \
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "          \
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"

struct live_view {
    struct live_view_parts parts;
    struct http_server *http;
    struct viewers viewers;
    struct login_limit limit;
    struct link waiting; /* of struct waiting_request */
    struct io_timer tick;
    char cookie_name[24]; /* it has the port, because browsers send a host's cookies to all of its ports */
    bool started;
};

struct waiting_request {
    struct link link;
    struct http_request *request;
    struct viewer *viewer;
    int64_t since_us;
    bool logs_in;
};

static const struct resp_credentials no_login;

static int64_t now_of(const struct live_view *view) {
    return io_now_us(view->parts.io);
}

/* --- checks of every request --- */

static bool is_own_host(const struct live_view *view, struct slice header) {
    char text[LOOKUP_HOST_MAX + 8], *host = text;
    struct io_addr addr;
    if (header.len == 0 || header.len >= sizeof(text)) return false;
    snprintf(text, sizeof(text), "%.*s", (int)header.len, header.ptr);
    host += text[0] == '[';
    host[strcspn(host, text[0] == '[' ? "]" : ":")] = '\0';
    for (int i = 0; i < view->parts.options->hosts.count; i++)
        if (strcasecmp(host, view->parts.options->hosts.item[i]) == 0) return true;
    return strpbrk(host, "*/") == NULL && io_addr_parse(&addr, host, 1);
}

/* Adds the headers that every response has. Returns false after refusing the request. */
static bool admit(const struct live_view *view, struct http_request *request) {
    http_add_header(request, "Content-Security-Policy", CONTENT_POLICY);
    http_add_header(request, "Cross-Origin-Resource-Policy", "same-origin");
    http_add_header(request, "Referrer-Policy", "same-origin");
    if (is_own_host(view, http_header(request, "Host"))) return true;
    http_respond_text(request, 403,
                      "This host name is not allowed. Use the IP address, or add the name to view-hosts.");
    return false;
}

/* A browser names the origin of every POST. The scheme may differ, behind a reverse proxy that ends TLS. */
static bool admit_post(const struct live_view *view, struct http_request *request) {
    if (!admit(view, request)) return false;
    struct slice origin = http_header(request, "Origin"), host = http_header(request, "Host");
    if (origin.ptr == NULL) return true;
    const char *at = memmem(origin.ptr, origin.len, "://", 3);
    if (at && slice_eq((struct slice){at + 3, origin.len - (size_t)(at + 3 - origin.ptr)}, host)) return true;
    http_respond_text(request, 403, "The request comes from another web site.");
    return false;
}

/* The collector connects from this machine, so the program cannot apply protected-mode itself. */
static bool refuse_protected(const struct live_view *view, struct http_request *request) {
    if (!*view->parts.protected_mode || view->parts.needs_login(view->parts.owner) ||
        io_addr_is_loopback(http_peer(request)))
        return false;
    http_respond_text(
        request, 403,
        "In protected mode, only this machine may connect. Set a password for the default user.");
    return true;
}

/* --- cookies --- */

static struct slice token_of(const struct live_view *view, const struct http_request *request) {
    struct slice cookies = http_header(request, "Cookie");
    size_t len = strlen(view->cookie_name);
    const char *at = cookies.len ? memmem(cookies.ptr, cookies.len, view->cookie_name, len) : NULL;
    if (at == NULL || (size_t)(cookies.ptr + cookies.len - at) < len + VIEWER_TOKEN_LEN) return SLICE("");
    return (struct slice){at + len, VIEWER_TOKEN_LEN};
}

static void set_cookie(const struct live_view *view, struct http_request *request, const char *token) {
    char line[160];
    snprintf(line, sizeof(line), "%s%s; HttpOnly; SameSite=Strict%s%s", view->cookie_name, token,
             http_is_tls(request) ? "; Secure" : "", token[0] ? "" : "; Max-Age=0");
    http_add_header(request, "Set-Cookie", line);
}

/* --- responses that wait for a collector --- */

static void ask_for_login(const struct live_view *view, struct http_request *request, const char *why) {
    struct json j = {0};
    json_open(&j, NULL, '{');
    json_string(&j, "kind", view->parts.is_sentinel ? "sentinel" : "server");
    json_string(&j, "error", why);
    json_close(&j, '}');
    http_respond(request, 401, "application/json", buf_slice(&j.text));
    buf_deinit(&j.text);
}

/* Where no password is needed, any login succeeds, so having one proves nothing. */
static void hide_keys_if_open(const struct live_view *view, struct overview *o) {
    static const char note[] =
        "Key names are shown only where a password is needed, or with view-key-names yes.";
    if (view->parts.options->key_names || view->parts.needs_login(view->parts.owner)) return;
    o->hot.count = o->big.count = o->slow.count = 0;
    o->hot.note = o->big.note = o->slow.note = note;
}

static void send_overview(const struct live_view *view, struct http_request *request,
                          const struct viewer *viewer) {
    struct overview o;
    struct json j = {0};
    overview_init(&o, viewer->collector);
    hide_keys_if_open(view, &o);
    json_open(&j, NULL, '{');
    json_bool(&j, "logged_in", viewer->login.password != NULL);
    overview_json(&o, &j);
    json_close(&j, '}');
    http_respond(request, 200, "application/json", buf_slice(&j.text));
    buf_deinit(&j.text);
    overview_deinit(&o);
}

static void log_login(const struct live_view *view, const struct waiting_request *w, enum log_level level,
                      const char *outcome) {
    char peer[IO_ADDR_TEXT_MAX];
    struct buf name = {0};
    const char *user = w->viewer->login.user ? w->viewer->login.user : "default";
    buf_append_quoted(&name, user, strnlen(user, NAME_LOGGED_MAX));
    log_at(view->parts.log, level, "Live view: the login of user %s from %s %s", buf_cstr(&name),
           io_addr_host(http_peer(w->request), peer), outcome);
    buf_deinit(&name);
}

static void finish_login(struct live_view *view, const struct waiting_request *w,
                         enum collector_login login) {
    if (login != LOGIN_ACCEPTED) {
        log_login(view, w, LOG_LEVEL_WARNING, "has failed");
        ask_for_login(
            view, w->request,
            login == LOGIN_REJECTED_BY_SENTINEL
                ? "The sentinel rejects this login. If it has a password of its own, enter that too."
                : "The user or password is wrong.");
        return;
    }
    const char *token = viewer_issue_token(w->viewer);
    if (token == NULL) {
        http_respond_text(w->request, 503, "The system gives no random numbers.");
        return;
    }
    log_login(view, w, LOG_LEVEL_NOTICE, "has succeeded");
    login_limit_succeed(&view->limit, http_peer(w->request), now_of(view));
    set_cookie(view, w->request, token);
    http_respond_text(w->request, 200, "ok");
}

/* Returns false if the request has to wait. */
static bool try_to_respond(struct live_view *view, const struct waiting_request *w) {
    struct collector *c = w->viewer->collector;
    int64_t waited_us = now_of(view) - w->since_us;
    if (!w->viewer->ended) collector_watch(c);
    enum collector_login login = w->viewer->ended ? LOGIN_PENDING : collector_login(c);
    if (login == LOGIN_PENDING && waited_us < WAIT_US && !w->viewer->ended) return false;
    if (login == LOGIN_PENDING)
        http_respond_text(
            w->request, 503,
            "The view cannot connect to its own process as a client. CLIENT PAUSE may be holding all "
            "commands, or maxclients may be reached. The view resumes when that ends.");
    else if (w->logs_in)
        finish_login(view, w, login);
    else if (login != LOGIN_ACCEPTED)
        ask_for_login(view, w->request, w->viewer->login.password ? "The login is no longer valid." : "");
    else if (collector_is_ready(c) || waited_us >= DATA_WAIT_US)
        send_overview(view, w->request, w->viewer);
    else
        return false;
    return true;
}

static void serve_waiting(struct live_view *view) {
    LIST_EACH(struct waiting_request, w, &view->waiting, link) {
        if (!try_to_respond(view, w)) continue;
        w->viewer->waiting--;
        list_remove(&w->link);
        mem_free(w);
    }
    viewers_sweep(&view->viewers);
    io_timer_set(view->parts.io, &view->tick,
                 now_of(view) + (list_empty(&view->waiting) ? IDLE_TICK_US : WAITING_TICK_US));
}

static void on_tick(struct io_timer *timer) {
    struct live_view *view = LIST_OWNER(timer, struct live_view, tick);
    if (!view->started && !view->parts.needs_login(view->parts.owner))
        viewers_get(&view->viewers, &no_login, &no_login);
    view->started = true;
    serve_waiting(view);
}

static void wait_for(struct live_view *view, struct http_request *request, struct viewer *viewer,
                     bool logs_in) {
    if (viewer == NULL) {
        http_respond_text(request, 503, "Too many users are logged in. Try again after one has logged out.");
        return;
    }
    struct waiting_request *w = mem_alloc(sizeof(*w));
    *w = (struct waiting_request){
        .request = request, .viewer = viewer, .since_us = now_of(view), .logs_in = logs_in};
    viewer->waiting++;
    viewer->used_us = w->since_us;
    list_init(&w->link);
    list_append(&view->waiting, &w->link);
    serve_waiting(view);
}

/* --- handlers --- */

static void get_data(void *owner, struct http_request *request) {
    struct live_view *view = owner;
    if (!admit(view, request) || refuse_protected(view, request)) return;
    struct viewer *viewer = viewers_find(&view->viewers, token_of(view, request));
    if (viewer == NULL && view->parts.needs_login(view->parts.owner))
        ask_for_login(view, request, token_of(view, request).len ? "The session has ended." : "");
    else
        wait_for(view, request, viewer ? viewer : viewers_get(&view->viewers, &no_login, &no_login), false);
}

/* The field's value, which lives in `value`, or NULL if it is missing or empty. */
static char *field_of(const struct http_request *request, const char *name, struct buf *value) {
    http_form_field(http_body(request), name, value);
    return buf_cstr(value)[0] ? value->ptr : NULL;
}

static void post_login(void *owner, struct http_request *request) {
    struct live_view *view = owner;
    struct buf fields[4] = {0};
    char none[] = "";
    if (!admit_post(view, request) || refuse_protected(view, request)) return;
    if (!login_limit_try(&view->limit, http_peer(request), now_of(view))) {
        http_respond_text(request, 429, "Too many logins have failed. Try again in a minute.");
        return;
    }
    struct resp_credentials login = {field_of(request, "user", &fields[0]),
                                     field_of(request, "password", &fields[1])};
    struct resp_credentials sentinel_login = {field_of(request, "sentinel-user", &fields[2]),
                                              field_of(request, "sentinel-password", &fields[3])};
    if (login.password == NULL) login.password = none;
    wait_for(view, request, viewers_get(&view->viewers, &login, &sentinel_login), true);
    for (size_t i = 0; i < sizeof(fields) / sizeof(fields[0]); i++)
        buf_deinit(&fields[i]);
}

static void post_logout(void *owner, struct http_request *request) {
    struct live_view *view = owner;
    if (!admit_post(view, request)) return;
    struct viewer *viewer = viewers_find(&view->viewers, token_of(view, request));
    if (viewer) viewer_revoke_token(viewer, token_of(view, request));
    set_cookie(view, request, "");
    http_respond_text(request, 200, "ok");
}

static void get_page(void *owner, struct http_request *request) {
    if (admit(owner, request)) http_respond(request, 200, "text/html; charset=utf-8", asset_page);
}

static void get_style(void *owner, struct http_request *request) {
    if (admit(owner, request)) http_respond(request, 200, "text/css; charset=utf-8", asset_style);
}

static void get_script(void *owner, struct http_request *request) {
    if (admit(owner, request)) http_respond(request, 200, "text/javascript; charset=utf-8", asset_script);
}

static void get_icon(void *owner, struct http_request *request) {
    if (admit(owner, request)) http_respond(request, 200, "image/svg+xml", asset_icon);
}

/* --- life --- */

/* Prefers a listener without TLS, which needs no client certificate. */
static void locate_self(void *owner, unsigned attempt, struct poller_address *out) {
    const struct live_view *view = owner;
    const struct listener *best = NULL;
    struct io_addr addr;
    LISTENERS_FOR(l, view->parts.listeners) {
        if (best == NULL || (best->is_tls && !l->is_tls)) best = l;
    }
    if (best == NULL || !io_listener_local(&best->socket, &addr)) return;
    *out = (struct poller_address){.port = io_addr_port(&addr), .tls = best->is_tls ? view->parts.tls : NULL};
    io_addr_host(&addr, out->host);
    if (strcmp(out->host, "0.0.0.0") == 0) snprintf(out->host, sizeof(out->host), "127.0.0.1");
    if (strcmp(out->host, "::") == 0) snprintf(out->host, sizeof(out->host), "::1");
}

struct live_view *live_view_create(const struct live_view_parts *parts, bool *ok) {
    static const struct http_route routes[] = {
        {.path = "/", .handle = get_page, .per_second = PAGES_PER_SECOND},
        {.path = "/view.css", .handle = get_style, .per_second = PAGES_PER_SECOND},
        {.path = "/view.js", .handle = get_script, .per_second = PAGES_PER_SECOND},
        {.path = "/icon.svg", .handle = get_icon, .per_second = PAGES_PER_SECOND},
        {.path = "/data", .handle = get_data, .per_second = DATA_PER_SECOND},
        {.path = "/login", .handle = post_login, .post = true, .per_second = LOGINS_PER_SECOND},
        {.path = "/logout", .handle = post_logout, .post = true},
        {0},
    };
    const struct live_view_options *options = parts->options;
    *ok = true;
    if (options->port == 0) return NULL;
    struct live_view *view = mem_zalloc(sizeof(*view));
    view->parts = *parts;
    snprintf(view->cookie_name, sizeof(view->cookie_name), "torc-view-%d=", options->port);
    list_init(&view->waiting);
    viewers_init(&view->viewers,
                 &(struct collector_config){.io = parts->io,
                                            .is_sentinel = parts->is_sentinel,
                                            .locate = locate_self,
                                            .owner = view,
                                            .member_tls = parts->members_use_tls ? parts->tls : NULL});
    io_timer_init(&view->tick, on_tick);
    io_timer_set(parts->io, &view->tick, now_of(view));
    view->http = http_server_create(&(struct http_config){.io = parts->io,
                                                          .log = parts->log,
                                                          .bind = &options->bind,
                                                          .port = options->port,
                                                          .tls = options->tls ? parts->tls : NULL,
                                                          .routes = routes,
                                                          .not_found = "The live view is at /.\n",
                                                          .owner = view},
                                    ok);
    if (*ok)
        log_notice(parts->log, "Serving the live view over %s on port %d", options->tls ? "HTTPS" : "HTTP",
                   options->port);
    else
        log_warning(parts->log, "Cannot open view-port %d", options->port);
    return view;
}

void live_view_close(struct live_view *view) {
    if (view == NULL) return;
    http_server_close(view->http);
    LIST_FOR(at, next, &view->viewers.all) {
        viewer_end(LIST_OWNER(at, struct viewer, link));
    }
    serve_waiting(view);
    io_timer_cancel(view->parts.io, &view->tick);
}

bool live_view_drained(struct live_view *view) {
    if (view == NULL) return true;
    viewers_sweep(&view->viewers);
    return list_empty(&view->viewers.all) && http_server_drained(view->http);
}

void live_view_destroy(struct live_view **view) {
    if (*view == NULL) return;
    http_server_destroy(&(*view)->http);
    mem_free(*view);
    *view = NULL;
}
