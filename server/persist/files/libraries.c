/* The source texts of function libraries, in an unordered array. A library is identified by the name in its
 * first line. See libraries.h. */
#include "server/persist/files/libraries.h"
#include "common/base/crc.h"
#include "common/base/mem.h"
#include "common/base/split.h"
#include "server/rdb/rdb_format.h"
#include "server/rdb/rdb_out.h"
#include "server/rdb/rdb_version.h"

/* Returns the name from the first line, "#!lua name=<name>"; the whole text if there is none. */
static struct slice name_of(struct slice text) {
    struct slice rest = text, line = slice_take_until(&rest, '\n');
    const char *at = memmem(line.ptr, line.len, "name=", strlen("name="));
    if (at == NULL) return text;
    at += strlen("name=");
    rest = (struct slice){at, (size_t)(line.ptr + line.len - at)};
    struct slice word = slice_take_until(&rest, ' ');
    return slice_take_until(&word, '\r');
}

static uint32_t digest_of(struct slice text) {
    return (uint32_t)crc64(0, text.ptr, text.len);
}

static void set_position(struct libraries *l, size_t i) {
    map_put(&l->positions, name_of(l->list[i]), (void *)(uintptr_t)(i + 1));
}

struct slice libraries_find(const struct libraries *l, struct slice text) {
    size_t position = (uintptr_t)map_get(&l->positions, name_of(text));
    return position ? l->list[position - 1] : (struct slice){0};
}

bool libraries_remove(struct libraries *l, struct slice text) {
    size_t position = (uintptr_t)map_remove(&l->positions, name_of(text));
    if (position == 0) return false;
    size_t i = position - 1;
    l->digest -= digest_of(l->list[i]);
    mem_free((char *)l->list[i].ptr);
    l->list[i] = l->list[--l->count];
    if (i < l->count) set_position(l, i);
    l->generation++;
    return true;
}

bool libraries_add(struct libraries *l, struct slice text) {
    bool replaced = libraries_remove(l, text);
    l->list = mem_realloc(l->list, (l->count + 1) * sizeof(*l->list));
    l->list[l->count++] = (struct slice){mem_strndup(text.ptr, text.len), text.len};
    set_position(l, l->count - 1);
    l->digest += digest_of(text);
    l->generation++;
    return replaced;
}

void libraries_clear(struct libraries *l) {
    for (size_t i = 0; i < l->count; i++)
        mem_free((char *)l->list[i].ptr);
    mem_free(l->list);
    map_deinit(&l->positions);
    *l = (struct libraries){.generation = l->generation + 1};
}

void libraries_put_rdb(const struct libraries *l, struct buf *out) {
    struct rdb_out rdb = {.unmarked = true};
    rdb_put_header(&rdb.bytes, RDB_VERSION_MIN_WRITTEN);
    for (size_t i = 0; i < l->count; i++) {
        rdb_put_byte(&rdb, RDB_FUNCTION);
        rdb_put_string(&rdb, l->list[i]);
    }
    rdb_put_byte(&rdb, RDB_EOF);
    rdb_put_u64(&rdb, crc64(0, rdb.bytes.ptr, rdb.bytes.len));
    buf_append_slice(out, buf_slice(&rdb.bytes));
    rdb_out_deinit(&rdb);
}
