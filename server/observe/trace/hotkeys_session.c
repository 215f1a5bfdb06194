/* A session observes every command that has keys, and divides the command's time and bytes equally among
 * them. Each metric has a sketch (common/metrics/hot_keys.h), so a key's figure is a lower bound. It is exact
 * while the session has seen at most HOT_KEYS_MAX keys. Without a running session, dispatch does not call
 * this file.
 *
 * Time is summed in nanoseconds, because most commands take less than a microsecond. A transaction is counted
 * by its commands, and a script as a whole. */
#include "server/observe/trace/hotkeys_session.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/commands/keys.h"
#include "common/metrics/hot_keys.h"
#include "common/slots/slot_set.h"
#include "server/commands/support/help.h"
#include "server/commands/support/keywords.h"
#include "server/keyspace/database.h"
#include "server/keyspace/slot_index.h"
#include "server/observe/trace/redact.h"
#include <sys/resource.h>

#define COUNT_DEFAULT 10
#define NO_DECAY      1 /* the sketch's time stands still, so that it never halves its counts */

enum metric { METRIC_CPU, METRIC_NET, METRICS };

struct process_cpu {
    int64_t user_us, system_us;
};

struct hotkeys_session {
    bool active, wanted[METRICS], has_slots;
    int64_t count, duration_s, sample_ratio;
    struct slot_set slots;
    struct io_timer end; /* set while DURATION runs */
    struct hotkeys *owner;
    int64_t started_wall_ms, started_us, took_us;
    struct process_cpu cpu_at_start, cpu_used;
    /* Sums over all commands with keys, those of the selected slots, and the sampled ones of these. */
    uint64_t all[METRICS], selected[METRICS], sampled[METRICS];
    struct hot_keys keys[METRICS];
};

static struct process_cpu process_cpu(void) {
    struct rusage use;
    getrusage(RUSAGE_SELF, &use);
    return (struct process_cpu){use.ru_utime.tv_sec * 1000000 + use.ru_utime.tv_usec,
                                use.ru_stime.tv_sec * 1000000 + use.ru_stime.tv_usec};
}

/* --- measuring --- */

static bool is_active(void *owner) {
    const struct hotkeys *h = owner;
    return h->session && h->session->active;
}

static void add_cost(uint64_t *sums, const uint64_t *cost) {
    for (enum metric m = 0; m < METRICS; m++)
        sums[m] += cost[m];
}

static void count_call(struct hotkeys_session *s, const struct call *call, const struct key_refs *keys) {
    struct keyspace *ks = call->keyspace;
    const uint64_t cost[METRICS] = {call->took_ns, call_request_bytes(call) + call->reply_bytes};
    add_cost(s->all, cost);
    if (s->has_slots && !slot_set_has(&s->slots, database_slot(call->db, call->argv[keys->refs[0].pos])))
        return;
    add_cost(s->selected, cost);
    if (s->sample_ratio > 1 && rng_below(&ks->rng, (uint64_t)s->sample_ratio) != 0) return;
    add_cost(s->sampled, cost);
    for (int i = 0; i < keys->count; i++) {
        struct slice name = call->argv[keys->refs[i].pos];
        uint64_t hash = hash_slice(&ks->secret, name);
        for (enum metric m = 0; m < METRICS; m++)
            if (s->wanted[m])
                hot_keys_use(&s->keys[m], 0, name, hash, cost[m] / (uint64_t)keys->count, NO_DECAY);
    }
}

static void after(void *owner, const struct call *call) {
    const struct hotkeys *h = owner;
    struct key_refs keys;
    if (call->flags & CALL_IN_SCRIPT) return;
    key_refs_init(&keys);
    if (command_keys(call->spec, call->argv, call->argc, &keys) == KEYS_OK && keys.count)
        count_call(h->session, call, &keys);
    key_refs_deinit(&keys);
}

