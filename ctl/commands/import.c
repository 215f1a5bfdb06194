/* `torc-ctl import`: replaces the target's data by that of RDB files or of running servers.
 *
 *      files:    read all keys ─► ask ─► empty the target ─► send the keys ─► compare
 *      servers:  ask ─► PSYNC ─► empty the target ─► copy ─► follow ─► "cutover" ─► compare ─► catch up
 *                                                              ▲──── the source still gets writes ──┘ */
#include "common/base/json.h"
#include "common/base/mem.h"
#include "common/metrics/info_text.h"
#include "ctl/commands/commands.h"
#include "ctl/core/progress.h"
#include "ctl/transfer/follower.h"
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define REPORT_INTERVAL_US 1000000
#define QUIET_US           1000000 /* without a comparison, the source must be without writes for this long */

struct import {
    struct ctl *ctl;
    bool no_follow, no_compare;
    char *functions_from;
    struct ctl_link access; /* holds only the source's login and TLS options */
    struct target target;
    struct shards sources;
    struct follower follower;
    struct buf typed; /* the operator's unfinished line */
    bool input_ended;
};

enum operator_request { REQUEST_NONE, REQUEST_COMPARE, REQUEST_CUTOVER };

static volatile sig_atomic_t cutover_signalled;

/* --- files --- */

static int load_files(struct import *im, const struct data_file *files, unsigned count,
                      struct summary *summary) {
    struct target *t = &im->target;
    struct key_counts counts = {0};
    char keys[PROGRESS_TEXT_MAX];
    t->functions_from = im->functions_from;
    if (!target_survey(t, files, count, summary, &counts)) return 1;
    ctl_say(im->ctl, "The source has %s.\n", progress_amount(PROGRESS_KEYS, counts.keys, keys));
    key_counts_say(im->ctl, &counts);
    if (!target_confirm(t)) return ctl_declined(im->ctl);
    if (!target_empty(t) || !target_load(t, "Importing", files, count) ||
        (summary && !compare_with_summary(t, summary)) || !target_finish(t))
        return 1;
    target_report(&im->target, "Imported", counts.keys);
    return 0;
}

static int import_files(struct import *im, int count, char **paths) {
    struct data_file *files = mem_zalloc((size_t)count * sizeof(*files));
    struct summary *summary = im->no_compare ? NULL : summary_create();
    for (int i = 0; i < count; i++) {
        struct stat file;
        files[i] = (struct data_file){.path = paths[i],
                                      .bytes = stat(paths[i], &file) == 0 ? (uint64_t)file.st_size : 0};
    }
    int code = load_files(im, files, (unsigned)count, summary);
    summary_destroy(&summary);
    mem_free(files);
    return code;
}

/* --- the operator, while a source is followed --- */

static void on_signal(int number) {
    cutover_signalled = 1;
}

static enum operator_request parse_request(const struct import *im, struct slice line) {
    if (slice_is(line, "cutover")) return REQUEST_CUTOVER;
    if (slice_is(line, "compare")) return REQUEST_COMPARE;
    ctl_say(im->ctl, "Type 'compare' or 'cutover'.\n");
    return REQUEST_NONE;
}

/* Does not wait. The end of the input is no request, so that the import can run in the background. */
static enum operator_request read_request(struct import *im) {
    struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
    char byte;
    if (cutover_signalled) {
        cutover_signalled = 0;
        return REQUEST_CUTOVER;
    }
    while (!im->input_ended && poll(&input, 1, 0) > 0) {
        ssize_t len = read(STDIN_FILENO, &byte, 1);
        if (len < 0 && errno == EINTR) continue;
        im->input_ended = len <= 0;
        if (len > 0 && byte != '\n') {
            buf_append_char(&im->typed, byte);
        } else if (im->typed.len) {
            enum operator_request request = parse_request(im, buf_slice(&im->typed));
            buf_clear(&im->typed);
            return request;
        }
    }
    return REQUEST_NONE;
}

