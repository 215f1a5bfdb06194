/* Names and versions are those of Redis 8.8. */
#include "common/commands/builtin_modules.h"
#include "common/resp/resp_pairs.h"

#define PREFIXES_MAX 5

static const struct builtin_module {
    const char *name;
    int version;
    const char *prefixes[PREFIXES_MAX]; /* of its commands */
} modules[] = {
    {"ReJSON", 80800, {"json."}},
    {"search", 80800, {"ft.", "_ft."}},
    {"bf", 80800, {"bf.", "cf.", "cms.", "topk.", "tdigest."}},
    {"vectorset", 1, {"v"}},
    {"timeseries", 80800, {"ts."}},
};
#define MODULE_COUNT (sizeof(modules) / sizeof(*modules))

void builtin_modules_reply(struct resp_writer *w) {
    resp_array(w, MODULE_COUNT);
    for (size_t i = 0; i < MODULE_COUNT; i++) {
        resp_map(w, 4);
        resp_pair_cstr(w, "name", modules[i].name);
        resp_pair_int(w, "ver", modules[i].version);
        resp_pair_cstr(w, "path", "");
        resp_bulk_cstr(w, "args");
        resp_array(w, 0);
    }
}

void builtin_modules_info(struct buf *out) {
    for (size_t i = 0; i < MODULE_COUNT; i++)
        buf_printf(out, "module:name=%s,ver=%d,api=1,filters=0,usedby=[],using=[],options=[]\r\n",
                   modules[i].name, modules[i].version);
}

bool builtin_module_has(struct slice module, const struct command_spec *spec) {
    for (const struct builtin_module *m = modules; m < modules + MODULE_COUNT; m++) {
        if (!slice_eq(module, slice_of(m->name))) continue;
        for (size_t i = 0; i < PREFIXES_MAX && m->prefixes[i]; i++)
            if (strncmp(spec->name, m->prefixes[i], strlen(m->prefixes[i])) == 0) return true;
    }
    return false;
}
