/* Many concurrent full TLS handshakes. A handshake counts once a PING on its connection has been answered. */
#ifndef BENCH_LOAD_STORM_H
#define BENCH_LOAD_STORM_H

#include "net.h"

/* Makes `count` connections to the host and port of `to`, `to->connections` at a time, and counts their steps
 * in `*progress`. The first ClientHellos are computed beforehand, so that they arrive together; with `hold`
 * the process then stops until SIGCONT. Returns how many of them failed. */
uint64_t storm_run(const struct net_options *to, uint64_t count, bool hold, volatile uint64_t *progress);

#endif
