/* Bytes as search definitions in each of their forms: the arguments of FT.CREATE, separated by spaces; a
 * dump; and a record of Redis, whose version the first byte chooses. What is accepted must survive being
 * stored and read again, in Torc's form and in Redis's. */
#include "common/base/panic.h"
#include "common/base/split.h"
#include "server/search/schema/redis_format.h"
#include "server/search/schema/schema.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_redis_form(const struct search_items *items) {
    struct rdb_out out = {0};
    struct search_items again = {0};
    struct rdb_in in;
    search_redis_write(items, &out);
    rdb_in_init(&in, out.bytes.len ? buf_slice(&out.bytes) : SLICE(""), 0);
    while (rdb_in_left(&in)) {
        char module[RDB_MODULE_NAME_CHARS + 1];
        unsigned version;
        struct buf dump = {0};
        bool ok = rdb_skip(&in, 1) && rdb_get_module_id(&in, module, &version) &&
                  search_redis_translator.translate(&in, module, version, &dump) &&
                  search_items_load(&again, buf_slice(&dump), NULL, NULL);
        must(ok);
        buf_deinit(&dump);
    }
    struct search_item indexes = {.kind = SEARCH_ITEM_INDEX};
    must(search_items_select(items, indexes).count == search_items_select(&again, indexes).count);
    search_items_deinit(&again);
    rdb_out_deinit(&out);
}

static bool try_dump(struct slice dump) {
    struct search_items items = {0};
    struct buf again = {0};
    uint64_t version;
    if (!search_items_load(&items, dump, &version, NULL)) return false;
    search_items_dump(&items, version, &again);
    must(slice_eq(dump, buf_slice(&again)));
    check_redis_form(&items);
    search_items_deinit(&items);
    buf_deinit(&again);
    return true;
}

static void try_arguments(struct slice text) {
    struct slice args[256];
    struct buf error = {0};
    size_t count = 0;
    while (text.len && count < sizeof(args) / sizeof(args[0]))
        args[count++] = slice_take_until(&text, ' ');
    const struct search_schema *schema = search_schema_parse(args, count, &error);
    must((schema == NULL) == (error.len > 0));
    if (schema) {
        struct search_items items = {0};
        const struct search_schema *again = search_schema_restore(schema->stored, NULL, 0, &error);
        must(again && slice_eq(schema->stored, again->stored));
        search_items_put(&items,
                         (struct search_item){0, SEARCH_ITEM_INDEX, schema->name, .value = schema->stored});
        check_redis_form(&items);
        search_items_deinit(&items);
        search_schema_release(&again);
    }
    search_schema_release(&schema);
    buf_deinit(&error);
}

static void try_record(const char *module, unsigned version, struct slice bytes) {
    struct rdb_in in;
    struct buf dump = {0};
    rdb_in_init(&in, bytes, 0);
    if (search_redis_translator.knows(module, version) &&
        search_redis_translator.translate(&in, module, version, &dump) && dump.len) {
        bool valid = try_dump(buf_slice(&dump));
        must(valid);
    }
    buf_deinit(&dump);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    if (size == 0) return 0;
    struct slice all = {(const char *)data, size}, rest = {all.ptr + 1, size - 1};
    try_arguments(all);
    try_dump(all);
    try_record("ft_index0", data[0], rest);
    try_record("scdtype00", data[0], rest);
    return 0;
}
