/* Large JSON documents against flat ones and a model, under random changes, walks and compaction. */
#include "server/rdb/rdb_format.h"
#include "server/types/json/document_int.h"
#include "server/types/json/edit.h"
#include "server/types/json/parse.h"
#include "server/types/json/parser.h"
#include "server/types/json/piece.h"
#include "server/types/json/print.h"
#include "server/value/rdb_read.h"
#include "server/value/rdb_write.h"
#include "server/value/value_cursor.h"
#include "tests/unit/support/test.h"
#include <stdio.h>

static struct rng rng;
static struct hash_secret secret;
static struct json_context context = {.secret = &secret};
static unsigned names; /* made so far */

/* --- random documents --- */

static void random_text(struct buf *out, size_t values) {
    static const char *const scalars[] = {"null", "true", "7", "-300", "0.25", "1e30", "-0.10000000149011612",
                                          "\"\"", "[]",   "{}"};
    if (values <= 1 && rng_below(&rng, 100)) {
        buf_append_str(out, scalars[rng_below(&rng, sizeof(scalars) / sizeof(scalars[0]))]);
    } else if (values <= 1) {
        buf_append_char(out, '"');
        for (size_t i = rng_below(&rng, rng_below(&rng, 8) ? 10 : 400); i > 0; i--)
            buf_append_str(out, "€€€ and more €€€\\n");
        buf_append_char(out, '"');
    } else {
        bool object = rng_below(&rng, 2);
        buf_append_char(out, object ? '{' : '[');
        for (size_t left = values - 1, taken; left; left -= taken) {
            taken = rng_below(&rng, values / 2) ? 1 : 1 + rng_below(&rng, left);
            if (object) buf_printf(out, "\"n%u\":", names++);
            random_text(out, taken);
            buf_append_char(out, ',');
        }
        out->ptr[out->len - 1] = object ? '}' : ']';
    }
}

static void parse(struct slice text, struct buf *out) {
    struct json_builder builder;
    struct json_parser parser = {.builder = &builder, .text = text};
    json_builder_init(&builder, &context, out);
    while (!builder.complete)
        assert_true(json_parser_step(&parser, 100));
}

static void assert_text(struct json_value v, const struct buf *expected) {
    struct buf text = {0};
    json_append_text(&text, v);
    assert_true(slice_eq(buf_slice(&text), buf_slice(expected)));
    assert_int_equal(json_text_length(v.at), text.len);
    buf_deinit(&text);
}

/* --- a change, on the document and on the model --- */

/* Of the container that the indexes lead to. */
struct change {
    uint32_t indexes[JSON_DEPTH_MAX];
    size_t depth, index, count;
    enum { ADD, REMOVE, REPLACE, KINDS } kind;
    char name[16];
    struct buf text, value;
};

static void choose(struct change *c, struct json_value v) {
    for (struct json_iterator it = json_iterate(v); json_next(&it);) {
        if (!json_is_container(it.value) || rng_below(&rng, 2 * json_size(v.at)) > json_size(it.value.at))
            continue;
        c->indexes[c->depth++] = (uint32_t)it.index;
        choose(c, it.value);
        return;
    }
    size_t count = json_count(v);
    bool object = json_kind_of(v) == JSON_OBJECT;
    c->kind = count ? rng_below(&rng, KINDS) : ADD;
    c->index = object && c->kind == ADD ? count : rng_below(&rng, count + (c->kind == ADD));
    c->count =
        c->kind == REMOVE && !object && rng_below(&rng, 3) == 0 ? 1 + rng_below(&rng, count - c->index) : 1;
    snprintf(c->name, sizeof(c->name), "n%u", names++);
    random_text(&c->text, rng_below(&rng, (uint64_t)1 << rng_below(&rng, 12)));
    parse(buf_slice(&c->text), &c->value);
}

static void replace(void *change, struct buf *value) {
    json_replace(&context, value, json_value_in(&((struct change *)change)->value));
}