static void read_clocks(struct hotkeys_session *s) {
    struct process_cpu now = process_cpu();
    s->took_us = io_now_us(s->owner->io) - s->started_us;
    s->cpu_used = (struct process_cpu){now.user_us - s->cpu_at_start.user_us,
                                       now.system_us - s->cpu_at_start.system_us};
}

static void stop(struct hotkeys_session *s) {
    read_clocks(s);
    s->active = false;
    io_timer_cancel(s->owner->io, &s->end);
}

static void duration_over(struct io_timer *timer) {
    stop(LIST_OWNER(timer, struct hotkeys_session, end));
}

void hotkeys_start(struct hotkeys *h, struct io *io, struct exec *x) {
    *h = (struct hotkeys){.io = io, .exec = x};
    exec_add_hook(x, &(struct exec_hook){HOOK_HOTKEYS_SESSION, h, is_active, .on[EXEC_FINISHED] = after});
}

void hotkeys_deinit(struct hotkeys *h) {
    if (h->session == NULL) return;
    if (io_timer_is_set(&h->session->end)) io_timer_cancel(h->io, &h->session->end);
    for (enum metric m = 0; m < METRICS; m++)
        hot_keys_deinit(&h->session->keys[m]);
    mem_free_sized(h->session, sizeof(*h->session));
    h->session = NULL;
}

/* --- START, STOP, RESET --- */

/* An option that is followed by a count, and by so many items. */
struct list_option {
    int64_t count_max;
    const char *if_miscounted, *if_short;
    bool (*add)(struct call *call, int arg, struct hotkeys_session *s);
};

/* An unknown name is ignored. */
static bool add_metric(struct call *call, int arg, struct hotkeys_session *s) {
    static const char *const names[METRICS] = {"CPU", "NET"};
    for (enum metric m = 0; m < METRICS; m++) {
        if (!slice_is(call->argv[arg], names[m])) continue;
        if (s->wanted[m]) {
            resp_errorf(call->reply, "ERR METRICS %s defined more than once!", names[m]);
            return false;
        }
        s->wanted[m] = true;
    }
    return true;
}

static bool add_slot(struct call *call, int arg, struct hotkeys_session *s) {
    int64_t slot;
    if (!call_int64_range(call, arg, 0, SLOTS_COUNT - 1, &slot, "ERR Invalid or out of range slot"))
        return false;
    if (slot_set_has(&s->slots, (unsigned)slot)) return call_fail(call, "ERR duplicate slot number");
    slot_set_add(&s->slots, (unsigned)slot);
    s->has_slots = true;
    if (!slot_is_hidden(call->keyspace->slots_hidden, (unsigned)slot)) return true;
    resp_errorf(call->reply, "ERR slot %d not handled by this node", (int)slot);
    return false;
}

static const struct list_option metric_list = {
    METRICS, "ERR METRICS count must be > 0 and <= 2",
    "ERR METRICS count does not match number of metric types provided", add_metric};
static const struct list_option slot_list = {SLOTS_COUNT, "ERR SLOTS count must be between 1 and 16384",
                                             "ERR not enough slot numbers provided", add_slot};

enum { COUNT, DURATION, SAMPLE, NUMBERS };
static const struct keyword number_options[NUMBERS] = {
    [COUNT] = {"count", true, .error = "ERR COUNT must be between 1 and 64", 1, 64},
    [DURATION] = {"duration", true, .error = "ERR DURATION must be between 1 and 1000000", 1, 1000000},
    [SAMPLE] = {"sample", true, .error = "ERR SAMPLE ratio must be positive", 1, INT32_MAX},
};

static bool begins_list(const struct call *call, int at, const char *word) {
    return at + 1 < call->argc && slice_is(call->argv[at], word);
}

