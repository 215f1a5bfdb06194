/* See observe.h. */
#include "server/observe/observe.h"

static void observe_init(void *self, struct conf *conf) {
    struct observe *observe = self;
    slowlog_init(&observe->slowlog, conf);
    latency_init(&observe->latency, conf);
}

void observe_start(struct observe *observe, struct conf *conf, struct io *io, struct exec *x) {
    slowlog_start(&observe->slowlog, io, x);
    latency_start(&observe->latency, io, x);
    monitor_start(&observe->monitor, conf, io, x);
    key_sampler_start(&observe->key_sampler, x);
    hotkeys_start(&observe->hotkeys, io, x);
    observe->started = true;
}

void observe_deinit(struct observe *observe) {
    slowlog_deinit(&observe->slowlog);
    latency_deinit(&observe->latency);
    if (!observe->started) return;
    monitor_deinit(&observe->monitor);
    key_sampler_deinit(&observe->key_sampler);
    hotkeys_deinit(&observe->hotkeys);
}

static void bind_commands(void *self, struct exec *x) {
    struct observe *observe = self;
    exec_bind(x, slowlog_bindings, &observe->slowlog);
    exec_bind(x, latency_bindings, &observe->latency);
    exec_bind(x, monitor_bindings, &observe->monitor);
    exec_bind(x, hotkeys_bindings, &observe->hotkeys);
}

/* --- the module --- */

static void reset_stats(void *self) {
    struct observe *observe = self;
    key_sampler_reset(&observe->key_sampler);
}

static void session_gone(void *self, struct session *s) {
    monitor_session_gone(&((struct observe *)self)->monitor, s);
}

const struct module observe_module = {
    .options = observe_init,
    .bind = bind_commands,
    .reset_stats = reset_stats,
    .session_gone = session_gone,
};
