/* A remark is a sentence with a list of items. The text shortens long lists, so that it fits on a screen. */
#include "ctl/assess/report.h"
#include "common/base/json.h"
#include "ctl/core/progress.h"
#include <stdarg.h>
#include <stdio.h>

#define COLUMNS     110
#define ITEMS_SHOWN 12

enum section { OBSTACLES, NOTICES, WITH_SHARDS, NOT_SEEN, SECTIONS };

static const struct {
    const char *name, *heading;
} sections[SECTIONS] = {{"obstacles", "Obstacles"},
                        {"notices", "Notices"},
                        {"with_shards", "With several shards"},
                        {"not_seen", "Not seen"}};

static const struct {
    enum section section;
    const char *kind, *text;
} remarks[REMARKS] = {
    [REMARK_MISSING_COMMANDS] = {OBSTACLES, "commands", "Commands in use that Torc lacks"},
    [REMARK_MODULES] = {OBSTACLES, "modules", "Modules that Torc cannot load"},
    [REMARK_REFUSED_OPTIONS] = {OBSTACLES, "options", "Settings that Torc refuses"},
    [REMARK_UNREADABLE_DATA] = {OBSTACLES, "data", "Data that Torc cannot read"},
    [REMARK_UNKNOWN_OPTIONS] = {NOTICES, "unknown_options", "Options that Torc does not know"},
    [REMARK_NOT_COPIED] = {NOTICES, "not_copied",
                           "An import copies no options or users, so set these in Torc yourself"},
    [REMARK_IMPORT_RIGHTS] =
        {NOTICES, "import_rights",
         "Some keys could not be read. The import needs a user that may run these commands on all keys"},
    [REMARK_CLUSTER_CLIENTS] = {NOTICES, "cluster_clients",
                                "The proxy looks like one server, so turn this off in your clients"},
    [REMARK_SCRIPTS] = {NOTICES, "scripts", "Scripts run on LuaJIT, with a few differences"},
    [REMARK_LUA_API] = {NOTICES, "lua_api",
                        "Scripts cannot use getfenv, setfenv or newproxy, because Torc ignores"},
    [REMARK_RESTRICTED_USERS] =
        {NOTICES, "restricted_users",
         "Users whose key patterns limit compression, unless you set 'string-compression yes'"},
    [REMARK_TOUCHED] = {NOTICES, "touched",
                        "The keys that were read now count as recently used, because the source refuses"},
    [REMARK_PROXY_REFUSES] = {NOTICES, "refused", "Refused by the proxy, even with one shard"},
    [REMARK_SPLIT] = {WITH_SHARDS, "not_atomic",
                      "Not atomic for several keys, unless you set 'atomic-multikey yes'"},
    [REMARK_SHARD_BY_SHARD] = {WITH_SHARDS, "shard_by_shard", "Run on each shard at a different moment"},
    [REMARK_TRANSACTIONS] = {WITH_SHARDS, "transactions", "Slower if their keys are on different shards"},
    [REMARK_EVENTS] = {WITH_SHARDS, "events", "Events of different shards can arrive out of order"},
    [REMARK_HIDDEN] = {NOT_SEEN, "hidden", "Could not be checked"},
    [REMARK_USAGE] = {NOT_SEEN, "usage", "The source does not report"},
    [REMARK_KEYS_LEFT_OUT] = {NOT_SEEN, "keys", "Keys that were not examined, and may be larger"},
    [REMARK_SOURCE_SIZE] =
        {NOT_SEEN, "large_values",
         "Large values of these types are assumed to take as much memory as at the source"},
    [REMARK_PARTLY_READ] =
        {NOT_SEEN, "partly_read",
         "Large values of these types were only sampled, so the memory may lack a few huge elements"},
    [REMARK_INDEXES] = {NOT_SEEN, "indexes", "The memory does not include"},
    [REMARK_UNSURE] = {NOT_SEEN, "unsure", "Assess a snapshot for a better memory figure, because"},
};

void assessment_deinit(struct assessment *a) {
    for (enum remark r = 0; r < REMARKS; r++)
        texts_clear(&a->items[r]);
    texts_clear(&a->next);
    buf_deinit(&a->source);
}

