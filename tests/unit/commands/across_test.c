/* What transactions and slot moves learn from the specs: the uses of keys, patterns, and split records. */
#include "common/base/buf.h"
#include "common/commands/across.h"
#include "tests/unit/support/test.h"

#define WORDS_MAX 16
#define DATABASES 4

struct parsed {
    struct slice argv[WORDS_MAX];
    struct command_words words;
    struct buf seen;
};

static void parse(struct parsed *p, const char *line) {
    *p = (struct parsed){.words.argv = p->argv};
    for (size_t len; *line; line += len + (line[len] == ' ')) {
        len = strcspn(line, " ");
        p->argv[p->words.argc++] = (struct slice){line, len};
    }
    p->words.spec = command_lookup(p->argv[0].ptr, p->argv[0].len);
}

static void expect_seen(struct parsed *p, const char *expected) {
    assert_string_equal(buf_cstr(&p->seen), expected);
    buf_deinit(&p->seen);
}

static void note_use(void *owner, const struct key_use *use) {
    struct parsed *p = owner;
    buf_printf(&p->seen, "%d:%c%s%s%s;", use->db, p->argv[use->arg].ptr[0], use->writes ? " writes" : "",
               use->overwrites ? " overwrites" : "", use->stores ? " stores" : "");
}

static void keys_are_visited_with_their_uses(void **state) {
    static const char *const cases[][2] = {
        {"RENAME a b", "0:a writes;0:b writes overwrites stores;"},
        {"COPY a b DB 1 REPLACE DB 2", "0:a;2:b writes overwrites stores;"},
        {"COPY a b DB 4", "0:a;0:b writes overwrites stores;"},
        {"MOVE a 3", "0:a writes stores;3:a writes overwrites stores;"},
        {"PFMERGE a", "0:a writes stores;"},
        {"SET a v NX", "0:a writes overwrites stores;"},
        {"SET a v GET", "0:a writes stores;"},
        {"XREAD STREAMS a b 0 0", "0:a;0:b;"},
        {"XREADGROUP GROUP g c STREAMS a b > >", "0:a writes;0:b writes;"},
        {"EVAL s 1 a", "0:a writes;"},
        {"SPUBLISH a m", ""},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        struct parsed p;
        parse(&p, cases[i][0]);
        command_each_key(&p.words, DATABASES, note_use, &p);
        expect_seen(&p, cases[i][1]);
    }
}

static void only_patterns_with_a_star_name_keys(void **state) {
    static const char *const cases[][2] = {
        {"SORT a BY w* GET # GET o* STORE s*", "3;7;"},
        {"SORT_RO by* GET x*", "3;"},
        {"SORT a BY nosort", ""},
        {"SSCAN a 0 MATCH x*", ""},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        struct parsed p;
        parse(&p, cases[i][0]);
        for (int at = 0; (at = command_next_pattern(p.words.spec, p.argv, p.words.argc, at)) != 0;)
            buf_printf(&p.seen, "%d;", at);
        expect_seen(&p, cases[i][1]);
    }
}

static void note_record(void *owner, int db, const struct slice *argv, int argc) {
    for (int i = 0; i < argc; i++)
        buf_printf(owner, "%.*s%c", (int)argv[i].len, argv[i].ptr, i + 1 < argc ? ' ' : ';');
}

static void note_value(void *owner, int db, struct slice key) {
    buf_printf(owner, "%d:%c;", db, key.ptr[0]);
}

static void records_are_split_by_key(void **state) {
    static const char *const cases[][2] = {
        {"LMOVE a b left RIGHT", "LPOP a;RPUSH b e;"},
        {"LMOVE a b RIGHT LEFT", "RPOP a;LPUSH b e;"},
        {"RPOPLPUSH a b", "RPOP a;LPUSH b e;"},
        {"SMOVE a b m", "SREM a m;SADD b m;"},
        {"RENAME a b", "0:a;0:b;"},
        {"COPY a b DB 1", "1:b;"},
        {"SUNIONSTORE c a b", "0:c;"},
        {"SORT a BY w* STORE b", "0:b;"},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        struct parsed p;
        parse(&p, cases[i][0]);
        command_split_effect(&p.words, DATABASES, &SLICE("e"),
                             &(struct effect_sink){&p.seen, note_record, note_value});
        expect_seen(&p, cases[i][1]);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(keys_are_visited_with_their_uses),
        cmocka_unit_test(only_patterns_with_a_star_name_keys),
        cmocka_unit_test(records_are_split_by_key),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