static void apply(void *change, struct buf *container) {
    struct change *c = change;
    const uint8_t *value = json_bytes(&c->value);
    if (c->kind == REMOVE)
        json_remove(&context, container, c->index, c->count);
    else if (c->kind == REPLACE)
        json_update_at(&context, container, &(uint32_t){(uint32_t)c->index}, 1, replace, c);
    else if (json_kind_of(json_value_in(container)) == JSON_OBJECT)
        json_add_member(&context, container, slice_of(c->name), (struct json_value){value});
    else
        json_insert(&context, container, c->index, (struct json_items){value, json_skip(value), 1});
}

/* The model: prints the flat document as it must be after the change. */
static void print_changed(struct json_printer *p, struct json_value v, const struct change *c, size_t depth) {
    bool object = json_kind_of(v) == JSON_OBJECT, here = depth == c->depth;
    size_t count = json_count(v) + (here && c->kind == ADD) - (here && c->kind == REMOVE ? c->count : 0);
    struct json_iterator it = json_iterate(v);
    json_print_open(p, object ? '{' : '[');
    for (size_t i = 0; i < count; i++) {
        bool hit = here && i == c->index;
        if (hit && c->kind == REMOVE) it = json_iterate_from(v, object ? count : i + c->count);
        if (hit && c->kind == ADD)
            it.name = slice_of(c->name);
        else
            json_next(&it);
        if (object)
            json_print_name(p, it.name);
        else
            json_print_element(p);
        if (hit && c->kind != REMOVE)
            buf_append_slice(&p->text, buf_slice(&c->text));
        else if (!here && i == c->indexes[depth])
            print_changed(p, it.value, c, depth + 1);
        else
            json_print_value(p, it.value);
        if (hit && c->kind == REMOVE && object) it = json_iterate_from(v, i + 1);
    }
    json_print_close(p, object ? '}' : ']');
}

static struct entry *change_both(struct entry *e, struct buf *text) {
    struct buf flat = {0}, root = {0};
    struct json_value model, old = json_root(e, NULL);
    struct change c = {0};
    struct json_printer printer = {0};
    assert_true(json_parse_flat(buf_slice(text), &flat, &model) && json_equal(model, old, true));
    choose(&c, model);
    print_changed(&printer, model, &c, 0);
    buf_deinit(text);
    *text = printer.text;

    buf_append(&root, old.at, json_size(old.at));
    json_update_at(&context, &root, c.indexes, c.depth, apply, &c);
    e = json_document_assign(e, json_value_in(&root));
    json_discard(&context, &c.value);
    json_garbage_free(&context.garbage);
    buf_deinit(&c.value);
    buf_deinit(&c.text);
    buf_deinit(&flat);
    buf_deinit(&root);
    return e;
}

/* --- checks --- */

static void assert_members_are_found(struct json_value v) {
    if (!json_is_container(v)) return;
    for (struct json_iterator it = json_iterate(v); json_next(&it);) {
        struct json_value found;
        size_t index;
        assert_true(!it.named ||
                    (json_find(v, it.name, &found, &index) && index == it.index && found.at == it.value.at));
        assert_members_are_found(it.value);
    }
}

/* The input comes in windows that are as short as the reader allows. */
static void assert_survives_rdb(const struct entry *e, const struct buf *text) {
    struct rdb_out out = {0};
    struct rdb_value v = {0};
    struct value_rules rules = value_rules_for_tools(&secret, 0);
    rdb_put_value(&out, e, RDB_MODULE_2);
    rdb_value_begin(&v, &rules, RDB_MODULE_2, SLICE("k"));
    size_t at = 0, window = 0;
    for (enum rdb_status status = RDB_AGAIN; status != RDB_DONE;) {
        struct rdb_in in;
        rdb_in_init(&in, (struct slice){out.bytes.ptr + at, window}, out.bytes.len - at - window);
        status = rdb_value_step(&v, &in, 10);
        assert_int_not_equal(status, RDB_BAD);
        at = (size_t)(in.at - json_bytes(&out.bytes));
        window = status == RDB_SHORT ? in.wanted : 0;
    }
    assert_text(json_root(v.entry, NULL), text);
    rdb_value_deinit(&v);
    rdb_out_deinit(&out);
}

