/* Parses and prints the key and channel rules of a selector; command rules go to allowed.c, and database
 * rules to databases.c. See selector.h. */
#include "common/acl/selector.h"
#include "common/base/mem.h"
#include "common/kernels/glob.h"
#include <ctype.h>
#include <strings.h>

#define ALL_KEYS                                                                                             \
    "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any "       \
    "effect. Try 'resetkeys' to start with an empty list of patterns"
#define ALL_CHANNELS                                                                                         \
    "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not have any "   \
    "effect. Try 'resetchannels' to start with an empty list of channels"

struct selector *selector_create(bool all_channels) {
    struct selector *s = mem_zalloc(sizeof(*s));
    s->all_channels = all_channels;
    return s;
}

struct selector *selector_copy(const struct selector *from) {
    struct selector *s = selector_create(from->all_channels);
    s->all_keys = from->all_keys;
    allowed_copy(&s->commands, &from->commands);
    texts_copy(&s->keys, &from->keys);
    texts_copy(&s->channels, &from->channels);
    databases_copy(&s->databases, &from->databases);
    return s;
}

void selector_destroy(struct selector *s) {
    allowed_clear(&s->commands);
    texts_clear(&s->keys);
    texts_clear(&s->channels);
    databases_clear(&s->databases);
    mem_free_sized(s, sizeof(*s));
}

/* --- rules --- */

static bool has_space(struct slice text) {
    for (size_t i = 0; i < text.len; i++)
        if (isspace((unsigned char)text.ptr[i]) || text.ptr[i] == '\0') return true;
    return false;
}

/* Removes the prefix of a key rule, and returns the rights that it grants; 0: there is no such prefix. As in
 * Redis, the empty pattern needs no tilde after its rights. */
static unsigned take_key_prefix(struct slice *rule) {
    static const struct {
        const char *text;
        unsigned rights;
    } prefixes[] = {{"~", KEY_READ | KEY_WRITE},
                    {"%r~", KEY_READ},
                    {"%w~", KEY_WRITE},
                    {"%rw~", KEY_READ | KEY_WRITE},
                    {"%wr~", KEY_READ | KEY_WRITE}};
    for (size_t i = 0; i < sizeof(prefixes) / sizeof(*prefixes); i++) {
        size_t len = strlen(prefixes[i].text);
        if (len > 1 && rule->len == len - 1) len--;
        if (len > rule->len || strncasecmp(rule->ptr, prefixes[i].text, len) != 0) continue;
        *rule = (struct slice){rule->ptr + len, rule->len - len};
        return prefixes[i].rights;
    }
    return 0;
}

/* A list has each pattern once, with all the rights that it was given. */
static const char *grant(struct texts *list, struct slice pattern, unsigned rights) {
    if (has_space(pattern)) return ACL_SYNTAX;
    struct text *known = texts_find(list, pattern);
    if (known)
        known->tag |= rights;
    else
        texts_add(list, pattern, rights);
    return NULL;
}

/* Keys and channels follow the same rules: a list of patterns, or a flag that stands for all. */
static const char *pattern_rule(struct selector *s, struct slice rule, bool is_reset) {
    bool is_channel = rule.ptr[0] == '&';
    bool *all = is_channel ? &s->all_channels : &s->all_keys;
    struct texts *list = is_channel ? &s->channels : &s->keys;
    struct slice pattern = {rule.ptr + is_channel, rule.len - is_channel};
    unsigned rights = is_channel ? 0 : take_key_prefix(&pattern);
    if (!slice_is(pattern, "*") || rights == KEY_READ || rights == KEY_WRITE) {
        if (*all) return is_channel ? ALL_CHANNELS : ALL_KEYS;
        return is_channel || rights ? grant(list, pattern, rights) : ACL_SYNTAX;
    }
    texts_clear(list);
    *all = !is_reset;
    return NULL;
}

/* A word is first translated to a rule with a sign. A reset takes back all that its rule would grant. */
const char *selector_rule(struct selector *s, struct slice rule) {
    static const struct {
        const char *word, *rule;
        bool is_reset;
    } words[] = {{"allchannels", "&*", false},   {"allcommands", "+@all", false}, {"allkeys", "~*", false},
                 {"nocommands", "-@all", false}, {"resetchannels", "&*", true},   {"resetkeys", "~*", true}};
    bool is_reset = false;
    for (size_t i = 0; i < sizeof(words) / sizeof(*words); i++) {
        if (!slice_is(rule, words[i].word)) continue;
        rule = slice_of(words[i].rule);
        is_reset = words[i].is_reset;
    }
    switch (rule.len ? rule.ptr[0] : 0) {
    case '+':
    case '-': return allowed_rule(&s->commands, rule);
    case '%':
    case '&':
    case '~': return pattern_rule(s, rule, is_reset);
    default: return databases_is_rule(rule) ? databases_rule(&s->databases, rule) : ACL_SYNTAX;
    }
}

/* --- queries --- */

/* A PSUBSCRIBE pattern is allowed only by an identical pattern, since the channels it will match are not
 * known. */
bool selector_has_channel(const struct selector *s, struct slice channel, bool is_pattern) {
    if (s->all_channels) return true;
    if (is_pattern) return texts_find(&s->channels, channel) != NULL;
    for (size_t i = 0; i < s->channels.count; i++) {
        const struct text *pattern = &s->channels.items[i];
        if (glob_match(pattern->bytes, pattern->len, channel.ptr, channel.len, false)) return true;
    }
    return false;
}

bool selector_has_everything(const struct selector *s) {
    return s->all_keys && s->all_channels && !s->databases.limited && allowed_has_all(&s->commands);
}

/* --- printing --- */

void selector_describe_keys(const struct selector *s, struct buf *out) {
    static const char *const signs[] = {"", "%R~", "%W~", "~"};
    if (s->all_keys) buf_append_str(out, "~*");
    for (size_t i = 0; i < s->keys.count; i++)
        buf_printf(out, "%s%s%s", i ? " " : "", signs[s->keys.items[i].tag], s->keys.items[i].bytes);
}

void selector_describe_channels(const struct selector *s, struct buf *out) {
    if (s->all_channels) buf_append_str(out, "&*");
    for (size_t i = 0; i < s->channels.count; i++)
        buf_printf(out, "%s&%s", i ? " " : "", s->channels.items[i].bytes);
}

void selector_describe(const struct selector *s, struct buf *out) {
    if (s->all_keys || s->keys.count) {
        selector_describe_keys(s, out);
        buf_append_char(out, ' ');
    }
    if (!s->all_channels) buf_append_str(out, "resetchannels ");
    if (s->all_channels || s->channels.count) {
        selector_describe_channels(s, out);
        buf_append_char(out, ' ');
    }
    if (s->databases.limited) {
        databases_describe(&s->databases, out);
        buf_append_str(out, s->databases.count ? " " : "resetdbs ");
    }
    allowed_describe(&s->commands, out);
}

bool selector_reads_all_keys(const struct selector *s) {
    const struct text *any = texts_find(&s->keys, SLICE("*"));
    return (s->all_keys || (any && any->tag & KEY_READ)) && !s->databases.limited;
}
