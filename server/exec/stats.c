/* What was executed: commandstats, errorstats and latencystats of INFO. */
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/version.h"
#include "server/exec/exec_int.h"
#include "server/keyspace/request/task.h"

/* As Redis: beyond this many different codes something is wrong with the errors, not with the clients. */
#define ERROR_CODES_MAX 128

const struct exec_stats *exec_stats(const struct exec *x) {
    return &x->totals;
}

/* A script chooses its own error codes, which become the names of INFO fields and the labels of metrics. */
static char safe_in_name(char c) {
    return c <= ' ' || c > '~' || c == ':' || c == '#' ? '_' : c;
}

void exec_count_error(struct exec *x, const char *code) {
    x->totals.error_replies++;
    char name[sizeof((struct resp_writer){0}.error_code)];
    struct slice key = {name, 0};
    for (; key.len < sizeof(name) && code[key.len]; key.len++)
        name[key.len] = safe_in_name(code[key.len]);
    uint64_t *count = map_get(&x->errors, key);
    if (count == NULL) {
        if (x->errors.count >= ERROR_CODES_MAX) return;
        count = mem_zalloc(sizeof(*count));
        map_put(&x->errors, key, count);
    }
    trials_save_count(x, count);
    ++*count;
}

static void add_slow(struct slow_totals *to, struct slow_totals more) {
    to->count += more.count;
    to->sum_us += more.sum_us;
    if (more.max_us > to->max_us) to->max_us = more.max_us;
}

void exec_count_slow(struct exec *x, const struct command_spec *spec, int64_t took_us) {
    struct slow_totals one = {1, took_us, took_us};
    add_slow(&x->stats[spec->id].slow, one);
    add_slow(&x->slow, one);
}

static void forget_errors(struct exec *x) {
    size_t cursor = 0;
    struct slice key;
    void *value;
    while (map_next(&x->errors, &cursor, &key, &value))
        mem_free(value);
    map_deinit(&x->errors);
    map_init(&x->errors, x->errors.seed);
}

void exec_reset_stats(void *self) {
    struct exec *x = self;
    for (unsigned id = 0; id < CMD_COUNT; id++) {
        histogram_deinit(&x->stats[id].latency);
        x->stats[id] = (struct command_stats){0};
    }
    x->totals = (struct exec_stats){0};
    x->slow = (struct slow_totals){0};
    x->nested_cycles = 0;
    forget_errors(x);
}

uint64_t exec_commands_us(const struct exec *x) {
    uint64_t cycles = 0;
    for (unsigned id = 0; id < CMD_COUNT; id++)
        cycles += x->stats[id].cycles;
    cycles -= x->nested_cycles;
    return (uint64_t)((double)cycles * x->us_per_cycle);
}

uint64_t exec_writes_us(const struct exec *x) {
    uint64_t cycles = 0;
    for (unsigned id = 0; id < CMD_COUNT; id++)
        if (command_by_id(id)->flags & COMMAND_WRITE) cycles += x->stats[id].cycles;
    return (uint64_t)((double)cycles * x->us_per_cycle);
}

void stats_deinit(struct exec *x) {
    for (unsigned id = 0; id < CMD_COUNT; id++)
        histogram_deinit(&x->stats[id].latency);
    forget_errors(x);
}

static void write_commandstats(struct buf *out, void *module) {
    const struct exec *x = module;
    for (unsigned id = 0; id < CMD_COUNT; id++) {
        const struct command_stats *s = &x->stats[id];
        if (s->calls == 0 && s->rejected == 0 && s->failed == 0) continue;
        uint64_t us = (uint64_t)((double)s->cycles * x->us_per_cycle);
        buf_printf(out,
                   "cmdstat_%s:calls=%llu,usec=%llu,usec_per_call=%.2f,rejected_calls=%llu,failed_calls=%llu",
                   command_by_id(id)->name, (unsigned long long)s->calls, (unsigned long long)us,
                   s->calls ? (double)s->cycles * x->us_per_cycle / (double)s->calls : 0.0,
                   (unsigned long long)s->rejected, (unsigned long long)s->failed);
        if (s->slow.count && version_announces_at_least(8, 8))
            buf_printf(out, ",slowlog_count=%llu,slowlog_time_ms_sum=%.2f,slowlog_time_ms_max=%.2f",
                       (unsigned long long)s->slow.count, (double)s->slow.sum_us / 1000,
                       (double)s->slow.max_us / 1000);
        buf_append_str(out, "\r\n");
    }
}

static void write_slow(struct buf *out, void *module) {
    const struct slow_totals *t = &((const struct exec *)module)->slow;
    buf_printf(out,
               "slowlog_commands_count:%llu\r\nslowlog_commands_time_ms_max:%.2f\r\n"
               "slowlog_commands_time_ms_sum:%.2f\r\n",
               (unsigned long long)t->count, (double)t->max_us / 1000, (double)t->sum_us / 1000);
}