static void print_lag_json(uint64_t bytes, uint64_t writes) {
    struct json j = {0};
    json_open(&j, NULL, '{');
    json_string(&j, "event", "lag");
    json_int(&j, "bytes", (int64_t)bytes);
    json_int(&j, "writes", (int64_t)writes);
    json_close(&j, '}');
    json_print(&j);
}

/* Follows the source and shows the lag until the operator asks for something. Returns REQUEST_NONE on
 * failure. Text is printed only when it changes, so that the operator can type. */
static enum operator_request follow(struct import *im) {
    struct follower *f = &im->follower;
    struct io *io = im->ctl->link.io;
    uint64_t writes_before = f->counts.writes;
    bool was_idle = false;
    for (int64_t report_us = 0;;) {
        enum operator_request request = read_request(im);
        uint64_t lag, writes = f->counts.writes - writes_before;
        char amount[PROGRESS_TEXT_MAX];
        if (request != REQUEST_NONE) return request;
        if (io_now_us(io) >= report_us) {
            if (!follower_lag(f, &lag)) return REQUEST_NONE;
            bool is_idle = lag == 0 && writes == 0;
            if (im->ctl->json)
                print_lag_json(lag, writes);
            else if (!is_idle || !was_idle)
                printf("Lag: %s, %llu writes/s\n", progress_amount(PROGRESS_BYTES, lag, amount),
                       (unsigned long long)writes);
            was_idle = is_idle;
            writes_before += writes;
            report_us = io_now_us(io) + REPORT_INTERVAL_US;
        }
        if (!follower_turn(f)) return REQUEST_NONE;
    }
}

/* Afterwards counts.writes is 0 if the source was quiet meanwhile. */
static bool cut_over(struct import *im) {
    struct follower *f = &im->follower;
    struct io *io = im->ctl->link.io;
    if (!im->no_compare) return follower_compare(f) && follower_catch_up(f);
    if (!follower_catch_up(f)) return false;
    f->counts.writes = 0;
    for (int64_t until_us = io_now_us(io) + QUIET_US; io_now_us(io) < until_us;)
        if (!follower_turn(f)) return false;
    return follower_catch_up(f);
}

static bool follow_until_cutover(struct import *im) {
    ctl_say(im->ctl, "Following the source. Stop its writers, then type 'cutover' or run: kill -USR1 %d\n",
            (int)getpid());
    for (;;) {
        enum operator_request request = follow(im);
        if (request == REQUEST_NONE ||
            !(request == REQUEST_COMPARE ? follower_compare(&im->follower) : cut_over(im)))
            return false;
        if (request == REQUEST_COMPARE) continue;
        if (im->follower.counts.writes == 0) return true;
        ctl_say(im->ctl,
                "The source still gets writes, so the import goes on. Stop them, and cut over again.\n");
    }
}

/* --- servers --- */

/* Emptying the target would destroy a source that is one of its primaries or replicas. */
static bool are_distinct(struct import *im) {
    struct shards *to = &im->target.shards;
    for (struct shard *source = im->sources.all; source < im->sources.all + im->sources.count; source++)
        for (struct shard *sh = to->all; sh < to->all + to->count; sh++) {
            char ids[2][SHARD_ID_LEN + 1];
            ctl_info_field(buf_slice(&source->info), "master_replid", ids[0], sizeof(ids[0]));
            ctl_info_field(buf_slice(&sh->info), "master_replid", ids[1], sizeof(ids[1]));
            if (strcmp(source->run_id, sh->run_id) == 0 || strcmp(ids[0], ids[1]) == 0)
                return ctl_error(im->ctl, "%s is a server of the target itself", source->place->address);
        }
    return true;
}

static int highest_database(struct shards *s) {
    int highest = 0;
    for (unsigned i = 0; i < s->count; i++) {
        struct slice rest = buf_slice(&s->all[i].info), counts;
        for (int db; info_text_next_database(&rest, &db, &counts);)
            if (db > highest) highest = db;
    }
    return highest;
}