void assessment_add(struct assessment *a, enum remark remark, const char *format, ...) {
    char item[1024];
    va_list args;
    va_start(args, format);
    vsnprintf(item, sizeof(item), format, args);
    va_end(args);
    if (!texts_find(&a->items[remark], slice_of(item))) texts_add(&a->items[remark], slice_of(item), 0);
}

static bool has_section(const struct assessment *a, enum section section) {
    for (enum remark r = 0; r < REMARKS; r++)
        if (remarks[r].section == section && a->items[r].count) return true;
    return false;
}

bool assessment_has_obstacles(const struct assessment *a) {
    return has_section(a, OBSTACLES);
}

static void print_remark(const char *text, const struct texts *items) {
    size_t column = (size_t)printf("  %s:", text);
    for (size_t i = 0; i < items->count && i < ITEMS_SHOWN; i++) {
        if (column + items->items[i].len > COLUMNS) column = (size_t)printf("\n   ");
        column += (size_t)printf(" %s%s", items->items[i].bytes, i + 1 < items->count ? "," : "\n");
    }
    if (items->count > ITEMS_SHOWN) printf(" and %zu more (see --json)\n", items->count - ITEMS_SHOWN);
}

static void print_sizes(struct assessment *a) {
    char amount[PROGRESS_TEXT_MAX];
    printf("Source: %s", buf_cstr(&a->source));
    if (a->keys || a->memory_bytes) printf(", %s", progress_amount(PROGRESS_KEYS, a->keys, amount));
    if (a->source_bytes) printf(" in %s", progress_amount(PROGRESS_BYTES, a->source_bytes, amount));
    if (a->memory_bytes)
        printf("\nMemory in Torc: about %s on one server",
               progress_amount(PROGRESS_BYTES, a->memory_bytes, amount));
    else
        printf("\nMemory in Torc: unknown");
    if (a->uncompressed_bytes > a->memory_bytes)
        printf(", or %s without compression", progress_amount(PROGRESS_BYTES, a->uncompressed_bytes, amount));
    printf("%s\n\n", a->items[REMARK_UNSURE].count ? " (unsure, see below)" : "");
}

void assessment_print(struct assessment *a) {
    print_sizes(a);
    if (!assessment_has_obstacles(a))
        printf("Obstacles: none found%s\n",
               a->items[REMARK_HIDDEN].count || a->items[REMARK_KEYS_LEFT_OUT].count
                   ? ", but not everything could be checked"
                   : "");
    for (enum section s = 0; s < SECTIONS; s++) {
        if (has_section(a, s)) printf("%s:\n", sections[s].heading);
        for (enum remark r = 0; r < REMARKS; r++)
            if (remarks[r].section == s && a->items[r].count) print_remark(remarks[r].text, &a->items[r]);
    }
    printf("\nNext%s:\n",
           assessment_has_obstacles(a) ? ", if you can do without what is listed under Obstacles" : "");
    for (size_t i = 0; i < a->next.count; i++)
        printf("  %s\n", a->next.items[i].bytes);
}

static void write_list(struct json *j, const char *name, const struct texts *list) {
    json_open(j, name, '[');
    for (size_t i = 0; i < list->count; i++)
        json_string(j, NULL, list->items[i].bytes);
    json_close(j, ']');
}

static void write_size(struct json *j, const char *name, uint64_t bytes) {
    if (bytes)
        json_uint(j, name, bytes);
    else
        json_null(j, name);
}

void assessment_print_json(struct assessment *a) {
    struct json j = {0};
    json_open(&j, NULL, '{');
    json_string(&j, "event", "assessment");
    json_string(&j, "source", buf_cstr(&a->source));
    json_uint(&j, "keys", a->keys);
    write_size(&j, "source_bytes", a->source_bytes);
    write_size(&j, "memory_bytes", a->memory_bytes);
    write_size(&j, "uncompressed_bytes", a->uncompressed_bytes);
    for (enum section s = 0; s < SECTIONS; s++) {
        json_open(&j, sections[s].name, '[');
        for (enum remark r = 0; r < REMARKS; r++) {
            if (remarks[r].section != s || a->items[r].count == 0) continue;
            json_open(&j, NULL, '{');
            json_string(&j, "kind", remarks[r].kind);
            json_string(&j, "text", remarks[r].text);
            write_list(&j, "items", &a->items[r]);
            json_close(&j, '}');
        }
        json_close(&j, ']');
    }
    write_list(&j, "next", &a->next);
    json_close(&j, '}');
    json_print(&j);
}
