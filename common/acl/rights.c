/* The permission check (see rights.h). A fast path handles single-key commands that the first selector
 * allows. Otherwise the keys are extracted, and each selector is tried on the command, its databases, its
 * keys and its channels, in that order. */
#include "common/acl/rights.h"
#include "common/commands/keys.h"
#include "common/kernels/glob.h"

struct checked_command {
    const struct command_spec *spec;
    const struct slice *argv;
    int argc, db;
    struct key_refs keys;
};

/* --- keys --- */

/* The permissions that an access needs. Reading only metadata, such as existence or length, works with either
 * permission. */
static unsigned rights_for(unsigned key_flags) {
    unsigned needed = 0;
    if (key_flags & KEY_ACCESS) needed |= KEY_READ;
    if (key_flags & (KEY_INSERT | KEY_DELETE | KEY_UPDATE)) needed |= KEY_WRITE;
    return needed;
}

/* Equivalent to glob_match, with a fast path for the usual literal prefix followed by a star. */
static inline bool matches(const struct text *pattern, struct slice key) {
    static const bool special[256] = {['*'] = true, ['?'] = true, ['['] = true, ['\\'] = true};
    size_t at = 0, common = pattern->len < key.len ? pattern->len : key.len;
    for (; at < common && !special[(unsigned char)pattern->bytes[at]]; at++)
        if (pattern->bytes[at] != key.ptr[at]) return false;
    if (at < key.len && at + 1 == pattern->len && pattern->bytes[at] == '*') return true;
    return glob_match(pattern->bytes, pattern->len, key.ptr, key.len, false);
}

static inline bool has_key(const struct selector *s, struct slice key, unsigned needed) {
    for (size_t i = 0; i < s->keys.count; i++) {
        const struct text *pattern = &s->keys.items[i];
        if ((pattern->tag & needed) == needed && matches(pattern, key)) return true;
    }
    return false;
}

bool rights_read_all_keys(const struct acl_user *u) {
    for (size_t i = 0; u && i < u->selector_count; i++)
        if (selector_reads_all_keys(u->selectors[i])) return true;
    return u == NULL;
}

bool rights_read_key(const struct acl_user *u, struct slice key) {
    if (rights_read_all_keys(u)) return true;
    for (size_t i = 0; i < u->selector_count; i++)
        if (!u->selectors[i]->databases.limited && has_key(u->selectors[i], key, KEY_READ)) return true;
    return false;
}

void rights_describe_keys(const struct acl_user *u, struct buf *out) {
    for (size_t i = 0; i < u->selector_count; i++) {
        if (!u->selectors[i]->databases.limited) selector_describe_keys(u->selectors[i], out);
        buf_append_str(out, " ");
    }
}

bool rights_restrict_keys(const struct acl_user *u) {
    bool has_keys = false;
    for (size_t i = 0; i < u->selector_count; i++) {
        if (selector_reads_all_keys(u->selectors[i])) return false;
        has_keys |= u->selectors[i]->all_keys || u->selectors[i]->keys.count > 0;
    }
    return has_keys;
}

static bool serves_query(const struct selector *s, const struct query_rights *q) {
    const struct slice argv[] = {SLICE(""), q->index};
    if (!allowed_has(&s->commands, command_by_id(q->command), argv, q->index.ptr ? 2 : 1) &&
        !allowed_has(&s->commands, command_by_id(q->plain_command), argv, 1))
        return false;
    int at;
    return !s->databases.limited ||
           databases_allow(&s->databases, command_by_id(CMD_DBSIZE), NULL, 0, q->db, &at);
}

bool rights_query_key(const struct query_rights *q, struct slice key) {
    const struct acl_user *u = q->user;
    for (size_t i = 0; u && i < u->selector_count; i++) {
        const struct selector *s = u->selectors[i];
        if ((s->all_keys || has_key(s, key, KEY_READ)) && serves_query(s, q)) return true;
    }
    return u == NULL;
}

