/* A remark is a sentence with a list of items. The text output shortens long lists to fit on a screen, except
 * for lists of options. */
#include "ctl/assess/report.h"
#include "common/base/json.h"
#include "ctl/core/progress.h"
#include <fnmatch.h>
#include <math.h>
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
    bool is_never_shortened;
} remarks[REMARKS] = {
    [REMARK_MISSING_COMMANDS] = {OBSTACLES, "commands", "Commands in use that Torc lacks"},
    [REMARK_MODULES] = {OBSTACLES, "modules", "Modules that Torc cannot load"},
    [REMARK_REFUSED_OPTIONS] = {OBSTACLES, "options", "Settings that Torc refuses", true},
    [REMARK_UNREADABLE_DATA] = {OBSTACLES, "data", "Data that Torc cannot read"},
    [REMARK_DURABILITY] = {NOTICES, "durability", "Options for durability, which Next sets in Torc too",
                           true},
    [REMARK_OPTIONS] = {NOTICES, "options", "Other options that differ from the default, which Next sets too",
                        true},
    [REMARK_HIGHER_LIMIT] = {NOTICES, "higher_limit",
                             "In Torc the data may not fit into the source's limit, so Next raises it"},
    [REMARK_LEFT_OUT] = {NOTICES, "left_out",
                         "Options for the source's machine and network, which Next leaves out", true},
    [REMARK_NO_EFFECT] = {NOTICES, "no_effect", "Options that have no effect in Torc", true},
    [REMARK_UNKNOWN_OPTIONS] = {NOTICES, "unknown_options", "Options that Torc does not know", true},
    [REMARK_NOT_COPIED] = {NOTICES, "not_copied",
                           "Next copies no passwords or users, so set these in Torc yourself"},
    [REMARK_IMPORT_RIGHTS] =
        {NOTICES, "import_rights",
         "Some keys could not be read. The import needs a user that may run these commands on all keys"},
    [REMARK_CLUSTER_CLIENTS] =
        {NOTICES, "cluster_clients",
         "Torc looks like one server, also with shards, so turn this off in your clients"},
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
    [REMARK_PIPELINES] =
        {WITH_SHARDS, "pipelines",
         "Pipelines can take a round trip for each request, and ten times the CPU, if they have"},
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
    texts_clear(&a->options);
    texts_clear(&a->proxy_options);
    buf_deinit(&a->source);
    buf_deinit(&a->advice);
}

bool name_matches_any(const char *name, const char *const *patterns) {
    while (*patterns && fnmatch(*patterns, name, FNM_CASEFOLD) != 0)
        patterns++;
    return *patterns != NULL;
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

static void print_remark(enum remark remark, const struct texts *items) {
    size_t column = (size_t)printf("  %s:", remarks[remark].text);
    size_t shown = remarks[remark].is_never_shortened ? items->count : ITEMS_SHOWN;
    for (size_t i = 0; i < items->count && i < shown; i++) {
        if (column + items->items[i].len > COLUMNS) column = (size_t)printf("\n   ");
        column += (size_t)printf(" %s%s", items->items[i].bytes, i + 1 < items->count ? "," : "\n");
    }
    if (items->count > shown) printf(" and %zu more (see --json)\n", items->count - shown);
}

static double assessment_cores(const struct assessment *a) {
    return a->shards ? a->load.cores_behind_proxy : a->load.cores_alone;
}

static void print_source(struct assessment *a) {
    char amount[PROGRESS_TEXT_MAX];
    printf("Source: %s", buf_cstr(&a->source));
    if (a->keys || a->memory_bytes) printf(", %s", progress_amount(PROGRESS_KEYS, a->keys, amount));
    if (a->source_bytes) printf(" in %s", progress_amount(PROGRESS_BYTES, a->source_bytes, amount));
    if (a->load.is_known)
        printf("\nLoad: %.0f commands a second, or about %.0f %% of a core in Torc%s",
               a->load.commands_per_second, 100 * assessment_cores(a),
               a->shards ? ", without the proxy" : "");
    printf("\nAdvice: %s.\n", buf_cstr(&a->advice));
}

static void print_memory(const struct assessment *a) {
    char amount[PROGRESS_TEXT_MAX];
    if (a->memory_bytes)
        printf("Memory in Torc: about %s %s", progress_amount(PROGRESS_BYTES, a->memory_bytes, amount),
               a->shards == 0   ? "on one server"
               : a->shards == 1 ? "on the primary and on each replica"
                                : "on all primaries together, and again for each replica");
    else
        printf("Memory in Torc: unknown");
    if (a->uncompressed_bytes > a->memory_bytes)
        printf(", or %s without compression", progress_amount(PROGRESS_BYTES, a->uncompressed_bytes, amount));
    if (a->compressed_bytes < a->memory_bytes)
        printf(", or %s with 'string-compression yes'",
               progress_amount(PROGRESS_BYTES, a->compressed_bytes, amount));
    printf("%s\n\n", a->items[REMARK_UNSURE].count ? " (unsure, see below)" : "");
}

void assessment_print(struct assessment *a) {
    print_source(a);
    print_memory(a);
    if (!assessment_has_obstacles(a))
        printf("Obstacles: none found%s\n",
               a->items[REMARK_HIDDEN].count || a->items[REMARK_KEYS_LEFT_OUT].count
                   ? ", but not everything could be checked"
                   : "");
    for (enum section s = 0; s < SECTIONS; s++) {
        if (has_section(a, s)) printf("%s:\n", sections[s].heading);
        for (enum remark r = 0; r < REMARKS; r++)
            if (remarks[r].section == s && a->items[r].count) print_remark(r, &a->items[r]);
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
    write_size(&j, "compressed_bytes", a->compressed_bytes);
    write_size(&j, "uncompressed_bytes", a->uncompressed_bytes);
    json_number(&j, "commands_per_second", a->load.is_known ? round(a->load.commands_per_second) : NAN);
    json_number(&j, "cores", a->load.is_known ? assessment_cores(a) : NAN);
    json_uint(&j, "shards", a->shards);
    json_uint(&j, "replicas", a->replicas);
    json_string(&j, "advice", buf_cstr(&a->advice));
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