/* The arguments are one or two clauses, each a list and then any options with a number. */
static bool parse_start(struct call *call, struct hotkeys_session *s) {
    int64_t numbers[NUMBERS] = {[COUNT] = COUNT_DEFAULT, [SAMPLE] = 1}, items;
    int at = 2;
    if (!begins_list(call, at, "metrics")) return call_fail(call, "ERR METRICS parameter is required");
    for (const struct list_option *list = &metric_list;; list = &slot_list) {
        if (!call_int64_range(call, at + 1, 1, list->count_max, &items, list->if_miscounted)) return false;
        at += 2;
        if (items > call->argc - at) return call_fail(call, list->if_short);
        while (items--)
            if (!list->add(call, at++, s)) return false;
        if (!s->wanted[METRIC_CPU] && !s->wanted[METRIC_NET])
            return call_fail(call, "ERR METRICS no valid metrics passed. Supported: CPU|NET");
        if (!keywords_read(call, &at, number_options, NUMBERS, numbers)) return false;
        if (!begins_list(call, at, "slots")) break;
        if (s->has_slots) return call_fail(call, "ERR SLOTS parameter already specified");
        if (!call->keyspace->conf.slotted)
            return call_fail(call, "ERR SLOTS parameter cannot be used in non-cluster mode");
    }
    s->count = numbers[COUNT];
    s->duration_s = numbers[DURATION];
    s->sample_ratio = numbers[SAMPLE];
    return at == call->argc || call_fail(call, ERR_SYNTAX);
}

static void cmd_hotkeys_start(struct call *call) {
    struct hotkeys *h = call->module;
    if (is_active(h)) {
        resp_error(call->reply, "ERR hotkey tracking session already in progress");
        return;
    }
    struct hotkeys_session *s = mem_zalloc(sizeof(*s));
    if (!parse_start(call, s)) {
        mem_free_sized(s, sizeof(*s));
        return;
    }
    hotkeys_deinit(h);
    h->session = s;
    s->owner = h;
    s->active = true;
    s->started_wall_ms = call->now_ms;
    s->started_us = io_now_us(h->io);
    s->cpu_at_start = process_cpu();
    io_timer_init(&s->end, duration_over);
    if (s->duration_s) io_timer_set(h->io, &s->end, s->started_us + s->duration_s * 1000000);
    resp_ok(call->reply);
}

static void cmd_hotkeys_stop(struct call *call) {
    struct hotkeys *h = call->module;
    if (!is_active(h)) {
        resp_null(call->reply);
        return;
    }
    stop(h->session);
    resp_ok(call->reply);
}

static void cmd_hotkeys_reset(struct call *call) {
    if (is_active(call->module)) {
        resp_error(call->reply, "ERR hotkey tracking session in progress, stop tracking first");
        return;
    }
    hotkeys_deinit(call->module);
    resp_ok(call->reply);
}

/* --- GET --- */

static size_t put_number(struct resp_writer *w, const char *name, int64_t value) {
    resp_bulk_cstr(w, name);
    resp_int(w, value);
    return 1;
}

static bool is_selected(const struct hotkeys_session *s, const struct keyspace *ks, unsigned slot) {
    return s->has_slots ? slot_set_has(&s->slots, slot) : !slot_is_hidden(ks->slots_hidden, slot);
}

static size_t put_slots(struct call *call, const struct hotkeys_session *s) {
    size_t ranges = 0;
    resp_bulk_cstr(call->reply, "selected-slots");
    struct resp_deferred header = resp_deferred(call->reply);
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++) {
        unsigned first = slot;
        if (!is_selected(s, call->keyspace, slot)) continue;
        while (slot + 1 < SLOTS_COUNT && is_selected(s, call->keyspace, slot + 1))
            slot++;
        resp_array(call->reply, slot == first ? 1 : 2);
        resp_int(call->reply, first);
        if (slot != first) resp_int(call->reply, slot);
        ranges++;
    }
    resp_deferred_fill(call->reply, header, RESP_ARRAY, ranges);
    return 1;
}

static int64_t in_reply_unit(enum metric m, uint64_t value) {
    return (int64_t)(m == METRIC_CPU ? value / 1000 : value);
}

