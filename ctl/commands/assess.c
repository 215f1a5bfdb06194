/* `torc-ctl assess`: says what a move to Torc would meet, for running servers or for snapshots. It only
 * reads, and needs no deployment. */
#include "common/base/num.h"
#include "common/base/printable.h"
#include "ctl/assess/features.h"
#include "ctl/assess/sampler.h"
#include "ctl/assess/snapshots.h"
#include "ctl/commands/commands.h"
#include "ctl/core/advice.h"
#include "ctl/transfer/source_access.h"
#include <stdio.h>

#define KEYS_MAX_DEFAULT  5000000
#define DATABASES_DEFAULT 16
#define TRIAL_FILE        "trial/deployment.yaml"
#define TRIAL_CTL         "torc-ctl -f " TRIAL_FILE

static void name_source(const struct shards *s, struct buf *out) {
    static const char *const products[][2] = {
        {"torc_version", "Torc"}, {"valkey_version", "Valkey"}, {"redis_version", "Redis"}};
    for (size_t i = 0; out->len == 0 && i < sizeof(products) / sizeof(*products); i++) {
        struct slice version = info_text_field(buf_slice(&s->all->info), products[i][0]);
        if (version.len) buf_printf(out, "%s %s at ", products[i][1], PRINTABLE(version));
    }
    buf_append_str(out, s->spec.server);
    if (s->count > 1) buf_printf(out, ", a cluster of %u shards", s->count);
}

static bool assess_servers(struct ctl *c, const struct shards_spec *spec, uint64_t keys_max,
                           struct assessment *a) {
    struct shards s;
    bool ok = shards_open(&s, c, spec);
    if (ok) name_source(&s, &a->source);
    for (unsigned i = 0; ok && i < s.count; i++)
        features_assess(&s.all[i], a);
    ok = ok && sampler_assess(&s, keys_max, a);
    shards_close(&s);
    return ok;
}

/* Redis may have the default port on this machine. */
static void advise_start(const char *source, struct assessment *a) {
    char line[128];
    snprintf(line, sizeof(line), "torc-ctl up --detach --port %d --shards 1 --folder trial",
             strstr(source, ":6380") ? 6381 : 6380);
    texts_add(&a->next, slice_of(line), 0);
    if (a->last_database < DATABASES_DEFAULT) return;
    snprintf(line, sizeof(line), "echo 'options: {databases: %lld}' >> " TRIAL_FILE, a->last_database + 1LL);
    texts_add(&a->next, SLICE(TRIAL_CTL " down"), 0);
    texts_add(&a->next, slice_of(line), 0);
    texts_add(&a->next, SLICE(TRIAL_CTL " up --detach"), 0);
}

/* Repeats the options of the source, but neither a password nor the secret names of commands. */
static void advise_import(const struct ctl_option *options, int count, char **words, struct assessment *a) {
    struct buf command = {0};
    buf_append_str(&command, TRIAL_CTL " import");
    for (int i = 0; i < count; i++) {
        buf_append_char(&command, ' ');
        advice_append_word(&command, words[i]);
    }
    if (source_is_address(words[0])) buf_append_str(&command, " --no-follow");
    if (a->needs_scan) buf_append_str(&command, " --scan");
    for (const struct ctl_option *o = options; o->name; o++) {
        if (o->flag && *o->flag) buf_printf(&command, " %s", o->name);
        if (o->flag || *o->value == NULL) continue;
        buf_printf(&command, " %s ", o->name);
        advice_append_word(&command, strcmp(o->name, "--source-password") == 0 ? "PASSWORD"
                                     : strcmp(o->name, "--source-rename") == 0 ? "NAMES"
                                                                               : *o->value);
    }
    advise_start(words[0], a);
    texts_add(&a->next, buf_slice(&command), 0);
    buf_deinit(&command);
}

static const char *why_not_obeyed(const struct ctl *c, const char *source, const char *limit,
                                  uint64_t *keys_max) {
    if (c->sentinels || c->link.use_tls || c->link.login.user || c->password_file)
        return "it uses no sentinel. For the source, give --source-user, --source-password or --source-tls";
    if (strstr(source, "://")) /* not repeated, because it may hold a password */
        return "give the source as host:port, not as a URL, and put its password into TORC_SOURCE_AUTH";
    if (limit &&
        (!source_is_address(source) || !num_parse_uint64(limit, strlen(limit), keys_max) || *keys_max == 0))
        return "--max-keys needs a positive number, and a host:port as the source";
    return NULL;
}

int ctl_assess(struct ctl *c, int count, char **words) {
    struct source_access access = {0};
    struct assessment a = {0};
    uint64_t keys_max = KEYS_MAX_DEFAULT;
    char *limit = NULL;
    const struct ctl_option options[] = {
        {"--max-keys", .value = &limit}, SOURCE_ACCESS_OPTIONS(&access), {0}};
    if (!ctl_take_options(options, &count, words) || count == 0) return CTL_USAGE;
    bool is_address = source_is_address(words[0]);
    const char *objection = why_not_obeyed(c, words[0], limit, &keys_max);
    if (objection) ctl_fail("assess", objection);
    if (objection || (is_address && count > 1) || !source_access_complete(&access, c, "assess"))
        return CTL_USAGE;
    struct shards_spec spec = {.server = words[0], .source_access = &access.link, .is_scanned = true};
    bool ok = is_address ? assess_servers(c, &spec, keys_max, &a) : snapshots_assess(c, count, words, &a);
    if (a.next.count == 0) advise_import(options + 1, count, words, &a);
    if (ok && c->json)
        assessment_print_json(&a);
    else if (ok)
        assessment_print(&a);
    int code = ok ? assessment_has_obstacles(&a) : ctl_fail("assess", c->error);
    assessment_deinit(&a);
    return code;
}