static void collect(void *text, const void *piece) {
    json_piece_text(piece, text);
}

static void change_during_walk(size_t values) {
    struct buf text = {0}, root = {0}, original = {0}, walked = {0};
    random_text(&text, values);
    buf_append_slice(&original, buf_slice(&text));
    parse(buf_slice(&text), &root);
    struct entry *e = json_document_create(SLICE("k"), ENTRY_NO_DEADLINE, json_value_in(&root));
    struct value_walk *walk = value_walk_can(e) ? value_walk_begin(e, collect, &walked) : NULL;
    for (int i = 0; i < 25 || walk; i++) {
        e = change_both(e, &text);
        for (struct value_cursor cursor = {0}; !value_compact(e, &cursor, &(size_t){20});)
            assert_true(cursor.index > 0);
        if (walk == NULL || value_walk_step(walk, &(size_t){40})) continue;
        assert_true(slice_eq(buf_slice(&walked), buf_slice(&original)));
        struct entry *kept = value_walk_end(&walk);
        if (kept) value_free(kept);
    }
    assert_text(json_root(e, NULL), &text);
    assert_members_are_found(json_root(e, NULL));
    assert_survives_rdb(e, &text);

    int64_t before = mem_account_current()->used;
    struct entry *copy = value_copy(e, SLICE("k"), ENTRY_NO_DEADLINE);
    assert_int_equal(mem_account_current()->used - before, value_memory(copy, 0));
    value_free(e);
    assert_text(json_root(copy, NULL), &text);
    for (bool gone = false; !gone;)
        gone = value_free_step(copy, &(size_t){3});
    buf_deinit(&text);
    buf_deinit(&root);
    buf_deinit(&original);
    buf_deinit(&walked);
}

static void large_documents_equal_flat_ones(void **state) {
    struct mem_account account = {0}, *outer = mem_account_enter(&account);
    for (int i = 0; i < test_rounds(8); i++) {
        change_during_walk((size_t)100 << i % 8);
        assert_int_equal(account.used, 0);
    }
    mem_account_enter(outer);
}

static void a_change_copies_only_its_path_and_a_tree_shrinks(void **state) {
    for (int object = 0; object < 2; object++) {
        struct buf text = {0}, root = {0}, held = {0};
        size_t count = 12000;
        buf_append_char(&text, object ? '{' : '[');
        for (size_t i = 0; i < count; i++)
            buf_printf(&text, object ? "\"%zu\":0," : "\"element %zu\",", i);
        text.ptr[text.len - 1] = object ? '}' : ']';
        parse(buf_slice(&text), &root);
        json_put_copy(&held, json_bytes(&root));
        for (; count > 3; count--) {
            context.garbage.copied_bytes = 0;
            json_remove(&context, &root, rng_below(&rng, count), 1);
            assert_true(context.garbage.copied_bytes < 16 << 10);
            if (count % 4000 == 1000) assert_members_are_found(json_value_in(&root));
        }
        assert_false(json_is_large(json_bytes(&root)));
        assert_text(json_value_in(&held), &text);
        json_discard(&context, &held);
        json_garbage_free(&context.garbage);
        buf_deinit(&text);
        buf_deinit(&root);
        buf_deinit(&held);
    }
}

int main(void) {
    rng = test_rng();
    hash_secret_draw(&secret, &rng);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(large_documents_equal_flat_ones),
        cmocka_unit_test(a_change_copies_only_its_path_and_a_tree_shrinks),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
