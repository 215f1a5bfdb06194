/* The source texts of function libraries, in an unordered array. A library is identified by the name in its
 * first line. See libraries.h. */
#include "server/persist/libraries.h"
#include "common/base/crc.h"
#include "common/base/mem.h"
#include "server/persist/rdb_format.h"
#include "server/persist/rdb_out.h"

/* Returns the name from the first line, "#!lua name=<name>"; empty if there is none. */
static struct slice name_of(struct slice text) {
    static const char mark[] = "name=";
    const char *end = memchr(text.ptr, '\n', text.len), *at = text.ptr;
    if (end == NULL) end = text.ptr + text.len;
    while (end - at >= (ptrdiff_t)strlen(mark) && memcmp(at, mark, strlen(mark)) != 0)
        at++;
    if (end - at < (ptrdiff_t)strlen(mark)) return (struct slice){NULL, 0};
    at += strlen(mark);
    const char *from = at;
    while (at < end && *at != ' ' && *at != '\r')
        at++;
    return (struct slice){from, (size_t)(at - from)};
}

static bool remove_named(struct libraries *l, struct slice name) {
    size_t before = l->count;
    for (size_t i = 0; i < l->count; i++) {
        if (name.len == 0 || !slice_eq(name_of(l->list[i]), name)) continue;
        mem_free((char *)l->list[i].ptr);
        l->list[i--] = l->list[--l->count];
    }
    return l->count != before;
}

bool libraries_add(struct libraries *l, struct slice text) {
    bool replaced = remove_named(l, name_of(text));
    l->list = mem_realloc(l->list, (l->count + 1) * sizeof(*l->list));
    l->list[l->count++] = (struct slice){mem_strndup(text.ptr, text.len), text.len};
    l->generation++;
    return replaced;
}

void libraries_clear(struct libraries *l) {
    for (size_t i = 0; i < l->count; i++)
        mem_free((char *)l->list[i].ptr);
    mem_free(l->list);
    *l = (struct libraries){.generation = l->generation + 1};
}

void libraries_take(struct libraries *l, struct libraries *from) {
    libraries_clear(l);
    l->list = from->list;
    l->count = from->count;
    *from = (struct libraries){0};
}

void libraries_put_rdb(const struct libraries *l, struct buf *out) {
    struct rdb_out rdb = {.unmarked = true};
    buf_printf(&rdb.bytes, RDB_MAGIC "%04d", RDB_VERSION_MIN_WRITTEN);
    for (size_t i = 0; i < l->count; i++) {
        rdb_put_byte(&rdb, RDB_FUNCTION);
        rdb_put_string(&rdb, l->list[i]);
    }
    rdb_put_byte(&rdb, RDB_EOF);
    rdb_put_u64(&rdb, crc64(0, rdb.bytes.ptr, rdb.bytes.len));
    buf_append_slice(out, buf_slice(&rdb.bytes));
    rdb_out_deinit(&rdb);
}