static size_t put_sums(struct resp_writer *w, const struct hotkeys_session *s, enum metric m) {
    static const char *const names[METRICS][3] = {
        {"sampled-commands-selected-slots-us", "all-commands-selected-slots-us", "all-commands-all-slots-us"},
        {"net-bytes-sampled-commands-selected-slots", "net-bytes-all-commands-selected-slots",
         "net-bytes-all-commands-all-slots"}};
    size_t fields = 0;
    if (s->has_slots && s->sample_ratio > 1)
        fields += put_number(w, names[m][0], in_reply_unit(m, s->sampled[m]));
    if (s->has_slots) fields += put_number(w, names[m][1], in_reply_unit(m, s->selected[m]));
    return fields + put_number(w, names[m][2], in_reply_unit(m, s->all[m]));
}

/* Key names need the same right as in MEMORY HOTKEYS, because key patterns do not filter them. */
static bool may_list_keys(const struct call *call) {
    const struct slice argv[] = {SLICE("MEMORY"), SLICE("HOTKEYS")};
    struct call listing = *call;
    listing.spec = command_by_id(CMD_MEMORY_HOTKEYS);
    listing.argv = argv;
    listing.argc = 2;
    return exec_has_right(((const struct hotkeys *)call->module)->exec, &listing);
}

static size_t put_keys(struct call *call, const struct hotkeys_session *s, enum metric m) {
    struct hot_key_found found[HOT_KEYS_MAX];
    size_t count = hot_keys_top(&s->keys[m], 1, found, (size_t)s->count);
    bool shown = may_list_keys(call);
    resp_bulk_cstr(call->reply, m == METRIC_CPU ? "by-cpu-time-us" : "by-net-bytes");
    resp_array(call->reply, 2 * count);
    for (size_t i = 0; i < count; i++) {
        resp_bulk_slice(call->reply, shown ? found[i].name : SLICE(REDACTED));
        resp_int(call->reply, in_reply_unit(m, found[i].uses));
    }
    return 1;
}

static void cmd_hotkeys_get(struct call *call) {
    struct hotkeys_session *s = ((struct hotkeys *)call->module)->session;
    struct resp_writer *w = call->reply;
    if (s == NULL) {
        resp_null(w);
        return;
    }
    if (s->active) read_clocks(s);
    resp_array(w, 1);
    struct resp_deferred header = resp_deferred(w);
    size_t fields = put_number(w, "tracking-active", s->active);
    fields += put_number(w, "sample-ratio", s->sample_ratio);
    fields += put_slots(call, s);
    for (enum metric m = 0; m < METRICS; m++)
        fields += put_sums(w, s, m);
    fields += put_number(w, "collection-start-time-unix-ms", s->started_wall_ms);
    fields += put_number(w, "collection-duration-ms", s->took_us / 1000);
    if (s->wanted[METRIC_CPU]) {
        fields += put_number(w, "total-cpu-time-user-ms", s->cpu_used.user_us / 1000);
        fields += put_number(w, "total-cpu-time-sys-ms", s->cpu_used.system_us / 1000);
    }
    if (s->wanted[METRIC_NET]) fields += put_number(w, "total-net-bytes", (int64_t)s->sampled[METRIC_NET]);
    for (enum metric m = 0; m < METRICS; m++)
        if (s->wanted[m]) fields += put_keys(call, s, m);
    resp_deferred_fill(w, header, RESP_MAP, fields);
}

const struct command_binding hotkeys_bindings[] = {
    {CMD_HOTKEYS_START, cmd_hotkeys_start}, {CMD_HOTKEYS_STOP, cmd_hotkeys_stop},
    {CMD_HOTKEYS_RESET, cmd_hotkeys_reset}, {CMD_HOTKEYS_GET, cmd_hotkeys_get},
    {CMD_HOTKEYS_HELP, cmd_help},           COMMAND_BINDINGS_END,
};
