/* A filter has one condition per field, and one more for the field's NOT- form. A repeated filter replaces
 * the earlier one, except that ids add up.
 *
 * The filters are Valkey's. Where Redis 7.2 has the same form, its rules and errors hold: CLIENT LIST ID
 * takes any integer, and a repeated ID of CLIENT KILL replaces the earlier one. */
#include "common/connection/client_filter.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/connection/client_args.h"
#include <stdlib.h>

#define FLAG_LETTERS "OSMPxbtRBdcuAUreTIiEN"
#define CAPA_LETTERS "r"
#define ERR_ID       "ERR client-id should be greater than 0"

static const char *const field_names[FILTER_FIELDS] = {
    [FILTER_ID] = "id",         [FILTER_TYPE] = "type",         [FILTER_USER] = "user",
    [FILTER_ADDR] = "addr",     [FILTER_LADDR] = "laddr",       [FILTER_IP] = "ip",
    [FILTER_NAME] = "name",     [FILTER_LIB_NAME] = "lib-name", [FILTER_LIB_VER] = "lib-ver",
    [FILTER_DB] = "db",         [FILTER_FLAGS] = "flags",       [FILTER_CAPA] = "capa",
    [FILTER_MAXAGE] = "maxage", [FILTER_IDLE] = "idle",
};

static bool has_letters(const char *letters, struct slice wanted) {
    for (size_t i = 0; i < wanted.len; i++)
        if (wanted.ptr[i] == '\0' || strchr(letters, wanted.ptr[i]) == NULL) return false;
    return true;
}

static int compare_ids(const void *a, const void *b) {
    int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;
    return (x > y) - (x < y);
}

/* --- parsing --- */

struct parser {
    struct client_filter *filter;
    const struct client_filter_context *context;
    const struct slice *argv;
    int argc, at;
    bool kills;
    struct resp_writer *reply;
};

/* FILTER_FIELDS if the word names no filter. */
static enum client_field field_named(struct slice word, bool *negated) {
    *negated = word.len > 4 && slice_is((struct slice){word.ptr, 4}, "not-");
    if (*negated) word = (struct slice){word.ptr + 4, word.len - 4};
    for (enum client_field field = 0; field < (*negated ? FILTER_MAXAGE : FILTER_FIELDS); field++)
        if (slice_is(word, field_names[field])) return field;
    return FILTER_FIELDS;
}

static bool is_filter(struct slice word) {
    bool negated;
    return field_named(word, &negated) != FILTER_FIELDS || slice_is(word, "skipme");
}

/* Takes all integers from p->at on. */
static bool parse_ids(struct parser *p, struct client_condition *c, bool negated) {
    int first = p->at;
    bool old_list = !p->kills && !negated && first == 3, old_kill = p->kills && !negated;
    if (c->ids == NULL) c->ids = mem_alloc((size_t)p->argc * sizeof(*c->ids));
    if (old_kill) c->id_count = 0;
    for (int64_t id; p->at < p->argc && num_parse_int64(p->argv[p->at].ptr, p->argv[p->at].len, &id);
         p->at++) {
        if (id < 1 && !old_list) return client_args_fail(p->reply, ERR_ID);
        c->ids[c->id_count++] = id;
    }
    if (old_list && p->at < p->argc && (p->at == first || !is_filter(p->argv[p->at])))
        return client_args_fail(p->reply, "ERR Invalid client ID");
    if (p->at == first) return client_args_fail(p->reply, old_kill ? ERR_ID : CLIENT_ERR_SYNTAX);
    p->filter->only_ids = old_list && p->at == p->argc;
    return true;
}

