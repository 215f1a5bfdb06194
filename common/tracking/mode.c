/* Parses and validates the tracking commands, and writes their replies and the invalidation messages. The
 * error texts are Redis's. See mode.h. */
#include "common/tracking/mode.h"
#include "common/base/mem.h"
#include "common/base/num.h"

#define ERR_SYNTAX "ERR syntax error"
#define OTHER_MODE                                                                                           \
    "mode before disabling tracking for this client, and then re-enabling it with a different mode."

/* --- parsing --- */

static bool read_redirect(struct tracking_request *w, struct slice word,
                          bool (*client_exists)(void *owner, uint64_t id), void *owner,
                          struct resp_writer *reply) {
    int64_t id;
    const char *error = NULL;
    if (w->redirect)
        error = "ERR A client can only redirect to a single other client";
    else if (!num_parse_int64(word.ptr, word.len, &id))
        error = "ERR value is not an integer or out of range";
    else if (id <= 0 || !client_exists(owner, (uint64_t)id))
        error = "ERR The client ID you want redirect to does not exist";
    else
        w->redirect = (uint64_t)id;
    if (error) resp_error(reply, error);
    return error == NULL;
}

static bool read_options(struct tracking_request *w, const struct slice *argv, int argc,
                         bool (*client_exists)(void *owner, uint64_t id), void *owner,
                         struct resp_writer *reply) {
    for (int i = 3; i < argc; i++) {
        bool more = i + 1 < argc;
        if (slice_is(argv[i], "redirect") && more) {
            if (!read_redirect(w, argv[++i], client_exists, owner, reply)) return false;
        } else if (slice_is(argv[i], "bcast")) {
            w->broadcast = true;
        } else if (slice_is(argv[i], "optin")) {
            w->opt_in = true;
        } else if (slice_is(argv[i], "optout")) {
            w->opt_out = true;
        } else if (slice_is(argv[i], "noloop")) {
            w->no_loop = true;
        } else if (slice_is(argv[i], "prefix") && more) {
            w->prefixes[w->prefix_count++] = &argv[++i];
        } else {
            resp_error(reply, ERR_SYNTAX);
            return false;
        }
    }
    return true;
}

/* --- validation --- */

/* Returns the error if the options conflict with each other or with the current mode, else NULL. */
static const char *conflict(const struct tracking_request *w, const struct tracking_mode *now) {
    if (!w->broadcast && w->prefix_count) return "ERR PREFIX option requires BCAST mode to be enabled";
    if (now && now->broadcast != w->broadcast)
        return "ERR You can't switch BCAST mode on/off before disabling tracking "
               "for this client, and then re-enabling it with a different mode.";
    if (w->broadcast && (w->opt_in || w->opt_out))
        return "ERR OPTIN and OPTOUT are not compatible with BCAST";
    if (w->opt_in && w->opt_out) return "ERR You can't specify both OPTIN mode and OPTOUT mode";
    if (now && ((w->opt_in && now->opt_out) || (w->opt_out && now->opt_in)))
        return "ERR You can't switch OPTIN/OPTOUT " OTHER_MODE;
    return NULL;
}

static bool overlap(struct slice a, struct slice b) {
    size_t shared = a.len < b.len ? a.len : b.len;
    return shared == 0 || memcmp(a.ptr, b.ptr, shared) == 0;
}

static void reply_overlap(struct resp_writer *reply, struct slice prefix, const char *which,
                          struct slice other) {
    resp_errorf(
        reply,
        "ERR Prefix '%.*s' overlaps with %s prefix '%.*s'. Prefixes for a single client must not overlap.",
        slice_shown(prefix), prefix.ptr, which, slice_shown(other), other.ptr);
}

/* A client's prefixes must not overlap, so that each key is reported to it once. */
static bool prefixes_are_disjoint(const struct tracking_request *w, const struct tracking_mode *now,
                                  struct resp_writer *reply) {
    for (int i = 0; i < w->prefix_count; i++) {
        struct slice prefix = *w->prefixes[i], known;
        size_t cursor = 0;
        void *ignored;
        while (now && map_next(&now->prefixes, &cursor, &known, &ignored))
            if (overlap(prefix, known)) {
                reply_overlap(reply, prefix, "an existing", known);
                return false;
            }
        for (int k = i + 1; k < w->prefix_count; k++)
            if (overlap(prefix, *w->prefixes[k])) {
                reply_overlap(reply, prefix, "another provided", *w->prefixes[k]);
                return false;
            }
    }
    return true;
}