static void show_sources(struct import *im) {
    char keys[PROGRESS_TEXT_MAX];
    ctl_say(im->ctl, "The source has %s. Its users and options are not imported.\n",
            progress_amount(PROGRESS_KEYS, shards_key_count(&im->sources), keys));
    for (unsigned i = 0; i < im->sources.count; i++)
        ctl_say(im->ctl, "  %s  %u slots\n", im->sources.all[i].place->address,
                slot_set_count(&im->sources.all[i].place->slots));
}

static void report(struct import *im) {
    const struct follower *f = &im->follower;
    struct key_counts counts = sync_links_counts(f->links, im->sources.count);
    key_counts_say(im->ctl, &counts);
    if (f->counts.messages)
        ctl_say(im->ctl, "Published messages, which were not forwarded: %llu.\n",
                (unsigned long long)f->counts.messages);
    if (f->counts.cross_slot)
        ctl_say(im->ctl,
                "Note: %llu commands had keys in different slots. They were applied, but the application may "
                "need {tags} for them.\n",
                (unsigned long long)f->counts.cross_slot);
    if (f->counts.writes)
        ctl_say(im->ctl, "Note: the source still gets writes. From now on they are not imported.\n");
    target_report(&im->target, "Imported", shards_key_count(&im->target.shards));
}

static int import_servers(struct import *im, char *address) {
    struct target *t = &im->target;
    struct follower *f = &im->follower;
    struct shards_spec spec = {.server = address, .source_access = &im->access};
    if (!shards_open(&im->sources, im->ctl, &spec) || !are_distinct(im) ||
        !target_has_database(t, highest_database(&im->sources)) || !target_survey_libraries(t, &im->sources))
        return 1;
    show_sources(im);
    target_say_missing_pins(t, &im->sources.pins);
    if (!target_confirm(t)) return ctl_declined(im->ctl);
    signal(SIGUSR1, on_signal);
    if (!follower_open(f, t, &im->sources) || !target_empty(t) || !follower_copy(f)) return 1;
    if (!(im->no_follow ? cut_over(im) : follow_until_cutover(im)) || !shards_are_unchanged(&im->sources) ||
        !target_finish(t))
        return 1;
    report(im);
    return 0;
}

static bool is_address(const char *word) {
    char host[SLOT_MAP_HOST_MAX + 1];
    uint16_t port;
    return access(word, F_OK) != 0 && strchr(word, '/') == NULL &&
           slot_map_parse_address(slice_of(word), host, &port);
}

int ctl_import(struct ctl *c, int count, char **words) {
    struct import im = {.ctl = c, .access = {.io = c->link.io, .login.password = getenv("TORC_SOURCE_AUTH")}};
    struct tls_conf *tls = &im.access.tls.conf;
    const struct ctl_option options[] = {
        {"--source-user", .value = &im.access.login.user},
        {"--source-password", .value = &im.access.login.password},
        {"--source-tls", .flag = &im.access.use_tls},
        {"--source-cacert", .value = &tls->ca_file},
        {"--source-cert", .value = &tls->client_cert_file},
        {"--source-key", .value = &tls->client_key_file},
        {"--no-follow", .flag = &im.no_follow},
        {"--no-compare", .flag = &im.no_compare},
        {"--functions-from", .value = &im.functions_from},
        {0},
    };
    if (!ctl_take_options(options, &count, words) || count == 0 ||
        ((count > 1 || im.functions_from) && is_address(words[0])))
        return CTL_USAGE;
    if (!im.access.use_tls && (tls->ca_file || tls->client_cert_file || tls->client_key_file)) {
        ctl_fail("import", "--source-cacert, --source-cert and --source-key need --source-tls");
        return CTL_USAGE;
    }
    int code = !target_open(&im.target, c, OPERATION_IMPORT) ? 1
               : is_address(words[0])                        ? import_servers(&im, words[0])
                                                             : import_files(&im, count, words);
    follower_close(&im.follower);
    shards_close(&im.sources);
    buf_deinit(&im.typed);
    return code | target_close(&im.target, "import");
}
