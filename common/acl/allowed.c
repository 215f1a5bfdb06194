/* Applies command rules to the bitmap, and keeps the list of rule texts free of overridden rules. See
 * allowed.h. */
#include "common/acl/allowed.h"
#include "common/acl/absent.h"
#include "common/base/mem.h"
#include <ctype.h>

static bool has_bit(const struct allowed *a, unsigned id) {
    return a->bits[id / 64] >> (id % 64) & 1;
}

static void set_bit(struct allowed *a, unsigned id, bool allow) {
    uint64_t bit = 1ull << (id % 64);
    a->bits[id / 64] = allow ? a->bits[id / 64] | bit : a->bits[id / 64] & ~bit;
    for (size_t i = a->arguments.count; i-- > 0;)
        if (a->arguments.items[i].tag == id) texts_remove(&a->arguments, i);
}

/* A rule for a container command applies to all its subcommands. */
static void set_command(struct allowed *a, const struct command_spec *spec, bool allow) {
    set_bit(a, spec->id, allow);
    for (unsigned i = 0; i < spec->sub_count; i++)
        set_bit(a, spec->sub_first + i, allow);
}

static void set_all(struct allowed *a, bool allow) {
    allowed_clear(a);
    a->all = allow;
    if (allow) memset(a->bits, 0xff, sizeof(a->bits));
}

/* A category can deny the commands between Torc's programs, but never grants them. */
static void grant_by_category(struct allowed *a, const struct command_spec *spec) {
    if (!(spec->flags & COMMAND_INTERNAL)) set_bit(a, spec->id, true);
    for (unsigned i = 0; i < spec->sub_count; i++)
        if (!(command_by_id(spec->sub_first + i)->flags & COMMAND_INTERNAL))
            set_bit(a, spec->sub_first + i, true);
}

static bool set_category(struct allowed *a, struct slice name, bool allow) {
    for (unsigned bit = 0; acl_category_name(bit); bit++) {
        if (!slice_is(name, acl_category_name(bit))) continue;
        for (unsigned id = 0; id < command_ids_end(); id++) {
            const struct command_spec *spec = command_by_id(id);
            if (!(spec->acl >> bit & 1)) continue;
            if (allow)
                grant_by_category(a, spec);
            else
                set_command(a, spec, false);
        }
        return true;
    }
    return false;
}

/* --- the rules as texts --- */

/* Whether `newer` overrides `rule` (both without their sign): they name the same thing, or `rule` names a
 * subcommand or first argument of `newer`. */
static bool is_covered(struct slice rule, struct slice newer) {
    if (rule.len < newer.len || memcmp(rule.ptr, newer.ptr, newer.len) != 0) return false;
    return rule.len == newer.len || rule.ptr[newer.len] == '|';
}

static void note_rule(struct allowed *a, struct slice rule) {
    char *lower = mem_strndup(rule.ptr, rule.len);
    for (size_t i = 0; i < rule.len; i++)
        lower[i] = (char)tolower((unsigned char)lower[i]);
    struct slice what = {lower + 1, rule.len - 1};
    for (size_t i = a->rules.count; i-- > 0;) {
        struct slice older = text_slice(&a->rules.items[i]);
        if (is_covered((struct slice){older.ptr + 1, older.len - 1}, what)) texts_remove(&a->rules, i);
    }
    texts_add(&a->rules, (struct slice){lower, rule.len}, 0);
    mem_free(lower);
}

/* --- one rule --- */

static struct slice before_last_bar(struct slice name) {
    while (name.len && name.ptr[name.len - 1] != '|')
        name.len--;
    return name.len ? (struct slice){name.ptr, name.len - 1} : name;
}

/* A rule like "select|0" allows the command only with this first argument. */
static const char *allow_with_argument(struct allowed *a, struct slice name) {
    struct slice command = before_last_bar(name);
    const struct command_spec *spec = command_lookup_full(command.ptr, command.len);
    if (command.len == 0 || spec == NULL) return ACL_UNKNOWN_RULE;
    if (spec->parent != COMMAND_NO_PARENT) return "Allowing first-arg of a subcommand is not supported";
    struct slice argument = {command.ptr + command.len + 1, name.len - command.len - 1};
    if (argument.len == 0) return ACL_SYNTAX;
    if (spec->sub_count) return ACL_UNKNOWN_RULE;
    for (size_t i = 0; i < a->arguments.count; i++)
        if (a->arguments.items[i].tag == spec->id && slice_is(argument, a->arguments.items[i].bytes))
            return NULL;
    texts_add(&a->arguments, argument, spec->id);
    return NULL;
}

const char *allowed_rule(struct allowed *a, struct slice rule) {
    bool allow = rule.ptr[0] == '+';
    struct slice name = {rule.ptr + 1, rule.len - 1};
    if (slice_is(name, "@all")) {
        set_all(a, allow);
        return NULL;
    }
    if (name.len && name.ptr[0] == '@') {
        if (!set_category(a, (struct slice){name.ptr + 1, name.len - 1}, allow)) return ACL_UNKNOWN_RULE;
    } else {
        const struct command_spec *spec = command_lookup_full(name.ptr, name.len);
        if (spec) {
            set_command(a, spec, allow);
        } else if (!absent_command(name)) {
            const char *error = allow ? allow_with_argument(a, name) : ACL_UNKNOWN_RULE;
            if (error) return error;
        }
    }
    note_rule(a, rule);
    return NULL;
}

/* --- queries --- */

bool allowed_has(const struct allowed *a, const struct command_spec *spec, const struct slice *argv,
                 int argc) {
    if (has_bit(a, spec->id)) return true;
    for (size_t i = 0; argc > 1 && i < a->arguments.count; i++)
        if (a->arguments.items[i].tag == spec->id && slice_is(argv[1], a->arguments.items[i].bytes))
            return true;
    return false;
}

bool allowed_has_all(const struct allowed *a) {
    for (unsigned id = 0; id < command_ids_end(); id++)
        if (!has_bit(a, id)) return false;
    return true;
}

void allowed_describe(const struct allowed *a, struct buf *out) {
    buf_append_str(out, a->all ? "+@all" : "-@all");
    for (size_t i = 0; i < a->rules.count; i++)
        buf_printf(out, " %s", a->rules.items[i].bytes);
}

void allowed_clear(struct allowed *a) {
    texts_clear(&a->rules);
    texts_clear(&a->arguments);
    *a = (struct allowed){.all = false};
}

void allowed_copy(struct allowed *to, const struct allowed *from) {
    *to = *from;
    to->rules = to->arguments = (struct texts){0};
    texts_copy(&to->rules, &from->rules);
    texts_copy(&to->arguments, &from->arguments);
}