static void write_errorstats(struct buf *out, void *module) {
    const struct exec *x = module;
    size_t cursor = 0;
    struct slice key;
    void *value;
    unsigned long long unlisted = x->totals.error_replies;
    while (map_next(&x->errors, &cursor, &key, &value)) {
        unsigned long long count = *(uint64_t *)value;
        buf_printf(out, "errorstat_%.*s:count=%llu\r\n", (int)key.len, key.ptr, count);
        unlisted -= count;
    }
    if (unlisted) buf_printf(out, "errorstat_ERRORSTATS_OVERFLOW:count=%llu\r\n", unlisted);
}

const struct histogram *exec_latency(struct exec *x, unsigned id) {
    struct command_stats *s = &x->stats[id];
    histogram_record_zeros(&s->latency, s->below_us);
    s->below_us = 0;
    return &s->latency;
}

static void write_latencystats(struct buf *out, void *module) {
    struct exec *x = module;
    if (!x->conf->latency_tracking) return;
    for (unsigned id = 0; id < CMD_COUNT; id++) {
        const struct histogram *h = exec_latency(x, id);
        if (h->total == 0) continue;
        buf_printf(out, "latency_percentiles_usec_%s:", command_by_id(id)->name);
        for (int i = 0; i < x->conf->percentiles.count; i++) {
            double percent = x->conf->percentiles.value[i];
            char text[NUM_DOUBLE_CHARS_MAX];
            int len = (int)num_format_double(text, percent);
            buf_printf(out, "%sp%.*s=%.3f", i ? "," : "", len, text,
                       (double)histogram_percentile(h, percent));
        }
        buf_append_str(out, "\r\n");
    }
}

static void write_pause(struct buf *out, void *module) {
    const struct exec *x = module;
    const struct pause *p = &x->pause;
    int64_t left_ms = p->active && p->until_ms > x->keyspace->now_ms ? p->until_ms - x->keyspace->now_ms : 0;
    buf_printf(out, "paused_actions:%s\r\npaused_timeout_milliseconds:%lld\r\n",
               !p->active ? "none"
               : p->all   ? "all"
                          : "write",
               (long long)left_ms);
}

void exec_register_info(void *x, struct info_registry *registry) {
    static const struct info_section sections[] = {
        {"clients", "Clients", INFO_DEFAULT, INFO_RANK_CLIENTS + 20, write_pause},
        {"stats", "Stats", INFO_DEFAULT, INFO_RANK_STATS + 71, write_slow},
        {"commandstats", "Commandstats", INFO_ALL, INFO_RANK_COMMANDSTATS, write_commandstats},
        {"errorstats", "Errorstats", INFO_DEFAULT, INFO_RANK_ERRORSTATS, write_errorstats},
        {"latencystats", "Latencystats", INFO_ALL, INFO_RANK_LATENCYSTATS, write_latencystats},
    };
    for (size_t i = 0; i < sizeof(sections) / sizeof(sections[0]); i++)
        info_register(registry, &sections[i], x);
}

/* --- commands that a task finishes --- */

struct followed_task {
    struct task_meter meter;
    struct exec *exec;
    struct call call;
    uint32_t errors_before;
    struct slice words[]; /* and then their bytes */
};

/* A halted request is sent again, and counted then. */
static void count_task(struct task_meter *meter) {
    struct followed_task *f = LIST_OWNER(meter, struct followed_task, meter);
    f->call.reply_bytes = meter->reply_bytes;
    if (!(f->call.session->flags & SESSION_HALTED))
        exec_count(f->exec, &f->call, meter->cycles, f->call.reply->error_count != f->errors_before);
    mem_free(f);
}

void stats_follow_task(struct exec *x, const struct call *call, uint64_t took) {
    size_t bytes = (size_t)call->argc * sizeof(struct slice);
    for (int i = 0; i < call->argc; i++)
        bytes += call->argv[i].len;
    struct followed_task *f = mem_alloc(sizeof(*f) + bytes);
    *f = (struct followed_task){{.cycles = took, .ended = count_task}, x, *call, call->reply->error_count};
    char *at = (char *)(f->words + call->argc);
    for (int i = 0; i < call->argc; at += call->argv[i++].len)
        f->words[i] = (struct slice){memcpy(at, call->argv[i].ptr, call->argv[i].len), call->argv[i].len};
    f->call.argv = f->words;
    f->call.hashes = KEY_HASHES_NONE;
    ((struct task *)call->session->wait->owner)->meter = &f->meter;
}