bool tracking_request_parse(struct tracking_request *w, const struct slice *argv, int argc,
                            const struct tracking_mode *now, bool (*client_exists)(void *owner, uint64_t id),
                            void *owner, struct resp_writer *reply) {
    *w = (struct tracking_request){.prefixes = mem_alloc((size_t)argc * sizeof(*w->prefixes)),
                                   .on = slice_is(argv[2], "on")};
    if (!read_options(w, argv, argc, client_exists, owner, reply)) return false;
    const char *error = w->on ? conflict(w, now) : slice_is(argv[2], "off") ? NULL : ERR_SYNTAX;
    if (error) resp_error(reply, error);
    return error == NULL && (!w->on || prefixes_are_disjoint(w, now, reply));
}

void tracking_request_deinit(struct tracking_request *w) {
    mem_free(w->prefixes);
    w->prefixes = NULL;
}

void tracking_mode_set(struct tracking_mode *m, const struct tracking_request *w) {
    m->redirect = w->redirect;
    m->broadcast = w->broadcast;
    m->opt_in = w->opt_in;
    m->opt_out = w->opt_out;
    m->no_loop = w->no_loop;
    m->broken = false;
}

/* --- CLIENT CACHING and TRACKINGINFO --- */

void tracking_mode_caching(struct tracking_mode *m, struct slice word, struct resp_writer *reply) {
    bool yes = slice_is(word, "yes");
    const char *error = NULL;
    if (m == NULL || !(m->opt_in || m->opt_out))
        error = "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or "
                "OPTOUT mode enabled";
    else if (!yes && !slice_is(word, "no"))
        error = ERR_SYNTAX;
    else if (yes && !m->opt_in)
        error = "ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.";
    else if (!yes && !m->opt_out)
        error = "ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.";
    if (error) {
        resp_error(reply, error);
        return;
    }
    m->caching = true;
    resp_ok(reply);
}

void tracking_mode_info(const struct tracking_mode *m, struct resp_writer *reply) {
    const struct tracking_mode off = {0}, *t = m ? m : &off;
    const struct {
        bool set;
        const char *word;
    } flags[] = {{m == NULL, "off"},
                 {m != NULL, "on"},
                 {t->broadcast, "bcast"},
                 {t->opt_in, "optin"},
                 {t->opt_in && t->caching, "caching-yes"},
                 {t->opt_out, "optout"},
                 {t->opt_out && t->caching, "caching-no"},
                 {t->no_loop, "noloop"},
                 {t->broken, "broken_redirect"}};
    size_t count = 0, cursor = 0;
    for (size_t i = 0; i < sizeof(flags) / sizeof(flags[0]); i++)
        count += flags[i].set;
    resp_map(reply, 3);
    resp_bulk_cstr(reply, "flags");
    resp_set(reply, count);
    for (size_t i = 0; i < sizeof(flags) / sizeof(flags[0]); i++)
        if (flags[i].set) resp_bulk_cstr(reply, flags[i].word);
    resp_bulk_cstr(reply, "redirect");
    resp_int(reply, m ? (int64_t)t->redirect : -1);
    resp_bulk_cstr(reply, "prefixes");
    resp_array(reply, t->prefixes.count);
    struct slice prefix;
    void *ignored;
    while (map_next(&t->prefixes, &cursor, &prefix, &ignored))
        resp_bulk_slice(reply, prefix);
}

/* --- the messages --- */

void tracking_write_head(struct resp_writer *w) {
    if (w->proto > 2) {
        resp_push(w, 2);
        resp_bulk_cstr(w, "invalidate");
    } else {
        resp_array(w, 3);
        resp_bulk_cstr(w, "message");
        resp_bulk_cstr(w, "__redis__:invalidate");
    }
}

void tracking_write_keys(struct resp_writer *w, const struct slice *keys, size_t count) {
    if (keys)
        resp_bulk_array(w, keys, count);
    else
        resp_null(w);
}

void tracking_write_broken(struct resp_writer *w, uint64_t redirect) {
    resp_push(w, 2);
    resp_bulk_cstr(w, "tracking-redir-broken");
    resp_int(w, (int64_t)redirect);
}