/* A pattern that ends with a wildcard star matches every extension of what it matches. */
static bool covers(const struct text *pattern, struct slice prefix) {
    bool in_class = false, is_star = false;
    for (size_t at = 0; at < pattern->len; at++) {
        char c = pattern->bytes[at];
        is_star = c == '*' && !in_class;
        if (c == '[' || c == ']') in_class = c == '[';
        at += c == '\\';
    }
    return is_star && (pattern->len == 1 || matches(pattern, prefix));
}

bool rights_query_prefix(const struct query_rights *q, struct slice prefix, bool writes) {
    const struct acl_user *u = q->user;
    unsigned needed = writes ? KEY_READ | KEY_WRITE : KEY_READ;
    for (size_t i = 0; u && i < u->selector_count; i++) {
        const struct selector *s = u->selectors[i];
        if (!serves_query(s, q)) continue;
        if (s->all_keys) return true;
        for (size_t k = 0; k < s->keys.count; k++)
            if ((s->keys.items[k].tag & needed) == needed && covers(&s->keys.items[k], prefix)) return true;
    }
    return u == NULL;
}

/* --- channels --- */

struct channels {
    int first, end;
    bool patterns;
};

static struct channels channels_of(const struct command_spec *spec, int argc) {
    switch (spec->id) {
    case CMD_PUBLISH:
    case CMD_SPUBLISH: return (struct channels){1, 2, false};
    case CMD_SUBSCRIBE:
    case CMD_SSUBSCRIBE: return (struct channels){1, argc, false};
    case CMD_PSUBSCRIBE: return (struct channels){1, argc, true};
    default: return (struct channels){0, 0, false};
    }
}

/* --- checking --- */

static struct verdict check_selector(const struct selector *s, const struct checked_command *j) {
    if (!(j->spec->flags & COMMAND_NO_AUTH) && !allowed_has(&s->commands, j->spec, j->argv, j->argc))
        return (struct verdict){DENIED_COMMAND, 0};
    int at;
    if (s->databases.limited && !databases_allow(&s->databases, j->spec, j->argv, j->argc, j->db, &at))
        return (struct verdict){DENIED_DATABASE, at};
    for (int i = 0; !s->all_keys && i < j->keys.count; i++) {
        struct key_position key = j->keys.refs[i];
        if (!has_key(s, j->argv[key.pos], rights_for(key.flags)))
            return (struct verdict){DENIED_KEY, key.pos};
    }
    struct channels channels = channels_of(j->spec, j->argc);
    for (int i = channels.first; !s->all_channels && i < channels.end; i++)
        if (!selector_has_channel(s, j->argv[i], channels.patterns))
            return (struct verdict){DENIED_CHANNEL, i};
    return (struct verdict){DENIED_NOTHING, 0};
}

/* Tries all selectors. If none allows the command, returns the denial of the one that passed the most
 * checks. */
__attribute__((noinline)) static struct verdict check_all_selectors(const struct acl_user *u,
                                                                    const struct command_spec *spec,
                                                                    const struct slice *argv, int argc,
                                                                    int db) {
    struct checked_command j = {spec, argv, argc, db, {0}};
    struct verdict worst = {DENIED_COMMAND, 0};
    key_refs_init(&j.keys);
    /* Malformed arguments yield no keys; the command will fail anyway. */
    (void)command_keys(spec, argv, argc, &j.keys);
    for (size_t i = 0; i < u->selector_count; i++) {
        struct verdict v = check_selector(u->selectors[i], &j);
        bool further = v.denied > worst.denied || (v.denied == worst.denied && v.at > worst.at);
        if (v.denied == DENIED_NOTHING || further) worst = v;
        if (v.denied == DENIED_NOTHING) break;
    }
    key_refs_deinit(&j.keys);
    return worst;
}

