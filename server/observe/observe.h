/* Those who watch commands run, put together for boot: slow log, latency monitor, MONITOR, hot keys.
 */
#ifndef TORC_OBSERVE_OBSERVE_H
#define TORC_OBSERVE_OBSERVE_H

#include "server/module/module.h"
#include "server/observe/trace/hotkeys_session.h"
#include "server/observe/trace/key_sampler.h"
#include "server/observe/trace/latency.h"
#include "server/observe/trace/monitor.h"
#include "server/observe/trace/slowlog.h"

struct observe {
    struct slowlog slowlog;
    struct latency latency;
    struct monitor monitor;
    struct key_sampler key_sampler;
    struct hotkeys hotkeys;
    bool started;
};

/* After loading. All are borrowed. */
void observe_start(struct observe *observe, struct conf *conf, struct io *io, struct exec *x);
/* After the clients are gone; may be called without observe_start. */
void observe_deinit(struct observe *observe);

/* Lent to those who measure their own work. */
static inline const struct latency_sink *observe_latency_sink(const struct observe *observe) {
    return &observe->latency.sink;
}

extern const struct module observe_module; /* self: the struct observe */

#endif
