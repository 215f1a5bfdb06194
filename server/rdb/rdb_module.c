/* See rdb_module.h. A module that is loaded but unused often saves a count of zero, so items count as data
 * unless all of them are zeros or empty strings. */
#include "server/rdb/rdb_module.h"
#include "common/base/panic.h"

#define MODULE_VERSION_BITS 10
#define CLASS_FLAG_BITS     8 /* a version and flags */
#define CLASS_IS_OPTIONAL   1 /* the flag by which a module allows its metadata to be dropped */

/* A name has six bits for each character, and the last one is in the lowest bits. */
static const char letters[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

static void decode_name(uint64_t bits, int chars, char *name) {
    name[chars] = 0;
    for (int i = chars - 1; i >= 0; i--, bits >>= 6)
        name[i] = letters[bits & 63];
}

bool rdb_get_module_id(struct rdb_in *in, char name[RDB_MODULE_NAME_CHARS + 1], unsigned *version) {
    uint64_t id;
    if (!rdb_get_length(in, &id)) return false;
    decode_name(id >> MODULE_VERSION_BITS, RDB_MODULE_NAME_CHARS, name);
    *version = id & ((1 << MODULE_VERSION_BITS) - 1);
    return true;
}

void rdb_put_module_id(struct rdb_out *out, const char *name, unsigned version) {
    uint64_t id = 0;
    must(strlen(name) == RDB_MODULE_NAME_CHARS && strspn(name, letters) == RDB_MODULE_NAME_CHARS);
    for (; *name; name++)
        id = id << 6 | (uint64_t)(strchr(letters, *name) - letters);
    rdb_put_length(out, id << MODULE_VERSION_BITS | version);
}

void rdb_put_module_unsigned(struct rdb_out *out, uint64_t value) {
    rdb_put_length(out, RDB_ITEM_UNSIGNED);
    rdb_put_length(out, value);
}

void rdb_put_module_double(struct rdb_out *out, double value) {
    rdb_put_length(out, RDB_ITEM_DOUBLE);
    rdb_put_double(out, value);
}

void rdb_put_module_string(struct rdb_out *out, struct slice value) {
    rdb_put_length(out, RDB_ITEM_STRING);
    rdb_put_string(out, value);
}

bool rdb_expect_module_item(struct rdb_in *in, enum rdb_module_item kind) {
    uint64_t found;
    return rdb_get_length(in, &found) &&
           (found == kind || rdb_fail(in, "an item of a module's value is misplaced"));
}

bool rdb_get_module_unsigned(struct rdb_in *in, uint64_t *out) {
    return rdb_expect_module_item(in, RDB_ITEM_UNSIGNED) && rdb_get_length(in, out);
}

bool rdb_get_module_double(struct rdb_in *in, double *out) {
    return rdb_expect_module_item(in, RDB_ITEM_DOUBLE) && rdb_get_double(in, out);
}

bool rdb_get_module_string(struct rdb_in *in, struct rdb_text *out) {
    return rdb_expect_module_item(in, RDB_ITEM_STRING) && rdb_get_text(in, out);
}

static bool skip_item(struct rdb_in *in, uint64_t *kind, bool *has_data) {
    uint64_t number = 0;
    uint32_t single = 0;
    bool ok = rdb_get_length(in, kind);
    if (!ok) return false;
    switch (*kind) {
    case RDB_ITEM_END: break;
    case RDB_ITEM_SIGNED:
    case RDB_ITEM_UNSIGNED: ok = rdb_get_length(in, &number); break;
    case RDB_ITEM_FLOAT: ok = rdb_get_u32(in, &single); break;
    case RDB_ITEM_DOUBLE: ok = rdb_get_u64(in, &number); break;
    case RDB_ITEM_STRING:
        if (!rdb_need(in, 1)) return false;
        number = *in->at; /* the first byte of its length */
        ok = rdb_skip_text(in);
        break;
    default: return rdb_fail(in, "a module's data has an item of unknown kind");
    }
    *has_data |= number || single;
    return ok;
}

static bool skip_items(struct rdb_in *in, bool stops_at_data, bool *has_data) {
    uint64_t kind;
    *has_data = false;
    do {
        if (!skip_item(in, &kind, has_data)) return false;
    } while (kind != RDB_ITEM_END && !(stops_at_data && *has_data));
    return true;
}

bool rdb_skip_module_items(struct rdb_in *in) {
    bool has_data;
    return skip_items(in, false, &has_data);
}

bool rdb_refuse_module_value(struct rdb_in *in, const char *name) {
    return rdb_refuse(in, RDB_UNSUPPORTED, "it is a value of module '%s', and modules are not supported",
                      name);
}

bool rdb_read_module_aux(struct rdb_in *in, const char *name) {
    uint64_t kind;
    bool has_data = false;
    bool read = skip_item(in, &kind, &has_data) && skip_items(in, true, &has_data);
    if (read && !has_data) return true;
    if (!read && in->status == RDB_SHORT) return false;
    return rdb_refuse(in, RDB_UNSUPPORTED, "it holds data of module '%s', and modules are not supported",
                      name);
}

bool rdb_read_key_metadata(struct rdb_in *in, char lost[RDB_METADATA_NAME_CHARS + 1]) {
    uint64_t classes;
    lost[0] = 0;
    if (!rdb_get_count(in, 5, &classes)) return false;
    while (classes-- > 0) {
        uint32_t id;
        bool has_data;
        if (!rdb_get_u32(in, &id) || !skip_items(in, false, &has_data)) return false;
        if (has_data && !(id & CLASS_IS_OPTIONAL))
            decode_name(id >> CLASS_FLAG_BITS, RDB_METADATA_NAME_CHARS, lost);
    }
    return true;
}

bool rdb_refuse_key_metadata(struct rdb_in *in, const char *name) {
    return rdb_refuse(in, RDB_UNSUPPORTED, "it has metadata '%s' of a module, and modules are not supported",
                      name);
}