/* Fast path: the first selector allows a command that has one key at a fixed position (no such command takes
 * channels). False means that the full check is needed. */
static inline bool allows_fast(const struct selector *s, const struct command_spec *spec,
                               const struct slice *argv, int argc) {
    int at = command_key_single(spec);
    if (at == 0 || at >= argc || !allowed_has(&s->commands, spec, argv, argc)) return false;
    /* What SET and BITFIELD need depends on their arguments. Having both permissions is always enough. */
    unsigned needed =
        spec->extractor == KEY_EXTRACTOR_NONE ? rights_for(spec->key_specs[0].flags) : KEY_READ | KEY_WRITE;
    return s->all_keys || has_key(s, argv[at], needed);
}

struct verdict rights_check(const struct acl_user *u, const struct command_spec *spec,
                            const struct slice *argv, int argc, int db) {
    const struct selector *first = u->selectors[0];
    if (!first->databases.limited && allows_fast(first, spec, argv, argc))
        return (struct verdict){DENIED_NOTHING, 0};
    return check_all_selectors(u, spec, argv, argc, db);
}

static bool reads_all(const struct selector *s) {
    const struct text *any = texts_find(&s->keys, SLICE("*"));
    return s->all_keys || (any && any->tag & KEY_READ);
}

/* Whether one selector both allows this command and may read every key. */
static bool may_read_all(const struct acl_user *u, const struct command_spec *spec, const struct slice *argv,
                         int argc, int db) {
    struct checked_command j = {spec, argv, argc, db, {0}};
    bool found = false;
    key_refs_init(&j.keys);
    (void)command_keys(spec, argv, argc, &j.keys);
    for (size_t i = 0; i < u->selector_count && !found; i++)
        found = reads_all(u->selectors[i]) && check_selector(u->selectors[i], &j).denied == DENIED_NOTHING;
    key_refs_deinit(&j.keys);
    return found;
}

const char *rights_check_sort(const struct acl_user *u, const struct command_spec *spec,
                              const struct slice *argv, int argc, int db) {
    if (may_read_all(u, spec, argv, argc, db)) return NULL;
    for (int i = 2; i + 1 < argc; i++) {
        struct slice word = argv[i], value = argv[i + 1];
        if (slice_is(word, "get"))
            return "ERR GET option of SORT denied due to insufficient ACL permissions.";
        if (slice_is(word, "by") && value.len && memchr(value.ptr, '*', value.len))
            return "ERR BY option of SORT denied due to insufficient ACL permissions.";
        if (slice_is(word, "by") || slice_is(word, "store")) i++;
        if (slice_is(word, "limit")) i += 2;
    }
    return NULL;
}

bool rights_keep_channel(const struct acl_user *u, struct slice channel, bool is_pattern) {
    for (size_t i = 0; i < u->selector_count; i++)
        if (selector_has_channel(u->selectors[i], channel, is_pattern)) return true;
    return false;
}

/* --- error texts --- */

void rights_explain(struct buf *text, const struct acl_user *u, const struct command_spec *spec,
                    enum denied denied) {
    if (denied == DENIED_COMMAND)
        buf_printf(text, "User %s has no permissions to run the '%s' command", u->name, spec->name);
    else if (denied == DENIED_DATABASE)
        buf_append_str(text, "No permissions to access database");
    else
        buf_printf(text, "No permissions to access a %s", denied == DENIED_KEY ? "key" : "channel");
}

void rights_explain_change(struct buf *text, enum denied denied) {
    static const char *const reasons[] = {
        [DENIED_COMMAND] = "no permission to execute the command or subcommand",
        [DENIED_DATABASE] = "no permission to access the specified database",
        [DENIED_KEY] = "no permission to touch the specified keys",
        [DENIED_CHANNEL] = "no permission to access one of the channels used as arguments to the command"};
    buf_printf(text,
               "NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC "
               "call. This command is no longer allowed for the following reason: %s",
               reasons[denied]);
}