static bool parse_type(const struct parser *p, struct client_condition *c) {
    if (slice_is(c->text, "normal")) {
        c->number = KIND_NORMAL;
    } else if (slice_is(c->text, "replica") || slice_is(c->text, "slave")) {
        c->number = KIND_REPLICA;
    } else if (slice_is(c->text, "pubsub")) {
        c->number = KIND_PUBSUB;
    } else if (slice_is(c->text, "primary") || slice_is(c->text, "master")) {
        c->number = KIND_PRIMARY;
    } else {
        resp_errorf(p->reply, "ERR Unknown client type '%.*s'", slice_shown(c->text), c->text.ptr);
        return false;
    }
    return true;
}

static bool parse_number(const struct parser *p, struct client_condition *c, const char *name) {
    if (num_parse_int64(c->text.ptr, c->text.len, &c->number)) return true;
    resp_errorf(p->reply, "ERR %s is not an integer or out of range", name);
    return false;
}

static bool parse_seconds(const struct parser *p, struct client_condition *c, const char *name) {
    if (!parse_number(p, c, name)) return false;
    if (c->number > 0) return true;
    resp_errorf(p->reply, "ERR %s should be greater than 0", name);
    return false;
}

static bool parse_db(const struct parser *p, struct client_condition *c, const char *name) {
    if (!parse_number(p, c, name)) return false;
    if (c->number >= 0 && c->number < p->context->databases) return true;
    resp_errorf(p->reply, "ERR %s number should be between 0 and %d", name, p->context->databases - 1);
    return false;
}

static bool parse_letters(const struct parser *p, struct slice text, const char *letters, const char *what,
                          const char *filter_name) {
    if (has_letters(letters, text)) return true;
    resp_errorf(p->reply, "ERR Unknown %s found in the %s filter: %.*s", what, filter_name, slice_shown(text),
                text.ptr);
    return false;
}

static bool parse_user(const struct parser *p, struct slice name) {
    if (p->context->has_user == NULL || p->context->has_user(p->context->owner, name)) return true;
    client_filter_reply_no_user(name, p->reply);
    return false;
}

static bool parse_value(struct parser *p, enum client_field field, bool negated) {
    struct client_condition *c = negated ? &p->filter->is_not[field] : &p->filter->is[field];
    c->given = true;
    if (field == FILTER_ID) return parse_ids(p, c, negated);
    c->text = p->argv[p->at++];
    p->filter->needs_text |=
        field == FILTER_ADDR || field == FILTER_LADDR || field == FILTER_IP || field == FILTER_FLAGS;
    switch (field) {
    case FILTER_TYPE: return parse_type(p, c);
    case FILTER_USER: return parse_user(p, c->text);
    case FILTER_DB: return parse_db(p, c, negated ? "NOT-DB" : "DB");
    case FILTER_FLAGS:
        return parse_letters(p, c->text, FLAG_LETTERS, "flags", negated ? "NOT-FLAGS" : "provided");
    case FILTER_CAPA:
        return parse_letters(p, c->text, CAPA_LETTERS, "capa", negated ? "NOT-CAPA" : "provided");
    case FILTER_MAXAGE:
    case FILTER_IDLE: return parse_seconds(p, c, field_names[field]);
    default: return true;
    }
}

static bool parse_filter(struct parser *p) {
    struct slice word = p->argv[p->at++];
    bool negated;
    enum client_field field = field_named(word, &negated);
    if (p->at == p->argc) return client_args_fail(p->reply, CLIENT_ERR_SYNTAX);
    if (field != FILTER_FIELDS) return parse_value(p, field, negated);
    struct slice value = p->argv[p->at++];
    if (!slice_is(word, "skipme") || !(slice_is(value, "yes") || slice_is(value, "no")))
        return client_args_fail(p->reply, CLIENT_ERR_SYNTAX);
    p->filter->skipped_id = slice_is(value, "yes") ? p->context->caller_id : 0;
    return true;
}

static void sort_ids(struct client_condition *c) {
    if (c->id_count) qsort(c->ids, c->id_count, sizeof(*c->ids), compare_ids);
}

