/* Finds the type that reads a value, and has the steps that several types share (see rdb_read.h). Where the
 * bytes of an element are not all there, reading goes back to its beginning. So only the elements held in
 * `build` and the count of those to come are kept between two steps. */
#include "server/value/rdb_read.h"
#include "common/base/panic.h"
#include "server/rdb/rdb_format.h"
#include "server/rdb/rdb_module.h"
#include "server/rdb/rdb_version.h"

void rdb_value_begin(struct rdb_value *v, const struct value_rules *rules, uint8_t type, struct slice key) {
    must(v->entry == NULL && v->state == NULL);
    v->rules = rules;
    v->type = type;
    v->key = key;
    v->reader = NULL;
    v->counted = false;
    v->left = 0;
    v->build.mended = NULL;
}

const char *rdb_value_mended(const struct rdb_value *v) {
    return v->build.mended;
}

struct entry *rdb_value_take(struct rdb_value *v) {
    struct entry *e = v->entry;
    must(e);
    v->entry = NULL;
    return e;
}

void rdb_value_drop(struct rdb_value *v) {
    rdb_build_drop(&v->build);
    if (v->state) v->reader->read_drop(v);
    if (v->entry) value_free(v->entry);
    v->state = v->entry = NULL;
}

void rdb_value_deinit(struct rdb_value *v) {
    rdb_value_drop(v);
    rdb_build_deinit(&v->build);
    rdb_text_deinit(&v->text);
    rdb_templates_deinit(&v->templates);
}

/* --- finding the type --- */

static bool find_module(struct rdb_value *v, struct rdb_in *in) {
    char name[RDB_MODULE_NAME_CHARS + 1];
    if (!rdb_get_module_id(in, name, &v->module_version)) return false;
    for (int t = 0; t < VALUE_TYPES && v->reader == NULL; t++) {
        const struct rdb_ops *ops = type_tables[t]->rdb;
        v->is_valkey_module = ops->valkey_module && strcmp(ops->valkey_module, name) == 0;
        if (v->is_valkey_module || (ops->module && strcmp(ops->module, name) == 0)) v->reader = ops;
    }
    return v->reader || rdb_refuse_module_value(in, name);
}

static bool version_has_type(int version, uint8_t type) {
    if (type < RDB_HASH_VALKEY_TTLS) return true;
    if (rdb_is_valkey(version) != (type <= RDB_PATH_HASH)) return false;
    return type < RDB_HASH_TEMPLATE_PACK ||
           (version >= RDB_VERSION_TEMPLATES && type <= RDB_HASH_TEMPLATE_ID);
}

static bool find_reader(struct rdb_value *v, struct rdb_in *in) {
    if (!version_has_type(v->version, v->type)) return rdb_refuse_type(in, v->type, v->version);
    for (int t = 0; t < VALUE_TYPES; t++) {
        if (!(type_tables[t]->rdb->codes & RDB_CODE_BIT(v->type))) continue;
        v->reader = type_tables[t]->rdb;
        return true;
    }
    switch (v->type) {
    case RDB_MODULE_2: return find_module(v, in);
    case RDB_MODULE: return rdb_fail(in, "it is a value of a module as a release candidate wrote it");
    default: return rdb_refuse_type(in, v->type, v->version);
    }
}

enum rdb_status rdb_value_step(struct rdb_value *v, struct rdb_in *in, size_t budget) {
    const uint8_t *start = in->at;
    if (v->reader == NULL && !find_reader(v, in)) return rdb_in_rewind(in, start);
    return v->reader->read_step(v, in, budget);
}

unsigned rdb_payload_level(struct slice payload) {
    struct rdb_in in;
    if (payload.len <= RDB_FOOTER_LEN) return FEATURE_LEVEL_BASE;
    struct rdb_value v = {.type = (uint8_t)payload.ptr[0], .version = rdb_payload_version(payload)};
    rdb_in_init(&in, (struct slice){payload.ptr + 1, payload.len - 1}, 0);
    if (!find_reader(&v, &in)) return FEATURE_LEVEL_BASE;
    int t = 0;
    while (type_tables[t]->rdb != v.reader)
        t++;
    return type_tables[t]->feature_level;
}

/* --- layouts --- */

bool rdb_read_count(struct rdb_value *v, const struct rdb_elements *layout, struct rdb_in *in) {
    const uint8_t *start = in->at;
    if (v->counted) return true;
    if ((layout->has_earliest && !rdb_get_u64(in, &v->earliest)) ||
        !rdb_get_count(in, layout->bytes_min, &v->left)) {
        rdb_in_rewind(in, start);
        return false;
    }
    v->counted = true;
    if (v->left) rdb_build_begin(&v->build, v->rules, layout->collection, v->key, v->left);
    v->build.dated = layout->dated;
    return true;
}

enum rdb_status rdb_read_elements(struct rdb_value *v, const struct rdb_elements *layout, struct rdb_in *in,
                                  size_t budget) {
    if (!rdb_read_count(v, layout, in)) return in->status;
    if (v->left == 0) return RDB_EMPTY;
    for (; v->left && budget; v->left--, budget--) {
        const uint8_t *start = in->at;
        if (!(layout->read ? layout->read(v, in) : rdb_get_text(in, rdb_build_slot(&v->build)))) {
            rdb_in_rewind(in, start);
            /* The window may go, and with it the bytes of what is held. */
            if (in->status == RDB_SHORT && !rdb_build_flush(&v->build, in)) return RDB_BAD;
            return in->status;
        }
        if (!rdb_build_added(&v->build, in)) return RDB_BAD;
    }
    if (v->left) return rdb_build_flush(&v->build, in) ? RDB_AGAIN : RDB_BAD;
    v->entry = rdb_build_finish(&v->build, in);
    return v->entry ? RDB_DONE : RDB_BAD;
}

enum rdb_status rdb_read_blob(struct rdb_value *v, const struct rdb_blob_form *form, struct rdb_in *in) {
    const uint8_t *start = in->at;
    if ((form->deadlines_valid && !rdb_get_u64(in, &v->earliest)) ||
        !(form->form == BLOB_LISTPACK ? rdb_get_listpack : rdb_get_text)(in, &v->text))
        return rdb_in_rewind(in, start);
    return rdb_blob_read(&v->build, v->rules, form, v->key, v->text.s, in, &v->entry);
}