bool client_filter_parse(struct client_filter *f, const struct client_filter_context *context,
                         const struct slice *argv, int argc, struct resp_writer *w) {
    struct parser p = {f, context, argv, argc, 2, slice_is(argv[1], "kill"), w};
    *f = (struct client_filter){.old_form = p.kills && argc == 3};
    if (f->old_form) return parse_value(&p, FILTER_ADDR, false);
    if (p.kills) f->skipped_id = context->caller_id;
    while (p.at < argc) {
        if (parse_filter(&p)) continue;
        client_filter_deinit(f);
        return false;
    }
    sort_ids(&f->is[FILTER_ID]);
    sort_ids(&f->is_not[FILTER_ID]);
    return true;
}

void client_filter_deinit(struct client_filter *f) {
    mem_free(f->is[FILTER_ID].ids);
    mem_free(f->is_not[FILTER_ID].ids);
    *f = (struct client_filter){0};
}

const struct slice *client_filter_unknown_user(const struct client_filter *f,
                                               bool (*has_user)(void *owner, struct slice name),
                                               void *owner) {
    const struct client_condition *is = &f->is[FILTER_USER], *is_not = &f->is_not[FILTER_USER];
    if (is->given && !has_user(owner, is->text)) return &is->text;
    return is_not->given && !has_user(owner, is_not->text) ? &is_not->text : NULL;
}

/* --- matching --- */

/* A name that is not set equals no text, not even an empty one. */
static bool is_text(const char *text, struct slice wanted) {
    return text && slice_eq(slice_of(text), wanted);
}

/* The host of "10.0.0.1:6379" or "[::1]:6379". */
static struct slice host_of(const char *addr) {
    const char *colon = strrchr(addr, ':');
    struct slice host = {addr, colon ? (size_t)(colon - addr) : 0};
    return host.len >= 2 && addr[0] == '[' ? (struct slice){addr + 1, host.len - 2} : host;
}

static bool holds(enum client_field field, const struct client_condition *c,
                  const struct client_facts *client) {
    int64_t id = (int64_t)client->id;
    switch (field) {
    case FILTER_ID: return bsearch(&id, c->ids, c->id_count, sizeof(id), compare_ids) != NULL;
    case FILTER_TYPE: return client->kind == c->number;
    case FILTER_USER: return is_text(client->user, c->text);
    case FILTER_ADDR: return is_text(client->addr, c->text);
    case FILTER_LADDR: return is_text(client->laddr, c->text);
    case FILTER_IP: return slice_eq(host_of(client->addr), c->text);
    case FILTER_NAME: return is_text(client->names->name, c->text);
    case FILTER_LIB_NAME: return is_text(client->names->lib_name, c->text);
    case FILTER_LIB_VER: return is_text(client->names->lib_ver, c->text);
    case FILTER_DB: return client->db == c->number;
    case FILTER_FLAGS: return has_letters(client->flags, c->text);
    case FILTER_CAPA: return has_letters(client->redirects ? "r" : "", c->text);
    case FILTER_MAXAGE: return client->age_s >= c->number;
    default: return client->idle_s >= c->number;
    }
}

bool client_filter_matches(const struct client_filter *f, const struct client_facts *client) {
    if (f->skipped_id && client->id == f->skipped_id) return false;
    for (enum client_field field = 0; field < FILTER_FIELDS; field++) {
        if (f->is[field].given && !holds(field, &f->is[field], client)) return false;
        if (f->is_not[field].given && holds(field, &f->is_not[field], client)) return false;
    }
    return true;
}

/* --- replies --- */

void client_filter_reply_no_user(struct slice name, struct resp_writer *w) {
    resp_errorf(w, "ERR No such user '%.*s'", slice_shown(name), name.ptr);
}

void client_filter_reply_killed(const struct client_filter *f, int64_t count, struct resp_writer *w) {
    if (!f->old_form)
        resp_int(w, count);
    else if (count)
        resp_ok(w);
    else
        resp_error(w, "ERR No such client");
}
